//! The headers of requests and responses, and the principal in a forwarded request.

use super::schema::message;

message! {
    /// Version 2 added tagged fields. The client id kept its classic encoding, so that a
    /// server can log it whatever the version.
    RequestHeader: 1..=2, flexible 2 {
        request_api_key: i16,
        request_api_version: i16,
        correlation_id: i32,
        client_id: Option<String> = Some(String::new()) => nullable(1) classic(),
    }

    /// Repeats the correlation id of the request.
    ResponseHeader: 0..=1, flexible 1 {
        correlation_id: i32,
    }

    /// The principal in an Envelope. Kafka's default principal builder writes it in this
    /// format, after an int16 version (KIP-590).
    DefaultPrincipalData: 0..=0, flexible 0 {
        r#type: String,
        name: String,
        token_authenticated: bool,
    }
}

/// The client id of `kraftd status` and the other commands. A controller reserves connections for it.
pub const COMMAND_CLIENT_ID: &str = "kraftd";
