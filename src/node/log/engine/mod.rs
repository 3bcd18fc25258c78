//! The metadata log on raft-engine 0.4.2.
//!
//! Each batch is an entry of region [`ENTRIES`]. The index of the entry is the ordinal of the batch, counted from 1
//! for the life of the directory. The start of the log is stored under a key of region [`POSITIONS`]. This region
//! is separate because `Clean` also deletes the keys of a region. `positions` maps offsets to entries. It is
//! rebuilt at each start, when the whole log is read and checked anyway.
//!
//! raft-engine has traps. Each item names one, and then how the code avoids it.
//! tests/it/log/engine.rs tests them under the same numbers.
//! 1. `sync()` and an empty write do nothing (tikv/raft-engine#395). Every batch is written
//!    with `sync = true`, and never synced afterwards.
//! 2. Its block cache is per thread, and shared by all engines that a thread has ever used. A process has only one
//!    engine, which is read by the one thread that owns the log.
//! 3. An overwritten suffix can come back after `Compact` past the end. A region is emptied with `Clean`.
//! 4. `Compact` can be forgotten. The first index is stored in `POSITIONS`, and entries below it are ignored.
//! 5. A deleted key can come back (#141). Keys are only overwritten, never deleted.
//! 6. A read fails if a purge runs at the same time. One thread does both.
//! 7. A crash leaks recycled files. Recycling is off.
//! 8. A start allocates as many bytes as the header of a file tells it to skip (found by
//!    fuzzing). The headers are checked first.
//! 9. `purge_expired_files` does more than delete files. While at most a fifth of the files hold no part of the
//!    log, it asks for the log to be shortened, and at the tenth time it copies most of the log, which takes
//!    seconds. It is called only when half of the files can be deleted. It then copies 31 batches at most.
//!
//! When the engine opens a log, it also truncates its last file at the first invalid footer, without reporting it.
//! Records may then be missing. Records that a leader had overruled may also be back, because a truncation of the
//! log is itself a write that can get lost. To detect this, a start checks that the log still has the end and epoch
//! that this voter acknowledged. [`super::voter_state`] keeps these in another file.
//!
//! [`open`] opens and recovers a log, `create.rs` writes a whole one, [`entry`] defines the format of a batch in it,
//! and [`files`] accesses the disk.

mod create;
pub(super) mod entry;
mod files;
mod open;

use std::{
    collections::VecDeque,
    ffi::OsString,
    fs, io,
    panic::PanicHookInfo,
    path::{Path, PathBuf},
};

pub(super) use create::create;
use entry::Entries;
use files::Files;
use kraftd_protocol::{Epoch, Offset, OffsetAndEpoch, record_batch::RecordBatch};
use kraftd_raft::stored::QuorumState;
pub use open::FILE_BYTES;
pub(super) use open::{ENDINGS, open_read_only, saved_start};
use prost::Message;
use protobuf::well_known_types::BytesValue;
use raft_engine::{Command, LogBatch};
use tracing::info;

use super::{
    BackgroundSync, Log, LogError, REPLACE_DIRECTORY,
    directory::{ENGINE_NAME, MetadataDirectory, NAME},
    snapshot_file,
    voter_state::VoterState,
};

pub(super) type Engine = raft_engine::Engine<Files>;

/// Region that holds only the batches.
pub(super) const ENTRIES: u64 = 1;
/// Region that holds only the keys.
const POSITIONS: u64 = 2;
const LOG_START_KEY: &[u8] = b"log-start";
/// Minimum size limit that is passed to the engine when entries are read.
const READ_BYTES: usize = 1 << 20;
/// The number of batches per read. Each costs some microseconds, however small it is, and writes wait meanwhile.
const READ_BATCHES: usize = 4096;
/// Approximate size of what the engine writes in addition to each batch. 61 bytes were measured.
const ENTRY_OVERHEAD_BYTES: u64 = 64;
/// Old files are deleted when all files together take twice the size of the log plus this many files.
const SPARE_FILES: u64 = 4;

