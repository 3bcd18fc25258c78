//! DeleteTopics: by name, and from version 6 on also by id (`ControllerApis.deleteTopics`).

use std::collections::{BTreeMap, BTreeSet};

use kraftd_protocol::{
    ErrorCode, Uuid,
    messages::delete_topics::*,
    records::{MetadataRecord, RemoveTopicRecord},
};
use kraftd_security::{Operation, ResourceType};
use rand::seq::SliceRandom;

use crate::{
    ApiError, Cx, MAX_RECORDS_PER_USER_OP, Outcome, State,
    access::mutation_quota::MutationQuota,
    broker_quirks,
    configs::{self, ConfigResource},
};

/// First version whose clients know the error THROTTLING_QUOTA_EXCEEDED.
const STRICT_QUOTA_SINCE: i16 = 5;

pub fn delete_topics(
    state: &State,
    cx: &mut Cx<'_>,
    request: &DeleteTopicsRequest,
) -> Result<Outcome<DeleteTopicsResponse>, ApiError> {
    if !cx.options.delete_topic_enable {
        return Ok(Outcome::unchanged(disabled(request, cx.api_version)));
    }
    let asked = Asked::of(request);
    let mut responses = asked.refused;
    let mut chosen: BTreeMap<Uuid, String> = BTreeMap::new();
    let refused = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
    let delete = Operation::DELETE;
    let access = cx.access;
    let deletes_all = access.allows_on_cluster_quietly(delete);
    let may =
        |operation, name: &str| deletes_all || access.allows(operation, ResourceType::TOPIC, name);
    for id in asked.ids {
        match state.topics.name(id) {
            Some(name) if may(delete, name) => drop(chosen.insert(id, name.to_string())),
            // Only a client that may describe the topic learns its name.
            Some(name) => {
                let name = may(Operation::DESCRIBE, name).then(|| name.to_string());
                responses.push(result(name, id, refused, None));
            }
            None => responses.push(result(None, id, ErrorCode::UNKNOWN_TOPIC_ID, None)),
        }
    }
    let by_id: BTreeSet<Uuid> = chosen.keys().copied().collect();
    for name in asked.names {
        match state.topics.id(&name) {
            _ if !may(Operation::DESCRIBE, &name) => {
                responses.push(result(Some(name), Uuid::ZERO, refused, None));
            }
            None => {
                let code = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
                responses.push(result(Some(name), Uuid::ZERO, code, None));
            }
            Some(_) if !may(delete, &name) => {
                responses.push(result(Some(name), Uuid::ZERO, refused, None));
            }
            Some(id) if by_id.contains(&id) || asked.duplicate_ids.contains(&id) => {
                chosen.remove(&id);
                let message = "The provided topic name maps to an ID that was already supplied.";
                responses.push(result(
                    Some(name),
                    id,
                    ErrorCode::INVALID_REQUEST,
                    Some(message),
                ));
            }
            Some(id) => drop(chosen.insert(id, name)),
        }
    }
    let mut quota = MutationQuota::of_sender(state, cx, STRICT_QUOTA_SINCE);
    let mut records: Vec<MetadataRecord> = Vec::new();
    let has_settings = chosen.values().any(|name| {
        let topic = ConfigResource::new(configs::ResourceType::TOPIC, name);
        !state.configs.of(&topic).is_empty()
    });
    for (topic_id, name) in chosen {
        let partitions = state.topics.partition_count(topic_id);
        let response = if records.len() == MAX_RECORDS_PER_USER_OP {
            // Topics beyond the limit fail one by one, as in Java, and the others are deleted.
            result(Some(name), topic_id, ErrorCode::UNKNOWN_SERVER_ERROR, None)
        } else if let Err(error) = quota.count(cx, partitions as usize) {
            DeletableTopicResult {
                error_message: error.told(),
                ..result(Some(name), topic_id, error.code, None)
            }
        } else {
            let record = RemoveTopicRecord {
                topic_id,
                ..Default::default()
            };
            records.push(record.into());
            DeletableTopicResult {
                error_message: None,
                ..result(Some(name), topic_id, ErrorCode::NONE, None)
            }
        };
        responses.push(response);
    }
    // Shuffle the results, so that their order does not reveal which topics exist.
    responses.shuffle(cx.rng);
    let response = DeleteTopicsResponse {
        responses,
        throttle_time_ms: quota.throttle_time_ms,
        ..Default::default()
    };
    if has_settings {
        records = broker_quirks::apart(state, records);
    }
    Ok(Outcome::split(records, response))
}

