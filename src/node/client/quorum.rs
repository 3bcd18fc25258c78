//! Requests about a quorum: its leader and the progress of all replicas (DescribeQuorum), and
//! the content of its log (Fetch).

use kraftd_metadata::brokers::detection;
use kraftd_protocol::{
    Epoch, ErrorCode, METADATA_TOPIC, NodeId, OffsetAndEpoch, Uuid,
    messages::{
        describe_quorum::{
            DescribeQuorumRequest, DescribeQuorumResponse, RequestPartitionData, RequestTopicData,
            ResponsePartitionData,
        },
        fetch::{FetchPartition, FetchRequest, FetchTopic},
    },
    node_remarks::NodeRemarks,
};
use kraftd_raft::RefusedLog;

use super::connection::{Connector, RequestError};
use crate::{config::Voter, transport::PeerError};

/// Supported by kraftd, and by Kafka since version 3.9.
pub const VERSION: i16 = 2;
pub const FETCH_VERSION: i16 = 17;

/// Maximum number of bytes in a Fetch response.
const FETCH_BYTES: i32 = 1 << 20;

/// Returns a DescribeQuorum request.
pub fn describe_request() -> DescribeQuorumRequest {
    let topic = RequestTopicData {
        topic_name: METADATA_TOPIC.to_owned(),
        partitions: vec![RequestPartitionData::default()],
        unknown_tagged_fields: RefusedLog::ask(),
    };
    let mut request = DescribeQuorumRequest {
        topics: vec![topic],
        ..Default::default()
    };
    detection::ask(&mut request);
    request
}

/// Returns a Fetch request of an observer without an id, which the leader does not track.
pub fn fetch_request(
    epoch: Epoch,
    from: OffsetAndEpoch,
    cluster_id: Option<String>,
) -> FetchRequest {
    let partition = FetchPartition {
        current_leader_epoch: epoch,
        fetch_offset: from.offset,
        last_fetched_epoch: from.epoch,
        ..Default::default()
    };
    FetchRequest {
        cluster_id,
        max_bytes: FETCH_BYTES,
        topics: vec![FetchTopic {
            topic_id: Uuid::ONE,
            partitions: vec![partition],
            ..Default::default()
        }],
        ..Default::default()
    }
}

/// Returns the voters in the log, if this controller leads or knows the leader.
pub fn voters_in_log(
    address: (&str, u16),
    connector: &Connector,
) -> Result<Vec<Voter>, RequestError> {
    let mut voters = voters_of(&ask(address, connector)?);
    if voters.is_empty()
        && let Some(leader) = leader(address, connector)
        && let Ok(response) = ask((&leader.host, leader.port), connector)
    {
        voters = voters_of(&response);
    }
    match voters.is_empty() {
        true => Err(RequestError::refused(
            ErrorCode::LEADER_NOT_AVAILABLE,
            "it knows no leader that responds",
        )),
        false => Ok(voters),
    }
}

/// Returns the voters that one kraftd knows, also without a leader.
pub(super) fn known_voters(
    address: (&str, u16),
    connector: &Connector,
) -> Result<Vec<Voter>, RequestError> {
    let voters = NodeRemarks::read(&ask(address, connector)?).voters;
    if voters.is_empty() {
        return Err(RequestError::new(PeerError::Other, "it names no voters"));
    }
    let voter = |(id, host, port)| Voter { id, host, port };
    Ok(voters.into_iter().map(voter).collect())
}

/// Returns the voters in a response. There are none unless it comes from the leader.
pub fn voters_of(response: &DescribeQuorumResponse) -> Vec<Voter> {
    let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    let voters = partitions.flat_map(|partition| &partition.current_voters);
    let voters = voters.filter_map(|voter| {
        let id = voter.replica_id;
        let node = response.nodes.iter().find(|node| node.node_id == id)?;
        let listener = node.listeners.first()?;
        Some(Voter {
            id,
            host: listener.host.clone(),
            port: listener.port,
        })
    });
    voters.collect()
}

/// Sends DescribeQuorum to one controller of Kafka 3.9 or later. Older versions of the response have no addresses.
pub fn ask(
    address: (&str, u16),
    connector: &Connector,
) -> Result<DescribeQuorumResponse, RequestError> {
    connector.ask(address, describe_request(), VERSION)
}

/// Asks one controller for the state of its quorum.
pub fn describe(
    address: (&str, u16),
    connector: &Connector,
) -> Result<ResponsePartitionData, RequestError> {
    partition_of(ask(address, connector)?)
}

/// Returns the state of the quorum in a response.
pub fn partition_of(
    response: DescribeQuorumResponse,
) -> Result<ResponsePartitionData, RequestError> {
    let mut partitions = response
        .topics
        .into_iter()
        .flat_map(|topic| topic.partitions);
    partitions.next().ok_or_else(|| {
        let reason = format!("DescribeQuorum failed with {}", response.error_code);
        RequestError::new(PeerError::Other, reason)
    })
}

/// Returns whether one of these controllers is the leader, and a majority follows it.
pub fn has_leader(voters: &[Voter], connector: &Connector) -> bool {
    let mut voters = voters.iter();
    voters.any(|voter| committing_leader((&voter.host, voter.port), connector).is_some())
}

/// Returns the id of this controller if it is the leader, and a majority follows it.
pub fn committing_leader(address: (&str, u16), connector: &Connector) -> Option<NodeId> {
    let partition = describe(address, connector).ok()?;
    let committed = partition.error_code.is_ok() && partition.high_watermark.known().is_some();
    partition.leader_id.known().filter(|_| committed)
}

/// Returns the leader that this controller knows. Before Kafka 3.9, it does not tell the address.
pub fn leader(address: (&str, u16), connector: &Connector) -> Option<Voter> {
    let request = fetch_request(Epoch(0), OffsetAndEpoch::default(), None);
    let answer = connector.ask(address, request, FETCH_VERSION).ok()?;
    let partition = answer.responses.first()?.partitions.first()?;
    let id = partition.current_leader.leader_id.known()?;
    let (host, port) = match answer.node_endpoints.iter().find(|it| it.node_id == id) {
        Some(endpoint) => (endpoint.host.clone(), u16::try_from(endpoint.port).ok()?),
        None => (address.0.to_owned(), address.1),
    };
    Some(Voter { id, host, port })
}
