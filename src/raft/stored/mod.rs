//! Describes what a node has on its disk, as values. `log` reads and writes them; `raft` and `controller` decide with
//! them. They lie here because these modules must not import each other.

pub mod kept_snapshot;
mod origin;
mod quorum_state;
mod recovered;

pub use kept_snapshot::KeptSnapshot;
pub use origin::{MAX_NEWER_LOGS, NewerLogs, Origin, Parent, are_far_apart};
pub use quorum_state::{FOUNDED_AGAIN, FOUNDED_AGAIN_REMEDY, QuorumState, Standing};
pub use recovered::Recovered;
