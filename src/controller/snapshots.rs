//! Snapshots of the metadata: when to write one, what it contains, how to load one, and when to delete older ones
//! and the log before them (`SnapshotGenerator`, `RaftSnapshotWriter`, `KafkaMetadataLog`).

use std::{
    collections::{BTreeMap, VecDeque},
    convert::Infallible,
};

use bytes::Bytes;
use kraftd_base::time::{Now, Time};
use kraftd_metadata::{State, StateLoader};
use kraftd_protocol::{
    Offset, OffsetAndEpoch,
    control_records::{ControlRecord, SnapshotFooterRecord, SnapshotHeaderRecord},
    record_batch::{MAX_SNAPSHOT_BATCH_BYTES, RecordBatch},
    records::MetadataRecord,
    schema::UnknownTaggedFields,
};
use kraftd_raft::stored::KeptSnapshot;

use super::{
    batches::{Batcher, Limits},
    replayed::{LoadedSnapshot, Replayed},
};

const LIMITS: Limits = Limits {
    // Kafka passes this many at a time to its `RecordsSnapshotWriter`.
    records: 1024,
    // The record of a broker combines the data of several requests. Each of them was small enough for the log, but the
    // record may be larger.
    record_bytes: MAX_SNAPSHOT_BATCH_BYTES,
};

/// How much of the log is kept before the newest snapshot, so that a replica that lags behind can fetch
/// records instead of the snapshot. Everything older is deleted, even if the retention settings would keep
/// it. An idle cluster writes 170,000 batches a day, and memory and the time of a start grow with their
/// number. At 72 bytes a batch, 2 MiB are about four idle hours.
const ENOUGH_HISTORY_BYTES: u64 = 2 << 20;

/// Nothing is kept for a replica that catches up if log and snapshots are larger than this, and also larger than
/// [`MAX_CATCH_UP_SNAPSHOTS`] times the newest snapshot. So a replica that never catches up cannot fill the disk.
const MAX_CATCH_UP_BYTES: u64 = 1 << 30;
const MAX_CATCH_UP_SNAPSHOTS: u64 = 10;

/// How often to check whether replicas still need what is kept only for them.
const CATCH_UP_CHECK_MS: u64 = 1000;

/// How long to wait before another snapshot is written if there was no room for the last one.
const RETRY_MS: u64 = 60_000;

/// The same, while a broker cannot start without the snapshot. It is not the rule, because each attempt fills the disk
/// for a moment, and an append that meets a full disk stops the node.
const RETRY_FOR_BROKER_MS: u64 = 2000;

/// When to write and when to delete snapshots. Names are those of `server.properties`.
#[derive(Clone, Copy, Debug)]
pub struct SnapshotOptions {
    /// `metadata.log.max.record.bytes.between.snapshots`
    pub max_bytes_between_snapshots: u64,
    /// `metadata.log.max.snapshot.interval.ms`; 0 for never.
    pub max_snapshot_interval_ms: u64,
    /// `metadata.max.retention.bytes`; negative for no limit.
    pub max_retention_bytes: i64,
    /// `metadata.max.retention.ms`; negative for no limit.
    pub max_retention_ms: i64,
}

impl Default for SnapshotOptions {
    fn default() -> Self {
        SnapshotOptions {
            max_bytes_between_snapshots: 20 << 20,
            max_snapshot_interval_ms: 60 * 60 * 1000,
            max_retention_bytes: 100 << 20,
            max_retention_ms: 7 * 24 * 60 * 60 * 1000,
        }
    }
}

/// The snapshots of this node.
pub(super) struct Snapshots {
    options: SnapshotOptions,
    kept: BTreeMap<OffsetAndEpoch, KeptSnapshot>,
    /// The snapshot that is being written.
    writing: Option<(OffsetAndEpoch, KeptSnapshot)>,
    /// When the last snapshot failed for lack of room, unless another one has been begun since.
    failed_at: Option<Time>,
    /// The log before this snapshot is being deleted.
    dropping: Option<OffsetAndEpoch>,
    /// When to try again to delete what a replica has needed.
    drop_at: Option<Time>,
    /// Bytes committed since the newest snapshot was begun.
    bytes_since: u64,
    /// When the newest snapshot was begun, or when this process started.
    since: Time,
    /// Whether a metadata transaction begins right after the newest snapshot. A Java controller cannot start from such
    /// a snapshot, so another one is due.
    precedes_transaction: bool,
}

