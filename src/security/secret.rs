//! Passwords and tokens in memory.

use std::fmt;

use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;

/// A password or a token. It is never printed.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(String);

impl Secret {
    pub fn new(text: impl Into<String>) -> Secret {
        Secret(text.into())
    }

    /// Returns the text, to send it or to derive keys from it.
    pub fn reveal(&self) -> &str {
        &self.0
    }

    /// Returns whether `guess` is this secret. The time that this takes does not depend on how much of it is right.
    pub fn is(&self, guess: &str) -> bool {
        are_equal(self.0.as_bytes(), guess.as_bytes())
    }
}

/// Compares two secrets. The time that this takes depends only on the length of each.
pub fn are_equal(one: &[u8], other: &[u8]) -> bool {
    let digest = |bytes: &[u8]| {
        let mac = <Hmac<Sha256> as KeyInit>::new_from_slice(b"comparison");
        let mut mac = mac.expect("HMAC takes keys of any length");
        mac.update(bytes);
        mac
    };
    let expected = digest(one).finalize().into_bytes();
    digest(other).verify_slice(&expected).is_ok()
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[hidden]")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_hidden_in_debug_output() {
        let secret = Secret::new("alice-secret");
        assert!(secret.is("alice-secret"));
        assert!(!secret.is("alice-secre") && !secret.is(""));
        assert_eq!(format!("{secret:?}"), "[hidden]");
    }
}
