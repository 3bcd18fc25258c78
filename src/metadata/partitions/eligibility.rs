//! What a change of `min.insync.replicas` does to eligible replicas (KIP-966).
//!
//! # Later records
//!
//! The leader must use the new minimum before it learns that a replica has left the ISR. Otherwise it may acknowledge
//! messages by the old one that this replica lacks, although the controller takes it for complete. But a Java broker
//! that reads both records at once applies the new ISR first (`BrokerMetadataPublisher.onMetadataUpdate`). So an empty
//! transaction follows each change of the minimum, and separates the two. A new active controller writes one as well,
//! since the change may come from a controller that did not.
//!
//! # Replicas that stay eligible
//!
//! A change of `min.insync.replicas` writes a ClearElr record: the leader now acknowledges messages by the new minimum, and
//! replicas outside the ISR may miss them. Three kinds of partitions are not affected:
//!
//! - partitions without a leader, where no message is acknowledged
//! - partitions of topics that set their own minimum, when the default changes
//! - partitions whose ISR is smaller than both the old and the new minimum.
//!
//! Kafka discards their eligible replicas too, and such a partition may never get a leader again. This module restores
//! them with PartitionChange records after the ClearElr, so that every controller and broker replays the same.

use super::Partition;
use crate::{
    metadata::{State, topics::TopicIdPartition},
    protocol::{
        features::ELIGIBLE_LEADER_REPLICAS_VERSION,
        records::{ClearElrRecord, MetadataRecord, PartitionChangeRecord},
    },
};

/// Whether brokers must apply a record before they look at later ones: one that changes the minimum while the ELR
/// feature is on, or turns the feature on.
pub(crate) fn must_precede_later_ones(record: &MetadataRecord) -> bool {
    match record {
        MetadataRecord::ClearElr(_) => true,
        MetadataRecord::FeatureLevel(feature) => {
            feature.name == ELIGIBLE_LEADER_REPLICAS_VERSION && feature.feature_level > 0
        }
        _ => false,
    }
}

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
    let cleared: Vec<_> = cleared.collect();
    if cleared.is_empty() {
        return;
    }
    let is_cleared = |key: &TopicIdPartition| {
        let name = state.topics.name(key.topic_id);
        cleared.contains(&"") || name.is_some_and(|name| cleared.contains(&&**name))
    };
    let is_unaffected = |key: &TopicIdPartition| {
        let partition = state.topics.partition(*key);
        let led = partition.filter(|partition| partition.leader.is_some());
        let named = state.topics.name(key.topic_id).zip(led);
        named.is_some_and(|(name, partition)| acknowledges_as_before(name, &partition))
    };
    let eligible = state.topics.with_eligible_replicas();
    let unaffected = eligible.filter(is_cleared).filter(is_unaffected);
    let leaderless = state.topics.without_leader().filter(is_cleared);
    let kept = leaderless.chain(unaffected);
    let restored = kept.filter_map(|key| restore(key, &state.topics.partition(key)?));
    let restored: Vec<_> = restored.collect();
    records.extend(restored);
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
