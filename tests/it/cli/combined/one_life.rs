//! From outside, a node with both roles is one process: it has one exit status, one restart and one exporter's port.

use std::{
    fs,
    io::{BufRead, BufReader, Write},
    net::TcpListener,
    os::unix::process::ExitStatusExt,
    thread,
};

use rustix::process::{Pid, Signal, kill_process};
use testing::{
    isolate,
    limit::{RunInTime, WaitInTime},
};

use super::{BROKER, CombinedNode, FILE, START_BROKER, children, kill};
use crate::cli::home::{self, START, text};

impl CombinedNode {
    /// Starts the node with a broker that takes this many seconds to stop.
    fn start_slow_broker(&self, seconds: u32) -> std::process::Child {
        let kafka = self.kafka("4.3.1");
        let broker = BROKER.replace("sleep 0.3", &format!("sleep {seconds}"));
        fs::write(kafka.join("bin/broker.sh"), broker).expect("writes");
        let running = self.spawn(self.command(&[START, FILE], Some(&kafka)));
        self.wait_for(&self.hello());
        running
    }
}

/// `Restart=on-abnormal` restarts only a process that has died of a signal.
#[test]
fn the_node_dies_of_the_signal_that_has_killed_its_broker() {
    let combined = CombinedNode::formatted(7_400);
    let mut running = combined.foreground();
    let tether = children(running.id())[1];
    kill(children(tether)[0]);
    assert_eq!(running.wait_in_time().expect("ends").signal(), Some(9));
    combined.all_ended();
}

/// A broker would wait five minutes for a permission to stop.
#[test]
fn a_broker_does_not_outlive_the_only_voter_for_long() {
    let combined = CombinedNode::formatted(7_401);
    let mut running = combined.start_slow_broker(600);
    kill(children(running.id())[0]);
    combined.wait_for("killing broker");
    assert_eq!(running.wait_in_time().expect("ends").signal(), Some(9));
}

/// By default, systemd signals all processes of a unit at once.
#[test]
fn a_signal_to_the_controller_stops_the_broker_first() {
    let combined = CombinedNode::formatted(7_410);
    let mut running = combined.start_slow_broker(2);
    let controller = Pid::from_raw(children(running.id())[0] as i32).expect("a process id");
    kill_process(controller, Signal::TERM).expect("it runs");
    assert!(running.wait_in_time().expect("ends").success());
    let log = combined.log();
    let (_, later) = log.split_once("the broker ended").expect("a clean stop");
    assert!(later.contains("shutting down"), "{log}");
}

#[test]
fn a_start_waits_for_a_predecessor_that_is_stopping() {
    for (id, is_killed) in [(7_402, false), (7_403, true)] {
        let combined = CombinedNode::formatted(id);
        let mut old = combined.start_slow_broker(3);
        match is_killed {
            true => old.kill().expect("kills"),
            false => assert!(combined.stop().status.success()),
        }
        let kafka = combined.home().join("java-kafka");
        let started = combined.typed(&[START, "-daemon", FILE], Some(&kafka));
        assert!(started.status.success(), "{started:?}");
        old.wait_in_time().expect("ends");
        // The old process writes to the same file, but does not append.
        combined.wait_until("a second broker", || {
            let status = combined.typed(&["bin/kraftd", "status", "--json", FILE], None);
            text(&status.stdout).contains("\"isStopping\": false")
                && text(&status.stdout).contains("\"epoch\": 2")
        });
    }
}

#[test]
fn a_stop_by_file_reaches_the_children_of_a_killed_supervisor() {
    let combined = CombinedNode::formatted(7_408);
    let mut running = combined.start_slow_broker(600);
    running.kill().expect("kills");
    running.wait_in_time().expect("ends");
    let mut stop = combined.command(&["bin/kraftd", "stop", FILE, "--wait"], None);
    assert!(
        stop.env("SIGNAL", "KILL")
            .status_in_time()
            .expect("runs")
            .success()
    );
    combined.all_ended();
}

