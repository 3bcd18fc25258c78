//! Disk faults that kraftd promises to survive, so any failure is a bug. The promise is that damage to one disk at a
//! time loses nothing, however far behind the other voters are, and is always noticed. The only exception are the
//! newest records, which the node has not noted as acknowledged yet: their loss looks like a torn write.

use kraftd::{
    controller::LogEvent,
    log::{Log, LogError},
    protocol::{NodeId, Offset},
    raft::DiskJob,
    stored::Standing,
};
use rand::{RngExt, seq::IndexedRandom};
use testing::memory_log::{Damage, MemoryLog};

use crate::simulation::{
    bugs::PlantedBug,
    core::Core,
    coverage::Mark,
    node::Node,
    rim::snapshot_content,
    world::{Event, World},
};

/// Some are listed twice, because many logs begin without a snapshot or were never truncated.
const DAMAGES: &[Damage] = &[
    Damage::Rot,
    Damage::Misdirected,
    Damage::TailLost,
    Damage::CutUndone,
    Damage::CutUndone,
    Damage::VoterStateLost,
    Damage::SnapshotRot,
    Damage::SnapshotRot,
    Damage::SnapshotLost,
    Damage::SnapshotLost,
];
/// How long an administrator takes to replace a disk, in microseconds.
pub const REPAIR_US: u64 = 1_000_000;

pub fn is_sound(node: &Node) -> bool {
    node.disk.log.is_readable() && node.disk.log.saved_quorum_state().standing == Standing::Sound
}

impl World {
    /// Whether damage to this disk is within the promise: all other disks are sound and in the right node.
    fn may_damage(&self, id: NodeId) -> bool {
        let mut others = self.nodes.values().filter(|node| node.id != id);
        let may_lose_voter = !self.plan.voters_in_log || self.all_are_voters();
        self.plan.nodes > 1 && self.swapped.is_none() && others.all(is_sound) && may_lose_voter
    }

    /// Damages a disk in a random way, if that is within the promise. The loss shows in the disk's state at once, so
    /// that no second disk is damaged before this one has recovered.
    pub fn damage_disk(&mut self, id: NodeId) -> bool {
        if !self.may_damage(id) || !self.nodes[&id].disk.log.is_readable() {
            return false;
        }
        let damage = *DAMAGES.choose(&mut self.rng).expect("some damage");
        self.do_damage(id, damage)
    }

    /// Kills the node and damages its disk. Returns whether there was anything to damage.
    pub fn do_damage(&mut self, id: NodeId, damage: Damage) -> bool {
        self.kill(id);
        let node = self.nodes.get_mut(&id).expect("a node");
        node.lose();
        let sound_before = node.disk.log.saved_quorum_state().clone();
        let damaged = node.disk.log.damage(damage, &mut self.rng);
        if damaged {
            self.coverage.reach(mark_of(damage));
        }
        if damaged && node.disk.log.is_readable() {
            node.disk.log.recover();
            if self.plan.has(PlantedBug::DamageCutSilently) {
                node.disk
                    .log
                    .save_quorum_state(&sound_before)
                    .expect("a simulated disk");
            }
        }
        if damaged && damage == Damage::VoterStateLost {
            self.checker.on_forgotten(id);
        }
        self.after(REPAIR_US, Event::Start(id));
        damaged
    }

    /// Replaces a disk with a blank one, if every other voter has a committed record on its disk. An empty log does
    /// not tell a new quorum from an old one.
    pub fn replace_disk(&mut self, id: NodeId) -> bool {
        let mut others = self.nodes.values().filter(|node| node.id != id);
        let have_records = others.all(|node| self.checker.has_committed(&node.disk.log));
        let may = self.may_damage(id) && have_records;
        if may {
            self.kill(id);
            self.put_in_blank_disk(id);
            self.after(REPAIR_US, Event::Start(id));
        }
        may
    }

    pub fn put_in_blank_disk(&mut self, id: NodeId) {
        self.coverage.reach(Mark::BlankDisk);
        let bug = self.plan.has(PlantedBug::BlankDiskVotes);
        let log = match self.plan.voters_in_log {
            true => self.format_to_join(id),
            false => MemoryLog::default(),
        };
        let node = self.node(id);
        node.lose();
        node.disk.log = log;
        node.was_amnesiac = false;
        if bug {
            node.disk
                .log
                .save_quorum_state(&Default::default())
                .expect("a simulated disk");
        }
        self.checker.on_forgotten(id);
    }

    /// Starts two nodes with each other's disk. They are swapped back later.
    pub fn swap_disks(&mut self, down_us: u64) -> bool {
        let nodes = self.plan.nodes;
        if nodes == 1 {
            return false;
        }
        let a = self.rng.random_range(0..nodes);
        let b = (a + self.rng.random_range(1..nodes)) % nodes;
        let (a, b) = (NodeId(a + 1), NodeId(b + 1));
        let may = self.swapped.is_none() && self.nodes.values().all(is_sound);
        if may {
            self.swapped = Some((a, b));
            self.exchange(a, b);
            self.after(down_us + REPAIR_US, Event::DisksBack);
        }
        may
    }

