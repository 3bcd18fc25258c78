//! One controller as a pure state machine: [`kraftd_raft`] decides which records are
//! committed, and [`kraftd_metadata`] what they mean.
//!
//! The caller reports what happened, and when, by calling an `on_*` method. It then performs the effects
//! that [`Controller::next_effect`] returns, strictly in order, until there are none left. The same code
//! runs in the server, in the simulator and in the tests.
//!
//! Every node replays the committed records (`replayed`). The active controller also turns requests into records
//! ([`apis`] has the table of handlers), replays these on a clone of the newest state, passes them to raft, and
//! responds when they are committed (`active`, `accumulator`, `deferred`, `steps`). This matches
//! `org.apache.kafka.controller.QuorumController` and `kafka.server.ControllerApis`.

#![warn(unreachable_pub)]

mod accumulator;
mod active;
pub mod apis;
mod awaited_brokers;
mod batches;
mod caller;
mod dead_brokers;
mod decisions;
mod deferred;
mod dispatch;
mod early_writes;
mod effect;
mod envelope;
mod error_response;
pub mod gate;
mod held_writes;
mod journal;
mod lanes;
mod leaving;
pub mod limits;
mod measurements;
mod periodic;
mod postponed;
mod read_your_writes;
mod reads;
mod registration;
mod replayed;
mod snapshots;
mod steps;
mod unregistered;

use std::collections::{BTreeMap, VecDeque};

pub use caller::Caller;
pub use effect::{Effect, LogEvent, RequestId};
pub use journal::{Journal, Stretch};
use kraftd_base::time::{Now, Time};
use kraftd_metadata::{
    self as metadata, State,
    access::Rules,
    brokers::{heartbeats::KnownBrokers, processes::Processes},
    health::Health,
};
use kraftd_protocol::{
    BrokerEpoch, Epoch, ErrorCode, NodeId, Offset,
    api::{Request, Response},
    messages::controller_registration,
    record_batch::RecordBatch,
};
use kraftd_raft::{self as raft, DiskJob, Raft, SendError, Token, VoterSet, stored::Recovered};
pub use lanes::{Lane, Lanes};
pub use measurements::{
    BrokerNumbers, CommitTimes, Fencing, LeaderChange, Measurements, MetadataNumbers,
};
pub use periodic::PeriodicOptions;
use rand_chacha::{ChaCha8Rng, rand_core::SeedableRng};
pub use reads::ReadJob;
pub use replayed::{LoadedSnapshot, metadata_records, replay, replay_with};
pub use snapshots::{SnapshotBatches, SnapshotError, SnapshotLoader, SnapshotOptions};

use self::{
    active::Active, caller::ReplyTo, early_writes::EarlyWrites, envelope::Forwarding,
    measurements::Recorder, postponed::PostponedReplay, registration::Registration,
    replayed::Replayed, snapshots::Snapshots,
};

/// Most records of this size are replayed in less than a millisecond.
pub const MAX_QUICK_REPLAY_BYTES: usize = 64 << 10;

/// Settings of a controller.
#[derive(Clone, Debug)]
pub struct Options {
    pub raft: raft::Options,
    pub voters: VoterSet,
    pub metadata: metadata::Options,
    /// The listeners of this controller, which it sends to the active controller when it registers itself.
    pub listeners: Vec<controller_registration::Listener>,
    pub periodic: PeriodicOptions,
    pub snapshots: SnapshotOptions,
    /// `controller.quorum.append.linger.ms`, if it is set. Without it, records wait only while earlier ones are being
    /// committed.
    pub append_linger_ms: Option<u64>,
    /// `broker.heartbeat.interval.ms`. Heartbeats that have waited for half of this time are refused.
    pub broker_heartbeat_interval_ms: u64,
}

/// The state that a controller restores from its disk when it starts.
#[derive(Clone, Debug, Default)]
pub struct Restored {
    pub recovered: Recovered,
    /// The newest snapshot, read by a [`SnapshotLoader`].
    pub snapshot: Option<LoadedSnapshot>,
    /// The log after that snapshot, to its end.
    pub batches: Vec<RecordBatch>,
}

