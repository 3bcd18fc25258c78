//! Changes of topics and partitions. The records of one operation are summed up for each topic.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
};

use kraftd_base::words::{counted, escaped, joined};
use kraftd_protocol::{NodeId, Uuid, records::*};

use super::{Change, Kind, Origin, What, settings};
use crate::{
    State,
    configs::ResourceType,
    partitions::{NO_LEADER_CHANGE, Partition},
    topics::TopicIdPartition,
};

/// Maximum number of partitions that one change names.
const MAX_DETAILS: usize = 5;

/// What has happened to the partitions of each topic in the current operation.
#[derive(Default)]
pub(super) struct PartitionEvents(BTreeMap<(Uuid, Kind), Events>);

/// The events of one kind in one topic.
struct Events {
    origin: Origin,
    count: usize,
    details: Vec<String>,
    brokers: BTreeSet<NodeId>,
}

impl PartitionEvents {
    pub(super) fn topic(&mut self, record: &TopicRecord, origin: Origin) {
        self.of((record.topic_id, Kind::TopicCreated), || origin);
    }

    /// Returns whether this is a setting of a topic that is being created.
    pub(super) fn creates(&self, state: &State, record: &ConfigRecord) -> bool {
        let topic_id = state.topics.id(&record.resource_name);
        record.resource_type == ResourceType::TOPIC.0 && topic_id.is_some_and(|id| self.is_new(id))
    }

    fn is_new(&self, topic_id: Uuid) -> bool {
        self.0.contains_key(&(topic_id, Kind::TopicCreated))
    }

    pub(super) fn partition(
        &mut self,
        state: &State,
        record: &PartitionRecord,
        origin: impl FnOnce() -> Origin,
    ) {
        let topic_id = record.topic_id;
        if !self.is_new(topic_id) && record.partition_id >= state.topics.partition_count(topic_id) {
            self.of((topic_id, Kind::PartitionsAdded), origin).count += 1;
        }
    }

    /// `is_requested` says whether an administrator has asked for the change.
    pub(super) fn change(
        &mut self,
        state: &State,
        record: &PartitionChangeRecord,
        is_requested: bool,
        origin: impl Fn() -> Origin,
    ) {
        let moves = [
            &record.replicas,
            &record.adding_replicas,
            &record.removing_replicas,
        ];
        let moves = moves.iter().any(|list| list.is_some());
        if record.leader == NO_LEADER_CHANGE && !moves {
            return;
        }
        let before = state.topics.partition(TopicIdPartition::of(record));
        let Some((before, Ok(after))) = before.map(|it| (it, it.merge(record))) else {
            return;
        };
        let (id, topic_id) = (record.partition_id, record.topic_id);
        if let Some(kind) = leader_event(&before, &after, is_requested) {
            let detail = || match (after.leader, before.leader) {
                (Some(leader), _) => format!("{id} (now broker {leader})"),
                (None, leader) => format!("{id} (was broker {})", leader.unwrap_or(NodeId::NONE)),
            };
            let brokers = before.leader.into_iter().chain(after.leader);
            self.of((topic_id, kind), &origin).add(detail, brokers);
        }
        if let Some((kind, detail)) = replica_event(&before, &after) {
            let all = before.replicas.iter().chain(after.replicas).copied();
            let events = self.of((topic_id, kind), &origin);
            events.add(|| format!("{id} ({detail})"), all);
        }
    }

    fn of(&mut self, key: (Uuid, Kind), origin: impl FnOnce() -> Origin) -> &mut Events {
        self.0.entry(key).or_insert_with(|| Events {
            origin: origin(),
            count: 0,
            details: Vec::new(),
            brokers: BTreeSet::new(),
        })
    }

    /// Ends the operation, and returns its changes. `state` is the state after it.
    pub(super) fn take(&mut self, state: &State) -> impl Iterator<Item = Change> {
        let all = mem::take(&mut self.0).into_iter();
        all.filter_map(|((topic_id, kind), events)| {
            let name = state.topics.name(topic_id)?;
            let event = match kind {
                Kind::TopicCreated => format!(" was created with {}", shape(state, topic_id, name)),
                Kind::PartitionsAdded => {
                    let count = state.topics.partition_count(topic_id) as usize;
                    let before = count.saturating_sub(events.count);
                    format!(" grew from {before} to {count} partitions")
                }
                _ => format!(": {}", events.text(kind)),
            };
            let what = What {
                topic: Some(name.to_string()),
                brokers: events.brokers.into_iter().collect(),
                ..What::new(kind, format!("topic {}{event}", escaped(name)))
            };
            let origin = events.origin;
            Some(Change { origin, what })
        })
    }
}

impl Events {
    fn add(&mut self, detail: impl FnOnce() -> String, brokers: impl Iterator<Item = NodeId>) {
        self.count += 1;
        self.brokers.extend(brokers);
        if self.details.len() < MAX_DETAILS {
            self.details.push(detail());
        }
    }

    fn text(&self, kind: Kind) -> String {
        let event = match kind {
            Kind::LeaderLost => "went offline",
            Kind::LeaderRegained => "came back online",
            Kind::UncleanElection => "had an UNCLEAN election, and may have lost messages",
            Kind::ReassignmentBegun => "began to move",
            Kind::ReplicasChanged => "moved",
            _ => "got another leader",
        };
        let more = match self.count - self.details.len() {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        let (partitions, details) = (counted(self.count, "partition"), self.details.join(", "));
        format!("{partitions} {event}: {details}{more}")
    }
}

fn leader_event(before: &Partition, after: &Partition, is_requested: bool) -> Option<Kind> {
    match (before.leader, after.leader) {
        (old, new) if old == new => None,
        (_, None) => Some(Kind::LeaderLost),
        _ if before.elects_uncleanly(after) => Some(Kind::UncleanElection),
        (None, Some(_)) => Some(Kind::LeaderRegained),
        (Some(_), Some(_)) => is_requested.then_some(Kind::LeaderElected),
    }
}

fn replica_event(before: &Partition, after: &Partition) -> Option<(Kind, String)> {
    if before.replicas == after.replicas
        && before.removing_replicas == after.removing_replicas
        && before.adding_replicas == after.adding_replicas
    {
        return None;
    }
    let old = || {
        before
            .replicas
            .iter()
            .filter(|id| !before.adding_replicas.contains(id))
    };
    // During a reassignment, the list no longer has its old order.
    let is_back = before.is_reassigning()
        && old().count() == after.replicas.len()
        && old().all(|id| after.replicas.contains(id));
    let (old, new) = (joined(old()), joined(after.target()));
    Some(match after.is_reassigning() {
        true => (Kind::ReassignmentBegun, format!("from {old} to {new}")),
        false if is_back => (Kind::ReplicasChanged, format!("back to {new}")),
        false => (Kind::ReplicasChanged, format!("from {old} to {new}")),
    })
}

pub(super) fn deleted(state: &State, record: &RemoveTopicRecord) -> Option<What> {
    let name = state.topics.name(record.topic_id)?;
    let shape = shape(state, record.topic_id, name);
    let text = format!("topic {} was deleted; it had {shape}", escaped(name));
    Some(What {
        topic: Some(name.to_string()),
        ..What::new(Kind::TopicDeleted, text)
    })
}

/// Describes a topic with all that is needed to create it again.
fn shape(state: &State, topic_id: Uuid, name: &str) -> String {
    let first = state.topics.partitions(topic_id).next();
    format!(
        "{} and replication factor {}{}",
        counted(state.topics.partition_count(topic_id), "partition"),
        first.map_or(0, |(_, partition)| partition.replication_factor()),
        settings::of_topic(state, name)
    )
}
