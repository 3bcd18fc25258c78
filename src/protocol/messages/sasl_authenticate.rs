//! SaslAuthenticate (36): one token of a SASL exchange.
//!
//! Changes by version:
//! - 1: the lifetime of the session (KIP-368).
//! - 2: flexible.

use bytes::Bytes;

use crate::{error_code::ErrorCode, schema::message};

message! {
    SaslAuthenticateRequest: 0..=2, flexible 2 {
        auth_bytes: Bytes,
    }

    SaslAuthenticateResponse: 0..=2, flexible 2 {
        error_code: ErrorCode,
        error_message: Option<String> = Some(String::new()) => nullable(0),
        auth_bytes: Bytes,
        session_lifetime_ms: i64 => since(1) ignorable(),
    }
}
