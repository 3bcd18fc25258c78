//! Runs every [sample](testing::samples) of the manual on the example cluster, and compares its output.
//!
//! `UPDATE=1 cargo test-optimised --test java manual::` replaces the samples that are not true any more.

mod example_hosts;

use std::fs;

use testing::{needs, repository, samples};

use self::example_hosts::{BROKERS, CONTROLLERS, ExampleHosts};
use crate::{cluster::shared_turn, hosts::number};

/// The tests of the import and of `kraftd chaos` check the samples of these pages.
const CHECKED_ELSEWHERE: [&str; 2] = ["CHAOS.md", "ZOOKEEPER.md"];
const FIRST: &str = CONTROLLERS[0];
const THIRD: &str = CONTROLLERS[2];
const VOTERS: &str =
    "controller.quorum.voters=1@controller-1:9093,2@controller-2:9093,3@controller-3:9093";
const LAUNCHER: &str = "JAVA_HOME=/opt/kraftd/launcher";
const SERVER: &str = "--bootstrap-server kafka-101:9092";
const WAIT: &str = "kraftd status FILE --wait --timeout 5m";
const FORMAT: &str = "kafka-storage.sh format -t CLUSTER_ID -r RELEASE -c FILE";
const MESSAGES: usize = 30_000;

#[test]
fn every_sample_is_true() {
    needs!(Namespaces);
    let _turn = shared_turn();
    let mut pages = samples::pages();
    pages.retain(|it| !CHECKED_ELSEWHERE.contains(&it.as_str()));
    let mut hosts = ExampleHosts::start(pages.iter().flat_map(|it| samples::of_page(it)).collect());

    start_a_quorum(&mut hosts);
    change_the_voters(&mut hosts);
    require_passwords(&mut hosts);
    run_both_roles(&mut hosts);

    start_a_java_cluster(&hosts);
    switch_to_kraftd(&mut hosts);
    inspect(&mut hosts);
    maintain_brokers(&mut hosts);
    repair_controllers(&mut hosts);
    go_back(&mut hosts);

    let unused = Vec::from_iter(hosts.unused.iter().map(|it| (&it.page, &it.command)));
    assert!(unused.is_empty(), "no step runs these samples: {unused:?}");
}

/// Returns the first block of settings below a heading.
fn settings(page: &str, heading: &str) -> String {
    let section = crate::advice::manual::section(page, heading);
    let (_, below) = section.split_once("```properties\n").expect("settings");
    let lines = below.lines().map(str::trim).take_while(|it| *it != "```");
    lines.map(|it| format!("{it}\n")).collect()
}

fn controller_file(host: &str) -> String {
    settings("RUNNING.md", "Start a cluster")
        .replace("node.id=1", &format!("node.id={}", number(host)))
}

fn start_a_quorum(hosts: &mut ExampleHosts) {
    for host in CONTROLLERS {
        hosts.write_file(host, &controller_file(host));
    }
    for _step in 2..=5 {
        hosts.perform(FIRST, "Start a cluster");
    }
    for host in &CONTROLLERS[1..] {
        hosts.run(
            host,
            &format!("{FORMAT} && kafka-server-start.sh -daemon FILE"),
        );
    }
    hosts.run(FIRST, WAIT);
    hosts.observe(FIRST, "Start a cluster", 0);
    hosts.perform(FIRST, "Upgrades");
}

fn change_the_voters(hosts: &mut ExampleHosts) {
    let servers = CONTROLLERS.map(|host| format!("{host}:9093")).join(",");
    hosts.perform(FIRST, "Move static voters into the log");
    for host in CONTROLLERS {
        let lines = format!(
            "controller.quorum.bootstrap.servers={servers}\nadvertised.listeners=CONTROLLER://{host}:9093"
        );
        hosts.write_file(host, &controller_file(host).replace(VOTERS, &lines));
        hosts.run(
            host,
            &format!("kafka-server-stop.sh --wait && kafka-server-start.sh -daemon FILE && {WAIT}"),
        );
    }
    hosts.observe(FIRST, "Move static voters into the log", 0);

    hosts.perform(THIRD, "Remove a voter");
    hosts.run(THIRD, "kafka-server-stop.sh --wait && rm -r KAFKA/data");
    hosts.run(FIRST, WAIT);
    hosts.perform(FIRST, "Remove a voter");

    hosts.perform(THIRD, "Add a voter");
    hosts.run(THIRD, "kafka-server-start.sh -daemon FILE");
    hosts.observe(THIRD, "Add a voter", 0);
    hosts.perform(THIRD, "Add a voter");
    assert!(hosts.run(THIRD, WAIT).contains("3 of 3"));

    hosts.perform(THIRD, "Stopping");
    for host in &CONTROLLERS[..2] {
        hosts.run(host, "kafka-server-stop.sh --wait");
    }
}

