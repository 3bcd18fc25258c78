//! Tells the active controller what an operator asks for (`metadata::moves::operator_requests`).

use std::collections::BTreeMap;

use kraftd_metadata::moves::{
    operator_requests::{self, REBALANCE},
    stored_plan::PLAN,
};
use kraftd_protocol::{
    ErrorCode, NodeId,
    messages::{
        elect_leaders::{ElectLeadersRequest, TopicPartitions},
        incremental_alter_configs::{
            AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
        },
    },
};

use super::{connection::RequestError, remote_log::RemoteLog};

const SET: i8 = 0;
const DELETE: i8 = 1;

/// A key of one broker or of all, and its new value.
pub type Setting<'a> = (Option<NodeId>, &'a str, Option<String>);

/// Fails with UNSUPPORTED_VERSION if the leader would store this key of all brokers and ignore it. Such a leader
/// accepts any value.
pub fn check_leader(leader: &mut RemoteLog, key: &str) -> Result<(), RequestError> {
    match alter(leader, &[(None, key, Some("invalid".to_owned()))], true) {
        Err(error) if error.code == ErrorCode::INVALID_CONFIG => Ok(()),
        Err(error) => Err(error),
        Ok(()) => Err(RequestError::refused(
            ErrorCode::UNSUPPORTED_VERSION,
            "The active controller is a Java controller. It does not support this command, and may not remove the \
             throttles of moves. Make a kraftd the leader.",
        )),
    }
}

/// Changes the settings in one batch. Any leader may remove them.
pub fn send(leader: &mut RemoteLog, settings: &[Setting]) -> Result<(), RequestError> {
    if settings.iter().any(|(_, _, value)| value.is_some()) {
        let has_plan = settings.iter().any(|(_, key, _)| *key == PLAN);
        check_leader(leader, if has_plan { PLAN } else { REBALANCE })?;
    }
    // Otherwise some resources could change, although another one is refused.
    if settings.iter().any(|(broker, ..)| *broker != settings[0].0) {
        alter(leader, settings, true)?;
    }
    alter(leader, settings, false)
}

fn alter(
    leader: &mut RemoteLog,
    settings: &[Setting],
    validate_only: bool,
) -> Result<(), RequestError> {
    let mut by_broker: BTreeMap<Option<NodeId>, Vec<AlterableConfig>> = BTreeMap::new();
    for (broker, key, value) in settings {
        by_broker.entry(*broker).or_default().push(AlterableConfig {
            name: (*key).to_owned(),
            config_operation: if value.is_some() { SET } else { DELETE },
            value: value.clone(),
            ..Default::default()
        });
    }
    let resources = by_broker.into_iter().map(|(broker, configs)| {
        let resource = operator_requests::resource(broker);
        AlterConfigsResource {
            resource_type: resource.resource_type.0,
            resource_name: resource.name,
            configs,
            ..Default::default()
        }
    });
    let request = IncrementalAlterConfigsRequest {
        resources: resources.collect(),
        validate_only,
        ..Default::default()
    };
    let response = leader.call(request, 1)?;
    let mut results = response.responses.into_iter();
    results.try_for_each(|it| check(it.error_code, it.error_message))
}

/// Asks for the preferred leaders of these partitions. Those that cannot get theirs stay as they are.
pub fn elect_preferred<'a>(
    leader: &mut RemoteLog,
    partitions: impl Iterator<Item = (&'a str, i32)>,
) -> Result<(), RequestError> {
    let mut by_topic: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    partitions.for_each(|(topic, partition)| by_topic.entry(topic).or_default().push(partition));
    let topics = by_topic
        .into_iter()
        .map(|(topic, partitions)| TopicPartitions {
            topic: topic.to_owned(),
            partitions,
            ..Default::default()
        });
    let request = ElectLeadersRequest {
        topic_partitions: Some(topics.collect()),
        ..Default::default()
    };
    check(leader.call(request, 2)?.error_code, None)
}

fn check(code: ErrorCode, message: Option<String>) -> Result<(), RequestError> {
    let reason = match code {
        ErrorCode::NONE => return Ok(()),
        ErrorCode::CLUSTER_AUTHORIZATION_FAILED => {
            "This command needs the permissions ALTER and ALTER_CONFIGS on the cluster.".to_owned()
        }
        _ => message.unwrap_or_else(|| code.message().to_owned()),
    };
    Err(RequestError::refused(code, reason))
}
