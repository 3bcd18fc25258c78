//! Records the last response and the last failure of each other controller, for the status of the node.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
};

use kraftd_protocol::{
    ErrorCode, NodeId,
    api::{ApiKey, Request, Response},
    quorum_answer::QuorumResponse,
};
use kraftd_raft::Peer;
use tracing::warn;

use crate::{
    config::listeners::host_port,
    status::{PeerAnswer, PeerFailure, PeerStatus},
    transport::PeerError,
};

/// The responses of all peers. The links to the peers update it after each request.
pub struct PeerResponses {
    peers: Mutex<BTreeMap<Peer, PeerStatus>>,
}

impl PeerResponses {
    pub fn new() -> PeerResponses {
        PeerResponses {
            peers: Mutex::new(BTreeMap::new()),
        }
    }

    /// Adds a peer, or forgets the responses from its earlier address.
    pub fn expect(&self, own: NodeId, peer: Peer, host: &str, port: u16) {
        let id = match peer {
            Peer::Node(id) => id,
            // The JSON numbers them as `KafkaRaftClient` does.
            Peer::Bootstrap(at) => NodeId(-2 - at as i32),
            Peer::OldAddress => own,
            // The status has one entry for each voter.
            Peer::NewAddress(_) => return,
        };
        let status = PeerStatus {
            id,
            host: host.to_owned(),
            port,
            last_answers: BTreeMap::new(),
            last_failure: None,
        };
        self.peers().insert(peer, status);
    }

    pub fn retain(&self, is_needed: impl Fn(Peer) -> bool) {
        self.peers().retain(|id, _| is_needed(*id));
    }

    pub fn answered(&self, peer: Peer, at_ms: i64, request: &Request, response: &Response) {
        // A node rejects its own question if its old address still leads to it.
        let may_be_own = peer == Peer::OldAddress;
        if let Some(peer) = self.peers().get_mut(&peer) {
            let api = request.api_key().name();
            let (error, answer) = summarize(at_ms, request, response);
            let before = peer.last_answers.insert(api.to_owned(), answer);
            peer.last_failure = None;
            if !may_be_own && before.is_none_or(|before| before.error != error.name()) {
                log_rejection(peer, api, error);
            }
        }
    }

    pub fn failed(
        &self,
        peer: Peer,
        at_ms: i64,
        request: &Request,
        kind: PeerError,
        reason: String,
    ) {
        if let Some(peer) = self.peers().get_mut(&peer) {
            let before = peer.last_failure.take();
            peer.last_failure = Some(PeerFailure {
                at_ms,
                since_ms: before.as_ref().map_or(at_ms, |failure| failure.since_ms),
                attempts: before.map_or(0, |failure| failure.attempts) + 1,
                api: request.api_key().name().to_owned(),
                kind,
                reason,
            });
        }
    }

    pub fn all(&self) -> Vec<PeerStatus> {
        self.peers().values().cloned().collect()
    }

    fn peers(&self) -> MutexGuard<'_, BTreeMap<Peer, PeerStatus>> {
        self.peers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Logs that a peer rejected a request, unless the error only means that another node is the leader.
fn log_rejection(peer: &PeerStatus, api: &str, error: ErrorCode) {
    let remedy = match error {
        _ if error.is_ok() || error.is_leader_change() => return,
        // The core logs this one, with the ids of both clusters.
        ErrorCode::INCONSISTENT_CLUSTER_ID => return,
        // Before Kafka 4.1, a leader of static voters does not need their data.
        ErrorCode::UNSUPPORTED_VERSION if api == ApiKey::UPDATE_RAFT_VOTER.name() => return,
        // The leader first tries a new address. The core logs this one, too.
        ErrorCode::REQUEST_TIMED_OUT if api == ApiKey::UPDATE_RAFT_VOTER.name() => return,
        ErrorCode::INVALID_VOTER_KEY => {
            " A different voter listens at this address, or the voter has a new disk. Correct controller.quorum.voters, or \
             remove the voter"
        }
        _ => "",
    };
    let (id, address) = (peer.id, host_port(&peer.host, peer.port));
    let meaning = match error {
        // Kafka's text blames the client library.
        ErrorCode::INVALID_REQUEST => "see its log for the cause",
        _ => error.message(),
    };
    warn!("controller {id} at {address} rejected {api}: {error}, {meaning}{remedy}");
}

fn of_error(error: ErrorCode) -> QuorumResponse {
    QuorumResponse {
        error,
        partition: None,
    }
}

/// Returns the error of a response, and what it says about the quorum.
fn summarize(at_ms: i64, request: &Request, response: &Response) -> (ErrorCode, PeerAnswer) {
    let QuorumResponse { error, partition } = match response {
        Response::ControllerRegistration(response) => of_error(response.error_code),
        Response::ApiVersions(response) => of_error(response.error_code),
        Response::AddRaftVoter(response) => of_error(response.error_code),
        Response::RemoveRaftVoter(response) => of_error(response.error_code),
        Response::UpdateRaftVoter(response) => of_error(response.error_code),
        response => {
            QuorumResponse::of(response).expect("a controller sends no other requests to its peers")
        }
    };
    let refused = partition
        .map(|partition| partition.error)
        .filter(|_| error.is_ok());
    let error = refused.unwrap_or(error);
    let mut answer = PeerAnswer {
        at_ms,
        error: error.name().to_owned(),
        leader_id: partition.and_then(|partition| partition.leader.known()),
        leader_epoch: partition.and_then(|partition| partition.epoch.known()),
        ..PeerAnswer::default()
    };
    if let (Request::Vote(request), Response::Vote(response)) = (request, response) {
        let mut requests = request.topics.iter().flat_map(|topic| &topic.partitions);
        let mut responses = response.topics.iter().flat_map(|topic| &topic.partitions);
        answer.pre_vote = requests.next().map(|partition| partition.pre_vote);
        answer.vote_granted = responses.next().map(|partition| partition.vote_granted);
    }
    if let Response::Fetch(response) = response {
        let mut responses = response.responses.iter().flat_map(|it| &it.partitions);
        answer.high_watermark = responses.next().and_then(|it| it.high_watermark.known());
    }
    (error, answer)
}
