//! The start and end of a log, and where each of its epochs begins. That is enough to compare two logs. The
//! records themselves are kept elsewhere.

use kraftd_protocol::{Epoch, Offset, OffsetAndEpoch};

/// The start, end and epochs of a log. When a log is restored, all of this is on disk.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct LogStatus {
    /// Offset of the first record that was not deleted, and the epoch of the record before it. If the offset is
    /// not 0, this is the id of a snapshot.
    pub start: OffsetAndEpoch,
    /// Offset after the last record.
    pub end: Offset,
    /// Every epoch with records in the log, and the offset of its first record. Both are ascending.
    pub epochs: Vec<(Epoch, Offset)>,
}

/// How the position from which a replica fetches relates to the leader's log
/// (`org.apache.kafka.raft.ValidOffsetAndEpoch`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FetchPosition {
    Valid,
    /// The replica has records that the leader does not have. It must truncate its log to this offset, the end
    /// of this epoch.
    Diverging(OffsetAndEpoch),
    /// The requested records were deleted from the log. The replica must fetch this snapshot.
    Snapshot(OffsetAndEpoch),
}

impl LogStatus {
    /// Returns the epoch of the last record, even if only a snapshot holds that record.
    pub fn last_epoch(&self) -> Epoch {
        self.epochs
            .last()
            .map_or(self.start.epoch, |(epoch, _)| *epoch)
    }

    /// Returns the end offset and the last epoch, by which logs are compared in an election.
    pub fn end_id(&self) -> OffsetAndEpoch {
        OffsetAndEpoch {
            epoch: self.last_epoch(),
            offset: self.end,
        }
    }

    /// Returns the largest epoch in the log that is not above `epoch`, and the offset where it ends.
    ///
    /// If the log does not have `epoch`, this must be an older epoch. Answering with `epoch` itself, as krabka
    /// does, lets two voters commit different records.
    pub(crate) fn end_of_epoch(&self, epoch: Epoch) -> OffsetAndEpoch {
        let later = self.epochs.partition_point(|(other, _)| *other <= epoch);
        let end = self.epochs.get(later).map_or(self.end, |(_, start)| *start);
        let found = match later {
            0 => self.start.epoch,
            _ => self.epochs[later - 1].0,
        };
        OffsetAndEpoch {
            epoch: found,
            offset: end,
        }
    }

    /// Returns whether the leader can send the next records to a replica whose log ends at `offset` with a
    /// record of `epoch` (`RaftLog.validateOffsetAndEpoch`). `latest` is the newest snapshot.
    pub(crate) fn check_position(
        &self,
        offset: Offset,
        epoch: Epoch,
        latest: Option<OffsetAndEpoch>,
    ) -> FetchPosition {
        if offset == Offset(0) {
            // A snapshot is always smaller than the records that it replaces.
            return latest.map_or(FetchPosition::Valid, FetchPosition::Snapshot);
        }
        let before_start = offset < self.start.offset
            || (offset == self.start.offset && epoch != self.start.epoch)
            || epoch < self.start.epoch;
        if let (true, Some(latest)) = (before_start && self.start.offset > Offset(0), latest) {
            return FetchPosition::Snapshot(latest);
        }
        let ours = self.end_of_epoch(epoch);
        let before = self.end_of_epoch(Epoch(epoch.0.saturating_sub(1)));
        if ours.epoch == epoch && epoch > self.start.epoch && offset <= before.offset {
            // The epoch begins later in this log, so the replica has it from another history.
            return FetchPosition::Diverging(before);
        }
        match ours.epoch == epoch && offset <= ours.offset {
            true => FetchPosition::Valid,
            false => FetchPosition::Diverging(ours),
        }
    }

    /// Returns where a follower must truncate its log if the leader says that `diverging.epoch` ends at
    /// `diverging.offset` (`RaftLog.truncateToEndOffset`).
    pub(crate) fn truncation_point(&self, diverging: OffsetAndEpoch) -> Offset {
        let ours = self.end_of_epoch(diverging.epoch);
        match ours.epoch == diverging.epoch {
            true => ours.offset.min(diverging.offset),
            false => ours.offset,
        }
    }

    /// Adds the records of `epoch` from `base` to `end`.
    pub(super) fn append(&mut self, epoch: Epoch, base: Offset, end: Offset) {
        assert_eq!(base, self.end, "a log has no gaps and no overlaps");
        assert!(epoch >= self.last_epoch(), "epochs in a log never fall");
        if self.epochs.last().is_none_or(|(last, _)| *last < epoch) {
            self.epochs.push((epoch, base));
        }
        self.end = end;
    }

