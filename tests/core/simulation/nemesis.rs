//! Injects faults: processes die, hosts lose power, links break, clocks jump. Disk faults are in
//! [`crate::simulation::disks`].

use std::ops::Range;

use kraftd::{
    controller::RequestId,
    driver::Task,
    log::Log,
    protocol::{NodeId, Offset},
    raft::SendError,
    time::Time,
};
use rand::{RngExt, seq::IteratorRandom};
use testing::memory_log::Failure;

use crate::simulation::{
    coverage::Mark,
    crossing::Input,
    disks::is_sound,
    network::Kind,
    node::Asker,
    world::{Event, World},
};

/// How far a wall clock jumps at most, in milliseconds.
const MAX_JUMP_MS: i64 = 3_600_000;
/// How slow an overloaded host is: microseconds for one input, how often that is doubled, and how long it lasts.
const BUSY_US: u64 = 500;
const BUSY_DOUBLED: Range<u32> = 0..10;
const BUSY_FOR_US: Range<u64> = 500_000..5_000_000;
const RUSH_FOR_US: Range<u64> = 500_000..3_000_000;
/// Something must be committed within this many election timeouts once all nodes are healthy and connected.
const ELECTIONS: u64 = 5;
/// Copying one batch takes at most this long.
const HAND_OVER_US: u64 = 5_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    /// The process dies. Its host lives, and closes the connections.
    Kill,
    /// The host dies, and what was not synced may be lost.
    PowerCut,
    /// All hosts die at once.
    Blackout,
    /// Something that was written to a disk is missing or corrupt.
    DamageDisk,
    /// A node gets a new, blank disk.
    ReplaceDisk,
    /// A node gets a blank disk while a leader that is cut off, or slow, still counts on what was on the old one.
    LostPromises,
    /// Two nodes get each other's disk.
    SwapDisks,
    FullDisk,
    FailSync,
    /// Every sync fails from now on, also after restarts, until the disk is replaced.
    WearOut,
    /// A write fails with an error, although it may have been done.
    FailWrite,
    SlowDisk,
    /// A disk does nothing for a while.
    HungDisk,
    Partition,
    /// A link breaks and comes back, many times.
    Flap,
    /// Links hold messages back, one after the other, and release them in another order.
    Clog,
    /// Some clients cannot reach some nodes.
    CutClients,
    /// One connection breaks.
    Reset,
    /// A process stands still for a while (SIGSTOP, a stalled host).
    Pause,
    /// A host is overloaded.
    Overload,
    /// Ten times as many requests as usual, and topics of thousands of partitions.
    Rush,
    /// At one node, the name of a peer is unknown or leads to another node, also after restarts.
    WrongName,
    WallClockJump,
    /// A graceful shutdown, or a resignation where raft runs alone.
    Resign,
    /// Raft alone writes a snapshot and drops the log before it. Controllers decide by themselves when to write one.
    Snapshot,
    /// A node that does not belong to the cluster sends a request.
    Stranger,
}

impl Fault {
    /// All faults. The mean time between two of one kind is chosen from the range, in milliseconds.
    pub const ALL: &[(Fault, Range<u64>)] = &[
        (Fault::Kill, 500..8_000),
        (Fault::PowerCut, 800..10_000),
        (Fault::Blackout, 5_000..30_000),
        (Fault::DamageDisk, 5_000..30_000),
        (Fault::ReplaceDisk, 15_000..40_000),
        (Fault::LostPromises, 15_000..40_000),
        (Fault::SwapDisks, 15_000..40_000),
        (Fault::FullDisk, 5_000..30_000),
        (Fault::FailSync, 3_000..30_000),
        (Fault::WearOut, 5_000..30_000),
        (Fault::FailWrite, 3_000..30_000),
        (Fault::SlowDisk, 3_000..15_000),
        (Fault::HungDisk, 5_000..30_000),
        (Fault::Partition, 1_000..10_000),
        (Fault::Flap, 3_000..15_000),
        (Fault::Clog, 2_000..10_000),
        (Fault::CutClients, 3_000..15_000),
        (Fault::Reset, 300..4_000),
        (Fault::Pause, 1_000..10_000),
        (Fault::Overload, 4_000..20_000),
        (Fault::Rush, 10_000..40_000),
        (Fault::WrongName, 2_000..15_000),
        (Fault::WallClockJump, 1_000..10_000),
        (Fault::Resign, 1_000..10_000),
        (Fault::Snapshot, 500..10_000),
        (Fault::Stranger, 50..2_000),
    ];
}

