//! ExpireDelegationToken (40): makes a token expire earlier, or immediately.
//!
//! Changes by version:
//! - 2: flexible.

use bytes::Bytes;

use crate::{error_code::ErrorCode, schema::message};

message! {
    ExpireDelegationTokenRequest: 1..=2, flexible 2 {
        hmac: Bytes,
        expiry_time_period_ms: i64,
    }

    ExpireDelegationTokenResponse: 1..=2, flexible 2 {
        error_code: ErrorCode,
        expiry_timestamp_ms: i64,
        throttle_time_ms: i32,
    }
}
