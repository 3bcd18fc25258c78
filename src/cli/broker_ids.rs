//! The ids of brokers on a command line.

use kraftd::{
    failure::{Outcome, fail},
    metadata::State,
    protocol::NodeId,
    words::listed,
};

/// Parses the id of a broker.
pub fn parse(text: &str) -> Result<NodeId, &'static str> {
    let id = text.parse().ok().map(NodeId).and_then(NodeId::known);
    id.ok_or("expected the node.id of a broker")
}

/// Fails if the metadata does not know one of these brokers. One that was unregistered may still have replicas.
pub fn check_known(state: &State, ids: &[NodeId]) -> Outcome {
    let Some(id) = ids.iter().find(|id| state.is_gone(**id)) else {
        return Ok(());
    };
    let registered = listed(state.brokers.iter().map(|(id, _)| id));
    fail!("There is no broker {id}. The registered brokers are: {registered}.")
}
