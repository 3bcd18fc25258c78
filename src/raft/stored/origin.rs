//! Which history a log belongs to. `raft/identity` has the rules.

use std::collections::BTreeMap;

use kraftd_protocol::{Epoch, NodeId, OffsetAndEpoch, Uuid};

/// The random id of a history.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Origin {
    /// The log is empty, or no leader has named its history yet.
    #[default]
    Unknown,
    Shared(Uuid),
    /// The node has run as the only static voter, and no other voter has copied its log since.
    Alone(Uuid),
}

/// The history that a voter had before it ran alone, and where its log ended then.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Parent {
    /// [`Uuid::ZERO`] if that history had no id.
    pub id: Uuid,
    pub end: OffsetAndEpoch,
}

/// The replicas with records that the quorum lacks, and where their logs end.
pub type NewerLogs = BTreeMap<NodeId, OffsetAndEpoch>;

/// The most newer logs that fit into `voter-state`. One is enough for a recovery.
pub const MAX_NEWER_LOGS: usize = 32;

impl Origin {
    /// [`Uuid::ZERO`] stands for no id.
    pub fn new(id: Uuid, is_alone: bool) -> Origin {
        match (id, is_alone) {
            (Uuid::ZERO, _) => Origin::Unknown,
            (id, false) => Origin::Shared(id),
            (id, true) => Origin::Alone(id),
        }
    }

    pub fn id(self) -> Option<Uuid> {
        match self {
            Origin::Unknown => None,
            Origin::Shared(id) | Origin::Alone(id) => Some(id),
        }
    }

    pub fn is_alone(self) -> bool {
        matches!(self, Origin::Alone(_))
    }

    /// Returns whether both have an id, and not the same.
    pub fn differs_from(self, other: Origin) -> bool {
        self.id()
            .zip(other.id())
            .is_some_and(|(own, other)| own != other)
    }
}

/// A recovery skips more epochs than this, and so did a founder of format 4. Elections hardly do. A mistake only
/// makes the operator choose between two logs of one history.
const MAX_MISSED_EPOCHS: i32 = 100_000;

/// Returns whether epoch `later` is so far beyond `earlier` that its quorum was founded again, or recovered.
pub fn are_far_apart(earlier: Epoch, later: Epoch) -> bool {
    later.0.saturating_sub(earlier.0) > MAX_MISSED_EPOCHS
}
