//! The voter sets in a log. The newest one counts, whether it is committed or not (KIP-853). When the log is
//! truncated, the one before it counts again.

use kraftd_protocol::{Offset, OffsetAndEpoch, ReplicaKey, control_records::ControlRecord};

use super::set::VoterSet;

/// The voters, and the level of kraft.version.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Membership {
    /// 0 if the voters are static, 1 if they are in the log.
    pub kraft_version: i16,
    pub voters: VoterSet,
}

impl Membership {
    /// Returns the voters if they are in the log.
    pub(crate) fn in_log(&self) -> impl Iterator<Item = ReplicaKey> + '_ {
        let voters = self.voters.keys();
        voters.filter(|_| self.kraft_version > 0)
    }
}

#[derive(Clone, Debug, Hash)]
pub(crate) struct History {
    /// What counts if the log has no voters: those of `controller.quorum.voters`, or those with which the directory
    /// was formatted.
    base: Membership,
    /// The records in the log, and in the snapshot before it, with their offsets. A record in a snapshot has the last
    /// offset that the snapshot covers.
    changes: Vec<(Offset, Membership)>,
}

impl History {
    /// Creates the history of a log that has these records about its voters. Those with which the directory was
    /// formatted have no offset.
    pub(crate) fn new(configured: VoterSet, records: &[(Offset, ControlRecord)]) -> History {
        let base = Membership {
            kraft_version: 0,
            voters: configured,
        };
        let mut history = History {
            base,
            changes: Vec::new(),
        };
        for (offset, record) in records {
            history.add(*offset, record);
        }
        history
    }

    /// Adds a record that was appended to the log. Ignores those that are not about the voters.
    pub(crate) fn add(&mut self, offset: Offset, record: &ControlRecord) {
        let mut next = self.newest().clone();
        match record {
            ControlRecord::KRaftVersion(record) if record.kraft_version > 0 => {
                next.kraft_version = record.kraft_version;
            }
            ControlRecord::KRaftVoters(record) => next.voters = VoterSet::of_record(record),
            ControlRecord::KRaftVersion(_)
            | ControlRecord::LeaderChange(_)
            | ControlRecord::SnapshotHeader(_)
            | ControlRecord::SnapshotFooter(_) => return,
        }
        match self.changes.last_mut() {
            _ if offset.known().is_none() => self.base = next,
            Some((last, membership)) if *last == offset => *membership = next,
            Some(_) | None => self.changes.push((offset, next)),
        }
    }

    pub(crate) fn newest(&self) -> &Membership {
        self.changes.last().map_or(&self.base, |(_, newest)| newest)
    }

    /// Returns the offset of the newest record, or `Offset::NONE` if there is none in the log.
    pub(crate) fn newest_offset(&self) -> Offset {
        self.changes
            .last()
            .map_or(Offset::NONE, |(offset, _)| *offset)
    }

    /// Returns what counts before the first record.
    pub(crate) fn base(&self) -> &Membership {
        &self.base
    }

    /// Returns the membership that a snapshot of the log up to `end` contains, or `None` if its voters are static.
    pub(crate) fn at(&self, end: Offset) -> Option<&Membership> {
        let mut changes = self.changes.iter().rev();
        let last = changes.find(|(offset, _)| *offset < end);
        let found = last.map_or(&self.base, |(_, membership)| membership);
        Some(found).filter(|found| found.kraft_version > 0)
    }

    /// Returns whether the replica is a voter, or was one before a change that may not be committed. All records below
    /// `committed` are committed.
    pub(crate) fn may_need(&self, replica: ReplicaKey, committed: Offset) -> bool {
        let first_open = self
            .changes
            .partition_point(|(offset, _)| *offset < committed);
        // The newest committed voters, and all after them.
        let (last, open) = match first_open.checked_sub(1) {
            Some(last) => (&self.changes[last].1, &self.changes[first_open..]),
            None => (&self.base, &self.changes[..]),
        };
        let open = open.iter().map(|(_, membership)| membership);
        let mut all = open.chain([last]);
        all.any(|membership| membership.voters.has(replica))
    }

    /// Forgets the records from `end` on, because the log was truncated.
    pub(crate) fn truncate(&mut self, end: Offset) {
        self.changes.retain(|(offset, _)| *offset < end);
    }

