//! Sends and answers BeginQuorumEpoch and EndQuorumEpoch, by which a leader announces its election and its
//! resignation. Also adopts the epochs and leaders that any message names.

use kraftd_base::time::{Now, Time};
use kraftd_protocol::{
    Epoch, ErrorCode, NodeId, ReplicaKey, Uuid,
    messages::{begin_quorum_epoch as begin, end_quorum_epoch as end},
};

use super::{
    Effect, Endpoint, Inbound, LeaderAddress, Purpose, Raft, TOPIC, Token,
    identity::{Doubt, Verdict},
    role::{Leader, LeaderLoss, Role},
};

/// The highest epoch that is plausible: at one election a second it takes 68 years to get there. A peer that
/// names a later one is misconfigured or malicious. Adopting that epoch would leave none for the next
/// elections.
const MAX_PLAUSIBLE_EPOCH: Epoch = Epoch(i32::MAX - 1_000_000);
/// If a quorum did get past [`MAX_PLAUSIBLE_EPOCH`], its voters accept epochs up to this far above their own, so that
/// they can still elect leaders.
const MAX_EPOCH_JUMP: i32 = 1_000;

impl Raft {
    pub(super) fn on_begin_quorum_epoch(
        &mut self,
        now: Now,
        token: Token,
        inbound: Inbound,
        request: begin::BeginQuorumEpochRequest,
    ) {
        let response = if let Some(error) = inbound.refusal() {
            begin::BeginQuorumEpochResponse {
                unknown_tagged_fields: self.claim_for(inbound),
                ..begin_error(error)
            }
        } else if let [topic] = request.topics.as_slice()
            && let ([partition], TOPIC) = (topic.partitions.as_slice(), topic.topic_name.as_str())
            && partition.partition_index == 0
        {
            let error = self.follow_announced_leader(now, inbound.verdict, &request, partition);
            self.begin_response(inbound, partition.leader_epoch, error)
        } else {
            begin_error(ErrorCode::INVALID_REQUEST)
        };
        let response = response.into();
        self.effects.push_back(Effect::Reply { token, response });
    }

    fn follow_announced_leader(
        &mut self,
        now: Now,
        verdict: Verdict,
        request: &begin::BeginQuorumEpochRequest,
        partition: &begin::RequestPartitionData,
    ) -> ErrorCode {
        let (leader, epoch) = (partition.leader_id, partition.leader_epoch);
        let (receiver, directory_id) = (request.voter_id, partition.voter_directory_id);
        if verdict == Verdict::DoNotCount(Doubt::OtherReplica) {
            return ErrorCode::INVALID_VOTER_KEY;
        }
        let told = endpoints(&request.leader_endpoints);
        self.learn_leader_address(leader, epoch, &told);
        let error = self.on_announced_leader(now, verdict, leader, epoch);
        if self.state.leader == Some(leader) && self.state.epoch == epoch {
            self.remember_leader_address(leader, epoch, &told);
            self.forget_found_endpoint(leader);
            if receiver == self.options.node_id && directory_id == Uuid::ZERO {
                self.stop_if_voters_are_missing(leader);
            }
        }
        // A leader adds a node that accepts this request. One that has lost records will take a new directory id
        // instead.
        let must_not_be_added = !self.may_vote() && !self.is_voter();
        match error.is_ok() && (must_not_be_added || !self.is_own_key(receiver, directory_id)) {
            true => ErrorCode::INVALID_VOTER_KEY,
            false => error,
        }
    }

    /// Handles the news that `leader` leads `epoch`. Follows it unless the epoch is stale.
    fn on_announced_leader(
        &mut self,
        now: Now,
        verdict: Verdict,
        leader: NodeId,
        epoch: Epoch,
    ) -> ErrorCode {
        if epoch < self.state.epoch {
            return ErrorCode::FENCED_LEADER_EPOCH;
        }
        if leader.known().is_none() {
            return ErrorCode::INVALID_REQUEST;
        }
        if verdict == Verdict::DoNotCount(Doubt::UnknownVoter) {
            return ErrorCode::INCONSISTENT_VOTER_SET;
        }
        match self.adopt(now, Some(leader), epoch) {
            true => ErrorCode::NONE,
            false => ErrorCode::INVALID_REQUEST,
        }
    }

    /// Remembers the endpoints that the leader of `epoch` announced, to pass them on in responses. The ones that this
    /// node knows for other listeners remain.
    fn remember_leader_address(&mut self, leader: NodeId, epoch: Epoch, told: &[Endpoint]) {
        let listener_name = &self.options.advertised.listener_name;
        let is_own = |endpoint: &Endpoint| endpoint.listener_name == *listener_name;
        if !told.iter().any(is_own) {
            return;
        }
        let known = self.leader_address.take();
        let known = known.filter(|known| (known.epoch, known.leader) == (epoch, leader));
        let mut endpoints = told.to_vec();
        for old in known.into_iter().flat_map(|known| known.endpoints) {
            if !told
                .iter()
                .any(|new| new.listener_name == old.listener_name)
            {
                endpoints.push(old);
            }
        }
        self.leader_address = Some(LeaderAddress {
            epoch,
            leader,
            endpoints,
        });
    }

