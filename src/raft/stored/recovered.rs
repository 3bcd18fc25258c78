//! What a starting node finds on its disk, apart from the records themselves.

use std::collections::BTreeMap;

use kraftd_protocol::{Epoch, Offset, OffsetAndEpoch, Uuid, control_records::ControlRecord};

use super::{KeptSnapshot, QuorumState};

/// The state that a start recovers from the disk. All of it is durable.
#[derive(Clone, Debug, Default)]
pub struct Recovered {
    pub quorum_state: QuorumState,
    /// Where the log begins: the end of the snapshot below it, or zero.
    pub start: OffsetAndEpoch,
    pub end: Offset,
    /// Everything before this offset is known to be committed. There may be more.
    pub committed_end: Offset,
    /// The epochs in the log, each with the offset at which it began, in ascending order.
    pub epochs: Vec<(Epoch, Offset)>,
    /// The timestamp of the batch at offset 0, if the log has one.
    pub began_ms: Option<i64>,
    pub snapshots: BTreeMap<OffsetAndEpoch, KeptSnapshot>,
    /// The records about the voters in the log and in the snapshot before it, with their offsets. Those with which the
    /// directory was formatted have no offset.
    pub voters: Vec<(Offset, ControlRecord)>,
    /// The directory id that the node has taken because its log had lost records, and the quorum keeps its voters in
    /// the log. `None` if it still has the one from the configured directory.
    pub directory_id: Option<Uuid>,
}

impl Recovered {
    /// Returns the snapshot that a start loads.
    pub fn newest_snapshot(&self) -> Option<OffsetAndEpoch> {
        self.snapshots.keys().max_by_key(|id| id.offset).copied()
    }
}
