//! Envelope requests (KIP-590), in which a broker forwards a request of a client, together with
//! the client's principal and address. The inner request is handled as if the client had sent it
//! itself (`org.apache.kafka.server.EnvelopeUtils`).
//!
//! Brokers with their own `KafkaPrincipalSerde` write the principal in another format. Such a request is refused only
//! if the principal matters: if there is an authorizer, or if the request is about delegation tokens. (A Java
//! controller without that class refuses all requests that such brokers forward.)

use kraftd_protocol::{
    ErrorCode, NodeId,
    api::{ApiKey, Request, Response},
    header::RequestHeader,
    messages::envelope::{EnvelopeRequest, EnvelopeResponse},
    wire::Reader,
};
use kraftd_security::{Principal, Sender, sender::address_of};

use super::apis;

/// What is needed to put the response to an inner request into an envelope.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Forwarding {
    pub(super) api_version: i16,
    correlation_id: i32,
    /// The broker that has sent the envelope. Java's brokers use their id as the client id.
    pub(super) broker: Option<NodeId>,
}

/// APIs that need the principal even without an authorizer.
const ABOUT_PRINCIPALS: [ApiKey; 3] = [
    ApiKey::CREATE_DELEGATION_TOKEN,
    ApiKey::RENEW_DELEGATION_TOKEN,
    ApiKey::EXPIRE_DELEGATION_TOKEN,
];

/// The request in an envelope.
pub(super) struct Forwarded {
    pub(super) forwarding: Forwarding,
    pub(super) sender: Sender,
    pub(super) request: Request,
}

/// Returns the request in an envelope, or the error that the response to the envelope itself must report. For
/// UNSUPPORTED_VERSION, the broker blames its client. It does not tell the client about other errors.
pub(super) fn open(
    envelope: &EnvelopeRequest,
    broker: &Sender,
    has_authorizer: bool,
) -> Result<Forwarded, ErrorCode> {
    // A broker's plugin may encode principals in its own way. That matters only where the principal is needed.
    let principal = envelope.request_principal.as_ref();
    let (principal, token_authenticated) = match principal.and_then(Principal::decode) {
        Some((principal, token_authenticated)) => (Some(principal), token_authenticated),
        None if has_authorizer => return Err(ErrorCode::PRINCIPAL_DESERIALIZATION_FAILURE),
        None => (None, false),
    };
    let host = address_of(&envelope.client_host_address).ok_or(ErrorCode::INVALID_REQUEST)?;

    // The inner request has not passed the connection's checks of API and version.
    let mut reader = Reader::new(&envelope.request_data);
    let header = RequestHeader::read(&mut reader).map_err(|_| ErrorCode::UNSUPPORTED_VERSION)?;
    let api_version = header.request_api_version;
    // Clients learn from their broker which APIs are served, so this client did not ask. (For APIs that controllers
    // never serve and brokers never forward, Java returns INVALID_REQUEST.)
    let api = apis::find(header.api_key()).ok_or(ErrorCode::UNSUPPORTED_VERSION)?;
    if !api.forwardable {
        return Err(ErrorCode::INVALID_REQUEST);
    }
    if !api.versions.contains(&api_version) {
        return Err(ErrorCode::UNSUPPORTED_VERSION);
    }
    if principal.is_none() && ABOUT_PRINCIPALS.contains(&api.key) {
        return Err(ErrorCode::PRINCIPAL_DESERIALIZATION_FAILURE);
    }

    // The client gets only UNSUPPORTED_VERSION, so log the real cause.
    let request = super::limits::decode(api.key, api_version, &mut reader)
        .inspect_err(|error| {
            tracing::info!("cannot read a request that a broker has forwarded: {error}")
        })
        .map_err(|_| ErrorCode::UNSUPPORTED_VERSION)?;

    // From here on, the client's permissions count, and not the broker's.
    Ok(Forwarded {
        forwarding: Forwarding {
            api_version,
            correlation_id: header.correlation_id,
            broker: broker
                .client_id
                .as_ref()
                .and_then(|it| it.parse().ok())
                .map(NodeId),
        },
        sender: Sender {
            principal,
            client_id: header.client_id,
            token_authenticated,
            host,
            security_protocol: broker.security_protocol,
            is_forwarded: true,
        },
        request,
    })
}

impl Forwarding {
    /// Puts the response to the inner request into an envelope. If the response says that this node is not the
    /// leader, the envelope reports this instead. The broker then looks for the active controller and sends the
    /// request again, without its client noticing (`RequestChannel.buildErrorResponse`).
    pub(super) fn wrap(self, response: &Response) -> EnvelopeResponse {
        if says_not_leader(response) {
            return refuse(ErrorCode::NOT_CONTROLLER);
        }
        match response.encode_with_header(self.api_version, self.correlation_id) {
            Ok(bytes) => EnvelopeResponse {
                response_data: Some(bytes),
                ..Default::default()
            },
            Err(_) => refuse(ErrorCode::UNKNOWN_SERVER_ERROR),
        }
    }
}

/// Returns an envelope that contains only an error.
pub(super) fn refuse(error_code: ErrorCode) -> EnvelopeResponse {
    EnvelopeResponse {
        error_code,
        ..Default::default()
    }
}

/// Returns whether a response says that this node is not the leader. Only responses of raft have to be examined.
/// All other errors of this kind are created in `ReplyTo::fail`, which sets them in the envelope.
fn says_not_leader(response: &Response) -> bool {
    let Response::DescribeQuorum(response) = response else {
        return false;
    };
    let mut codes = response.topics.iter().flat_map(|topic| {
        let codes = topic
            .partitions
            .iter()
            .map(|partition| partition.error_code);
        codes.chain([response.error_code])
    });
    codes.any(|code| code == ErrorCode::NOT_LEADER_OR_FOLLOWER)
}
