//! The number that the controllers of nodes with both roles add to their ids.

use std::collections::BTreeSet;

use kraftd_protocol::NodeId;

/// Returns the lowest multiple of 100 that [`fits`].
pub(crate) fn lowest(moving: &[NodeId], taken: &BTreeSet<NodeId>) -> Option<i32> {
    let mut offsets = (100..=1_000_000).step_by(100);
    offsets.find(|offset| fits(*offset, moving, taken))
}

/// Returns whether `offset` leads from each of the `moving` ids to a free one.
pub(crate) fn fits(offset: i32, moving: &[NodeId], taken: &BTreeSet<NodeId>) -> bool {
    let is_free = |id: i32| !taken.contains(&NodeId(id));
    moving
        .iter()
        .all(|id| id.0.checked_add(offset).is_some_and(is_free))
}
