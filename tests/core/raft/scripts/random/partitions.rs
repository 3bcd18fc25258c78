//! Random histories in which the voters change all the time while the network is cut. Every node that takes itself for
//! the leader is asked for changes, also right after its election, and the network is cut again while a change is in
//! flight. So logs with different voters compete, which the other histories seldom reach.
//!
//! From time to time no new fault happens. If a voter could be elected then, something must be committed.

use kraftd::protocol::NodeId;
use rand::{RngExt, seq::IndexedRandom};
use testing::seeds;

use super::{Case, can_write_snapshot, history::History, is_down, leads, runs, stalls};

const HISTORIES: u64 = 30;
const ROUNDS: usize = 20;
/// An addition takes four messages, one after the other, and its commit takes three more.
const MOST_HOPS: usize = 8;
/// A quorum that can elect a leader must commit after this many pauses, each of which is enough for an election.
const MAX_PAUSES: usize = 5;

/// Each history begins with one of these commands. Competing changes of one voter each are most dangerous with four
/// voters.
const QUORUMS: [&str; 7] = [
    "voters 1 2 3",
    "voters 1 kraft-version=1",
    "voters 1 2 kraft-version=1",
    "voters 1 2 3 kraft-version=1",
    "voters 1 2 3 4 kraft-version=1 delay=2",
    "voters 1 2 3 4 kraft-version=1",
    "voters 1 2 3 4 5 kraft-version=1",
];

#[test]
fn partitions_during_changes_of_voters_lose_nothing() {
    for seed in seeds::to_run(crate::case_count(HISTORIES)) {
        play_history(seed);
    }
}

/// A new replica helped a deposed leader of static voters to commit.
#[test]
fn a_new_replica_is_no_static_voter() {
    play_history(701_415).assert_reached(Case::NewReplicaFollowsStaticLeader);
}

pub fn play_history(seed: u64) -> History {
    let mut history = History::new("partitions_during_changes_of_voters", seed);
    history.begin_with_spare_nodes();
    for _ in 0..ROUNDS {
        history.round();
    }
    history.end_faults();
    history.check_recovery();
    history
}

/// Formats links for a command.
fn words(links: &[(NodeId, NodeId)]) -> String {
    let words = links.iter().map(|(from, to)| format!("{from}->{to}"));
    words.collect::<Vec<String>>().join(" ")
}

impl History {
    fn begin_with_spare_nodes(&mut self) {
        self.may_upgrade = true;
        let quorum = QUORUMS.choose(&mut self.rng).expect("a quorum");
        self.play(quorum);
        self.play("advance 5000");
        let leader = self.newest_leader().expect("a first leader");
        let nodes = self.rng.random_range(3..=5);
        for _ in self.world.nodes.len()..nodes {
            self.join(leader);
        }
    }

    fn round(&mut self) {
        self.disturb_node();
        if self.rng.random_bool(0.6) {
            self.cut_network();
        }
        for _ in 0..self.rng.random_range(0..3) {
            if let Some(leader) = self.any(leads) {
                self.use_leader(leader);
            }
        }
        match self.rng.random_range(0..10) {
            0..5 => self.replace_leader(),
            5..8 => {
                let ms = self.rng.random_range(1..4_000);
                self.play(&format!("advance {ms}"));
            }
            _ => self.check_progress(),
        }
    }

    /// Cuts the leader off, and asks it and its successor for a change each. The successor may have committed nothing
    /// yet.
    fn replace_leader(&mut self) {
        let old = self.newest_leader();
        if let Some(old) = old {
            self.play(&format!("hold {old}"));
            self.use_leader(old);
        }
        self.play("await-leader 5000");
        self.cut_network();
        if let Some(new) = self.newest_leader().filter(|new| Some(*new) != old) {
            self.use_leader(new);
        }
    }

