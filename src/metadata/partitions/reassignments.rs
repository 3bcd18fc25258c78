//! AlterPartitionReassignments (45) and ListPartitionReassignments (46): move replicas to other brokers (KIP-455,
//! `ReplicationControlManager.alterPartitionReassignments`). A reassignment begins here. It is completed by the first
//! partition change that finds all new replicas in sync and a remaining one able to lead.

use std::collections::{BTreeMap, BTreeSet};

use kraftd_protocol::{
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
};

use super::{
    Partition, Replicas,
    deletion::Risk,
    election::Election,
    notes::Notes,
    partition_change::{Changes, PartitionChange},
};
use crate::{
    ApiError, Cx, MAX_RECORDS_PER_USER_OP, Options, Outcome, State,
    brokers::deaths::Deaths,
    topics::{TopicIdPartition, assignments},
};

/// Alters each partition independently of the others, and puts all records into one batch. If the request names a
/// partition twice, the second change follows the first.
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
                    cx.leader.notes.on_reassignment(&state, &record);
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
    let changes = Changes::new(state, cx);
    let change = changes.of(key, partition);
    let Some(target) = &wanted.replicas else {
        return cancel(state, change, &format!("{topic}:{partition_id}"));
    };
    assignments::check(state, target, None)?;
    if !allow_replication_factor_change {
        check_factor(partition, target)?;
    }
    Ok(begin(change, target))
}

/// Reassigns partitions for the controller itself.
pub(crate) struct Reassigner<'a> {
    pub options: &'a Options,
    pub notes: &'a mut Notes,
    pub deaths: &'a Deaths,
}

impl Reassigner<'_> {
    /// Returns the record that reassigns a partition. `target` must be a valid list of replicas.
    pub(crate) fn reassign(
        &mut self,
        state: &State,
        key: TopicIdPartition,
        target: &[NodeId],
    ) -> Option<MetadataRecord> {
        let partition = state.topics.partition(key)?;
        let changes = Changes::with(state, self.options, self.notes, self.deaths);
        let record = begin(changes.of(key, &partition), target)?;
        self.notes.on_reassignment(state, &record);
        Some(record.into())
    }
}

/// Reassigns a partition to the replicas in `target`. They come first in the list. Replicas that leave stay until the
/// new ones are in sync.
///
/// If the partition is already being reassigned, it continues from its current replicas. A replica that was being
/// added and is in the new target is still being added. One that is not in the new target leaves at once if it may.
/// (Kafka keeps an old list where the new one is empty. The reassignment then ends with the wrong replicas, or never.)
fn begin(mut change: PartitionChange<'_>, target: &[NodeId]) -> Option<PartitionChangeRecord> {
    let (partition, standings) = (change.before, change.standings());
    let was_adding = |id: &NodeId| partition.adding_replicas.contains(id);
    let is_new = |id: &NodeId| was_adding(id) || !partition.replicas.contains(id);
    let mut adding: Replicas = target.iter().copied().filter(is_new).collect();
    adding.sort_unstable();
    // A complete replica stays until enough of the target are in sync. Even if the minimum is 1, that takes two.
    let in_sync = target.iter().filter(|id| standings.is_in_sync(**id));
    let is_enough = in_sync.count() >= change.rules.min_isr.max(2).min(target.len());
    let spare = standings.iter().filter(|it| is_enough || !it.is_complete());
    let is_unwanted = |id: &NodeId| was_adding(id) && !target.contains(id);
    let mut deleted: Replicas = spare.map(|it| it.id).filter(is_unwanted).collect();
    if !standings.may_delete(&deleted, Risk::None) {
        deleted.clear();
    }
    let leaves = |id: &NodeId| !target.contains(id) && !deleted.contains(id);
    let mut removing: Replicas = partition.replicas.iter().copied().filter(leaves).collect();
    // Replicas that were being added have the fewest messages, so an unclean election must find them last.
    let earlier_place = |id: &NodeId| partition.removing_replicas.iter().position(|it| it == id);
    removing.sort_unstable_by_key(|id| (was_adding(id), earlier_place(id), *id));
    // A reassignment never causes an unclean election.
    change.rules.election = Election::Online;
    change.replicas = target.iter().chain(&removing).copied().collect();
    change.isr.retain(|id| !deleted.contains(id));
    change.removing_replicas = removing;
    change.adding_replicas = adding;
    change.build()
}

/// Cancels a reassignment and returns to the previous replicas (`PartitionReassignmentRevert`). If that may lose
/// messages, the topic must allow unclean elections. `name` is the partition's name in messages.
fn cancel(
    state: &State,
    mut change: PartitionChange<'_>,
    name: &str,
) -> Result<Option<PartitionChangeRecord>, ApiError> {
    let (partition, standings) = (change.before, change.standings());
    if !partition.is_reassigning() {
        return Err(ApiError::new(ErrorCode::NO_REASSIGNMENT_IN_PROGRESS, ""));
    }
    let refuse = |message| {
        Err(ApiError::new(
            ErrorCode::INVALID_REPLICA_ASSIGNMENT,
            message,
        ))
    };
    let added = partition.adding_replicas;
    change.replicas.retain(|id| !added.contains(id));
    if change.replicas.is_empty() {
        return refuse(
            "Invalid replica assignment: addingReplicas contains all replicas.".to_owned(),
        );
    }
    let accepted = match change.rules.election {
        Election::Unclean => Risk::Loss,
        Election::Online | Election::Preferred => Risk::Outage,
    };
    if !standings.may_delete(added, accepted) {
        let reason = match accepted {
            Risk::Loss => {
                "none of its previous replicas can lead now. Start one of their brokers, or repair its log directory, first."
            }
            Risk::None | Risk::Outage => "it would require an unclean leader election.",
        };
        let may_go_back = standings
            .iter()
            .any(|it| it.is_complete() && !added.contains(&it.id))
            && assignments::check(state, &change.replicas, None).is_ok();
        let remedy = match may_go_back {
            true => {
                " To keep all messages, reassign the partition to its previous replicas instead."
            }
            false => "",
        };
        return refuse(format!(
            "Unable to revert partition assignment for {name} because {reason}{remedy}"
        ));
    }
    change.isr.retain(|id| !added.contains(id));
    change.removing_replicas.clear();
    change.adding_replicas.clear();
    Ok(change.build())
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
    let mut told = BTreeSet::new();
    let tell = |(key, partition): (TopicIdPartition, Partition)| {
        if partition.is_reassigning()
            && let Some(name) = state.topics.name(key.topic_id)
            && told.insert(key)
        {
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
        _ if state.topics.counts().reassigning == 0 => {}
        None => state.topics.each(state.topics.reassigning()).for_each(tell),
        Some(wanted) => {
            let known = wanted
                .iter()
                .filter_map(|it| Some((state.topics.id(&it.name)?, &it.partition_indexes)));
            let keys = known.flat_map(|(topic_id, ids)| {
                ids.iter().map(move |&partition_id| TopicIdPartition {
                    topic_id,
                    partition_id,
                })
            });
            state.topics.each(keys).for_each(tell);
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
