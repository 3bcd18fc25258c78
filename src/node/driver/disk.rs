//! Does the jobs for the log, one at a time. The caller runs the tasks, on the disk thread of the server or in
//! simulated time.
//!
//! Writes are done in order. Reads let them pass: when a hundred brokers return after hours, each reads the whole log,
//! and the leader must still commit. After each sync, reads get as much time as it took, up to a limit, and one at
//! least.

use std::{collections::VecDeque, mem, time::Duration};

use kraftd_base::time::Time;
use kraftd_controller::{LoadedSnapshot, LogEvent};
use kraftd_protocol::{Offset, OffsetAndEpoch, api::Response};
use kraftd_raft::{DiskJob, Token, stored::QuorumState};

use super::{responses::with_records, tail::join};
use crate::log::{Log, LogError};

/// The acknowledged end of the log is saved after the disk has been idle for this long, ...
const ACKNOWLEDGE_WHEN_IDLE: Duration = Duration::from_millis(50);
/// ... and at least this often. This is repeated while the disk is idle, because it also checks that the log's files
/// still exist.
const ACKNOWLEDGE_AT_LEAST: Duration = Duration::from_secs(1);

/// Bytes appended before a sync is forced, even if more batches are waiting.
pub const MAX_UNSYNCED_BYTES: usize = 4 << 20;

/// How long writes wait at most for reads after a sync, apart from the read that has begun.
const MAX_READING: Duration = Duration::from_millis(100);

/// A read from here finds nothing.
const NOWHERE: Offset = Offset(i64::MAX);

/// Loads a fetched snapshot before it replaces the log. If it is corrupt, the process ends with the old log, and the
/// next one fetches the snapshot again.
pub type Load<L> = fn(&L, OffsetAndEpoch) -> Result<LoadedSnapshot, LogError>;

/// A log, and the jobs that wait for it.
#[derive(Clone)]
pub struct Disk<L> {
    pub log: L,
    load: Load<L>,
    writes: VecDeque<DiskJob>,
    reads: VecDeque<DiskJob>,
    /// When the running sync has begun.
    sync_began: Option<Time>,
    /// Until when reads go before writes.
    reads_until: Time,
    /// Whether a read goes before the next write.
    is_read_next: bool,
    /// Bytes appended since the last sync.
    unsynced_bytes: usize,
    /// The last task, until [`Disk::next`] notes when it has ended: whether it saved the acknowledged end.
    just_acknowledged: Option<bool>,
    /// When the last task ended, unless it saved the acknowledged end.
    idle_since: Option<Time>,
    /// When the acknowledged end was last saved.
    acknowledged_at: Time,
    /// The state of a [`DiskJob::NoteLeader`], until it is saved.
    noted: Option<QuorumState>,
}

/// What the disk does next.
#[derive(Clone, Debug)]
pub enum Task {
    Job(DiskJob),
    /// Makes all appended batches durable (group commit).
    Sync,
    /// Saves how much of the log this voter has acknowledged, and a leader that it has noted.
    SaveAcknowledged,
}

/// The result of a task.
#[derive(Debug)]
pub enum Done {
    /// To be reported to the core.
    Event(LogEvent),
    /// A response that is complete, to be sent.
    Reply(Token, Response),
    /// The job is durable that [`Io::wait_for_disk`](super::Io::wait_for_disk) waits for.
    Saved,
}

impl<L: Log> Disk<L> {
    pub fn new(log: L, load: Load<L>, now: Time) -> Disk<L> {
        Disk {
            log,
            load,
            writes: VecDeque::new(),
            reads: VecDeque::new(),
            sync_began: None,
            reads_until: Time(0),
            is_read_next: false,
            unsynced_bytes: 0,
            just_acknowledged: None,
            idle_since: Some(now),
            acknowledged_at: now,
            noted: None,
        }
    }

    pub fn push(&mut self, job: DiskJob) {
        match job {
            DiskJob::ReplyFetch { .. } => return self.reads.push_back(job),
            // The responses that wait name the leader of an earlier epoch, and later batches may not fit to them. Their
            // receivers must ask again.
            DiskJob::SaveQuorumState(_)
            | DiskJob::Truncate { .. }
            | DiskJob::InstallSnapshot { .. } => {
                for read in &mut self.reads {
                    if let DiskJob::ReplyFetch { from, .. } = read {
                        *from = NOWHERE;
                    }
                }
            }
            _ => {}
        }
        self.writes.push_back(job);
    }