impl Snapshots {
    /// `kept` are the snapshots found on disk.
    pub(super) fn new(
        options: SnapshotOptions,
        kept: BTreeMap<OffsetAndEpoch, KeptSnapshot>,
        now: Now,
    ) -> Snapshots {
        Snapshots {
            options,
            kept,
            writing: None,
            failed_at: None,
            dropping: None,
            drop_at: None,
            bytes_since: 0,
            since: now.time,
            precedes_transaction: false,
        }
    }

    /// Returns the size of the newest snapshot, or 0 if there is none, and how long ago this process began to write
    /// one, or started (`SnapshotEmitterMetrics`).
    pub(super) fn newest(&self, now: Now) -> (u64, u64) {
        let newest = self.kept.values().next_back();
        let bytes = newest.map_or(0, |kept| kept.bytes);
        (bytes, now.time.ms_since(self.since))
    }

    /// Must be called before more batches are replayed.
    pub(super) fn look_ahead(&mut self, replayed: &Replayed) {
        if self.bytes_since == 0 {
            self.precedes_transaction = replayed
                .next_batch()
                .is_some_and(RecordBatch::begins_transaction);
        }
    }

    pub(super) fn committed(&mut self, bytes: u64) {
        self.bytes_since += bytes;
    }

    /// Begins a snapshot of the committed part of the log, if one is due. A snapshot ends at the end of a batch,
    /// outside metadata transactions. Only one is written at a time. `voters` returns the records about the voters at
    /// the end of the snapshot. A broker may wait for a snapshot that reaches `wanted_end`.
    pub(super) fn begin(
        &mut self,
        now: Now,
        replayed: &Replayed,
        wanted_end: Option<Offset>,
        voters: impl FnOnce(Offset) -> Vec<ControlRecord>,
    ) -> Option<(OffsetAndEpoch, SnapshotBatches)> {
        let is_wanted = wanted_end.is_some_and(|end| end <= replayed.end().offset);
        if !self.is_possible(replayed) || !self.is_due(now, is_wanted) {
            return None;
        }
        let id = replayed.end();
        let kept = KeptSnapshot {
            bytes: 0,
            log_bytes: self.bytes_since,
            timestamp_ms: replayed.last_timestamp_ms(),
        };
        self.writing = Some((id, kept));
        self.failed_at = None;
        self.bytes_since = 0;
        self.since = now.time;
        let content = LoadedSnapshot {
            id,
            state: replayed.state().clone(),
            last_contained_log_timestamp: replayed.last_timestamp_ms(),
            voters: voters(id.offset),
        };
        Some((id, SnapshotBatches::new(content, Default::default())))
    }

    /// A broker that waits for a snapshot keeps fetching, so its retry needs no deadline.
    fn is_due(&self, now: Now, is_wanted: bool) -> bool {
        let is_large = self.bytes_since >= self.options.max_bytes_between_snapshots;
        let is_needed = match self.failed_at {
            Some(failed_at) => is_wanted && now.time.ms_since(failed_at) >= RETRY_FOR_BROKER_MS,
            None => is_wanted || is_large || self.precedes_transaction,
        };
        is_needed || self.by_time().is_some_and(|due| due <= now.time)
    }

    fn is_possible(&self, replayed: &Replayed) -> bool {
        let newest = self.kept.keys().next_back().map(|id| id.offset);
        self.writing.is_none()
            && replayed.end().offset > newest.unwrap_or(Offset(0))
            && replayed.state().transaction().is_none()
            && replayed.state().metadata_version().is_some()
    }

    /// Returns when a snapshot is due even if little was written, or `None` if nothing was written.
    fn by_time(&self) -> Option<Time> {
        if let Some(failed_at) = self.failed_at {
            return Some(failed_at.plus_ms(RETRY_MS));
        }
        let interval = self.options.max_snapshot_interval_ms;
        let wanted = interval > 0 && self.bytes_since > 0;
        wanted.then(|| self.since.plus_ms(interval))
    }

    /// Returns when [`Snapshots::begin`] will begin a snapshot if nothing more is written until then.
    pub(super) fn deadline(&self, replayed: &Replayed) -> Option<Time> {
        self.by_time().filter(|_| self.is_possible(replayed))
    }

    /// Must be called when a snapshot of this node's own state is on disk. The snapshot is ignored if a snapshot of
    /// the leader has replaced the log in the meantime.
    pub(super) fn written(&mut self, id: OffsetAndEpoch, bytes: u64) {
        if let Some((_, kept)) = self.writing.take_if(|(writing, _)| *writing == id) {
            self.kept.insert(id, KeptSnapshot { bytes, ..kept });
        }
    }

