//! A metadata directory belongs to one kind of controller at a time. kraftd takes over the directory of a Java
//! controller. Java can use it again only after an export, and never votes with an empty log.

use std::{collections::BTreeSet, fs, time::Duration};

use testing::limit::RunInTime;

use super::{
    admin_load::{AUTHORIZER, commit, subject},
    cluster::{
        Cluster, ELECTION_TIMEOUT, Kind, LOG4J, Node, SMALL_JVM, START_TIMEOUT, Settings, java,
        kraftd, shared_turn,
    },
    kafka::RELEASE,
    load::Load,
    metadata_log,
    process::Process,
    requests,
};

const TOPIC: &str = "orders";
const STOP_TIMEOUT: Duration = Duration::from_secs(30);

/// Java tries to open its first log segment, but in our directories that path is a folder.
#[test]
fn java_rejects_a_directory_of_kraftd() {
    let _turn = shared_turn();
    let mut settings = Settings::new(Kind::Kraftd, 1, 0);
    settings.format_arguments = vec!["--release-version".to_owned(), "3.9-IV0".to_owned()];
    let mut cluster = Cluster::start(&settings);
    cluster.write("log.retention.ms", "86400000");
    let written = cluster.wait_for_leader(ELECTION_TIMEOUT).high_watermark;
    cluster.controllers[0].stop(STOP_TIMEOUT);
    let log4j = cluster.folder().join("log4j.properties");
    fs::write(&log4j, LOG4J).expect("writes");
    let log4j = format!("-Dlog4j.configuration=file:{}", log4j.display());
    for release in ["3.9.2", "4.1.2", RELEASE] {
        let node = &cluster.controllers[0];
        let mut options = SMALL_JVM.to_vec();
        options.push(&log4j);
        let mut command = java(release, &options, "kafka.Kafka");
        command.arg(node.properties()).current_dir(&node.folder);
        let log = node.folder.join(format!("java-{release}.log"));
        let mut process = Process::start(&format!("Kafka {release}"), command, &log);
        let status = process.wait_for_end(START_TIMEOUT);
        let printed = fs::read_to_string(&log).expect("its log");
        assert!(!status.success(), "Kafka {release}: {printed}");
        assert!(
            printed.contains("00000000000000000000.log: Is a directory"),
            "Kafka {release}: {printed}"
        );
    }
    cluster.controllers[0].start();
    let after = cluster.wait_for_leader(START_TIMEOUT).high_watermark;
    assert!(
        after > written,
        "{after} is not beyond {written}: records are gone"
    );
    // The oldest release reads the exported files in its own way.
    for kind in [Kind::Java("3.9.2"), Kind::Kraftd] {
        let before = cluster.wait_for_leader(START_TIMEOUT).high_watermark;
        change_kind(&mut cluster.controllers[0], kind);
        let after = cluster.wait_for_leader(START_TIMEOUT).high_watermark;
        assert!(after > before, "{kind:?}: {after} is not beyond {before}");
    }
}

#[test]
fn a_quorum_moves_from_java_to_kraftd_and_back() {
    move_to_kraftd_and_back(false);
}

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn a_quorum_with_voters_in_the_log_moves_to_kraftd_and_back() {
    move_to_kraftd_and_back(true);
}

