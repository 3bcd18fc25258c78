//! The fields that the responses of all quorum APIs have in common (Vote, BeginQuorumEpoch,
//! EndQuorumEpoch, Fetch, FetchSnapshot).

use super::{Epoch, ErrorCode, NodeId, api::Response};

/// The top-level error of a response, and the result for its only partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuorumResponse {
    pub error: ErrorCode,
    pub partition: Option<PartitionResult>,
}

/// Ends the message with which a kraftd that does not lead refuses DescribeQuorum, if it has lost records. No field of
/// the protocol says this, and `kraftd status` needs it when there is no leader.
pub const LOST_RECORDS: &str = " This node has lost records, and does not vote.";
/// Ends that message if the node is no voter. Its directory id follows.
pub const NO_VOTER: &str = " This node is not a voter. Its directory id is ";

/// The error of a partition, and the leader and epoch that the responding node knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartitionResult {
    pub error: ErrorCode,
    pub leader: NodeId,
    pub epoch: Epoch,
}

/// The leader that a response names, and where it can be reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamedLeader {
    pub leader: NodeId,
    pub epoch: Epoch,
    /// Host and port, if the response has them (KIP-853).
    pub address: Option<(String, u16)>,
    /// Whether the responding node answers as this leader.
    pub is_sender: bool,
}

/// Returns whether the response is of an API that every other node refuses.
pub fn only_leaders_serve(response: &Response) -> bool {
    matches!(response, Response::Fetch(_) | Response::FetchSnapshot(_))
}

/// Returns the leader that a response names, if there is one.
pub fn named_leader(response: &Response) -> Option<NamedLeader> {
    let partition = QuorumResponse::of(response)?.partition?;
    let leader = partition.leader.known()?;
    macro_rules! address {
        ($response:expr) => {{
            let mut endpoints = $response.node_endpoints.iter();
            let endpoint = endpoints.find(|endpoint| endpoint.node_id == leader);
            endpoint.and_then(|it| Some((it.host.clone(), u16::try_from(it.port).ok()?)))
        }};
    }
    let address = match response {
        Response::Vote(it) => address!(it),
        Response::BeginQuorumEpoch(it) => address!(it),
        Response::EndQuorumEpoch(it) => address!(it),
        Response::Fetch(it) => address!(it),
        Response::FetchSnapshot(it) => address!(it),
        _ => None,
    };
    Some(NamedLeader {
        leader,
        epoch: partition.epoch,
        address,
        is_sender: only_leaders_serve(response) && partition.error.is_ok(),
    })
}

impl QuorumResponse {
    /// Returns the result for the partition, unless the whole request was refused.
    pub fn result(self) -> Option<PartitionResult> {
        self.partition.filter(|_| self.error.is_ok())
    }

    /// Returns `None` if the response is of another API.
    pub fn of(response: &Response) -> Option<QuorumResponse> {
        macro_rules! first {
            ($response:expr, $topics:ident, $($leader:ident).+, $($epoch:ident).+) => {{
                let mut partitions = $response.$topics.iter().flat_map(|topic| &topic.partitions);
                let partition = partitions.next().map(|partition| PartitionResult {
                    error: partition.error_code,
                    leader: partition.$($leader).+,
                    epoch: partition.$($epoch).+,
                });
                QuorumResponse { error: $response.error_code, partition }
            }};
        }
        let answer = match response {
            Response::Vote(it) => first!(it, topics, leader_id, leader_epoch),
            Response::BeginQuorumEpoch(it) => first!(it, topics, leader_id, leader_epoch),
            Response::EndQuorumEpoch(it) => first!(it, topics, leader_id, leader_epoch),
            Response::Fetch(it) => first!(
                it,
                responses,
                current_leader.leader_id,
                current_leader.leader_epoch
            ),
            Response::FetchSnapshot(it) => first!(
                it,
                topics,
                current_leader.leader_id,
                current_leader.leader_epoch
            ),
            _ => return None,
        };
        Some(answer)
    }
}
