//! How a request has arrived.

use kraftd_protocol::ErrorCode;

use super::identity::{Refusal, Verdict};

/// What a response depends on, besides the request: its API version, the listener at which it arrived
/// (`RaftRequest.Inbound`), and the verdict on its sender.
#[derive(Clone, Copy, Debug)]
pub(super) struct Inbound {
    pub version: i16,
    /// The position among the endpoints of this node. `None` if this node announces no endpoint for the listener.
    pub listener: Option<usize>,
    pub has_claim: bool,
    pub verdict: Verdict,
}

impl Inbound {
    /// Returns the top-level error if the sender is refused. A Java broker would stop if the partition had
    /// INVALID_REQUEST.
    pub(crate) fn refusal(self) -> Option<ErrorCode> {
        match self.verdict {
            Verdict::Accept | Verdict::DoNotCount(_) => None,
            Verdict::Refuse(Refusal::OtherCluster) => Some(ErrorCode::INCONSISTENT_CLUSTER_ID),
            // Java treats this like a broken connection.
            Verdict::Refuse(Refusal::AskElsewhere) => Some(ErrorCode::BROKER_NOT_AVAILABLE),
            Verdict::Refuse(_) | Verdict::Stop(_) => Some(ErrorCode::INVALID_REQUEST),
        }
    }
}