impl World {
    /// Injects a fault at a random node, and counts it if it had an effect.
    pub fn fault(&mut self, fault: Fault) {
        let victim = self.nodes.keys().copied().choose(&mut self.rng);
        if self.inject(fault, victim.expect("at least one node")) {
            self.coverage.fired(fault);
        }
    }

    /// Returns whether the fault had an effect.
    fn inject(&mut self, fault: Fault, victim: NodeId) -> bool {
        let down_us = self.rng.random_range(0..self.plan.down_ms * 1000);
        let until = Time(self.now.0 + down_us);
        let runs = self.node(victim).core.is_some();
        match fault {
            Fault::Kill => {
                self.kill(victim);
                self.after(down_us, Event::Start(victim));
                return runs;
            }
            Fault::PowerCut => {
                self.cut_power(victim);
                self.after(down_us, Event::Start(victim));
                return runs;
            }
            Fault::Blackout => self.black_out(),
            Fault::DamageDisk => return self.damage_disk(victim),
            Fault::ReplaceDisk => return self.replace_disk(victim),
            Fault::LostPromises => return self.cut_off_leader_and_lose_follower_disk(),
            Fault::SwapDisks => return self.swap_disks(down_us),
            Fault::FullDisk => {
                self.node(victim).disk.log.fail(Some(Failure::Full));
                self.after(down_us, Event::SpaceFreed(victim));
            }
            Fault::FailSync => self.node(victim).disk.log.fail(Some(Failure::Sync)),
            Fault::WearOut => self.wear_out(victim, down_us),
            Fault::FailWrite => {
                let done = self.rng.random();
                self.node(victim)
                    .disk
                    .log
                    .fail(Some(Failure::Write { done }));
            }
            Fault::SlowDisk => self.node(victim).slow_until = Some(until),
            Fault::HungDisk => self.node(victim).hung_until = Some(until),
            Fault::Partition => {
                let (plan, rng) = (&self.plan, &mut self.rng);
                match rng.random_bool(0.5) {
                    true => return self.network.partition(plan, rng),
                    false => {
                        self.network.heal();
                        return false;
                    }
                }
            }
            Fault::Flap => return self.flap(),
            Fault::Clog => return self.clog(down_us),
            Fault::CutClients => {
                let (clients, nodes) = (self.client_ids(), self.node_ids());
                let rng = &mut self.rng;
                return self.network.cut_clients(&clients, &nodes, rng);
            }
            Fault::Reset => return self.reset(victim),
            Fault::Pause => {
                self.node(victim).pause(until);
                return runs;
            }
            Fault::Overload => {
                let us = BUSY_US << self.rng.random_range(BUSY_DOUBLED);
                let until = Time(self.now.0 + self.rng.random_range(BUSY_FOR_US));
                self.node(victim).slow_cpu = Some((us, until));
            }
            Fault::Rush => {
                let us = self.rng.random_range(RUSH_FOR_US);
                self.rush(Time(self.now.0 + us));
            }
            Fault::WrongName => return self.misresolve_peer(victim, down_us),
            Fault::WallClockJump => {
                let jump_ms = self.rng.random_range(-MAX_JUMP_MS..=MAX_JUMP_MS);
                self.node(victim).wall_jump_ms = jump_ms;
            }
            Fault::Resign => return self.resign(victim),
            Fault::Snapshot => return self.snapshot(victim),
            Fault::Stranger => return self.send_request_of_stranger(victim),
        }
        true
    }

    fn black_out(&mut self) {
        for id in self.node_ids() {
            self.cut_power(id);
            let down_us = self.rng.random_range(0..self.plan.down_ms * 1000);
            self.after(down_us, Event::Start(id));
        }
    }

    fn resign(&mut self, id: NodeId) -> bool {
        let (life, raft) = (self.node(id).life, self.nodes[&id].raft());
        let has_effect = raft.is_some_and(|raft| raft.is_leader() || self.plan.controllers);
        let ends = self.plan.controllers && has_effect;
        if std::mem::replace(&mut self.node(id).stops, ends) {
            return false;
        }
        self.node(id).watch.was_asked_to_resign = true;
        self.give(id, life, Input::Shutdown, |core, now| core.stop(now));
        has_effect
    }

