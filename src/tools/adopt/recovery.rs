//! Adopts a node for `kraftd recover`. No quorum runs then, and the recovery chooses the voters.

use std::path::Path;

use kraftd_node::log::{adopted::Handover, lost_majority::Survivor};

use super::{Task, advise_on_brokers, node::StoppedNode};
use crate::failure::Outcome;

/// Gives a stopped node the directory of a controller for `log`. The caller puts the log there, and finishes the
/// adoption.
pub fn begin(file: &Path, log: &Survivor, id_offset: Option<i32>) -> Outcome<Handover> {
    let task = Task {
        file: file.to_owned(),
        id_offset,
        ..Default::default()
    };
    let node = StoppedNode::read(&task)?.with_log(log)?;
    node.check_is_of_java()?;
    let mut handover = node.lock()?;
    handover.take()?;
    if !log.is_import {
        advise_on_brokers(&node);
    }
    Ok(handover)
}
