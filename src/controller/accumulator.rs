//! Collects the records of the active controller for the log. They are first replayed on a clone of the newest
//! state, so a record that cannot be applied is refused before it is in any log.
//!
//! Two faults of Java's nodes decide where a metadata transaction begins in its batch:
//!
//! - A controller cannot start from a snapshot that ends right before a transaction
//!   (`OffsetControlManager.endLoadSnapshot`). Snapshots end with a batch, so a NoOp record goes first.
//! - Nodes of Kafka 3.6 to 3.9 may also write a snapshot before a transaction in the middle of a batch, and cannot
//!   continue from there (KAFKA-17713). While the metadata.version admits such nodes, the transaction goes first.
//!
//! An atomic operation has a transaction only at its end, and only with features of Kafka 4.

use std::collections::VecDeque;

use kraftd_base::time::{Now, Time};
use kraftd_metadata::{ApiError, MAX_RECORDS_PER_USER_OP, State};
use kraftd_protocol::{
    Epoch, ErrorCode, Offset,
    features::MetadataVersion,
    record_batch::{BatchBuilder, MAX_BATCH_BYTES, RecordBatch},
    records::{MetadataRecord, NoOpRecord},
};

use super::batches::{Batcher, Limits};

/// Maximum number of records in a batch (`QuorumController.MAX_RECORDS_PER_BATCH`).
const MAX_RECORDS_PER_BATCH: usize = MAX_RECORDS_PER_USER_OP;

const LIMITS: Limits = Limits {
    records: MAX_RECORDS_PER_BATCH,
    record_bytes: MAX_BATCH_BYTES,
};

/// Without a linger time, the records of administrators wait at most this long for the commit of earlier ones. The
/// followers could not fetch them before anyway, and one batch costs every node less than many.
const MAX_WAIT_FOR_COMMIT_MS: u64 = 2;
/// A larger operation would gain nothing by waiting.
const FEW_RECORDS: i32 = 16;

/// Batches for the log, and the states that they lead to.
pub(super) struct Accumulator {
    epoch: Epoch,
    /// `controller.quorum.append.linger.ms`, if it is set: how long batches wait so that they
    /// can be merged with later ones.
    linger_ms: Option<u64>,
    /// Batches that have not been passed to raft yet.
    staged: Vec<Staged>,
    /// When the staged batches must be passed to raft.
    due: Option<Time>,
    /// The states after the batches that are in the log but not committed, each with the end offset of its batch.
    pending: VecDeque<(Offset, State)>,
}

struct Staged {
    batch: RecordBatch,
    /// The state after this batch.
    state: State,
}

/// The records of one operation, replayed and encoded. They have no effect until they are added.
pub(super) struct Draft {
    /// The state after the records so far.
    state: State,
    batcher: Batcher,
    staged: Vec<Staged>,
    /// Whether all records must be in one batch.
    atomic: bool,
    /// Whether they may wait for the commit of earlier records.
    pub(super) may_wait: bool,
}

impl Draft {
    pub(super) fn state(&self) -> &State {
        &self.state
    }

    /// Appends a record. After an error, the draft must be dropped.
    pub(super) fn push(&mut self, record: &MetadataRecord) -> Result<(), ApiError> {
        if !self.atomic && record.begins_transaction() {
            self.end_batch();
            if self.state.metadata_version() >= Some(MetadataVersion::V4_0_IV0) {
                self.push(&NoOpRecord::default().into())?;
            }
        }
        let (offset, version) = (
            self.batcher.next_offset(),
            self.state.record_version(record),
        );
        if let Some(full) = self.batcher.push(record, version).map_err(internal_error)? {
            if self.atomic {
                return Err(exceeds(&full));
            }
            self.stage(full);
        }
        self.state.replay(offset, record).map_err(internal_error)
    }

    fn end_batch(&mut self) {
        if let Some(batch) = self.batcher.finish() {
            self.stage(batch);
        }
    }

    fn stage(&mut self, batch: RecordBatch) {
        let state = self.state.clone();
        self.staged.push(Staged { batch, state });
    }

    fn finish(mut self) -> Vec<Staged> {
        self.end_batch();
        self.staged
    }
}

/// Returns the error for an atomic operation that has filled a batch, and has more records.
fn exceeds(full: &RecordBatch) -> ApiError {
    if full.count() as usize == MAX_RECORDS_PER_USER_OP {
        return ApiError::excessive();
    }
    let message = format!(
        "The records of the operation exceed {MAX_BATCH_BYTES} bytes, the limit of one atomic batch. Split it into smaller \
         operations."
    );
    ApiError::new(ErrorCode::POLICY_VIOLATION, message)
}

