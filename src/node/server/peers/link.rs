//! One of the two links to a peer. It opens connections and sends requests over them, one at a time.

use std::{
    collections::VecDeque,
    future::pending,
    io, mem,
    net::SocketAddr,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use kraftd_controller::RequestId;
use kraftd_protocol::{
    ErrorCode,
    api::{Request, Response},
    quorum_answer::{QuorumResponse, only_leaders_serve},
};
use kraftd_raft::{self as raft, Peer, SendError};
use tokio::{
    net::{TcpStream, lookup_host},
    sync::mpsc,
    task::JoinHandle,
    time::{Instant, sleep, timeout},
};
use tracing::{info, warn};

use super::{LinkContext, PeerAddress, connection::Connection, failure::Failure};
use crate::server::{input::Input, listener, security::Stream};

/// How long a link is idle without a connection before it opens one in advance.
const CONNECT_AFTER: Duration = Duration::from_secs(1);

/// How long a link asks one address of a bootstrap server. A node asks only while it has no leader, so a server that it
/// still asks after this time has not helped. Without this delay, each request would need a new connection.
const NEXT_BOOTSTRAP_ADDRESS_AFTER: Duration = Duration::from_millis(250);

/// What a link is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Purpose {
    /// What a follower asks of its leader. If the peer closes this connection, the leader may have failed.
    Replication,
    /// Everything else.
    Election,
}

/// A request to the peer.
pub(crate) struct Outgoing {
    pub id: RequestId,
    pub request: Request,
    /// When the link got the request.
    pub since: Instant,
}

impl Outgoing {
    /// Whether the request asks if the leader is alive, after its connection has broken.
    pub(super) fn checks_leader(&self) -> bool {
        matches!(self.id, RequestId::Raft(id) if id.purpose == raft::Purpose::CheckLeader)
    }

    /// Whether the core no longer needs a response, because it has sent the peer something newer or has waited for too
    /// long. Such a request must not be sent. The peer may have a new disk since, and would take an old Vote for one of
    /// a new quorum (`raft/amnesia.rs`).
    fn is_outdated(&self, queue: &VecDeque<Outgoing>, limit: Duration) -> bool {
        let kind = mem::discriminant(&self.id);
        let mut kinds = queue.iter().map(|newer| mem::discriminant(&newer.id));
        self.since.elapsed() >= limit || kinds.any(|newer| newer == kind)
    }
}

/// What both links to a peer have found out about it.
pub(crate) struct KnownPeer {
    /// Whether the peer was reachable last time. An unreachable peer is logged only once.
    is_reachable: AtomicBool,
    /// Whether the peer has accepted connections, but refused authentication or requests, since its last response.
    refuses_requests: AtomicBool,
    /// The addresses to which its name resolved last time, in the order in which they are tried.
    addresses: Mutex<Vec<SocketAddr>>,
}

impl KnownPeer {
    pub(super) fn new() -> KnownPeer {
        KnownPeer {
            is_reachable: AtomicBool::new(true),
            refuses_requests: AtomicBool::new(false),
            addresses: Mutex::default(),
        }
    }

    fn addresses(&self) -> MutexGuard<'_, Vec<SocketAddr>> {
        self.addresses
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Saves the result of a lookup. New addresses come first. The others keep their order, whatever order DNS gives
    /// them.
    fn resolved(&self, mut found: Vec<SocketAddr>) {
        let mut addresses = self.addresses();
        found.sort_by_key(|address| addresses.iter().position(|known| known == address));
        *addresses = found;
    }

    /// Moves an address behind the others, because it was unreachable or may lead to another node.
    fn try_last(&self, address: SocketAddr) {
        self.addresses().sort_by_key(|known| *known == address);
    }
}

/// The connection to one peer for one purpose.
pub(super) struct Link {
    address: PeerAddress,
    purpose: Purpose,
    client_id: String,
    context: Arc<LinkContext>,
    known: Arc<KnownPeer>,
    /// The address of the last connection.
    connected_to: Option<SocketAddr>,
    /// The address at which the peer has last answered a request.
    answered_at: Option<SocketAddr>,
    /// When the last connection was opened.
    connected_at: Instant,
    /// When that connection has last proven to work.
    worked_at: Instant,
    /// The running lookup of the name, which saves its result in `known`. It may take longer than a request.
    lookup: Option<JoinHandle<io::Result<()>>>,
}

/// How long the peer may hold a request before it answers.
fn held(request: &Request) -> Duration {
    match request {
        Request::Fetch(fetch) => Duration::from_millis(fetch.max_wait_ms.max(0) as u64),
        _ => Duration::ZERO,
    }
}

