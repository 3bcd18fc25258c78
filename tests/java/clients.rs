//! Client libraries of other languages, and Kafka's tools, get the same answer to every call through brokers whose
//! controllers are kraftd as through brokers whose controllers are Java's. Four users with different rights make the
//! same calls.
//!
//! The programs in `tests/java/clients` print a line for each call. They need Python, Go and Node
//! (`scripts/setup.sh --clients`).

use std::{
    fs,
    io::Write,
    path::{Path, PathBuf},
    process::Command,
    thread,
    time::Duration,
};

use kraftd::protocol::{api::Response, ids::Offset};
use testing::{process::new_command, repository};

use super::{
    cluster::{Cluster, ELECTION_TIMEOUT, Kind, Settings, turn},
    differential::without_description,
    kafka::{RELEASE, lock, main_class, target_dir},
    process::{Process, run_to_end, tail, wait_for},
    requests,
    sasl::secured,
    tool_runner::ToolRunner,
    tools::{UNTIL_KNOWN, line_differences, masked_text, without_digits},
};

/// `admin` is the super user, `operator` has rights on the cluster, `writer` has rights on what begins with `data-`,
/// and `stranger` has none.
const USERS: [&str; 4] = ["admin", "operator", "writer", "stranger"];

/// A broker that is registered, but never runs: a partition that moves to it is never done.
const ABSENT_BROKER: i32 = 103;

/// A client that has not answered by then hangs. No client waits longer for a response.
const TIMEOUT: Duration = Duration::from_secs(180);

/// What `admin` does first. All clients find these topics and rights.
const PREPARATION: &[&str] = &[
    "kafka-topics --create --topic data-kept --replica-assignment 101:102,102:101",
    "kafka-topics --create --topic other-kept --replica-assignment 101:102,102:101",
    "kafka-acls --add --allow-principal User:operator --cluster --operation Alter --operation AlterConfigs \
     --operation Create --operation Describe --operation DescribeConfigs",
    "kafka-acls --add --allow-principal User:writer --operation All --topic data- --group data- \
     --transactional-id data- --resource-pattern-type prefixed",
];

/// What each user does with Kafka's tools. `USER` stands for its name, `MOVES` for a file with the moves of a
/// partition, and `HMAC` for the secret of the last token.
const COMMANDS: &[&str] = &[
    "kafka-acls --add --allow-principal User:guest --operation Read --operation Describe --topic data-USER",
    "kafka-acls --add --deny-principal User:guest --deny-host 127.0.0.9 --operation All --cluster",
    "kafka-acls --add --allow-principal guest --operation Read --topic data-USER",
    "kafka-acls --list",
    "kafka-acls --list --principal User:guest --topic data-USER",
    "kafka-acls --remove --force --allow-principal User:guest --operation Read --topic data-USER",
    "kafka-acls --remove --force --topic data-USER",
    "kafka-acls --remove --force --deny-principal User:guest --deny-host 127.0.0.9 --operation All --cluster",
    "kafka-configs --alter --entity-type users --entity-name guest --add-config \
     producer_byte_rate=100000,request_percentage=50",
    "kafka-configs --alter --entity-type users --entity-name guest --add-config producer_byte_rate=-1",
    "kafka-configs --alter --entity-type users --entity-default --add-config consumer_byte_rate=2000000",
    "kafka-configs --alter --entity-type clients --entity-name USER --add-config consumer_byte_rate=3000000",
    "kafka-configs --alter --entity-type users --entity-name guest --entity-type clients --entity-name USER \
     --add-config controller_mutation_rate=50",
    "kafka-configs --alter --entity-type ips --entity-name 127.0.0.9 --add-config connection_creation_rate=70",
    "kafka-configs --alter --entity-type ips --entity-name 127.0.0.9 --add-config producer_byte_rate=7",
    "kafka-configs --alter --entity-type users --entity-name guest --add-config \
     SCRAM-SHA-256=[iterations=4096,password=guest-secret]",
    "kafka-configs --alter --entity-type users --entity-name guest --add-config \
     SCRAM-SHA-512=[iterations=9,password=guest-secret]",
    "kafka-configs --describe --entity-type users",
    "kafka-configs --describe --entity-type clients",
    "kafka-configs --describe --entity-type users --entity-name guest --entity-type clients --entity-name USER",
    "kafka-configs --describe --entity-type ips",
    "kafka-configs --alter --entity-type users --entity-name guest --delete-config \
     producer_byte_rate,request_percentage,SCRAM-SHA-256",
    "kafka-configs --alter --entity-type users --entity-name guest --delete-config SCRAM-SHA-256",
    "kafka-configs --alter --entity-type users --entity-default --delete-config consumer_byte_rate",
    "kafka-configs --alter --entity-type clients --entity-name USER --delete-config consumer_byte_rate",
    "kafka-configs --alter --entity-type users --entity-name guest --entity-type clients --entity-name USER \
     --delete-config controller_mutation_rate",
    "kafka-configs --alter --entity-type ips --entity-name 127.0.0.9 --delete-config connection_creation_rate",
    "kafka-configs --alter --entity-type client-metrics --entity-name USER --add-config interval.ms=5000",
    "kafka-configs --describe --entity-type client-metrics --entity-name USER",
    "kafka-configs --alter --entity-type client-metrics --entity-name USER --delete-config interval.ms",
    "kafka-delegation-tokens --create --max-life-time-period -1 --renewer-principal User:writer",
    "kafka-delegation-tokens --describe --owner-principal User:USER",
    "kafka-delegation-tokens --renew --renew-time-period 3600000 --hmac HMAC",
    "kafka-delegation-tokens --expire --expiry-time-period -1 --hmac HMAC",
    "kafka-delegation-tokens --describe --owner-principal User:USER",
    "kafka-delegation-tokens --create --max-life-time-period -1 --owner-principal User:writer",
    "kafka-delegation-tokens --expire --expiry-time-period -1 --hmac HMAC",
    "kafka-leader-election --election-type preferred --topic data-kept --partition 0",
    "kafka-leader-election --election-type unclean --topic data-kept --partition 7",
    "kafka-reassign-partitions --reassignment-json-file MOVES --execute",
    "kafka-reassign-partitions --reassignment-json-file MOVES --verify",
    "kafka-reassign-partitions --list",
    "kafka-reassign-partitions --reassignment-json-file MOVES --cancel",
    "kafka-reassign-partitions --list",
    "kafka-topics --describe --topic data-kept",
    "kafka-metadata-quorum describe --replication",
    "kafka-features upgrade --feature group.version=9",
];