    /// Must be called if there was no room for a snapshot of this node's own state.
    pub(super) fn failed(&mut self, id: OffsetAndEpoch, now: Now) {
        if let Some((_, kept)) = self.writing.take_if(|(writing, _)| *writing == id) {
            self.bytes_since += kept.log_bytes;
            self.failed_at = Some(now.time);
        }
    }

    /// Must be called when a snapshot of the leader has replaced the log and all older snapshots.
    pub(super) fn installed(
        &mut self,
        id: OffsetAndEpoch,
        bytes: u64,
        replayed: &Replayed,
        now: Now,
    ) {
        let kept = KeptSnapshot {
            bytes,
            log_bytes: 0,
            timestamp_ms: replayed.last_timestamp_ms(),
        };
        *self = Snapshots::new(self.options, BTreeMap::from([(id, kept)]), now);
    }

    /// Returns the oldest snapshot to keep, if older ones can be deleted with their part of the log. They can
    /// if a retention limit is exceeded, or if [`ENOUGH_HISTORY_BYTES`] are left without them. The newest
    /// snapshot and the log after it are always kept.
    ///
    /// `needed` are the offsets from which replicas catch up. The last snapshot at or before each of them is kept, too,
    /// up to [`MAX_CATCH_UP_BYTES`]. Otherwise a slow replica would have to begin again with every new snapshot.
    pub(super) fn drop_prefix(&mut self, now: Now, needed: &[Offset]) -> Option<OffsetAndEpoch> {
        // The sizes are stale until the disk has finished the last deletion.
        let later = now.time.plus_ms(CATCH_UP_CHECK_MS);
        if self.dropping.is_some() {
            self.drop_at = self.drop_at.and(Some(later));
            return None;
        }
        self.drop_at = None;

        let (newest_bytes, _) = self.newest(now);
        let max_for_replicas = MAX_CATCH_UP_BYTES.max(MAX_CATCH_UP_SNAPSHOTS * newest_bytes);
        let mut total = self.bytes_since;
        total += self
            .kept
            .values()
            .map(|kept| kept.bytes + kept.log_bytes)
            .sum::<u64>();
        // How much of the log is left before the newest snapshot, if the log begins at the next one.
        let mut history: u64 = self.kept.values().skip(1).map(|kept| kept.log_bytes).sum();

        // The log can have no gap. So go from the oldest snapshot, and stop at the first one that must stay.
        let mut start = None;
        let mut dropped_log = 0;
        for ((old_id, old), (next_id, next)) in self.kept.iter().zip(self.kept.iter().skip(1)) {
            let exceeds = |limit: i64| u64::try_from(limit).is_ok_and(|limit| total > limit);
            let age_ms = now.wall_clock_ms.saturating_sub(old.timestamp_ms);
            let too_old =
                self.options.max_retention_ms >= 0 && age_ms > self.options.max_retention_ms;
            history -= next.log_bytes;
            let is_spare = history >= ENOUGH_HISTORY_BYTES;
            if !exceeds(self.options.max_retention_bytes) && !too_old && !is_spare {
                break;
            }

            // Nothing reports that the replica has caught up, so look again later.
            let part = old_id.offset..next_id.offset;
            if total <= max_for_replicas && needed.iter().any(|offset| part.contains(offset)) {
                self.drop_at = Some(later);
                break;
            }

            // The log before the old snapshot may have been subtracted in the previous round.
            let log_bytes = old.log_bytes + next.log_bytes - dropped_log;
            total -= old.bytes + log_bytes;
            dropped_log = next.log_bytes;
            start = Some(*next_id);
        }

        self.dropping = start;
        start
    }

    /// Returns when [`Snapshots::drop_prefix`] must be called again, because it has kept something for a replica.
    pub(super) fn drop_deadline(&self) -> Option<Time> {
        self.drop_at
    }

    /// Must be called when the log begins at the end of `id`, and older snapshots are deleted.
    pub(super) fn dropped(&mut self, id: OffsetAndEpoch) {
        self.dropping = None;
        self.kept = self.kept.split_off(&id);
        if let Some(mut first) = self.kept.first_entry() {
            first.get_mut().log_bytes = 0;
        }
    }
}

