//! Measures `kraftd import-zookeeper` beside the migration code of Kafka 3.9, on one ZooKeeper. Both have 500
//! requests in flight.
//!
//! `scripts/bench.sh zookeeper` uses 200,000 partitions in topics of 10 and of 1,000, and
//! `scripts/bench.sh zookeeper 50000 1` that many, in topics of one.

use std::{
    fs,
    path::Path,
    process::{Command, Stdio},
    thread,
    time::{Duration, Instant},
};

use support::{DEFAULT_JVM, cluster::kraftd, machine, peak_resident_kib};
use testing::zookeeper::{LAST_RELEASE, Server, large_cluster, migration};

mod support;

const ROUNDS: usize = 3;

fn main() {
    println!("{}\n", machine());
    let numbers = Vec::from_iter(std::env::args().filter_map(|word| word.parse::<usize>().ok()));
    match numbers[..] {
        [partitions, per_topic] => compare(partitions, per_topic),
        _ => [10, 1_000].into_iter().for_each(|it| compare(200_000, it)),
    }
}

fn compare(partitions: usize, per_topic: usize) {
    let folder = tempfile::tempdir().expect("a folder");
    let [file, backup, printed] = ["file", "backup", "printed"].map(|it| folder.path().join(it));
    let zookeeper = Server::start(LAST_RELEASE, folder.path(), &["-Xmx4G"]);
    let mut znodes = large_cluster(partitions / per_topic, per_topic);
    // Kafka's code needs topic ids.
    znodes.retain(|path, _| !path.contains("/old"));
    for path in ["/kafka-acl", "/kafka-acl-extended/prefixed"] {
        znodes.insert(path.to_owned(), String::new());
    }
    zookeeper.create("", &znodes, false);
    let line = format!("zookeeper.connect=127.0.0.1:{}\n", zookeeper.port);
    // With its default of 10, Kafka's code would wait more often.
    fs::write(&file, line + "zookeeper.max.in.flight.requests=500\n").expect("writes");

    let of_kafka = || {
        let (_, megabytes) = run(
            migration(Some(DEFAULT_JVM), &zookeeper.login_option(), &file),
            &printed,
        );
        let text = fs::read_to_string(&printed).expect("its output");
        assert!(text.lines().count() > partitions);
        let ms: f64 = text
            .lines()
            .last()
            .and_then(|it| it.parse().ok())
            .expect("its time");
        (ms / 1e3, megabytes)
    };
    let own = || {
        let mut command = kraftd("import-zookeeper");
        command.arg(&file).arg("--output").arg(&backup);
        run(command, &printed)
    };
    // This warms ZooKeeper up.
    own();
    let rounds = Vec::from_iter((0..ROUNDS).map(|_| [own(), of_kafka()]));
    println!("{partitions} partitions in topics of {per_topic}: median (worst) of {ROUNDS} rounds");
    let names = ["kraftd, the whole command", "Kafka, without its start"];
    for (index, name) in names.iter().enumerate() {
        let mut all = Vec::from_iter(rounds.iter().map(|it| it[index]));
        all.sort_by(|one, other| one.0.total_cmp(&other.0));
        let megabytes = all.iter().map(|it| it.1).max().unwrap_or_default();
        println!(
            "  {name:<38}{:>6.2} s ({:.2}){megabytes:>6} MB",
            all[ROUNDS / 2].0,
            all[ROUNDS - 1].0
        );
    }
}

/// Returns the seconds and the peak memory of a command.
fn run(mut command: Command, output: &Path) -> (f64, u64) {
    command
        .stdout(fs::File::create(output).expect("a file"))
        .stderr(Stdio::null());
    let (began, mut peak_kib) = (Instant::now(), 0);
    let mut child = command.spawn().expect("starts");
    while child.try_wait().expect("a child").is_none() {
        peak_kib = peak_resident_kib(child.id()).unwrap_or(peak_kib);
        thread::sleep(Duration::from_millis(5));
    }
    assert!(
        child.wait().expect("a child").success(),
        "{command:?} failed"
    );
    (began.elapsed().as_secs_f64(), peak_kib * 1024 / 1_000_000)
}
