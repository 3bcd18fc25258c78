//! Incoming connections. [`listener`] binds the sockets, and [`accept`] admits clients within the limits of
//! [`connection_slots`] and [`open_files`]. This file serves one accepted connection. Like Kafka, it processes one
//! request at a time, so that responses are sent in the order of the requests.

pub(super) mod accept;
mod authentication;
mod broker_link;
mod connection_slots;
mod end;
pub(super) mod in_flight;
mod large_messages;
pub mod listener;
pub(super) mod logins;
pub(super) mod open_files;
mod redirects;
mod transfer;

use std::{
    future,
    net::Ipv4Addr,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use bytes::{Bytes, BytesMut};
use kraftd_controller::{
    Caller, Lane,
    apis::{self, RequiredPermission},
    limits,
};
use kraftd_protocol::{
    api::{ApiKey, Request, Response},
    header::RequestHeader,
    wire::Reader,
};
use kraftd_raft::Token;
use kraftd_security::{Operation, SecurityProtocol, Sender};
use tokio::{
    net::TcpStream,
    sync::oneshot,
    time::{Instant, timeout},
};

use self::{
    authentication::ClientSession,
    broker_link::BrokerLink,
    connection_slots::Slot,
    end::{AuthenticationError, End},
    in_flight::{Direction, InFlightBytes, Permit},
    large_messages::{LARGE_REQUEST_BYTES, SLOW_RESPONSE, timed},
    logins::Logins,
    redirects::Redirects,
};
use super::{
    clock::Clock,
    inbox::Inbox,
    input::{Answer, Input},
    metrics::Authentications,
    security::{SaslListener, Stream, Tls},
};
use crate::driver::shared::{Member, SharedState};

/// How long a frame may take to arrive in full. This guards against clients that send very slowly (slow loris).
pub(crate) const FRAME_TIMEOUT: Duration = Duration::from_secs(30);

/// State shared by all connections to a listener.
pub(crate) struct Acceptor {
    pub inbox: Arc<Inbox>,
    pub shared: Arc<SharedState>,
    pub clock: Clock,
    pub listener_name: String,
    /// `None` if the listener does not use TLS.
    pub tls: Option<Arc<Tls>>,
    /// `None` if clients do not authenticate with SASL.
    pub sasl: Option<SaslListener>,
    pub authentications: Arc<Authentications>,
    /// `socket.request.max.bytes`.
    pub max_frame_bytes: usize,
    /// `connections.max.idle.ms`.
    pub max_idle: Duration,
    /// [`FRAME_TIMEOUT`].
    pub frame_timeout: Duration,
    /// Shared by all listeners, like `in_flight` and `logins`.
    pub next_token: Arc<AtomicU64>,
    pub in_flight: InFlightBytes,
    /// `None` if the listener uses neither TLS nor SASL.
    pub logins: Option<Arc<Logins>>,
}

impl Acceptor {
    /// Opens a connection, and returns it with its client id.
    async fn identify(
        self: &Arc<Self>,
        socket: TcpStream,
        slot: Arc<Slot>,
    ) -> Result<(Connection, Option<String>), End> {
        let acceptor = self.clone();
        // The task of each connection would otherwise keep the memory of this future.
        let identify = Box::pin(async move {
            let mut connection = Connection::open(acceptor, socket, &slot).await?;
            let client_id = connection.client_id(&slot).await?;
            Ok((connection, client_id))
        });
        match &self.logins {
            Some(logins) => logins.run(identify).await,
            None => identify.await,
        }
    }

    /// Performs the TLS handshake with a client, and records its identity.
    async fn secure(
        &self,
        tls: &Tls,
        socket: TcpStream,
        sender: &mut Sender,
        slot: &Slot,
    ) -> Result<Stream, End> {
        let limit = self.frame_timeout;
        let mut handshake = pin!(async {
            socket.peek(&mut [0]).await?;
            if let Some(logins) = &self.logins {
                logins.wait_for_turn().await;
            }
            tls.accept(socket).await
        });
        // This is polled when a message arrives, and again when it has its turn.
        let handshake = future::poll_fn(|context| {
            slot.touch();
            handshake.as_mut().poll(context)
        });
        let secured = timeout(limit, handshake).await;
        let (stream, certificate) =
            secured.map_err(|_elapsed| AuthenticationError::HandshakeTimedOut(limit))??;
        sender.security_protocol = SecurityProtocol::Ssl;
        // With SASL, the principal comes from the SASL exchange instead.
        if self.sasl.is_none() {
            let principal = tls.principal(certificate.as_ref());
            sender.principal = Some(principal.map_err(AuthenticationError::from)?);
        }
        Ok(stream)
    }

    /// Counts an authentication. A client that merely hangs up has not failed.
    fn count<T>(&self, is_renewal: bool, outcome: &Result<T, End>) {
        if let Ok(_) | Err(End::Unauthenticated(_)) = outcome {
            self.authentications.count(is_renewal, outcome.is_ok());
        }
    }
}

/// An accepted connection.
struct Connection {
    acceptor: Arc<Acceptor>,
    stream: Stream,
    /// The client, as access control knows it.
    sender: Sender,
    /// Set once the client has authenticated.
    session: Option<ClientSession>,
    /// The client id in the requests of the SASL exchange.
    client_id: Option<String>,
    /// Received bytes that have not been split into frames yet.
    received: BytesMut,
    /// The part of the budget that the present request uses, if it is large.
    request_permit: Option<Permit>,
    /// The first request, if it was read to identify the client and has not been answered yet.
    first: Option<Bytes>,
    /// Set once a broker has sent a heartbeat or a Fetch.
    broker: Option<BrokerLink>,
    redirects: Redirects,
    is_within_host: bool,
}

impl Connection {
    /// Begins to serve an accepted connection. If the listener uses TLS, this waits for the handshake.
    async fn open(
        acceptor: Arc<Acceptor>,
        socket: TcpStream,
        slot: &Slot,
    ) -> Result<Connection, End> {
        // Only a connection that has already ended has no address.
        let peer = socket.peer_addr().map(|peer| peer.ip());
        let mut sender = Sender::anonymous(peer.unwrap_or(Ipv4Addr::UNSPECIFIED.into()));
        let is_within_host = is_within_host(&socket);
        let stream = match &acceptor.tls {
            None => Stream::Plain(socket),
            Some(tls) => {
                let secured = acceptor.secure(tls, socket, &mut sender, slot).await;
                // With SASL, a client has authenticated only after that exchange.
                if secured.is_err() || acceptor.sasl.is_none() {
                    acceptor.count(false, &secured);
                }
                secured?
            }
        };
        Ok(Connection {
            acceptor,
            stream,
            sender,
            session: None,
            client_id: None,
            received: BytesMut::new(),
            request_permit: None,
            first: None,
            broker: None,
            redirects: Redirects::default(),
            is_within_host,
        })
    }

    /// Returns the client id. For this, the client authenticates if it has to, or else sends its first request.
    async fn client_id(&mut self, slot: &Slot) -> Result<Option<String>, End> {
        self.authenticate(None, slot).await?;
        // Java's nodes do not have one while they authenticate.
        if self.client_id.is_some() {
            return Ok(self.client_id.take());
        }
        // Clients that connect and send nothing must not keep others out.
        let limit = self.acceptor.max_idle.min(self.acceptor.frame_timeout);
        let max_bytes = self.acceptor.max_frame_bytes;
        let frame = self.next_frame_within(max_bytes, limit).await?;
        let header = RequestHeader::read(&mut Reader::new(&frame))?;
        self.first = Some(frame);
        Ok(header.client_id)
    }

    /// Waits for a slot. Fails if the client disconnects first.
    async fn take(&mut self, slot: &Slot, member: Option<Member>) -> Result<(), End> {
        tokio::select! {
            taken = slot.take(member) => Ok(taken?),
            end = self.hung_up() => Err(end),
        }
    }

    /// Answers requests until the connection ends.
    async fn serve(&mut self, slot: &Slot) -> End {
        loop {
            if let Err(end) = self.serve_next(slot).await {
                self.broker.iter_mut().for_each(|link| link.ends_with(&end));
                return end;
            }
            slot.touch();
        }
    }

    async fn serve_next(&mut self, slot: &Slot) -> Result<(), End> {
        let frame = match self.first.take() {
            Some(first) => first,
            None => self.next_frame(self.acceptor.max_frame_bytes).await?,
        };
        self.confirm_session()?;
        if self.must_reauthenticate(&frame)? {
            Box::pin(self.authenticate(Some(frame), slot)).await
        } else {
            self.answer(frame).await
        }
    }

    async fn answer(&mut self, frame: Bytes) -> Result<(), End> {
        let mut reader = Reader::new(&frame);
        let header = RequestHeader::read(&mut reader)?;
        let (key, version) = (header.api_key(), header.request_api_version);
        self.sender.client_id = header.client_id;
        let begun = Instant::now();
        let (mut busy, mut turn) = (Duration::ZERO, None);
        let is_large = frame.len() > LARGE_REQUEST_BYTES;
        let (response, permit, version) = match apis::served_versions(key) {
            None => return Err(End::NotServed(key)),
            Some(served) if served.contains(&version) => loop {
                let body = reader.clone().rest();
                let decode = move || limits::decode(key, version, &mut Reader::new(&body));
                let request = timed(is_large, &mut busy, decode).await??;
                match self.ask(version, request).await? {
                    Answer::Ready(response, permit) => break (response, permit, version),
                    Answer::Read(job) if turn.is_some() => {
                        break (timed(true, &mut busy, || job.run()).await?, None, version);
                    }
                    // A job holds the decoded request and a version of the state. So it is made again after the wait.
                    Answer::Read(job) => drop(job),
                }
                turn = Some(Box::pin(self.turn_to_read(frame.len())).await?);
            },
            // A client cannot know beforehand which versions of ApiVersions are served (KIP-511).
            Some(_) if key == ApiKey::API_VERSIONS => {
                (apis::unsupported_api_versions().into(), None, 0)
            }
            Some(served) => {
                return Err(End::Version {
                    key,
                    version,
                    served,
                });
            }
        };
        let is_large = is_large || turn.is_some();
        self.redirects.follow(&response, begun)?;
        let throttle = throttle_of(&response);
        let may_be_large =
            is_large || begun.elapsed() > SLOW_RESPONSE && Lane::of_request(key) == Lane::Admin;
        let encode = move || response.encode_frame(version, header.correlation_id);
        let parts = timed(may_be_large, &mut busy, encode).await??;
        let pause = throttle.max(self.pause_after(key, busy));
        // While the client reads, only the encoded response is in memory.
        let bytes = parts.iter().map(Bytes::len).sum();
        let reserved = (frame, self.request_permit.take(), permit, turn);
        let permit = self.acceptor.in_flight.take(Direction::Response, bytes);
        drop(reserved);
        self.send(parts).await?;
        drop(permit);
        if pause.is_zero() {
            return Ok(());
        }
        // Like Kafka, do not rely on the client to pause by itself.
        timeout(pause, self.hung_up()).await.map_or(Ok(()), Err)
    }

    /// Returns for how long the client may send no further request, because it has used up a quota. `busy` is the
    /// processor time of its request. Nodes of the cluster have no quota of that (`sendResponseExemptThrottle`).
    fn pause_after(&self, key: ApiKey, busy: Duration) -> Duration {
        let Acceptor { shared, clock, .. } = &*self.acceptor;
        match apis::find(key).map(|api| api.permission) {
            Some(RequiredPermission::Cluster(Operation::CLUSTER_ACTION)) => Duration::ZERO,
            _ => shared.quotas.on_request(&self.sender, busy, clock.time()),
        }
    }

    /// Passes a request to the controller and waits for its response. Heartbeats that change nothing, or whose
    /// sender has no permission to send them, are answered here.
    async fn ask(&mut self, api_version: i16, request: Request) -> Result<Answer, End> {
        let received = self.acceptor.clock.time();
        BrokerLink::follow(self, &request);
        if let Request::BrokerHeartbeat(heartbeat) = &request {
            let shared = &self.acceptor.shared;
            let refusal = shared.rules.refuse_heartbeat(&self.sender);
            let answer = refusal.or_else(|| shared.heartbeats.on_heartbeat(heartbeat, received));
            if let Some(answer) = answer {
                return Ok(Response::from(answer).into());
            }
        }
        let caller = Caller {
            token: Token(self.acceptor.next_token.fetch_add(1, Ordering::Relaxed)),
            api_version,
            listener_name: self.acceptor.listener_name.clone(),
            sender: self.sender.clone(),
            received,
        };
        let (reply, answer) = oneshot::channel();
        self.acceptor.inbox.push(Input::Request {
            caller,
            request,
            reply,
        });
        tokio::select! {
            answer = answer => answer.map_err(|_| End::Shutdown),
            end = self.hung_up() => Err(end),
        }
    }
}

/// Whether both ends of a connection are on this host.
pub(super) fn is_within_host(socket: &TcpStream) -> bool {
    let ends = socket.local_addr().ok().zip(socket.peer_addr().ok());
    ends.is_some_and(|(own, peer)| own.ip() == peer.ip() || peer.ip().to_canonical().is_loopback())
}

/// Returns for how long a response tells its client to pause.
fn throttle_of(response: &Response) -> Duration {
    let throttle_time_ms = match response {
        Response::CreateTopics(response) => response.throttle_time_ms,
        Response::CreatePartitions(response) => response.throttle_time_ms,
        Response::DeleteTopics(response) => response.throttle_time_ms,
        _ => 0,
    };
    Duration::from_millis(u64::try_from(throttle_time_ms).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use std::{fs, io::Write, net::SocketAddr, thread};

    use kraftd_protocol::frame;
    use rustls::{ClientConfig, ClientConnection};
    use tokio::{net::TcpListener, runtime, task::yield_now};

    use super::{connection_slots::ConnectionSlots, *};
    use crate::{config::Config, transport::tls::client_config};

    fn a_runtime() -> runtime::Runtime {
        let runtime = runtime::Builder::new_current_thread().enable_all().build();
        runtime.expect("a runtime")
    }

    fn an_acceptor() -> Arc<Acceptor> {
        Arc::new(Acceptor {
            inbox: Arc::default(),
            shared: Arc::default(),
            clock: Clock::start(),
            listener_name: "CONTROLLER".to_owned(),
            tls: None,
            sasl: None,
            authentications: Arc::default(),
            max_frame_bytes: 1 << 20,
            max_idle: Duration::from_millis(100),
            frame_timeout: Duration::from_millis(50),
            next_token: Arc::default(),
            in_flight: InFlightBytes::default(),
            logins: None,
        })
    }

    /// Returns the address of a new listener, and a future that accepts a connection to it.
    async fn a_port() -> (SocketAddr, impl Future<Output = Connection>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address");
        let accept = async move {
            let (stream, _) = listener.accept().await.expect("a connection");
            let opened = Connection::open(an_acceptor(), stream, &a_slot().await).await;
            opened.unwrap_or_else(|end| panic!("{end}"))
        };
        (address, accept)
    }

    async fn a_slot() -> Slot {
        let slots = Arc::new(ConnectionSlots::new(4, 1));
        slots.enter().await.expect("an empty one")
    }

    #[test]
    fn a_client_that_disconnects_gets_no_response() {
        for requests in [1, 2] {
            check_end_of_client(requests);
        }
    }

    fn check_end_of_client(requests: usize) {
        let runtime = a_runtime();
        let (address, connection) = runtime.block_on(a_port());
        let mut client = std::net::TcpStream::connect(address).expect("connects");
        // DescribeCluster. The test never takes it out of the inbox.
        let request = frame::frame(&[0, 60, 0, 1, 0, 0, 0, 1, 0xff, 0xff, 0, 0, 2, 0]);
        client.write_all(&request.repeat(requests)).expect("sends");
        let mut connection = runtime.block_on(connection);
        let inbox = connection.acceptor.inbox.clone();
        let slot = runtime.block_on(a_slot());
        runtime.block_on(async {
            let hang_up = async move {
                tokio::time::sleep(Duration::from_millis(50)).await;
                drop(client);
            };
            let (end, ()) = tokio::join!(timeout(FRAME_TIMEOUT, connection.serve(&slot)), hang_up);
            let end = end.expect("the connection ends");
            assert!(matches!(end, End::Closed), "{end}");
        });
        assert!(inbox.next_within(Duration::ZERO).is_some(), "it was asked");
    }

    /// One client sends nothing, the other half a request.
    #[test]
    fn a_client_that_stops_sending_is_disconnected() {
        for (said, expected) in [
            (&[][..], "nothing received"),
            (&[0, 0, 0, 10, 0], "incomplete"),
        ] {
            let runtime = a_runtime();
            let (address, connection) = runtime.block_on(a_port());
            let mut client = std::net::TcpStream::connect(address).expect("connects");
            client.write_all(said).expect("sends");
            let mut connection = runtime.block_on(connection);
            let slot = runtime.block_on(a_slot());
            let end = runtime.block_on(connection.serve(&slot));
            assert!(end.to_string().contains(expected), "{end}");
        }
    }

    #[test]
    fn a_client_without_a_first_request_is_disconnected_before_an_idle_one() {
        let runtime = a_runtime();
        let (address, connection) = runtime.block_on(a_port());
        let _client = std::net::TcpStream::connect(address).expect("connects");
        let mut connection = runtime.block_on(connection);
        let slot = runtime.block_on(a_slot());
        let identified = runtime.block_on(connection.client_id(&slot));
        let limit = connection.acceptor.frame_timeout;
        assert!(matches!(identified, Err(End::Idle(waited)) if waited == limit));
    }

    #[test]
    fn a_client_that_reads_no_responses_is_disconnected() {
        let runtime = a_runtime();
        let (address, connection) = runtime.block_on(a_port());
        let client = thread::spawn(move || {
            let mut stream = std::net::TcpStream::connect(address).expect("connects");
            stream
                .set_write_timeout(Some(FRAME_TIMEOUT))
                .expect("a socket");
            // An unsupported version of ApiVersions, which the connection answers without the controller.
            let request =
                frame::frame(&[0, 18, 0x7f, 0xff, 0, 0, 0, 1, 0xff, 0xff, 0]).repeat(1_000);
            while stream.write_all(&request).is_ok() {}
        });
        let mut connection = runtime.block_on(connection);
        let slot = runtime.block_on(a_slot());
        let end = runtime.block_on(connection.serve(&slot));
        assert!(matches!(end, End::Unread(_)), "{end}");
        drop(connection);
        client.join().expect("the connection was closed");
    }

    /// Returns an acceptor with a certificate, and how clients connect to it.
    fn with_tls() -> (Arc<Acceptor>, Arc<ClientConfig>) {
        let dir = tempfile::tempdir().expect("a folder");
        let (file, certificates) = (
            dir.path().join("file"),
            concat!(env!("CARGO_MANIFEST_DIR"), "/../.."),
        );
        let properties = format!(
            "process.roles=controller\nnode.id=1\ncontroller.quorum.voters=1@localhost:9093\n\
             controller.listener.names=SSL\nlisteners=SSL://localhost:9093\nlog.dirs=/data\n\
             ssl.keystore.type=PEM\nssl.keystore.location={certificates}/tests/certificates/node.pem\n\
             ssl.truststore.type=PEM\nssl.truststore.location={certificates}/tests/certificates/authority.pem\n"
        );
        fs::write(&file, properties).expect("writes");
        let settings = Config::load(&file, &[]).expect("settings").listener.tls;
        let settings = settings.expect("settings of TLS");
        let client = client_config(&settings).expect("certificates");
        let mut acceptor = Arc::into_inner(an_acceptor()).expect("a new one");
        acceptor.tls = Some(Arc::new(Tls::new(&settings).expect("certificates")));
        acceptor.frame_timeout = FRAME_TIMEOUT;
        acceptor.logins = Some(Arc::new(Logins::start().expect("a thread")));
        (Arc::new(acceptor), client)
    }

    /// Connects to a new listener. Returns both ends, and the TLS session of the client, which has not begun.
    async fn a_client(
        config: &Arc<ClientConfig>,
    ) -> (TcpStream, std::net::TcpStream, ClientConnection) {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address");
        let client = std::net::TcpStream::connect(address).expect("connects");
        client
            .set_read_timeout(Some(FRAME_TIMEOUT))
            .expect("a socket");
        let (socket, _) = listener.accept().await.expect("a connection");
        let name = "localhost".try_into().expect("a name");
        let session = ClientConnection::new(config.clone(), name);
        (socket, client, session.expect("a session"))
    }

    /// Many clients begin at the same time. The other tasks do not have to wait for all of their handshakes.
    #[test]
    fn other_tasks_run_between_two_handshakes() {
        const CLIENTS: usize = 30;
        a_runtime().block_on(async {
            let (acceptor, config) = with_tls();
            let mut clients = Vec::new();
            for _ in 0..CLIENTS {
                let (socket, client, session) = a_client(&config).await;
                client.set_nonblocking(true).expect("a socket");
                clients.push((client, session));
                let acceptor = acceptor.clone();
                tokio::spawn(async move {
                    let slot = a_slot().await;
                    Connection::open(acceptor, socket, &slot).await.map(drop)
                });
            }
            for _ in 0..4 * CLIENTS {
                yield_now().await;
            }
            for (client, session) in &mut clients {
                session.write_tls(client).expect("sends");
            }
            let mut rounds = 0;
            let deadline = Instant::now() + FRAME_TIMEOUT;
            while clients.iter().any(|(it, _)| it.peek(&mut [0]).is_err()) {
                assert!(Instant::now() < deadline, "a handshake got no response");
                yield_now().await;
                rounds += 1;
            }
            assert!(rounds >= CLIENTS, "{rounds}");
        });
    }

    #[test]
    fn handshakes_go_on_while_the_network_thread_is_busy() {
        a_runtime().block_on(async {
            let (acceptor, config) = with_tls();
            let mut clients = Vec::new();
            for _ in 0..10 {
                let (socket, mut client, mut session) = a_client(&config).await;
                session.write_tls(&mut client).expect("sends");
                socket.peek(&mut [0]).await.expect("its first message");
                let acceptor = acceptor.clone();
                tokio::spawn(async move {
                    acceptor
                        .identify(socket, Arc::new(a_slot().await))
                        .await
                        .map(drop)
                });
                clients.push(client);
            }
            yield_now().await;
            // These calls block this thread.
            assert!(
                clients
                    .iter()
                    .all(|it| it.peek(&mut [0]).is_ok_and(|count| count > 0))
            );
        });
    }

    /// If there is no room, the connection that has been silent for longest is closed.
    #[test]
    fn a_client_is_not_silent_during_its_handshake() {
        a_runtime().block_on(async {
            let (acceptor, config) = with_tls();
            let slots = Arc::new(ConnectionSlots::new(4, 1));
            let _client = slots.enter().await;
            let slot = slots.enter().await.expect("room");
            let silent = slots.enter().await.expect("room");
            let (socket, mut client, mut session) = a_client(&config).await;
            let handshake = thread::spawn(move || session.complete_io(&mut client).map(drop));
            let opened = Connection::open(acceptor, socket, &slot).await;
            assert!(opened.is_ok() && handshake.join().is_ok());
            let _others = [slots.enter().await, slots.enter().await];
            let is_closed = async |slot: &Slot| {
                let closed = timeout(Duration::ZERO, slot.revoked()).await;
                closed.is_ok()
            };
            assert!(is_closed(&silent).await && !is_closed(&slot).await);
        });
    }
}
