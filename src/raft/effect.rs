//! What [`Raft`](super::Raft) asks its caller to do. `driver::perform` does it.

use bytes::Bytes;
use kraftd_protocol::{
    Epoch, NodeId, Offset, OffsetAndEpoch,
    api::{Request, Response},
    messages::{fetch::FetchResponse, fetch_snapshot::FetchSnapshotResponse},
    record_batch::RecordBatch,
};

use super::{Peer, RequestId, Token};
use crate::stored::QuorumState;

/// An action that the caller must perform. Effects must be performed strictly in order.
#[derive(Clone, Debug, PartialEq)]
pub enum Effect {
    Disk(DiskJob),
    ReplyFetchSnapshot(SnapshotRead),
    /// Sends a request in the highest version that both sides support. The caller determines this version.
    Send {
        to: Peer,
        id: RequestId,
        request: Request,
    },
    /// Sends a response, encoded in the version of the request that the token identifies.
    Reply {
        token: Token,
        response: Response,
    },
    /// All records below this offset are committed.
    HighWatermark(Offset),
    /// Reports a new leader, or the loss of the leader. This node is reported as the leader only when all
    /// records of earlier epochs are committed; a loss is reported at once.
    LeaderChanged {
        leader: Option<NodeId>,
        epoch: Epoch,
    },
    /// Stop the process and log this reason.
    Fatal(String),
}

/// A job for the disk, which does all writes in this order. `driver::Disk` does them.
#[derive(Clone, Debug, PartialEq)]
pub enum DiskJob {
    /// Must be durable before the next effect is performed.
    SaveQuorumState(QuorumState),
    /// The caller reports completion with [`Raft::on_durable`](super::Raft::on_durable).
    Append(RecordBatch),
    /// Removes all records from `end` on. Must be durable before the next effect is performed.
    Truncate { end: Offset },
    /// Sends a response, after filling `records` with whole batches between `from` and `end`: up to `max_bytes`, but at
    /// least one batch, and none of a later epoch than the response names.
    ReplyFetch {
        token: Token,
        response: FetchResponse,
        from: Offset,
        end: Offset,
        max_bytes: usize,
    },
    /// Writes a chunk of a snapshot that is being downloaded. Position 0 restarts the file. The caller
    /// reports completion with
    /// [`Raft::on_snapshot_chunk_written`](super::Raft::on_snapshot_chunk_written). Until then raft fetches
    /// nothing, so that chunks do not pile up in front of a slow disk.
    WriteSnapshotChunk {
        id: OffsetAndEpoch,
        position: u64,
        bytes: Bytes,
    },
    /// Completes a downloaded snapshot and replaces the log by it: the log is emptied and continues at the end
    /// of the snapshot. The caller reports completion with
    /// [`Raft::on_snapshot_installed`](super::Raft::on_snapshot_installed). Until then raft does not append,
    /// fetch or truncate.
    InstallSnapshot { id: OffsetAndEpoch },
    /// Removes the log before the end of snapshot `start`, and all older snapshots. The controller decides when.
    /// The caller reports completion with [`Raft::on_log_start`](super::Raft::on_log_start).
    DropPrefix { start: OffsetAndEpoch },
    /// Saves a quorum state in which only the leader has changed, with the next routine write. No effect waits for it.
    NoteLeader(QuorumState),
}

/// Sends a response, after filling `unaligned_records` with up to `max_bytes` of the snapshot `id`, starting at
/// `position`. A complete snapshot never changes, so this need not wait for the jobs of the disk.
#[derive(Clone, Debug, PartialEq)]
pub struct SnapshotRead {
    pub token: Token,
    pub response: FetchSnapshotResponse,
    pub id: OffsetAndEpoch,
    pub position: u64,
    pub max_bytes: usize,
}
