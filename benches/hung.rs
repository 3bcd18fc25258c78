//! Which timeouts shorten the outage after a broker hangs, and which are still safe. A hung host closes no connection,
//! so only its session and the clients' request timeout end the outage.
//!
//! `scripts/bench.sh hung` needs a JDK and Maven (see scripts/setup.sh). For each set of timeouts it runs three real
//! brokers under kraftd. It counts the live brokers that are fenced while other threads keep all cores busy, and while
//! brokers are paused as by a garbage collection. Then it suspends brokers, and measures the producer's gap.

use std::{
    hint,
    sync::atomic::{AtomicBool, Ordering},
    thread,
    time::Duration,
};

use rustix::process::Signal;
use support::{Kind, Settings, cluster::Cluster, machine, pause_at_random, quantile};
use testing::busy_cluster::BusyCluster;

mod support;

/// Milliseconds: the session, the heartbeat interval, the producer's request timeout, and the followers' backoff.
const TIMEOUTS: [[u64; 4]; 3] = [
    [6_000, 1_000, 5_000, 1_000],
    [3_000, 500, 3_000, 100],
    [1_500, 250, 1_500, 100],
];
const PAUSES: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(2)];
const REPEATS: usize = 5;
const LOAD_TIME: Duration = Duration::from_secs(20);
const THREADS_PER_CORE: usize = 4;

fn main() {
    println!("{}\n", machine());
    println!(
        "session, heartbeat, request timeout, backoff (ms): live brokers fenced; gap after a hang (s)"
    );
    for timeouts in TIMEOUTS {
        measure(timeouts);
    }
}

fn measure([session, heartbeat, request, backoff]: [u64; 4]) {
    let shared = [
        format!("broker.session.timeout.ms={session}"),
        format!("broker.heartbeat.interval.ms={heartbeat}"),
    ];
    let mut settings = Settings::new(Kind::Kraftd, 3, 3);
    settings.controller_properties = shared.to_vec();
    settings.broker_properties = shared.to_vec();
    settings
        .broker_properties
        .push(format!("replica.fetch.backoff.ms={backoff}"));
    let producer = format!("request.timeout.ms={request}");
    let mut busy = BusyCluster::of(Cluster::start(&settings), &[&producer]);
    let under_load = count_fencings(&mut busy, |_| overload());
    let in_pauses = PAUSES.map(|pause| {
        count_fencings(&mut busy, |busy| {
            for round in 0..REPEATS {
                suspend(busy, round % 3, |_| thread::sleep(pause));
            }
        })
    });
    let gap = |round: usize| suspend(&mut busy, round % 3, BusyCluster::gap).producer;
    let mut gaps: Vec<Duration> = (0..REPEATS).map(gap).collect();
    gaps.sort();
    let [median, worst] = [0.5, 1.0].map(|share| quantile(&gaps, share) / 1e3);
    busy.heal();
    println!(
        "{session}, {heartbeat}, {request}, {backoff}: {under_load} under load, {in_pauses:?} in {REPEATS} pauses each of \
         {PAUSES:?}; median {median:.2}, worst {worst:.2}; {} messages, none lost",
        busy.pulse.finish()
    );
}

/// Suspends a broker of a healthy cluster for as long as `meanwhile` takes.
fn suspend<T>(
    busy: &mut BusyCluster,
    index: usize,
    meanwhile: impl FnOnce(&mut BusyCluster) -> T,
) -> T {
    busy.heal();
    pause_at_random(Duration::ZERO..Duration::from_secs(1));
    busy.cluster.brokers[index].process().signal(Signal::STOP);
    let result = meanwhile(busy);
    busy.cluster.brokers[index].process().signal(Signal::CONT);
    result
}

fn count_fencings(busy: &mut BusyCluster, disturb: impl FnOnce(&mut BusyCluster)) -> usize {
    let before = busy.count_in_controller_logs("Fencing broker");
    disturb(busy);
    busy.heal();
    busy.count_in_controller_logs("Fencing broker") - before
}

fn overload() {
    let cores = thread::available_parallelism().map_or(1, usize::from);
    let is_over = AtomicBool::new(false);
    thread::scope(|scope| {
        for _ in 0..cores * THREADS_PER_CORE {
            scope.spawn(|| {
                while !is_over.load(Ordering::Relaxed) {
                    hint::spin_loop();
                }
            });
        }
        thread::sleep(LOAD_TIME);
        is_over.store(true, Ordering::Relaxed);
    });
}
