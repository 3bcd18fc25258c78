//! Responses to this node's requests. The checks that all responses have in common are here; then each response
//! goes to the handler in the file of its message.

use super::{
    Endpoint, Raft, RequestId, SendError,
    role::{LeaderLoss, Role},
};
use crate::{
    protocol::{
        ErrorCode, NodeId,
        api::{ApiKey, Response},
        quorum_answer::{self, NamedLeader, PartitionResult, QuorumResponse},
    },
    time::Now,
};

impl Raft {
    /// Handles the outcome of a request. The caller must report one outcome for every
    /// [`Effect::Send`](super::Effect::Send).
    pub fn on_response(
        &mut self,
        now: Now,
        from: NodeId,
        id: RequestId,
        outcome: Result<Response, SendError>,
    ) {
        let awaited = self.requests.finished(from, id);
        match outcome {
            _ if from == self.options.node_id => self.on_original_answer(outcome),
            Ok(response) => self.on_answer(now, from, awaited, response),
            Err(error) if awaited => self.on_no_answer(now, from, error),
            Err(_) => {}
        }
        self.after_input(now);
    }

    /// Handles a response. If it is not `awaited`, the role that sent the request has ended, and only the epoch
    /// and the leader in the response matter.
    fn on_answer(&mut self, now: Now, from: NodeId, awaited: bool, response: Response) {
        let api = response.api_key();
        match &response {
            Response::ApiVersions(response) if awaited => {
                self.requests.forget_one(from);
                return self.on_api_versions(now, from, response);
            }
            Response::AddRaftVoter(_)
            | Response::RemoveRaftVoter(_)
            | Response::UpdateRaftVoter(_)
                if awaited =>
            {
                return self.on_membership_response(from, &response);
            }
            Response::ApiVersions(_)
            | Response::AddRaftVoter(_)
            | Response::RemoveRaftVoter(_)
            | Response::UpdateRaftVoter(_) => return,
            Response::Vote(_) if from.known().is_none() => {
                if awaited {
                    self.on_moved_voter_answer(now, from, &response);
                }
                return;
            }
            _ => {}
        }
        let Some(answer) = QuorumResponse::of(&response) else {
            panic!("raft sends no {} requests", api.name());
        };
        let partition = answer.partition.filter(|_| answer.error.is_ok());
        if from.known().is_none() && self.is_leader() {
            if self.looks_for_older_quorum() {
                self.on_founder_answer(now, from, partition.map(|it| it.epoch));
            }
            return;
        }
        let is_doubted = partition.is_some_and(|partition| match api {
            ApiKey::FETCH | ApiKey::FETCH_SNAPSHOT | ApiKey::END_QUORUM_EPOCH => {
                self.doubts_unaddressed_answer(now, from, partition)
            }
            _ => partition.error == ErrorCode::INVALID_VOTER_KEY && self.guards_its_history(),
        });
        if !self.has_static_voters()
            && !is_doubted
            && let Some(named) = quorum_answer::named_leader(&response)
        {
            self.learn_named_leader(from, named);
        }
        let before = self.state.clone();
        let is_good = match partition {
            Some(_) if is_doubted => {
                if awaited {
                    self.requests.back_off(from, now);
                }
                false
            }
            Some(partition) => self.on_common_answer(now, from, awaited, partition),
            None => {
                self.on_response_without_partition(now, from, awaited, api, answer.error);
                false
            }
        };
        let error = partition.map(|partition| partition.error);
        if error == Some(ErrorCode::INVALID_VOTER_KEY) {
            self.forget_found_endpoint(from);
        }
        match response {
            _ if !awaited => {}
            Response::FetchSnapshot(_) if is_snapshot_lost(error) => self.drop_download(),
            Response::Fetch(_)
                if error == Some(ErrorCode::NOT_LEADER_OR_FOLLOWER)
                    && self.state.leader == Some(from)
                    && self.state == before =>
            {
                // The leader of this epoch says that it does not lead. It has resigned or restarted, or another
                // node has its address.
                self.on_leader_lost(
                    now,
                    LeaderLoss::Resigned {
                        fetch_in_flight: false,
                    },
                );
            }
            Response::BeginQuorumEpoch(_) if !is_good => {
                self.on_directory_unconfirmed(from, error == Some(ErrorCode::INVALID_VOTER_KEY));
                self.on_joining_voter_refuses(from);
            }
            _ if !is_good => {}
            Response::Fetch(response) => self.on_fetch_response(now, from, response),
            Response::FetchSnapshot(response) => {
                self.on_fetch_snapshot_response(now, from, response);
            }
            Response::Vote(response) => self.on_vote_response(now, from, &response),
            Response::BeginQuorumEpoch(_) => self.on_begin_quorum_epoch_response(now, from),
            Response::EndQuorumEpoch(_) => self.on_end_quorum_epoch_response(from),
            other => unreachable!("{other:?} is not a response to a raft request"),
        }
    }

