//! A broker loses a disk and comes back before the broker that still has the messages. Java's controllers let it lead
//! with an empty log, and the other cuts its own log to that: acknowledged messages are gone although one disk of two
//! failed. kraftd's controllers do not. Both are shown, so that the difference is known to be one.

use std::{fs, path::Path, process::Stdio, time::Duration};

use super::{
    cluster::{Cluster, Kind, Node, Settings, java, kraftd, shared_turn},
    failover_under_load::{Admin, TOPIC},
    kafka::RELEASE,
    load::helper,
    process::{run_to_end, wait_for},
    releases,
    status::{PATIENT, status, text},
};

const MESSAGES: usize = 1_000;
const TIMEOUT: Duration = Duration::from_secs(120);

/// What happens to the disk of the first broker while all brokers are down.
type Loss = fn(&mut Cluster);

/// A cluster with [`MESSAGES`] on two brokers. The first one was in sync last, has lost a disk, and runs alone.
fn without_disk(kind: Kind, min_insync_replicas: usize, lose: Loss) -> Cluster {
    let (release, version) = releases::named();
    let mut settings = Settings::new(kind, 1, 0).at_version(version);
    settings.brokers = vec![release; 2];
    let mut cluster = Cluster::format(&settings);
    give_second_disk(&cluster);
    cluster.start_nodes();
    let servers = cluster.bootstrap_servers();
    create_topic(&servers, "101:102", min_insync_replicas);
    let acknowledged = cluster.folder().join("acknowledged");
    let count = MESSAGES.to_string();
    let file = acknowledged.display().to_string();
    let mut produce = helper("Produce", &[&servers, TOPIC, &count, "1000", &file]);
    produce.stdin(Stdio::null());
    let printed = run_to_end("the helper program Produce", produce);
    assert!(printed.contains("failures 0"), "{printed}");
    for index in [1, 0] {
        cluster.brokers[index].stop(TIMEOUT);
    }
    lose(&mut cluster);
    cluster.brokers[0].start();
    // It announced the first one when the topic was created.
    wait_for("the empty replica to be announced", TIMEOUT, || {
        let log = cluster.brokers[0].log_text();
        let announced = log.matches("sending 1 assignments").count();
        (announced >= 2).then_some(()).ok_or(format!("{announced}"))
    });
    cluster.brokers[0].wait_until_started(2);
    cluster
}

/// Messages that are left of [`MESSAGES`] once both brokers are back.
fn count_remaining_messages(kind: Kind, min_insync_replicas: usize, lose: Loss) -> usize {
    let mut cluster = without_disk(kind, min_insync_replicas, lose);
    let servers = cluster.bootstrap_servers();
    cluster.brokers[1].start();
    cluster.brokers[1].wait_until_started(2);
    let mut admin = Admin::start(&servers);
    let partitions = wait_for("the topic", TIMEOUT, || admin.topic());
    if partitions[0].leader.is_none() {
        run_election_from_status(&cluster.controllers[0]);
    }
    wait_for("both replicas to be in sync", TIMEOUT, || {
        let partitions = admin.topic()?;
        let is_whole = partitions[0].isr.len() == 2;
        is_whole.then_some(()).ok_or(format!("{partitions:?}"))
    });
    end_offset(&servers)
}

/// The first broker has two log directories, as [`Loss`] may take one away.
fn give_second_disk(cluster: &Cluster) {
    let node = &cluster.brokers[0];
    let first = node.folder.join("data").display().to_string();
    let second = node.folder.join("data-2").display().to_string();
    let properties = fs::read_to_string(node.properties()).expect("the broker's properties");
    let both = format!("log.dirs={first},{second}");
    let changed = properties.replace(&format!("log.dirs={first}"), &both);
    fs::write(node.properties(), changed).expect("the broker's properties");
    let mut format = kraftd("storage");
    format.args(["format", "--ignore-formatted", "--cluster-id"]);
    format.arg(&cluster.cluster_id).arg("--config");
    format.arg(node.properties());
    run_to_end("kraftd storage format", format);
}

fn create_topic(servers: &str, replicas: &str, min_insync_replicas: usize) {
    let mut command = tool("TopicCommand", servers);
    command.args(["--create", "--topic", TOPIC]);
    command.args(["--replica-assignment", replicas, "--config"]);
    command.arg(format!("min.insync.replicas={min_insync_replicas}"));
    run_to_end("kafka-topics --create", command);
}

/// Runs the command that `kraftd status` gives for the partition.
fn run_election_from_status(controller: &Node) {
    let advice = text(&status(controller, PATIENT));
    println!("{advice}");
    let arguments = advice
        .lines()
        .find_map(|it| it.trim().strip_prefix("kraftd partition "));
    let mut command = kraftd("partition");
    command.args(
        arguments
            .unwrap_or_else(|| panic!("no advice in {advice}"))
            .split(' '),
    );
    let printed = run_to_end("kraftd partition elect", command);
    assert!(printed.contains("1 partition got a leader"), "{printed}");
}

