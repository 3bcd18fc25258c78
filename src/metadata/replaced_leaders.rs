//! Remembers the brokers that were elected although the directory of their replica was missing. Their partitions may
//! have started over without messages, and nothing in the metadata shows that afterwards.

use imbl::OrdMap;
use kraftd_base::words::{counted, listed};
use kraftd_protocol::{BrokerEpoch, NodeId, records::PartitionChangeRecord};
use serde::{Deserialize, Serialize};

use super::{
    State,
    health::{MissingDirectory, Partitions},
    topics::TopicIdPartition,
};

/// The elections of one process of a broker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReplacedLeader {
    pub broker: NodeId,
    pub broker_epoch: BrokerEpoch,
    #[serde(flatten)]
    pub partitions: Partitions,
    pub missing_directories: Vec<MissingDirectory>,
}

impl ReplacedLeader {
    /// Returns sentences that say what has happened.
    pub fn warning(&self) -> String {
        let ids = match self.missing_directories.is_empty() {
            true => String::new(),
            false => format!(" ({})", listed(&self.missing_directories)),
        };
        format!(
            "Broker {} became the leader of {} without the log directory that had the messages{ids}: {}. Messages that were not \
             moved to another directory are lost.",
            self.broker,
            counted(self.partitions.count, "partition"),
            self.partitions
        )
    }

    /// Returns sentences that say how to get the messages back, if they still exist.
    pub fn remedy(&self) -> String {
        format!(
            "If you have replaced or retired that disk, or have just brought it back, do nothing. If it is only not mounted, first stop \
             all brokers of these partitions, leaders such as broker {} last. Then mount their volumes, back them up, and start the \
             brokers. In any other order, a leader without the messages deletes them. What was written in the meantime is not on \
             these volumes.",
            self.broker
        )
    }
}

/// The newest such elections of each broker, as far as this node has replayed them. Snapshots do not have them.
#[derive(Clone, Debug, Default)]
pub struct ReplacedLeaders(OrdMap<NodeId, ReplacedLeader>);

/// This history is not part of the metadata, so it never makes two states differ.
impl PartialEq for ReplacedLeaders {
    fn eq(&self, _: &ReplacedLeaders) -> bool {
        true
    }
}

impl ReplacedLeaders {
    pub fn iter(&self) -> impl Iterator<Item = &ReplacedLeader> {
        self.0.values()
    }

    /// If a record elects a replacement, returns a copy that includes that election. `state` is that before the record.
    #[inline]
    pub fn with(&self, state: &State, change: &PartitionChangeRecord) -> Option<ReplacedLeaders> {
        // The record replaces the missing directory.
        change.directories.as_ref()?;
        let key = TopicIdPartition::of(change);
        let broker = change.leader;
        let missing = state.missing_directory(&state.topics.partition(key)?, broker)?;
        let broker_epoch = state.brokers.get(broker)?.epoch;
        let known = self
            .0
            .get(&broker)
            .filter(|it| it.broker_epoch == broker_epoch);
        let mut elections = known.cloned().unwrap_or(ReplacedLeader {
            broker,
            broker_epoch,
            partitions: Partitions::default(),
            missing_directories: Vec::new(),
        });
        elections.partitions.add(state, key);
        let known = &mut elections.missing_directories;
        known.extend(MissingDirectory::new(broker, missing).filter(|it| !known.contains(it)));
        Some(ReplacedLeaders(self.0.update(broker, elections)))
    }
}
