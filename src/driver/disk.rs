//! Does the jobs for the log, one at a time. The caller runs the tasks, on the disk thread of the server or in simulated
//! time.
//!
//! Writes are done in order. Reads let them pass: when a hundred brokers return after hours, each reads the whole log, and
//! the leader must still commit. After each sync, reads get as much time as it took, up to a limit, and one at least.

use std::{collections::VecDeque, mem, time::Duration};

use super::{responses::with_records, tail::join};
use crate::{
    controller::{LoadedSnapshot, LogEvent},
    log::{Log, LogError},
    protocol::{Offset, OffsetAndEpoch, api::Response},
    raft::{DiskJob, Token},
    time::Time,
};

/// The acknowledged end of the log is saved after the disk has been idle for this long, ...
const ACKNOWLEDGE_WHEN_IDLE: Duration = Duration::from_millis(50);
/// ... and at least this often. This is repeated while the disk is idle, because it also checks that the log's files
/// still exist.
const ACKNOWLEDGE_AT_LEAST: Duration = Duration::from_secs(1);

/// Bytes appended before a sync is forced, even if more batches are waiting.
const MAX_UNSYNCED_BYTES: usize = 4 << 20;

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
}

/// What the disk does next.
#[derive(Clone, Debug)]
pub enum Task {
    Job(DiskJob),
    /// Makes all appended batches durable (group commit).
    Sync,
    /// Saves how much of the log this voter has acknowledged.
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
        // This takes a sync of its own, which must not delay batches that are already appended.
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
                self.log.save_acknowledged()?;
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
            DiskJob::SaveQuorumState(state) => {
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
                max_bytes,
            } => {
                let batches = self.log.read(from, max_bytes)?;
                let records = join(batches.iter(), max_bytes);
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

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::{
        log::memory::MemoryLog,
        protocol::{
            Epoch, NodeId,
            messages::fetch::{FetchResponse, FetchableTopicResponse, PartitionData},
            record_batch::RecordBatch,
            records::{MetadataRecord, PartitionRecord},
        },
        stored::QuorumState,
    };

    const NOW: Time = Time(1_000_000);

    fn disk() -> Disk<MemoryLog> {
        Disk::new(MemoryLog::default(), |_, _| unreachable!(), NOW)
    }

    fn append(offset: i64, bytes: usize) -> DiskJob {
        let record = MetadataRecord::from(PartitionRecord {
            replicas: vec![NodeId(1); bytes / size_of::<NodeId>()],
            ..Default::default()
        });
        let batch = RecordBatch::of_records(Offset(offset), Epoch(1), 0, [(&record, 0)]);
        DiskJob::Append(batch.expect("a batch"))
    }

    fn read() -> DiskJob {
        DiskJob::ReplyFetch {
            token: Token(1),
            response: FetchResponse {
                responses: vec![FetchableTopicResponse {
                    partitions: vec![PartitionData::default()],
                    ..Default::default()
                }],
                ..Default::default()
            },
            from: Offset(0),
            max_bytes: 1,
        }
    }

    /// Runs the next task, and returns its name.
    fn step(disk: &mut Disk<MemoryLog>, now: Time) -> &'static str {
        let Some(task) = disk.next(now) else {
            return "rests";
        };
        let name = match &task {
            Task::Job(DiskJob::Append(_)) => "appends",
            Task::Job(DiskJob::ReplyFetch { .. }) => "reads",
            Task::Job(_) => "saves",
            Task::Sync => "syncs",
            Task::SaveAcknowledged => "acknowledges",
        };
        disk.run(task).expect("a disk in memory");
        name
    }

    fn steps(disk: &mut Disk<MemoryLog>, now: Time) -> Vec<&'static str> {
        let steps = std::iter::from_fn(|| Some(step(disk, now)).filter(|step| *step != "rests"));
        steps.collect()
    }

    #[test]
    fn pending_batches_share_a_sync() {
        let mut disk = disk();
        (0..3).for_each(|offset| disk.push(append(offset, 1)));
        disk.push(DiskJob::SaveQuorumState(QuorumState::default()));
        disk.push(append(3, 1));
        let all = ["appends", "appends", "appends", "saves", "appends", "syncs"];
        assert_eq!(steps(&mut disk, NOW), all);
        assert_eq!(disk.log.synced_end(), Offset(4));
    }

    #[test]
    fn a_sync_starts_when_enough_bytes_are_unsynced() {
        let mut disk = disk();
        (0..3).for_each(|offset| disk.push(append(offset, MAX_UNSYNCED_BYTES / 2)));
        let all = ["appends", "appends", "syncs", "appends", "syncs"];
        assert_eq!(steps(&mut disk, NOW), all);
    }

    #[test]
    fn a_write_waits_for_one_read_at_most() {
        let mut disk = disk();
        (0..100).for_each(|_| disk.push(read()));
        disk.push(append(0, 1));
        let first = [(); 3].map(|()| step(&mut disk, NOW));
        assert_eq!(first, ["appends", "syncs", "reads"]);
        disk.push(append(1, 1));
        let next = [(); 3].map(|()| step(&mut disk, NOW));
        assert_eq!(next, ["appends", "syncs", "reads"]);
    }

    #[test]
    fn reads_get_as_much_time_as_a_sync() {
        let mut disk = disk();
        (0..100).for_each(|_| disk.push(read()));
        disk.push(append(0, 1));
        let mut now = NOW;
        let mut all = Vec::new();
        while all.len() < 12 {
            let done = step(&mut disk, now);
            if done == "syncs" {
                disk.push(append(disk.log.end().0, 1));
            }
            now = now.plus_ms(if done == "syncs" { 20 } else { 5 });
            all.push(done);
        }
        let round = ["appends", "syncs", "reads", "reads", "reads", "reads"];
        assert_eq!(all, [round, round].concat());
    }

    #[test]
    fn continuous_writes_do_not_starve_reads() {
        let mut disk = disk();
        disk.push(read());
        let has_read = (0..10).any(|offset| {
            disk.push(append(offset, MAX_UNSYNCED_BYTES));
            step(&mut disk, NOW) == "reads"
        });
        assert!(has_read, "it waits for the writes");
    }

    /// The response names the leader and the epoch at the time of the request. A follower would append the new records to
    /// a log that they do not fit.
    #[test]
    fn a_fetch_of_an_earlier_epoch_gets_no_records_of_a_later_one() {
        let mut disk = disk();
        disk.push(read());
        disk.push(DiskJob::SaveQuorumState(QuorumState::default()));
        disk.push(append(0, 1));
        let mut responses = Vec::new();
        while let Some(task) = disk.next(NOW) {
            if let Some(Done::Reply(_, response)) = disk.run(task).expect("a disk in memory") {
                responses.push(response);
            }
        }
        let DiskJob::ReplyFetch { response, .. } = read() else {
            unreachable!("a read");
        };
        assert_eq!(responses, [with_records(response, Bytes::new())]);
    }

    #[test]
    fn the_acknowledged_end_is_saved_once_a_second_or_when_idle() {
        let mut disk = disk();
        let mut now = NOW;
        let mut saves = 0;
        // The disk is never idle for long.
        for offset in 0..300 {
            disk.push(append(offset, 1));
            let steps = steps(&mut disk, now);
            saves += steps.iter().filter(|step| **step == "acknowledges").count();
            now = now.plus_ms(10);
        }
        assert_eq!(saves, 2, "once a second");
        assert_eq!(steps(&mut disk, now.plus_ms(50)), ["acknowledges"]);
        assert_eq!(disk.rests_until(), now.plus_ms(1_050));
    }
}
