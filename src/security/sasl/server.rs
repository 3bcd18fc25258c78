//! The server's side of an authentication (`SaslServerAuthenticator`).

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use kraftd_protocol::{
    ErrorCode,
    messages::{
        sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse},
        sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse},
    },
};

use super::{
    Identity, Mechanism, Refusal,
    bearer::ClientMessage,
    jwt::{InvalidToken, Validator},
    key_set::KeySet,
    plain, quoted,
    scram::{self, ClientFirst, Credential, Keys},
};
use crate::{Secret, scram::Mechanism as Scram};

/// How a listener authenticates its clients.
#[derive(Clone, Debug)]
pub struct Settings {
    /// `sasl.enabled.mechanisms`.
    pub mechanisms: Vec<Enabled>,
    /// `sasl.server.max.receive.size`.
    pub max_receive_bytes: usize,
    /// `connection.failed.authentication.delay.ms`.
    pub failure_delay_ms: u64,
}

/// A mechanism that clients may use.
#[derive(Clone, Debug)]
pub struct Enabled {
    pub users: Users,
    /// `connections.max.reauth.ms`, if it is set: how long a client may continue without re-authentication.
    pub max_session_ms: Option<i64>,
}

/// Where the users of a mechanism are.
#[derive(Clone, Debug)]
pub enum Users {
    /// PLAIN: in the configuration, with their passwords.
    Listed(BTreeMap<String, Secret>),
    /// SCRAM: in the metadata.
    OfCluster(Scram),
    /// OAUTHBEARER: at an identity provider, which gives them tokens.
    OfProvider(Validator),
}

impl Enabled {
    pub fn mechanism(&self) -> Mechanism {
        match self.users {
            Users::Listed(_) => Mechanism::Plain,
            Users::OfCluster(mechanism) => Mechanism::Scram(mechanism),
            Users::OfProvider(_) => Mechanism::OAuthBearer,
        }
    }
}

/// The SCRAM credentials and delegation tokens of the cluster, and the keys of its identity provider.
pub trait Accounts: Sync {
    fn credential(&self, mechanism: Scram, user: &str) -> Option<Credential>;

    /// Returns a delegation token that is valid at this time, and its owner.
    fn token(&self, mechanism: Scram, id: &str, now_ms: i64) -> Option<(Credential, Identity)>;

    /// Returns the keys with which tokens of OAUTHBEARER are signed.
    fn signing_keys(&self) -> Arc<KeySet>;
}

/// What a message of a client is judged by.
pub struct Context<'a> {
    pub accounts: &'a dyn Accounts,
    pub now_ms: i64,
    /// Random text, new for each message.
    pub nonce: &'a str,
}

/// A client that has authenticated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Session {
    pub identity: Identity,
    pub mechanism: Mechanism,
    /// How long the client may continue without re-authentication. `None` if there is no limit.
    pub lifetime_ms: Option<u64>,
    /// With SCRAM: the keys of the password that the client has proven to know.
    pub scram_keys: Option<Keys>,
}

/// An authentication in progress.
pub struct Authentication<'a> {
    settings: &'a Settings,
    /// The session that the client renews, if it has one.
    previous: Option<&'a Session>,
    state: State<'a>,
    /// Whether the messages of the mechanism come without requests around them: before version 1 of SaslHandshake.
    pub is_raw: bool,
}

