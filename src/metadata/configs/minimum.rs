//! The `min.insync.replicas` by which reports, plans and checks judge partitions.

use kraftd_protocol::Uuid;
use serde::{Deserialize, Serialize};

use super::{ConfigResource, MIN_INSYNC_REPLICAS};
use crate::{Options, State, partitions::Partition};

/// The minimum that is assumed if only the files of the brokers have one. It is the usual choice for three replicas. A
/// partition with fewer is assumed to need one replica, because it would otherwise survive no restart.
const ASSUMED: usize = 2;

/// The minimum of topics that do not set one. Scripts read its JSON, so the serialized names must not change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Minimum {
    pub value: usize,
    pub source: Source,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Source {
    /// A dynamic setting of all brokers, or of the strictest one.
    Metadata,
    CommandLine,
    /// The file of a node.
    File,
    /// Only the brokers know it, so the value is assumed.
    Unknown,
}

impl State {
    /// Returns the minimum. As on brokers, the metadata comes before the `file`. A `typed` minimum replaces that of the
    /// file, and counts if it is higher than that of the metadata.
    pub fn minimum(&self, file: Option<&Options>, typed: Option<usize>) -> Minimum {
        let parse = |text: &str| text.trim().parse().ok().filter(|it: &usize| *it > 0);
        let of =
            |resource: &ConfigResource| parse(self.configs.get(resource, MIN_INSYNC_REPLICAS)?);
        let of_all = of(&ConfigResource::all_brokers());
        // Any broker can become the leader, so the strictest one counts.
        let of_each = self
            .configs
            .brokers_with(MIN_INSYNC_REPLICAS)
            .filter_map(|it| of(&it));
        let strictest = of_each.filter(|value| *value > 1).max();
        let file = file.filter(|_| of_all.or(typed).is_none());
        let in_file = file.and_then(|it| parse(it.static_config(MIN_INSYNC_REPLICAS)?));
        let candidates = [
            (in_file, Source::File),
            (typed, Source::CommandLine),
            (of_all.max(strictest), Source::Metadata),
        ];
        match candidates.into_iter().max_by_key(|(value, _)| *value) {
            Some((Some(value), source)) => Minimum { value, source },
            _ => Minimum::default(),
        }
    }
}

impl Default for Minimum {
    fn default() -> Minimum {
        Minimum {
            value: ASSUMED,
            source: Source::Unknown,
        }
    }
}

impl Minimum {
    /// Returns the minimum as far as the metadata has it. Commands and controllers agree on this one.
    pub fn stored(state: &State) -> Minimum {
        state.minimum(None, None)
    }

    pub fn known(self) -> Option<usize> {
        (self.source != Source::Unknown).then_some(self.value)
    }

    /// Returns the minimum that a topic is known to have, or 1.
    pub fn of_topic(self, state: &State, topic_id: Uuid) -> usize {
        state.topics.min_isr(topic_id).or(self.known()).unwrap_or(1)
    }

    /// Returns the minimum of a partition, which may be assumed.
    pub fn of_partition(self, state: &State, topic_id: Uuid, partition: &Partition) -> usize {
        let known = state.topics.min_isr(topic_id).or(self.known());
        known.unwrap_or(partition.assumed_min_isr())
    }
}

impl Partition<'_> {
    pub(crate) fn assumed_min_isr(&self) -> usize {
        match self.expected_isr_size() > ASSUMED {
            true => ASSUMED,
            false => 1,
        }
    }
}
