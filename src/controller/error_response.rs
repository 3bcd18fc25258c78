//! Responses to requests that failed as a whole, for the APIs that need more than a top-level error. Most of them
//! repeat the error for each item of the request (`AbstractRequest.getErrorResponse`). The table in [`super::apis`]
//! names the error response of every API.

use std::collections::BTreeSet;

use bytes::Bytes;
use kraftd_metadata::access::delegation_tokens;
use kraftd_protocol::{
    ErrorCode, Offset,
    messages::{
        alter_client_quotas::{
            AlterClientQuotasRequest, AlterClientQuotasResponse, ResponseEntityData,
            ResponseEntryData,
        },
        alter_configs::{self, AlterConfigsRequest, AlterConfigsResponse},
        alter_partition_reassignments::{
            AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
            ReassignablePartition, ReassignablePartitionResponse, ReassignableTopicResponse,
        },
        alter_user_scram_credentials::{
            AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse,
            AlterUserScramCredentialsResult,
        },
        create_acls::{AclCreationResult, CreateAclsRequest, CreateAclsResponse},
        create_delegation_token::{CreateDelegationTokenRequest, CreateDelegationTokenResponse},
        create_partitions::{
            CreatePartitionsRequest, CreatePartitionsResponse, CreatePartitionsTopicResult,
        },
        create_topics::{CreatableTopicResult, CreateTopicsRequest, CreateTopicsResponse},
        delete_acls::{DeleteAclsFilterResult, DeleteAclsRequest, DeleteAclsResponse},
        delete_topics::{DeletableTopicResult, DeleteTopicsRequest, DeleteTopicsResponse},
        describe_configs::{
            DescribeConfigsRequest, DescribeConfigsResponse, DescribeConfigsResult,
        },
        elect_leaders::{
            ElectLeadersRequest, ElectLeadersResponse, PartitionResult, ReplicaElectionResult,
        },
        fetch::{
            FetchPartition, FetchRequest, FetchResponse, FetchableTopicResponse, PartitionData,
        },
        incremental_alter_configs::{
            self, IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
        },
        list_partition_reassignments::{
            ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
            OngoingPartitionReassignment, OngoingTopicReassignment,
        },
    },
};

/// The error of a request that failed as a whole.
#[derive(Clone, Copy, Debug)]
pub(super) struct Failure<'a> {
    /// The version of the request.
    pub(super) api_version: i16,
    pub(super) code: ErrorCode,
    pub(super) message: &'a str,
}

/// Returns a Fetch response that reports an error. Versions before 7 have no top-level error, so each partition has
/// it. Versions from 13 on need only the top-level error. The versions in between have both, as in Java.
pub(super) fn fetch(request: &FetchRequest, failure: Failure) -> FetchResponse {
    let partition = |partition: &FetchPartition| PartitionData {
        partition_index: partition.partition,
        error_code: failure.code,
        high_watermark: Offset::NONE,
        records: Some(Bytes::new()),
        ..Default::default()
    };
    // Topics are identified by name up to version 12, and by id from version 13 on.
    let named = request
        .topics
        .iter()
        .filter(|topic| !topic.topic.is_empty());
    let responses = named.map(|topic| FetchableTopicResponse {
        topic: topic.topic.clone(),
        partitions: topic.partitions.iter().map(partition).collect(),
        ..Default::default()
    });
    FetchResponse {
        error_code: failure.code,
        responses: responses.collect(),
        ..Default::default()
    }
}

pub(super) fn create_topics(
    request: &CreateTopicsRequest,
    failure: Failure,
) -> CreateTopicsResponse {
    let results = request.topics.iter();
    let results = results.map(|topic| CreatableTopicResult {
        name: topic.name.clone(),
        error_code: failure.code,
        error_message: Some(failure.message.to_owned()),
        ..Default::default()
    });
    CreateTopicsResponse {
        topics: results.collect(),
        ..Default::default()
    }
}

pub(super) fn delete_topics(
    request: &DeleteTopicsRequest,
    failure: Failure,
) -> DeleteTopicsResponse {
    // Version 6 replaced the list of names with a list of names or ids.
    let names = request.topic_names.iter();
    let names = names.map(|name| (Some(name.clone()), Default::default()));
    let topics = request.topics.iter();
    let topics = topics.map(|topic| (topic.name.clone(), topic.topic_id));
    let result = |(name, topic_id)| DeletableTopicResult {
        name,
        topic_id,
        error_code: failure.code,
        ..Default::default()
    };
    DeleteTopicsResponse {
        responses: names.chain(topics).map(result).collect(),
        ..Default::default()
    }
}