    /// The process has stopped gracefully. Its disk does the remaining jobs first, unless it is stalled.
    pub fn exit(&mut self, id: NodeId) {
        let (now, life) = (self.now, self.node(id).life);
        let is_stalled = self.node(id).hung_until.is_some_and(|until| until > now);
        while !is_stalled && self.node(id).life == life {
            let node = self.node(id);
            let Some(task) = node.task.take().or_else(|| node.disk.next(now)) else {
                break;
            };
            self.finish(id, task);
        }
        if !is_stalled && self.node(id).life == life {
            self.finish(id, Task::SaveAcknowledged);
        }
        if self.node(id).life == life {
            self.coverage.reach(Mark::StoppedGracefully);
            let down_us = self.rng.random_range(0..self.plan.down_ms * 1000);
            self.kill(id);
            self.after(down_us, Event::Start(id));
        }
    }

    /// Kills the process. Its host closes all connections.
    pub fn kill(&mut self, id: NodeId) {
        if self.node(id).core.is_none() {
            return;
        }
        self.node(id).stop();
        self.close_connections(id);
        for other in self.node_ids() {
            if other != id {
                self.drop_connection(other, id);
            }
        }
    }

    /// The process or its host dies between two effects.
    pub fn crash(&mut self, id: NodeId) {
        self.coverage.reach(Mark::CrashedBetweenEffects);
        let down_us = self.rng.random_range(0..self.plan.down_ms * 1000);
        match self.rng.random_bool(0.5) {
            true => self.kill(id),
            false => self.cut_power(id),
        }
        self.after(down_us, Event::Start(id));
    }

    /// The peer closes the connection that `node` has to it.
    pub fn drop_connection(&mut self, node: NodeId, peer: NodeId) {
        let delay = self.network.delay_us(
            self.now,
            (peer, node),
            Kind::Close,
            &self.plan,
            &mut self.rng,
        );
        let Some(us) = delay else {
            return;
        };
        let life = self.node(node).life;
        let pending = self.node(node).pending.iter();
        let broken = pending.filter(|(_, to)| **to == peer);
        let broken: Vec<RequestId> = broken.map(|(id, _)| *id).collect();
        // The I/O layer reports the connection first if it noticed the loss by itself, and the requests first if one
        // failed.
        let first = self.rng.random();
        if first {
            self.after(us, Event::Disconnect { node, life, peer });
        }
        for id in broken {
            let to = Asker {
                node,
                life,
                id,
                version: 0,
                wants_pre_vote: false,
            };
            let outcome = Err(SendError::Disconnected);
            let from = peer;
            self.after(us, Event::Answer { to, from, outcome });
        }
        if !first {
            self.after(us, Event::Disconnect { node, life, peer });
        }
    }

    fn reset(&mut self, id: NodeId) -> bool {
        let peers = self.node_ids().into_iter().filter(|peer| *peer != id);
        let peer = peers.choose(&mut self.rng);
        peer.into_iter()
            .for_each(|peer| self.drop_connection(id, peer));
        peer.is_some()
    }

    pub fn cut_power(&mut self, id: NodeId) {
        self.node(id).stop();
        self.close_connections(id);
        let node = self.nodes.get_mut(&id).expect("a node");
        node.dark = true;
        if let Some(end) = node.phantom_from.take() {
            // What was never synced is lost, also on a worn disk.
            let is_worn = node.disk.log.is_worn();
            node.disk.log.wear_out(false);
            node.disk
                .log
                .truncate(end.max(node.disk.log.start().offset))
                .expect("a simulated disk");
            node.disk.log.wear_out(is_worn);
        }
        if node.disk.log.cut_power(&mut self.rng) > 0 {
            self.coverage.reach(Mark::TornTail);
        }
    }

    /// Empties the inbox of a process that has ended: its host refuses the requests that are left there.
    fn close_connections(&mut self, id: NodeId) {
        self.schedule_inbox(id);
    }

    pub fn links(&self) -> Vec<(NodeId, NodeId)> {
        let ids = self.node_ids();
        let pairs = ids
            .iter()
            .flat_map(|from| ids.iter().map(|to| (*from, *to)));
        pairs.filter(|(from, to)| from != to).collect()
    }

