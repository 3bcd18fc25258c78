//! Snapshots as files. They have the format and the names of Kafka's `.checkpoint` files (KIP-630). So
//! `kafka-dump-log` and `kafka-metadata-shell` can read them, and they are sent to replicas unchanged. They are
//! plain files, so any thread may write or read them.
//!
//! A snapshot is written as `<id>.checkpoint.part`, or fetched as `<id>.checkpoint.fetched.part`, and then synced
//! and renamed. It never changes after that, so a file with its final name is complete.
//!
//! A file is synced every 4 MiB while it grows, so that syncs of the log do not wait for all of it. A fetched snapshot
//! is checked before it replaces the log.

use std::{
    collections::BTreeMap,
    ffi::OsStr,
    fs::{self, File, OpenOptions, Permissions},
    io::{self, BufReader, BufWriter, Read, Write},
    os::unix::fs::{FileExt, OpenOptionsExt, PermissionsExt},
    path::{Path, PathBuf},
};

use bytes::{Bytes, BytesMut};
use kraftd_protocol::{
    Epoch, Offset, OffsetAndEpoch,
    control_records::{ControlRecord, SnapshotFooterRecord, SnapshotHeaderRecord},
    record_batch::{MAX_SNAPSHOT_BATCH_BYTES, RecordBatch},
};
use kraftd_raft::stored::kept_snapshot;

use super::{
    LogError, directory,
    durable::{self, OWNER_ONLY},
};
use crate::files;

const SUFFIX: &str = ".checkpoint";
const PART_SUFFIX: &str = ".checkpoint.part";
/// Suffix of a snapshot that is being fetched. This node may write a snapshot of its own at the same time.
const FETCHED_SUFFIX: &str = ".checkpoint.fetched.part";
const DELETED_SUFFIX: &str = ".checkpoint.deleted";
/// Id of the file that `format` writes for a quorum whose voters are kept in the log, and that of Kafka 4.4 for every
/// quorum. It is not a snapshot of the log.
pub(super) const BOOTSTRAP_ID: OffsetAndEpoch = OffsetAndEpoch {
    epoch: Epoch(0),
    offset: Offset(0),
};
const READ_BYTES: usize = 1 << 20;
/// A snapshot is synced in pieces of this size. Otherwise a sync of the log could wait until the whole snapshot is on
/// disk.
const SYNC_BYTES: u64 = 4 << 20;

pub fn path(dir: &Path, id: OffsetAndEpoch) -> PathBuf {
    dir.join(format!("{id}{SUFFIX}"))
}

fn part_path(dir: &Path, id: OffsetAndEpoch) -> PathBuf {
    dir.join(format!("{id}{PART_SUFFIX}"))
}

fn fetched_path(dir: &Path, id: OffsetAndEpoch) -> PathBuf {
    dir.join(format!("{id}{FETCHED_SUFFIX}"))
}

/// Parses the name of a snapshot file (`%020d-%010d.checkpoint`).
fn parse_name(name: &str) -> Option<OffsetAndEpoch> {
    let (offset, epoch) = name.strip_suffix(SUFFIX)?.split_once('-')?;
    let well_formed = offset.len() == 20 && epoch.len() == 10;
    let id = OffsetAndEpoch {
        epoch: Epoch(epoch.parse().ok()?),
        offset: Offset(offset.parse().ok()?),
    };
    (well_formed && id.epoch.0 >= 0 && id.offset.0 >= 0).then_some(id)
}

/// Returns the complete snapshots in a directory, with their sizes.
pub fn list(dir: &Path) -> Result<BTreeMap<OffsetAndEpoch, u64>, LogError> {
    let mut snapshots = BTreeMap::new();
    let entries = fs::read_dir(dir).map_err(LogError::io("cannot list", dir))?;
    for entry in entries {
        let entry = entry.map_err(LogError::io("cannot list", dir))?;
        let name = entry.file_name();
        if let Some(id) = parse_name(&name.to_string_lossy()).filter(|id| *id != BOOTSTRAP_ID) {
            let metadata = entry
                .metadata()
                .map_err(LogError::io("cannot stat", &entry.path()))?;
            snapshots.insert(id, metadata.len());
        }
    }
    Ok(snapshots)
}