fn require_passwords(hosts: &mut ExampleHosts) {
    for host in CONTROLLERS {
        hosts.write_file(
            host,
            &(controller_file(host) + &settings("SECURITY.md", "PLAIN")),
        );
        hosts.run(
            host,
            &format!("rm -r KAFKA/data && {FORMAT} && kafka-server-start.sh -daemon FILE"),
        );
    }
    hosts.run(FIRST, WAIT);
    hosts.observe(BROKERS[0], "PLAIN", 1);
    for host in CONTROLLERS {
        hosts.run(host, "kafka-server-stop.sh --wait && rm -r KAFKA/data");
    }
}

fn run_both_roles(hosts: &mut ExampleHosts) {
    let file = fs::read_to_string(repository("config/kraft/server.properties")).expect("a sample");
    hosts.write_file(FIRST, &(file + "log.dirs=/opt/kafka/data\n"));
    hosts.run(FIRST, FORMAT);
    hosts.perform(FIRST, "Nodes with both roles");
    hosts.observe(FIRST, "Nodes with both roles", 0);
    hosts.run(FIRST, "kafka-server-stop.sh --wait && rm -r KAFKA/data");
}

/// Starts three controllers and three brokers of Kafka, and gives them topics and messages.
fn start_a_java_cluster(hosts: &ExampleHosts) {
    let more = settings("MONITORING.md", "Monitoring");
    for host in CONTROLLERS {
        hosts.write_file(host, &(controller_file(host) + &more));
    }
    for host in BROKERS {
        let file = format!(
            "process.roles=broker\nnode.id={}\n{VOTERS}\ncontroller.listener.names=CONTROLLER\n\
             listeners=PLAINTEXT://{host}:9092\nlog.dirs=/opt/kafka/data\nlog.cleaner.enable=false\noffsets.topic.num.partitions=1\n",
            number(host)
        );
        hosts.write_file(host, &file);
        // Plans depend on the free space, so it must not be that of this machine.
        hosts.run(
            host,
            "mkdir KAFKA/data && mount -t tmpfs -o size=2g none KAFKA/data",
        );
    }
    let running = [&CONTROLLERS, &BROKERS[..3]].concat();
    for host in &running {
        hosts.run(host, &format!("KAFKA/bin/{FORMAT}"));
    }
    running.iter().for_each(|host| hosts.start_node(host, ""));
    running
        .iter()
        .for_each(|host| hosts.wait_until_started(host));
    for topic in [
        "orders --replica-assignment 101:102:103,102:103:101,103:101:102,101:103:102 --config min.insync.replicas=2",
        "clicks --replica-assignment 101:102,102:101",
    ] {
        hosts.run(
            FIRST,
            &format!("KAFKA/bin/kafka-topics.sh {SERVER} --create --topic {topic}"),
        );
    }
    let producer =
        "KAFKA/bin/kafka-console-producer.sh --topic orders --reader-property parse.key=true";
    hosts.run(
        FIRST,
        &format!("seq {MESSAGES} | sed 's/.*/&\torder &/' | {producer} {SERVER}"),
    );
}

fn switch_to_kraftd(hosts: &mut ExampleHosts) {
    hosts.observe(FIRST, "1. Take a first look", 0);
    hosts.observe(FIRST, "2. Check that kraftd fits", 0);
    hosts.observe(FIRST, "2. Check that kraftd fits", 0);
    hosts.restart_node(FIRST, &format!("{LAUNCHER} KRAFTD=check"));
    hosts.perform(FIRST, "3. Rehearse on one controller");
    hosts.restart_node(FIRST, LAUNCHER);
    hosts.observe(FIRST, "4. Switch one controller", 0);
    for host in &CONTROLLERS[1..] {
        hosts.restart_node(host, LAUNCHER);
        hosts.run(host, WAIT);
    }
    hosts.observe(THIRD, "5. Switch the others", 0);
}