    fn disturb_node(&mut self) {
        let line = match self.rng.random_range(0..20) {
            0..2 => self.any(runs).map(|id| format!("kill {id}")),
            2 => self.any(runs).map(|id| format!("cut-power {id}")),
            3..5 => self.any(runs).map(|id| format!("stall {id}")),
            5..7 => self.any(stalls).map(|id| format!("resume {id}")),
            7..10 => return self.restart_with_loss(),
            _ => self.any(is_down).map(|id| format!("restart {id}")),
        };
        if let Some(line) = line {
            self.play(&line);
        }
    }

    /// Restarts a node, which loses its disk if the quorum must survive that. It may not reach the leader afterwards.
    fn restart_with_loss(&mut self) {
        let Some(id) = self.any(runs) else { return };
        self.play(&format!("kill {id}"));
        // A late answer of the node could still make it a voter, which nothing could undo in a quorum of one.
        self.play("drop");
        self.lose_disk();
        self.cut_network();
        self.play(&format!("restart {id}"));
    }

    /// Replaces the cuts of the network by others, or by none. A cut works in both directions.
    fn cut_network(&mut self) {
        let ids: Vec<NodeId> = self.world.nodes.keys().copied().collect();
        let mut side = ids.clone();
        side.retain(|_| self.rng.random());
        let mut cut = self.world.links();
        match self.rng.random_range(0..10) {
            0..2 => cut.clear(),
            2..4 => {
                let leader = self.any(leads);
                cut.retain(|(from, to)| leader == Some(*from) || leader == Some(*to));
            }
            4..8 => cut.retain(|(from, to)| side.contains(from) != side.contains(to)),
            // Some nodes do not reach each other, but may reach the same third one.
            _ => {
                cut.retain(|(from, to)| from < to && self.rng.random_bool(0.3));
                let back: Vec<_> = cut.iter().map(|(from, to)| (*to, *from)).collect();
                cut.extend(back);
            }
        }
        if self.rng.random_bool(0.3) {
            self.play("drop");
        }
        match cut.is_empty() {
            true => self.play("free"),
            false => self.play(&format!("hold-only {}", words(&cut))),
        }
    }

    /// Gives work to a node that leads, although another one may have been elected since.
    fn use_leader(&mut self, leader: NodeId) {
        match self.rng.random_range(0..10) {
            0..2 => self.play(&format!("propose {leader} x")),
            2..7 => self.add_or_remove_voter(leader),
            _ => self.interrupt_change(leader),
        }
        if self.rng.random_bool(0.15)
            && let Some(id) = self.any(can_write_snapshot)
        {
            self.play(&format!("snapshot {id}"));
        }
    }

    /// Changes a voter. The fewer nodes are voters, the more likely it is an addition.
    fn add_or_remove_voter(&mut self, leader: NodeId) {
        if self.are_voters_listed() {
            return self.change_voters();
        }
        let (voters, nodes) = (self.voters(leader).len(), self.world.nodes.len());
        match voters == nodes || self.rng.random_range(0..=nodes) < voters - 1 {
            true => self.remove_voter(leader),
            false => self.add_voter(leader),
        }
    }

    /// Begins a change of the voters, and cuts the network after some of its messages.
    fn interrupt_change(&mut self, leader: NodeId) {
        let open = self.world.open_links();
        if open.is_empty() {
            return;
        }
        self.play("hold");
        self.add_or_remove_voter(leader);
        for _ in 0..self.rng.random_range(0..MOST_HOPS) {
            self.play(&format!("deliver {}", words(&open)));
        }
        self.cut_network();
    }

    /// Without further faults, something is committed if a voter could be elected. Cuts stay, and nodes stay down.
    fn check_progress(&mut self) {
        while let Some(id) = self.any(stalls) {
            self.play(&format!("resume {id}"));
        }
        let before = self.invariants.committed_end();
        for pauses in 1.. {
            self.play("advance 4000");
            if let Some(leader) = self.newest_leader() {
                self.play(&format!("propose {leader} x"));
            }
            if self.invariants.committed_end() > before {
                return;
            }
            let Some((id, electors)) = self.invariants.electable(&self.world) else {
                return;
            };
            assert!(
                pauses < MAX_PAUSES,
                "nothing is committed, although {electors:?} could elect {id}"
            );
        }
    }
}