/// Whether a response shows that it comes, or may come, from another node than `peer`.
fn may_come_from_another_node(peer: Peer, response: &Response) -> bool {
    let Some(QuorumResponse { error, partition }) = QuorumResponse::of(response) else {
        return false;
    };
    // The whole request was rejected, because the other node belongs to another cluster or is this node itself.
    let Some(partition) = partition.filter(|_| error.is_ok()) else {
        return true;
    };
    match partition.error {
        ErrorCode::INVALID_VOTER_KEY => true,
        ErrorCode::NONE if only_leaders_serve(response) => partition
            .leader
            .known()
            .is_some_and(|leader| Peer::Node(leader) != peer),
        // A leader that has resigned also answers this. Connecting to it again does no harm.
        ErrorCode::NOT_LEADER_OR_FOLLOWER if only_leaders_serve(response) => {
            Peer::Node(partition.leader) == peer
        }
        _ => false,
    }
}

impl Link {
    pub(super) fn new(
        address: PeerAddress,
        purpose: Purpose,
        context: Arc<LinkContext>,
        known: Arc<KnownPeer>,
    ) -> Link {
        Link {
            address,
            purpose,
            client_id: format!("raft-client-{}", context.own_id),
            context,
            known,
            connected_to: None,
            answered_at: None,
            connected_at: Instant::now(),
            worked_at: Instant::now(),
            lookup: None,
        }
    }

    /// Sends each request as soon as the one before it has its response.
    pub(super) async fn run(mut self, mut outgoing: mpsc::UnboundedReceiver<Outgoing>) {
        let mut connection: Option<Connection> = None;
        let mut queue = VecDeque::new();
        loop {
            let next = match &mut connection {
                _ if !queue.is_empty() => queue.pop_front(),
                None => tokio::select! {
                    biased;
                    next = outgoing.recv() => next,
                    made = self.connect_in_advance() => {
                        connection = made;
                        continue;
                    }
                },
                Some(open) => tokio::select! {
                    biased;
                    next = outgoing.recv() => next,
                    () = open.closed() => {
                        connection = None;
                        self.disconnected();
                        continue;
                    }
                    () = self.doubted() => {
                        connection = None;
                        continue;
                    }
                },
            };
            // The peer is no longer needed, or has moved.
            let Some(next) = next else {
                return;
            };
            queue.extend(std::iter::from_fn(|| outgoing.try_recv().ok()));
            let outcome = if next.is_outdated(&queue, self.context.request_timeout) {
                Err(SendError::TimedOut)
            } else {
                let newer = async {
                    match outgoing.recv().await {
                        Some(newer) => queue.push_back(newer),
                        None => pending().await,
                    }
                };
                self.exchange_unless_abandoned(&mut connection, &next, newer)
                    .await
            };
            self.context.inbox.push(Input::Response {
                from: self.address.id,
                id: next.id,
                outcome,
            });
        }
    }

    /// Gives up a request, and closes its connection, if that connection is doubted, or if a `newer` request replaces a
    /// Fetch. The response to that Fetch could occupy a slow link for long.
    async fn exchange_unless_abandoned(
        &mut self,
        connection: &mut Option<Connection>,
        outgoing: &Outgoing,
        newer: impl Future<Output = ()>,
    ) -> Result<Response, SendError> {
        let (doubted, was_connected) = (self.doubted(), connection.is_some());
        // If each new Fetch ended the attempt to connect, a slow one would never succeed.
        let is_replaceable = was_connected && self.purpose == Purpose::Replication;
        let outcome = tokio::select! {
            biased;
            outcome = self.exchange(connection, outgoing) => Some(outcome),
            () = newer, if is_replaceable => None,
            () = doubted, if was_connected => None,
        };
        connection.take_if(|_| outcome.is_none());
        outcome.unwrap_or(Err(SendError::TimedOut))
    }

    /// Ends when another connection has timed out, and no response has arrived on this one meanwhile.
    fn doubted(&self) -> impl Future<Output = ()> + use<> {
        let mut silent_since = self.context.silent_since.subscribe();
        let worked_at = Some(self.worked_at);
        async move {
            let _sender_lives = silent_since.wait_for(|since| *since > worked_at).await;
        }
    }

    /// Records that the peer serves this node, and logs it if it did not before.
    fn reached(&self) {
        self.known.refuses_requests.store(false, Ordering::Relaxed);
        if !self.known.is_reachable.swap(true, Ordering::Relaxed) {
            info!("controller {} is now reachable", self.address);
        }
    }

    /// Makes the next connection begin with another address than the last one, if the name has several.
    fn try_next_address(&self) {
        if let Some(address) = self.connected_to {
            self.known.try_last(address);
        }
    }

