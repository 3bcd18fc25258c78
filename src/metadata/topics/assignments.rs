//! Validates lists of brokers, and creates new partitions on them
//! (`ReplicationControlManager.validateManualPartitionAssignment`).

use kraftd_protocol::{
    Epoch, ErrorCode, NodeId, Uuid,
    records::{MetadataRecord, PartitionRecord},
};

use crate::{ApiError, State, moves::operator_requests::Mode};

/// Validates a list of brokers from a request. `factor` is the number of replicas that the other partitions of the
/// topic have.
pub(crate) fn check(
    state: &State,
    replicas: &[NodeId],
    factor: Option<usize>,
) -> Result<(), ApiError> {
    let invalid = |what: String| {
        let message = format!("The manual partition assignment includes {what}");
        Err(ApiError::new(
            ErrorCode::INVALID_REPLICA_ASSIGNMENT,
            message,
        ))
    };
    if replicas.is_empty() {
        return invalid("an empty replica list.".to_owned());
    }
    let mut sorted = replicas.to_vec();
    sorted.sort_unstable();
    let mut previous = None;
    for id in sorted {
        let Some(broker) = state.brokers.get(id) else {
            return invalid(format!("broker {id}, but no such broker is registered."));
        };
        if !broker.has_uncordoned_directory() {
            return invalid(format!(
                "broker {id}, but all its log directories are cordoned."
            ));
        }
        // The operator has been told that it is safe to stop this broker.
        if state.mode(id) == Some(Mode::Drained) {
            return invalid(format!(
                "broker {id}, but it is drained. To let it get replicas again, run: kraftd broker drain {id} --cancel"
            ));
        }
        if previous.replace(id) == Some(id) {
            return invalid(format!("the broker {id} more than once."));
        }
    }
    match factor {
        Some(factor) if factor != replicas.len() => invalid(format!(
            "a partition with {} replica(s), but this is not consistent with previous partitions, \
             which have {factor} replica(s).",
            replicas.len()
        )),
        _ => Ok(()),
    }
}

/// Returns a new partition on brokers that the request names.
pub(super) fn assigned(
    state: &State,
    partition_id: i32,
    replicas: &[NodeId],
) -> Result<PartitionRecord, ApiError> {
    new_partition(state, replicas.to_vec()).ok_or_else(|| {
        let message = format!(
            "All brokers specified in the manual partition assignment for partition {partition_id} \
             are fenced or in controlled shutdown."
        );
        ApiError::new(ErrorCode::INVALID_REPLICA_ASSIGNMENT, message)
    })
}

/// Returns a new partition on brokers that the controller has chosen.
pub(super) fn placed(state: &State, replicas: Vec<NodeId>) -> Result<PartitionRecord, ApiError> {
    new_partition(state, replicas).ok_or_else(|| {
        ApiError::new(
            ErrorCode::INVALID_REPLICATION_FACTOR,
            "All brokers are currently fenced or in controlled shutdown.",
        )
    })
}

/// Returns the record of a new partition, without its ids. Its ISR consists of the active brokers, and the first one
/// leads that is not in maintenance. If there are none, returns `None`.
fn new_partition(state: &State, replicas: Vec<NodeId>) -> Option<PartitionRecord> {
    let isr: Vec<NodeId> = replicas
        .iter()
        .copied()
        .filter(|id| state.brokers.is_active(*id))
        .collect();
    let version = state.metadata_version();
    let directories = replicas
        .iter()
        .map(|id| state.brokers.default_directory(*id));
    let directories = match version.is_some_and(|it| it.is_directory_assignment_supported()) {
        true => directories.collect(),
        false => Vec::new(),
    };
    Some(PartitionRecord {
        leader: *isr
            .iter()
            .min_by_key(|id| state.operator_requests().maintains(**id))?,
        leader_epoch: Epoch(0),
        partition_epoch: 0,
        replicas,
        isr,
        directories,
        ..Default::default()
    })
}

/// Gives new partitions the id of their topic, and numbers from `first` on.
pub(super) fn numbered(
    topic_id: Uuid,
    first: i32,
    partitions: Vec<PartitionRecord>,
) -> impl Iterator<Item = MetadataRecord> {
    (first..)
        .zip(partitions)
        .map(move |(partition_id, partition)| {
            MetadataRecord::from(PartitionRecord {
                topic_id,
                partition_id,
                ..partition
            })
        })
}