fn inspect(hosts: &mut ExampleHosts) {
    hosts.observe(FIRST, "Brokers", 0);
    hosts.observe(FIRST, "Can a broker stop", 0);
    hosts.observe(FIRST, "Monitoring", 0);
    hosts.observe(FIRST, "Checks in scripts", 0);
    hosts.observe(FIRST, "Checks in scripts", 0);
    hosts.perform(FIRST, "Take a backup");
    let leader = hosts.run(FIRST, "kraftd status --json | jq .leader.id");
    let change = "--alter --topic orders --add-config retention.ms=86400000";
    hosts.run(
        BROKERS[0],
        &format!("KAFKA/bin/kafka-configs.sh {SERVER} {change}"),
    );
    hosts.observe(
        &format!("controller-{}", leader.trim()),
        "Change history",
        0,
    );

    hosts.stop_node(BROKERS[2]);
    hosts.observe(FIRST, "Troubleshooting", 0);
    hosts
        .unused
        .push(samples::find("../README.md", "kraftd status"));
    hosts.observe(FIRST, "A tour", 0);
    hosts.observe(FIRST, "Can a broker stop", 1);
    hosts.observe(FIRST, "Partitions", 0);
    hosts.perform(BROKERS[2], "Elect another replica");
    hosts.start_node(BROKERS[2], "");
    hosts.wait_until(FIRST, "kraftd status", " 0 under-replicated");
}

fn maintain_brokers(hosts: &mut ExampleHosts) {
    hosts.perform(FIRST, "Change the replication factor");
    for _step in [1, 2, 4] {
        hosts.perform(FIRST, "Patch a broker");
    }
    hosts.run(BROKERS[3], &format!("KAFKA/bin/{FORMAT}"));
    hosts.start_node(BROKERS[3], "");
    hosts.wait_until_started(BROKERS[3]);
    hosts.observe(FIRST, "Add a broker", 0);
    hosts.perform(FIRST, "Add a broker");
    hosts.perform(FIRST, "Remove a broker");
    hosts.stop_node(BROKERS[3]);
    hosts.perform(FIRST, "Remove a broker");
}

fn repair_controllers(hosts: &mut ExampleHosts) {
    hosts.observe(FIRST, "Rolling restart", 0);
    hosts.restart_node(FIRST, LAUNCHER);
    hosts.observe(FIRST, "Rolling restart", 0);

    hosts.stop_node(THIRD);
    hosts.run(THIRD, "rm -r KAFKA/data");
    hosts.perform(THIRD, "Replace a disk");
    hosts.start_node(THIRD, LAUNCHER);
    hosts.wait_until_started(THIRD);
    hosts.observe(THIRD, "Replace a disk", 0);

    // The sample only compares logs, so the quorum can start again.
    hosts.stop_node(FIRST);
    let change = "--alter --topic clicks --add-config retention.ms=3600000";
    hosts.run(
        BROKERS[0],
        &format!("KAFKA/bin/kafka-configs.sh {SERVER} {change}"),
    );
    CONTROLLERS[1..]
        .iter()
        .for_each(|host| hosts.stop_node(host));
    BROKERS[..3].iter().for_each(|host| hosts.collect_log(host));
    hosts.perform(FIRST, "Recover a lost majority");
    CONTROLLERS
        .iter()
        .for_each(|host| hosts.start_node(host, LAUNCHER));
    hosts.wait_until(FIRST, WAIT, "3 of 3");
}

fn go_back(hosts: &mut ExampleHosts) {
    for host in CONTROLLERS {
        hosts.restart_node(host, &format!("{LAUNCHER} KRAFTD=off"));
        hosts.run(host, WAIT);
    }
    hosts.perform(FIRST, "6. Go back");
    hosts.observe(FIRST, "6. Go back", 0);
    let consumer =
        "KAFKA/bin/kafka-console-consumer.sh --topic orders --from-beginning --timeout-ms 60000";
    let read = hosts.run(
        FIRST,
        &format!("{consumer} {SERVER} --max-messages {MESSAGES} | grep ^order | sort -u | wc -l"),
    );
    assert!(read.ends_with(&format!("\n{MESSAGES}\n")), "{read}");
}
