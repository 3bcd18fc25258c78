//! Takes over a stopped Java node with both roles, or gives it back. [`kraftd_node::log::adopted`] has the steps on the
//! disk, and [`crate::voters`] those with the other voters. Each step says when it is done.

pub mod at_start;
mod check;
pub mod lone_broker;
mod node;
pub mod recovery;
mod voter;

use std::{path::PathBuf, time::Duration};

use kraftd_node::{
    console::say,
    log::adopted::{Handover, Stage},
};

pub use self::{check::Verdict, node::StoppedNode};
use crate::{failure::Outcome, supervisor::layout::BROKER_DIR};

/// What is to be done with which node. `kraftd adopt --help` explains the fields.
#[derive(Default)]
pub struct Task {
    pub file: PathBuf,
    pub overrides: Vec<String>,
    pub undo: bool,
    pub id_offset: Option<i32>,
    pub with_java_broker: Option<PathBuf>,
    pub timeout: Duration,
    /// Whether this process goes on to run the node. Then another user may own the directory.
    pub is_user_of_node: bool,
}

/// Fails if the node cannot be changed as its task says.
pub fn check(node: &StoppedNode) -> Outcome {
    match (node.task.undo, node.is_done()) {
        (false, false) => node
            .check_adoptable()
            .and_then(|()| voter::refuse_observer(node)),
        (false, true) => Ok(()),
        (true, false) => node.refuse_partitions_without_log(),
        (true, true) => node
            .check_is_of_java()
            .and_then(|()| node.refuse_partitions_without_log()),
    }
}

pub fn adopt(node: &StoppedNode, mut handover: Handover) -> Outcome {
    voter::remove(node, &mut handover, Stage::Adopting)?;
    handover.take()?;
    let done = if node.log.has_records() {
        "Moved the metadata log to"
    } else {
        "Created an empty metadata log in"
    };
    say!(
        "{done} {}. Java cannot run this node until it is given back.",
        handover.controller_dir().display()
    );
    if voter::needs_quorum(node) {
        // Only then can the broker meet a Java leader.
        handover.copy_for_broker(&handover.controller_dir().join(BROKER_DIR))?;
    }
    voter::add(node, &handover)?;
    Ok(handover.finish_adoption()?)
}

pub fn undo(node: &StoppedNode, mut handover: Handover) -> Outcome {
    handover.refuse_lost_log()?;
    let is_half_taken = node.noted != Some(Stage::Returning) && handover.owner()?.is_none();
    if is_half_taken && (handover.is_moved() || !voter::is_unchanged(node)?) {
        // Only a log in the controller's directory can join again.
        voter::remove(node, &mut handover, Stage::Adopting)?;
        handover.take()?;
    }
    if handover.is_moved() {
        // This may refuse the log, so it comes first.
        handover.export()?;
        voter::remove(node, &mut handover, Stage::Returning)?;
        handover.restore_id()?;
        voter::add(node, &handover)?;
    }
    Ok(handover.finish_return()?)
}

/// Brokers name static voters by their ids, so they must follow the change.
pub fn advise_on_brokers(node: &StoppedNode) {
    if !node.adoption.has_voters_in_log {
        let step = node.step_for_brokers();
        let step = step.unwrap_or_else(|| {
            format!(
                "A broker without a controller would need:\n  {}",
                node.setting_for_brokers()
            )
        });
        say!("Files with both roles stay as they are. {step}");
    }
}
