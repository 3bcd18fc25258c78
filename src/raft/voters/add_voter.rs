//! Answers AddRaftVoter requests (KIP-853), by which an administrator or the node itself makes a controller a voter.
//!
//! The leader first asks the new voter for its supported levels of kraft.version. The order of the checks is Kafka's
//! (`KafkaRaftClient.handleAddVoterRequest`, `AddVoterHandler`).
//!
//! Then it sends a BeginQuorumEpoch request, which names the directory id. The node may have a new disk since it
//! fetched last, and a quorum of one could never commit or undo the addition of a replica that is gone.

use kraftd_base::time::Now;
use kraftd_protocol::{
    ErrorCode, NodeId, ReplicaKey, Uuid,
    api::ApiKey,
    features::{KRAFT_VERSION, VersionRange},
    messages::{
        add_raft_voter::AddRaftVoterRequest,
        api_versions::{ApiVersionsRequest, ApiVersionsResponse},
    },
};

use super::{
    Voter,
    change::{Asker, Joining, Refusal, java_key},
    set::named_endpoints,
};
use crate::{Purpose, Raft, Token, role::Role};

impl Raft {
    pub(crate) fn on_add_voter(&mut self, now: Now, token: Token, request: AddRaftVoterRequest) {
        let asker = Asker {
            token,
            api: ApiKey::ADD_RAFT_VOTER,
            when_committed: request.ack_when_committed,
        };
        if let Err(refusal) = self.begin_addition(now, asker, request) {
            self.answer_change(asker, Err(refusal));
        }
    }

    fn begin_addition(
        &mut self,
        now: Now,
        asker: Asker,
        request: AddRaftVoterRequest,
    ) -> Result<(), Refusal> {
        let key = ReplicaKey {
            id: request.voter_id,
            directory_id: request.voter_directory_id,
        };
        self.check_change_request("Add", request.cluster_id.as_deref(), key)?;

        // The other voters reach the new one only on the listener that they use themselves.
        let listeners = request.listeners.into_iter();
        let endpoints = named_endpoints(listeners.map(|it| (it.name, it.host, it.port)));
        let own_listener = &self.options.advertised.listener_name;
        if !endpoints
            .iter()
            .any(|endpoint| endpoint.listener_name == *own_listener)
        {
            let shown = endpoints
                .iter()
                .map(|it| format!("{}={}:{}", it.listener_name, it.host, it.port));
            let shown: Vec<String> = shown.collect();
            let message = format!(
                "Add voter request didn't include the endpoint (Endpoints(endpoints={{{}}})) for the default listener \
                 ListenerName({own_listener})",
                shown.join(", ")
            );
            return Err((ErrorCode::INVALID_REQUEST, message));
        }

        // One node must not count twice for a majority, neither by its id nor by its address.
        let voters = self.changeable_voters("adding")?;
        if voters.contains(key.id) {
            let keys: Vec<String> = voters.keys().map(java_key).collect();
            let message = format!(
                "The voter id for {} is already part of the set of voters [{}].",
                java_key(key),
                keys.join(", ")
            );
            return Err((ErrorCode::DUPLICATE_VOTER, message));
        }
        voters
            .check_address(key.id, &endpoints, &self.options.advertised.listener_name)
            .map_err(|problem| (ErrorCode::INVALID_REQUEST, problem))?;

        if !self.requests.ready(key.id, now.time) {
            let message = format!(
                "New voter {} is not ready to receive requests",
                java_key(key)
            );
            return Err((ErrorCode::REQUEST_TIMED_OUT, message));
        }

        // Add the node only after it has answered. The new majority may need it to commit.
        let joining = Joining {
            key,
            endpoints,
            kraft_versions: None,
        };
        self.begin_change(now, asker, Some(joining));
        let question = ApiVersionsRequest::of_kraftd();
        self.send(key.id, Purpose::AskVersions, question);
        Ok(())
    }

    /// Checks a request to add or to remove a voter. The errors about the leader have no message in Kafka.
    pub(super) fn check_change_request(
        &self,
        what: &str,
        cluster_id: Option<&str>,
        voter: ReplicaKey,
    ) -> Result<(), Refusal> {
        if self.is_other_cluster(cluster_id) {
            let message = format!(
                "The given id \"{}\" doesn't match the cluster id \"{}\"",
                cluster_id.unwrap_or_default(),
                self.options.cluster_id
            );
            return Err((ErrorCode::INCONSISTENT_CLUSTER_ID, message));
        }
        self.check_leader_epoch(self.state.epoch)
            .map_err(|code| (code, String::new()))?;
        if voter.id.known().is_none() || voter.directory_id == Uuid::ZERO {
            let message = format!("{what} voter request didn't include a valid voter");
            return Err((ErrorCode::INVALID_REQUEST, message));
        }
        Ok(())
    }

