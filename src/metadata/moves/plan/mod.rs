//! Plans the moves of a drain or a rebalance, by counts and racks. The same state gives the same plan, so a command can show
//! what the controller will do. A partition that is being reassigned counts as if it had arrived.

mod board;
mod cycles;
mod even;
mod racks;
mod search;
mod set;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::Arc,
};

use serde::Serialize;
use smallvec::SmallVec;

use self::{
    board::{Board, Lists},
    even::even_out,
    racks::Racks,
    set::Set,
};
use crate::{
    metadata::{State, brokers::Broker, partitions::Replicas, topics::TopicIdPartition},
    protocol::NodeId,
    words::brokers,
};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Goal {
    /// Moves all replicas off these brokers, and no others.
    Drain(BTreeSet<NodeId>),
    /// Evens out the replicas, and then the preferred leaders.
    Rebalance,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// Ordered by the name of the topic.
    pub moves: Vec<Move>,
    /// The partitions that cannot be drained.
    pub obstacles: Vec<(TopicIdPartition, Obstacle)>,
}

/// New replicas for a partition, or only another order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Move {
    pub key: TopicIdPartition,
    pub from: Replicas,
    pub to: Replicas,
}

/// Why a partition cannot be drained.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Obstacle {
    TooFewBrokers,
    TooFewRacks,
    /// See [`State::stored_min_isr`].
    MinIsrAboveReplicationFactor,
}

impl Move {
    /// Returns the brokers that must copy the partition.
    pub fn new_brokers(&self) -> impl Iterator<Item = NodeId> {
        self.to.iter().copied().filter(|id| !self.from.contains(id))
    }
}

impl Goal {
    /// Returns the brokers that may get replicas. A fenced one is expected to return, unless it has none.
    pub fn members(&self, state: &State) -> Vec<NodeId> {
        let is_member = |(id, broker): &(NodeId, &Arc<Broker>)| {
            broker.has_uncordoned_directory()
                && !state.wishes.avoids(*id)
                && !matches!(self, Goal::Drain(ids) if ids.contains(id))
                && (broker.is_active() || state.topics.has_replica_on(*id))
        };
        state
            .brokers
            .iter()
            .filter(is_member)
            .map(|(id, _)| id)
            .collect()
    }

    pub fn plan(&self, state: &State) -> Plan {
        let cluster = Cluster::of(state);
        let members = cluster.set(self.members(state));
        match self {
            Goal::Drain(ids) => {
                let active = members
                    .iter()
                    .filter(|it| state.can_take_replicas(cluster.ids[*it]));
                cluster.drain(
                    &cluster.set(ids.iter().copied()),
                    &members,
                    active.collect(),
                )
            }
            Goal::Rebalance => {
                let may_move = |partition: usize, _| !cluster.is_pinned[partition];
                Plan {
                    moves: cluster.balance(cluster.replicas.clone(), members, may_move, |_| true),
                    obstacles: Vec::new(),
                }
            }
        }
    }
}

/// The metadata, with brokers and partitions numbered from 0.
struct Cluster {
    ids: Vec<NodeId>,
    keys: Vec<TopicIdPartition>,
    replicas: Lists,
    /// Whether a move of each partition would stop its producers.
    is_pinned: Vec<bool>,
    racks: Racks,
}

impl Cluster {
    fn of(state: &State) -> Cluster {
        let mut ids: Vec<NodeId> = state.brokers.iter().map(|(id, _)| id).collect();
        let mut numbers: BTreeMap<NodeId, usize> = ids.iter().copied().zip(0..).collect();
        let (mut keys, mut replicas) = (Vec::<TopicIdPartition>::new(), Lists::default());
        let (mut is_pinned, mut min_isr) = (Vec::new(), 1);
        for (_, key, partition) in state.topics.by_name() {
            // A broker that is not registered may still have replicas.
            let number = |id: NodeId| {
                *numbers.entry(id).or_insert_with(|| {
                    ids.push(id);
                    ids.len() - 1
                })
            };
            let begins_topic = keys.last().is_none_or(|last| last.topic_id != key.topic_id);
            replicas.push(begins_topic, partition.target().map(number));
            if begins_topic {
                min_isr = state.stored_min_isr(key.topic_id);
            }
            is_pinned.push(partition.replication_factor() < min_isr);
            keys.push(key);
        }
        let rack = |id: &NodeId| {
            state
                .brokers
                .get(*id)?
                .rack
                .as_deref()
                .filter(|it| !it.is_empty())
        };
        Cluster {
            racks: Racks::new(ids.iter().map(rack)),
            ids,
            keys,
            replicas,
            is_pinned,
        }
    }

