//! Authenticates clients with SASL, before their first request and again before their session expires (KIP-368).

use std::time::Duration;

use bytes::Bytes;
use kraftd_base::words::escaped;
use kraftd_protocol::{
    api::{ApiKey, Request, Response},
    frame,
    header::RequestHeader,
    wire::Reader,
};
use kraftd_security::sasl::{
    Authentication, Session,
    server::{Answer, Context},
};
use tokio::time::{Instant, sleep, timeout};
use tracing::debug;

use super::{
    Connection,
    connection_slots::Slot,
    end::{AuthenticationError, End},
};
use crate::{server::security::SaslListener, transport::random_text};

/// How long a SASL exchange may take.
const SASL_TIMEOUT: Duration = Duration::from_secs(30);

/// The minimum time between two re-authentications of a client.
const MIN_INTERVAL: Duration = Duration::from_secs(1);

/// The session of a client that has authenticated.
pub(crate) struct ClientSession {
    session: Session,
    expires: Option<Instant>,
    /// When the client last began to re-authenticate.
    renewed: Option<Instant>,
    /// Whether it began before the node had caught up, and the committed metadata has not confirmed it yet.
    is_provisional: bool,
}

impl Connection {
    /// Authenticates the client, if the listener uses SASL. `first` is the request with which it begins, if that
    /// has been received already.
    pub(super) async fn authenticate(
        &mut self,
        first: Option<Bytes>,
        slot: &Slot,
    ) -> Result<(), End> {
        let acceptor = self.acceptor.clone();
        let Some(sasl) = &acceptor.sasl else {
            return Ok(());
        };
        let is_renewal = first.is_some();
        let ended = timeout(SASL_TIMEOUT, self.exchange(sasl, first, slot)).await;
        let outcome = ended.unwrap_or(Err(AuthenticationError::SaslTimedOut(SASL_TIMEOUT).into()));
        acceptor.count(is_renewal, &outcome);
        outcome
    }

    /// Fails if the client has logged in with a password from the time before the node caught up, and the committed
    /// metadata lacks that password.
    pub(super) fn confirm_session(&mut self) -> Result<(), End> {
        if let (Some(client), Some(sasl)) = (&mut self.session, &self.acceptor.sasl)
            && client.is_provisional
            && sasl.accounts.are_committed()
        {
            if !sasl.accounts.confirm(&client.session) {
                return Err(End::Unconfirmed(escaped(
                    &client.session.identity.principal.name,
                )));
            }
            client.is_provisional = false;
        }
        Ok(())
    }

    /// Returns whether this request begins a re-authentication. Fails if the session has expired.
    pub(super) fn must_reauthenticate(&self, frame: &Bytes) -> Result<bool, End> {
        let Some(session) = &self.session else {
            return Ok(false);
        };
        let Some(expires) = session.expires else {
            return Ok(false);
        };
        let header = RequestHeader::read(&mut Reader::new(frame))?;
        let is_early = |renewed: Instant| renewed.elapsed() < MIN_INTERVAL;
        match header.api_key() {
            ApiKey::SASL_HANDSHAKE if !session.renewed.is_some_and(is_early) => Ok(true),
            _ if expires < Instant::now() => Err(End::Expired),
            _ => Ok(false),
        }
    }

    async fn exchange(
        &mut self,
        sasl: &SaslListener,
        mut first: Option<Bytes>,
        slot: &Slot,
    ) -> Result<(), End> {
        let renewed = first.is_some().then(Instant::now);
        let is_provisional = !sasl.accounts.are_committed();
        let previous = self.session.take();
        let previous = previous.as_ref().map(|previous| &previous.session);
        let mut authentication = Authentication::new(&sasl.settings, previous);
        let session = loop {
            let frame = match first.take() {
                Some(first) => Ok(first),
                None => self.next_frame(sasl.settings.max_receive_bytes).await,
            };
            let frame = frame.map_err(|end| match authentication.refusal() {
                Some(refusal) => AuthenticationError::Sasl(refusal.clone()).into(),
                None => end,
            })?;
            slot.touch();
            let session = match authentication.is_raw {
                true => self.on_message(&frame, &mut authentication, sasl).await?,
                false => self.on_request(frame, &mut authentication, sasl).await?,
            };
            if let Some(session) = session {
                break session;
            }
        };
        debug!(
            "{} has authenticated with {}",
            session.identity.principal, session.mechanism
        );
        self.sender.principal = Some(session.identity.principal.clone());
        self.sender.token_authenticated = session.identity.token_authenticated;
        self.sender.security_protocol = sasl.security_protocol;
        let lifetime = session.lifetime_ms.map(Duration::from_millis);
        self.session = Some(ClientSession {
            expires: lifetime.and_then(|lifetime| Instant::now().checked_add(lifetime)),
            renewed,
            is_provisional,
            session,
        });
        Ok(())
    }

