//! Tracks which brokers have the acknowledged messages, as far as the committed log decides that. A leader may
//! acknowledge a message at any moment, and then only the ISR must have it. A new leader must have all of them,
//! unless it was allowed to lead without them.

use std::collections::{BTreeMap, BTreeSet};

use kraftd::{
    metadata::{
        Options, State,
        partitions::{LeaderRecoveryState, Partition},
        topics::TopicIdPartition,
    },
    protocol::{NodeId, Uuid},
};
use smallvec::SmallVec;

/// The brokers that have a message.
type Holders = SmallVec<NodeId, 3>;

/// The sets of brokers that have the messages of each partition. Messages with the same holders count as one.
#[derive(Default)]
pub struct Messages {
    held: BTreeMap<TopicIdPartition, BTreeSet<Holders>>,
    /// The partitions that the open transaction has changed, or whose minimum it has changed.
    postponed: Vec<TopicIdPartition>,
}

impl Messages {
    /// A record has created or changed a partition, and led to `state`.
    pub fn on_partition(
        &mut self,
        state: &State,
        id: TopicIdPartition,
        before: Option<&Partition>,
        after: &Partition,
    ) {
        let held = self.held.entry(id).or_default();
        if let Some(before) = before {
            let gone = before.replicas.iter().copied();
            for gone in gone.filter(|replica| is_replaced(state, *replica, before, after)) {
                remove(held, gone);
            }
            if let Some(leader) = after.leader.filter(|_| after.leader != before.leader) {
                check_leader(held, id, leader, before, after);
            }
            let joined = after.isr.iter().filter(|id| !before.isr.contains(id));
            joined.for_each(|joined| add(held, *joined));
        }
        self.postponed.push(id);
        self.acknowledge(state);
    }

    /// Each leader acknowledges a message if enough replicas are in sync. Brokers learn of the records of a
    /// transaction only when it ends.
    pub fn acknowledge(&mut self, state: &State) {
        if state.transaction().is_some() {
            return;
        }
        let mut minimums = BTreeMap::new();
        for id in self.postponed.drain(..) {
            let Some(partition) = state.topics.partition(id) else {
                continue;
            };
            let minimum = *minimums.entry(id.topic_id).or_insert_with(|| {
                let topic = state.topics.name(id.topic_id).expect("its topic");
                state
                    .replication_of(&Options::default(), topic)
                    .min_insync_replicas as usize
            });
            let is_enough = partition.isr.len() >= minimum.min(partition.replicas.len());
            if partition.leader.is_some() && is_enough {
                let mut holders: Holders = partition.isr.iter().copied().collect();
                holders.sort_unstable();
                self.held.entry(id).or_default().insert(holders);
            }
        }
    }

    /// `min.insync.replicas` has changed, for one topic or, if `topic` is empty, for all.
    pub fn on_minimum(&mut self, state: &State, topic: &str) {
        for (name, topic_id) in state.topics.iter() {
            if topic.is_empty() || **name == *topic {
                let partitions = state.topics.partitions(topic_id);
                self.postponed
                    .extend(partitions.map(|(partition_id, _)| TopicIdPartition {
                        topic_id,
                        partition_id,
                    }));
            }
        }
        self.acknowledge(state);
    }

    /// A broker is back after a crash, and may have lost messages that were not on its disk yet. If it is still in
    /// the ISR, it was the last member. It is trusted all the same, because no other replica is better.
    pub fn on_crash(&mut self, state: &State, broker: NodeId) {
        for (id, held) in &mut self.held {
            let partition = state.topics.partition(*id);
            if !partition.is_some_and(|partition| partition.isr.contains(&broker)) {
                remove(held, broker);
            }
        }
    }

    pub fn on_deleted(&mut self, topic_id: Uuid) {
        self.held.retain(|id, _| id.topic_id != topic_id);
    }
}

/// Whether the broker's replica is gone or another one than before, because it was reassigned or its disk was lost.
fn is_replaced(state: &State, broker: NodeId, before: &Partition, after: &Partition) -> bool {
    let (old, new) = (before.directory(broker), after.directory(broker));
    let registered = state.brokers.get(broker);
    let is_missing = old
        .zip(registered)
        .is_some_and(|(old, it)| !it.has_online(old));
    new.is_none() || old != new && is_missing
}

fn check_leader(
    held: &mut BTreeSet<Holders>,
    id: TopicIdPartition,
    leader: NodeId,
    before: &Partition,
    after: &Partition,
) {
    let was_complete = before.isr.contains(&leader) || before.elr.contains(&leader);
    let is_recovering =
        |one: &Partition| one.leader_recovery_state == LeaderRecoveryState::Recovering;
    if is_recovering(after) && !(was_complete && is_recovering(before)) {
        // The other replicas truncate their logs to that of the new leader.
        held.clear();
    }
    // A reassignment may end with a leader that has just joined the ISR.
    let lacks = held.iter().find(|holders| !holders.contains(&leader));
    assert!(
        !was_complete || lacks.is_none(),
        "{id:?} is led by {leader}, which lacks messages that {lacks:?} acknowledged: {before:?} became {after:?}"
    );
}

fn add(held: &mut BTreeSet<Holders>, broker: NodeId) {
    change(held, |holders| {
        if !holders.contains(&broker) {
            holders.push(broker);
            holders.sort_unstable();
        }
    });
}

/// Removes a broker. A message that no broker has any more is lost, and no later leader is blamed for it.
fn remove(held: &mut BTreeSet<Holders>, broker: NodeId) {
    change(held, |holders| holders.retain(|id| *id != broker));
    held.remove(&Holders::new());
}

fn change(held: &mut BTreeSet<Holders>, change: impl Fn(&mut Holders)) {
    let changed = std::mem::take(held).into_iter().map(|mut holders| {
        change(&mut holders);
        holders
    });
    *held = changed.collect();
}
