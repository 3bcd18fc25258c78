//! SASL: the authentication of clients. The mechanisms and the requests that carry them are state machines. They get
//! messages, times and random text, and return what to send.
//!
//! A client first names its mechanism (SaslHandshake). Then both sides exchange the messages of that mechanism
//! (SaslAuthenticate), until the server accepts or refuses the client.

mod bearer;
pub mod client;
pub mod jwt;
pub mod key_set;
mod password;
mod plain;
pub mod scram;
pub mod server;

use std::fmt;

use super::{Principal, scram::Mechanism as Scram};

pub use client::{LogIn, Login};
pub use password::Password;
pub use server::{Accounts, Authentication, Session};

/// A mechanism that kraftd has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mechanism {
    Plain,
    Scram(Scram),
    OAuthBearer,
}

impl Mechanism {
    pub fn named(name: &str) -> Option<Mechanism> {
        match name {
            "PLAIN" => Some(Mechanism::Plain),
            "OAUTHBEARER" => Some(Mechanism::OAuthBearer),
            name => Scram::named(name).map(Mechanism::Scram),
        }
    }

    pub fn name(self) -> &'static str {
        match self {
            Mechanism::Plain => "PLAIN",
            Mechanism::Scram(mechanism) => mechanism.name(),
            Mechanism::OAuthBearer => "OAUTHBEARER",
        }
    }
}

impl fmt::Display for Mechanism {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// What a server knows about a client that has authenticated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    pub principal: Principal,
    /// Whether the client has used a delegation token.
    pub token_authenticated: bool,
    /// When what the client has shown expires, if it does.
    pub expires_at_ms: Option<i64>,
}

impl Identity {
    pub fn of_user(name: &str) -> Identity {
        Identity {
            principal: Principal::user(name),
            token_authenticated: false,
            expires_at_ms: None,
        }
    }
}

/// Why a client was refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// What the client is told. `None` if it only learns that its credentials are invalid: the reason may tell whether
    /// a user exists.
    pub answer: Option<String>,
    /// For the log.
    pub reason: String,
}

impl Refusal {
    fn told(reason: impl Into<String>) -> Refusal {
        let reason = reason.into();
        Refusal {
            answer: Some(reason.clone()),
            reason,
        }
    }

    fn untold(reason: impl Into<String>) -> Refusal {
        Refusal {
            answer: None,
            reason: reason.into(),
        }
    }

    /// Adds the name that the client has given to the reason.
    fn of_user(self, name: &str) -> Refusal {
        Refusal {
            reason: format!("{}: user {}", self.reason, quoted(name)),
            ..self
        }
    }
}

