//! The rows of `kraftd partition list`. Scripts read their JSON, so the serialized names must not change.

use kraftd_metadata::{
    State,
    configs::minimum::Minimum,
    overview::{Condition, PartitionView},
    partitions::{Partition, offline::Holders},
    topics::TopicIdPartition,
};
use kraftd_protocol::NodeId;
use serde::Serialize;

use super::Since;

/// Selects partitions. An empty list selects all.
pub struct Filter<'a> {
    /// A partition must meet one of them. As in `kafka-topics.sh`, a worse condition includes the milder ones.
    pub conditions: Vec<Condition>,
    pub topics: &'a [String],
    pub brokers: &'a [NodeId],
    pub minimum: Minimum,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PartitionRow {
    #[serde(flatten)]
    pub view: PartitionView,
    /// `None` if it has had its state for longer than the log goes back.
    pub since_ms: Option<i64>,
    /// Why it has no leader.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    #[serde(flatten)]
    pub holders: Option<Holders>,
}

impl Filter<'_> {
    /// Returns the selected partitions, ordered by name.
    pub fn select<'a>(
        &self,
        state: &'a State,
    ) -> impl Iterator<Item = (&'a str, TopicIdPartition, Partition<'a>)> {
        state.topics.by_name().filter(|(topic, key, partition)| {
            let meets = |condition: &Condition| match condition {
                Condition::Reassigning => partition.is_reassigning(),
                _ if partition.short_isr_size().is_none() => false,
                _ => {
                    let min_isr = self.minimum.of_partition(state, key.topic_id, partition);
                    Condition::of(partition, min_isr) <= *condition
                }
            };
            let has_replica = |id: &NodeId| partition.replicas.contains(id);
            (self.topics.is_empty() || self.topics.iter().any(|it| it == topic))
                && (self.brokers.is_empty() || self.brokers.iter().any(has_replica))
                && (self.conditions.is_empty() || self.conditions.iter().any(meets))
        })
    }

    pub fn rows(&self, state: &State, since: &Since) -> impl Iterator<Item = PartitionRow> {
        self.select(state).map(|(_, key, partition)| {
            let holders = partition.leader.is_none().then(|| state.holders(key));
            let holders = holders.flatten();
            PartitionRow {
                view: state.partition_view(key, &partition, self.minimum),
                since_ms: since.partition(key),
                reason: holders.as_ref().map(Holders::summary),
                holders,
            }
        })
    }
}
