//! Problems that an operator should know of: fenced brokers, partitions without a leader, and leaders that may have
//! started over.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use kraftd_protocol::{NodeId, Uuid, hosts::is_local};
use serde::{Deserialize, Serialize};

use super::{
    Options, State,
    brokers::lone_replicas,
    overview::Overview,
    partitions::offline::{MAX_PARTITIONS, OfflinePartitions},
    replaced_leaders::ReplacedLeader,
    topics::TopicIdPartition,
};

/// Maximum number of partitions that are named for one problem.
const MAX_NAMES: usize = 10;
/// Maximum number of topics that one command of a remedy names.
const MAX_TOPICS: usize = 20;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Health {
    pub fenced_brokers: Vec<NodeId>,
    /// Partitions without a leader, grouped by what they wait for.
    pub offline_partitions: Vec<OfflinePartitions>,
    pub replaced_leaders: Vec<ReplacedLeader>,
    /// The replicas of each running broker that are on record in a log directory which it does not have.
    pub failed_disks: Vec<FailedDisk>,
    /// The registered controllers, also those that do not vote.
    pub controllers: Vec<NodeId>,
    /// The addresses that several running brokers advertise.
    pub shared_addresses: BTreeMap<String, BTreeSet<NodeId>>,
    /// For each broker, a topic that would keep it from being fenced early. Empty if early fencing is off.
    #[serde(default)]
    pub lone_replica_topics: BTreeMap<NodeId, String>,
    /// The brokers that are down, and for which the reassignments of other tools wait.
    #[serde(default)]
    pub awaited_by_reassignments: BTreeSet<NodeId>,
    /// Some topics that have more replicas than the running brokers could hold.
    #[serde(default)]
    pub topics_with_too_many_replicas: BTreeSet<String>,
    #[serde(flatten)]
    pub overview: Overview,
}

impl State {
    pub fn health(&self, options: &Options) -> Health {
        let fenced = self.brokers.iter().filter(|(_, broker)| broker.fenced);
        Health {
            fenced_brokers: fenced.map(|(id, _)| id).collect(),
            offline_partitions: self.explain_offline(self.topics.without_leader()),
            replaced_leaders: self.replaced_leaders.iter().cloned().collect(),
            failed_disks: self.failed_disks(),
            controllers: self.controllers.iter().map(|it| it.controller_id).collect(),
            shared_addresses: self.shared_addresses(),
            lone_replica_topics: match options.fence_dead_brokers {
                true => lone_replicas::topics(self),
                false => BTreeMap::new(),
            },
            awaited_by_reassignments: self.awaited_by_reassignments(),
            topics_with_too_many_replicas: self.topics_with_too_many_replicas(),
            overview: self.overview(options),
        }
    }

    /// Examines at most [`MAX_PARTITIONS`] partitions.
    fn topics_with_too_many_replicas(&self) -> BTreeSet<String> {
        let holders = self
            .brokers
            .iter()
            .filter(|(id, it)| !it.fenced && self.may_get_replicas(*id))
            .count();

        let mut names = BTreeSet::new();
        let keys = self.topics.out_of_sync().take(MAX_PARTITIONS);
        for (key, partition) in self.topics.each(keys) {
            if partition.expected_isr_size() > holders && names.len() < MAX_TOPICS {
                names.extend(self.topics.name(key.topic_id).map(ToString::to_string));
            }
        }
        names
    }

    /// A local address counts only if a broker has no other. It may be meant for the tools on the broker's host.
    fn shared_addresses(&self) -> BTreeMap<String, BTreeSet<NodeId>> {
        let mut owners: BTreeMap<String, BTreeSet<NodeId>> = BTreeMap::new();
        for (id, broker) in self
            .brokers
            .iter()
            .filter(|(id, _)| self.brokers.is_active(*id))
        {
            let are_all_local = broker.endpoints.iter().all(|it| is_local(&it.host));
            for endpoint in broker
                .endpoints
                .iter()
                .filter(|it| are_all_local || !is_local(&it.host))
            {
                owners
                    .entry(endpoint.address().to_lowercase())
                    .or_default()
                    .insert(id);
            }
        }
        owners.retain(|_, ids| ids.len() > 1);
        owners
    }

    /// Examines at most [`MAX_PARTITIONS`] partitions. Those without a leader have an explanation of their own.
    fn failed_disks(&self) -> Vec<FailedDisk> {
        let mut found: BTreeMap<NodeId, Partitions> = BTreeMap::new();
        let keys = self.topics.out_of_sync().take(MAX_PARTITIONS);
        for (key, partition) in self.topics.each(keys).filter(|(_, it)| it.leader.is_some()) {
            for id in partition.replicas {
                if self.brokers.is_active(*id) && self.missing_directory(&partition, *id).is_some()
                {
                    found.entry(*id).or_default().add(self, key);
                }
            }
        }
        let disk = |(broker, partitions)| FailedDisk { broker, partitions };
        found.into_iter().map(disk).collect()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedDisk {
    pub broker: NodeId,
    #[serde(flatten)]
    pub partitions: Partitions,
}

/// The partitions that have one problem.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Partitions {
    pub count: usize,
    /// The first of them, as `topic-0`.
    #[serde(rename = "partitions")]
    pub names: Vec<String>,
}

impl Partitions {
    pub(super) fn add(&mut self, state: &State, key: TopicIdPartition) {
        self.count += 1;
        if self.names.len() < MAX_NAMES {
            self.names.push(state.topics.partition_name(key));
        }
    }
}

impl fmt::Display for Partitions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.names.join(", "))?;
        match self.count.saturating_sub(self.names.len()) {
            0 => Ok(()),
            more => write!(f, " and {more} more"),
        }
    }
}

/// A log directory that is on record for a replica, but not in the registration of its broker.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MissingDirectory {
    pub broker: NodeId,
    pub directory_id: String,
}

impl MissingDirectory {
    /// Returns `None` if the broker never reported the id.
    pub(super) fn new(broker: NodeId, directory: Uuid) -> Option<MissingDirectory> {
        (!directory.is_reserved()).then(|| MissingDirectory {
            broker,
            directory_id: directory.to_string(),
        })
    }
}

impl fmt::Display for MissingDirectory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "directory.id={}", self.directory_id)
    }
}
