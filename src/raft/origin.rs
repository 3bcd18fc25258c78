//! Keeps two histories with one cluster id apart. A second one begins when a start script formats lost volumes, and the empty
//! nodes found a quorum.
//!
//! - *Histories share no epoch.* Raft takes two logs for equal up to a record that has the same epoch in both. So a quorum
//!   begins at an epoch that the clock gives, and the leader of one history never continues the log of another.
//! - *A node asks before it founds a quorum alone.* If a bootstrap server knows an epoch, the node gives up for good, and
//!   joins. If it has founded a quorum already, it stops when a bootstrap server names an earlier epoch than its first, or a
//!   voter addresses its former directory.
//!   [`super::amnesia`] has the rules for nodes that found a quorum together.
//! - *Brokers keep their copies.* They would follow the later epoch, and truncate their logs. So a Fetch from an older history
//!   gets an error without an epoch.
//! - *A voter in the log takes an epoch only from a message that names the directory of its receiver.* The address of a
//!   voter may lead to the founder of another history, whose epoch is later. A Fetch names no receiver, so a later epoch in
//!   the answer only makes the voter ask for pre-votes.

use super::{Raft, role::LeaderLoss};
use crate::{
    protocol::{Epoch, NodeId, Offset, OffsetAndEpoch, Uuid, quorum_answer::PartitionResult},
    stored::{FOUNDED_AGAIN, FOUNDED_AGAIN_REMEDY, Standing, are_far_apart},
    time::Now,
};

/// A leader writes at most this many records before one of them is committed.
const FIRST_BATCH_END: Offset = Offset(3);

impl Raft {
    /// Returns whether this node was formatted as the only voter, and knows of no other.
    fn is_lone_founder(&self) -> bool {
        let base = self.history.base();
        base.kraft_version > 0 && base.voters.is_only(self.own_key()) && self.is_only_voter()
    }

    /// Returns whether this node founds a quorum alone, and asks its bootstrap servers whether there is an older one. It does so
    /// as long as its log shows its first epoch, because they may all have been down at first.
    pub(super) fn looks_for_older_quorum(&self) -> bool {
        let mut servers = self.options.bootstrap_servers.iter();
        self.log.start.offset == Offset(0)
            && self.is_lone_founder()
            && self.may_vote()
            && servers.any(|it| *it != self.options.advertised)
    }

    /// Handles the answer of a bootstrap server to a lone founder that has records.
    pub(super) fn on_founder_answer(&mut self, now: Now, from: NodeId, epoch: Option<Epoch>) {
        self.requests.back_off(from, now);
        let first = self.log.epochs.first().map(|(first, _)| *first);
        if Some(Epoch(0)) < epoch && epoch < first {
            self.stop_for_older_quorum(now);
        }
    }

    fn stop_for_older_quorum(&mut self, now: Now) {
        self.become_resigned(now, "an older quorum has the same cluster id");
        self.give_up_founding();
        self.fail(format!("{FOUNDED_AGAIN}. {FOUNDED_AGAIN_REMEDY}"));
    }

    /// Returns whether this node was formatted as the only voter, and has then learned that the quorum exists.
    pub(super) fn has_given_up_founding(&self) -> bool {
        self.amnesia() == Some(FOUNDED_AGAIN)
    }

    /// Gives up founding a quorum if another node has opened an epoch before this one has written a record.
    pub(super) fn give_up_founding_if_late(&mut self) {
        if self.log.end > Offset(0) || self.state.epoch == Epoch(0) {
            return;
        }
        let own = self.options.node_id;
        let voted = self.state.voted.map(|voted| voted.id);
        let is_own_epoch = voted == Some(own) || self.state.leader == Some(own);
        if !is_own_epoch && self.is_lone_founder() && !self.has_given_up_founding() {
            self.give_up_founding();
        }
    }

    fn give_up_founding(&mut self) {
        self.state.voters.clear();
        self.set_standing(Standing::Amnesiac(FOUNDED_AGAIN.to_owned()));
    }

    /// Returns whether this node takes epochs only from messages that name the directory of their receiver.
    pub(super) fn guards_its_history(&self) -> bool {
        self.kraft_version() > 0 && self.log.end > Offset(0) && self.may_vote() && self.is_voter()
    }

    /// Returns whether a request in `epoch` is for another replica, and must change nothing here. Stops a lone founder if the
    /// request shows that an older quorum has a voter with its node id.
    pub(super) fn refuses_for_other_replica(
        &mut self,
        now: Now,
        receiver: NodeId,
        directory_id: Uuid,
        epoch: Epoch,
    ) -> bool {
        if self.has_static_voters() || self.is_own_key(receiver, directory_id) {
            return false;
        }
        if !self.guards_its_history() {
            // It may learn of an epoch from any request. But the sender must not take a later one for that of its voter.
            return epoch < self.state.epoch;
        }
        let is_older = Epoch(0) < epoch && epoch < self.state.epoch;
        if receiver == self.options.node_id && is_older && self.is_lone_founder() {
            self.stop_for_older_quorum(now);
        }
        true
    }

    /// Returns whether this node must not take the epoch in an answer to a request that names no receiver. Its voters can
    /// tell it that epoch, unless the leader is a voter that it does not know yet.
    pub(super) fn doubts_unaddressed_answer(
        &mut self,
        now: Now,
        from: NodeId,
        answer: PartitionResult,
    ) -> bool {
        let leader = answer.leader.known();
        let is_known = leader.is_none_or(|leader| self.voters().contains(leader));
        let doubts = answer.epoch > self.state.epoch && is_known && self.guards_its_history();
        if doubts && self.state.leader == Some(from) {
            let fetch_in_flight = false;
            self.on_leader_lost(now, LeaderLoss::Resigned { fetch_in_flight });
        }
        doubts
    }

    /// Returns whether a replica whose log ends at `end` has committed records of an older history. Voters find that out
    /// themselves, and stop.
    pub(super) fn has_older_history(&self, replica: NodeId, end: OffsetAndEpoch) -> bool {
        let start = self.log.start;
        let is_older = match self.log.epochs.first() {
            Some((first, Offset(0))) => end.epoch < *first,
            Some(_) | None => are_far_apart(end.epoch, start.epoch),
        };
        let is_observer = || replica.known().is_some() && !self.voters().contains(replica);
        is_older && end.offset > start.offset.max(FIRST_BATCH_END) && is_observer()
    }

    /// Returns whether a leader's records of `epoch`, which would replace this voter's whole log, must be of another history. A
    /// voter that has lost records does not know which of the rest are committed.
    pub(super) fn is_of_other_history(&self, epoch: Epoch) -> bool {
        let may_have_committed = match self.may_vote() {
            true => self.committed_end() > Offset(0),
            false => self.log.end > Offset(0),
        };
        may_have_committed && self.is_voter() && are_far_apart(self.log.last_epoch(), epoch)
    }
}
