//! Sends and answers Vote requests: pre-votes (KIP-996) and votes.
//!
//! # Why elections are safe
//!
//! 1. *An epoch has at most one leader.* A leader needs the votes of a majority, and two majorities share a voter. That
//!    voter votes once in an epoch ([`Raft::grants_vote`]). It saves the vote before it answers, so a restart does not
//!    let it vote again.
//! 2. *A leader has every committed record.* A committed record is on a majority, so one of the leader's voters has it.
//!    That voter refuses a candidate whose log ends before its own. Ends are compared by epoch first, and then by
//!    offset. The candidate's log therefore continues the voter's, or comes from a later leader, which had the record
//!    for the same reason (Raft, section 5.4.1).
//! 3. *A pre-vote promises nothing.* It is not saved, and a voter may grant several. It only keeps a voter that cannot
//!    win from opening an epoch, which would depose a healthy leader. A wrong pre-vote costs time, but no record.
//!
//! The first two rules assume that a voter keeps its disk, and that all logs have one origin. [`super::amnesia`] and
//! [`super::identity`] cover the other cases.

use kraftd_base::time::{Now, Time};
use kraftd_protocol::{
    Epoch, ErrorCode, NodeId, Offset, OffsetAndEpoch, ReplicaKey, Uuid,
    messages::vote::{
        NodeEndpoint, RequestPartitionData, RequestTopicData, ResponsePartitionData,
        ResponseTopicData, VoteRequest, VoteResponse,
    },
};

use super::{
    Effect, Inbound, LeaderLossCause, Purpose, Raft, TOPIC, Token,
    identity::{Doubt, Verdict, report::Problem},
    role::{Ballots, Role},
    voters::tries_address,
};

/// Of two prospective voters with equal logs, the one with the higher id waits for the election timeout divided
/// by this, so that they do not split the vote.
const YIELD_DIVISOR: u64 = 4;
/// An amnesiac voter can depose a leader without standing for election itself. The leader then stands for
/// election again after the election timeout divided by this.
const SOON_DIVISOR: u64 = 20;

impl Raft {
    pub(super) fn on_vote(
        &mut self,
        now: Now,
        token: Token,
        inbound: Inbound,
        request: VoteRequest,
    ) {
        let topics = request.topics.as_slice();
        let response = if let Some(error_code) = inbound.refusal() {
            VoteResponse {
                error_code,
                unknown_tagged_fields: self.claim_for(inbound),
                ..Default::default()
            }
        } else if let [
            RequestTopicData {
                topic_name,
                partitions,
                ..
            },
        ] = topics
            && let (
                [
                    partition @ RequestPartitionData {
                        partition_index: 0, ..
                    },
                ],
                TOPIC,
            ) = (partitions.as_slice(), topic_name.as_str())
        {
            let answer = self.decide_vote(now, inbound.verdict, request.voter_id, partition);
            self.vote_response(inbound, partition.replica_epoch, answer)
        } else {
            VoteResponse {
                error_code: ErrorCode::INVALID_REQUEST,
                ..Default::default()
            }
        };

        // If a vote was given, its save is already in the queue. So it is durable before this response leaves.
        let response = response.into();
        self.effects.push_back(Effect::Reply { token, response });
    }

