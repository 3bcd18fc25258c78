//! The rules by which a node judges the sender of a message. Nothing here has an effect.
//!
//! No rule reads a wall clock or the time of a file.
//!
//! # The message is refused if
//!
//! - the peer claims another history id. One history never gets two ids.
//! - this node has run as the only static voter, and a voter sends no claim. That voter may run Java, which would
//!   accept this node's history, so this node must refuse.
//! - a replica has more records of the leader's epoch than the leader. Only this leader writes that epoch.
//! - a replica would truncate records below its high watermark, or records from an only voter. They were committed,
//!   because an only voter sends only durable records.
//! - a replica has a later epoch, and the leader commits a new record afterwards. If that epoch were of this history, a
//!   majority would have left the leader's epoch before that record.
//! - a Java replica with a later epoch asks a node that does not lead. It is treated like a broken connection.
//!   Otherwise it would keep asking this node, and the leader would never see its log.
//!
//! # The message does not count if
//!
//! - a dynamic voter gets a request for another directory, or an answer that shows neither directory nor history. A
//!   founder may run at a voter's address. A later epoch still arrives with the pre-votes, which name their receiver.
//! - a candidate has a later epoch, but fewer records than are committed. It cannot have all committed records.
//! - two directories fetch as one static voter, and the voter's address denies that it is this one. A denial is proof.
//!   Silence is not, because the voter may have moved.
//!
//! # This node stops if
//!
//! - a majority answers one round of pre-votes with another history. This node could never lead or follow. One stranger
//!   is no majority.
//! - it is a lone founder without topics, and meets a quorum that counts its former disk, or a quorum of several voters
//!   at its bootstrap servers. It has no topic to lose, and keeps its directory.
//! - this replica also answers at its old address. It is a copy.
//!
//! # What the rules do not cover
//!
//! - Only voters are asked before an id is drawn. If a controller that is no voter is the last with the old id, it
//!   needs an empty disk. This happens if all voters have run as Java meanwhile, or if a leader is removed before a
//!   follower has its id.
//! - A Fetch does not name its receiver. Suppose that a node with a new disk starts its own quorum at the leader's
//!   address, and leads the same epoch. If it sends no history id, as with Java, the followers take it for their
//!   leader.
//! - A founder does not stop once another node has become its voter. Both quorums then run, and `kraftd status` reports
//!   that.
//! - New volumes that are formatted with the old directory ids (`--initial-controllers`) behave like static voters.

use kraftd_base::time::Now;
use kraftd_protocol::{
    Epoch, ErrorCode, Offset, OffsetAndEpoch, ReplicaKey,
    quorum_answer::{PartitionResult, QuorumResponse},
};

