//! The table of the APIs that a controller serves: the versions of each API, how long a request may wait, the
//! permission that its sender needs, its handler, its error response, and its limits. ApiVersions responses are
//! derived from this table, and so is docs/APIS.md. A request for any other API closes the connection.
//!
//! Some clients send requests for APIs that no node has advertised, and brokers forward them. Every API that
//! brokers forward has a row, even if all its requests are refused. The client can then show an error, while a
//! closed connection would look like a network failure.

use std::{fmt, ops::RangeInclusive};

use kraftd_metadata::{
    ApiError, Cx, Outcome, State,
    access::{alter_quotas, alter_scram, create_acls, delegation_tokens, delete_acls},
    brokers::{heartbeats, registration},
    configs, controllers, features,
    partitions::{alter_partition, assign_replicas_to_dirs, elect_leaders, reassignments},
    producer_ids,
    topics::{create_partitions, create_topics, delete_topics},
};
use kraftd_protocol::{
    ErrorCode, NodeId,
    api::{ApiKey, Request, Response},
    messages::{
        self,
        api_versions::{ApiVersion, ApiVersionsRequest, ApiVersionsResponse},
    },
};
use kraftd_security::Operation;

use super::{
    error_response::{self, Failure},
    lanes::Lane,
    limits::{
        DENSE, Limits, MAX_CHEAP_ITEMS, MAX_ITEMS, ONE_NODE, USUAL, WHOLE_CLUSTER, sum, weight,
    },
    reads::{self, View},
};

/// A row of the table: an API that a controller listener serves.
#[derive(Debug)]
pub struct Api {
    pub key: ApiKey,
    /// The versions that are served. They are the same as those of Kafka's controllers.
    pub versions: RangeInclusive<i16>,
    /// Whether brokers forward the requests of their clients in an Envelope (`ApiKeys.forwardable`).
    pub forwardable: bool,
    /// Where requests wait while the controller is busy.
    pub lane: Lane,
    /// How long a request may wait to be handled before it is answered with REQUEST_TIMED_OUT.
    pub(super) timeout: Timeout,
    pub permission: RequiredPermission,
    pub(super) handler: Handler,
    /// Builds the response to a request that failed as a whole.
    error_response: fn(&Request, Failure) -> Response,
    pub(super) limits: Limits,
}

/// The permission that an API needs.
#[derive(Clone, Copy, Debug)]
pub enum RequiredPermission {
    /// Every client may use the API.
    None,
    /// The permission for an operation on the cluster.
    Cluster(Operation),
    /// Like [`RequiredPermission::Cluster`]. Without an authorizer, every request is refused with this message.
    Acls(Operation, &'static str),
    /// Each item of a request needs a permission of its own, which the handler checks. The text describes it.
    Items(&'static str),
}

impl fmt::Display for RequiredPermission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RequiredPermission::None => f.write_str("none"),
            RequiredPermission::Cluster(operation) | RequiredPermission::Acls(operation, _) => {
                write!(f, "{operation} on the cluster")
            }
            RequiredPermission::Items(text) => f.write_str(text),
        }
    }
}

/// The part of the controller that handles the requests of an API.
#[derive(Clone, Copy, Debug)]
pub(super) enum Handler {
    /// Raft handles the request.
    Raft,
    /// Changes the metadata. Only the active controller does this. It responds when the change is committed.
    Write(Write),
    /// Reads the last stable state, and what this node knows of the quorum. Any node responds. A large read
    /// runs on another thread.
    Read(Read, IsLarge),
    /// Handles the request that is inside this one.
    Envelope,
    /// Refuses every request with UNKNOWN_SERVER_ERROR. Java's controllers advertise the API, but only brokers serve
    /// it.
    BrokersOnly,
}

