//! Simulates whole quorums: seeded faults, invariants that are checked after every event, and convergence after the
//! last fault. CONTRIBUTING.md describes how to replay a seed.

mod admin;
mod atlas;
mod bank;
mod beyond;
mod bugs;
mod checker;
mod clients;
mod core;
mod core_bank;
mod coverage;
mod crossing;
mod disks;
mod ending;
mod files;
mod hiccups;
mod history;
mod images;
mod lanes;
mod leaving;
mod links;
mod liveness;
mod messages;
mod moves;
mod nemesis;
mod network;
mod node;
mod observer;
mod plan;
mod planned_moves;
mod processes;
mod promises;
mod replicas;
mod rim;
mod rush;
mod seats;
mod steps;
mod strangers;
mod torn_bootstrap;
mod voters;
mod watch;
mod wire;
mod witness;
mod world;
mod worn;

use std::{
    ops::Range,
    panic::{self, AssertUnwindSafe},
    sync::atomic::{AtomicU64, Ordering},
    thread,
    time::Instant,
};

use clients::Heartbeats;
use coverage::{Coverage, Mark};
use kraftd::words::counted;
use nemesis::Fault;
use plan::Plan;
use testing::seeds;
use tracing_subscriber::EnvFilter;
use world::{Outcome, run};

const RAFT_SEEDS: u64 = 200;
const CONTROLLER_SEEDS: u64 = 120;
const MOVE_SEEDS: u64 = 40;
const PROCESS_SEEDS: u64 = 100;
/// Number of seeds that are run twice, to compare the two runs.
const TWICE_SEEDS: u64 = 3;
const THREADS: usize = 2;
/// A long campaign reports its progress each time it has run this many seeds.
const TOLD_EVERY: u64 = 1_000;

/// Returns the seeds to run. If `KRAFTD_SEED` names a single one, it is run with the logs of all nodes.
fn seeds(usual: u64) -> Range<u64> {
    if seeds::is_single() {
        let wanted = EnvFilter::try_from_default_env();
        tracing_subscriber::fmt()
            .with_env_filter(wanted.unwrap_or_else(|_| EnvFilter::new("info")))
            .without_time()
            .with_ansi(false)
            .init();
    }
    seeds::to_run(crate::case_count(usual))
}

/// Runs a plan. If an invariant is violated, returns the panic message.
fn attempt(plan: Plan) -> Result<Outcome, String> {
    panic::catch_unwind(AssertUnwindSafe(|| run(plan))).map_err(|panic| {
        let text = panic.downcast_ref::<String>().cloned();
        let text = text.or_else(|| panic.downcast_ref::<&str>().map(|text| text.to_string()));
        text.unwrap_or_else(|| "panicked".to_owned())
    })
}

/// Runs `work` for every seed on two threads, and collects what it returns.
fn for_each_seed<T: Send>(range: Range<u64>, work: impl Fn(u64) -> T + Sync) -> Vec<T> {
    let next = AtomicU64::new(range.start);
    let worker = || {
        let mut results = Vec::new();
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= range.end {
                return results;
            }
            let result = panic::catch_unwind(AssertUnwindSafe(|| work(seed)));
            results.push(result.unwrap_or_else(|_| panic!("seed {seed} failed")));
        }
    };
    thread::scope(|scope| {
        let workers: Vec<_> = (0..THREADS).map(|_| scope.spawn(worker)).collect();
        let joined = workers.into_iter().map(|worker| worker.join());
        joined
            .flat_map(|results| results.expect("a worker"))
            .collect()
    })
}