/// Value of [`LOG_START_KEY`].
#[derive(Clone, Copy, PartialEq, Message)]
pub(super) struct LogStart {
    #[prost(int64, tag = "1")]
    offset: i64,
    /// Epoch of the record before `offset`.
    #[prost(int32, tag = "2")]
    epoch: i32,
    /// Index of the entry that begins at `offset`.
    #[prost(uint64, tag = "3")]
    pub(super) first_index: u64,
}

impl LogStart {
    /// The start of a log that has no snapshot before it.
    pub(super) const ZERO: LogStart = LogStart {
        offset: 0,
        epoch: 0,
        first_index: 1,
    };

    /// Returns the id of the snapshot that precedes the log.
    pub(super) fn id(self) -> OffsetAndEpoch {
        OffsetAndEpoch {
            offset: Offset(self.offset),
            epoch: Epoch(self.epoch),
        }
    }
}

/// A metadata log that is stored in raft-engine. See the module documentation.
pub struct EngineLog {
    engine: Engine,
    /// Size at which the engine begins a new file.
    file_bytes: u64,
    voter_state: VoterState,
    start: LogStart,
    /// Base offset, size and epoch of each batch in the log, beginning with index `start.first_index`.
    positions: VecDeque<Position>,
    end: Offset,
    /// End offset of the batches that are on disk.
    synced_end: Offset,
    /// The batches from `synced_end` to `end`, which have been appended but not written.
    unwritten: Vec<BytesValue>,
    /// The last field, because its drop unlocks the directory: the engine still writes while it is dropped.
    directory: MetadataDirectory,
}

#[derive(Clone, Copy, Debug)]
struct Position {
    base: Offset,
    bytes: u32,
    epoch: Epoch,
}

impl EngineLog {
    /// Lets another thread do the syncs of [`Log::save_acknowledged_soon`].
    pub(crate) fn sync_in_background(&mut self, background: BackgroundSync) {
        self.voter_state.background = Some(background);
    }

    /// Waits for that thread, and does without it from now on.
    pub(crate) fn end_background_syncs(&mut self) -> Result<(), LogError> {
        self.voter_state.await_sync()?;
        self.voter_state.background = None;
        Ok(())
    }

    /// Opens a completely fetched snapshot, before [`Log::install_snapshot`] makes it the start of the log.
    pub fn fetched_snapshot(&self, id: OffsetAndEpoch) -> Result<snapshot_file::Batches, LogError> {
        snapshot_file::fetched_batches(self.directory.path(), id)
    }

    fn start_id(&self) -> OffsetAndEpoch {
        self.start.id()
    }

    /// Drops all batches. The log then continues at the end of snapshot `id`.
    fn begin_after(&mut self, id: OffsetAndEpoch) -> Result<(), LogError> {
        let start = LogStart {
            offset: id.offset.0,
            epoch: id.epoch.0,
            first_index: self.next_index(),
        };
        self.unwritten.clear();
        self.save_start(start, Command::Clean)?;
        self.positions.clear();
        (self.end, self.synced_end) = (id.offset, id.offset);
        self.purge()
    }

    fn push_position(&mut self, batch: &RecordBatch) {
        let bytes = batch.bytes().len() as u32;
        self.positions.push_back(Position {
            base: batch.base_offset(),
            bytes,
            epoch: batch.epoch(),
        });
        self.end = batch.end_offset();
    }

    /// Returns the index of the next batch.
    fn next_index(&self) -> u64 {
        self.start.first_index + self.positions.len() as u64
    }

    /// Returns the position in `positions` of the batch that holds `offset`.
    fn locate(&self, offset: Offset) -> usize {
        self.positions
            .partition_point(|position| position.base <= offset)
            .saturating_sub(1)
    }