/// The batches of a snapshot in Kafka's format: a header, the state as records, and a footer. They are encoded one
/// by one from a clone of the state, on the thread that writes them.
pub struct SnapshotBatches {
    id: OffsetAndEpoch,
    timestamp_ms: i64,
    /// Determines the versions of the records.
    state: Box<State>,
    records: Box<dyn Iterator<Item = MetadataRecord> + Send>,
    /// The header, and the records about the voters unless these are static.
    first_records: Vec<ControlRecord>,
    next_offset: Offset,
    part: Part,
    /// Encoded batches that have not been taken yet.
    ready: VecDeque<RecordBatch>,
}

#[derive(Clone, Copy, Debug)]
enum Part {
    Header,
    Data,
    Footer,
    Done,
}

impl std::fmt::Debug for SnapshotBatches {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "SnapshotBatches({}, {:?})", self.id, self.part)
    }
}

impl SnapshotBatches {
    /// Encodes `content`, which must not be in a metadata transaction. `header_fields` are added to the header record.
    pub fn new(content: LoadedSnapshot, header_fields: UnknownTaggedFields) -> SnapshotBatches {
        let header = ControlRecord::SnapshotHeader(SnapshotHeaderRecord {
            last_contained_log_timestamp: content.last_contained_log_timestamp,
            unknown_tagged_fields: header_fields,
            ..Default::default()
        });
        SnapshotBatches {
            id: content.id,
            timestamp_ms: content.last_contained_log_timestamp,
            records: Box::new(content.state.snapshot_records()),
            state: Box::new(content.state),
            first_records: [vec![header], content.voters].concat(),
            next_offset: Offset(0),
            part: Part::Header,
            ready: VecDeque::new(),
        }
    }

    fn control(&mut self, records: &[ControlRecord]) {
        let batch = RecordBatch::of_control_records(
            self.next_offset,
            self.id.epoch,
            self.timestamp_ms,
            records,
        );
        self.push(vec![
            batch.expect("a control record of ours has its own version"),
        ]);
    }

    fn push(&mut self, batches: Vec<RecordBatch>) {
        self.next_offset = batches
            .last()
            .map_or(self.next_offset, RecordBatch::end_offset);
        self.ready.extend(batches);
    }

    fn data(&mut self) {
        let (base, epoch) = (self.next_offset, self.id.epoch);
        let mut batcher = Batcher::new(LIMITS, base, epoch, self.timestamp_ms);
        let mut batches = Vec::new();
        for record in self.records.by_ref().take(LIMITS.records) {
            let full = batcher.push(&record, self.state.record_version(&record));
            batches.extend(full.expect("a state holds only what its metadata.version can write"));
        }
        batches.extend(batcher.finish());
        if batches.is_empty() {
            self.part = Part::Footer;
        }
        self.push(batches);
    }
}

impl Iterator for SnapshotBatches {
    type Item = Bytes;

    fn next(&mut self) -> Option<Bytes> {
        while self.ready.is_empty() {
            match self.part {
                Part::Header => {
                    self.part = Part::Data;
                    let records = std::mem::take(&mut self.first_records);
                    self.control(&records);
                }
                Part::Data => self.data(),
                Part::Footer => {
                    self.part = Part::Done;
                    self.control(&[ControlRecord::SnapshotFooter(
                        SnapshotFooterRecord::default(),
                    )]);
                }
                Part::Done => return None,
            }
        }
        self.ready.pop_front().map(|batch| batch.bytes().clone())
    }
}

/// Why a snapshot cannot be loaded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("snapshot {id}: {reason}")]
pub struct SnapshotError {
    pub id: OffsetAndEpoch,
    pub reason: String,
}

/// Loads a snapshot, batch by batch.
#[derive(Debug)]
pub struct SnapshotLoader {
    /// Everything but the state.
    loaded: LoadedSnapshot,
    state: StateLoader,
    next_offset: Offset,
    has_header: bool,
    has_footer: bool,
}

impl SnapshotLoader {
    pub fn new(id: OffsetAndEpoch) -> SnapshotLoader {
        SnapshotLoader {
            loaded: LoadedSnapshot {
                id,
                ..Default::default()
            },
            state: StateLoader::default(),
            next_offset: Offset(0),
            has_header: false,
            has_footer: false,
        }
    }

    /// See [`State::postpone_indexes`].
    pub fn postpone_indexes(mut self) -> SnapshotLoader {
        self.state.postpone_indexes();
        self
    }