    /// Decides whether to grant a vote or pre-vote. The order of the checks is Kafka's
    /// (`KafkaRaftClient.handleVoteRequest`), except that a voter in the log checks the receiver first
    /// ([`super::identity`]).
    fn decide_vote(
        &mut self,
        now: Now,
        verdict: Verdict,
        voter: NodeId,
        request: &RequestPartitionData,
    ) -> Result<bool, ErrorCode> {
        let end = OffsetAndEpoch {
            epoch: request.last_offset_epoch,
            offset: request.last_offset,
        };
        // A candidate has just opened its epoch, so its log has no records of that epoch. A prospective voter's
        // log may.
        let illegal = match request.pre_vote {
            true => end.epoch > request.replica_epoch,
            false => end.epoch >= request.replica_epoch,
        };
        if end.offset.known().is_none() || end.epoch.known().is_none() || illegal {
            return Err(ErrorCode::INVALID_REQUEST);
        }

        // A request for another replica must not change the epoch. The same holds for a pre-vote that this replica, or
        // a copy of it, has sent to itself.
        let candidate = ReplicaKey {
            id: request.replica_id,
            directory_id: request.replica_directory_id,
        };
        if verdict == Verdict::DoNotCount(Doubt::OtherReplica) {
            return Err(ErrorCode::INVALID_VOTER_KEY);
        }
        if candidate == self.own_key() && voter == candidate.id && request.pre_vote {
            return match tries_address(&request.unknown_tagged_fields) {
                true => Ok(false),
                false => self.answer_copy(),
            };
        }

        // This voter remembers only its vote in the current epoch. In an earlier one, it could vote a second time.
        if request.replica_epoch < self.state.epoch {
            return Err(ErrorCode::FENCED_LEADER_EPOCH);
        }
        if request.replica_id.known().is_none() || !self.is_credible(request.replica_epoch) {
            return Err(ErrorCode::INVALID_REQUEST);
        }

        // A doubtful sender must not depose the leader, so it is refused before its epoch is adopted.
        if let Verdict::DoNotCount(doubt) = verdict {
            return match doubt == Doubt::UnknownVoter && !request.pre_vote {
                true => Err(ErrorCode::INCONSISTENT_VOTER_SET),
                false => Ok(false),
            };
        }

        // The voter enters the epoch before it votes. From then on, it acknowledges nothing to an earlier leader. So
        // that leader cannot commit a record with its help after the logs were compared.
        if request.replica_epoch > self.state.epoch {
            let was_leader = self.is_leader();
            self.become_unattached(
                now,
                request.replica_epoch,
                "it received a vote request for a later epoch",
            );
            if was_leader && request.pre_vote {
                // The sender is not a candidate: it opened the epoch to recover without a silent voter
                // ([`Raft::open_epoch_without_silent_voters`]).
                let soon_ms = self.options.election_timeout_ms / SOON_DIVISOR;
                self.postpone_election(now.time.plus_ms(soon_ms));
            }
        }

        // A candidate that still has static voters names no directory id. It may mean an earlier replica of this node,
        // which may have promised something else.
        let means_static_voter = request.voter_directory_id == Uuid::ZERO;
        let is_static_voter = self.history.base().voters.size() > 0 && !self.is_replaced();
        if (means_static_voter && !is_static_voter)
            || !self.is_own_key(voter, request.voter_directory_id)
        {
            return Err(ErrorCode::INVALID_VOTER_KEY);
        }

        // If the candidate has records, the quorum exists already. A blank voter may then have lost its copy.
        if self.is_blank() && end.offset > Offset(0) {
            match &self.role {
                Role::Unattached(_) | Role::Follower(_) | Role::Resigned(_) => {
                    self.become_amnesiac(candidate.id);
                }
                Role::Prospective(_) => {
                    self.become_amnesiac(candidate.id);
                    self.give_up_pre_vote(now);
                }
                // It has already voted for itself. The other voters decide whether it wins.
                Role::Candidate(_) | Role::Leader(_) => {}
            }
        }

        // A pre-vote promises nothing, so only a real vote is saved. The try of an address is no election.
        let granted = match request.pre_vote {
            true if tries_address(&request.unknown_tagged_fields) => self.may_vote(),
            true => self.grants_pre_vote(now, candidate, end),
            false => self.grants_vote(candidate, end),
        };
        if granted && !request.pre_vote && self.state.voted.is_none() {
            self.give_vote(now, candidate);
        }
        Ok(granted)
    }

    fn grants_pre_vote(&mut self, now: Now, candidate: ReplicaKey, end: OffsetAndEpoch) -> bool {
        let misses_leader = self.misses_leader(now);
        if end < self.min_candidate_end() {
            let has_all = self.durable_end == self.log.end;
            // The sender has no leader any more, so any earlier refusal by it is stale. This log is more
            // complete than the sender's, so this voter should stand for election soon.
            match &mut self.role {
                Role::Prospective(prospective) => {
                    prospective.ballots.ask_again(candidate.id);
                    self.requests.forget_one(candidate.id);
                }
                Role::Follower(follower) if misses_leader => {
                    follower.early_election_at.get_or_insert(now.time);
                }
                // A leader that has lost its majority would win by the very records that it could not replicate.
                Role::Resigned(resigned) if resigned.has_restarted && has_all => {
                    resigned.election_at = now.time
                }
                Role::Unattached(_) | Role::Follower(_) | Role::Candidate(_) => {}
                Role::Leader(_) | Role::Resigned(_) => {}
            }
            return false;
        }
        if !self.may_vote_for(end) {
            return false;
        }

        // The sender could win. If this voter wants to stand, too, the longer log or the lower id goes first.
        let (own, own_end) = (self.options.node_id, self.log.end_id());
        let yield_ms = self.options.election_timeout_ms / YIELD_DIVISOR;
        match &mut self.role {
            Role::Unattached(_) | Role::Candidate(_) | Role::Resigned(_) => true,
            Role::Prospective(prospective) => {
                if end > own_end || candidate.id < own {
                    let until = now.time.plus_ms(yield_ms);
                    prospective.yield_until = prospective.yield_until.max(until);
                    prospective.rivals.insert(candidate.id);
                }
                true
            }
            // A follower that its leader answers refuses, so that the leader is not deposed.
            Role::Follower(follower) => !follower.leader_has_answered || misses_leader,
            Role::Leader(_) => false,
        }
    }

