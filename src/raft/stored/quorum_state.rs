//! What a voter must not forget, even if its log is damaged.

use kraftd_protocol::{Epoch, NodeId, ReplicaKey};

use super::{NewerLogs, Origin, Parent};

/// The content of Kafka's file `quorum-state` (`QuorumStateData`), and whether the log can be trusted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct QuorumState {
    pub epoch: Epoch,
    /// The candidate that got this voter's vote in `epoch`.
    pub voted: Option<ReplicaKey>,
    /// The leader of `epoch`, as far as this node knows.
    pub leader: Option<NodeId>,
    pub standing: Standing,
    /// The newest committed voters that the log had while it was whole. Empty if they are static. After damage they
    /// decide how the node restarts.
    pub voters: Vec<ReplicaKey>,
    pub origin: Origin,
    pub parent: Option<Parent>,
    pub newer_logs: NewerLogs,
}

impl QuorumState {
    /// Returns the state of this node after it has taken a new directory id.
    pub fn of_new_replica(self) -> QuorumState {
        let standing = match self.standing {
            // It may be a static voter, which others know only by its node id. So it keeps its epoch and its vote.
            Standing::Blank => return self,
            // It knows that its quorum is dynamic, where the new id is a replica that has acknowledged nothing.
            Standing::Amnesiac(_) => Standing::Sound,
            Standing::Sound | Standing::FoundedAgain => Standing::Blank,
        };
        QuorumState {
            standing,
            voters: self.voters,
            origin: self.origin.id().map_or(Origin::Unknown, Origin::Shared),
            ..Default::default()
        }
    }
}

/// Whether a voter's log holds everything that the voter has ever acknowledged. Raft is not safe otherwise: a voter
/// that has lost records could elect a leader that never had them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub enum Standing {
    /// The log holds everything.
    #[default]
    Sound,
    /// The voter has never had any records. Either the quorum is new, or only this disk is. The voter cannot tell
    /// which. So it votes only for candidates whose log is empty, too. A node that does not know the voters votes for
    /// none, and stays blank until the log that it copies names them.
    Blank,
    /// The log has lost records, for the given reason. The voter does not vote or stand for election until it has
    /// copied everything that was committed by a leader which was elected without it.
    Amnesiac(String),
    /// The node was formatted as the only voter, and has learned that the quorum exists. It is treated as amnesiac, and
    /// founds no quorum any more.
    FoundedAgain,
}

/// Explains [`Standing::FoundedAgain`].
pub const FOUNDED_AGAIN: &str =
    "this node was formatted as the only voter, but an older quorum has the same cluster id";

/// What to do if that node has records of its own.
pub const FOUNDED_AGAIN_REMEDY: &str = "The other controllers have the metadata. Move this node's directory away, format an \
     empty one with --no-initial-controllers, and start the node again. If you want a new cluster, give it a new cluster id";

impl Standing {
    /// Returns why the voter must not vote, or `None` if it may.
    pub fn loss(&self) -> Option<&str> {
        match self {
            Standing::Sound | Standing::Blank => None,
            Standing::Amnesiac(why) => Some(why),
            Standing::FoundedAgain => Some(FOUNDED_AGAIN),
        }
    }
}