    fn set(&self, ids: impl IntoIterator<Item = NodeId>) -> Set {
        let number = |id| self.ids.iter().position(|it| *it == id);
        ids.into_iter().filter_map(number).collect()
    }

    fn drain(&self, leaving: &Set, members: &Set, active: Set) -> Plan {
        let (mut totals, mut obstacles) = (self.replicas.totals(self.ids.len()), Vec::new());
        let drained = self.replicas.map(|partition| {
            let before = self.replicas.of(partition);
            if !before.iter().any(|it| leaving.contains(*it)) {
                return before.iter().copied().collect();
            }
            let replaced = match self.is_pinned[partition] {
                true => Err(Obstacle::MinIsrAboveReplicationFactor),
                false => self.replace(before, leaving, members, |it| {
                    (!active.contains(it), totals[it])
                }),
            };
            let after = replaced.unwrap_or_else(|obstacle| {
                obstacles.push((self.keys[partition], obstacle));
                before.into()
            });
            after
                .iter()
                .filter(|it| !before.contains(it))
                .for_each(|it| totals[*it] += 1);
            after
        });
        let is_new = |partition, broker| !self.replicas.of(partition).contains(&broker);
        let moves = |partition| {
            drained
                .of(partition)
                .iter()
                .any(|it| is_new(partition, *it))
        };
        Plan {
            moves: self.balance(drained.clone(), active, is_new, moves),
            obstacles,
        }
    }

    /// Replaces the replicas on `leaving` brokers, and keeps the number of racks. `load` says whether a member must wait, and how
    /// many replicas it has.
    fn replace(
        &self,
        before: &[usize],
        leaving: &Set,
        members: &Set,
        load: impl Fn(usize) -> (bool, i32),
    ) -> Result<SmallVec<[usize; 4]>, Obstacle> {
        let mut after = SmallVec::from_slice(before);
        let mut placed: SmallVec<[usize; 4]> = after.clone();
        placed.retain(|broker| !leaving.contains(*broker));
        let needed = self.racks.spread(before).racks;
        for replica in after.iter_mut().filter(|it| leaving.contains(**it)) {
            let lacks_rack = self.racks.spread(&placed).racks < needed;
            let badness = |broker: &usize| {
                let (neighbours, (is_down, total)) =
                    (self.racks.neighbours(&placed, *broker), load(*broker));
                (
                    lacks_rack && neighbours != Some(0),
                    is_down,
                    neighbours,
                    total,
                )
            };
            let free = members.iter().filter(|it| !placed.contains(it));
            *replica = free.min_by_key(badness).ok_or(Obstacle::TooFewBrokers)?;
            placed.push(*replica);
        }
        match self.racks.spread(&after).racks < needed {
            true => Err(Obstacle::TooFewRacks),
            false => Ok(after),
        }
    }

    /// Evens out the replicas that `may_move`, and then the preferred leaders of the partitions that `may_reorder`.
    fn balance(
        &self,
        start: Lists,
        members: Set,
        may_move: impl Fn(usize, usize) -> bool,
        may_reorder: impl Fn(usize) -> bool,
    ) -> Vec<Move> {
        let mut replicas = Board::new(start, self.ids.len(), members.clone());
        even_out(&mut replicas, &|board: &Board, partition, from| {
            let (before, now) = (board.before.of(partition), board.now(partition));
            match may_move(partition, from) {
                true => self.racks.destinations(before, now, from, &members),
                false => Set::default(),
            }
        });
        let replicas = self
            .replicas
            .map(move |partition| replicas.result(partition));
        let first = replicas.map(|partition| replicas.of(partition).first().copied());
        let mut leaders = Board::new(first, self.ids.len(), members.clone());
        even_out(&mut leaders, &|_: &Board, partition, from| {
            let others = replicas
                .of(partition)
                .iter()
                .copied()
                .filter(|it| *it != from);
            match may_reorder(partition) {
                true => others.filter(|it| members.contains(*it)).collect(),
                false => Set::default(),
            }
        });
        let ids = |brokers: &[usize]| brokers.iter().map(|it| self.ids[*it]).collect::<Replicas>();
        let moved = |(partition, key): (usize, &TopicIdPartition)| {
            let (from, mut to) = (
                ids(self.replicas.of(partition)),
                ids(replicas.of(partition)),
            );
            let leader = leaders.now(partition).first()?;
            let place = replicas.of(partition).iter().position(|it| it == leader)?;
            to.swap(0, place);
            (from != to).then_some(Move {
                key: *key,
                from,
                to,
            })
        };
        self.keys.iter().enumerate().filter_map(moved).collect()
    }
}

impl fmt::Display for Goal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Goal::Drain(ids) => write!(f, "the drain of {}", brokers(ids)),
            Goal::Rebalance => write!(f, "the rebalance"),
        }
    }
}