    fn flap(&mut self) -> bool {
        let Some(link) = self.links().into_iter().choose(&mut self.rng) else {
            return false;
        };
        let mut us = 0;
        for round in 0..2 * self.rng.random_range(5..30) {
            us += self.rng.random_range(5_000..200_000);
            let cut = round % 2 == 0;
            self.after(us, Event::Link { link, cut });
        }
        true
    }

    fn clog(&mut self, down_us: u64) -> bool {
        let mut has_effect = false;
        for link in self.links() {
            if self.rng.random_bool(0.5) {
                let from_us = self.rng.random_range(0..=down_us);
                let until_us = self.rng.random_range(from_us..=2 * down_us + 1);
                let until = Time(self.now.0 + until_us);
                self.after(from_us, Event::Clog { link, until });
                has_effect = true;
            }
        }
        has_effect
    }

    /// Gives one node a wrong name for a peer, as a mistake in its configuration or in DNS does. The mistake outlives
    /// restarts.
    fn misresolve_peer(&mut self, id: NodeId, down_us: u64) -> bool {
        let ids = self.node_ids();
        let peers = ids.iter().filter(|peer| **peer != id);
        let Some(peer) = peers.choose(&mut self.rng) else {
            return false;
        };
        let wrong = ids
            .iter()
            .filter(|wrong| *wrong != peer)
            .choose(&mut self.rng);
        let wrong = wrong.copied().filter(|_| self.rng.random());
        self.network.set_name((id, *peer), Some(wrong));
        self.after(down_us, Event::NameRight((id, *peer)));
        true
    }

    pub fn heal(&mut self) {
        self.healed = true;
        self.healed_at = self.checker.committed_end();
        // Measured by the slowest clock. Followers of the last leader may first wait for their fetch timeout.
        let slowest = 100 - self.plan.skew_percent / 2;
        let ms = self.plan.election_timeout_ms * ELECTIONS + self.plan.fetch_timeout_ms;
        // The new leader may first have to replicate records that were never committed, one batch at a time.
        let ends = self.nodes.values().map(|node| node.disk.log.end().0);
        let behind = ends.clone().max().unwrap_or_default() - self.healed_at.0;
        let us = ms * 1000 * 100 / slowest + behind.max(0) as u64 * HAND_OVER_US;
        // A voter that is far behind also needs time to copy the log.
        let shortest = Offset(ends.min().unwrap_or_default());
        let longer = self
            .nodes
            .values()
            .map(|node| node.batches_from(shortest).count());
        let all_copied = self.now.0 + longer.max().unwrap_or_default() as u64 * HAND_OVER_US;
        let able = self.nodes.values().filter(|node| is_sound(node)).count();
        let is_able = able > self.nodes.len() / 2;
        // Without pre-votes, a voter with a short log and a fast clock disturbs the others for longer.
        self.owes_commit = (!self.old_release && is_able).then_some(Time(self.now.0 + us));
        self.network.heal_for_good();
        self.give_disks_back();
        // In half of the runs, processes that can go on are not restarted.
        let gently = self.rng.random();
        let mut stalled_us = 0;
        for id in self.node_ids() {
            self.mend_disk(id);
            let (now, node) = (self.now, self.node(id));
            (node.slow_until, node.slow_cpu, node.hung_until) = (None, None, None);
            if gently && node.core.is_some() && !node.stops && !node.lacks_voters {
                // A pause or a sync that has begun still takes the time that was chosen for it.
                let disk_until = node.task.as_ref().map(|_| node.task_ends_at);
                let until = node.paused_until.max(disk_until).unwrap_or(now);
                stalled_us = stalled_us.max(until.max(node.busy_until).0.saturating_sub(now.0));
            } else {
                self.kill(id);
                self.node(id).begun_at_heal = true;
                self.after(1_000, Event::Start(id));
            }
        }
        if stalled_us > 1_000 * self.plan.fetch_timeout_ms {
            self.coverage.reach(Mark::StalledNodeWentOn);
        }
        self.owes_commit = self.owes_commit.map(|at| Time(at.0 + stalled_us));
        self.end_at(Time(
            all_copied.max(self.plan.ends_at_ms * 1000) + stalled_us,
        ));
    }
}
