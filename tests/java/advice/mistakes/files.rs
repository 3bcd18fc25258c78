//! Gives a stage the files that people write: with host names, the usual ports, and Kafka's defaults.

use std::{collections::BTreeMap, fs};

use testing::{
    cluster::{Kind, Settings},
    process::{new_command, run_to_end},
    sandbox,
};

use super::draw::Files;
use crate::advice::{
    setup::{Setup, host_name},
    stage::Stage,
};

/// Returns a formatted stage in the sandbox. The secured one has a second listener for clients.
pub fn stage(setup: Setup, brokers: usize, has_voters_in_log: bool) -> (Stage, Files) {
    let mut settings = match setup {
        Setup::BothRoles => Settings::new(Kind::Kraftd, brokers, 0),
        Setup::Plain | Setup::Secured => Settings::new(Kind::Kraftd, 3, brokers),
    };
    (settings.place, settings.voters_in_log) = (sandbox::place, has_voters_in_log);
    let mut stage = Stage::unformatted(&settings, setup);
    name_hosts(&stage);

    let files = Files::from_iter(stage.ids().into_iter().map(|id| (id, file(&stage, id))));
    for (id, file) in &files {
        let lines = file.iter().map(|(key, value)| format!("{key}={value}\n"));
        stage.node(*id).write_properties(&String::from_iter(lines));
    }
    for node in &mut stage.cluster.controllers {
        node.port = 9093;
    }
    let server = |id| format!("{}:9092", host_name(stage.file_id(id)));
    stage.servers = stage.broker_ids().into_iter().map(server).collect();
    stage.format_all(&settings);
    (stage, files)
}

/// As on Debian, each host's own name still leads to its loopback interface.
fn name_hosts(stage: &Stage) {
    let mut hosts = fs::read_to_string("/etc/hosts").expect("the hosts");
    for id in stage.ids() {
        hosts += &format!("\n{} {}\n", stage.node(id).address().ip(), host_name(id));
    }
    let path = stage.cluster.folder().join("hosts");
    fs::write(&path, hosts).expect("writes");
    let mut mount = new_command("mount");
    mount.arg("--bind").arg(path).arg("/etc/hosts");
    run_to_end("a mount of /etc/hosts", mount);
}

fn file(stage: &Stage, id: i32) -> BTreeMap<String, String> {
    let mut text = fs::read_to_string(stage.node(id).properties()).expect("a file");
    for node in &stage.cluster.controllers {
        text = text.replace(&node.endpoint(), &format!("{}:9093", host_name(node.id)));
    }
    let own = match stage.setup {
        Setup::BothRoles => BOTH_ROLES,
        _ if stage.broker_ids().contains(&id) => SECURED_BROKER,
        _ => CONTROLLER,
    };
    text += &own.replace("HOST", &host_name(id));
    let lines = text.lines().filter_map(|it| it.split_once('='));
    lines
        .map(|(key, value)| (key.into(), value.into()))
        .collect()
}

const BOTH_ROLES: &str = "
listeners=PLAINTEXT://:9092,CONTROLLER://:9093
advertised.listeners=PLAINTEXT://HOST:9092
";

const CONTROLLER: &str = "
listeners=CONTROLLER://:9093
advertised.listeners=CONTROLLER://HOST:9093
min.insync.replicas=2
";

const SECURED_BROKER: &str = "
listeners=CLIENT://:9092,BROKER://:9094
advertised.listeners=CLIENT://HOST:9092,BROKER://HOST:9094
listener.security.protocol.map=CONTROLLER:SASL_SSL,BROKER:SASL_SSL,CLIENT:SASL_SSL
listener.name.client.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
offsets.topic.replication.factor=3
min.insync.replicas=2
";
