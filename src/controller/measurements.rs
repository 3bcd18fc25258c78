//! What a controller counts and measures, for metrics and health checks. The [`Recorder`] is told what happens, and
//! when. [`Measurements`] are its values at one moment, together with numbers that the metadata keeps itself.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use kraftd_base::{
    meters::{Histogram, Point, Recent, Totals},
    time::{Now, Time},
};
use kraftd_metadata::{
    brokers::{Broker, detection::Detections, fencing::FencingCause},
    moves::{operator_requests::Mode, progress::Progress},
    overview,
    topics::counts::Elections,
};
use kraftd_protocol::{Epoch, NodeId, Offset, api::Request, record_batch::RecordBatch};
use kraftd_raft::{self as raft, LeaderLossCause, Raft, Role};
use serde::{Deserialize, Serialize};

use super::{Controller, replayed::Replayed};

/// The number of past elections that are kept.
const MAX_ELECTIONS: usize = 10;
/// The number of past fencings that are kept.
const MAX_FENCINGS: usize = 20;

/// The state of a controller at one moment, in numbers.
#[derive(Clone, Debug)]
pub struct Measurements {
    pub now: Now,
    pub quorum: raft::Status,
    /// The number of voters.
    pub voters: usize,
    pub is_active: bool,
    /// How long ago this voter last had everything that was committed. `None` if it never had under this leader.
    pub caught_up_ms_ago: Option<u64>,
    /// How long ago a majority last fetched from this leader. `None` for other roles, and for the only voter.
    pub majority_ms_ago: Option<u64>,
    /// For how long this node has seen no commit, although records wait for one.
    pub commit_wait_ms: u64,
    /// How long the disk has had records to write without finishing them. `None` if it has none.
    pub disk_busy_ms: Option<u64>,
    pub metadata: MetadataNumbers,
    /// The last record of the committed state.
    pub last_applied: Offset,
    pub last_committed: Offset,
    /// When the last committed batch was written, in milliseconds since 1970.
    pub last_applied_ms: i64,
    pub snapshot_bytes: u64,
    pub snapshot_age_ms: u64,
    pub loaded_snapshots: u64,
    /// Elections of partition leaders from outside the ISR since the process started.
    pub partition_elections: Elections,
    pub expired_requests: u64,
    pub expired_heartbeats: u64,
    /// How often this node has seen a new active controller.
    pub new_active_controllers: u64,
    /// Records that this node appended as the leader in the last minute.
    pub appended: Totals,
    /// Records that it fetched from a leader in the last minute.
    pub fetched: Totals,
    pub commits: CommitTimes,
    /// Microseconds from the append of a batch to its commit, divided by its number of records, in the last minute
    /// (`KafkaRaftMetrics.updateCommitLatency`).
    pub commit_us_per_record: Totals,
    /// The commits of the last five minutes. Times are in microseconds.
    pub recent_commits: Vec<Point>,
    /// Microseconds that the elections of the last minute took.
    pub election_us: Totals,
    /// The elections that this voter held since its start, by cause.
    pub elections_held: Vec<(LeaderLossCause, u64)>,
    pub last_leaders: Vec<LeaderChange>,
    /// The brokers that this node has fenced since its start, by cause.
    pub fencings: Vec<(FencingCause, u64)>,
    /// How often it has taken a live broker for dead, and removed it from its ISRs.
    pub mistaken_fencings: u64,
    pub last_fencings: Vec<Fencing>,
    /// Empty on a standby.
    pub crash_detections: Detections,
}

/// A broker that this node has fenced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Fencing {
    /// Milliseconds since 1970.
    pub at_ms: i64,
    pub broker: NodeId,
    pub cause: FencingCause,
}

/// What the metadata consists of, in numbers.
#[derive(Clone, Debug, Default)]
pub struct MetadataNumbers {
    pub totals: overview::Totals,
    pub imbalanced_partitions: u64,
    pub brokers: Vec<BrokerNumbers>,
    pub moves: Option<Progress>,
    /// The finalized features and their levels.
    pub features: Vec<(String, i16)>,
}

#[derive(Clone, Debug)]
pub struct BrokerNumbers {
    pub id: NodeId,
    pub is_fenced: bool,
    pub in_controlled_shutdown: bool,
    pub mode: Option<Mode>,
    /// How long ago its last heartbeat arrived. Only the active controller knows that.
    pub heartbeat_ms_ago: Option<u64>,
}

