//! The nodes of quorums in memory: where they listen, and how their log begins if it keeps the voters.

use kraftd::{
    protocol::{
        NodeId, ReplicaKey,
        api::Response,
        control_records::ControlRecord,
        messages::api_versions::{ApiVersionsResponse, SupportedFeatureKey},
    },
    raft::{Endpoint, KRAFT_VERSIONS, Peer, Purpose, RequestId, Voter, VoterSet},
};

/// Returns the address of a node.
pub fn endpoint(id: NodeId) -> Endpoint {
    Endpoint {
        listener_name: "CONTROLLER".to_owned(),
        host: format!("host{id}"),
        port: 9093,
    }
}

/// Returns the records with which `format --initial-controllers` begins a quorum.
pub fn first_voters(nodes: impl IntoIterator<Item = ReplicaKey>) -> Vec<ControlRecord> {
    let voters = nodes.into_iter().map(|key| {
        let voter = Voter {
            directory_id: key.directory_id,
            endpoints: vec![endpoint(key.id)],
            kraft_versions: KRAFT_VERSIONS,
        };
        (key.id, voter)
    });
    VoterSet::of(voters).records(1).into()
}

/// Returns the ApiVersions response of the server around raft.
pub fn api_versions() -> Response {
    let kraft_version = SupportedFeatureKey {
        name: "kraft.version".to_owned(),
        max_version: 1,
        ..Default::default()
    };
    ApiVersionsResponse {
        supported_features: vec![kraft_version],
        ..Default::default()
    }
    .into()
}

/// Returns the name of a peer of node `own` in a simulated network. Bootstrap servers have the names from -2 downwards.
pub fn name_of(own: NodeId, peer: Peer) -> NodeId {
    match peer {
        Peer::Node(id) | Peer::NewAddress(id) => id,
        Peer::Bootstrap(at) => NodeId(-2 - at as i32),
        Peer::OldAddress => own,
    }
}

/// The reverse of [`name_of`].
pub fn peer_of(own: NodeId, name: NodeId, request: RequestId) -> Peer {
    match usize::try_from(-2 - name.0) {
        _ if request.purpose == Purpose::TryAddress(name) => Peer::NewAddress(name),
        Ok(at) => Peer::Bootstrap(at),
        Err(_) if name == own => Peer::OldAddress,
        Err(_) => Peer::Node(name),
    }
}

/// Returns the id of a request whose sender is no raft node.
pub fn client_request(number: u64) -> RequestId {
    RequestId {
        number,
        purpose: Purpose::Replicate,
    }
}
