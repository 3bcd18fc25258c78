//! The status that a running node reports about itself.

use std::collections::BTreeMap;

use kraftd_metadata::health::Health;
use kraftd_protocol::{Epoch, NodeId, Offset};
use kraftd_raft::{self as raft, StandingStatus};
use serde::{Deserialize, Serialize};

use crate::{config::Voter, transport::PeerError};

/// A disk is reported as slow if a write takes this long.
pub const SLOW_DISK_MS: u64 = 1000;
/// A disk counts as stalled if a write takes this long. Its node then counts as unavailable.
const STALLED_DISK_MS: u64 = 3000;

/// The status of a running node. Times are milliseconds since 1970.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NodeStatus {
    pub version: String,
    pub cluster_id: String,
    pub node_id: NodeId,
    pub now_ms: i64,
    pub started_ms: i64,
    /// Whether a signal has told the node to stop.
    pub is_stopping: bool,
    /// How long the node has been waiting for its disk, if that is long. While it waits to save its vote or to
    /// truncate the log, the fields below show its state before the wait.
    pub waits_for_disk_ms: Option<u64>,
    /// For how long the node has seen no commit, although it has a leader and records wait, if that is long.
    pub stalled_ms: Option<u64>,
    #[serde(flatten)]
    pub quorum: raft::Status,
    /// Missing if the node is waiting for its disk.
    pub metadata: Option<Health>,
    /// The other voters, and how they last answered this node.
    pub peers: Vec<PeerStatus>,
}

impl NodeStatus {
    /// Returns the voters if they are in the log.
    pub fn voters_in_log(&self) -> Vec<Voter> {
        let voters = self.quorum.voters_in_log.iter().map(|voter| Voter {
            id: voter.id,
            host: voter.host.clone(),
            port: voter.port,
        });
        voters.collect()
    }

    /// Returns how long this node has been waiting for its disk, if the disk counts as slow.
    pub(crate) fn slow_disk_ms(&self) -> Option<u64> {
        self.waits_for_disk_ms.filter(|ms| *ms >= SLOW_DISK_MS)
    }

    /// Whether this node cannot acknowledge anything, because its disk is stalled.
    pub fn has_stalled_disk(&self) -> bool {
        self.waits_for_disk_ms
            .is_some_and(|ms| ms >= STALLED_DISK_MS)
    }

    /// Whether this node must not vote, because its log may have lost records that it had acknowledged.
    pub fn must_not_vote(&self) -> bool {
        match self.quorum.standing {
            StandingStatus::Sound | StandingStatus::Blank => false,
            StandingStatus::Amnesiac { .. } => true,
        }
    }
}

/// The last responses of another voter to this node.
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

/// The last failed request to another voter.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PeerFailure {
    pub at_ms: i64,
    /// The time of the first failure since the last response. `attempts` is the number of failures since then.
    pub since_ms: i64,
    pub attempts: u32,
    pub api: String,
    #[serde(rename = "trouble")]
    pub kind: PeerError,
    pub reason: String,
}

impl PeerStatus {
    /// Returns the newest response and its API.
    pub(crate) fn last_response(&self) -> Option<(&str, &PeerAnswer)> {
        let answers = self.last_answers.iter();
        let newest = answers.max_by_key(|(_, answer)| answer.at_ms);
        newest.map(|(api, answer)| (api.as_str(), answer))
    }
}
