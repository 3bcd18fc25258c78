//! How even the plans by size are, and how few bytes they copy. With `--nocapture`, the test prints the figures.

use kraftd::metadata::moves::{
    plan::{Constraints, Goal, space::Disk},
    planned_move::Move,
};
use rand::{RngExt, SeedableRng, seq::SliceRandom};
use rand_chacha::ChaCha8Rng;

use super::{CORPUS, Layout};

/// Returns 4 to 15 brokers, of which some may be new. Each partition has three replicas: in three racks, or anywhere.
fn cluster(rng: &mut ChaCha8Rng) -> Layout {
    let (brokers, has_racks) = (rng.random_range(4..=15), rng.random_bool(0.7));
    let racks = Vec::from_iter((0..brokers).map(|it| has_racks.then_some(it % 3)));
    let used = rng.random_range((brokers / 2).max(3)..=brokers);
    let partitions = (0..rng.random_range(5..=40) * brokers).map(|partition| {
        let mut replicas = Vec::from_iter(0..used);
        replicas.shuffle(rng);
        if has_racks {
            replicas.sort_by_key(|it| it % 3);
            replicas.dedup_by_key(|it| *it % 3);
        }
        (partition / 64, replicas[..3].to_vec())
    });
    Layout {
        partitions: partitions.collect(),
        racks,
    }
}

/// No replica can leave its rack, so each rack has its own mean. The lower bound is what the brokers above the mean
/// must give to reach it.
#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn disks_end_within_a_tenth_of_the_mean_for_little_more_than_the_fewest_bytes() {
    let (mut ratios, mut sums, mut worst) = (Vec::new(), (0.0, 0.0), 0.0);
    for seed in CORPUS {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let before = cluster(rng);
        let (sizes, racks) = (before.random_sizes(rng), &before.racks);
        let kinds = if racks.len() > 6 {
            rng.random_range(1..=2)
        } else {
            1
        };
        let capacities = Vec::from_iter(racks.iter().map(|_| rng.random_range(1..=kinds) << 40));
        let disks = capacities.iter().map(|it| {
            vec![Disk {
                total_bytes: *it,
                used_bytes: 0,
                replicas: 0,
            }]
        });
        let constraints = Constraints {
            usage: Some(before.usage(&sizes, disks)),
            ..Constraints::default()
        };
        let plan = Goal::RebalanceBySize.plan(&before.state(), &constraints);
        let after = before.after(&plan);
        let (old, new, mut bound) = (before.loads(&sizes), after.loads(&sizes), 0.0);
        for broker in 0..racks.len() {
            let of_rack = |all: &[u64]| {
                (0..racks.len())
                    .filter(|it| racks[*it] == racks[broker])
                    .map(|it| all[it] as f64)
                    .sum::<f64>()
            };
            let share = of_rack(&old) * capacities[broker] as f64 / of_rack(&capacities);
            bound += (old[broker] as f64 - share).max(0.0);
            worst = (new[broker] as f64 / share - 1.0).abs().max(worst);
            assert!(worst <= 0.1, "seed {seed}: {new:?}");
        }
        let copied = plan.moves.iter().map(Move::bytes_to_copy).sum::<u64>() as f64;
        ratios.push(copied / bound);
        sums = (sums.0 + copied, sums.1 + bound);
        let again = Goal::RebalanceBySize.plan(&after.state(), &constraints);
        assert_eq!(again.moves, [], "seed {seed}");
    }
    ratios.sort_by(f64::total_cmp);
    let [median, high, highest] =
        [50, 95, 100].map(|percent| ratios[(ratios.len() - 1) * percent / 100]);
    println!(
        "bytes copied over the lower bound: {:.3} in all, median {median:.3}, 95th percentile {high:.3}, highest {highest:.3}; the \
         worst disk is {:.1}% from the mean",
        sums.0 / sums.1,
        100.0 * worst
    );
    assert!(highest <= 1.2);
}