/// The topics that a request names, without duplicates and invalid entries.
#[derive(Default)]
struct Asked {
    names: BTreeSet<String>,
    ids: BTreeSet<Uuid>,
    /// Ids that the request names more than once. They are refused.
    duplicate_ids: BTreeSet<Uuid>,
    refused: Vec<DeletableTopicResult>,
}

impl Asked {
    fn of(request: &DeleteTopicsRequest) -> Asked {
        let mut asked = Asked::default();
        let (mut names, mut ids) = (BTreeMap::new(), BTreeMap::new());
        for name in &request.topic_names {
            *names.entry(name.clone()).or_insert(0) += 1;
        }
        let invalid = ErrorCode::INVALID_REQUEST;
        for topic in &request.topics {
            match (&topic.name, topic.topic_id) {
                (None, Uuid::ZERO) => {
                    let message = "Neither topic name nor id were specified.";
                    asked
                        .refused
                        .push(result(None, Uuid::ZERO, invalid, Some(message)));
                }
                (None, id) => *ids.entry(id).or_insert(0) += 1,
                (Some(name), Uuid::ZERO) => *names.entry(name.clone()).or_insert(0) += 1,
                (Some(name), id) => {
                    let message = "You may not specify both topic name and topic id.";
                    asked
                        .refused
                        .push(result(Some(name.clone()), id, invalid, Some(message)));
                }
            }
        }
        for (name, count) in names {
            if count == 1 {
                asked.names.insert(name);
            } else {
                let message = "Duplicate topic name.";
                asked
                    .refused
                    .push(result(Some(name), Uuid::ZERO, invalid, Some(message)));
            }
        }
        for (id, count) in ids {
            if count == 1 {
                asked.ids.insert(id);
            } else {
                asked.duplicate_ids.insert(id);
                asked
                    .refused
                    .push(result(None, id, invalid, Some("Duplicate topic id.")));
            }
        }
        asked
    }
}

fn result(
    name: Option<String>,
    topic_id: Uuid,
    error_code: ErrorCode,
    message: Option<&str>,
) -> DeletableTopicResult {
    let error_message = Some(message.unwrap_or(error_code.message()).to_owned());
    DeletableTopicResult {
        name,
        topic_id,
        error_code,
        error_message,
        ..Default::default()
    }
}

/// Returns the response while `delete.topic.enable` is false.
fn disabled(request: &DeleteTopicsRequest, api_version: i16) -> DeleteTopicsResponse {
    tracing::info!(
        "Refused to delete topics: the file of this controller has delete.topic.enable=false."
    );
    let (code, message) = match api_version < 3 {
        true => (
            ErrorCode::INVALID_REQUEST,
            Some("This version does not support topic deletion."),
        ),
        false => (ErrorCode::TOPIC_DELETION_DISABLED, None),
    };
    let names = request
        .topic_names
        .iter()
        .map(|name| (Some(name.clone()), Uuid::ZERO));
    let topics = request
        .topics
        .iter()
        .map(|topic| (topic.name.clone(), topic.topic_id));
    let responses = names
        .chain(topics)
        .map(|(name, id)| result(name, id, code, message))
        .collect();
    DeleteTopicsResponse {
        responses,
        ..Default::default()
    }
}
