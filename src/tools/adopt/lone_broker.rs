//! Gives back an adopted node that has given up the controller role. It becomes a plain Java broker.

use std::time::Duration;

use kraftd_node::{
    client::{connection::Connector, target::Target},
    config::Identity,
    log::{
        adopted::{Adoption, Handover},
        ensemble::Ensemble,
    },
};

use crate::{
    failure::{Outcome, fail},
    inspect::cluster_id_of,
    machine::running_servers,
    supervisor::layout::BROKER_DIR,
    voters::quorum::{ANSWER_TIMEOUT, Quorum},
};

/// Fails unless the leader says that the node's controller is no voter any more. Its log will be deleted.
pub fn check(node: &Identity, adoption: Adoption) -> Outcome {
    let quorum = Quorum {
        target: Target {
            cluster_id: cluster_id_of(node)?,
            ..Target::of(node, Connector::of(node, ANSWER_TIMEOUT))
        },
        timeout: Duration::ZERO,
    };
    let id = adoption.controller_id;
    match quorum.view() {
        Ok(view) if view.voters().all(|it| it.id != id) => Ok(()),
        Ok(_) => fail!(
            "Controller {id} of this node is still a voter. Nothing was changed. Remove it with \
             `kraftd voter remove {id}`, or give the node both roles again."
        ),
        Err(reason) => fail!("Cannot tell whether controller {id} is still a voter: {reason}."),
    }
}

/// [`check`] must have passed.
pub fn give_back(node: &Identity, adoption: Adoption) -> Outcome {
    let dir = &node.metadata_log_dir;
    if running_servers::using(dir).next().is_some() {
        return fail!(
            "Node {} is running. Nothing was changed. Stop it, and wait until it has exited.",
            node.node_id
        );
    }
    let properties = Ensemble::load(dir, &node.log_dirs).verify(node.node_id, false)?;
    let handover = Handover::lock(dir, properties, adoption, Vec::new())?;
    let of_broker = handover.controller_dir().join(BROKER_DIR);
    Ok(handover.keep_only_broker(&of_broker)?)
}