/// A handler that changes metadata, with the types that all APIs share. [`kraftd_metadata`] has the handlers for
/// each API. An error means that the whole request is refused.
pub(super) type Write = fn(&State, &mut Cx, &Request) -> Result<Outcome<Response>, ApiError>;
pub(super) type Read = fn(&View, &Request) -> Response;
type IsLarge = fn(&State, &Request) -> bool;

/// The limit for the time that a request waits in a queue.
#[derive(Clone, Copy, Debug)]
pub(super) enum Timeout {
    None,
    /// A field of the request, in milliseconds.
    OfRequest(fn(&Request) -> i32),
    /// Half of `broker.heartbeat.interval.ms`, which is also the limit of Java's controllers.
    Heartbeat,
}

/// Panics because a handler got a request of another API. The handler is chosen by the
/// request's key, so this can only be a bug.
fn mismatch(request: &Request) -> ! {
    unreachable!(
        "a row of another API was chosen for {}",
        request.api_key().name()
    )
}

/// The body of a request that is known to be of this API.
macro_rules! body_of {
    ($Api:ident, $request:ident) => {
        match $request {
            Request::$Api(body) => body,
            _ => mismatch($request),
        }
    };
}

macro_rules! write {
    ($Api:ident, $handle:path) => {
        Handler::Write(|state, cx, request| {
            $handle(state, cx, body_of!($Api, request)).map(|outcome| outcome.map(Response::from))
        })
    };
}

macro_rules! read {
    ($Api:ident, $handle:path) => {
        read!($Api, $handle, |_, _| false)
    };
    ($Api:ident, $handle:path, $is_large:expr) => {
        Handler::Read(
            |view, request| $handle(view, body_of!($Api, request)).into(),
            |state, request| $is_large(state, body_of!($Api, request)),
        )
    };
}

macro_rules! timeout_of {
    ($Api:ident) => {
        Timeout::OfRequest(of_body!($Api, |body| body.timeout_ms))
    };
}

/// A function of a request that is known to be of this API.
macro_rules! of_body {
    ($Api:ident, |$body:ident| $value:expr) => {
        |request| {
            let $body = body_of!($Api, request);
            $value
        }
    };
}

/// An error response that consists of its top-level error. The second argument says what its `error_message` holds:
/// the failure's message, the default message of the error code, or null.
macro_rules! error_in {
    ($module:ident::$Response:ident $(, $message:ident)?) => {
        |_, failure| {
            Response::from(messages::$module::$Response {
                error_code: failure.code,
                $( error_message: error_in!(@$message failure), )?
                ..Default::default()
            })
        }
    };
    (@message $failure:ident) => { Some($failure.message.to_owned()) };
    (@default_message $failure:ident) => { Some($failure.code.message().to_owned()) };
    (@null_message $failure:ident) => { None };
}

/// An error response that a function builds from the request.
macro_rules! error_from {
    ($Api:ident, $build:path) => {
        |request, failure| Response::$Api($build(body_of!($Api, request), failure))
    };
}

/// Declares the table, sorted by key. A row is `key versions, forwardable, lane, timeout, permission, handler, error
/// response, limits`.
macro_rules! apis {
    ($(
        $KEY:ident $versions:expr, $forwardable:expr, $lane:expr, $timeout:expr, $permission:expr, $handler:expr,
        $error_response:expr, $limits:expr;
    )*) => {
        /// All APIs that are served, sorted by key.
        pub const APIS: &[Api] = &[ $( Api {
            key: ApiKey::$KEY,
            versions: $versions,
            forwardable: $forwardable,
            lane: $lane,
            timeout: $timeout,
            permission: $permission,
            handler: $handler,
            error_response: $error_response,
            limits: $limits,
        }, )* ];
    };
}

const FORWARDABLE: bool = true;
const DIRECT: bool = false;

