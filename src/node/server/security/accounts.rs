//! The accounts with which clients authenticate through SCRAM: the credentials and delegation tokens in the metadata.
//!
//! Until a node has caught up, the password in its own file counts, too. The other controllers usually have the same
//! one, so they can elect a leader even if their disks lack that user.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use bytes::Bytes;
use kraftd_security::{
    Secret, TokenOptions,
    sasl::{
        Accounts, Identity, Login, Mechanism, Session,
        key_set::KeySet,
        scram::{Credential, Keys},
    },
    scram::{MIN_ITERATIONS, Mechanism as Scram},
};

use super::signing_keys::SigningKeys;
use crate::{driver::shared::Credentials, transport::random_text};

/// Maximum number of tokens whose keys are in memory.
const MAX_TOKEN_KEYS: usize = 10_000;

pub struct ScramAccounts {
    credentials: Arc<Credentials>,
    /// `None` if the cluster has no delegation tokens.
    tokens: Option<TokenOptions>,
    own: Arc<Login>,
    /// The salt of credentials that are not in the metadata, different in each process.
    salt: String,
    /// The keys of delegation tokens by mechanism and id, because deriving them takes a millisecond.
    token_keys: Mutex<BTreeMap<(i8, String), Keys>>,
    /// `None` unless clients show signed tokens.
    pub signing_keys: Option<Arc<SigningKeys>>,
}

impl ScramAccounts {
    pub fn new(
        credentials: Arc<Credentials>,
        tokens: Option<TokenOptions>,
        own: Arc<Login>,
        signing_keys: Option<Arc<SigningKeys>>,
    ) -> ScramAccounts {
        ScramAccounts {
            credentials,
            tokens,
            own,
            salt: random_text(),
            token_keys: Mutex::default(),
            signing_keys,
        }
    }

    /// Returns whether the node has caught up. From then on, only the committed metadata counts.
    pub(crate) fn are_committed(&self) -> bool {
        self.credentials.are_committed()
    }

    /// Returns whether the metadata has the SCRAM credential with which a session began, if it needed one.
    pub(crate) fn confirm(&self, session: &Session) -> bool {
        let (Mechanism::Scram(mechanism), Some(keys)) = (session.mechanism, &session.scram_keys)
        else {
            return true;
        };
        let stored = self
            .credentials
            .scram(mechanism.id(), &session.identity.principal.name);
        session.identity.token_authenticated
            || stored.is_some_and(|it| it.stored_key == keys.stored)
    }

    fn token_keys(&self, mechanism: Scram, id: &str, hmac: &Secret, salt: &Bytes) -> Keys {
        let keys = self.token_keys.lock();
        let mut keys = keys.unwrap_or_else(PoisonError::into_inner);
        if keys.len() >= MAX_TOKEN_KEYS {
            keys.clear();
        }
        let derive = || Keys::derive(mechanism, hmac, salt, MIN_ITERATIONS);
        let keys = keys.entry((mechanism.id(), id.to_owned()));
        keys.or_insert_with(derive).clone()
    }
}

impl Accounts for ScramAccounts {
    fn credential(&self, mechanism: Scram, user: &str) -> Option<Credential> {
        let are_committed = self.are_committed();
        let known = self.credentials.scram(mechanism.id(), user);
        let known = known.map(|record| Credential {
            salt: record.salt,
            iterations: record.iterations,
            keys: vec![Keys {
                stored: record.stored_key,
                server: record.server_key,
            }],
        });
        let Login { name, password, .. } = &*self.own;
        let is_own = self.own.mechanism == Mechanism::Scram(mechanism) && !self.own.is_token;
        if are_committed || !is_own || name != user {
            return known;
        }
        let mut credential = known.unwrap_or_else(|| Credential {
            salt: Bytes::from(self.salt.clone()),
            iterations: MIN_ITERATIONS,
            keys: Vec::new(),
        });
        let salted = password.salted(mechanism, &credential.salt, credential.iterations);
        credential.keys.push(Keys::of(mechanism, &salted));
        Some(credential)
    }

    fn signing_keys(&self) -> Arc<KeySet> {
        self.signing_keys
            .as_deref()
            .map(SigningKeys::known)
            .unwrap_or_default()
    }

    fn token(&self, mechanism: Scram, id: &str, now_ms: i64) -> Option<(Credential, Identity)> {
        let options = self.tokens.as_ref()?;
        let token = self.credentials.delegation_token(id)?;
        if token.expiration_timestamp < now_ms {
            return None;
        }
        let hmac = Secret::new(BASE64.encode(options.hmac(id)));
        let salt = Bytes::from(format!("{}{id}", self.salt));
        let keys = self.token_keys(mechanism, id, &hmac, &salt);
        let identity = Identity {
            principal: token.owner.parse().ok()?,
            token_authenticated: true,
            expires_at_ms: Some(token.expiration_timestamp),
        };
        let credential = Credential {
            salt,
            iterations: MIN_ITERATIONS,
            keys: vec![keys],
        };
        Some((credential, identity))
    }
}
