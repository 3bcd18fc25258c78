//! What the active controller knows about replicas of partitions without a leader, and no record of Kafka can say. A
//! new controller asks brokers for their replacements again. It waits for added replicas as if they had messages.

use std::mem;

use imbl::OrdMap;
use kraftd_protocol::{Epoch, NodeId, Uuid, records::PartitionChangeRecord};

use super::Partition;
use crate::{State, topics::TopicIdPartition};

/// A broker's replica of a partition.
type Replica = (NodeId, TopicIdPartition);

/// A clone takes constant time.
#[derive(Clone, Debug, Default)]
pub(crate) struct Notes {
    /// The directories of the replacements that brokers have reported. Until the partition has a leader, the missing
    /// directory stays on record: it marks the replacement as one, and it may come back.
    pub(super) replacements: OrdMap<Replica, Uuid>,
    /// The directories in reports that were refused, because they may come from the next process of a broker.
    pub(super) refused: OrdMap<Replica, Uuid>,
    /// The replicas that were added while the partition had no leader, with its leader epoch. An election outdates
    /// that.
    added_in_outage: OrdMap<Replica, Epoch>,
}

impl Notes {
    /// Returns the directory of a replacement that is not on record yet.
    pub(super) fn replacement(
        &self,
        state: &State,
        replica: Replica,
        partition: &Partition,
    ) -> Option<Uuid> {
        let reported = self.replacements.get(&replica)?;
        let missing = state.missing_directory(partition, replica.0);
        missing.map(|_| *reported)
    }

    /// Whether a broker has reported a replacement for one of the replicas.
    pub(super) fn has_replacement(&self, key: TopicIdPartition, partition: &Partition) -> bool {
        let mut replicas = partition.replicas.iter();
        replicas.any(|id| self.replacements.contains_key(&(*id, key)))
    }

    /// Whether a replica has never had a leader to copy from.
    pub(super) fn has_never_copied(&self, replica: Replica, partition: &Partition) -> bool {
        self.added_in_outage.get(&replica) == Some(&partition.leader_epoch)
    }

    /// Notes the replicas that have never copied, if a record that is about to change `state` leaves a partition
    /// without a leader.
    pub(super) fn on_reassignment(&mut self, state: &State, record: &PartitionChangeRecord) {
        let key = TopicIdPartition::of(record);
        if let Some(before) = state.topics.partition(key)
            && let Ok(after) = before.merge(record)
            && before.leader.or(after.leader).is_none()
        {
            for id in after.replicas {
                if !before.replicas.contains(id) || self.has_never_copied((*id, key), &before) {
                    self.added_in_outage.insert((*id, key), after.leader_epoch);
                }
            }
        }
    }

    /// Forgets the reports of a broker whose process has ended.
    pub(crate) fn forget_reports(&mut self, broker: NodeId) {
        retain(&mut self.replacements, |(id, _)| id != broker);
    }

    /// Accepts what a process has reported before it registered these directories. It would repeat that only after a
    /// backoff, and an unclean election could meanwhile choose an older copy, which Kafka would not do.
    pub(crate) fn accept_refused(&mut self, broker: NodeId, directories: &[Uuid]) {
        let own = self
            .refused
            .iter()
            .filter(|((id, _), it)| *id == broker && directories.contains(it));
        self.replacements
            .extend(own.map(|(replica, it)| (*replica, *it)));
    }

    /// Forgets the refused reports of a broker, because its process has changed.
    pub(crate) fn forget_refused(&mut self, broker: NodeId) {
        retain(&mut self.refused, |(id, _)| id != broker);
    }

    /// Forgets the notes on partitions that have a leader, or are deleted.
    pub(crate) fn forget_outdated(&mut self, state: &State) {
        let is_offline = |(_, key)| {
            state
                .topics
                .partition(key)
                .is_some_and(|it| it.leader.is_none())
        };
        retain(&mut self.replacements, is_offline);
        retain(&mut self.added_in_outage, is_offline);
        retain(&mut self.refused, |(_, key)| {
            state.topics.partition(key).is_some()
        });
    }
}

fn retain<T: Clone>(notes: &mut OrdMap<Replica, T>, keep: impl Fn(Replica) -> bool) {
    let all = mem::take(notes).into_iter();
    *notes = all.filter(|(replica, _)| keep(*replica)).collect();
}