/// Returns when the last record in a snapshot was written. See [`kept_snapshot::timestamp_ms`].
pub fn timestamp_ms(dir: &Path, id: OffsetAndEpoch) -> Option<i64> {
    let first = batches(dir, id).ok()?.next()?.ok()?;
    kept_snapshot::timestamp_ms(&first)
}

/// Returns the records about the voters in a snapshot. There are none if they are static.
pub fn voters(dir: &Path, id: OffsetAndEpoch) -> Result<Vec<ControlRecord>, LogError> {
    let mut batches = batches(dir, id)?;
    let first = batches.next().transpose()?;
    let records = first.map(|first| first.voter_records()).transpose();
    let records = records.map_err(|error| batches.corrupt(error.to_string()))?;
    let records = records.unwrap_or_default().into_iter();
    Ok(records.map(|(_, record)| record).collect())
}

/// Returns the voters with which `format` has begun a quorum that keeps them in the log. There are none if it is
/// static, or if the node was formatted to join one.
pub fn first_voters(dir: &Path) -> Result<Vec<ControlRecord>, LogError> {
    match path(dir, BOOTSTRAP_ID).exists() {
        true => voters(dir, BOOTSTRAP_ID),
        false => Ok(Vec::new()),
    }
}

/// Writes the first voters of a quorum that keeps them in the log, in the form of Kafka's `Formatter`.
pub fn write_first_voters(
    metadata_log_dir: &Path,
    voters: Vec<ControlRecord>,
    now_ms: i64,
) -> Result<(), LogError> {
    let dir = &metadata_log_dir.join(directory::NAME);
    if !dir.exists() {
        durable::create_directory(dir)?;
    }
    let header = ControlRecord::SnapshotHeader(SnapshotHeaderRecord {
        last_contained_log_timestamp: now_ms,
        ..Default::default()
    });
    let mut records = vec![header];
    records.extend(voters);
    let footer = [ControlRecord::SnapshotFooter(
        SnapshotFooterRecord::default(),
    )];
    let batch = |base, records: &[ControlRecord]| {
        let batch = RecordBatch::of_control_records(base, Epoch(0), now_ms, records);
        batch.expect("these records have a fixed form")
    };
    let first = batch(Offset(0), &records);
    let last = batch(first.end_offset(), &footer);
    let batches = [first, last].map(|batch| batch.bytes().clone());
    write(dir, BOOTSTRAP_ID, batches).map(drop)
}

/// Returns whether this is the name of a file that `format` writes into `__cluster_metadata-0`, or of an unfinished
/// one.
pub(super) fn is_of_format(name: &OsStr) -> bool {
    let name = name.to_string_lossy();
    name.starts_with(&BOOTSTRAP_ID.to_string())
}

/// Deletes the first voters that an interrupted `format` has left. Durable on return.
pub fn delete_first_voters(metadata_log_dir: &Path) -> Result<(), LogError> {
    let dir = &metadata_log_dir.join(directory::NAME);
    match path(dir, BOOTSTRAP_ID).exists() {
        true => {
            delete(dir, BOOTSTRAP_ID)?;
            durable::sync_directory(dir)
        }
        false => Ok(()),
    }
}

/// Deletes the files that a crash left behind: incomplete snapshots, and those that were being deleted.
pub(crate) fn delete_leftovers(dir: &Path) -> Result<(), LogError> {
    delete_ending(dir, &[PART_SUFFIX, FETCHED_SUFFIX, DELETED_SUFFIX])
}

fn delete_ending(dir: &Path, suffixes: &[&str]) -> Result<(), LogError> {
    for entry in fs::read_dir(dir).map_err(LogError::io("cannot list", dir))? {
        let path = entry.map_err(LogError::io("cannot list", dir))?.path();
        let name = path.to_string_lossy();
        if suffixes.iter().any(|suffix| name.ends_with(suffix)) {
            fs::remove_file(&path).map_err(LogError::io("cannot delete", &path))?;
        }
    }
    Ok(())
}

/// Writes a whole snapshot and returns its length. Durable on return.
pub fn write(
    dir: &Path,
    id: OffsetAndEpoch,
    batches: impl IntoIterator<Item = Bytes>,
) -> Result<u64, LogError> {
    let part = part_path(dir, id);
    let written = durable::write(&part, &path(dir, id), OWNER_ONLY, |file| {
        fill(file, batches)?;
        file.set_permissions(read_only())
    });
    if written.is_err() {
        // The log may need the space.
        let _may_be_complete = fs::remove_file(&part);
    }
    written
}

