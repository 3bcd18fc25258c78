//! What other threads send to the controller thread, and what they get back.

use kraftd_base::time::Now;
use kraftd_controller::{Caller, Controller, LogEvent, Measurements, ReadJob, RequestId};
use kraftd_metadata::{
    State,
    brokers::{
        Session,
        listeners::{Probe, ProbeResult},
        processes::ConnectionEvent,
    },
    health::Health,
    moves::mover::Planned,
};
use kraftd_protocol::{
    NodeId,
    api::{Request, Response},
};
use kraftd_raft::{self as raft, Peer, SendError};
use tokio::sync::oneshot;

use super::connection::in_flight::Permit;
use crate::status::{SLOW_DISK_MS, STALLED_COMMIT_MS};

/// An input for the controller thread.
pub enum Input {
    Request {
        caller: Caller,
        request: Request,
        reply: oneshot::Sender<Answer>,
    },
    Response {
        from: Peer,
        id: RequestId,
        outcome: Result<Response, SendError>,
    },
    /// A peer closed the connection on which this node fetches from it.
    Disconnected {
        peer: NodeId,
    },
    /// A connection of a broker has begun or ended.
    BrokerConnection(Session, ConnectionEvent),
    Probed(Probe, ProbeResult),
    Log(LogEvent),
    Planned(Box<Planned>),
    /// The controller may continue the large operation that it has paused.
    Resume,
    /// A request for what `kraftd status` shows.
    Status(oneshot::Sender<ControllerStatus>),
    /// A request for everything that the controller measures.
    Measure(oneshot::Sender<Measurements>),
    /// A request for a copy of the committed metadata.
    Metadata(oneshot::Sender<State>),
    /// The history thread is ready for the journal.
    Journal,
    /// Shut down gracefully: hand over leadership, then end.
    Shutdown,
}

/// The part of a node's status that the controller thread has.
#[derive(Debug)]
pub struct ControllerStatus {
    pub quorum: raft::Status,
    pub metadata: Option<Health>,
    pub waits_for_disk_ms: Option<u64>,
    pub stalled_ms: Option<u64>,
}

impl ControllerStatus {
    pub fn of(controller: &Controller, now: Now) -> ControllerStatus {
        let (raft, wait_ms) = (controller.raft(), controller.commit_wait_ms(now));
        ControllerStatus {
            quorum: raft.status(),
            metadata: Some(controller.health(now)),
            waits_for_disk_ms: controller
                .disk_busy_ms(now)
                .filter(|ms| *ms >= SLOW_DISK_MS),
            stalled_ms: (raft.hears_leader() && wait_ms >= STALLED_COMMIT_MS).then_some(wait_ms),
        }
    }
}

/// The answer to a request.
#[derive(Debug)]
#[expect(
    clippy::large_enum_variant,
    reason = "a box would cost every response an allocation"
)]
pub enum Answer {
    /// A response that holds a part of the log or of a snapshot comes with its part of the bytes in flight.
    Ready(Response, Option<Permit>),
    /// A large read, which the connection must do.
    Read(Box<ReadJob>),
}

impl From<Response> for Answer {
    fn from(response: Response) -> Answer {
        Answer::Ready(response, None)
    }
}

impl Input {
    /// Whether to process this input. Queries, administrative requests and fetches are pointless if their
    /// client has disconnected. Votes, messages from leaders and heartbeats always count, because they say
    /// something about their sender.
    pub(crate) fn must_process(&self) -> bool {
        match self {
            Input::Request {
                request:
                    Request::Vote(_)
                    | Request::BeginQuorumEpoch(_)
                    | Request::EndQuorumEpoch(_)
                    | Request::BrokerHeartbeat(_),
                ..
            } => true,
            Input::Request { reply, .. } => !reply.is_closed(),
            Input::Status(reply) => !reply.is_closed(),
            Input::Measure(reply) => !reply.is_closed(),
            Input::Metadata(reply) => !reply.is_closed(),
            Input::Response { .. } | Input::Disconnected { .. } => true,
            Input::BrokerConnection(..) | Input::Probed(..) | Input::Planned(_) => true,
            Input::Log(_) | Input::Resume | Input::Journal | Input::Shutdown => true,
        }
    }
}