use super::message::{Kind, Message};
use crate::{Purpose, Raft, role::Role};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Accept,
    /// A request is answered. But no epoch, vote or acknowledgement follows from the message.
    DoNotCount(Doubt),
    /// No epoch or record passes between the nodes. The response names neither the epoch nor the leader.
    Refuse(Refusal),
    Stop(Stop),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Doubt {
    /// The sender acts as a voter, but `controller.quorum.voters` does not list it.
    UnknownVoter,
    /// The candidate has a record of a later epoch, but lacks committed ones.
    ShortLog,
    /// The sender has the id of a static voter, but may be another node.
    DuplicateId,
    /// The request was for another replica than the one that got it.
    OtherReplica,
    /// Nothing shows which replica has answered.
    Unaddressed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Refusal {
    OtherCluster,
    OtherHistory,
    /// The sender has this node's id.
    OwnId,
    /// The sender has records that no leader of this quorum has written, and would lose them if it followed.
    NewerLog,
    /// The sender is a Java replica that must ask another voter.
    AskElsewhere,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stop {
    /// This node has founded a quorum without topics, although its quorum exists.
    FoundedAgain,
    /// A majority of the voters has another history.
    Outnumbered,
    /// This replica also runs at the address that the log has for it.
    Copy,
}

impl Raft {
    /// Returns how to treat a message. The first rule that applies decides.
    pub(super) fn judge(&self, now: Now, message: &Message) -> Verdict {
        use Verdict::{Accept, DoNotCount, Refuse};
        if self.is_other_cluster(message.cluster_id) {
            return Refuse(Refusal::OtherCluster);
        }
        if self.is_founder_without_topics() && self.shows_older_quorum(message) {
            return Verdict::Stop(Stop::FoundedAgain);
        }
        if self.has_other_history(message) {
            return match self.completes_majority_of_strangers(message) {
                true => Verdict::Stop(Stop::Outnumbered),
                false => Refuse(Refusal::OtherHistory),
            };
        }
        match message.kind {
            Kind::Vote { .. } | Kind::Leadership if self.is_for_other_replica(message) => {
                DoNotCount(Doubt::OtherReplica)
            }
            Kind::Vote { .. } | Kind::Leadership if self.is_unknown_voter(message) => {
                DoNotCount(Doubt::UnknownVoter)
            }
            Kind::Vote { end } if self.lacks_committed_records(end) => DoNotCount(Doubt::ShortLog),
            Kind::Fetch { replica, end } => self.judge_fetch(now, message, replica, end),
            Kind::Answer { purpose, answer } => self.judge_answer(message, purpose, answer),
            Kind::Vote { .. } | Kind::Leadership | Kind::Other => Accept,
        }
    }

    fn judge_fetch(
        &self,
        now: Now,
        message: &Message,
        replica: ReplicaKey,
        end: Option<OffsetAndEpoch>,
    ) -> Verdict {
        if end.is_some() && replica.id == self.options.node_id {
            Verdict::Refuse(Refusal::OwnId)
        } else if end.is_some_and(|end| self.is_newer_log(message, end)) {
            Verdict::Refuse(Refusal::NewerLog)
        } else if self.would_strand(message, end) {
            Verdict::Refuse(Refusal::AskElsewhere)
        } else if self.may_have_duplicate_id(now, replica) {
            Verdict::DoNotCount(Doubt::DuplicateId)
        } else {
            Verdict::Accept
        }
    }

    /// Returns whether the usual answer would keep a Java replica from the leader. It would take an epoch that this
    /// node has led alone. Or it would ignore an earlier epoch than its own, and ask the same node for ever.
    fn would_strand(&self, fetch: &Message, end: Option<OffsetAndEpoch>) -> bool {
        let is_java_replica = fetch.claim.is_none() && fetch.sender.is_some();
        let has_later_epoch = end.is_some_and(|end| end.epoch > self.state.epoch);
        let has_left_others = self.has_run_alone() && !self.is_only_voter();
        is_java_replica && !self.is_leader() && (has_left_others || has_later_epoch)
    }

    fn judge_answer(&self, message: &Message, purpose: Purpose, answer: QuorumResponse) -> Verdict {
        if answer.error == ErrorCode::INCONSISTENT_CLUSTER_ID {
            return Verdict::Refuse(Refusal::OtherCluster);
        }
        let Some(result) = answer.result() else {
            return Verdict::Accept;
        };
        let looks_for_original =
            purpose == Purpose::FindOriginal && self.awaits_original_until().is_some();
        // A leader takes no epoch from a bootstrap server.
        let is_unwanted = message.sender.is_none() && self.is_leader();
        let is_identified = purpose.names_receiver() || self.has_same_history(message);
        if looks_for_original && result.error.is_ok() {
            Verdict::Stop(Stop::Copy)
        } else if result.error == ErrorCode::INVALID_VOTER_KEY && self.needs_named_receiver() {
            Verdict::DoNotCount(Doubt::OtherReplica)
        } else if is_unwanted || (!is_identified && self.is_news_for_pre_votes(result)) {
            Verdict::DoNotCount(Doubt::Unaddressed)
        } else {
            Verdict::Accept
        }
    }

    /// A request without a cluster id is accepted.
    pub(crate) fn is_other_cluster(&self, cluster_id: Option<&str>) -> bool {
        cluster_id.is_some_and(|id| id != self.options.cluster_id)
    }

    fn has_same_history(&self, message: &Message) -> bool {
        let id = message.claim.as_ref().and_then(|it| it.origin.id());
        id.is_some() && id == self.state.origin.id()
    }

    fn has_other_history(&self, message: &Message) -> bool {
        match &message.claim {
            Some(claim) => self.claim().conflicts_with(claim),
            // Java's voters cannot tell that this node has run alone, so it keeps away from them itself.
            None if self.has_run_alone() => match message.kind {
                Kind::Vote { .. } | Kind::Leadership => !self.is_only_voter(),
                Kind::Answer { answer, .. } => {
                    matches!(
                        answer.error,
                        ErrorCode::NONE | ErrorCode::UNSUPPORTED_VERSION
                    )
                }
                Kind::Fetch { .. } | Kind::Other => false,
            },
            None => false,
        }
    }

    /// Returns whether, with this answer, a majority has shown another history in one round of pre-votes.
    fn completes_majority_of_strangers(&self, message: &Message) -> bool {
        let (Role::Prospective(prospective), Some(voter)) = (&self.role, message.answering_voter())
        else {
            return false;
        };
        let others = prospective.strangers.iter().filter(|it| **it != voter);
        others.count() + 1 >= self.voters().majority()
    }

    /// Returns whether another quorum addresses this node's former disk, or runs at one of its bootstrap servers.
    /// Another lone founder does not count, or both would give way.
    fn shows_older_quorum(&self, message: &Message) -> bool {
        let (own, origin, claim) = (self.own_key(), self.state.origin, message.claim.as_ref());
        if let Kind::Answer {
            purpose: Purpose::FindLeader,
            ..
        } = message.kind
        {
            return claim.is_some_and(|it| it.has_several_voters && it.origin.differs_from(origin));
        }
        let is_former_disk = |it: ReplicaKey| it.id == own.id && !it.matches(own);
        message.receiver.is_some_and(is_former_disk)
            && message.epoch > Epoch(0)
            && !self.has_same_history(message)
    }

    /// Returns whether this node takes epochs only from messages that name the directory of their receiver. The address
    /// of a voter may lead to the founder of another history, which need not send a claim.
    fn needs_named_receiver(&self) -> bool {
        self.kraft_version() > 0 && self.log.end > Offset(0) && self.may_vote() && self.is_voter()
    }

    /// Any other node may learn an epoch from such a request, but must not tell the sender a later one.
    fn is_for_other_replica(&self, message: &Message) -> bool {
        let is_other = |it: ReplicaKey| !self.is_own_key(it.id, it.directory_id);
        !self.has_static_voters()
            && message.receiver.is_some_and(is_other)
            && (self.needs_named_receiver() || message.epoch < self.state.epoch)
    }

    /// Returns whether an answer has a new epoch or leader that this node should rather learn by pre-votes. It cannot
    /// if the leader is a voter that it does not know yet.
    fn is_news_for_pre_votes(&self, answer: PartitionResult) -> bool {
        let leader = answer.leader.known();
        let is_new =
            (answer.epoch, leader.is_some()) > (self.state.epoch, self.state.leader.is_some());
        let is_known = leader.is_none_or(|leader| self.voters().contains(leader));
        is_new && is_known && self.needs_named_receiver()
    }

    /// Voters in the log may be newer than those that this node knows, so only static ones are checked.
    fn is_unknown_voter(&self, message: &Message) -> bool {
        let is_checked = self.has_static_voters();
        is_checked && message.sender.is_some_and(|id| !self.voters().contains(id))
    }

    /// Raft would prefer such a log for its epoch.
    fn lacks_committed_records(&self, end: OffsetAndEpoch) -> bool {
        self.may_vote() && end.epoch > self.log.last_epoch() && end.offset < self.committed_end()
    }
}
