//! Asks brokers for the sizes of their replicas, and for their free space.

use std::{collections::BTreeMap, thread};

use super::connection::{Connector, RequestError};
use crate::{
    protocol::{
        NodeId,
        api::Response,
        messages::{
            describe_cluster::{DescribeClusterBroker, DescribeClusterRequest},
            describe_log_dirs::{DescribeLogDirsRequest, DescribeLogDirsResult},
        },
    },
    transport::PeerError,
};

/// Supported since Kafka 3.3.
const LOG_DIRS_VERSION: i16 = 4;
/// How many brokers are asked at the same time.
const AT_ONCE: usize = 16;

#[derive(Default)]
pub struct Sizes {
    pub cluster_id: String,
    /// The bytes of the largest replica of each partition, by topic.
    partitions: BTreeMap<String, BTreeMap<i32, u64>>,
    /// The free bytes of each broker that has answered.
    pub free: BTreeMap<NodeId, u64>,
    pub failures: Vec<(NodeId, RequestError)>,
}

impl Sizes {
    /// Asks all brokers, on the listener of this one.
    pub fn ask(address: (&str, u16), connector: &Connector) -> Result<Sizes, RequestError> {
        let response = connector.ask(address, &DescribeClusterRequest::default().into(), 0)?;
        let Response::DescribeCluster(cluster) = response else {
            unreachable!("a response is decoded with the API key of its request");
        };
        if !cluster.error_code.is_ok() {
            return Err(RequestError::refused(
                cluster.error_code,
                cluster.error_code,
            ));
        }
        let mut sizes = Sizes {
            cluster_id: cluster.cluster_id,
            ..Sizes::default()
        };
        for brokers in cluster.brokers.chunks(AT_ONCE) {
            thread::scope(|scope| {
                let asked = brokers
                    .iter()
                    .map(|it| (it.broker_id, scope.spawn(|| log_dirs(it, connector))));
                for (id, asked) in asked.collect::<Vec<_>>() {
                    match asked
                        .join()
                        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
                    {
                        Ok(directories) => sizes.add(id, directories),
                        Err(error) => sizes.failures.push((id, error)),
                    }
                }
            });
        }
        Ok(sizes)
    }

    pub fn of(&self, topic: &str, partition: i32) -> Option<u64> {
        self.partitions.get(topic)?.get(&partition).copied()
    }

    fn add(&mut self, id: NodeId, directories: Vec<DescribeLogDirsResult>) {
        let free = directories
            .iter()
            .filter_map(|it| u64::try_from(it.usable_bytes).ok());
        self.free
            .extend(free.reduce(u64::saturating_add).map(|bytes| (id, bytes)));
        for topic in directories.into_iter().flat_map(|it| it.topics) {
            let known = self.partitions.entry(topic.name).or_default();
            for replica in topic.partitions {
                let size = known.entry(replica.partition_index).or_default();
                *size = (*size).max(replica.partition_size.max(0) as u64);
            }
        }
    }
}

fn log_dirs(
    broker: &DescribeClusterBroker,
    connector: &Connector,
) -> Result<Vec<DescribeLogDirsResult>, RequestError> {
    let port =
        u16::try_from(broker.port).map_err(|error| RequestError::new(PeerError::Other, error))?;
    let request = DescribeLogDirsRequest {
        topics: None,
        ..Default::default()
    };
    match connector.ask((&broker.host, port), &request.into(), LOG_DIRS_VERSION)? {
        Response::DescribeLogDirs(it) if it.error_code.is_ok() => Ok(it.results),
        Response::DescribeLogDirs(it) => Err(RequestError::refused(it.error_code, it.error_code)),
        _ => unreachable!("a response is decoded with the API key of its request"),
    }
}
