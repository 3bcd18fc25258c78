//! Leaders that fall silent without closing their connections, at the default timeouts. The others must replace such a
//! leader soon, but must not replace one that is only slow. These tests take minutes, and run only with `--ignored`.

use std::{
    fs::{self, DirEntry},
    sync::{Mutex, atomic::AtomicBool},
    thread,
    time::{Duration, Instant},
};

use kraftd::{
    chaos::{
        finder::{Ending, Finder},
        network::Trouble,
    },
    protocol::NodeId,
};
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rustix::process::Signal;
use testing::{
    cluster::{Cluster, ELECTION_TIMEOUT, Kind, Node, Settings},
    process::{Process, new_command, wait_for},
    stopwatch,
};

use super::{hand_over::work, sandbox, variable};

const IDS: [i32; 3] = [1, 2, 3];
const ROUNDS: usize = 50;
const MAX_MEDIAN: Duration = Duration::from_millis(700);
/// The quorum works for this long between two faults.
const SETTLING: Duration = Duration::from_millis(500);

const SHORT_PAUSE: Duration = Duration::from_millis(300);
const SLOW_SYNC: Duration = Duration::from_millis(500);
const SLOW_DISK_FOR: Duration = Duration::from_secs(2);

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn a_silent_leader_is_replaced_and_returns_without_an_election() {
    assert!(sandbox::run("silence::silence_leaders_in_the_sandbox").success());
}

#[test]
#[ignore = "the other test runs it"]
fn silence_leaders_in_the_sandbox() {
    let Some(network) = sandbox::enter(&IDS) else {
        return;
    };
    let mut settings = Settings::new(Kind::Kraftd, IDS.len(), 0);
    settings.place = sandbox::place;
    let mut cluster = Cluster::start(&settings);
    let others = |node: &Node| {
        Trouble::CutOff(
            IDS.into_iter()
                .filter(|id| *id != node.id)
                .map(NodeId)
                .collect(),
        )
    };
    check_outages(
        "paused",
        &mut cluster,
        |leader| leader.process().signal(Signal::STOP),
        |leader| leader.process().signal(Signal::CONT),
    );
    check_outages(
        "cut off",
        &mut cluster,
        |leader| {
            network
                .begin(NodeId(leader.id), &others(leader))
                .expect("a rule")
        },
        |leader| {
            network
                .end(NodeId(leader.id), &others(leader))
                .expect("a rule")
        },
    );
}

/// Silences one leader after the other. Its return must not cause another election.
fn check_outages(
    fault: &str,
    cluster: &mut Cluster,
    begin: impl Fn(&mut Node),
    end: impl Fn(&mut Node),
) {
    let mut outages = Vec::new();
    for _ in 0..ROUNDS {
        let old = cluster.wait_for_leader(ELECTION_TIMEOUT).index;
        let start = Instant::now();
        begin(&mut cluster.controllers[old]);
        outages.push(first_write_without(cluster, old) - start);
        end(&mut cluster.controllers[old]);
        let elected = cluster.wait_for_leader(ELECTION_TIMEOUT).epoch;
        cluster.wait_until_caught_up(old);
        thread::sleep(SETTLING);
        let epoch = cluster.wait_for_leader(ELECTION_TIMEOUT).epoch;
        assert_eq!(epoch, elected, "{}", cluster.controller_tails());
    }
    outages.sort();
    let (median, longest) = (outages[ROUNDS / 2], outages[ROUNDS - 1]);
    let what = format!("{ROUNDS} leaders {fault}: no service for at most {longest:.2?}; median");
    stopwatch::report(&what, median, MAX_MEDIAN);
}

/// Returns when the other controllers have committed a write.
fn first_write_without(cluster: &Cluster, silent: usize) -> Instant {
    let nodes = cluster.controllers.iter().enumerate();
    let others = nodes.filter(|(index, _)| *index != silent);
    let finder = Finder::new(others.map(|(_, node)| node.address()));
    with_client(&finder, |served| {
        wait_for("a write", ELECTION_TIMEOUT, || {
            let first = served.lock().expect("sound").first().copied();
            first.ok_or_else(String::new)
        })
    })
}

/// Runs `beside` while a client writes. It gets the times of the writes.
fn with_client<T>(finder: &Finder, beside: impl FnOnce(&Mutex<Vec<Instant>>) -> T) -> T {
    let (served, over) = (Mutex::default(), AtomicBool::new(false));
    thread::scope(|scope| {
        let _ending = Ending(&over);
        scope.spawn(|| work(0, finder, &served, &over));
        beside(&served)
    })
}

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn load_slow_disks_and_short_pauses_cause_no_election() {
    let duration = Duration::from_secs(variable("KRAFTD_CHAOS_SECONDS", 120));
    let mut rng = ChaCha8Rng::seed_from_u64(variable("KRAFTD_SEED", 1));
    let mut cluster = Cluster::start(&Settings::new(Kind::Kraftd, IDS.len(), 0));
    let first = cluster.wait_for_leader(ELECTION_TIMEOUT).epoch;
    let (start, mut pauses, mut slow_disks) = (Instant::now(), 0, 0);
    let writes = with_client(
        &Finder::new(cluster.controllers.iter().map(Node::address)),
        |served| {
            while start.elapsed() < duration {
                let node = &mut cluster.controllers[rng.random_range(0..IDS.len())];
                if rng.random_bool(0.75) {
                    node.process().signal(Signal::STOP);
                    thread::sleep(SHORT_PAUSE);
                    node.process().signal(Signal::CONT);
                    pauses += 1;
                } else {
                    slow_down_disk(node);
                    slow_disks += 1;
                }
                thread::sleep(SETTLING.mul_f64(rng.random_range(0.5..2.0)));
                let epoch = cluster.wait_for_leader(ELECTION_TIMEOUT).epoch;
                assert_eq!(epoch, first, "{}", cluster.controller_tails());
            }
            served.lock().expect("sound").len()
        },
    );
    println!(
        "{duration:?}: {writes} writes, {pauses} pauses, {slow_disks} slow disks, no election"
    );
}

/// Delays every sync of a node's disk thread for a while.
fn slow_down_disk(node: &mut Node) {
    let threads = fs::read_dir(format!("/proc/{}/task", node.process().child().id()));
    let mut threads = threads.expect("it runs").flatten();
    let is_disk = |thread: &DirEntry| {
        fs::read(thread.path().join("comm")).is_ok_and(|name| name == b"disk\n")
    };
    let disk = threads.find(is_disk).expect("a disk thread");
    let mut command = new_command("strace");
    let delay = format!("inject=fdatasync:delay_enter={}", SLOW_SYNC.as_micros());
    command.args(["-e", "trace=fdatasync", "-e", &delay, "-p"]);
    command.arg(disk.file_name());
    let log = node.folder.join("strace.log");
    let _none_at_first = fs::remove_file(&log);
    let mut strace = Process::start("strace", command, &log);
    wait_for("a slow sync", ELECTION_TIMEOUT, || {
        let traced = fs::read_to_string(&log).unwrap_or_default();
        traced.contains("DELAYED").then_some(()).ok_or(traced)
    });
    thread::sleep(SLOW_DISK_FOR);
    strace.terminate(ELECTION_TIMEOUT);
}
