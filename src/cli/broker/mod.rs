//! `kraftd broker`: commands about the brokers of a running cluster.

mod can_stop;
mod list;

use kraftd::{metadata::State, protocol::NodeId, words::listed};

use super::{
    fail,
    moves::{self, maintain},
    output::Done,
};

#[derive(clap::Subcommand)]
pub enum Command {
    /// List the registered brokers, including those that are down.
    List(list::Arguments),
    /// Exit with 0 if these brokers can stop now, and no partition goes offline or falls below min.insync.replicas.
    CanStop(can_stop::Arguments),
    /// Move the leaders off a broker, and keep them off until `resume`. Its replicas stay.
    Maintain(maintain::Arguments),
    /// Move all replicas off a broker, and place no new ones there until `resume`.
    Drain(moves::Drain),
    /// End the maintenance or the drain of a broker, and return its leaders.
    Resume(maintain::Arguments),
}

pub fn run(command: &Command) -> Done {
    match command {
        Command::List(arguments) => list::run(arguments),
        Command::CanStop(arguments) => can_stop::run(arguments),
        Command::Maintain(arguments) => maintain::maintain(arguments),
        Command::Drain(arguments) => moves::drain(arguments),
        Command::Resume(arguments) => maintain::resume(arguments),
    }
}

/// Parses the id of a broker.
pub fn id(text: &str) -> Result<NodeId, &'static str> {
    let id = text.parse().ok().map(NodeId).and_then(NodeId::known);
    id.ok_or("expected the node.id of a broker")
}

/// Fails if the metadata does not know one of these brokers. One that was unregistered may still have replicas.
pub fn check_known(state: &State, ids: &[NodeId]) -> Done {
    let is_known = |id: &&NodeId| state.brokers.contains(**id) || state.topics.has_replica_on(**id);
    let Some(id) = ids.iter().find(|id| !is_known(id)) else {
        return Ok(());
    };
    let registered = listed(state.brokers.iter().map(|(id, _)| id));
    Err(fail(format!(
        "There is no broker {id}. The registered brokers are: {registered}."
    )))
}
