//! A follower loses its disk while the leader still counts on what it acknowledged. These faults do the most harm
//! together, which hardly happens by chance.

use std::{collections::BTreeSet, ops::Range};

use kraftd::{protocol::NodeId, time::Time};
use rand::{RngExt, seq::IteratorRandom};

use crate::simulation::{
    disks::REPAIR_US,
    nemesis::Fault,
    world::{Event, World},
};

/// How long the leader goes on alone before the follower loses its disk, and how much longer than a repair its own
/// disk is slow.
const ALONE_US: Range<u64> = 0..4_000_000;
const LOOK_EVERY_US: u64 = 2_000;
const CHANGES: Range<u32> = 2..12;
const CHANGE_AFTER_US: Range<u64> = 5_000..700_000;

impl World {
    /// Cuts off a leader and makes a follower lose its disk. Returns whether there is a leader with followers.
    pub fn cut_off_leader_and_lose_follower_disk(&mut self) -> bool {
        let leads = |id: &NodeId| self.nodes[id].raft().is_some_and(|raft| raft.is_leader());
        let (leaders, others): (Vec<_>, Vec<_>) = self.node_ids().into_iter().partition(leads);
        let (Some(leader), Some(follower)) = (
            leaders.into_iter().choose(&mut self.rng),
            others.iter().copied().choose(&mut self.rng),
        ) else {
            return false;
        };
        let alone_us = self.rng.random_range(ALONE_US);
        if self.rng.random() {
            let slow_us = REPAIR_US + self.rng.random_range(ALONE_US);
            self.node(leader).slow_until = Some(Time(self.now.0 + slow_us));
        }
        let (hears_follower, is_noticed): (bool, bool) = self.rng.random();
        for other in others {
            if other != follower || !hears_follower {
                if is_noticed {
                    self.drop_connection(other, leader);
                    self.network
                        .reject((other, leader), Time(self.now.0 + alone_us));
                }
                self.set_link(0, (leader, other), true);
            }
        }
        let until = Time(self.now.0 + alone_us);
        let (after_us, voted_before) = match self.rng.random() {
            true => (alone_us, None),
            false => (0, Some(until)),
        };
        let node = follower;
        self.after(after_us, Event::LoseDisk { node, voted_before });
        true
    }

    pub fn lose_disk(&mut self, node: NodeId, voted_before: Option<Time>) {
        let state = self.nodes[&node].disk.log.saved_quorum_state();
        let candidate = state.voted.map(|voted| voted.id);
        let candidate = candidate.filter(|id| *id != node && state.leader.is_none());
        if candidate.is_none() && voted_before.is_some_and(|until| self.now < until) {
            return self.after(LOOK_EVERY_US, Event::LoseDisk { node, voted_before });
        }
        if self.healed || !self.replace_disk(node) {
            return;
        }
        self.coverage.fired(Fault::ReplaceDisk);
        let mut us = REPAIR_US;
        if candidate.is_some() {
            // No other node learns of the vote until the voter may have found the old leader.
            let alone = |id: &NodeId| Some(*id) == candidate;
            self.part(0, alone);
            self.part(REPAIR_US, alone);
            us += self
                .rng
                .random_range(0..2_000 * self.plan.election_timeout_ms);
        }
        for _ in 0..self.rng.random_range(CHANGES) {
            us += self.rng.random_range(CHANGE_AFTER_US);
            let ids = self.node_ids().into_iter();
            let side: BTreeSet<NodeId> = ids.filter(|_| self.rng.random()).collect();
            self.part(us, |id| side.contains(id));
        }
        self.part(us + CHANGE_AFTER_US.end, |_| false);
    }

    /// From then on, only voters on the same side can reach each other.
    fn part(&mut self, after_us: u64, side: impl Fn(&NodeId) -> bool) {
        let ids = self.node_ids();
        for (at, a) in ids.iter().enumerate() {
            for b in &ids[at + 1..] {
                self.set_link(after_us, (*a, *b), side(a) != side(b));
            }
        }
    }

    /// Cuts both directions between two nodes, or repairs them.
    fn set_link(&mut self, after_us: u64, (a, b): (NodeId, NodeId), cut: bool) {
        for link in [(a, b), (b, a)] {
            self.after(after_us, Event::Link { link, cut });
        }
    }
}