/// The permission of brokers and other controllers.
const CLUSTER_ACTION: RequiredPermission = RequiredPermission::Cluster(Operation::CLUSTER_ACTION);
const ALTER: RequiredPermission = RequiredPermission::Cluster(Operation::ALTER);
const DESCRIBE: RequiredPermission = RequiredPermission::Cluster(Operation::DESCRIBE);
const ALTER_CONFIGS: RequiredPermission = RequiredPermission::Items(
    "ALTER_CONFIGS on the topic or group, or on the cluster for brokers and client metrics",
);
const DESCRIBE_CONFIGS: RequiredPermission = RequiredPermission::Items(
    "DESCRIBE_CONFIGS on the topic or group, or on the cluster for brokers and client metrics",
);
const OWN_TOKENS: RequiredPermission =
    RequiredPermission::Items("to own the token, or to be one of its renewers");
/// Kafka's message if there is no authorizer.
const NO_AUTHORIZER: &str = "No Authorizer is configured.";

apis! {
    FETCH 4..=18, DIRECT, Lane::Quorum, Timeout::None, CLUSTER_ACTION, Handler::Raft,
        error_from!(Fetch, error_response::fetch), ONE_NODE;
    SASL_HANDSHAKE 0..=1, DIRECT, Lane::Admin, Timeout::None, RequiredPermission::None,
        read!(SaslHandshake, reads::sasl_handshake),
        error_in!(sasl_handshake::SaslHandshakeResponse), USUAL;
    API_VERSIONS 0..=5, DIRECT, Lane::Broker, Timeout::None, RequiredPermission::None,
        read!(ApiVersions, api_versions),
        error_in!(api_versions::ApiVersionsResponse), USUAL;
    CREATE_TOPICS 2..=7, FORWARDABLE, Lane::Admin, timeout_of!(CreateTopics),
        RequiredPermission::Items("CREATE on the cluster or on the topic"),
        write!(CreateTopics, create_topics::create_topics),
        error_from!(CreateTopics, error_response::create_topics),
        USUAL.items(MAX_ITEMS, of_body!(CreateTopics, |it| sum(&it.topics, |it| weight(&it.configs))));
    DELETE_TOPICS 1..=6, FORWARDABLE, Lane::Admin, timeout_of!(DeleteTopics),
        RequiredPermission::Items("DELETE on the cluster or on the topic"),
        write!(DeleteTopics, delete_topics::delete_topics),
        error_from!(DeleteTopics, error_response::delete_topics),
        USUAL.items(MAX_ITEMS, of_body!(DeleteTopics, |it| it.topics.len() + it.topic_names.len()));
    DESCRIBE_ACLS 1..=3, DIRECT, Lane::Admin, Timeout::None,
        RequiredPermission::Acls(Operation::DESCRIBE, "No Authorizer is configured on the broker"),
        read!(DescribeAcls, reads::describe_acls, reads::has_many_acls),
        error_in!(describe_acls::DescribeAclsResponse, message), USUAL;
    CREATE_ACLS 1..=3, FORWARDABLE, Lane::Admin, Timeout::None,
        RequiredPermission::Acls(Operation::ALTER, NO_AUTHORIZER),
        write!(CreateAcls, create_acls::create_acls),
        error_from!(CreateAcls, error_response::create_acls),
        USUAL.items(MAX_CHEAP_ITEMS, of_body!(CreateAcls, |it| it.creations.len()));
    DELETE_ACLS 1..=3, FORWARDABLE, Lane::Admin, Timeout::None,
        RequiredPermission::Acls(Operation::ALTER, NO_AUTHORIZER),
        write!(DeleteAcls, delete_acls::delete_acls),
        error_from!(DeleteAcls, error_response::delete_acls),
        USUAL.items(MAX_ITEMS, of_body!(DeleteAcls, |it| it.filters.len()));
    DESCRIBE_CONFIGS 1..=4, DIRECT, Lane::Admin, Timeout::None, DESCRIBE_CONFIGS,
        read!(DescribeConfigs, reads::describe_configs, reads::has_many_settings),
        error_from!(DescribeConfigs, error_response::describe_configs),
        USUAL.items(MAX_ITEMS, of_body!(DescribeConfigs, |it| it.resources.len()));
    ALTER_CONFIGS 0..=2, FORWARDABLE, Lane::Admin, Timeout::None, ALTER_CONFIGS,
        write!(AlterConfigs, configs::alter_configs),
        error_from!(AlterConfigs, error_response::alter_configs),
        USUAL.items(MAX_ITEMS, of_body!(AlterConfigs, |it| sum(&it.resources, |it| weight(&it.configs))));
    SASL_AUTHENTICATE 0..=2, DIRECT, Lane::Admin, Timeout::None, RequiredPermission::None,
        read!(SaslAuthenticate, reads::sasl_authenticate),
        error_in!(sasl_authenticate::SaslAuthenticateResponse, message), USUAL;
    CREATE_PARTITIONS 0..=3, FORWARDABLE, Lane::Admin, timeout_of!(CreatePartitions),
        RequiredPermission::Items("ALTER on the topic"),
        write!(CreatePartitions, create_partitions::create_partitions),
        error_from!(CreatePartitions, error_response::create_partitions),
        USUAL.items(MAX_ITEMS, of_body!(CreatePartitions, |it| it.topics.len()));
    CREATE_DELEGATION_TOKEN 1..=3, FORWARDABLE, Lane::Admin, Timeout::None,
        RequiredPermission::Items("CREATE_TOKENS on the user, if the token is for another user"),
        write!(CreateDelegationToken, delegation_tokens::create_delegation_token),
        error_from!(CreateDelegationToken, error_response::create_delegation_token), USUAL;
    RENEW_DELEGATION_TOKEN 1..=2, FORWARDABLE, Lane::Admin, Timeout::None, OWN_TOKENS,
        write!(RenewDelegationToken, delegation_tokens::renew_delegation_token),
        error_in!(renew_delegation_token::RenewDelegationTokenResponse), USUAL;
    EXPIRE_DELEGATION_TOKEN 1..=2, FORWARDABLE, Lane::Admin, Timeout::None, OWN_TOKENS,
        write!(ExpireDelegationToken, delegation_tokens::expire_delegation_token),
        error_in!(expire_delegation_token::ExpireDelegationTokenResponse), USUAL;
    DESCRIBE_DELEGATION_TOKEN 1..=3, DIRECT, Lane::Admin, Timeout::None, RequiredPermission::None,
        Handler::BrokersOnly,
        error_in!(describe_delegation_token::DescribeDelegationTokenResponse), USUAL;
    ELECT_LEADERS 0..=2, FORWARDABLE, Lane::Admin, timeout_of!(ElectLeaders), ALTER,
        write!(ElectLeaders, elect_leaders::elect_leaders),
        error_from!(ElectLeaders, error_response::elect_leaders),
        DENSE.items(MAX_CHEAP_ITEMS, of_body!(ElectLeaders, |it| {
            sum(it.topic_partitions.as_deref().unwrap_or_default(), |it| it.partitions.len())
        }));
    INCREMENTAL_ALTER_CONFIGS 0..=1, FORWARDABLE, Lane::Admin, Timeout::None, ALTER_CONFIGS,
        write!(IncrementalAlterConfigs, configs::incremental_alter_configs),
        error_from!(IncrementalAlterConfigs, error_response::incremental_alter_configs),
        WHOLE_CLUSTER.items(MAX_ITEMS, of_body!(IncrementalAlterConfigs, |it| sum(&it.resources, |it| weight(&it.configs))));
    ALTER_PARTITION_REASSIGNMENTS 0..=1, FORWARDABLE, Lane::Admin,
        timeout_of!(AlterPartitionReassignments), ALTER,
        write!(AlterPartitionReassignments, reassignments::alter_partition_reassignments),
        error_from!(AlterPartitionReassignments, error_response::alter_partition_reassignments),
        USUAL.items(MAX_ITEMS, of_body!(AlterPartitionReassignments, |it| sum(&it.topics, |it| it.partitions.len())));
    LIST_PARTITION_REASSIGNMENTS 0..=0, FORWARDABLE, Lane::Admin, Timeout::None, DESCRIBE,
        read!(ListPartitionReassignments, reads::list_partition_reassignments, reads::has_many_reassignments),
        error_from!(ListPartitionReassignments, error_response::list_partition_reassignments), WHOLE_CLUSTER;
    ALTER_CLIENT_QUOTAS 0..=1, FORWARDABLE, Lane::Admin, Timeout::None,
        RequiredPermission::Cluster(Operation::ALTER_CONFIGS),
        write!(AlterClientQuotas, alter_quotas::alter_client_quotas),
        error_from!(AlterClientQuotas, error_response::alter_client_quotas),
        USUAL.items(MAX_ITEMS, of_body!(AlterClientQuotas, |it| sum(&it.entries, |it| it.ops.len())));
    DESCRIBE_USER_SCRAM_CREDENTIALS 0..=0, DIRECT, Lane::Admin, Timeout::None, RequiredPermission::None,
        Handler::BrokersOnly,
        error_in!(describe_user_scram_credentials::DescribeUserScramCredentialsResponse, null_message), USUAL;
    ALTER_USER_SCRAM_CREDENTIALS 0..=0, FORWARDABLE, Lane::Admin, Timeout::None, ALTER,
        write!(AlterUserScramCredentials, alter_scram::alter_user_scram_credentials),
        error_from!(AlterUserScramCredentials, error_response::alter_user_scram_credentials),
        USUAL.items(MAX_ITEMS, of_body!(AlterUserScramCredentials, |it| it.deletions.len() + it.upsertions.len()));
    VOTE 0..=2, DIRECT, Lane::Quorum, Timeout::None, CLUSTER_ACTION, Handler::Raft,
        error_in!(vote::VoteResponse), USUAL;
    BEGIN_QUORUM_EPOCH 0..=1, DIRECT, Lane::Quorum, Timeout::None, CLUSTER_ACTION, Handler::Raft,
        error_in!(begin_quorum_epoch::BeginQuorumEpochResponse), ONE_NODE;
    END_QUORUM_EPOCH 0..=1, DIRECT, Lane::Quorum, Timeout::None, CLUSTER_ACTION, Handler::Raft,
        error_in!(end_quorum_epoch::EndQuorumEpochResponse), ONE_NODE;
    DESCRIBE_QUORUM 0..=2, FORWARDABLE, Lane::Admin, Timeout::None, DESCRIBE, Handler::Raft,
        error_in!(describe_quorum::DescribeQuorumResponse, default_message), USUAL;
    ALTER_PARTITION 2..=3, DIRECT, Lane::Broker, Timeout::None, CLUSTER_ACTION,
        write!(AlterPartition, alter_partition::alter_partition),
        error_in!(alter_partition::AlterPartitionResponse), WHOLE_CLUSTER;
    UPDATE_FEATURES 0..=2, FORWARDABLE, Lane::Admin, Timeout::None, ALTER,
        write!(UpdateFeatures, features::update_features),
        error_in!(update_features::UpdateFeaturesResponse, message), USUAL;
    ENVELOPE 0..=0, DIRECT, Lane::Admin, Timeout::None, CLUSTER_ACTION, Handler::Envelope,
        error_in!(envelope::EnvelopeResponse), USUAL;
    FETCH_SNAPSHOT 0..=1, DIRECT, Lane::Quorum, Timeout::None, CLUSTER_ACTION, Handler::Raft,
        error_in!(fetch_snapshot::FetchSnapshotResponse), USUAL;
    DESCRIBE_CLUSTER 0..=2, DIRECT, Lane::Admin, Timeout::None, ALTER,
        read!(DescribeCluster, reads::describe_cluster),
        error_in!(describe_cluster::DescribeClusterResponse, message), USUAL;
    BROKER_REGISTRATION 0..=4, DIRECT, Lane::Broker, Timeout::None, CLUSTER_ACTION,
        write!(BrokerRegistration, registration::register_broker),
        error_in!(broker_registration::BrokerRegistrationResponse), ONE_NODE;
    BROKER_HEARTBEAT 0..=2, DIRECT, Lane::Quorum, Timeout::Heartbeat, CLUSTER_ACTION,
        write!(BrokerHeartbeat, heartbeats::broker_heartbeat),
        error_in!(broker_heartbeat::BrokerHeartbeatResponse), ONE_NODE;
    UNREGISTER_BROKER 0..=0, FORWARDABLE, Lane::Broker, Timeout::None, ALTER,
        write!(UnregisterBroker, registration::unregister_broker),
        error_in!(unregister_broker::UnregisterBrokerResponse, message), USUAL;
    ALLOCATE_PRODUCER_IDS 0..=0, FORWARDABLE, Lane::Broker, Timeout::None, CLUSTER_ACTION,
        write!(AllocateProducerIds, producer_ids::allocate_producer_ids),
        error_in!(allocate_producer_ids::AllocateProducerIdsResponse), USUAL;
    CONTROLLER_REGISTRATION 0..=0, DIRECT, Lane::Broker, Timeout::None, CLUSTER_ACTION,
        write!(ControllerRegistration, controllers::register_controller),
        error_in!(controller_registration::ControllerRegistrationResponse, default_message), ONE_NODE;
    ASSIGN_REPLICAS_TO_DIRS 0..=0, DIRECT, Lane::Broker, Timeout::None, CLUSTER_ACTION,
        write!(AssignReplicasToDirs, assign_replicas_to_dirs::assign_replicas_to_dirs),
        error_in!(assign_replicas_to_dirs::AssignReplicasToDirsResponse), USUAL;
    ADD_RAFT_VOTER 0..=1, FORWARDABLE, Lane::Admin, Timeout::None, ALTER, Handler::Raft,
        error_in!(add_raft_voter::AddRaftVoterResponse, message),
        ONE_NODE.listeners(of_body!(AddRaftVoter, |it| sum(&it.listeners, |it| it.name.len() + it.host.len())));
    REMOVE_RAFT_VOTER 0..=0, FORWARDABLE, Lane::Admin, Timeout::None, ALTER, Handler::Raft,
        error_in!(remove_raft_voter::RemoveRaftVoterResponse, message), USUAL;
    UPDATE_RAFT_VOTER 0..=0, DIRECT, Lane::Quorum, Timeout::None, CLUSTER_ACTION, Handler::Raft,
        error_in!(update_raft_voter::UpdateRaftVoterResponse),
        ONE_NODE.listeners(of_body!(UpdateRaftVoter, |it| sum(&it.listeners, |it| it.name.len() + it.host.len())));
    UNREGISTER_CONTROLLER 0..=0, FORWARDABLE, Lane::Admin, Timeout::None, ALTER,
        write!(UnregisterController, controllers::unregister_controller),
        error_in!(unregister_controller::UnregisterControllerResponse, message), USUAL;
}