    /// Remembers the endpoint of a leader that another node names, before this node decides whether to follow it. In a
    /// static quorum all endpoints are known already.
    pub(super) fn learn_leader_address(&mut self, leader: NodeId, epoch: Epoch, told: &[Endpoint]) {
        let is_new = epoch > self.state.epoch
            || (epoch == self.state.epoch && self.state.leader.is_none_or(|known| known == leader));
        if is_new && !self.has_static_voters() {
            self.remember_leader_address(leader, epoch, told);
        }
    }

    fn begin_response(
        &self,
        inbound: Inbound,
        epoch: Epoch,
        error_code: ErrorCode,
    ) -> begin::BeginQuorumEpochResponse {
        let (leader_id, leader_epoch) = self.leader_to_tell(inbound, epoch);
        begin::BeginQuorumEpochResponse {
            topics: vec![begin::ResponseTopicData {
                topic_name: TOPIC.to_owned(),
                partitions: vec![begin::ResponsePartitionData {
                    error_code,
                    leader_id,
                    leader_epoch,
                    ..Default::default()
                }],
                ..Default::default()
            }],
            unknown_tagged_fields: self.claim_for(inbound),
            node_endpoints: self.node_endpoints(inbound, 1, |node_id, endpoint| {
                begin::NodeEndpoint {
                    node_id,
                    host: endpoint.host.clone(),
                    port: endpoint.port,
                    ..Default::default()
                }
            }),
            ..Default::default()
        }
    }

    /// Sends BeginQuorumEpoch to every voter that has not fetched for a while.
    pub(super) fn announce_epoch(&mut self, now: Now) {
        for peer in self.others() {
            let Some(leader) = self.role.as_leader() else {
                return;
            };
            let due = self.announcement_at(leader, peer);
            if due.is_some_and(|at| at <= now.time) {
                let doubted = self.take_doubted_directory(peer);
                let request = self.begin_request(ReplicaKey {
                    id: peer,
                    directory_id: doubted.unwrap_or(self.directory_of(peer)),
                });
                self.send(peer, Purpose::Announce(doubted), request);
            }
        }
    }

    pub(super) fn next_announcement_at(&self, leader: &Leader) -> Option<Time> {
        let others = self.others().into_iter();
        others
            .filter_map(|peer| self.announcement_at(leader, peer))
            .min()
    }

    /// Returns when to send BeginQuorumEpoch to `peer`: half a fetch timeout after its last Fetch or its last
    /// answer to BeginQuorumEpoch (`LeaderState.beginQuorumEpochTimer`). A doubt about its directory does not wait.
    fn announcement_at(&self, leader: &Leader, peer: NodeId) -> Option<Time> {
        let period_ms = self.options.fetch_timeout_ms / 2;
        let ready_at = self.requests.ready_at(peer)?;
        if leader.fetchers.duplicate_ids.has_doubts(peer) {
            return Some(ready_at);
        }
        let replica = leader.progress.voters().find(|(id, _)| *id == peer);
        let fetched = replica.and_then(|(_, replica)| replica.last_fetch);
        let in_touch = fetched.max(leader.last_begin_ack.get(&peer).copied());
        Some(in_touch.map_or(ready_at, |at| at.plus_ms(period_ms).max(ready_at)))
    }

    pub(super) fn begin_request(&self, to: ReplicaKey) -> begin::BeginQuorumEpochRequest {
        let own = self.own_endpoints();
        begin::BeginQuorumEpochRequest {
            cluster_id: Some(self.options.cluster_id.clone()),
            voter_id: to.id,
            topics: vec![begin::RequestTopicData {
                topic_name: TOPIC.to_owned(),
                partitions: vec![begin::RequestPartitionData {
                    voter_directory_id: to.directory_id,
                    leader_id: self.options.node_id,
                    leader_epoch: self.state.epoch,
                    ..Default::default()
                }],
                ..Default::default()
            }],
            leader_endpoints: own
                .map(|own| begin::LeaderEndpoint {
                    name: own.listener_name.clone(),
                    host: own.host.clone(),
                    port: own.port,
                    ..Default::default()
                })
                .collect(),
            ..Default::default()
        }
    }

    pub(super) fn on_begin_quorum_epoch_response(&mut self, now: Now, from: NodeId) {
        if let Role::Leader(leader) = &mut self.role {
            leader.last_begin_ack.insert(from, now.time);
        }
        self.complete_addition(from);
        self.go_last_if_stalled(now);
    }

