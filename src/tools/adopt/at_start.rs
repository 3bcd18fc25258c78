//! Adopts a node, or gives it back, while it starts. The operator is not there to take a manual step.

use std::{
    path::Path,
    thread,
    time::{Duration, Instant},
};

use kraftd_base::words::listed;
use kraftd_node::{config::Environment, log::adopted::Stage};
use tracing::{info, warn};

use super::{Task, node::StoppedNode, voter};
use crate::{
    failure::{Outcome, fail},
    supervisor::{combined::Start, layout::Layout, role_files::RoleFiles},
};

/// How long each step waits for the other voters. Containers that are replaced together stop within ten seconds.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Enough for an election. The quorum may be waiting for this very node.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(8);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

const TOGETHER: &str = "Static voters with both roles can only switch together";
const ONE_AT_A_TIME: &str = "Dynamic voters with both roles switch only if you restart one at a time, while all others serve";

/// Calls `announce` when it knows of no obstacle, and before it changes anything.
pub fn adopt(file: &Path, overrides: &[String], announce: impl FnOnce()) -> Outcome {
    perform(&task(file, overrides, false), announce)
}

/// Adopts a blank node whose fellow voters are adopted. `id_offset` is theirs, if they are static.
pub fn follow_others(start: &Start, id_offset: Option<i32>) -> Outcome {
    let task = Task {
        id_offset,
        with_java_broker: start.java_broker.map(Path::to_owned),
        ..task(start.file, start.overrides, false)
    };
    perform(&task, || {
        info!("this node has an empty disk, and the other voters are adopted, so it adopts itself")
    })
}

/// Fails if [`adopt`] would, even with the help of the other voters. Otherwise returns what these must do.
pub fn rehearse(file: &Path, overrides: &[String]) -> Outcome<Option<&'static str>> {
    let task = task(file, overrides, false);
    let node = StoppedNode::read(&task)?;
    check(&node)?;
    Ok(match voter::needs_quorum(&node) {
        true => Some(ONE_AT_A_TIME),
        false => (!node.adoption.has_voters_in_log && node.identity().voters.len() > 1)
            .then_some(TOGETHER),
    })
}

fn check(node: &StoppedNode) -> Outcome {
    super::check(node)?;
    RoleFiles::of(
        &node.task.file,
        &node.task.overrides,
        &Environment::of_process(),
        node.identity(),
        Layout::Adopted(node.adoption),
        "",
    )?;
    let brokers = node.brokers_to_change();
    if node.noted.is_none() && !brokers.is_empty() {
        return fail!(
            "the static voters would get new ids, which the brokers without a controller ({}) do not know. If those brokers \
             are gone, unregister them with kafka-cluster.sh. Otherwise run `kraftd adopt` by hand",
            listed(&brokers)
        );
    }
    Ok(())
}

fn perform(task: &Task, announce: impl FnOnce()) -> Outcome {
    let node = StoppedNode::read(task)?;
    check(&node)?;
    let handover = node.lock()?;
    wait_for_others(&node)?;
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

/// The reverse of [`adopt`].
pub fn undo(file: &Path, overrides: &[String], announce: impl FnOnce()) -> Outcome {
    let task = task(file, overrides, true);
    let node = StoppedNode::read(&task)?;
    super::check(&node)?;
    node.check_exportable()?;
    let handover = node.lock()?;
    wait_for_others(&node)?;
    announce();
    super::undo(&node, handover)?;
    info!("gave node {} back to Java", node.id());
    node.step_for_brokers().inspect(|it| warn!("{it}"));
    Ok(())
}

fn task(file: &Path, overrides: &[String], undo: bool) -> Task {
    Task {
        file: file.to_owned(),
        overrides: overrides.to_vec(),
        undo,
        timeout: TIMEOUT,
        is_user_of_node: true,
        ..Default::default()
    }
}

/// Waits until the other voters allow this one to switch. A switch that has begun does not ask.
fn wait_for_others(node: &StoppedNode) -> Outcome {
    if !voter::needs_quorum(node) {
        return wait(TOGETHER, TIMEOUT, || node.refuse_running_voters());
    }
    if matches!(node.noted, Some(Stage::Adopting | Stage::Returning)) {
        return Ok(());
    }
    wait(ONE_AT_A_TIME, QUORUM_TIMEOUT, || {
        voter::check_can_stop(node).map_err(|it| format!("{it}.").into())
    })
}

fn wait(rule: &str, timeout: Duration, check: impl Fn() -> Outcome) -> Outcome {
    let (began, mut checked) = (Instant::now(), check());
    if checked.is_err() {
        info!(
            "{rule}. kraftd waits up to {} s for that, and then decides",
            timeout.as_secs()
        );
    }
    while checked.is_err() && began.elapsed() < timeout {
        thread::sleep(POLL_INTERVAL);
        checked = check();
    }
    checked.map_err(|obstacle| format!("{obstacle} {rule}.").into())
}
