//! One move of a plan. The metadata alone shows whether it is done, still possible, or stale.

use kraftd_protocol::NodeId;

use crate::{
    State, configs::minimum::Minimum, overview::Condition, partitions::Replicas,
    topics::TopicIdPartition,
};

/// New replicas for a partition, or only another order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Move {
    pub key: TopicIdPartition,
    pub from: Replicas,
    pub to: Replicas,
    /// The size of the partition, if the brokers were asked.
    pub bytes: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    Pending,
    UnderWay,
    /// The partition has the new replicas, or its topic was deleted.
    Done,
    Stale(Staleness),
}

/// Why a move can no longer be made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Staleness {
    #[error("its replicas have changed")]
    Reassigned,
    #[error("its target, broker {0}, is drained, cordoned or not registered")]
    TargetLeft(NodeId),
    #[error(
        "its min.insync.replicas is above its replication factor, so a move would stop producers"
    )]
    StopsProducers,
}

impl Move {
    /// Returns the brokers that must copy the partition.
    pub fn new_brokers(&self) -> impl Iterator<Item = NodeId> {
        self.to.iter().copied().filter(|id| !self.from.contains(id))
    }

    /// Returns the brokers that delete their replica.
    pub fn old_brokers(&self) -> impl Iterator<Item = NodeId> {
        self.from.iter().copied().filter(|id| !self.to.contains(id))
    }

    pub fn only_reorders(&self) -> bool {
        self.new_brokers()
            .chain(self.old_brokers())
            .next()
            .is_none()
    }

    /// Returns the bytes that all new brokers copy together, or 0 if that is not known.
    pub fn bytes_to_copy(&self) -> u64 {
        let copies = self.new_brokers().count() as u64;
        self.bytes.unwrap_or(0).saturating_mul(copies)
    }

    pub fn status(&self, state: &State, minimum: Minimum) -> Status {
        let Some(partition) = state.topics.partition(self.key) else {
            return Status::Done;
        };
        if partition.target().eq(self.to.iter().copied()) {
            return match partition.is_reassigning() {
                true => Status::UnderWay,
                false => Status::Done,
            };
        }
        // Kafka's cancellation of a reassignment changes the order of the replicas.
        let is_unchanged = partition.replication_factor() == self.from.len()
            && partition.target().all(|id| self.from.contains(&id));
        let factor = self.from.len().min(self.to.len());
        let is_short = factor < minimum.of_topic(state, self.key.topic_id);
        match self.new_brokers().find(|id| !state.may_get_replicas(*id)) {
            _ if !is_unchanged => Status::Stale(Staleness::Reassigned),
            Some(id) => Status::Stale(Staleness::TargetLeft(id)),
            None if is_short && !self.only_reorders() => Status::Stale(Staleness::StopsProducers),
            None => Status::Pending,
        }
    }
}

/// Puts the partitions that refuse writes first, and then those with the fewest replicas in sync. Offline ones come
/// last, because they cannot be copied.
pub(super) fn sort_by_urgency(moves: &mut [Move], state: &State, minimum: Minimum) {
    moves.sort_by_cached_key(|it| {
        let partition = state.topics.partition(it.key)?;
        let min_isr = minimum.of_partition(state, it.key.topic_id, &partition);
        let condition = Condition::of(&partition, min_isr);
        Some((
            condition == Condition::Offline,
            condition,
            partition.short_isr_size(),
        ))
    });
}
