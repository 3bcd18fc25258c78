//! KRaft consensus as a pure state machine. Its inputs are method calls; its outputs are [`Effect`]s, which the
//! caller performs.
//!
//! Each epoch has at most one leader, and the other voters fetch from it (KIP-595). Votes, epochs and high
//! watermarks follow Raft. The messages and the order of every check follow Kafka's `KafkaRaftClient`, so that
//! a quorum can mix kraftd and Java voters.
//!
//! ```text
//!  from         to           when
//!  any          Unattached   it learns of a higher epoch, but not of its leader
//!               Follower     it learns of a higher epoch and its leader
//!  Unattached   Prospective  it finds no leader before its election timeout
//!               Follower     it learns of the leader
//!  Prospective  Candidate    a majority would vote for it (KIP-996), or might, if some voters do not support
//!                            pre-votes; it opens a new epoch
//!               Unattached   it cannot win, or times out, and has no leader to return to
//!               Follower     it cannot win, or times out, and returns to its leader; or it learns of a new leader
//!  Candidate    Leader       a majority votes for it
//!               Prospective  the election times out
//!               Follower     another voter is elected
//!  Follower     Prospective  the leader resigns, times out, or closes the connection
//!  Leader       Resigned     a majority or its own disk makes no progress, or it is asked to resign
//!  Resigned     Unattached   no other leader is elected in time; it opens a new epoch without a leader
//!               Prospective  it is the only voter
//! ```
//!
//! Reading order:
//! - [`role`]: the data of each role
//! - [`transition`]: the only code that changes the epoch, the vote or the role
//! - [`timers`]: deadlines, and what happens when they expire
//! - [`leader_loss`]: when a follower gives up its leader
//! - [`effect`]: the effects
//! - [`epochs`]: start, end and epochs of the log
//! - One file for each message: [`vote`], [`quorum_epoch`], [`fetch`] (leader), [`replicate`] (Fetch as a
//!   follower), [`fetch_snapshot`], [`describe`]
//! - [`empty_brokers`]: why some fetches wait for a new snapshot
//! - [`answers`]: checks that all responses have in common
//! - [`progress`]: the leader's view of its replicas, and the high watermark
//! - [`identity`]: whether a peer is the expected replica, and shares this node's history
//! - [`voters`]: the voters, and the requests that change them
//! - [`seek`]: how a node that is not a voter finds the leader
//! - [`requests`] (requests in flight), [`response_size`] (for slow links),
//!   [`amnesia`] (voters that have lost data),
//!   [`status`] (for `kraftd status`), [`invariants`]

#![warn(unreachable_pub)]

use std::{
    collections::{BTreeMap, VecDeque},
    iter,
};

use kraftd_base::time::{Now, Time};
use kraftd_protocol::{
    Epoch, METADATA_TOPIC, NodeId, Offset, OffsetAndEpoch, ReplicaKey, Uuid, api::Request,
    record_batch::RecordBatch,
};
use rand_chacha::ChaCha8Rng;

use crate::stored::{QuorumState, Recovered, Standing};

mod amnesia;
mod answers;
mod describe;
mod effect;
mod empty_brokers;
mod epochs;
mod fetch;
mod fetch_snapshot;
mod fingerprint;
mod identity;
mod inbound;
mod invariants;
mod leader_loss;
mod parked;
mod progress;
mod quorum_epoch;
mod replicate;
mod requests;
mod response_size;
mod role;
mod seek;
mod status;
pub mod stored;
mod timers;
mod transition;
mod vote;
mod voters;

use amnesia::PeerEpochs;
pub use amnesia::Recovery;
pub use effect::{DiskJob, Effect, SnapshotRead};
pub use epochs::{FetchPosition, LogStatus};
use identity::{Doubt, Message, Moved, Verdict, report::Reported};
pub use identity::{
    claim::Claim,
    report::{RefusedLog, RefusedLogs},
};
use inbound::Inbound;
use invariants::PreviousState;
use parked::Parked;
use requests::Requests;
pub use requests::{Peer, Purpose, RequestId};
pub use role::{Candidate, Follower, Leader, Prospective, Resigned, Role, Unattached};
pub use status::{
    ForeignNode, LeaderLossCause, MAX_FETCH_SILENCE_MS, ReplicaProgress, StandingStatus, Status,
    VoterAddress,
};
use timers::Failures;
use voters::History;
pub use voters::{Endpoint, KRAFT_VERSIONS, Voter, VoterSet, majority, needed_logs};

