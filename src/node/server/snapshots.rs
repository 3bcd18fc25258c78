//! The threads that read and write snapshots. Snapshots are plain files, so the log does not have to wait for them.
//! Both threads start with the node: later, the process limit of its user may be reached.

use std::{
    path::{Path, PathBuf},
    sync::{
        Arc,
        mpsc::{self, Receiver, Sender},
    },
    time::{Duration, Instant},
};

use bytes::Bytes;
use kraftd_controller::SnapshotBatches;
use kraftd_protocol::OffsetAndEpoch;
use kraftd_raft::SnapshotRead;

use super::{
    die,
    inbox::Inbox,
    input::Input,
    replies::Replies,
    runtime::{SpawnError, spawn_thread},
};
use crate::{
    driver::{snapshot_event, with_snapshot_part},
    log::{LogError, snapshot_file},
};

/// The handle of these threads.
pub(crate) struct SnapshotThreads {
    reads: Sender<SnapshotRead>,
    writes: Sender<(OffsetAndEpoch, SnapshotBatches)>,
}

impl SnapshotThreads {
    /// `directory` is `__cluster_metadata-0`.
    pub(super) fn start(
        directory: PathBuf,
        inbox: Arc<Inbox>,
        replies: Arc<Replies>,
    ) -> Result<SnapshotThreads, SpawnError> {
        let (reads, queue) = mpsc::channel();
        let served = directory.clone();
        spawn_thread("snapshot-reads", move || serve(&served, &queue, &replies))?;
        let (writes, queue) = mpsc::channel();
        spawn_thread("snapshot-writes", move || {
            write_all(&directory, &queue, &inbox)
        })?;
        Ok(SnapshotThreads { reads, writes })
    }

    /// Queues a read. The queue needs no limit: a connection has one request in flight, so there are never more
    /// reads than connections.
    pub(super) fn read(&self, read: SnapshotRead) {
        // The thread only ends with the process.
        let _ending = self.reads.send(read);
    }

    /// Queues a snapshot to be written.
    pub(super) fn write(&self, id: OffsetAndEpoch, batches: SnapshotBatches) {
        // The thread only ends with the process.
        let _ending = self.writes.send((id, batches));
    }
}

fn write_all(directory: &Path, queue: &Receiver<(OffsetAndEpoch, SnapshotBatches)>, inbox: &Inbox) {
    for (id, batches) in queue {
        let written = snapshot_file::write(directory, id, batches);
        match snapshot_event(id, written) {
            Ok(event) => inbox.push(Input::Log(event)),
            Err(error) => die(&error.to_string()),
        }
    }
}

/// How long a snapshot that passed its check is trusted before it is checked again. A check reads the whole
/// file. If many replicas start to fetch it at the same time, one check for each would take longer than they
/// wait.
const TRUST: Duration = Duration::from_secs(60);

fn serve(directory: &Path, queue: &Receiver<SnapshotRead>, replies: &Replies) {
    let mut checked = None;
    for read in queue {
        if !replies.is_awaited(read.token) {
            continue;
        }
        let part = read_part(
            directory,
            read.id,
            read.position,
            read.max_bytes,
            &mut checked,
        );
        match with_snapshot_part(read, part) {
            Ok((token, response)) => replies.send(token, response),
            Err(error) => die(&error.to_string()),
        }
    }
}

/// Reads part of a snapshot. Checks the whole file first when a fetch begins, so that no replica receives a
/// corrupt snapshot: it would fetch all of it, find the damage, and blame its own disk.
fn read_part(
    directory: &Path,
    id: OffsetAndEpoch,
    position: u64,
    max_bytes: usize,
    checked: &mut Option<(OffsetAndEpoch, Instant)>,
) -> Result<Bytes, LogError> {
    let is_sound = |(known, at): (OffsetAndEpoch, Instant)| known == id && at.elapsed() < TRUST;
    if position == 0 && !checked.is_some_and(is_sound) {
        snapshot_file::check(directory, id)?;
        *checked = Some((id, Instant::now()));
    }
    snapshot_file::read(directory, id, position, max_bytes)
}

#[cfg(test)]
mod tests {
    use kraftd_protocol::{
        Epoch, Offset,
        record_batch::RecordBatch,
        records::{MetadataRecord, NoOpRecord},
    };

    use super::*;

    /// If a hundred brokers start at the same time, the last one must not wait for ninety-nine checks of the
    /// file.
    #[test]
    fn the_checksums_of_a_snapshot_are_verified_once_a_minute() {
        let dir = tempfile::tempdir().expect("a folder");
        let id = OffsetAndEpoch {
            offset: Offset(7),
            epoch: Epoch(1),
        };
        let record = MetadataRecord::from(NoOpRecord::default());
        let batch = RecordBatch::of_records(Offset(0), id.epoch, 0, [(&record, 0)]);
        let bytes = batch.expect("a batch").bytes().clone();
        snapshot_file::write(dir.path(), id, [bytes.clone()]).expect("writes");
        let mut checked = None;
        let mut read = || read_part(dir.path(), id, 0, 100, &mut checked);
        assert_eq!(read().expect("sound"), bytes);
        let path = snapshot_file::path(dir.path(), id);
        std::fs::remove_file(&path).expect("it was there");
        std::fs::write(&path, b"rot").expect("writes");
        assert_eq!(read().expect("trusted"), Bytes::from_static(b"rot"));
        checked = None;
        let error = read_part(dir.path(), id, 0, 100, &mut checked).expect_err("rotten");
        assert!(matches!(error, LogError::Corrupt { .. }), "{error}");
    }
}
