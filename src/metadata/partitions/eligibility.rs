//! What a change of `min.insync.replicas` does to eligible replicas (KIP-966).
//!
//! A change of `min.insync.replicas` writes a ClearElr record: the leader now acknowledges messages by the new minimum,
//! and replicas outside the ISR may miss them. Three kinds of partitions are not affected:
//!
//! - partitions without a leader, where no message is acknowledged
//! - partitions of topics that set their own minimum, when the default changes
//! - partitions whose ISR is smaller than both the old and the new minimum.
//!
//! Kafka discards their eligible replicas too, and such a partition may never get a leader again. This module restores
//! them with PartitionChange records after the ClearElr, so that every controller and broker replays the same.

use std::{collections::BTreeSet, sync::Arc};

use kraftd_protocol::records::{ClearElrRecord, MetadataRecord, PartitionChangeRecord};

use super::Partition;
use crate::{
    State,
    topics::{Mark, TopicIdPartition},
};

/// Returns the record that clears the eligible replicas of one topic, or of all topics if the name is empty.
pub(crate) fn clear(topic_name: String) -> MetadataRecord {
    ClearElrRecord {
        topic_name,
        ..Default::default()
    }
    .into()
}

/// Adds records that restore the eligible replicas that the ClearElr records in `records` clear without need. These
/// are the replicas of partitions without a leader, and of those for which `acknowledges_as_before` returns true.
pub(crate) fn keep_what_holds(
    state: &State,
    records: &mut Vec<MetadataRecord>,
    acknowledges_as_before: impl Fn(&str, &Partition) -> bool,
) {
    let cleared = records.iter().filter_map(|record| match record {
        MetadataRecord::ClearElr(record) => Some(record.topic_name.as_str()),
        _ => None,
    });
    let cleared: BTreeSet<_> = cleared.collect();
    let topics = &state.topics;
    let affected: Vec<_> = if cleared.contains("") {
        topics.marked(Mark::HasElr).collect()
    } else {
        let ids = cleared.iter().filter_map(|name| topics.id(name));
        ids.flat_map(|id| topics.keyed(id)).collect()
    };
    let kept = affected.into_iter().filter(|(key, partition)| {
        let is_unaffected = |name: &Arc<str>| acknowledges_as_before(name, partition);
        partition.leader.is_none()
            || !partition.elr.is_empty() && topics.name(key.topic_id).is_some_and(is_unaffected)
    });
    records.extend(kept.filter_map(|(key, partition)| restore(key, &partition)));
}

fn restore(key: TopicIdPartition, partition: &Partition) -> Option<MetadataRecord> {
    let list = |ids: &[_]| (!ids.is_empty()).then(|| ids.to_vec());
    let record = PartitionChangeRecord {
        topic_id: key.topic_id,
        partition_id: key.partition_id,
        eligible_leader_replicas: list(partition.elr),
        last_known_elr: list(partition.last_known_elr),
        ..Default::default()
    };
    let has_any = record.eligible_leader_replicas.is_some() || record.last_known_elr.is_some();
    has_any.then(|| record.into())
}