/// Returns the row of an API, or `None` if the API is not served.
pub fn find(key: ApiKey) -> Option<&'static Api> {
    let row = APIS.binary_search_by_key(&key, |api| api.key);
    row.ok().map(|index| &APIS[index])
}

/// Returns the versions of an API that are served, or `None` if the API is not served.
pub fn served_versions(key: ApiKey) -> Option<RangeInclusive<i16>> {
    find(key).map(|api| api.versions.clone())
}

/// Returns whether administrators use an API. Brokers forward their requests.
pub(super) fn is_administrative(key: ApiKey) -> bool {
    key != ApiKey::ALLOCATE_PRODUCER_IDS && find(key).is_some_and(|api| api.forwardable)
}

/// Returns the row of a request's API. The connection has already refused requests for APIs without one.
pub(super) fn row_of(request: &Request) -> &'static Api {
    find(request.api_key()).expect("connections refuse APIs that are not served")
}

/// Returns the response that reports `code` for the whole of `request`.
pub(super) fn error_response(
    request: &Request,
    api_version: i16,
    code: ErrorCode,
    message: &str,
) -> Response {
    let failure = Failure {
        api_version,
        code,
        message,
    };
    (row_of(request).error_response)(request, failure)
}

impl Lane {
    /// Returns the lane of a request. Responses and events of the log use [`Lane::Quorum`].
    pub fn of_request(api_key: ApiKey) -> Lane {
        find(api_key).map_or(Lane::Admin, |api| api.lane)
    }
}

