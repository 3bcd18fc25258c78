//! One simulated voter: its process, its clocks, and its disk, which does one job after the other.

use std::{collections::BTreeMap, mem, sync::Arc};

use bytes::{Bytes, BytesMut};
use kraftd::{
    controller::{Lanes, RequestId, Restored},
    driver::{self, Disk, Load, Tail, Task, shared::SharedState},
    log::Recovered,
    metadata::brokers::Session,
    protocol::{NodeId, Offset, OffsetAndEpoch, Uuid, api::Request, record_batch::RecordBatch},
    raft::{DiskJob, Raft, Token},
    stored::{QuorumState, Standing},
    time::{Now, Time},
};
use testing::memory_log::MemoryLog;

use crate::simulation::{
    core::{Core, load},
    watch::Watch,
    world::Event,
};

/// The sender of a request, to which the response goes.
#[derive(Clone, Copy, Debug)]
pub struct Asker {
    pub node: NodeId,
    pub life: u64,
    pub id: RequestId,
    pub version: i16,
    pub wants_pre_vote: bool,
}

pub struct Node {
    pub id: NodeId,
    /// The directory id that the disk was formatted with, and the one with which the node has last started. They matter
    /// only if the voters are in the log.
    pub directory_id: Uuid,
    pub started_as: Option<Uuid>,
    /// The disk, with the jobs that wait for it, and how it loads a fetched snapshot.
    pub disk: Disk<MemoryLog>,
    load: Load<MemoryLog>,
    /// The task that the disk is busy with.
    pub task: Option<Task>,
    pub task_ends_at: Time,
    /// When the disk, which has nothing to do, looks for a task again.
    pub disk_rests_until: Option<Time>,
    /// Whether the process stands still until the disk has saved something, or the disk has saved it already.
    pub waits_for_disk: bool,
    pub has_saved: bool,
    pub tail: Tail,
    /// `None` while the process is down.
    pub core: Option<Core>,
    /// Number of times that the process has stopped. Events for an earlier process are dropped.
    pub life: u64,
    /// Whether the host is without power. Then connection attempts are not even refused.
    pub dark: bool,
    pub paused_until: Option<Time>,
    /// Syncs are slow until then. Until `hung_until`, the disk does nothing at all.
    pub slow_until: Option<Time>,
    pub hung_until: Option<Time>,
    /// Every sync takes this long, for ever.
    pub sync_us: Option<u64>,
    /// Until that time, every input takes this many microseconds.
    pub slow_cpu: Option<(u64, Time)>,
    pub busy_until: Time,
    /// Events that arrived while the process was busy.
    pub inbox: Lanes<Event>,
    /// When the process next looks into its inbox.
    pub looks_at: Option<Time>,
    /// Heartbeats that have arrived, but have not been reported to the controller yet.
    pub shared: Arc<SharedState>,
    /// When each broker was last heard from during this run of the process.
    pub heard: BTreeMap<Session, Time>,
    /// Requests of this node that have no response yet.
    pub pending: BTreeMap<RequestId, NodeId>,
    /// Requests that this node has not answered yet: their senders, and when they arrived.
    pub askers: BTreeMap<Token, (Asker, Time)>,
    /// The heartbeats among them. A broker counts as heard until its heartbeat is answered.
    pub heartbeats: BTreeMap<Token, Session>,
    pub next_token: u64,
    pub wake_at: Option<Time>,
    /// For the planted bug that saves the quorum state late.
    pub unsaved: Option<QuorumState>,
    pub was_leader: bool,
    pub was_role: &'static str,
    pub was_stable: Option<Offset>,
    /// Offset at which the node's state was last found equal to the one that the log produces.
    pub agreed_at: Option<Offset>,
    /// For the planted bug that trusts unsynced data: the synced end of the disk at the start.
    pub phantom_from: Option<Offset>,
    /// The last high watermark that was seen, and the end of the part of the log that was compared with the committed
    /// records.
    pub committed: Offset,
    pub compared: Offset,
    pub was_amnesiac: bool,
    /// Synced end of the disk when it was last damaged or replaced. Leaders may have counted the records below it.
    pub lost_below: Offset,
    pub watch: Watch,
    /// For planted bugs: the last Fetch of every other node, the first deadline, and whether the node has resigned.
    pub old_fetches: BTreeMap<NodeId, (i16, Request)>,
    pub stale_deadline: Option<Time>,
    pub has_resigned: bool,
    /// Whether the process was asked to stop.
    pub stops: bool,
    /// Whether the process is a static voter whose file does not list the voters.
    pub lacks_voters: bool,
    /// Whether the process was restarted when all faults ended.
    pub begun_at_heal: bool,
    /// The snapshot that the node is fetching.
    pub download: Option<OffsetAndEpoch>,
    /// The speed of the monotonic clock in percent of true time. `clock_offset_us` is its initial value.
    pub clock_percent: u64,
    pub clock_offset_us: u64,
    pub wall_jump_ms: i64,
}

