//! How long a planned change of leaders stalls clients, and what shorter waits of the followers gain and cost.
//! Each preferred election gives one broker its ten leaderships back.
//!
//! `scripts/bench.sh elections` needs a JDK and Maven (see scripts/setup.sh). Three real brokers run under each kind of
//! controller, with each pair of waits. Arguments such as `100,250` replace the pairs: `replica.fetch.backoff.ms` and
//! `replica.fetch.wait.max.ms`. The words `java`, `kraftd` and `price` choose parts.

use std::{env, fs, thread, time::Duration};

use kraftd::protocol::api::Response;
use support::{
    DEFAULT_JVM, Kind, Settings,
    cluster::{Cluster, Node},
    kafka, machine, pause_at_random, processor_time, quantile, requests,
};
use testing::busy_cluster::{BusyCluster, TOPIC, assignments, create};

mod support;

const PARTS: [&str; 3] = ["java", "kraftd", "price"];
/// Kafka's defaults, the values that docs/BROKERS.md recommends, and shorter ones.
const WAITS: [&str; 3] = ["1000,500", "200,200", "50,100"];
const ELECTIONS: usize = 36;
/// With 36 samples, the true median lies between these two, counted from 0, with a confidence of 97 %.
const AROUND_MEDIAN: [usize; 2] = [11, 24];
const IDLE_PARTITIONS: i32 = 3_000;
/// The brokers create the logs, and then compile their hot code.
const WARM_UP: Duration = Duration::from_secs(60);
const IDLE_TIME: Duration = Duration::from_secs(30);
/// A dead broker stays the leader for at least this long: its session, less one heartbeat interval.
const UNNOTICED_TIME: Duration = Duration::from_secs(7);

fn main() {
    println!("{}\n", machine());
    let mut pairs: Vec<String> = env::args().filter(|word| word.contains(',')).collect();
    if pairs.is_empty() {
        pairs = WAITS.map(String::from).to_vec();
    }

    let mut parts = PARTS.to_vec();
    parts.retain(|part| env::args().any(|word| word == *part));
    for part in if parts.is_empty() { &PARTS } else { &parts[..] } {
        for pair in &pairs {
            match *part {
                "java" => measure_elections(start(Kind::Java(kafka::RELEASE), pair)),
                "kraftd" => measure_elections(start(Kind::Kraftd, pair)),
                // The brokers pay the price, whatever their controller is.
                _ => measure_price(start(Kind::Kraftd, pair)),
            }
        }
    }
}

fn start(kind: Kind, waits: &str) -> Cluster {
    let (backoff, wait) = waits.split_once(',').expect("two numbers");
    println!("{kind:?}, a backoff of {backoff} ms and a long poll of {wait} ms");
    let mut settings = Settings::new(kind, 3, 3);
    (settings.controller_jvm, settings.broker_jvm) = (DEFAULT_JVM, DEFAULT_JVM);
    settings.broker_properties = vec![
        format!("replica.fetch.backoff.ms={backoff}"),
        format!("replica.fetch.wait.max.ms={wait}"),
    ];
    Cluster::start(&settings)
}

/// Gives each broker in turn its leaderships back, as the preferred election after its restart does.
fn measure_elections(cluster: Cluster) {
    let mut busy = BusyCluster::of(cluster, &[]);
    let elect = |round: usize| {
        let preferred = assignments(&busy.cluster);
        let broker = busy.cluster.brokers[round % 3].id;
        let mut without_broker = preferred.clone();
        for replicas in &mut without_broker {
            replicas.sort_by_key(|id| *id == broker);
        }
        reorder(&busy.cluster, &without_broker);
        busy.heal();
        reorder(&busy.cluster, &preferred);

        // The election must meet the followers' long polls in every phase.
        pause_at_random(Duration::ZERO..Duration::from_millis(500));
        busy.gap();
        busy.elect_preferred_leaders();
        busy.gap().producer
    };
    let mut gaps: Vec<Duration> = (0..ELECTIONS).map(elect).collect();
    gaps.sort();

    let [median, worst] = [0.5, 1.0].map(|share| quantile(&gaps, share) / 1e3);
    let [low, high] = AROUND_MEDIAN.map(|index| gaps[index].as_secs_f64());
    let long = gaps.iter().filter(|gap| gap.as_secs() >= 1).count();
    println!(
        "  the producer's gap: median {median:.2} s ({low:.2} to {high:.2}), worst {worst:.2} s; \
         at least a second in {long} of {ELECTIONS} elections"
    );
    println!("  {} messages, none lost", busy.pulse.finish());
}

/// Changes which replicas are preferred. That moves no data, and no leader.
fn reorder(cluster: &Cluster, assignments: &[[i32; 3]]) {
    for (partition, replicas) in (0..).zip(assignments) {
        let request = requests::reassign(TOPIC, partition, Some(replicas), false);
        cluster.ask_leader(1, &request, |answer| {
            matches!(answer, Response::AlterPartitionReassignments(it) if it.error_code.is_ok())
        });
    }
}

fn measure_price(mut cluster: Cluster) {
    create(&cluster, vec![requests::topic("idle", IDLE_PARTITIONS, 3)]);
    thread::sleep(WARM_UP);
    let idle = load(&mut cluster.brokers, IDLE_TIME);
    println!("  with {IDLE_PARTITIONS} idle partitions, each broker takes {idle}");

    cluster.brokers[0].kill();
    let retrying = load(&mut cluster.brokers[1..], UNNOTICED_TIME);
    println!(
        "  while a dead broker still leads a third of them, each of the others takes {retrying}"
    );
}

/// Describes what the average broker uses during some time.
fn load(brokers: &mut [Node], time: Duration) -> String {
    let share = 1.0 / brokers.len() as f64 / time.as_secs_f64();
    let mut totals = || {
        let (mut seconds, mut bytes) = (0.0, 0.0);
        for broker in brokers.iter_mut() {
            seconds += processor_time(broker.process().child().id()).as_secs_f64();
            bytes += fs::metadata(broker.log()).expect("a log").len() as f64;
        }
        (seconds, bytes)
    };

    let before = totals();
    thread::sleep(time);
    let after = totals();
    format!(
        "{:.1} % of a core, and logs {:.0} kB a second",
        (after.0 - before.0) * share * 100.0,
        (after.1 - before.1) * share / 1e3
    )
}
