//! The requests of the metadata workload, each with its version, and what their responses mean.

use std::net::SocketAddr;

use kraftd_metadata::{State, configs::ResourceType};
use kraftd_node::log::meta_properties::random_uuid;
use kraftd_protocol::{
    BrokerEpoch, ErrorCode, NodeId, Offset, Uuid,
    api::{Request, Response},
    features::KRAFT_VERSION,
    messages::{
        allocate_producer_ids::AllocateProducerIdsRequest,
        broker_heartbeat::BrokerHeartbeatRequest,
        broker_registration::{BrokerRegistrationRequest, Feature, Listener},
        create_topics::{CreatableReplicaAssignment, CreatableTopic, CreateTopicsRequest},
        delete_topics::{DeleteTopicState, DeleteTopicsRequest},
        describe_configs::{DescribeConfigsRequest, DescribeConfigsResource},
        incremental_alter_configs::{
            AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
        },
    },
};

/// The broker that allocates ids and has the workload's topics. It does not exist, except for its heartbeats.
pub(crate) const PHANTOM: NodeId = NodeId(200);
/// A setting of client metrics subscriptions that accepts any list of words.
const KEY: &str = "metrics";
/// `DescribeConfigsResponse.ConfigSource.DEFAULT_CONFIG`
const DEFAULT_CONFIG: i8 = 5;
const TIMEOUT_MS: i32 = 30_000;

pub(crate) type Versioned = (Request, i16);

pub(crate) fn write(register: &str, value: String) -> Versioned {
    write_all([register.to_owned()], value)
}

/// Writes half a megabyte, about as much as a new topic with 5,000 partitions. No checker reads these settings.
pub(crate) fn large_write(number: u64) -> Versioned {
    let names = (0..16).map(|at| format!("large-write-of-kraftd-chaos-{at}"));
    write_all(names, format!("{number:030000}"))
}

fn write_all(names: impl IntoIterator<Item = String>, value: String) -> Versioned {
    let config = AlterableConfig {
        name: KEY.to_owned(),
        value: Some(value),
        ..Default::default()
    };
    let resource = |resource_name| AlterConfigsResource {
        resource_type: ResourceType::CLIENT_METRICS.0,
        resource_name,
        configs: vec![config.clone()],
        ..Default::default()
    };
    let request = IncrementalAlterConfigsRequest {
        resources: names.into_iter().map(resource).collect(),
        ..Default::default()
    };
    (request.into(), 1)
}

pub(crate) fn read(register: &str) -> Versioned {
    let resource = DescribeConfigsResource {
        resource_type: ResourceType::CLIENT_METRICS.0,
        resource_name: register.to_owned(),
        configuration_keys: Some(vec![KEY.to_owned()]),
        ..Default::default()
    };
    (
        DescribeConfigsRequest {
            resources: vec![resource],
            ..Default::default()
        }
        .into(),
        4,
    )
}

pub(crate) fn create(name: &str) -> Versioned {
    let topic = CreatableTopic {
        name: name.to_owned(),
        num_partitions: -1,
        replication_factor: -1,
        assignments: vec![CreatableReplicaAssignment {
            broker_ids: vec![PHANTOM],
            ..Default::default()
        }],
        ..Default::default()
    };
    (
        CreateTopicsRequest {
            topics: vec![topic],
            timeout_ms: TIMEOUT_MS,
            ..Default::default()
        }
        .into(),
        7,
    )
}

pub(crate) fn delete(name: &str) -> Versioned {
    let topics = vec![DeleteTopicState {
        name: Some(name.to_owned()),
        ..Default::default()
    }];
    (
        DeleteTopicsRequest {
            topics,
            timeout_ms: TIMEOUT_MS,
            ..Default::default()
        }
        .into(),
        6,
    )
}

pub(crate) fn allocate(broker_epoch: BrokerEpoch) -> Versioned {
    (
        AllocateProducerIdsRequest {
            broker_id: PHANTOM,
            broker_epoch,
            ..Default::default()
        }
        .into(),
        0,
    )
}

/// Clients do not learn of the phantom, because no real broker has a listener of this name.
pub(crate) fn register(cluster_id: &str, address: SocketAddr, state: &State) -> Versioned {
    let features = state.features.finalized().into_iter().map(|it| Feature {
        name: it.name,
        min_supported_version: it.max_version_level,
        max_supported_version: it.max_version_level,
        ..Default::default()
    });
    // The quorum keeps this level outside the metadata.
    let of_quorum = Feature {
        name: KRAFT_VERSION.to_owned(),
        max_supported_version: 1,
        ..Default::default()
    };
    let listener = Listener {
        name: "PHANTOM".to_owned(),
        host: address.ip().to_string(),
        port: address.port(),
        ..Default::default()
    };
    let request = BrokerRegistrationRequest {
        broker_id: PHANTOM,
        cluster_id: cluster_id.to_owned(),
        incarnation_id: random_uuid(),
        listeners: vec![listener],
        features: features.chain([of_quorum]).collect(),
        rack: None,
        log_dirs: vec![random_uuid()],
        ..Default::default()
    };
    (request.into(), 4)
}

pub(crate) fn heartbeat(broker_epoch: BrokerEpoch) -> Versioned {
    let current_metadata_offset = Offset(i64::MAX);
    (
        BrokerHeartbeatRequest {
            broker_id: PHANTOM,
            broker_epoch,
            current_metadata_offset,
            ..Default::default()
        }
        .into(),
        1,
    )
}

/// Returns the error, value and topic id in a response, or `None` if it makes no sense.
pub(crate) fn meaning(response: Response) -> Option<(ErrorCode, Option<i64>, Option<Uuid>)> {
    Some(match response {
        Response::IncrementalAlterConfigs(it) => (it.responses.first()?.error_code, None, None),
        Response::DescribeConfigs(it) => {
            let result = it.results.first()?;
            let value = match result
                .configs
                .iter()
                .find(|it| it.config_source != DEFAULT_CONFIG)
            {
                Some(config) => Some(config.value.as_ref()?.parse().ok()?),
                None => None,
            };
            (result.error_code, value, None)
        }
        Response::CreateTopics(it) => it
            .topics
            .first()
            .map(|it| (it.error_code, None, Some(it.topic_id)))?,
        Response::DeleteTopics(it) => it
            .responses
            .first()
            .map(|it| (it.error_code, None, Some(it.topic_id)))?,
        Response::AllocateProducerIds(it) => (
            it.error_code,
            it.error_code.is_ok().then_some(it.producer_id_start),
            None,
        ),
        Response::BrokerRegistration(it) => (it.error_code, Some(it.broker_epoch.0), None),
        Response::BrokerHeartbeat(it) => (it.error_code, None, None),
        _ => return None,
    })
}
