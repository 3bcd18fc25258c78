//! Random histories of quorums: crashes, power cuts, lost and late messages, damaged and replaced disks, and changes of
//! voters. The voters are static or in the log, or an administrator moves them there.
//! Other histories change the voters all the time while the network is cut ([`partitions`]), or stop all nodes at once
//! ([`bad_days`]).
//!
//! The [`invariants`] are checked after every command. At the end there are no faults any more, and every node must
//! recover.
//!
//! `KRAFTD_SEEDS` is the number of histories. If one fails, it is printed as a golden script.

mod bad_days;
mod bank;
mod history;
mod invariants;
mod lost_disks;
mod partitions;
mod voter_changes;

use kraftd::{protocol::NodeId, raft::Raft};
use rand::{RngExt, seq::IndexedRandom};
use testing::seeds;

use super::{cases::Case, world::World};
use history::History;

const HISTORIES: u64 = 200;
const STEPS: usize = 100;

/// Each history begins with one of these commands.
const QUORUMS: [&str; 12] = [
    "voters 1 2 3",
    "voters 1 2 3 delay=2",
    "voters 1 2 3",
    "voters 1 2 3 old=3",
    "voters 1 2 3 4",
    "voters 1 2 3 4 5",
    "voters 1 kraft-version=1",
    "voters 1 2 kraft-version=1 delay=2",
    "voters 1 2 3 kraft-version=1",
    "voters 1 2 3 kraft-version=1 delay=2",
    "voters 1 2 3 4 kraft-version=1",
    "voters 1 2 3 4 5 kraft-version=1",
];

#[test]
fn random_faults_and_changes_of_voters_lose_nothing() {
    for seed in seeds::to_run(crate::case_count(HISTORIES)) {
        play_history(seed);
    }
}

/// The leader added a node that had lost records after its last Fetch, and the two could not elect a leader.
#[test]
fn a_node_that_has_lost_records_is_not_added() {
    play_history(1_018_290).assert_reached(Case::DamagedReplicaIsInvited);
}

fn play_history(seed: u64) -> History {
    let mut history = History::new("random_faults_and_changes_of_voters", seed);
    history.begin();
    for _ in 0..STEPS {
        history.step();
    }
    history.end_faults();
    history.check_recovery();
    history
}

fn runs(world: &World, id: NodeId) -> bool {
    world.raft(id).is_some()
}

fn is_down(world: &World, id: NodeId) -> bool {
    world.raft(id).is_none()
}

fn leads(world: &World, id: NodeId) -> bool {
    world.raft(id).is_some_and(Raft::is_leader)
}

fn stalls(world: &World, id: NodeId) -> bool {
    world.nodes[&id].stalls
}

/// Whether a node has committed records to write a snapshot of, and its disk is not busy.
fn can_write_snapshot(world: &World, id: NodeId) -> bool {
    let Some(raft) = world.raft(id) else {
        return false;
    };
    let mut batches = world.nodes[&id].disk.log.batches().iter();
    let has_committed = batches.any(|batch| Some(batch.end_offset()) <= raft.high_watermark());
    has_committed && raft.durable_end() == raft.end_offset() && !stalls(world, id)
}

impl History {
    fn begin(&mut self) {
        let quorum = QUORUMS.choose(&mut self.rng).expect("a quorum");
        self.play(quorum);
        // One of the first voters may start when the others have a leader.
        if self.rng.random_bool(0.15)
            && let Some(late) = self.any(runs)
        {
            self.play(&format!("kill {late}"));
        }
        self.play("advance 5000");
        // Later, a voter is often down, and then the voters cannot move into the log.
        self.change_voters();
    }

    /// Plays a random command, if there is a node that it can be played on.
    fn step(&mut self) {
        let line = match self.rng.random_range(0..100) {
            0..38 => self.write_or_wait(),
            38..56 => self.stop_or_start(),
            56..78 => self.disturb_messages(),
            78..82 => self.stall_or_snapshot(),
            82..90 => return self.lose_disk(),
            _ => return self.change_voters(),
        };
        if let Some(line) = line {
            self.play(&line);
        }
    }

