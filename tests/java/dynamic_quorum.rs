//! A quorum with its voters in the log, from Kafka's sample files (`samples/`). One controller begins and two join.
//! Then the leader is removed and disks are replaced, while messages flow and the metadata changes.

use std::{
    fs::{self, Permissions},
    os::unix::fs::{PermissionsExt, symlink},
    path::PathBuf,
    time::Duration,
};

use kraftd::protocol::Uuid;

use super::{
    admin_load::{AdminLoad, commit},
    cluster::{Cluster, ELECTION_TIMEOUT, Kind, Node, SMALL_JVM, Settings, java, turn},
    kafka::{self, RELEASE, main_class},
    load::Load,
    process::wait_for,
    requests,
    tool_runner::ToolRunner,
};

const CONTROLLER: &str = include_str!("samples/controller.properties");
const BROKER: &str = include_str!("samples/broker.properties");
const BOTH_ROLES: &str = include_str!("samples/server.properties");

const TOPIC: &str = "orders";
const STOP_TIMEOUT: Duration = Duration::from_secs(120);

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn a_quorum_grows_from_kafkas_file_for_a_controller() {
    let _turn = turn();
    let mut cluster = Cluster::unformatted(&Settings::new(Kind::Kraftd, 3, 1));
    format(
        &cluster,
        &cluster.controllers[0],
        CONTROLLER,
        &["--standalone"],
    );
    format(&cluster, &cluster.brokers[0], BROKER, &[]);
    cluster.controllers[0].start();
    cluster.brokers[0].start();
    cluster.brokers[0].wait_until_started(1);
    change_voters_under_load(&mut cluster, "controller.properties");
}

/// kraftd starts the broker of this file itself.
#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn a_quorum_grows_from_kafkas_file_with_both_roles() {
    let _turn = turn();
    let mut cluster = Cluster::unformatted(&Settings::new(Kind::Kraftd, 3, 1));
    format(
        &cluster,
        &cluster.controllers[0],
        BOTH_ROLES,
        &["--standalone"],
    );
    let home = kafka_home(&cluster);
    let first = &mut cluster.controllers[0];
    first.arguments = vec!["--with-java-broker".into(), home.into()];
    first.start();
    // With both roles, only the broker logs this line.
    first.wait_until_started(1);
    change_voters_under_load(&mut cluster, "server.properties");
    assert!(cluster.controllers[0].stop(STOP_TIMEOUT).success());
}

/// Gives a node a sample file and formats it. Only the id, the directory and the ports differ from the sample, and the
/// node listens on loopback only. The first controller is the only bootstrap server.
fn format(cluster: &Cluster, node: &Node, sample: &str, arguments: &[&str]) {
    let line = |line: &str| {
        let (key, value) = line.split_once('=')?;
        let controller = match key {
            "controller.quorum.bootstrap.servers" => &cluster.controllers[0],
            _ => node,
        };
        let value = match key {
            "node.id" => node.id.to_string(),
            "log.dirs" => node.folder.join("data").display().to_string(),
            _ => value
                .replace("://:", "://localhost:")
                .replace(":9093", &format!(":{}", controller.port))
                .replace(":9092", &format!(":{}", cluster.brokers[0].port)),
        };
        Some(format!("{key}={value}\n"))
    };
    node.write_properties(&sample.lines().filter_map(line).collect::<String>());
    let arguments: Vec<String> = arguments.iter().map(|word| (*word).to_owned()).collect();
    node.format(&cluster.cluster_id, &arguments);
}

/// Returns a folder with as much of a Java Kafka as kraftd needs to start a broker.
fn kafka_home(cluster: &Cluster) -> PathBuf {
    let home = cluster.folder().join("kafka");
    fs::create_dir_all(home.join("bin")).expect("creates");
    let jars = kafka::classpath(RELEASE);
    symlink(jars.trim_end_matches("/*"), home.join("libs")).expect("links");
    let command = java(RELEASE, SMALL_JVM, "kafka.Kafka");
    let words = command.get_args().map(|it| format!("'{}'", it.display()));
    let words: Vec<String> = words.collect();
    let script = home.join("bin/kafka-server-start.sh");
    let text = format!("#!/bin/sh\nexec java {} \"$@\"\n", words.join(" "));
    fs::write(&script, text).expect("writes");
    fs::set_permissions(&script, Permissions::from_mode(0o755)).expect("makes it executable");
    home
}