/// The time from the arrival of a request to the commit of its records, and its parts, which add up to it.
#[derive(Clone, Debug, Default)]
pub struct CommitTimes {
    pub total: Histogram,
    /// Until the records are appended.
    pub queue: Histogram,
    /// From then on, until this node has them on disk.
    pub disk: Histogram,
    /// From then on, until a majority has them on disk. Zero if the others were faster.
    pub replication: Histogram,
}

/// A leader that this node has learned of.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LeaderChange {
    /// Milliseconds since 1970.
    pub at_ms: i64,
    pub leader: NodeId,
    pub epoch: Epoch,
    /// Why the previous leader was lost, as far as this node knows.
    pub cause: Option<LeaderLossCause>,
    /// How long this node was without a leader.
    pub took_us: u64,
}

/// Batches that the leader has appended, but not committed.
#[derive(Clone, Copy, Debug)]
struct Appended {
    end: Offset,
    records: u64,
    /// When the request arrived that led to this batch.
    arrived: Time,
    at: Time,
    /// When this node had it on disk.
    written: Option<Time>,
}

/// The time without a leader.
#[derive(Clone, Copy, Debug)]
struct Search {
    since: Time,
    cause: LeaderLossCause,
    /// Whether this voter stood for election.
    stood: bool,
}

/// Collects what [`Measurements`] shows.
pub(super) struct Recorder {
    /// When the request arrived that is being handled.
    arrived: Option<Time>,
    uncommitted: VecDeque<Appended>,
    /// While records wait for a commit: the high watermark, and since when they have waited at it.
    commit_wait: Option<(Option<Offset>, Time)>,
    /// The ends of batches that are not on disk yet, and when they were appended.
    unwritten: VecDeque<(Offset, Time)>,
    commits: CommitTimes,
    recent_commits: Recent,
    commit_us_per_record: Recent,
    appended: Recent,
    fetched: Recent,
    search: Option<Search>,
    leader: Option<(NodeId, Epoch)>,
    last_leaders: VecDeque<LeaderChange>,
    election_us: Recent,
    /// The last epoch for which this voter stood for election.
    last_stood: Epoch,
    held: [(LeaderLossCause, u64); 4],
    caught_up: Option<Time>,
    partition_elections: Elections,
    /// What the state had counted at the last commit. `None` before the first one: it replays the log, whose elections
    /// happened before this process started.
    counted: Option<Elections>,
    expired_requests: u64,
    expired_heartbeats: u64,
    new_active_controllers: u64,
    loaded_snapshots: u64,
    fencings: [(FencingCause, u64); FencingCause::ALL.len()],
    pub mistaken_fencings: u64,
    last_fencings: VecDeque<Fencing>,
}

impl Recorder {
    pub(crate) fn new(now: Now, has_snapshot: bool) -> Recorder {
        let recent = Recent::new(now.time);
        Recorder {
            arrived: None,
            uncommitted: VecDeque::new(),
            commit_wait: None,
            unwritten: VecDeque::new(),
            commits: CommitTimes::default(),
            recent_commits: recent.clone(),
            commit_us_per_record: recent.clone(),
            appended: recent.clone(),
            fetched: recent.clone(),
            search: None,
            leader: None,
            last_leaders: VecDeque::new(),
            election_us: recent,
            last_stood: Epoch(0),
            held: [
                LeaderLossCause::Disconnected,
                LeaderLossCause::Resigned,
                LeaderLossCause::Silent,
                LeaderLossCause::Unknown,
            ]
            .map(|cause| (cause, 0)),
            caught_up: None,
            partition_elections: Elections::default(),
            counted: None,
            expired_requests: 0,
            expired_heartbeats: 0,
            new_active_controllers: 0,
            loaded_snapshots: u64::from(has_snapshot),
            fencings: FencingCause::ALL.map(|cause| (cause, 0)),
            mistaken_fencings: 0,
            last_fencings: VecDeque::new(),
        }
    }

    /// Records when a request arrived. The batch that it leads to is measured from there.
    pub(crate) fn begin(&mut self, arrived: Time) {
        self.arrived.get_or_insert(arrived);
    }

    pub(crate) fn expired(&mut self, request: &Request) {
        self.expired_requests += 1;
        self.expired_heartbeats += u64::from(matches!(request, Request::BrokerHeartbeat(_)));
    }

    pub(crate) fn fenced(&mut self, now: Now, broker: NodeId, cause: FencingCause) {
        let counted = self
            .fencings
            .iter_mut()
            .filter(|(other, _)| *other == cause);
        counted.for_each(|(_, count)| *count += 1);
        let at_ms = now.wall_clock_ms;
        self.last_fencings.push_front(Fencing {
            at_ms,
            broker,
            cause,
        });
        self.last_fencings.truncate(MAX_FENCINGS);
    }