const MOVES: &str =
    r#"{"version":1,"partitions":[{"topic":"data-kept","partition":0,"replicas":[102,101]}]}"#;

/// Length of the secret of a token, in base64.
const HMAC_LENGTH: usize = 88;

/// What lines about tokens contain that also have times.
const WITH_TIMES: &[&str] = &["HMAC User:", "New expiry date"];

/// Within this time, a broker has derived the passwords of a new token, even if its JVM has just started.
const UNTIL_TOKEN_KNOWN: Duration = Duration::from_millis(1500);

/// A program that uses one of the libraries.
struct Client {
    name: &'static str,
    command: Vec<PathBuf>,
    environment: Option<(&'static str, PathBuf)>,
}

#[test]
#[ignore = "needs Python, Go and Node; scripts/test-long.sh runs it"]
fn clients_of_other_languages_get_the_same_answers() {
    let clients = build();
    let _turn = turn();
    let java = answers(Kind::Java(RELEASE), &clients);
    let ours = answers(Kind::Kraftd, &clients);
    let mut differences = Vec::new();
    for ((call, java), (our_call, ours)) in java.iter().zip(&ours) {
        assert_eq!(call, our_call, "the clients make other calls");
        if java != ours {
            differences.push(format!("{call}\n{}", line_differences(java, ours)));
        }
    }
    let count = java.len();
    assert!(
        differences.is_empty() && count == ours.len(),
        "{} of {count} answers differ:\n{}",
        differences.len(),
        differences.join("\n\n")
    );
    println!("{count} calls had the same answers");
}

/// Downloads the libraries, and builds the programs that use them.
fn build() -> Vec<Client> {
    let _lock = lock("clients");
    let source = repository("tests/java/clients");
    let built = target_dir().join("clients");

    let python = built.join("python");
    install(&python, &source.join("python/requirements.txt"), |list| {
        let mut create = new_command("python3");
        create.args(["-m", "venv"]).arg(&python);
        let mut install = new_command(python.join("bin/pip"));
        install
            .args(["install", "--quiet", "--requirement"])
            .arg(list);
        vec![create, install]
    });
    let node = built.join("node");
    install(&node, &source.join("node/package-lock.json"), |list| {
        fs::create_dir_all(&node).expect("a folder for the packages");
        for file in [list, &list.with_file_name("package.json")] {
            let name = file.file_name().expect("a file");
            fs::copy(file, node.join(name)).expect("a copy of the list");
        }
        let mut install = new_command("npm");
        install
            .args(["ci", "--ignore-scripts", "--prefix"])
            .arg(&node);
        vec![install]
    });
    let go = built.join("go");
    fs::create_dir_all(&go).expect("a folder for the programs");
    let mut build = new_command("go");
    build
        .args(["build", "-buildvcs=false", "-o"])
        .arg(&go)
        .arg("./...");
    build.current_dir(source.join("go"));
    run_to_end("the build of the clients in Go", build);

    let in_python = |name, file| Client {
        name,
        // Without -B, Python writes its compiled files beside the sources.
        command: vec![
            python.join("bin/python"),
            "-B".into(),
            source.join("python").join(file),
        ],
        environment: None,
    };
    let in_go = |name| Client {
        name,
        command: vec![go.join(name)],
        environment: None,
    };
    let kafkajs = Client {
        name: "kafkajs",
        command: vec!["node".into(), source.join("node/kafkajs.js")],
        environment: Some(("NODE_PATH", node.join("node_modules"))),
    };
    vec![
        in_python("confluent-kafka", "confluent.py"),
        in_python("kafka-python", "kafka_python.py"),
        in_go("franz"),
        in_go("sarama"),
        kafkajs,
    ]
}

/// Installs the packages in a list to a folder, unless it has them already.
fn install(folder: &Path, list: &Path, commands: impl FnOnce(&Path) -> Vec<Command>) {
    let wanted = fs::read(list).expect("a list of packages");
    let installed = folder.join("installed");
    if fs::read(&installed).is_ok_and(|found| found == wanted) {
        return;
    }
    let _ = fs::remove_dir_all(folder);
    for command in commands(list) {
        run_to_end("the installation of client libraries", command);
    }
    fs::write(installed, wanted).expect("a copy of the list");
}

fn settings(kind: Kind) -> Settings {
    let users = USERS
        .map(|user| format!("user_{user}=\"{user}-secret\""))
        .join(" ");
    let module = "plain.PlainLoginModule";
    let mut settings = secured(Settings::new(kind, 1, 2), "PLAIN", module, &users);
    let everywhere = [
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users=User:admin",
        "delegation.token.secret.key=secret-of-all-tokens",
    ];
    for properties in [
        &mut settings.controller_properties,
        &mut settings.broker_properties,
    ] {
        properties.extend(everywhere.map(str::to_owned));
    }
    let modules = "org.apache.kafka.common.security";
    let brokers = [
        // The listener keeps its name, but clients and brokers have to log in.
        "listener.security.protocol.map=CONTROLLER:SASL_PLAINTEXT,PLAINTEXT:SASL_PLAINTEXT",
        "inter.broker.listener.name=PLAINTEXT",
        "sasl.mechanism.inter.broker.protocol=PLAIN",
        "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256",
        &format!(
            "listener.name.plaintext.plain.sasl.jaas.config={modules}.{module} required username=\"admin\" \
             password=\"admin-secret\" {users};"
        ),
        &format!(
            "listener.name.plaintext.scram-sha-256.sasl.jaas.config={modules}.scram.ScramLoginModule required;"
        ),
        "transaction.state.log.replication.factor=2",
        "transaction.state.log.min.isr=1",
        "transaction.state.log.num.partitions=4",
    ];
    settings
        .broker_properties
        .extend(brokers.map(str::to_owned));
    // So the log grows only if something changes.
    settings.with("metadata.max.idle.interval.ms=0")
}

/// A cluster, and all answers that its clients have got.
struct Session {
    cluster: Cluster,
    /// Every call, and its answer without what differs by chance.
    answers: Vec<(String, String)>,
    /// The end of the metadata that all brokers know.
    known: Offset,
    /// The secret of the last token that a tool has created.
    hmac: String,
}

fn answers(kind: Kind, clients: &[Client]) -> Vec<(String, String)> {
    let mut session = Session {
        cluster: Cluster::start(&settings(kind)),
        answers: Vec::new(),
        known: Offset(0),
        hmac: "unknown".to_owned(),
    };
    let cluster = &session.cluster;
    let registration = requests::registration(&cluster.cluster_id, ABSENT_BROKER, 1);
    cluster.ask_leader(4, &registration.into(), |answer| {
        matches!(answer, Response::BrokerRegistration(answer) if answer.error_code.is_ok())
    });
    let write = |name: &str, text: &str| {
        fs::write(cluster.folder().join(name), text).expect("a file for the tools");
    };
    write("moves.json", MOVES);
    for user in USERS {
        let module = "org.apache.kafka.common.security.plain.PlainLoginModule";
        let properties = format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n\
             sasl.jaas.config={module} required username=\"{user}\" password=\"{user}-secret\";\n"
        );
        write(&format!("{user}.properties"), &properties);
    }
    let mut tools = ToolRunner::start(RELEASE);
    for command in PREPARATION {
        session.run_tool(&mut tools, USERS[0], command);
    }
    for user in USERS {
        for command in COMMANDS {
            session.run_tool(&mut tools, user, command);
        }
    }
    drop(tools);
    for client in clients {
        for user in USERS {
            session.run_client(client, user);
        }
    }
    session.answers
}

