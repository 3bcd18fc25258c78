//! The tutorial's cluster grows to three dedicated controllers and four brokers while messages flow. The steps are
//! those of "Grow to dedicated controllers" in docs/BOTH-ROLES.md.

use std::fs;

use serde_json::Value;

use testing::needs;

use super::operator::{BOOTSTRAP_SERVERS, Operator};
use crate::{
    cluster::shared_turn,
    hosts::{Hosts, TIMEOUT},
    java_hosts::{CLUSTER_ID, JavaHosts},
    kafka,
    process::{Process, tail, wait_for},
    tutorial::{HOSTS, java_kafka, profile, server_properties, unpack_tarball},
};

const CONTROLLERS: [&str; 3] = ["hadoop105", "hadoop106", "hadoop107"];
const BROKER: &str = "hadoop108";

#[test]
#[ignore = "needs the tarball; scripts/test-long.sh runs it"]
fn the_tutorials_cluster_grows_with_the_tarball() {
    needs!(Namespaces);
    let _turn = shared_turn();
    let operator = found();
    let (end, log) = (operator.shared("end"), operator.shared("flow.log"));
    let mut flow = Process::start(
        "the producer",
        operator.site.witness(&["flow", &end.to_string_lossy()]),
        &log,
    );
    wait_for("the first message", TIMEOUT, || {
        tail(&log)
            .contains("flowing")
            .then_some(())
            .ok_or_else(|| tail(&log))
    });

    move_voters_into_the_log(&operator);
    let mut voters = HOSTS.to_vec();
    for host in CONTROLLERS {
        add_controller(&operator, host);
        // This is the last step of "Add a voter". The files of the new controllers list all voters from the start.
        voters.push(host);
        for old in HOSTS {
            operator.set(old, BOOTSTRAP_SERVERS, Some(addresses(&voters)));
        }
    }
    HOSTS
        .iter()
        .for_each(|host| drop_controller_role(&operator, host));
    copy_file(&operator, BROKER);
    operator.run(
        BROKER,
        &format!("kafka-storage.sh format -t {CLUSTER_ID} -c FILE"),
    );
    start(&operator, BROKER, 4);
    println!(
        "{}",
        operator.run(BROKER, "kraftd rebalance -c FILE --execute")
    );
    let status = await_health(&operator, CONTROLLERS[0], 4);
    assert_eq!(
        status["voters"]
            .as_array()
            .expect("voters")
            .iter()
            .map(|it| &it["host"])
            .collect::<Vec<_>>(),
        CONTROLLERS
    );
    println!("{}", operator.run(CONTROLLERS[0], "kraftd status"));

    fs::write(end, "").expect("writes");
    assert!(flow.wait_for_end(TIMEOUT).success(), "{}", tail(&log));
    println!(
        "{}",
        tail(&log)
            .lines()
            .find(|it| it.contains("were read"))
            .expect("a verdict")
    );
}

fn found() -> Operator {
    let all = [&HOSTS[..], &CONTROLLERS, &[BROKER]].concat();
    let hosts = Hosts::start(&all, &profile(kafka::RELEASE));
    for host in all {
        let module = hosts.opt(host).join("module");
        java_kafka(&module.join("kafka"), kafka::RELEASE);
        unpack_tarball(&module, &|line| drop(hosts.ssh(host, line)));
    }
    let operator = Operator {
        site: JavaHosts {
            hosts,
            names: &HOSTS,
        },
        release: kafka::RELEASE,
        is_adopted: false,
    };
    for host in HOSTS {
        fs::write(operator.file(host), server_properties(host)).expect("writes");
        operator.run(
            host,
            &format!("kafka-storage.sh format -t {CLUSTER_ID} -c FILE"),
        );
        operator.run(host, "kafka-server-start.sh -daemon FILE");
    }
    HOSTS
        .iter()
        .for_each(|host| drop(await_health(&operator, host, 3)));
    operator
}