impl Node {
    pub fn new(
        id: NodeId,
        load: Load<MemoryLog>,
        clock_percent: u64,
        clock_offset_us: u64,
    ) -> Node {
        Node {
            id,
            directory_id: Uuid([id.0 as u8 + 1; 16]),
            started_as: None,
            disk: Disk::new(MemoryLog::default(), load, Time(0)),
            load,
            task: None,
            task_ends_at: Time(0),
            disk_rests_until: None,
            waits_for_disk: false,
            has_saved: false,
            tail: Tail::default(),
            core: None,
            life: 0,
            dark: false,
            paused_until: None,
            slow_until: None,
            hung_until: None,
            sync_us: None,
            slow_cpu: None,
            busy_until: Time(0),
            inbox: Lanes::default(),
            looks_at: None,
            shared: Arc::default(),
            heard: BTreeMap::new(),
            pending: BTreeMap::new(),
            askers: BTreeMap::new(),
            heartbeats: BTreeMap::new(),
            next_token: 0,
            wake_at: None,
            unsaved: None,
            was_leader: false,
            was_role: "",
            was_stable: None,
            agreed_at: None,
            phantom_from: None,
            committed: Offset(0),
            compared: Offset(0),
            was_amnesiac: false,
            lost_below: Offset(0),
            watch: Watch::default(),
            old_fetches: BTreeMap::new(),
            stale_deadline: None,
            has_resigned: false,
            stops: false,
            lacks_voters: false,
            begun_at_heal: false,
            download: None,
            clock_percent,
            clock_offset_us,
            wall_jump_ms: 0,
        }
    }

    /// Pauses the process until then, if it is running.
    pub fn pause(&mut self, until: Time) {
        if self.core.is_some() {
            self.paused_until = self.paused_until.max(Some(until));
        }
    }

    /// Makes the process busy for this long, after everything it has already begun.
    pub fn be_busy(&mut self, now: Time, us: u64) {
        self.busy_until = Time(self.busy_until.max(now).0 + us);
    }

    pub fn raft(&self) -> Option<&Raft> {
        self.core.as_ref().map(Core::raft)
    }

    /// Records a heartbeat that arrived or was handled at `at`.
    pub fn record_heartbeat(&mut self, session: Session, at: Time) {
        let heard = self.heard.entry(session).or_insert(at);
        *heard = at.max(*heard);
    }

    /// Returns for how long a broker has been silent. The controller knows nothing of the time before it was active.
    pub fn silent_ms(&self, session: Session, now: Time) -> u64 {
        let heard = self.heard.get(&session).copied();
        heard
            .max(self.watch.active_since)
            .map_or(0, |since| now.ms_since(since))
    }

    /// Whether a heartbeat of this broker waits for its answer.
    pub fn has_unanswered_heartbeat(&self, session: Session) -> bool {
        self.heartbeats.values().any(|other| *other == session)
    }

    /// Returns what this node's clocks show at a true time.
    pub fn now(&self, time: Time) -> Now {
        let elapsed = time.0 * self.clock_percent / 100;
        Now {
            time: Time(self.clock_offset_us + elapsed),
            wall_clock_ms: 1_780_000_000_000 + (elapsed / 1000) as i64 + self.wall_jump_ms,
        }
    }

    /// Returns the true time at which this node's clock shows `local`.
    pub fn true_time(&self, local: Time) -> Time {
        let elapsed = local.0.saturating_sub(self.clock_offset_us);
        Time((elapsed * 100).div_ceil(self.clock_percent))
    }

    /// Restores the node's state from its disk, as a starting controller does.
    pub fn restore(&mut self, found: Recovered) -> Restored {
        let restored = driver::restore(&mut self.disk.log, found, |log, id| {
            let content = log.snapshot(id).expect("a snapshot that is listed");
            Ok(load(id, content.clone()))
        });
        let restored = restored.expect("a simulated disk");
        self.tail = Tail::of(&restored.batches);
        restored
    }