    /// Restarts from what the snapshot `id` contains, because it has replaced the log.
    pub(crate) fn install(&mut self, id: OffsetAndEpoch, records: &[ControlRecord]) {
        self.changes.clear();
        let offset = id.offset.plus(-1);
        records.iter().for_each(|record| self.add(offset, record));
    }

    /// Forgets what no longer matters because the log now begins at `start`.
    pub(crate) fn advance_start(&mut self, start: Offset) {
        let earlier = self.changes.partition_point(|(offset, _)| *offset < start);
        self.changes.drain(..earlier.saturating_sub(1));
    }
}

#[cfg(test)]
mod tests {
    use kraftd_protocol::{
        Epoch, NodeId, Uuid,
        control_records::{KRaftVersionRecord, Voter, VotersRecord},
    };

    use super::*;

    fn voters(ids: &[i32]) -> ControlRecord {
        let voter = |id: &i32| Voter {
            voter_id: NodeId(*id),
            voter_directory_id: Uuid([*id as u8; 16]),
            ..Default::default()
        };
        ControlRecord::KRaftVoters(VotersRecord {
            voters: ids.iter().map(voter).collect(),
            ..Default::default()
        })
    }

    fn level() -> ControlRecord {
        ControlRecord::KRaftVersion(KRaftVersionRecord {
            kraft_version: 1,
            ..Default::default()
        })
    }

    fn ids(history: &History) -> Vec<i32> {
        history.newest().voters.ids().map(|id| id.0).collect()
    }

    fn replica(id: i32) -> ReplicaKey {
        ReplicaKey {
            id: NodeId(id),
            directory_id: Uuid([id as u8; 16]),
        }
    }

    #[test]
    fn truncation_restores_the_previous_voters() {
        let records = [
            (Offset::NONE, level()),
            (Offset::NONE, voters(&[1])),
            (Offset(3), voters(&[1, 2])),
            (Offset(7), voters(&[1, 2, 3])),
        ];
        let mut history = History::new(VoterSet::default(), &records);
        assert_eq!(
            (ids(&history), history.newest_offset()),
            (vec![1, 2, 3], Offset(7))
        );
        history.truncate(Offset(7));
        assert_eq!(
            (ids(&history), history.newest_offset()),
            (vec![1, 2], Offset(3))
        );
        history.truncate(Offset(0));
        assert_eq!(
            (ids(&history), history.newest_offset()),
            (vec![1], Offset::NONE)
        );
        assert_eq!(history.newest().kraft_version, 1);
    }

    #[test]
    fn a_snapshot_has_the_voters_at_its_end_offset() {
        let records = [
            (Offset(1), level()),
            (Offset(2), voters(&[1, 2])),
            (Offset(5), voters(&[1])),
        ];
        let mut history = History::new(VoterSet::default(), &records);
        assert_eq!(history.at(Offset(1)), None);
        let found = |history: &History, end| {
            let found = history.at(Offset(end)).expect("voters");
            found.voters.size()
        };
        assert_eq!((found(&history, 5), found(&history, 6)), (2, 1));
        history.advance_start(Offset(5));
        assert_eq!((found(&history, 5), found(&history, 6)), (2, 1));
        let id = OffsetAndEpoch {
            offset: Offset(9),
            epoch: Epoch(1),
        };
        history.install(id, &[level(), voters(&[4])]);
        assert_eq!(
            (ids(&history), history.newest_offset()),
            (vec![4], Offset(8))
        );
    }

    #[test]
    fn a_removed_voter_is_needed_until_its_removal_is_committed() {
        let records = [
            (Offset(1), level()),
            (Offset(2), voters(&[1, 2])),
            (Offset(5), voters(&[1])),
        ];
        let history = History::new(VoterSet::default(), &records);
        assert!(history.may_need(replica(2), Offset(5)));
        assert!(!history.may_need(replica(2), Offset(6)));
        assert!(!history.may_need(replica(3), Offset(0)));
    }

    /// A new leader may repeat the voters in its first batch, before the removal is committed.
    #[test]
    fn a_removed_voter_is_needed_with_several_uncommitted_changes() {
        let records = [
            (Offset(1), level()),
            (Offset(2), voters(&[1, 2, 3])),
            (Offset(5), voters(&[1, 3])),
            (Offset(7), level()),
            (Offset(8), voters(&[1, 3])),
        ];
        let history = History::new(VoterSet::default(), &records);
        assert!(history.may_need(replica(2), Offset(5)));
        assert!(!history.may_need(replica(2), Offset(6)));
    }
}
