//! AlterPartitionReassignments (45) and ListPartitionReassignments (46): move replicas to other brokers (KIP-455,
//! `ReplicationControlManager.alterPartitionReassignments`). A reassignment begins here. It is completed by the first
//! partition change that finds all new replicas in sync and a remaining one able to lead.

use std::collections::BTreeMap;

use super::{
    Partition, leadership,
    partition_change::{Election, PartitionChange, leader_after},
};
use crate::{
    metadata::{
        ApiError, Cx, MAX_RECORDS_PER_USER_OP, Outcome, State,
        topics::{TopicIdPartition, assignments},
    },
    protocol::{
        ErrorCode, NodeId,
        messages::{
            alter_partition_reassignments::{
                AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
                ReassignablePartition, ReassignablePartitionResponse, ReassignableTopicResponse,
            },
            list_partition_reassignments::{
                ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
                OngoingPartitionReassignment, OngoingTopicReassignment,
            },
        },
        records::{MetadataRecord, PartitionChangeRecord},
    },
};

/// Alters each partition independently of the others, and puts all records into one batch. If the request names a partition
/// twice, the second change follows the first.
pub fn alter_partition_reassignments(
    state: &State,
    cx: &mut Cx,
    request: &AlterPartitionReassignmentsRequest,
) -> Result<Outcome<AlterPartitionReassignmentsResponse>, ApiError> {
    let mut records: Vec<MetadataRecord> = Vec::new();
    let mut responses = Vec::new();
    let mut state = state.clone();
    for topic in &request.topics {
        let mut partitions = Vec::new();
        for wanted in &topic.partitions {
            let allow = request.allow_replication_factor_change;
            let change = change(&state, cx, &topic.name, wanted, allow);
            let error = match change {
                // Java returns this code for its BoundedListTooLongException here.
                Ok(Some(_)) if records.len() == MAX_RECORDS_PER_USER_OP => {
                    Some(ApiError::new(ErrorCode::UNKNOWN_SERVER_ERROR, ""))
                }
                Ok(Some(record)) => {
                    let record = MetadataRecord::from(record);
                    let offset = cx.next_offset.plus(records.len() as i64);
                    state.replay(offset, &record).map_err(|error| {
                        ApiError::new(ErrorCode::UNKNOWN_SERVER_ERROR, error.to_string())
                    })?;
                    records.push(record);
                    None
                }
                Ok(None) => None,
                Err(error) => Some(error),
            };
            partitions.push(ReassignablePartitionResponse {
                partition_index: wanted.partition_index,
                error_code: error.as_ref().map_or(ErrorCode::NONE, |error| error.code),
                error_message: error
                    .map(|error| error.message)
                    .filter(|message| !message.is_empty()),
                ..Default::default()
            });
        }
        responses.push(ReassignableTopicResponse {
            name: topic.name.clone(),
            partitions,
            ..Default::default()
        });
    }
    let response = AlterPartitionReassignmentsResponse {
        allow_replication_factor_change: request.allow_replication_factor_change,
        error_message: None,
        responses,
        ..Default::default()
    };
    Ok(Outcome::atomic(records, response))
}

fn change(
    state: &State,
    cx: &Cx<'_>,
    topic: &str,
    wanted: &ReassignablePartition,
    allow_replication_factor_change: bool,
) -> Result<Option<PartitionChangeRecord>, ApiError> {
    let unknown = |message| ApiError::new(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, message);
    let partition_id = wanted.partition_index;
    let topic_id = state.topics.id(topic);
    let topic_id =
        topic_id.ok_or_else(|| unknown(format!("Unable to find a topic named {topic}.")))?;
    let key = TopicIdPartition {
        topic_id,
        partition_id,
    };
    let partition = &state
        .topics
        .partition(key)
        .ok_or_else(|| unknown(format!("Unable to find partition {topic}:{partition_id}.")))?;
    match &wanted.replicas {
        None => cancel(state, cx, topic, key, partition),
        Some(replicas) => {
            assignments::check(state, replicas, None)?;
            if !allow_replication_factor_change {
                check_factor(partition, replicas)?;
            }
            let minimum = state.min_insync_replicas(cx.options, topic) as usize;
            let change = leadership::change(state, cx, key, partition);
            Ok(begin(change, partition, replicas, minimum))
        }
    }
}

