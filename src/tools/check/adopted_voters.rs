//! The adoption of a static quorum raises the id of each voter by one offset. The files of the adopted nodes keep the
//! old ids, but those of other brokers need the new ones.

use kraftd_base::words::joined;
use kraftd_node::config::Voter;

use super::{CheckedNode, Findings, cluster_rules::sorted};

/// Checks the ids in the files of brokers. It then replaces them by the old ids, so that other rules can compare the
/// files.
pub(super) fn check(nodes: &mut [CheckedNode], findings: &mut Findings) {
    let with_both_roles = nodes.iter().filter(|it| it.is_broker && it.is_controller);
    let Some(node) = with_both_roles.max_by_key(|it| it.id_offset) else {
        return;
    };
    let (file, voters, noted) = (node.file.display(), node.voters.clone(), node.id_offset);
    for broker in nodes.iter_mut().filter(|it| !it.is_controller) {
        let Some(written) = offset(&voters, &broker.voters) else {
            continue;
        };
        match noted {
            Some(noted) if noted != written => findings.error(
                broker.file,
                format!(
                    "The node of {file} is adopted, so the controllers have other ids. Set \
                     controller.quorum.voters={}",
                    joined(raised(&voters, noted))
                ),
            ),
            None if written > 0 => findings.warning(
                broker.file,
                format!(
                    "The ids in controller.quorum.voters are {written} above those in {file}. \
                     That is right only if that node is adopted. Run this check on its host."
                ),
            ),
            _ => {}
        }
        broker.voters.clone_from(&voters);
    }
}

/// Returns by how much the ids in `new` are higher, if the voters differ in nothing else.
fn offset(old: &[Voter], new: &[Voter]) -> Option<i32> {
    let lowest = |voters: &[Voter]| voters.iter().map(|it| it.id.0).min();
    let offset = lowest(new)?.checked_sub(lowest(old)?)?;
    (offset >= 0 && sorted(&raised(old, offset)) == sorted(new)).then_some(offset)
}

fn raised(voters: &[Voter], offset: i32) -> Vec<Voter> {
    voters.iter().map(|it| it.raised(offset)).collect()
}
