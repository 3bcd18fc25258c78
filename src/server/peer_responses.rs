//! Records the last response and the last failure of each other controller, for the status of the node.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
};

use serde::{Deserialize, Serialize};
use tracing::warn;

use super::{peers::PeerAddress, trouble::Trouble};
use crate::{
    config::listeners::host_port,
    protocol::{
        Epoch, ErrorCode, NodeId, Offset,
        api::{ApiKey, Request, Response},
        quorum_answer::QuorumResponse,
    },
};

/// The responses of all peers. The links to the peers update it after each request.
pub struct PeerResponses {
    peers: Mutex<BTreeMap<NodeId, PeerStatus>>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PeerStatus {
    pub id: NodeId,
    pub host: String,
    pub port: u16,
    /// The last response of each API, by the name of the API.
    pub last_answers: BTreeMap<String, PeerAnswer>,
    /// The last failure, if there has been no response since.
    pub last_failure: Option<PeerFailure>,
}

/// What a response says about the quorum. Times are milliseconds since 1970.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PeerAnswer {
    pub at_ms: i64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pre_vote: Option<bool>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vote_granted: Option<bool>,
    pub error: String,
    pub leader_id: Option<NodeId>,
    pub leader_epoch: Option<Epoch>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub high_watermark: Option<Offset>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PeerFailure {
    pub at_ms: i64,
    /// The time of the first failure since the last response. `attempts` is the number of failures since then.
    pub since_ms: i64,
    pub attempts: u32,
    pub api: String,
    pub trouble: Trouble,
    pub reason: String,
}

impl PeerResponses {
    pub fn new() -> PeerResponses {
        PeerResponses {
            peers: Mutex::new(BTreeMap::new()),
        }
    }

    /// Adds a peer, or forgets the responses from its earlier address.
    pub fn expect(&self, PeerAddress { id, host, port }: &PeerAddress) {
        let silent = PeerStatus {
            id: *id,
            host: host.clone(),
            port: *port,
            last_answers: BTreeMap::new(),
            last_failure: None,
        };
        self.peers().insert(*id, silent);
    }

    pub fn retain(&self, is_needed: impl Fn(NodeId) -> bool) {
        self.peers().retain(|id, _| is_needed(*id));
    }

    pub fn answered(&self, peer: NodeId, at_ms: i64, request: &Request, response: &Response) {
        if let Some(peer) = self.peers().get_mut(&peer) {
            let api = request.api_key().name();
            let (error, answer) = answer(at_ms, request, response);
            let before = peer.last_answers.insert(api.to_owned(), answer);
            peer.last_failure = None;
            if before.is_none_or(|before| before.error != error.name()) {
                peer.tell_refusal(api, error);
            }
        }
    }

    pub fn failed(
        &self,
        peer: NodeId,
        at_ms: i64,
        request: &Request,
        trouble: Trouble,
        reason: String,
    ) {
        if let Some(peer) = self.peers().get_mut(&peer) {
            let before = peer.last_failure.take();
            peer.last_failure = Some(PeerFailure {
                at_ms,
                since_ms: before.as_ref().map_or(at_ms, |failure| failure.since_ms),
                attempts: before.map_or(0, |failure| failure.attempts) + 1,
                api: request.api_key().name().to_owned(),
                trouble,
                reason,
            });
        }
    }

    pub fn all(&self) -> Vec<PeerStatus> {
        self.peers().values().cloned().collect()
    }

    fn peers(&self) -> MutexGuard<'_, BTreeMap<NodeId, PeerStatus>> {
        self.peers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl PeerStatus {
    /// Logs that the peer rejected a request, unless the error only means that another node leads.
    fn tell_refusal(&self, api: &str, error: ErrorCode) {
        let remedy = match error {
            ErrorCode::NONE
            | ErrorCode::FENCED_LEADER_EPOCH
            | ErrorCode::UNKNOWN_LEADER_EPOCH
            | ErrorCode::NOT_LEADER_OR_FOLLOWER => return,
            // The core logs this one, with the ids of both clusters.
            ErrorCode::INCONSISTENT_CLUSTER_ID => return,
            // Before Kafka 4.1, a leader of static voters does not need their data.
            ErrorCode::UNSUPPORTED_VERSION if api == ApiKey::UPDATE_RAFT_VOTER.name() => return,
            ErrorCode::INVALID_VOTER_KEY => {
                " Another voter listens there, or it has a new disk: correct controller.quorum.voters, or remove the voter"
            }
            _ => "",
        };
        let (id, address) = (self.id, host_port(&self.host, self.port));
        warn!(
            "controller {id} at {address} refuses {api}: {error}, {}{remedy}",
            error.message()
        );
    }

    /// Returns the newest response and its API.
    pub fn last_answer(&self) -> Option<(&str, &PeerAnswer)> {
        let answers = self.last_answers.iter();
        let newest = answers.max_by_key(|(_, answer)| answer.at_ms);
        newest.map(|(api, answer)| (api.as_str(), answer))
    }
}

fn of_error(error: ErrorCode) -> QuorumResponse {
    QuorumResponse {
        error,
        partition: None,
    }
}

fn answer(at_ms: i64, request: &Request, response: &Response) -> (ErrorCode, PeerAnswer) {
    let QuorumResponse { error, partition } = match response {
        Response::ControllerRegistration(response) => of_error(response.error_code),
        Response::ApiVersions(response) => of_error(response.error_code),
        Response::AddRaftVoter(response) => of_error(response.error_code),
        Response::RemoveRaftVoter(response) => of_error(response.error_code),
        Response::UpdateRaftVoter(response) => of_error(response.error_code),
        response => QuorumResponse::of(response).expect("a controller asks others nothing else"),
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
        let mut asked = request.topics.iter().flat_map(|topic| &topic.partitions);
        let mut said = response.topics.iter().flat_map(|topic| &topic.partitions);
        answer.pre_vote = asked.next().map(|partition| partition.pre_vote);
        answer.vote_granted = said.next().map(|partition| partition.vote_granted);
    }
    if let Response::Fetch(response) = response {
        let mut said = response.responses.iter().flat_map(|it| &it.partitions);
        answer.high_watermark = said.next().and_then(|it| it.high_watermark.known());
    }
    (error, answer)
}