/// Returns the beginning of a text that a client has sent, for the log.
fn quoted(text: &str) -> String {
    const MAX_SHOWN: usize = 100;
    let text: String = text.chars().take(MAX_SHOWN).collect();
    format!("{text:?}")
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use kraftd_protocol::{
        ErrorCode,
        api::{Request, Response},
        messages::sasl_handshake::SaslHandshakeRequest,
    };
    use proptest::{collection, prelude::*};

    use super::{
        scram::{Credential, Keys},
        server::{Context, Enabled, Settings, Users},
        *,
    };
    use crate::Secret;

    /// The user `alice` and the token `t1` of the user `bob`.
    struct Cluster;

    impl Cluster {
        fn account(mechanism: Scram, password: &str) -> Credential {
            Credential {
                salt: "salt".into(),
                iterations: 4096,
                keys: vec![Keys::derive(
                    mechanism,
                    &Secret::new(password),
                    b"salt",
                    4096,
                )],
            }
        }
    }

    impl Accounts for Cluster {
        fn signing_keys(&self) -> Arc<key_set::KeySet> {
            Arc::default()
        }

        fn credential(&self, mechanism: Scram, user: &str) -> Option<Credential> {
            (user == "alice").then(|| Cluster::account(mechanism, "alice-secret"))
        }

        fn token(&self, mechanism: Scram, id: &str, now_ms: i64) -> Option<(Credential, Identity)> {
            let identity = Identity {
                token_authenticated: true,
                expires_at_ms: Some(5_000),
                ..Identity::of_user("bob")
            };
            let is_valid = id == "t1" && now_ms < 5_000;
            is_valid.then(|| (Cluster::account(mechanism, "hmac"), identity))
        }
    }

    fn login(mechanism: &str, name: &str, password: &str, is_token: bool) -> Arc<Login> {
        Arc::new(Login {
            mechanism: Mechanism::named(mechanism).expect("a mechanism"),
            name: name.to_owned(),
            password: Password::new(password),
            is_token,
        })
    }

    fn settings(max_session_ms: Option<i64>) -> Settings {
        let enabled = |users| Enabled {
            users,
            max_session_ms,
        };
        let users = [("alice".to_owned(), Secret::new("alice-secret"))].into();
        Settings {
            mechanisms: vec![
                enabled(Users::Listed(users)),
                enabled(Users::OfCluster(Scram::Sha512)),
            ],
            max_receive_bytes: 1_000,
            failure_delay_ms: 0,
        }
    }

    fn unsigned() -> jwt::Validator {
        jwt::Validator::Unsigned(jwt::Unsigned {
            principal_claim_name: "sub".to_owned(),
            scope_claim_name: "scope".to_owned(),
            required_scope: Vec::new(),
            clock_skew_ms: 0,
        })
    }

    /// Lets both sides talk. Returns the session, or the error of the client and the reason in the server's log.
    fn talk(
        login: &Arc<Login>,
        settings: &Settings,
        previous: Option<&Session>,
    ) -> Result<Session, (String, Option<String>)> {
        let mut client = LogIn::new(login.clone(), "client".to_owned());
        let mut server = Authentication::new(settings, previous);
        let context = Context {
            accounts: &Cluster,
            now_ms: 1_000,
            nonce: "server",
        };
        let (mut response, mut session, mut reason) = (None, None, None);
        loop {
            let next = client.next(response.take());
            let next = next.map_err(|error| (error, reason.take()))?;
            let Some((request, version)) = next else {
                return Ok(session.expect("the server has agreed"));
            };
            response = Some(match request {
                Request::SaslHandshake(request) => {
                    let (response, refusal) = server.on_handshake(&request, version);
                    assert_eq!(refusal.is_none(), response.error_code.is_ok());
                    Response::from(response)
                }
                Request::SaslAuthenticate(request) => {
                    let (response, outcome) = server.on_request(&request, &context);
                    match outcome {
                        Ok(outcome) => session = outcome,
                        Err(refusal) => reason = Some(refusal.reason),
                    }
                    response.into()
                }
                other => panic!("{other:?}"),
            });
        }
    }

    #[test]
    fn users_log_in_with_plain_and_scram() {
        for mechanism in ["PLAIN", "SCRAM-SHA-512"] {
            let alice = login(mechanism, "alice", "alice-secret", false);
            let session = talk(&alice, &settings(None), None).expect("a session");
            assert_eq!(session.identity, Identity::of_user("alice"));
            assert_eq!(session.lifetime_ms, None);
            let session = talk(&alice, &settings(Some(60_000)), None).expect("a session");
            assert_eq!(session.lifetime_ms, Some(60_000));
        }
        let unknown = login("SCRAM-SHA-256", "alice", "alice-secret", false);
        let (error, _) = talk(&unknown, &settings(None), None).expect_err("it is not enabled");
        assert_eq!(
            error,
            "Client SASL mechanism 'SCRAM-SHA-256' not enabled in the server, enabled mechanisms are [PLAIN, \
             SCRAM-SHA-512]"
        );
    }

    #[test]
    fn a_delegation_token_authenticates_its_owner_until_it_expires() {
        let token = login("SCRAM-SHA-512", "t1", "hmac", true);
        let session = talk(&token, &settings(Some(60_000)), None).expect("a session");
        assert_eq!(session.identity.principal, Principal::user("bob"));
        assert!(session.identity.token_authenticated);
        assert_eq!(session.lifetime_ms, Some(4_000));
        let user = login("SCRAM-SHA-512", "t1", "hmac", false);
        assert!(talk(&user, &settings(None), None).is_err());
    }

    /// The client must not learn which users exist.
    #[test]
    fn login_errors_have_kafkas_text_and_a_detailed_log_entry() {
        let refused = |mechanism, name, password| {
            let login = login(mechanism, name, password, false);
            talk(&login, &settings(None), None).expect_err("a refusal")
        };
        let invalid = "Authentication failed during authentication due to invalid credentials with SASL mechanism \
                       SCRAM-SHA-512";
        for (mechanism, name, answer, reason) in [
            (
                "PLAIN",
                "alice",
                "Authentication failed: Invalid username or password",
                "Authentication failed: Invalid username or password: user \"alice\"",
            ),
            (
                "SCRAM-SHA-512",
                "alice",
                invalid,
                "Invalid client credentials: user \"alice\"",
            ),
            (
                "SCRAM-SHA-512",
                "eve\n",
                invalid,
                "the cluster has no SCRAM-SHA-512 credential: user \"eve\\n\"",
            ),
        ] {
            let (error, logged) = refused(mechanism, name, "wrong");
            assert_eq!((error.as_str(), logged.as_deref()), (answer, Some(reason)));
        }
    }

    #[test]
    fn only_the_same_user_and_mechanism_can_reauthenticate() {
        let alice = login("PLAIN", "alice", "alice-secret", false);
        let session = talk(&alice, &settings(None), None).expect("a session");
        talk(&alice, &settings(None), Some(&session)).expect("a new session");
        let other = login("SCRAM-SHA-512", "alice", "alice-secret", false);
        let (error, _) = talk(&other, &settings(None), Some(&session)).expect_err("a refusal");
        assert!(
            error.contains("not supported for re-authentication"),
            "{error}"
        );
        let mut of_bob = session;
        of_bob.identity = Identity::of_user("bob");
        let (error, _) = talk(&alice, &settings(None), Some(&of_bob)).expect_err("a refusal");
        let expected =
            "Cannot change principals during re-authentication from User.bob: User.alice";
        assert_eq!(error, expected);
    }

    /// The client has to confirm the error before it is refused (RFC 7628, section 3.2.3).
    #[test]
    fn an_invalid_token_is_rejected_after_the_client_confirms() {
        let enabled = Enabled {
            users: Users::OfProvider(unsigned()),
            max_session_ms: None,
        };
        let settings = Settings {
            mechanisms: vec![enabled],
            ..settings(None)
        };
        // {"alg":"none"}.{"sub":"alice","exp":100}.
        let token = "eyJhbGciOiJub25lIn0.eyJzdWIiOiJhbGljZSIsImV4cCI6MTAwfQ.";
        let message = format!("n,,\x01auth=Bearer {token}\x01\x01");
        let answers = |now_ms| {
            let context = Context {
                accounts: &Cluster,
                now_ms,
                nonce: "",
            };
            let mut server = Authentication::new(&settings, None);
            let handshake = SaslHandshakeRequest {
                mechanism: "OAUTHBEARER".to_owned(),
                ..Default::default()
            };
            assert!(server.on_handshake(&handshake, 1).1.is_none());
            let first = server.on_message(message.as_bytes(), &context);
            (
                first.expect("an answer"),
                server.on_message(b"\x01", &context),
            )
        };
        let (accepted, _) = answers(1_000);
        let session = accepted.session.expect("a session");
        assert_eq!(session.identity.principal, Principal::user("alice"));
        assert_eq!(session.lifetime_ms, Some(99_000));
        let (denied, refused) = answers(100_000);
        let error = "{\"status\":\"invalid_token\"}";
        assert_eq!(
            (denied.message.as_slice(), denied.session),
            (error.as_bytes(), None)
        );
        assert_eq!(
            refused.expect_err("a refusal").answer.as_deref(),
            Some(error)
        );
    }

    /// A client that has not authenticated must not write lines into the log, nor long ones.
    #[test]
    fn an_unknown_mechanism_is_escaped_and_truncated_in_the_log() {
        let settings = settings(None);
        let mut server = Authentication::new(&settings, None);
        let handshake = SaslHandshakeRequest {
            mechanism: format!("A\n{}", "B".repeat(10_000)),
            ..Default::default()
        };
        let (_, refusal) = server.on_handshake(&handshake, 1);
        let expected = format!("Unsupported SASL mechanism \"A\\n{}\"", "B".repeat(98));
        assert_eq!(refusal.expect("a refusal").reason, expected);
    }

    proptest! {
        /// Whatever a client sends, it gets an answer or is refused, and never authenticates by chance.
        #[test]
        fn arbitrary_sasl_messages_are_answered_or_rejected(
            at in 0..3_usize,
            messages in collection::vec(
                prop_oneof![
                    any::<Vec<u8>>(),
                    "n,(a=[a-z]{0,3})?,n=(alice|bob|=2C),r=[!-~]{0,9}".prop_map(String::into_bytes),
                    "c=[a-z]{0,4},r=[!-~]{0,9},p=[A-Za-z0-9=]{0,8}".prop_map(String::into_bytes),
                    "n,,\x01auth=Bearer [a-z.=]{0,9}\x01\x01".prop_map(String::into_bytes),
                    "\0?(alice|bob)\0[a-z\0]{0,9}".prop_map(String::into_bytes),
                ],
                0..4,
            ),
        ) {
            let mut settings = settings(None);
            settings.mechanisms.push(Enabled {
                users: Users::OfProvider(unsigned()),
                max_session_ms: None,
            });
            let context = Context {
                accounts: &Cluster,
                now_ms: 0,
                nonce: "server",
            };
            let mut server = Authentication::new(&settings, None);
            let handshake = SaslHandshakeRequest {
                mechanism: settings.mechanisms[at].mechanism().name().to_owned(),
                ..Default::default()
            };
            server.on_handshake(&handshake, 1);
            for message in messages {
                let answer = server.on_message(&message, &context);
                prop_assert!(answer.is_err() || answer.is_ok_and(|answer| answer.session.is_none()));
            }
        }
    }

    #[test]
    fn out_of_order_sasl_requests_are_rejected() {
        let settings = settings(None);
        let mut server = Authentication::new(&settings, None);
        let context = Context {
            accounts: &Cluster,
            now_ms: 0,
            nonce: "",
        };
        let (response, outcome) = server.on_request(&Default::default(), &context);
        assert_eq!(response.error_code, ErrorCode::SASL_AUTHENTICATION_FAILED);
        assert!(outcome.is_err());
    }
}
