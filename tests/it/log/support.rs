//! Helpers for the tests of the log.

use std::{path::Path, thread, time::Duration};

use bytes::Bytes;
use kraftd::{
    log::{LogError, Recovered, directory::MetadataDirectory, engine::EngineLog},
    protocol::{
        Epoch, NodeId, Offset, OffsetAndEpoch, Uuid,
        record_batch::RecordBatch,
        records::{ConfigRecord, MetadataRecord},
    },
};

/// How many times a test tries to take a lock that is held, 10 ms apart.
const LOCK_ATTEMPTS: usize = 300;

/// Opens a log, which may just have been closed.
pub fn open_log(
    dir: &Path,
    node_id: NodeId,
    directory_id: Uuid,
) -> Result<(EngineLog, Recovered), LogError> {
    while_locked(|| EngineLog::open(MetadataDirectory::open(dir)?, node_id, directory_id))
}

/// Tries again while the lock of the engine is held. If another test starts a process at this moment, that process
/// holds the lock between its fork and its exec. The product itself fails at once.
pub fn while_locked<T>(open: impl Fn() -> Result<T, LogError>) -> Result<T, LogError> {
    for _ in 1..LOCK_ATTEMPTS {
        match open() {
            Err(error) if error.to_string().contains("Failed to lock file") => {
                thread::sleep(Duration::from_millis(10));
            }
            opened => return opened,
        }
    }
    open()
}

/// Returns a batch with one record of the given length.
pub fn batch(base_offset: Offset, epoch: i32, length: usize) -> RecordBatch {
    let record = MetadataRecord::from(ConfigRecord {
        name: format!("{base_offset}"),
        value: Some("v".repeat(length)),
        ..Default::default()
    });
    RecordBatch::of_records(base_offset, Epoch(epoch), 7, [(&record, 0)]).expect("encodes")
}

pub const BIG_BATCH_RECORDS: i64 = 32;

/// Returns a batch of about 1 MiB.
pub fn big_batch(base_offset: Offset, epoch: i32) -> RecordBatch {
    let record = MetadataRecord::from(ConfigRecord {
        name: format!("{base_offset}"),
        value: Some("v".repeat(32_000)),
        ..Default::default()
    });
    let records = (0..BIG_BATCH_RECORDS).map(|_| (&record, 0));
    RecordBatch::of_records(base_offset, Epoch(epoch), 7, records).expect("encodes")
}

pub fn snapshot_id(offset: i64, epoch: i32) -> OffsetAndEpoch {
    OffsetAndEpoch {
        offset: Offset(offset),
        epoch: Epoch(epoch),
    }
}

/// Returns the content of a snapshot with one batch.
pub fn snapshot() -> Bytes {
    batch(Offset(0), 1, 20).bytes().clone()
}