pub(super) fn describe_configs(
    request: &DescribeConfigsRequest,
    failure: Failure,
) -> DescribeConfigsResponse {
    let results = request.resources.iter();
    let results = results.map(|resource| DescribeConfigsResult {
        error_code: failure.code,
        error_message: Some(failure.message.to_owned()),
        resource_type: resource.resource_type,
        resource_name: resource.resource_name.clone(),
        ..Default::default()
    });
    DescribeConfigsResponse {
        results: results.collect(),
        ..Default::default()
    }
}

pub(super) fn alter_configs(
    request: &AlterConfigsRequest,
    failure: Failure,
) -> AlterConfigsResponse {
    let responses = request.resources.iter();
    let responses = responses.map(|resource| alter_configs::AlterConfigsResourceResponse {
        error_code: failure.code,
        error_message: Some(failure.message.to_owned()),
        resource_type: resource.resource_type,
        resource_name: resource.resource_name.clone(),
        ..Default::default()
    });
    AlterConfigsResponse {
        responses: responses.collect(),
        ..Default::default()
    }
}

pub(super) fn incremental_alter_configs(
    request: &IncrementalAlterConfigsRequest,
    failure: Failure,
) -> IncrementalAlterConfigsResponse {
    let responses = request.resources.iter();
    let responses =
        responses.map(
            |resource| incremental_alter_configs::AlterConfigsResourceResponse {
                error_code: failure.code,
                error_message: Some(failure.message.to_owned()),
                resource_type: resource.resource_type,
                resource_name: resource.resource_name.clone(),
                ..Default::default()
            },
        );
    IncrementalAlterConfigsResponse {
        responses: responses.collect(),
        ..Default::default()
    }
}

pub(super) fn create_partitions(
    request: &CreatePartitionsRequest,
    failure: Failure,
) -> CreatePartitionsResponse {
    let results = request.topics.iter();
    let results = results.map(|topic| CreatePartitionsTopicResult {
        name: topic.name.clone(),
        error_code: failure.code,
        error_message: Some(failure.message.to_owned()),
        ..Default::default()
    });
    CreatePartitionsResponse {
        results: results.collect(),
        ..Default::default()
    }
}

pub(super) fn elect_leaders(
    request: &ElectLeadersRequest,
    failure: Failure,
) -> ElectLeadersResponse {
    let partition = |partition_id: &i32| PartitionResult {
        partition_id: *partition_id,
        error_code: failure.code,
        error_message: Some(failure.message.to_owned()),
        ..Default::default()
    };
    let topics = request.topic_partitions.iter().flatten();
    let results = topics.map(|topic| ReplicaElectionResult {
        topic: topic.topic.clone(),
        partition_result: topic.partitions.iter().map(partition).collect(),
        ..Default::default()
    });
    ElectLeadersResponse {
        error_code: match failure.api_version {
            0 => ErrorCode::NONE, // has no such field
            _ => failure.code,
        },
        replica_election_results: results.collect(),
        ..Default::default()
    }
}

pub(super) fn alter_partition_reassignments(
    request: &AlterPartitionReassignmentsRequest,
    failure: Failure,
) -> AlterPartitionReassignmentsResponse {
    let partition = |partition: &ReassignablePartition| ReassignablePartitionResponse {
        partition_index: partition.partition_index,
        error_code: failure.code,
        error_message: Some(failure.message.to_owned()),
        ..Default::default()
    };
    let responses = request.topics.iter();
    let responses = responses.map(|topic| ReassignableTopicResponse {
        name: topic.name.clone(),
        partitions: topic.partitions.iter().map(partition).collect(),
        ..Default::default()
    });
    AlterPartitionReassignmentsResponse {
        error_code: failure.code,
        error_message: Some(failure.message.to_owned()),
        responses: responses.collect(),
        ..Default::default()
    }
}

/// Returns the partitions of the request without replicas, as Java does. Some clients ignore the top-level error.
pub(super) fn list_partition_reassignments(
    request: &ListPartitionReassignmentsRequest,
    failure: Failure,
) -> ListPartitionReassignmentsResponse {
    let partition = |partition_index: &i32| OngoingPartitionReassignment {
        partition_index: *partition_index,
        ..Default::default()
    };
    let topics = request.topics.iter().flatten();
    let topics = topics.map(|topic| OngoingTopicReassignment {
        name: topic.name.clone(),
        partitions: topic.partition_indexes.iter().map(partition).collect(),
        ..Default::default()
    });
    ListPartitionReassignmentsResponse {
        error_code: failure.code,
        error_message: Some(failure.message.to_owned()),
        topics: topics.collect(),
        ..Default::default()
    }
}

pub(super) fn create_acls(request: &CreateAclsRequest, failure: Failure) -> CreateAclsResponse {
    let result = |_| AclCreationResult {
        error_code: failure.code,
        error_message: Some(failure.message.to_owned()),
        ..Default::default()
    };
    CreateAclsResponse {
        results: request.creations.iter().map(result).collect(),
        ..Default::default()
    }
}

