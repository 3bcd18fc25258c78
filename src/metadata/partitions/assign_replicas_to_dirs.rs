//! AssignReplicasToDirs: a broker with several log directories reports where it placed its replicas (KIP-858,
//! `ReplicationControlManager.handleAssignReplicasToDirs`).

use std::{collections::BTreeSet, convert::Infallible};

use kraftd_protocol::{
    ErrorCode, NodeId, Uuid,
    messages::assign_replicas_to_dirs::*,
    records::{MetadataRecord, PartitionChangeRecord},
};

use super::{
    edits::{Edit, log_changed},
    election::Election,
    partition_change::Changes,
};
use crate::{
    ApiError, Cx, Outcome, State, broker_quirks,
    brokers::{Broker, heartbeats},
    topics::TopicIdPartition,
};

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
    let broker = heartbeats::check_epoch(state, id, request.broker_epoch)?;
    if broker_quirks::may_be_of_other_process(state, cx.leader, broker, request) {
        return Ok(refuse(state, cx, broker, request));
    }
    let (mut records, mut offline) = (Vec::new(), BTreeSet::new());
    let mut assign = |directory: Uuid, key: TopicIdPartition| {
        let is_online = broker.has_online(directory);
        match assigned(state, cx, (id, directory), is_online, key) {
            Ok(record) => records.extend(record.map(MetadataRecord::from)),
            Err(error_code) => return error_code,
        }
        if !is_online {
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
        // Kafka uses the state before the assignments, and may elect a replica in an offline directory.
        let state = state.after(&records);
        records.extend(leave(&state, cx, id, offline));
    }
    let response = AssignReplicasToDirsResponse {
        directories,
        ..Default::default()
    };
    Ok(Outcome::split(records, response))
}

/// Records no directory of a report, but keeps them in case their sender registers.
///
/// As in Kafka, a leader leaves the ISR when it is first reported in a directory that is not online. Otherwise a broker
/// that returns with a blank disk would stall its partitions until its old session ends. A follower stays: while it is
/// unfenced, its leader would wait for it anyway, and would not notice the end of the session.
fn refuse(
    state: &State,
    cx: &mut Cx<'_>,
    broker: &Broker,
    request: &AssignReplicasToDirsRequest,
) -> Outcome<AssignReplicasToDirsResponse> {
    let (id, mut offline) = (request.broker_id, BTreeSet::new());
    for directory in &request.directories {
        for topic in &directory.topics {
            for partition in &topic.partitions {
                let key = TopicIdPartition {
                    topic_id: topic.topic_id,
                    partition_id: partition.partition_index,
                };
                let partition = state.topics.partition(key);
                let Some(partition) = partition.filter(|it| it.replicas.contains(&id)) else {
                    continue;
                };
                let earlier = cx.leader.notes.refused.insert((id, key), directory.id);
                if earlier != Some(directory.id)
                    && !broker.has_online(directory.id)
                    && partition.leader == Some(id)
                    && partition.isr.len() > 1
                {
                    offline.insert(key);
                }
            }
        }
    }
    let response = AssignReplicasToDirsResponse {
        error_code: ErrorCode::STALE_BROKER_EPOCH,
        ..Default::default()
    };
    Outcome::split(leave(state, cx, id, offline), response)
}

/// Returns the records that take the replicas of a broker out of the ISR.
fn leave(
    state: &State,
    cx: &Cx<'_>,
    id: NodeId,
    keys: BTreeSet<TopicIdPartition>,
) -> Vec<MetadataRecord> {
    let (changes, partitions) = (Changes::new(state, cx), state.topics.each(keys.into_iter()));
    let mut records = Vec::new();
    let Ok(()) = Edit::Leave.apply::<Infallible>(&changes, id, partitions, |record| {
        records.push(record.clone());
        Ok(())
    });
    log_changed("offline-dir-assignment", records.len());
    records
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

/// Returns the change that follows from the report of one replica.
fn assigned(
    state: &State,
    cx: &mut Cx<'_>,
    (broker, directory): (NodeId, Uuid),
    is_online: bool,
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
    cx.leader.notes.refused.remove(&(broker, key));
    if state
        .missing_directory(partition, broker)
        .is_some_and(|it| it != directory)
    {
        // The change records the replacement if the partition has a leader, or gets one.
        cx.leader
            .notes
            .replacements
            .insert((broker, key), directory);
        let changes = Changes::new(state, cx);
        let mut change = changes.of(key, partition);
        // An unclean election waits until the replacement can take part.
        if !state.brokers.is_active(broker) {
            change.rules.election = Election::Online;
        }
        return Ok(change.build());
    }
    cx.leader.notes.replacements.remove(&(broker, key));
    if !is_online {
        // As in Kafka, another record takes the replica out of the ISR.
        let is_new = partition.directory(broker) != Some(directory);
        return Ok(is_new.then(|| partition.list_directories(key, broker, |_| directory)));
    }
    let changes = Changes::new(state, cx);
    let mut change = changes.of(key, partition);
    change.rules.election = Election::Online;
    change.set_directory(broker, directory);
    Ok(change.build())
}
