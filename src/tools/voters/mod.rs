//! Adds and removes the voters of a dynamic quorum. Unlike Kafka's tool, this logs in with the file of a node.

pub(crate) mod quorum;

use std::time::Duration;

use kraftd_base::words::{counted, listed};
use kraftd_node::{
    client::target::Target,
    config::{AUTO_JOIN, Config, Identity},
    installation,
    log::{directory, meta_properties},
};
use kraftd_protocol::{
    NodeId, ReplicaKey, Uuid,
    messages::{
        add_raft_voter::{AddRaftVoterRequest, Listener},
        remove_raft_voter::RemoveRaftVoterRequest,
    },
};
use kraftd_raft::majority;

pub use self::quorum::ANSWER_TIMEOUT;
use self::quorum::{Quorum, Step, View};
use crate::{
    failure::{Outcome, fail},
    inspect::ReadError,
    supervisor::layout::Layout,
};

/// How long a new voter may take to catch up, and the quorum to commit a change.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Makes the running controller of a node a voter, unless it is one. Returns its id, and whether it was added.
pub fn add(target: Target, node: &Identity) -> Outcome<(NodeId, bool)> {
    let config = Config::of(node.values.clone())?;
    let controller = Layout::read(node)?.controller(node);
    let (id, dir) = (controller.node_id, &controller.metadata_log_dir);
    let (quorum, mut is_added) = (reach(target)?, false);
    quorum.change(|view| {
        // A controller that starts with an empty log takes a new directory id.
        let stored = meta_properties::read(dir)?.filter(|it| it.node_id == id);
        let Some((directory_id, cluster_id)) =
            stored.and_then(|it| Some((it.directory_id?, it.cluster_id)))
        else {
            return fail!(
                "{} is not formatted for node {id}. Run this command on its host.",
                dir.display()
            );
        };
        match find(view, id)? {
            Some(old) if old.directory_id == directory_id => return Ok(Step::Done),
            Some(_) => {
                return fail!(
                    "Voter {id} has another directory id. Remove it first with \
                     `kraftd voter remove {id}`."
                );
            }
            None => {}
        }

        // A script may have just started it.
        if !directory::is_in_use(dir)? {
            return Ok(Step::Wait(format!(
                "controller {id} is not running. Start it"
            )));
        }

        // The leader itself waits until the new voter has caught up.
        let voters = Vec::from_iter(view.voters().map(|it| it.id));
        check_majority(&quorum, view, &voters, voters.len() + 1)?;
        is_added = true;
        let listeners = config.listeners().map(|it| Listener {
            name: it.advertised.name.clone(),
            host: it.advertised.host.clone(),
            port: it.advertised.port,
            ..Default::default()
        });
        let request = AddRaftVoterRequest {
            cluster_id: Some(cluster_id),
            timeout_ms: ANSWER_TIMEOUT.as_millis() as i32 / 2,
            voter_id: id,
            voter_directory_id: directory_id,
            listeners: listeners.collect(),
            ..Default::default()
        };
        Ok(Step::Send(request.into()))
    })?;
    Ok((id, is_added))
}

/// Removes a voter, but only if it has this directory id. Returns whether there was such a voter, and the voters
/// that remain.
pub fn remove(
    target: Target,
    id: NodeId,
    mut directory_id: Option<Uuid>,
) -> Outcome<(bool, Vec<NodeId>)> {
    let (quorum, mut was_voter, mut remaining) = (reach(target)?, false, Vec::new());
    quorum.change(|view| {
        remaining = view.voters().map(|it| it.id).collect();
        // Meanwhile the node may have joined again with a new disk.
        let is_meant =
            |it: &ReplicaKey| it.directory_id == *directory_id.get_or_insert(it.directory_id);
        let Some(old) = find(view, id)?.filter(is_meant) else {
            return Ok(Step::Done);
        };
        let others = Vec::from_iter(view.voters().map(|it| it.id).filter(|other| *other != id));
        if others.is_empty() {
            return fail!("Controller {id} is the only voter. Add another one first.");
        }
        check_majority(&quorum, view, &others, others.len())?;
        if view.has_kept_up(id) && view.has_turned_on(id, AUTO_JOIN, &quorum.target.connector) {
            return fail!(
                "Controller {id} runs with {AUTO_JOIN}=true, so it would add itself again. Stop it, or restart it \
                 without that setting. Then repeat this command."
            );
        }
        was_voter = true;
        let request = RemoveRaftVoterRequest {
            cluster_id: quorum.target.cluster_id.clone(),
            voter_id: id,
            voter_directory_id: old.directory_id,
            ..Default::default()
        };
        Ok(Step::Send(request.into()))
    })?;
    Ok((was_voter, remaining))
}

/// Fails at once if the controllers refuse this command. An election is worth a wait.
fn reach(target: Target) -> Outcome<Quorum> {
    match target.leader().map_err(ReadError::from) {
        Err(error) if !error.is_outage() => Err(error.into()),
        Ok(_) | Err(_) => Ok(Quorum {
            target,
            timeout: TIMEOUT,
        }),
    }
}

fn find(view: &View, id: NodeId) -> Outcome<Option<ReplicaKey>> {
    if view.voters().all(|it| it.directory_id == Uuid::ZERO) {
        return fail!(
            "The voters are static. Follow {} first.",
            installation::section("Move static voters into the log", "VOTERS.md")
        );
    }
    Ok(view.voters().find(|it| it.id == id))
}

/// Fails if so many of the `kept` voters are down that a quorum of this size would have no majority.
fn check_majority(quorum: &Quorum, view: &View, kept: &[NodeId], size: usize) -> Outcome {
    let works = |id: NodeId| view.has_kept_up(id) && view.answers(id, &quorum.target.connector);
    let down = Vec::from_iter(kept.iter().filter(|id| !works(**id)));
    if size - down.len() < majority(size) {
        return fail!(
            "The quorum would have {}, and no majority, because the controllers with these ids are \
             down or behind: {}. Start them, or remove them first.",
            counted(size, "voter"),
            listed(down)
        );
    }
    Ok(())
}
