//! The leader tries the new address of a voter before it writes it into the log (KAFKA-20661). Otherwise a mistake in
//! `advertised.listeners` would take the quorum down during a rolling restart.
//!
//! That includes the leader's own address, as long as the one in the log still leads to it. If it does not, the new
//! one cannot be worse.

use kraftd_base::time::Now;
use kraftd_protocol::{
    NodeId, ReplicaKey, api::Response, hosts::host_port, own_tags, quorum_answer::QuorumResponse,
    schema::UnknownTaggedFields,
};

use super::{Endpoint, Voter};
use crate::{Peer, Purpose, Raft, SendError, role::Role};

/// What a voter wants the log to say of it.
#[derive(Clone, Debug)]
pub(crate) struct NewAddress {
    voter: Voter,
    /// The address is tried again and again, but only its first failure is logged.
    has_failed: bool,
}

/// Returns whether the pre-vote with these fields only tries an address.
pub(crate) fn tries_address(fields: &UnknownTaggedFields) -> bool {
    fields.get(own_tags::ADDRESS_TRIAL).is_some()
}

impl Raft {
    /// Sends a pre-vote to the new address of a voter, unless one is on its way or has just failed. Only that voter
    /// accepts it.
    pub(super) fn try_new_address(&mut self, now: Now, id: NodeId, voter: Voter) {
        let peer = Peer::NewAddress(id);
        if let Role::Leader(leader) = &mut self.role
            && self.requests.ready(peer, now.time)
        {
            let earlier = leader.new_addresses.get(&id);
            let has_failed = earlier.is_some_and(|it| it.voter == voter && it.has_failed);
            leader
                .new_addresses
                .insert(id, NewAddress { voter, has_failed });
            let mut request = self.vote_request(id, true, self.log.end_id());
            request.topics[0].partitions[0].unknown_tagged_fields =
                UnknownTaggedFields::of(own_tags::ADDRESS_TRIAL, Default::default());
            self.send(peer, Purpose::TryAddress(id), request);
        }
    }

    pub(crate) fn try_own_new_address(&mut self, now: Now) {
        if self.kept_endpoint().is_some() {
            self.try_new_address(now, self.options.node_id, self.own_voter());
        }
    }

    /// Returns the address that this voter advertises, if the log has another one.
    pub(crate) fn unrecorded_address(&self) -> Option<String> {
        let (own, in_log) = (
            &self.options.advertised,
            self.endpoint_in_log(self.options.node_id)?,
        );
        (self.kraft_version() > 0 && self.is_voter() && in_log != own)
            .then(|| host_port(&own.host, own.port))
    }

    pub(super) fn new_endpoint(&self, id: NodeId) -> Option<&Endpoint> {
        let mut endpoints = self
            .role
            .as_leader()?
            .new_addresses
            .get(&id)?
            .voter
            .endpoints
            .iter();
        endpoints.find(|it| it.listener_name == self.options.advertised.listener_name)
    }

    /// Writes the new address into the log if the voter has answered there.
    pub(crate) fn on_new_address_tried(
        &mut self,
        now: Now,
        id: NodeId,
        outcome: Result<Response, SendError>,
    ) {
        let has_answered = match &outcome {
            Ok(response) => {
                let result = QuorumResponse::of(response).and_then(QuorumResponse::result);
                result.is_some_and(|it| it.error.is_ok())
            }
            // Kafka 3.9 has no pre-votes, so this shows only that a controller answers.
            Err(error) => *error == SendError::UnsupportedVersion,
        };
        let pause_ms = self.options.fetch_timeout_ms / 2;
        self.requests
            .back_off_within((pause_ms, pause_ms), Peer::NewAddress(id), now);
        let address = self.new_endpoint(id).map(|it| host_port(&it.host, it.port));
        let Role::Leader(leader) = &mut self.role else {
            return;
        };
        let (Some(new), Some(address)) = (leader.new_addresses.get_mut(&id), address) else {
            return;
        };
        // A leader always reaches itself at `localhost`.
        let (voters, listener_name) = (
            &self.history.newest().voters,
            &self.options.advertised.listener_name,
        );
        let works =
            has_answered && !voters.refuses_address(id, &new.voter.endpoints, listener_name);
        if !works && !new.has_failed {
            tracing::warn!(
                "voter {id} advertises {address}, but cannot be reached there, so the log keeps its old address. Check \
                 advertised.listeners of that node"
            );
        }
        new.has_failed = !works;

        // The voters may have changed meanwhile. If this is not the time for an update, the voter asks again.
        let (voter, directory_id) = (new.voter.clone(), new.voter.directory_id);
        if works
            && let Ok(voters) = self.changeable_voters("updating")
            && voters.has(ReplicaKey { id, directory_id })
            && voters.other_at(id, &voter.endpoints).is_none()
        {
            self.set_next_voters(voters.with(id, voter));
        }
    }
}