    fn write_or_wait(&mut self) -> Option<String> {
        match self.rng.random_range(0..8) {
            0..3 => self.any(leads).map(|id| format!("propose {id} x")),
            // Messages and retries take milliseconds, elections take seconds.
            3..5 => Some(format!("advance {}", self.rng.random_range(1..60))),
            5..7 => Some(format!("advance {}", self.rng.random_range(60..3_000))),
            _ => {
                let ms = self.rng.random_range(500..5_000);
                self.any(runs).map(|id| format!("stand-still {id} {ms}"))
            }
        }
    }

    fn stop_or_start(&mut self) -> Option<String> {
        match self.rng.random_range(0..18) {
            0..5 => self.any(runs).map(|id| format!("kill {id}")),
            5..8 => self.any(runs).map(|id| format!("cut-power {id}")),
            _ => self.any(is_down).map(|id| format!("restart {id}")),
        }
    }

    fn disturb_messages(&mut self) -> Option<String> {
        let links = self.world.links();
        let (from, to) = *links.choose(&mut self.rng)?;
        let line = match self.rng.random_range(0..28) {
            0..3 => format!("hold {from}"),
            3..10 => format!("hold {from}->{to}"),
            10..16 => format!("deliver {from}->{to}"),
            16..18 => format!("drop {from}->{to}"),
            18..21 => format!("put-aside {from}->{to}"),
            21 => "late".to_owned(),
            22 => "repeat".to_owned(),
            23 => format!("disconnect {from} {to}"),
            24 => return self.confuse_names(from, to),
            25..27 => format!("reject {from} {to}"),
            _ => "free".to_owned(),
        };
        Some(line)
    }

    /// Makes another node answer when `id` connects to `name`, or corrects all names.
    fn confuse_names(&mut self, id: NodeId, name: NodeId) -> Option<String> {
        if self.rng.random() {
            return Some("right-names".to_owned());
        }
        let other = self.any(|_, other| other != id && other != name)?;
        Some(format!("wrong-name {id} {name} {other}"))
    }

    fn stall_or_snapshot(&mut self) -> Option<String> {
        match self.rng.random_range(0..5) {
            0..2 => self.any(runs).map(|id| format!("stall {id}")),
            2..4 => self.any(stalls).map(|id| format!("sync {id}")),
            _ => {
                let keeps = ["", " keep-log"].choose(&mut self.rng).expect("a choice");
                let id = self.any(can_write_snapshot)?;
                Some(format!("snapshot {id}{keeps}"))
            }
        }
    }

    /// Lets messages arrive, disks work and all nodes run.
    fn end_faults(&mut self) {
        self.play("right-names");
        self.play("free");
        while let Some(id) = self.any(stalls) {
            self.play(&format!("kill {id}"));
        }
        // A node that needs a new directory id stops when it learns that, and takes it at its next start.
        for _ in 0..2 {
            let ids: Vec<NodeId> = self.world.nodes.keys().copied().collect();
            for id in ids {
                if is_down(&self.world, id) {
                    self.play(&format!("restart {id}"));
                }
                if self.world.nodes[&id].is_refused {
                    self.replace_refused_disk(id);
                }
            }
            self.play("advance 20000");
        }
    }

    /// Without faults, something is committed, every voter has it, and no node has stopped or must not vote.
    fn check_recovery(&mut self) {
        let before = self.invariants.committed_end();
        let leader = self
            .newest_leader()
            .expect("no leader is elected without faults");
        self.play(&format!("propose {leader} last"));
        self.play("advance 1000");
        assert!(
            self.invariants.committed_end() > before,
            "nothing is committed"
        );
        let voters = self.voters(leader);
        for (id, node) in &self.world.nodes {
            let raft = node.raft.as_ref();
            let raft = raft.unwrap_or_else(|| panic!("{id} has stopped again"));
            // Two nodes with new disks may have each other as their only bootstrap server. Then they never find the
            // leader.
            let is_cut_off = node.joins && raft.leader().is_none();
            let amnesia = raft.amnesia().filter(|_| !is_cut_off);
            assert_eq!(amnesia, None, "{id} has not recovered");
            if voters.contains(&self.world.replica_of(*id)) {
                let has_all = raft.durable_end() >= self.invariants.committed_end();
                assert!(has_all, "voter {id} does not catch up");
            }
        }
    }
}
