//! Unknown keys. Kafka's server silently ignores them, so a setting with a typo in its name has no effect. Here,
//! each one gets a warning that suggests the key that was probably meant. Unknown keys never stop a start, because
//! files are shared with plugins and with other releases.

use std::collections::BTreeMap;

use kraftd_base::{
    keys::{
        broker_keys::{BROKER_KEYS, BrokerKey},
        own_keys::OWN_KEYS,
    },
    words::counted,
};
use kraftd_security::sasl::Mechanism;

use super::{Warning, environment, listeners::own_key, problem::QUOTES};

/// Prefixes of keys that belong to a listener, to a plugin, or to another program that shares the file.
const FOREIGN: &[&str] = &[
    "client.quota.callback.",
    "config.providers.",
    "confluent.",
    "cruise.control.",
    "kafka.rest.",
    "ldap.",
    "listener.name.",
    "metrics.jmx.",
    "oauth.",
    "opa.authorizer.",
    "prometheus.metrics.reporter.",
    "ranger.",
    "rlmm.config.",
    "rsm.config.",
    "strimzi.",
];

/// Kafka's keys that are missing in its own table. They are read by its authorizer, or can
/// only be set over the network.
const OUTSIDE_THE_TABLE: &[&str] = &[
    "allow.everyone.if.no.acl.found",
    "follower.replication.throttled.rate",
    "leader.replication.throttled.rate",
    "replica.alter.log.dirs.io.max.bytes.per.second",
    "super.users",
];

const OF_AUTHORIZER: &[&str] = &[
    "allow.everyone.if.no.acl.found",
    "authorizer.class.name",
    "super.users",
];

/// Keys of older releases.
const REMOVED: &[&str] = &[
    "advertised.host.name",
    "advertised.port",
    "auto.include.jmx.reporter",
    "broker.id.generation.enable",
    "control.plane.listener.name",
    "controlled.shutdown.max.retries",
    "controlled.shutdown.retry.backoff.ms",
    "delegation.token.master.key",
    "host.name",
    "inter.broker.protocol.version",
    "log.message.downconversion.enable",
    "log.message.format.version",
    "log.message.timestamp.difference.max.ms",
    "offsets.commit.required.acks",
    "port",
    "quota.consumer.default",
    "quota.producer.default",
    "reserved.broker.max.id",
];
const REMOVED_PREFIXES: &[&str] = &["zookeeper.", "password.encoder."];

/// Maximum number of unknown keys that get a warning each. A file with more of them is not
/// the configuration of a node.
const MAX_WARNINGS: usize = 50;

/// Returns a warning for each key that has no effect in any program.
pub(crate) fn unknown_keys(values: &BTreeMap<String, String>) -> Vec<Warning> {
    let plugins = [
        "remote.log.metadata.manager.impl.prefix",
        "remote.log.storage.manager.impl.prefix",
    ];
    let plugins = plugins.iter().filter_map(|key| values.get(*key));
    let foreign: Vec<&str> = FOREIGN
        .iter()
        .copied()
        .chain(plugins.map(String::as_str))
        .collect();
    let is_known = |key: &str| {
        BrokerKey::named(key).is_some()
            || OUTSIDE_THE_TABLE.contains(&key)
            || OWN_KEYS.contains(&key)
            || foreign
                .iter()
                .any(|prefix| !prefix.is_empty() && key.starts_with(prefix))
    };
    // A line with other characters has its own warning. After a full-width `=`, its key includes a secret.
    let unknown = Vec::from_iter(values.keys().filter(|key| key.is_ascii() && !is_known(key)));
    let has_pem = unknown.iter().any(|key| is_pem(key));
    let (hidden, shown): (Vec<&String>, Vec<&String>) = unknown
        .into_iter()
        .partition(|key| has_pem && !key.contains('.'));
    let mut unknown = shown.into_iter();
    let first = unknown.by_ref().take(MAX_WARNINGS);
    let mut warnings: Vec<Warning> = first.map(|key| warning(key)).collect();
    if !hidden.is_empty() {
        let text = format!(
            "ignoring what looks like a private key or certificate ({}, not shown): end each line of such a value with \
             a backslash, except the last one",
            counted(hidden.len(), "line")
        );
        warnings.push(Warning::new("", text));
    }
    if let Some(next) = unknown.next() {
        let more = counted(1 + unknown.count(), "more unknown key");
        let text = format!("ignoring {more}: is this the right file?");
        warnings.push(Warning::new(next, text));
    }
    warnings
}

