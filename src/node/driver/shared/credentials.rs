//! The SCRAM credentials and delegation tokens with which clients authenticate.

use std::sync::Mutex;

use kraftd_metadata::{
    State,
    access::{scram::Scram, tokens::Tokens},
};
use kraftd_protocol::{
    Offset,
    records::{DelegationTokenRecord, UserScramCredentialRecord},
};

use super::lock;
use crate::driver::RestoredAccounts;

/// A copy of the credentials in the metadata.
#[derive(Debug, Default)]
pub struct Credentials {
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    scram: Scram,
    /// Takes the place of `scram` until the controller knows which records are committed. Both change under one lock:
    /// otherwise a client could find neither.
    restored: Option<RestoredAccounts>,
    tokens: Tokens,
}

impl Credentials {
    /// `restored` has the SCRAM credentials that the start has found on the disk.
    pub fn new(restored: Option<RestoredAccounts>) -> Credentials {
        let inner = Mutex::new(Inner {
            restored,
            ..Inner::default()
        });
        Credentials { inner }
    }

    pub fn scram(&self, mechanism: i8, user: &str) -> Option<UserScramCredentialRecord> {
        let inner = lock(&self.inner);
        let credential = match &inner.restored {
            Some(restored) => restored.credential(mechanism, user),
            None => inner.scram.get(mechanism, user),
        };
        credential.cloned()
    }

    pub fn delegation_token(&self, id: &str) -> Option<DelegationTokenRecord> {
        lock(&self.inner).tokens.get(id).cloned()
    }

    /// Replaces the credentials with those of `state`, which has all records below `end`.
    pub(super) fn publish(&self, state: &State, end: Offset) {
        let mut inner = lock(&self.inner);
        inner.restored.take_if(|it| it.are_outdated(end));
        inner.scram = state.scram.clone();
        inner.tokens = state.tokens.clone();
    }
}