    /// Returns `end` with the epoch of the record before it, or with no epoch if the log does
    /// not reach that far back.
    fn id_of_end(&self, end: Offset) -> OffsetAndEpoch {
        let start = self.start_id();
        let before = self
            .positions
            .partition_point(|position| position.base < end);
        let epoch = match before.checked_sub(1) {
            Some(last) => self.positions[last].epoch,
            None if end == start.offset => start.epoch,
            None => Epoch::NONE,
        };
        OffsetAndEpoch { offset: end, epoch }
    }

    /// Writes a batch of changes to the engine, with one sync. If the sync fails, raft-engine panics, which ends
    /// the process. [`failed_sync`] turns this panic into a proper error.
    fn write(&mut self, mut batch: LogBatch, command: Option<Command>) -> Result<(), LogError> {
        if let Some(command) = command {
            batch.add_command(ENTRIES, command);
        }
        if !batch.is_empty() {
            let written = self.engine.write(&mut batch, true);
            written.map_err(|error| self.engine_error("cannot write", error))?;
        }
        Ok(())
    }

    fn engine_error(&self, what: &'static str, error: raft_engine::Error) -> LogError {
        engine_error(what, &self.directory.engine_path(), error)
    }

    /// Drops the entry with this index and all after it.
    fn cut_at(&mut self, index: u64) -> Result<(), LogError> {
        let mut batch = LogBatch::default();
        if index <= self.start.first_index {
            return self.write(batch, Some(Command::Clean));
        }
        // Writing an entry again drops all entries after it.
        let kept = self.engine.get_entry::<Entries>(ENTRIES, index - 1);
        let kept = kept.map_err(|error| self.engine_error("cannot read", error))?;
        let kept = kept.ok_or_else(|| {
            corrupt(
                self.directory.engine_path(),
                format!("batch {} is missing", index - 1),
            )
        })?;
        let added = batch.add_entries::<Entries>(ENTRIES, &[kept]);
        added.map_err(|error| self.engine_error("cannot write", error))?;
        self.write(batch, None)
    }

    fn save_start(&mut self, start: LogStart, command: Command) -> Result<(), LogError> {
        let mut batch = LogBatch::default();
        let put = batch.put(POSITIONS, LOG_START_KEY.to_vec(), start.encode_to_vec());
        put.map_err(|error| self.engine_error("cannot write", error))?;
        self.write(batch, Some(command))?;
        self.start = start;
        Ok(())
    }

    /// Deletes files that no longer hold any part of the log, if at least half of all files
    /// can be deleted (trap 9).
    fn purge(&self) -> Result<(), LogError> {
        let sizes = self.positions.iter();
        let sizes = sizes.map(|position| u64::from(position.bytes) + ENTRY_OVERHEAD_BYTES);
        let log_bytes: u64 = sizes.sum();
        let used_bytes = self.engine.get_used_size() as u64;
        if used_bytes < 2 * log_bytes + SPARE_FILES * self.file_bytes {
            return Ok(());
        }
        let purged = self.engine.purge_expired_files();
        purged
            .map(drop)
            .map_err(|error| self.engine_error("cannot purge", error))
    }

    /// Fails if files were deleted, moved or replaced while this process has them open. Everything that
    /// it writes to them would be lost when it ends.
    fn check_in_place(&self) -> Result<(), LogError> {
        let expected = self.engine.get_used_size() as u64 / self.file_bytes;
        if self.voter_state.is_in_place()? && self.count_files()? >= expected {
            return Ok(());
        }
        Err(LogError::Refused(format!(
            "files in {} were deleted, moved or replaced while this node was running. It stops because further \
             writes would be lost. Restore the directory, or {REPLACE_DIRECTORY}. Do not put log.dirs in /tmp, where the \
             system deletes old files",
            self.directory.path().display()
        )))
    }

    /// Counts the engine's files on the disk.
    fn count_files(&self) -> Result<u64, LogError> {
        let path = self.directory.engine_path();
        let files = match fs::read_dir(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(0),
            files => files.map_err(LogError::io("cannot list", &path))?,
        };
        let endings = files.filter_map(|file| Some(file.ok()?.path().extension()?.to_owned()));
        let is_of_engine = |ending: &OsString| ENDINGS.iter().any(|it| ending == it);
        Ok(endings.filter(is_of_engine).count() as u64)
    }

