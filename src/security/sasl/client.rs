//! The client's side of an authentication (`SaslClientAuthenticator`).

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use kraftd_protocol::{
    ErrorCode,
    api::{Request, Response},
    messages::{sasl_authenticate::SaslAuthenticateRequest, sasl_handshake::SaslHandshakeRequest},
};

use super::{Mechanism, Password, plain, scram};

/// Supported by all controllers since Kafka 3.9.
const HANDSHAKE_VERSION: i16 = 1;
const AUTHENTICATE_VERSION: i16 = 2;

/// The mechanism and the credentials with which a node authenticates to other controllers.
#[derive(Debug)]
pub struct Login {
    /// `sasl.mechanism.controller.protocol`.
    pub mechanism: Mechanism,
    /// The user, or the id of a delegation token.
    pub name: String,
    pub password: Password,
    /// Whether the name and the password are the id and the HMAC of a delegation token.
    pub is_token: bool,
}

/// An authentication in progress. For each response, [`LogIn::next`] returns the next request.
pub struct LogIn {
    login: Arc<Login>,
    nonce: String,
    state: State,
    /// How long the server accepts requests without re-authentication. 0 if there is no limit.
    session_lifetime_ms: i64,
}

enum State {
    Begun,
    /// The server knows the mechanism.
    Named,
    /// The server has got the first message of SCRAM.
    Challenged(scram::Client),
    /// The server has to prove that it knows the credential.
    Proven(scram::ServerProof),
    /// Only the server's consent is missing.
    Sent,
    Done,
}

impl LogIn {
    /// `nonce` is random text.
    pub fn new(login: Arc<Login>, nonce: String) -> LogIn {
        LogIn {
            login,
            nonce,
            state: State::Begun,
            session_lifetime_ms: 0,
        }
    }

    /// Returns after what time the client has to re-authenticate, with a margin. `None` if it does not have to.
    pub fn session_lifetime(&self) -> Option<Duration> {
        let lifetime_ms = u64::try_from(self.session_lifetime_ms).ok()?;
        (lifetime_ms > 0).then(|| Duration::from_millis(lifetime_ms) * 9 / 10)
    }

    /// Returns the next request with its version, or `None` once the client has authenticated. Fails with the reason if
    /// the server refuses. With SCRAM, this may take two seconds, because it derives a key.
    pub fn next(&mut self, response: Option<Response>) -> Result<Option<(Request, i16)>, String> {
        // The server's words must not pass for a line of ours.
        self.step(response)
            .map_err(|reason| reason.replace('\n', r"\n"))
    }

    fn step(&mut self, response: Option<Response>) -> Result<Option<(Request, i16)>, String> {
        let answer = match response {
            None => {
                let handshake = SaslHandshakeRequest {
                    mechanism: self.login.mechanism.name().to_owned(),
                    ..Default::default()
                };
                return Ok(Some((handshake.into(), HANDSHAKE_VERSION)));
            }
            Some(Response::SaslHandshake(response)) => match response.error_code {
                ErrorCode::NONE => {
                    self.state = State::Named;
                    Bytes::new()
                }
                ErrorCode::UNSUPPORTED_SASL_MECHANISM => {
                    return Err(format!(
                        "Client SASL mechanism '{}' not enabled in the server, enabled mechanisms are [{}]",
                        self.login.mechanism,
                        response.mechanisms.join(", ")
                    ));
                }
                ErrorCode::ILLEGAL_SASL_STATE => {
                    return Err("its listener does not use SASL".to_owned());
                }
                code => return Err(format!("it answered SaslHandshake with {code}")),
            },
            Some(Response::SaslAuthenticate(response)) => {
                if !response.error_code.is_ok() {
                    let message = response.error_message;
                    let message = message.filter(|message| !message.is_empty());
                    return Err(message.unwrap_or_else(|| response.error_code.message().to_owned()));
                }
                self.session_lifetime_ms = response.session_lifetime_ms;
                response.auth_bytes
            }
            Some(_) => return Err("it sent an unexpected response type".to_owned()),
        };
        let message = self.respond(&answer)?;
        Ok(message.map(|message| {
            let request = SaslAuthenticateRequest {
                auth_bytes: message.into(),
                ..Default::default()
            };
            (request.into(), AUTHENTICATE_VERSION)
        }))
    }

    /// Returns the next message of the mechanism, or `None` after the last one.
    fn respond(&mut self, challenge: &[u8]) -> Result<Option<Vec<u8>>, String> {
        let Login {
            mechanism,
            name,
            password,
            is_token,
        } = &*self.login;
        let (state, message) = match std::mem::replace(&mut self.state, State::Done) {
            State::Begun | State::Done => return Err("it sent a response out of order".to_owned()),
            State::Named => match mechanism {
                Mechanism::Plain => (State::Sent, Some(plain::message(name, password.secret()))),
                Mechanism::OAuthBearer => return Err("this node has no token".to_owned()),
                Mechanism::Scram(mechanism) => {
                    let nonce = self.nonce.clone();
                    let begun = scram::Client::begin(*mechanism, name, *is_token, nonce);
                    (State::Challenged(begun.0), Some(begun.1))
                }
            },
            State::Challenged(client) => {
                let (message, expected) = client.respond(challenge, password)?;
                (State::Proven(expected), Some(message))
            }
            State::Proven(expected) => {
                expected.check(challenge)?;
                (State::Done, None)
            }
            State::Sent => (State::Done, None),
        };
        self.state = state;
        Ok(message)
    }
}