impl Session {
    fn run_tool(&mut self, tools: &mut ToolRunner, user: &str, command: &str) {
        let folder = self.cluster.folder().display();
        let mut words = command.split_whitespace();
        let main = main_class(words.next().expect("a tool"), RELEASE);
        let mut arguments = vec![
            "--bootstrap-server".to_owned(),
            self.cluster.bootstrap_servers(),
            "--command-config".to_owned(),
            format!("{folder}/{user}.properties"),
        ];
        arguments.extend(words.map(|word| match word {
            "MOVES" => format!("{folder}/moves.json"),
            "HMAC" => self.hmac.clone(),
            word => word.replace("USER", user),
        }));
        let said = tools.run(main, &arguments).to_string();
        let secrets = said.split_whitespace();
        let mut secrets: Vec<&str> = secrets
            .filter(|word| word.len() == HMAC_LENGTH && word.ends_with("=="))
            .collect();
        if let (true, [hmac]) = (command.contains("--create"), &secrets[..]) {
            self.hmac = (*hmac).to_owned();
        }
        secrets.push(&self.hmac);
        let public = secrets
            .iter()
            .fold(said.clone(), |said, hmac| said.replace(hmac, "HMAC"));
        let answer = masked(&public, &self.cluster);
        // The tools print ACLs and tokens in the order of hash tables.
        let mut lines: Vec<&str> = answer.lines().collect();
        lines.sort_unstable();
        self.note(format!("{user}: {command}"), lines.join("\n"));
    }