pub(super) fn delete_acls(request: &DeleteAclsRequest, failure: Failure) -> DeleteAclsResponse {
    let result = |_| DeleteAclsFilterResult {
        error_code: failure.code,
        error_message: Some(failure.message.to_owned()),
        ..Default::default()
    };
    DeleteAclsResponse {
        filter_results: request.filters.iter().map(result).collect(),
        ..Default::default()
    }
}

pub(super) fn create_delegation_token(
    _: &CreateDelegationTokenRequest,
    failure: Failure,
) -> CreateDelegationTokenResponse {
    delegation_tokens::creation_failed(failure.api_version, failure.code)
}

pub(super) fn alter_client_quotas(
    request: &AlterClientQuotasRequest,
    failure: Failure,
) -> AlterClientQuotasResponse {
    let entries = request.entries.iter().map(|entry| ResponseEntryData {
        error_code: failure.code,
        error_message: Some(failure.code.message().to_owned()),
        entity: entry
            .entity
            .iter()
            .map(|entity| ResponseEntityData {
                entity_type: entity.entity_type.clone(),
                entity_name: entity.entity_name.clone(),
                ..Default::default()
            })
            .collect(),
        ..Default::default()
    });
    AlterClientQuotasResponse {
        entries: entries.collect(),
        ..Default::default()
    }
}

/// Returns one result for each user, regardless of how many changes the request has for it.
pub(super) fn alter_user_scram_credentials(
    request: &AlterUserScramCredentialsRequest,
    failure: Failure,
) -> AlterUserScramCredentialsResponse {
    let deleted = request.deletions.iter().map(|deletion| &deletion.name);
    let upserted = request.upsertions.iter().map(|upsertion| &upsertion.name);
    let users: BTreeSet<&String> = deleted.chain(upserted).collect();
    let results = users
        .into_iter()
        .map(|user| AlterUserScramCredentialsResult {
            user: user.clone(),
            error_code: failure.code,
            error_message: Some(failure.message.to_owned()),
            ..Default::default()
        });
    AlterUserScramCredentialsResponse {
        results: results.collect(),
        ..Default::default()
    }
}

#[cfg(test)]
mod tests {
    use kraftd_protocol::{
        ErrorCode, Uuid,
        api::{Request, Response},
        messages::*,
        wire::Writer,
    };

    use crate::apis::{APIS, error_response};

    /// Returns one request of each API, with an item wherever the response has an error for each item.
    fn requests() -> Vec<Request> {
        let named = |name: &str| name.to_owned();
        vec![
            fetch::FetchRequest::default().into(),
            api_versions::ApiVersionsRequest::default().into(),
            create_topics::CreateTopicsRequest {
                topics: vec![create_topics::CreatableTopic {
                    name: named("a"),
                    ..Default::default()
                }],
                ..Default::default()
            }
            .into(),
            delete_topics::DeleteTopicsRequest {
                topic_names: vec![named("a")],
                ..Default::default()
            }
            .into(),
            describe_configs::DescribeConfigsRequest {
                resources: vec![Default::default()],
                ..Default::default()
            }
            .into(),
            describe_acls::DescribeAclsRequest::default().into(),
            create_acls::CreateAclsRequest {
                creations: vec![Default::default()],
                ..Default::default()
            }
            .into(),
            delete_acls::DeleteAclsRequest {
                filters: vec![Default::default()],
                ..Default::default()
            }
            .into(),
            create_delegation_token::CreateDelegationTokenRequest::default().into(),
            renew_delegation_token::RenewDelegationTokenRequest::default().into(),
            expire_delegation_token::ExpireDelegationTokenRequest::default().into(),
            alter_client_quotas::AlterClientQuotasRequest {
                entries: vec![Default::default()],
                ..Default::default()
            }
            .into(),
            alter_user_scram_credentials::AlterUserScramCredentialsRequest {
                deletions: vec![Default::default()],
                ..Default::default()
            }
            .into(),
            describe_delegation_token::DescribeDelegationTokenRequest::default().into(),
            describe_user_scram_credentials::DescribeUserScramCredentialsRequest::default().into(),
            add_raft_voter::AddRaftVoterRequest::default().into(),
            remove_raft_voter::RemoveRaftVoterRequest::default().into(),
            alter_configs::AlterConfigsRequest {
                resources: vec![Default::default()],
                ..Default::default()
            }
            .into(),
            sasl_handshake::SaslHandshakeRequest::default().into(),
            sasl_authenticate::SaslAuthenticateRequest::default().into(),
            create_partitions::CreatePartitionsRequest {
                topics: vec![Default::default()],
                ..Default::default()
            }
            .into(),
            elect_leaders::ElectLeadersRequest {
                topic_partitions: Some(vec![elect_leaders::TopicPartitions {
                    partitions: vec![0],
                    ..Default::default()
                }]),
                ..Default::default()
            }
            .into(),
            incremental_alter_configs::IncrementalAlterConfigsRequest {
                resources: vec![Default::default()],
                ..Default::default()
            }
            .into(),
            alter_partition_reassignments::AlterPartitionReassignmentsRequest::default().into(),
            list_partition_reassignments::ListPartitionReassignmentsRequest::default().into(),
            vote::VoteRequest::default().into(),
            begin_quorum_epoch::BeginQuorumEpochRequest::default().into(),
            end_quorum_epoch::EndQuorumEpochRequest::default().into(),
            describe_quorum::DescribeQuorumRequest::default().into(),
            alter_partition::AlterPartitionRequest::default().into(),
            update_features::UpdateFeaturesRequest::default().into(),
            envelope::EnvelopeRequest::default().into(),
            fetch_snapshot::FetchSnapshotRequest::default().into(),
            describe_cluster::DescribeClusterRequest::default().into(),
            broker_registration::BrokerRegistrationRequest::default().into(),
            broker_heartbeat::BrokerHeartbeatRequest::default().into(),
            unregister_broker::UnregisterBrokerRequest::default().into(),
            unregister_controller::UnregisterControllerRequest::default().into(),
            allocate_producer_ids::AllocateProducerIdsRequest::default().into(),
            controller_registration::ControllerRegistrationRequest::default().into(),
            assign_replicas_to_dirs::AssignReplicasToDirsRequest::default().into(),
            update_raft_voter::UpdateRaftVoterRequest::default().into(),
        ]
    }

