//! Changes of single partitions, which elect leaders by the settings of their topic.

use super::{
    Partition,
    partition_change::{Election, PartitionChange},
};
use crate::{
    metadata::{Cx, Options, State, topics::TopicIdPartition},
    protocol::{NodeId, Uuid},
};

/// The settings of a topic that affect changes to its partitions.
#[derive(Clone, Copy)]
pub(super) struct Rules {
    pub min_isr: usize,
    pub election: Election,
}

impl Rules {
    fn of(state: &State, options: &Options, topic_id: Uuid) -> Rules {
        let topic = state.topics.name(topic_id).map_or("", |name| name);
        Rules {
            min_isr: state.min_insync_replicas(options, topic).max(0) as usize,
            election: match state.unclean_leader_election_enabled(options, topic) {
                true => Election::Unclean,
                false => Election::Online,
            },
        }
    }

    /// Returns a change to a partition. Only brokers for which `is_active` returns true can lead, and only if the
    /// directory of their replica is online.
    pub(super) fn change<'a>(
        self,
        state: &'a State,
        key: TopicIdPartition,
        partition: &'a Partition,
        is_active: impl Fn(NodeId) -> bool + 'a,
    ) -> PartitionChange<'a> {
        let is_acceptable =
            move |id: NodeId| is_active(id) && state.missing_directory(partition, id).is_none();
        let mut change = PartitionChange::new(state, key, partition, self.min_isr, is_acceptable);
        change.election = self.election;
        change
    }
}

/// Caches the settings of the current topic, since partitions usually come topic by topic.
pub(super) struct TopicRules<'a> {
    state: &'a State,
    options: &'a Options,
    last: Option<(Uuid, Rules)>,
}

impl<'a> TopicRules<'a> {
    pub(super) fn new(state: &'a State, options: &'a Options) -> Self {
        TopicRules {
            state,
            options,
            last: None,
        }
    }

    pub(super) fn of(&mut self, topic_id: Uuid) -> Rules {
        let rules = match self.last {
            Some((last, rules)) if last == topic_id => rules,
            _ => Rules::of(self.state, self.options, topic_id),
        };
        self.last = Some((topic_id, rules));
        rules
    }

    /// Returns a change to a partition. Every active broker can lead if the directory of its replica is online.
    pub(super) fn change<'p>(
        &mut self,
        key: TopicIdPartition,
        partition: &'p Partition,
    ) -> PartitionChange<'p>
    where
        'a: 'p,
    {
        let state = self.state;
        let is_active = |id| state.brokers.is_active(id);
        let rules = self.of(key.topic_id);
        rules.change(state, key, partition, is_active)
    }

    /// Returns a change that may elect any replica of an active broker, even one whose directory is missing. In that
    /// case the broker has created an empty log in another directory. Only for unclean elections that an
    /// administrator requests.
    pub(super) fn last_resort<'p>(
        &mut self,
        key: TopicIdPartition,
        partition: &'p Partition,
    ) -> PartitionChange<'p>
    where
        'a: 'p,
    {
        let (state, rules) = (self.state, self.of(key.topic_id));
        let is_active = |id| state.brokers.is_active(id);
        let mut change = PartitionChange::new(state, key, partition, rules.min_isr, is_active);
        change.election = Election::Unclean;
        change
    }
}

/// Returns a change to one partition; see [`TopicRules::change`].
pub(super) fn change<'a>(
    state: &'a State,
    cx: &'a Cx<'a>,
    key: TopicIdPartition,
    partition: &'a Partition,
) -> PartitionChange<'a> {
    TopicRules::new(state, cx.options).change(key, partition)
}

/// Returns the change that assigns a broker's replica to a directory. It never elects a replica in an offline
/// directory. Kafka checks the replica's previous directory instead, and nothing would take such a leadership away
/// again.
pub(super) fn assignment<'a>(
    state: &'a State,
    cx: &'a Cx<'_>,
    key: TopicIdPartition,
    partition: &'a Partition,
    (id, directory): (NodeId, Uuid),
) -> PartitionChange<'a> {
    let broker = state.brokers.get(id);
    let is_online = broker.is_some_and(|broker| broker.has_online(directory));
    // If the broker is already the leader, the records that follow move the leadership.
    let may_lead = is_online || partition.leader == Some(id);
    let is_active = move |other| state.brokers.is_active(other) && (other != id || may_lead);
    let rules = Rules::of(state, cx.options, key.topic_id);
    let mut change = rules.change(state, key, partition, is_active);
    // Assigning a directory never causes an unclean election.
    change.election = Election::Online;
    change.new_directories = vec![(id, directory)];
    // A replica in another place than the missing one may be new, even if that place is missing as well.
    let missing = state.missing_directory(partition, id);
    if missing.is_some_and(|missing| missing != directory) {
        change.incomplete_replica = Some(id);
    }
    change
}

/// Returns the change that assigns a broker's empty replica to a directory, and elects that replica if the broker is
/// active. Only for topics that allow unclean elections, and partitions of which no other replica can have messages.
pub(super) fn empty_leader<'a>(
    state: &'a State,
    cx: &'a Cx<'_>,
    key: TopicIdPartition,
    partition: &'a Partition,
    (id, directory): (NodeId, Uuid),
) -> PartitionChange<'a> {
    let broker = state.brokers.get(id);
    let may_lead = broker.is_some_and(|broker| broker.is_active() && broker.has_online(directory));
    let min_isr = Rules::of(state, cx.options, key.topic_id).min_isr;
    let is_chosen = move |other| other == id && may_lead;
    let mut change = PartitionChange::new(state, key, partition, min_isr, is_chosen);
    change.election = Election::Unclean;
    change.new_directories = vec![(id, directory)];
    change.incomplete_replica = Some(id);
    change
}