enum State<'a> {
    /// The client has to name a mechanism.
    Begun,
    /// The client has to send the first message of this mechanism.
    Named(&'a Enabled),
    Scram(&'a Enabled, Identity, scram::Server),
    /// The client has got an error of OAUTHBEARER, and has to confirm it.
    Denied(Refusal),
}

/// The answer to a message of a mechanism.
#[derive(Debug, PartialEq, Eq)]
pub struct Answer {
    pub message: Vec<u8>,
    /// Set once the client has authenticated.
    pub session: Option<Session>,
}

impl<'a> Authentication<'a> {
    pub fn new(settings: &'a Settings, previous: Option<&'a Session>) -> Authentication<'a> {
        Authentication {
            settings,
            previous,
            state: State::Begun,
            is_raw: false,
        }
    }

    /// Returns the token in the client's next message, if a key of the identity provider has to verify it.
    pub fn signed_token<'m>(&self, message: &'m [u8]) -> Option<&'m str> {
        let State::Named(Enabled {
            users: Users::OfProvider(Validator::Signed(_)),
            ..
        }) = self.state
        else {
            return None;
        };
        ClientMessage::parse(message)
            .ok()
            .map(|message| message.token)
    }

    /// Returns why the client's token was refused, if the client has yet to confirm that. It may hang up instead.
    pub fn refusal(&self) -> Option<&Refusal> {
        match &self.state {
            State::Denied(refusal) => Some(refusal),
            State::Begun | State::Named(_) | State::Scram(..) => None,
        }
    }

    /// Answers the request that names a mechanism.
    pub fn on_handshake(
        &mut self,
        request: &SaslHandshakeRequest,
        version: i16,
    ) -> (SaslHandshakeResponse, Option<Refusal>) {
        let enabled = &self.settings.mechanisms;
        let mut response = SaslHandshakeResponse {
            error_code: ErrorCode::NONE,
            mechanisms: enabled
                .iter()
                .map(|it| it.mechanism().name().to_owned())
                .collect(),
            ..Default::default()
        };
        let named = enabled
            .iter()
            .find(|it| it.mechanism().name() == request.mechanism);
        let refusal = match (&self.state, named) {
            (State::Begun, Some(named)) => {
                self.state = State::Named(named);
                self.is_raw = version == 0;
                None
            }
            (State::Begun, None) => {
                response.error_code = ErrorCode::UNSUPPORTED_SASL_MECHANISM;
                let unsupported = quoted(&request.mechanism);
                Some(Refusal::told(format!(
                    "Unsupported SASL mechanism {unsupported}"
                )))
            }
            (State::Named(_) | State::Scram(..) | State::Denied(_), _) => {
                response.error_code = ErrorCode::ILLEGAL_SASL_STATE;
                let unexpected =
                    "Unexpected Kafka request of type SASL_HANDSHAKE during SASL authentication.";
                Some(Refusal::told(unexpected))
            }
        };
        (response, refusal)
    }

    /// Answers a message of the mechanism in a SaslAuthenticate request.
    pub fn on_request(
        &mut self,
        request: &SaslAuthenticateRequest,
        context: &Context,
    ) -> (SaslAuthenticateResponse, Result<Option<Session>, Refusal>) {
        match self.on_message(&request.auth_bytes, context) {
            Ok(Answer { message, session }) => {
                let lifetime_ms = session.as_ref().and_then(|session| session.lifetime_ms);
                let response = SaslAuthenticateResponse {
                    auth_bytes: Bytes::from(message),
                    session_lifetime_ms: lifetime_ms.unwrap_or(0) as i64,
                    ..Default::default()
                };
                (response, Ok(session))
            }
            Err(refusal) => {
                let response = SaslAuthenticateResponse {
                    error_code: ErrorCode::SASL_AUTHENTICATION_FAILED,
                    error_message: refusal.answer.clone(),
                    ..Default::default()
                };
                (response, Err(refusal))
            }
        }
    }

    /// Answers a message of the mechanism.
    pub fn on_message(&mut self, message: &[u8], context: &Context) -> Result<Answer, Refusal> {
        let mut scram_keys = None;
        let (enabled, identity, answer) = match std::mem::replace(&mut self.state, State::Begun) {
            State::Begun => {
                return Err(Refusal::told(
                    "SaslAuthenticate request received before SaslHandshake",
                ));
            }
            State::Named(enabled) => match &enabled.users {
                Users::Listed(users) => {
                    let identity = plain::check(message, users)?;
                    (enabled, identity, Vec::new())
                }
                Users::OfCluster(mechanism) => {
                    let (identity, server, challenge) = challenge(*mechanism, message, context)
                        .map_err(|refusal| self.explained(refusal, enabled))?;
                    self.state = State::Scram(enabled, identity, server);
                    return Ok(Answer {
                        message: challenge,
                        session: None,
                    });
                }
                Users::OfProvider(validator) => match judge(message, validator, context) {
                    Ok(judged) => {
                        let identity =
                            judged.map_err(|refusal| self.explained(refusal, enabled))?;
                        (enabled, identity, Vec::new())
                    }
                    Err(InvalidToken { answer, reason }) => {
                        let message = answer.clone().into_bytes();
                        let answer = Some(answer);
                        self.state = State::Denied(Refusal { answer, reason });
                        return Ok(Answer {
                            message,
                            session: None,
                        });
                    }
                },
            },
            State::Denied(refusal) => return Err(refusal),
            State::Scram(enabled, identity, server) => {
                let name = identity.principal.name.clone();
                let finished = server.finish(message);
                let (answer, keys) =
                    finished.map_err(|refusal| self.explained(refusal.of_user(&name), enabled))?;
                scram_keys = Some(keys);
                (enabled, identity, answer)
            }
        };
        Ok(Answer {
            message: answer,
            session: Some(self.session(enabled, identity, scram_keys, context.now_ms)?),
        })
    }

    /// Completes a refusal whose reason the client may not learn. The answer is Kafka's.
    fn explained(&self, refusal: Refusal, enabled: &Enabled) -> Refusal {
        let what = match self.previous {
            None => "authentication",
            Some(_) => "re-authentication",
        };
        let invalid = || {
            format!(
                "Authentication failed during {what} due to invalid credentials with SASL mechanism {}",
                enabled.mechanism()
            )
        };
        Refusal {
            answer: refusal.answer.or_else(|| Some(invalid())),
            ..refusal
        }
    }

    fn session(
        &self,
        enabled: &Enabled,
        identity: Identity,
        scram_keys: Option<Keys>,
        now_ms: i64,
    ) -> Result<Session, Refusal> {
        let mechanism = enabled.mechanism();
        if let Some(previous) = self.previous {
            let (old, new) = (&previous.identity.principal, &identity.principal);
            if previous.mechanism != mechanism {
                return Err(Refusal::told(format!(
                    "SASL mechanism '{mechanism}' requested by client is not supported for re-authentication of \
                     mechanism '{}'",
                    previous.mechanism
                )));
            }
            if old != new {
                return Err(Refusal::told(format!(
                    "Cannot change principals during re-authentication from {}.{}: {}.{}",
                    old.principal_type, old.name, new.principal_type, new.name
                )));
            }
        }
        let until_expiry = identity.expires_at_ms.map(|at| at.saturating_sub(now_ms));
        let limits = until_expiry.into_iter().chain(enabled.max_session_ms);
        Ok(Session {
            lifetime_ms: limits.min().map(|ms| ms.max(0) as u64),
            mechanism,
            identity,
            scram_keys,
        })
    }
}

