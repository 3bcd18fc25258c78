//! Properties of the plans for drains and rebalances, over random clusters. `KRAFTD_SEEDS` says how many.

use std::collections::BTreeSet;

use kraftd::{
    metadata::{
        State,
        moves::plan::{Goal, Obstacle, Plan},
    },
    protocol::{
        NodeId, Uuid,
        records::{MetadataRecord, PartitionRecord, RegisterBrokerRecord, TopicRecord},
    },
};
use rand::{Rng, SeedableRng, seq::SliceRandom};
use rand_chacha::ChaCha8Rng;
use testing::seeds;

use super::{
    least_moves::{Need, Score, best, spread},
    support::Cluster,
};

const SEEDS: u64 = 300;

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
            _ => Some(broker % racks).filter(|_| rng.random_bool(0.8)),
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

    /// Makes the moves, and checks that each keeps the number of replicas and of racks.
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
            assert_eq!(BTreeSet::from_iter(&to).len(), replicas.len(), "{it:?}");
            assert!(
                spread(&self.racks, &to).0 >= spread(&self.racks, replicas).0,
                "{it:?} in {self:?}"
            );
            *replicas = to;
        }
        after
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

#[test]
fn a_rebalance_is_as_even_as_possible_with_almost_the_fewest_moves() {
    let (mut moves, mut least) = (0, 0);
    for seed in seeds::to_run(SEEDS) {
        let before = Layout::random(&mut ChaCha8Rng::seed_from_u64(seed));
        let after = before.after(&Goal::Rebalance.plan(&before.state()));
        for ((_, old), (_, new)) in before.partitions.iter().zip(&after.partitions) {
            let most = |replicas| spread(&before.racks, replicas).1;
            assert!(
                most(new) <= most(old),
                "seed {seed}: {old:?} becomes {new:?}"
            );
        }
        let needs = before.replicas();
        let (score, optimum) = (
            Score::of(&needs, &after.lists()),
            best(&needs, &before.racks),
        );
        assert_eq!(score.squares, optimum.squares, "seed {seed}");
        assert!(
            score.moves * 100 <= optimum.moves * 105,
            "seed {seed}: {score:?}, {optimum:?}"
        );
        (moves, least) = (moves + score.moves, least + optimum.moves);

        let needs = after.leaders();
        let leaders = Vec::from_iter(needs.iter().map(|it| it.replicas.clone()));
        let optimum = best(&needs, &vec![None; before.racks.len()]);
        assert_eq!(
            Score::of(&needs, &leaders).squares,
            optimum.squares,
            "seed {seed}"
        );
        assert_eq!(
            Goal::Rebalance.plan(&after.state()),
            Plan::default(),
            "seed {seed}"
        );
    }
    println!("{moves} moves, and the least possible are {least}");
}

/// A large cluster gets no exact search. Here, many fenced brokers without replicas make a small one look large.
#[test]
fn the_quick_rules_alone_come_within_five_percent() {
    let (mut moves, mut least, mut uneven) = (0, 0, 0);
    let seeds = seeds::to_run(SEEDS);
    for seed in seeds.clone() {
        let before = Layout::random(&mut ChaCha8Rng::seed_from_u64(seed));
        let mut cluster = Cluster::at(20);
        cluster.state = before.state();
        let fenced = |id| {
            MetadataRecord::from(RegisterBrokerRecord {
                broker_id: NodeId(id),
                fenced: true,
                ..Default::default()
            })
        };
        cluster.replay((100..550).map(fenced));
        let after = before.after(&Goal::Rebalance.plan(&cluster.state));
        let needs = before.replicas();
        let (score, optimum) = (
            Score::of(&needs, &after.lists()),
            best(&needs, &before.racks),
        );
        assert_eq!(score.squares.0, optimum.squares.0, "seed {seed}");
        uneven += u64::from(score.squares != optimum.squares);
        (moves, least) = (moves + score.moves, least + optimum.moves);
    }
    println!(
        "{moves} moves, and the least possible are {least}; {uneven} plans miss the best totals"
    );
    assert!(moves * 100 <= least * 105 && uneven * 100 <= seeds.end - seeds.start);
}

#[test]
fn a_drain_moves_only_the_replicas_of_its_brokers_or_says_why_it_cannot() {
    let mut obstacles = BTreeSet::new();
    for seed in seeds::to_run(SEEDS) {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let before = Layout::random(rng);
        let (leaving, staying): (Vec<usize>, Vec<usize>) =
            (0..before.racks.len()).partition(|it| *it == 0 || rng.random_bool(0.2));
        let plan = Goal::Drain(ids(&leaving).into_iter().collect()).plan(&before.state());
        let mut expected = Vec::new();
        for ((_, old), (_, new)) in before
            .partitions
            .iter()
            .zip(&before.after(&plan).partitions)
        {
            let obstacle = match () {
                () if old.len() > staying.len() => Some(Obstacle::TooFewBrokers),
                () if spread(&before.racks, old).0 > spread(&before.racks, &staying).0 => {
                    Some(Obstacle::TooFewRacks)
                }
                () => None,
            };
            let is_drained = old
                .iter()
                .all(|it| new.contains(it) != leaving.contains(it))
                && new.iter().all(|it| staying.contains(it));
            let stays = obstacle.is_some() || old.iter().all(|it| staying.contains(it));
            assert!(
                if stays { old == new } else { is_drained },
                "seed {seed}: {old:?} becomes {new:?}"
            );
            expected.extend(obstacle);
        }
        assert_eq!(
            Vec::from_iter(plan.obstacles.iter().map(|it| it.1)),
            expected,
            "seed {seed}"
        );
        obstacles.extend(expected.iter().map(|it| format!("{it:?}")));
    }
    assert!(obstacles.len() == 2 || seeds::is_single());
}

/// The replicas that a drain moves go where they are missing.
#[test]
fn a_drain_leaves_a_cluster_without_racks_as_even_as_its_moves_can() {
    for seed in seeds::to_run(SEEDS) {
        let mut before = Layout::random(&mut ChaCha8Rng::seed_from_u64(seed));
        before.racks = vec![None; before.racks.len().max(5)];
        let even = before.after(&Goal::Rebalance.plan(&before.state()));
        let after = even.after(&Goal::Drain([NodeId(0)].into()).plan(&even.state()));
        let mut needs = even.replicas();
        // Each replica of broker 0 may go to any broker that lacks its partition, and the others stay.
        let split = |need: &Need| {
            let lacking =
                Vec::from_iter((1..even.racks.len()).filter(|it| !need.replicas.contains(it)));
            let one = |broker: &usize| Need {
                topic: need.topic,
                replicas: vec![*broker],
                allowed: if *broker == 0 {
                    lacking.clone()
                } else {
                    vec![*broker]
                },
            };
            Vec::from_iter(need.replicas.iter().map(one))
        };
        let score = Score::of(&needs, &after.lists());
        needs = needs.iter().flat_map(split).collect();
        assert_eq!(score, best(&needs, &even.racks), "seed {seed}");
    }
}
