//! Lets a standby copy a large operation before it replays it. The leader waits for the copy, but not for the replay,
//! which takes longer.
//!
//! A few records take long although they are short. Their replay is postponed by a moment, so that a timer starts it,
//! and not an input that should be quick.

use std::time::Duration;

use kraftd_base::time::{Now, Time};
use kraftd_protocol::{
    Offset,
    record_batch::RecordBatch,
    records::{AbortTransactionRecord, ClearElrRecord, RemoveTopicRecord},
};

use super::MAX_QUICK_REPLAY_BYTES;

/// A batch of this size is probably followed by more.
const LARGE_BATCH_BYTES: usize = 256 << 10;
/// How long a standby waits for the next large batch.
const PAUSE_MS: u64 = 50;
/// A standby replays at once if this much is waiting. That limits its memory, and the time that it needs to take over.
const MAX_UNREPLAYED_BYTES: usize = 16 << 20;

/// When to replay committed records.
#[derive(Default)]
pub(super) struct PostponedReplay {
    /// The high watermark, if the records below it are not replayed yet.
    high_watermark: Option<Offset>,
    until: Time,
    /// The end of the last batch with a [slow record](has_slow_record).
    slow_end: Offset,
}

/// Whether a batch has a record that may change or free any number of partitions.
fn has_slow_record(batch: &RecordBatch) -> bool {
    let slow = [
        ClearElrRecord::KEY,
        RemoveTopicRecord::KEY,
        AbortTransactionRecord::KEY,
    ];
    !batch.is_control() && batch.record_keys().any(|key| slow.contains(&key))
}

impl PostponedReplay {
    /// `log_end` is the end of the log at the start. Any of its records may be slow.
    pub(super) fn new(log_end: Offset) -> PostponedReplay {
        PostponedReplay {
            slow_end: log_end,
            ..Default::default()
        }
    }

    pub(super) fn on_appended(&mut self, now: Now, batch: &RecordBatch) {
        let bytes = batch.bytes().len();
        if bytes >= LARGE_BATCH_BYTES {
            self.until = now.time.plus_ms(PAUSE_MS);
        } else if bytes <= MAX_QUICK_REPLAY_BYTES && has_slow_record(batch) {
            self.slow_end = batch.end_offset();
            self.until = self.until.max(now.time + Duration::from_micros(1));
        }
    }

    /// Whether there may be a slow record from this offset on.
    pub(super) fn has_slow_record_from(&self, offset: Offset) -> bool {
        offset < self.slow_end
    }

    pub(super) fn on_high_watermark(&mut self, high_watermark: Offset) {
        self.high_watermark = Some(high_watermark);
    }

    /// Returns the offset up to which to replay now, if there is something to replay. A leader never waits.
    pub(super) fn take(
        &mut self,
        now: Now,
        is_leader: bool,
        unreplayed_bytes: usize,
    ) -> Option<Offset> {
        let is_due =
            is_leader || self.until <= now.time || unreplayed_bytes >= MAX_UNREPLAYED_BYTES;
        self.high_watermark.take_if(|_| is_due)
    }

    pub(super) fn deadline(&self) -> Option<Time> {
        self.high_watermark.map(|_| self.until)
    }
}

#[cfg(test)]
mod tests {
    use kraftd_protocol::{
        Epoch, NodeId,
        records::{MetadataRecord, PartitionRecord},
    };

    use super::*;

    /// Returns the state after a batch with so many bytes was fetched and committed.
    fn after(bytes: usize) -> PostponedReplay {
        after_record(PartitionRecord {
            replicas: vec![NodeId(1); bytes / size_of::<NodeId>()],
            ..Default::default()
        })
    }

    fn after_record(record: impl Into<MetadataRecord>) -> PostponedReplay {
        let batch = RecordBatch::of_records(Offset(0), Epoch(1), 0, [(&record.into(), 0)]);
        let mut replay = PostponedReplay::default();
        replay.on_appended(Now::default(), &batch.expect("a batch"));
        replay.on_high_watermark(Offset(1));
        replay
    }

    #[test]
    fn a_short_record_that_changes_all_partitions_is_left_to_the_timer() {
        assert!(!after(100).has_slow_record_from(Offset(0)));
        let mut replay = after_record(ClearElrRecord::default());
        assert!(replay.has_slow_record_from(Offset(0)) && !replay.has_slow_record_from(Offset(1)));
        assert_eq!(replay.take(Now::default(), false, 0), None);
    }

    #[test]
    fn only_a_standby_waits_and_only_after_a_large_batch() {
        let (now, end) = (Now::default(), Some(Offset(1)));
        assert_eq!(after(100).take(now, false, 0), end);
        assert_eq!(after(LARGE_BATCH_BYTES).take(now, true, 0), end);
        assert_eq!(
            after(LARGE_BATCH_BYTES).take(now, false, MAX_UNREPLAYED_BYTES),
            end
        );
        let mut replay = after(LARGE_BATCH_BYTES);
        assert_eq!(replay.take(now, false, 0), None);
        let time = replay.deadline().expect("it waits");
        assert_eq!(replay.take(Now { time, ..now }, false, 0), end);
        assert_eq!(replay.deadline(), None);
    }
}
