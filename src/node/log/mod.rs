//! The durable state of one node: the metadata log, the snapshots, and what a voter must remember apart from the
//! log. No other module reads or writes these files.
//!
//! [`engine::EngineLog`] implements [`Log`] on raft-engine. The tests also implement it on a simulated disk
//! (`tests/support/src/memory_log.rs`). [`recovery`] decides for both what a start does.

/// Instructions in error messages for giving a node an empty directory and getting its records back. They must be
/// right for a quorum of any size, because this node may have the only copy of the log.
macro_rules! replace_directory {
    () => {
        "format an empty one with the same cluster id, and start while the other voters are up. If the voters are in \
         the log, then remove the old voter and add this one. If this is the only voter, or no leader is \
         elected without it, keep the directory and run `kraftd recover FILE` instead"
    };
}
const REPLACE_DIRECTORY: &str = replace_directory!();

pub mod adopted;
pub mod backup;
pub mod bootstrap;
pub mod directory;
mod durable;
pub mod engine;
pub mod ensemble;
pub mod kafka;
mod loss;
pub mod lost_majority;
pub mod meta_properties;
pub mod reader;
pub mod recovery;
pub mod snapshot_file;
mod switch;
mod voter_state;
pub mod zookeeper;

use std::{
    io,
    path::{Path, PathBuf},
};

use kraftd_protocol::{Epoch, Offset, OffsetAndEpoch, record_batch::RecordBatch};
use kraftd_raft::stored::QuorumState;
pub use kraftd_raft::stored::Recovered;
use rustix::io::Errno;
use thiserror::Error;
pub(crate) use voter_state::BackgroundSync;

/// An error of the log. Every error except [`LogError::SnapshotNotFound`] ends the process.
#[derive(Debug, Error)]
pub enum LogError {
    #[error("{what} {}: {source}{}", .path.display(), remedy(.source))]
    Io {
        what: &'static str,
        path: PathBuf,
        source: io::Error,
    },
    /// This node must not use the directory. The text says what to do.
    #[error("{0}")]
    Refused(String),
    /// Data on disk is not what was written.
    #[error("{}: {reason}. {remedy}", .path.display())]
    Corrupt {
        path: PathBuf,
        reason: String,
        remedy: &'static str,
    },
    #[error("there is no snapshot {0}")]
    SnapshotNotFound(OffsetAndEpoch),
}

/// Returns advice on an I/O error, if the operating system's message does not say what to do.
fn remedy(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::StorageFull => {
            ". Free space on this disk and start again: nothing that was acknowledged is lost"
        }
        io::ErrorKind::PermissionDenied => {
            ". The user that runs this node must be able to read and write there. If another user formatted the \
             directory in log.dirs, run chown -R USER DIR as root"
        }
        io::ErrorKind::ReadOnlyFilesystem => {
            ". Mount the file system read-write. The kernel may have made it read-only after a disk error: see the \
             system log"
        }
        _ if error.raw_os_error() == Some(Errno::IO.raw_os_error()) => {
            concat!(
                ". The disk failed: see the system log. If the disk works again, restart this node. If not, give \
                 this node a directory on another disk: ",
                replace_directory!()
            )
        }
        io::ErrorKind::NotADirectory => ". log.dirs and metadata.log.dir must name directories",
        _ => "",
    }
}

impl LogError {
    /// Returns whether the disk, or the quota of this user, is full.
    pub(crate) fn is_out_of_space(&self) -> bool {
        let full = [io::ErrorKind::StorageFull, io::ErrorKind::QuotaExceeded];
        matches!(self, LogError::Io { source, .. } if full.contains(&source.kind()))
    }

    fn io<'a>(what: &'static str, path: &'a Path) -> impl FnOnce(io::Error) -> LogError + 'a {
        move |source| LogError::Io {
            what,
            path: path.to_owned(),
            source,
        }
    }
}

/// Returns for each snapshot the size of the part of the log between the previous snapshot and this one.
/// `batches` has the base offset and size of each batch.
pub fn part_sizes<'a>(
    snapshots: impl Iterator<Item = &'a OffsetAndEpoch>,
    batches: impl Iterator<Item = (Offset, u64)>,
) -> impl Iterator<Item = u64> {
    let mut batches = batches.peekable();
    snapshots.map(move |id| {
        let part = std::iter::from_fn(|| batches.next_if(|(base, _)| *base < id.offset));
        part.map(|(_, bytes)| bytes).sum()
    })
}

/// The epochs in a log, each with the offset at which it began, in ascending order.
pub(crate) type Epochs = Vec<(Epoch, Offset)>;

/// The metadata log of a node. All calls come from one thread, in order.
pub trait Log {
    /// Appends a batch. It may be lost until [`Log::sync`] has returned.
    fn append(&mut self, batch: &RecordBatch) -> Result<(), LogError>;

    /// Makes all appended batches durable, with a single sync, and returns the end offset of the log.
    fn sync(&mut self) -> Result<Offset, LogError>;

    /// Removes all records from `end` on. Durable on return.
    fn truncate(&mut self, end: Offset) -> Result<(), LogError>;

    /// Saves the epoch, the vote and the leader. Durable on return.
    fn save_quorum_state(&mut self, state: &QuorumState) -> Result<(), LogError>;

    /// Notes that everything before `end` is committed. This is saved with the acknowledged end.
    fn note_committed(&mut self, end: Offset);

    /// Saves durably how much of the log this voter has acknowledged, so that a later start can detect lost
    /// records. This costs a sync of its own, so it is not called for each append, but when there is time.
    fn save_acknowledged(&mut self) -> Result<(), LogError>;

    /// Like [`Log::save_acknowledged`], but it need not wait for the disk, and does nothing while an earlier save runs.
    /// Otherwise it also takes and saves `noted`, a quorum state in which only the leader has changed.
    fn save_acknowledged_soon(&mut self, noted: &mut Option<QuorumState>) -> Result<(), LogError> {
        if let Some(state) = noted.take() {
            self.save_quorum_state(&state)?;
        }
        self.save_acknowledged()
    }

    /// Returns whole batches, beginning with the one that holds `from`: at most `max_bytes`,
    /// but at least one batch if there is one.
    fn read(&mut self, from: Offset, max_bytes: usize) -> Result<Vec<RecordBatch>, LogError>;

    /// Writes a chunk of a snapshot that is being fetched. A chunk at position 0 restarts the file.
    fn write_snapshot_chunk(
        &mut self,
        id: OffsetAndEpoch,
        position: u64,
        bytes: &[u8],
    ) -> Result<(), LogError>;

    /// Makes a fetched snapshot the start of the log, and drops the previous log. Durable on
    /// return. Returns the size of the snapshot in bytes.
    fn install_snapshot(&mut self, id: OffsetAndEpoch) -> Result<u64, LogError>;

    /// Moves the start of the log to the end of snapshot `start`, and deletes older snapshots.
    fn drop_prefix(&mut self, start: OffsetAndEpoch) -> Result<(), LogError>;
}