/// Runs every seed, prints the command that replays each failing one, and returns what all of them reached.
fn run_seeds(test: &str, seeds: Range<u64>, plan: impl Fn(u64) -> Plan + Sync) -> Coverage {
    let (began, done) = (Instant::now(), AtomicU64::new(0));
    // Failures are printed at once, because a campaign may take hours.
    let results = for_each_seed(seeds.clone(), |seed| {
        let result = attempt(plan(seed));
        if let Err(why) = &result {
            println!("{test}: seed {seed} failed: {why}");
        }
        let done = done.fetch_add(1, Ordering::Relaxed) + 1;
        if done.is_multiple_of(TOLD_EVERY) {
            println!("{test}: {done} seeds in {:?}", began.elapsed());
        }
        (seed, result)
    });
    let mut total = Coverage::default();
    let mut failures = Vec::new();
    for (seed, result) in results {
        match result {
            Ok(outcome) => total.add(&outcome.coverage),
            Err(why) => failures.push(format!(
                "KRAFTD_SEED={seed} cargo test-optimised --test core {test}\n    {why}"
            )),
        }
    }
    println!("{:?} {:?}", total.marks, total.faults);
    println!(
        "{test}: {} seeds in {:?}",
        seeds.end - seeds.start,
        began.elapsed()
    );
    let failed = counted(failures.len(), "seed");
    assert!(
        failures.is_empty(),
        "{failed} failed:\n{}",
        failures.join("\n")
    );
    total
}

/// Whether these seeds must reach every rare case: the `usual` first ones must, and so must ten times as many others.
/// Fewer may miss a case by chance.
fn must_reach_rare_cases(seeds: &Range<u64>, usual: u64) -> bool {
    (seeds.start == 0 && seeds.end >= usual) || seeds.end - seeds.start >= 10 * usual
}

/// Asserts that everything in `of` and every fault except `others` happened at least once, if the seeds are enough.
fn assert_reached(
    coverage: &Coverage,
    seeds: Range<u64>,
    usual: u64,
    of: &[Mark],
    others: &[Fault],
) {
    let faults = Fault::ALL.iter().map(|(fault, _)| *fault);
    let faults = faults.filter(|fault| !others.contains(fault));
    let gaps = coverage.gaps(of, &faults.collect::<Vec<_>>());
    assert!(
        gaps.is_empty() || !must_reach_rare_cases(&seeds, usual),
        "never reached: {}",
        gaps.join(", ")
    );
}

#[test]
fn raft_survives_every_seed() {
    let seeds = seeds(RAFT_SEEDS);
    let coverage = run_seeds("raft_survives_every_seed", seeds.clone(), Plan::of_seed);
    let marks = [Mark::OF_RAFT, Mark::OF_RAFT_ALONE].concat();
    assert_reached(&coverage, seeds, RAFT_SEEDS, &marks, &[]);
}

#[test]
fn controllers_survive_every_seed() {
    let seeds = seeds(CONTROLLER_SEEDS);
    let mut coverage = run_seeds("controllers_survive_every_seed", seeds.clone(), |seed| {
        Plan::with_controllers(seed).mixed()
    });
    // These seeds damage about thirty disks, so they may miss a kind of damage. A long run with only that fault has
    // each kind.
    if must_reach_rare_cases(&seeds, CONTROLLER_SEEDS) {
        let likely = Plan {
            nodes: 3,
            snapshot_bytes: 4_000,
            faults: Default::default(),
            faults_until_ms: 300_000,
            ends_at_ms: 320_000,
            ..Plan::with_controllers(0)
        };
        coverage.add(&run(likely.with(Fault::DamageDisk, 2_000)).coverage);
    }
    let reached = |usual, of| {
        assert_reached(&coverage, seeds.clone(), usual, of, &[Fault::Snapshot]);
    };
    reached(CONTROLLER_SEEDS, Mark::OF_RAFT);
    reached(CONTROLLER_SEEDS, Mark::OF_CONTROLLERS);
}

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn no_live_broker_is_taken_for_dead() {
    let seeds = seeds(PROCESS_SEEDS);
    let coverage = run_seeds("no_live_broker_is_taken_for_dead", seeds.clone(), |seed| {
        Plan::with_processes(seed).mixed()
    });
    let gaps = coverage.gaps(Mark::OF_PROCESSES, &[]);
    assert!(
        gaps.is_empty() || !must_reach_rare_cases(&seeds, PROCESS_SEEDS),
        "never reached: {}",
        gaps.join(", ")
    );
}

