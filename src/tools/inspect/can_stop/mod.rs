//! Finds the partitions that would go offline or refuse writes if some brokers stopped now.

mod voters;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Instant,
};

use kraftd_metadata::{Options, State, configs::minimum::Source};
use kraftd_node::client::{
    connection::{Connector, RequestError},
    quorum,
};
use kraftd_protocol::{
    ErrorCode, NodeId,
    messages::describe_quorum::{ReplicaState, ResponsePartitionData},
};
use serde::Serialize;

use self::voters::Colocations;
pub use self::voters::LostMajority;
use super::Replica;

/// A broker fetches the metadata at least every 500 ms.
pub const MAX_SILENCE_MS: i64 = 2_000;

/// What the operator asks.
#[derive(Debug, Default, Serialize)]
pub struct Demands {
    #[serde(rename = "brokers")]
    pub stopping: Vec<NodeId>,
    #[serde(skip)]
    pub typed_min_isr: Option<usize>,
    /// Whether a partition or a quorum may fail if it can never spare a node.
    #[serde(skip)]
    pub accepts_outage: bool,
    /// Whether each replica on another broker must be in sync.
    #[serde(skip)]
    pub needs_all_in_sync: bool,
}

/// What is known besides the metadata.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Question<'a> {
    #[serde(flatten)]
    pub demands: &'a Demands,
    /// Other brokers that may have died, although they are not fenced yet.
    pub silent_brokers: Vec<NodeId>,
    /// Other brokers that may stop at any time.
    pub brokers_in_maintenance: Vec<NodeId>,
    pub lost_majority: Option<LostMajority>,
    /// Whether silent brokers or voters have had too little time to fetch.
    #[serde(skip)]
    pub may_hear_more: bool,
    /// The minimum of topics that do not set one, if it is known.
    pub default_min_isr: Option<usize>,
    pub default_min_isr_source: Source,
}

/// A partition that needs one of the brokers. Scripts read its JSON, so the serialized names must not change.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct AffectedPartition<'a> {
    pub topic: &'a str,
    pub partition: i32,
    pub harm: Harm,
    pub replicas: &'a [NodeId],
    pub isr: &'a [NodeId],
    /// The number of replicas that would stay in sync.
    pub remaining: usize,
    /// `None` if it is unknown.
    pub min_isr: Option<usize>,
    /// Whether the other brokers have too few replicas, so that waiting will not help.
    pub is_permanent: bool,
    #[serde(skip)]
    is_accepted: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Harm {
    Offline,
    UnderMinIsr,
    /// It refuses writes if the files of the brokers have a high enough minimum.
    UnknownMinIsr,
    /// It has enough replicas in sync, but not all.
    UnderReplicated,
}

/// Asks a running quorum about the same brokers again and again.
pub struct Inquiry {
    demands: Demands,
    options: Options,
    connector: Connector,
    colocations: Colocations,
    /// Each voter is asked once, because its address may not answer this machine.
    asked: BTreeSet<NodeId>,
    began: Instant,
    /// The time of the first question, on the clock of the leader.
    first_ms: Option<i64>,
}

impl Inquiry {
    pub fn new(demands: Demands, options: Options, connector: Connector) -> Inquiry {
        Inquiry {
            demands,
            options,
            connector,
            colocations: Colocations::default(),
            asked: BTreeSet::new(),
            began: Instant::now(),
            first_ms: None,
        }
    }

    /// Returns `None` if the leader has changed a moment ago.
    pub fn question(
        &mut self,
        replica: &mut Replica<()>,
    ) -> Result<Option<Question<'_>>, RequestError> {
        let (response, state) = (replica.leader.describe_quorum(), replica.state());
        let (quorum, response) =
            match response.and_then(|it| Ok((quorum::partition_of(it.clone())?, it))) {
                Ok(both) => both,
                Err(error) if error.code == ErrorCode::CLUSTER_AUTHORIZATION_FAILED => {
                    let reason = "This command needs the permission DESCRIBE on the cluster, to \
                                  see which brokers run."
                        .to_owned();
                    return Err(RequestError { reason, ..error });
                }
                Err(error) if error.code == ErrorCode::NONE || error.code.is_leader_change() => {
                    return Ok(None);
                }
                Err(error) => return Err(error),
            };
        let (since_ms, stopping) = (self.since_ms(&quorum), &self.demands.stopping);
        let is_early = self.began.elapsed().as_millis() < MAX_SILENCE_MS as u128;
        let fetches = |it: &ReplicaState| it.last_fetch_timestamp > since_ms;
        let is_recent = |it: &ReplicaState| it.last_caught_up_timestamp > since_ms - MAX_SILENCE_MS;
        let voters = || quorum.current_voters.iter();
        self.colocations.note(quorum.leader_id, &response);
        let recent = quorum::voters_of(&response)
            .into_iter()
            .filter(|voter| voters().any(|it| it.replica_id == voter.id && is_recent(it)));
        self.colocations.ask(
            recent.filter(|it| self.asked.insert(it.id)),
            &self.connector,
        );
        let sound =
            BTreeMap::from_iter(voters().map(|it| (it.replica_id, fetches(it) && is_recent(it))));
        let lost_majority = self.colocations.lost_majority(state, &sound, stopping);
        let lost_majority =
            lost_majority.filter(|it| !(self.demands.accepts_outage && it.voters < 3));

