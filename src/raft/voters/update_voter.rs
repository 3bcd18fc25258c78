//! Answers UpdateRaftVoter requests (KIP-853), by which a voter tells the leader its endpoints and the levels
//! of kraft.version that it supports.
//!
//! In a dynamic quorum, the leader writes them into the log. Static voters send them, too: those of kraftd, and those
//! of Java from 4.1 on, which repeat the request until the leader answers with its epoch. A static quorum has this
//! information in its configuration, so the request changes nothing there. The checks are those of Java
//! (`KafkaRaftClient.handleUpdateVoterRequest`, `UpdateVoterHandler`).

use kraftd_base::time::Now;
use kraftd_protocol::{
    ErrorCode, NodeId, ReplicaKey, Uuid,
    features::VersionRange,
    messages::update_raft_voter::{
        CurrentLeader, KRaftVersionFeature, UpdateRaftVoterRequest, UpdateRaftVoterResponse,
    },
};

use super::{Voter, set::named_endpoints};
use crate::{Effect, Inbound, Raft, Token};

impl Raft {
    pub(crate) fn on_update_voter(
        &mut self,
        now: Now,
        token: Token,
        inbound: Inbound,
        request: &UpdateRaftVoterRequest,
    ) {
        let judged = match inbound.refusal() {
            Some(error) => Err(error),
            None => self.update_voter(now, request),
        };
        let leader = self.leader_endpoint(inbound);
        let mut current_leader = CurrentLeader {
            leader_id: self.state.leader.unwrap_or(NodeId::NONE),
            leader_epoch: self.state.epoch,
            ..Default::default()
        };
        if let Some((_, endpoint)) = leader {
            current_leader.host = endpoint.host.clone();
            current_leader.port = i32::from(endpoint.port);
        }
        let response = UpdateRaftVoterResponse {
            error_code: judged.err().unwrap_or(ErrorCode::NONE),
            current_leader,
            ..Default::default()
        };
        let response = response.into();
        self.effects.push_back(Effect::Reply { token, response });
    }

    fn update_voter(
        &mut self,
        now: Now,
        request: &UpdateRaftVoterRequest,
    ) -> Result<(), ErrorCode> {
        self.check_leader_epoch(request.current_leader_epoch)?;
        let level = self.kraft_version();
        let listener = &self.options.advertised.listener_name;
        let KRaftVersionFeature {
            min_supported_version: min,
            max_supported_version: max,
            ..
        } = request.kraft_version_feature;
        let is_whole = request.voter_id.known().is_some()
            && request.voter_directory_id != Uuid::ZERO
            && request.listeners.iter().any(|it| it.name == *listener)
            && (0..=max).contains(&min);
        if !is_whole {
            return Err(ErrorCode::INVALID_REQUEST);
        }

        // A static quorum has nothing to write, but its voters repeat the request until it succeeds.
        let kraft_versions = VersionRange { min, max };
        if level == 0 {
            if self.leader_high_watermark().is_none() {
                return Err(ErrorCode::REQUEST_TIMED_OUT);
            }
            return match self.voters().contains(request.voter_id) {
                _ if !kraft_versions.contains(level) => Err(ErrorCode::INVALID_REQUEST),
                true => Ok(()),
                false => Err(ErrorCode::VOTER_NOT_FOUND),
            };
        }

        // An update must not replace a voter, so the directory id must be the one on record.
        let voters = self
            .changeable_voters("updating")
            .map_err(|(code, _)| code)?;
        if !kraft_versions.contains(level) {
            return Err(ErrorCode::INVALID_REQUEST);
        }
        let key = ReplicaKey {
            id: request.voter_id,
            directory_id: request.voter_directory_id,
        };
        if !voters.has(key) {
            return Err(ErrorCode::VOTER_NOT_FOUND);
        }

        let listeners = request.listeners.iter();
        let listeners = listeners.map(|it| (it.name.clone(), it.host.clone(), it.port));
        let voter = Voter {
            directory_id: key.directory_id,
            endpoints: named_endpoints(listeners),
            kraft_versions,
        };
        voters
            .check_address(
                key.id,
                &voter.endpoints,
                &self.options.advertised.listener_name,
            )
            // A Java voter stops if the answer is INVALID_REQUEST.
            .map_err(|_| ErrorCode::REQUEST_TIMED_OUT)?;

        // A wrong address in the log would cut the voter off, so the leader tries a new one first.
        let in_log = self.endpoint_in_log(key.id);
        if in_log.is_none_or(|it| !voter.endpoints.contains(it)) {
            // The voter cannot fetch while it waits for this answer, so it gets the error after which it asks again.
            self.try_new_address(now, key.id, voter);
            return Err(ErrorCode::REQUEST_TIMED_OUT);
        }
        self.set_next_voters(voters.with(key.id, voter));
        Ok(())
    }
}
