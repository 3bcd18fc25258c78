//! Measures the commands that copy the metadata of a large cluster: their time, their memory, and how long commits take
//! meanwhile. `scripts/bench.sh inspect` uses a million partitions, `scripts/bench.sh inspect 50000` this many.

use std::{
    fs,
    process::Stdio,
    thread,
    time::{Duration, Instant},
};

use support::{
    Kind, Settings,
    client::Client,
    cluster::{Cluster, ELECTION_TIMEOUT},
    is_committed, machine, process, quantile, requests, write,
};

mod support;

const BROKERS: i32 = 100;
const PARTITIONS_OF_A_TOPIC: i32 = 1_000;
const COMMANDS: [&str; 8] = [
    "status",
    "broker list",
    "broker can-stop 101",
    "partition list --under-replicated",
    "partition list",
    "partition list --json",
    "history",
    "backup backup",
];
/// The pause between two commits.
const PAUSE: Duration = Duration::from_millis(2);

fn main() {
    println!("{}\n", machine());
    let partitions = std::env::args().find_map(|word| word.parse().ok());
    let partitions: i32 = partitions.unwrap_or(1_000_000);
    let settings = Settings::new(Kind::Kraftd, 3, 0).with("broker.session.timeout.ms=3600000");
    let cluster = Cluster::start(&settings);
    let epochs = Vec::from_iter((100..100 + BROKERS).map(|id| cluster.fake_broker(id)));
    let leader = &cluster.controllers[cluster.wait_for_leader(ELECTION_TIMEOUT).index];
    let mut client = leader.connect().expect("a connection to the leader");
    for number in 0..partitions / PARTITIONS_OF_A_TOPIC {
        let topic = requests::topic(&format!("topic-{number}"), PARTITIONS_OF_A_TOPIC, 3);
        client
            .exchange(7, &requests::create(vec![topic], false))
            .expect("an answer");
    }
    let fence = requests::heartbeat((100, epochs[0]), i64::MAX, true, false);
    client.exchange(1, &fence.into()).expect("an answer");
    let _fetching = cluster.keep_fetching(&Vec::from_iter(101..100 + BROKERS));
    // The controllers finish their snapshots.
    thread::sleep(Duration::from_secs(5));

    println!("{partitions} partitions on {BROKERS} brokers, of which one is fenced");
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
            peak_kib = peak_memory_kib(child.id()).unwrap_or(peak_kib);
            child.try_wait().expect("a child").is_some()
        });
        // Some partitions need broker 101, because broker 100 is fenced.
        let code = i32::from(words.contains("can-stop"));
        assert_eq!(child.wait().expect("a child").code(), Some(code), "{words}");
        let (seconds, megabytes) = (began.elapsed().as_secs_f64(), peak_kib * 1024 / 1_000_000);
        println!(
            "{words:<36}{seconds:>9.2}{megabytes:>9}{:>20.2}{:>9.2}",
            quantile(&times, 0.5),
            quantile(&times, 0.99)
        );
    }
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

fn peak_memory_kib(pid: u32) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status.lines().find(|line| line.starts_with("VmHWM:"))?;
    line.split_whitespace().nth(1)?.parse().ok()
}