    fn exchange(&mut self, a: NodeId, b: NodeId) {
        self.kill(a);
        self.kill(b);
        let node = self.node(a);
        let of_a = (std::mem::take(&mut node.disk.log), node.lost_below);
        let node = self.node(b);
        let of_b = (
            std::mem::replace(&mut node.disk.log, of_a.0),
            node.lost_below,
        );
        node.lost_below = of_a.1;
        let node = self.node(a);
        (node.disk.log, node.lost_below) = of_b;
        self.after(1_000, Event::Start(a));
        self.after(1_000, Event::Start(b));
    }

    pub fn give_disks_back(&mut self) {
        if let Some((a, b)) = self.swapped.take() {
            self.exchange(a, b);
        }
    }

    /// Stops a process because of a disk error. It is started again later.
    pub fn stop_for(&mut self, id: NodeId, error: &LogError) {
        let text = error.to_string();
        let mark = match error {
            LogError::Refused(_) => Mark::WrongDiskRefused,
            LogError::Corrupt { .. } => Mark::SnapshotRotRefused,
            LogError::Io { .. } if text.contains("Free space") => Mark::DiskFull,
            LogError::Io { .. } if text.contains("cannot sync") => Mark::SyncFailed,
            LogError::Io { .. } => Mark::WriteFailed,
            LogError::SnapshotNotFound(_) => panic!("{id} needs a snapshot that it has not"),
        };
        self.coverage.reach(mark);
        if mark == Mark::SyncFailed && self.nodes[&id].core.is_none() {
            self.coverage.reach(Mark::StartFailedOnWornDisk);
        }
        assert!(text.len() > 20, "it says why and what helps: {text}");
        tracing::info!(node = id.0, text, "stops");
        self.kill(id);
        if mark == Mark::SnapshotRotRefused {
            // The error message tells the administrator to replace the disk.
            self.put_in_blank_disk(id);
        }
        let us = self.rng.random_range(0..=REPAIR_US);
        self.after(us, Event::Start(id));
    }

    /// Ends all failures of the disk.
    pub fn mend_disk(&mut self, id: NodeId) {
        let disk = &mut self.node(id).disk.log;
        disk.fail(None);
        disk.wear_out(false);
    }

    /// Every sync fails from now on, also after restarts, until the disk is replaced.
    pub fn wear_out(&mut self, id: NodeId, down_us: u64) {
        self.node(id).disk.log.wear_out(true);
        self.after(REPAIR_US + down_us, Event::DiskRepaired(id));
    }

    /// The administrator copies what can be read from a worn disk to a new one, or uses a blank one if that is safe.
    pub fn repair_worn_disk(&mut self, id: NodeId) {
        if self.node(id).disk.log.is_worn() {
            if self.rng.random() {
                self.replace_disk(id);
            }
            self.mend_disk(id);
        }
    }

    /// The node writes a snapshot of what is committed, and drops the log before it. Returns whether anything was
    /// committed.
    pub fn snapshot(&mut self, id: NodeId) -> bool {
        let node = &self.nodes[&id];
        let Some(Core::Raft(raft)) = &node.core else {
            return false;
        };
        let committed = raft.high_watermark().unwrap_or(Offset(0));
        let durable = committed.min(node.disk.log.synced_end());
        let batches = node.disk.log.batches();
        let last = batches.iter().rfind(|batch| batch.end_offset() <= durable);
        let Some(last) = last else {
            return false;
        };
        let mut snapshot = last.end();
        let content = snapshot_content(self.checker.digest(snapshot.offset));
        if self.plan.has(PlantedBug::SnapshotOffByOne) && last.count() > 1 {
            snapshot.offset = last.last_offset();
        }
        let life = node.life;
        let written = self.node(id).disk.log.write_snapshot(snapshot, [content]);
        let Some(bytes) = self.stop_on_disk_error(id, written) else {
            return false;
        };
        let written = LogEvent::SnapshotWritten {
            id: snapshot,
            bytes,
        };
        self.with(id, life, |core, now| core.on_log(now, written));
        if self.node(id).life == life {
            let drop = DiskJob::DropPrefix { start: snapshot };
            self.node(id).disk.push(drop);
            self.work(id);
        }
        true
    }
}

fn mark_of(damage: Damage) -> Mark {
    match damage {
        Damage::Rot => Mark::LogRotted,
        Damage::Misdirected => Mark::WriteMisdirected,
        Damage::TailLost => Mark::TailLost,
        Damage::CutUndone => Mark::CutUndone,
        Damage::VoterStateLost => Mark::VoterStateLost,
        Damage::SnapshotRot => Mark::SnapshotRotted,
        Damage::SnapshotLost => Mark::SnapshotLost,
    }
}
