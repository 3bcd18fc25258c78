//! Responses to this node's requests. The checks that all responses have in common are here; then each response
//! goes to the handler in the file of its message.

use kraftd_base::time::Now;
use kraftd_protocol::{
    ErrorCode, NodeId,
    api::Response,
    quorum_answer::{self, NamedLeader, PartitionResult, QuorumResponse},
};

use super::{
    Endpoint, Peer, Purpose, Raft, RequestId, SendError,
    identity::{Doubt, Message, Refusal, Verdict, report::Problem},
    role::LeaderLoss,
};

/// The first and the longest pause between two checks of the leader. A dying process may accept one connection before
/// its port refuses. And a leader that is reachable again must be found before the fetch timeout.
const CHECK_PAUSE_MS: (u64, u64) = (1, 50);

impl Raft {
    /// Handles the outcome of a request. The caller must report one outcome for every
    /// [`Effect::Send`](super::Effect::Send).
    pub fn on_response(
        &mut self,
        now: Now,
        from: Peer,
        id: RequestId,
        outcome: Result<Response, SendError>,
    ) {
        // Whatever the outcome is, nothing may wait for this request any longer.
        let (purpose, awaited) = (id.purpose, self.requests.finished(from, id));
        if let (true, Some(voter), Some(ballots)) = (awaited, from.node(), self.role.ballots_mut())
        {
            ballots.on_request_ended(voter);
        }

        // A stranger may answer at a voter's address. So judge the peer before its epoch is believed.
        let response = outcome.as_ref().ok();
        let verdict = match outcome {
            Ok(_) | Err(SendError::UnsupportedVersion) => {
                self.screen(now, &Message::of_answer(from, purpose, response))
            }
            Err(SendError::Disconnected | SendError::Refused | SendError::TimedOut) => {
                Verdict::Accept
            }
        };
        let result = response
            .and_then(QuorumResponse::of)
            .and_then(QuorumResponse::result);
        let result = result.filter(|_| verdict == Verdict::Accept);

        // A search for an address must also end if the wrong peer answers, so its arms come before the check of the
        // verdict. Late responses are read only for their epoch and leader.
        match (purpose, outcome) {
            (Purpose::FindOriginal, _) => self.on_original_answer(result),
            (
                Purpose::FindVoter(_)
                | Purpose::TryAddress(_)
                | Purpose::AskVersions
                | Purpose::Membership,
                _,
            )
            | (_, Err(_))
                if !awaited => {}
            (Purpose::FindVoter(voter), _) => self.on_moved_voter_answer(now, from, voter, result),
            (Purpose::TryAddress(voter), outcome) => self.on_new_address_tried(now, voter, outcome),
            _ if verdict != Verdict::Accept => {
                self.on_uncounted_answer(now, from, awaited, verdict)
            }
            (_, Err(error)) => self.on_no_answer(now, from, purpose, error),
            (_, Ok(response)) => self.on_answer(now, from, awaited, purpose, response),
        }
        self.after_input(now);
    }

    /// Handles a response from which this node must learn no epoch.
    fn on_uncounted_answer(&mut self, now: Now, from: Peer, awaited: bool, verdict: Verdict) {
        if awaited {
            self.requests.back_off(from, now);
        }
        let Some(from) = from.node() else {
            return;
        };
        if verdict != Verdict::DoNotCount(Doubt::Unaddressed) {
            self.forget_found_endpoint(from);
        }
        if awaited {
            self.on_joining_voter_refuses(from);
        }
        if let Verdict::DoNotCount(Doubt::Unaddressed) | Verdict::Refuse(Refusal::OtherHistory) =
            verdict
        {
            self.on_not_leading(now, from);
        }
    }

    /// If this is the leader, it has resigned or restarted, or another node has its address.
    fn on_not_leading(&mut self, now: Now, node: NodeId) {
        if self.state.leader == Some(node) {
            let fetch_in_flight = false;
            self.on_leader_lost(now, LeaderLoss::Resigned { fetch_in_flight });
        }
    }

