//! The SCRAM credentials and delegation tokens with which clients authenticate.

use std::sync::Mutex;

use kraftd_metadata::{
    State,
    access::{scram::Scram, tokens::Tokens},
};
use kraftd_protocol::records::{DelegationTokenRecord, UserScramCredentialRecord};
use kraftd_security::sasl::{Login, Mechanism, scram::Keys};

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
    /// Takes the place of `scram` until the node has caught up. Both change under one lock: otherwise a client could
    /// find neither.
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

    /// Returns credentials that count as committed.
    pub fn committed(users: RestoredAccounts) -> Credentials {
        let inner = Mutex::new(Inner {
            scram: users.0,
            ..Inner::default()
        });
        Credentials { inner }
    }

    /// Returns whether a login is that of a SCRAM user, and no credential has its name and password. This may take
    /// milliseconds.
    pub fn lack(&self, login: &Login) -> bool {
        let (Mechanism::Scram(mechanism), false) = (login.mechanism, login.is_token) else {
            return false;
        };
        self.scram(mechanism.id(), &login.name).is_none_or(|it| {
            let salted = login.password.salted(mechanism, &it.salt, it.iterations);
            Keys::of(mechanism, &salted).stored != it.stored_key
        })
    }

    pub fn scram(&self, mechanism: i8, user: &str) -> Option<UserScramCredentialRecord> {
        let inner = lock(&self.inner);
        let users = inner.restored.as_ref().map_or(&inner.scram, |it| &it.0);
        users.get(mechanism, user).cloned()
    }

    pub fn delegation_token(&self, id: &str) -> Option<DelegationTokenRecord> {
        lock(&self.inner).tokens.get(id).cloned()
    }

    /// Returns whether these are the committed credentials, and no longer those that the start has found.
    pub fn are_committed(&self) -> bool {
        lock(&self.inner).restored.is_none()
    }

    /// Replaces the credentials with the committed ones.
    pub(super) fn publish(&self, state: &State) {
        let mut inner = lock(&self.inner);
        inner.restored = None;
        inner.scram = state.scram.clone();
        inner.tokens = state.tokens.clone();
    }
}
