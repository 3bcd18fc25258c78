//! Leaders that fall silent. The others must replace such a leader soon after the fetch timeout, but must keep one
//! that is back before it. These tests take minutes, and run only with `--ignored`.

use std::{
    fs,
    sync::{Mutex, atomic::AtomicBool},
    thread,
    time::{Duration, Instant},
};

use kraftd::{
    chaos::{
        finder::{Ending, Finder},
        network::{Network, Trouble},
    },
    protocol::NodeId,
};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rustix::process::Signal;
use testing::{
    cluster::{Cluster, ELECTION_TIMEOUT, Kind, Node, Settings, turn},
    needs,
    process::wait_for,
    stopwatch,
};

use super::{hand_over::work, sandbox, variable};

const IDS: [i32; 3] = [1, 2, 3];
const ROUNDS: usize = 25;
const HICCUP_ROUNDS: u32 = 10;
/// The default of `controller.quorum.fetch.timeout.ms`.
const FETCH_TIMEOUT: Duration = Duration::from_secs(2);
const SHORT_FETCH_TIMEOUT: Duration = Duration::from_millis(500);
/// The median outage may exceed the fetch timeout by this much.
const MARGIN: Duration = Duration::from_millis(200);
/// The quorum works for this long between two faults.
const SETTLING: Duration = Duration::from_millis(500);

const SHORT_PAUSE: Duration = Duration::from_millis(800);
const SHORT_LOSS: Duration = Duration::from_millis(700);
const SLOW_SYNC: Duration = Duration::from_millis(500);
const SLOW_DISK_FOR: Duration = Duration::from_secs(2);

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn a_silent_leader_is_replaced_and_returns_without_an_election() {
    sandbox::run(&IDS, silence_leaders);
}

fn silence_leaders(network: Network) {
    for timeout in [FETCH_TIMEOUT, SHORT_FETCH_TIMEOUT] {
        let mut cluster = start_on_hosts(timeout);
        for fault in [Fault::Pause, Fault::Loss] {
            check_outages(&network, &mut cluster, fault, timeout);
        }
    }
}

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn resets_and_short_silences_cause_no_election() {
    sandbox::run(&IDS, disturb_a_leader);
}

fn disturb_a_leader(network: Network) {
    let mut cluster = start_on_hosts(FETCH_TIMEOUT);
    let first = cluster.wait_for_leader(ELECTION_TIMEOUT);
    for round in 0..HICCUP_ROUNDS {
        for (fault, lasts) in [
            (Fault::Reset, Duration::ZERO),
            (Fault::Pause, SHORT_PAUSE),
            (Fault::Loss, SHORT_LOSS),
        ] {
            // Each round meets the waiting Fetch requests at another moment.
            thread::sleep(SETTLING * round / HICCUP_ROUNDS);
            let (start, leader) = (Instant::now(), &mut cluster.controllers[first.index]);
            fault.set(&network, leader, true);
            thread::sleep(lasts.saturating_sub(start.elapsed()));
            fault.set(&network, leader, false);
            thread::sleep(FETCH_TIMEOUT);
            let epoch = cluster.wait_for_leader(ELECTION_TIMEOUT).epoch;
            assert_eq!(
                epoch,
                first.epoch,
                "{fault:?}: {}",
                cluster.controller_tails()
            );
        }
    }
}

#[derive(Clone, Copy, Debug)]
enum Fault {
    Pause,
    /// All packets to and from the other voters are lost.
    Loss,
    Reset,
}

impl Fault {
    fn set(self, network: &Network, node: &mut Node, is_on: bool) {
        let id = NodeId(node.id);
        let others = IDS.into_iter().map(NodeId).filter(|it| *it != id);
        let trouble = match self {
            Fault::Pause if is_on => return node.process().signal(Signal::STOP),
            Fault::Pause => return node.process().signal(Signal::CONT),
            Fault::Loss => Trouble::CutOff(others.collect()),
            Fault::Reset => Trouble::Reset,
        };
        let set = if is_on { Network::begin } else { Network::end };
        set(network, id, &trouble).expect("a rule");
    }
}

fn start_on_hosts(fetch_timeout: Duration) -> Cluster {
    let mut settings = Settings::new(Kind::Kraftd, IDS.len(), 0);
    settings.place = sandbox::place;
    if fetch_timeout != FETCH_TIMEOUT {
        let ms = fetch_timeout.as_millis();
        settings = settings.with(&format!("controller.quorum.fetch.timeout.ms={ms}"));
    }
    Cluster::start(&settings)
}

/// Silences one leader after the other. Its return must not cause another election.
fn check_outages(network: &Network, cluster: &mut Cluster, fault: Fault, timeout: Duration) {
    let mut outages = Vec::new();
    for _ in 0..ROUNDS {
        let old = cluster.wait_for_leader(ELECTION_TIMEOUT).index;
        let start = Instant::now();
        fault.set(network, &mut cluster.controllers[old], true);
        outages.push(first_write_without(cluster, old) - start);
        fault.set(network, &mut cluster.controllers[old], false);
        let elected = cluster.wait_for_leader(ELECTION_TIMEOUT).epoch;
        cluster.wait_until_caught_up(old);
        thread::sleep(SETTLING);
        let epoch = cluster.wait_for_leader(ELECTION_TIMEOUT).epoch;
        assert_eq!(epoch, elected, "{}", cluster.controller_tails());
    }
    outages.sort();
    let (median, longest) = (outages[ROUNDS / 2], outages[ROUNDS - 1]);
    let what =
        format!("{fault:?} of {ROUNDS} leaders: no service for at most {longest:.2?}; median");
    stopwatch::report(&what, median, timeout + MARGIN);
    // The timeout counts from the last response, which precedes the fault. These limits also hold on a busy machine.
    assert!((timeout / 2..timeout * 2).contains(&median), "{outages:?}");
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
    needs!(Strace);
    let _turn = turn();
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

/// Delays every sync of a node for a while.
fn slow_down_disk(node: &mut Node) {
    let log = node.folder.join("strace.log");
    let _none_at_first = fs::remove_file(&log);
    let mut strace = node.delay_syncs(SLOW_SYNC);
    wait_for("a slow sync", ELECTION_TIMEOUT, || {
        let traced = fs::read_to_string(&log).unwrap_or_default();
        traced.contains("DELAYED").then_some(()).ok_or(traced)
    });
    thread::sleep(SLOW_DISK_FOR);
    strace.terminate(ELECTION_TIMEOUT);
}
