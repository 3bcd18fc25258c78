//! Why a connection ends, and how that is logged.

use std::{io, net::SocketAddr, ops::RangeInclusive, time::Duration};

use kraftd_base::words::counted;
use kraftd_protocol::{NodeId, api::ApiKey, wire::Malformed};
use kraftd_security::sasl::Refusal;
use thiserror::Error;
use tracing::{debug, info};

use super::connection_slots::Revoked;
use crate::{
    server::security::{NoKeys, tls::UnmappedName},
    transport::tls_error,
};

/// Why a connection ends.
#[derive(Debug, Error)]
pub(super) enum End {
    #[error("closed by the client")]
    Closed,
    #[error("nothing received for {} ms", .0.as_millis())]
    Idle(Duration),
    #[error("timed out: a request was still incomplete after {} s", .0.as_secs())]
    Stalled(Duration),
    #[error("timed out: the client did not read a response within {} ms (connections.max.idle.ms)", .0.as_millis())]
    Unread(Duration),
    #[error(
        "the client sends or reads too slowly, and the memory for requests and responses is used up. If such \
         clients are normal here, raise queued.max.request.bytes"
    )]
    TooSlow,
    #[error(
        "timed out: other clients have used up the memory for requests and responses for {} s. Send fewer large \
         requests at once, or raise queued.max.request.bytes",
        .0.as_secs()
    )]
    NoRoom(Duration),
    #[error("{0}")]
    Malformed(#[from] Malformed),
    #[error("expected a Kafka request, but received {0}")]
    Foreign(&'static str),
    #[error("{}", not_served(*.0))]
    NotServed(ApiKey),
    #[error(
        "{} version {version} is not supported, only versions {} to {}: {}", .key.name(), .served.start(),
        .served.end(), age(*.version, .served)
    )]
    Version {
        key: ApiKey,
        version: i16,
        served: RangeInclusive<i16>,
    },
    #[error(transparent)]
    Io(io::Error),
    #[error(transparent)]
    Unauthenticated(#[from] AuthenticationError),
    #[error(
        "the session expired: the client did not re-authenticate in time (connections.max.reauth.ms)"
    )]
    Expired,
    #[error(
        "user {0} logged in before this node had caught up, and its password is not in the metadata"
    )]
    Unconfirmed(String),
    #[error(transparent)]
    NoKeys(#[from] NoKeys),
    #[error(
        "it keeps fetching from this node, but the leader is {0}. It cannot reach that node, or has an old address for it"
    )]
    Misdirected(NodeId),
    #[error("this node is shutting down")]
    Shutdown,
    #[error("its slot is needed for another connection")]
    Revoked,
    #[error("{0}")]
    Crowded(AddressLimit),
}

/// Why the TLS handshake or the SASL exchange with a client has failed.
#[derive(Debug, Error)]
pub(crate) enum AuthenticationError {
    #[error("{explanation:.1000}")]
    Tls {
        explanation: String,
        source: io::Error,
    },
    #[error("the TLS handshake timed out after {} s", .0.as_secs())]
    HandshakeTimedOut(Duration),
    #[error(transparent)]
    UnmappedName(#[from] UnmappedName),
    /// The reason may quote what the client has sent, so the message has at most 1,000 characters of it.
    #[error("{:.1000}", .0.reason)]
    Sasl(Refusal),
    #[error("SASL authentication timed out after {} s", .0.as_secs())]
    SaslTimedOut(Duration),
    /// The first words are Kafka's.
    #[error(
        "Unexpected Kafka request of type {} during SASL handshake: the client does not authenticate. Set its \
         security.protocol and sasl.mechanism",
        .0.name()
    )]
    UnexpectedRequest(ApiKey),
}

/// A limit for the connections of one address.
#[derive(Clone, Copy, Debug, PartialEq, Error)]
pub(crate) enum AddressLimit {
    #[error("its address already has {}", counted(.0, "connection"))]
    Open(usize),
    #[error("its address opens more than {} per second (connection_creation_rate)", counted(.0, "connection"))]
    Rate(f64),
}

/// Explains that an API is not served here. Metadata is the first request of a client that was meant to connect
/// to a broker.
fn not_served(key: ApiKey) -> String {
    match key {
        ApiKey(3) => {
            "Metadata (key 3) is not served by controllers: clients must connect to a broker"
                .to_owned()
        }
        key => format!("{} (key {}) is not served here", key.name(), key.0),
    }
}

impl From<io::Error> for End {
    fn from(error: io::Error) -> End {
        match tls_error::explain(&error) {
            Some(explanation) => AuthenticationError::Tls {
                explanation,
                source: error,
            }
            .into(),
            // TLS reports this if the other side closes the connection without a message about it.
            None if error.kind() == io::ErrorKind::UnexpectedEof => End::Closed,
            None => End::Io(error),
        }
    }
}

impl From<Revoked> for End {
    fn from(Revoked: Revoked) -> End {
        End::Revoked
    }
}

impl End {
    /// Returns whether the client made a mistake, which is logged at level INFO.
    pub(crate) fn is_mistake(&self) -> bool {
        match self {
            End::Closed | End::Idle(_) | End::Shutdown | End::Io(_) | End::Revoked => false,
            End::Crowded(_)
            | End::Stalled(_)
            | End::Unread(_)
            | End::TooSlow
            | End::NoRoom(_)
            | End::Expired
            | End::Unconfirmed(_)
            | End::NoKeys(_)
            | End::Misdirected(_)
            | End::Unauthenticated(_)
            | End::Malformed(_)
            | End::Foreign(_)
            | End::NotServed(_)
            | End::Version { .. } => true,
        }
    }

    /// Logs why the connection has ended: at level INFO if the client made a mistake, else at level DEBUG.
    pub(super) fn log(&self, peer: SocketAddr) {
        match self {
            // This is Kafka's message.
            End::Crowded(AddressLimit::Open(limit)) => info!(
                "Rejected connection from {}, address already has the configured maximum of {limit} connections.",
                peer.ip().to_canonical()
            ),
            // The first words are Kafka's.
            End::Unauthenticated(reason) => info!("Failed authentication with {peer} ({reason})"),
            end if end.is_mistake() => info!("closing the connection from {peer}: {self}"),
            _ => debug!("connection from {peer} ended: {self}"),
        }
    }
}

/// Explains why a version is not served: the client is too old or too new.
fn age(version: i16, served: &RangeInclusive<i16>) -> &'static str {
    if version < *served.start() {
        "the client is too old. kraftd supports brokers of Kafka 3.3 and later and, like Kafka 4, clients of 2.1 and later"
    } else {
        "the client is newer than this kraftd, and did not ask for the supported versions (ApiVersions)"
    }
}

/// The first bytes of other protocols, found where Kafka's protocol has the length of a frame.
const FOREIGN: &[(&[u8], &str)] = &[
    (
        b"\x16\x03",
        "a TLS handshake; this listener does not use TLS",
    ),
    (b"GET ", "an HTTP request"),
    (b"HEAD", "an HTTP request"),
    (b"POST", "an HTTP request"),
    (b"PUT ", "an HTTP request"),
    (b"SSH-", "an SSH handshake"),
];

/// Recognizes clients of other protocols by the first bytes that they send.
pub(super) fn foreign(received: &[u8]) -> Option<End> {
    let known = FOREIGN
        .iter()
        .find(|(first, _)| received.starts_with(first));
    known.map(|(_, what)| End::Foreign(what))
}