    /// Returns whether this voter votes for `candidate`, whose log ends at `end`, in the current epoch.
    fn grants_vote(&self, candidate: ReplicaKey, end: OffsetAndEpoch) -> bool {
        let complete = end >= self.min_candidate_end();
        if !self.may_vote_for(end) {
            return false;
        }
        match &self.role {
            Role::Unattached(_) | Role::Prospective(_) if self.state.leader.is_none() => {
                match self.state.voted {
                    // The first answer may have been lost. To repeat it gives no second vote.
                    Some(voted) => voted.matches(candidate),
                    None => complete,
                }
            }
            Role::Unattached(_) | Role::Prospective(_) => false,
            Role::Candidate(_) | Role::Leader(_) | Role::Follower(_) | Role::Resigned(_) => false,
        }
    }

    fn vote_response(
        &self,
        inbound: Inbound,
        epoch: Epoch,
        answer: Result<bool, ErrorCode>,
    ) -> VoteResponse {
        let (leader_id, leader_epoch) = self.leader_to_tell(inbound, epoch);
        let partition = ResponsePartitionData {
            error_code: answer.err().unwrap_or(ErrorCode::NONE),
            leader_id,
            leader_epoch,
            vote_granted: answer.unwrap_or(false),
            ..Default::default()
        };
        VoteResponse {
            topics: vec![ResponseTopicData {
                topic_name: TOPIC.to_owned(),
                partitions: vec![partition],
                ..Default::default()
            }],
            unknown_tagged_fields: self.claim_for(inbound),
            node_endpoints: self.node_endpoints(inbound, 1, |node_id, endpoint| NodeEndpoint {
                node_id,
                host: endpoint.host.clone(),
                port: endpoint.port,
                ..Default::default()
            }),
            ..Default::default()
        }
    }

    /// Asks every voter that has not answered yet for its vote or pre-vote.
    pub(super) fn ask_for_votes(&mut self, now: Now) {
        let pre_vote = matches!(self.role, Role::Prospective(_));
        for peer in self.others() {
            let is_awaited = self.role.ballots().is_some_and(|it| !it.answered(peer));
            if is_awaited && self.requests.ready(peer, now.time) {
                let request = self.vote_request(peer, pre_vote, self.log.end_id());
                let purpose = match self.checks(peer) {
                    true => Purpose::CheckLeader,
                    false => Purpose::Ballot,
                };
                self.send(peer, purpose, request);
            }
        }
    }

    /// Returns whether `peer` is the leader, and this voter waits to learn whether it is alive.
    fn checks(&self, peer: NodeId) -> bool {
        self.state.leader == Some(peer)
            && matches!(&self.role, Role::Prospective(it) if it.checks_leader)
    }

    pub(super) fn ask_rivals_again(&mut self) {
        let others = self.others();
        if let Role::Prospective(prospective) = &mut self.role {
            let mut rivals = std::mem::take(&mut prospective.rivals);
            rivals.retain(|rival| others.contains(rival));
            prospective.ballots.await_again(rivals);
        }
    }

    pub(super) fn next_vote_request_at(&self, ballots: &Ballots) -> Option<Time> {
        let unanswered = self
            .others()
            .into_iter()
            .filter(|peer| !ballots.answered(*peer));
        unanswered
            .filter_map(|peer| self.requests.ready_at(peer))
            .min()
    }

