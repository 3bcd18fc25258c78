//! Faults that let small messages pass, with real TCP and real syncs. Each lasts until a write has committed.

use std::{
    thread,
    time::{Duration, Instant},
};

use kraftd::{
    chaos::network::Trouble,
    protocol::{Epoch, NodeId, api::Response},
};
use testing::{
    cluster::{Cluster, ELECTION_TIMEOUT, kraftd},
    limit::RunInTime,
    needs,
    process::run_to_end,
    requests, stopwatch,
};

use super::{
    readiness::{IDS, start_voters, wait_for_status},
    sandbox,
};

/// Two of these outlast the three seconds after which a leader resigns.
const SLOW_SYNC: Duration = Duration::from_millis(1_600);

#[test]
fn a_leader_with_a_bad_link_is_replaced_once() {
    sandbox::run(&IDS, |network| {
        let cluster = start_voters();
        for trouble in [Trouble::WrongMtu, Trouble::Throttled] {
            let (old, epoch) = settled_leader(&cluster);
            network.begin(old, &trouble).expect("a fault");
            let began = Instant::now();
            write_large(&cluster, &format!("{trouble:?}"));
            stopwatch::report(
                &format!("{trouble:?}"),
                began.elapsed(),
                Duration::from_secs(4),
            );
            network.end(old, &trouble).expect("its end");
            let (new, new_epoch) = settled_leader(&cluster);
            // The vote may be split once.
            assert!(
                new != old && new_epoch.0 <= epoch.0 + 2,
                "{}",
                cluster.controller_tails()
            );
        }
    });
}

#[test]
fn equally_slow_links_show_as_a_stall_and_cause_no_election() {
    sandbox::run(&IDS, |network| {
        let cluster = start_voters();
        let before = settled_leader(&cluster);
        for id in IDS {
            network
                .begin(NodeId(id), &Trouble::Throttled)
                .expect("a fault");
        }
        thread::scope(|scope| {
            scope.spawn(|| write_large(&cluster, "slow"));
            for node in &cluster.controllers {
                wait_for_status(node, "/readyz", 503);
            }
            let file = cluster.controllers[before.0.0 as usize - 1].properties();
            let status = kraftd("status").arg(file).output_in_time().expect("runs");
            let said = String::from_utf8_lossy(&status.stdout);
            assert!(said.contains("#commits-stalled"), "{said}");
            assert_eq!(status.status.code(), Some(1));
        });
        assert_eq!(
            settled_leader(&cluster),
            before,
            "{}",
            cluster.controller_tails()
        );
    });
}

#[test]
fn the_only_follower_may_have_a_slow_disk() {
    needs!(Strace);
    sandbox::run(&IDS, |_| {
        let mut cluster = start_voters();
        settled_leader(&cluster);
        let leader = cluster.wait_for_leader(ELECTION_TIMEOUT);
        cluster.controllers[(leader.index + 1) % 3].kill();
        let follower = &mut cluster.controllers[(leader.index + 2) % 3];
        let _slow_disk = follower.delay_syncs(SLOW_SYNC);
        let (mut slow_writes, began) = (0, Instant::now());
        while slow_writes < 3 {
            let asked = began.elapsed();
            assert!(asked < ELECTION_TIMEOUT, "the disk is not slow");
            cluster.write("log.retention.ms", &asked.as_micros().to_string());
            slow_writes += u32::from(began.elapsed() - asked >= SLOW_SYNC);
        }
        let epoch = cluster.wait_for_leader(ELECTION_TIMEOUT).epoch;
        assert_eq!(epoch, leader.epoch, "{}", cluster.controller_tails());
    });
}

#[test]
fn forgotten_connections_cost_one_timeout() {
    sandbox::run(&IDS, |network| {
        let mut cluster = start_voters();
        let (leader, _) = settled_leader(&cluster);
        // By then, the spare connections are open.
        thread::sleep(Duration::from_secs(2));
        let followers = Vec::from_iter(IDS.map(NodeId).into_iter().filter(|id| *id != leader));
        let mut list = network.enter(followers[0]);
        let other = sandbox::place(followers[1].0).address.to_string();
        list.args(["ss", "-Htn", "state", "established", "dst", &other]);
        // Without the address, a rule would also hit a client of this test that happens to get the same port.
        let rule = |line: &str| {
            let ports = line.split_whitespace().filter_map(|it| it.rsplit_once(':'));
            let ports = Vec::from_iter(ports.map(|(_, port)| port));
            format!(
                "ip saddr {other} tcp dport {} tcp sport {} drop;",
                ports[0], ports[1]
            )
        };
        let rules = Vec::from_iter(run_to_end("ss", list).lines().map(rule));
        assert_eq!(
            rules.len(),
            4,
            "each follower has two connections to the other"
        );
        let mut forget = network.enter(followers[0]);
        let chain = format!("type filter hook input priority 0; {}", rules.concat());
        forget.args(["nft", &format!("table ip t {{ chain c {{ {chain} }}; }}")]);
        run_to_end("nft", forget);

        let began = Instant::now();
        cluster.controllers[leader.0 as usize - 1].kill();
        cluster.write("log.retention.ms", "1000000");
        assert!(
            began.elapsed() < Duration::from_secs(4),
            "{}",
            cluster.controller_tails()
        );
    });
}

fn settled_leader(cluster: &Cluster) -> (NodeId, Epoch) {
    for node in &cluster.controllers {
        wait_for_status(node, "/readyz", 200);
    }
    let leader = cluster.wait_for_leader(ELECTION_TIMEOUT);
    (NodeId(cluster.controllers[leader.index].id), leader.epoch)
}

/// Commits half a megabyte. At 1 Mbit/s, two followers need eight seconds for it.
fn write_large(cluster: &Cluster, name: &str) {
    let request = requests::set_many(name, 16, &"x".repeat(32_000));
    cluster.ask_leader(1, &request, |answer| {
        matches!(answer, Response::IncrementalAlterConfigs(it) if it.responses[0].error_code.is_ok())
    });
}
