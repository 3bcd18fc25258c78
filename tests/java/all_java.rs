//! kraftd's commands on a cluster that runs only Java. Those that read work, and raise no false alarm. The others
//! say that they need kraftd's controller.

use std::time::Duration;

use kraftd::protocol::NodeId;
use serde_json::{Value, json};
use testing::limit::RunInTime;

use super::{
    cluster::{Cluster, Kind, START_TIMEOUT, Settings, kraftd, turn},
    kafka::{NEWEST_VERSION, RELEASE},
    process::wait_for,
    requests,
    tool_runner::ToolRunner,
};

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

fn inspect(release: &'static str, version: &str, can_be_replaced: bool) {
    let _turn = turn();
    let mut settings = Settings::new(Kind::Java(release), 3, 0).at_version(version);
    settings.brokers = vec![release; 2];
    let mut cluster = Cluster::start(&settings);
    let topic = requests::assigned("orders", &[&[101], &[101]]);
    cluster.ask_leader(7, &requests::create(vec![topic], false), |_| true);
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
        let said = says(&cluster, &format!("status --json {file}"), 0, "");
        let report: Value = serde_json::from_str(&said).expect("JSON");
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
    assert!(!cluster.metadata().has_open_wishes());

    let broker = cluster.brokers[0].endpoint();
    says(
        &cluster,
        &format!("rebalance --export moves --max-disk-use 100 --bootstrap-server {broker}"),
        0,
        "is exported",
    );
    let moves = cluster.folder().join("moves").display().to_string();
    let words = [
        "--bootstrap-server",
        &broker,
        "--reassignment-json-file",
        &moves,
        "--execute",
        "--throttle",
        "50000000",
    ]
    .map(str::to_owned);
    let said = ToolRunner::start(RELEASE).run(
        "org.apache.kafka.tools.reassign.ReassignPartitionsCommand",
        &words,
    );
    assert_eq!(said.code, 0, "{said}");
    wait_for("the move", START_TIMEOUT, || {
        let has_moved = cluster.metadata().topics.led_by(NodeId(102)).count() == 1;
        has_moved.then_some(()).ok_or(said.to_string())
    });

    let follower = (cluster.wait_for_leader(START_TIMEOUT).index + 1) % 3;
    cluster.controllers[follower].kill();
    wait_for(
        "a finding about the dead voter",
        Duration::from_secs(30),
        || {
            let (_, said) = run(&cluster, "status");
            said.contains("Only 2 of 3 voters")
                .then_some(())
                .ok_or(said)
        },
    );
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
