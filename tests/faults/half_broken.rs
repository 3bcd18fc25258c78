//! Faults that let small messages pass, with real TCP and real syncs. Each lasts until a write has committed.

use std::{
    thread,
    time::{Duration, Instant},
};

use kraftd::{
    chaos::network::{Network, Trouble},
    protocol::{
        Epoch, NodeId,
        api::{Request, Response},
    },
};
use testing::{
    cluster::{Cluster, ELECTION_TIMEOUT, kraftd},
    limit::RunInTime,
    needs,
    process::{run_to_end, wait_for},
    requests, stopwatch,
};

use super::{
    readiness::{IDS, start_voters, voter_settings, wait_for_status},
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
            cluster.ask_leader(1, &large(&format!("{trouble:?}")), is_done);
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
fn a_write_that_no_link_can_carry_fails_and_blocks_no_other() {
    sandbox::run(&IDS, |network| {
        let cluster = start_voters();
        settled_leader(&cluster);
        let leader = cluster.wait_for_leader(ELECTION_TIMEOUT);
        throttle_all(&network);
        let mut client = cluster.controllers[leader.index]
            .connect()
            .expect("connects");
        let answer = client.exchange(1, &large("slow")).expect("an answer");
        assert!(!is_done(&answer), "{}", cluster.controller_tails());
        cluster.write("log.retention.ms", "1000000");
        settled_leader(&cluster);
    });
}

#[test]
fn a_leader_that_cannot_replicate_shows_a_stall() {
    sandbox::run(&IDS, |network| {
        // The leader must stay until the command has asked it.
        let cluster =
            Cluster::start(&voter_settings().with("controller.quorum.fetch.timeout.ms=30000"));
        let (id, _) = settled_leader(&cluster);
        let leader = &cluster.controllers[id.0 as usize - 1];
        network.begin(id, &Trouble::WrongMtu).expect("a fault");
        let mut client = leader.connect().expect("connects");
        client.send(1, &large("lost")).expect("sends");
        let code = wait_for("the finding", ELECTION_TIMEOUT, || {
            let status = kraftd("status")
                .arg(leader.properties())
                .output_in_time()
                .expect("runs");
            let said = String::from_utf8_lossy(&status.stdout).into_owned();
            said.contains("#commits-stalled")
                .then_some(status.status.code())
                .ok_or(said)
        });
        assert_eq!(code, Some(1));
        wait_for_status(leader, "/readyz", 503);
    });
}

#[test]
fn a_follower_catches_up_over_a_slow_link() {
    sandbox::run(&IDS, |network| {
        let mut cluster = start_voters();
        let before = settled_leader(&cluster);
        let follower = before.0.0 as usize % IDS.len();
        cluster.controllers[follower].kill();
        // One response with all of these would take four seconds.
        for number in 0..16 {
            cluster.write(&format!("key{number}"), &"x".repeat(32_000));
        }
        throttle_all(&network);
        cluster.controllers[follower].start();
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

fn throttle_all(network: &Network) {
    for id in IDS {
        network
            .begin(NodeId(id), &Trouble::Throttled)
            .expect("a fault");
    }
}

/// Returns a write of half a megabyte. At 1 Mbit/s, two followers need eight seconds for it.
fn large(name: &str) -> Request {
    requests::set_many(name, 16, &"x".repeat(32_000))
}

fn is_done(answer: &Response) -> bool {
    matches!(answer, Response::IncrementalAlterConfigs(it) if it.responses[0].error_code.is_ok())
}
