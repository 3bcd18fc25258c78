//! A follower asks its leader to update its entry in the voter set or, with `controller.quorum.auto.join.enable`, to
//! add it (KIP-853).
//!
//! A static voter sends its data to each leader. A Java leader moves the voters into the log only if all of them
//! support kraft.version 1. A voter reports only kraft.version 0 if it has lost records, or is one of two voters:
//! [`super::upgrade`] explains why the voters must not be moved then.

use kraftd_base::time::{Now, Time};
use kraftd_protocol::{
    ErrorCode, NodeId,
    api::{Request, Response},
    features::VersionRange,
    messages::{
        add_raft_voter::{self, AddRaftVoterRequest},
        remove_raft_voter::RemoveRaftVoterRequest,
        update_raft_voter::{self, KRaftVersionFeature, UpdateRaftVoterRequest},
    },
};

use super::KRAFT_VERSIONS;
use crate::{Purpose, Raft, identity::report::Problem, role::Role};

impl Raft {
    /// Sends a request about this node's membership to the leader, if one is due. Java's nodes do so after each fetch
    /// timeout (`KafkaRaftClient.pollFollower`).
    pub(crate) fn ask_for_membership(&mut self, now: Now) {
        if self
            .next_membership_request_at()
            .is_none_or(|at| at > now.time)
        {
            return;
        }
        let (Some(request), Some(leader)) = (self.membership_request(), self.state.leader) else {
            return;
        };
        let (period_ms, told) = (self.options.fetch_timeout_ms, self.kraft_versions_to_tell());
        if let Role::Follower(follower) = &mut self.role {
            follower.told_kraft_versions = Some(told);
            follower.membership_requested_at = now.time;
            follower.next_membership_request_at = now.time.plus_ms(period_ms);
        }
        let own = self.own_voter();
        match self.voters().other_at(self.options.node_id, &own.endpoints) {
            Some(other) if !self.is_voter() => self.log_once(Some(other), Problem::AddressTaken),
            _ => self.send(leader, Purpose::Membership, request),
        }
    }

    pub(crate) fn next_membership_request_at(&self) -> Option<Time> {
        let Role::Follower(follower) = &self.role else {
            return None;
        };
        let may_ask = follower.leader_has_answered && !self.shutting_down;
        let wanted = match self.kraft_version() {
            0 => {
                self.is_voter()
                    && follower.told_kraft_versions != Some(self.kraft_versions_to_tell())
            }
            _ => self.is_outdated_voter() || (self.options.auto_join && !self.is_voter()),
        };
        let ready_at = self.requests.ready_at(self.state.leader?)?;
        (may_ask && wanted).then(|| ready_at.max(follower.next_membership_request_at))
    }

    fn kraft_versions_to_tell(&self) -> VersionRange {
        let must_stay_static = !self.may_vote() || self.voters().size() == 2;
        match self.has_static_voters() && must_stay_static {
            true => VersionRange::DISABLED,
            false => KRAFT_VERSIONS,
        }
    }

    fn membership_request(&self) -> Option<Request> {
        let cluster_id = Some(self.options.cluster_id.clone());
        let (own, own_voter) = (self.own_key(), self.own_voter());
        let endpoints = own_voter.endpoints.iter();

        // A voter only keeps its entry up to date.
        if self.is_voter() {
            let VersionRange { min, max } = self.kraft_versions_to_tell();
            let request = UpdateRaftVoterRequest {
                cluster_id,
                current_leader_epoch: self.state.epoch,
                voter_id: own.id,
                voter_directory_id: own.directory_id,
                listeners: endpoints
                    .map(|endpoint| update_raft_voter::Listener {
                        name: endpoint.listener_name.clone(),
                        host: endpoint.host.clone(),
                        port: endpoint.port,
                        ..Default::default()
                    })
                    .collect(),
                kraft_version_feature: KRaftVersionFeature {
                    min_supported_version: min,
                    max_supported_version: max,
                    ..Default::default()
                },
                ..Default::default()
            };
            return Some(request.into());
        }

        // The node had another disk before. That one must be removed first.
        if let Some(old) = self.voters().key(own.id) {
            let request = RemoveRaftVoterRequest {
                cluster_id,
                voter_id: old.id,
                voter_directory_id: old.directory_id,
                ..Default::default()
            };
            return Some(request.into());
        }

        // The commit may need this node's Fetch, which waits for the response. So the leader must not wait for the
        // commit.
        let request = AddRaftVoterRequest {
            cluster_id,
            timeout_ms: i32::try_from(self.options.request_timeout_ms).unwrap_or(i32::MAX),
            voter_id: own.id,
            voter_directory_id: own.directory_id,
            listeners: endpoints
                .map(|endpoint| add_raft_voter::Listener {
                    name: endpoint.listener_name.clone(),
                    host: endpoint.host.clone(),
                    port: endpoint.port,
                    ..Default::default()
                })
                .collect(),
            ack_when_committed: false,
            ..Default::default()
        };
        Some(request.into())
    }

    /// Handles a leader of Kafka 4.1 or earlier, which would answer only when the new voter is committed. Meanwhile
    /// this node could not fetch.
    pub(crate) fn on_joining_unsupported(&mut self, now: Now) {
        const ASK_AGAIN_MS: u64 = 3_600_000;
        tracing::warn!(
            "the leader's release does not support controller.quorum.auto.join.enable: add this controller with \
             `kraftd voter add`"
        );
        if let Role::Follower(follower) = &mut self.role {
            follower.next_membership_request_at = now.time.plus_ms(ASK_AGAIN_MS);
        }
    }

    /// If `peer` is the leader, makes a static voter send its data again.
    pub(crate) fn tell_leader_again(&mut self, peer: NodeId) {
        if let Role::Follower(follower) = &mut self.role
            && self.state.leader == Some(peer)
        {
            follower.told_kraft_versions = None;
        }
    }

    /// Handles the leader's answer. If the leader refused the request, the node asks again later.
    pub(crate) fn on_membership_response(&mut self, now: Now, from: NodeId, response: &Response) {
        let (error, message) = match response {
            Response::AddRaftVoter(response) => {
                (response.error_code, response.error_message.as_deref())
            }
            Response::RemoveRaftVoter(response) => {
                (response.error_code, response.error_message.as_deref())
            }
            Response::UpdateRaftVoter(response) => (response.error_code, None),
            other => unreachable!("{} is not about the voters", other.api_key().name()),
        };
        self.requests.succeeded(from);
        self.discount_membership_request(now);
        if self.kraft_version() == 0 {
            // Leaders before Kafka 4.1 reject UpdateRaftVoter in a static quorum.
            if !matches!(error, ErrorCode::NONE | ErrorCode::UNSUPPORTED_VERSION) {
                self.tell_leader_again(from);
            }
        } else if error != ErrorCode::NONE {
            tracing::info!(
                leader = from.0,
                error = error.name(),
                why = message,
                "the leader rejected the voter change; the request will be retried"
            );
        }
    }
}
