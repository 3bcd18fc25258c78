//! Restores the state of a controller from its log and snapshots.

use kraftd_controller::{LoadedSnapshot, Restored};
use kraftd_protocol::OffsetAndEpoch;

use crate::log::{Log, LogError, Recovered};

/// The number of bytes per read while a log is loaded.
const LOAD_BYTES: usize = 1 << 20;

/// Restores a controller: `load` reads the newest snapshot, and this function reads the log after it.
pub fn restore<L: Log>(
    log: &mut L,
    recovered: Recovered,
    load: impl FnOnce(&L, OffsetAndEpoch) -> Result<LoadedSnapshot, LogError>,
) -> Result<Restored, LogError> {
    let newest = recovered.newest_snapshot();
    let snapshot = newest.map(|id| load(log, id)).transpose()?;
    let mut from = newest.map_or(recovered.start.offset, |id| id.offset);
    let mut batches = Vec::new();
    while from < recovered.end {
        let read = log.read(from, LOAD_BYTES)?;
        let Some(last) = read.last() else { break };
        from = last.end_offset();
        batches.extend(read);
    }
    Ok(Restored {
        recovered,
        snapshot,
        batches,
    })
}
