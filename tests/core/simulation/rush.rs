//! A quorum with very many partitions gets more requests than it can handle. No live broker may be fenced, and every
//! request must be answered.

use kraftd::metadata::partitions::transition::PARTITIONS_PER_STEP;

use crate::simulation::{
    clients::Heartbeats, coverage::Mark, for_each_seed, must_reach_rare_cases, nemesis::Fault,
    node::Node, plan::Plan, seeds, world::World,
};

const SEEDS: u64 = 2;
const MANY: usize = 100_000;
/// The most records that one request writes.
const LARGEST_REQUEST: i64 = 10_000;

fn overloaded(seed: u64) -> World {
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
    World::new(plan.with(Fault::Rush, 1_000))
}

/// Returns the number of partitions at the end.
fn run(seed: u64) -> usize {
    let mut world = overloaded(seed);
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
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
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

/// The followers copy more slowly than the leader writes. A leader that took every request would get 70,000 records
/// ahead, and answer only after ten seconds.
#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn the_leader_waits_for_slow_followers() {
    let mut world = overloaded(3_909_376_064);
    let mut uncommitted = 0;
    // After the overload, records cost no time.
    while world.step() && !world.healed {
        let rafts = world.nodes.values().filter_map(Node::raft);
        let leaders = rafts.filter(|it| it.is_leader());
        let tails = leaders.filter_map(|it| Some(it.end_offset().0 - it.high_watermark()?.0));
        uncommitted = tails.fold(uncommitted, i64::max);
    }
    // The leader writes for a second, and may then begin one more request.
    let expected = LARGEST_REQUEST..2 * LARGEST_REQUEST;
    assert!(expected.contains(&uncommitted), "{uncommitted} records");
}
