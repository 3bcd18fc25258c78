//! AlterPartition: the leader of a partition proposes a new ISR (KIP-497,
//! `ReplicationControlManager.alterPartition`).

use kraftd_protocol::{
    BrokerEpoch, ErrorCode, NodeId,
    messages::alter_partition::*,
    records::{MetadataRecord, PartitionChangeRecord},
};

use super::{LOST, LeaderRecoveryState, NO_LEADER_CHANGE, Partition, partition_change::Changes};
use crate::{ApiError, Cx, Outcome, State, brokers::heartbeats, topics::TopicIdPartition};

pub fn alter_partition(
    state: &State,
    cx: &mut Cx<'_>,
    request: &AlterPartitionRequest,
) -> Result<Outcome<AlterPartitionResponse>, ApiError> {
    heartbeats::check_epoch(state, request.broker_id, request.broker_epoch)?;
    let (mut records, changes) = (Vec::new(), Changes::new(state, cx));
    let topics = request
        .topics
        .iter()
        .map(|topic| ResponseTopicData {
            topic_id: topic.topic_id,
            partitions: topic
                .partitions
                .iter()
                .map(|asked| {
                    let altered =
                        alter(&changes, cx, request.broker_id, topic, asked, &mut records);
                    altered.unwrap_or_else(|error_code| ResponsePartitionData {
                        partition_index: asked.partition_index,
                        error_code,
                        ..Default::default()
                    })
                })
                .collect(),
            ..Default::default()
        })
        .collect();
    let response = AlterPartitionResponse {
        topics,
        ..Default::default()
    };
    Ok(Outcome::split(records, response))
}

fn alter(
    changes: &Changes,
    cx: &Cx<'_>,
    broker_id: NodeId,
    topic: &RequestTopicData,
    asked: &RequestPartitionData,
    records: &mut Vec<MetadataRecord>,
) -> Result<ResponsePartitionData, ErrorCode> {
    let state = changes.state;
    if state.topics.name(topic.topic_id).is_none() {
        return Err(ErrorCode::UNKNOWN_TOPIC_ID);
    }
    let key = TopicIdPartition {
        topic_id: topic.topic_id,
        partition_id: asked.partition_index,
    };
    let partition = &state
        .topics
        .partition(key)
        .ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
    let isr = proposed_isr(asked, cx.api_version);
    let recovery = match check(state, broker_id, partition, asked, &isr) {
        Err(ErrorCode::INELIGIBLE_REPLICA) => {
            let record = ask_for_replacements(changes, key, partition, &isr);
            records.extend(record.map(MetadataRecord::from));
            return Err(ErrorCode::INELIGIBLE_REPLICA);
        }
        checked => checked?,
    };
    let mut change = changes.of(key, partition);
    change.isr = isr.iter().map(|(id, _)| *id).collect();
    change.leader_recovery_state = recovery;
    let Some(record) = change.build() else {
        return Ok(describe(key, partition));
    };
    let leader = record.leader;
    let is_removed = leader != broker_id && leader != NO_LEADER_CHANGE;
    let relies_on_minimum = is_removed || has_eligible(partition, &record);
    if relies_on_minimum && !cx.leader.knows_minimum(broker_id, key.topic_id) {
        // The leader uses the new ISR when it gets the response, and may not know a new, larger min.insync.replicas
        // yet. It could acknowledge messages that the replicas outside lack. It will propose the ISR again. One that
        // is removed returns to its former ISR while it reads the change of the minimum, and could do the same.
        return Err(ErrorCode::OPERATION_NOT_ATTEMPTED);
    }
    let changed = partition.merge(&record);
    let changed = describe(key, &changed.map_err(|_| ErrorCode::UNKNOWN_SERVER_ERROR)?);
    records.push(record.into());
    // The change completed a reassignment that removed the sender. Until it reads that, it waits for every replica that
    // has reached the end of its log lately (`maybeIncrementLeaderHW`). docs/DIFFERENCES.md names the case that
    // remains.
    match is_removed {
        true => Err(ErrorCode::NEW_LEADER_ELECTED),
        false => Ok(changed),
    }
}

fn describe(key: TopicIdPartition, partition: &Partition) -> ResponsePartitionData {
    ResponsePartitionData {
        partition_index: key.partition_id,
        leader_id: partition.leader.unwrap_or(NodeId::NONE),
        leader_epoch: partition.leader_epoch,
        isr: partition.isr.to_vec(),
        leader_recovery_state: partition.leader_recovery_state.code(),
        partition_epoch: partition.partition_epoch,
        ..Default::default()
    }
}