/// ApiVersions (18): the APIs and features that this controller supports, and the finalized
/// features of the cluster.
fn api_versions(view: &View, request: &ApiVersionsRequest) -> ApiVersionsResponse {
    let named = [
        &request.client_software_name,
        &request.client_software_version,
    ];
    let has_target = [
        request.cluster_id.is_some(),
        request.node_id != NodeId::NONE,
    ];
    if has_target[0] != has_target[1]
        || view.api_version >= 3 && !named.into_iter().all(|name| is_software_name(name))
    {
        return ApiVersionsResponse {
            error_code: ErrorCode::INVALID_REQUEST,
            ..Default::default()
        };
    }
    let unstable = view.options.metadata.unstable_feature_versions_enable;
    ApiVersionsResponse {
        api_keys: APIS.iter().map(advertise).collect(),
        supported_features: features::supported(unstable, view.api_version),
        finalized_features_epoch: view.features_epoch.0,
        finalized_features: features::finalized(view.state, &view.options.metadata),
        ..Default::default()
    }
}

/// Returns whether a name consists of letters and digits, with dashes and dots between them (KIP-511).
fn is_software_name(name: &str) -> bool {
    let ends_well = |c: Option<char>| c.is_some_and(|c| c.is_ascii_alphanumeric());
    ends_well(name.chars().next())
        && ends_well(name.chars().next_back())
        && name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || c == '-' || c == '.')
}