    /// Remembers where the leader is that a response names. A leader that answers as such is where it was asked.
    fn learn_named_leader(&mut self, from: NodeId, named: NamedLeader) {
        let NamedLeader {
            leader,
            epoch,
            address,
            is_sender,
        } = named;
        let listener_name = self.options.advertised.listener_name.clone();
        let told = address.map(|(host, port)| Endpoint {
            listener_name: listener_name.clone(),
            host,
            port,
        });
        let asked = self.peer_endpoint(from).filter(|_| is_sender);
        let asked = asked.map(|endpoint| Endpoint {
            listener_name,
            ..endpoint.clone()
        });
        let endpoint = told.or(asked);
        self.learn_leader_address(leader, epoch, endpoint.as_slice());
    }

    fn on_no_answer(&mut self, now: Now, from: NodeId, error: SendError) {
        self.requests.back_off(from, now);
        if from.known().is_none() {
            // A bootstrap server has no part in elections.
            return;
        }
        self.forget_found_endpoint(from);
        self.on_directory_unconfirmed(from, false);
        self.on_joining_voter_silent(from);
        if error != SendError::UnsupportedVersion {
            self.on_voter_silent(from);
            self.tell_leader_again(from);
        }
        match error {
            SendError::Disconnected if self.state.leader == Some(from) => {
                self.on_leader_lost(now, LeaderLoss::Disconnected);
            }
            SendError::UnsupportedVersion => match &self.role {
                // It asks for no pre-vote, but to become a voter.
                Role::Follower(_) if !self.is_voter() => self.on_joining_unsupported(now),
                _ => self.on_pre_vote_unsupported(now, from),
            },
            SendError::Disconnected | SendError::TimedOut => {}
        }
    }

    /// Adopts the epoch and leader in a response (`KafkaRaftClient.maybeHandleCommonResponse`). Returns whether
    /// the response is from the current epoch and without error.
    fn on_common_answer(
        &mut self,
        now: Now,
        from: NodeId,
        awaited: bool,
        answer: PartitionResult,
    ) -> bool {
        let PartitionResult {
            error,
            leader,
            epoch,
        } = answer;
        let before = (self.state.epoch, self.state.leader);
        let stale = epoch < self.state.epoch || error == ErrorCode::UNKNOWN_LEADER_EPOCH;
        if error == ErrorCode::INCONSISTENT_VOTER_SET {
            self.on_other_voter_set(from);
        }
        let answers_epoch = matches!(
            error,
            ErrorCode::FENCED_LEADER_EPOCH
                | ErrorCode::NOT_LEADER_OR_FOLLOWER
                | ErrorCode::INCONSISTENT_VOTER_SET
                | ErrorCode::INVALID_VOTER_KEY
        );
        if !stale && (epoch > self.state.epoch || answers_epoch || error.is_ok()) {
            self.adopt(now, leader.known(), epoch);
        }
        if !stale && error.is_ok() && epoch == before.0 {
            self.requests.succeeded(from);
            return true;
        }
        if awaited && (self.state.epoch, self.state.leader) == before {
            // Nothing was learned, so an immediate retry would get the same response.
            self.requests.back_off(from, now);
        }
        false
    }

    /// Handles a response that has a top-level error or no partition.
    fn on_response_without_partition(
        &mut self,
        now: Now,
        from: NodeId,
        awaited: bool,
        api: ApiKey,
        error: ErrorCode,
    ) {
        match error {
            ErrorCode::UNSUPPORTED_VERSION if awaited && api == ApiKey::VOTE => {
                return self.on_pre_vote_unsupported(now, from);
            }
            ErrorCode::INCONSISTENT_CLUSTER_ID => self.on_foreign_voter(from),
            error => self.log_unexpected_error(from, api.name(), error),
        }
        if awaited {
            self.requests.back_off(from, now);
        }
    }
}

/// Returns whether an answer to FetchSnapshot means that the leader no longer has the snapshot. A Java leader
/// then sends no partition at all, because it fails to encode the error.
fn is_snapshot_lost(error: Option<ErrorCode>) -> bool {
    matches!(
        error,
        None | Some(ErrorCode::SNAPSHOT_NOT_FOUND | ErrorCode::POSITION_OUT_OF_RANGE)
    )
}
