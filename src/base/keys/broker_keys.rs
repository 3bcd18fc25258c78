//! The keys of `server.properties` (`KafkaConfig` and `DynamicBrokerConfig`), and what kraftd does
//! with them. The keys themselves are in `broker_key_table.rs`. docs/CONFIGURATION.md is generated from that
//! table, and a test compares it with Kafka's own table.

pub use super::broker_key_table::BROKER_KEYS;
use super::config_defs::ConfigKey;

/// Whether a key can be changed while the node runs, and for which nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UpdateMode {
    /// Only in `server.properties`, so not while the node runs.
    ReadOnly,
    /// For a single node.
    PerBroker,
    /// For a single node, or for all nodes.
    ClusterWide,
}

/// Which nodes use a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Usage {
    /// Controllers, including those of kraftd. Brokers use some of these keys, too.
    Controller,
    /// Only brokers.
    Broker,
    /// Only Kafka's own controllers. The key has no meaning for kraftd, or belongs to a
    /// feature that kraftd does not support.
    JavaController,
    /// Only Kafka's own controllers, but users may rely on it. If the key is set, kraftd
    /// warns at the start that it does not support it.
    Unserved,
    /// The key names a Java class that makes decisions. Any class except the default one stops the start of a
    /// controller, because without the class the decisions would be different.
    JavaClass,
    /// The key selects a Java component for TLS or SASL. On a controller listener with that protocol, it stops the
    /// start unless kraftd does the work of that component.
    JavaSecurity,
}

/// A key of `server.properties`.
#[derive(Clone, Copy, Debug)]
pub struct BrokerKey {
    pub key: ConfigKey,
    pub update_mode: UpdateMode,
    pub usage: Usage,
    /// Whether the active controller decides by its own value, although people put the key into the files of brokers.
    pub is_shared: bool,
}

impl BrokerKey {
    /// Returns the key with this name.
    pub fn named(name: &str) -> Option<&'static BrokerKey> {
        let at = BROKER_KEYS
            .binary_search_by_key(&name, |key| key.key.name)
            .ok()?;
        Some(&BROKER_KEYS[at])
    }

    /// Returns whether Kafka only uses the key for its own tests. Such a key is shown only if it is set.
    pub fn is_internal(&self) -> bool {
        INTERNAL.contains(&self.key.name)
    }

    /// Returns whether every node must set the key, because Kafka has no default for it.
    pub fn is_required(&self) -> bool {
        REQUIRED.contains(&self.key.name)
    }
}

/// The keys that every node must set, in the order in which Kafka reports that they are missing.
pub const REQUIRED: &[&str] = &["process.roles", "node.id", "controller.listener.names"];

/// Keys that Kafka defines as internal.
const INTERNAL: &[&str] = &[
    "controller.performance.always.log.threshold.ms",
    "controller.performance.sample.period.ms",
    "group.consumer.assignor.offload.enable",
    "group.consumer.regex.refresh.interval.ms",
    "group.share.assignor.offload.enable",
    "group.share.dlq.manager.class.name",
    "group.share.initialize.retry.interval.ms",
    "group.share.persister.class.name",
    "group.streams.acceptable.recovery.lag",
    "group.streams.assignor.offload.enable",
    "group.streams.max.warmup.replicas",
    "group.streams.min.task.offset.interval.ms",
    "group.streams.num.warmup.replicas",
    "group.streams.task.offset.interval.ms",
    "internal.metadata.delete.delay.millis",
    "internal.metadata.log.segment.bytes",
    "internal.metadata.max.batch.size.in.bytes",
    "log.initial.task.delay.ms",
    "producer.id.expiration.check.interval.ms",
    "remote.log.index.file.cache.ttl.ms",
    "remote.log.manager.task.retry.backoff.max.ms",
    "remote.log.manager.task.retry.backoff.ms",
    "remote.log.manager.task.retry.jitter",
    "server.max.startup.time.ms",
    "share.coordinator.cold.partition.snapshot.interval.ms",
    "share.coordinator.state.topic.prune.interval.ms",
    "unclean.leader.election.interval.ms",
    "unstable.api.versions.enable",
    "unstable.feature.versions.enable",
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn broker_keys_are_sorted_and_have_valid_defaults() {
        assert!(BROKER_KEYS.is_sorted_by(|a, b| a.key.name < b.key.name));
        for BrokerKey { key, .. } in BROKER_KEYS {
            let default = key
                .default
                .map(|text| key.parse(text).map(|value| value.to_string()));
            let expected = key.default.map(|text| Ok(text.to_owned()));
            assert_eq!(default, expected, "{}", key.name);
        }
    }

    #[test]
    fn every_invalid_value_gets_kafkas_error_message() {
        let odd = [
            "",
            " ",
            ",",
            "a",
            "a,,b",
            "-1",
            "0",
            "1",
            "0.5",
            "NaN",
            "1e999",
            "-9223372036854775808",
            "9223372036854775807",
            "99999999999999999999",
            "true",
            "\u{e9}",
            "\u{0}",
        ];
        for BrokerKey { key, .. } in BROKER_KEYS {
            for text in odd {
                if let Err(message) = key.parse(text) {
                    let known = ["Invalid value ", "Configuration '"];
                    assert!(
                        known.iter().any(|start| message.starts_with(start)),
                        "{message}"
                    );
                    assert!(message.contains(key.name), "{message}");
                }
            }
        }
    }

    #[test]
    fn every_key_that_a_controller_uses_is_documented() {
        for key in BROKER_KEYS {
            let documented = !key.key.documentation.is_empty();
            let wanted = !matches!(key.usage, Usage::Broker | Usage::JavaController);
            assert_eq!(documented, wanted, "{}", key.key.name);
        }
        for name in REQUIRED.iter().chain(INTERNAL) {
            assert!(BrokerKey::named(name).is_some(), "{name}");
        }
    }
}