fn advertise(api: &Api) -> ApiVersion {
    ApiVersion {
        api_key: api.key.0,
        min_version: *api.versions.start(),
        max_version: *api.versions.end(),
        ..Default::default()
    }
}

/// Returns the response to an ApiVersions request of a version that is not served. It must be sent
/// in version 0, which every client can read. It lists only the versions of ApiVersions, so that
/// the client can ask again with one of them (KIP-511).
pub fn unsupported_api_versions() -> ApiVersionsResponse {
    ApiVersionsResponse {
        error_code: ErrorCode::UNSUPPORTED_VERSION,
        api_keys: find(ApiKey::API_VERSIONS)
            .into_iter()
            .map(advertise)
            .collect(),
        ..Default::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn apis_are_sorted_and_have_valid_versions() {
        assert!(APIS.is_sorted_by_key(|api| api.key));
        for row in APIS {
            let message = row.key.api().expect("a message file");
            assert!(
                message.min_version <= *row.versions.start(),
                "{}",
                message.name
            );
            assert!(
                *row.versions.end() <= message.max_version,
                "{}",
                message.name
            );
        }
    }

    #[test]
    fn client_software_names_are_validated_as_by_java() {
        for good in ["apache-kafka-java", "4.3.1", "a", "0"] {
            assert!(is_software_name(good), "{good}");
        }
        for bad in ["", "-", "a-", ".a", "a b", "a_b", "ä"] {
            assert!(!is_software_name(bad), "{bad}");
        }
    }
}
