//! Finds the partitions that would go offline or refuse writes if some brokers stopped now.

use serde::Serialize;

use crate::{
    metadata::{State, partitions::Partition},
    protocol::{NodeId, messages::describe_quorum::ResponsePartitionData},
};

/// A broker fetches the metadata at least every 500 ms.
pub const MAX_SILENCE_MS: i64 = 2_000;

/// What is known besides the metadata.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Question<'a> {
    #[serde(rename = "brokers")]
    pub stopping: &'a [NodeId],
    /// Other brokers that may have died, although they are not fenced yet. See [`Silence`].
    pub silent_brokers: Vec<NodeId>,
    /// The minimum of topics that do not set one, if it is known.
    pub default_min_isr: Option<usize>,
}

/// A partition that needs one of the brokers. Scripts read its JSON, so the serialized names must not change.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Obstacle<'a> {
    pub topic: &'a str,
    pub partition: i32,
    pub harm: Harm,
    pub replicas: &'a [NodeId],
    pub isr: &'a [NodeId],
    /// The number of replicas that would stay in sync.
    pub remaining: usize,
    pub min_isr: usize,
    /// Whether the other brokers have too few replicas, so that waiting will not help.
    pub is_permanent: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Harm {
    Offline,
    UnderMinIsr,
}

/// Finds the active brokers that may have died. A broker counts as running only if it has fetched the metadata since the
/// first call, and lately.
#[derive(Default)]
pub struct Silence {
    /// The time of the first call, on the clock of the leader.
    first_ms: Option<i64>,
}

impl Silence {
    pub fn brokers(&mut self, state: &State, quorum: &ResponsePartitionData) -> Vec<NodeId> {
        let replicas = || quorum.observers.iter().chain(&quorum.current_voters);
        // The leader reports its own clock as the time of its own last fetch.
        let now_ms = replicas()
            .map(|it| it.last_fetch_timestamp)
            .max()
            .unwrap_or_default();
        let since_ms = (now_ms - MAX_SILENCE_MS).max(*self.first_ms.get_or_insert(now_ms));
        let fetches =
            |id| replicas().any(|it| it.replica_id == id && it.last_fetch_timestamp > since_ms);
        let ids = state.brokers.iter().map(|(id, _)| id);
        ids.filter(|id| state.brokers.is_active(*id) && !fetches(*id))
            .collect()
    }
}

impl Question<'_> {
    /// Returns the obstacles, ordered by name.
    pub fn obstacles<'a>(&'a self, state: &'a State) -> impl Iterator<Item = Obstacle<'a>> {
        let stays = |id: &&NodeId| !self.stopping.contains(id);
        let runs =
            |id: &&NodeId| state.brokers.is_active(**id) && !self.silent_brokers.contains(id);
        let partitions = state.topics.by_name();
        partitions.filter_map(move |(topic, key, partition)| {
            // If a reassignment to a stopping broker ends first, the replicas that it replaces are gone.
            let may_arrive = partition
                .adding_replicas
                .iter()
                .any(|id| !stays(&id) && runs(&id));
            let is_kept = |id: &&NodeId| !(may_arrive && partition.removing_replicas.contains(id));
            if partition.leader.is_none()
                || (!may_arrive && partition.isr.iter().all(|id| stays(&id)))
            {
                return None;
            }
            let min_isr = state.topics.min_isr(key.topic_id).or(self.default_min_isr);
            let min_isr = min_isr.unwrap_or_else(|| assumed_min_isr(&partition));
            // As on brokers, the minimum is at most the number of replicas.
            let min_isr = min_isr.min(partition.replicas.iter().filter(is_kept).count());
            let remaining = partition
                .isr
                .iter()
                .filter(stays)
                .filter(is_kept)
                .filter(runs)
                .count();
            (remaining < min_isr).then(|| Obstacle {
                topic,
                partition: key.partition_id,
                harm: match remaining {
                    0 => Harm::Offline,
                    _ => Harm::UnderMinIsr,
                },
                replicas: partition.replicas,
                isr: partition.isr,
                remaining,
                min_isr,
                is_permanent: partition.replicas.iter().filter(stays).count() < min_isr,
            })
        })
    }
}

/// The files of brokers may set a minimum that controllers do not know. This is the usual one.
fn assumed_min_isr(partition: &Partition) -> usize {
    match partition.replication_factor() {
        0..=2 => 1,
        _ => 2,
    }
}
