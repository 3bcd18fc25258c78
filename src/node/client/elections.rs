//! Asks the active controller for unclean elections. Java's controllers hold them, too.

use kraftd_protocol::{
    ErrorCode, NodeId,
    messages::{
        alter_partition_reassignments::{
            AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
        },
        elect_leaders::{ElectLeadersRequest, TopicPartitions},
    },
};

use super::{connection::RequestError, remote_log::RemoteLog};

const UNCLEAN: i8 = 1;
/// Partitions in one request.
const BATCH: usize = 1000;

pub struct Election {
    pub topic: String,
    pub partition: i32,
    /// The same replicas in the order that they must have before the election, if it is not the present one.
    pub new_order: Option<Vec<NodeId>>,
}

/// Holds the elections. A partition in which no replica can lead stays as it is. `progress` is told which part is done.
pub fn hold(
    leader: &mut RemoteLog,
    elections: &[Election],
    progress: &dyn Fn(f64),
) -> Result<(), RequestError> {
    for (number, batch) in elections.chunks(BATCH).enumerate() {
        progress((number * BATCH) as f64 / elections.len() as f64);
        reorder(leader, batch)?;
        let topics = by_topic(batch).map(|topic| TopicPartitions {
            topic: topic[0].topic.clone(),
            partitions: topic.iter().map(|it| it.partition).collect(),
            ..Default::default()
        });
        let request = ElectLeadersRequest {
            election_type: UNCLEAN,
            topic_partitions: Some(topics.collect()),
            ..Default::default()
        };
        check(leader.call(request, 2)?.error_code)?;
    }
    Ok(())
}

fn by_topic(elections: &[Election]) -> impl Iterator<Item = &[Election]> {
    elections.chunk_by(|one, next| one.topic == next.topic)
}

fn reorder(leader: &mut RemoteLog, elections: &[Election]) -> Result<(), RequestError> {
    let partition = |it: &Election| {
        Some(ReassignablePartition {
            partition_index: it.partition,
            replicas: Some(it.new_order.clone()?),
            ..Default::default()
        })
    };
    let topics = by_topic(elections).map(|topic| ReassignableTopic {
        name: topic[0].topic.clone(),
        partitions: topic.iter().filter_map(partition).collect(),
        ..Default::default()
    });
    let topics = Vec::from_iter(topics.filter(|it| !it.partitions.is_empty()));
    if topics.is_empty() {
        return Ok(());
    }
    let request = AlterPartitionReassignmentsRequest {
        topics,
        ..Default::default()
    };
    let response = leader.call(request, 0)?;
    check(response.error_code)?;
    let topics = response.responses.iter();
    let mut results = topics.flat_map(|topic| topic.partitions.iter().map(move |it| (topic, it)));
    match results.find(|(_, it)| !it.error_code.is_ok()) {
        None => Ok(()),
        Some((topic, result)) => Err(RequestError::refused(
            result.error_code,
            format!(
                "Cannot put the chosen replica of {}-{} first: {}",
                topic.name,
                result.partition_index,
                result
                    .error_message
                    .as_deref()
                    .unwrap_or(result.error_code.message())
            ),
        )),
    }
}

/// Fails if the response to a change has an error.
pub(super) fn check(code: ErrorCode) -> Result<(), RequestError> {
    match code {
        ErrorCode::CLUSTER_AUTHORIZATION_FAILED => Err(RequestError::refused(
            code,
            "This command needs the permission ALTER on the cluster.",
        )),
        _ => RequestError::check(code),
    }
}