        let others = || {
            state
                .brokers
                .iter()
                .map(|(id, _)| id)
                .filter(|id| state.brokers.is_active(*id) && !stopping.contains(id))
        };
        let is_heard = |id| {
            quorum
                .observers
                .iter()
                .chain(voters())
                .any(|it| it.replica_id == id && fetches(it))
        };
        let silent_brokers = Vec::from_iter(others().filter(|id| !is_heard(*id)));
        let minimum = state.minimum(Some(&self.options), self.demands.typed_min_isr);
        Ok(Some(Question {
            demands: &self.demands,
            may_hear_more: is_early && (!silent_brokers.is_empty() || lost_majority.is_some()),
            silent_brokers,
            brokers_in_maintenance: others()
                .filter(|id| state.operator_requests().maintains(*id))
                .collect(),
            lost_majority,
            default_min_isr: minimum.known(),
            default_min_isr_source: minimum.source,
        }))
    }

    /// A node counts as running only if it has fetched the metadata after this time: since the first question, and
    /// lately.
    fn since_ms(&mut self, quorum: &ResponsePartitionData) -> i64 {
        // The leader reports its own clock as the time of its own last fetch.
        let replicas = quorum.observers.iter().chain(&quorum.current_voters);
        let now_ms = replicas
            .map(|it| it.last_fetch_timestamp)
            .max()
            .unwrap_or_default();
        (now_ms - MAX_SILENCE_MS).max(*self.first_ms.get_or_insert(now_ms))
    }
}

impl Question<'_> {
    /// Returns the obstacles, ordered by name.
    pub fn obstacles<'a>(
        &'a self,
        state: &'a State,
    ) -> impl Iterator<Item = AffectedPartition<'a>> {
        self.harms(state).filter(|it| !it.is_accepted)
    }

    /// Returns the obstacles, including those that the operator accepts.
    pub fn harms<'a>(&'a self, state: &'a State) -> impl Iterator<Item = AffectedPartition<'a>> {
        let stays = |id: &&NodeId| !self.demands.stopping.contains(id);
        let runs =
            |id: &&NodeId| state.brokers.is_active(**id) && !self.silent_brokers.contains(id);
        state
            .topics
            .by_name()
            .filter_map(move |(topic, key, partition)| {
                // If a reassignment to a stopping broker ends first, the replicas that it replaces are gone.
                let may_arrive = partition
                    .adding_replicas
                    .iter()
                    .any(|id| !stays(&id) && runs(&id));
                let is_kept =
                    |id: &&NodeId| !(may_arrive && partition.removing_replicas.contains(id));
                let is_affected = partition.leader.is_some()
                    && (may_arrive || !partition.isr.iter().all(|id| stays(&id)));
                let is_behind = |id| {
                    !(partition.adding_replicas.contains(id)
                        || partition.isr.contains(id) && runs(&id))
                };
                let is_short = self.demands.needs_all_in_sync
                    && partition.replicas.iter().filter(stays).any(is_behind);
                if !is_affected && !is_short {
                    return None;
                }
                let known = state.topics.min_isr(key.topic_id).or(self.default_min_isr);
                // As on brokers, the minimum is at most the number of replicas. An unknown one may be that high.
                let replicas = partition.replicas.iter().filter(is_kept).count();
                let min_isr = known.unwrap_or(replicas).min(replicas);
                let remaining = partition
                    .isr
                    .iter()
                    .filter(stays)
                    .filter(is_kept)
                    .filter(runs);
                let remaining = remaining
                    .filter(|id| !self.brokers_in_maintenance.contains(id))
                    .count();
                let harm = match remaining {
                    0 if is_affected => Harm::Offline,
                    _ if is_affected && remaining < min_isr => {
                        known.map_or(Harm::UnknownMinIsr, |_| Harm::UnderMinIsr)
                    }
                    _ => is_short.then_some(Harm::UnderReplicated)?,
                };
                let needed = match self.demands.accepts_outage {
                    true => min_isr.min(partition.replication_factor().saturating_sub(1)),
                    false => min_isr,
                };
                Some(AffectedPartition {
                    topic,
                    partition: key.partition_id,
                    harm,
                    replicas: partition.replicas,
                    isr: partition.isr,
                    remaining,
                    min_isr: known.map(|_| min_isr),
                    is_permanent: is_affected
                        && partition.replicas.iter().filter(stays).count() < needed,
                    is_accepted: remaining >= needed && !is_short,
                })
            })
    }
}