#[test]
fn a_second_start_does_not_wait_for_a_node_that_runs() {
    let combined = CombinedNode::formatted(7_404);
    let mut running = combined.foreground();
    let second = combined.typed(&[START, FILE], Some(&combined.home().join("java-kafka")));
    assert!(
        text(&second.stderr).starts_with("Failed to acquire lock"),
        "{second:?}"
    );
    assert!(combined.stop().status.success() && running.wait_in_time().expect("ends").success());
}

#[test]
fn a_stop_that_names_a_node_stops_no_other() {
    isolate!();
    let (combined, other) = (
        CombinedNode::formatted(7_405),
        CombinedNode::formatted(7_406),
    );
    let mut bystander = other.foreground();
    let (id, of_broker) = (combined.id.to_string(), (combined.id + 100).to_string());
    for words in [
        &[FILE, "--wait"][..],
        &["--wait", FILE],
        &["--node-id", &id, "--wait"],
        &["--node-id", &of_broker, "--wait"],
    ] {
        let mut running = combined.foreground();
        let stopped = combined.typed(&[&["bin/kraftd", "stop"], words].concat(), None);
        assert!(stopped.status.success(), "{words:?}: {stopped:?}");
        assert!(running.wait_in_time().expect("ends").success());
    }
    let mistyped = combined.typed(&["bin/kraftd", "stop", "server.propertise"], None);
    assert_eq!(text(&mistyped.stdout), "No kafka server to stop\n");
    assert!(other.serves() && !other.log().contains("Terminating"));
    assert!(other.stop().status.success() && bystander.wait_in_time().expect("ends").success());
}

#[test]
fn the_exporters_port_has_the_metrics_of_both_roles() {
    let (combined, [port]) = (CombinedNode::formatted(7_407), home::free_ports());
    let kafka = combined.kafka_with(
        "4.3.1",
        &START_BROKER.replace("exec ", "echo \"$KAFKA_OPTS\"\nexec "),
    );
    let mut command = combined.command(&[START, FILE], Some(&kafka));
    let rules = command.get_current_dir().expect("a home").join("rules.yml");
    let rule = "{pattern: 'name=(ActiveControllerCount|LogEndOffset)', name: own_$1}";
    fs::write(rules, format!("rules: [{rule}]")).expect("writes");
    command.env(
        "KAFKA_OPTS",
        format!("-javaagent:jmx.jar=127.0.0.1:{port}:rules.yml"),
    );
    let mut running = combined.spawn(command);
    combined.wait_for(&combined.hello());
    // Probes ask with a filter, which only the broker's exporter applies.
    let scrape = || home::http_get(port, "/metrics?name%5B%5D=a").expect("metrics");
    let of_controller = "\nkafka_controller_kafkacontroller_activecontrollercount 1";
    assert!(
        scrape().contains(of_controller),
        "before the broker's exporter listens"
    );

    let log = combined.log();
    let moved = log.lines().find_map(|it| {
        it.strip_prefix("-javaagent:jmx.jar=")?
            .strip_suffix(":rules.yml")
    });
    let exporter = TcpListener::bind(moved.expect("the broker's option")).expect("a reserved port");
    let exporter = thread::spawn(move || {
        let (mut stream, _) = exporter.accept().expect("a scrape");
        BufReader::new(&stream)
            .lines()
            .find(|it| it.as_ref().is_ok_and(String::is_empty));
        stream
            .write_all(b"HTTP/1.0 200 OK\r\n\r\nof_the_broker 7\n")
            .expect("writes");
    });
    let metrics = scrape();
    assert!(
        metrics.starts_with("of_the_broker 7\n") && metrics.contains(of_controller),
        "{metrics}"
    );
    let names = [
        "own_ActiveControllerCount 1.0",
        "own_LogEndOffset",
        "process_open_fds",
    ];
    assert_eq!(
        names.map(|it| metrics.contains(it)),
        [true, false, false],
        "{metrics}"
    );
    assert!(!log.contains("has no effect"), "{log}");
    exporter.join().expect("ends");
    assert!(combined.stop().status.success() && running.wait_in_time().expect("ends").success());
}
