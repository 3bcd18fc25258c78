//! Asks brokers for the sizes of their replicas, the use of their disks, and their minimum in sync.

use std::{
    collections::{BTreeMap, BTreeSet},
    thread,
};

use kraftd_metadata::{
    State,
    configs::{MIN_INSYNC_REPLICAS, ResourceType},
    moves::{
        plan::space::{Disk, Usage},
        planned_move::Move,
    },
    topics::{Mark, TopicIdPartition},
};
use kraftd_protocol::{
    NodeId,
    messages::{
        describe_cluster::{DescribeClusterBroker, DescribeClusterRequest},
        describe_configs::{DescribeConfigsRequest, DescribeConfigsResource},
        describe_log_dirs::{
            DescribableLogDirTopic, DescribeLogDirsRequest, DescribeLogDirsResult,
        },
    },
};

use super::connection::{Connector, RequestError};
use crate::transport::PeerError;

/// Supported since Kafka 3.3.
const LOG_DIRS_VERSION: i16 = 4;
const CONFIGS_VERSION: i16 = 4;
/// How many brokers are asked at the same time.
const AT_ONCE: usize = 16;

/// The running brokers of a cluster, on one listener.
pub struct Brokers {
    pub cluster_id: String,
    brokers: Vec<DescribeClusterBroker>,
}

/// What the brokers have answered.
#[derive(Default)]
pub struct Sizes {
    directories: BTreeMap<NodeId, Vec<Directory>>,
    pub failures: Vec<(NodeId, RequestError)>,
}

struct Directory {
    disk: Disk,
    replicas: BTreeMap<TopicIdPartition, u64>,
}

impl Brokers {
    pub fn ask(address: (&str, u16), connector: &Connector) -> Result<Brokers, RequestError> {
        let it = connector.ask(address, DescribeClusterRequest::default(), 0)?;
        RequestError::check(it.error_code)?;
        Ok(Brokers {
            cluster_id: it.cluster_id,
            brokers: it.brokers,
        })
    }

    /// Returns the `min.insync.replicas` of one broker. That needs the permission DESCRIBE_CONFIGS.
    pub fn min_isr(&self, connector: &Connector) -> Option<usize> {
        let broker = self.brokers.first()?;
        let resource = DescribeConfigsResource {
            resource_type: ResourceType::BROKER.0,
            resource_name: broker.broker_id.to_string(),
            configuration_keys: Some(vec![MIN_INSYNC_REPLICAS.to_owned()]),
            ..Default::default()
        };
        let request = DescribeConfigsRequest {
            resources: vec![resource],
            ..Default::default()
        };
        let address = (&*broker.host, broker.port.try_into().ok()?);
        let answer = connector.ask(address, request, CONFIGS_VERSION).ok()?;
        let config = answer.results.first()?.configs.first()?;
        config.value.as_ref()?.parse().ok()
    }

    /// Asks for all replicas, or `only` for the new ones of some moves.
    pub fn sizes(&self, state: &State, only: Option<&[Move]>, connector: &Connector) -> Sizes {
        let topic = |it: &Move| {
            Some(DescribableLogDirTopic {
                topic: state.topics.name(it.key.topic_id)?.to_string(),
                partitions: vec![it.key.partition_id],
                ..Default::default()
            })
        };
        let request = &DescribeLogDirsRequest {
            topics: only.map(|moves| moves.iter().filter_map(topic).collect()),
            ..Default::default()
        };
        let copies = |id, moves: &[Move]| {
            state.brokers.is_active(id)
                && moves.iter().flat_map(Move::new_brokers).any(|it| it == id)
        };
        let asked = self
            .brokers
            .iter()
            .filter(|it| only.is_none_or(|moves| copies(it.broker_id, moves)));
        let mut sizes = Sizes::default();
        for brokers in Vec::from_iter(asked).chunks(AT_ONCE) {
            thread::scope(|scope| {
                let asked = brokers.iter().map(|it| {
                    (
                        it.broker_id,
                        scope.spawn(|| log_dirs(it, request, connector)),
                    )
                });
                for (id, asked) in asked.collect::<Vec<_>>() {
                    match asked
                        .join()
                        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
                    {
                        Ok(all) => {
                            _ = sizes.directories.insert(
                                id,
                                merged(
                                    all.iter()
                                        .filter_map(|it| Directory::of(state, it))
                                        .collect(),
                                ),
                            )
                        }
                        Err(error) => sizes.failures.push((id, error)),
                    }
                }
            });
        }
        sizes
    }
}