    /// Removes the records from `end` on.
    pub(super) fn truncate(&mut self, end: Offset) {
        assert!(self.start.offset <= end && end <= self.end);
        self.epochs.retain(|(_, start)| *start < end);
        self.end = end;
    }

    /// Removes the records before the end of the snapshot `start`.
    pub(super) fn advance_start(&mut self, start: OffsetAndEpoch) {
        assert!(self.start.offset <= start.offset && start.offset <= self.end);
        let covered = self
            .epochs
            .partition_point(|(_, first)| *first <= start.offset);
        let covered_end = self
            .epochs
            .get(covered)
            .map_or(self.end, |(_, first)| *first);
        // The last epoch that began at or before the new start may continue after it.
        let goes_on = covered > 0 && covered_end > start.offset;
        self.epochs.drain(..covered - usize::from(goes_on));
        if goes_on {
            self.epochs[0].1 = start.offset;
        }
        self.start = start;
    }

    /// Empties the log, which then continues at the end of the snapshot `id`.
    pub(super) fn restart_at(&mut self, id: OffsetAndEpoch) {
        *self = LogStatus {
            start: id,
            end: id.offset,
            epochs: Vec::new(),
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(offset: i64, epoch: i32) -> OffsetAndEpoch {
        OffsetAndEpoch {
            offset: Offset(offset),
            epoch: Epoch(epoch),
        }
    }

    /// Epoch 1: 0..10, epoch 3: 10..14, epoch 4: 14..20.
    fn log() -> LogStatus {
        let mut log = LogStatus::default();
        log.append(Epoch(1), Offset(0), Offset(10));
        log.append(Epoch(3), Offset(10), Offset(12));
        log.append(Epoch(3), Offset(12), Offset(14));
        log.append(Epoch(4), Offset(14), Offset(20));
        log
    }

    #[test]
    fn an_unknown_epoch_ends_where_the_previous_one_ends() {
        assert_eq!(log().end_of_epoch(Epoch(3)), id(14, 3));
        assert_eq!(log().end_of_epoch(Epoch(2)), id(10, 1));
        assert_eq!(log().end_of_epoch(Epoch(0)), id(0, 0));
        assert_eq!(log().end_of_epoch(Epoch(9)), id(20, 4));
        let at = |offset, epoch| log().check_position(Offset(offset), Epoch(epoch), None);
        assert_eq!(at(8, 2), FetchPosition::Diverging(id(10, 1)));
        assert_eq!(at(15, 3), FetchPosition::Diverging(id(14, 3)));
        assert_eq!(at(14, 3), FetchPosition::Valid);
        assert_eq!(at(21, 4), FetchPosition::Diverging(id(20, 4)));
        assert_eq!(at(0, 0), FetchPosition::Valid);
    }

    #[test]
    fn a_fetch_below_the_log_start_is_redirected_to_a_snapshot() {
        let mut log = log();
        log.advance_start(id(12, 3));
        assert_eq!(log.epochs, [(Epoch(3), Offset(12)), (Epoch(4), Offset(14))]);
        let at = |offset, epoch| log.check_position(Offset(offset), Epoch(epoch), Some(id(16, 4)));
        assert_eq!(at(0, 0), FetchPosition::Snapshot(id(16, 4)));
        assert_eq!(at(11, 3), FetchPosition::Snapshot(id(16, 4)));
        assert_eq!(at(12, 1), FetchPosition::Snapshot(id(16, 4)));
        assert_eq!(at(13, 2), FetchPosition::Snapshot(id(16, 4)));
        assert_eq!(at(12, 3), FetchPosition::Valid);
        assert_eq!(at(19, 3), FetchPosition::Diverging(id(14, 3)));
    }

    #[test]
    fn the_epoch_before_the_log_start_is_kept() {
        let mut log = log();
        log.advance_start(id(14, 3));
        assert_eq!(log.epochs, [(Epoch(4), Offset(14))]);
        assert_eq!(log.end_of_epoch(Epoch(3)), id(14, 3));
        log.advance_start(id(20, 4));
        assert_eq!((log.epochs.len(), log.end_id()), (0, id(20, 4)));
        log.append(Epoch(4), Offset(20), Offset(21));
        assert_eq!(log.end_of_epoch(Epoch(4)), id(21, 4));
    }

    #[test]
    fn a_follower_truncates_to_the_common_prefix_of_both_logs() {
        assert_eq!(log().truncation_point(id(12, 3)), Offset(12));
        assert_eq!(log().truncation_point(id(99, 3)), Offset(14));
        assert_eq!(log().truncation_point(id(12, 2)), Offset(10));
        let mut log = log();
        log.truncate(Offset(14));
        assert_eq!(log.end_id(), id(14, 3));
    }
}