    /// Returns the voter that the leader is adding, if this is it.
    fn joining(&mut self, peer: NodeId) -> Option<&mut Joining> {
        let Role::Leader(leader) = &mut self.role else {
            return None;
        };
        let joining = leader.change.as_mut()?.joining.as_mut()?;
        Some(joining).filter(|joining| joining.key.id == peer)
    }

    /// Handles the supported levels of kraft.version of the new voter.
    pub(crate) fn on_api_versions(
        &mut self,
        now: Now,
        from: NodeId,
        response: &ApiVersionsResponse,
    ) {
        let Some(Joining { key, .. }) = self.joining(from).cloned() else {
            return;
        };
        if !response.error_code.is_ok() {
            return self.abort_addition(from, response.error_code.name());
        }

        // The node must be able to read the voters in the log.
        let features = &response.supported_features;
        let found = features
            .iter()
            .find(|feature| feature.name == KRAFT_VERSION);
        let found = found.map(|feature| VersionRange {
            min: feature.min_version,
            max: feature.max_version,
        });
        let level = self.kraft_version();
        let Some(kraft_versions) = found.filter(|range| range.contains(level)) else {
            let range = found.unwrap_or(VersionRange::DISABLED);
            let message = format!(
                "Aborted add voter operation for {} since the kraft.version range (min: {}, max: {}) doesn't support the \
                 finalized version {level}",
                java_key(key),
                range.min,
                range.max
            );
            return self.finish_change(Err((ErrorCode::INVALID_REQUEST, message)));
        };

        // The new majority counts as soon as the record is appended. A voter that lags could stall all commits.
        let leader = self.role.as_leader();
        if !leader.is_some_and(|leader| leader.progress.has_caught_up(now, key)) {
            let message = format!(
                "Aborted add voter operation for {} since it is lagging behind",
                java_key(key)
            );
            return self.finish_change(Err((ErrorCode::REQUEST_TIMED_OUT, message)));
        }

        // The node may have a new disk since its last Fetch. Only the replica with this directory id accepts the
        // request.
        if let Some(joining) = self.joining(from) {
            joining.kraft_versions = Some(kraft_versions);
        }
        let question = self.begin_request(key);
        self.send(from, Purpose::Announce(None), question);
    }

    /// Adds the joining voter if it is `from`. That node has just confirmed its directory id.
    pub(crate) fn complete_addition(&mut self, from: NodeId) {
        if let Some(joining) = self.joining(from).cloned()
            && let Some(kraft_versions) = joining.kraft_versions
        {
            let voter = Voter {
                directory_id: joining.key.directory_id,
                endpoints: joining.endpoints,
                kraft_versions,
            };
            self.set_next_voters(self.voters().with(from, voter));
        }
    }

    /// Gives up the addition if this is the new voter, because it refused BeginQuorumEpoch.
    pub(crate) fn on_joining_voter_refuses(&mut self, from: NodeId) {
        if let Some(Joining { key, .. }) = self.joining(from) {
            let key = java_key(*key);
            let message = format!(
                "Aborted add voter operation for {key} since another node answers at its address, or its directory id \
                 is different"
            );
            self.abort_unreached(from, message);
        }
    }

    /// Gives up the addition if this is the new voter, because it did not answer.
    pub(crate) fn on_joining_voter_silent(&mut self, from: NodeId) {
        if self.joining(from).is_some() {
            self.abort_addition(from, ErrorCode::BROKER_NOT_AVAILABLE.name());
        }
    }

    fn abort_addition(&mut self, peer: NodeId, error: &str) {
        let message =
            format!("Aborted add voter operation for since API_VERSIONS returned an error {error}");
        self.abort_unreached(peer, message);
    }

    /// Gives up the addition of a voter that the leader did not find at its address. Says so if the address is local.
    fn abort_unreached(&mut self, peer: NodeId, mut message: String) {
        let endpoints = self
            .joining(peer)
            .map(|it| it.endpoints.clone())
            .unwrap_or_default();
        let listener_name = &self.options.advertised.listener_name;
        if let Some(problem) = self.voters().local_address(peer, &endpoints, listener_name) {
            message = format!("{message}. {problem}");
        }
        self.finish_change(Err((ErrorCode::REQUEST_TIMED_OUT, message)));
    }
}
