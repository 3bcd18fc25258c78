//! Problems that an operator should know of: fenced brokers, partitions without a leader, and leaders that may have
//! started over.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{
    Options, State, overview::Overview, partitions::offline::OfflinePartitions,
    replaced_leaders::ReplacedLeader, topics::TopicIdPartition,
};
use crate::protocol::{NodeId, Uuid};

/// Maximum number of partitions that are named for one problem.
const MAX_NAMES: usize = 10;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Health {
    pub fenced_brokers: Vec<NodeId>,
    /// Partitions without a leader, grouped by what they wait for.
    pub offline_partitions: Vec<OfflinePartitions>,
    /// Absent in reports of older releases.
    #[serde(default)]
    pub replaced_leaders: Vec<ReplacedLeader>,
    #[serde(flatten)]
    pub overview: Overview,
}

impl State {
    pub fn health(&self, options: &Options) -> Health {
        let fenced = self.brokers.iter().filter(|(_, broker)| broker.fenced);
        Health {
            fenced_brokers: fenced.map(|(id, _)| id).collect(),
            offline_partitions: self.explain_offline(self.topics.without_leader()),
            replaced_leaders: self.replaced_leaders.iter().cloned().collect(),
            overview: self.overview(options),
        }
    }
}

/// The partitions that have one problem.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Partitions {
    pub count: usize,
    /// The first of them, as `topic-0`.
    #[serde(rename = "partitions")]
    pub names: Vec<String>,
}

impl Partitions {
    pub(super) fn add(&mut self, state: &State, key: TopicIdPartition) {
        self.count += 1;
        if self.names.len() < MAX_NAMES {
            self.names.push(state.topics.partition_name(key));
        }
    }
}

impl fmt::Display for Partitions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.names.join(", "))?;
        match self.count.saturating_sub(self.names.len()) {
            0 => Ok(()),
            more => write!(f, " and {more} more"),
        }
    }
}

/// A log directory that is on record for a replica, but not in the registration of its broker.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MissingDirectory {
    pub broker: NodeId,
    pub directory_id: String,
}

impl MissingDirectory {
    /// Returns `None` if the broker never reported the id.
    pub(super) fn new(broker: NodeId, directory: Uuid) -> Option<MissingDirectory> {
        (!directory.is_reserved()).then(|| MissingDirectory {
            broker,
            directory_id: directory.to_string(),
        })
    }
}

impl fmt::Display for MissingDirectory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "directory.id={}", self.directory_id)
    }
}
