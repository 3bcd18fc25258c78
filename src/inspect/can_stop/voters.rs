//! Whether the quorum keeps its majority if voters stop together with their brokers.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::{
    client::{connection::Connector, quorum},
    config::Voter,
    metadata::{State, brokers::colocated},
    protocol::NodeId,
    raft::majority,
};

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
    pub fn ask(&mut self, voters: impl Iterator<Item = Voter>, connector: &Connector) {
        for voter in voters {
            if !self.0.contains_key(&voter.id)
                && let Ok(response) = quorum::ask((&voter.host, voter.port), connector)
            {
                self.0.insert(voter.id, colocated::read(&response));
            }
        }
    }

    /// `voters` says of each voter whether it runs and is caught up.
    pub fn lost_majority(
        &self,
        state: &State,
        voters: &BTreeMap<NodeId, bool>,
        brokers: &[NodeId],
    ) -> Option<LostMajority> {
        // A Java node with both roles has one id.
        let broker = |id: NodeId| self.0.get(&id).copied().flatten().unwrap_or(id);
        let has_both_roles = self.0.values().any(Option::is_some);
        let may_stop = |id: &NodeId| {
            brokers.contains(&broker(*id))
                || (has_both_roles && voters[id] && !self.0.contains_key(id))
        };
        let (stopping, mut away): (Vec<NodeId>, Vec<NodeId>) =
            voters.keys().copied().partition(may_stop);
        away.retain(|id| !voters[id] || state.wishes.maintains(broker(*id)));
        let spare = voters.len().saturating_sub(majority(voters.len()));
        (!stopping.is_empty() && stopping.len() + away.len() > spare).then_some(LostMajority {
            is_permanent: stopping
                .iter()
                .filter(|id| brokers.contains(&broker(**id)))
                .count()
                > spare,
            stopping,
            away,
            voters: voters.len(),
        })
    }
}