    pub(crate) fn appended(&mut self, now: Now, batch: &RecordBatch, is_leader: bool) {
        let (end, records) = (batch.end_offset(), batch.count() as u64);
        self.unwritten.push_back((end, now.time));
        if !is_leader {
            return self.fetched.record(now.time, records);
        }
        self.appended.record(now.time, records);
        self.uncommitted.push_back(Appended {
            end,
            records,
            arrived: self.arrived.take().unwrap_or(now.time).min(now.time),
            at: now.time,
            written: None,
        });
    }

    pub(crate) fn written(&mut self, now: Now, end: Offset) {
        while self
            .unwritten
            .pop_front_if(|(next, _)| *next <= end)
            .is_some()
        {}
        let written = self.uncommitted.iter_mut();
        let written = written.skip_while(|batch| batch.written.is_some());
        for batch in written.take_while(|batch| batch.end <= end) {
            batch.written = Some(now.time);
        }
    }

    pub(crate) fn truncated(&mut self, end: Offset) {
        self.unwritten.retain(|(next, _)| *next <= end);
        self.uncommitted.retain(|batch| batch.end <= end);
    }

    pub(crate) fn installed(&mut self) {
        self.truncated(Offset(0));
        self.loaded_snapshots += 1;
        // The new state counts from zero.
        self.counted = self.counted.map(|_| Elections::default());
    }

    /// `elections` is what the committed state has counted.
    pub(crate) fn committed(&mut self, now: Now, end: Offset, elections: Elections) {
        if let Some(counted) = self.counted {
            let since = |now: u64, then: u64| now.saturating_sub(then);
            self.partition_elections.unclean += since(elections.unclean, counted.unclean);
            self.partition_elections.eligible += since(elections.eligible, counted.eligible);
        }
        self.counted = Some(elections);
        while let Some(batch) = self.uncommitted.pop_front_if(|batch| batch.end <= end) {
            let written = batch.written.unwrap_or(now.time);
            let (total, since_append) = (now.time - batch.arrived, now.time - batch.at);
            self.commits.total.record(total);
            self.commits.queue.record(batch.at - batch.arrived);
            self.commits.disk.record(written - batch.at);
            self.commits.replication.record(now.time - written);
            self.recent_commits.record(now.time, micros(total));
            let per_record = micros(since_append) / batch.records.max(1);
            self.commit_us_per_record.record(now.time, per_record);
        }
    }

    pub(crate) fn new_active_controller(&mut self) {
        self.new_active_controllers += 1;
    }

    /// Looks at the outcome of an input. `lingers` says whether records wait to be appended together with later ones.
    pub(crate) fn settled(&mut self, now: Now, raft: &Raft, lingers: bool) {
        if !lingers {
            self.arrived = None;
        }
        if !raft.is_leader() {
            self.uncommitted.clear();
        }

        // The wait begins anew whenever the high watermark rises, so a busy quorum does not look stalled.
        let unchanged = self
            .commit_wait
            .filter(|(end, _)| *end == raft.high_watermark());
        let wait = unchanged.unwrap_or((raft.high_watermark(), now.time));
        self.commit_wait = raft.awaits_commit().then_some(wait);

        if raft.is_caught_up() {
            self.caught_up = Some(now.time);
        } else if !raft.hears_leader() {
            // Without a leader, it cannot know how much it misses.
            self.caught_up = None;
        }

        // A search for a leader can take several rounds. It keeps the first cause that is known.
        let stands = matches!(raft.role(), Role::Candidate(_) | Role::Leader(_));
        let is_new = stands && raft.epoch() > self.last_stood;
        if let Some(cause) = raft.leader_loss() {
            let search = self.search.get_or_insert(Search {
                since: now.time,
                cause,
                stood: false,
            });
            if search.cause == LeaderLossCause::Unknown {
                search.cause = cause;
            }
            search.stood |= stands;
        }

        // A node stands at most once in an epoch, so each election is counted once.
        if is_new {
            self.last_stood = raft.epoch();
            let cause = self.search.map(|search| search.cause);
            let cause = cause.unwrap_or(LeaderLossCause::Unknown);
            let held = self.held.iter_mut().find(|(other, _)| *other == cause);
            held.into_iter().for_each(|(_, count)| *count += 1);
        }

        if raft.hears_leader() {
            self.found_leader(now, raft);
        }
    }