/// The only voter panicked if it was stopped right after its restart.
#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn the_only_voter_may_stop_before_it_leads_again() {
    world::run(Plan::with_processes(7_500_070).mixed());
}

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn moves_survive_every_seed() {
    let seeds = seeds(MOVE_SEEDS);
    let coverage = run_seeds("moves_survive_every_seed", seeds.clone(), |seed| {
        Plan::with_moves(seed).mixed()
    });
    assert_reached(
        &coverage,
        seeds,
        MOVE_SEEDS,
        Mark::OF_MOVES,
        &[Fault::Snapshot, Fault::Rush],
    );
}

/// Runs the plan of a named seed, and asserts that it still reaches its case.
fn run_case(plan: Plan, case: Mark) {
    let seed = plan.seed;
    let marks = run(plan).coverage.marks;
    println!("{case:?} was reached {:?} times", marks.get(&case));
    assert!(
        marks.contains_key(&case),
        "seed {seed} no longer reaches {case:?}"
    );
}

/// A broker's last heartbeat waits some milliseconds for its answer, and a check comes that much before the end of its
/// session. These seeds have met that by chance. In a long run with short sessions and lost messages, they meet it
/// several times, also after the timing has changed.
#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn a_session_lasts_from_the_answer_to_a_heartbeat() {
    for plan in [
        Plan::with_moves(2_227_122_420),
        Plan::with_controllers(2_227_122_567),
    ] {
        run(plan.clone().mixed());
        let likely = Plan {
            nodes: 1,
            faults: Default::default(),
            heartbeats: Heartbeats::AtRandom,
            session_timeout_ms: 1_500,
            max_sync_us: 10_000,
            crash_one_in: None,
            lose_one_in: Some(10),
            faults_until_ms: 1_000_000,
            ends_at_ms: 1_020_000,
            ..Plan::with_moves(plan.seed)
        };
        run_case(likely, Mark::SessionLastedFromAnswer);
    }
}

/// After the faults, this seed draws no request that cancels its drain.
#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn the_administrator_cancels_its_moves_before_the_end() {
    run(Plan::with_moves(647_475_031).mixed());
}

/// A broker's heartbeats reach a controller only between two of its epochs. This seed has met that by chance.
/// `controller::first_sessions` has the case itself.
#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn a_broker_that_is_heard_between_two_epochs_is_not_fenced() {
    run(Plan::with_controllers(2_584_626_203).mixed());
}

/// An administrator unregisters a live broker, and another process takes its id in the same batch. That is no fencing.
/// The first seed has met that by chance. It is likely if two processes use one id, and batches linger.
#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn the_id_of_an_unregistered_broker_is_free_at_once() {
    run(Plan::with_processes(2_584_626_227).mixed());
    let meets_it = |seed| {
        let marks = run(with_twin_and_linger(seed)).coverage.marks;
        marks.contains_key(&Mark::RegisteredInBatchOfRemoval)
    };
    assert!((0..100).any(meets_it));
}

fn with_twin_and_linger(seed: u64) -> Plan {
    Plan {
        nodes: 3,
        faults: Default::default(),
        twin: true,
        propose_every_ms: 20,
        append_linger_ms: Some(100),
        crash_one_in: None,
        faults_until_ms: 60_000,
        ends_at_ms: 80_000,
        ..Plan::with_processes(seed)
    }
}

/// A round trip takes more than half the fetch timeout, and an UpdateRaftVoter goes between two fetches.
#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn an_update_of_a_far_voter_causes_no_election() {
    run(with_twin_and_linger(12));
}

/// A broker has records of a first leader that has never committed any. These seeds have met that by chance. If that
/// leader is isolated, each of them meets it.
#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn a_broker_of_a_failed_first_leader_is_served() {
    for seed in [702_870, 703_215, 703_879, 705_135, 709_233] {
        run(Plan::of_seed(seed));
        let likely = Plan {
            isolates_first_leader: true,
            faults: Default::default(),
            crash_one_in: None,
            old_node: false,
            fetch_max_bytes: 1 << 20,
            more_observers: 10,
            faults_until_ms: 8_000,
            ends_at_ms: 20_000,
            ..Plan::of_seed(seed)
        };
        run_case(likely, Mark::BrokerHadFailedFirstEpoch);
    }
}

