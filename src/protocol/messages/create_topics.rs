//! CreateTopics (19): brokers send it for internal topics, and forward the requests of clients.
//!
//! Changes by version:
//! - 4: -1 stands for the default number of partitions or replicas (KIP-464).
//! - 5: flexible. The response has the number of partitions, the replication factor and the
//!   configurations (KIP-525).
//! - 6: can be throttled (KIP-599).
//! - 7: the response has the id of the topic.

use crate::{NodeId, Uuid, error_code::ErrorCode, schema::message};

message! {
    CreateTopicsRequest: 2..=7, flexible 5 {
        topics: Vec<CreatableTopic>,
        timeout_ms: i32 = 60000,
        validate_only: bool,
    }
    CreatableTopic {
        name: String,
        num_partitions: i32,
        replication_factor: i16,
        assignments: Vec<CreatableReplicaAssignment>,
        configs: Vec<CreatableTopicConfig>,
    }
    CreatableReplicaAssignment {
        partition_index: i32,
        broker_ids: Vec<NodeId>,
    }
    CreatableTopicConfig {
        name: String,
        value: Option<String> = Some(String::new()) => nullable(2),
    }

    CreateTopicsResponse: 2..=7, flexible 5 {
        throttle_time_ms: i32 => ignorable(),
        topics: Vec<CreatableTopicResult>,
    }
    CreatableTopicResult {
        name: String,
        topic_id: Uuid => since(7) ignorable(),
        error_code: ErrorCode,
        error_message: Option<String> = Some(String::new()) => nullable(2) ignorable(),
        topic_config_error_code: ErrorCode => since(5) tag(0) ignorable(),
        num_partitions: i32 = -1 => since(5) ignorable(),
        replication_factor: i16 = -1 => since(5) ignorable(),
        configs: Option<Vec<CreatableTopicConfigs>> = Some(Vec::new()) => since(5) nullable(5) ignorable(),
    }
    CreatableTopicConfigs {
        name: String => since(5),
        value: Option<String> = Some(String::new()) => since(5) nullable(5),
        read_only: bool => since(5),
        config_source: i8 = -1 => since(5) ignorable(),
        is_sensitive: bool => since(5),
    }
}
