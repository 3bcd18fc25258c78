//! The controller thread. It waits for inputs, passes them to the [`Driver`] of the controller, and connects the
//! effects to the disk and to the network. The [`Node`] has all mutable state. While this thread waits, the
//! [`Inbox`] lets other threads use the node for quick inputs.

use std::{
    mem,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Instant,
};

use kraftd_base::time::Now;
use kraftd_controller::{ReadJob, RequestId, SnapshotBatches};
use kraftd_metadata::{brokers::listeners::Probe, moves::mover::PlanJob};
use kraftd_protocol::{
    Epoch, NodeId, OffsetAndEpoch,
    api::{Request, Response},
};
use kraftd_raft::{DiskJob, Endpoint, Peer, SnapshotRead, Token, VoterSet};
use tracing::{info, warn};

use super::{
    clock::Clock,
    die,
    disk::DiskThread,
    history::HistoryThread,
    inbox::{Idle, Inbox},
    input::{ControllerStatus, Input},
    peers::{PeerAddress, Peers},
    prober::Prober,
    replies::Replies,
    runtime::spawn_thread,
    status::DiskWait,
};
use crate::driver::{Driver, Io, Tail, is_fetched_batch, perform};

/// A running node, except for its network thread.
pub(super) struct Node {
    pub driver: Driver,
    pub clock: Clock,
    pub inbox: Arc<Inbox>,
    pub disk: DiskThread,
    pub history: HistoryThread,
    pub peers: Peers,
    pub prober: Arc<Prober>,
    pub disk_wait: Arc<DiskWait>,
    pub replies: Arc<Replies>,
    pub tail: Tail,
    pub leader: Option<NodeId>,
    /// The voters to which there are links, if they are kept in the log.
    pub linked_voters: VoterSet,
    /// Whether the last job for the disk must be durable before the next effect.
    pub awaits_disk: bool,
}

impl Node {
    /// Runs until the node has been told to stop and has handed over leadership. Returns whether the disk
    /// thread has finished its work.
    pub(super) fn run(self) -> bool {
        let (inbox, clock) = (self.inbox.clone(), self.clock);
        let shared = Arc::new(Mutex::new(self));
        let lent = Arc::downgrade(&shared);
        inbox.set_shortcut(Box::new(move |at, input| {
            let node = lent.upgrade().expect("the node outlives every shortcut");
            lock(&node).handle_without_waiting(at, input)
        }));
        let mut node = lock(&shared);
        loop {
            node.perform_all_effects();
            if node.driver.has_ended() {
                // The disk may stall. Clients need not wait for it: they try another node when their connections end.
                inbox.close();
                node.replies.clear();
                let has_written = node.disk.stop();
                let journal = node.driver.controller.take_journal();
                if has_written {
                    node.history.stop(journal);
                }
                return has_written;
            }
            let idle = node.become_idle();
            drop(node);
            // This takes an input even if the deadline has passed. Otherwise, tasks that become due again at once
            // could keep the node from processing requests of the quorum.
            let input = inbox.next(idle);
            node = lock(&shared);
            if node.awaits_disk {
                node.perform_all_effects();
            }
            node.handle(clock.now(), input);
        }
    }

    /// Handles an input on another thread. If the node must wait for the disk, the controller thread does that, and
    /// performs the remaining effects.
    fn handle_without_waiting(&mut self, at: Instant, input: Input) -> Idle {
        // No timer was due at this time, so no periodic task runs here.
        self.handle(self.clock.at(at), Some(input));
        self.perform_effects();
        if self.awaits_disk {
            Idle {
                deadline: Some(at),
                allows_shortcut: false,
            }
        } else {
            self.become_idle()
        }
    }

    fn handle(&mut self, now: Now, input: Option<Input>) {
        self.driver.begin(now);
        if let Some(input) = input.filter(Input::must_process) {
            self.on_input(now, input);
        }
    }

    /// Performs effects until there are no more, or until the next one must wait for the disk.
    fn perform_effects(&mut self) {
        self.follow_voters();
        while !self.awaits_disk
            && let Some(effect) = self.driver.next_effect(self.clock.now())
        {
            perform(effect, self);
        }
        self.disk.flush();
    }

    /// Performs all effects, and blocks while the disk works. Publishes the status first, because the disk may stall.
    fn perform_all_effects(&mut self) {
        self.perform_effects();
        while mem::take(&mut self.awaits_disk) {
            self.disk_wait.begin(self.driver.controller.raft().status());
            self.disk.wait();
            self.disk_wait.end();
            self.perform_effects();
        }
    }

    /// Must be called when all effects are performed.
    fn become_idle(&mut self) -> Idle {
        self.driver.rest();
        if let Some(end) = self.driver.controller.raft().high_watermark() {
            self.disk.note_committed(end);
            self.tail.note_committed(end);
        }
        let deadline = self.driver.deadline();
        Idle {
            deadline: deadline.and_then(|deadline| self.clock.instant(deadline)),
            allows_shortcut: !self.driver.is_stopping()
                && self.driver.controller.next_step_is_quick(),
        }
    }

