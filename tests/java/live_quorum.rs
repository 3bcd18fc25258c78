//! `kraftd check --cluster`: says of a running quorum whether kraftd can replace its controllers.

use std::{fs, path::PathBuf, time::Duration};

use kraftd::protocol::api::Response;
use testing::limit::RunInTime;

use super::{
    admin_load::{AUTHORIZER, AdminLoad, commit},
    cluster::{
        Cluster, ELECTION_TIMEOUT, Kind, Node, SMALL_JVM, START_TIMEOUT, Settings, java, kraftd,
        turn,
    },
    kafka::{NEWEST_VERSION, RELEASE},
    load::helper,
    process::{Process, free_port, tail, wait_for},
    requests,
    tool_runner::ToolRunner,
};

const CAN: &str = "kraftd can replace the controllers of this quorum.\n";
const CANNOT: &str = "kraftd cannot replace the controllers of this quorum yet.\n";
const TOO_OLD: &str = "runs Kafka 3.3 to 3.8. Upgrade the controllers to 3.9 or later";
const STOP_TIMEOUT: Duration = Duration::from_secs(60);

/// Checks the quorum by way of this controller, and compares the exit code and parts of the output.
#[track_caller]
fn assert_verdict(case: &str, node: &Node, can_replace: bool, parts: &[&str]) {
    let mut command = kraftd("check");
    command.args(["--cluster", &node.address().to_string()]);
    let output = command.output_in_time().expect("kraftd runs");
    let said = [output.stdout, output.stderr].concat();
    let said = String::from_utf8_lossy(&said);
    print!("--- {case}\n{said}");
    assert_eq!(
        output.status.code(),
        Some(i32::from(!can_replace)),
        "{said}"
    );
    assert_eq!(said.ends_with(CAN), can_replace, "{said}");
    assert!(!said.contains("not checked"), "{said}");
    for part in parts {
        assert!(said.contains(part), "no `{part}` in:\n{said}");
    }
}

fn start(settings: &Settings) -> Cluster {
    let mut cluster = Cluster::format_quickly(settings);
    cluster.start_nodes();
    cluster
}

