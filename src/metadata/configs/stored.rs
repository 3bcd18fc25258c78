//! The dynamic configurations of all resources. A cluster may have hundreds of thousands of topics with a few short
//! values each, so those values are packed into one text. Topics are usually created in series with equal values, and
//! then share that text.

use std::{iter, sync::Arc};

use imbl::OrdMap;
use kraftd_protocol::records::{ConfigRecord, MetadataRecord};

use super::{ConfigResource, ResourceType};
use crate::topics::Topics;

/// A change copies the whole text, and a look-up reads it.
const MAX_PACKED_BYTES: usize = 1024;
/// Follows each packed key and value.
const END: char = '\0';

/// The values of one resource, by key.
pub type Values = OrdMap<String, String>;

/// Every dynamic configuration, by the type and the name of its resource.
#[derive(Clone, Debug, Default)]
pub struct Configs {
    by_type: OrdMap<ResourceType, OrdMap<Arc<str>, Stored>>,
    /// The text that was packed last.
    newest: Option<Arc<str>>,
    /// The last text before the newest resource was added. An equal text shares its memory.
    previous: Option<Arc<str>>,
}

impl PartialEq for Configs {
    fn eq(&self, other: &Configs) -> bool {
        self.by_type == other.by_type
    }
}

#[derive(Clone, Debug)]
enum Stored {
    /// Keys and values in turn, ordered by key.
    Packed(Arc<str>),
    Map(Arc<Values>),
}

impl Configs {
    /// Applies Config records of one resource. Keys unknown to this release are kept too, because brokers may know them
    /// and snapshots must not lose them. A topic shares its name with its entry here.
    pub(crate) fn replay(&mut self, records: &[ConfigRecord], topics: &Topics) {
        let Some(first) = records.first() else {
            return;
        };
        let (resource_type, name) = (
            ResourceType(first.resource_type),
            first.resource_name.as_str(),
        );
        let by_name = self.by_type.entry(resource_type).or_default();
        let stored = match by_name.get_mut(name) {
            Some(stored) => stored,
            // The values of brokers are few, and are read as a whole for every topic.
            None if resource_type == ResourceType::BROKER => by_name
                .entry(name.into())
                .or_insert(Stored::Map(Arc::default())),
            None => {
                self.previous = self.newest.take();
                let name = topics.shared_name(name).unwrap_or_else(|| name.into());
                by_name
                    .entry(name)
                    .or_insert(Stored::Packed(Arc::default()))
            }
        };
        stored.set(records);
        if let Stored::Packed(text) = stored {
            if let Some(equal) = self.previous.as_ref().filter(|it| *it == text) {
                *text = equal.clone();
            }
            self.newest = Some(text.clone());
        }
        if stored.is_empty() {
            self.remove(resource_type, name);
        }
    }

    pub(crate) fn remove(&mut self, resource_type: ResourceType, name: &str) {
        if let Some(by_name) = self.by_type.get_mut(&resource_type) {
            by_name.remove(name);
            if by_name.is_empty() {
                self.by_type.remove(&resource_type);
            }
        }
    }

    /// Returns the values of a resource; empty if none are set.
    pub fn of(&self, resource: &ConfigResource) -> Values {
        self.stored(resource.resource_type, &resource.name)
            .map(Stored::values)
            .unwrap_or_default()
    }

    /// Returns the value of one key of a resource.
    pub fn get(&self, resource: &ConfigResource, key: &str) -> Option<&str> {
        self.stored(resource.resource_type, &resource.name)?
            .get(key)
    }

    /// Finds a topic, and returns the function from a key to its value.
    pub fn of_topic<'a>(&'a self, name: &str) -> impl Fn(&str) -> Option<&'a str> {
        let stored = self.stored(ResourceType::TOPIC, name);
        move |key| stored?.get(key)
    }

    /// Returns the individual brokers that have a value for this key.
    pub(crate) fn brokers_with(&self, key: &str) -> impl Iterator<Item = ConfigResource> {
        let brokers = self
            .by_type
            .get(&ResourceType::BROKER)
            .into_iter()
            .flatten();
        let with_key =
            brokers.filter(move |(name, stored)| !name.is_empty() && stored.get(key).is_some());
        with_key.map(|(name, _)| ConfigResource::new(ResourceType::BROKER, &**name))
    }

    /// Returns the records that recreate these configurations.
    pub(crate) fn records(&self) -> impl Iterator<Item = MetadataRecord> + Send + use<> {
        self.by_type
            .clone()
            .into_iter()
            .flat_map(|(resource_type, by_name)| {
                by_name.into_iter().flat_map(move |(name, stored)| {
                    let resource = ConfigResource::new(resource_type, &*name);
                    stored
                        .values()
                        .into_iter()
                        .map(move |(key, value)| resource.record(&key, Some(value)).into())
                })
            })
    }

    fn stored(&self, resource_type: ResourceType, name: &str) -> Option<&Stored> {
        self.by_type.get(&resource_type)?.get(name)
    }
}

