//! `kraftd adopt` and what leads to it, on a directory like one of Java. tests/java/adoption.rs uses real clusters.

mod edits;

use std::{fs, os::unix::fs::symlink, path::PathBuf, process::Stdio};

use kraftd::{
    log::lost_majority::Survivor,
    protocol::{
        Epoch, NodeId, Offset,
        api::Response,
        control_records::ControlRecord,
        messages::{
            unregister_broker::UnregisterBrokerRequest,
            update_features::{FeatureUpdateKey, UpdateFeaturesRequest},
        },
        record_batch::RecordBatch,
        records::{
            FeatureLevelRecord, MetadataRecord, RegisterBrokerRecord, ZkMigrationStateRecord,
        },
    },
};
use testing::{
    client::Client,
    limit::{RunInTime, WaitInTime},
    process::new_command,
};

use crate::cli::home::{self, Node, START, text};

const FILE: &str = "config/kraft/server.properties";
const KRAFTD: &str = "bin/kraftd";
const SEGMENT: &str = "00000000000000000000.log";
const BROKER: &str = "#!/bin/sh\necho the broker runs\nexec sleep 600\n";

/// A stopped Java node with both roles and one partition.
struct JavaNode {
    node: Node,
    kafka: PathBuf,
}

impl JavaNode {
    /// Its log has a metadata.version, its broker, and `further` records.
    fn new(id: usize, further: &[MetadataRecord]) -> JavaNode {
        let node = Node::new(id, FILE, "broker,controller", "PLAINTEXT://localhost:0,").formatted();
        let java_node = JavaNode {
            kafka: home::fake_kafka(node.home(), "3.9.2", BROKER),
            node,
        };
        let version = FeatureLevelRecord {
            name: "metadata.version".to_owned(),
            feature_level: 21,
            ..Default::default()
        };
        let records = [&[version.into(), broker(java_node.node.id)], further].concat();
        let batch =
            RecordBatch::of_records(Offset(0), Epoch(1), 7, records.iter().map(|it| (it, 0)))
                .expect("encodes");
        let vote = format!(
            r#"{{"leaderId":{},"leaderEpoch":1,"votedId":-1,"data_version":0}}"#,
            java_node.node.id
        );
        java_node.write(&format!("__cluster_metadata-0/{SEGMENT}"), batch.bytes());
        java_node.write("__cluster_metadata-0/quorum-state", vote.as_bytes());
        java_node.write(&format!("orders-0/{SEGMENT}"), b"messages");
        java_node
    }

    fn path(&self, name: &str) -> PathBuf {
        self.node.home().join("data").join(name)
    }

    fn write(&self, name: &str, bytes: &[u8]) {
        fs::create_dir_all(self.path(name).parent().expect("a folder")).expect("creates");
        fs::write(self.path(name), bytes).expect("writes");
    }

    /// Runs a command for the file, and checks its exit code and a part of its output.
    #[track_caller]
    fn says(&self, words: &[&str], code: i32, part: &str) {
        let mut command = self.node.command(&[words, &[FILE]].concat());
        let output = command
            .env("KAFKA_HOME", &self.kafka)
            .output_in_time()
            .expect("runs");
        let said = text(&output.stdout) + &text(&output.stderr);
        assert!(
            output.status.code() == Some(code) && said.contains(part),
            "{words:?}: {said}"
        );
    }

    /// Sets `log.dirs` to these folders of the home directory.
    fn use_dirs(&self, names: [&str; 2]) {
        let dirs = names.map(|name| self.node.home().join(name).display().to_string());
        self.node.write(&format!("log.dirs={}\n", dirs.join(",")));
    }

    /// Starts the node, calls `meanwhile` when its broker runs, and stops it.
    fn runs(&self, meanwhile: impl FnOnce()) {
        self.says(&[START, "-daemon"], 0, "");
        self.node
            .wait_until("the broker", || self.node.log().contains("the broker runs"));
        meanwhile();
        let id = format!("--node-id={}", self.node.id);
        let stopped = self.node.stop_with(&["--wait", "60", &id]);
        assert!(stopped.status.success(), "{stopped:?}");
    }

