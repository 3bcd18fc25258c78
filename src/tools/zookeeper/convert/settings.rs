//! Converts the dynamic settings of topics and brokers (`ConfigEntityZNode`).

use std::collections::BTreeMap;

use kraftd_base::{
    keys::{
        broker_keys::BrokerKey,
        config_defs::{ConfigKey, TOPIC_KEYS, UNCLEAN_LEADER_ELECTION_ENABLE, find},
    },
    words::escaped,
};
use kraftd_metadata::configs::ResourceType;
use kraftd_node::config::is_removed;
use kraftd_protocol::records::ConfigRecord;
use serde::Deserialize;

use super::{Converter, Flaw, Kind, Znode, broker_id, check_version, password};

/// The name of the znode with the settings of all brokers, users or clients.
pub(super) const DEFAULT: &str = "<default>";
/// Dynamic values would hide the listener of the controllers, or stop a broker in KRaft mode.
const OF_LISTENERS: [&str; 3] = [
    "advertised.listeners",
    "listener.security.protocol.map",
    "listeners",
];

/// Returns the settings in a znode below `/config`.
pub(super) fn parse(znode: &Znode) -> Result<BTreeMap<String, String>, Flaw> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Settings {
        version: u32,
        config: BTreeMap<String, String>,
    }
    if znode.data.is_empty() {
        return Ok(BTreeMap::new());
    }
    // The parser's own message could show a secret.
    let settings: Settings = serde_json::from_slice(&znode.data).map_err(|error| {
        format!(
            "it is not JSON with a version and a config of texts (see column {})",
            error.column()
        )
    })?;
    check_version(settings.version, 1)?;
    Ok(settings.config)
}

impl Converter<'_> {
    pub(super) fn settings(&mut self) {
        let topics = self.import.content.state.topics.clone();
        for (name, _) in topics.iter() {
            let path = format!("/config/topics/{name}");
            if !self.take(&path, |this, znode| this.of_topic(name, znode)) {
                self.find(Kind::NoSettings, &**name);
            }
        }
        // These are left from deleted topics. Kafka ignores them, too.
        self.tree.discard("/config/topics");
        for name in self.tree.children("/config/brokers") {
            self.take(&format!("/config/brokers/{name}"), |this, znode| {
                this.of_broker(&name, znode)
            });
        }
    }

    fn of_topic(&mut self, name: &str, znode: &Znode) -> Result<(), Flaw> {
        for (key, value) in parse(znode)? {
            let subject = format!("topic {name}: {}", escaped(&key));
            match find(TOPIC_KEYS, &key) {
                Some(known) => self.check(known, &value, subject),
                None => self.find(Kind::IgnoredSettings, subject),
            }
            self.set(ResourceType::TOPIC, name, key, value)?;
        }
        Ok(())
    }

    fn of_broker(&mut self, name: &str, znode: &Znode) -> Result<(), Flaw> {
        let (name, owner) = match name {
            DEFAULT => ("", "all brokers".to_owned()),
            name => (name, format!("broker {}", broker_id(name)?)),
        };
        for (key, mut value) in parse(znode)? {
            let subject = format!("{owner}: {}", escaped(&key));
            if password::is_encrypted(&key) {
                match password::decrypt(&value, &self.options.secrets) {
                    Ok(plain) => value = plain,
                    Err(cause) => self.find(Kind::Passwords, format!("{subject}: {cause}")),
                }
            }
            match BrokerKey::named(&key) {
                _ if OF_LISTENERS.contains(&key.as_str()) => {
                    self.find(Kind::DynamicListeners, subject)
                }
                _ if key.starts_with("listener.name.") => {
                    self.find(Kind::ListenerSettings, subject)
                }
                _ if is_removed(&key) => self.find(Kind::IgnoredSettings, subject),
                Some(known) => self.check(&known.key, &value, subject),
                None => {}
            }
            self.set(ResourceType::BROKER, name, key, value)?;
        }
        Ok(())
    }

    /// Notes a value that Kafka 4 refuses, or that endangers messages at the first start.
    fn check(&mut self, key: &ConfigKey, value: &str, subject: String) {
        if let Err(message) = key.parse(value) {
            let kind = Kind::refused_by_kafka_4(self.options.keeps_kafka_3);
            let reason = message.rsplit(": ").next().unwrap_or_default();
            self.find(
                kind,
                format!("{subject}={} ({})", escaped(value), reason.escape_debug()),
            );
        } else if key.name == UNCLEAN_LEADER_ELECTION_ENABLE
            && value.trim().eq_ignore_ascii_case("true")
        {
            self.find(Kind::UncleanElections, subject);
        }
    }

    fn set(
        &mut self,
        of: ResourceType,
        name: &str,
        key: String,
        value: String,
    ) -> Result<(), Flaw> {
        self.write(ConfigRecord {
            resource_type: of.0,
            resource_name: name.to_owned(),
            name: key,
            value: Some(value),
            ..Default::default()
        })
    }
}
