//! Refuses nodes of other clusters, and controllers with another `controller.quorum.voters`. Such nodes keep
//! asking, so each is logged only once.

use std::{collections::BTreeSet, mem};

use super::{Raft, role::Role};
use crate::protocol::{ErrorCode, NodeId, Offset};

/// At most this many nodes are logged. A larger number is an attack, not a mistake.
const MAX_NODES: usize = 64;
/// The limit for the length of a logged cluster id. Real ones have 22 characters.
const MAX_ID_BYTES: usize = 64;

/// The problems that were logged already.
#[derive(Clone, Debug, Default)]
pub(super) struct Foreign {
    askers: BTreeSet<(NodeId, String)>,
    voters: BTreeSet<NodeId>,
    /// Nodes that claim to be voters, but are not in this node's `controller.quorum.voters`.
    strangers: BTreeSet<NodeId>,
    /// Voters whose `controller.quorum.voters` does not list this node.
    voters_not_listing_us: BTreeSet<NodeId>,
    has_duplicate_node_id: bool,
    /// Nodes whose logs are of an older history of this cluster.
    of_older_history: BTreeSet<NodeId>,
    /// Voters that have the address of this node.
    voters_at_our_address: BTreeSet<NodeId>,
    /// Voters that answered with an unexpected error, and that error.
    without_pre_vote: BTreeSet<(NodeId, ErrorCode)>,
}

impl Foreign {
    /// Returns the nodes of other clusters that sent requests, and the ids of their clusters.
    pub fn askers(&self) -> impl Iterator<Item = (NodeId, &str)> {
        self.askers
            .iter()
            .map(|(id, cluster)| (*id, cluster.as_str()))
    }
}

impl Raft {
    /// Returns whether a request of node `from` is for another cluster, and logs it if so. A request without a
    /// cluster id is accepted.
    pub(super) fn is_foreign(&mut self, from: Option<NodeId>, cluster_id: Option<&str>) -> bool {
        let own = &self.options.cluster_id;
        let Some(other) = cluster_id.filter(|id| id != own) else {
            return false;
        };
        let from = from.unwrap_or(NodeId::NONE);
        let sender = match from.known() {
            Some(id) => format!("node {id}"),
            None => "a client without an id".to_owned(),
        };
        let askers = &mut self.foreign.askers;
        let tell = askers.len() < MAX_NODES && other.len() <= MAX_ID_BYTES;
        if tell && askers.insert((from, other.to_owned())) {
            tracing::warn!(
                "refused a request from {sender} for cluster {other}: this is cluster {own}. Either the other node's \
                 configuration names this node by mistake, or one of them was formatted with a wrong --cluster-id"
            );
        }
        true
    }

    /// Returns whether a node that asks for a vote, or claims to lead, is not one of the static voters. It must be
    /// refused before its epoch is adopted, so that it cannot depose a leader. Voters in the log may be newer than
    /// those that this node knows.
    pub(super) fn is_unknown_voter(&mut self, id: NodeId) -> bool {
        let is_unknown_voter = self.has_static_voters() && !self.voters().contains(id);
        let strangers = &mut self.foreign.strangers;
        if is_unknown_voter && strangers.len() < MAX_NODES && strangers.insert(id) {
            tracing::warn!(
                "refused controller {id}, which takes part in elections but is not in this node's \
                 controller.quorum.voters. Give all nodes of the cluster the same controller.quorum.voters"
            );
        }
        is_unknown_voter
    }

    /// Handles the answer of a voter that this node is not in its voter set. That voter will not vote for this
    /// node.
    pub(super) fn on_other_voter_set(&mut self, voter: NodeId) {
        match &mut self.role {
            Role::Prospective(prospective) => prospective.ballots.record(voter, false),
            Role::Candidate(candidate) => candidate.ballots.record(voter, false),
            Role::Unattached(_) | Role::Leader(_) | Role::Follower(_) | Role::Resigned(_) => {}
        }
        if self.foreign.voters_not_listing_us.insert(voter) {
            let own = self.options.node_id;
            tracing::warn!(
                "controller {voter} refuses this node, {own}, which is not in its controller.quorum.voters. Give all nodes \
                 of the cluster the same controller.quorum.voters"
            );
        }
    }

    /// Handles the answer of a voter that it belongs to another cluster. The answer does not say to which one.
    pub(super) fn on_foreign_voter(&mut self, voter: NodeId) {
        if self.foreign.voters.insert(voter) {
            let own = &self.options.cluster_id;
            tracing::warn!(
                "controller {voter} does not belong to cluster {own}; its log shows its cluster id. Either \
                 controller.quorum.voters names a wrong address, or one of the nodes was formatted with a wrong \
                 --cluster-id"
            );
        }
    }

    /// Logs why this node does not join the voters by itself. With it, the quorum would count two voters where one process runs.
    pub(super) fn on_address_taken(&mut self, voter: NodeId) {
        if self.foreign.voters_at_our_address.insert(voter) {
            tracing::warn!(
                "this controller does not join the voters, because voter {voter} has its address. Remove that voter with \
                 kafka-metadata-quorum.sh remove-controller, or correct advertised.listeners"
            );
        }
    }

    /// Logs why a replica with records up to `end` is refused ([`super::origin`]).
    pub(super) fn on_older_history(&mut self, replica: NodeId, end: Offset) {
        let known = &mut self.foreign.of_older_history;
        if known.len() < MAX_NODES && known.insert(replica) {
            tracing::warn!(
                "refused node {replica}: its metadata log, which ends at offset {end}, is of an older quorum with this cluster \
                 id, and may be the only copy. If the controllers have lost their disks, stop them, and run `kraftd recover \
                 FILE DIR` with a copy of that log. Only if this quorum is the right one, move __cluster_metadata-0 out of the \
                 log directory of node {replica}, and restart it"
            );
        }
    }

    /// Logs that a voter answered with an unexpected error.
    pub(super) fn log_unexpected_error(&mut self, voter: NodeId, api: &str, error: ErrorCode) {
        if self.foreign.without_pre_vote.insert((voter, error)) {
            let error = error.name();
            tracing::warn!(
                from = voter.0,
                api,
                error,
                "a voter responded with an unexpected error"
            );
        }
    }

    /// Logs a request from a node with this node's id. It may come from a broker, or from a controller with a
    /// copied configuration file.
    pub(super) fn on_duplicate_node_id(&mut self) {
        let own = self.options.node_id;
        if !mem::replace(&mut self.foreign.has_duplicate_node_id, true) {
            tracing::warn!(
                "refused a request from another node with id {own}: two nodes have the same node.id. Give the other \
                 node a unique id, and format it again"
            );
        }
    }
}
