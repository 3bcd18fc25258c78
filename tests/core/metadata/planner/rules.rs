//! What every plan guarantees. `KRAFTD_SEEDS` says for how many clusters it is checked.

use kraftd::{
    metadata::moves::plan::{Constraints, Goal, UnmovableReason, space::Disk},
    protocol::NodeId,
};
use rand::{RngExt, SeedableRng, seq::SliceRandom};
use rand_chacha::ChaCha8Rng;
use testing::seeds;

use super::{
    CORPUS, Layout, ids,
    least_moves::{best_spread, spread},
    topic_id,
};

fn clusters() -> impl Iterator<Item = (u64, Layout, ChaCha8Rng)> {
    seeds::to_run(crate::case_count(CORPUS.end)).map(|seed| {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        (seed, Layout::random(&mut rng), rng)
    })
}

fn is_as_good(found: (usize, usize), wanted: (usize, usize)) -> bool {
    found.0 >= wanted.0 && found.1 <= wanted.1
}

#[test]
pub fn a_rebalance_spreads_each_partition_as_well_as_the_racks_allow() {
    for (seed, before, mut rng) in clusters() {
        let disks = before.racks.iter().map(|_| {
            vec![Disk {
                total_bytes: 1 << 50,
                used_bytes: 0,
                replicas: 0,
            }]
        });
        let usage = Some(before.usage(&before.random_sizes(&mut rng), disks));
        let constraints = Constraints {
            usage,
            ..Constraints::default()
        };
        for goal in [Goal::Rebalance, Goal::RebalanceBySize] {
            let after = before.after(&goal.plan(&before.state(), &constraints));
            for (old, new) in before.lists().iter().zip(after.lists()) {
                let is_spread =
                    is_as_good(spread(&before.racks, &new), best_spread(&before.racks, old));
                assert!(
                    is_spread && new.len() == old.len(),
                    "seed {seed}: badly spread: {old:?} becomes {new:?}"
                );
            }
        }
    }
}

#[test]
pub fn a_drain_moves_only_the_replicas_of_its_brokers_or_says_why_it_cannot() {
    for (seed, mut before, mut rng) in clusters() {
        // Only with four replicas or more can one rack get fuller while the number of racks stays.
        if rng.random() {
            before = before
                .after(&Goal::ReplicationFactor(4).plan(&before.state(), &Constraints::default()));
        }
        let racks = &before.racks;
        let (leaving, staying): (Vec<usize>, Vec<usize>) =
            (0..racks.len()).partition(|it| *it == 0 || rng.random_bool(0.2));
        let constraints = Constraints {
            may_worsen_racks: rng.random_bool(0.2),
            ..Constraints::default()
        };
        let plan =
            Goal::Drain(ids(&leaving).into_iter().collect()).plan(&before.state(), &constraints);
        let subset = |bits: usize| {
            Vec::from_iter(
                (0..staying.len())
                    .filter(|at| bits >> at & 1 == 1)
                    .map(|at| staying[at]),
            )
        };
        let (subsets, mut expected) = (
            Vec::from_iter((0..1 << staying.len()).map(subset)),
            Vec::new(),
        );
        for (old, new) in before.lists().iter().zip(before.after(&plan).lists()) {
            let mut needed = spread(racks, old);
            needed.1 += old
                .iter()
                .filter(|it| leaving.contains(it) && racks[**it].is_none())
                .count();
            let is_drained = |list: &Vec<usize>| {
                list.len() == old.len()
                    && old
                        .iter()
                        .all(|it| list.contains(it) != leaving.contains(it))
                    && list.iter().all(|it| staying.contains(it))
                    && (constraints.may_worsen_racks || is_as_good(spread(racks, list), needed))
            };
            let reason = match old.len() > staying.len() {
                true => Some(UnmovableReason::TooFewBrokers),
                false => (!subsets.iter().any(is_drained)).then_some(UnmovableReason::TooFewRacks),
            };
            let stays = reason.is_some() || is_drained(old);
            assert!(
                if stays { *old == new } else { is_drained(&new) },
                "seed {seed}: badly drained: {old:?} becomes {new:?}"
            );
            expected.extend(reason);
        }
        assert_eq!(
            Vec::from_iter(plan.obstacles.iter().map(|it| it.1)),
            expected,
            "seed {seed}"
        );
    }
}

