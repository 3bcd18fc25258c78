//! DescribeCluster (60) sent to a controller. The response lists the registered controllers, each with its address on
//! the listener that the request came in on (KIP-919, `ControllerApis.handleDescribeCluster`).

use kraftd_protocol::{
    ErrorCode, NodeId,
    messages::describe_cluster::{
        DescribeClusterBroker, DescribeClusterRequest, DescribeClusterResponse,
    },
};
use kraftd_security::Operation;

use super::{State, access::Access};

/// `EndpointType` of a DescribeCluster request for controllers.
const CONTROLLERS: i8 = 2;
const BROKERS: i8 = 1;

/// The operations on a cluster (`AclEntry.supportedOperations`).
const CLUSTER_OPERATIONS: [Operation; 7] = [
    Operation::CREATE,
    Operation::ALTER,
    Operation::DESCRIBE,
    Operation::CLUSTER_ACTION,
    Operation::DESCRIBE_CONFIGS,
    Operation::ALTER_CONFIGS,
    Operation::IDEMPOTENT_WRITE,
];

/// What the response depends on besides the request and the metadata.
#[derive(Clone, Copy, Debug)]
pub struct Asked<'a> {
    pub api_version: i16,
    pub cluster_id: &'a str,
    /// The listener that the request came in on. The response gives the controllers' addresses on the listener of
    /// this name.
    pub listener_name: &'a str,
    /// Node that leads the quorum.
    pub leader: Option<NodeId>,
    pub access: Access<'a>,
}

/// Answers from the metadata of this node, which need not be the leader.
pub fn describe_cluster(
    state: &State,
    request: &DescribeClusterRequest,
    asked: &Asked,
) -> DescribeClusterResponse {
    if let Err((error_code, message)) = check_describe(state, request, asked.api_version) {
        return DescribeClusterResponse {
            error_code,
            error_message: Some(message),
            ..Default::default()
        };
    }
    let nodes: Vec<_> = nodes(state, asked.listener_name).collect();
    let leader = asked
        .leader
        .filter(|leader| nodes.iter().any(|node| node.broker_id == *leader));
    DescribeClusterResponse {
        endpoint_type: CONTROLLERS,
        cluster_id: asked.cluster_id.to_owned(),
        controller_id: leader.unwrap_or(NodeId::NONE),
        brokers: nodes,
        cluster_authorized_operations: match request.include_cluster_authorized_operations {
            true => authorized_operations(asked.access),
            false => i32::MIN,
        },
        ..Default::default()
    }
}

/// Returns the operations on the cluster that the sender may perform, one bit each.
fn authorized_operations(access: Access) -> i32 {
    if !access.allows_on_cluster(Operation::DESCRIBE) {
        return 0;
    }
    let is_allowed = |operation: &Operation| access.allows_on_cluster_quietly(*operation);
    let allowed = CLUSTER_OPERATIONS.into_iter().filter(is_allowed);
    allowed.map(|operation| 1 << operation.0).sum()
}

fn check_describe(
    state: &State,
    request: &DescribeClusterRequest,
    api_version: i16,
) -> Result<(), (ErrorCode, String)> {
    let version = state.metadata_version();
    if !version.is_some_and(|version| version.is_controller_registration_supported()) {
        let message = "Direct-to-controller communication is not supported with the current \
                       MetadataVersion.";
        return Err((ErrorCode::UNSUPPORTED_VERSION, message.to_owned()));
    }
    let (code, message) = match request.endpoint_type {
        CONTROLLERS => return Ok(()),
        BROKERS => (
            ErrorCode::MISMATCHED_ENDPOINT_TYPE,
            "The request was sent to an endpoint of type CONTROLLER, but we wanted an endpoint of \
             type BROKER"
                .to_owned(),
        ),
        unknown => (
            ErrorCode::UNSUPPORTED_ENDPOINT_TYPE,
            format!("Unsupported endpoint type {unknown}"),
        ),
    };
    // Version 0 has neither the field nor these error codes.
    match api_version {
        0 => Err((ErrorCode::INVALID_REQUEST, message)),
        _ => Err((code, message)),
    }
}

/// Returns the controllers that have a listener of this name, with its address.
fn nodes(state: &State, listener_name: &str) -> impl Iterator<Item = DescribeClusterBroker> {
    state.controllers.iter().filter_map(move |controller| {
        let mut end_points = controller.end_points.iter();
        let end_point = end_points.find(|end_point| end_point.name == listener_name)?;
        Some(DescribeClusterBroker {
            broker_id: controller.controller_id,
            host: end_point.host.clone(),
            port: i32::from(end_point.port),
            ..Default::default()
        })
    })
}
