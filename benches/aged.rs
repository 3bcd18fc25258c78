//! Three voters whose log ages: `scripts/bench.sh aged` (two minutes). Clients write as many small batches as an
//! idle cluster does in a week. After every half MB, all voters write a snapshot at the same time and drop the oldest
//! part of their log. No commit may have to wait for that, and no leader may be deposed because of it.

use std::{
    collections::BTreeSet,
    fs,
    path::Path,
    sync::atomic::{AtomicBool, Ordering},
    thread,
    time::{Duration, Instant},
};

use support::{
    Kind, Settings,
    client::Client,
    cluster::{Cluster, ELECTION_TIMEOUT},
    first_commit, floor, is_committed, resident_kib, write,
};

mod support;

const BATCHES: usize = 1_200_000;
const CLIENTS: usize = 8;
/// How often the benchmark checks which snapshot the log begins with.
const LOOK_EVERY: Duration = Duration::from_millis(20);

fn main() {
    let settings = Settings::new(Kind::Kraftd, 3, 0)
        .with("metadata.log.max.record.bytes.between.snapshots=500000")
        // As much as half a week without requests. The voters may keep less.
        .with("metadata.max.retention.bytes=50000000");
    let mut cluster = Cluster::start(&settings);
    let first_epoch = cluster.wait_for_leader(ELECTION_TIMEOUT).epoch;
    let is_done = AtomicBool::new(false);
    let (slowest, slowest_sync, starts) = thread::scope(|scope| {
        let folder = cluster.controllers[0].metadata_folder();
        let (cluster, is_done) = (&cluster, &is_done);
        let watch = scope.spawn(move || starts_of_log(&folder, is_done));
        let syncs = scope.spawn(|| floor::slowest_sync(is_done));
        let writers = [(); CLIENTS].map(|()| scope.spawn(move || write_share(cluster)));
        let slowest = writers.map(|writer| writer.join().expect("writes"));
        is_done.store(true, Ordering::Relaxed);
        (
            slowest.into_iter().max(),
            syncs.join().expect("syncs"),
            watch.join().expect("looks"),
        )
    });
    let last_epoch = cluster.wait_for_leader(ELECTION_TIMEOUT).epoch;
    println!(
        "{BATCHES} batches, the log began at {starts} snapshots: slowest commit {:.1?}, {} elections",
        slowest.unwrap_or_default(),
        last_epoch.0 - first_epoch.0
    );
    println!("slowest sync of a plain file on the same disk meanwhile: {slowest_sync:.1?}");
    let controllers = cluster.controllers.iter_mut();
    let memory = controllers.map(|node| resident_kib(node.process().child().id()));
    let largest = memory.max().unwrap_or_default() as f64 / 1024.0;
    println!("memory of the largest controller: {largest:.1} MiB");
    let ports: Vec<u16> = cluster.controllers.iter().map(|node| node.port).collect();
    for node in &mut cluster.controllers {
        node.kill();
    }
    let begun = Instant::now();
    for node in &mut cluster.controllers {
        node.start();
    }
    first_commit(&ports);
    println!(
        "next start: a write is committed after {:.1?}",
        begun.elapsed()
    );
}

/// Commits one client's share of the batches, and returns how long the slowest write took. If there is an election,
/// it continues with the new leader, and the time of the election counts.
fn write_share(cluster: &Cluster) -> Duration {
    let mut client: Option<Client> = None;
    let mut commit = |number: usize| {
        let begun = Instant::now();
        loop {
            let answer = client.as_mut().map(|it| it.exchange(1, &write(number)));
            if answer.is_some_and(|it| it.is_ok_and(|it| is_committed(&it))) {
                return begun.elapsed();
            }
            let leader = cluster.wait_for_leader(ELECTION_TIMEOUT);
            client = cluster.controllers[leader.index].connect().ok();
        }
    };
    (0..BATCHES / CLIENTS)
        .map(&mut commit)
        .max()
        .unwrap_or_default()
}

/// Returns the number of different snapshots that the log has begun with until the work is done.
fn starts_of_log(folder: &Path, is_done: &AtomicBool) -> usize {
    let mut starts = BTreeSet::new();
    while !is_done.load(Ordering::Relaxed) {
        let entries = fs::read_dir(folder).expect("the metadata directory");
        let names = entries.flatten().map(|entry| entry.file_name());
        let is_snapshot =
            |name: &std::ffi::OsString| name.to_string_lossy().ends_with(".checkpoint");
        starts.extend(names.filter(is_snapshot).min());
        thread::sleep(LOOK_EVERY);
    }
    starts.len()
}
