//! How even the plans by count are, and how few moves they need.

use kraftd::{
    metadata::moves::plan::{Constraints, Goal, Plan},
    protocol::{
        NodeId,
        records::{MetadataRecord, RegisterBrokerRecord},
    },
};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use super::{
    CORPUS, Layout,
    least_moves::{Need, Score, best},
};
use crate::metadata::support::Cluster;

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn a_rebalance_is_as_even_as_possible_with_almost_the_fewest_moves() {
    let (mut moves, mut least) = (0, 0);
    for seed in CORPUS {
        let before = Layout::random(&mut ChaCha8Rng::seed_from_u64(seed));
        let after = before.after(&Goal::Rebalance.plan(&before.state(), &Constraints::default()));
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
            Goal::Rebalance.plan(&after.state(), &Constraints::default()),
            Plan::default(),
            "seed {seed}"
        );
    }
    println!("{moves} moves, and the least possible are {least}");
}

/// A large cluster gets no exact search. Here, many fenced brokers without replicas make a small one look large.
#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn the_quick_rules_alone_come_within_five_percent() {
    let (mut moves, mut least, mut uneven) = (0, 0, 0);
    for seed in CORPUS {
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
        let after = before.after(&Goal::Rebalance.plan(&cluster.state, &Constraints::default()));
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
    assert!(moves * 100 <= least * 105 && uneven * 100 <= CORPUS.end);
}

/// The replicas that a drain moves go where they are missing.
#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn a_drain_leaves_a_cluster_without_racks_as_even_as_its_moves_can() {
    for seed in CORPUS {
        let mut before = Layout::random(&mut ChaCha8Rng::seed_from_u64(seed));
        before.racks = vec![None; before.racks.len().max(5)];
        let even = before.after(&Goal::Rebalance.plan(&before.state(), &Constraints::default()));
        let after = even
            .after(&Goal::Drain([NodeId(0)].into()).plan(&even.state(), &Constraints::default()));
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
