//! Measures the commands that copy the metadata of a large cluster: their time, their memory, and how long commits take
//! meanwhile. `scripts/bench.sh inspect` uses a million partitions, `scripts/bench.sh inspect 50000 10` that many, in
//! topics of ten.

use std::{
    process::Stdio,
    thread,
    time::{Duration, Instant},
};

use kraftd::protocol::BrokerEpoch;
use support::{
    Kind, Settings,
    client::Client,
    cluster::{Cluster, ELECTION_TIMEOUT},
    is_committed, machine, peak_resident_kib, process, quantile, requests, write,
};

mod support;

const BROKERS: i32 = 100;
/// These join when the topics exist.
const NEW_BROKERS: i32 = 10;
const RACKS: i32 = 3;
const COMMANDS: [&str; 11] = [
    "status",
    "broker list",
    "broker can-stop 101",
    "partition list --under-replicated",
    "partition list",
    "partition list --json",
    "history",
    "backup backup",
    "broker drain 100",
    "rebalance",
    "rebalance --execute --no-wait",
];
/// The pause between two commits.
const PAUSE: Duration = Duration::from_millis(2);

fn main() {
    println!("{}\n", machine());
    let mut numbers = std::env::args().filter_map(|word| word.parse::<i32>().ok());
    let (partitions, per_topic) = (
        numbers.next().unwrap_or(1_000_000),
        numbers.next().unwrap_or(1_000),
    );
    let settings = Settings::new(Kind::Kraftd, 3, 0).with("broker.session.timeout.ms=3600000");
    let cluster = Cluster::start(&settings);
    let epochs =
        Vec::from_iter((100..100 + BROKERS - NEW_BROKERS).map(|id| start_broker(&cluster, id)));
    let leader = &cluster.controllers[cluster.wait_for_leader(ELECTION_TIMEOUT).index];
    let mut client = leader.connect().expect("a connection to the leader");
    let numbers = Vec::from_iter(0..partitions / per_topic);
    for numbers in numbers.chunks((1_000 / per_topic).max(1) as usize) {
        let topics = numbers
            .iter()
            .map(|number| requests::topic(&format!("topic-{number}"), per_topic, 3));
        client
            .exchange(7, &requests::create(topics.collect(), false))
            .expect("an answer");
    }
    (100 + BROKERS - NEW_BROKERS..100 + BROKERS).for_each(|id| _ = start_broker(&cluster, id));
    let fence = requests::heartbeat((100, epochs[0]), i64::MAX, true, false);
    client.exchange(1, &fence.into()).expect("an answer");
    let _fetching = cluster.keep_fetching(&Vec::from_iter(101..100 + BROKERS));
    // The controllers finish their snapshots.
    thread::sleep(Duration::from_secs(5));

    println!(
        "{partitions} partitions in topics of {per_topic}, on {BROKERS} brokers in {RACKS} racks: {NEW_BROKERS} are empty, and one is fenced"
    );
    println!(
        "{:<36}{:>9}{:>9}{:>20}{:>9}",
        "", "s", "MB", "commit: p50 (ms)", "p99"
    );
    let began = Instant::now();
    let times = commit_until(&mut client, || began.elapsed() > Duration::from_secs(2));
    println!(
        "{:<54}{:>20.2}{:>9.2}",
        "no command",
        quantile(&times, 0.5),
        quantile(&times, 0.99)
    );
    for words in COMMANDS {
        let mut command = process::new_command(testing::kraftd());
        command.args(words.split(' ')).current_dir(cluster.folder());
        command
            .arg("--bootstrap-controller")
            .arg(leader.address().to_string());
        let (began, mut peak_kib) = (Instant::now(), 0);
        let mut child = command
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .expect("starts");
        let times = commit_until(&mut client, || {
            peak_kib = peak_resident_kib(child.id()).unwrap_or(peak_kib);
            child.try_wait().expect("a child").is_some()
        });
        assert!(child.wait().expect("a child").success(), "{words} failed");
        let (seconds, megabytes) = (began.elapsed().as_secs_f64(), peak_kib * 1024 / 1_000_000);
        println!(
            "{words:<36}{seconds:>9.2}{megabytes:>9}{:>20.2}{:>9.2}",
            quantile(&times, 0.5),
            quantile(&times, 0.99)
        );
    }
    // The last command has given the controller a plan. It surveys the moves every ten seconds.
    let (began, heartbeat) = (
        Instant::now(),
        requests::heartbeat((101, epochs[1]), i64::MAX, false, false).into(),
    );
    let (mut broker, mut slowest) = (leader.connect().expect("a connection"), Duration::ZERO);
    let times = commit_until(&mut client, || {
        let sent = Instant::now();
        broker.exchange(1, &heartbeat).expect("an answer");
        slowest = slowest.max(sent.elapsed());
        began.elapsed() > Duration::from_secs(12)
    });
    let (what, seconds) = ("the controller moves", began.elapsed().as_secs_f64());
    println!(
        "{what:<36}{seconds:>9.2}{:>29.2}{:>9.2}",
        quantile(&times, 0.5),
        quantile(&times, 0.99)
    );
    println!("slowest heartbeat meanwhile: {slowest:.1?}");
}

fn start_broker(cluster: &Cluster, id: i32) -> BrokerEpoch {
    cluster.fake_broker_in(id, Some(format!("rack-{}", id % RACKS)))
}

/// Commits one change after the other, and returns their sorted times.
fn commit_until(client: &mut Client, mut is_done: impl FnMut() -> bool) -> Vec<Duration> {
    let mut times = Vec::new();
    while times.is_empty() || !is_done() {
        let began = Instant::now();
        assert!(is_committed(
            &client.exchange(1, &write(times.len())).expect("an answer")
        ));
        times.push(began.elapsed());
        thread::sleep(PAUSE);
    }
    times.sort();
    times
}
