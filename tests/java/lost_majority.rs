//! A quorum of three loses two disks, and `kraftd recover` lets it begin anew. The controller that is left was down
//! before, so the broker has read metadata that it lacks.

use std::{fs, path::PathBuf, time::Duration};

use kraftd::protocol::api::Response;
use testing::process::new_command;

use super::{
    cluster::{Cluster, Kind, START_TIMEOUT, Settings, kraftd, shared_turn},
    load::Load,
    process::{run_to_end, wait_for},
    requests,
};

const STOP_TIMEOUT: Duration = Duration::from_secs(30);
const TOPIC: &str = "orders";
/// Created while the first controller is down.
const LATER_TOPIC: &str = "later";

fn create(cluster: &Cluster, topic: &str) {
    let request = requests::create(vec![requests::topic(topic, 1, 1)], false);
    cluster.ask_leader(7, &request, |answer| match answer {
        Response::CreateTopics(answer) => answer.topics[0].error_code.is_ok(),
        _ => false,
    });
}

/// Starts a cluster with a topic.
fn start() -> Cluster {
    let mut cluster = Cluster::format(&Settings::new(Kind::Kraftd, 3, 1));
    let broker = cluster.brokers[0].properties();
    let properties = fs::read_to_string(&broker).expect("reads");
    let properties = format!("{properties}offsets.topic.replication.factor=1\n");
    fs::write(&broker, properties).expect("writes");
    cluster.start_nodes();
    create(&cluster, TOPIC);
    cluster
}

/// Stops the first controller, creates another topic, and takes the disks of the other two.
fn lose_majority(cluster: &mut Cluster) {
    cluster.wait_until_caught_up(0);
    cluster.controllers[0].stop(STOP_TIMEOUT);
    create(cluster, LATER_TOPIC);
    wait_for_partition(cluster);
    for index in [1, 2] {
        cluster.controllers[index].kill();
        cluster.controllers[index].replace_disk(&cluster.cluster_id);
    }
}

fn wait_for_partition(cluster: &Cluster) {
    let partition = partition(cluster);
    wait_for("the broker's partition", START_TIMEOUT, || {
        let is_there = partition.exists();
        is_there.then_some(()).ok_or("it is missing".to_owned())
    });
}

/// Returns where the broker has the partition of the later topic.
fn partition(cluster: &Cluster) -> PathBuf {
    let data = cluster.brokers[0].folder.join("data");
    data.join(format!("{LATER_TOPIC}-0"))
}

/// Gives the best of the logs to a controller. `copies` are those of other nodes.
pub fn recover(cluster: &Cluster, index: usize, copies: &[PathBuf]) {
    let command = |decision: Option<&str>| {
        let mut command = kraftd("recover");
        command.arg(cluster.controllers[index].properties());
        command.args(copies).args(decision);
        run_to_end("kraftd recover", command)
    };
    let report = command(None);
    let (_, offset) = report
        .rsplit_once("--accept-loss-from ")
        .unwrap_or_else(|| panic!("no decision is offered:\n{report}"));
    let told = command(Some(&format!("--accept-loss-from={}", offset.trim())));
    println!("{report}\n{told}");
}

/// Returns a copy of the metadata log of a node, which may run.
pub fn copy_log(cluster: &Cluster, log: PathBuf, name: &str) -> PathBuf {
    let copy = cluster.folder().join(name);
    let mut command = new_command("cp");
    command.arg("-r").arg(log).arg(&copy);
    run_to_end("cp", command);
    copy
}

fn start_controllers(cluster: &mut Cluster) {
    for index in [0, 1] {
        cluster.controllers[index].start();
    }
    cluster.wait_for_leader(START_TIMEOUT);
    cluster.controllers[2].start();
    cluster.wait_until_caught_up(2);
}

fn wait_for_refusal(cluster: &Cluster) {
    wait_for("the refusal of the broker", START_TIMEOUT, || {
        let logs: String = cluster.controllers.iter().map(|it| it.log_text()).collect();
        logs.contains("refused node 101: its metadata log has records that this quorum lacks")
            .then_some(())
            .ok_or(logs)
    });
}

#[test]
fn a_recovery_with_the_log_of_a_broker_loses_nothing() {
    let _turn = shared_turn();
    let mut cluster = start();
    let mut load = Load::start(&cluster, TOPIC, 100, 100);
    load.wait_until_consumed_more(10);
    lose_majority(&mut cluster);
    let log = cluster.brokers[0].metadata_folder();
    let copy = copy_log(&cluster, log, "log-of-broker");
    for index in [0, 1] {
        recover(&cluster, index, std::slice::from_ref(&copy));
    }
    start_controllers(&mut cluster);
    load.wait_until_consumed_more(10);
    load.finish();
    let ended = cluster.brokers[0].process().ended();
    assert!(ended.is_none(), "the broker ended: {ended:?}");
    create(&cluster, "after");
    assert!(partition(&cluster).exists());
}

#[test]
fn a_broker_keeps_its_log_when_the_only_voter_founds_a_new_quorum() {
    let _turn = shared_turn();
    let mut cluster = Cluster::start(&Settings::new(Kind::Kraftd, 1, 1));
    create(&cluster, LATER_TOPIC);
    wait_for_partition(&cluster);
    cluster.controllers[0].kill();
    cluster.controllers[0].replace_disk(&cluster.cluster_id);
    cluster.controllers[0].start();
    wait_for_refusal(&cluster);
    cluster.controllers[0].stop(STOP_TIMEOUT);
    let copy = copy_log(
        &cluster,
        cluster.brokers[0].metadata_folder(),
        "log-of-broker",
    );
    recover(&cluster, 0, &[copy]);
    cluster.controllers[0].start();
    cluster.wait_for_leader(START_TIMEOUT);
    create(&cluster, TOPIC);
    let new = partition(&cluster).with_file_name(format!("{TOPIC}-0"));
    wait_for("the broker's new partition", START_TIMEOUT, || {
        new.exists()
            .then_some(())
            .ok_or(cluster.brokers[0].log_text())
    });
    let ended = cluster.brokers[0].process().ended();
    assert!(ended.is_none() && partition(&cluster).exists(), "{ended:?}");
}

/// The broker is refused, as docs/TROUBLESHOOTING.md says, and goes on with a new copy of the metadata.
#[test]
fn a_broker_ahead_of_the_recovered_log_is_refused_until_it_copies_it() {
    let _turn = shared_turn();
    let mut cluster = start();
    lose_majority(&mut cluster);
    recover(&cluster, 0, &[]);
    let log = cluster.controllers[0].metadata_folder();
    let copy = copy_log(&cluster, log, "log-of-controller");
    recover(&cluster, 1, &[copy]);
    start_controllers(&mut cluster);
    wait_for_refusal(&cluster);
    let broker = &mut cluster.brokers[0];
    broker.kill_if_running();
    fs::remove_dir_all(broker.metadata_folder()).expect("deletes");
    broker.start();
    broker.wait_until_started(2);
    // Kafka keeps the messages of a topic that does not exist any more.
    let data = fs::read_dir(cluster.brokers[0].folder.join("data")).expect("lists");
    let names = data.map(|entry| entry.expect("an entry").file_name());
    let names: Vec<String> = names
        .map(|name| name.to_string_lossy().into_owned())
        .collect();
    let is_stray = |name: &String| name.starts_with(LATER_TOPIC) && name.ends_with("-stray");
    assert!(names.iter().any(is_stray), "{names:?}");
    let mut load = Load::start(&cluster, TOPIC, 100, 100);
    load.wait_until_consumed_more(10);
    load.finish();
}