/// Returns the proposed members and their broker epochs, which requests have from version 3 on (KIP-903).
fn proposed_isr(asked: &RequestPartitionData, api_version: i16) -> Vec<(NodeId, BrokerEpoch)> {
    match api_version < 3 {
        true => asked
            .new_isr
            .iter()
            .map(|id| (*id, BrokerEpoch::NONE))
            .collect(),
        false => asked
            .new_isr_with_epochs
            .iter()
            .map(|one| (one.broker_id, one.broker_epoch))
            .collect(),
    }
}

/// Validates the proposed ISR, in Kafka's order (`validateAlterPartitionData`).
fn check(
    state: &State,
    broker_id: NodeId,
    partition: &Partition,
    asked: &RequestPartitionData,
    isr: &[(NodeId, BrokerEpoch)],
) -> Result<LeaderRecoveryState, ErrorCode> {
    if asked.leader_epoch > partition.leader_epoch
        || asked.partition_epoch > partition.partition_epoch
    {
        // The sender has newer metadata than this node, which therefore is no longer the active controller
        // (KAFKA-14154).
        return Err(ErrorCode::NOT_CONTROLLER);
    }
    if asked.leader_epoch < partition.leader_epoch {
        return Err(ErrorCode::FENCED_LEADER_EPOCH);
    }
    if partition.leader != Some(broker_id) {
        return Err(ErrorCode::INVALID_REQUEST);
    }
    if asked.partition_epoch < partition.partition_epoch {
        return Err(ErrorCode::INVALID_UPDATE_VERSION);
    }
    let mut ids: Vec<NodeId> = isr.iter().map(|(id, _)| *id).collect();
    ids.sort_unstable();
    let repeated = ids.windows(2).any(|pair| pair[0] == pair[1]);
    let foreign = ids.iter().any(|id| !partition.replicas.contains(id));
    if ids.is_empty() || repeated || foreign || !ids.contains(&broker_id) {
        return Err(ErrorCode::INVALID_REQUEST);
    }
    let recovery = LeaderRecoveryState::of(asked.leader_recovery_state);
    let recovery = recovery.ok_or(ErrorCode::INVALID_REQUEST)?;
    let recovering = recovery == LeaderRecoveryState::Recovering;
    if recovering
        && (ids.len() > 1 || partition.leader_recovery_state == LeaderRecoveryState::Recovered)
    {
        return Err(ErrorCode::INVALID_REQUEST);
    }
    // A replacement may join only after its broker has reported it. Until then, the ISR would claim that the log in the
    // missing directory is complete.
    let is_eligible = |member: &(NodeId, BrokerEpoch)| {
        is_alive(state, member) && state.missing_directory(partition, member.0).is_none()
    };
    match isr.iter().all(is_eligible) {
        true => Ok(recovery),
        false => Err(ErrorCode::INELIGIBLE_REPLICA),
    }
}

/// Whether a proposed member is an active broker at its current epoch.
fn is_alive(state: &State, (id, epoch): &(NodeId, BrokerEpoch)) -> bool {
    state.brokers.get(*id).is_some_and(|broker| {
        broker.is_active() && (*epoch == BrokerEpoch::NONE || broker.epoch == *epoch)
    })
}

/// Returns a change that makes brokers report the replacements that the leader proposes. An earlier report may have
/// gone to another controller. The directories become [`LOST`], so a leader that repeats its proposal causes no further
/// record.
fn ask_for_replacements(
    changes: &Changes,
    key: TopicIdPartition,
    partition: &Partition,
    isr: &[(NodeId, BrokerEpoch)],
) -> Option<PartitionChangeRecord> {
    let state = changes.state;
    let is_replaced = |member: &&(NodeId, BrokerEpoch)| {
        is_alive(state, member) && state.missing_directory(partition, member.0).is_some()
    };
    let mut replaced = isr.iter().filter(is_replaced).peekable();
    replaced.peek()?;
    let mut change = changes.of(key, partition);
    replaced.for_each(|(id, _)| change.set_directory(*id, LOST));
    change.build()
}

/// Whether a partition has eligible replicas after a change.
fn has_eligible(partition: &Partition, record: &PartitionChangeRecord) -> bool {
    let changed = record.eligible_leader_replicas.as_deref();
    !changed.unwrap_or(partition.elr).is_empty()
}
