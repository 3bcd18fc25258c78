//! Changes of configurations and features.

use kraftd_base::words::{escaped, without_credentials};
use kraftd_protocol::{
    NodeId,
    features::{METADATA_VERSION, MetadataVersion},
    records::{ConfigRecord, FeatureLevelRecord},
};
use serde::{Deserialize, Serialize};

use super::{Kind, What, difference};
use crate::{
    State,
    configs::{ConfigResource, ResourceType, describe_configs::is_sensitive},
    moves::operator_requests,
};

/// Stands for a secret, as in Kafka.
const HIDDEN: &str = "[hidden]";

/// A key, with its values before and after a change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Setting {
    pub key: String,
    pub old: Option<String>,
    pub new: Option<String>,
}

pub(super) fn changed(state: &State, record: &ConfigRecord) -> Option<What> {
    let (resource_type, name) = (ResourceType(record.resource_type), &record.resource_name);
    let (resource, key) = (ConfigResource::new(resource_type, name), &record.name);
    let is_operator_request =
        resource_type == ResourceType::BROKER && operator_requests::is_key(key);
    let is_secret = is_sensitive(resource_type, key);
    let shown = |value: &str| match is_operator_request {
        true => value.to_owned(),
        false => shown(is_secret, key, value),
    };
    let values = [state.configs.get(&resource, key), record.value.as_deref()];
    if values[0] == values[1] {
        return None;
    }
    let [old, new] = values.map(|it| it.map(shown));
    let in_text = |value: &Option<String>| value.as_deref().map(escaped);
    // Long values are cut, and credentials in a URL are left out.
    let is_hidden = is_secret || in_text(&old) == in_text(&new);
    let owner = match resource_type {
        ResourceType::TOPIC => format!("topic {}", escaped(name)),
        ResourceType::BROKER if name.is_empty() => "all brokers".to_owned(),
        ResourceType::BROKER => format!("broker {}", escaped(name)),
        ResourceType::GROUP => format!("group {}", escaped(name)),
        ResourceType::CLIENT_METRICS => format!("metrics subscription {}", escaped(name)),
        ResourceType(_) => escaped(name),
    };
    let is = |difference: &str| format!("{} of {owner} {difference}", escaped(key));
    let text = match (is_hidden, &old, &new) {
        _ if is_operator_request => {
            operator_requests::describe(key, &owner, old.as_deref(), new.as_deref())?
        }
        (true, None, Some(_)) => is("was set"),
        (true, Some(_), Some(_)) => is("was changed"),
        (true, Some(_), None) => is("was removed"),
        _ => is(&difference(in_text(&old), in_text(&new))?),
    };
    let brokers = match (resource_type, name.parse()) {
        (ResourceType::BROKER, Ok(id)) => vec![NodeId(id)],
        (ResourceType::BROKER, Err(_)) => state.brokers.iter().map(|(id, _)| id).collect(),
        (ResourceType(_), _) => Vec::new(),
    };
    Some(What {
        kind: Kind::Setting,
        topic: (resource_type == ResourceType::TOPIC).then(|| name.clone()),
        brokers,
        text,
        setting: Some(Setting {
            key: key.clone(),
            old,
            new,
        }),
    })
}

/// Returns the settings of a topic as `; key=value; key=value`.
pub(super) fn of_topic(state: &State, topic: &str) -> String {
    let resource = ConfigResource::new(ResourceType::TOPIC, topic);
    let assignment = |(key, value): (String, String)| {
        let value = shown(is_sensitive(ResourceType::TOPIC, &key), &key, &value);
        format!("; {}={}", escaped(&key), escaped(&value))
    };
    let values = state.configs.of(&resource);
    values.into_iter().map(assignment).collect()
}

fn shown(is_secret: bool, key: &str, value: &str) -> String {
    match is_secret {
        true => HIDDEN.to_owned(),
        false => without_credentials(key, value),
    }
}

pub(super) fn feature(state: &State, record: &FeatureLevelRecord) -> Option<What> {
    let level = state.features.level(&record.name);
    if level == record.feature_level {
        return None;
    }
    let named = |level: i16| {
        let version = (record.name == METADATA_VERSION).then_some(MetadataVersion(level));
        let name = version.and_then(MetadataVersion::name);
        name.map_or(level.to_string(), str::to_owned)
    };
    let old = Some(level).filter(|level| *level > 0);
    let setting = Setting {
        key: record.name.clone(),
        old: old.map(named),
        new: Some(named(record.feature_level)),
    };
    let difference = difference(setting.old.clone(), setting.new.clone())?;
    let text = format!("feature {} {difference}", escaped(&record.name));
    Some(What {
        setting: Some(setting),
        ..What::new(Kind::Feature, text)
    })
}
