//! Compares the state of a controller with the committed log. A controller writes its snapshots from its state in
//! memory, so the newest one must equal a replay of the log up to its offset.

use std::path::Path;

use kraftd_controller::replay;
use kraftd_metadata::State;
use kraftd_node::log::{directory, snapshot_file};
use kraftd_protocol::{Offset, record_batch::RecordBatch};

use crate::inspect::first_difference;

/// Returns whether there was a snapshot to compare, or how it differs. The controller must not run.
pub(super) fn compare(disk: &Path, log: &[RecordBatch]) -> Result<bool, String> {
    let dir = disk.join(directory::NAME);
    let end = log
        .last()
        .filter(|_| log[0].base_offset() == Offset(0))
        .map(RecordBatch::end_offset);
    let ids = snapshot_file::list(&dir).unwrap_or_default().into_keys();
    let ids = ids
        .rev()
        .filter(|it| it.offset > Offset(0) && Some(it.offset) <= end);
    // A fault may have corrupted one that the controller has not needed since.
    let read = |id| {
        snapshot_file::batches(&dir, id)
            .ok()?
            .collect::<Result<Vec<_>, _>>()
            .ok()
    };
    let Some((id, snapshot)) = ids.into_iter().find_map(|id| Some((id, read(id)?))) else {
        return Ok(false);
    };
    let before = log.partition_point(|it| it.end_offset() <= id.offset);
    match difference(&snapshot, &log[..before])? {
        None => Ok(true),
        Some(how) => Err(format!("its snapshot {id} {how}")),
    }
}

fn difference(snapshot: &[RecordBatch], log: &[RecordBatch]) -> Result<Option<String>, String> {
    let record = first_difference(&state(snapshot)?, &state(log)?);
    Ok(record.map(|it| format!("differs first in a {it} record")))
}

fn state(batches: &[RecordBatch]) -> Result<State, String> {
    let mut state = State::default();
    batches
        .iter()
        .try_for_each(|batch| replay(&mut state, batch))?;
    Ok(state)
}

#[cfg(test)]
mod tests {
    use kraftd_protocol::{Epoch, records::ProducerIdsRecord};

    use super::*;

    #[test]
    fn a_snapshot_must_have_the_result_of_the_log() {
        let log = [1_000, 2_000].map(|next_producer_id| {
            let record = ProducerIdsRecord {
                next_producer_id,
                ..Default::default()
            };
            RecordBatch::of_records(Offset(0), Epoch(1), 0, [(&record.into(), 0)]).expect("a batch")
        });
        let differs = |snapshot| difference(snapshot, &log).expect("replays").is_some();
        assert_eq!(
            [&log[1..], &log[..1], &[]].map(differs),
            [false, true, true]
        );
    }
}