/// Returns the command for a script of Kafka that the hosts lack.
fn tool(script: &str) -> String {
    let main = kafka::main_class(script, kafka::RELEASE);
    format!("/opt/module/kafka/bin/kafka-run-class.sh {main}")
}

fn move_voters_into_the_log(operator: &Operator) {
    let upgrade = format!(
        "{} --bootstrap-controller {}:9093 upgrade --feature kraft.version=1",
        tool("kafka-features"),
        HOSTS[0]
    );
    operator.run(HOSTS[0], &upgrade);
    operator.list_voters(false);
    for host in HOSTS {
        operator.run(host, "kraftd stop FILE --wait");
        start(operator, host, 3);
    }
}

fn add_controller(operator: &Operator, host: &str) {
    copy_file(operator, host);
    for (key, value) in [
        ("process.roles", "controller".to_owned()),
        ("listeners", "CONTROLLER://:9093".to_owned()),
        ("advertised.listeners", format!("CONTROLLER://{host}:9093")),
        (BOOTSTRAP_SERVERS, addresses(&[CONTROLLERS, HOSTS].concat())),
    ] {
        operator.set(host, key, Some(value));
    }
    operator.set(host, "inter.broker.listener.name", None);
    operator.run(
        host,
        &format!("kafka-storage.sh format -t {CLUSTER_ID} -c FILE --no-initial-controllers"),
    );
    start(operator, host, 3);
    let quorum = format!(
        "--command-config FILE --bootstrap-controller {}:9093",
        HOSTS[0]
    );
    operator.run(
        host,
        &format!("{} {quorum} add-controller", tool("kafka-metadata-quorum")),
    );
}

fn drop_controller_role(operator: &Operator, host: &str) {
    let voters = await_health(operator, host, 3)["node"]["votersInLog"].clone();
    let voter = voters
        .as_array()
        .expect("voters")
        .iter()
        .find(|it| it["host"] == host)
        .expect("a voter");
    let (id, directory) = (&voter["id"], &voter["directoryId"]);
    operator.run(host, "kraftd stop FILE --wait");
    let quorum = format!("--bootstrap-controller {}:9093", CONTROLLERS[0]);
    let remove =
        format!("remove-controller --controller-id {id} --controller-directory-id={directory}");
    operator.run(
        host,
        &format!("{} {quorum} {remove}", tool("kafka-metadata-quorum")),
    );
    operator.set(host, "process.roles", Some("broker".to_owned()));
    operator.set(host, "listeners", Some("PLAINTEXT://:9092".to_owned()));
    operator.set(host, BOOTSTRAP_SERVERS, Some(addresses(&CONTROLLERS)));
    start(operator, host, 3);
}

/// Gives a host the file of the first node, with another id.
fn copy_file(operator: &Operator, host: &str) {
    fs::copy(operator.file(HOSTS[0]), operator.file(host)).expect("copies");
    operator.set(host, "node.id", Some(host[host.len() - 1..].to_owned()));
}

fn addresses(hosts: &[&str]) -> String {
    Vec::from_iter(hosts.iter().map(|it| format!("{it}:9093"))).join(",")
}

fn start(operator: &Operator, host: &str, brokers: usize) {
    operator.run(host, "kafka-server-start.sh -daemon FILE");
    await_health(operator, host, brokers);
}

/// Waits until the status lists no problem, and this many brokers serve.
fn await_health(operator: &Operator, host: &str, brokers: usize) -> Value {
    wait_for(&format!("a healthy cluster on {host}"), TIMEOUT, || {
        let json = operator.try_run(host, "kraftd status --json FILE 2>/dev/null")?;
        let status: Value = serde_json::from_str(&json).map_err(|error| error.to_string())?;
        let all = status["metadata"]["brokers"]
            .as_array()
            .into_iter()
            .flatten();
        let is_healthy = all.filter(|it| it["state"] == "active").count() == brokers
            && status["findings"].as_array().is_some_and(Vec::is_empty);
        is_healthy.then_some(status).ok_or(json)
    })
}
