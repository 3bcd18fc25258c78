//! Tracks the requests in flight: at most one to each peer in the present role, and a backoff after each
//! failure (`org.apache.kafka.raft.RequestManager`).

use std::collections::BTreeMap;

use kraftd_base::time::{Now, Time};
use kraftd_protocol::{NodeId, Uuid};

/// The receiver of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Peer {
    /// A voter, a leader, or a node that is being added.
    Node(NodeId),
    /// The entry of `controller.quorum.bootstrap.servers` with this index. Its node id is unknown.
    Bootstrap(usize),
    /// The address that the log has for this node, which has started at another one.
    OldAddress,
    /// The address that a voter advertises, before the log has it.
    NewAddress(NodeId),
}

impl Peer {
    pub fn node(self) -> Option<NodeId> {
        match self {
            Peer::Node(id) => Some(id),
            Peer::Bootstrap(_) | Peer::OldAddress | Peer::NewAddress(_) => None,
        }
    }
}

impl From<NodeId> for Peer {
    fn from(id: NodeId) -> Peer {
        Peer::Node(id)
    }
}

/// Identifies a sent request. Its outcome comes back with this id, and so with its purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId {
    pub number: u64,
    pub purpose: Purpose,
}

/// Why a request was sent. Vote and Fetch requests each serve several purposes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Purpose {
    /// To get a vote or pre-vote.
    Ballot,
    /// An amnesiac voter asks for the epoch of another.
    AskEpoch,
    /// To learn whether a bootstrap server is this voter.
    FindVoter(NodeId),
    /// To learn whether this replica still runs at its old address.
    FindOriginal,
    FindLeader,
    /// To copy the leader's log or snapshot.
    Replicate,
    /// To announce this leader. The request may also ask a static voter whether it has this directory.
    Announce(Option<Uuid>),
    Resign,
    /// To learn the levels of kraft.version of a new voter.
    AskVersions,
    /// To change what the voters say of this node.
    Membership,
    /// To get the pre-vote of the leader after its connection has broken. The request needs a new connection.
    CheckLeader,
    /// To learn whether this voter answers at its new address.
    TryAddress(NodeId),
}

impl Purpose {
    /// Returns whether only the addressed replica can accept the request.
    pub(super) fn names_receiver(self) -> bool {
        use Purpose::*;
        match self {
            Ballot | CheckLeader | AskEpoch | FindVoter(_) | FindOriginal | Announce(_)
            | TryAddress(_) => true,
            FindLeader | Replicate | Resign | AskVersions | Membership => false,
        }
    }
}

#[derive(Clone, Debug)]
pub(super) struct Requests {
    next_id: u64,
    peers: BTreeMap<Peer, Link>,
    retry_backoff_ms: u64,
    max_backoff_ms: u64,
}

#[derive(Clone, Debug, Default)]
struct Link {
    /// The request whose response the present role waits for.
    in_flight: Option<RequestId>,
    retry_at: Time,
    failures: u32,
}

impl Requests {
    pub(crate) fn new(retry_backoff_ms: u64, max_backoff_ms: u64) -> Requests {
        Requests {
            next_id: 0,
            peers: BTreeMap::new(),
            retry_backoff_ms,
            max_backoff_ms,
        }
    }

    /// Returns whether a request can be sent to the peer now.
    pub(crate) fn ready(&self, peer: impl Into<Peer>, now: Time) -> bool {
        self.ready_at(peer).is_some_and(|at| at <= now)
    }

    /// Returns when a request can be sent to the peer, or `None` while one is in flight.
    pub(crate) fn ready_at(&self, peer: impl Into<Peer>) -> Option<Time> {
        match self.peers.get(&peer.into()) {
            None => Some(Time::default()),
            Some(peer) => peer.in_flight.is_none().then_some(peer.retry_at),
        }
    }

    /// Registers a new request to the peer and returns its id.
    pub(crate) fn sent(&mut self, peer: impl Into<Peer>, purpose: Purpose) -> RequestId {
        let id = RequestId {
            number: self.next_id,
            purpose,
        };
        self.next_id += 1;
        self.peers.entry(peer.into()).or_default().in_flight = Some(id);
        id
    }

    /// Returns whether the present role waits for the response to this request.
    pub(crate) fn awaits(&self, peer: impl Into<Peer>, id: RequestId) -> bool {
        let peer = self.peers.get(&peer.into());
        peer.is_some_and(|peer| peer.in_flight == Some(id))
    }

    /// Removes a request that got a response or failed. Returns whether the present role was waiting for it.
    pub(crate) fn finished(&mut self, peer: impl Into<Peer>, id: RequestId) -> bool {
        let Some(peer) = self.peers.get_mut(&peer.into()) else {
            return false;
        };
        let awaited = peer.in_flight == Some(id);
        if awaited {
            peer.in_flight = None;
        }
        awaited
    }

    /// Returns whether the last request to the peer failed, or got no useful response.
    pub(crate) fn is_failing(&self, peer: impl Into<Peer>) -> bool {
        self.peers
            .get(&peer.into())
            .is_some_and(|peer| peer.failures > 0)
    }

    /// Resets the backoff after a good response.
    pub(crate) fn succeeded(&mut self, peer: impl Into<Peer>) {
        self.peers.entry(peer.into()).or_default().failures = 0;
    }

    /// Delays the next request to the peer because it did not answer, or not usefully. The delay grows with
    /// each failure.
    pub(crate) fn back_off(&mut self, peer: impl Into<Peer>, now: Now) {
        self.back_off_within((self.retry_backoff_ms, self.max_backoff_ms), peer, now);
    }

    /// Like [`Requests::back_off`], with another first and longest delay.
    pub(crate) fn back_off_within(
        &mut self,
        (first_ms, max_ms): (u64, u64),
        peer: impl Into<Peer>,
        now: Now,
    ) {
        let peer = self.peers.entry(peer.into()).or_default();
        let pause_ms = pause_ms(peer.failures, first_ms, max_ms);
        peer.failures += 1;
        peer.retry_at = now.time.plus_ms(pause_ms);
    }

    /// Forgets the request to the peer and its backoff, so that the peer can be asked again at once.
    pub(crate) fn forget_one(&mut self, peer: impl Into<Peer>) {
        self.peers.remove(&peer.into());
    }

    /// Forgets all requests and backoffs, because the role has changed.
    pub(crate) fn forget(&mut self) {
        // The request to its old address stays in flight. That address may lead to this node, which would mistake a
        // repeated request for one from a copy of its disk.
        self.peers.retain(|peer, _| *peer == Peer::OldAddress);
    }
}

/// Returns the backoff after `failures` earlier failures: it doubles each time, up to a limit.
pub(super) fn pause_ms(failures: u32, first_ms: u64, max_ms: u64) -> u64 {
    let doubled = first_ms.saturating_mul(1 << failures.min(20));
    doubled.min(max_ms.max(first_ms))
}