#[test]
fn another_replication_factor_only_adds_or_only_removes_and_uses_the_most_racks() {
    for (seed, before, mut rng) in clusters() {
        let (factor, racks) = (rng.random_range(1..=3), &before.racks);
        let after = before
            .after(&Goal::ReplicationFactor(factor).plan(&before.state(), &Constraints::default()));
        let all = spread(racks, &Vec::from_iter(0..racks.len())).0;
        for (old, new) in before.lists().iter().zip(after.lists()) {
            let [had, has] = [old, &new].map(|it| spread(racks, it).0);
            let is_right = match factor.checked_sub(old.len()) {
                Some(added) => new.starts_with(old) && has == all.min(had + added),
                None => {
                    new.iter().all(|it| old.contains(it))
                        && (has == had.min(factor) || racks.contains(&None))
                }
            };
            assert!(
                is_right && new.len() == factor,
                "seed {seed}: {old:?} becomes {new:?}"
            );
        }
    }
}

/// Brokers have up to three disks, and copy in a random order. Nothing is deleted before the end.
#[test]
pub fn no_plan_leaves_its_scope_or_fills_a_disk() {
    for (seed, before, mut rng) in clusters() {
        let (sizes, brokers) = (before.random_sizes(&mut rng), 0..before.racks.len());
        let disk = |rng: &mut ChaCha8Rng| {
            let total_bytes = rng.random_range(1 << 30..1 << 33);
            Disk {
                total_bytes,
                used_bytes: rng.random_range(0..total_bytes),
                replicas: rng.random_range(0..4),
            }
        };
        let disks = brokers.clone().map(|_| {
            (0..rng.random_range(1..=3))
                .map(|_| disk(&mut rng))
                .collect()
        });
        let usage = before.usage(&sizes, disks);
        let share = [0.0, 0.6][rng.random_range(0..2)];
        let constraints = Constraints {
            topics: (0..8)
                .filter(|_| rng.random_bool(share))
                .map(topic_id)
                .collect(),
            targets: ids(&Vec::from_iter(brokers.filter(|_| rng.random_bool(share))))
                .into_iter()
                .collect(),
            usage: Some(usage.clone()),
            ..Constraints::default()
        };
        let Constraints {
            topics, targets, ..
        } = &constraints;
        for goal in [
            Goal::Drain([NodeId(0)].into()),
            Goal::Rebalance,
            Goal::RebalanceBySize,
            Goal::ReplicationFactor(4),
        ] {
            let (mut plan, mut disks) = (
                goal.plan(&before.state(), &constraints),
                usage.disks.clone(),
            );
            for (old, new) in before.lists().iter().zip(before.after(&plan).lists()) {
                assert!(
                    spread(&before.racks, &new).0 >= spread(&before.racks, old).0,
                    "seed {seed}: {goal:?}"
                );
            }
            plan.moves.shuffle(&mut rng);
            for it in &plan.moves {
                let has_targets =
                    targets.is_empty() || it.new_brokers().all(|id| targets.contains(&id));
                assert!(
                    has_targets && (topics.is_empty() || topics.contains(&it.key.topic_id)),
                    "seed {seed}: out of scope: {it:?}"
                );
                for id in it.new_brokers() {
                    let own = disks.get_mut(&id).expect("a broker");
                    own.shuffle(&mut rng);
                    let disk = own.iter_mut().min_by_key(|it| it.replicas).expect("a disk");
                    disk.replicas += 1;
                    disk.used_bytes += usage.sizes[&it.key];
                    assert!(
                        100 * disk.used_bytes <= 85 * disk.total_bytes,
                        "seed {seed}: {goal:?} fills {disk:?}"
                    );
                }
            }
        }
    }
}
