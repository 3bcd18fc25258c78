//! Requests that every node answers from its own knowledge, whether it is active or not. As
//! in Kafka, they read the last stable state.

use kraftd_metadata::{
    State,
    access::{self, Access},
    configs::{self, describe_configs},
    describe_cluster,
    partitions::reassignments,
};
use kraftd_protocol::{
    ErrorCode, NodeId, Offset,
    messages::{
        describe_acls::{DescribeAclsRequest, DescribeAclsResponse},
        describe_cluster::{DescribeClusterRequest, DescribeClusterResponse},
        describe_configs::{
            DescribeConfigsRequest, DescribeConfigsResponse, DescribeConfigsResult,
        },
        list_partition_reassignments::{
            ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
        },
        sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse},
        sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse},
    },
};
use kraftd_security::Operation;

use super::{
    Options,
    error_response::{self, Failure},
};

/// The data that a read request can use.
pub(super) struct View<'a> {
    /// The last stable state.
    pub(super) state: &'a State,
    /// Offset of the last record in the state when its features last changed, or -1 if it has none.
    pub(super) features_epoch: Offset,
    pub(super) options: &'a Options,
    pub(super) leader: Option<NodeId>,
    pub(super) api_version: i16,
    pub(super) listener_name: &'a str,
    pub(super) access: Access<'a>,
}

/// SaslHandshake (17): this request gets here only if it is not part of an authentication, for example because the
/// listener has none. The client gets an error, because it would take a closed connection for a network failure
/// (`ControllerApis.handleSaslHandshakeRequest`).
pub(super) fn sasl_handshake(_: &View, _: &SaslHandshakeRequest) -> SaslHandshakeResponse {
    SaslHandshakeResponse {
        error_code: ErrorCode::ILLEGAL_SASL_STATE,
        ..Default::default()
    }
}

/// SaslAuthenticate (36): refused for the same reason.
pub(super) fn sasl_authenticate(_: &View, _: &SaslAuthenticateRequest) -> SaslAuthenticateResponse {
    let message = "SaslAuthenticate request received after successful authentication";
    SaslAuthenticateResponse {
        error_code: ErrorCode::ILLEGAL_SASL_STATE,
        error_message: Some(message.to_owned()),
        ..Default::default()
    }
}

/// DescribeAcls (29).
pub(super) fn describe_acls(view: &View, request: &DescribeAclsRequest) -> DescribeAclsResponse {
    access::describe_acls::describe_acls(view.state, request)
}

/// DescribeConfigs (32). The resources that the sender may not see come last.
pub(super) fn describe_configs(
    view: &View,
    request: &DescribeConfigsRequest,
) -> DescribeConfigsResponse {
    let (mut allowed, mut refused) = (request.clone(), Vec::new());
    allowed.resources.retain(|resource| {
        let wanted = (resource.resource_type, resource.resource_name.as_str());
        let checked = configs::check_right(view.access, Operation::DESCRIBE_CONFIGS, wanted);
        let is_allowed = checked.is_ok();
        refused.extend(checked.err().map(|error| DescribeConfigsResult {
            error_code: error.code,
            error_message: Some(error.message),
            resource_type: resource.resource_type,
            resource_name: resource.resource_name.clone(),
            ..Default::default()
        }));
        is_allowed
    });
    let options = &view.options.metadata;
    match describe_configs::describe_configs(view.state, options, &allowed) {
        Ok(mut response) => {
            response.results.append(&mut refused);
            response
        }
        Err(error) => {
            let failure = Failure {
                api_version: view.api_version,
                code: error.code,
                message: &error.message,
            };
            error_response::describe_configs(request, failure)
        }
    }
}

/// ListPartitionReassignments (46).
pub(super) fn list_partition_reassignments(
    view: &View,
    request: &ListPartitionReassignmentsRequest,
) -> ListPartitionReassignmentsResponse {
    reassignments::list_partition_reassignments(view.state, request)
}

/// DescribeCluster (60): the registered controllers, with their endpoints of the listener on
/// which the request arrived.
pub(super) fn describe_cluster(
    view: &View,
    request: &DescribeClusterRequest,
) -> DescribeClusterResponse {
    describe_cluster::describe_cluster(
        view.state,
        request,
        &describe_cluster::Asked {
            api_version: view.api_version,
            cluster_id: &view.options.raft.cluster_id,
            listener_name: view.listener_name,
            leader: view.leader,
            access: view.access,
        },
    )
}
