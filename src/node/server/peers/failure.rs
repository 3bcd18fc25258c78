//! Why a peer gave no usable response, and what an operator can do about it.

use std::{io, time::Duration};

use kraftd_protocol::wire::Malformed;
use kraftd_raft::SendError;
use thiserror::Error;

use crate::transport::{PeerError, tls_error};

/// Why a request got no usable response. The peer is the subject of each message: "controller 2 at HOST:PORT is ...".
#[derive(Debug, Error)]
pub(super) enum Failure {
    #[error(
        "is unreachable: its name does not resolve ({0}). Correct controller.quorum.voters, or add the name \
         to DNS or /etc/hosts"
    )]
    UnknownName(#[source] io::Error),
    #[error("is unreachable: {0}")]
    Io(#[source] io::Error),
    /// A controller that requires SASL answers ApiVersions, and closes the connection at the next request.
    #[error(
        "accepts connections, but closes them without a response ({0}). If it uses SASL, set the same \
         listener.security.protocol.map here"
    )]
    Unanswered(#[source] io::Error),
    #[error("is unreachable over TLS: {explanation}")]
    Tls {
        explanation: String,
        source: io::Error,
    },
    #[error("did not respond: the request timed out after {} ms", .0.as_millis())]
    TimedOut(Duration),
    #[error("sent a malformed response: {0}")]
    Malformed(#[from] Malformed),
    #[error("refused to authenticate this node: {0}")]
    Refused(String),
    #[error("does not support the API version that this request needs")]
    UnsupportedVersion,
    #[error(
        "is not a controller: it responds like a broker. Correct controller.quorum.voters, or the DNS entry of its host"
    )]
    NoController,
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Failure {
        match tls_error::explain(&error) {
            Some(explanation) => Failure::Tls {
                explanation,
                source: error,
            },
            None => Failure::Io(error),
        }
    }
}

impl Failure {
    /// Returns the kind of this failure, for `kraftd status`.
    pub(super) fn kind(&self) -> PeerError {
        match self {
            Failure::UnknownName(_) => PeerError::UnknownName,
            Failure::Io(error) | Failure::Unanswered(error) => PeerError::of(error),
            Failure::Tls { .. } => PeerError::Tls,
            Failure::TimedOut(_) => PeerError::TimedOut,
            Failure::Malformed(_) => PeerError::NotKafka,
            Failure::Refused(_) => PeerError::Authentication,
            Failure::UnsupportedVersion | Failure::NoController => PeerError::Other,
        }
    }

    /// Returns the error that the core gets.
    pub(crate) fn send_error(&self) -> SendError {
        match self {
            Failure::Io(error) if error.kind() == io::ErrorKind::ConnectionRefused => {
                SendError::Refused
            }
            Failure::UnknownName(_)
            | Failure::Io(_)
            | Failure::Unanswered(_)
            | Failure::Tls { .. }
            | Failure::Malformed(_)
            | Failure::Refused(_)
            | Failure::NoController => SendError::Disconnected,
            Failure::TimedOut(_) => SendError::TimedOut,
            Failure::UnsupportedVersion => SendError::UnsupportedVersion,
        }
    }
}
