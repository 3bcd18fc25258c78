//! A quorum with very many partitions gets more requests than it can handle. No live broker may be fenced, and every
//! request must be answered.

use kraftd::metadata::partitions::transition::PARTITIONS_PER_STEP;

use crate::simulation::{
    clients::Heartbeats, coverage::Mark, for_each_seed, must_reach_rare_cases, nemesis::Fault,
    plan::Plan, seeds, world::World,
};

const SEEDS: u64 = 2;
const MANY: usize = 100_000;

/// Returns the number of partitions at the end.
fn run(seed: u64) -> usize {
    let mut plan = Plan {
        nodes: 3,
        election_timeout_ms: 1_000,
        fetch_timeout_ms: 2_000,
        session_timeout_ms: 5_000,
        fetch_max_bytes: 1 << 20,
        snapshot_bytes: 20 << 20,
        propose_every_ms: 100,
        max_delay_us: 500,
        max_sync_us: 10_000,
        cpu_us: 20,
        // Events take up to a second and a half. If records lingered, several of them would become one longer event.
        record_us: 150,
        append_linger_ms: None,
        calm_brokers: true,
        heartbeats: Heartbeats::All,
        huge_one_in: 2,
        partitions_per_step: PARTITIONS_PER_STEP,
        lose_one_in: None,
        crash_one_in: None,
        ..Plan::with_controllers(seed)
    };
    plan.faults.clear();
    let mut world = World::new(plan.with(Fault::Rush, 1_000));
    while world.step() {}
    world.check_end();
    let state = world.checker.images.latest();
    let partitions = state.topics.iter();
    let partitions = partitions.map(|(_, id)| state.topics.partition_count(id) as usize);
    let partitions = partitions.sum();
    let coverage = world.outcome().coverage;
    assert!(coverage.marks.contains_key(&Mark::BusyForASecond));
    let fenced = coverage.marks.get(&Mark::BrokerFenced);
    assert_eq!(fenced, None, "seed {seed}: all brokers live");
    partitions
}

#[test]
fn no_live_broker_is_fenced_under_overload() {
    let seeds = seeds(SEEDS);
    let partitions = for_each_seed(seeds.clone(), run);
    println!("{partitions:?} partitions");
    // A quorum whose leaders are deposed one after the other creates far fewer.
    let least = partitions.into_iter().min().unwrap_or_default();
    assert!(
        least >= MANY || !must_reach_rare_cases(&seeds, SEEDS),
        "only {least} partitions"
    );
}
