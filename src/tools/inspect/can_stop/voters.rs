//! Whether the quorum keeps its majority if voters stop together with their brokers.

use std::collections::BTreeMap;

use kraftd_metadata::{State, brokers::colocated};
use kraftd_node::{
    client::{connection::Connector, quorum},
    config::Voter,
};
use kraftd_protocol::{NodeId, messages::describe_quorum::DescribeQuorumResponse};
use kraftd_raft::majority;
use serde::Serialize;

/// Scripts read its JSON, so the serialized names must not change.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LostMajority {
    /// The voters that stop with the brokers, and the others that cannot be counted on.
    pub stopping: Vec<NodeId>,
    pub away: Vec<NodeId>,
    pub voters: usize,
    /// Whether too few other voters exist, so that waiting will not help.
    pub is_permanent: bool,
}

/// The broker that each voter has named, if it has answered.
#[derive(Default)]
pub(super) struct Colocations(BTreeMap<NodeId, Option<NodeId>>);

impl Colocations {
    pub(super) fn note(&mut self, voter: NodeId, response: &DescribeQuorumResponse) {
        self.0.insert(voter, colocated::read(response));
    }

    pub(super) fn ask(&mut self, voters: impl Iterator<Item = Voter>, connector: &Connector) {
        for voter in voters {
            if !self.0.contains_key(&voter.id)
                && let Ok(response) = quorum::ask((&voter.host, voter.port), connector)
            {
                self.note(voter.id, &response);
            }
        }
    }

    /// `voters` says of each voter whether it runs and is caught up.
    pub(super) fn lost_majority(
        &self,
        state: &State,
        voters: &BTreeMap<NodeId, bool>,
        brokers: &[NodeId],
    ) -> Option<LostMajority> {
        let brokers_of = self.worst_case(
            voters,
            brokers
                .iter()
                .copied()
                .chain(state.operator_requests().maintained()),
        );
        // A Java node with both roles has one id.
        let broker = |id: NodeId| *brokers_of.get(&id).unwrap_or(&id);
        let (stopping, mut away): (Vec<NodeId>, Vec<NodeId>) = voters
            .keys()
            .partition(|id| brokers.contains(&broker(**id)));
        away.retain(|id| !voters[id] || state.operator_requests().maintains(broker(*id)));
        let spare = voters.len().saturating_sub(majority(voters.len()));
        (!stopping.is_empty() && stopping.len() + away.len() > spare).then_some(LostMajority {
            is_permanent: stopping.len() > spare,
            stopping,
            away,
            voters: voters.len(),
        })
    }

    /// Returns the broker of each voter. If any voter has one, a running voter that has not answered may have one of
    /// these.
    fn worst_case(
        &self,
        voters: &BTreeMap<NodeId, bool>,
        brokers: impl Iterator<Item = NodeId>,
    ) -> BTreeMap<NodeId, NodeId> {
        let mut pairs = BTreeMap::from_iter(
            self.0
                .iter()
                .filter_map(|(voter, broker)| Some((*voter, (*broker)?))),
        );
        let mut unknown = voters
            .iter()
            .filter(|(id, runs)| **runs && !self.0.contains_key(id));
        for broker in brokers {
            if !pairs.is_empty() && !pairs.values().any(|it| *it == broker) {
                pairs.extend(unknown.next().map(|(voter, _)| (*voter, broker)));
            }
        }
        pairs
    }
}
