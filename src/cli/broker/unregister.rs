//! `kraftd broker unregister`: removes a broker from the metadata. Unlike Kafka's tool, it refuses one that is in use.

use kraftd::{
    client::remote_log,
    console::say,
    failure::{Outcome, fail},
    inspect::Start,
    protocol::NodeId,
    words::brokers,
};

use crate::cli::{broker_ids, target};

#[derive(clap::Args)]
pub struct Arguments {
    /// The id of the broker.
    #[arg(value_parser = broker_ids::parse)]
    id: NodeId,
    #[command(flatten)]
    target: target::Arguments,
}

pub fn run(arguments: &Arguments) -> Outcome {
    let id = arguments.id;
    let mut replica = arguments
        .target
        .cluster_to_change("broker unregister", remote_log::TIMEOUT)?
        .read::<()>(Start::Newest)?;
    let state = replica.state();
    match state.brokers.get(id) {
        None => {
            say!("Broker {id} is not registered, so nothing was changed.");
            let ids = Vec::from_iter(state.brokers.iter().map(|(id, _)| id));
            if !ids.is_empty() {
                say!("The cluster has {}.", brokers(ids));
            }
        }
        Some(_) if state.topics.has_replica_on(id) => {
            return fail!(
                "Broker {id} has replicas, which may be the only copies. Move them first with \
                 `kraftd broker drain {id} --execute`. If partitions are offline, follow `kraftd status`."
            );
        }
        Some(broker) if !broker.fenced => {
            return fail!("Broker {id} is running. Stop it, and wait until it is fenced.");
        }
        Some(_) => {
            replica.leader.unregister_broker(id)?;
            say!("Broker {id} is no longer registered.");
        }
    }
    Ok(())
}
