//! The rows of `kraftd broker list`. Scripts read their JSON, so the serialized names must not change.

use std::collections::{BTreeMap, BTreeSet};

use kraftd_metadata::{
    State,
    brokers::{
        detection::{self, Detection},
        lone_replicas,
    },
    overview::BrokerView,
};
use kraftd_protocol::{NodeId, messages::describe_quorum::ResponsePartitionData};
use serde::Serialize;

use super::Since;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct BrokerRow {
    #[serde(flatten)]
    pub view: BrokerView,
    /// `None` if it has had its state for longer than the log goes back.
    pub since_ms: Option<i64>,
    /// The number of committed metadata records that it has yet to fetch. `None` if it has not fetched lately.
    pub lag: Option<i64>,
    pub replicas: usize,
    pub replicas_out_of_sync: usize,
    pub leaders: usize,
    /// The ids of directories that have replicas, and that the broker no longer reports.
    pub failed_directories: BTreeSet<String>,
    pub replicas_in_failed_directories: usize,
    /// `None` if it is fenced, or if the leader has not said so.
    pub crash_detection: Option<Detection>,
    /// A topic that is the reason for [`Detection::LoneReplica`].
    pub lone_replica_topic: Option<String>,
}

/// Returns the registered brokers. `quorum` is what the leader knows about its replicas.
pub fn list(
    state: &State,
    since: &Since,
    quorum: Option<&ResponsePartitionData>,
) -> Vec<BrokerRow> {
    let detections = quorum.map(detection::read).unwrap_or_default();
    let is_lone = |id: &NodeId| detections.get(id) == Some(&Detection::LoneReplica);
    let lone_topics = match detections.keys().any(is_lone) {
        true => lone_replicas::topics(state),
        false => BTreeMap::new(),
    };
    let row = |(id, broker): (NodeId, &std::sync::Arc<_>)| BrokerRow {
        view: BrokerView::of(state, id, broker),
        since_ms: since.broker(id),
        lag: quorum.and_then(|quorum| lag(quorum, id)),
        replicas: 0,
        replicas_out_of_sync: 0,
        leaders: 0,
        failed_directories: BTreeSet::new(),
        replicas_in_failed_directories: 0,
        crash_detection: detections.get(&id).copied(),
        lone_replica_topic: is_lone(&id)
            .then(|| lone_topics.get(&id).cloned())
            .flatten(),
    };
    let rows = state.brokers.iter().map(|it| (it.0, (row(it), it.1)));
    let mut rows: BTreeMap<NodeId, _> = rows.collect();
    for partition in state.topics.all_partitions() {
        for (id, directory) in partition.replicas.iter().zip(partition.directories()) {
            let Some((row, broker)) = rows.get_mut(id) else {
                continue;
            };
            row.replicas += 1;
            row.replicas_out_of_sync += usize::from(!partition.isr.contains(id));
            row.leaders += usize::from(partition.leader == Some(*id));
            if !broker.has_online(directory) {
                row.failed_directories.insert(directory.to_string());
                row.replicas_in_failed_directories += 1;
            }
        }
    }
    rows.into_values().map(|(row, _)| row).collect()
}

/// A Java node with both roles is a voter. The leader keeps a former directory of a broker for some minutes.
fn lag(quorum: &ResponsePartitionData, id: NodeId) -> Option<i64> {
    let replicas = quorum.observers.iter().chain(&quorum.current_voters);
    let own = replicas.filter(|replica| replica.replica_id == id);
    let newest = own.max_by_key(|replica| replica.last_fetch_timestamp)?;
    Some((quorum.high_watermark.0 - newest.log_end_offset.known()?.0).max(0))
}