/// Reassigns a partition to the replicas in `target`. They come first in the list. Replicas that leave stay until the
/// new ones are in sync.
///
/// If the partition is already being reassigned, it continues from its current replicas. A replica that was being
/// added and is in the new target is still being added. One that is not in the new target leaves at once, unless it has
/// messages and too few replicas of the target are in sync. (Kafka keeps an old list where the new one is
/// empty. The reassignment then ends with the wrong replicas, or never.)
fn begin(
    mut change: PartitionChange<'_>,
    partition: &Partition,
    target: &[NodeId],
    minimum: usize,
) -> Option<PartitionChangeRecord> {
    let was_adding = |id: &NodeId| partition.adding_replicas.contains(id);
    let has_messages = |id: &NodeId| {
        let complete = [partition.isr, partition.elr, partition.last_known_elr];
        complete.iter().any(|ids| ids.contains(id))
    };
    let is_new = |id: &&NodeId| was_adding(id) || !partition.replicas.contains(id);
    let mut adding: Vec<NodeId> = target.iter().filter(is_new).copied().collect();
    adding.sort_unstable();
    let is_in_sync = |id: &&NodeId| partition.isr.contains(id) && change.can_serve(**id);
    let in_sync = target.iter().filter(is_in_sync);
    // Even if the minimum is 1, a second replica in sync must stay.
    let is_safe = in_sync.count() >= minimum.max(2).min(target.len());
    // Without a leader, even an incomplete replica may have the only copy that can be read.
    let has_leader = partition.leader.is_some_and(|id| change.can_serve(id));
    let goes_at_once = |id: &NodeId| has_leader && was_adding(id) && (is_safe || !has_messages(id));
    let leaves = |id: &&NodeId| !target.contains(id) && !goes_at_once(id);
    let mut removing: Vec<NodeId> = partition.replicas.iter().filter(leaves).copied().collect();
    // Replicas that were being added have the fewest messages, so an unclean election must find them last.
    let earlier_place = |id: &NodeId| partition.removing_replicas.iter().position(|it| it == id);
    removing.sort_unstable_by_key(|id| (was_adding(id), earlier_place(id), *id));
    // A reassignment never causes an unclean election.
    change.election = Election::Online;
    change.replicas = target.iter().chain(&removing).copied().collect();
    change.isr.retain(|id| change.replicas.contains(id));
    change.removing_replicas = removing.into();
    change.adding_replicas = adding.into();
    change.build()
}