    /// Returns the writes that have not begun.
    pub fn waiting_writes(&self) -> impl DoubleEndedIterator<Item = &DiskJob> {
        self.writes.iter()
    }

    /// Returns the next task, for [`Disk::run`]. Returns `None` if there is nothing to do before
    /// [`Disk::rests_until`]. The log is synced when no write is waiting, so that all batches that have arrived during
    /// one sync share the next one.
    pub fn next(&mut self, now: Time) -> Option<Task> {
        match self.just_acknowledged.take() {
            Some(true) => (self.idle_since, self.acknowledged_at) = (None, now),
            Some(false) => self.idle_since = Some(now),
            None => {}
        }
        if let Some(began) = self.sync_began.take() {
            (self.is_read_next, self.reads_until) = (true, now + (now - began).min(MAX_READING));
        }
        let must_sync = self.writes.is_empty() || self.unsynced_bytes >= MAX_UNSYNCED_BYTES;
        if self.unsynced_bytes > 0 && must_sync {
            self.sync_began = Some(now);
            return Some(Task::Sync);
        }
        if self.unsynced_bytes == 0 && self.rests_until() <= now {
            return Some(Task::SaveAcknowledged);
        }
        let is_read_next = mem::take(&mut self.is_read_next) || now < self.reads_until;
        let read = (is_read_next || self.writes.is_empty()).then(|| self.reads.pop_front());
        let job = read.flatten().or_else(|| self.writes.pop_front());
        job.map(Task::Job)
    }

    /// Returns when there will be a task if no job arrives before.
    pub fn rests_until(&self) -> Time {
        let at_least = self.acknowledged_at + ACKNOWLEDGE_AT_LEAST;
        let when_idle = self.idle_since.map(|since| since + ACKNOWLEDGE_WHEN_IDLE);
        when_idle.map_or(at_least, |idle| idle.min(at_least))
    }

    /// Runs a task. After an error, the content of the disk is unknown, so the process must end.
    pub fn run(&mut self, task: Task) -> Result<Option<Done>, LogError> {
        self.just_acknowledged = Some(matches!(task, Task::SaveAcknowledged));
        match task {
            Task::Job(job) => self.perform(job),
            Task::Sync => {
                let end = self.log.sync()?;
                self.unsynced_bytes = 0;
                Ok(Some(Done::Event(LogEvent::Durable { end })))
            }
            Task::SaveAcknowledged => {
                self.log.save_acknowledged_soon(&mut self.noted)?;
                Ok(None)
            }
        }
    }

    /// Does a job.
    pub fn perform(&mut self, job: DiskJob) -> Result<Option<Done>, LogError> {
        let event = match job {
            DiskJob::Append(batch) => {
                self.log.append(&batch)?;
                self.unsynced_bytes += batch.bytes().len();
                return Ok(None);
            }
            DiskJob::NoteLeader(state) => {
                self.noted = Some(state);
                return Ok(None);
            }
            DiskJob::SaveQuorumState(state) => {
                self.noted = None;
                self.log.save_quorum_state(&state)?;
                return Ok(Some(Done::Saved));
            }
            DiskJob::Truncate { end } => {
                self.log.truncate(end)?;
                return Ok(Some(Done::Saved));
            }
            DiskJob::ReplyFetch {
                token,
                response,
                from,
                end,
                max_bytes,
            } => {
                let batches = self.log.read(from, max_bytes)?;
                let records = join(batches.iter(), end, max_bytes);
                return Ok(Some(Done::Reply(token, with_records(response, records))));
            }
            DiskJob::WriteSnapshotChunk {
                id,
                position,
                bytes,
            } => {
                self.log.write_snapshot_chunk(id, position, &bytes)?;
                LogEvent::SnapshotChunkWritten
            }
            DiskJob::InstallSnapshot { id } => {
                let snapshot = Box::new((self.load)(&self.log, id)?);
                let bytes = self.log.install_snapshot(id)?;
                LogEvent::SnapshotInstalled { snapshot, bytes }
            }
            DiskJob::DropPrefix { start } => {
                self.log.drop_prefix(start)?;
                LogEvent::LogStart { id: start }
            }
        };
        Ok(Some(Done::Event(event)))
    }
}
