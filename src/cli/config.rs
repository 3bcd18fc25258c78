//! `kraftd config FILE`: prints the configuration of a node, and where each value comes from. The output is a
//! properties file that behaves like the input.

use std::path::PathBuf;

use kraftd::{
    config::values::{HIDDEN, Origin},
    console::{complain, say},
    failure::{Outcome, fail},
    keys::broker_keys::{BROKER_KEYS, BrokerKey, Usage},
    properties,
};

use super::node_file::{self};

#[derive(clap::Args)]
pub struct Arguments {
    /// The configuration file of a node. Default: the file of the `kraftd server` that runs on this machine, or else
    /// config/controller.properties.
    #[arg(value_name = "FILE", conflicts_with = "config")]
    file: Option<PathBuf>,
    /// The same file, as an option like that of the other commands.
    #[arg(short = 'c', long = "config", value_name = "FILE")]
    config: Option<PathBuf>,
    /// Override a property of the file, as `kraftd server` does. May be repeated.
    #[arg(long = "override", value_name = "PROPERTY=VALUE")]
    overrides: Vec<String>,
}

/// Keys whose defaults have no effect, because `node.id`, `controller.listener.names`, `log.dirs` and
/// `sasl.oauthbearer.expected.issuer` decide instead.
const DECIDED_ELSEWHERE: [&str; 4] = [
    "broker.id",
    "listener.security.protocol.map",
    "log.dir",
    "sasl.oauthbearer.allow.unverified.issuer",
];

pub fn run(arguments: &Arguments) -> Outcome {
    let named = arguments.file.as_deref().or(arguments.config.as_deref());
    let mut file = node_file::named_or_found(named, "config")?;
    file.overrides.extend_from_slice(&arguments.overrides);
    let values = file.values();
    let path = file.path;
    let values = values.map_err(|error| error.in_file(&path))?;
    let mut keys = values.all_set().keys();
    if keys.len() > 0 && keys.all(|key| BrokerKey::named(key).is_none()) {
        return fail!(
            "{} sets none of Kafka's keys. Specify the configuration file of a node, such as controller.properties",
            path.display()
        );
    }
    for warning in &values.warnings {
        complain!("{}: {warning}", path.display());
    }
    let of = |origin: Origin| {
        let set = values.all_set().iter();
        let lines = set.filter(|(key, _)| values.origin(key) == Some(origin));
        let line = |(key, value): (&String, &String)| line(key, &values.safe_to_print(key, value));
        lines.map(line).collect::<Vec<_>>()
    };
    let defaults = BROKER_KEYS.iter().filter(|known| {
        let is_used = known.usage == Usage::Controller && !known.is_internal();
        is_used && !values.is_set(known.key.name) && !DECIDED_ELSEWHERE.contains(&known.key.name)
    });
    let defaults =
        defaults.filter_map(|known| Some(default_line(known.key.name, known.key.default?)));
    for (origin, lines) in [
        (path.display().to_string(), of(Origin::File)),
        ("environment".to_owned(), of(Origin::Environment)),
        ("--override".to_owned(), of(Origin::Override)),
        (
            "Kafka's defaults for the keys that controllers use, as kraftd applies them".to_owned(),
            defaults.collect(),
        ),
    ] {
        if !lines.is_empty() {
            say!("# {}\n{}\n", properties::escape(&origin), lines.join("\n"));
        }
    }
    let mut set = values.all_set().iter();
    if set.any(|(key, value)| values.safe_to_print(key, value) == HIDDEN) {
        say!("# Replace each {HIDDEN} with its value before you use this output as a file.");
    }
    Ok(())
}

/// Formats a line with the value that is in use if the key is not set. Setting it must change nothing.
fn default_line(key: &str, kafkas_default: &str) -> String {
    let value = match key {
        "controller.quorum.append.linger.ms" => "0",
        "leader.imbalance.check.interval.seconds" => {
            return format!(
                "# {key} is not set: leaders return every 300 seconds, and soon after a maintenance, drain or rebalance"
            );
        }
        _ => kafkas_default,
    };
    line(key, value)
}

/// Formats a line that Java parses as this key and value.
fn line(key: &str, value: &str) -> String {
    let key = properties::escape(key);
    let key = key
        .replace(' ', "\\ ")
        .replace('=', "\\=")
        .replace(':', "\\:");
    let key = if key.starts_with(['#', '!']) {
        format!("\\{key}")
    } else {
        key
    };
    format!("{key}={}", properties::escape(value))
}
