//! The commands that inspect a cluster, with real brokers. With `--nocapture`, the tests print what an operator sees.

use std::{fs, path::Path, process::Output, sync::Arc, time::Duration};

use kraftd::{
    config::ClientSecurity,
    protocol::{api::Request, messages::create_acls},
    security::{Operation, PatternType, Permission, ResourceType, acl::CLUSTER_NAME},
};
use testing::{
    certificates::{own_config, stores},
    limit::RunInTime,
    process::new_command,
};

use super::{
    cluster::{Cluster, Kind, START_TIMEOUT, Settings, kraftd, shared_turn},
    kafka::{RELEASE, main_class},
    load::Load,
    lost_majority::{copy_log, recover},
    process::{run_to_end, wait_for},
    requests::{self, SET, TOPIC},
    tool_runner::ToolRunner,
};

const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";

/// Runs a command, and prints it with its output.
pub fn run(cluster: &Cluster, words: &str) -> (Option<i32>, String) {
    let (code, said) = run_quietly(cluster, words);
    println!("$ kraftd {words}\n{said}");
    (code, said)
}

/// Returns the exit code and the output of a command.
pub fn run_quietly(cluster: &Cluster, words: &str) -> (Option<i32>, String) {
    let servers = cluster
        .controllers
        .iter()
        .map(|node| node.address().to_string());
    let mut command = new_command(testing::kraftd());
    command.args(words.split(' ')).arg("--bootstrap-controller");
    command
        .arg(Vec::from_iter(servers).join(","))
        .current_dir(cluster.folder());
    let Output {
        status,
        stdout,
        stderr,
    } = command.output_in_time().expect("runs");
    let said = String::from_utf8_lossy(&[stdout, stderr].concat()).into_owned();
    (status.code(), said)
}

fn write_client_file(path: &Path, user: &str) {
    let login = format!("sasl.jaas.config={PLAIN} username=\"{user}\" password=\"{user}-secret\";");
    let lines = [
        stores("admin.p12").join("\n"),
        "security.protocol=SASL_SSL\nsasl.mechanism=PLAIN".to_owned(),
        login,
    ];
    fs::write(path, lines.join("\n")).expect("writes");
}

/// Returns settings with TLS, passwords and ACLs on the controller listener. Only `admin` may do everything.
fn secured() -> Settings {
    let mut settings = Settings::new(Kind::Kraftd, 3, 3);
    let users = ["admin", "oncall", "guest"].map(|user| format!("user_{user}=\"{user}-secret\""));
    let mut lines = stores("node.jks");
    lines.extend([
        "listener.security.protocol.map=CONTROLLER:SASL_SSL,PLAINTEXT:PLAINTEXT".to_owned(),
        "sasl.enabled.mechanisms=PLAIN\nsasl.mechanism.controller.protocol=PLAIN".to_owned(),
        format!(
            "listener.name.controller.plain.sasl.jaas.config={PLAIN} username=\"admin\" \
             password=\"admin-secret\" {};",
            users.join(" ")
        ),
    ]);
    settings.broker_properties = lines.clone();
    settings.controller_properties = lines;
    let file = tempfile::NamedTempFile::new().expect("a file");
    write_client_file(file.path(), "admin");
    settings.login = ClientSecurity::load(file.path())
        .expect("valid")
        .login
        .map(Arc::new);
    settings.tls = Some(own_config());
    // The clients of the brokers are anonymous.
    let authorizer =
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    settings
        .with(authorizer)
        .with("super.users=User:admin;User:ANONYMOUS")
}

fn allow_on_cluster(user: &str, operation: Operation) -> Request {
    let creation = create_acls::AclCreation {
        resource_type: ResourceType::CLUSTER.0,
        resource_name: CLUSTER_NAME.to_owned(),
        resource_pattern_type: PatternType::LITERAL.0,
        principal: format!("User:{user}"),
        host: "*".to_owned(),
        operation: operation.0,
        permission_type: Permission::ALLOW.0,
        ..Default::default()
    };
    create_acls::CreateAclsRequest {
        creations: vec![creation],
        ..Default::default()
    }
    .into()
}