    /// Opens links to new voters, and closes those to removed ones.
    fn follow_voters(&mut self) {
        let raft = self.driver.controller.raft();
        if raft.has_static_voters() || *raft.voters() == self.linked_voters {
            return;
        }
        let (voters, own) = (raft.voters().clone(), raft.id());
        self.peers.retain(|peer| match peer {
            Peer::Node(id) => voters.contains(id),
            Peer::Bootstrap(_) => true,
            Peer::OldAddress | Peer::NewAddress(_) => false,
        });
        let others = voters.ids().filter(|id| *id != own);
        others.for_each(|id| self.link(id.into()));
        self.linked_voters = voters;
    }

    /// Opens links to a peer at its present address.
    fn link(&mut self, id: Peer) {
        let raft = self.driver.controller.raft();
        if let Some(Endpoint { host, port, .. }) = raft.peer_endpoint(id) {
            let (host, port) = (host.clone(), *port);
            self.peers.connect(PeerAddress { id, host, port });
        }
    }

    fn on_input(&mut self, now: Now, input: Input) {
        let controller = &mut self.driver.controller;
        match input {
            Input::Request {
                caller,
                request,
                reply,
            } => {
                self.replies.add(caller.token, reply);
                self.driver.on_request(now, caller, request);
            }
            Input::Response { from, id, outcome } => {
                controller.on_response(now, from, id, outcome);
            }
            Input::Disconnected { peer } => controller.on_disconnect(now, peer),
            Input::BrokerConnection(session, event) => {
                controller.on_broker_connection(now, session, event)
            }
            Input::Probed(probe, result) => controller.on_probe(now, &probe, result),
            Input::Log(event) => controller.on_log(now, event),
            Input::Planned(planned) => controller.on_planned(now, *planned),
            Input::Resume => controller.on_resume(now),
            Input::Status(reply) => {
                let _gone = reply.send(ControllerStatus::of(controller, now));
            }
            Input::Measure(reply) => {
                let _gone = reply.send(controller.measurements(now));
            }
            Input::Metadata(reply) => {
                let _gone = reply.send(controller.stable_state().clone());
            }
            Input::Journal => self.history.send(controller.take_journal()),
            Input::Shutdown => {
                info!("shutting down");
                self.driver.stop(now);
            }
        }
    }
}

/// The inbox decides which thread may use the node, so the lock is never contended.
fn lock(node: &Mutex<Node>) -> MutexGuard<'_, Node> {
    node.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Io for Node {
    fn disk(&mut self, mut job: DiskJob) {
        if let DiskJob::ReplyFetch {
            token, max_bytes, ..
        } = &mut job
        {
            *max_bytes = self.replies.reserve(*token, *max_bytes);
        }
        match self.tail.answer(&job) {
            Some((token, response)) => self.replies.send(token, response),
            None if is_fetched_batch(&job, self.driver.controller.raft()) => self.disk.push(job),
            None => {
                self.disk.push(job);
                self.disk.flush();
            }
        }
    }

    fn wait_for_disk(&mut self) {
        self.awaits_disk = true;
    }

    fn read_snapshot(&mut self, mut read: SnapshotRead) {
        read.max_bytes = self.replies.reserve(read.token, read.max_bytes);
        self.disk.snapshots.read(read);
    }

    fn write_snapshot(&mut self, id: OffsetAndEpoch, batches: SnapshotBatches) {
        self.disk.snapshots.write(id, batches);
    }

    fn send(&mut self, to: Peer, id: RequestId, request: Request) {
        if !self.driver.controller.raft().has_static_voters() {
            self.link(to);
        }
        self.peers.send(to, id, request);
    }

    fn reply(&mut self, token: Token, response: Response) {
        self.replies.send(token, response);
    }

    fn read(&mut self, job: Box<ReadJob>) {
        self.replies.send_read(job);
    }

    fn resume_later(&mut self) {
        self.inbox.push(Input::Resume);
    }

    fn probe(&mut self, probe: Probe) {
        self.prober.start(probe);
    }

    fn plan(&mut self, job: Box<PlanJob>) {
        let inbox = self.inbox.clone();
        let spawned = spawn_thread("planner", move || {
            inbox.push(Input::Planned(Box::new(job.run())));
        });
        if let Err(error) = spawned {
            warn!("cannot plan the moves now, and will try again: {error}");
        }
    }

    fn on_leader_change(&mut self, leader: Option<NodeId>, Epoch(epoch): Epoch) {
        match leader {
            // The controller has already logged this, with its consequences.
            Some(id) if id == self.driver.controller.raft().id() => {}
            Some(id) => info!("In the new epoch {epoch}, the leader is {id}."),
            None if self.leader.is_some() => {
                info!("In the new epoch {epoch}, the leader is (none).");
            }
            None => {}
        }
        self.leader = leader;
    }

    fn fail(&mut self, reason: String) {
        die(&reason);
    }
}