fn change_voters_under_load(cluster: &mut Cluster, first_file: &str) {
    let mut tool = QuorumTool(ToolRunner::start(RELEASE));
    let request = requests::create(vec![requests::topic(TOPIC, 3, 1)], false);
    commit(cluster, 7, &request);
    let mut load = Load::start(cluster, TOPIC, 100, 200);
    let admin = AdminLoad::start(cluster, 5);
    let mut reach = |cluster: &Cluster, voters: &[usize]| {
        cluster.wait_for_voters(voters);
        admin.wait_for_more(4);
        load.wait_until_consumed_more(100);
    };
    reach(cluster, &[0]);

    // The second controller is added with Kafka's tool, and the third one adds itself.
    for node in &cluster.controllers[1..] {
        format(cluster, node, CONTROLLER, &["--no-initial-controllers"]);
    }
    cluster.controllers[1].start();
    tool.add(cluster, 1);
    reach(cluster, &[0, 1]);
    cluster.controllers[2].add_property("controller.quorum.auto.join.enable=true");
    cluster.controllers[2].start();
    reach(cluster, &[0, 1, 2]);

    // The leader is the only controller that the broker's file names.
    let first = cluster.wait_for_leader(ELECTION_TIMEOUT);
    assert_eq!(first.index, 0, "there was an election");
    tool.remove(cluster, 0, cluster.controllers[0].directory_id());
    wait_for("another leader", ELECTION_TIMEOUT, || {
        match cluster.wait_for_leader(ELECTION_TIMEOUT).index {
            0 => Err(cluster.controller_tails()),
            _ => Ok(()),
        }
    });
    reach(cluster, &[1, 2]);
    tool.add(cluster, 0);
    reach(cluster, &[0, 1, 2]);

    // Kafka's tool replaces the second voter, and the third one replaces itself.
    for index in [1, 2] {
        let old = cluster.controllers[index].directory_id();
        cluster.controllers[index].kill();
        cluster.controllers[index].replace_disk(&cluster.cluster_id);
        cluster.controllers[index].start();
        if index == 1 {
            tool.remove(cluster, index, old);
            tool.add(cluster, index);
        }
        reach(cluster, &[0, 1, 2]);
    }

    let messages = load.finish();
    let writes = admin.check(cluster);
    // The broker has followed every leader if it has the newest topic.
    let request = requests::create(vec![requests::topic("last", 1, 1)], false);
    commit(cluster, 7, &request);
    let folders = [
        cluster.brokers[0].folder.join("data/last-0"),
        cluster.controllers[0].folder.join("data/broker/last-0"),
    ];
    wait_for("the broker's partition", ELECTION_TIMEOUT, || {
        let is_there = folders.iter().any(|folder| folder.exists());
        is_there.then_some(()).ok_or("it is missing".to_owned())
    });
    let epoch = cluster.wait_for_leader(ELECTION_TIMEOUT).epoch;
    println!(
        "{first_file}: 2 controllers joined, the leader was removed, 2 disks were replaced; epochs {} to {epoch}; \
         {writes} acknowledged writes and {messages} messages, all there",
        first.epoch
    );
}

/// `kafka-metadata-quorum.sh`.
struct QuorumTool(ToolRunner);

impl QuorumTool {
    fn add(&mut self, cluster: &Cluster, index: usize) {
        let node = &cluster.controllers[index];
        let file = node.properties().display().to_string();
        let words = ["--command-config", &file, "add-controller"];
        self.run(cluster, &words, &format!("Added controller {}", node.id));
    }

    fn remove(&mut self, cluster: &Cluster, index: usize, directory_id: Uuid) {
        let id = cluster.controllers[index].id;
        let words = [
            "remove-controller",
            &format!("--controller-id={id}"),
            &format!("--controller-directory-id={directory_id}"),
        ];
        self.run(cluster, &words, &format!("Removed KRaft controller {id}"));
    }

    /// Repeats the command until it succeeds: the leader refuses a controller that has not caught up.
    fn run(&mut self, cluster: &Cluster, words: &[&str], expected: &str) {
        let bootstrap = format!(
            "--bootstrap-controller={}",
            cluster.controllers[0].address()
        );
        let mut arguments = vec![bootstrap];
        arguments.extend(words.iter().map(|word| (*word).to_owned()));
        wait_for(expected, ELECTION_TIMEOUT, || {
            let said = self
                .0
                .run(main_class("kafka-metadata-quorum", RELEASE), &arguments);
            match said.code == 0 && said.stdout.contains(expected) {
                true => Ok(()),
                false => Err(said.to_string()),
            }
        });
    }
}
