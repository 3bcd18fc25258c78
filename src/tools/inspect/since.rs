//! Finds out since when brokers and partitions have been as they are. The metadata has no times, but the log does.

use std::collections::{BTreeMap, HashMap};

use kraftd_metadata::{ReplayHook, State, partitions::Partition, topics::TopicIdPartition};
use kraftd_protocol::{NodeId, Offset, Uuid, record_batch::RecordBatch, records::MetadataRecord};

/// The times of the last changes, in milliseconds since 1970.
#[derive(Default)]
pub struct Since {
    brokers: BTreeMap<NodeId, i64>,
    /// When each topic was created.
    topics: HashMap<Uuid, i64>,
    partitions: HashMap<(Uuid, i32), i64>,
}

impl Since {
    /// Returns when a broker got its state, or `None` if that was before the replay began.
    pub fn broker(&self, id: NodeId) -> Option<i64> {
        self.brokers.get(&id).copied()
    }

    /// Returns when a partition got its [`condition`], or `None` if that was before the replay began.
    pub fn partition(&self, key: TopicIdPartition) -> Option<i64> {
        let own = self.partitions.get(&(key.topic_id, key.partition_id));
        own.or_else(|| self.topics.get(&key.topic_id)).copied()
    }
}

/// Returns what counts as a change: whether a partition has a leader, how many replicas it lacks, and whether it moves.
fn condition(partition: &Partition) -> (Option<usize>, bool) {
    (partition.short_isr_size(), partition.is_reassigning())
}

impl ReplayHook for Since {
    fn before(&mut self, state: &State, batch: &RecordBatch, _: Offset, record: &MetadataRecord) {
        let ms = batch.timestamp_ms();
        let broker = match record {
            MetadataRecord::RegisterBroker(it) => {
                let known = state.brokers.get(it.broker_id);
                let before = known.map(|known| (known.fenced, known.in_controlled_shutdown));
                (before != Some((it.fenced, it.in_controlled_shutdown))).then_some(it.broker_id)
            }
            MetadataRecord::BrokerRegistrationChange(it) => {
                (it.fenced != 0 || it.in_controlled_shutdown != 0).then_some(it.broker_id)
            }
            MetadataRecord::FenceBroker(it) => Some(it.id),
            MetadataRecord::UnfenceBroker(it) => Some(it.id),
            MetadataRecord::Topic(it) => return self.topics.extend([(it.topic_id, ms)]),
            MetadataRecord::Partition(it) if self.topics.get(&it.topic_id) != Some(&ms) => {
                return self
                    .partitions
                    .extend([((it.topic_id, it.partition_id), ms)]);
            }
            MetadataRecord::PartitionChange(it) => {
                if let Some(before) = state.topics.partition(TopicIdPartition::of(it))
                    && let Ok(after) = before.merge(it)
                    && condition(&before) != condition(&after)
                {
                    self.partitions.insert((it.topic_id, it.partition_id), ms);
                }
                None
            }
            _ => None,
        };
        self.brokers.extend(broker.map(|id| (id, ms)));
    }
}
