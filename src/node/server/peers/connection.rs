//! An open connection to a peer.

use std::{io, sync::Arc};

use bytes::{Bytes, BytesMut};
use kraftd_controller::apis;
use kraftd_protocol::{
    ErrorCode,
    api::{ApiKey, Request, Response},
    frame,
    header::ResponseHeader,
    messages::api_versions::{ApiVersion, ApiVersionsRequest},
    schema::Message,
    wire::{Malformed, Reader},
};
use kraftd_raft::Claim;
use kraftd_security::sasl::{LogIn, Login};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    task::spawn_blocking,
    time::Instant,
};

use super::{LinkContext, failure::Failure};
use crate::{
    server::{metrics::Traffic, security::Stream},
    transport::random_text,
};

/// The version of our ApiVersions request. All controllers from 3.9 to 4.x support it.
const API_VERSIONS_VERSION: i16 = 3;

/// Responses of peers have no other limit than this, as in Java (`NetworkReceive.UNLIMITED`): a batch that was
/// rejected here could never be committed. `socket.request.max.bytes` applies to requests only. Memory is
/// allocated only for data that has arrived.
const MAX_RESPONSE_BYTES: usize = i32::MAX as usize;

/// An open connection, and the APIs that the peer serves.
pub(super) struct Connection {
    stream: Stream,
    received: BytesMut,
    next_correlation_id: i32,
    served: Vec<ApiVersion>,
    traffic: Arc<Traffic>,
    /// When this node has to re-authenticate before it sends another request.
    reauthenticate_at: Option<Instant>,
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.traffic.closed();
    }
}

impl Connection {
    /// Finds out what the peer serves, and authenticates if the controllers use SASL.
    pub(super) async fn open(
        stream: Stream,
        context: &LinkContext,
        client_id: &str,
    ) -> Result<Connection, Failure> {
        context.traffic.opened();
        let mut connection = Connection {
            stream,
            received: BytesMut::new(),
            next_correlation_id: 0,
            served: Vec::new(),
            traffic: context.traffic.clone(),
            reauthenticate_at: None,
        };
        let hello = Request::from(ApiVersionsRequest::of_kraftd());
        let answer = connection.call(&hello, API_VERSIONS_VERSION, client_id);
        match answer.await? {
            Response::ApiVersions(versions) if versions.error_code == ErrorCode::NONE => {
                connection.served = versions.api_keys;
            }
            other => {
                return Err(Malformed::new(format!(
                    "unexpected response to ApiVersions: {other:?}"
                ))
                .into());
            }
        }
        if !connection.serves(ApiKey::VOTE) {
            return Err(Failure::NoController);
        }
        if let Some(login) = &context.login {
            connection.authenticate(login, client_id).await?;
        }
        Ok(connection)
    }

    /// Sends a request in the newest version that both sides support, and waits for the response.
    pub(super) async fn ask(
        &mut self,
        request: &Request,
        context: &LinkContext,
        client_id: &str,
    ) -> Result<Response, Failure> {
        if let Some(login) = &context.login
            && self
                .reauthenticate_at
                .is_some_and(|at| at <= Instant::now())
        {
            self.authenticate(login, client_id).await?;
        }
        let version = self
            .version_for(request)
            .ok_or(Failure::UnsupportedVersion)?;
        if let (Request::BeginQuorumEpoch(_) | Request::EndQuorumEpoch(_), 0) = (request, version) {
            // Before Kafka 3.9, these have no tagged fields.
            let mut request = request.clone();
            Claim::put(None, &mut request);
            return self.call(&request, version, client_id).await;
        }
        self.call(request, version, client_id).await
    }

    /// Waits until the peer closes the connection or sends data without a request.
    pub(super) async fn closed(&mut self) {
        let _read = self.stream.read_buf(&mut self.received).await;
    }

    async fn authenticate(&mut self, login: &Arc<Login>, client_id: &str) -> Result<(), Failure> {
        let mut exchange = LogIn::new(login.clone(), random_text());
        let mut response = None;
        loop {
            // With SCRAM, this may take so long that all connections would notice.
            let next = spawn_blocking(move || (exchange.next(response), exchange));
            let (next, same) = next.await.map_err(io::Error::from)?;
            exchange = same;
            let Some((request, version)) = next.map_err(Failure::Refused)? else {
                break;
            };
            response = Some(self.call(&request, version, client_id).await?);
        }
        let lifetime = exchange.session_lifetime();
        self.reauthenticate_at = lifetime.and_then(|lifetime| Instant::now().checked_add(lifetime));
        Ok(())
    }

    fn serves(&self, key: ApiKey) -> bool {
        self.served.iter().any(|served| served.api_key == key.0)
    }

    /// Returns the newest version of the API that both sides support.
    fn version_for(&self, request: &Request) -> Option<i16> {
        let key = request.api_key();
        let ours = apis::served_versions(key)?;
        let theirs = self.served.iter().find(|served| served.api_key == key.0)?;
        let version = theirs.max_version.min(*ours.end());
        (version >= theirs.min_version && version >= *ours.start()).then_some(version)
    }

    async fn call(
        &mut self,
        request: &Request,
        version: i16,
        client_id: &str,
    ) -> Result<Response, Failure> {
        let correlation_id = self.next_correlation_id;
        self.next_correlation_id = correlation_id.wrapping_add(1);
        let message = match request.encode_with_header(version, correlation_id, client_id) {
            Err(error) if error.is_unsupported_version() => {
                return Err(Failure::UnsupportedVersion);
            }
            encoded => encoded?,
        };
        let message = frame::frame(&message);
        self.stream.write_all(&message).await?;
        self.stream.flush().await?;
        self.traffic.sent(message.len());
        let frame = self.next_frame().await?;
        self.traffic.received(frame.len());
        let mut reader = Reader::new(&frame);
        let key = request.api_key();
        let header = ResponseHeader::decode(&mut reader, key.response_header_version(version))?;
        if header.correlation_id != correlation_id {
            let what = format!(
                "correlation id {} instead of {correlation_id}",
                header.correlation_id
            );
            return Err(Malformed::new(what).into());
        }
        Ok(Response::decode(key, version, &mut reader)?)
    }

    async fn next_frame(&mut self) -> Result<Bytes, Failure> {
        loop {
            if let Some(frame) = frame::split(&mut self.received, MAX_RESPONSE_BYTES)? {
                return Ok(frame);
            }
            frame::make_room(&mut self.received);
            if self.stream.read_buf(&mut self.received).await? == 0 {
                return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
            }
        }
    }
}
