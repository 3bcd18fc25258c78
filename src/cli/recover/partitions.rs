//! Moves the epochs of all partitions beyond those that the lost records can have had.
//!
//! Messages, committed offsets and clients keep leader epochs. Under a lower one, followers cannot catch up, and consumers
//! ignore the leader. A PartitionChangeRecord only adds one, so each partition is written again.

use std::error::Error;

use kraftd::{
    log::lost_majority::{Survivor, skipped_epochs},
    metadata::State,
    protocol::{record_batch::RecordBatch, records::MetadataRecord},
};

type Outcome<T> = Result<T, Box<dyn Error + Send + Sync>>;

const EXHAUSTED: &str =
    "the epochs of a partition have reached their maximum. Check the clock of this host";

/// Returns the records to append to a log, each with its version.
pub fn with_later_epochs(log: &Survivor, now_ms: i64) -> Outcome<Vec<(MetadataRecord, i16)>> {
    let skipped = skipped_epochs(log.last_record_ms, now_ms).ok_or(EXHAUSTED)?;
    let (state, mut changes) = (stable_state(log)?, Vec::new());
    for mut record in state.snapshot_records() {
        if let MetadataRecord::Partition(it) = &mut record {
            for epoch in [&mut it.leader_epoch.0, &mut it.partition_epoch] {
                *epoch = epoch.checked_add(skipped).ok_or(EXHAUSTED)?;
            }
            let version = state.record_version(&record);
            changes.push((record, version));
        }
    }
    Ok(changes)
}

/// Returns the metadata without an open transaction, which the recovery aborts.
fn stable_state(log: &Survivor) -> Outcome<State> {
    let (mut state, mut outcome) = (State::default(), Ok(()));
    log.replay(|batch| {
        if outcome.is_ok() && !batch.is_control() {
            outcome = replay(&mut state, &batch);
        }
    })?;
    outcome.map(|()| state.stable().clone())
}

fn replay(state: &mut State, batch: &RecordBatch) -> Outcome<()> {
    for record in batch.each_metadata_record() {
        let (offset, record) = record?;
        state.replay(offset, &record)?;
    }
    Ok(())
}
