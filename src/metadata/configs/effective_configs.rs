//! Finds the effective value of a configuration (`KafkaConfigSchema`). In order of priority: the topic's value, the
//! dynamic value of this node, the dynamic value for all nodes, the value in this node's file, Kafka's default.

use std::collections::BTreeMap;

use kraftd_base::keys::{
    broker_keys::BrokerKey,
    config_defs::{ConfigKey, TOPIC_KEYS, Value, find},
};

use super::{
    ConfigResource, MIN_INSYNC_REPLICAS, ResourceType, UNCLEAN_LEADER_ELECTION_ENABLE, Values,
};
use crate::{Options, State};

/// The source of a value (`DescribeConfigsResponse.ConfigSource`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConfigSource {
    DynamicTopic = 1,
    DynamicBroker = 2,
    DynamicDefaultBroker = 3,
    StaticBroker = 4,
    Default = 5,
    ClientMetrics = 7,
    Group = 8,
}

/// The effective value of a topic configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EffectiveConfig {
    pub name: &'static str,
    /// `None` if Kafka's default is null.
    pub value: Option<String>,
    pub source: ConfigSource,
}

/// The settings of a topic that the controller acts on.
#[derive(Clone, Copy, Debug)]
pub struct Replication {
    /// How many replicas must be in sync for a write to succeed (`ReplicationControlManager.getTopicEffectiveMinIsr`).
    pub min_insync_replicas: i32,
    /// Whether a replica that is not in sync may lead
    /// (`ConfigurationControlManager.uncleanLeaderElectionEnabledForTopic`).
    pub allows_unclean: bool,
}

impl Replication {
    const DEFAULT: Replication = Replication {
        min_insync_replicas: 1,
        allows_unclean: false,
    };

    /// Replaces the settings that have a `value`.
    fn with<T: AsRef<str>>(mut self, value: impl Fn(&str) -> Option<T>) -> Replication {
        if let Some(text) = value(MIN_INSYNC_REPLICAS) {
            self.min_insync_replicas = text.as_ref().trim().parse().unwrap_or(1);
        }
        if let Some(text) = value(UNCLEAN_LEADER_ELECTION_ENABLE) {
            self.allows_unclean = text.as_ref().eq_ignore_ascii_case("true");
        }
        self
    }
}

const HOUR_MS: i64 = 3_600_000;
const MINUTE_MS: i64 = 60_000;

