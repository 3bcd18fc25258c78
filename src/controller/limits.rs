//! The limits of one request. The controller serves the quorum only between two requests, so none may take it seconds.
//!
//! An operation writes at most 10,000 records, as in Kafka. But items that fail or change nothing cost time, too.

use crate::{
    metadata::{ApiError, changes::Author},
    protocol::{
        ErrorCode, Offset,
        api::{ApiKey, Request},
        wire::{Malformed, Reader},
    },
    security::Sender,
};

/// The topics, reassignments, filters or users that an administrator may name in one request.
pub const MAX_ITEMS: usize = 25_000;
/// The same for elections and ACLs. Tools name all of them, and most need no work.
pub const MAX_CHEAP_ITEMS: usize = 100_000;
/// A resource with this many settings counts as one item. MirrorMaker sends all settings of all its topics in one request.
const USUAL_SETTINGS: usize = 64;
/// The names and hosts of all listeners of a voter. They fit into a record, also in upper case.
const MAX_LISTENER_BYTES: usize = 10_000;

/// Decodes the body of a request, unless its lists take too much memory. Even the refusal of such a request would take too long,
/// because it repeats each item.
pub fn decode(key: ApiKey, version: i16, reader: &mut Reader) -> Result<Request, Malformed> {
    reader.limit_budget(match key {
        // `kafka-topics.sh --describe` names all partitions of the cluster, and a broker may name all that it leads.
        ApiKey::LIST_PARTITION_REASSIGNMENTS
        | ApiKey::ALTER_PARTITION
        | ApiKey::INCREMENTAL_ALTER_CONFIGS => 72 << 20,
        // A partition takes only four bytes here.
        ApiKey::ELECT_LEADERS => 8 << 20,
        // These describe one node, with its listeners, directories or features.
        ApiKey::FETCH
        | ApiKey::BEGIN_QUORUM_EPOCH
        | ApiKey::END_QUORUM_EPOCH
        | ApiKey::ADD_RAFT_VOTER
        | ApiKey::UPDATE_RAFT_VOTER
        | ApiKey::BROKER_REGISTRATION
        | ApiKey::BROKER_HEARTBEAT
        | ApiKey::CONTROLLER_REGISTRATION => 64 << 10,
        ApiKey(_) => 24 << 20,
    });
    Request::decode(key, version, reader)
}

pub(super) fn check(sender: &Sender, request: &Request) -> Result<(), ApiError> {
    let most = match request.api_key() {
        ApiKey::ELECT_LEADERS | ApiKey::CREATE_ACLS => MAX_CHEAP_ITEMS,
        ApiKey(_) => MAX_ITEMS,
    };
    if items(request) > most {
        let message = format!("The request has more than {most} items. Split it.");
        // Not all clients show the message.
        tracing::warn!(
            "{}: {} was refused. {message}",
            Author::of(sender, Offset::NONE),
            request.api_key().name()
        );
        return Err(ApiError::new(ErrorCode::POLICY_VIOLATION, message));
    }
    if listener_bytes(request) > MAX_LISTENER_BYTES {
        let message = format!(
            "The names and hosts of the listeners have more than {MAX_LISTENER_BYTES} bytes. Shorten them."
        );
        return Err(ApiError::new(ErrorCode::INVALID_REQUEST, message));
    }
    Ok(())
}

/// The requests of brokers do not count: a broker would repeat a refused one for ever.
fn items(request: &Request) -> usize {
    let of_resource = |settings| {
        if settings <= USUAL_SETTINGS {
            1
        } else {
            settings
        }
    };
    match request {
        Request::CreateTopics(it) => sum(&it.topics, |it| of_resource(it.configs.len())),
        Request::CreatePartitions(it) => it.topics.len(),
        Request::DeleteTopics(it) => it.topics.len() + it.topic_names.len(),
        Request::CreateAcls(it) => it.creations.len(),
        Request::DeleteAcls(it) => it.filters.len(),
        Request::DescribeConfigs(it) => it.resources.len(),
        Request::AlterConfigs(it) => sum(&it.resources, |it| of_resource(it.configs.len())),
        Request::IncrementalAlterConfigs(it) => {
            sum(&it.resources, |it| of_resource(it.configs.len()))
        }
        Request::AlterPartitionReassignments(it) => sum(&it.topics, |it| it.partitions.len()),
        Request::ElectLeaders(it) => {
            sum(it.topic_partitions.as_deref().unwrap_or_default(), |it| {
                it.partitions.len()
            })
        }
        Request::AlterClientQuotas(it) => sum(&it.entries, |it| it.ops.len()),
        Request::AlterUserScramCredentials(it) => it.deletions.len() + it.upsertions.len(),
        _ => 0,
    }
}

fn listener_bytes(request: &Request) -> usize {
    match request {
        Request::AddRaftVoter(it) => sum(&it.listeners, |it| it.name.len() + it.host.len()),
        Request::UpdateRaftVoter(it) => sum(&it.listeners, |it| it.name.len() + it.host.len()),
        _ => 0,
    }
}

/// Adds up the sizes. An empty entry counts as one.
fn sum<T>(entries: &[T], size: impl Fn(&T) -> usize) -> usize {
    entries.iter().map(|it| size(it).max(1)).sum()
}
