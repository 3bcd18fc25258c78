//! Sorts logs by their histories. There are several if a quorum was founded again, or was started from a backup.

use std::cmp::Reverse;

use kraftd_protocol::{Epoch, Offset};
use kraftd_raft::stored::are_far_apart;

use super::Survivor;

/// Returns the best log of each history. Those with topics come last, and among them the longest. Of equal logs, the
/// first one counts.
pub fn best_of_each<'a>(logs: &[&'a Survivor]) -> Vec<&'a Survivor> {
    let mut logs: Vec<&Survivor> = logs.iter().copied().filter(|it| it.has_records()).collect();
    logs.sort_by_key(|log| Reverse(log.end));
    let mut best: Vec<&Survivor> = Vec::new();
    for log in logs {
        if !best.iter().any(|other| other.continues(log)) {
            best.push(log);
        }
    }
    best.sort_by_key(|log| (log.topics > 0, log.end.offset));
    best
}

impl Survivor {
    /// Returns the offset before which this log has only committed records.
    fn certain_end(&self) -> Offset {
        self.committed_end.max(self.led_end).min(self.end.offset)
    }

    /// Returns whether this log has every committed record of the other one, as far as their epochs show.
    pub fn continues(&self, other: &Survivor) -> bool {
        // A recovery or a new quorum knew nothing of the other log's end, which may be committed, too.
        let end = match are_far_apart(other.end.epoch, self.end.epoch) {
            true => other.end.offset,
            false => other.certain_end(),
        };
        let epoch = other.epoch_before(end);
        let is_repeated = |(epoch, ms)| self.began_ms.get(epoch).is_some_and(|own| own != ms);
        if self.origin.differs_from(other.origin) || other.began_ms.iter().any(is_repeated) {
            false
        } else if end == Offset(0) {
            true
        } else if end < self.start.offset {
            epoch <= self.start.epoch && !are_far_apart(other.end.epoch, self.start.epoch)
        } else {
            end <= self.end.offset && self.epoch_before(end) == epoch
        }
    }

    /// Returns the epoch of the record before `offset`, which is not before the start of the log.
    fn epoch_before(&self, offset: Offset) -> Epoch {
        let found = self.epochs.iter().rfind(|(_, first)| *first < offset);
        found.map_or(self.start.epoch, |(epoch, _)| *epoch)
    }
}

#[cfg(test)]
mod tests {
    use kraftd_protocol::{OffsetAndEpoch, Uuid};
    use kraftd_raft::stored::Origin;

    use super::*;

    /// A log with these epochs and their first offsets. It begins with a snapshot if the first offset is not 0.
    fn log(epochs: &[(i32, i64)], committed: i64, end: i64) -> Survivor {
        let epochs: Vec<_> = epochs
            .iter()
            .map(|it| (Epoch(it.0), Offset(it.1)))
            .collect();
        let (first, last) = (epochs[0], epochs[epochs.len() - 1]);
        let at = |offset, epoch| OffsetAndEpoch { offset, epoch };
        Survivor {
            start: at(first.1, if first.1.0 > 0 { first.0 } else { Epoch(0) }),
            end: at(Offset(end), last.0),
            committed_end: Offset(committed),
            epochs,
            ..Default::default()
        }
    }

    fn ends(logs: &[Survivor]) -> Vec<i64> {
        let best = best_of_each(&Vec::from_iter(logs));
        best.iter().map(|log| log.end.offset.0).collect()
    }

    #[test]
    fn logs_that_differ_only_in_uncommitted_records_have_one_history() {
        let deposed = log(&[(5, 0)], 10, 30);
        assert_eq!(
            ends(&[deposed.clone(), log(&[(5, 0), (6, 10)], 12, 12)]),
            [12]
        );
        assert_eq!(ends(&[deposed, log(&[(9, 500)], 600, 600)]), [600]);
    }

    #[test]
    fn an_epoch_that_began_twice_has_two_histories() {
        let began = |ms, end| Survivor {
            began_ms: [(Epoch(6), ms)].into(),
            ..log(&[(5, 0), (6, 10)], end, end)
        };
        assert_eq!(ends(&[began(1000, 300), began(1000, 20)]), [300]);
        assert_eq!(ends(&[began(1000, 300), began(2000, 20)]), [20, 300]);
    }

    #[test]
    fn ids_tell_histories_apart_and_the_one_with_topics_comes_last() {
        let named = |id, topics, end| Survivor {
            origin: Origin::Shared(Uuid([id; 16])),
            topics,
            ..log(&[(1, 0)], end, end)
        };
        assert_eq!(ends(&[named(1, 1, 20), named(1, 0, 300)]), [300]);
        assert_eq!(ends(&[named(1, 1, 20), named(2, 0, 300)]), [300, 20]);
    }

    #[test]
    fn a_later_epoch_does_not_hide_committed_records() {
        let old = log(&[(5, 0), (6, 100)], 220, 220);
        let founded = |start, end| log(&[(900_000, start)], end, end);
        assert_eq!(ends(&[old.clone(), founded(0, 17)]), [17, 220]);
        assert_eq!(ends(&[old.clone(), founded(0, 300)]), [220, 300]);
        assert_eq!(ends(&[old.clone(), founded(400, 500)]), [220, 500]);
        let (recovered, broker) = (
            log(&[(5, 0), (1_000_005, 50)], 60, 60),
            log(&[(5, 0)], 40, 100),
        );
        assert_eq!(ends(&[recovered, broker]), [60, 100]);
        let restored = log(&[(5, 0), (7, 50)], 60, 60);
        assert_eq!(ends(&[restored, old]), [60, 220]);
    }
}