    pub(super) fn on_end_quorum_epoch(
        &mut self,
        now: Now,
        token: Token,
        inbound: Inbound,
        request: end::EndQuorumEpochRequest,
    ) {
        let response = if let Some(error) = inbound.refusal() {
            end::EndQuorumEpochResponse {
                unknown_tagged_fields: self.claim_for(inbound),
                ..end_error(error)
            }
        } else if let [topic] = request.topics.as_slice()
            && let ([partition], TOPIC) = (topic.partitions.as_slice(), topic.topic_name.as_str())
            && partition.partition_index == 0
        {
            let error = self.follow_resigned_leader(now, inbound.verdict, &request, partition);
            self.end_response(inbound, partition.leader_epoch, error)
        } else {
            end_error(ErrorCode::INVALID_REQUEST)
        };
        let response = response.into();
        self.effects.push_back(Effect::Reply { token, response });
    }

    fn follow_resigned_leader(
        &mut self,
        now: Now,
        verdict: Verdict,
        request: &end::EndQuorumEpochRequest,
        partition: &end::RequestPartitionData,
    ) -> ErrorCode {
        if verdict == Verdict::DoNotCount(Doubt::OtherReplica) {
            return ErrorCode::INVALID_VOTER_KEY;
        }
        let (leader, epoch) = (partition.leader_id, partition.leader_epoch);
        let told = endpoints(&request.leader_endpoints);
        self.learn_leader_address(leader, epoch, &told);
        let error = self.on_announced_leader(now, verdict, leader, epoch);
        if error.is_ok() {
            self.on_leader_resigned(now, leader, partition);
        }
        error
    }

    /// Handles the leader's resignation. This voter stands for election at once if it is the first of the
    /// preferred successors, and otherwise gives the ones before it a head start.
    fn on_leader_resigned(
        &mut self,
        now: Now,
        leader: NodeId,
        request: &end::RequestPartitionData,
    ) {
        let own = self.own_key();
        // Version 0 has only node ids.
        let candidates: Vec<ReplicaKey> = match request.preferred_candidates.is_empty() {
            true => {
                let ids = request.preferred_successors.iter();
                ids.map(|id| ReplicaKey {
                    id: *id,
                    directory_id: Uuid::ZERO,
                })
                .collect()
            }
            false => {
                let candidates = request.preferred_candidates.iter();
                candidates
                    .map(|candidate| ReplicaKey {
                        id: candidate.candidate_id,
                        directory_id: candidate.candidate_directory_id,
                    })
                    .collect()
            }
        };

        // The leader lists the most complete logs first. Taking turns in that order avoids a split vote.
        let position = candidates.iter().position(|key| key.matches(own));
        let (step_ms, max_ms) = (
            self.options.retry_backoff_ms,
            self.options.election_backoff_max_ms,
        );
        let lead_ms = successor_backoff_ms(position, step_ms, max_ms);

        // The leader may have answered a Fetch before it resigned. That response must not cancel the election.
        let fetch_in_flight = self.requests.ready_at(leader).is_none();
        if let Role::Follower(follower) = &mut self.role
            && self.state.leader == Some(leader)
        {
            follower.lost = Some(LeaderLoss::Resigned { fetch_in_flight });
            follower.early_election_at = Some(now.time.plus_ms(lead_ms));
        }
    }

    fn end_response(
        &self,
        inbound: Inbound,
        epoch: Epoch,
        error_code: ErrorCode,
    ) -> end::EndQuorumEpochResponse {
        let same = self.begin_response(inbound, epoch, error_code);
        end::EndQuorumEpochResponse {
            error_code: same.error_code,
            topics: same.topics,
            node_endpoints: same.node_endpoints,
            unknown_tagged_fields: same.unknown_tagged_fields,
        }
    }

    /// Sends EndQuorumEpoch to every voter that has not acknowledged it.
    pub(super) fn announce_end(&mut self, now: Now) {
        let Role::Resigned(resigned) = &self.role else {
            return;
        };
        let unacked: Vec<NodeId> = resigned.unacked.iter().copied().collect();
        let request = self.end_request(&resigned.successors);
        for peer in unacked {
            if self.requests.ready(peer, now.time) {
                self.send(peer, Purpose::Resign, request.clone());
            }
        }
    }

