//! AssignReplicasToDirs: a broker with several log directories reports where it placed its replicas (KIP-858,
//! `ReplicationControlManager.handleAssignReplicasToDirs`).

use std::collections::BTreeSet;

use super::{
    ASKED, MIGRATING, Partition, broker_events::BrokerEvent, elections::elected, leadership,
};
use crate::{
    metadata::{ApiError, Cx, Outcome, State, brokers::heartbeats, topics::TopicIdPartition},
    protocol::{
        ErrorCode, NodeId, Uuid,
        messages::assign_replicas_to_dirs::*,
        records::{MetadataRecord, PartitionChangeRecord},
    },
};

impl State {
    /// Returns the directory of a broker's replica if it is missing from the broker's registration, because the disk
    /// failed or was replaced. Otherwise, and if the broker is not registered or has no replica, returns `None`.
    pub fn missing_directory(&self, partition: &Partition, broker: NodeId) -> Option<Uuid> {
        let directory = partition.directory(broker)?;
        let is_missing = !self.brokers.get(broker)?.has_online(directory);
        is_missing.then_some(directory)
    }

    /// Whether the directories of all replicas are missing, or their brokers are not registered. Then no replica has
    /// messages, unless a disk or a broker comes back.
    pub(super) fn are_all_directories_missing(&self, key: TopicIdPartition) -> bool {
        self.topics.partition(key).is_some_and(|partition| {
            let mut replicas = partition.replicas.iter();
            replicas.all(|id| {
                !self.brokers.contains(*id) || self.missing_directory(&partition, *id).is_some()
            })
        })
    }
}

pub fn assign_replicas_to_dirs(
    state: &State,
    cx: &mut Cx<'_>,
    request: &AssignReplicasToDirsRequest,
) -> Result<Outcome<AssignReplicasToDirsResponse>, ApiError> {
    let version = state.metadata_version();
    if !version.is_some_and(|version| version.is_directory_assignment_supported()) {
        let message = "Directory assignment is not supported yet.";
        return Err(ApiError::new(ErrorCode::UNSUPPORTED_VERSION, message));
    }
    let id = request.broker_id;
    heartbeats::check_epoch(state, id, request.broker_epoch)?;
    let (mut records, mut offline) = (Vec::new(), BTreeSet::new());
    let mut assign = |directory: Uuid, key: TopicIdPartition| {
        let record = match assigned(state, cx, id, directory, key) {
            Ok(record) => record,
            Err(error_code) => return error_code,
        };
        records.extend(record.map(MetadataRecord::from));
        if !state
            .brokers
            .get(id)
            .is_some_and(|broker| broker.has_online(directory))
        {
            offline.insert(key);
        }
        ErrorCode::NONE
    };
    let directories = request
        .directories
        .iter()
        .map(|directory| ResponseDirectoryData {
            id: directory.id,
            topics: directory
                .topics
                .iter()
                .map(|topic| answer(directory.id, topic, &mut assign))
                .collect(),
            ..Default::default()
        })
        .collect();
    if !offline.is_empty() {
        // Use the state after these assignments, since one may have completed a reassignment. Kafka uses the state
        // before them, and may elect a broker that is no longer a replica.
        let event = BrokerEvent {
            state: &state.after(&records),
            options: cx.options,
            id,
        };
        records.extend(event.assign_offline(offline.into_iter()));
    }
    let response = AssignReplicasToDirsResponse {
        directories,
        ..Default::default()
    };
    Ok(Outcome::split(records, response))
}

/// Adds records that make a broker report where its replicas are, if it has not reported them yet. Otherwise, brokers report
/// their old replicas only when they start.
pub(crate) fn ask_for_unreported(state: &State, id: NodeId, records: &mut Vec<MetadataRecord>) {
    for (key, partition) in state.topics.each(state.topics.unreported_by(id)) {
        let replicas = partition.replicas.iter().zip(partition.directories());
        let directories = replicas.map(|(replica, directory)| match directory {
            MIGRATING if *replica == id => ASKED,
            other => other,
        });
        let record = PartitionChangeRecord {
            topic_id: key.topic_id,
            partition_id: key.partition_id,
            directories: Some(directories.collect()),
            ..Default::default()
        };
        records.push(record.into());
    }
}

fn answer(
    directory: Uuid,
    topic: &RequestTopicData,
    assign: &mut impl FnMut(Uuid, TopicIdPartition) -> ErrorCode,
) -> ResponseTopicData {
    let topic_id = topic.topic_id;
    let partitions = topic
        .partitions
        .iter()
        .map(|partition| {
            let partition_id = partition.partition_index;
            ResponsePartitionData {
                partition_index: partition_id,
                error_code: assign(
                    directory,
                    TopicIdPartition {
                        topic_id,
                        partition_id,
                    },
                ),
                ..Default::default()
            }
        })
        .collect();
    ResponseTopicData {
        topic_id,
        partitions,
        ..Default::default()
    }
}

fn assigned(
    state: &State,
    cx: &Cx<'_>,
    broker: NodeId,
    directory: Uuid,
    key: TopicIdPartition,
) -> Result<Option<PartitionChangeRecord>, ErrorCode> {
    if state.topics.name(key.topic_id).is_none() {
        return Err(ErrorCode::UNKNOWN_TOPIC_ID);
    }
    let partition = &state
        .topics
        .partition(key)
        .ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
    if !partition.replicas.contains(&broker) {
        return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
    }
    let choice = (broker, directory);
    let is_missing = state.missing_directory(partition, broker).is_some();
    if is_missing && partition.leader.is_none() {
        // The new replica is empty, and there is no leader to fetch from: see `partition_change`, rule 4.
        let topic = state.topics.name(key.topic_id).map_or("", |name| name);
        let may_lead = state.unclean_leader_election_enabled(cx.options, topic)
            && state.are_all_directories_missing(key);
        let change = may_lead.then(|| leadership::empty_leader(state, cx, key, partition, choice));
        // If the broker is fenced, the old directory stays on record: nothing else shows that the replica is empty.
        return Ok(change.and_then(|change| elected(partition, change)));
    }
    Ok(leadership::assignment(state, cx, key, partition, choice).build())
}