fn create_topics(cluster: &Cluster) {
    let orders = requests::configured(
        requests::topic("orders", 3, 3),
        &[("min.insync.replicas", Some("2"))],
    );
    let topics = vec![
        orders,
        requests::assigned("scratch", &[&[101], &[102]]),
        requests::topic("old", 1, 3),
    ];
    let retention =
        |ms| requests::alter((TOPIC, "orders"), &[("retention.ms", SET, Some(ms))], false);
    for (version, request) in [
        (7, requests::create(topics, false)),
        (1, retention("86400000")),
        (1, retention("3600000")),
        (5, requests::delete_by_name(&["old"])),
    ] {
        cluster.ask_leader(version, &request, |_| true);
    }
}

#[test]
fn each_question_about_an_outage_takes_one_command() {
    let _turn = shared_turn();
    let mut cluster = Cluster::start(&secured());
    for operation in [Operation::CLUSTER_ACTION, Operation::DESCRIBE] {
        cluster.ask_leader(3, &allow_on_cluster("oncall", operation), |_| true);
    }
    for user in ["oncall", "guest"] {
        write_client_file(&cluster.folder().join(user), user);
    }
    create_topics(&cluster);
    let active = cluster.wait_for_leader(START_TIMEOUT).index;
    let mut load = Load::start(&cluster, "orders", 100, 100);
    load.wait_until_consumed_more(10);
    load.finish();
    cluster.brokers[0].kill();
    wait_for("the fencing", START_TIMEOUT, || {
        let (_, said) = run_quietly(&cluster, "broker list --command-config oncall");
        said.contains("fenced").then_some(()).ok_or(said)
    });
    for (words, code, expected) in [
        ("status", 0, "fenced broker"),
        ("broker list", 0, "fenced"),
        ("partition list --offline", 0, "waits for broker 101"),
        (
            "partition list --under-replicated --topic orders",
            0,
            "under-replicated",
        ),
        (
            "broker can-stop 102",
            1,
            "offline, and 3 partitions would fall below",
        ),
        (
            "history --topic orders",
            0,
            "retention.ms of topic orders was changed from 86400000 to 3600000",
        ),
        ("history --broker 101", 0, "broker 101 was fenced"),
        ("backup nightly", 0, "Wrote and verified nightly"),
    ] {
        let (found, said) = run(&cluster, &format!("{words} --command-config oncall"));
        assert!(
            found == Some(code) && said.contains(expected),
            "{words}: {found:?}"
        );
        let (found, said) = run(&cluster, &format!("{words} --command-config guest"));
        assert!(
            found == Some(1) && said.contains("needs the permission CLUSTER_ACTION"),
            "{words}: {found:?}"
        );
    }
    for (granted, code) in [
        (None, 1),
        (Some(Operation::ALTER_CONFIGS), 1),
        (Some(Operation::ALTER), 0),
    ] {
        if let Some(operation) = granted {
            cluster.ask_leader(3, &allow_on_cluster("oncall", operation), |_| true);
        }
        let (found, said) = run(&cluster, "broker maintain 103 --command-config oncall");
        assert_eq!(
            (found, said.contains("needs the permissions")),
            (Some(code), code == 1)
        );
    }
    let (_, said) = run(&cluster, "broker list");
    assert!(said.contains("add --command-config FILE"));

    // A background thread stores the history, some time after the commit.
    let deletion = "topic old was deleted; it had 1 partition and replication factor 3  \
                    (by User:admin from 127.0.0.1)";
    let said = wait_for("the deletion in the history", START_TIMEOUT, || {
        let mut command = kraftd("history");
        command
            .args(["--topic", "old", "-c"])
            .arg(cluster.controllers[active].properties());
        let said = run_to_end("kraftd history", command);
        said.contains(deletion).then(|| said.clone()).ok_or(said)
    });
    println!("$ kraftd history --topic old -c FILE\n{said}");
}