/// Finds out whose token a client shows. The client has to confirm that it is invalid before it is refused.
fn judge(
    message: &[u8],
    validator: &Validator,
    context: &Context,
) -> Result<Result<Identity, Refusal>, InvalidToken> {
    let ClientMessage {
        token,
        authorization_id,
    } = match ClientMessage::parse(message) {
        Ok(message) => message,
        Err(refusal) => return Ok(Err(refusal)),
    };
    let keys = context.accounts.signing_keys();
    let identity = validator.check(token, &keys, context.now_ms)?;
    let name = &identity.principal.name;
    Ok(match authorization_id.filter(|id| id != name) {
        None => Ok(identity),
        Some(id) => Err(Refusal::told(format!(
            "Authentication failed: Client requested an authorization id ({id}) that is different from the token's \
             principal name ({name})"
        ))),
    })
}

/// Finds the credential of a client, and challenges the client to prove that it knows the password.
fn challenge(
    mechanism: Scram,
    message: &[u8],
    context: &Context,
) -> Result<(Identity, scram::Server, Vec<u8>), Refusal> {
    let first = ClientFirst::parse(message)?;
    let accounts = context.accounts;
    let account = match first.is_token {
        true => accounts.token(mechanism, &first.name, context.now_ms),
        false => accounts
            .credential(mechanism, &first.name)
            .map(|credential| (credential, Identity::of_user(&first.name))),
    };
    let (credential, identity) = account.ok_or_else(|| {
        let missing = match first.is_token {
            true => "the cluster has no such delegation token, or it has expired".to_owned(),
            false => format!("the cluster has no {} credential", mechanism.name()),
        };
        Refusal::untold(missing).of_user(&first.name)
    })?;
    let (server, challenge) =
        scram::Server::challenge(mechanism, &first, credential, context.nonce)?;
    Ok((identity, server, challenge))
}