/// Writes a file of batches with any name. Durable on return.
pub fn write_as(
    dir: &Path,
    name: &str,
    batches: impl IntoIterator<Item = Bytes>,
) -> Result<u64, LogError> {
    let (part, path) = (dir.join(format!("{name}.part")), dir.join(name));
    durable::write(&part, &path, OWNER_ONLY, |file| fill(file, batches))
}

pub(super) fn fill(file: &mut File, batches: impl IntoIterator<Item = Bytes>) -> io::Result<()> {
    let mut writer = BufWriter::with_capacity(1 << 20, SyncingWriter { file, position: 0 });
    let mut batches = batches.into_iter();
    batches.try_for_each(|batch| writer.write_all(&batch))?;
    writer.flush()
}

/// Writes to a file from `position` on, and syncs it at each multiple of [`SYNC_BYTES`].
struct SyncingWriter<'a> {
    file: &'a File,
    position: u64,
}

impl Write for SyncingWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let room = (SYNC_BYTES - self.position % SYNC_BYTES) as usize;
        let written = self
            .file
            .write_at(&bytes[..bytes.len().min(room)], self.position)?;
        self.position += written as u64;
        if written == room {
            self.file.sync_data()?;
        }
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Writes a chunk of a snapshot that is being fetched. The first chunk deletes the files of earlier downloads that
/// were given up, because each of them may be large.
pub(crate) fn write_chunk(
    dir: &Path,
    id: OffsetAndEpoch,
    position: u64,
    bytes: &[u8],
) -> Result<(), LogError> {
    if position == 0 {
        delete_ending(dir, &[FETCHED_SUFFIX])?;
    }
    let part = fetched_path(dir, id);
    OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(position == 0)
        .mode(OWNER_ONLY)
        .open(&part)
        .and_then(|ref file| SyncingWriter { file, position }.write_all(bytes))
        .map_err(LogError::io("cannot write", &part))
}

/// Gives a completely fetched snapshot its final name and returns its length. Durable on return.
pub fn finish(dir: &Path, id: OffsetAndEpoch) -> Result<u64, LogError> {
    let part = fetched_path(dir, id);
    fs::set_permissions(&part, read_only()).map_err(LogError::io("cannot protect", &part))?;
    durable::complete(&part, &path(dir, id))
}

/// Returns the permissions of a complete snapshot. It never changes; Kafka's snapshots are read-only, too. The
/// permissions are set before the file gets its final name, because it may be deleted as soon as it has that name.
fn read_only() -> Permissions {
    Permissions::from_mode(0o400)
}

/// Deletes a snapshot. It is not an error if the snapshot does not exist.
pub fn delete(dir: &Path, id: OffsetAndEpoch) -> Result<(), LogError> {
    let path = path(dir, id);
    match fs::remove_file(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        deleted => deleted.map_err(LogError::io("cannot delete", &path)),
    }
}

/// Reads up to `max_bytes` of a snapshot, beginning at `position`.
pub fn read(
    dir: &Path,
    id: OffsetAndEpoch,
    position: u64,
    max_bytes: usize,
) -> Result<Bytes, LogError> {
    let path = path(dir, id);
    let file = open(&path, id)?;
    let length = file
        .metadata()
        .map_err(LogError::io("cannot stat", &path))?
        .len();
    let available = usize::try_from(length.saturating_sub(position)).unwrap_or(usize::MAX);
    let mut bytes = vec![0; available.min(max_bytes)];
    file.read_exact_at(&mut bytes, position)
        .map_err(LogError::io("cannot read", &path))?;
    Ok(bytes.into())
}

fn open(path: &Path, id: OffsetAndEpoch) -> Result<File, LogError> {
    match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            Err(LogError::SnapshotNotFound(id))
        }
        opened => opened.map_err(LogError::io("cannot open", path)),
    }
}

/// Iterates over the batches of a snapshot, and checks each of them.
pub struct Batches {
    path: PathBuf,
    reader: BufReader<File>,
    /// Bytes that have been read, but not yet split into batches.
    pending: Bytes,
    ended: bool,
}

/// Reads a whole snapshot to check that it is not corrupt.
pub fn check(dir: &Path, id: OffsetAndEpoch) -> Result<(), LogError> {
    batches(dir, id)?.try_for_each(|batch| batch.map(drop))
}

