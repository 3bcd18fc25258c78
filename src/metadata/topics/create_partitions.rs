//! CreatePartitions: adds partitions to a topic (`ReplicationControlManager.createPartitions`).

use std::collections::BTreeSet;

use kraftd_protocol::{
    ErrorCode,
    messages::create_partitions::*,
    records::{MetadataRecord, PartitionRecord},
};
use kraftd_security::{Operation, ResourceType};

use super::{
    TopicIdPartition, assignments,
    create_topics::MAX_PARTITIONS_PER_REQUEST,
    placement::{Placement, Placer},
};
use crate::{ApiError, Cx, Outcome, State, access::mutation_quota::MutationQuota};

/// First version whose clients know the error THROTTLING_QUOTA_EXCEEDED.
const STRICT_QUOTA_SINCE: i16 = 3;

pub fn create_partitions(
    state: &State,
    cx: &mut Cx<'_>,
    request: &CreatePartitionsRequest,
) -> Result<Outcome<CreatePartitionsResponse>, ApiError> {
    let (mut records, mut results) = (Vec::new(), Vec::new());
    let mut seen = BTreeSet::new();
    let names = request.topics.iter().map(|topic| topic.name.as_str());
    let duplicates: BTreeSet<&str> = names.filter(|name| !seen.insert(*name)).collect();
    for name in &duplicates {
        let error = ApiError::new(ErrorCode::INVALID_REQUEST, "Duplicate topic name.");
        results.push(result(name, Err(error)));
    }
    let may_alter = |name: &str| {
        cx.access
            .allows(Operation::ALTER, ResourceType::TOPIC, name)
    };
    let (ours, refused): (Vec<_>, Vec<_>) = request
        .topics
        .iter()
        .filter(|topic| !duplicates.contains(topic.name.as_str()))
        .partition(|topic| may_alter(&topic.name));
    for topic in refused {
        let error = ApiError::new(ErrorCode::TOPIC_AUTHORIZATION_FAILED, "");
        results.push(result(&topic.name, Err(error)));
    }
    check_total(state, &ours)?;
    let mut quota = MutationQuota::of_sender(state, cx, STRICT_QUOTA_SINCE);
    let placement = Placement::of(state);
    for topic in ours {
        let created = create(state, cx, &mut quota, &placement, topic);
        let outcome = created.map(|mut created| records.append(&mut created));
        results.push(result(&topic.name, outcome));
    }
    if request.validate_only {
        records.clear();
    }
    let response = CreatePartitionsResponse {
        results,
        throttle_time_ms: quota.throttle_time_ms,
        ..Default::default()
    };
    Ok(Outcome::atomic(records, response))
}

fn result(name: &str, outcome: Result<(), ApiError>) -> CreatePartitionsTopicResult {
    let error = outcome.err();
    CreatePartitionsTopicResult {
        name: name.to_owned(),
        error_code: error.as_ref().map_or(ErrorCode::NONE, |error| error.code),
        error_message: error.and_then(|error| error.told()),
        ..Default::default()
    }
}

/// Refuses the whole request if it would add too many partitions.
fn check_total(state: &State, topics: &[&CreatePartitionsTopic]) -> Result<(), ApiError> {
    let additional = |topic: &&CreatePartitionsTopic| {
        let topic_id = state.topics.id(&topic.name)?;
        Some(i64::from(topic.count) - i64::from(state.topics.partition_count(topic_id)))
    };
    let additional = topics.iter().filter_map(additional);
    let total: i64 = additional.filter(|count| *count > 0).sum();
    if total > MAX_PARTITIONS_PER_REQUEST {
        let message = "Excessively large number of additional partitions per request.";
        return Err(ApiError::new(ErrorCode::POLICY_VIOLATION, message));
    }
    Ok(())
}

fn create(
    state: &State,
    cx: &mut Cx<'_>,
    quota: &mut MutationQuota,
    placement: &Placement,
    topic: &CreatePartitionsTopic,
) -> Result<Vec<MetadataRecord>, ApiError> {
    let unknown = || ApiError::new(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, "");
    let topic_id = state.topics.id(&topic.name).ok_or_else(unknown)?;
    let current = state.topics.partition_count(topic_id);
    if topic.count <= current {
        let message = match topic.count == current {
            true => format!("Topic already has {current} partition(s)."),
            false => format!(
                "The topic {} currently has {current} partition(s); {} would not be an increase.",
                topic.name, topic.count
            ),
        };
        return Err(ApiError::new(ErrorCode::INVALID_PARTITIONS, message));
    }
    let additional = (topic.count - current) as usize;
    if let Some(assignments) = &topic.assignments
        && assignments.len() != additional
    {
        let message = format!(
            "Attempted to add {additional} additional partition(s), but only {} assignment(s) were \
             specified.",
            assignments.len()
        );
        let code = ErrorCode::INVALID_REPLICA_ASSIGNMENT;
        return Err(ApiError::new(code, message));
    }
    quota.count(cx, additional)?;
    let first = TopicIdPartition {
        topic_id,
        partition_id: 0,
    };
    let factor = state
        .topics
        .partition(first)
        .map_or(0, |partition| partition.replication_factor());
    let partitions: Vec<PartitionRecord> = match &topic.assignments {
        None => {
            let mut placer = Placer::new(placement, cx.rng);
            let place = |_| {
                placer
                    .place(factor as i16)
                    .and_then(|r| assignments::placed(state, r))
            };
            (0..additional).map(place).collect::<Result<_, _>>()?
        }
        Some(chosen) => (current..)
            .zip(chosen)
            .map(|(partition_id, chosen)| {
                assignments::check(state, &chosen.broker_ids, Some(factor))?;
                assignments::assigned(state, partition_id, &chosen.broker_ids)
            })
            .collect::<Result<_, _>>()?,
    };
    Ok(assignments::numbered(topic_id, current, partitions).collect())
}