    fn end_request(&self, successors: &[NodeId]) -> end::EndQuorumEpochRequest {
        let own = self.own_endpoints();
        let candidates = successors.iter().map(|id| end::ReplicaInfo {
            candidate_id: *id,
            candidate_directory_id: self.directory_of(*id),
            ..Default::default()
        });
        end::EndQuorumEpochRequest {
            cluster_id: Some(self.options.cluster_id.clone()),
            topics: vec![end::RequestTopicData {
                topic_name: TOPIC.to_owned(),
                partitions: vec![end::RequestPartitionData {
                    leader_id: self.options.node_id,
                    leader_epoch: self.state.epoch,
                    preferred_successors: successors.to_vec(),
                    preferred_candidates: candidates.collect(),
                    ..Default::default()
                }],
                ..Default::default()
            }],
            leader_endpoints: own
                .map(|own| end::LeaderEndpoint {
                    name: own.listener_name.clone(),
                    host: own.host.clone(),
                    port: own.port,
                    ..Default::default()
                })
                .collect(),
            ..Default::default()
        }
    }

    pub(super) fn on_end_quorum_epoch_response(&mut self, from: NodeId) {
        if let Role::Resigned(resigned) = &mut self.role {
            resigned.unacked.remove(&from);
        }
    }

    /// Returns whether elections can plausibly have led to this epoch.
    pub(super) fn is_credible(&self, epoch: Epoch) -> bool {
        let own = self.state.epoch.0;
        epoch <= MAX_PLAUSIBLE_EPOCH || epoch.0 <= own.saturating_add(MAX_EPOCH_JUMP)
    }

    /// Returns the epoch that this node opens next. If no epoch is left, returns `None` and stops the node.
    pub(super) fn next_epoch(&mut self) -> Option<Epoch> {
        let next = self.state.epoch.0.checked_add(1).map(Epoch);
        if next.is_none() {
            self.fail(format!(
                "epoch {} is the highest possible epoch, so no further leader can be elected. A \
                 faulty or malicious node must have raised it. Format a new cluster; kraftd dump \
                 prints the metadata of this one",
                self.state.epoch
            ));
        }
        next
    }

    /// Adopts the epoch and leader that a peer names (`KafkaRaftClient.maybeTransition`). `epoch` must not be
    /// below the current one. Returns false if they contradict what this node knows.
    pub(super) fn adopt(&mut self, now: Now, leader: Option<NodeId>, epoch: Epoch) -> bool {
        // Epochs never go back, so one absurd number could use up all that are left.
        if !self.is_credible(epoch) {
            return false;
        }

        let own = self.options.node_id;
        if leader == Some(own) {
            // If this node leads an epoch, it knows so itself. From a peer it learns only the epoch.
            if epoch > self.state.epoch {
                self.become_unattached(
                    now,
                    epoch,
                    "a peer named it as the leader of a later epoch",
                );
            }
            return self.state.leader == Some(own);
        }

        // A node may not know the newest voters yet, but it must know where to fetch from.
        let own_listener = &self.options.advertised.listener_name;
        let leader = leader.filter(|leader| match self.has_static_voters() {
            true => self.voters().contains(*leader),
            false => self
                .address_of_leader(*leader, epoch, own_listener)
                .is_some(),
        });

        // A later epoch always wins. Within an epoch, the leader can become known, but never change.
        match leader {
            Some(leader) if epoch > self.state.epoch => {
                self.become_follower(now, epoch, leader, "it learned of a later epoch");
                true
            }
            Some(leader) => match self.state.leader {
                None => {
                    self.become_follower(now, epoch, leader, "it learned of the elected leader");
                    true
                }
                Some(known) if known == leader => true,
                Some(known) => {
                    tracing::error!(
                        epoch = epoch.0,
                        known = known.0,
                        told = leader.0,
                        "two leaders in one epoch: controller.quorum.voters differs between nodes, or two nodes have \
                         the same node.id"
                    );
                    false
                }
            },
            None if epoch > self.state.epoch => {
                self.become_unattached(now, epoch, "it learned of a later epoch");
                true
            }
            None => true,
        }
    }
}

fn begin_error(error_code: ErrorCode) -> begin::BeginQuorumEpochResponse {
    begin::BeginQuorumEpochResponse {
        error_code,
        ..Default::default()
    }
}

fn end_error(error_code: ErrorCode) -> end::EndQuorumEpochResponse {
    end::EndQuorumEpochResponse {
        error_code,
        ..Default::default()
    }
}

/// Returns how long a voter waits before it stands for election after the leader's resignation: one step for
/// each successor listed before it. Java's steps are at least half a second
/// (`KafkaRaftClient.strictExponentialElectionBackoffMs`), which is lost if the first successor cannot win.
/// With pre-votes the steps can be short: two voters that stand at once hardly disturb each other, because the
/// one with the less complete log yields (`vote.rs`).
fn successor_backoff_ms(position: Option<usize>, step_ms: u64, max_ms: u64) -> u64 {
    position.map_or(max_ms, |position| max_ms.min(step_ms * position as u64))
}

fn endpoints(told: &[begin::LeaderEndpoint]) -> Vec<Endpoint> {
    Vec::from_iter(told.iter().map(|it| Endpoint {
        listener_name: it.name.clone(),
        host: it.host.clone(),
        port: it.port,
    }))
}