fn create_topic(cluster: &Cluster, name: &str) {
    let request = requests::create(vec![requests::topic(name, 3, 1)], false);
    commit(cluster, 7, &request);
}

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn check_confirms_that_a_java_quorum_can_be_replaced() {
    let _turn = turn();
    // There is a snapshot soon, and the log after it.
    let settings = Settings::new(Kind::Java(RELEASE), 1, 0)
        .with("metadata.log.max.record.bytes.between.snapshots=1");
    let cluster = start(&settings.with(AUTHORIZER[0]).with(AUTHORIZER[1]));
    let node = &cluster.controllers[0];
    cluster.fake_broker(101);
    create_topic(&cluster, "orders");
    let summary = &format!("metadata.version {NEWEST_VERSION}: 1 broker, 1 topic, 3 partitions.");
    assert_verdict("static voters", node, true, &[summary]);

    let words = format!(
        "--bootstrap-controller {} upgrade --feature kraft.version=1",
        node.address()
    );
    let upgraded = ToolRunner::start(RELEASE).run_script("kafka-features", &words);
    assert!(
        upgraded.stdout.contains("kraft.version was upgraded to 1"),
        "{upgraded}"
    );
    commit(&cluster, 3, &requests::allow_reading("alice", "orders"));
    let warning =
        "warning: the metadata has 1 ACL. Configure kraftd with the authorizer.class.name";
    assert_verdict("voters in the log, an ACL", node, true, &[warning]);
}

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn check_names_the_way_for_a_voter_that_is_a_broker() {
    let _turn = turn();
    let mut cluster = Cluster::unformatted(&Settings::new(Kind::Java(RELEASE), 1, 0));
    let node = &mut cluster.controllers[0];
    let (controller, broker) = (node.address(), free_port());
    node.add_property(&format!(
        "process.roles=broker,controller\n\
         listeners=CONTROLLER://{controller},PLAINTEXT://127.0.0.1:{broker}\n\
         listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT"
    ));
    node.format(&cluster.cluster_id, &[]);
    node.start();
    node.wait_until_started(1);
    let node = &cluster.controllers[0];
    create_topic(&cluster, "orders");
    let way = "warning: some nodes have both roles (1). Stop all nodes with both roles, and run `kraftd adopt FILE`";
    assert_verdict("both roles", node, true, &[way]);
}

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn check_refuses_controllers_of_old_releases() {
    let _turn = turn();
    let mut settings = Settings::new(Kind::Java("3.2.3"), 1, 0);
    // This release has no such option yet.
    settings.format_arguments.clear();
    let mut cluster = Cluster::format(&settings);
    cluster.controllers[0].start();
    cluster.controllers[0].wait_until_started(1);
    let reason = "runs Kafka 3.0 to 3.2, in which KRaft was a preview";
    assert_verdict("3.2.3", &cluster.controllers[0], false, &[reason]);

    // An upgrade that is not complete. The old controller follows at first, and then the new one does.
    let mut settings = Settings::new(Kind::Java("3.9.2"), 3, 0).at_version("3.8-IV0");
    settings.voters[2] = Kind::Java("3.8.1");
    let mut cluster = Cluster::format_quickly(&settings);
    cluster.controllers[..2].iter_mut().for_each(Node::start);
    let leader = cluster.wait_for_leader(START_TIMEOUT).index;
    cluster.controllers[2].start();
    cluster.wait_until_caught_up(2);
    let (new, old) = (1 - leader, 2);
    assert_verdict("3.8.1", &cluster.controllers[old], false, &[TOO_OLD]);
    let reason = format!("error: controller 3 {TOO_OLD}");
    let node = &cluster.controllers[new];
    assert_verdict("3.8.1 follows 3.9.2", node, false, &[&reason, CANNOT]);
    cluster.controllers[new].kill();
    cluster.write("log.retention.ms", "86400000");
    cluster.controllers[leader].kill();
    cluster.controllers[new].start();
    wait_for("a follower of the old controller", START_TIMEOUT, || {
        let log = cluster.controllers[new].log_text();
        let follows = log.contains("leader is 3");
        follows
            .then_some(())
            .ok_or_else(|| cluster.controller_tails())
    });
    let reason = format!("Its leader, controller 3, {TOO_OLD}");
    assert_verdict(
        "3.8.1 leads 3.9.2",
        &cluster.controllers[new],
        false,
        &[&reason],
    );
}

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn check_refuses_levels_that_kraftd_does_not_support() {
    let _turn = turn();
    let old = Settings::new(Kind::Java("3.9.2"), 1, 0).at_version("3.3-IV0");
    let unstable = Settings::new(Kind::Java(RELEASE), 1, 0)
        .at_version("4.5-IV0")
        .with("unstable.feature.versions.enable=true");
    for (settings, level) in [(old, 4), (unstable, 34)] {
        let cluster = Cluster::start(&settings);
        cluster.controllers[0].wait_until_started(1);
        let reason = format!("metadata.version is finalized at level {level}, but kraftd supports");
        let case = &settings.format_arguments[1];
        assert_verdict(case, &cluster.controllers[0], false, &[&reason, CANNOT]);
    }
}

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn check_refuses_a_java_class_in_the_settings() {
    let _turn = turn();
    let cluster = Cluster::format_quickly(&Settings::new(Kind::Java(RELEASE), 1, 0));
    let setting = "create.topic.policy.class.name=AnyTopic";
    cluster.controllers[0].add_property(setting);
    let node = &cluster.controllers[0];
    let command = helper("kafka.Kafka", &[&node.properties().display().to_string()]);
    let _process = Process::start("the controller", command, &node.log());
    node.wait_until_started(1);
    assert_verdict("a policy", node, false, &[setting, CANNOT]);
}

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn check_refuses_a_migration_from_zookeeper() {
    let _turn = turn();
    let port = free_port();
    let settings = Settings::new(Kind::Java("3.9.2"), 1, 0)
        .at_version("3.9-IV0")
        .with("zookeeper.metadata.migration.enable=true")
        .with(&format!("zookeeper.connect=127.0.0.1:{port}"))
        .with("zookeeper.connection.timeout.ms=120000")
        .with("inter.broker.listener.name=PLAINTEXT")
        .with("listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT");
    let mut cluster = Cluster::format(&settings);
    let file = cluster.folder().join("zookeeper.properties");
    let text = format!(
        "dataDir={}\nclientPortAddress=127.0.0.1\nclientPort={port}\nadmin.enableServer=false\n",
        cluster.folder().join("zookeeper").display()
    );
    fs::write(&file, text).expect("writes");
    let mut command = java(
        "3.9.2",
        SMALL_JVM,
        "org.apache.zookeeper.server.ZooKeeperServerMain",
    );
    command.arg(&file);
    let _zookeeper = Process::start("ZooKeeper", command, &file.with_extension("log"));
    let node = &mut cluster.controllers[0];
    node.start();
    node.wait_until_started(1);
    let reason = "the cluster is migrating from ZooKeeper";
    assert_verdict("a migration", node, false, &[reason, CANNOT]);
}

