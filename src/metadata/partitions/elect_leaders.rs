//! ElectLeaders: an operator asks for the preferred leaders, or for unclean elections
//! (`ReplicationControlManager.electLeaders`).

use kraftd_protocol::{ErrorCode, messages::elect_leaders::*, records::PartitionChangeRecord};

use super::{Partition, election::Election, partition_change::Changes};
use crate::{
    ApiError, Cx, MAX_RECORDS_PER_USER_OP, Outcome, State,
    topics::{Mark, TopicIdPartition},
};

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
    let (mut records, changes) = (Vec::new(), Changes::new(state, cx));
    let mut elect = |partition_id: i32, found: Result<(TopicIdPartition, Partition), ApiError>| {
        let elected = match records.len() > MAX_RECORDS_PER_USER_OP {
            // The whole request fails below.
            true => Err(ApiError::excessive()),
            false => {
                found.and_then(|(key, partition)| elect_leader(&changes, key, &partition, election))
            }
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
                    .map(|id| elect(*id, find(state, &asked.topic, *id)))
                    .collect(),
                ..Default::default()
            })
            .collect(),
        // As in Kafka, the response names every topic. But only those that may need an election are examined.
        None => {
            let may_need = state.topics.may_have(match election {
                Election::Unclean => |_| Mark::Leaderless,
                Election::Preferred | Election::Online => Mark::Imbalanced,
            });
            let results = state.topics.iter().map(|(topic, topic_id)| {
                let partitions = may_need(topic_id).then(|| state.topics.keyed(topic_id));
                let needed = partitions
                    .into_iter()
                    .flatten()
                    .filter(|(_, it)| is_needed(election, it));
                ReplicaElectionResult {
                    topic: topic.to_string(),
                    partition_result: needed.map(|it| elect(it.0.partition_id, Ok(it))).collect(),
                    ..Default::default()
                }
            });
            results.collect()
        }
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
    changes: &Changes,
    key: TopicIdPartition,
    partition: &Partition,
    election: Election,
) -> Result<PartitionChangeRecord, ApiError> {
    let not_available = match election {
        Election::Unclean => ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE,
        Election::Preferred | Election::Online => ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE,
    };
    let refuse = |code: ErrorCode| ApiError::new(code, code.message());
    if !is_needed(election, partition) {
        return Err(refuse(ErrorCode::ELECTION_NOT_NEEDED));
    }
    // While a rack is down, a third of all partitions end here. A whole election for each would double the time of the
    // request.
    if keeps_leader(changes.state, partition) {
        return Err(refuse(not_available));
    }
    let mut change = changes.of(key, partition);
    change.rules.election = election;
    change.build_if_elected().ok_or_else(|| {
        let (mut error, preferred) = (refuse(not_available), partition.replicas[0]);
        if election == Election::Preferred && changes.state.operator_requests().maintains(preferred) {
            error.message += &format!(
                " Broker {preferred} is in maintenance. To end that, run: kraftd broker resume {preferred}"
            );
        }
        error
    })
}

fn is_needed(election: Election, partition: &Partition) -> bool {
    match election {
        Election::Unclean => partition.leader.is_none(),
        Election::Preferred | Election::Online => !partition.has_preferred_leader(),
    }
}

/// Whether the preferred replica is behind, and nothing speaks against the present leader.
fn keeps_leader(state: &State, partition: &Partition) -> bool {
    let may_stay = |id| {
        state.brokers.is_active(id)
            && !state.operator_requests().maintains(id)
            && state.missing_directory(partition, id).is_none()
    };
    !partition.isr.contains(&partition.replicas[0])
        && !partition.is_reassigning()
        && partition.leader.is_some_and(may_stay)
}
