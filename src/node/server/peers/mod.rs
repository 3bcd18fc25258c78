//! Connections to the other controllers.
//!
//! Each peer has two: one for requests that the peer may hold for long (Fetch), and one for requests that must
//! not wait behind those (Vote and others). A connection carries one request at a time. It is opened in
//! advance: when a leader fails, all its clients connect to the other voters, and voters must not have to queue
//! behind them to reach each other.
//!
//! A firewall may forget connections without a reset. So if one times out, all that were silent for as long are closed,
//! too. Otherwise each would cost a timeout of its own.
//!
//! The name of a peer may resolve to another node, either for a moment or as one of several addresses. If an
//! answer shows that it may come from another node, the connection is closed. The name is then resolved again,
//! and the next address is tried first. The addresses of a bootstrap server are asked in turn until the node has a
//! leader.

mod connection;
mod failure;
mod link;

use std::{collections::BTreeMap, fmt, sync::Arc, time::Duration};

use kraftd_controller::RequestId;
use kraftd_protocol::{
    NodeId,
    api::{ApiKey, Request},
};
use kraftd_raft::{Peer, SendError};
use kraftd_security::sasl::Login;
use tokio::{
    runtime::Handle,
    sync::{mpsc, watch},
    time::Instant,
};

use self::link::{KnownPeer, Link, Outgoing, Purpose};
use super::{
    clock::Clock, inbox::Inbox, input::Input, metrics::Traffic, peer_responses::PeerResponses,
    security::Tls,
};

/// Where a peer listens.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PeerAddress {
    pub id: Peer,
    pub host: String,
    pub port: u16,
}

impl fmt::Display for PeerAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Peer::Node(id) = self.id {
            write!(f, "{id} ")?;
        }
        write!(f, "at {}:{}", self.host, self.port)
    }
}

/// State shared by all links.
pub(crate) struct LinkContext {
    pub own_id: NodeId,
    /// `controller.quorum.request.timeout.ms`.
    pub request_timeout: Duration,
    pub clock: Clock,
    pub peer_responses: Arc<PeerResponses>,
    pub traffic: Arc<Traffic>,
    pub inbox: Arc<Inbox>,
    /// `None` if the controllers do not use TLS.
    pub tls: Option<Arc<Tls>>,
    /// `None` if the controllers do not authenticate to each other with SASL.
    pub login: Option<Arc<Login>>,
    /// When the last request was sent that has timed out on an open connection.
    pub silent_since: watch::Sender<Option<Instant>>,
}

/// The links to all peers.
pub(crate) struct Peers {
    runtime: Handle,
    context: Arc<LinkContext>,
    links: BTreeMap<Peer, Links>,
    /// What the links have found out. It outlasts them, because a peer may get an earlier address again.
    known: BTreeMap<PeerAddress, Arc<KnownPeer>>,
}

/// The two links to a peer. Their tasks end when this is dropped.
struct Links {
    address: PeerAddress,
    replication: mpsc::UnboundedSender<Outgoing>,
    election: mpsc::UnboundedSender<Outgoing>,
}

impl Peers {
    /// Starts two tasks for each of these peers, which are the other static voters.
    pub(super) fn start(
        runtime: &Handle,
        addresses: Vec<PeerAddress>,
        context: LinkContext,
    ) -> Peers {
        let mut peers = Peers {
            runtime: runtime.clone(),
            context: Arc::new(context),
            links: BTreeMap::new(),
            known: BTreeMap::new(),
        };
        addresses
            .into_iter()
            .for_each(|address| peers.connect(address));
        peers
    }

    /// Starts two tasks for a peer. They replace those for an earlier address.
    pub(super) fn connect(&mut self, address: PeerAddress) {
        let known = self.links.get(&address.id);
        if known.is_some_and(|known| known.address == address) {
            return;
        }
        self.context.peer_responses.expect(
            self.context.own_id,
            address.id,
            &address.host,
            address.port,
        );
        let known = self.known.entry(address.clone());
        let known = known.or_insert_with(|| Arc::new(KnownPeer::new())).clone();
        let start = |purpose| {
            let (requests, outgoing) = mpsc::unbounded_channel();
            let (context, known) = (self.context.clone(), known.clone());
            let link = Link::new(address.clone(), purpose, context, known);
            self.runtime.spawn(link.run(outgoing));
            requests
        };
        let links = Links {
            replication: start(Purpose::Replication),
            election: start(Purpose::Election),
            address: address.clone(),
        };
        self.links.insert(address.id, links);
    }

    /// Closes the links to all peers except these, because the voters have changed.
    pub(super) fn retain(&mut self, is_needed: impl Fn(Peer) -> bool) {
        self.links.retain(|id, _| is_needed(*id));
        self.known.retain(|address, _| is_needed(address.id));
        self.context.peer_responses.retain(is_needed);
    }

    pub(super) fn send(&self, to: Peer, id: RequestId, request: Request) {
        let Some(links) = self.links.get(&to) else {
            // The node has lost the address of a peer that is no voter.
            return self.context.inbox.push(Input::Response {
                from: to,
                id,
                outcome: Err(SendError::Disconnected),
            });
        };
        let since = Instant::now();
        let outgoing = Outgoing { id, request, since };
        let link = match outgoing.request.api_key() {
            // This link has just lost its connection. That of the other one may be broken, too, without a sign.
            _ if outgoing.checks_leader() => &links.replication,
            // UpdateRaftVoter blocks the next Fetch, so it must not queue on the election link.
            ApiKey::FETCH | ApiKey::FETCH_SNAPSHOT | ApiKey::UPDATE_RAFT_VOTER => {
                &links.replication
            }
            _ => &links.election,
        };
        let _ending = link.send(outgoing);
    }
}