    /// Answers a request. Returns the session once the client has authenticated.
    async fn on_request(
        &mut self,
        frame: Bytes,
        authentication: &mut Authentication<'_>,
        sasl: &SaslListener,
    ) -> Result<Option<Session>, End> {
        let mut reader = Reader::new(&frame);
        let header = RequestHeader::read(&mut reader)?;
        let (key, version) = (header.api_key(), header.request_api_version);
        self.client_id = header.client_id;
        if key == ApiKey::API_VERSIONS {
            self.answer(frame).await?;
            return Ok(None);
        }
        if !matches!(key, ApiKey::SASL_HANDSHAKE | ApiKey::SASL_AUTHENTICATE) {
            return Err(AuthenticationError::UnexpectedRequest(key).into());
        }
        let (response, outcome): (Response, _) = match Request::decode(key, version, &mut reader)? {
            Request::SaslHandshake(request) => {
                let (response, refusal) = authentication.on_handshake(&request, version);
                (response.into(), refusal.map_or(Ok(None), Err))
            }
            Request::SaslAuthenticate(request) => {
                let nonce = random_text();
                let context = self
                    .context(sasl, authentication, &request.auth_bytes, &nonce)
                    .await?;
                let (response, outcome) = authentication.on_request(&request, &context);
                (response.into(), outcome)
            }
            _ => return Err(End::NotServed(key)),
        };
        let response = response.encode_frame(version, header.correlation_id)?;
        match outcome {
            Ok(session) => {
                self.send(response).await?;
                Ok(session)
            }
            Err(refusal) => {
                self.delay_failure().await;
                let _may_have_left = self.send(response).await;
                Err(AuthenticationError::Sasl(refusal).into())
            }
        }
    }

    /// Answers a message of the mechanism that is not in a request, like [`Connection::on_request`].
    async fn on_message(
        &mut self,
        frame: &Bytes,
        authentication: &mut Authentication<'_>,
        sasl: &SaslListener,
    ) -> Result<Option<Session>, End> {
        let nonce = random_text();
        let context = self.context(sasl, authentication, frame, &nonce).await?;
        match authentication.on_message(frame, &context) {
            Ok(Answer { message, session }) => {
                self.send(vec![frame::frame(&message)]).await?;
                Ok(session)
            }
            Err(refusal) => {
                self.delay_failure().await;
                Err(AuthenticationError::Sasl(refusal).into())
            }
        }
    }

    /// Returns what a message is judged by. A token may have to wait for its key.
    async fn context<'a>(
        &self,
        sasl: &'a SaslListener,
        authentication: &Authentication<'_>,
        message: &[u8],
        nonce: &'a str,
    ) -> Result<Context<'a>, End> {
        let accounts = &sasl.accounts;
        if let Some((keys, token)) = accounts
            .signing_keys
            .as_ref()
            .zip(authentication.signed_token(message))
        {
            keys.wait_for_key(token).await?;
        }
        let now_ms = self.acceptor.clock.now().wall_clock_ms;
        Ok(Context {
            accounts,
            now_ms,
            nonce,
        })
    }

    /// Slows down clients that guess passwords.
    async fn delay_failure(&self) {
        let delay_ms = self
            .acceptor
            .sasl
            .as_ref()
            .map(|sasl| sasl.settings.failure_delay_ms);
        sleep(Duration::from_millis(delay_ms.unwrap_or(0))).await;
    }
}