    /// Whether the process handles no input at present, because it is suspended or waits for its disk.
    pub fn is_stalled(&self, now: Time) -> bool {
        self.waits_for_disk || self.paused_until.is_some_and(|until| until > now)
    }

    /// Stops the process. Data that it handed to the disk survives, unless the power fails too.
    pub fn stop(&mut self) {
        self.core = None;
        self.life += 1;
        self.busy_until = Time(0);
        (self.stops, self.lacks_voters) = (false, false);
        let log = mem::take(&mut self.disk.log);
        self.disk = Disk::new(log, self.load, Time(0));
        (self.task, self.disk_rests_until) = (None, None);
        (self.waits_for_disk, self.has_saved) = (false, false);
        self.tail = Tail::default();
        self.pending.clear();
        self.askers.clear();
        self.heartbeats.clear();
        self.wake_at = None;
        self.unsaved = None;
        self.paused_until = None;
        self.looks_at = None;
        self.shared = Arc::default();
        self.heard.clear();
        self.watch = Watch::default();
        self.old_fetches.clear();
        (self.stale_deadline, self.has_resigned) = (None, false);
        self.download = None;
        self.was_leader = false;
        self.was_role = "";
        (self.was_stable, self.agreed_at) = (None, None);
        (self.committed, self.compared) = (Offset(0), Offset(0));
    }

    /// Returns all batches, including those that wait for the disk.
    pub fn batches(&self) -> impl DoubleEndedIterator<Item = &RecordBatch> {
        self.disk.log.batches().iter().chain(self.queued())
    }

    fn queued(&self) -> impl DoubleEndedIterator<Item = &RecordBatch> {
        self.disk.waiting_writes().filter_map(|job| match job {
            DiskJob::Append(batch) => Some(batch),
            _ => None,
        })
    }

    /// Whether a batch is not durable yet.
    pub fn is_appending(&self) -> bool {
        matches!(self.task, Some(Task::Sync)) || self.queued().next().is_some()
    }

    /// Returns the batches that end after `offset`.
    pub fn batches_from(&self, offset: Offset) -> impl Iterator<Item = &RecordBatch> {
        let written = self.disk.log.batches();
        let first = written.partition_point(|batch| batch.end_offset() <= offset);
        written[first..].iter().chain(
            self.queued()
                .filter(move |batch| batch.end_offset() > offset),
        )
    }

    /// Whether this batch would survive a power failure here, either in the log or in a snapshot.
    pub fn holds(&self, batch: &RecordBatch) -> bool {
        if batch.end_offset() > self.disk.log.synced_end() {
            return false;
        }
        let mut held = self.batches_from(batch.base_offset());
        self.disk.log.start().offset >= batch.end_offset()
            || held
                .next()
                .is_some_and(|held| held.bytes() == batch.bytes())
    }

    /// Whether a leader may have counted this batch as stored here although it was lost since.
    pub fn may_have_lost(&self, batch: &RecordBatch) -> bool {
        let is_sound = self.disk.log.saved_quorum_state().standing == Standing::Sound;
        !is_sound && batch.end_offset() <= self.lost_below
    }

    /// Notes that data on the disk is lost, or may be.
    pub fn lose(&mut self) {
        self.lost_below = self.lost_below.max(self.disk.log.synced_end());
    }

    /// Returns the offset after the last batch, or after the snapshot that replaces the log.
    pub fn end(&self) -> Offset {
        let busy_with = self.task.iter().filter_map(|task| match task {
            Task::Job(job) => Some(job),
            Task::Sync | Task::SaveAcknowledged => None,
        });
        let mut jobs = busy_with.chain(self.disk.waiting_writes()).rev();
        let end = jobs.find_map(|job| match job {
            DiskJob::Append(batch) => Some(batch.end_offset()),
            DiskJob::InstallSnapshot { id } => Some(id.offset),
            _ => None,
        });
        end.unwrap_or(self.disk.log.end())
    }

    /// Returns whole batches from `from` on, at least one, as a Fetch response contains them.
    pub fn read(&self, from: Offset, max_bytes: usize) -> Bytes {
        let mut bytes = BytesMut::new();
        if from < self.disk.log.start().offset {
            // These records were dropped, but the process does not know it yet.
            return bytes.freeze();
        }
        for batch in self.batches_from(from) {
            let fits = bytes.len() + batch.bytes().len() <= max_bytes;
            if !bytes.is_empty() && !fits {
                break;
            }
            bytes.extend_from_slice(batch.bytes());
        }
        bytes.freeze()
    }
}
