//! A cache of the newest batches of the log, whether or not they are durable yet. Followers and brokers that
//! are caught up are served from here, without reading from the disk.

use std::collections::VecDeque;

use bytes::Bytes;
use kraftd_protocol::{Offset, api::Response, record_batch::RecordBatch};
use kraftd_raft::{DiskJob, Token};

use super::responses::with_records;

/// The size of the cache, apart from uncommitted batches. Replicas that are further behind are served from the disk.
const MAX_BYTES: usize = 2 << 20;

/// Returns the memory that a batch takes: its bytes, two allocations and the struct. An idle cluster writes batches of
/// 72 bytes, which take more than twice as much.
fn size(batch: &RecordBatch) -> usize {
    const ALLOCATIONS: usize = 64;
    size_of::<RecordBatch>() + ALLOCATIONS + batch.bytes().len()
}

/// Consecutive batches up to the end of the log.
#[derive(Debug, Default)]
pub struct Tail {
    batches: VecDeque<RecordBatch>,
    bytes: usize,
    /// The high watermark, or `None` until it is known. The controller holds the batches after it in memory anyway, and
    /// followers must get them without waiting for this node's disk.
    committed_end: Option<Offset>,
}

impl Tail {
    /// Returns the newest of the batches that a log has at the start of the process.
    pub fn of(log: &[RecordBatch]) -> Tail {
        let mut tail = Tail::default();
        log.iter().for_each(|batch| tail.append(batch.clone()));
        tail
    }

    /// Must be called for each job before the disk gets it. If the job is a read of batches that are in the cache,
    /// returns the response, and the disk need not do the job.
    pub fn answer(&mut self, job: &DiskJob) -> Option<(Token, Response)> {
        match job {
            DiskJob::Append(batch) => self.append(batch.clone()),
            DiskJob::Truncate { end } => self.truncate(*end),
            DiskJob::InstallSnapshot { .. } => *self = Tail::default(),
            DiskJob::ReplyFetch {
                token,
                response,
                from,
                end,
                max_bytes,
            } => {
                let records = self.read(*from, *end, *max_bytes)?;
                return Some((*token, with_records(response.clone(), records)));
            }
            DiskJob::SaveQuorumState(_)
            | DiskJob::NoteLeader(_)
            | DiskJob::WriteSnapshotChunk { .. }
            | DiskJob::DropPrefix { .. } => {}
        }
        None
    }

    fn append(&mut self, batch: RecordBatch) {
        self.bytes += size(&batch);
        self.batches.push_back(batch);
        self.shrink();
    }

    /// Records that all batches below `end` are committed. From now on, the cache keeps all later ones.
    pub fn note_committed(&mut self, end: Offset) {
        self.committed_end = Some(end);
        self.shrink();
    }

    fn shrink(&mut self) {
        let committed_end = self.committed_end;
        let may_drop =
            |batch: &RecordBatch| committed_end.is_none_or(|end| batch.end_offset() <= end);
        while self.bytes > MAX_BYTES && self.batches.len() > 1 && may_drop(&self.batches[0]) {
            let dropped = self.batches.pop_front();
            self.bytes -= dropped.map_or(0, |batch| size(&batch));
        }
    }

    fn truncate(&mut self, end: Offset) {
        while self
            .batches
            .back()
            .is_some_and(|batch| batch.end_offset() > end)
        {
            let dropped = self.batches.pop_back();
            self.bytes -= dropped.map_or(0, |batch| size(&batch));
        }
    }

    /// Returns whole batches, beginning with the one that holds `from`: at most `max_bytes`, but at least one
    /// batch. Returns `None` if that batch is not in the cache.
    fn read(&self, from: Offset, end: Offset, max_bytes: usize) -> Option<Bytes> {
        let first = self
            .batches
            .partition_point(|batch| batch.end_offset() <= from);
        if self.batches.get(first)?.base_offset() > from {
            return None;
        }
        Some(join(self.batches.range(first..), end, max_bytes))
    }
}

/// Joins the first batch and as many of the following ones before `end` as fit into `max_bytes`.
pub(super) fn join<'a>(
    batches: impl Iterator<Item = &'a RecordBatch>,
    end: Offset,
    max_bytes: usize,
) -> Bytes {
    let mut length = 0;
    let fits = |batch: &&RecordBatch| {
        let is_first = length == 0;
        length += batch.bytes().len();
        is_first || (length <= max_bytes && batch.end_offset() <= end)
    };
    let fitting: Vec<&RecordBatch> = batches.take_while(fits).collect();
    match fitting[..] {
        [only] => only.bytes().clone(),
        _ => {
            let parts = fitting.iter().map(|batch| &batch.bytes()[..]);
            parts.collect::<Vec<_>>().concat().into()
        }
    }
}

#[cfg(test)]
mod tests {
    use kraftd_protocol::{Epoch, records::NoOpRecord};

    use super::*;

    const END: Offset = Offset(i64::MAX);

    fn batch(offset: i64) -> RecordBatch {
        let record = NoOpRecord::default().into();
        RecordBatch::of_records(Offset(offset), Epoch(1), 0, [(&record, 0)]).expect("encodes")
    }

    #[test]
    fn uncommitted_batches_stay_however_many_there_are() {
        let mut tail = Tail::default();
        tail.note_committed(Offset(1));
        let count = (2 * MAX_BYTES / size(&batch(0))) as i64;
        (0..count).for_each(|offset| tail.append(batch(offset)));
        assert_eq!(tail.read(Offset(0), END, 1), None);
        assert_eq!(
            tail.read(Offset(1), END, 1).as_ref(),
            Some(batch(1).bytes())
        );
        tail.note_committed(Offset(count));
        assert!(tail.bytes <= MAX_BYTES, "{}", tail.bytes);
    }

    #[test]
    fn reads_return_only_cached_batches() {
        let mut tail = Tail::default();
        assert_eq!(tail.read(Offset(5), END, 100), None);
        (5..10).for_each(|offset| tail.append(batch(offset)));
        assert_eq!(tail.read(Offset(4), END, 100), None);
        let size = batch(5).bytes().len();
        assert_eq!(
            tail.read(Offset(5), END, 1).map(|bytes| bytes.len()),
            Some(size)
        );
        assert_eq!(
            tail.read(Offset(8), END, usize::MAX)
                .map(|bytes| bytes.len()),
            Some(2 * size)
        );
        assert_eq!(tail.read(Offset(10), END, 100), None);
        tail.truncate(Offset(6));
        assert_eq!(tail.read(Offset(6), END, 100), None);
        assert_eq!(tail.bytes, super::size(&batch(5)));
    }
}
