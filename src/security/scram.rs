//! The keys of SCRAM credentials (RFC 5802, `ScramFormatter`).

use bytes::Bytes;
use hmac::{EagerHash, Hmac, KeyInit, Mac};
use sha2::{Digest, Sha256, Sha512};

/// The same limits for both mechanisms.
pub const MIN_ITERATIONS: i32 = 4096;
pub const MAX_ITERATIONS: i32 = 16384;

/// Kafka's `ScramMechanism`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mechanism {
    Sha256,
    Sha512,
}

impl Mechanism {
    pub fn named(name: &str) -> Option<Mechanism> {
        [Mechanism::Sha256, Mechanism::Sha512]
            .into_iter()
            .find(|mechanism| mechanism.name() == name)
    }

    /// Returns the name that clients and configurations use.
    pub fn name(self) -> &'static str {
        match self {
            Mechanism::Sha256 => "SCRAM-SHA-256",
            Mechanism::Sha512 => "SCRAM-SHA-512",
        }
    }

    /// Returns the mechanism with this number in records and requests.
    pub fn of_id(id: i8) -> Option<Mechanism> {
        [Mechanism::Sha256, Mechanism::Sha512]
            .into_iter()
            .find(|mechanism| mechanism.id() == id)
    }

    /// Returns the number in records and requests.
    pub fn id(self) -> i8 {
        match self {
            Mechanism::Sha256 => 1,
            Mechanism::Sha512 => 2,
        }
    }

    /// Returns the name in Kafka's error messages.
    pub fn constant(self) -> &'static str {
        match self {
            Mechanism::Sha256 => "SCRAM_SHA_256",
            Mechanism::Sha512 => "SCRAM_SHA_512",
        }
    }

    /// Derives the salted password, from which all keys are derived.
    pub fn salted(self, password: &str, salt: &[u8], iterations: i32) -> Vec<u8> {
        fn derive<D: EagerHash>(password: &str, salt: &[u8], rounds: u32, length: usize) -> Vec<u8>
        where
            Hmac<D>: KeyInit + Mac + Clone,
        {
            let mut key = vec![0; length];
            let derived = pbkdf2::pbkdf2::<Hmac<D>>(password.as_bytes(), salt, rounds, &mut key);
            derived.expect("HMAC takes keys of any length");
            key
        }
        match self {
            Mechanism::Sha256 => derive::<Sha256>(password, salt, iterations as u32, 32),
            Mechanism::Sha512 => derive::<Sha512>(password, salt, iterations as u32, 64),
        }
    }

    /// Returns the StoredKey and the ServerKey of a salted password.
    pub fn keys(self, salted: &[u8]) -> (Bytes, Bytes) {
        let stored = self.hash(&self.hmac(salted, b"Client Key"));
        (stored.into(), self.hmac(salted, b"Server Key").into())
    }

    pub fn hash(self, bytes: &[u8]) -> Vec<u8> {
        match self {
            Mechanism::Sha256 => Sha256::digest(bytes).to_vec(),
            Mechanism::Sha512 => Sha512::digest(bytes).to_vec(),
        }
    }

    pub fn hmac(self, key: &[u8], text: &[u8]) -> Vec<u8> {
        fn sign<D: EagerHash>(key: &[u8], text: &[u8]) -> Vec<u8>
        where
            Hmac<D>: KeyInit + Mac,
        {
            let mac = <Hmac<D> as KeyInit>::new_from_slice(key);
            let mut mac = mac.expect("HMAC takes keys of any length");
            mac.update(text);
            mac.finalize().into_bytes().to_vec()
        }
        match self {
            Mechanism::Sha256 => sign::<Sha256>(key, text),
            Mechanism::Sha512 => sign::<Sha512>(key, text),
        }
    }
}
