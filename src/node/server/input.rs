//! What other threads send to the controller thread, and what they get back.

use kraftd_controller::{Caller, LogEvent, Measurements, RequestId};
use kraftd_metadata::{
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
    /// A response of a peer is arriving slowly. This much of it is there.
    PartialResponse {
        peer: NodeId,
        bytes: u64,
    },
    /// A connection of a broker has begun or ended.
    BrokerConnection(Session, ConnectionEvent),
    Probed(Probe, ProbeResult),
    Log(LogEvent),
    Planned(Box<Planned>),
    /// The controller may continue the large operation that it has paused.
    Resume,
    /// A request for the state of the quorum, of its brokers and their partitions, and for how many milliseconds the
    /// disk has been busy.
    Status(oneshot::Sender<(raft::Status, Health, Option<u64>)>),
    /// A request for everything that the controller measures.
    Measure(oneshot::Sender<Measurements>),
    /// The history thread is ready for the journal.
    Journal,
    /// Shut down gracefully: hand over leadership, then end.
    Shutdown,
}

/// The answer to a request.
#[derive(Debug)]
pub struct Answer {
    pub response: Response,
    /// The response's part of the bytes in flight, if it holds part of the log or of a snapshot. Released when
    /// the response has been sent.
    pub permit: Option<Permit>,
}

impl From<Response> for Answer {
    fn from(response: Response) -> Answer {
        Answer {
            response,
            permit: None,
        }
    }
}

impl Input {
    /// Whether to process this input. Queries, administrative requests and fetches are pointless if their
    /// client has disconnected. Votes, messages from leaders and heartbeats always count, because they say
    /// something about their sender.
    pub fn must_process(&self) -> bool {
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
            Input::Response { .. } | Input::Disconnected { .. } | Input::PartialResponse { .. } => {
                true
            }
            Input::BrokerConnection(..) | Input::Probed(..) | Input::Planned(_) => true,
            Input::Log(_) | Input::Resume | Input::Journal | Input::Shutdown => true,
        }
    }
}