    /// Loads a whole snapshot.
    pub fn load(
        id: OffsetAndEpoch,
        batches: impl IntoIterator<Item = RecordBatch>,
    ) -> Result<LoadedSnapshot, SnapshotError> {
        let Ok(loaded) = Self::new(id).try_load(batches.into_iter().map(Ok::<_, Infallible>));
        loaded
    }

    /// Loads a whole snapshot from batches that may not be readable. The outer error is that of the first such batch.
    pub fn try_load<E>(
        mut self,
        batches: impl IntoIterator<Item = Result<RecordBatch, E>>,
    ) -> Result<Result<LoadedSnapshot, SnapshotError>, E> {
        for batch in batches {
            if let Err(error) = self.add(&batch?) {
                return Ok(Err(error));
            }
        }
        Ok(self.finish())
    }

    /// Adds the next batch of the snapshot.
    fn add(&mut self, batch: &RecordBatch) -> Result<(), SnapshotError> {
        let added = self.add_batch(batch);
        added.map_err(|reason| self.error(reason))
    }

    fn add_batch(&mut self, batch: &RecordBatch) -> Result<(), String> {
        if batch.base_offset() != self.next_offset {
            let (found, expected) = (batch.base_offset(), self.next_offset);
            return Err(format!(
                "a batch has base offset {found}, expected {expected}"
            ));
        }
        self.next_offset = batch.end_offset();
        if self.has_footer {
            return Err("there is a batch after the footer".to_owned());
        }
        if batch.is_control() {
            let records = batch.control_records().map_err(|error| error.to_string())?;
            return records
                .into_iter()
                .try_for_each(|record| self.add_control(record));
        }
        if !self.has_header {
            return Err("there is no header before the first record".to_owned());
        }
        // All records of a snapshot are replayed with the offset of the last record that it covers.
        let offset = self.loaded.id.offset.plus(-1);
        for record in batch.each_metadata_record() {
            let (_, record) = record.map_err(|error| error.to_string())?;
            let replayed = self.state.add(offset, record);
            replayed.map_err(|error| error.to_string())?;
        }
        Ok(())
    }

    fn add_control(&mut self, record: ControlRecord) -> Result<(), String> {
        match record {
            ControlRecord::SnapshotHeader(header) if !self.has_header => {
                self.has_header = true;
                self.loaded.last_contained_log_timestamp = header.last_contained_log_timestamp;
            }
            ControlRecord::SnapshotFooter(_) => self.has_footer = true,
            record if record.has_dynamic_voters() => self.loaded.voters.push(record),
            ControlRecord::KRaftVersion(_) | ControlRecord::KRaftVoters(_) => {}
            ControlRecord::SnapshotHeader(_) => return Err("it has two headers".to_owned()),
            ControlRecord::LeaderChange(_) => {
                return Err(
                    "it contains a LeaderChange record, which belongs in the log".to_owned(),
                );
            }
        }
        Ok(())
    }

    /// Returns the content of the snapshot, if it was complete.
    fn finish(self) -> Result<LoadedSnapshot, SnapshotError> {
        match (self.has_header, self.has_footer) {
            (true, true) => Ok(LoadedSnapshot {
                state: self.state.finish(),
                ..self.loaded
            }),
            (false, _) => Err(self.error("it has no header".to_owned())),
            (true, false) => Err(self.error("it has no footer, so it is truncated".to_owned())),
        }
    }

    fn error(&self, reason: String) -> SnapshotError {
        SnapshotError {
            id: self.loaded.id,
            reason,
        }
    }
}

#[cfg(test)]
mod tests {
    use kraftd_protocol::Epoch;

    use super::*;

    const HOUR_MS: i64 = 3_600_000;
    const BATCHES_AN_HOUR: u64 = 7200;
    const IDLE_BATCH_BYTES: u64 = 72;

    /// Returns the snapshots that an idle week leaves if none is deleted.
    fn week() -> BTreeMap<OffsetAndEpoch, KeptSnapshot> {
        let hours = (1..=7 * 24).map(|hour| {
            let id = OffsetAndEpoch {
                offset: Offset(hour * BATCHES_AN_HOUR as i64),
                epoch: Epoch(1),
            };
            let kept = KeptSnapshot {
                bytes: 5000,
                log_bytes: BATCHES_AN_HOUR * IDLE_BATCH_BYTES,
                timestamp_ms: hour * HOUR_MS,
            };
            (id, kept)
        });
        hours.collect()
    }