/// The only topic that raft replicates.
pub const TOPIC: &str = METADATA_TOPIC;
/// The id of [`TOPIC`].
pub const TOPIC_ID: Uuid = Uuid::ONE;

/// [`Options::high_watermark_delay_ms`] of a server: longer than a client needs for its next write.
pub const HIGH_WATERMARK_DELAY_MS: u64 = 2;

/// Settings of a voter. Times are in milliseconds, and names are those of `server.properties`.
#[derive(Clone, Debug)]
pub struct Options {
    pub node_id: NodeId,
    /// `directory.id` of the log directory.
    pub directory_id: Uuid,
    pub cluster_id: String,
    /// The endpoint that this node announces to others (`advertised.listeners`). It may differ from the one in
    /// [`VoterSet`]. Its listener is the first of `controller.listener.names`, on which controllers reach each other.
    pub advertised: Endpoint,
    /// The endpoints of the other controller listeners.
    pub further_endpoints: Vec<Endpoint>,
    /// `controller.quorum.election.timeout.ms`: an election times out after this time at the earliest, and
    /// after twice this time at the latest.
    pub election_timeout_ms: u64,
    /// `controller.quorum.fetch.timeout.ms`: a follower starts an election after this time without a valid
    /// response from its leader.
    pub fetch_timeout_ms: u64,
    /// `controller.quorum.election.backoff.max.ms`: how long a voter waits before it stands for election if the
    /// leader resigned and did not list it as a successor.
    pub election_backoff_max_ms: u64,
    /// `controller.quorum.retry.backoff.ms`: the pause after a first failed request. It doubles with each
    /// further failure.
    pub retry_backoff_ms: u64,
    /// `controller.quorum.fetch.max.bytes`
    pub fetch_max_bytes: usize,
    /// `controller.quorum.fetch.snapshot.max.bytes`
    pub fetch_snapshot_max_bytes: usize,
    /// `controller.quorum.request.timeout.ms`: how long a leader waits for a change of the voters before it allows
    /// another one.
    pub request_timeout_ms: u64,
    /// How long a leader may wait before it tells a voter a new high watermark. If records follow in this time, one
    /// response carries both, and the voter is not busy with the high watermark when they come.
    pub high_watermark_delay_ms: u64,
    /// `controller.quorum.bootstrap.servers`: nodes that may know the leader.
    pub bootstrap_servers: Vec<Endpoint>,
    /// `controller.quorum.auto.join.enable`: whether this node asks the leader to make it a voter.
    pub auto_join: bool,
}

/// Identifies a received request until it is answered. Chosen by the caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Token(pub u64);

/// Why a request got no response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SendError {
    /// There was no connection, or it broke.
    Disconnected,
    /// No response arrived in time.
    TimedOut,
    /// The peer supports no version of the API that can express the request.
    UnsupportedVersion,
    /// The port of the peer refused a new connection.
    Refused,
}

/// The consensus state of one voter.
#[derive(Clone, Debug)]
pub struct Raft {
    options: Options,
    history: History,
    rng: ChaCha8Rng,
    /// The quorum state as saved, or as a [`DiskJob`] that is not yet complete will save it.
    state: QuorumState,
    role: Role,
    peer_epochs: PeerEpochs,
    log: LogStatus,
    /// All records below this offset are on disk.
    durable_end: Offset,
    /// The size in bytes of each snapshot.
    snapshots: BTreeMap<OffsetAndEpoch, u64>,
    /// A snapshot whose installation has not been reported yet. Until then `log` is ahead of the disk, and the
    /// controller does not have the state that a leader needs.
    installing: Option<OffsetAndEpoch>,
    /// Whether the disk is still writing a chunk of a snapshot.
    writing_chunk: bool,
    /// The highest high watermark that this process has learned of.
    high_watermark: Option<Offset>,
    /// Everything before this offset was committed before this start, as far as the disk knows.
    committed_at_start: Offset,
    /// The timestamp of the last batch that this log has had at offset 0.
    began_ms: Option<i64>,
    /// The endpoints of a leader, as the leader itself or another node has told them.
    leader_address: Option<LeaderAddress>,
    /// The leader and epoch of the last [`Effect::LeaderChanged`].
    told_leader: (Option<NodeId>, Epoch),
    requests: Requests,
    parked: Parked,
    /// When this node has last heard from its leader, or has first learned of it.
    leader_heard_at: Time,
    /// The earliest start of the next election that does not wait for the fetch timeout. See
    /// [`Raft::on_leader_lost`].
    next_early_election: Time,
    /// The number of such elections since a leader last answered.
    early_elections: u32,
    /// Until then, this voter lets the others stand for election first, because it has stalled as a leader.
    goes_last_until: Time,
    failures: Failures,
    moved: Moved,
    /// False only if the caller has said that the metadata has none.
    may_have_topics: bool,
    shutting_down: bool,
    failed: bool,
    reported: Reported,
    effects: VecDeque<Effect>,
    checked: PreviousState,
}