impl Accumulator {
    pub(super) fn new(epoch: Epoch, linger_ms: Option<u64>) -> Accumulator {
        Accumulator {
            epoch,
            linger_ms,
            staged: Vec::new(),
            due: None,
            pending: VecDeque::new(),
        }
    }

    /// Returns the newest state, or `None` if that is the committed one.
    pub(super) fn newest(&self) -> Option<&State> {
        let staged = self.staged.last().map(|staged| &staged.state);
        staged.or_else(|| self.pending.back().map(|(_, state)| state))
    }

    /// Returns the offset of the next record. `log_end` is the current end of the log.
    pub(super) fn next_offset(&self, log_end: Offset) -> Offset {
        let staged = self.staged.last().map(|staged| staged.batch.end_offset());
        staged.unwrap_or(log_end)
    }

    /// Begins an operation whose first record gets the offset `start`, and follows the state `newest`.
    pub(super) fn draft(&self, now: Now, newest: State, start: Offset, atomic: bool) -> Draft {
        Draft {
            state: newest,
            batcher: Batcher::new(LIMITS, start, self.epoch, now.wall_clock_ms),
            staged: Vec::new(),
            atomic,
            may_wait: false,
        }
    }

    /// Adds the records of one operation.
    pub(super) fn add(&mut self, now: Now, draft: Draft) {
        let (may_wait, mut staged) = (draft.may_wait, draft.finish());
        let is_small = matches!(&staged[..], [only] if only.batch.count() <= FEW_RECORDS);
        let wait_ms = if may_wait && is_small {
            MAX_WAIT_FOR_COMMIT_MS
        } else {
            0
        };
        if !staged.is_empty() {
            let due = now.time.plus_ms(self.linger_ms.unwrap_or(wait_ms));
            self.due = Some(self.due.map_or(due, |earlier| earlier.min(due)));
        }
        self.staged.append(&mut staged);
    }

    /// Returns when [`Accumulator::take`] will have batches.
    pub(super) fn due(&self) -> Option<Time> {
        self.due
    }

    /// Makes all staged batches due.
    pub(super) fn hurry(&mut self, now: Now) {
        self.due = self.due.map(|due| due.min(now.time));
    }

    /// Returns the batches for the log, if they have waited long enough.
    pub(super) fn take(&mut self, now: Now) -> Vec<RecordBatch> {
        let has_reason_to_wait = self.linger_ms.is_some() || !self.pending.is_empty();
        if self
            .due
            .is_none_or(|due| due > now.time && has_reason_to_wait)
        {
            return Vec::new();
        }
        self.due = None;
        let mut staged = std::mem::take(&mut self.staged);
        if let Some(batch) = merged(now, &staged)
            && let Some(last) = staged.pop()
        {
            staged = vec![Staged { batch, ..last }];
        }
        let mut batches = Vec::new();
        for Staged { batch, state } in staged {
            self.pending.push_back((batch.end_offset(), state));
            batches.push(batch);
        }
        batches
    }

    /// Returns the state at the end of a batch that has just been committed, if it is known.
    pub(super) fn committed(&mut self, end_offset: Offset) -> Option<State> {
        while self
            .pending
            .front()
            .is_some_and(|(end, _)| *end < end_offset)
        {
            self.pending.pop_front();
        }
        let known = self
            .pending
            .front()
            .is_some_and(|(end, _)| *end == end_offset);
        known
            .then(|| self.pending.pop_front())
            .flatten()
            .map(|(_, state)| state)
    }
}

/// Returns one batch for several staged ones, if all their records fit into it.
fn merged(now: Now, staged: &[Staged]) -> Option<RecordBatch> {
    let batches = || staged.iter().map(|staged| &staged.batch);
    let count: usize = batches().map(|batch| batch.count() as usize).sum();
    let stay_apart = batches().skip(1).any(RecordBatch::begins_transaction);
    if staged.len() < 2 || count > MAX_RECORDS_PER_BATCH || stay_apart {
        return None;
    }
    let mut builder = BatchBuilder::default();
    batches()
        .try_for_each(|batch| builder.push_all(batch))
        .ok()?;
    let first = &staged[0].batch;
    let batch = builder.finish(first.base_offset(), first.epoch(), now.wall_clock_ms);
    (batch.bytes().len() <= MAX_BATCH_BYTES).then_some(batch)
}