/// If a key only looks like another one, returns that other key, and why this one is different.
pub(crate) fn lookalike_key(key: &str) -> Option<(String, String)> {
    if let Some(quoted) = key.strip_prefix(QUOTES) {
        let cause = format!("delete the quotation marks around the line that begins with {key}");
        return Some((quoted.to_owned(), cause));
    }
    let meant = key.strip_prefix("cfg.")?;
    let variable = environment::variable(meant);
    let others = environment::variable(key);
    let cause = format!("{others} is a variable of another image: set {variable} instead");
    Some((meant.to_owned(), cause))
}

/// Returns whether a line without a known key belongs to a private key or certificate in PEM.
fn is_pem(line: &str) -> bool {
    /// The length of such lines is 64 or 76, except for the last one.
    const LONG: usize = 60;
    let is_base64 = |c: u8| c.is_ascii_alphanumeric() || matches!(c, b'+' | b'/' | b'=');
    line.starts_with("-----") || line.len() >= LONG && line.bytes().all(is_base64)
}

/// Returns warnings about keys that seem to be meant for this listener, but have no effect on it, with Java either.
pub(crate) fn of_listener(values: &BTreeMap<String, String>, listener: &str) -> Vec<Warning> {
    let prefix = own_key(listener, "");
    let warning = |key: &String| {
        let lower = key.to_lowercase();
        let rest = lower.strip_prefix(&prefix)?;
        let of_mechanism = rest.split_once('.').filter(|(first, _)| {
            Mechanism::named(&first.to_uppercase()).is_some() || *first == "gssapi"
        });
        let name = of_mechanism.map_or(rest, |(_, name)| name);
        let mut endings = name.match_indices('.').map(|(at, _)| &name[at + 1..]);
        let why = match BrokerKey::named(name) {
            _ if OF_AUTHORIZER.contains(&rest) => {
                "the authorizer has the same settings on all listeners".to_owned()
            }
            Some(_) if lower == *key => return None,
            Some(_) => format!("write it in lower case, as {lower}"),
            None => match endings.find(|ending| BrokerKey::named(ending).is_some()) {
                Some(ending) => format!(
                    "only the name of a mechanism, such as scram-sha-512, may come before {ending}"
                ),
                None => format!("did you mean {}?", nearest(name)?),
            },
        };
        Some(Warning::new(key, format!("{key} has no effect: {why}")))
    };
    values
        .keys()
        .filter_map(warning)
        .take(MAX_WARNINGS)
        .collect()
}

/// Whether Kafka 4 has removed this key.
pub fn is_removed(key: &str) -> bool {
    REMOVED.contains(&key)
        || REMOVED_PREFIXES
            .iter()
            .any(|prefix| key.starts_with(prefix))
}

fn warning(key: &str) -> Warning {
    if let Some(text) = environment::unread_password(key) {
        return Warning::new(key, text);
    }
    let text = match (lookalike_key(key), nearest(key)) {
        _ if is_removed(key) => format!("{key} has no effect: Kafka 4 has removed it"),
        // The line was meant to be a comment or blank.
        (Some((meant, cause)), _) if meant.is_empty() || meant.starts_with(['#', '!']) => cause,
        (Some((meant, cause)), _) => format!("{meant} has no effect: {cause}"),
        (None, Some(known)) => {
            format!("{key} is unknown and has no effect: did you mean {known}?")
        }
        (None, None) => format!("{key} is unknown and has no effect"),
    };
    Warning::new(key, text)
}

/// Returns the known key that is most similar to this one, if it is similar enough.
fn nearest(key: &str) -> Option<&'static str> {
    /// Allows for one or two typos in a key of usual length.
    const ALIKE: f64 = 0.85;
    let key = key.to_lowercase();
    let length = key.chars().count();
    // Names of very different length cannot be similar. Skipping them saves time with the
    // very long names that fuzzing creates.
    let is_as_long = |name: &&str| {
        let (shorter, longer) = (name.len().min(length), name.len().max(length));
        shorter as f64 >= ALIKE * longer as f64
    };
    let known = BROKER_KEYS.iter().map(|known| known.key.name);
    let known = known
        .chain(OWN_KEYS.iter().chain(OUTSIDE_THE_TABLE).copied())
        .filter(is_as_long);
    let likeness = |name| strsim::normalized_damerau_levenshtein(&key, name);
    let (name, likeness) = known
        .map(|name| (name, likeness(name)))
        .max_by(|(_, one), (_, other)| one.total_cmp(other))?;
    (likeness >= ALIKE).then_some(name)
}
