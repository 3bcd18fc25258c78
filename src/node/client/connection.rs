//! Sends requests to a controller over the network and waits for the responses.

use std::{
    io::{self, Read, Write},
    net::{SocketAddr, TcpStream, ToSocketAddrs},
    sync::Arc,
    time::Duration,
};

use bytes::BytesMut;
use kraftd_protocol::{
    ErrorCode,
    api::{ApiKey, Call, Request, Response},
    frame,
    header::{COMMAND_CLIENT_ID, ResponseHeader},
    messages::{
        api_versions::{ApiVersionsRequest, ApiVersionsResponse},
        sasl_handshake::SaslHandshakeRequest,
    },
    schema::Message,
    wire::{Malformed, Reader},
};
use kraftd_security::sasl::{LogIn, Login};
use rustls::{ClientConfig, pki_types::CertificateDer};
use thiserror::Error;

use super::stream::Stream;
use crate::{
    config::{ClientSecurity, Identity, login_of, tls::Tls},
    transport::{PeerError, random_text, tls::client_config, tls_error},
};

/// Larger than any response that a tool asks for.
const MAX_RESPONSE_BYTES: usize = 64 << 20;

/// The first version that lists features.
const API_VERSIONS_VERSION: i16 = 3;

/// Added to the timeout if the connection uses TLS or SASL. Both take several round trips, and
/// SCRAM hashes the password thousands of times.
const HANDSHAKE_ALLOWANCE: Duration = Duration::from_millis(250);

/// The first bytes of an alert of TLS.
const TLS_ALERT: [u8; 2] = [21, 3];
const USES_TLS: &str = "the listener uses TLS, but this client does not";

/// Why a request failed.
#[derive(Clone, Debug, Error)]
#[error("{reason}")]
pub struct RequestError {
    pub kind: PeerError,
    pub reason: String,
    /// Whether the request was not sent because the host name was still being looked up.
    pub slow_lookup: bool,
    /// The error in the response, if there was one.
    pub code: ErrorCode,
}

impl RequestError {
    pub fn new(kind: PeerError, reason: impl ToString) -> RequestError {
        RequestError {
            kind,
            reason: reason.to_string(),
            slow_lookup: false,
            code: ErrorCode::NONE,
        }
    }

    /// Whether no node has answered, so that another kind of request would fail, too.
    pub fn is_silence(&self) -> bool {
        use PeerError::*;
        self.code == ErrorCode::NONE
            && matches!(self.kind, Refused | Unreachable | UnknownName | TimedOut)
    }

    /// Fails if a response has an error.
    pub fn check(code: ErrorCode) -> Result<(), RequestError> {
        code.is_ok()
            .then_some(())
            .ok_or_else(|| RequestError::refused(code, code))
    }

    /// Returns the error for a response with this code.
    pub fn refused(code: ErrorCode, reason: impl ToString) -> RequestError {
        RequestError {
            code,
            ..RequestError::new(PeerError::Other, reason)
        }
    }
}

impl From<io::Error> for RequestError {
    fn from(error: io::Error) -> RequestError {
        if let Some(reason) = tls_error::explain(&error) {
            return RequestError::new(PeerError::Tls, reason);
        }
        let reason = match error.kind() {
            // The operating system's message for a timeout of a socket would not help.
            io::ErrorKind::WouldBlock => "timed out waiting for a response".to_owned(),
            io::ErrorKind::UnexpectedEof => {
                "the connection was closed before a response arrived".to_owned()
            }
            _ => error.to_string(),
        };
        RequestError::new(PeerError::of(&error), reason)
    }
}

impl From<Malformed> for RequestError {
    fn from(error: Malformed) -> RequestError {
        RequestError::new(PeerError::NotKafka, error)
    }
}

/// How to connect to controllers.
#[derive(Clone, Default)]
pub struct Connector {
    /// Limits the time for each address, and later for each response.
    pub timeout: Duration,
    /// `None` if they do not use TLS. Otherwise the certificates, or why they cannot be used.
    tls: Option<Result<Arc<ClientConfig>, String>>,
    /// `None` if they do not use SASL. Otherwise the credentials, or why they cannot be read.
    login: Option<Result<Arc<Login>, String>>,
}

impl Connector {
    /// Returns a connector without TLS and SASL.
    pub fn new(timeout: Duration) -> Connector {
        Connector {
            timeout,
            ..Connector::default()
        }
    }