fn internal_error(error: impl ToString) -> ApiError {
    ApiError::new(ErrorCode::UNKNOWN_SERVER_ERROR, error.to_string())
}

#[cfg(test)]
mod tests {
    use kraftd_protocol::records::{BeginTransactionRecord, ConfigRecord, EndTransactionRecord};

    use super::*;

    fn no_ops(count: usize) -> Vec<MetadataRecord> {
        vec![NoOpRecord::default().into(); count]
    }

    fn add(
        accumulator: &mut Accumulator,
        records: Vec<MetadataRecord>,
        atomic: bool,
    ) -> Result<(), ErrorCode> {
        let base = accumulator.newest().cloned().unwrap_or_default();
        let next = accumulator.next_offset(Offset(5));
        let mut draft = accumulator.draft(Now::default(), base, next, atomic);
        let pushed = records.iter().try_for_each(|record| draft.push(record));
        let added = pushed.map(|()| accumulator.add(Now::default(), draft));
        added.map_err(|error| error.code)
    }

    #[test]
    fn an_invalid_record_rejects_all_records_of_its_request() {
        let mut accumulator = Accumulator::new(Epoch(1), None);
        let mut records = no_ops(2);
        records.push(EndTransactionRecord::default().into());
        let refused = add(&mut accumulator, records, false);
        assert_eq!(refused, Err(ErrorCode::UNKNOWN_SERVER_ERROR));
        assert_eq!(accumulator.next_offset(Offset(5)), Offset(5));
        assert!(accumulator.take(Now::default()).is_empty());
    }

    #[test]
    fn atomic_records_that_exceed_one_batch_are_rejected() {
        let mut accumulator = Accumulator::new(Epoch(1), None);
        let too_many = no_ops(MAX_RECORDS_PER_USER_OP + 1);
        let refused = add(&mut accumulator, too_many.clone(), true);
        assert_eq!(refused, Err(ErrorCode::POLICY_VIOLATION));
        let config = ConfigRecord {
            value: Some("x".repeat(30_000)),
            ..Default::default()
        };
        let too_large = vec![config.into(); MAX_BATCH_BYTES / 30_000 + 1];
        let refused = add(&mut accumulator, too_large, true);
        assert_eq!(refused, Err(ErrorCode::POLICY_VIOLATION));

        add(&mut accumulator, too_many, false).expect("may be split");
        let batches = accumulator.take(Now::default());
        let counts: Vec<_> = batches.iter().map(RecordBatch::count).collect();
        assert_eq!(counts, [10_000, 1]);
        assert!(accumulator.committed(batches[0].end_offset()).is_some());
        assert!(accumulator.committed(batches[1].end_offset()).is_some());
        assert!(
            accumulator.newest().is_none(),
            "the newest is the committed one"
        );
    }

    #[test]
    fn a_transaction_starts_a_batch() {
        let mut accumulator = Accumulator::new(Epoch(1), None);
        let transaction = [
            BeginTransactionRecord::default().into(),
            EndTransactionRecord::default().into(),
        ];
        let around_one = [&transaction[..], &no_ops(1), &transaction].concat();
        add(&mut accumulator, no_ops(1), true).expect("fits");
        add(&mut accumulator, around_one, false).expect("fits");
        add(&mut accumulator, no_ops(1), true).expect("fits");
        let batches = accumulator.take(Now::default());
        let counts: Vec<_> = batches.iter().map(RecordBatch::count).collect();
        assert_eq!(counts, [1, 3, 2, 1]);
    }

    #[test]
    fn records_are_appended_as_one_batch_after_the_linger_time() {
        let mut accumulator = Accumulator::new(Epoch(1), Some(10));
        add(&mut accumulator, no_ops(2), true).expect("fits");
        add(&mut accumulator, no_ops(3), true).expect("fits");
        assert!(accumulator.take(Now::default()).is_empty());
        let due = accumulator.due().expect("something waits");
        assert_eq!(due, Time(10_000));
        let now = Now {
            time: due,
            ..Now::default()
        };
        let batches = accumulator.take(now);
        let ends: Vec<_> = batches
            .iter()
            .map(|batch| (batch.base_offset(), batch.end_offset()))
            .collect();
        assert_eq!(ends, [(Offset(5), Offset(10))]);
        assert!(accumulator.committed(Offset(10)).is_some());
    }
}
