//! ElectLeaders, and the periodic elections of the active controller. These return leadership to preferred leaders,
//! and find leaders for partitions without one (`ReplicationControlManager.electLeaders`,
//! `maybeBalancePartitionLeaders`, `maybeElectUncleanLeaders`).

use std::mem;

use super::{
    Partition,
    leadership::TopicRules,
    partition_change::{Election, PartitionChange, leader_after},
};
use crate::{
    metadata::{ApiError, Cx, MAX_RECORDS_PER_USER_OP, Outcome, State, topics::TopicIdPartition},
    protocol::{
        ErrorCode,
        messages::elect_leaders::*,
        records::{MetadataRecord, PartitionChangeRecord},
    },
};

/// Maximum number of elections in one run of a periodic task
/// (`ReplicationControlManager.MAX_ELECTIONS_PER_IMBALANCE`).
const MAX_ELECTIONS_PER_RUN: usize = 1_000;

/// Converts the election type of a request (`org.apache.kafka.common.ElectionType`).
fn election(code: i8) -> Option<Election> {
    match code {
        0 => Some(Election::Preferred),
        1 => Some(Election::Unclean),
        _ => None,
    }
}

pub fn elect_leaders(
    state: &State,
    cx: &mut Cx<'_>,
    request: &ElectLeadersRequest,
) -> Result<Outcome<ElectLeadersResponse>, ApiError> {
    let Some(election) = election(request.election_type) else {
        let message = format!("Unknown election type {}", request.election_type);
        return Err(ApiError::new(ErrorCode::INVALID_REQUEST, message));
    };
    let (mut records, mut rules) = (Vec::new(), TopicRules::new(state, cx.options));
    let mut elect = |topic: &str, partition_id: i32| {
        let elected = match records.len() > MAX_RECORDS_PER_USER_OP {
            // The whole request fails below.
            true => Err(ApiError::excessive()),
            false => find(state, topic, partition_id).and_then(|(key, partition)| {
                let partition = &partition;
                let elected_leader = elect_leader(&mut rules, key, partition, election);
                elected_leader.or_else(|error| {
                    // Elect an empty replica only if the request names the partition. Otherwise a complete replica
                    // may be about to come back.
                    let is_last_resort = request.topic_partitions.is_some()
                        && error.code == ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE;
                    let change = is_last_resort.then(|| rules.last_resort(key, partition));
                    change
                        .and_then(|change| elected(partition, change))
                        .ok_or(error)
                })
            }),
        };
        let elected = elected.map(|record| records.push(record.into()));
        result(partition_id, elected.err())
    };
    let results = match &request.topic_partitions {
        Some(topics) => topics
            .iter()
            .map(|asked| ReplicaElectionResult {
                topic: asked.topic.clone(),
                partition_result: asked
                    .partitions
                    .iter()
                    .map(|id| elect(&asked.topic, *id))
                    .collect(),
                ..Default::default()
            })
            .collect(),
        None => state
            .topics
            .iter()
            .map(|(topic, topic_id)| {
                let all = state.topics.partitions(topic_id);
                let results = all.map(|(partition_id, _)| elect(topic, partition_id));
                ReplicaElectionResult {
                    topic: topic.to_string(),
                    partition_result: results
                        .filter(|result| result.error_code != ErrorCode::ELECTION_NOT_NEEDED)
                        .collect(),
                    ..Default::default()
                }
            })
            .collect(),
    };
    if records.len() > MAX_RECORDS_PER_USER_OP {
        return Err(ApiError::excessive());
    }
    let response = ElectLeadersResponse {
        replica_election_results: results,
        ..Default::default()
    };
    Ok(Outcome::split(records, response))
}

fn result(partition_id: i32, error: Option<ApiError>) -> PartitionResult {
    PartitionResult {
        partition_id,
        error_code: error.as_ref().map_or(ErrorCode::NONE, |error| error.code),
        error_message: error.map(|error| error.message),
        ..Default::default()
    }
}

/// Finds a partition by its name (`ReplicationControlManager.electLeader`).
fn find<'a>(
    state: &'a State,
    topic: &str,
    partition_id: i32,
) -> Result<(TopicIdPartition, Partition<'a>), ApiError> {
    let unknown = |what: String| {
        let message = format!("No such {what}");
        ApiError::new(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, message)
    };
    let topic_id = state
        .topics
        .id(topic)
        .ok_or_else(|| unknown(format!("topic as {topic}")))?;
    let key = TopicIdPartition {
        topic_id,
        partition_id,
    };
    let partition = state.topics.partition(key);
    let partition =
        partition.ok_or_else(|| unknown(format!("partition as {topic}-{partition_id}")))?;
    Ok((key, partition))
}