/// Where the leader of an epoch can be reached.
#[derive(Clone, Debug, Hash)]
struct LeaderAddress {
    epoch: Epoch,
    leader: NodeId,
    /// At most one for each listener.
    endpoints: Vec<Endpoint>,
}

impl LeaderAddress {
    fn endpoint(&self, listener_name: &str) -> Option<&Endpoint> {
        let mut endpoints = self.endpoints.iter();
        endpoints.find(|endpoint| endpoint.listener_name == listener_name)
    }
}

impl Raft {
    /// Restores a node from what was on its disk. There may be effects to perform at once. `voters` are those of
    /// `controller.quorum.voters`. They count only if the log has no voters.
    pub fn new(
        mut options: Options,
        voters: VoterSet,
        recovered: Recovered,
        rng: ChaCha8Rng,
        now: Now,
    ) -> Raft {
        // A voter that has lost records may have taken a new directory id. It is another replica from then on.
        if let Some(directory_id) = recovered.directory_id {
            options.directory_id = directory_id;
        }
        let history = History::new(voters, &recovered.voters);
        let own = ReplicaKey {
            id: options.node_id,
            directory_id: options.directory_id,
        };
        let base = history.base();
        let is_founder = base.voters.has(own);
        let is_static = history.newest().kraft_version == 0 && base.voters.size() > 0;
        assert!(is_founder || !is_static, "a controller is a voter");

        let saved = recovered.quorum_state.clone();
        let mut state = recovered.quorum_state;
        let log = LogStatus {
            start: recovered.start,
            end: recovered.end,
            epochs: recovered.epochs,
        };
        let last_epoch = log.last_epoch();
        if last_epoch > state.epoch {
            // The quorum state is older than the log (`QuorumState.initialize`).
            state.epoch = last_epoch;
            (state.voted, state.leader) = (None, None);
        }

        // A voter must know whether it has lost records before it takes any role.
        state.standing = amnesia::restored_standing(&state, &log, is_founder);
        // A log that has lost records may have uncommitted ones in their place.
        let committed_at_start = match state.standing == Standing::Sound {
            true => recovered.committed_end.min(log.end),
            false => Offset(0),
        };

        let voters = &history.newest().voters;
        if let Some(leader) = state.leader.take_if(|leader| !voters.contains(*leader)) {
            // It was removed from the voters since, or the log does not name it yet. In its epoch, this node must not
            // vote for another candidate. Files of Kafka 3.9 do not have the vote.
            state.voted.get_or_insert(ReplicaKey {
                id: leader,
                directory_id: Uuid::ZERO,
            });
        }

        // This role is only a placeholder. `begin` chooses the real one, and restores the leader with it.
        let unattached = Role::Unattached(Unattached {
            election_at: now.time,
        });
        let max_backoff_ms = options.election_timeout_ms / 2;
        let sizes = recovered.snapshots.into_iter();
        let sizes = sizes.map(|(id, kept)| (id, kept.bytes));
        let mut raft = Raft {
            requests: Requests::new(options.retry_backoff_ms, max_backoff_ms),
            options,
            history,
            rng,
            state: QuorumState {
                leader: None,
                ..state.clone()
            },
            role: unattached,
            peer_epochs: PeerEpochs::new(now),
            durable_end: log.end,
            log,
            snapshots: sizes.collect(),
            installing: None,
            writing_chunk: false,
            high_watermark: None,
            committed_at_start,
            began_ms: recovered.began_ms,
            leader_address: None,
            told_leader: (None, state.epoch),
            parked: Parked::default(),
            leader_heard_at: now.time,
            next_early_election: now.time,
            early_elections: 0,
            goes_last_until: Time(0),
            failures: Failures::default(),
            moved: Moved::default(),
            may_have_topics: true,
            shutting_down: false,
            failed: false,
            reported: Reported::default(),
            effects: VecDeque::new(),
            checked: PreviousState::default(),
        };

        raft.begin(now, state, saved);
        raft.after_input(now);
        raft
    }