/// A voter of the quorum: a standby, or the active controller.
pub struct Controller {
    options: Options,
    raft: Raft,
    rng: ChaCha8Rng,
    replayed: Replayed,
    postponed: PostponedReplay,
    snapshots: Snapshots,
    registration: Registration,
    rules: Rules,
    processes: Processes,
    /// What only the active controller has. It is dropped at the end of the epoch.
    active: Option<Active>,
    early_writes: EarlyWrites,
    leader: Option<NodeId>,
    /// Requests that came in an envelope, and that raft will answer.
    forwardings: BTreeMap<Token, Forwarding>,
    recorder: Recorder,
    effects: VecDeque<Effect>,
}

impl Controller {
    /// Creates a controller. All random choices (timeouts, ids, placement of replicas) depend on `seed`.
    pub fn new(options: Options, restored: Restored, seed: u64, now: Now) -> Controller {
        // Raft has its own stream of numbers, so that a draw for the metadata does not change its timeouts.
        let rng = |stream| {
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            rng.set_stream(stream);
            rng
        };
        let (raft_rng, mut rng) = (rng(0), rng(1));

        let recorder = Recorder::new(now, restored.snapshot.is_some());
        let replayed = Replayed::new(restored.snapshot, restored.batches);
        let kept = restored.recovered.snapshots.clone();
        let snapshots = Snapshots::new(options.snapshots, kept, now);
        let registration = Registration::new(
            options.metadata.node_id,
            metadata::random_uuid(&mut rng),
            options.listeners.clone(),
            options.metadata.unstable_feature_versions_enable,
        );
        let rules = Rules::new(options.metadata.authorizer.clone());
        let voters = options.voters.clone();
        let recovered = restored.recovered;
        let raft = Raft::new(options.raft.clone(), voters, recovered, raft_rng, now);
        let postponed = PostponedReplay::new(raft.end_offset());

        let mut controller = Controller {
            options,
            raft,
            rng,
            replayed,
            postponed,
            snapshots,
            registration,
            rules,
            processes: Processes::default(),
            active: None,
            early_writes: EarlyWrites::default(),
            leader: None,
            forwardings: BTreeMap::new(),
            recorder,
            effects: VecDeque::new(),
        };

        // Raft may have effects before any input. For example, an only voter elects itself.
        controller.settle(now);
        // Some of the log may have exceeded its retention before this start.
        controller.drop_prefix(now);
        controller
    }

    fn drop_prefix(&mut self, now: Now) {
        let needed = self.raft.catch_up_offsets(now);
        if let Some(start) = self.snapshots.drop_prefix(now, &needed) {
            let drop = raft::Effect::Disk(DiskJob::DropPrefix { start });
            self.effects.push_back(drop.into());
        }
    }

    /// Handles a decoded request, whose API and version must be listed in [`apis`].
    pub fn on_request(&mut self, now: Now, caller: Caller, request: Request) {
        let reply_to = ReplyTo {
            token: caller.token,
            api_version: caller.api_version,
            forwarding: None,
        };
        self.recorder.begin(caller.received);
        self.serve(now, &caller, reply_to, request);
        self.settle(now);
    }

    /// Handles the response to a request that this controller has sent, or the reason why there is none.
    pub fn on_response(
        &mut self,
        now: Now,
        from: raft::Peer,
        id: RequestId,
        outcome: Result<Response, SendError>,
    ) {
        match id {
            RequestId::Raft(id) => self.raft.on_response(now, from, id, outcome),
            RequestId::Registration(id) => {
                if let Some(problem) = self.registration.on_response(now, id, outcome)
                    && let Some(from) = from.node()
                {
                    tracing::info!(
                        "registration of this controller with node {from} failed and will be retried: {problem}"
                    );
                }
            }
        }
        self.settle(now);
    }

    /// Must be called when a peer has closed the connection on which this node sends requests to it.
    pub fn on_disconnect(&mut self, now: Now, peer: NodeId) {
        self.raft.on_disconnect(now, peer);
        self.settle(now);
    }