    /// An error that does not arrive looks like success. So the error code must be in the
    /// encoded response, in every version that is served.
    #[test]
    fn every_api_version_can_return_not_controller() {
        let requests = requests();
        let code = ErrorCode::NOT_CONTROLLER;
        for api in APIS {
            let Some(request) = requests.iter().find(|request| request.api_key() == api.key) else {
                panic!("no request of {}", api.key.name());
            };
            for version in api.versions.clone() {
                let response = error_response(request, version, code, "not here");
                assert_eq!(response.api_key(), api.key);
                let mut writer = Writer::new();
                let encoded = response.encode(&mut writer, version);
                assert_eq!(encoded, Ok(()), "{} v{version}", api.key.name());
                let bytes = writer.into_bytes();
                let says_so = bytes.windows(2).any(|pair| pair == code.0.to_be_bytes());
                // Fetch has no top-level error before version 7, and this request has no partitions.
                let can = api.key != kraftd_protocol::api::ApiKey::FETCH || version >= 7;
                assert_eq!(says_so, can, "{} v{version}: {bytes:?}", api.key.name());
            }
        }
    }

    #[test]
    fn refused_reassignments_name_the_partitions_of_the_request() {
        use list_partition_reassignments::{
            ListPartitionReassignmentsRequest, ListPartitionReassignmentsTopics,
        };
        let request = ListPartitionReassignmentsRequest {
            topics: Some(vec![ListPartitionReassignmentsTopics {
                name: "a".to_owned(),
                partition_indexes: vec![3, 1],
                ..Default::default()
            }]),
            ..Default::default()
        };
        let code = ErrorCode::CLUSTER_AUTHORIZATION_FAILED;
        let response = error_response(&request.into(), 0, code, "no");
        let Response::ListPartitionReassignments(response) = response else {
            panic!("another API");
        };
        assert_eq!(response.error_code, code);
        let [topic] = &response.topics[..] else {
            panic!("one topic in the request, one in the response")
        };
        let partitions = topic.partitions.iter();
        let partitions: Vec<_> = partitions
            .map(|partition| (partition.partition_index, partition.replicas.len()))
            .collect();
        assert_eq!(
            (topic.name.as_str(), partitions),
            ("a", vec![(3, 0), (1, 0)])
        );
    }

    #[test]
    fn a_topic_error_has_the_topic_id_of_the_request() {
        let topic_id = Uuid([7; 16]);
        let request = delete_topics::DeleteTopicsRequest {
            topics: vec![delete_topics::DeleteTopicState {
                topic_id,
                ..Default::default()
            }],
            ..Default::default()
        };
        let code = ErrorCode::NOT_CONTROLLER;
        let Response::DeleteTopics(response) = error_response(&request.into(), 6, code, "") else {
            panic!("another API");
        };
        let [result] = &response.responses[..] else {
            panic!("one topic, one result")
        };
        assert_eq!((result.topic_id, result.error_code), (topic_id, code));
    }
}
