//! Writes a complete new log from the batches of another one.

use std::path::Path;

use kraftd_protocol::{Offset, OffsetAndEpoch, record_batch::RecordBatch};
use prost::Message;
use protobuf::well_known_types::BytesValue;
use raft_engine::LogBatch;

use super::{
    ENTRIES, Engine, LOG_START_KEY, LogStart, POSITIONS, engine_error,
    entry::{self, Entries},
    files::Files,
    open::{FILE_BYTES, start_engine},
};
use crate::log::{LogError, directory::ENGINE_NAME, durable};

/// Batches are written in parts of about this size, with one sync for each.
const PART_BYTES: usize = 4 << 20;

/// Creates a log in `dir` that begins after snapshot `start` and holds these batches, which must follow each other
/// without a gap. Durable on return.
pub(in crate::log) fn create(
    dir: &Path,
    start: OffsetAndEpoch,
    batches: impl Iterator<Item = Result<RecordBatch, LogError>>,
) -> Result<(), LogError> {
    let path = dir.join(ENGINE_NAME);
    durable::create_directory(&path)?;
    let engine = start_engine(&path, Files::ReadWrite, FILE_BYTES);
    let engine = engine.map_err(|error| engine_error("cannot create", &path, error))?;
    let failed = |error| engine_error("cannot write", &path, error);
    if start.offset > Offset(0) {
        let start = LogStart {
            offset: start.offset.0,
            epoch: start.epoch.0,
            ..LogStart::ZERO
        };
        let mut change = LogBatch::default();
        let put = change.put(POSITIONS, LOG_START_KEY.to_vec(), start.encode_to_vec());
        put.map_err(failed)?;
        engine.write(&mut change, true).map_err(failed)?;
    }
    let (mut part, mut bytes) = (Vec::new(), 0);
    for (index, batch) in (LogStart::ZERO.first_index..).zip(batches) {
        let batch = batch?;
        bytes += batch.bytes().len();
        part.push(entry::encode(index, &batch));
        if bytes >= PART_BYTES {
            write(&engine, &part).map_err(failed)?;
            part.clear();
            bytes = 0;
        }
    }
    write(&engine, &part).map_err(failed)?;
    drop(engine);
    durable::sync_files(&path)
}

fn write(engine: &Engine, entries: &[BytesValue]) -> raft_engine::Result<()> {
    let mut part = LogBatch::with_capacity(entries.len());
    part.add_entries::<Entries>(ENTRIES, entries)?;
    engine.write(&mut part, true).map(drop)
}
