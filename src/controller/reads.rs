//! Requests that every node answers from its own knowledge, whether it is active or not. As
//! in Kafka, they read the last stable state. A large read works on a clone of it, so that commits need not wait.

use kraftd_metadata::{
    State,
    access::{self, Access, Rules},
    configs::{self, describe_configs},
    describe_cluster,
    partitions::reassignments,
};
use kraftd_protocol::{
    ErrorCode, NodeId, Offset,
    api::{Request, Response},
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
use kraftd_raft::Token;
use kraftd_security::Operation;

use super::{
    Options,
    apis::Read,
    caller::{Caller, ReplyTo},
    error_response::{self, Failure},
    limits::sum,
};

/// A read is large if it examines more ACLs, partitions or settings than this. That many take about 1 ms and 100 kB.
const FEW_ITEMS: usize = 1_000;

/// A large read, with a copy of all that it needs.
#[derive(Debug)]
pub struct ReadJob {
    pub(super) read: Read,
    pub(super) request: Request,
    pub(super) caller: Caller,
    pub(super) reply_to: ReplyTo,
    pub(super) state: State,
    pub(super) rules: Rules,
    pub(super) options: Options,
    pub(super) features_epoch: Offset,
    pub(super) leader: Option<NodeId>,
}

impl ReadJob {
    /// Identifies the request.
    pub fn token(&self) -> Token {
        self.reply_to.token
    }

    /// Returns the response. Takes half a second for a million ACLs.
    pub fn run(self) -> Response {
        let view = View {
            state: &self.state,
            features_epoch: self.features_epoch,
            options: &self.options,
            leader: self.leader,
            api_version: self.reply_to.api_version,
            listener_name: &self.caller.listener_name,
            access: self
                .rules
                .access(self.request.api_key(), &self.caller.sender),
        };
        self.reply_to.wrap((self.read)(&view, &self.request))
    }
}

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

pub(super) fn has_many_acls(state: &State, request: &DescribeAclsRequest) -> bool {
    access::describe_acls::examines_more_than(FEW_ITEMS, state, request)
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

pub(super) fn has_many_settings(_: &State, request: &DescribeConfigsRequest) -> bool {
    describe_configs::usual_entries(request) > FEW_ITEMS
}

/// ListPartitionReassignments (46).
pub(super) fn list_partition_reassignments(
    view: &View,
    request: &ListPartitionReassignmentsRequest,
) -> ListPartitionReassignmentsResponse {
    reassignments::list_partition_reassignments(view.state, request)
}

pub(super) fn has_many_reassignments(
    state: &State,
    request: &ListPartitionReassignmentsRequest,
) -> bool {
    let reassigning = state.topics.counts().reassigning;
    match &request.topics {
        Some(topics) if reassigning > 0 => sum(topics, |it| it.partition_indexes.len()) > FEW_ITEMS,
        _ => reassigning > FEW_ITEMS as u64,
    }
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
