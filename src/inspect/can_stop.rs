//! Finds the partitions that would go offline or refuse writes if some brokers stopped now.

use std::time::Instant;

use serde::Serialize;

use super::Replica;
use crate::{
    client::{connection::RequestError, quorum},
    metadata::{
        Options, State,
        configs::{ConfigResource, MIN_INSYNC_REPLICAS},
        partitions::Partition,
    },
    protocol::{ErrorCode, NodeId, messages::describe_quorum::ResponsePartitionData},
};

/// A broker fetches the metadata at least every 500 ms.
pub const MAX_SILENCE_MS: i64 = 2_000;

/// What is known besides the metadata.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Question<'a> {
    #[serde(rename = "brokers")]
    pub stopping: &'a [NodeId],
    /// Other brokers that may have died, although they are not fenced yet.
    pub silent_brokers: Vec<NodeId>,
    /// Whether these brokers have had too little time to fetch.
    #[serde(skip)]
    pub may_hear_more: bool,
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

/// Asks a running quorum about the same brokers again and again.
pub struct Inquiry {
    stopping: Vec<NodeId>,
    /// The `min.insync.replicas` that the operator has named.
    typed_min_isr: Option<usize>,
    options: Options,
    began: Instant,
    /// The time of the first question, on the clock of the leader.
    first_ms: Option<i64>,
}

impl Inquiry {
    pub fn new(stopping: Vec<NodeId>, typed_min_isr: Option<usize>, options: Options) -> Inquiry {
        Inquiry {
            stopping,
            typed_min_isr,
            options,
            began: Instant::now(),
            first_ms: None,
        }
    }

    pub fn question(&mut self, replica: &mut Replica<()>) -> Result<Question<'_>, RequestError> {
        let (quorum, state) = (replica.leader.describe_quorum(), replica.state());
        let mut silent_brokers = match quorum.and_then(quorum::partition_of) {
            Ok(quorum) => self.silent_brokers(state, &quorum),
            Err(error) if error.code == ErrorCode::CLUSTER_AUTHORIZATION_FAILED => {
                let reason = "This command needs the right DESCRIBE on the cluster, to see which brokers run.".to_owned();
                return Err(RequestError { reason, ..error });
            }
            // The leader has changed a moment ago.
            Err(_) => state.brokers.iter().map(|(id, _)| id).collect(),
        };
        silent_brokers.retain(|id| !self.stopping.contains(id));
        Ok(Question {
            stopping: &self.stopping,
            may_hear_more: !silent_brokers.is_empty()
                && self.began.elapsed().as_millis() < MAX_SILENCE_MS as u128,
            silent_brokers,
            default_min_isr: self.default_min_isr(state),
        })
    }

    /// Returns the minimum of topics that do not set one, if it is known. As on brokers, the metadata comes before the files.
    fn default_min_isr(&self, state: &State) -> Option<usize> {
        let of = |resource: &ConfigResource| state.configs.get(resource, MIN_INSYNC_REPLICAS);
        let known = || state.default_min_isr(&self.options);
        let in_file = || {
            self.options
                .static_config(MIN_INSYNC_REPLICAS)
                .map(|_| known())
        };
        let in_metadata = of(&ConfigResource::all_brokers()).map(|_| known());
        // Any broker can become the leader, so the strictest one counts.
        let brokers = state.configs.brokers_with(MIN_INSYNC_REPLICAS);
        let strictest = brokers.filter_map(|it| of(it)?.trim().parse().ok()).max();
        let default = in_metadata.or(self.typed_min_isr).or_else(in_file);
        default.max(strictest.filter(|min_isr| *min_isr > 1))
    }

    /// Returns the active brokers that may have died. A broker counts as running only if it has fetched the metadata since the
    /// first question, and lately.
    fn silent_brokers(&mut self, state: &State, quorum: &ResponsePartitionData) -> Vec<NodeId> {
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
