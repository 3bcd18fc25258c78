//! Topics and their partitions (`ReplicationControlManager`), with an index for questions about all partitions: which
//! ones a broker leads or is in sync with, which have no leader, and so on (`BrokersToIsrs`, `BrokersToElrs`).
//!
//! The index lists the topics that have such partitions. Within a topic, every partition is examined. So the cost of
//! an operation does not depend on the partitions of other topics, and the index needs almost no memory per
//! partition.

pub mod assignments;
mod chunk;
pub mod counts;
pub mod create_partitions;
pub mod create_topics;
pub mod delete_topics;
mod isr_sizes;
mod mark;
mod marked;
mod metric_names;
pub(crate) mod placement;
pub mod refused_topics;
pub mod topic;
pub mod topic_names;

use std::{
    iter,
    sync::{Arc, OnceLock},
};

use imbl::{OrdMap, ordmap::DiffItem};
use kraftd_protocol::{NodeId, Uuid, features::MetadataVersion, records::*};

pub use self::mark::Mark;
use self::{
    counts::Counts,
    marked::Marked,
    metric_names::MetricNames,
    topic::{Index, Topic},
};
use super::partitions::Partition;

/// A partition, identified by topic id and partition number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct TopicIdPartition {
    pub topic_id: Uuid,
    pub partition_id: i32,
}

impl TopicIdPartition {
    pub fn of(change: &PartitionChangeRecord) -> TopicIdPartition {
        TopicIdPartition {
            topic_id: change.topic_id,
            partition_id: change.partition_id,
        }
    }
}

/// Every topic with its partitions.
#[derive(Clone, Debug)]
pub struct Topics {
    topics: OrdMap<Uuid, Arc<Topic>>,
    ids: OrdMap<Arc<str>, Uuid>,
    /// Empty from [`Topics::postpone_indexes`] to their next use.
    indexes: OnceLock<Indexes>,
    counts: Counts,
}

#[derive(Clone, Debug, Default, PartialEq)]
struct Indexes {
    marked: Marked,
    metric_names: MetricNames,
}

impl Default for Topics {
    fn default() -> Topics {
        Topics {
            topics: OrdMap::new(),
            ids: OrdMap::new(),
            indexes: Indexes::default().into(),
            counts: Counts::default(),
        }
    }
}

impl PartialEq for Topics {
    fn eq(&self, other: &Topics) -> bool {
        (&self.topics, &self.ids, self.counts) == (&other.topics, &other.ids, other.counts)
            && self.indexes() == other.indexes()
    }
}

impl Topics {
    pub(super) fn postpone_indexes(&mut self) {
        self.indexes.take();
    }

    fn indexes(&self) -> &Indexes {
        self.indexes.get_or_init(|| {
            let mut indexes = Indexes::default();
            for (id, topic) in &self.topics {
                indexes.metric_names.insert(&topic.name);
                topic
                    .marks()
                    .into_iter()
                    .for_each(|(mark, _)| indexes.marked.insert(mark, *id));
            }
            indexes
        })
    }

    /// Returns the topics that may have a partition with the mark, in order, and leaves out those before `first`.
    fn candidates(&self, mark: Mark, first: Uuid) -> impl Iterator<Item = (&Uuid, &Arc<Topic>)> {
        self.indexes()
            .marked
            .ranges(mark, first)
            .flat_map(|ids| self.topics.range(ids))
    }

    /// Returns the stored name of a topic, so that others can share it.
    pub(super) fn shared_name(&self, name: &str) -> Option<Arc<str>> {
        self.ids.get_key_value(name).map(|(name, _)| name.clone())
    }

    pub fn id(&self, name: &str) -> Option<Uuid> {
        self.ids.get(name).copied()
    }

    pub fn name(&self, id: Uuid) -> Option<&Arc<str>> {
        self.topics.get(&id).map(|topic| &topic.name)
    }

    /// Returns the name of a partition, as `topic-0`.
    pub fn partition_name(&self, key: TopicIdPartition) -> String {
        let topic = self.name(key.topic_id).map_or("", |name| name);
        format!("{topic}-{}", key.partition_id)
    }

    pub fn contains(&self, name: &str) -> bool {
        self.ids.contains_key(name)
    }

