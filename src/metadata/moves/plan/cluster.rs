//! The input of the planner, with brokers and partitions numbered from 0.

use std::collections::BTreeMap;

use kraftd_protocol::NodeId;

use super::{
    Constraints, Goal, UnmovableReason, board::Lists, racks::Racks, set::Set, space::Room,
};
use crate::{State, moves::planned_move::Move, partitions::Replicas, topics::TopicIdPartition};

pub(super) struct Cluster<'a> {
    pub state: &'a State,
    pub goal: &'a Goal,
    pub constraints: &'a Constraints,
    pub ids: Vec<NodeId>,
    pub racks: Racks,
    pub leaving: Set,
    /// The brokers that are evened out, those of them that may get replicas, and those of these that can copy now.
    pub members: Set,
    pub targets: Set,
    pub ready: Set,
    /// The space that each broker has after the kept moves. Empty without sizes.
    pub rooms: Vec<Room>,
    pub keys: Vec<TopicIdPartition>,
    /// The replicas after the kept moves.
    pub replicas: Lists,
    pub freedoms: Vec<Freedom>,
    kept: BTreeMap<TopicIdPartition, &'a Move>,
}

/// Whether the planner may change a partition.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Freedom {
    Free,
    Hindered(UnmovableReason),
    /// Its topic was not chosen.
    OutOfScope,
}

/// Partitions that cannot move as they should.
pub(super) type Hindered = Vec<(usize, UnmovableReason)>;

impl<'a> Cluster<'a> {
    pub(super) fn of(
        state: &'a State,
        goal: &'a Goal,
        constraints: &'a Constraints,
    ) -> Cluster<'a> {
        let mut cluster = Cluster {
            state,
            goal,
            constraints,
            ids: state.brokers.iter().map(|(id, _)| id).collect(),
            racks: Racks::default(),
            leaving: Set::default(),
            members: Set::default(),
            targets: Set::default(),
            ready: Set::default(),
            rooms: Vec::new(),
            keys: Vec::new(),
            replicas: Lists::default(),
            freedoms: Vec::new(),
            kept: constraints.kept.iter().map(|it| (it.key, it)).collect(),
        };
        cluster.read_partitions();
        cluster.read_brokers();
        cluster
    }

    fn read_partitions(&mut self) {
        let (state, topics) = (self.state, &self.constraints.topics);
        let mut numbers: BTreeMap<NodeId, usize> = self.ids.iter().copied().zip(0..).collect();
        let (minimum, mut min_isr, mut is_chosen) = (self.constraints.minimum(state), 1, true);
        let new_factor = if let Goal::ReplicationFactor(factor) = self.goal {
            *factor
        } else {
            usize::MAX
        };
        let usage = self.constraints.usage.as_ref();
        let is_unmeasured = |key, leader| {
            usage.is_some_and(|it| !it.disks.contains_key(&leader) && !it.sizes.contains_key(&key))
        };
        for (_, key, partition) in state.topics.by_name() {
            let begins_topic = self
                .keys
                .last()
                .is_none_or(|last| last.topic_id != key.topic_id);
            if begins_topic {
                min_isr = minimum.of_topic(state, key.topic_id);
                is_chosen = topics.is_empty() || topics.contains(&key.topic_id);
            }
            // A broker that is not registered may still have replicas.
            let number = |id: NodeId| {
                *numbers.entry(id).or_insert_with(|| {
                    self.ids.push(id);
                    self.ids.len() - 1
                })
            };
            match self.kept.get(&key) {
                Some(it) => self
                    .replicas
                    .push(begins_topic, it.to.iter().copied().map(number)),
                None => self
                    .replicas
                    .push(begins_topic, partition.target().map(number)),
            }
            self.freedoms.push(match partition.leader {
                _ if !is_chosen => Freedom::OutOfScope,
                None => Freedom::Hindered(UnmovableReason::Offline),
                Some(_) if partition.replication_factor().min(new_factor) < min_isr => {
                    Freedom::Hindered(UnmovableReason::MinIsrAboveReplicationFactor)
                }
                Some(leader) if is_unmeasured(key, leader) => {
                    Freedom::Hindered(UnmovableReason::UnknownSize)
                }
                Some(_) => Freedom::Free,
            });
            self.keys.push(key);
        }
    }

    fn read_brokers(&mut self) {
        let (state, ids, chosen) = (self.state, &self.ids, &self.constraints.targets);
        self.racks = Racks::new(ids.iter().map(|id| state.brokers.rack(*id)));
        if let Some(usage) = &self.constraints.usage {
            let mut rooms = usage.rooms_after(self.kept.values().copied());
            self.rooms = ids
                .iter()
                .map(|id| rooms.remove(id).unwrap_or_default())
                .collect();
        }
        let members = self.goal.members(state);
        self.leaving = (0..ids.len())
            .filter(|it| self.goal.drains(ids[*it]))
            .collect();
        self.members = (0..ids.len())
            .filter(|it| members.contains(&ids[*it]))
            .collect();
        // A rebalance does without full brokers. Other plans fail for lack of space, and say so.
        let is_full = |it: usize| {
            self.goal.is_rebalance() && self.rooms.get(it).is_some_and(|room| !room.fits(1))
        };
        let is_target =
            |it: &usize| (chosen.is_empty() || chosen.contains(&ids[*it])) && !is_full(*it);
        self.targets = self.members.iter().filter(is_target).collect();
        self.ready = self
            .targets
            .iter()
            .filter(|it| state.can_take_replicas(ids[*it]))
            .collect();
    }

    pub(super) fn partitions(&self) -> std::ops::Range<usize> {
        0..self.keys.len()
    }

    /// Returns the size of a partition, if a broker has reported it.
    pub(super) fn bytes(&self, partition: usize) -> Option<u64> {
        self.constraints
            .usage
            .as_ref()?
            .sizes
            .get(&self.keys[partition])
            .copied()
    }

    /// Whether a broker would have to copy a partition.
    pub(super) fn is_new(&self, partition: usize, broker: usize) -> bool {
        !self.replicas.of(partition).contains(&broker)
    }

    /// Returns where a rebalance may move the replica on `from`, so that the partition stays spread as well as
    /// `placed`.
    pub(crate) fn destinations(
        &self,
        partition: usize,
        placed: &[usize],
        now: &[usize],
        from: usize,
    ) -> Set {
        if self.freedoms[partition] != Freedom::Free {
            return Set::default();
        }
        let (mut allowed, old) = (
            self.targets.clone(),
            self.replicas.of(partition).iter().copied(),
        );
        old.filter(|it| self.members.contains(*it))
            .for_each(|it| allowed.insert(it));
        self.racks.destinations(placed, now, from, &allowed)
    }

    pub(crate) fn moves_to(&self, replicas: &Lists) -> Vec<Move> {
        let ids = |brokers: &[usize]| brokers.iter().map(|it| self.ids[*it]).collect::<Replicas>();
        let moved = |partition: usize| {
            let (key, placed, to) = (
                self.keys[partition],
                self.replicas.of(partition),
                replicas.of(partition),
            );
            let (from, bytes) = match self.kept.get(&key) {
                Some(kept) => (kept.from.clone(), kept.bytes),
                None if placed == to => return None,
                None => (ids(placed), None),
            };
            Some(Move {
                key,
                from,
                to: ids(to),
                bytes: self.bytes(partition).or(bytes),
            })
        };
        // A kept move is dropped if its target is drained, and no other one was found.
        self.partitions()
            .filter_map(moved)
            .filter(|it| !it.new_brokers().any(|id| self.goal.drains(id)))
            .collect()
    }
}