/// Follows a Java controller with a real broker, through restarts of both, until a level is raised too far.
#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn check_follows_a_java_quorum_until_it_cannot_be_replaced() {
    let _turn = turn();
    let mut settings = Settings::new(Kind::Java(RELEASE), 1, 1)
        .with("unstable.feature.versions.enable=true")
        .with(AUTHORIZER[0])
        .with(AUTHORIZER[1]);
    settings.broker_properties = settings.controller_properties.clone();
    let mut cluster = start(&settings.with("metadata.log.max.record.bytes.between.snapshots=500"));
    let mut follower = Follower::start(&cluster);
    let admin = AdminLoad::start(&cluster, 5);
    create_topic(&cluster, "orders");
    commit(&cluster, 3, &requests::allow_reading("alice", "orders"));
    cluster.write("log.retention.ms", "86400000");
    let allocate = requests::allocate(200, cluster.fake_broker(200));
    cluster.ask_leader(0, &allocate, |answer| {
        matches!(answer, Response::AllocateProducerIds(answer) if answer.error_code.is_ok())
    });
    // This broker does not support the level at the end.
    cluster.ask_leader(
        0,
        &requests::unregister(200),
        |answer| matches!(answer, Response::UnregisterBroker(answer) if answer.error_code.is_ok()),
    );
    follower.wait_for_a_snapshot();
    cluster.brokers[0].stop(STOP_TIMEOUT);
    follower.wait_for_a_snapshot();
    cluster.brokers[0].start();
    cluster.brokers[0].wait_until_started(2);
    follower.wait_for_a_snapshot();
    cluster.controllers[0].kill();
    cluster.controllers[0].start();
    admin.wait_for_more(10);
    follower.wait_for_a_snapshot();
    let upgrade = requests::update_features(&[("metadata.version", 34, 1)], false);
    cluster.ask_leader(
        1,
        &upgrade,
        |answer| matches!(answer, Response::UpdateFeatures(answer) if answer.error_code.is_ok()),
    );
    let status = follower.process.wait_for_end(ELECTION_TIMEOUT);
    let said = follower.said();
    let last = said.lines().last().unwrap_or_default();
    println!(
        "--- --follow\n{} snapshots equal to the log, then: {last}",
        follower.snapshots()
    );
    assert_eq!(status.code(), Some(1), "{said}");
    assert!(last.contains("finalized at level 34"), "{said}");
}

/// A running `kraftd check --cluster --follow`.
pub struct Follower {
    process: Process,
    output: PathBuf,
}

impl Follower {
    /// Names all controllers. The quorum must have a leader.
    pub fn start(cluster: &Cluster) -> Follower {
        let addresses = cluster
            .controllers
            .iter()
            .map(|it| it.address().to_string());
        let addresses: Vec<String> = addresses.collect();
        let mut command = kraftd("check");
        command.args(["--cluster", &addresses.join(","), "--follow"]);
        let output = cluster.folder().join("follow.log");
        let process = Process::start("kraftd check --follow", command, &output);
        Follower { process, output }
    }

    fn said(&self) -> String {
        fs::read_to_string(&self.output).expect("its output")
    }

    /// Returns how many snapshots it has found equal to its own replay.
    pub fn snapshots(&self) -> usize {
        let said = self.said();
        said.matches("matches the metadata that kraftd has replayed")
            .count()
    }

    /// Waits until it has compared a snapshot that was begun after this call.
    #[track_caller]
    pub fn wait_for_a_snapshot(&mut self) {
        // The next one may have been written already.
        let target = self.snapshots() + 2;
        wait_for("a snapshot that equals the log", START_TIMEOUT, || {
            assert_eq!(self.process.ended(), None, "{}", self.said());
            match self.snapshots() >= target {
                true => Ok(()),
                false => Err(tail(&self.output)),
            }
        });
    }
}
