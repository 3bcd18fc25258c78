//! Finds files that name the static voters by the ids that they had before an adoption.

use std::path::Path;

use super::report::{Finding, Report};
use crate::{
    client::probe::id_offset,
    config::Voter,
    log::adopted,
    protocol::NodeId,
    words::{joined, listed},
};

/// Returns sentences that say how to correct the file of a node with one role. `controller` is its id, if it is one.
pub fn lines_for_adopted_voters(
    voters: &[Voter],
    offset: i32,
    controller: Option<NodeId>,
) -> String {
    let voters = joined(voters.iter().map(|it| it.raised(offset)));
    match controller {
        None => {
            format!("Set this line, and restart the broker:\ncontroller.quorum.voters={voters}")
        }
        Some(id) => format!(
            "Set these lines, format an empty directory, and restart the controller:\nnode.id={}\n\
             controller.quorum.voters={voters}",
            id.0.saturating_add(offset)
        ),
    }
}

/// Reports that the voters answer under higher ids than the file has. Most other findings would only be its effects.
pub(super) fn old_ids(report: &Report) -> Option<Finding> {
    let others = report
        .voters
        .iter()
        .filter(|it| !it.is_foreign && Some(it.id) != report.node_id);
    let ids = others.filter_map(|it| Some((it.id, it.claim.as_ref()?.node)));
    let listed = Vec::from_iter(report.voters.iter().map(|it| it.id));
    let has_records = report
        .node
        .as_ref()
        .is_some_and(|it| it.quorum.log_end_offset.0 > 0);
    let offset = id_offset(ids, &listed).filter(|_| !report.has_voters_in_log && !has_records)?;
    let mut own = report
        .voters
        .iter()
        .filter(|it| Some(it.id) == report.node_id);
    let is_adopted = own.any(|it| it.claim.as_ref().is_some_and(|claim| claim.node != it.id));
    let remedy = match report.node_id {
        Some(_) if is_adopted => {
            "The node of this file is adopted, too. Run this command on its host, as its user."
                .to_owned()
        }
        Some(_) => format!(
            "If this node has both roles and an empty disk, restart it: it then adopts itself. If it has Java's data, stop \
             it, and run `kraftd adopt FILE`.\nIf it is only a controller: {}",
            lines_for_adopted_voters(&voters(report), offset, report.node_id)
        ),
        None => lines_for_adopted_voters(&voters(report), offset, None),
    };
    let what = format!(
        "The other voters were adopted, so their ids are {offset} above those in {}.",
        report.file
    );
    Some(Finding::new(what, remedy))
}

/// Reports nodes that fetch from an adopted static quorum without a registration. `dir` is the local controller's.
pub(super) fn unregistered(report: &Report, dir: &Path) -> Option<Finding> {
    let is_adopted = adopted::is_controller_dir(dir, report.node_id?);
    let brokers = &report.metadata.as_ref()?.overview.brokers;
    let mut ids = Vec::from_iter(report.observers.iter().map(|it| it.id));
    ids.retain(|id| brokers.iter().all(|broker| broker.id != *id));
    ids.sort_unstable();
    ids.dedup();
    (is_adopted && !report.has_voters_in_log && !ids.is_empty()).then(|| {
        Finding::new(
            format!(
                "A node that is not a registered broker has fetched the metadata: {}.",
                listed(&ids)
            ),
            format!(
                "If it is a new broker, it needs the ids that the adoption has given to the voters. {}",
                lines_for_adopted_voters(&voters(report), 0, None)
            ),
        )
    })
}

fn voters(report: &Report) -> Vec<Voter> {
    let voters = report.voters.iter().map(|it| Voter {
        id: it.id,
        host: it.host.clone(),
        port: it.port,
    });
    voters.collect()
}
