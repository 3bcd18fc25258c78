//! The entries of raft-engine: each consists of a small header and a batch as Kafka sends it.
//!
//! The directory has `<number>.raftlog` files of 4 MiB, whose space is reserved 2 MiB at a time, `<number>.rewrite`
//! files with old entries that were moved, and `LOCK`. The values are protobuf:
//!
//! - In region 1, the key is the number of the batch, which begins at 1 and is never reused. The value is a
//!   `BytesValue` with the length of the header as a varint, the header (field 1: that number), and the batch.
//! - In region 2, the key `log-start` has the first offset (field 1, `int64`), the epoch of the record before it (field
//!   2, `int32`), and the number of the first batch (field 3, `uint64`).

use bytes::Bytes;
use kraftd_protocol::record_batch::RecordBatch;
use prost::{DecodeError, Message};
use protobuf::well_known_types::BytesValue;
use raft_engine::MessageExt;

/// Precedes the batch in every entry.
#[derive(Clone, PartialEq, Message)]
struct EntryHeader {
    /// Ordinal of the batch in this log, counted from 1. The count does not restart when the
    /// start of the log moves.
    #[prost(uint64, tag = "1")]
    index: u64,
}

/// Tells raft-engine how to find the index of an entry. To the engine, an entry is otherwise
/// just a sequence of bytes.
pub(in crate::log) struct Entries;

impl MessageExt for Entries {
    type Entry = BytesValue;

    fn index(entry: &BytesValue) -> u64 {
        // The header is always valid: the engine only calls this for entries that this
        // process wrote, or whose checksum matched.
        split(entry).map_or(0, |(header, _)| header.index)
    }
}

pub(in crate::log) fn encode(index: u64, batch: &RecordBatch) -> BytesValue {
    let header = EntryHeader { index };
    let mut value = header.encode_length_delimited_to_vec();
    value.extend_from_slice(batch.bytes());
    let mut entry = BytesValue::new();
    entry.set_value(value);
    entry
}

/// Returns the batch in an entry, or a description of what is wrong with it.
pub(in crate::log) fn batch(entry: &BytesValue) -> Result<RecordBatch, String> {
    let (_, batch) = split(entry).map_err(|error| error.to_string())?;
    RecordBatch::of_bytes(Bytes::copy_from_slice(batch)).map_err(|error| error.to_string())
}

fn split(entry: &BytesValue) -> Result<(EntryHeader, &[u8]), DecodeError> {
    let mut bytes = entry.get_value();
    let header = EntryHeader::decode_length_delimited(&mut bytes)?;
    Ok((header, bytes))
}