    /// Checks that an adoption is refused, and leaves the directory to Java.
    #[track_caller]
    fn refuses(&self, options: &[&str], reason: &str) {
        self.says(&[&[KRAFTD, "adopt"], options].concat(), 1, reason);
        assert!(
            self.path("__cluster_metadata-0").is_dir()
                && !self.path("kraftd-adopted.properties").exists()
        );
    }
}

fn broker(id: usize) -> MetadataRecord {
    RegisterBrokerRecord {
        broker_id: NodeId(id as i32),
        ..Default::default()
    }
    .into()
}

#[test]
fn a_node_is_adopted_started_and_given_back() {
    let java_node = JavaNode::new(700, &[]);
    let (id, controller) = (java_node.node.id, java_node.node.id + 100);
    for (words, code) in [
        (&[START][..], 1),
        (&[KRAFTD, "check"], 1),
        (&[KRAFTD, "split"], 0),
    ] {
        java_node.says(
            words,
            code,
            &format!("Stop all nodes with both roles, and run `kraftd adopt {FILE}`"),
        );
    }
    java_node.says(&[KRAFTD, "adopt", "--check"], 0, "nothing was changed");
    java_node.says(
        &[KRAFTD, "adopt"],
        0,
        &format!("controller.quorum.voters={controller}@localhost:"),
    );
    java_node.says(&[KRAFTD, "adopt"], 0, "is already adopted");
    java_node.says(&[KRAFTD, "check"], 0, "has the log of a Java controller");
    java_node.says(
        &[KRAFTD, "storage", "export", "-c"],
        1,
        "kraftd adopt --undo",
    );

    java_node.says(&[START, "-daemon"], 0, "");
    java_node.node.wait_until("the broker", || {
        java_node.node.log().contains("the broker runs")
    });
    java_node.says(
        &[KRAFTD, "status", "--timeout", "5s"],
        0,
        &format!("the leader is {controller}"),
    );
    java_node.says(&[KRAFTD, "adopt", "--undo"], 1, "is running");
    let generated = fs::read_to_string(java_node.path(&format!(
        "__cluster_metadata-{controller}/broker.properties"
    )));
    let generated = generated.expect("reads");
    for line in [
        format!("\nnode.id={id}\n"),
        format!("\nlog.dirs={}/data\n", java_node.node.home().display()),
    ] {
        assert!(generated.contains(&line), "{generated}");
    }
    let stopped = java_node
        .node
        .stop_with(&["--wait", "60", &format!("--node-id={id}")]);
    assert!(stopped.status.success(), "{stopped:?}");

    java_node.says(
        &[KRAFTD, "adopt", "--undo"],
        0,
        &format!("controller.quorum.voters={id}@localhost:"),
    );
    java_node.says(&[KRAFTD, "adopt", "--undo"], 0, "is not adopted");
    let vote =
        fs::read_to_string(java_node.path("__cluster_metadata-0/quorum-state")).expect("reads");
    assert!(
        !vote.contains(&controller.to_string()) && !vote.contains(r#""leaderEpoch":1,"#),
        "{vote}"
    );
    assert_eq!(
        fs::read(java_node.path(&format!("orders-0/{SEGMENT}"))).expect("reads"),
        b"messages"
    );
    assert!(
        !java_node
            .path(&format!("__cluster_metadata-{controller}"))
            .exists()
    );
}

#[test]
fn a_deleted_link_costs_no_log() {
    let java_node = JavaNode::new(707, &[]);
    let (link, segment) = (
        java_node.path("__cluster_metadata-0"),
        java_node.path(&format!("__cluster_metadata-0/{SEGMENT}")),
    );
    let records = fs::read(&segment).expect("reads");
    java_node.says(&[KRAFTD, "adopt"], 0, "run `kraftd install-scripts");
    fs::remove_file(&link).expect("deletes");
    fs::create_dir(&link).expect("a start of Java");
    java_node.says(
        &[KRAFTD, "adopt", "--undo"],
        1,
        "Java has probably run here with an empty log",
    );
    fs::remove_dir(&link).expect("deletes");
    java_node.says(&[KRAFTD, "adopt", "--undo"], 0, "Gave node");
    assert_eq!(fs::read(segment).expect("reads"), records);
}

#[test]
fn check_demands_the_new_ids_of_other_brokers() {
    let java_node = JavaNode::new(730, &[]);
    let (id, port) = (java_node.node.id, java_node.node.port);
    let voters = |id| format!("controller.quorum.voters={id}@localhost:{port}");
    let check = |voter, code, part: &str| {
        let file = format!(
            "process.roles=broker\nnode.id=1\ncontroller.listener.names=CONTROLLER\nlog.dirs=other\n\
             listeners=PLAINTEXT://localhost:0\n{}\n",
            voters(voter)
        );
        fs::write(java_node.node.home().join("broker"), file).expect("writes");
        java_node.says(&[KRAFTD, "check", "broker"], code, part);
    };
    check(id + 100, 1, "right only if that node is adopted");
    java_node.says(&[KRAFTD, "adopt"], 0, "Adopted node");
    check(id, 1, &format!("Set {}", voters(id + 100)));
    check(id + 100, 0, "");
}

#[test]
fn a_copy_of_an_adopted_log_is_read_without_the_note() {
    let java_node = JavaNode::new(731, &[]);
    java_node.says(&[KRAFTD, "adopt"], 0, "Adopted node");
    fs::remove_file(java_node.path("kraftd-adopted.properties")).expect("deletes");
    let log = Survivor::read(&java_node.path("")).expect("reads");
    assert_eq!(log.end.offset, Offset(2));
}

#[test]
fn a_kafka_without_its_start_script_is_refused() {
    let java_node = JavaNode::new(732, &[]);
    fs::remove_file(java_node.kafka.join("bin/kafka-server-start.sh")).expect("deletes");
    java_node.refuses(&[], "so the broker cannot start");
}

#[test]
fn a_keystore_that_cannot_be_loaded_is_refused() {
    let java_node = JavaNode::new(708, &[]);
    java_node.node.write(
        "listener.security.protocol.map=CONTROLLER:SSL,PLAINTEXT:PLAINTEXT\n\
         ssl.keystore.location=missing\n\
         ssl.keystore.password=x\n\
         ssl.truststore.location=missing\n",
    );
    java_node.refuses(&["--check"], "Failed to load SSL keystore");
}

#[test]
fn an_interrupted_command_must_be_repeated_before_a_start() {
    let java_node = JavaNode::new(701, &[]);
    let note = format!(
        "controller.id={}\nvoters=static\nstage=adopting\n",
        java_node.node.id + 500
    );
    java_node.write("kraftd-adopted.properties", note.as_bytes());
    for words in [&[START][..], &[KRAFTD, "check"]] {
        java_node.says(words, 1, &format!("`kraftd adopt {FILE}` has not finished"));
    }
    java_node.says(
        &[KRAFTD, "adopt"],
        0,
        &format!("The controller gets the id {}", java_node.node.id + 500),
    );
}

#[test]
fn the_controller_gets_no_id_of_a_broker() {
    let taken = 802;
    let java_node = JavaNode::new(702, &[broker(taken)]);
    java_node.refuses(
        &["--id-offset", "100"],
        "leads to the id of a broker or voter",
    );
    java_node.says(
        &[KRAFTD, "adopt"],
        0,
        &format!("stop each broker without a controller ({taken})"),
    );
    assert!(
        java_node
            .path(&format!("__cluster_metadata-{}", taken + 100))
            .is_dir()
    );
}

#[test]
fn an_unfinished_migration_from_zookeeper_is_refused() {
    let state = |zk_migration_state| {
        ZkMigrationStateRecord {
            zk_migration_state,
            ..Default::default()
        }
        .into()
    };
    let java_node = JavaNode::new(703, &[state(2), state(1)]);
    java_node.refuses(&[], "ends during a migration from ZooKeeper");
    fs::remove_dir_all(java_node.path("orders-0")).expect("deletes");
    java_node.node.write(&format!(
        "process.roles=controller\nlisteners=CONTROLLER://localhost:{}\n",
        java_node.node.port
    ));
    for words in [&[START][..], &[KRAFTD, "check"]] {
        java_node.says(words, 1, "ends during a migration from ZooKeeper");
    }
    JavaNode::new(704, &[state(1), state(3)]).says(&[KRAFTD, "adopt"], 0, "Adopted node");
}

#[test]
fn a_voter_without_a_broker_is_refused() {
    let java_node = JavaNode::new(705, &[]);
    let (id, port) = (java_node.node.id, java_node.node.port);
    java_node.node.write(&format!(
        "controller.quorum.voters={id}@localhost:{port},7@localhost:1\n"
    ));
    java_node.refuses(&[], "Not every static voter is also a broker (7)");
}

/// Java gives up the lock of its directory when its broker has stopped. Its controller still writes the log then.
#[test]
fn a_node_whose_log_is_still_open_is_refused() {
    let java_node = JavaNode::new(706, &[]);
    let java = java_node.kafka.join("bin/java");
    symlink("/bin/sh", &java).expect("links");
    let segment =
        fs::File::open(java_node.path(&format!("__cluster_metadata-0/{SEGMENT}"))).expect("opens");
    let mut command = new_command(java);
    command
        .args(["-c", "read line", "kafka.Kafka"])
        .arg(java_node.node.home().join(FILE));
    command.env("JMX_PORT", "9999");
    let mut stopping = command
        .stdin(Stdio::piped())
        .stdout(segment)
        .spawn()
        .expect("starts");
    java_node.refuses(&[], "is running");
    java_node.says(
        &[KRAFTD, "adopt", "--check"],
        0,
        "Java was started with JMX_PORT.",
    );
    drop(stopping.stdin.take());
    stopping.wait_in_time().expect("ends");
    java_node.says(&[KRAFTD, "adopt"], 0, "Adopted node");
}

#[test]
fn partitions_never_get_an_empty_log() {
    let java_node = JavaNode::new(710, &[]);
    fs::remove_file(java_node.path(&format!("__cluster_metadata-0/{SEGMENT}"))).expect("deletes");
    java_node.refuses(&[], "has no metadata log");
    java_node.refuses(&["--undo"], "has no metadata log");

    let java_node = JavaNode::new(711, &[]);
    java_node.says(&[KRAFTD, "adopt"], 0, "Adopted node");
    java_node.use_dirs(["new", "data"]);
    java_node.says(
        &[
            KRAFTD,
            "storage",
            "format",
            "-g",
            "-t",
            home::CLUSTER_ID,
            "-c",
        ],
        0,
        "",
    );
    for words in [&[START][..], &[KRAFTD, "adopt"], &[KRAFTD, "check"]] {
        java_node.says(words, 1, "Found unexpected metadata location");
    }
}

/// A link to itself stands in for the disk: each access fails.
#[test]
fn a_node_starts_with_a_failed_data_disk() {
    for (id, is_adopted) in [(712, true), (713, false)] {
        let java_node = JavaNode::new(id, &[]);
        symlink("failed", java_node.node.home().join("failed")).expect("links");
        java_node.use_dirs(["data", "failed/data"]);
        match is_adopted {
            true => java_node.says(&[KRAFTD, "adopt"], 0, "Adopted node"),
            false => fs::remove_dir_all(java_node.path("orders-0")).expect("deletes"),
        }
        java_node
            .runs(|| java_node.says(&[KRAFTD, "status", "--timeout", "5s"], 0, "the leader is"));
    }
}

#[test]
fn a_node_is_given_back_after_its_voter_has_moved_into_the_log() {
    let java_node = JavaNode::new(714, &[]);
    java_node.says(&[KRAFTD, "adopt"], 0, "Adopted node");
    java_node.runs(|| {
        let mut client = Client::connect(java_node.node.port).expect("connects");
        // The broker in the log supports no features.
        let unregister = UnregisterBrokerRequest {
            broker_id: NodeId(java_node.node.id as i32),
            ..Default::default()
        };
        let update = FeatureUpdateKey {
            feature: "kraft.version".to_owned(),
            max_version_level: 1,
            upgrade_type: 1,
            ..Default::default()
        };
        let upgrade = UpdateFeaturesRequest {
            feature_updates: vec![update],
            timeout_ms: 30_000,
            ..Default::default()
        };
        java_node.node.wait_until("the upgrade", || {
            client
                .exchange(0, &unregister.clone().into())
                .expect("a response");
            let answer = client.exchange(2, &upgrade.clone().into());
            matches!(answer, Ok(Response::UpdateFeatures(it)) if it.error_code.is_ok())
        });
    });
    // In one Java process, the broker would not need this key.
    java_node
        .node
        .write("controller.quorum.bootstrap.servers=localhost:1\n");
    java_node.says(&[KRAFTD, "adopt", "--undo"], 0, "Gave node");
    let voters = Survivor::read(&java_node.path(""))
        .expect("a log")
        .voters
        .expect("voters in the log");
    assert_eq!(voters.voters[0].voter_id, NodeId(java_node.node.id as i32));

    java_node.says(&[KRAFTD, "adopt"], 0, "Adopted node");
    fs::remove_dir_all(java_node.node.home().join("logs")).expect("deletes");
    java_node.runs(|| ());
    let generated = java_node.path(&format!(
        "__cluster_metadata-{}/broker.properties",
        java_node.node.id + 100
    ));
    let generated = fs::read_to_string(generated).expect("reads");
    assert!(
        generated.contains(&format!(
            "servers=localhost:1,localhost:{}\n",
            java_node.node.port
        )),
        "{generated}"
    );
}

#[test]
fn a_node_starts_with_a_file_that_kafka_3_runs() {
    let java_node = JavaNode::new(715, &[]);
    java_node
        .node
        .write("log.segment.bytes=1024\ncontroller.quorum.bootstrap.servers=localhost:1\n");
    java_node.says(&[KRAFTD, "adopt"], 0, "Adopted node");
    java_node.says(&[KRAFTD, "adopt", "--id-offset=1000"], 1, "can only be 100");
    java_node.runs(|| ());
    let generated = java_node.path(&format!(
        "__cluster_metadata-{}/broker.properties",
        java_node.node.id + 100
    ));
    let generated = fs::read_to_string(generated).expect("reads");
    assert!(
        generated.contains("\nlog.segment.bytes=1024\n") && !generated.contains("localhost:1\n"),
        "{generated}"
    );
}

#[test]
fn the_log_of_a_broker_is_evidence_only_for_that_broker() {
    let other = RegisterBrokerRecord {
        broker_id: NodeId(7),
        fenced: false,
        ..Default::default()
    };
    let (java_node, lost) = (JavaNode::new(716, &[other.into()]), JavaNode::new(716, &[]));
    // Only a recovery begins an epoch without this record.
    let elected = [ControlRecord::LeaderChange(Default::default())];
    let elected =
        RecordBatch::of_control_records(Offset(3), Epoch(2), 8, &elected).expect("encodes");
    java_node.write(
        "__cluster_metadata-0/00000000000000000003.log",
        elected.bytes(),
    );
    fs::remove_dir_all(lost.path("__cluster_metadata-0")).expect("deletes");
    let report = lost.node.typed(&[
        KRAFTD,
        "recover",
        FILE,
        &java_node.path("").display().to_string(),
    ]);
    let report = text(&report.stdout);
    // After an adoption, the id in the file is that of the broker. So this need not be the log of a voter.
    assert!(
        report.contains("no log here is from broker 7,")
            && !report.contains("No recovery is needed"),
        "{report}"
    );
}

#[test]
fn a_node_without_partitions_is_not_given_back_without_its_log() {
    let java_node = JavaNode::new(717, &[]);
    java_node.says(&[KRAFTD, "adopt"], 0, "Adopted node");
    for name in [
        "orders-0",
        &format!("__cluster_metadata-{}", java_node.node.id + 100),
    ] {
        fs::remove_dir_all(java_node.path(name)).expect("deletes");
    }
    java_node.says(&[KRAFTD, "adopt", "--undo"], 1, "is missing");
}

#[test]
fn a_static_voter_without_a_leader_counts_as_running() {
    let (java_node, other) = (
        JavaNode::new(740, &[broker(741)]),
        Node::new(741, FILE, "controller", "").formatted(),
    );
    let [first, second] =
        [&java_node.node, &other].map(|it| format!("{}@localhost:{}", it.id, it.port));
    for node in [&java_node.node, &other] {
        node.write(&format!("controller.quorum.voters={first},{second}\n"));
    }
    assert!(other.typed(&[START, "-daemon", FILE]).status.success());
    other.wait_until("a start", || other.serves());
    java_node.refuses(&[], &format!("Voter {second} is still running"));
}