    /// Records that a heartbeat of this broker arrived at `at`. Must be called before the heartbeat waits in any
    /// queue, so that a busy controller does not take a live broker for dead (`BrokerHeartbeatTracker`). If
    /// [`metadata::brokers::heartbeats::steady`] has answered the heartbeat, so that the controller will not handle
    /// it, `progress` is the offset up to which the broker has read the metadata.
    pub fn on_contact(
        &mut self,
        broker: NodeId,
        epoch: BrokerEpoch,
        at: Time,
        progress: Option<Offset>,
    ) {
        if let Some(active) = &mut self.active {
            // A broker that may shut down has no session any more, though its heartbeat still waits for the commit.
            if active
                .leader
                .sessions
                .last_contact((broker, epoch))
                .is_none()
            {
                return;
            }
            active.leader.sessions.on_contact((broker, epoch), at);
            // Without `progress`, the heartbeat may have waited since before its connection was closed.
            if let Some(offset) = progress {
                active.leader.sessions.confirm((broker, epoch));
                active.leader.progress.on_applied(broker, offset);
            }
        }
    }

    /// Must be called when the log has completed an effect.
    pub fn on_log(&mut self, now: Now, event: LogEvent) {
        match event {
            LogEvent::Durable { end } => {
                self.recorder.written(now, end);
                self.raft.on_durable(now, end);
            }
            LogEvent::SnapshotChunkWritten => self.raft.on_snapshot_chunk_written(now),
            LogEvent::SnapshotWritten { id, bytes } => {
                self.raft.on_snapshot_written(now, id, bytes);
                self.snapshots.written(id, bytes);
                self.drop_prefix(now);
            }
            LogEvent::SnapshotFailed { id } => self.snapshots.failed(id, now),
            LogEvent::SnapshotInstalled { snapshot, bytes } => {
                let (id, voters) = (snapshot.id, snapshot.voters.clone());
                self.replayed.install(*snapshot);
                self.recorder.installed();
                self.load_rules();
                self.snapshots.installed(id, bytes, &self.replayed, now);
                self.raft.on_snapshot_installed(now, id, &voters);
            }
            LogEvent::LogStart { id } => {
                self.snapshots.dropped(id);
                self.raft.on_log_start(now, id);
            }
        }
        self.settle(now);
    }

    /// See [`Raft::on_state_saved`].
    pub fn on_state_saved(&mut self, took_ms: u64) {
        self.raft.on_state_saved(took_ms);
    }

    /// Must be called when [`Controller::deadline`] has passed.
    pub fn on_timeout(&mut self, now: Now) {
        self.raft.on_timeout(now);
        self.drain_raft(now);
        self.run_periodic_tasks(now);
        if self
            .snapshots
            .drop_deadline()
            .is_some_and(|at| at <= now.time)
        {
            self.drop_prefix(now);
        }
        self.settle(now);
    }