    /// Tells the core that the peer closed the connection for Fetch.
    fn disconnected(&self) {
        if self.purpose == Purpose::Replication
            && let Peer::Node(peer) = self.address.id
        {
            self.context.inbox.push(Input::Disconnected { peer });
        }
    }

    async fn exchange(
        &mut self,
        connection: &mut Option<Connection>,
        outgoing: &Outgoing,
    ) -> Result<Response, SendError> {
        let request = &outgoing.request;
        let was_connected = connection.is_some();
        let context = self.context.clone();
        let LinkContext {
            clock,
            peer_responses,
            ..
        } = &*context;
        let limit = context.request_timeout + held(request);
        let (peer, begun) = (self.address.id, Instant::now());
        let attempt = timeout(limit, self.attempt(connection, outgoing, limit)).await;
        let now_ms = clock.now().wall_clock_ms;
        let failure = match attempt.unwrap_or(Err(Failure::TimedOut(limit))) {
            Ok(response) => {
                (self.answered_at, self.worked_at) = (self.connected_to, Instant::now());
                peer_responses.answered(peer, now_ms, request, &response);
                self.reached();
                let has_not_helped = matches!(peer, Peer::Bootstrap(_))
                    && self.connected_at.elapsed() >= NEXT_BOOTSTRAP_ADDRESS_AFTER;
                if has_not_helped || may_come_from_another_node(peer, &response) {
                    *connection = None;
                    self.try_next_address();
                }
                return Ok(response);
            }
            Err(Failure::Io(error)) if !was_connected && connection.is_some() => {
                Failure::Unanswered(error)
            }
            Err(failure) => failure,
        };
        peer_responses.failed(peer, now_ms, request, failure.kind(), failure.to_string());
        if let Failure::UnsupportedVersion = failure {
            return Err(failure.send_error());
        }
        *connection = None;
        if !was_connected {
            self.try_next_address();
        } else if let Failure::Io(_) = &failure {
            self.disconnected();
        } else if let Failure::TimedOut(_) = &failure {
            context.silent_since.send_replace(Some(begun));
        }
        let refuses = matches!(
            failure,
            Failure::Refused(_) | Failure::Unanswered(_) | Failure::Tls { .. }
        );
        let is_new = refuses && !self.known.refuses_requests.swap(true, Ordering::Relaxed);
        let was_reachable = self.known.is_reachable.swap(false, Ordering::Relaxed);
        if is_new && let Failure::Refused(_) = failure {
            warn!("controller {} {failure}", self.address);
        } else if was_reachable || is_new {
            info!("controller {} {failure}", self.address);
        }
        Err(failure.send_error())
    }

    async fn attempt(
        &mut self,
        connection: &mut Option<Connection>,
        outgoing: &Outgoing,
        limit: Duration,
    ) -> Result<Response, Failure> {
        let begun = Instant::now();
        // A container's name may vanish with its process. A lookup may then take longer than its address lasts.
        let address = self.answered_at.filter(|_| outgoing.checks_leader());
        let connection = match connection {
            Some(connection) => connection,
            None => connection.insert(self.connect(address).await?),
        };
        // The process may have been suspended meanwhile, and the timeout is checked only after this.
        if begun.elapsed() >= limit {
            return Err(Failure::TimedOut(limit));
        }
        connection
            .ask(&outgoing.request, &self.context, &self.client_id)
            .await
    }

    /// Opens a connection while there is nothing to send. Failures are not reported: they matter only if a
    /// request fails.
    async fn connect_in_advance(&mut self) -> Option<Connection> {
        sleep(CONNECT_AFTER).await;
        let made = timeout(self.context.request_timeout, self.connect(None)).await;
        made.ok()?.ok()
    }

    /// Resolves the name of the peer. This is done for each connection, so that changes of DNS or /etc/hosts take
    /// effect at once. If the name does not resolve in time, returns the addresses that are known: voters must be
    /// able to elect a leader while DNS is down.
    async fn resolve(&mut self) -> Result<Vec<SocketAddr>, Failure> {
        // The result of an earlier lookup may be out of date.
        self.lookup.take_if(|earlier| earlier.is_finished());
        let lookup = self.lookup.get_or_insert_with(|| {
            let address = (self.address.host.clone(), self.address.port);
            let known = self.known.clone();
            tokio::spawn(async move {
                known.resolved(lookup_host(address).await?.collect());
                Ok(())
            })
        });
        let limit = if self.known.addresses().is_empty() {
            Duration::MAX
        } else {
            // Leave most of the time for the connection.
            self.context.request_timeout / 4
        };
        let ended = timeout(limit, lookup).await;
        if ended.is_ok() {
            self.lookup = None;
        }
        if let Ok(Ok(Err(error))) = ended
            && self.known.addresses().is_empty()
        {
            return Err(Failure::UnknownName(error));
        }
        Ok(self.known.addresses().clone())
    }