    fn found_leader(&mut self, now: Now, raft: &Raft) {
        let search = self.search.take();
        let (Some((leader, epoch)), true) = (raft.leader(), raft.leader() != self.leader) else {
            return;
        };
        self.leader = Some((leader, epoch));
        let took = search.map_or(Duration::ZERO, |search| now.time - search.since);
        if search.is_some_and(|search| search.stood) || raft.is_leader() {
            self.election_us.record(now.time, micros(took));
        }
        self.last_leaders.push_front(LeaderChange {
            at_ms: now.wall_clock_ms,
            leader,
            epoch,
            cause: search.map(|search| search.cause),
            took_us: micros(took),
        });
        self.last_leaders.truncate(MAX_ELECTIONS);
    }
}

fn micros(duration: Duration) -> u64 {
    duration.as_micros() as u64
}

impl Controller {
    /// Returns how long the disk has had records to write without finishing them, or `None` if it has none.
    pub fn disk_busy_ms(&self, now: Now) -> Option<u64> {
        let oldest = self.recorder.unwritten.front();
        oldest.map(|(_, at)| now.time.ms_since(*at))
    }

    /// Returns for how long this node has seen no commit, although records wait for one.
    pub fn commit_wait_ms(&self, now: Now) -> u64 {
        self.recorder
            .commit_wait
            .map_or(0, |(_, since)| now.time.ms_since(since))
    }

    /// Returns everything that is measured. Takes microseconds, however many partitions there are.
    pub fn measurements(&self, now: Now) -> Measurements {
        let recorder = &self.recorder;
        let (snapshot_bytes, snapshot_age_ms) = self.snapshots.newest(now);
        let ms_since = |then: Time| now.time.ms_since(then);
        Measurements {
            now,
            quorum: self.raft.status(),
            voters: self.raft.voters().size(),
            is_active: self.is_active(),
            caught_up_ms_ago: match self.raft.is_caught_up() {
                true => Some(0),
                false => recorder.caught_up.map(ms_since),
            },
            majority_ms_ago: self.raft.last_majority_contact().map(ms_since),
            commit_wait_ms: self.commit_wait_ms(now),
            disk_busy_ms: self.disk_busy_ms(now),
            metadata: self.metadata_numbers(now),
            last_applied: self.replayed.stable_end().plus(-1),
            last_committed: self.replayed.end().offset.plus(-1),
            last_applied_ms: self.replayed.last_timestamp_ms(),
            snapshot_bytes,
            snapshot_age_ms,
            loaded_snapshots: recorder.loaded_snapshots,
            partition_elections: recorder.partition_elections,
            expired_requests: recorder.expired_requests,
            expired_heartbeats: recorder.expired_heartbeats,
            new_active_controllers: recorder.new_active_controllers,
            appended: recorder.appended.last_minute(now.time),
            fetched: recorder.fetched.last_minute(now.time),
            commits: recorder.commits.clone(),
            commit_us_per_record: recorder.commit_us_per_record.last_minute(now.time),
            recent_commits: recorder.recent_commits.points(now.time),
            election_us: recorder.election_us.last_minute(now.time),
            elections_held: recorder.held.to_vec(),
            last_leaders: recorder.last_leaders.iter().copied().collect(),
            fencings: recorder.fencings.to_vec(),
            mistaken_fencings: recorder.mistaken_fencings,
            last_fencings: recorder.last_fencings.iter().copied().collect(),
            crash_detections: self.crash_detections(now),
        }
    }

    fn metadata_numbers(&self, now: Now) -> MetadataNumbers {
        let state = self.stable_state();
        let counts = state.topics.counts();
        let active = self.active.as_ref();
        let broker = |(id, broker): (NodeId, &Arc<Broker>)| BrokerNumbers {
            id,
            is_fenced: broker.fenced,
            in_controlled_shutdown: broker.in_controlled_shutdown,
            mode: state.mode(id),
            heartbeat_ms_ago: active
                .and_then(|active| active.leader.sessions.last_contact((id, broker.epoch)))
                .map(|at| now.time.ms_since(at)),
        };
        let features = state.features.finalized().into_iter();
        MetadataNumbers {
            totals: state.totals(&self.options.metadata),
            imbalanced_partitions: counts.imbalanced,
            brokers: state.brokers.iter().map(broker).collect(),
            moves: state.progress(),
            features: features
                .map(|feature| (feature.name, feature.max_version_level))
                .collect(),
        }
    }
}

impl Replayed {
    /// Returns the elections of partition leaders that the committed state has counted.
    pub(super) fn elections(&self) -> Elections {
        self.state().topics.counts().elections
    }
}
