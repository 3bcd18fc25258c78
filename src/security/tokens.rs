//! The settings of delegation tokens, and the HMAC with which a client proves that it has a token.

use std::fmt;

use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha512;

#[derive(Clone)]
pub struct TokenOptions {
    /// `delegation.token.secret.key`, which all nodes of the cluster share.
    pub secret_key: String,
    /// `delegation.token.max.lifetime.ms`.
    pub max_lifetime_ms: i64,
    /// `delegation.token.expiry.time.ms`: how long a token is valid until it is renewed.
    pub expiry_time_ms: i64,
}

/// Does not print the secret.
impl fmt::Debug for TokenOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TokenOptions")
            .field("max_lifetime_ms", &self.max_lifetime_ms)
            .field("expiry_time_ms", &self.expiry_time_ms)
            .finish_non_exhaustive()
    }
}

impl TokenOptions {
    /// Returns the HMAC of a token.
    pub fn hmac(&self, token_id: &str) -> Vec<u8> {
        self.compute(token_id).finalize().into_bytes().to_vec()
    }

    /// Returns whether `hmac` is that of this token. The time that this takes does not depend on `hmac`.
    pub fn is_hmac(&self, hmac: &[u8], token_id: &str) -> bool {
        self.compute(token_id).verify_slice(hmac).is_ok()
    }

    fn compute(&self, token_id: &str) -> Hmac<Sha512> {
        let mac = <Hmac<Sha512> as KeyInit>::new_from_slice(self.secret_key.as_bytes());
        let mut mac = mac.expect("HMAC takes keys of any length");
        mac.update(token_id.as_bytes());
        mac
    }
}