    /// Connects to this address, or else to those of the name.
    async fn connect(&mut self, address: Option<SocketAddr>) -> Result<Connection, Failure> {
        self.connected_to = None;
        let addresses = match address {
            Some(address) => vec![address],
            None => self.resolve().await?,
        };
        let socket = self.connect_any(&addresses).await?;
        listener::set_up(&socket)?;
        self.connected_to = socket.peer_addr().ok();
        let stream = match &self.context.tls {
            Some(tls) => tls.connect(socket, &self.address.host).await?,
            None => Stream::Plain(socket),
        };
        let connection = Connection::open(stream, &self.context, &self.client_id).await?;
        (self.connected_at, self.worked_at) = (Instant::now(), Instant::now());
        // Without SASL, a new connection does not show that the peer serves this node.
        if self.context.login.is_some() || !self.known.refuses_requests.load(Ordering::Relaxed) {
            self.reached();
        }
        Ok(connection)
    }

    /// Connects to the first address that accepts. Each address gets an equal share of the timeout, so that one
    /// that does not respond leaves time for the others.
    async fn connect_any(&mut self, addresses: &[SocketAddr]) -> Result<TcpStream, Failure> {
        let share = self.context.request_timeout / (addresses.len().max(1) as u32);
        let mut failure = Failure::TimedOut(share);
        let answered_at = self.answered_at.filter(|it| addresses.contains(it));
        for address in addresses {
            let newest = match timeout(share, TcpStream::connect(address)).await {
                Ok(Ok(stream)) => return Ok(stream),
                Ok(Err(error)) => error.into(),
                Err(_elapsed) => Failure::TimedOut(share),
            };
            // The peer may never have listened at its other addresses, so a refusal there proves nothing.
            if answered_at.map_or(!matches!(newest, Failure::TimedOut(_)), |it| it == *address) {
                failure = newest;
            }
            self.known.try_last(*address);
        }
        Err(failure)
    }
}

#[cfg(test)]
mod tests {
    use kraftd_protocol::messages::{
        begin_quorum_epoch::BeginQuorumEpochRequest,
        controller_registration::ControllerRegistrationRequest, vote::VoteRequest,
    };

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(2);

    fn outgoing(id: RequestId, request: impl Into<Request>) -> Outgoing {
        Outgoing {
            id,
            request: request.into(),
            since: Instant::now(),
        }
    }

    #[test]
    fn each_address_gets_its_turn_in_whatever_order_dns_answers() {
        let [a, b, c] = [1, 2, 3].map(|host| SocketAddr::from(([192, 0, 2, host], 9093)));
        let known = KnownPeer::new();
        let tried = [[a, b, c], [a, c, b], [b, a, c], [c, b, a]].map(|found| {
            known.resolved(found.to_vec());
            let first = known.addresses()[0];
            known.try_last(first);
            first
        });
        assert_eq!(tried, [a, b, c, a]);
    }

    #[test]
    fn a_vote_is_not_sent_once_its_candidate_leads() {
        let vote = outgoing(
            RequestId::Raft(raft::RequestId {
                number: 1,
                purpose: raft::Purpose::Ballot,
            }),
            VoteRequest::default(),
        );
        let registration = outgoing(
            RequestId::Registration(2),
            ControllerRegistrationRequest::default(),
        );
        let begin = outgoing(
            RequestId::Raft(raft::RequestId {
                number: 3,
                purpose: raft::Purpose::Ballot,
            }),
            BeginQuorumEpochRequest::default(),
        );
        let mut queue = VecDeque::from([registration]);
        assert!(!vote.is_outdated(&queue, TIMEOUT));
        queue.push_back(begin);
        assert!(vote.is_outdated(&queue, TIMEOUT));
        assert!(!queue[0].is_outdated(&VecDeque::new(), TIMEOUT));
    }

    #[test]
    fn a_request_is_not_sent_after_the_core_has_given_it_up() {
        let vote = outgoing(
            RequestId::Raft(raft::RequestId {
                number: 1,
                purpose: raft::Purpose::Ballot,
            }),
            VoteRequest::default(),
        );
        assert!(!vote.is_outdated(&VecDeque::new(), TIMEOUT));
        assert!(vote.is_outdated(&VecDeque::new(), Duration::ZERO));
    }
}