/// Returns the broker keys that provide the default of a topic key, highest priority first. Each comes with the
/// factor that converts its unit to that of the topic key (`ServerTopicConfigSynonyms`).
pub(super) fn topic_synonyms(name: &str) -> &'static [(&'static str, i64)] {
    match name {
        "cleanup.policy" => &[("log.cleanup.policy", 1)],
        "compression.gzip.level" => &[("compression.gzip.level", 1)],
        "compression.lz4.level" => &[("compression.lz4.level", 1)],
        "compression.type" => &[("compression.type", 1)],
        "compression.zstd.level" => &[("compression.zstd.level", 1)],
        "delete.retention.ms" => &[("log.cleaner.delete.retention.ms", 1)],
        "file.delete.delay.ms" => &[("log.segment.delete.delay.ms", 1)],
        "flush.messages" => &[("log.flush.interval.messages", 1)],
        "flush.ms" => &[
            ("log.flush.interval.ms", 1),
            ("log.flush.scheduler.interval.ms", 1),
        ],
        "index.interval.bytes" => &[("log.index.interval.bytes", 1)],
        "local.retention.bytes" => &[("log.local.retention.bytes", 1)],
        "local.retention.ms" => &[("log.local.retention.ms", 1)],
        "max.compaction.lag.ms" => &[("log.cleaner.max.compaction.lag.ms", 1)],
        "max.decompressed.message.bytes" => &[("max.decompressed.message.bytes", 1)],
        "max.message.bytes" => &[("message.max.bytes", 1)],
        "message.timestamp.after.max.ms" => &[("log.message.timestamp.after.max.ms", 1)],
        "message.timestamp.before.max.ms" => &[("log.message.timestamp.before.max.ms", 1)],
        "message.timestamp.type" => &[("log.message.timestamp.type", 1)],
        "min.cleanable.dirty.ratio" => &[("log.cleaner.min.cleanable.ratio", 1)],
        "min.compaction.lag.ms" => &[("log.cleaner.min.compaction.lag.ms", 1)],
        "min.insync.replicas" => &[("min.insync.replicas", 1)],
        "preallocate" => &[("log.preallocate", 1)],
        "remote.copy.lag.bytes" => &[("log.remote.copy.lag.bytes", 1)],
        "remote.copy.lag.ms" => &[("log.remote.copy.lag.ms", 1)],
        "retention.bytes" => &[("log.retention.bytes", 1)],
        "retention.ms" => &[
            ("log.retention.ms", 1),
            ("log.retention.minutes", MINUTE_MS),
            ("log.retention.hours", HOUR_MS),
        ],
        "segment.bytes" => &[("log.segment.bytes", 1)],
        "segment.index.bytes" => &[("log.index.size.max.bytes", 1)],
        "segment.jitter.ms" => &[
            ("log.roll.jitter.ms", 1),
            ("log.roll.jitter.hours", HOUR_MS),
        ],
        "segment.ms" => &[("log.roll.ms", 1), ("log.roll.hours", HOUR_MS)],
        "unclean.leader.election.enable" => &[("unclean.leader.election.enable", 1)],
        _ => &[],
    }
}

impl Options {
    /// Returns the value of a key in the file. `node.id` and `broker.id` are the same key.
    pub(crate) fn static_config(&self, name: &str) -> Option<&str> {
        let direct = self.static_configs.get(name);
        let other = match name {
            "broker.id" => self.static_configs.get("node.id"),
            "node.id" => self.static_configs.get("broker.id"),
            _ => None,
        };
        direct.or(other).map(String::as_str)
    }

    /// Returns the value of a broker key in the file, or Kafka's default, for the decision on a request.
    pub(super) fn broker_config(&self, name: &str) -> Option<&str> {
        let known = BrokerKey::named(name)?;
        assert!(known.is_shared, "the table must mark {name} as shared");
        self.static_config(name).or(known.key.default)
    }

    /// Returns the file's value for topics that do not set a key.
    fn file_value(&self, key: &ConfigKey) -> Option<String> {
        let mut synonyms = topic_synonyms(key.name).iter();
        synonyms.find_map(|(name, unit)| {
            let value = self.static_config(name)?;
            Some(in_milliseconds(value.to_owned(), *unit))
        })
    }

    /// Returns the value to validate with for a topic that does not set a key: that of the file, or Kafka's default.
    /// Dynamic values are ignored because they have not been validated. A Java controller without a broker in its
    /// process ignores them too (`ControllerConfigurationValidator`).
    pub(super) fn static_topic_config(&self, key: &ConfigKey) -> Option<Value> {
        let file = self.file_value(key).map(|value| of_log_config(key, value));
        let parse = |text: &str| key.config_type.parse(text).ok();
        let of_file = file.and_then(|text| parse(&text));
        of_file.or_else(|| key.default.and_then(parse))
    }

    /// Returns min.insync.replicas from the file, or Kafka's default.
    pub(crate) fn static_min_insync_replicas(&self) -> i32 {
        let value = self.static_config(MIN_INSYNC_REPLICAS);
        value.and_then(|text| text.trim().parse().ok()).unwrap_or(1)
    }
}

/// The layers of configuration that provide the values that a topic does not set.
pub(super) struct Layers<'a> {
    pub options: &'a Options,
    /// The dynamic values of this node. `cluster` has those for all nodes.
    pub node: Values,
    pub cluster: Values,
}