impl Stored {
    fn get(&self, key: &str) -> Option<&str> {
        match self {
            Stored::Packed(text) => pairs(text)
                .find(|(it, _)| *it == key)
                .map(|(_, value)| value),
            Stored::Map(values) => values.get(key).map(String::as_str),
        }
    }

    fn values(&self) -> Values {
        match self {
            Stored::Packed(text) => pairs(text).collect(),
            Stored::Map(values) => Values::clone(values),
        }
    }

    fn is_empty(&self) -> bool {
        match self {
            Stored::Packed(text) => text.is_empty(),
            Stored::Map(values) => values.is_empty(),
        }
    }

    fn set(&mut self, records: &[ConfigRecord]) {
        let changes = records
            .iter()
            .map(|it| (it.name.as_str(), it.value.as_deref()));
        match self {
            Stored::Map(values) => {
                let values = Arc::make_mut(values);
                for (key, value) in changes {
                    match value {
                        Some(value) => values.insert(key.to_owned(), value.to_owned()),
                        None => values.remove(key),
                    };
                }
            }
            Stored::Packed(text) => {
                let stored = pairs(text).map(|(key, value)| (key, Some(value)));
                // The newest value of each key comes first, and stays.
                let mut all = Vec::from_iter(changes.rev().chain(stored));
                all.sort_by_key(|(key, _)| *key);
                all.dedup_by_key(|(key, _)| *key);
                *self = Stored::of(all.iter().filter_map(|&(key, value)| Some((key, value?))));
            }
        }
    }

    /// Stores keys and values, which must be ordered by key.
    fn of<'a>(pairs: impl Iterator<Item = (&'a str, &'a str)> + Clone) -> Stored {
        let mut packed = String::with_capacity(MAX_PACKED_BYTES);
        for word in pairs.clone().flat_map(<[&str; 2]>::from) {
            if packed.len() + word.len() >= MAX_PACKED_BYTES || word.contains(END) {
                return Stored::Map(Arc::new(pairs.collect()));
            }
            packed.push_str(word);
            packed.push(END);
        }
        Stored::Packed(packed.into())
    }
}

/// Values that were long once stay in a map, so equal values may be stored in both ways.
impl PartialEq for Stored {
    fn eq(&self, other: &Stored) -> bool {
        match (self, other) {
            (Stored::Packed(one), Stored::Packed(other)) => one == other,
            _ => self.values() == other.values(),
        }
    }
}

fn pairs(packed: &str) -> impl Iterator<Item = (&str, &str)> {
    let mut words = packed.split_terminator(END);
    iter::from_fn(move || Some((words.next()?, words.next()?)))
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, option, prelude::*};

    use super::*;

    proptest! {
        #[test]
        fn any_values_are_kept_and_equal_those_of_a_snapshot(changes in vec(("[ab]{0,2}|\\x00", option::of("[xy]{0,2}|x{600}|\\x00")), 0..8)) {
            let topic = ConfigResource::new(ResourceType::TOPIC, "t");
            let (mut configs, mut expected, mut loaded) = (Configs::default(), Values::new(), Configs::default());
            for (key, value) in changes {
                configs.replay(&[topic.record(&key, value.clone())], &Topics::default());
                prop_assert_eq!(configs.get(&topic, &key), value.as_deref());
                expected = expected.alter(|_| value, key);
                prop_assert_eq!(&configs.of(&topic), &expected);
            }
            loaded.replay(&Vec::from_iter(expected.into_iter().map(|(key, value)| topic.record(&key, Some(value)))), &Topics::default());
            prop_assert_eq!(loaded, configs);
        }
    }
}