    /// Returns a connector with the TLS and SASL settings of a node.
    pub fn of(identity: &Identity, timeout: Duration) -> Connector {
        let login = login_of(identity).map_err(|problem| problem.message);
        let tls = Tls::to_controllers(identity).map_err(|error| error.to_string());
        Connector::with(tls.transpose(), login.transpose(), timeout)
    }

    /// Returns a connector with the settings of `--command-config`.
    pub fn secured(security: ClientSecurity, timeout: Duration) -> Connector {
        Connector::with(security.tls.map(Ok), security.login.map(Ok), timeout)
    }

    fn with(
        tls: Option<Result<Tls, String>>,
        login: Option<Result<Login, String>>,
        timeout: Duration,
    ) -> Connector {
        let login = login.map(|login| login.map(Arc::new));
        let tls =
            tls.map(|settings| client_config(&settings?).map_err(|problem| problem.on_one_line()));
        Connector::new_secured(tls, login, timeout)
    }

    pub(crate) fn new_secured(
        tls: Option<Result<Arc<ClientConfig>, String>>,
        login: Option<Result<Arc<Login>, String>>,
        timeout: Duration,
    ) -> Connector {
        let allowance = match (&login, &tls) {
            (None, None) => Duration::ZERO,
            _ => HANDSHAKE_ALLOWANCE,
        };
        Connector {
            timeout: timeout + allowance,
            tls,
            login,
        }
    }

    /// Returns a connector with the security settings of the node, if there is one.
    pub fn like(node: Option<&Identity>, timeout: Duration) -> Connector {
        match node {
            Some(identity) => Connector::of(identity, timeout),
            None => Connector::new(timeout),
        }
    }

    /// Whether the controllers use TLS or SASL.
    pub(crate) fn is_secured(&self) -> bool {
        self.tls.is_some() || self.login.is_some()
    }

    /// Connects to the first of a host's addresses that accepts.
    pub fn connect_any(
        &self,
        host: &str,
        addresses: &[SocketAddr],
    ) -> Result<Client, RequestError> {
        let socket = open(addresses, self.timeout)?;
        let stream = match &self.tls {
            None => Stream::Plain(socket),
            Some(Ok(config)) => Stream::tls(socket, host, config)?,
            Some(Err(reason)) => return Err(RequestError::new(PeerError::Tls, reason)),
        };
        let mut client = Client {
            stream,
            received: BytesMut::new(),
            versions: None,
        };
        if let Some(login) = &self.login {
            let failed = |reason: &String| RequestError::new(PeerError::Authentication, reason);
            client.authenticate(login.clone().map_err(|reason| failed(&reason))?)?;
        }
        Ok(client)
    }

    /// Returns a better error if the listener has another security protocol. It then closes the connection, just like a
    /// node that stops. A second connection tells these apart, and sends no secret.
    pub(super) fn explain(
        &self,
        error: RequestError,
        host: &str,
        addresses: &[SocketAddr],
    ) -> RequestError {
        let needs_login = || {
            let mut client = self.connect_any(host, addresses).ok()?;
            let response = client.call(SaslHandshakeRequest::default(), 1).ok()?;
            Some(response.error_code == ErrorCode::UNSUPPORTED_SASL_MECHANISM)
        };
        let lacks_tls = || {
            let client = Connector::new(self.timeout).connect_any(host, addresses);
            client.is_ok_and(|mut client| client.versions().is_ok())
        };
        let (kind, reason) = match error.kind {
            PeerError::NotKafka if error.reason == USES_TLS => (PeerError::Tls, USES_TLS),
            PeerError::Closed if self.login.is_none() && needs_login() == Some(true) => (
                PeerError::Authentication,
                "the listener uses SASL, but this client does not",
            ),
            PeerError::Closed if self.tls.is_some() && lacks_tls() => (
                PeerError::Tls,
                "this client uses TLS, but the listener does not",
            ),
            _ => return error,
        };
        RequestError::new(kind, reason)
    }

    pub fn connect(&self, address: (&str, u16)) -> Result<Client, RequestError> {
        self.connect_any(address.0, &resolve(address)?)
    }

    /// Sends one request, in the given version, over a new connection.
    pub fn ask<C: Call>(
        &self,
        address: (&str, u16),
        request: C,
        version: i16,
    ) -> Result<C::Answer, RequestError> {
        self.connect(address)?.call(request, version)
    }
}

/// A connection to one controller. Responses arrive in the order of the requests.
pub struct Client {
    stream: Stream,
    received: BytesMut,
    versions: Option<ApiVersionsResponse>,
}