impl Layers<'_> {
    /// Returns the effective value of a topic key that the topic does not set, as configured.
    fn below(&self, key: &ConfigKey) -> EffectiveConfig {
        let dynamic = |values: &Values| {
            let mut synonyms = topic_synonyms(key.name).iter();
            synonyms.find_map(|(name, unit)| {
                let value = values.get(*name)?;
                Some(in_milliseconds(value.clone(), *unit))
            })
        };
        let layers = [
            (dynamic(&self.node), ConfigSource::DynamicBroker),
            (dynamic(&self.cluster), ConfigSource::DynamicDefaultBroker),
            (self.options.file_value(key), ConfigSource::StaticBroker),
        ];
        let set = layers.into_iter().find(|(value, _)| value.is_some());
        let default = || (key.default.map(str::to_owned), ConfigSource::Default);
        let (value, source) = set.unwrap_or_else(default);
        EffectiveConfig {
            name: key.name,
            value,
            source,
        }
    }

    /// Returns that value as brokers interpret it.
    pub(super) fn inherited(&self, key: &ConfigKey) -> Option<String> {
        let value = self.below(key).value?;
        Some(of_log_config(key, value))
    }
}

impl State {
    /// Returns the dynamic values for this node only.
    pub(super) fn node_values(&self, options: &Options) -> Values {
        let name = options.node_id.to_string();
        self.configs
            .of(&ConfigResource::new(ResourceType::BROKER, name))
    }

    /// Returns the dynamic values for all nodes.
    pub(super) fn cluster_values(&self) -> Values {
        self.configs.of(&ConfigResource::all_brokers())
    }

    /// Returns all layers, including dynamic values that a node would ignore.
    fn layers<'a>(&self, options: &'a Options) -> Layers<'a> {
        Layers {
            options,
            node: self.node_values(options),
            cluster: self.cluster_values(),
        }
    }

    /// Returns the settings of topics that have none of their own.
    pub(crate) fn default_replication(&self, options: &Options) -> Replication {
        let layers = self.layers(options);
        Replication::DEFAULT.with(|name| layers.below(find(TOPIC_KEYS, name)?).value)
    }

    /// Returns the settings of a topic, which need not exist.
    pub fn replication(&self, default: Replication, topic: &str) -> Replication {
        default.with(self.configs.of_topic(topic))
    }

    /// Like [`State::replication`], for a caller that needs only one topic.
    pub fn replication_of(&self, options: &Options, topic: &str) -> Replication {
        self.replication(self.default_replication(options), topic)
    }

    /// Returns every effective value for a topic with these configurations, by name, as in a CreateTopics response
    /// (`KafkaConfigSchema.resolveEffectiveTopicConfigs`).
    pub fn effective_topic_configs(
        &self,
        options: &Options,
        configs: &BTreeMap<String, String>,
    ) -> Vec<EffectiveConfig> {
        let layers = self.layers(options);
        TOPIC_KEYS
            .iter()
            .filter(|key| !key.is_internal() || configs.contains_key(key.name))
            .map(|key| match configs.get(key.name) {
                Some(own) => EffectiveConfig {
                    name: key.name,
                    value: Some(own.clone()),
                    source: ConfigSource::DynamicTopic,
                },
                None => layers.below(key),
            })
            .collect()
    }
}

/// Returns a value as brokers interpret it: a negative retention time means unlimited
/// (`KafkaConfig.logRetentionTimeMillis`).
fn of_log_config(key: &ConfigKey, value: String) -> String {
    let is_negative = || value.trim().parse::<i64>().is_ok_and(|count| count < 0);
    match key.name == "retention.ms" && is_negative() {
        true => "-1".to_owned(),
        false => value,
    }
}

/// Converts hours or minutes to milliseconds. A value that is not a number stays unchanged.
fn in_milliseconds(value: String, unit_ms: i64) -> String {
    match value.trim().parse::<i64>() {
        Ok(count) if unit_ms != 1 => count.saturating_mul(unit_ms).to_string(),
        Ok(_) | Err(_) => value,
    }
}