/// Each controller in turn becomes kraftd on its own directory, and then Java again, while messages flow. Before each
/// restart, the leader of the moment writes a topic, a configuration, a quota, a SCRAM user and an ACL.
fn move_to_kraftd_and_back(voters_in_log: bool) {
    let _turn = shared_turn();
    let mut settings = Settings::new(Kind::Java(RELEASE), 3, 1);
    settings.voters_in_log = voters_in_log;
    settings.controller_properties = AUTHORIZER.map(str::to_owned).to_vec();
    settings.broker_properties = settings.controller_properties.clone();
    let mut cluster = Cluster::format_quickly(&settings);
    cluster.brokers[0].add_property("offsets.topic.replication.factor=1");
    cluster.start_nodes();
    let request = requests::create(vec![requests::topic(TOPIC, 3, 1)], false);
    commit(&cluster, 7, &request);
    let mut load = Load::start(&cluster, TOPIC, 100, 100);
    load.wait_until_consumed_more(10);
    let (mut written, mut names) = (Vec::new(), Vec::new());
    let mut compare_logs = |cluster: &Cluster| {
        let leader = cluster.wait_for_leader(ELECTION_TIMEOUT).index;
        let now = metadata_log::fetch(cluster.controllers[leader].port, &cluster.cluster_id);
        assert!(now.starts_with(&written), "committed records are gone");
        written = now;
    };
    for kind in [Kind::Kraftd, Kind::Java(RELEASE)] {
        for index in 0..3 {
            let name = format!("step-{}", names.len());
            write_one_of_each(&cluster, &name);
            names.push(name);
            compare_logs(&cluster);
            change_kind(&mut cluster.controllers[index], kind);
            cluster.wait_until_caught_up(index);
        }
        load.wait_until_consumed_more(10);
    }
    let messages = load.finish();
    compare_logs(&cluster);
    let records = metadata_log::records(&written);
    for name in &names {
        let kinds: BTreeSet<&str> = records
            .iter()
            .filter(|(_, record)| subject(record) == Some(name.as_str()))
            .map(|(_, record)| record.name())
            .collect();
        assert_eq!(kinds.len(), 5, "the records about {name}: {kinds:?}");
    }
    if voters_in_log {
        cluster.wait_for_voters(&[0, 1, 2]);
    }
    const OF_THE_LOG: [&str; 4] = [
        "__cluster_metadata",
        "kafka.raft",
        "storage",
        "FaultHandler",
    ];
    for node in &cluster.controllers {
        let log = node.log_text();
        let errors = log.lines().filter(|line| line.contains(" ERROR "));
        let errors = errors.filter(|line| OF_THE_LOG.iter().any(|word| line.contains(word)));
        let errors: Vec<&str> = errors.collect();
        assert!(errors.is_empty(), "node {}: {errors:#?}", node.id);
    }
    println!(
        "voters in the log: {voters_in_log}; {} restarts, each after a topic, a configuration, a quota, a SCRAM user and an \
         ACL; {} records unchanged; {messages} messages, none failed or lost",
        names.len(),
        records.len()
    );
}

/// Commits a topic, a configuration, a quota, a SCRAM user and an ACL, all with this name.
fn write_one_of_each(cluster: &Cluster, name: &str) {
    let topic = requests::create(vec![requests::topic(name, 1, 1)], false);
    let change = [("retention.ms", requests::SET, Some("86400000"))];
    let config = requests::alter((requests::TOPIC, name), &change, false);
    let rate = [("producer_byte_rate", Some(1e6))];
    let quota = requests::quota(&[("user", Some(name))], &rate, false);
    commit(cluster, 7, &topic);
    commit(cluster, 1, &config);
    commit(cluster, 1, &quota);
    commit(cluster, 0, &requests::upsert_scram(name, 1, 4_096));
    commit(cluster, 3, &requests::allow_reading(name, name));
}

/// Restarts a controller as one of the other kind, on its own directory.
pub fn change_kind(node: &mut Node, kind: Kind) {
    let export = |node: &Node| {
        let mut command = kraftd("storage");
        command.args(["export", "-c"]).arg(node.properties());
        command.output_in_time().expect("kraftd runs")
    };
    if kind != Kind::Kraftd {
        let refused = export(node);
        let reason = String::from_utf8_lossy(&refused.stderr);
        assert!(
            reason.contains("Failed to acquire lock"),
            "it runs: {reason}"
        );
    }
    assert!(node.stop(STOP_TIMEOUT).code().is_some());
    if kind != Kind::Kraftd {
        let exported = export(node);
        assert!(exported.status.success(), "{exported:?}");
    }
    node.kind = kind;
    node.start();
}

#[test]
fn a_second_node_cannot_use_the_same_directory() {
    let _turn = shared_turn();
    let cluster = Cluster::start(&Settings::new(Kind::Kraftd, 1, 0));
    let node = &cluster.controllers[0];
    let seconds = [
        ("kafka", java(RELEASE, SMALL_JVM, "kafka.Kafka")),
        ("kraftd", kraftd("server")),
    ];
    for (name, mut command) in seconds {
        command.arg(node.properties()).current_dir(&node.folder);
        let log = node.folder.join(format!("second-{name}.log"));
        let mut second = Process::start(name, command, &log);
        assert!(!second.wait_for_end(START_TIMEOUT).success(), "{name}");
        let printed = fs::read_to_string(&log).expect("its log");
        let refusal = "Failed to acquire lock on file .lock in";
        assert!(printed.contains(refusal), "{name}: {printed}");
    }
    cluster.write("log.retention.ms", "86400000");
}
