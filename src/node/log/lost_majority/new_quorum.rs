//! Makes what is left of a log the log of a node, in a new epoch.

use std::{
    iter,
    path::{Path, PathBuf},
    sync::mpsc::sync_channel,
    thread,
};

use kraftd_protocol::{
    Epoch, OffsetAndEpoch, ReplicaKey, Uuid,
    control_records::ControlRecord,
    record_batch::RecordBatch,
    records::{AbortTransactionRecord, MetadataRecord, ProducerIdsRecord},
};
use kraftd_raft::stored::{Origin, QuorumState, Standing};

use super::Survivor;
use crate::log::{
    LogError,
    directory::MetadataDirectory,
    engine,
    switch::{Replaced, Switch, finish_interrupted},
    voter_state::VoterState,
};

/// The lost voters may have used this many epochs of which the survivors know nothing.
const SKIPPED_EPOCHS: i32 = 1_000_000;

/// Records in one batch. They fit even if each partition has a thousand replicas.
const CHANGES_PER_BATCH: usize = 100;

/// Batches that are read before they are written.
const BATCHES_IN_MEMORY: usize = 64;

/// Brokers may have got this many producer ids of which the survivors know nothing. A new producer with the id of
/// another one could lose messages: a partition takes them for repeated ones.
const SKIPPED_PRODUCER_IDS: i64 = 1_000_000_000;
/// Further ones for each second of the log's age, so that a second recovery from it also skips those of the first.
const SKIPPED_PRODUCER_IDS_PER_SECOND: i64 = 1_000_000;

/// How the quorum continues.
pub struct NewQuorum {
    /// The node that gets the log.
    pub own: ReplicaKey,
    pub epoch: Epoch,
    /// The first records of the epoch. They make this node the only voter. Empty if the voters are static.
    pub first_records: Vec<ControlRecord>,
    /// Further metadata records, each with its version.
    pub changes: Vec<(MetadataRecord, i16)>,
    pub now_ms: i64,
}

/// The result of [`restart_quorum`].
pub struct Restarted {
    /// Where the log ends now.
    pub end: OffsetAndEpoch,
    /// Where the directory from before is kept.
    pub kept: PathBuf,
}

/// Returns an epoch that is later than any that the lost voters can have used, or `None` if there is none.
pub fn next_epoch(logs: &[&Survivor], now_ms: i64) -> Option<Epoch> {
    let newest = logs.iter().map(|log| log.epoch).max().unwrap_or_default();
    let last_record_ms = logs.iter().filter_map(|log| log.last_record_ms).max();
    newest
        .0
        .checked_add(skipped_epochs(last_record_ms, now_ms)?)
        .map(Epoch)
}

/// Returns how many epochs a recovery skips. The number grows with the age of the log, so that a second recovery from
/// it also skips those of the first.
pub fn skipped_epochs(last_record_ms: Option<i64>, now_ms: i64) -> Option<i32> {
    i32::try_from(age_s(last_record_ms, now_ms))
        .ok()?
        .checked_add(SKIPPED_EPOCHS)
}

fn age_s(last_record_ms: Option<i64>, now_ms: i64) -> i64 {
    last_record_ms.map_or(0, |last| (now_ms - last).max(0) / 1000)
}

/// Replaces the log in `metadata_log_dir` by that of the survivor, which may be the same one. The node then votes as if
/// it had never lost anything. After a crash, the directory is either the old one or the new one.
pub fn restart_quorum(
    metadata_log_dir: &Path,
    survivor: &Survivor,
    quorum: &NewQuorum,
) -> Result<Restarted, LogError> {
    let added = added_batches(survivor, quorum);
    let is_dynamic = !quorum.first_records.is_empty();
    replace_log(metadata_log_dir, survivor, quorum.own, is_dynamic, added)
}

/// Like [`restart_quorum`], for a log that no quorum has continued. There are no epochs or producer ids to skip, so the
/// node `own` gets the log unchanged.
pub fn copy_log(
    metadata_log_dir: &Path,
    survivor: &Survivor,
    own: ReplicaKey,
) -> Result<Restarted, LogError> {
    replace_log(metadata_log_dir, survivor, own, false, Vec::new())
}

fn replace_log(
    metadata_log_dir: &Path,
    survivor: &Survivor,
    own: ReplicaKey,
    is_dynamic: bool,
    added: Vec<RecordBatch>,
) -> Result<Restarted, LogError> {
    let directory = MetadataDirectory::open(metadata_log_dir)?;
    finish_interrupted(directory.path())?;
    let end = added.last().map_or(survivor.end, |last| OffsetAndEpoch {
        offset: last.end_offset(),
        epoch: last.epoch(),
    });
    let switch = Switch::new(directory.path(), Replaced::WithoutMajority)?;
    let kept = switch.replace(|new| {
        write_log(new, survivor, added)?;
        write_voter_state(new, end, survivor, own, is_dynamic)
    })?;
    Ok(Restarted { end, kept })
}

