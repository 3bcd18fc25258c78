//! The verdict of `kraftd status`: what decides it, and that a monitor gets it in time.

use std::{
    fs,
    net::TcpListener,
    process::Output,
    time::{Duration, Instant},
};

use kraftd::words::joined;
use rustix::process::Signal;
use serde_json::{Value, json};
use testing::{
    cluster::{Cluster, ELECTION_TIMEOUT, Kind, Settings},
    limit::RunInTime,
    monitors::scrape,
    requests,
};

use super::{
    home::{free_ports, kraftd, text, wait_until},
    inspect::{create, fence, fields, local, remote, send, start},
    moves::says,
};

fn report(output: &Output) -> Value {
    serde_json::from_slice(&output.stdout).expect("JSON")
}

#[test]
fn an_outage_comes_before_a_controller_that_the_quorum_can_spare() {
    let (mut cluster, epochs) = start(3, &[]);
    create(&cluster, "orders", &[&[101]], "1");
    wait_until("a healthy cluster", || {
        text(&local(&cluster, "status").stdout).contains("\nVerdict: healthy. ")
    });
    cluster.controllers[2].kill();
    fence(&cluster, (101, epochs[0]));

    let worst_first = json!([
        ["brokers-down", "critical"],
        ["controllers-down", "warning"]
    ]);
    wait_until("both findings", || {
        fields(
            &local(&cluster, "status --json"),
            "findings",
            &["code", "level"],
        ) == worst_first
    });
    let reason = "Broker 101 is fenced. 1 partition has no leader until broker 101 is back: orders-0. (1 more finding)";
    for run in [local, remote] {
        says(
            &run(&cluster, "status"),
            0,
            &format!("\nVerdict: critical. {reason}\n"),
        );
        says(
            &run(&cluster, "status --monitor"),
            2,
            &format!("CRITICAL: [brokers-down] {reason}\n"),
        );
        assert_eq!(report(&run(&cluster, "status --json"))["spare"], 0);
    }
}

/// By address, a command has no file, so it takes the minimum from that of the leader.
#[test]
fn all_views_count_by_the_same_minimum() {
    for (line, under_min_isr, assumed) in [
        ("", 1, 1),
        ("min.insync.replicas=2", 2, 0),
        ("min.insync.replicas=1", 0, 0),
    ] {
        let [port] = free_ports();
        let settings = Settings::new(Kind::Kraftd, 1, 0)
            .at_version("3.9-IV0")
            .with("broker.session.timeout.ms=3600000")
            .with(&format!("kraftd.http.listener=127.0.0.1:{port}"));
        let cluster = Cluster::start(&settings.with(line));
        let epochs = [101, 102, 103].map(|id| cluster.fake_broker(id));
        let topics = vec![
            requests::assigned("three", &[&[101, 102, 103]]),
            requests::assigned("two", &[&[101, 102]]),
        ];
        send(&cluster, 7, &requests::create(topics, false));
        fence(&cluster, (102, epochs[1]));
        fence(&cluster, (103, epochs[2]));

        let level = if under_min_isr > 0 {
            "critical"
        } else {
            "warning"
        };
        for run in [local, remote] {
            let report = report(&run(&cluster, "status --json"));
            assert_eq!(report["metadata"]["counts"]["underMinIsr"], under_min_isr);
            assert_eq!(report["verdict"]["level"], level);
            let list = run(&cluster, "partition list --under-min-isr");
            assert_eq!(text(&list.stdout).lines().count(), 1 + under_min_isr);
            for said in [list.stderr, run(&cluster, "status").stdout] {
                assert_eq!(text(&said).contains("It is assumed to be 2"), assumed > 0);
            }
        }
        let series = [
            format!("\nkraftd_partitions_under_min_isr {under_min_isr}\n"),
            format!("\nkraftd_partitions_under_assumed_min_isr {assumed}\n"),
            format!("\nkraftd_verdict{{code=\"brokers-down\",level=\"{level}\"}}"),
        ];
        wait_until("the same in the metrics", || {
            let metrics = scrape(port);
            series.iter().all(|it| metrics.contains(it))
        });
    }
}

/// The first try finds no leader, and the second waits for the old one again.
#[test]
fn a_monitor_finds_the_successor_of_a_leader_that_hangs() {
    let (mut cluster, _) = start(3, &[]);
    says(&local(&cluster, "status --wait"), 0, "3 of 3 voters");
    let leader = cluster.wait_for_leader(ELECTION_TIMEOUT).index;
    let mut monitor = kraftd(&["status", "--monitor", "--timeout", "12s"]);
    monitor.arg(cluster.controllers[(leader + 1) % 3].properties());

    cluster.controllers[leader].process().signal(Signal::STOP);
    let output = monitor.output_in_time().expect("runs");
    says(&output, 1, "WARNING: [controllers-");
}

/// These controllers accept connections, and never answer.
#[test]
fn a_monitor_answers_in_time_if_all_controllers_hang() {
    let listeners = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0").expect("a port"));
    let servers = joined(
        listeners
            .iter()
            .map(|it| it.local_addr().expect("an address")),
    );
    let dir = tempfile::tempdir().expect("a folder");
    let file = dir.path().join("broker.properties");
    let lines = format!(
        "process.roles=broker\nnode.id=11\ncontroller.listener.names=CONTROLLER\nlisteners=PLAINTEXT://127.0.0.1:9092\n\
         controller.quorum.bootstrap.servers={servers}\nlog.dirs={}\n",
        dir.path().display()
    );
    fs::write(&file, lines).expect("writes");

    for (option, value) in [
        ("--bootstrap-controller", servers),
        ("-c", file.display().to_string()),
    ] {
        let began = Instant::now();
        let output = kraftd(&["status", "--monitor", option, &value]).output_in_time();
        // NRPE waits this long.
        assert!(began.elapsed() < Duration::from_secs(10), "{option}");
        says(&output.expect("runs"), 2, "timed out");
    }
}

/// The file is a pipe whose writer sends nothing.
#[test]
fn the_timeout_of_a_monitor_limits_the_whole_command() {
    let (reader, _writer) = std::io::pipe().expect("a pipe");
    let mut command = kraftd(&["status", "--monitor", "--timeout", "1s", "/dev/stdin"]);
    let output = command.stdin(reader).output_in_time().expect("runs");
    says(
        &output,
        3,
        "UNKNOWN: [not-checked] This command could not ask the quorum: it has not finished within 1 s.",
    );
}