    /// Returns when [`Controller::on_timeout`] must be called, if nothing else happens before.
    pub fn deadline(&self) -> Option<Time> {
        let registration = self.registration.deadline(self.stable_state(), self.leader);
        let active = self.active.as_ref().and_then(Active::deadline);
        let deadlines = [
            self.raft.deadline(),
            registration,
            active,
            self.processes.deadline(),
            self.early_writes.deadline(),
            self.postponed.deadline(),
            self.snapshots.deadline(&self.replayed),
            self.snapshots.drop_deadline(),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Starts a graceful shutdown: a leader transfers its leadership to the voter that has most of the log.
    pub fn shutdown(&mut self, now: Now) {
        self.raft.shutdown(now);
        self.settle(now);
    }

    /// Returns the next effect to perform. Must be called until it returns `None`.
    pub fn next_effect(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    /// Returns the last state that is committed and outside any metadata transaction.
    pub fn stable_state(&self) -> &State {
        self.replayed.state().stable()
    }

    /// Returns the problems of that state that an operator should know of.
    pub fn health(&self, now: Now) -> Health {
        self.replayed
            .health(&self.options.metadata, now.wall_clock_ms)
    }

    /// Returns what was committed since the last call. The controller keeps no journal before the first call.
    pub fn take_journal(&mut self) -> Journal {
        let journal = self.replayed.journal.replace(Journal::default());
        journal.unwrap_or_default()
    }

    /// Returns the end offset of that state, exclusive.
    pub fn stable_end(&self) -> Offset {
        self.replayed.stable_end()
    }

    /// Returns the brokers for [`metadata::brokers::heartbeats::steady`], if this node may answer heartbeats.
    pub fn known_brokers(&self) -> Option<KnownBrokers> {
        let active = self.active.as_ref()?;
        let newest = active.newest(&self.replayed);
        Some(KnownBrokers {
            committed: self.stable_state().brokers.clone(),
            newest: newest.brokers.clone(),
        })
    }

    /// Returns whether the node has had all committed metadata at some time since its start. Until then, its state may
    /// have users, ACLs and tokens that are revoked.
    pub fn has_caught_up(&self) -> bool {
        self.rules.is_loaded()
    }

    /// Returns the rules by which [`gate::check`] decides what the senders of requests may do.
    pub fn rules(&self) -> &Rules {
        &self.rules
    }

    /// Returns whether this node is the active controller, which handles writes.
    pub fn is_active(&self) -> bool {
        self.active.is_some()
    }

    /// Returns whether records have their offsets, but wait to be appended.
    pub fn has_staged_writes(&self) -> bool {
        self.active.as_ref().is_some_and(Active::lingers)
    }

    /// Returns whether this controller needs only a moment for a step of replication: a Fetch, a response with at most
    /// [`MAX_QUICK_REPLAY_BYTES`] of records, or a completed sync. Otherwise the step may make it replay much, or
    /// activate it.
    pub fn next_step_is_quick(&self) -> bool {
        let replayed_end = self.replayed.end().offset;
        !self.is_activating()
            && !self.postponed.has_slow_record_from(replayed_end)
            && self.replayed.unreplayed_bytes() <= MAX_QUICK_REPLAY_BYTES
    }

    /// Returns the current leader, as far as this node knows.
    pub fn leader(&self) -> Option<NodeId> {
        self.leader
    }

    /// Returns the consensus state of this node.
    pub fn raft(&self) -> &Raft {
        &self.raft
    }
}

impl Controller {
    /// Handles everything that follows from the last input, until nothing is left to do.
    fn settle(&mut self, now: Now) {
        if self.raft.has_next_voters() {
            self.append_waiting(now);
            self.raft.append_next_voters(now);
        }
        self.drain_raft(now);
        self.replay_committed(now);
        if !self.has_caught_up() {
            self.load_rules();
        }
        self.follow_voters();
        let is_empty = self.is_active() && self.replayed.state().topics.count() == 0;
        self.raft.set_may_have_topics(!is_empty);
        self.release_early_writes(now);
        self.register(now);
        self.probe_brokers(now);
        self.release_leaving(now);
        self.append_due_batches(now);
        self.drain_raft(now);
        self.release_deferred(now);
        let voters = |end| self.raft.snapshot_voters(end);
        let wanted = self.raft.wanted_snapshot_end();
        if let Some((id, batches)) = self.snapshots.begin(now, &self.replayed, wanted, voters) {
            tracing::info!("writing snapshot {id}");
            self.effects
                .push_back(Effect::WriteSnapshot { id, batches });
        }
        if let Some(active) = &mut self.active {
            self.effects.extend(active.ask_to_resume(now));
        }
        let lingers = self.has_staged_writes();
        self.recorder.settled(now, &self.raft, lingers);
    }

    /// Makes the newest voters of a dynamic quorum those that the rules of the metadata know.
    fn follow_voters(&mut self) {
        let voters = self.raft.voters().ids();
        if !self.raft.has_static_voters()
            && !voters.eq(self.options.metadata.voter_ids.iter().copied())
        {
            self.options.metadata.voter_ids = self.raft.voters().ids().collect();
        }
        self.options.metadata.kraft_version = self.raft.kraft_version();
    }

    fn drain_raft(&mut self, now: Now) {
        while let Some(effect) = self.raft.next_effect() {
            self.on_raft_effect(now, effect);
        }
    }

    /// Applies an effect of raft to the replayed state, and passes on the effects that the caller must perform.
    fn on_raft_effect(&mut self, now: Now, effect: raft::Effect) {
        match effect {
            raft::Effect::HighWatermark(end) => {
                self.postponed.on_high_watermark(end);
                self.replay_committed(now);
            }
            raft::Effect::LeaderChanged { leader, epoch } => {
                self.on_leader_change(now, leader, epoch);
            }
            raft::Effect::Reply { token, response } => {
                let response = match self.forwardings.remove(&token) {
                    None => response,
                    Some(forwarding) => forwarding.wrap(&response).into(),
                };
                let reply = raft::Effect::Reply { token, response };
                self.effects.push_back(reply.into());
            }
            other => {
                // The batches that wait for replay must stay equal to the log.
                match &other {
                    raft::Effect::Disk(DiskJob::Append(batch)) => {
                        let is_leader = self.raft.is_leader();
                        self.recorder.appended(now, batch, is_leader);
                        self.replayed.append(batch.clone());
                        self.postponed.on_appended(now, batch);
                    }
                    raft::Effect::Disk(DiskJob::Truncate { end }) => {
                        self.recorder.truncated(*end);
                        self.replayed.truncate(*end);
                    }
                    _ => {}
                }
                self.effects.push_back(other.into());
            }
        }
    }

    fn replay_committed(&mut self, now: Now) {
        let (is_leader, unreplayed_bytes) =
            (self.raft.is_leader(), self.replayed.unreplayed_bytes());
        let Some(high_watermark) = self.postponed.take(now, is_leader, unreplayed_bytes) else {
            return;
        };
        let active = &mut self.active;
        let predicted = |end| {
            active
                .as_mut()
                .and_then(|active| active.accumulator.committed(end))
        };
        self.snapshots.look_ahead(&self.replayed);
        match self.replayed.commit(high_watermark, predicted) {
            Ok(bytes) => self.snapshots.committed(bytes),
            Err(reason) => self.fail(reason),
        }
        self.load_rules();
        self.release_deferred(now);
        let elections = self.replayed.elections();
        self.recorder.committed(now, high_watermark, elections);
    }

    /// Applies the committed ACLs, once the node has replayed all that its leader has committed. Before that, it could
    /// apply an ACL that was removed long ago. A new cluster has none before its first metadata.
    fn load_rules(&mut self) {
        let state = self.replayed.state().stable();
        let has_all = || self.raft.is_caught_up() && self.postponed.deadline().is_none();
        if state.metadata_version().is_some() && (self.has_caught_up() || has_all()) {
            self.rules.load(&state.acls);
        }
    }

    /// Returns whether the process is about to end with an error, for example because a
    /// committed record could not be replayed.
    fn is_fatal(&self) -> bool {
        let mut effects = self.effects.iter();
        effects.any(|effect| matches!(effect, Effect::Raft(raft::Effect::Fatal(_))))
    }

    fn fail(&mut self, reason: String) {
        self.effects.push_back(raft::Effect::Fatal(reason).into());
    }

    fn release_deferred(&mut self, now: Now) {
        if let Some(active) = &mut self.active {
            self.effects.extend(active.deferred.release(
                now,
                &self.raft,
                self.replayed.stable_end(),
            ));
        }
    }

    fn on_leader_change(&mut self, now: Now, leader: Option<NodeId>, epoch: Epoch) {
        let was_active = self.active.take();
        if let Some(active) = was_active {
            let message = wrong_controller(leader);
            self.effects
                .extend(active.deferred.fail(ErrorCode::NOT_CONTROLLER, &message));
            self.effects.extend(active.steps.fail(&message));
            self.effects.extend(active.held.fail(&message));
            self.effects.extend(active.leaving.fail(&message));
        }
        self.leader = leader;
        if leader.is_some() {
            self.recorder.new_active_controller();
        }
        let changed = raft::Effect::LeaderChanged { leader, epoch };
        self.effects.push_back(changed.into());
        self.registration.on_leader_change();
        let ours = leader == Some(self.options.metadata.node_id);
        if ours && self.raft.is_leader() && self.raft.epoch() == epoch {
            self.activate(now, epoch);
        }
    }
}

/// Returns Kafka's message for requests that only the active controller can handle
/// (`ControllerExceptions.newWrongControllerException`).
fn wrong_controller(leader: Option<NodeId>) -> String {
    match leader {
        Some(leader) => format!("The active controller appears to be node {leader}."),
        None => "No controller appears to be active.".to_owned(),
    }
}
