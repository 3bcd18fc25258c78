//! The effects that a controller asks its caller to perform, and the events that the caller
//! reports when they are done.

use kraftd_metadata::{brokers::listeners::Probe, moves::mover::PlanJob};
use kraftd_protocol::{
    NodeId, Offset, OffsetAndEpoch,
    messages::controller_registration::ControllerRegistrationRequest,
};
use kraftd_raft as raft;

use super::{reads::ReadJob, replayed::LoadedSnapshot, snapshots::SnapshotBatches};

/// Identifies a sent request, so that its response can be assigned to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RequestId {
    Raft(raft::RequestId),
    /// The registration of this controller with the active one.
    Registration(u64),
}

/// An action that the caller must perform. Effects must be performed strictly in order.
#[derive(Debug)]
pub enum Effect {
    /// An effect that raft has, too, such as a response. It may come from raft or from the controller itself.
    Raft(raft::Effect),
    /// Registers this controller with the active one. The id of the request is [`RequestId::Registration`].
    Register {
        to: NodeId,
        id: u64,
        request: ControllerRegistrationRequest,
    },
    /// Writes a snapshot of this node's own state. Asynchronous, on any thread. The batches are encoded as they are
    /// taken. The caller reports the result with [`LogEvent::SnapshotWritten`] or [`LogEvent::SnapshotFailed`].
    WriteSnapshot {
        id: OffsetAndEpoch,
        batches: SnapshotBatches,
    },
    /// Probes a listener of a broker. The caller reports the result with
    /// [`Controller::on_probe`](super::Controller::on_probe).
    Probe(Probe),
    /// Plans a drain or a rebalance. Asynchronous, on another thread. The caller reports the result with
    /// [`Controller::on_planned`](super::Controller::on_planned).
    Plan(Box<PlanJob>),
    /// Answers a large read. Asynchronous, on another thread. The caller sends the response, and reports nothing.
    Read(Box<ReadJob>),
    /// The controller has paused a large operation. The caller passes on the waiting inputs of the quorum and of
    /// brokers, and then calls [`Controller::on_resume`](super::Controller::on_resume).
    Resume,
}

impl From<raft::Effect> for Effect {
    fn from(effect: raft::Effect) -> Effect {
        Effect::Raft(effect)
    }
}

/// Reports that the log has completed an effect.
#[derive(Debug)]
pub enum LogEvent {
    /// Everything that was appended below `end` is on disk.
    Durable { end: Offset },
    /// The last chunk of a snapshot that the disk was given is written.
    SnapshotChunkWritten,
    /// A snapshot of this node's own state is complete and on disk. `bytes` is its size.
    SnapshotWritten { id: OffsetAndEpoch, bytes: u64 },
    /// There was no room for a snapshot of this node's own state.
    SnapshotFailed { id: OffsetAndEpoch },
    /// A fetched snapshot has become the start of the log. `snapshot` is its content.
    SnapshotInstalled {
        snapshot: Box<LoadedSnapshot>,
        bytes: u64,
    },
    /// The log now begins at the end of this snapshot.
    LogStart { id: OffsetAndEpoch },
}