impl Sizes {
    pub fn of_replica(&self, key: TopicIdPartition, id: NodeId) -> Option<u64> {
        self.directories
            .get(&id)?
            .iter()
            .find_map(|it| it.replicas.get(&key).copied())
    }

    /// The `states` are from before and after the brokers were asked.
    pub fn usage(&self, states: [&State; 2], max_percent: u8) -> Usage {
        let mut sizes = BTreeMap::new();
        for (key, bytes) in self
            .directories
            .values()
            .flatten()
            .flat_map(|it| &it.replicas)
        {
            let largest = sizes.entry(*key).or_insert(0);
            *largest = (*bytes).max(*largest);
        }
        let mut disks = BTreeMap::new();
        for (id, directories) in self.directories.iter().filter(|(_, all)| !all.is_empty()) {
            let mut own = Vec::from_iter(directories.iter().map(|it| it.disk));
            // A replica that catches up will need the size of its leader.
            let behind = states
                .iter()
                .flat_map(|it| it.topics.with(Mark::OutOfSync(*id)));
            for key in BTreeSet::from_iter(behind) {
                let missing =
                    sizes.get(&key).unwrap_or(&0) - self.of_replica(key, *id).unwrap_or(0);
                let place = directories
                    .iter()
                    .position(|it| it.replicas.contains_key(&key));
                let disk = &mut own[place.unwrap_or(0)];
                disk.used_bytes = disk.used_bytes.saturating_add(missing);
            }
            disks.insert(*id, own);
        }
        Usage {
            sizes,
            disks,
            max_percent,
        }
    }
}

impl Directory {
    /// Returns `None` for a directory that has failed.
    fn of(state: &State, result: &DescribeLogDirsResult) -> Option<Directory> {
        let [total, usable] =
            [result.total_bytes, result.usable_bytes].map(|it| u64::try_from(it).ok());
        let topics = result
            .topics
            .iter()
            .filter_map(|it| Some((state.topics.id(&it.name)?, &it.partitions)));
        let replicas = BTreeMap::from_iter(topics.flat_map(|(topic_id, partitions)| {
            partitions.iter().map(move |it| {
                let partition_id = it.partition_index;
                (
                    TopicIdPartition {
                        topic_id,
                        partition_id,
                    },
                    it.partition_size.max(0) as u64,
                )
            })
        }));
        let disk = Disk {
            total_bytes: total?,
            used_bytes: total?.saturating_sub(usable?),
            replicas: replicas.len(),
        };
        result
            .error_code
            .is_ok()
            .then_some(Directory { disk, replicas })
    }
}

/// Makes one directory of all, if they may share a file system. Brokers do not say so, but such directories report the
/// same numbers, except for what was written in between.
fn merged(mut all: Vec<Directory>) -> Vec<Directory> {
    let is_same = |a: Disk, b: Disk| {
        a.total_bytes == b.total_bytes
            && a.used_bytes.abs_diff(b.used_bytes) <= a.used_bytes / 100_000
    };
    if all.len() > 1 && all.iter().all(|it| is_same(it.disk, all[0].disk)) {
        let others = all.split_off(1);
        all[0]
            .replicas
            .extend(others.into_iter().flat_map(|it| it.replicas));
    }
    all
}

fn log_dirs(
    broker: &DescribeClusterBroker,
    request: &DescribeLogDirsRequest,
    connector: &Connector,
) -> Result<Vec<DescribeLogDirsResult>, RequestError> {
    let port =
        u16::try_from(broker.port).map_err(|error| RequestError::new(PeerError::Other, error))?;
    let answer = connector.ask((&broker.host, port), request.clone(), LOG_DIRS_VERSION)?;
    RequestError::check(answer.error_code).map(|()| answer.results)
}