    fn delete_snapshots_before(&self, start: OffsetAndEpoch) -> Result<(), LogError> {
        let dir = self.directory.path();
        let snapshots = snapshot_file::list(dir)?;
        let older = snapshots.into_keys().filter(|id| id.offset < start.offset);
        older
            .into_iter()
            .try_for_each(|id| snapshot_file::delete(dir, id))
    }
}

impl Log for EngineLog {
    fn append(&mut self, batch: &RecordBatch) -> Result<(), LogError> {
        assert_eq!(
            batch.base_offset(),
            self.end,
            "batches follow each other without a gap"
        );
        self.unwritten.push(entry::encode(self.next_index(), batch));
        self.push_position(batch);
        Ok(())
    }

    fn sync(&mut self) -> Result<Offset, LogError> {
        let mut batch = LogBatch::with_capacity(self.unwritten.len());
        let added = batch.add_entries::<Entries>(ENTRIES, &self.unwritten);
        added.map_err(|error| self.engine_error("cannot write", error))?;
        self.unwritten.clear();
        self.write(batch, None)?;
        self.synced_end = self.end;
        Ok(self.end)
    }

    fn truncate(&mut self, end: Offset) -> Result<(), LogError> {
        self.sync()?;
        if end >= self.end {
            return Ok(());
        }
        let kept = self
            .positions
            .partition_point(|position| position.base < end);
        if self.positions.get(kept).is_none_or(|next| next.base != end) {
            return Err(LogError::Refused(format!(
                "The leader asked to truncate the log at offset {end}, which is inside a batch: the logs of this \
                 quorum were not written by the same leaders. Compare them with kafka-dump-log.sh before you restart \
                 any voter."
            )));
        }
        self.voter_state
            .lower_acknowledged_end(self.id_of_end(end))?;
        self.cut_at(self.start.first_index + kept as u64)?;
        self.positions.truncate(kept);
        info!("the log was truncated from offset {} to {end}", self.end);
        (self.end, self.synced_end) = (end, end);
        Ok(())
    }

    fn save_quorum_state(&mut self, state: &QuorumState) -> Result<(), LogError> {
        let end = self.id_of_end(self.synced_end);
        self.voter_state.save(state, end)?;
        self.voter_state
            .write_kafka_quorum_state(self.directory.path());
        Ok(())
    }

    fn note_committed(&mut self, end: Offset) {
        self.voter_state.note_committed(end);
    }

    fn save_acknowledged(&mut self) -> Result<(), LogError> {
        self.check_in_place()?;
        match self.voter_state.acknowledged_end().offset < self.synced_end {
            true => self
                .voter_state
                .save_acknowledged(self.id_of_end(self.synced_end)),
            false => Ok(()),
        }
    }

    fn save_acknowledged_soon(&mut self, noted: &mut Option<QuorumState>) -> Result<(), LogError> {
        self.check_in_place()?;
        let has_news =
            noted.is_some() || self.voter_state.acknowledged_end().offset < self.synced_end;
        if self.voter_state.is_syncing()? || !has_news {
            return Ok(());
        }
        let (state, end) = (noted.take(), self.id_of_end(self.synced_end));
        self.voter_state.save_soon(state.as_ref(), end)?;
        if state.is_some() {
            self.voter_state
                .write_kafka_quorum_state(self.directory.path());
        }
        Ok(())
    }