#[test]
fn the_commands_read_the_log_of_java_controllers() {
    let _turn = shared_turn();
    let settings = Settings::new(Kind::Java(RELEASE), 1, 0)
        .with("broker.session.timeout.ms=3600000")
        .with("metadata.log.max.record.bytes.between.snapshots=500");
    let mut cluster = Cluster::format_quickly(&settings);
    cluster.start_nodes();
    for id in [101, 102, 103] {
        cluster.fake_broker(id);
    }
    create_topics(&cluster);
    cluster.controllers[0].stop(START_TIMEOUT);
    cluster.controllers[0].start();
    cluster.write("padding", &"x".repeat(999));
    for (words, code, expected) in [
        ("status", 0, "3 brokers, 2 topics, 5 partitions"),
        ("broker list", 0, "active"),
        ("partition list --topic scratch", 0, "healthy"),
        (
            "broker can-stop 101",
            1,
            "has not heard from brokers 102 and 103",
        ),
        ("history", 0, "topic old was created"),
        (
            "backup nightly.checkpoint",
            0,
            "with 2 topics and 5 partitions",
        ),
    ] {
        let (found, said) = run(&cluster, words);
        assert!(
            found == Some(code) && said.contains(expected),
            "{words}: {found:?}"
        );
    }
    // Kafka's tool takes the offset from the name.
    let file = cluster
        .folder()
        .join("00000000000000000001-0000000001.checkpoint");
    fs::rename(cluster.folder().join("nightly.checkpoint"), &file).expect("renames");
    let words = [
        "--cluster-metadata-decoder",
        "--files",
        &file.display().to_string(),
    ]
    .map(str::to_owned);
    let said = ToolRunner::start(RELEASE).run(main_class("kafka-dump-log", RELEASE), &words);
    assert!(
        said.code == 0 && said.stdout.contains("\"name\":\"scratch\""),
        "{said}"
    );
}

#[test]
fn a_backup_is_repeated_although_java_does_not_tell_the_cluster_id() {
    let _turn = shared_turn();
    let cluster = Cluster::start(&Settings::new(Kind::Java(RELEASE), 1, 0).at_version("3.6"));
    let with_id = format!("backup nightly --cluster-id {}", cluster.cluster_id);
    for (words, code, expected) in [
        ("backup nameless", 0, "Add --cluster-id"),
        ("backup nameless", 1, "without a cluster id"),
        (&with_id, 0, "Wrote and verified"),
        (&with_id, 0, "Wrote and verified"),
        ("backup nightly", 1, "which may be another one"),
        ("backup nightly --cluster-id other", 1, "are not of cluster"),
    ] {
        let (found, said) = run(&cluster, words);
        assert!(
            found == Some(code) && said.contains(expected),
            "{words}: {said}"
        );
    }
    let mut with_file = testing::cluster::kraftd("backup");
    with_file.arg(cluster.folder().join("nightly")).arg("-c");
    with_file.arg(cluster.controllers[0].properties());
    testing::process::run_to_end("a backup with the file of a node", with_file);
}

#[test]
fn a_backup_and_the_logs_of_brokers_restore_a_quorum_without_disks() {
    let _turn = shared_turn();
    let mut cluster = Cluster::start(&Settings::new(Kind::Kraftd, 3, 3));
    assert_eq!(run(&cluster, "backup nightly").0, Some(0));
    // The backup lacks these topics.
    create_topics(&cluster);
    let mut load = Load::start(&cluster, "orders", 300, 100);
    load.wait_until_consumed_more(100);
    for node in &mut cluster.controllers {
        node.kill();
        node.replace_disk(&cluster.cluster_id);
    }
    let copy = |node: &super::cluster::Node| {
        copy_log(
            &cluster,
            node.metadata_folder(),
            &format!("log-of-{}", node.id),
        )
    };
    let mut copies = vec![cluster.folder().join("nightly")];
    std::thread::sleep(Duration::from_secs(1));
    copies.extend(cluster.brokers.iter().map(copy));
    for index in [0, 1] {
        recover(&cluster, index, &copies);
    }
    for index in [0, 1] {
        cluster.controllers[index].start();
    }
    cluster.wait_for_leader(START_TIMEOUT);
    cluster.controllers[2].start();
    // A broker that starts again needs the new quorum.
    cluster.brokers[0].stop(START_TIMEOUT);
    cluster.brokers[0].start();
    cluster.brokers[0].wait_until_started(2);
    load.wait_until_consumed_more(100);
    println!(
        "{} messages were acknowledged, and all were read",
        load.finish()
    );
}
