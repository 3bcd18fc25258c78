//! Detects lost records, and decides how their node restarts if the voters are in the log. `raft/amnesia.rs` gives the
//! reasons.

use kraftd_protocol::{
    Offset, OffsetAndEpoch, ReplicaKey,
    control_records::{self, ControlRecord, Voter},
};
use kraftd_raft::stored::{FOUNDED_AGAIN, FOUNDED_AGAIN_REMEDY, QuorumState, Standing};

use super::LogError;

/// Describes the loss if the log ends before the acknowledged end.
pub(super) fn too_short(end: Offset, acknowledged: Offset) -> Option<String> {
    (end < acknowledged)
        .then(|| format!("the log ends at offset {end}, but {acknowledged} had been acknowledged"))
}

/// Describes the loss if the record before the acknowledged end is of another epoch than the acknowledged one. Two
/// logs are equal up to a record only if it has the same epoch in both. So acknowledged records are gone.
pub(super) fn epoch_mismatch(
    found: OffsetAndEpoch,
    acknowledged: OffsetAndEpoch,
) -> Option<String> {
    let (is, was) = (found.epoch.known()?, acknowledged.epoch.known()?);
    (is != was).then(|| {
        format!(
            "the record before offset {} has epoch {is}, but a record of epoch {was} had been acknowledged",
            found.offset
        )
    })
}

/// Returns the error for a voter that has lost records, and that its quorum may not be able to replace. `loss` is what
/// this start has found. If that is `None`, an earlier start has saved the loss.
pub(super) fn irreplaceable(
    saved: &QuorumState,
    is_only_voter: bool,
    loss: Option<String>,
) -> LogError {
    let loss = loss
        .as_deref()
        .or(saved.standing.loss())
        .unwrap_or_default();
    LogError::Refused(if saved.standing == Standing::FoundedAgain {
        format!("{FOUNDED_AGAIN}. {FOUNDED_AGAIN_REMEDY}")
    } else if is_only_voter || saved.voters.len() == 1 {
        format!(
            "this is the only voter, and it has lost records: {loss}. Keep its directory, and run `kraftd recover \
             FILE` with copies of the brokers' logs or a backup"
        )
    } else {
        format!(
            "this voter may be one of two, and it has lost records: {loss}. If the quorum has a leader, format an \
             empty directory, and replace this voter by the new one. If not, keep the directories of all voters: \
             `kraftd recover FILE` shows what is left, and how the quorum can continue"
        )
    })
}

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

/// How a node restarts after a loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Restart {
    /// It keeps its directory id. Raft decides later, with the leader's log.
    AsSameReplica,
    /// It takes a new directory id, and is no voter until it is added.
    AsNewReplica,
    /// Its log must stay as it is. It may be the only copy, and the quorum could not replace this voter.
    Refused,
}

impl Loss<'_> {
    pub(super) fn restart(&self) -> Restart {
        let saved = &self.saved.voters[..];
        // Those in the log may not be the newest ones, or not be committed.
        let voters = if saved.is_empty() {
            self.newest_voters
        } else {
            saved
        };
        let is_irreplaceable = voters.contains(&self.own) && voters.len() <= 2;
        // A founder has saved its voters at its first start. If it has none, it has lost them.
        let may_be_static =
            self.newest_voters.is_empty() || (saved.is_empty() && self.first_voters.is_empty());
        if is_irreplaceable {
            Restart::Refused
        } else if may_be_static || self.is_late_founder() {
            Restart::AsSameReplica
        } else {
            Restart::AsNewReplica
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
    use kraftd_protocol::{NodeId, Uuid};

    use super::*;

    fn voters(ids: &[i32]) -> Vec<ReplicaKey> {
        let key = |id: &i32| ReplicaKey {
            id: NodeId(*id),
            directory_id: Uuid([*id as u8; 16]),
        };
        ids.iter().map(key).collect()
    }

    /// Returns how voter 1 restarts, with these saved voters, first voters and newest voters in the log.
    fn restart(saved: &[i32], first: &[i32], newest: &[i32], is_damaged: bool) -> Restart {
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
        loss.restart()
    }

    #[test]
    fn the_saved_voters_decide_how_a_lossy_voter_restarts() {
        use Restart::{AsNewReplica, AsSameReplica, Refused};
        assert_eq!(restart(&[], &[], &[], true), AsSameReplica, "static");
        assert_eq!(
            restart(&[], &[], &[1, 2, 3], true),
            AsSameReplica,
            "uncommitted"
        );
        assert_eq!(
            restart(&[1, 2, 3], &[], &[], true),
            AsSameReplica,
            "upgraded"
        );
        assert_eq!(restart(&[1, 2, 3], &[], &[1, 2, 3], true), AsNewReplica);
        assert_eq!(restart(&[2, 3], &[], &[1, 2, 3], true), AsNewReplica);
        assert_eq!(restart(&[1], &[1], &[1], true), Refused);
        // The log has lost the records that added the others.
        assert_eq!(restart(&[1, 2], &[1], &[1], true), Refused);
        assert_eq!(restart(&[1, 2, 3], &[1], &[1], true), AsNewReplica);
        assert_eq!(restart(&[1], &[], &[], true), Refused);
        // The quorum state is lost.
        assert_eq!(restart(&[], &[1, 2, 3], &[1, 2, 3], false), AsNewReplica);
        assert_eq!(restart(&[], &[1], &[1], true), Refused);
        assert_eq!(restart(&[], &[1], &[1, 2], false), Refused);
    }

    #[test]
    fn an_initial_voter_that_starts_late_keeps_its_directory_id() {
        let all = [1, 2, 3];
        assert_eq!(restart(&all, &all, &all, false), Restart::AsSameReplica);
        let changed = restart(&all, &all, &[1, 2, 3, 4], false);
        assert_eq!(changed, Restart::AsNewReplica);
    }
}