    #[test]
    fn a_snapshot_that_failed_is_retried_after_a_minute_or_sooner_for_a_broker() {
        let at = |ms: u64| Now {
            time: Time::default().plus_ms(ms),
            ..Default::default()
        };
        let options = SnapshotOptions {
            max_bytes_between_snapshots: 100,
            ..Default::default()
        };
        let mut snapshots = Snapshots::new(options, BTreeMap::new(), at(0));
        snapshots.committed(100);
        assert!(snapshots.is_due(at(0), false));
        let (id, _) = week().pop_first().expect("one");
        let kept = KeptSnapshot {
            bytes: 0,
            log_bytes: std::mem::take(&mut snapshots.bytes_since),
            timestamp_ms: 0,
        };
        snapshots.writing = Some((id, kept));
        snapshots.failed(id, at(5));
        assert_eq!(snapshots.bytes_since, 100);
        assert!(!snapshots.is_due(at(RETRY_MS), false));
        assert!(snapshots.is_due(at(RETRY_MS + 5), false));
        assert!(!snapshots.is_due(at(RETRY_FOR_BROKER_MS), true));
        assert!(snapshots.is_due(at(RETRY_FOR_BROKER_MS + 5), true));
    }

    #[test]
    fn the_log_of_an_idle_week_is_trimmed_before_its_retention_ends() {
        let now = Now {
            wall_clock_ms: 7 * 24 * HOUR_MS,
            ..Default::default()
        };
        for max_retention_bytes in [SnapshotOptions::default().max_retention_bytes, -1] {
            let options = SnapshotOptions {
                max_retention_bytes,
                ..Default::default()
            };
            let mut snapshots = Snapshots::new(options, week(), now);
            let start = snapshots.drop_prefix(now, &[]).expect("something goes");
            snapshots.dropped(start);
            let history: u64 = snapshots.kept.values().map(|kept| kept.log_bytes).sum();
            let hour = BATCHES_AN_HOUR * IDLE_BATCH_BYTES;
            assert!((ENOUGH_HISTORY_BYTES..ENOUGH_HISTORY_BYTES + hour).contains(&history));
            assert_eq!(snapshots.drop_prefix(now, &[]), None, "enough is kept");
        }
    }

    /// Replicas that lag a little behind under load need no snapshot.
    #[test]
    fn the_log_between_the_last_two_snapshots_is_kept() {
        let large = |(id, kept)| {
            let log_bytes = 5 * ENOUGH_HISTORY_BYTES;
            (id, KeptSnapshot { log_bytes, ..kept })
        };
        let now = Now::default();
        let kept = week().into_iter().take(4).map(large);
        let mut snapshots = Snapshots::new(SnapshotOptions::default(), kept.collect(), now);
        let start = snapshots.drop_prefix(now, &[]).expect("something goes");
        let after = snapshots.kept.range(start..).count();
        assert_eq!(after, 2, "the log begins at the last but one");
    }

    #[test]
    fn what_a_replica_needs_is_kept_up_to_a_limit() {
        let now = Now::default();
        let ids: Vec<_> = week().into_keys().collect();
        // Returns the index of the oldest snapshot that stays, and whether the rest is checked again.
        let oldest = |count: usize, mib: u64, needed: &[Offset]| {
            let kept = KeptSnapshot {
                bytes: mib << 20,
                log_bytes: 20 << 20,
                timestamp_ms: 0,
            };
            let kept = ids[..count].iter().map(|id| (*id, kept));
            let mut snapshots = Snapshots::new(SnapshotOptions::default(), kept.collect(), now);
            let start = snapshots.drop_prefix(now, needed).unwrap_or(ids[0]);
            (
                ids.partition_point(|id| *id < start),
                snapshots.drop_deadline().is_some(),
            )
        };
        let (first, second) = (ids[0].offset, ids[1].offset);
        assert_eq!(oldest(4, 45, &[]), (3, false));
        assert_eq!(oldest(4, 45, &[second, first]), (0, true));
        assert_eq!(oldest(4, 45, &[Offset(second.0 + 1)]), (1, true));
        assert_eq!(oldest(15, 45, &[first]), (0, true), "975 MiB");
        assert_eq!(oldest(16, 45, &[first]), (15, false), "1040 MiB");
        assert_eq!(oldest(16, 45, &[first, second]), (1, true));
        assert_eq!(oldest(9, 500, &[first]), (0, true));
        assert_eq!(oldest(10, 500, &[first]), (9, false));
    }
}