fn end_offset(servers: &str) -> usize {
    let mut command = tool("GetOffsetShell", servers);
    command.args(["--topic-partitions", &format!("{TOPIC}:0")]);
    let printed = run_to_end("kafka-get-offsets", command);
    let end = printed.trim().rsplit(':').next();
    let end = end.and_then(|end| end.parse().ok());
    end.unwrap_or_else(|| panic!("no offset in {printed}"))
}

fn tool(class: &str, servers: &str) -> std::process::Command {
    let class = format!("org.apache.kafka.tools.{class}");
    let mut command = java(RELEASE, &["-XX:TieredStopAtLevel=1"], &class);
    command.args(["--bootstrap-server", servers]);
    command
}

/// Both disks of the broker are replaced by one that is new.
fn replace(cluster: &mut Cluster) {
    let node = &cluster.brokers[0];
    keep_disk(node, "data");
    fs::remove_dir_all(node.folder.join("data-2")).expect("the second disk");
    node.replace_disk(&cluster.cluster_id);
}

/// The disk with the partition has failed, and is taken out of `log.dirs`.
fn take_away(cluster: &mut Cluster) {
    let node = &cluster.brokers[0];
    let has_partition = |disk: &str| node.folder.join(disk).join(format!("{TOPIC}-0")).is_dir();
    keep_disk(
        node,
        if has_partition("data") {
            "data-2"
        } else {
            "data"
        },
    );
}

/// Takes the other disk out of `log.dirs`.
fn keep_disk(node: &Node, kept: &str) {
    let properties = fs::read_to_string(node.properties()).expect("the broker's properties");
    let [first, second] = ["data", "data-2"].map(|name| node.folder.join(name));
    let both = format!("log.dirs={},{}", first.display(), second.display());
    let kept = format!("log.dirs={}", node.folder.join(kept).display());
    let changed = properties.replace(&both, &kept);
    assert_ne!(changed, properties, "log.dirs is changed");
    fs::write(node.properties(), changed).expect("the broker's properties");
}

/// The disk works again. What the broker has made in its place goes: Java does not start with two copies.
fn give_back(node: &Node) {
    let properties = fs::read_to_string(node.properties()).expect("the broker's properties");
    let mut lines = properties.lines();
    let kept = lines.find_map(|line| line.strip_prefix("log.dirs="));
    let kept = kept.expect("log.dirs");
    let empty = Path::new(kept).join(format!("{TOPIC}-0"));
    fs::remove_dir_all(empty).expect("the empty replica");
    if kept.ends_with("data-2") {
        // The metadata is in the first directory of `log.dirs`. Java does not start with a copy in any other.
        let metadata = Path::new(kept).join("__cluster_metadata-0");
        fs::remove_dir_all(metadata).expect("the metadata");
    }
    let both = ["data", "data-2"].map(|name| node.folder.join(name).display().to_string());
    let changed = properties.replace(
        &format!("log.dirs={kept}"),
        &format!("log.dirs={}", both.join(",")),
    );
    fs::write(node.properties(), changed).expect("the broker's properties");
}

/// The controller must know on which disk a replica is before one fails. Until metadata.version 3.7, brokers do not
/// report that.
#[test]
fn brokers_report_their_old_replicas_after_an_upgrade() {
    let _turn = shared_turn();
    let mut settings = Settings::new(Kind::Kraftd, 1, 1);
    settings.format_arguments = ["--release-version", "3.6-IV2"].map(str::to_owned).to_vec();
    let mut cluster = Cluster::format(&settings);
    give_second_disk(&cluster);
    cluster.start_nodes();
    let servers = cluster.bootstrap_servers();
    create_topic(&servers, "101", 1);
    let mut upgrade = tool("FeatureCommand", &servers);
    upgrade.args(["upgrade", "--metadata", "4.3-IV0"]);
    run_to_end("kafka-features upgrade", upgrade);
    wait_for("the replica to be reported", TIMEOUT, || {
        let log = cluster.brokers[0].log_text();
        let is_reported = log.contains("sending 1 assignments");
        is_reported.then_some(()).ok_or_else(String::new)
    });
}

#[test]
fn messages_are_available_again_when_their_disk_returns() {
    let _turn = shared_turn();
    let mut cluster = without_disk(Kind::Kraftd, 1, take_away);
    let broker = &mut cluster.brokers[0];
    broker.stop(TIMEOUT);
    give_back(broker);
    broker.start();
    broker.wait_until_started(3);
    assert_eq!(end_offset(&cluster.bootstrap_servers()), MESSAGES);
}

#[test]
fn a_replaced_disk_of_the_last_isr_member_empties_no_replica() {
    let _turn = shared_turn();
    assert_eq!(count_remaining_messages(Kind::Kraftd, 1, replace), MESSAGES);
    assert_eq!(
        count_remaining_messages(Kind::Java(releases::named().0), 1, replace),
        0
    );
}

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn a_failed_disk_in_a_rolling_restart_loses_no_acknowledged_message() {
    let _turn = shared_turn();
    assert_eq!(
        count_remaining_messages(Kind::Kraftd, 2, take_away),
        MESSAGES
    );
    assert_eq!(
        count_remaining_messages(Kind::Java(releases::named().0), 2, take_away),
        0
    );
}
