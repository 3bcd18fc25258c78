//! Finds replicas with records that no leader of this quorum has written: the voters have lost their disks, or were
//! started from a backup. Such a log may be the only copy of the metadata, and its node would truncate it if it
//! followed.
//!
//! The evidence fades as this quorum's log and epoch grow. So the leader saves it, and its followers inherit it.

use kraftd_protocol::{Epoch, NodeId, Offset, OffsetAndEpoch};

use super::{Message, Refusal, Verdict};
use crate::{Raft, stored::MAX_NEWER_LOGS};

/// A replica with records of a later epoch. Usually that means that this leader was deposed. But a deposed leader
/// cannot commit what it appends afterwards.
#[derive(Clone, Copy, Debug, Hash)]
pub(crate) struct Suspect {
    end: OffsetAndEpoch,
    /// The end of the leader's log when the replica first fetched.
    leader_end: Offset,
}

impl Raft {
    /// Returns whether this node leads, and has proof that a log which ends at `end` is not from its quorum.
    pub(super) fn is_newer_log(&self, fetch: &Message, end: OffsetAndEpoch) -> bool {
        let (Some(leader), Some(replica)) = (self.role.as_leader(), fetch.sender) else {
            return false;
        };
        let is_known = self.state.newer_logs.get(&replica) == Some(&end);
        let is_beyond_end = end.epoch == self.state.epoch && end.offset > self.log.end;
        let suspect = leader
            .fetchers
            .suspects
            .get(&replica)
            .filter(|it| it.end == end);
        let is_beyond_epoch =
            suspect.is_some_and(|it| self.leader_high_watermark() > Some(it.leader_end));
        is_known || is_beyond_end || is_beyond_epoch || self.would_cut_committed_records(fetch, end)
    }

    /// Returns whether the replica would truncate records that were committed. It may say so, or have them from an only
    /// voter.
    fn would_cut_committed_records(&self, fetch: &Message, end: OffsetAndEpoch) -> bool {
        let shared_end = self.log.end_of_epoch(end.epoch).offset;
        let epoch_start = self.log.end_of_epoch(Epoch(end.epoch.0 - 1)).offset;
        let had_one_voter = self.has_one_voter_at(epoch_start)
            && self.has_one_voter_at(shared_end)
            && self.state.parent.is_none_or(|it| end.epoch > it.end.epoch);
        let committed_end = if had_one_voter {
            Some(end.offset)
        } else {
            fetch.high_watermark
        };
        // A later leader may have committed records that this one lacks.
        fetch.epoch <= self.state.epoch && committed_end > Some(shared_end)
    }

    /// Returns whether the log up to `end` names one voter. Static voters are known only as they are now.
    pub(crate) fn has_one_voter_at(&self, end: Offset) -> bool {
        let membership = self.history.at(end);
        membership.map_or(self.is_only_static_voter(), |it| it.voters.size() == 1)
    }

    /// Keeps the evidence of a Fetch from `end`, or forgets it if the replica has another log now.
    pub(super) fn note_log_end(&mut self, replica: NodeId, end: OffsetAndEpoch, verdict: Verdict) {
        let (is_later, leader_end) = (end.epoch > self.state.epoch, self.log.end);
        let Some(fetchers) = self.fetchers_mut() else {
            return;
        };
        let has_changed = match verdict {
            Verdict::Accept | Verdict::DoNotCount(_) => {
                let known = fetchers
                    .suspects
                    .remove(&replica)
                    .filter(|it| it.end == end);
                if is_later && fetchers.suspects.len() < MAX_NEWER_LOGS {
                    fetchers
                        .suspects
                        .insert(replica, known.unwrap_or(Suspect { end, leader_end }));
                }
                self.state.newer_logs.remove(&replica).is_some()
            }
            Verdict::Refuse(Refusal::NewerLog) => {
                let logs = &mut self.state.newer_logs;
                logs.len() < MAX_NEWER_LOGS && logs.insert(replica, end) != Some(end)
            }
            Verdict::Refuse(_) | Verdict::Stop(_) => false,
        };
        if has_changed {
            self.save_state();
        }
    }
}
