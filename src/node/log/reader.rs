//! Reads the log of a node without changing it. Nothing is repaired or truncated, so the node may be running.

use std::{
    fs, io,
    ops::RangeInclusive,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
};

use kraftd_protocol::{Offset, OffsetAndEpoch, record_batch::RecordBatch};
use tempfile::TempDir;

use super::{
    LogError,
    adopted::Adoption,
    directory::{ENGINE_NAME, NAME},
    engine::{
        self, ENTRIES, Engine, LogStart,
        entry::{self, Entries},
    },
};

/// Maximum number of attempts to open a log. A running node may delete a file after it was listed and
/// before it is opened; then all files are listed again.
const ATTEMPTS: u32 = 10;

/// Iterates over the batches of a log, oldest first. A thread must not read more than one log,
/// because raft-engine caches what a thread has read.
pub struct LogReader {
    engine: Engine,
    path: PathBuf,
    start: LogStart,
    indexes: RangeInclusive<u64>,
}

/// Returns the directory that holds the log and the snapshots. `dir` is either
/// `__cluster_metadata-0`, its parent directory, or the directory of an adopted node.
pub fn metadata_directory(dir: &Path) -> PathBuf {
    let adoption = Adoption::read(dir).ok().flatten();
    let of_controller = adoption.map(|it| it.controller_dir(dir).join(NAME));
    let mut places = [of_controller, Some(dir.join(NAME))].into_iter().flatten();
    places
        .find(|place| place.is_dir())
        .or_else(|| Adoption::log_without_note(dir))
        .unwrap_or_else(|| dir.to_owned())
}

/// Opens the log in `__cluster_metadata-0`, or returns `None` if there is no log of kraftd.
///
/// The engine locks the directory that it opens, and a running node holds that lock. So the engine is given a
/// temporary directory with links to the files, which is deleted before this returns.
pub fn open(metadata_directory: &Path) -> Result<Option<LogReader>, LogError> {
    let path = metadata_directory.join(ENGINE_NAME);
    if !path.is_dir() {
        return Ok(None);
    }
    let mut opened = open_linked(&path);
    for _ in 1..ATTEMPTS {
        match &opened {
            Err(LogError::Io { source, .. }) if source.kind() == io::ErrorKind::NotFound => {
                opened = open_linked(&path);
            }
            Ok(_) | Err(_) => break,
        }
    }
    opened.map(Some)
}

fn open_linked(path: &Path) -> Result<LogReader, LogError> {
    let links = link_files(path).map_err(LogError::io("cannot link to the files of", path))?;
    let reader = LogReader::new(path, links.path())?;
    let place = links.path().to_owned();
    links
        .close()
        .map_err(LogError::io("cannot remove", &place))?;
    Ok(reader)
}

fn link_files(path: &Path) -> io::Result<TempDir> {
    let path = fs::canonicalize(path)?;
    let links = tempfile::Builder::new().prefix("kraftd-dump-").tempdir()?;
    for ending in engine::ENDINGS {
        for entry in fs::read_dir(&path)? {
            let file = entry?.path();
            if file.extension().is_some_and(|it| it == ending) {
                symlink(
                    &file,
                    links.path().join(file.file_name().unwrap_or_default()),
                )?;
            }
        }
    }
    Ok(links)
}

/// Opens the log of a node that is not running, without a temporary directory.
pub(super) fn open_stopped(metadata_directory: &Path) -> Result<Option<LogReader>, LogError> {
    let path = metadata_directory.join(ENGINE_NAME);
    path.is_dir()
        .then(|| LogReader::new(&path, &path))
        .transpose()
}

impl LogReader {
    /// Opens the log at `path`. The files are read through `dir`.
    fn new(path: &Path, dir: &Path) -> Result<LogReader, LogError> {
        let engine = engine::open_read_only(path, dir)?;
        let start = engine::saved_start(&engine, path)?.unwrap_or(LogStart::ZERO);
        let indexes = start.first_index..=engine.last_index(ENTRIES).unwrap_or_default();
        Ok(LogReader {
            engine,
            path: path.to_owned(),
            start,
            indexes,
        })
    }

    /// Returns the snapshot that precedes the log, or `None` if the log begins at offset zero.
    pub fn start(&self) -> Option<OffsetAndEpoch> {
        Some(self.start.id()).filter(|id| id.offset > Offset(0))
    }

    /// Returns the end offset of the last batch, or of the snapshot before the log if there is no batch.
    pub(super) fn end(&self) -> Result<Offset, LogError> {
        match self.indexes.is_empty() {
            true => Ok(self.start.id().offset),
            false => Ok(self.batch(*self.indexes.end())?.end_offset()),
        }
    }

    fn batch(&self, index: u64) -> Result<RecordBatch, LogError> {
        let corrupt =
            |reason: String| engine::corrupt(self.path.clone(), format!("batch {index}: {reason}"));
        let entry = self.engine.get_entry::<Entries>(ENTRIES, index);
        let entry = entry.map_err(|error| corrupt(error.to_string()))?;
        let entry = entry.ok_or_else(|| corrupt("is missing".to_owned()))?;
        entry::batch(&entry).map_err(corrupt)
    }
}

impl Iterator for LogReader {
    type Item = Result<RecordBatch, LogError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.indexes.next().map(|index| self.batch(index))
    }
}