    /// Handles a request for one of raft's own APIs.
    pub fn on_request(
        &mut self,
        now: Now,
        token: Token,
        version: i16,
        listener_name: &str,
        request: Request,
    ) {
        // The sender is judged here, so that no handler adopts the epoch of a stranger.
        let listener = self
            .own_endpoints()
            .position(|own| own.listener_name == listener_name);
        let message = Message::of_request(&request, self.options.node_id);
        let inbound = Inbound {
            version,
            listener,
            has_claim: message.claim.is_some(),
            verdict: self.screen(now, &message),
        };

        match request {
            Request::Fetch(request) => self.on_fetch(now, token, inbound, request),
            Request::FetchSnapshot(request) => self.on_fetch_snapshot(now, token, inbound, request),
            Request::Vote(request) => self.on_vote(now, token, inbound, request),
            Request::BeginQuorumEpoch(request) => {
                self.on_begin_quorum_epoch(now, token, inbound, request);
            }
            Request::EndQuorumEpoch(request) => {
                self.on_end_quorum_epoch(now, token, inbound, request)
            }
            Request::AddRaftVoter(request) => self.on_add_voter(now, token, request),
            Request::RemoveRaftVoter(request) => self.on_remove_voter(now, token, &request),
            Request::UpdateRaftVoter(request) => {
                self.on_update_voter(now, token, inbound, &request)
            }
            Request::DescribeQuorum(request) => {
                self.on_describe_quorum(now, token, version, request)
            }
            other => panic!("{} is not raft's", other.api_key().name()),
        }
        self.after_input(now);
    }

    /// Takes note that all records below `end` are on disk.
    pub fn on_durable(&mut self, now: Now, end: Offset) {
        assert!(end <= self.log.end, "{end} was never appended");
        let served_end = self.served_end();
        self.durable_end = self.durable_end.max(end);
        self.on_response_stored(now);
        match &self.role {
            Role::Leader(_) => {
                self.note_disk_progress(now);
                self.raise_high_watermark(now);
                if self.served_end() > served_end {
                    self.wake_parked_fetches(now);
                }
            }
            Role::Follower(_) => self.on_follower_durable(),
            Role::Unattached(_) | Role::Prospective(_) | Role::Candidate(_) | Role::Resigned(_) => {
            }
        }
        self.after_input(now);
    }

    /// Acts on expired timers. Must be called when [`Raft::deadline`] has passed.
    pub fn on_timeout(&mut self, now: Now) {
        self.after_input(now);
    }

    /// Appends a batch of the current epoch. Only the leader may call this.
    pub fn append(&mut self, now: Now, batch: RecordBatch) {
        assert!(self.is_leader(), "only a leader appends");
        assert_eq!(batch.epoch(), self.state.epoch, "the batch is of our epoch");
        if self.durable_end == self.log.end {
            self.note_disk_progress(now);
        }
        let is_control = batch.is_control();
        self.push_append(batch);
        if is_control {
            self.count_newest_voters(now);
        }
        // Followers may fetch the batch before it is on this node's disk, so that all disks write in parallel.
        self.wake_parked_fetches(now);
        self.after_input(now);
    }

    /// Resigns if this node is the leader.
    pub fn resign(&mut self, now: Now) {
        self.become_resigned(now, "it was asked to resign");
        self.after_input(now);
    }

    /// Starts a graceful shutdown: the voter resigns if it is the leader, and does not stand for election any
    /// more.
    pub fn shutdown(&mut self, now: Now) {
        self.shutting_down = true;
        if let Role::Prospective(_) = self.role {
            self.give_up_pre_vote(now);
        }
        self.resign(now);
    }

    /// Returns whether the voter is shutting down and the other voters can do without it. A leader waits until
    /// another leader is elected, as in Java, since its vote may be needed
    /// (`KafkaRaftClient.maybeCompleteShutdown`).
    pub fn is_shut_down(&self) -> bool {
        self.shutting_down
            && match &self.role {
                Role::Leader(_) | Role::Resigned(_) => self.is_only_voter(),
                // A vote that it granted may still be in flight.
                Role::Unattached(_) => false,
                Role::Prospective(_) | Role::Candidate(_) | Role::Follower(_) => true,
            }
    }