    /// Handles a response. If it is not `awaited`, the role that sent the request has ended, and only the epoch
    /// and the leader in the response matter.
    fn on_answer(
        &mut self,
        now: Now,
        peer: Peer,
        awaited: bool,
        purpose: Purpose,
        response: Response,
    ) {
        // The epoch and the leader come first, because they may end the role. In a dynamic quorum, this node needs the
        // leader's address before it can follow.
        let before = (self.state.epoch, self.state.leader);
        let answer = QuorumResponse::of(&response);
        let result = answer.and_then(QuorumResponse::result);
        if !self.has_static_voters()
            && let Some(named) = quorum_answer::named_leader(&response)
        {
            self.learn_named_leader(peer, named);
        }
        let is_good = match (answer, result) {
            (_, Some(result)) => self.on_common_answer(now, peer, awaited, result),
            (Some(answer), None) => {
                self.on_top_level_error(now, peer, awaited, &response, answer.error);
                false
            }
            (None, None) => true,
        };

        // From a bootstrap server, use only the epoch and the leader.
        let Some(from) = peer.node() else {
            if awaited && is_good {
                self.requests.back_off(peer, now);
            }
            return;
        };

        // INVALID_VOTER_KEY means that another replica answers at the address where this voter was found.
        let error = result.map(|it| it.error);
        let is_denied = error == Some(ErrorCode::INVALID_VOTER_KEY);
        if is_denied {
            self.forget_found_endpoint(from);
        }

        // Some errors need an action. The remaining arms require a successful response.
        let is_unchanged = before == (self.state.epoch, self.state.leader);
        match (purpose, response) {
            _ if !awaited => {}
            (_, Response::FetchSnapshot(_)) if is_snapshot_lost(error) => self.drop_download(),
            (_, Response::Fetch(_))
                if error == Some(ErrorCode::NOT_LEADER_OR_FOLLOWER) && is_unchanged =>
            {
                self.on_not_leading(now, from);
            }
            (Purpose::Announce(asked), Response::BeginQuorumEpoch(_)) => {
                if is_good || is_denied {
                    self.on_directory_answer(from, asked, is_good);
                }
                match is_good {
                    true => self.on_begin_quorum_epoch_response(now, from),
                    false => self.on_joining_voter_refuses(from),
                }
            }
            _ if !is_good => {}
            (Purpose::Replicate | Purpose::FindLeader, Response::Fetch(it)) => {
                self.on_fetch_response(now, from, it)
            }
            (Purpose::Replicate, Response::FetchSnapshot(it)) => {
                self.on_fetch_snapshot_response(now, from, it)
            }
            (Purpose::Ballot | Purpose::CheckLeader, Response::Vote(it)) => {
                self.on_vote_response(now, from, &it)
            }
            (Purpose::AskEpoch, _) => self.note_epoch(from),
            (Purpose::Resign, _) => self.on_end_quorum_epoch_response(from),
            (Purpose::Membership, response) => self.on_membership_response(now, from, &response),
            (Purpose::AskVersions, Response::ApiVersions(it)) => {
                self.requests.forget_one(from);
                self.on_api_versions(now, from, &it);
            }
            (purpose, other) => unreachable!("{other:?} is no response to {purpose:?}"),
        }
    }

    /// Remembers where the leader is that a response names. A leader that answers as such is where it was asked.
    fn learn_named_leader(&mut self, from: Peer, named: NamedLeader) {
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

    fn on_no_answer(&mut self, now: Now, from: Peer, purpose: Purpose, error: SendError) {
        match (purpose, error) {
            (Purpose::CheckLeader, SendError::Disconnected) => {
                self.requests.back_off_within(CHECK_PAUSE_MS, from, now)
            }
            _ => self.requests.back_off(from, now),
        }
        let Some(from) = from.node() else {
            // A bootstrap server has no part in elections.
            return;
        };
        self.forget_found_endpoint(from);
        self.on_joining_voter_silent(from);
        if error == SendError::UnsupportedVersion {
            match purpose {
                Purpose::Ballot | Purpose::CheckLeader | Purpose::AskEpoch => {
                    self.on_pre_vote_unsupported(now, from)
                }
                Purpose::Membership if !self.is_voter() => self.on_joining_unsupported(now),
                _ => {}
            }
        } else if self.state.leader == Some(from) {
            self.tell_leader_again(from);
            self.on_leader_unreachable(now, error);
        }
    }

    /// Adopts the epoch and leader in a response (`KafkaRaftClient.maybeHandleCommonResponse`). Returns whether
    /// the response is from the current epoch and without error.
    fn on_common_answer(
        &mut self,
        now: Now,
        from: Peer,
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
        if let (ErrorCode::INCONSISTENT_VOTER_SET, Some(voter)) = (error, from.node()) {
            self.on_other_voter_set(voter);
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
    fn on_top_level_error(
        &mut self,
        now: Now,
        from: Peer,
        awaited: bool,
        response: &Response,
        error: ErrorCode,
    ) {
        if let (Response::Vote(_), ErrorCode::UNSUPPORTED_VERSION, Some(voter)) =
            (response, error, from.node())
            && awaited
        {
            return self.on_pre_vote_unsupported(now, voter);
        }
        self.log_once(
            from.node(),
            Problem::UnexpectedError(response.api_key().name(), error),
        );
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
