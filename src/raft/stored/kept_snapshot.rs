//! What the retention rules must know about a snapshot: its size and its age.

use kraftd_protocol::{control_records::ControlRecord, record_batch::RecordBatch};

/// A complete snapshot on a node's disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KeptSnapshot {
    /// Size of the file.
    pub bytes: u64,
    /// Size of the part of the log that ends with this snapshot. It begins at the end of the
    /// previous snapshot, or at the start of the log.
    pub log_bytes: u64,
    /// When the last record in the snapshot was written, in milliseconds since 1970. 0 if the
    /// snapshot cannot be read, because it is useless then.
    pub timestamp_ms: i64,
}

/// Returns when the last record in a snapshot was written, according to its first batch
/// (`SnapshotHeaderRecord.LastContainedLogTimestamp`).
pub fn timestamp_ms(first: &RecordBatch) -> Option<i64> {
    let records = first.is_control().then(|| first.control_records().ok())??;
    records.into_iter().find_map(|record| match record {
        ControlRecord::SnapshotHeader(header) => Some(header.last_contained_log_timestamp),
        _ => None,
    })
}
