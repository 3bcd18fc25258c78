//! SaslHandshake (17): a client names the SASL mechanism that it is going to use.
//!
//! Changes by version:
//! - 1: the tokens that follow are sent in SaslAuthenticate requests.

use crate::{error_code::ErrorCode, schema::message};

message! {
    SaslHandshakeRequest: 0..=1 {
        mechanism: String,
    }

    SaslHandshakeResponse: 0..=1 {
        error_code: ErrorCode,
        mechanisms: Vec<String>,
    }
}