/// Returns the change that gives a partition a new leader, or an error if none is needed or available.
fn elect_leader(
    rules: &mut TopicRules<'_>,
    key: TopicIdPartition,
    partition: &Partition,
    election: Election,
) -> Result<PartitionChangeRecord, ApiError> {
    let (not_needed, not_available) = match election {
        Election::Unclean => (
            partition.leader.is_some(),
            ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE,
        ),
        Election::Preferred | Election::Online => (
            partition.has_preferred_leader(),
            ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE,
        ),
    };
    let refuse = |code: ErrorCode| ApiError::new(code, code.message());
    if not_needed {
        return Err(refuse(ErrorCode::ELECTION_NOT_NEEDED));
    }
    let mut change = rules.change(key, partition);
    change.election = election;
    elected(partition, change).ok_or_else(|| refuse(not_available))
}

/// Returns the record of a change if it gives the partition a new leader. Kafka counts any record as a successful
/// election, even one that only updates the lists of replicas.
pub(super) fn elected(
    partition: &Partition,
    change: PartitionChange,
) -> Option<PartitionChangeRecord> {
    change.build().filter(|record| {
        let leader = leader_after(partition, record);
        leader.is_some() && leader != partition.leader
    })
}

/// Returns partitions to their preferred leaders. The response is true if there may be more to do.
pub fn balance_leaders(state: &State, cx: &mut Cx<'_>) -> Outcome<bool> {
    let mut records: Vec<MetadataRecord> = Vec::new();
    let mut rules = TopicRules::new(state, cx.options);
    for (key, ref partition) in state.topics.each(state.topics.imbalanced()) {
        if records.len() >= MAX_ELECTIONS_PER_RUN {
            break;
        }
        let mut change = rules.change(key, partition);
        change.election = Election::Preferred;
        records.extend(elected(partition, change).map(MetadataRecord::from));
    }
    let more = records.len() >= MAX_ELECTIONS_PER_RUN;
    Outcome::split(records, more)
}

/// Elects leaders for partitions without one. If the topic allows unclean elections, the new leader may lack
/// messages. The response is true if there may be more to do.
///
/// When a broker is unfenced, the elections may take several batches. If a new controller takes over in between, it
/// finds the remaining partitions here.
pub fn elect_missing_leaders(state: &State, cx: &mut Cx<'_>) -> Outcome<bool> {
    let mut records: Vec<MetadataRecord> = Vec::new();
    let mut requests = Vec::new();
    let mut rules = TopicRules::new(state, cx.options);
    for (key, ref partition) in state.topics.each(state.topics.without_leader()) {
        if records.len() >= MAX_ELECTIONS_PER_RUN {
            break;
        }
        match elected(partition, rules.change(key, partition)) {
            Some(election) => records.push(election.into()),
            None => requests.extend(ask_for_empty_replicas(state, &mut rules, key, partition)),
        }
    }
    let more = records.len() >= MAX_ELECTIONS_PER_RUN;
    // The last run asks the brokers. They do not answer while one of their disks has failed, so asking again soon would
    // only fill the log.
    if !more {
        records.extend(requests.into_iter().map(MetadataRecord::from));
        records.extend(
            end_reassignments(state, cx)
                .into_iter()
                .map(MetadataRecord::from),
        );
    }
    Outcome::split(records, more)
}

/// Ends the reassignments that wait only for their leader. An unclean election can leave a partition in this state, and no
/// follower would join its ISR. The new leader may have been dead already, and the old replicas would delete the messages.
/// So it must have led in the same epoch at the previous call.
fn end_reassignments(state: &State, cx: &mut Cx<'_>) -> Vec<PartitionChangeRecord> {
    let mut rules = TopicRules::new(state, cx.options);
    let seen_before = mem::take(&mut cx.sessions.leaders_of_reassignments);
    let mut records = Vec::new();
    for (key, partition) in state.topics.each(state.topics.reassigning()) {
        let change = partition
            .leader
            .and_then(|_| rules.change(key, &partition).build());
        let ends = |it: &PartitionChangeRecord| {
            it.adding_replicas.is_some() || it.removing_replicas.is_some()
        };
        let Some(change) = change.filter(ends) else {
            continue;
        };
        let leadership = (key, partition.leader_epoch);
        match seen_before.contains(&leadership) {
            true => records.push(change),
            false => _ = cx.sessions.leaders_of_reassignments.insert(leadership),
        }
    }
    records
}

/// Returns a change that makes brokers report the empty replicas that they have created. This happens only if the
/// directories of all replicas are missing and the topic allows unclean elections. The brokers reported them before,
/// but the topic may not have allowed unclean elections then.
fn ask_for_empty_replicas(
    state: &State,
    rules: &mut TopicRules<'_>,
    key: TopicIdPartition,
    partition: &Partition,
) -> Option<PartitionChangeRecord> {
    let mut change = rules.change(key, partition);
    if change.election != Election::Unclean || !state.are_all_directories_missing(key) {
        return None;
    }
    let active = partition.replicas.iter();
    for id in active.filter(|id| state.brokers.is_active(**id)) {
        change.ask_again_for_directory(*id);
    }
    change.build()
}