impl Client {
    fn authenticate(&mut self, login: Arc<Login>) -> Result<(), RequestError> {
        let refused = |reason| RequestError::new(PeerError::Authentication, reason);
        let mut exchange = LogIn::new(login, random_text());
        let mut response = None;
        while let Some((request, version)) = exchange.next(response).map_err(refused)? {
            response = Some(self.exchange(&request, version)?);
        }
        Ok(())
    }

    /// Returns the certificates that the node has shown.
    pub(super) fn certificates(&self) -> &[CertificateDer<'_>] {
        match &self.stream {
            Stream::Plain(_) => &[],
            Stream::Tls(stream) => stream.conn.peer_certificates().unwrap_or_default(),
        }
    }

    /// Sends a request, and waits for its response.
    pub fn call<C: Call>(&mut self, request: C, version: i16) -> Result<C::Answer, RequestError> {
        self.exchange(&request.into(), version).map(C::answer)
    }

    /// Like [`Client::call`], but uses an older version if the node lacks this one.
    pub(super) fn call_up_to<C: Call>(
        &mut self,
        request: C,
        newest: i16,
    ) -> Result<C::Answer, RequestError> {
        let request: Request = request.into();
        let Some(version) = self.version_up_to(request.api_key(), newest)? else {
            let reason =
                "the controller is too old for this command. Upgrade it to Kafka 3.9 or later";
            return Err(RequestError::refused(
                ErrorCode::UNSUPPORTED_VERSION,
                reason,
            ));
        };
        self.exchange(&request, version).map(C::answer)
    }

    /// Returns the newest version of an API that both sides have, or `None` if the node does not serve it.
    pub(super) fn version_up_to(
        &mut self,
        key: ApiKey,
        newest: i16,
    ) -> Result<Option<i16>, RequestError> {
        let api = self
            .versions()?
            .api_keys
            .iter()
            .find(|it| it.api_key == key.0);
        Ok(api.map(|it| it.max_version.min(newest)))
    }

    /// Returns the APIs and features of the node. It asks only once.
    pub fn versions(&mut self) -> Result<&ApiVersionsResponse, RequestError> {
        let versions = match self.versions.take() {
            Some(known) => known,
            None => self.call(ApiVersionsRequest::of_kraftd(), API_VERSIONS_VERSION)?,
        };
        Ok(self.versions.insert(versions))
    }

    /// Like [`Client::call`], for a request of any API.
    pub fn exchange(&mut self, request: &Request, version: i16) -> Result<Response, RequestError> {
        self.send(request, version)?;
        self.receive(request.api_key(), version)
    }

    pub fn send(&mut self, request: &Request, version: i16) -> Result<(), RequestError> {
        let message = request.encode_with_header(version, 0, COMMAND_CLIENT_ID)?;
        Ok(self.stream.write_all(&frame::frame(&message))?)
    }

    /// Waits for the response to the oldest request that has none yet.
    pub fn receive(&mut self, key: ApiKey, version: i16) -> Result<Response, RequestError> {
        loop {
            if self.received.starts_with(&TLS_ALERT) {
                return Err(RequestError::new(PeerError::NotKafka, USES_TLS));
            }
            if let Some(response) = frame::split(&mut self.received, MAX_RESPONSE_BYTES)? {
                let mut reader = Reader::new(&response);
                ResponseHeader::decode(&mut reader, key.response_header_version(version))?;
                return Ok(Response::decode(key, version, &mut reader)?);
            }
            let mut chunk = [0; 32 << 10];
            match self.stream.read(&mut chunk) {
                Ok(0) => return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into()),
                Ok(count) => self.received.extend_from_slice(&chunk[..count]),
                // A signal, for example that a terminal window was resized, must not end the request.
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error.into()),
            }
        }
    }
}

fn open(addresses: &[SocketAddr], timeout: Duration) -> io::Result<TcpStream> {
    let mut failure = io::Error::other("the host name resolves to no address");
    for address in addresses {
        match TcpStream::connect_timeout(address, timeout) {
            Ok(socket) => {
                socket.set_nodelay(true)?;
                socket.set_read_timeout(Some(timeout))?;
                return Ok(socket);
            }
            Err(error) => failure = error,
        }
    }
    Err(failure)
}

/// Returns all addresses of a host name.
pub fn resolve(address: (&str, u16)) -> Result<Vec<SocketAddr>, RequestError> {
    match address.to_socket_addrs() {
        Ok(addresses) => Ok(addresses.collect()),
        Err(error) => Err(RequestError::new(PeerError::UnknownName, error)),
    }
}
