//! How a node goes on that has lost something, if the quorum keeps its voters in the log. `raft/amnesia.rs` says why.

use crate::{
    protocol::{
        ReplicaKey,
        control_records::{self, ControlRecord, Voter},
    },
    stored::QuorumState,
};

/// Returns the keys of the newest voters in these records, in order.
pub(super) fn newest_voters<'a>(
    records: impl DoubleEndedIterator<Item = &'a ControlRecord>,
) -> Vec<ReplicaKey> {
    let key = |voter: &Voter| ReplicaKey {
        id: voter.voter_id,
        directory_id: voter.voter_directory_id,
    };
    let newest = control_records::newest_voters(records).iter();
    let mut keys: Vec<ReplicaKey> = newest.map(key).collect();
    // Java writes them in any order.
    keys.sort_unstable();
    keys
}

/// What a start knows after a loss, which it or an earlier start has found.
pub(super) struct Loss<'a> {
    pub own: ReplicaKey,
    pub saved: &'a QuorumState,
    /// The voters with which the directory was formatted.
    pub first_voters: &'a [ReplicaKey],
    /// The newest voters that can be read in the log.
    pub newest_voters: &'a [ReplicaKey],
    /// Whether this start has found damage to the log.
    pub is_damaged: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum GoesOn {
    /// It keeps its directory id. Raft decides later, with the leader's log.
    AsItself,
    /// It takes a new directory id, and is no voter until it is added.
    AsAnotherReplica,
    /// Its log must stay as it is. It may be the only copy, and the quorum could not replace this voter.
    NotAtAll,
}

impl Loss<'_> {
    pub fn goes_on(&self) -> GoesOn {
        let saved = &self.saved.voters[..];
        // Those in the log may not be the newest ones, or not be committed.
        let voters = match saved.is_empty() {
            true => self.newest_voters,
            false => saved,
        };
        let is_irreplaceable = voters.contains(&self.own) && voters.len() <= 2;
        match () {
            () if is_irreplaceable => GoesOn::NotAtAll,
            () if self.newest_voters.is_empty() || self.is_late_founder() => GoesOn::AsItself,
            // The quorum may still be static. A founder has saved its voters at its first start, so it has lost them.
            () if saved.is_empty() && self.first_voters.is_empty() => GoesOn::AsItself,
            () => GoesOn::AsAnotherReplica,
        }
    }

    /// Whether this is one of the first voters that began to copy the log when the others had a leader.
    fn is_late_founder(&self) -> bool {
        let is_unchanged = self.newest_voters == self.first_voters;
        let is_founder = is_unchanged && self.first_voters.contains(&self.own);
        is_founder && !self.is_damaged && !self.saved.voters.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::{NodeId, Uuid};

    fn voters(ids: &[i32]) -> Vec<ReplicaKey> {
        let key = |id: &i32| ReplicaKey {
            id: NodeId(*id),
            directory_id: Uuid([*id as u8; 16]),
        };
        ids.iter().map(key).collect()
    }

    /// Returns how voter 1 goes on, with these saved voters, first voters and newest voters in the log.
    fn goes_on(saved: &[i32], first: &[i32], newest: &[i32], is_damaged: bool) -> GoesOn {
        let saved = QuorumState {
            voters: voters(saved),
            ..Default::default()
        };
        let loss = Loss {
            own: voters(&[1])[0],
            saved: &saved,
            first_voters: &voters(first),
            newest_voters: &voters(newest),
            is_damaged,
        };
        loss.goes_on()
    }

    #[test]
    fn the_saved_voters_decide_how_a_lossy_voter_restarts() {
        use GoesOn::{AsAnotherReplica, AsItself, NotAtAll};
        assert_eq!(goes_on(&[], &[], &[], true), AsItself, "static");
        assert_eq!(goes_on(&[], &[], &[1, 2, 3], true), AsItself, "uncommitted");
        assert_eq!(goes_on(&[1, 2, 3], &[], &[], true), AsItself, "upgraded");
        assert_eq!(goes_on(&[1, 2, 3], &[], &[1, 2, 3], true), AsAnotherReplica);
        assert_eq!(goes_on(&[2, 3], &[], &[1, 2, 3], true), AsAnotherReplica);
        assert_eq!(goes_on(&[1], &[1], &[1], true), NotAtAll);
        // The log has lost the records that added the others.
        assert_eq!(goes_on(&[1, 2], &[1], &[1], true), NotAtAll);
        assert_eq!(goes_on(&[1, 2, 3], &[1], &[1], true), AsAnotherReplica);
        assert_eq!(goes_on(&[1], &[], &[], true), NotAtAll);
        // The quorum state is lost.
        assert_eq!(
            goes_on(&[], &[1, 2, 3], &[1, 2, 3], false),
            AsAnotherReplica
        );
        assert_eq!(goes_on(&[], &[1], &[1], true), NotAtAll);
        assert_eq!(goes_on(&[], &[1], &[1, 2], false), NotAtAll);
    }

    #[test]
    fn an_initial_voter_that_starts_late_keeps_its_directory_id() {
        let all = [1, 2, 3];
        assert_eq!(goes_on(&all, &all, &all, false), GoesOn::AsItself);
        let changed = goes_on(&all, &all, &[1, 2, 3, 4], false);
        assert_eq!(changed, GoesOn::AsAnotherReplica);
    }
}
