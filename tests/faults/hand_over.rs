//! Checks that a leader that is shut down gracefully transfers its leadership at once. There are only controllers,
//! and the only other fault is that a follower may be suspended.

use std::{
    ops::Range,
    sync::{
        Mutex,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::{Duration, Instant},
};

use kraftd::{
    chaos::finder::{Ending, Finder},
    protocol::api::Response,
};
use rustix::process::Signal;
use testing::{
    cluster::{Cluster, ELECTION_TIMEOUT, Kind, Settings, turn},
    process::wait_for,
    requests, stopwatch,
};

const ROUNDS: usize = 12;
const CLIENTS: usize = 4;
const CLIENT_METRICS: i8 = 16;
const PAUSE: Duration = Duration::from_millis(2);
/// The clients work for this long before and after the stop.
const AROUND: Duration = Duration::from_millis(600);
const STOP_TIMEOUT: Duration = Duration::from_secs(20);
/// How long before the stop the follower is suspended. After a short time its last Fetch still waits, after a longer
/// one it has been answered.
const SUSPENDED_FOR_MS: [u64; 3] = [5, 300, 1_000];

/// The shortest timeouts are 500 ms, so within this time nothing can have waited for one.
const AT_MOST: Duration = Duration::from_millis(450);
/// Number of rounds that may be slow because the machine was busy. A fault in the protocol would slow down at least a
/// third of the rounds, because that many are alike.
const SLOW_ROUNDS: usize = 2;

#[test]
fn a_stopped_leader_transfers_leadership_at_once() {
    stop_leaders(3, false);
}

#[test]
fn leadership_transfer_succeeds_with_a_suspended_follower() {
    stop_leaders(5, true);
}

fn stop_leaders(voters: usize, suspends: bool) {
    let _turn = turn();
    let mut settings = Settings::new(Kind::Kraftd, voters, 0);
    // Disks may be slow, and five voters share one. In memory, the disk does not matter.
    settings.parent = "/dev/shm".into();
    let mut cluster = Cluster::format(&settings);
    cluster.start_nodes();
    let cluster = &mut cluster;
    let mut costs: Vec<Duration> = (0..ROUNDS)
        .map(|round| {
            (0..voters).for_each(|index| cluster.wait_until_caught_up(index));
            let leader = cluster.wait_for_leader(ELECTION_TIMEOUT).index;
            let follower = (leader + 1 + round % (voters - 1)) % voters;
            let suspended = suspends.then_some(follower);
            let cost = stop_leader(cluster, leader, suspended, round);
            cluster.controllers[leader].start();
            cost
        })
        .collect();
    costs.sort();
    println!("without service when the leader of {voters} is stopped: {costs:?}");
    stopwatch::report(
        "the third longest",
        costs[ROUNDS - 1 - SLOW_ROUNDS],
        AT_MOST,
    );
}

/// Stops the leader. Returns the longest time without a response.
fn stop_leader(
    cluster: &mut Cluster,
    leader: usize,
    suspended: Option<usize>,
    round: usize,
) -> Duration {
    let nodes = cluster.controllers.iter().enumerate();
    let asked = nodes.filter(|(index, _)| Some(*index) != suspended);
    let finder = Finder::new(asked.map(|(_, node)| node.address()));
    let (served, over) = (Mutex::new(Vec::new()), AtomicBool::new(false));
    let around = thread::scope(|scope| {
        let _ending = Ending(&over);
        for client in 0..CLIENTS {
            let (finder, served, over) = (&finder, &served, &over);
            scope.spawn(move || work(client, finder, served, over));
        }
        thread::sleep(AROUND);
        if let Some(index) = suspended {
            cluster.controllers[index].process().signal(Signal::STOP);
            let ms = SUSPENDED_FOR_MS[round % SUSPENDED_FOR_MS.len()];
            thread::sleep(Duration::from_millis(ms));
        }
        let from = Instant::now();
        let node = &mut cluster.controllers[leader];
        let before = node.log_text().len();
        assert!(node.stop(STOP_TIMEOUT).success());
        assert!(node.log_text()[before..].contains("it was asked to resign"));
        let stopped = Instant::now();
        wait_for("a write under the next leader", ELECTION_TIMEOUT, || {
            let last = served.lock().expect("sound").last().copied();
            last.filter(|it| *it > stopped)
                .ok_or_else(|| cluster.controller_tails())
        });
        thread::sleep(AROUND);
        let around = from..Instant::now();

        if let Some(index) = suspended {
            cluster.controllers[index].process().signal(Signal::CONT);
        }
        around
    });
    longest_gap(served.into_inner().expect("no client failed"), around)
}

/// Sends one small write after the other to the active controller.
pub fn work(client: usize, finder: &Finder, served: &Mutex<Vec<Instant>>, over: &AtomicBool) {
    let name = format!("register-{client}");
    let (mut link, mut value) = (None, 0);
    while !over.load(Ordering::Relaxed) {
        thread::sleep(PAUSE);
        let Some(active) = &mut link else {
            link = finder.find();
            continue;
        };
        value += 1;
        let text = value.to_string();
        let change = [("metrics", requests::SET, Some(text.as_str()))];
        let request = requests::alter((CLIENT_METRICS, &name), &change, false);
        match active.client.exchange(&request, 1) {
            Ok(Response::IncrementalAlterConfigs(answer))
                if answer.responses[0].error_code.is_ok() =>
            {
                served.lock().expect("sound").push(Instant::now());
            }
            _ => link = None,
        }
    }
}

fn longest_gap(mut moments: Vec<Instant>, within: Range<Instant>) -> Duration {
    moments.retain(|moment| within.contains(moment));
    moments.extend([within.start, within.end]);
    moments.sort();
    let gaps = moments.windows(2).map(|pair| pair[1] - pair[0]);
    gaps.max().expect("a gap at least")
}