    fn read(&mut self, from: Offset, max_bytes: usize) -> Result<Vec<RecordBatch>, LogError> {
        if from >= self.end || from < Offset(self.start.offset) {
            return Ok(Vec::new());
        }
        self.sync()?;
        let first = self.locate(from);
        let mut size = 0;
        let fits = |position: &&Position| {
            size += position.bytes as usize;
            size <= max_bytes
        };
        let count = self
            .positions
            .range(first..)
            .take(READ_BATCHES)
            .take_while(fits)
            .count()
            .max(1);
        let first = self.start.first_index + first as u64;
        let mut entries = Vec::new();
        let fetched = self.engine.fetch_entries_to::<Entries>(
            ENTRIES,
            first,
            first + count as u64,
            Some(READ_BYTES.max(max_bytes)),
            &mut entries,
        );
        fetched.map_err(|error| self.engine_error("cannot read", error))?;
        let batches = entries.iter().map(entry::batch).collect::<Result<_, _>>();
        batches.map_err(|reason| corrupt(self.directory.engine_path(), reason))
    }

    fn write_snapshot_chunk(
        &mut self,
        id: OffsetAndEpoch,
        position: u64,
        bytes: &[u8],
    ) -> Result<(), LogError> {
        snapshot_file::write_chunk(self.directory.path(), id, position, bytes)
    }

    fn install_snapshot(&mut self, id: OffsetAndEpoch) -> Result<u64, LogError> {
        // After a crash the old log may still be there, with a record of another epoch before
        // this offset. So no epoch is saved.
        self.voter_state.lower_acknowledged_end(OffsetAndEpoch {
            epoch: Epoch::NONE,
            ..id
        })?;
        let length = snapshot_file::finish(self.directory.path(), id)?;
        self.begin_after(id)?;
        self.voter_state.save_acknowledged(id)?;
        self.delete_snapshots_before(id)?;
        Ok(length)
    }

    fn drop_prefix(&mut self, start: OffsetAndEpoch) -> Result<(), LogError> {
        if start.offset > Offset(self.start.offset) {
            self.sync()?;
            assert!(start.offset <= self.end, "a snapshot ends within its log");
            let dropped = self
                .positions
                .partition_point(|position| position.base < start.offset);
            let first_index = self.start.first_index + dropped as u64;
            let command = match dropped == self.positions.len() {
                true => Command::Clean,
                false => Command::Compact { index: first_index },
            };
            let start = LogStart {
                offset: start.offset.0,
                epoch: start.epoch.0,
                first_index,
            };
            self.save_start(start, command)?;
            self.positions.drain(..dropped);
            self.positions.shrink_to_fit();
            self.purge()?;
        }
        self.delete_snapshots_before(start)
    }
}

fn engine_error(what: &'static str, path: &Path, error: raft_engine::Error) -> LogError {
    let source = match error {
        raft_engine::Error::Io(source) => source,
        raft_engine::Error::Corruption(reason) => return corrupt(path.to_owned(), reason),
        error => io::Error::other(error),
    };
    LogError::Io {
        what,
        path: path.to_owned(),
        source,
    }
}

/// Returns the error behind a panic of raft-engine that was caused by a failed sync. To be called in a panic hook.
/// The engine panics so that nothing continues with a log of which it is unknown what is on the disk.
/// `metadata_log_dir` is the directory that holds the log of this process.
pub fn failed_sync(panic: &PanicHookInfo<'_>, metadata_log_dir: &Path) -> Option<LogError> {
    let place = panic.location()?.file();
    // `called `Result::unwrap()` on an `Err` value: Os { code: 5, ... }`
    let text = panic.payload().downcast_ref::<String>()?;
    let (_, code) = text.split_once("Os { code: ")?;
    let (code, _) = code.split_once(',')?;
    let code = code.parse().ok()?;
    place.contains("raft-engine").then(|| LogError::Io {
        what: "cannot sync",
        path: metadata_log_dir.join(NAME).join(ENGINE_NAME),
        source: io::Error::from_raw_os_error(code),
    })
}

pub(super) fn corrupt(path: PathBuf, reason: String) -> LogError {
    LogError::Corrupt {
        path,
        reason,
        remedy: concat!(
            "Restore the files, or move the whole directory away, ",
            replace_directory!()
        ),
    }
}