    /// Returns the next effect to perform. Call it after every input until it returns `None`.
    pub fn next_effect(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    /// Returns the offset after the last record, which may not be on disk yet.
    pub fn end_offset(&self) -> Offset {
        self.log.end
    }

    /// Returns the offset below which all records are on this node's disk.
    pub fn durable_end(&self) -> Offset {
        self.durable_end
    }

    /// Returns the offset below which all records are committed, or `None` if this process has not learned it
    /// yet.
    pub fn high_watermark(&self) -> Option<Offset> {
        self.high_watermark
    }

    /// Returns the node id of this voter.
    pub fn id(&self) -> NodeId {
        self.options.node_id
    }

    pub fn epoch(&self) -> Epoch {
        self.state.epoch
    }

    /// Returns the current epoch and its leader, which may be this node. Returns `None` if the leader is
    /// unknown, or if it was this node and has resigned.
    pub fn leader(&self) -> Option<(NodeId, Epoch)> {
        let leader = match &self.role {
            Role::Resigned(_) => None,
            Role::Unattached(_)
            | Role::Prospective(_)
            | Role::Candidate(_)
            | Role::Leader(_)
            | Role::Follower(_) => self.state.leader,
        };
        leader.map(|leader| (leader, self.state.epoch))
    }

    /// Returns whether this node is the leader, and so may append. Its first record may not be committed yet.
    pub fn is_leader(&self) -> bool {
        self.role.as_leader().is_some()
    }

    pub fn role(&self) -> &Role {
        &self.role
    }

    pub fn quorum_state(&self) -> &QuorumState {
        &self.state
    }

    pub fn log(&self) -> &LogStatus {
        &self.log
    }

    fn after_input(&mut self, now: Now) {
        if !self.failed {
            self.drive(now);
        }
        self.check_invariants();
    }

    fn may_elect(&self) -> bool {
        self.may_vote() && !self.shutting_down && self.installing.is_none() && self.may_stand()
    }

    fn push_append(&mut self, batch: RecordBatch) {
        self.log
            .append(batch.epoch(), batch.base_offset(), batch.end_offset());
        if batch.base_offset() == Offset(0) {
            self.began_ms = Some(batch.timestamp_ms());
        }
        if batch.is_control() {
            let records = batch.control_records();
            let records = records.expect("control records are read before they are appended");
            let offsets = (0..).map(|at| batch.base_offset().plus(at));
            for (offset, record) in offsets.zip(records) {
                self.history.add(offset, &record);
            }
        }
        self.effects.push_back(Effect::Disk(DiskJob::Append(batch)));
    }

    /// Saves the quorum state. One sync is enough for all changes between which nothing leaves this node.
    fn save_state(&mut self) {
        let save = Effect::Disk(DiskJob::SaveQuorumState(self.state.clone()));
        let mut effects = self.effects.iter_mut();
        match effects.rfind(|effect| !matches!(effect, Effect::LeaderChanged { .. })) {
            Some(last @ Effect::Disk(DiskJob::SaveQuorumState(_))) => *last = save,
            Some(_) | None => self.effects.push_back(save),
        }
    }

    fn send(&mut self, to: impl Into<Peer>, purpose: Purpose, request: impl Into<Request>) {
        let (to, mut request) = (to.into(), request.into());
        let id = self.requests.sent(to, purpose);
        Claim::put(Some(&self.claim()), &mut request);
        self.effects.push_back(Effect::Send { to, id, request });
    }

    /// Raises the leader's high watermark to what a majority has on disk, and answers the fetches that wait for
    /// it.
    fn raise_high_watermark(&mut self, now: Now) {
        let Role::Leader(leader) = &mut self.role else {
            return;
        };
        let epoch_start = leader.epoch_start;
        if !leader
            .progress
            .raise_high_watermark(self.durable_end, epoch_start)
        {
            return;
        }
        let first = !std::mem::replace(&mut leader.announced, true);
        self.name_history_if_due();
        if let Some(high_watermark) = self.leader_high_watermark() {
            self.advance_high_watermark(high_watermark);
        }
        if first {
            self.tell_leader(Some(self.options.node_id));
        }
        tracing::trace!(at = now.time.0, "the high watermark advanced");
        self.wake_parked_fetches(now);
        self.complete_change();
    }

    fn advance_high_watermark(&mut self, to: Offset) {
        if self.high_watermark.is_none_or(|known| known < to) {
            self.high_watermark = Some(to);
            self.effects.push_back(Effect::HighWatermark(to));
        }
    }

    /// Returns the high watermark that this node has established as the leader of this epoch. It is `None`
    /// until a record of this epoch is committed, because an earlier leader may have announced a higher high
    /// watermark than this node knows of.
    fn leader_high_watermark(&self) -> Option<Offset> {
        self.role.as_leader()?.progress.high_watermark()
    }

    fn fail(&mut self, why: String) {
        self.failed = true;
        self.effects.push_back(Effect::Fatal(why));
    }

    fn own_key(&self) -> ReplicaKey {
        ReplicaKey {
            id: self.options.node_id,
            directory_id: self.options.directory_id,
        }
    }

    /// Returns whether the voters in the log name another replica of this node. Since then it has taken a new directory
    /// id, because it had lost records.
    fn is_replaced(&self) -> bool {
        let own = self.own_key();
        let in_log = self.history.newest().in_log();
        // Damage may have cut them off the log.
        let mut named = in_log.chain(self.state.voters.iter().copied());
        named.any(|voter| voter.id == own.id && !voter.matches(own))
    }

    /// Returns whether a request is addressed to this voter, or to no voter in particular
    /// (`KafkaRaftClient.isValidVoterKey`).
    fn is_own_key(&self, id: NodeId, directory_id: Uuid) -> bool {
        let own = self.own_key();
        let id = id.known().unwrap_or(own.id);
        ReplicaKey { id, directory_id }.matches(own)
    }

    /// Returns the endpoints that this node announces, one for each controller listener.
    fn own_endpoints(&self) -> impl Iterator<Item = &Endpoint> {
        let first = self.kept_endpoint().unwrap_or(&self.options.advertised);
        iter::once(first).chain(&self.options.further_endpoints)
    }

    /// Returns the leader and epoch for the response to a request in `epoch`. A Java voter would adopt them from any
    /// node. So it learns nothing from another replica than it has addressed, nor from a node that runs alone.
    fn leader_to_tell(&self, inbound: Inbound, epoch: Epoch) -> (NodeId, Epoch) {
        let is_unrelated = match inbound.verdict {
            Verdict::DoNotCount(Doubt::OtherReplica) => true,
            Verdict::DoNotCount(Doubt::UnknownVoter) => self.has_run_alone() && !inbound.has_claim,
            Verdict::Accept | Verdict::DoNotCount(_) | Verdict::Refuse(_) | Verdict::Stop(_) => {
                false
            }
        };
        match is_unrelated {
            true => (NodeId::NONE, epoch),
            false => (self.state.leader.unwrap_or(NodeId::NONE), self.state.epoch),
        }
    }

    /// Returns the `NodeEndpoints` of a response: the leader, if it is known and the version has this field.
    fn node_endpoints<T>(
        &self,
        inbound: Inbound,
        since_version: i16,
        entry: fn(NodeId, &Endpoint) -> T,
    ) -> Vec<T> {
        let leader = self.leader_endpoint(inbound);
        let leader = leader.filter(|_| inbound.version >= since_version);
        let entries = leader.map(|(id, endpoint)| entry(id, endpoint));
        entries.into_iter().collect()
    }

    /// Returns the leader of the current epoch and its endpoint for the listener on which a request arrived: the one
    /// that the leader announced, or else the one that the voters have. Another endpoint would be of no use, because
    /// the sender connects to it with the security protocol of this listener.
    fn leader_endpoint(&self, inbound: Inbound) -> Option<(NodeId, &Endpoint)> {
        let leader = self.state.leader?;
        let own = self.own_endpoints().nth(inbound.listener?)?;
        if leader == self.options.node_id {
            return Some((leader, own));
        }
        let known = self.address_of_leader(leader, self.state.epoch, &own.listener_name)?;
        (known.listener_name == own.listener_name).then_some((leader, known))
    }

    /// Returns where the leader of an epoch can be reached, if that is known.
    fn address_of_leader(
        &self,
        leader: NodeId,
        epoch: Epoch,
        listener_name: &str,
    ) -> Option<&Endpoint> {
        let told = self.leader_address.as_ref();
        let told = told.filter(|told| (told.epoch, told.leader) == (epoch, leader));
        let told = told.and_then(|told| told.endpoint(listener_name));
        told.or_else(|| self.voters().endpoint(leader, listener_name))
    }
}
