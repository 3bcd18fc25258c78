//! What raft and the log both know about two histories with one cluster id. `raft/origin.rs` has the rules.

use crate::protocol::Epoch;

/// The reason in [`Standing::Amnesiac`](super::Standing::Amnesiac) of a node that must not found a quorum. It is saved, and a
/// start compares it, so the text must not change.
pub const FOUNDED_AGAIN: &str =
    "this node was formatted as the only voter, but an older quorum has the same cluster id";

/// What to do if that node has records of its own.
pub const FOUNDED_AGAIN_REMEDY: &str = "The other controllers have the metadata. Move this node's directory away, format an \
     empty one with --no-initial-controllers, and start the node again. If you want a new cluster, give it a new cluster id";

/// The start of 2026, in milliseconds since 1970.
const FIRST_DAY_MS: i64 = 1_767_225_600_000;
/// First epochs repeat after this many seconds, which are 34 years. That leaves half of all epochs for elections.
const FIRST_EPOCHS: i64 = 1 << 30;

/// Returns the epoch at which a quorum begins that is founded at this time: the seconds since the start of 2026.
pub fn first_epoch(wall_clock_ms: i64) -> Epoch {
    let seconds = wall_clock_ms.saturating_sub(FIRST_DAY_MS).max(0) / 1000;
    Epoch((seconds % FIRST_EPOCHS) as i32)
}

/// Elections do not use up this many epochs while one replica is away: that takes more than a day at one a second.
const MAX_MISSED_EPOCHS: i32 = 100_000;

/// Returns whether epoch `later` is so far beyond `earlier` that its quorum was founded anew, or recovered.
pub fn are_far_apart(earlier: Epoch, later: Epoch) -> bool {
    later.0.saturating_sub(earlier.0) > MAX_MISSED_EPOCHS
}
