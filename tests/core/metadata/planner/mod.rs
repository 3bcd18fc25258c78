//! The plans for drains and rebalances, over random clusters. The `rules` hold for every seed. The planner's search is
//! not exact, so its quality is measured on a fixed corpus.

mod by_count;
mod by_size;
mod least_moves;
pub mod rules;

use std::{collections::BTreeSet, ops::Range};

use kraftd::{
    metadata::{
        State,
        moves::plan::{
            Plan,
            space::{Disk, Usage},
        },
        topics::TopicIdPartition,
    },
    protocol::{
        NodeId, Uuid,
        records::{MetadataRecord, PartitionRecord, RegisterBrokerRecord, TopicRecord},
    },
};
use rand::{RngExt, seq::SliceRandom};
use rand_chacha::ChaCha8Rng;

use self::least_moves::Need;
use super::support::Cluster;

const CORPUS: Range<u64> = 0..300;

/// A cluster, with brokers numbered from 0.
#[derive(Clone, Debug)]
struct Layout {
    racks: Vec<Option<usize>>,
    /// The topic and the replicas of each partition.
    partitions: Vec<(usize, Vec<usize>)>,
}

impl Layout {
    /// The last brokers may be new. Racks may be missing or of different sizes, and some topics ignore them.
    fn random(rng: &mut ChaCha8Rng) -> Layout {
        let (brokers, racks, kind) = (
            rng.random_range(3..=9),
            rng.random_range(2..=4),
            rng.random_range(0..5),
        );
        let rack = |broker: usize| match kind {
            0 => None,
            1 | 2 => Some(broker % racks),
            3 => Some(rng.random_range(0..racks)),
            _ => rng.random_bool(0.8).then_some(broker % racks),
        };
        let (racks, mut partitions) = (Vec::from_iter((0..brokers).map(rack)), Vec::new());
        let (used, usual_factor) = (rng.random_range(3..=brokers), rng.random_range(1..=3));
        for topic in 0..rng.random_range(1..=8) {
            let factor = if rng.random_bool(0.8) {
                usual_factor
            } else {
                rng.random_range(1..=used.min(4))
            };
            let (minds_racks, most) =
                (rng.random_bool(0.8), [1, 4, 12, 24][rng.random_range(0..4)]);
            for _ in 0..rng.random_range(1..=most) {
                let (mut free, mut replicas) = (Vec::from_iter(0..used), Vec::<usize>::new());
                free.shuffle(rng);
                while replicas.len() < factor {
                    let neighbours = |broker: &usize| {
                        replicas
                            .iter()
                            .filter(|it| racks[**it] == racks[*broker])
                            .count()
                    };
                    free.sort_by_key(|broker| minds_racks.then(|| neighbours(broker)));
                    replicas.push(free.remove(0));
                }
                partitions.push((topic, replicas));
            }
        }
        Layout { racks, partitions }
    }

    fn state(&self) -> State {
        let mut cluster = Cluster::at(20);
        cluster.replay(self.racks.iter().zip(0..).map(|(rack, id)| {
            MetadataRecord::from(RegisterBrokerRecord {
                broker_id: NodeId(id),
                rack: rack.map(|it| it.to_string()),
                fenced: false,
                ..Default::default()
            })
        }));
        for partitions in self.partitions.chunk_by(|a, b| a.0 == b.0) {
            let (name, topic_id) = (partitions[0].0.to_string(), topic_id(partitions[0].0));
            cluster.replay([TopicRecord {
                name,
                topic_id,
                ..Default::default()
            }
            .into()]);
            cluster.replay(
                partitions
                    .iter()
                    .zip(0..)
                    .map(|((_, replicas), partition_id)| {
                        MetadataRecord::from(PartitionRecord {
                            topic_id,
                            partition_id,
                            replicas: ids(replicas),
                            isr: ids(replicas),
                            leader: ids(replicas)[0],
                            ..Default::default()
                        })
                    }),
            );
        }
        cluster.state
    }

    /// Makes the moves, and checks that each is valid.
    fn after(&self, plan: &Plan) -> Layout {
        let mut after = self.clone();
        for it in &plan.moves {
            let mut of_topic = after
                .partitions
                .iter_mut()
                .filter(|(topic, _)| topic_id(*topic) == it.key.topic_id);
            let (_, replicas) = of_topic
                .nth(it.key.partition_id as usize)
                .expect("a partition");
            let to = Vec::from_iter(it.to.iter().map(|id| id.0 as usize));
            assert!(it.from[..] == ids(replicas) && it.from != it.to, "{it:?}");
            assert_eq!(BTreeSet::from_iter(&to).len(), to.len(), "{it:?}");
            *replicas = to;
        }
        after
    }

    fn keys(&self) -> impl Iterator<Item = TopicIdPartition> {
        let topics = self.partitions.chunk_by(|a, b| a.0 == b.0);
        topics
            .flat_map(|it| it.iter().zip(0..))
            .map(|((topic, _), partition_id)| TopicIdPartition {
                topic_id: topic_id(*topic),
                partition_id,
            })
    }

    /// Returns sizes that differ a hundredfold.
    fn random_sizes(&self, rng: &mut ChaCha8Rng) -> Vec<u64> {
        self.keys()
            .map(|_| 10f64.powf(rng.random_range(7.0..9.0)) as u64)
            .collect()
    }

    /// Returns the bytes of each broker.
    fn loads(&self, sizes: &[u64]) -> Vec<u64> {
        let mut loads = vec![0; self.racks.len()];
        for ((_, replicas), size) in self.partitions.iter().zip(sizes) {
            replicas.iter().for_each(|it| loads[*it] += size);
        }
        loads
    }

    fn usage(&self, sizes: &[u64], disks: impl Iterator<Item = Vec<Disk>>) -> Usage {
        Usage {
            sizes: self.keys().zip(sizes.iter().copied()).collect(),
            disks: (0..).map(NodeId).zip(disks).collect(),
            max_percent: 85,
        }
    }

    fn lists(&self) -> Vec<Vec<usize>> {
        self.partitions.iter().map(|(_, it)| it.clone()).collect()
    }

    /// Returns what the replicas need: any broker will do.
    fn replicas(&self) -> Vec<Need> {
        let need = |(topic, replicas)| Need {
            topic,
            replicas,
            allowed: (0..self.racks.len()).collect(),
        };
        self.partitions.iter().cloned().map(need).collect()
    }

    /// Returns what the preferred leaders need: one of the replicas.
    fn leaders(&self) -> Vec<Need> {
        let need = |(topic, allowed): (usize, Vec<usize>)| Need {
            topic,
            replicas: vec![allowed[0]],
            allowed,
        };
        self.partitions.iter().cloned().map(need).collect()
    }
}

fn topic_id(topic: usize) -> Uuid {
    Uuid([topic as u8 + 1; 16])
}

fn ids(brokers: &[usize]) -> Vec<NodeId> {
    brokers.iter().map(|it| NodeId(*it as i32)).collect()
}
