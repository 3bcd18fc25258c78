//! Adopts a node, or gives it back, when the launcher starts it. Nobody is there to take a manual step.

use std::{
    path::Path,
    thread,
    time::{Duration, Instant},
};

use kraftd::{
    config::{Environment, Identity},
    log::adopted::Adoption,
    supervisor::{layout::Layout, role_files::RoleFiles},
    words::listed,
};
use tracing::{info, warn};

use super::{Arguments, Outcome, node::Node};

/// How long each step waits for the other voters. Containers that are replaced together stop within ten seconds.
const TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Calls `announce` when it knows of no obstacle, and before it changes anything.
pub fn adopt(
    file: &Path,
    overrides: &[String],
    identity: &Identity,
    announce: impl FnOnce(),
) -> Outcome {
    let dir = &identity.metadata_log_dir;
    if Adoption::read(dir)?.is_some_and(|it| it.check_finished(dir, file).is_ok()) {
        announce();
        return Ok(());
    }
    let arguments = arguments(file, overrides, false);
    let node = Node::read(&arguments)?;
    super::check(&node)?;
    RoleFiles::of(
        file,
        overrides,
        &Environment::of_process(),
        identity,
        Layout::Adopted(node.adoption),
        "",
    )?;
    let brokers = node.brokers_to_change();
    if node.noted.is_none() && !brokers.is_empty() {
        return Err(format!(
            "the static voters would get new ids, which the brokers without a controller ({}) do not know. If those brokers \
             are gone, unregister them with kafka-cluster.sh. Otherwise run `kraftd adopt` by hand",
            listed(&brokers)
        ).into());
    }
    let handover = node.lock()?;
    wait_for_old_voters(&node)?;
    announce();
    super::adopt(&node, handover)?;
    info!(
        "adopted node {}: its controller has the id {}",
        node.id(),
        node.adoption.controller_id
    );
    if !node.adoption.has_voters_in_log {
        info!(
            "a broker without a controller would need {}",
            node.setting_for_brokers()
        );
    }
    Ok(())
}

pub fn undo(file: &Path, overrides: &[String]) -> Outcome {
    let arguments = arguments(file, overrides, true);
    let node = Node::read(&arguments)?;
    super::check(&node)?;
    let handover = node.lock()?;
    wait_for_old_voters(&node)?;
    super::undo(&node, handover)?;
    info!("gave node {} back to Java", node.id());
    node.step_for_brokers().inspect(|it| warn!("{it}"));
    Ok(())
}

fn arguments(file: &Path, overrides: &[String], undo: bool) -> Arguments {
    Arguments {
        file: file.to_owned(),
        overrides: overrides.to_vec(),
        undo,
        timeout: TIMEOUT.as_secs(),
        is_user_of_node: true,
        ..Default::default()
    }
}

fn wait_for_old_voters(node: &Node) -> Outcome {
    let (began, mut checked) = (Instant::now(), node.refuse_running_voters());
    if checked.is_err() {
        info!(
            "kraftd waits up to {} s for the other nodes to stop: static voters with both roles can only switch together",
            TIMEOUT.as_secs()
        );
    }
    while checked.is_err() && began.elapsed() < TIMEOUT {
        thread::sleep(POLL_INTERVAL);
        checked = node.refuse_running_voters();
    }
    checked
}
