//! The keys that Kafka 4 has removed or narrowed, as Kafka 3.9 has them.

use super::config_defs::{ConfigKey, ConfigType, Valid};

pub const FORMAT_VERSION: &str = "message.format.version";

/// Sorted by name. Brokers of Kafka 4 ignore these.
pub const REMOVED_TOPIC_KEYS: &[ConfigKey] = &[
    key(
        "message.downconversion.enable",
        ConfigType::Boolean,
        Valid::Anything,
    ),
    key(FORMAT_VERSION, ConfigType::String, Valid::Anything),
    key(
        "message.timestamp.difference.max.ms",
        ConfigType::Long,
        Valid::AtLeast(0),
    ),
];

/// Brokers of Kafka 4.1 and later cannot load a topic with less than 1 MiB.
pub const SEGMENT_BYTES: ConfigKey = key("segment.bytes", ConfigType::Int, Valid::AtLeast(14));

/// In a file with the broker role, the broker checks the ranges of these keys, because they depend on its release.
pub const NARROWED_BROKER_KEYS: &[&str] = &[
    "log.segment.bytes",
    "metadata.log.segment.bytes",
    "remote.log.manager.copier.thread.pool.size",
    "remote.log.manager.expiration.thread.pool.size",
];

/// Each release up to 3.9, with the number of its internal versions.
#[rustfmt::skip]
const RELEASES: &[(&str, u8)] = &[
    ("0.8.0", 0), ("0.8.1", 0), ("0.8.2", 0), ("0.9.0", 0), ("0.10.0", 2), ("0.10.1", 3), ("0.10.2", 1), ("0.11.0", 3),
    ("1.0", 1), ("1.1", 1),
    ("2.0", 2), ("2.1", 3), ("2.2", 2), ("2.3", 2), ("2.4", 2), ("2.5", 1), ("2.6", 1), ("2.7", 3), ("2.8", 2),
    ("3.0", 2), ("3.1", 1), ("3.2", 1), ("3.3", 4), ("3.4", 1), ("3.5", 3), ("3.6", 3), ("3.7", 5), ("3.8", 1), ("3.9", 1),
];

const fn key(name: &'static str, config_type: ConfigType, valid: Valid) -> ConfigKey {
    ConfigKey {
        name,
        config_type,
        default: None,
        valid,
        documentation: "",
    }
}

/// Returns whether Kafka 3 accepts this value of [`FORMAT_VERSION`], such as `2.8`, `2.8.1` or `2.8-IV1`.
pub fn is_format_version(text: &str) -> bool {
    RELEASES.iter().any(|(release, count)| {
        let suffix = text
            .strip_prefix(release)
            .and_then(|it| it.split('.').next());
        suffix.is_some_and(|it| it.is_empty() || (0..*count).any(|nth| it == format!("-IV{nth}")))
    })
}
