//! Whether replicas may be deleted when a reassignment ends, gets another target or is cancelled.
//!
//! A replica with messages is deleted only while a complete one stays and serves. A broker that is away may return
//! without its disk, or without the messages that it had not flushed. A cancellation takes more risk, since operators
//! use it in an emergency.

use kraftd_protocol::NodeId;

use super::standing::{Presence, Rank, Standings};

/// The risk that a deletion may take. Each includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Risk {
    None,
    /// The complete replica that stays may be away, if none of the deleted ones is complete.
    Outage,
    /// Messages may be lost, if a replica that stays can lead.
    Loss,
}

impl Standings {
    /// Whether the replicas in `deleted` may leave the partition.
    pub(crate) fn may_delete(&self, deleted: &[NodeId], accepted: Risk) -> bool {
        let staying = || self.iter().filter(|it| !deleted.contains(&it.id));
        let leaving = || self.iter().filter(|it| deleted.contains(&it.id));
        let has_no_messages = leaving().all(|it| it.rank == Rank::NeverCopied);
        let risk = if has_no_messages || staying().any(|it| it.is_reliable()) {
            Risk::None
        } else if staying().any(|it| it.is_complete()) && !leaving().any(|it| it.is_complete()) {
            Risk::Outage
        } else if staying().any(|it| it.presence == Presence::Serving) {
            Risk::Loss
        } else {
            return false;
        };
        risk <= accepted
    }
}