/// Opens a snapshot for loading.
pub fn batches(dir: &Path, id: OffsetAndEpoch) -> Result<Batches, LogError> {
    let path = path(dir, id);
    open(&path, id).map(|file| Batches::new(path, BufReader::new(file)))
}

/// Opens a completely fetched snapshot, before [`finish`] gives it its final name.
pub(crate) fn fetched_batches(dir: &Path, id: OffsetAndEpoch) -> Result<Batches, LogError> {
    batches_of(&fetched_path(dir, id))
}

/// Opens any file that has the format of a snapshot.
pub fn batches_of(path: &Path) -> Result<Batches, LogError> {
    let file = files::open(path).map_err(LogError::io("cannot open", path))?;
    Ok(Batches::new(path.to_owned(), file))
}

impl Batches {
    fn new(path: PathBuf, reader: BufReader<File>) -> Batches {
        Batches {
            path,
            reader,
            pending: Bytes::new(),
            ended: false,
        }
    }

    fn next_batch(&mut self) -> Result<Option<RecordBatch>, LogError> {
        loop {
            let mut bytes = self.pending.clone();
            let split = RecordBatch::split_off(&mut bytes);
            if let Some(batch) = split.map_err(|error| self.corrupt(error.to_string()))? {
                self.pending = bytes;
                return Ok(Some(batch));
            }
            let mut longer = BytesMut::with_capacity(self.pending.len() + READ_BYTES);
            longer.extend_from_slice(&self.pending);
            longer.resize(self.pending.len() + READ_BYTES, 0);
            let read = self.reader.read(&mut longer[self.pending.len()..]);
            let count = read.map_err(LogError::io("cannot read", &self.path))?;
            match (count, self.pending.len()) {
                (0, 0) => return Ok(None),
                (0, left) => {
                    return Err(
                        self.corrupt(format!("it ends with an incomplete batch of {left} bytes"))
                    );
                }
                (_, length) if length > MAX_SNAPSHOT_BATCH_BYTES => {
                    return Err(self.corrupt("a batch exceeds the maximum size".to_owned()));
                }
                (count, length) => longer.truncate(length + count),
            }
            self.pending = longer.freeze();
        }
    }

    /// Returns an error that says what is wrong with this file.
    pub fn corrupt(&self, reason: String) -> LogError {
        LogError::Corrupt {
            path: self.path.clone(),
            reason,
            remedy: "Move the file away and start again. An older snapshot and the log may have the same records. If \
                they do not, the next start says what to do",
        }
    }
}

impl Iterator for Batches {
    type Item = Result<RecordBatch, LogError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.ended {
            return None;
        }
        let next = self.next_batch().transpose();
        self.ended = !matches!(next, Some(Ok(_)));
        next
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    /// Accepts every write and fails every sync, so a result shows whether there was a sync.
    const UNSYNCABLE: &str = "/dev/null";
    const MIB: usize = 1 << 20;

    #[test]
    fn a_snapshot_is_synced_while_it_is_written() {
        let mut file = File::options().write(true).open(UNSYNCABLE).expect("opens");
        let batches = |count| vec![Bytes::from(vec![0; MIB]); count];
        assert!(fill(&mut file, batches(3)).is_ok());
        assert!(fill(&mut file, batches(5)).is_err());
    }

    #[test]
    fn a_snapshot_is_synced_while_it_is_fetched() {
        let dir = tempfile::tempdir().expect("a folder");
        symlink(UNSYNCABLE, fetched_path(dir.path(), BOOTSTRAP_ID)).expect("links");
        let is_synced = |mib: &usize| {
            write_chunk(dir.path(), BOOTSTRAP_ID, (mib * MIB) as u64, &vec![0; MIB]).is_err()
        };
        assert_eq!((1..10).filter(is_synced).collect::<Vec<_>>(), [3, 7]);
    }

    #[test]
    fn a_batch_is_intact_if_it_is_synced_in_pieces() {
        let dir = tempfile::tempdir().expect("a folder");
        let batch: Bytes = (0..251).cycle().take(5 * MIB).collect();
        write(dir.path(), BOOTSTRAP_ID, [batch.clone(), batch.clone()]).expect("writes");
        let written = read(dir.path(), BOOTSTRAP_ID, 0, usize::MAX).expect("reads");
        assert!(written == batch.repeat(2));
    }
}
