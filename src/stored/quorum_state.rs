//! What a voter must not forget, even if its log is damaged.

use crate::protocol::{Epoch, NodeId, ReplicaKey};

/// The content of Kafka's file `quorum-state` (`QuorumStateData`), and whether the log can be trusted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct QuorumState {
    pub epoch: Epoch,
    /// The candidate that got this voter's vote in `epoch`.
    pub voted: Option<ReplicaKey>,
    /// The leader of `epoch`, as far as this node knows.
    pub leader: Option<NodeId>,
    pub standing: Standing,
    /// The newest committed voters that the log had while it was whole. Empty if they are static. After damage they decide how
    /// the node restarts.
    pub voters: Vec<ReplicaKey>,
}

/// Whether a voter's log holds everything that the voter has ever acknowledged. Raft is not safe otherwise: a voter
/// that has lost records could elect a leader that never had them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub enum Standing {
    /// The log holds everything.
    #[default]
    Sound,
    /// The voter has never had any records. Either the quorum is new, or only this disk is. The voter cannot tell
    /// which. So it votes only for candidates whose log is empty, too.
    Blank,
    /// The log has lost records, for the given reason. The voter does not vote or stand for election until it has
    /// copied everything that was committed by a leader which was elected without it.
    Amnesiac(String),
}