/// The only voter restarts without the list of voters, while a broker downloads its snapshot.
#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn a_download_may_be_sent_to_another_voter() {
    let plan = Plan::with_moves(3_310_231_558).mixed();
    run_case(plan, Mark::DownloadSentElsewhere);
}

/// The leader appends a batch at least every 100 ms. Its followers fetch one batch at a time, and fall behind. This
/// seed has met that by chance. With slower disks and links, it needs no fault.
#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn a_write_waits_for_the_records_before_it() {
    let slow = Plan::with_controllers(3_310_231_780).mixed();
    assert_eq!(slow.fetch_max_bytes, 1);
    run(slow.clone());
    let likely = Plan {
        faults: Default::default(),
        max_sync_us: 200_000,
        max_delay_us: 100_000,
        more_observers: 0,
        ends_at_ms: 72_000,
        ..slow
    };
    run_case(likely, Mark::WriteBehindBacklog);
}

/// A candidate of the first election restarts without the list of voters, and so takes a new directory id.
#[test]
fn a_blank_candidate_keeps_its_vote() {
    run_case(Plan::of_seed(730_112), Mark::BlankCandidateWithoutVoterList);
}

/// A heartbeat from before a controlled shutdown arrives after it. This seed has met that by chance. With many
/// shutdowns and delays, it meets that several times, also after the timing of the controller has changed.
#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn a_late_heartbeat_does_not_unfence_a_stopped_broker() {
    run(Plan::with_moves(5_754));
    let likely = Plan {
        nodes: 1,
        faults: Default::default(),
        crash_one_in: None,
        many_shutdowns: true,
        repeat_one_in: Some(1),
        lose_one_in: None,
        delay_one_in: Some(10),
        faults_until_ms: 300_000,
        ends_at_ms: 320_000,
        ..Plan::with_moves(5_754)
    };
    run_case(likely, Mark::HeartbeatAfterShutdown);
}

/// A request for a throttle is in the same batch as the end of the last moves. These seeds have met that by chance. A
/// long, calm run with many such requests meets it several times, also after the timing of the controller has changed.
#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn a_late_request_for_a_throttle_is_removed() {
    for seed in [2_119, 2_556, 3_021, 3_341] {
        run(Plan::with_moves(seed));
    }
    let likely = Plan {
        many_throttles: true,
        append_linger_ms: Some(20),
        propose_every_ms: 30,
        max_delay_us: 500,
        max_sync_us: 100,
        faults: Default::default(),
        lose_one_in: None,
        delay_one_in: None,
        crash_one_in: None,
        faults_until_ms: 300_000,
        ends_at_ms: 320_000,
        ..Plan::with_moves(2_556)
    };
    run_case(likely, Mark::ThrottleAfterMoves);
}

/// In these seeds, followers took longer to sync and fetch than their fetch timeout, and replaced a healthy leader.
/// Their own disks must not count, also if a single sync outlasts that timeout.
#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn slow_followers_do_not_replace_a_healthy_leader() {
    for slow in [
        Plan::with_processes(19_705),
        core_bank::resets_with_an_old_voter(43),
    ] {
        assert!(slow.only_resets(), "{slow:?}");
        for max_sync_us in [100, 1_100 * slow.fetch_timeout_ms] {
            run(Plan {
                max_sync_us,
                max_delay_us: 500,
                ..slow.clone()
            });
        }
        run(slow);
    }
}

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn the_same_seed_gives_the_same_run() {
    for seed in seeds(TWICE_SEEDS) {
        for plan in [Plan::of_seed(seed), Plan::with_controllers(seed).mixed()] {
            let (first, second) = (run(plan.clone()), run(plan));
            assert_eq!(
                (first.trace, first.events),
                (second.trace, second.events),
                "seed {seed}"
            );
        }
    }
}