    /// Returns the number of topics.
    pub fn count(&self) -> usize {
        self.ids.len()
    }

    /// Returns numbers over all partitions.
    pub fn counts(&self) -> &Counts {
        &self.counts
    }

    /// Returns the names and ids of all topics, ordered by name.
    pub fn iter(&self) -> impl Iterator<Item = (&Arc<str>, Uuid)> {
        self.ids.iter().map(|(name, id)| (name, *id))
    }

    pub fn partition(&self, key: TopicIdPartition) -> Option<Partition<'_>> {
        self.topics.get(&key.topic_id)?.partition(key.partition_id)
    }

    /// Returns those of these partitions that exist. This is faster than [`Topics::partition`] for each key, because
    /// keys usually come topic by topic.
    pub fn each(
        &self,
        keys: impl Iterator<Item = TopicIdPartition>,
    ) -> impl Iterator<Item = (TopicIdPartition, Partition<'_>)> {
        let mut last: Option<(Uuid, &Topic)> = None;
        keys.filter_map(move |key| {
            let topic = match last {
                Some((id, topic)) if id == key.topic_id => topic,
                _ => self.topics.get(&key.topic_id)?,
            };
            last = Some((key.topic_id, topic));
            Some((key, topic.partition(key.partition_id)?))
        })
    }

    /// Returns the partitions of a topic, ordered by number.
    pub fn partitions(&self, topic_id: Uuid) -> impl Iterator<Item = (i32, Partition<'_>)> {
        let topic = self.topics.get(&topic_id).into_iter();
        topic.flat_map(|topic| topic.partitions())
    }

    /// Returns all partitions. This is faster than [`Topics::by_name`].
    pub fn all_partitions(&self) -> impl Iterator<Item = Partition<'_>> {
        self.topics
            .values()
            .flat_map(|topic| topic.partitions())
            .map(|(_, partition)| partition)
    }

    /// Returns all partitions with the names of their topics, ordered by name and number.
    pub fn by_name(&self) -> impl Iterator<Item = (&str, TopicIdPartition, Partition<'_>)> {
        self.iter().flat_map(move |(name, topic_id)| {
            let partitions = self.keyed(topic_id);
            partitions.map(move |(key, partition)| (&**name, key, partition))
        })
    }

    /// Returns the number of partitions of a topic. They are numbered from 0 without gaps.
    pub fn partition_count(&self, topic_id: Uuid) -> i32 {
        let topic = self.topics.get(&topic_id);
        topic.map_or(0, |topic| topic.end())
    }

    /// Returns another topic with the same metric name as `name`.
    pub(crate) fn colliding(&self, name: &str) -> Option<&Arc<str>> {
        self.indexes().metric_names.colliding(name)
    }

    /// Returns whether any partition has an eligible leader replica.
    pub(super) fn has_eligible_replicas(&self) -> bool {
        self.indexes().marked.of_kind(Mark::InElr).next().is_some()
    }

    /// Returns the partitions of a topic with their keys.
    pub(super) fn keyed(
        &self,
        topic_id: Uuid,
    ) -> impl Iterator<Item = (TopicIdPartition, Partition<'_>)> {
        self.partitions(topic_id)
            .map(move |(partition_id, partition)| {
                let key = TopicIdPartition {
                    topic_id,
                    partition_id,
                };
                (key, partition)
            })
    }

    /// Returns a quick test that is false for almost all topics without a mark of this kind, and true for the others.
    pub(super) fn may_have(&self, kind: fn(NodeId) -> Mark) -> impl Fn(Uuid) -> bool {
        self.indexes().marked.may_have(kind)
    }

    /// Returns the partitions of the topics that are new or have changed since an earlier state. The cost depends only
    /// on these topics, because both states share the memory of the others.
    pub(super) fn changed_since<'a>(
        &'a self,
        earlier: &'a Topics,
    ) -> impl Iterator<Item = Partition<'a>> {
        let changed = earlier.topics.diff(&self.topics).filter_map(|it| match it {
            DiffItem::Add(_, topic)
            | DiffItem::Update {
                new: (_, topic), ..
            } => Some(topic),
            DiffItem::Remove(..) => None,
        });
        changed.flat_map(|topic| topic.partitions().map(|(_, partition)| partition))
    }

    /// Returns the partitions with a replica outside the ISR, once for each such replica.
    pub fn out_of_sync(&self) -> impl Iterator<Item = TopicIdPartition> {
        self.indexes()
            .marked
            .of_kind(Mark::OutOfSync)
            .flat_map(|mark| self.with(mark))
    }

    /// Returns the `min.insync.replicas` that a topic sets itself.
    pub fn min_isr(&self, topic_id: Uuid) -> Option<usize> {
        self.topics.get(&topic_id)?.min_isr()
    }

    /// Returns the partitions whose `min.insync.replicas` is 1, each with the name of its topic.
    pub(super) fn with_minimum_of_one(
        &self,
        default: usize,
    ) -> impl Iterator<Item = (&str, Partition<'_>)> {
        let topics = self.topics.values();
        let topics = topics.filter(move |it| it.min_isr().unwrap_or(default) <= 1);
        topics.flat_map(|topic| topic.partitions().map(|(_, it)| (&*topic.name, it)))
    }

    /// Tells a topic its own `min.insync.replicas`, which it needs to count the partitions below it.
    pub(super) fn set_min_isr(&mut self, name: &str, value: Option<&str>) {
        let min_isr = value.map(|text| text.trim().parse().unwrap_or(1).max(1));
        if let Some(id) = self.id(name)
            && let Ok((topic, index)) = self.topic_mut(id)
        {
            topic.set_min_isr(min_isr, index.counts);
        }
    }

    pub fn led_by(&self, broker: NodeId) -> impl Iterator<Item = TopicIdPartition> {
        self.with(Mark::LedBy(broker))
    }

    pub fn without_leader(&self) -> impl Iterator<Item = TopicIdPartition> {
        self.with(Mark::Leaderless)
    }

    /// Returns the partitions without a leader that have a replica on a broker.
    pub fn without_leader_on(
        &self,
        broker: NodeId,
    ) -> impl Iterator<Item = (TopicIdPartition, Partition<'_>)> {
        self.marked(Mark::LeaderlessOn(broker))
    }

    /// Returns the partitions that are being reassigned.
    pub fn reassigning(&self) -> impl Iterator<Item = TopicIdPartition> {
        self.with(Mark::Reassigning)
    }

    pub fn has_replica_on(&self, broker: NodeId) -> bool {
        self.any(Mark::InIsr(broker)) || self.any(Mark::OutOfSync(broker))
    }

    /// Returns whether a partition has the mark, without examining any.
    pub(super) fn any(&self, mark: Mark) -> bool {
        self.indexes().marked.contains(mark)
    }

    pub fn with(&self, mark: Mark) -> impl Iterator<Item = TopicIdPartition> {
        self.marked(mark).map(|(key, _)| key)
    }

    /// Returns the partitions with a mark, in order.
    pub(super) fn marked(
        &self,
        mark: Mark,
    ) -> impl Iterator<Item = (TopicIdPartition, Partition<'_>)> {
        self.marked_from(mark, TopicIdPartition::default())
    }

    /// Returns the partitions with a mark, in order, and leaves out those before `first`.
    pub(super) fn marked_from(
        &self,
        mark: Mark,
        first: TopicIdPartition,
    ) -> impl Iterator<Item = (TopicIdPartition, Partition<'_>)> {
        let topics = self.candidates(mark, first.topic_id);
        topics.flat_map(move |(topic_id, topic)| {
            let first_id = match *topic_id == first.topic_id {
                true => first.partition_id,
                false => 0,
            };
            let marked = topic.marked_from(mark, first_id);
            marked.map(|(partition_id, partition)| {
                let key = TopicIdPartition {
                    topic_id: *topic_id,
                    partition_id,
                };
                (key, partition)
            })
        })
    }

    pub(super) fn replay_topic(&mut self, record: &TopicRecord) -> Result<(), String> {
        let TopicRecord { name, topic_id, .. } = record;
        if self.contains(name) {
            return Err(format!("topic {name} already exists"));
        }
        if self.topics.contains_key(topic_id) {
            return Err(format!("a topic with the id {topic_id} already exists"));
        }
        let name: Arc<str> = name.as_str().into();
        if let Some(indexes) = self.indexes.get_mut() {
            indexes.metric_names.insert(&name);
        }
        self.topics
            .insert(*topic_id, Arc::new(Topic::new(name.clone())));
        self.ids.insert(name, *topic_id);
        Ok(())
    }

    pub(super) fn replay_partition(&mut self, record: &PartitionRecord) -> Result<(), String> {
        let (topic, mut index) = self.topic_mut(record.topic_id)?;
        let (id, partition) = (record.partition_id, Partition::of_record(record)?);
        if id < 0 {
            return Err(format!("{} cannot have a partition {id}", topic.name));
        }
        topic.set(id, &partition, &mut index);
        Ok(())
    }

    pub(super) fn replay_partition_change(
        &mut self,
        record: &PartitionChangeRecord,
    ) -> Result<(), String> {
        let (topic, mut index) = self.topic_mut(record.topic_id)?;
        topic.change(record, &mut index)
    }

    /// Clears the eligible leader replicas of one topic, or of all topics if the name is empty. As with other
    /// changes, the partition epoch increases (`ReplicationControlManager.removeTopicElrs`). Otherwise this
    /// controller and the partition leaders would disagree on it from then on.
    pub(super) fn replay_clear_elr(&mut self, record: &ClearElrRecord) -> Result<(), String> {
        let topic_ids: Vec<Uuid> = match (record.topic_name.as_str(), self.indexes.get()) {
            // Postponed indexes must stay postponed.
            ("", None) => self.topics.keys().copied().collect(),
            ("", Some(_)) => self
                .candidates(Mark::HasElr, Uuid::ZERO)
                .map(|(id, _)| *id)
                .collect(),
            (name, _) => vec![
                self.id(name)
                    .ok_or_else(|| format!("there is no topic {name}"))?,
            ],
        };
        let partitions = topic_ids.into_iter().flat_map(|id| self.keyed(id));
        let with_elr = partitions.filter(|(_, it)| Mark::HasElr.is_on(it));
        let with_elr = Vec::from_iter(with_elr.map(|(key, _)| key));
        with_elr.into_iter().try_for_each(|key| {
            self.replay_partition_change(&PartitionChangeRecord {
                topic_id: key.topic_id,
                partition_id: key.partition_id,
                eligible_leader_replicas: Some(Vec::new()),
                last_known_elr: Some(Vec::new()),
                ..Default::default()
            })
        })
    }

    /// Removes a topic and returns its name.
    pub(super) fn replay_remove(&mut self, record: &RemoveTopicRecord) -> Result<String, String> {
        let id = record.topic_id;
        let topic = self
            .topics
            .remove(&id)
            .ok_or_else(|| format!("there is no topic {id}"))?;
        let name = &topic.name;
        self.ids.remove(name);
        if let Some(indexes) = self.indexes.get_mut() {
            indexes.metric_names.remove(name);
            topic
                .marks()
                .into_iter()
                .for_each(|(mark, _)| indexes.marked.remove(mark, id));
        }
        topic.uncount(&mut self.counts);
        Ok(name.to_string())
    }

    fn topic_mut(&mut self, topic_id: Uuid) -> Result<(&mut Topic, Index<'_>), String> {
        let topic = self.topics.get_mut(&topic_id);
        let topic = topic.ok_or_else(|| format!("there is no topic with the id {topic_id}"))?;
        let index = Index {
            topic_id,
            marked: self.indexes.get_mut().map(|it| &mut it.marked),
            counts: &mut self.counts,
        };
        Ok((Arc::make_mut(topic), index))
    }

    /// Returns the records that recreate these topics, for a cluster at metadata.version `version`.
    pub(super) fn records(
        &self,
        version: MetadataVersion,
    ) -> impl Iterator<Item = MetadataRecord> + Send + use<> {
        let topics = self.topics.clone().into_iter();
        topics.flat_map(move |(topic_id, topic)| {
            let record = TopicRecord {
                name: topic.name.to_string(),
                topic_id,
                ..Default::default()
            };
            let partitions = topic.records(topic_id, version).map(MetadataRecord::from);
            iter::once(record.into()).chain(partitions)
        })
    }
}
