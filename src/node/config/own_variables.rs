//! Variables whose names begin with `KRAFTD_`, but that kraftd does not know. A misspelt one would have no effect.

use kraftd_base::{keys::own_keys::OWN_KEYS, words::escaped};

use super::{Environment, Warning, environment::own_variable};

const PREFIX: &str = "KRAFTD_";

/// The variables that do not stand for a key.
const KNOWN: [&str; 12] = [
    "KRAFTD_BOOTSTRAP_CONTROLLER",
    "KRAFTD_COMMAND_CONFIG",
    "KRAFTD_CONTAINER",
    "KRAFTD_IMAGE",
    "KRAFTD_INITIAL_CONTROLLERS",
    "KRAFTD_JAVA_COMMAND",
    "KRAFTD_JAVA_HOME",
    "KRAFTD_LOG",
    "KRAFTD_LOG_FORMAT",
    "KRAFTD_RELEASE_VERSION",
    "KRAFTD_SHARED_OPTIONS",
    "KRAFTD_START_SCRIPT",
];

/// Endings of wrong names that are not similar to the right one, and what was meant.
const MEANT: [(&str, &str); 5] = [
    ("CHECK", "KRAFTD=check"),
    ("ENABLED", "KRAFTD"),
    ("LOG_LEVEL", "KRAFTD_LOG"),
    ("OFF", "KRAFTD=off"),
    ("REQUIRE", "KRAFTD=require"),
];

impl Environment {
    /// Returns a warning for each variable that seems to be meant for kraftd, but has no effect.
    pub fn unknown_variables(&self) -> Vec<Warning> {
        let names = self.0.keys().filter(|name| {
            name.starts_with(PREFIX) && !self.is_of_service(name) && !known().any(|it| it == **name)
        });
        let warning = |name: &String| {
            let hint = meant(name).map_or(String::new(), |it| format!(": did you mean {it}?"));
            let text = format!(
                "the variable {} is unknown and has no effect{hint}",
                escaped(name)
            );
            Warning::new(name, text)
        };
        names.map(warning).collect()
    }
}

fn known() -> impl Iterator<Item = String> {
    let of_keys = OWN_KEYS.iter().map(|key| own_variable(key));
    of_keys.chain(KNOWN.map(str::to_owned))
}

fn meant(name: &str) -> Option<String> {
    const ALIKE: f64 = 0.8;
    let listed = MEANT
        .iter()
        .find(|(wrong, _)| name.strip_prefix(PREFIX) == Some(wrong));
    let is_alike = |it: &String| strsim::normalized_damerau_levenshtein(name, it) >= ALIKE;
    listed
        .map(|(_, right)| (*right).to_owned())
        .or_else(|| known().find(is_alike))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unknown_variables_are_named() {
        let names = "KRAFTD KRAFTD_0_SERVICE_HOST KRAFTD_COLOUR KRAFTD_FENCE_DEAD_BROKER KRAFTD_FENCE_DEAD_BROKERS \
                     KRAFTD_JAVAHOME KRAFTD_OFF KRAFTD_PORT_9093_TCP KRAFTD_SERVICE_HOST KRAFTD_0_PORT_9093_TCP";
        let variables = names
            .split(' ')
            .map(|it| (it.to_owned(), "secret".to_owned()));
        let environment = Environment(variables.collect());
        let warnings = environment.unknown_variables();
        let said = warnings
            .iter()
            .map(|it| it.to_string().replace(" is unknown and has no effect", ""));
        let expected = [
            "the variable KRAFTD_COLOUR",
            "the variable KRAFTD_FENCE_DEAD_BROKER: did you mean KRAFTD_FENCE_DEAD_BROKERS?",
            "the variable KRAFTD_JAVAHOME: did you mean KRAFTD_JAVA_HOME?",
            "the variable KRAFTD_OFF: did you mean KRAFTD=off?",
        ];
        assert_eq!(Vec::from_iter(said), expected);
    }
}