    fn run_client(&mut self, client: &Client, user: &str) {
        let name = format!("{} as {user}", client.name);
        let log = self
            .cluster
            .folder()
            .join(format!("{}-{user}.log", client.name));
        // What libraries log has times in it, and goes to a file of its own.
        let mut command = new_command("sh");
        command
            .args(["-c", "exec \"$@\" 2>\"$0\""])
            .arg(log.with_extension("errors"));
        command.args(&client.command);
        command.args([&self.cluster.bootstrap_servers(), user]);
        command.envs(client.environment.clone());
        let mut process = Process::start(&name, command, &log);
        let mut seen = 0;
        while let Some(line) = next_line(&mut process, &log, seen) {
            seen += 1;
            let (call, answer) = line.split_once(": ").unwrap_or((&line, ""));
            let answer = masked(answer, &self.cluster);
            self.note(format!("{name}: {call}"), answer);
            let input = process.child().stdin.as_mut().expect("a pipe");
            // A client that has ended by itself does not read it.
            let _ = input.write_all(b"\n");
        }
        let status = process.wait_for_end(TIMEOUT);
        assert!(
            status.success() && seen > 0,
            "{name} ended with {status}: {}\n{}",
            tail(&log),
            tail(&log.with_extension("errors"))
        );
    }

    /// Keeps an answer, and waits until all brokers know what the call has changed.
    fn note(&mut self, call: String, answer: String) {
        let has_new_token = call.contains("token") && call.contains("create");
        self.answers.push((call, answer));
        let leader = self.cluster.wait_for_leader(ELECTION_TIMEOUT);
        if leader.high_watermark != self.known {
            self.cluster.wait_until_all_have_read();
            thread::sleep(if has_new_token {
                UNTIL_TOKEN_KNOWN
            } else {
                UNTIL_KNOWN
            });
            self.known = leader.high_watermark;
        }
    }
}

/// Removes what differs by chance: ids, ports, folders and times, and the connection that Java describes if a user
/// lacks a right.
fn masked(answer: &str, cluster: &Cluster) -> String {
    let lines = answer.lines().map(without_description);
    let text = masked_text(&lines.collect::<Vec<_>>().join("\n"), cluster);
    let lines = text.lines().map(
        |line| match WITH_TIMES.iter().any(|key| line.contains(key)) {
            true => without_digits(line),
            false => line.to_owned(),
        },
    );
    lines.collect::<Vec<_>>().join("\n")
}

/// Waits until a client has printed a further line. Returns nothing if it has ended.
fn next_line(process: &mut Process, log: &Path, seen: usize) -> Option<String> {
    wait_for("the next call of a client", TIMEOUT, || {
        let has_ended = process.ended().is_some();
        let text = fs::read_to_string(log).map_err(|error| error.to_string())?;
        let whole = text.rfind('\n').map_or("", |end| &text[..end]);
        match whole.lines().nth(seen) {
            Some(line) => Ok(Some(line.to_owned())),
            None if has_ended => Ok(None),
            None => Err(tail(log)),
        }
    })
}
