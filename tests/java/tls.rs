//! A broker, tools and a controller of Java's Kafka connect to a quorum of kraftd with certificates (SSL).

use std::{
    fs::{self, OpenOptions},
    io::Write,
};

use testing::certificates::{own_config, stores};

use super::{
    cluster::{Cluster, ELECTION_TIMEOUT, Kind, Node, Settings, turn},
    kafka::RELEASE,
    process::free_port,
    tool_runner::ToolRunner,
};

fn create_topic(cluster: &Cluster, tools: &mut ToolRunner, topic: &str) {
    let servers = cluster.bootstrap_servers();
    let words = format!("--bootstrap-server {servers} --create --topic {topic} --partitions 3");
    let said = tools.run_script("kafka-topics", &words);
    assert_eq!(said.code, 0, "{said}");
}

/// Two controllers are kraftd, one is Java's.
#[test]
fn a_quorum_with_a_java_voter_works_with_certificates() {
    let _turn = turn();
    let mut settings = Settings::new(Kind::Kraftd, 3, 1);
    settings.voters[2] = Kind::Java(RELEASE);
    settings.controller_properties = stores("node.jks");
    settings.controller_properties.extend([
        "listener.security.protocol.map=CONTROLLER:SSL".to_owned(),
        "ssl.client.auth=required".to_owned(),
    ]);
    settings.broker_properties = stores("node.p12");
    let map = "listener.security.protocol.map=CONTROLLER:SSL,PLAINTEXT:PLAINTEXT";
    settings.broker_properties.push(map.to_owned());
    settings.tls = Some(own_config());
    let mut cluster = Cluster::start(&settings);
    let mut tools = ToolRunner::start(RELEASE);
    create_topic(&cluster, &mut tools, "first");

    let file = cluster.folder().join("client.properties");
    let address = cluster.controllers[0].address();
    let mut describe = |keystore: &str| {
        let properties = stores(keystore).join("\n") + "\nsecurity.protocol=SSL\n";
        fs::write(&file, properties).expect("the file of the client");
        let file = file.display();
        let words =
            format!("--bootstrap-controller {address} --command-config {file} describe --status");
        tools.run_script("kafka-metadata-quorum", &words)
    };
    let said = describe("admin.p12");
    assert!(said.stdout.contains("HighWatermark"), "{said}");
    let said = describe("foreign.openssl.p12");
    assert!(
        said.code == 1 && said.stderr.contains("SslAuthenticationException"),
        "{said}"
    );

    // The next leader is kraftd, and then Java's controller is one of two that are left.
    let leader = cluster.wait_for_leader(ELECTION_TIMEOUT).index;
    cluster.controllers[leader].kill();
    cluster.wait_for_leader(ELECTION_TIMEOUT);
    create_topic(&cluster, &mut tools, "second");
}

/// Restarts a node with further lines in its file. They replace those with the same keys.
fn restart_with(node: &mut Node, lines: &str) {
    node.stop(ELECTION_TIMEOUT);
    let file = OpenOptions::new().append(true).open(node.properties());
    let written = file.and_then(|mut file| writeln!(file, "{lines}"));
    written.expect("the node's properties");
    node.start();
}

/// Two controllers are kraftd, one is Java's. They have both listeners until every node uses the new one.
#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn a_running_quorum_changes_from_plain_text_to_certificates() {
    let _turn = turn();
    let mut settings = Settings::new(Kind::Kraftd, 3, 1);
    settings.voters[2] = Kind::Java(RELEASE);
    let mut cluster = Cluster::start(&settings);
    let mut tools = ToolRunner::start(RELEASE);
    let secure: Vec<u16> = cluster.controllers.iter().map(|_| free_port()).collect();
    let voters: Vec<String> = secure
        .iter()
        .zip(1..)
        .map(|(port, id)| format!("{id}@127.0.0.1:{port}"))
        .collect();
    let voters = voters.join(",");
    let map = "listener.security.protocol.map=CONTROLLER:PLAINTEXT,SECURE:SSL,PLAINTEXT:PLAINTEXT";

    for (index, port) in secure.iter().enumerate() {
        let node = &mut cluster.controllers[index];
        let plain = node.address();
        let lines = [
            format!("listeners=CONTROLLER://{plain},SECURE://127.0.0.1:{port}"),
            "controller.listener.names=CONTROLLER,SECURE\nssl.client.auth=required".to_owned(),
            map.to_owned(),
        ];
        restart_with(node, &[&lines[..], &stores("node.jks")].concat().join("\n"));
        cluster.wait_until_caught_up(index);
    }
    create_topic(&cluster, &mut tools, "both-listeners");

    for index in 0..secure.len() {
        let lines = format!(
            "controller.listener.names=SECURE,CONTROLLER\ncontroller.quorum.voters={voters}"
        );
        restart_with(&mut cluster.controllers[index], &lines);
        cluster.wait_until_caught_up(index);
    }
    // The broker still uses the old listener.
    create_topic(&cluster, &mut tools, "new-listener-first");
    let lines =
        format!("{map}\ncontroller.listener.names=SECURE\ncontroller.quorum.voters={voters}\n");
    restart_with(
        &mut cluster.brokers[0],
        &(lines + &stores("node.p12").join("\n")),
    );
    cluster.brokers[0].wait_until_started(2);

    for (index, port) in secure.iter().enumerate() {
        let node = &mut cluster.controllers[index];
        let lines =
            format!("listeners=SECURE://127.0.0.1:{port}\ncontroller.listener.names=SECURE");
        restart_with(node, &lines);
        (node.port, node.tls) = (*port, Some(own_config()));
        cluster.wait_until_caught_up(index);
    }
    create_topic(&cluster, &mut tools, "new-listener-only");
}
