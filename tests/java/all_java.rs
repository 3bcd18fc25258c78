//! kraftd's commands on a cluster that runs only Java. Those that read work, and raise no false alarm. The others
//! say that they need kraftd's controller.

use std::time::Duration;

use serde_json::{Value, json};
use testing::limit::RunInTime;

use super::{
    cluster::{Cluster, Kind, Node, Settings, kraftd, turn},
    kafka::{NEWEST_VERSION, RELEASE},
    process::wait_for,
    tool_runner::ToolRunner,
};

const TIMEOUT: Duration = Duration::from_secs(60);

/// Runs a command with the addresses of all controllers. Returns its exit code and its output.
fn run(cluster: &Cluster, line: &str) -> (Option<i32>, String) {
    let addresses = Vec::from_iter(cluster.controllers.iter().map(|it| it.endpoint()));
    let (name, words) = line.split_once(' ').unwrap_or((line, ""));
    let mut command = kraftd(name);
    command
        .args(words.split_whitespace())
        .current_dir(cluster.folder());
    let output = command
        .env("KRAFTD_BOOTSTRAP_CONTROLLER", addresses.join(","))
        .output_in_time();
    let output = output.expect("runs");
    let said = [output.stdout, output.stderr].concat();
    (
        output.status.code(),
        String::from_utf8_lossy(&said).into_owned(),
    )
}

#[track_caller]
fn says(cluster: &Cluster, line: &str, code: i32, words: &str) -> String {
    let (found, said) = run(cluster, line);
    assert!(
        found == Some(code) && said.contains(words),
        "{line}: {found:?}\n{said}"
    );
    said
}

fn json_of(cluster: &Cluster, line: &str) -> Value {
    serde_json::from_str(&says(cluster, &format!("{line} --json"), 0, "")).expect("JSON")
}

fn inspect(release: &'static str, version: &str, can_be_replaced: bool) {
    let _turn = turn();
    let mut settings = Settings::new(Kind::Java(release), 3, 0).at_version(version);
    settings.brokers = vec![release; 2];
    // The helpers that ask a cluster need Kafka 3.9, so the commands themselves do that here.
    let mut cluster = Cluster::format_quickly(&settings);
    cluster
        .controllers
        .iter_mut()
        .chain(&mut cluster.brokers)
        .for_each(Node::start);
    cluster
        .brokers
        .iter()
        .for_each(|it| it.wait_until_started(1));
    let (broker, mut tools) = (cluster.brokers[0].endpoint(), ToolRunner::start(RELEASE));
    let mut run_tool = |class: &str, words: &str| {
        let line = format!("--bootstrap-server {broker} {words}");
        let said = tools.run(
            &format!("org.apache.kafka.tools.{class}"),
            &Vec::from_iter(line.split(' ').map(str::to_owned)),
        );
        assert_eq!(said.code, 0, "{said}");
    };
    run_tool(
        "TopicCommand",
        "--create --topic orders --replica-assignment 101,101",
    );
    println!(
        "{}",
        says(&cluster, "status --wait --timeout 60s", 0, "3 of 3 voters")
    );
    let files = [
        &cluster.controllers[0],
        &cluster.controllers[1],
        &cluster.brokers[0],
    ]
    .map(|it| it.properties().display().to_string());
    for file in files.iter().map(String::as_str).chain([""]) {
        let report = json_of(&cluster, &format!("status {file}"));
        assert_eq!(report["findings"], json!([]), "{report}");
        assert_eq!(report["metadata"]["counts"]["partitions"], 2, "{report}");
    }
    says(&cluster, "broker list", 0, "102");
    says(&cluster, "broker can-stop 102", 0, "Yes");
    says(
        &cluster,
        "broker can-stop 101",
        1,
        "2 partitions would go offline",
    );
    says(&cluster, "partition list", 0, "orders");
    says(&cluster, "history", 0, "orders");
    says(&cluster, "backup backup", 0, "1 topic");
    says(&cluster, "dump", 0, "orders");
    match can_be_replaced {
        true => says(&cluster, "check", 0, "can replace"),
        false => says(&cluster, "check", 1, "Upgrade the controllers to 3.9"),
    };
    for line in [
        "broker maintain 101",
        "broker drain 101 --execute",
        "rebalance --execute",
    ] {
        says(&cluster, line, 1, "is a Java controller");
    }
    let metadata = &json_of(&cluster, "status")["metadata"];
    assert!(
        metadata["moves"].is_null() && metadata["brokers"][0]["mode"].is_null(),
        "{metadata}"
    );

    says(
        &cluster,
        &format!("rebalance --export moves --max-disk-use 100 --bootstrap-server {broker}"),
        0,
        "is exported",
    );
    let moves = cluster.folder().join("moves").display().to_string();
    run_tool(
        "reassign.ReassignPartitionsCommand",
        &format!("--reassignment-json-file {moves} --execute --throttle 50000000"),
    );
    wait_for("the move", TIMEOUT, || {
        let list = json_of(&cluster, "broker list");
        (list["brokers"][1]["leaders"] == 1)
            .then_some(())
            .ok_or(list.to_string())
    });

    let leader = json_of(&cluster, "status")["leader"]["id"].clone();
    let follower = cluster
        .controllers
        .iter()
        .position(|it| leader != it.id)
        .expect("a follower");
    cluster.controllers[follower].kill();
    wait_for("a finding about the dead voter", TIMEOUT, || {
        let (_, said) = run(&cluster, "status");
        said.contains("Only 2 of 3 voters")
            .then_some(())
            .ok_or(said)
    });
}

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn the_commands_inspect_kafka_3_6() {
    inspect("3.6.2", "3.6-IV2", false);
}

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn the_commands_inspect_kafka_3_9() {
    inspect("3.9.2", "3.9-IV0", true);
}

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn the_commands_inspect_the_newest_kafka() {
    inspect(RELEASE, NEWEST_VERSION, true);
}