/// Returns the batches with which the new epoch begins.
fn added_batches(survivor: &Survivor, quorum: &NewQuorum) -> Vec<RecordBatch> {
    let (mut next, epoch, now_ms) = (survivor.end.offset, quorum.epoch, quorum.now_ms);
    let mut added = Vec::new();
    if !quorum.first_records.is_empty() {
        let records = &quorum.first_records;
        let batch = RecordBatch::of_control_records(next, epoch, now_ms, records);
        let batch = batch.expect("these records have a fixed form");
        next = batch.end_offset();
        added.push(batch);
    }
    if survivor.ends_in_transaction {
        // The next controller would abort it, and with it the record that follows here.
        let abort = MetadataRecord::from(AbortTransactionRecord {
            reason: Some("The quorum was recovered".to_owned()),
            ..Default::default()
        });
        let batch = RecordBatch::of_records(next, epoch, now_ms, [(&abort, 0)]);
        added.push(batch.expect("this record has a fixed form"));
        next = next.plus(1);
    }
    // Nodes of Kafka 3 need each transaction at the start of a batch (KAFKA-17713).
    let parts = quorum
        .changes
        .chunk_by(|_, (next, _)| !next.begins_transaction());
    for changes in parts.flat_map(|part| part.chunks(CHANGES_PER_BATCH)) {
        let records = changes.iter().map(|(record, version)| (record, *version));
        let batch = RecordBatch::of_records(next, epoch, now_ms, records);
        added.push(batch.expect("the log had such records"));
        next = next.plus(changes.len() as i64);
    }
    let skipped = SKIPPED_PRODUCER_IDS
        + SKIPPED_PRODUCER_IDS_PER_SECOND * age_s(survivor.last_record_ms, now_ms);
    let producer_ids = MetadataRecord::from(ProducerIdsRecord {
        next_producer_id: survivor.next_producer_id.saturating_add(skipped),
        ..Default::default()
    });
    let batch = RecordBatch::of_records(next, epoch, now_ms, [(&producer_ids, 0)]);
    added.push(batch.expect("this record has a fixed form"));
    added
}

fn write_log(new: &Path, survivor: &Survivor, added: Vec<RecordBatch>) -> Result<(), LogError> {
    let (found, batches) = sync_channel(BATCHES_IN_MEMORY);
    thread::scope(|scope| {
        // raft-engine caches what a thread has read, so no thread uses two logs.
        let read = move || {
            survivor.for_each_batch(|batch| {
                // After an error, nothing more is written.
                let _is_written = found.send(batch);
            })
        };
        let reader = scope.spawn(read);
        let batches = batches.into_iter().chain(added).map(Ok);
        engine::create(new, survivor.start, batches)?;
        reader
            .join()
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })?;
    survivor.share_snapshots(new)
}

fn write_voter_state(
    new: &Path,
    end: OffsetAndEpoch,
    survivor: &Survivor,
    own: ReplicaKey,
    is_dynamic: bool,
) -> Result<(), LogError> {
    let state = QuorumState {
        epoch: end.epoch,
        standing: Standing::Sound,
        origin: Origin::Shared(history_id(survivor)),
        voters: iter::once(own).filter(|_| is_dynamic).collect(),
        ..Default::default()
    };
    let mut voter_state = VoterState::open(new, own.id, own.directory_id, false)?;
    voter_state.note_committed(survivor.committed_end.min(survivor.end.offset));
    voter_state.save(&state, end)
}

/// Returns the id of a log's history. A broker's log has none, but the recovered voters need one to refuse the voters
/// of another history. It is made from the last record, so that all voters which recover from this log agree.
fn history_id(survivor: &Survivor) -> Uuid {
    let (ms, end) = (survivor.last_record_ms.unwrap_or(-1), survivor.end.offset.0);
    let made = Uuid((i128::from(ms) << 64 | i128::from(end)).to_be_bytes());
    survivor.origin.id().unwrap_or(made)
}

#[cfg(test)]
mod tests {
    use kraftd_protocol::{
        Offset,
        records::{BeginTransactionRecord, EndTransactionRecord},
    };

    use super::*;

    /// Returns the types of the records that are added to a log with these ones.
    fn added_after(records: &[MetadataRecord]) -> Vec<&'static str> {
        let batch =
            RecordBatch::of_records(Offset(0), Epoch(1), 0, records.iter().map(|it| (it, 0)));
        let mut survivor = Survivor::default();
        survivor.take_metadata(&batch.expect("a batch"));
        let quorum = NewQuorum {
            own: ReplicaKey::default(),
            epoch: Epoch(2),
            first_records: Vec::new(),
            changes: Vec::new(),
            now_ms: 0,
        };
        let added = added_batches(&survivor, &quorum);
        let records = added.iter().flat_map(RecordBatch::each_metadata_record);
        records
            .map(|record| record.expect("a record").1.name())
            .collect()
    }

    #[test]
    fn producer_ids_are_skipped_outside_of_any_transaction() {
        let whole = [
            BeginTransactionRecord::default().into(),
            EndTransactionRecord::default().into(),
        ];
        assert_eq!(added_after(&whole), ["ProducerIds"]);
        assert_eq!(
            added_after(&whole[..1]),
            ["AbortTransaction", "ProducerIds"]
        );
    }
}