/// Cancels a reassignment and returns to the previous replicas (`PartitionReassignmentRevert`). If only new replicas
/// are complete, or the others cannot lead, this loses messages, so the topic must allow unclean elections.
fn cancel(
    state: &State,
    cx: &Cx<'_>,
    topic: &str,
    key: TopicIdPartition,
    partition: &Partition,
) -> Result<Option<PartitionChangeRecord>, ApiError> {
    if !partition.is_reassigning() {
        let code = ErrorCode::NO_REASSIGNMENT_IN_PROGRESS;
        return Err(ApiError::new(code, ""));
    }
    let without_added = |ids: &[NodeId]| -> Vec<NodeId> {
        let added = &partition.adding_replicas;
        ids.iter()
            .filter(|id| !added.contains(id))
            .copied()
            .collect()
    };
    let replicas = without_added(partition.replicas);
    let is_there = |id: &NodeId| {
        state.brokers.contains(*id) && state.missing_directory(partition, *id).is_none()
    };
    let mut change = leadership::change(state, cx, key, partition);
    let can_lead = |id: &&NodeId| change.can_serve(**id);
    // Without the ELR feature, the last member stays in the ISR even if its disk is gone.
    let mut isr = without_added(partition.isr);
    isr.retain(|id| partition.adding_replicas.is_empty() || is_there(id));
    let unclean = state.unclean_leader_election_enabled(cx.options, topic);
    // Without a leader, the complete replicas are in the ELR, not in the ISR. Kafka looks only in the ISR, and
    // refuses.
    let is_offline = partition.leader.is_none() && partition.isr.is_empty();
    let is_complete =
        |id: &NodeId| (partition.isr.contains(id) || partition.elr.contains(id)) && is_there(id);
    let awaits_previous = is_offline && replicas.iter().any(is_complete);
    // A broker that is down may have lost messages that a new replica still has.
    let deletes_complete = partition.adding_replicas.iter().any(is_complete);
    let is_safe = awaits_previous && !deletes_complete;
    // If no previous replica in the ISR can lead, an eligible one takes over.
    if state.features.is_elr_enabled()
        && !isr.iter().any(|id| can_lead(&id))
        && let Some(eligible) = replicas.iter().filter(can_lead).find(|id| is_complete(id))
    {
        isr = vec![*eligible];
    }
    let invalid = |message| ApiError::new(ErrorCode::INVALID_REPLICA_ASSIGNMENT, message);
    let partition_id = key.partition_id;
    let loses_messages = isr.is_empty() && !is_safe;
    if loses_messages {
        let first = replicas.first().ok_or_else(|| {
            let message = "Invalid replica assignment: addingReplicas contains all replicas.";
            invalid(message.to_owned())
        })?;
        if !unclean {
            let may_go_back = assignments::check(state, &replicas, None).is_ok();
            let remedy = match awaits_previous && may_go_back {
                true => " Reassign the partition to its previous replicas instead.",
                false => "",
            };
            return Err(invalid(format!(
                "Unable to revert partition assignment for {topic}:{partition_id} because it would \
                 require an unclean leader election.{remedy}"
            )));
        }
        // The last known leader has the most messages.
        let mut leaders = replicas.iter().filter(can_lead);
        let last_known = leaders.find(|id| partition.last_known_elr.contains(id));
        isr.push(*last_known.unwrap_or(first));
    }
    if unclean {
        change.election = Election::Unclean;
    }
    change.replicas = replicas.into();
    change.isr = isr.into();
    change.removing_replicas.clear();
    change.adding_replicas.clear();
    let record = change.build();
    // Without a leader, a replica that lacks messages would stay in the ISR, and be elected later as if it had them.
    let needs_leader = loses_messages || deletes_complete || partition.leader.is_some();
    let has_no_leader = |record| leader_after(partition, record).is_none();
    if needs_leader && record.as_ref().is_some_and(has_no_leader) {
        return Err(invalid(format!(
            "Unable to revert partition assignment for {topic}:{partition_id} because none of its previous \
             replicas can lead now. Start one of their brokers, or repair its log directory, first."
        )));
    }
    Ok(record)
}

/// Refuses to change the replication factor (KIP-860). During a reassignment, the current factor is that of its
/// target.
fn check_factor(partition: &Partition, target: &[NodeId]) -> Result<(), ApiError> {
    let factor = partition.replication_factor();
    match factor == target.len() {
        true => Ok(()),
        false => Err(ApiError::new(
            ErrorCode::INVALID_REPLICATION_FACTOR,
            format!(
                "The replication factor is changed from {factor} to {}",
                target.len()
            ),
        )),
    }
}

/// Answers from the metadata of this node, which need not be the leader.
pub fn list_partition_reassignments(
    state: &State,
    request: &ListPartitionReassignmentsRequest,
) -> ListPartitionReassignmentsResponse {
    let mut topics: BTreeMap<String, Vec<OngoingPartitionReassignment>> = BTreeMap::new();
    let mut tell = |key: TopicIdPartition| {
        let (name, partition) = (state.topics.name(key.topic_id), state.topics.partition(key));
        let Some((name, partition)) = name.zip(partition) else {
            return;
        };
        if partition.is_reassigning() {
            let ongoing = topics.entry(name.to_string()).or_default();
            ongoing.push(OngoingPartitionReassignment {
                partition_index: key.partition_id,
                replicas: partition.replicas.to_vec(),
                adding_replicas: partition.adding_replicas.to_vec(),
                removing_replicas: partition.removing_replicas.to_vec(),
                ..Default::default()
            });
        }
    };
    match &request.topics {
        None => state.topics.reassigning().for_each(tell),
        Some(wanted) => {
            for topic in wanted {
                let Some(topic_id) = state.topics.id(&topic.name) else {
                    continue;
                };
                for partition_id in &topic.partition_indexes {
                    let partition_id = *partition_id;
                    tell(TopicIdPartition {
                        topic_id,
                        partition_id,
                    });
                }
            }
        }
    }
    let ongoing = topics
        .into_iter()
        .map(|(name, partitions)| OngoingTopicReassignment {
            name,
            partitions,
            ..Default::default()
        });
    ListPartitionReassignmentsResponse {
        error_message: None,
        topics: ongoing.collect(),
        ..Default::default()
    }
}