    /// Builds a request for the vote of `to`, from a candidate whose log ends at `end`.
    pub(super) fn vote_request(
        &self,
        to: NodeId,
        pre_vote: bool,
        end: OffsetAndEpoch,
    ) -> VoteRequest {
        VoteRequest {
            cluster_id: Some(self.options.cluster_id.clone()),
            voter_id: to,
            topics: vec![RequestTopicData {
                topic_name: TOPIC.to_owned(),
                partitions: vec![RequestPartitionData {
                    replica_epoch: self.state.epoch,
                    replica_id: self.options.node_id,
                    replica_directory_id: self.options.directory_id,
                    voter_directory_id: self.directory_of(to),
                    last_offset_epoch: end.epoch,
                    last_offset: end.offset,
                    pre_vote,
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        }
    }

    /// Handles a peer that does not support pre-votes (Kafka 3.9).
    ///
    /// A Java voter then holds an election at once, and so deposes a healthy leader whenever a connection
    /// breaks. kraftd counts the peer as one that might vote for this node. A blank voter counts it as a
    /// refusal: it may have forgotten a vote in the very epoch that its election would open.
    pub(super) fn on_pre_vote_unsupported(&mut self, now: Now, peer: NodeId) {
        self.peer_epochs.note_no_pre_vote_support(peer);
        let (is_blank, is_checked) = (self.is_blank(), self.checks(peer));
        match &mut self.role {
            Role::Prospective(prospective) if is_blank => prospective.ballots.record(peer, false),
            // The next Fetch will show whether it still leads.
            Role::Prospective(_) if is_checked => self.give_up_pre_vote(now),
            Role::Prospective(prospective) => prospective.ballots.record_no_pre_vote_support(peer),
            Role::Unattached(_) | Role::Follower(_) | Role::Candidate(_) => {}
            Role::Leader(_) | Role::Resigned(_) => {}
        }
    }

    /// Handles the answer of a voter that this node is not in its voter set. That voter will not vote for this node.
    pub(super) fn on_other_voter_set(&mut self, voter: NodeId) {
        if let Some(ballots) = self.role.ballots_mut() {
            ballots.record(voter, false);
        }
        self.log_once(Some(voter), Problem::NotListed);
    }

    pub(super) fn on_vote_response(&mut self, now: Now, from: NodeId, response: &VoteResponse) {
        let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        let Some(partition) = partitions.next() else {
            return;
        };
        let (leader, epoch) = (partition.leader_id, partition.leader_epoch);
        let is_blank = self.is_blank();
        let is_silent = self.is_leader_silent(now);
        let leader_refuses = !partition.vote_granted
            && leader == from
            && self.state.leader == Some(from)
            && self.leader_loss() != Some(LeaderLossCause::Resigned);

        match &mut self.role {
            Role::Prospective(_) if leader_refuses && !is_silent => {
                // The leader is alive, although a connection has failed. After the fetch timeout, that is not enough.
                self.become_follower(now, epoch, from, "the leader refused a pre-vote");
            }
            // An existing quorum has left epoch 0, and its voters refuse a blank one. So this voter has lost its disk,
            // and must recover first. In epoch 0, only a voter refuses whose configuration lacks this one by mistake.
            Role::Prospective(_) if !partition.vote_granted && is_blank && epoch.0 > 0 => {
                self.become_amnesiac(from);
                self.give_up_pre_vote(now);
            }
            Role::Prospective(prospective) => {
                if self.state.leader == Some(from) {
                    prospective.checks_leader = false;
                }
                prospective.ballots.record(from, partition.vote_granted);
                if leader_refuses {
                    // The leader may need this voter's fetches, so the round must not wait long for one that is down.
                    let wait_ms = self.options.election_timeout_ms / YIELD_DIVISOR;
                    prospective.election_at =
                        prospective.election_at.min(now.time.plus_ms(wait_ms));
                }
            }
            Role::Candidate(candidate) => candidate.ballots.record(from, partition.vote_granted),
            Role::Unattached(_) | Role::Follower(_) | Role::Resigned(_) => {
                self.note_epoch(from);
            }
            Role::Leader(_) => {}
        }
    }

    /// Ends a failed round of pre-votes: returns to the leader, or waits for one if there is none.
    pub(super) fn give_up_pre_vote(&mut self, now: Now) {
        match self.state.leader {
            Some(leader) => {
                let epoch = self.state.epoch;
                self.become_follower(now, epoch, leader, "it did not win a majority of pre-votes");
            }
            None => self.become_unattached(
                now,
                self.state.epoch,
                "it did not win a majority of pre-votes",
            ),
        }
    }
}
