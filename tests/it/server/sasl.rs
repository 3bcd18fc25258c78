//! Quorums whose controllers and clients authenticate with SASL, in real processes.

use std::{
    fs::{self},
    io::{Read, Write},
    net::TcpStream,
    thread,
    time::Duration,
};

use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use kraftd::{
    client::{connection::Connector, quorum},
    config::{Config, Environment, Voter, values::Values},
    protocol::{
        api::{ApiKey, Response},
        messages::create_delegation_token::CreateDelegationTokenRequest,
    },
};
use testing::{
    cluster::{Cluster, ELECTION_TIMEOUT, Kind, Settings},
    limit::RunInTime,
    requests,
};

use super::controllers::Controllers;
use crate::cli::{
    home::{kraftd, text, wait_until},
    moves::says,
};

pub const PLAIN: &str = "sasl.enabled.mechanisms=PLAIN\nsasl.mechanism.controller.protocol=PLAIN\n\
    listener.name.controller.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \\\n\
    username=\"admin\" password=\"admin-secret\" user_admin=\"admin-secret\" user_alice=\"alice-secret\";\n";

const SCRAM: &str = "sasl.enabled.mechanisms=SCRAM-SHA-512\nsasl.mechanism.controller.protocol=SCRAM-SHA-512\n\
    listener.name.controller.scram-sha-512.sasl.jaas.config=\
    org.apache.kafka.common.security.scram.ScramLoginModule required username=\"admin\" password=\"admin-secret\";\n";

/// Starts three controllers with these settings. `NODE` in them becomes the id of each.
fn start(lines: &str, format: &[&str]) -> Controllers {
    start_with(lines, format, "")
}

/// Starts three controllers that log in as `admin`. The metadata also has `alice` and `bob`.
fn start_with_scram(lines: &str) -> Controllers {
    let users = ["admin", "alice", "bob", "dave"]
        .map(|it| format!("--add-scram=SCRAM-SHA-512=[name={it},password={it}-secret]"));
    start(
        &format!("{SCRAM}{lines}"),
        &users.each_ref().map(String::as_str),
    )
}

fn scram_user(controllers: &Controllers, user: &str) -> Connector {
    let options = format!("username={user} password=\"{user}-secret\"");
    connector_with(
        controllers,
        "scram-sha-512",
        "scram.ScramLoginModule",
        &options,
    )
}

/// `alice` deletes a user.
fn delete_user(controllers: &Controllers, user: &str) {
    let (alice, voters) = (
        scram_user(controllers, "alice"),
        controllers.identity(0, &[]).voters,
    );
    let deletes = |voter: &Voter| {
        let client = alice.connect((&voter.host, voter.port));
        let answer = client.and_then(|mut it| it.exchange(&requests::delete_scram(user, 2), 0));
        matches!(answer, Ok(Response::AlterUserScramCredentials(it)) if it.results[0].error_code.is_ok())
    };
    wait_until("the deletion", || voters.iter().any(deletes));
}

/// Does the same with options for Java, some of which concern kraftd, too.
pub fn start_with(lines: &str, format: &[&str], options: &str) -> Controllers {
    let map = "listener.security.protocol.map=CONTROLLER:SASL_PLAINTEXT";
    Controllers::start(|_| format!("{map}\n{lines}"), format, options)
}

/// Restarts the last controller with PLAINTEXT, and checks that it logs once why the others do not answer.
fn stop_one_and_run_without_log_in(controllers: &mut Controllers) {
    let last = &mut controllers.cluster.controllers[2];
    last.stop(ELECTION_TIMEOUT);
    last.arguments = vec!["--override=listener.security.protocol.map=CONTROLLER:PLAINTEXT".into()];
    let before = last.log_text().len();
    last.start();
    let log = || last.log_text().split_off(before);
    let reason = "If it uses SASL, set the same listener.security.protocol.map here";
    wait_until(reason, || log().matches(reason).count() >= 2);
    thread::sleep(Duration::from_secs(3));
    assert!(log().matches(" INFO controller ").count() <= 8, "{}", log());
}

/// Returns a connector that authenticates with another JAAS configuration.
fn connector_with(
    controllers: &Controllers,
    mechanism: &str,
    module: &str,
    options: &str,
) -> Connector {
    let key = format!("listener.name.controller.{mechanism}.sasl.jaas.config");
    let module = format!("org.apache.kafka.common.security.{module} required {options};");
    let identity = controllers.identity(0, &[format!("{key}={module}")]);
    Connector::of(&identity, Duration::from_secs(2))
}

#[test]
fn controllers_and_tools_log_in_with_plain() {
    let mut controllers = start(PLAIN, &[]);
    let said = controllers.status();
    assert_eq!(said.status.code(), Some(0), "{}", text(&said.stdout));

    let voter = &controllers.identity(0, &[]).voters[0];
    let checked = kraftd(&["check", "--cluster", &voter.address()])
        .arg(&controllers.files[1])
        .output_in_time()
        .expect("runs");
    let said = text(&checked.stdout);
    assert!(said.contains("Metadata up to offset"), "{checked:?}");

    let dump = |file: &[&str]| {
        let mut command = kraftd(&["dump", "--records", &voter.address()]);
        command.args(file).output_in_time().expect("runs")
    };
    let file = controllers.files[1].display().to_string();
    let dumped = text(&dump(&["--config", &file]).stdout);
    assert!(dumped.contains("FEATURE_LEVEL_RECORD"), "{dumped}");
    let said = text(&dump(&[]).stderr);
    assert!(
        said.contains("add --command-config FILE, or --config with the file"),
        "{said}"
    );

    let module = "plain.PlainLoginModule";
    let alice = "username=alice password=\"alice-secret\"";
    let alice = connector_with(&controllers, "plain", module, alice);
    assert!(controllers.has_leader(&alice));
    let wrong = "username=alice password=\"open-sesame\"";
    let wrong = connector_with(&controllers, "plain", module, wrong);
    let invalid = "Authentication failed: Invalid username or password";
    assert_eq!(controllers.refusal(&wrong), invalid);
    controllers.wait_for_log(&format!("({invalid}: user \"alice\")"));

    // DescribeCluster, from a client that does not authenticate.
    let port = controllers.identity(0, &[]).voters[0].port;
    let mut client = TcpStream::connect(("localhost", port)).expect("connects");
    client
        .write_all(&[0, 0, 0, 14, 0, 60, 0, 1, 0, 0, 0, 1, 0xff, 0xff, 0, 0, 2, 0])
        .expect("sends");
    let timeout = Some(Duration::from_secs(30));
    client.set_read_timeout(timeout).expect("a timeout");
    assert_eq!(client.read(&mut [0]).expect("the end"), 0);
    controllers.wait_for_log(
        "(Unexpected Kafka request of type DescribeCluster during SASL handshake: the client does not authenticate",
    );

    controllers.stop();
    controllers.run();
    stop_one_and_run_without_log_in(&mut controllers);
    let log = controllers.log();
    for secret in ["admin-secret", "alice-secret", "open-sesame"] {
        assert!(!log.contains(secret), "{log}");
    }
}

/// Java's controllers refuse each other then, because none serves the metadata before an election.
#[test]
fn controllers_log_in_with_scram_after_a_full_restart() {
    let mut controllers = start_with_scram("");
    controllers.stop();
    controllers.run();
    let connector = |options: &str| {
        connector_with(
            &controllers,
            "scram-sha-512",
            "scram.ScramLoginModule",
            options,
        )
    };
    let alice = connector("username=alice password=\"alice-secret\"");
    wait_until("the users in the metadata", || {
        controllers.has_leader(&alice)
    });
    let invalid = "Authentication failed during authentication due to invalid credentials with SASL mechanism \
                   SCRAM-SHA-512";
    for (user, reason) in [
        ("alice", "Invalid client credentials: user \"alice\""),
        (
            "eve",
            "the cluster has no SCRAM-SHA-512 credential: user \"eve\"",
        ),
    ] {
        let wrong = connector(&format!("username={user} password=\"open-sesame\""));
        assert_eq!(controllers.refusal(&wrong), invalid);
        controllers.wait_for_log(reason);
    }
}

#[test]
fn the_password_in_the_files_is_refused_once_its_user_is_deleted() {
    let mut controllers = start_with_scram("");
    let check = || {
        text(
            &kraftd(&["check"])
                .args(&controllers.files)
                .output_in_time()
                .expect("runs")
                .stdout,
        )
    };
    let missing = "the cluster has no SCRAM-SHA-512 credential: user \"admin\"";
    assert!(!check().contains(missing), "{}", check());
    delete_user(&controllers, "admin");
    let (admin, voters) = (
        controllers.connector(0),
        controllers.identity(0, &[]).voters,
    );
    wait_until("a refusal by each controller", || {
        voters.iter().all(|it| {
            admin
                .connect((&it.host, it.port))
                .is_err_and(|it| it.reason.contains("invalid credentials"))
        })
    });
    controllers.wait_for_log(
        "This node logs in as admin, but the metadata has no SCRAM-SHA-512 credential",
    );
    assert!(check().contains(missing), "{}", check());

    let backup = controllers.cluster.folder().join("backup");
    let jaas = "--override=listener.name.controller.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.\
                ScramLoginModule required username=alice password=\"alice-secret\";";
    let taken = kraftd(&["backup", jaas])
        .arg(&backup)
        .arg("-c")
        .arg(&controllers.files[0])
        .output_in_time();
    assert!(
        taken.as_ref().is_ok_and(|it| it.status.success()),
        "{taken:?}"
    );
    controllers.stop();
    let said = kraftd(&["recover"])
        .arg(&controllers.files[0])
        .arg(&backup)
        .output_in_time()
        .expect("runs");
    assert!(
        text(&said.stdout).contains("the recovered metadata lacks that user"),
        "{said:?}"
    );
}

/// During an upgrade, the voters of the earlier release still accept that user, so the quorum looks well.
#[test]
fn a_rolling_restart_stops_at_a_voter_that_refuses_the_user_of_its_file() {
    let mut cluster = Cluster::unformatted(&Settings::new(Kind::Kraftd, 1, 0));
    let node = &mut cluster.controllers[0];
    node.add_property(&format!(
        "listener.security.protocol.map=CONTROLLER:SASL_PLAINTEXT\n{SCRAM}"
    ));
    node.format(&cluster.cluster_id, &[]);
    node.start();
    wait_until("the warning", || {
        node.log_text().contains("This node logs in as admin")
    });
    let said = kraftd(&["status", "--wait", "--timeout", "1s"])
        .arg(node.properties())
        .output_in_time();
    says(
        &said.expect("runs"),
        1,
        "a voter refuses the SCRAM user of this node",
    );
}

/// The first controller was down when the user was deleted, and cannot learn of that while it runs alone.
#[test]
fn a_login_before_the_node_has_caught_up_lasts_only_if_the_metadata_confirms_it() {
    let mut controllers = start_with_scram("");
    let (alice, bob) = (
        scram_user(&controllers, "alice"),
        scram_user(&controllers, "bob"),
    );
    // Until it has the log, a node uses the credentials of its own format, whose salts are not those of the leader.
    delete_user(&controllers, "dave");
    wait_until("the log on the first node", || {
        !controllers.answers(&scram_user(&controllers, "dave"))
    });
    controllers.cluster.controllers[0].stop(ELECTION_TIMEOUT);
    delete_user(&controllers, "bob");
    controllers.cluster.controllers[1..]
        .iter_mut()
        .for_each(|it| _ = it.stop(ELECTION_TIMEOUT));

    controllers.cluster.controllers[0].start();
    wait_until("a login", || controllers.answers(&bob));
    let voter = &controllers.identity(0, &[]).voters[0];
    let [mut alice, mut bob] =
        [alice, bob].map(|it| it.connect((&voter.host, voter.port)).expect("logs in"));
    controllers.cluster.controllers[1..]
        .iter_mut()
        .for_each(|it| it.start());
    let request = quorum::describe_request().into();
    wait_until("the end of the session", || {
        bob.exchange(&request, quorum::VERSION).is_err()
    });
    controllers.wait_for_log("user bob logged in before this node had caught up");
    alice
        .exchange(&request, quorum::VERSION)
        .expect("an answer");
}

/// A joining controller may have been formatted without the user.
#[test]
fn the_password_in_the_file_counts_until_the_node_has_caught_up() {
    let mut controllers = start_with_scram("");
    controllers.stop();
    let jaas = "listener.name.controller.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.\
                ScramLoginModule required username=carol password=\"carol-secret\";";
    controllers.cluster.controllers[0].add_property(jaas);
    controllers.cluster.controllers[0].start();
    wait_until("a login", || {
        controllers.answers(&scram_user(&controllers, "carol"))
    });
}

/// At both starts, each controller knows the users of the others only from records that may not be committed.
#[test]
fn each_controller_can_have_its_own_user() {
    let ids = [1, 2, 3];
    let users = ids.map(|id| format!("SCRAM-SHA-512=[name=c{id},password=secret-{id}]"));
    let format: Vec<&str> = users
        .iter()
        .flat_map(|user| ["--add-scram", user.as_str()])
        .collect();
    let lines = SCRAM
        .replace("username=\"admin\"", "username=\"cNODE\"")
        .replace("admin-secret", "secret-NODE");
    let mut controllers = start(&lines, &format);
    controllers.stop();
    controllers.run();
}

#[test]
fn clients_log_in_with_a_delegation_token() {
    let controllers = start_with_scram("delegation.token.secret.key=secret-of-all-nodes\n");
    let voters = controllers.identity(0, &[]).voters;
    let create = |voter: &Voter| {
        let mut client = controllers
            .connector(0)
            .connect((&voter.host, voter.port))
            .ok()?;
        let request = CreateDelegationTokenRequest::default();
        client.send(&request.into(), 3).ok()?;
        match client.receive(ApiKey::CREATE_DELEGATION_TOKEN, 3) {
            Ok(Response::CreateDelegationToken(token)) if token.error_code.is_ok() => Some(token),
            _ => None,
        }
    };
    let mut token = None;
    wait_until("a token", || {
        token = voters.iter().find_map(create);
        token.is_some()
    });
    let token = token.expect("a token");
    let options = format!(
        "username=\"{}\" password=\"{}\" tokenauth=true",
        token.token_id,
        BASE64.encode(&token.hmac)
    );
    let connector = connector_with(
        &controllers,
        "scram-sha-512",
        "scram.ScramLoginModule",
        &options,
    );
    wait_until("authentication", || controllers.has_leader(&connector));
}

/// A quorum whose controllers did not re-authenticate would lose its leader. They do it when a tenth of the session
/// is left. So a short session would expire whenever a busy machine delays a request.
#[test]
fn controllers_reauthenticate_before_their_sessions_expire() {
    let lines = format!("{PLAIN}listener.name.controller.plain.connections.max.reauth.ms=10000\n");
    let controllers = start(&lines, &[]);
    let elections = || {
        controllers
            .log()
            .matches("Completed transition to Leader")
            .count()
    };
    let before = elections();
    thread::sleep(Duration::from_secs(12));
    assert!(controllers.has_leader(&controllers.connector(1)));
    assert_eq!(elections(), before);
    assert!(!controllers.log().contains("did not re-authenticate"));
}

#[test]
fn users_are_read_from_javas_jaas_file() {
    let dir = tempfile::tempdir().expect("a folder");
    let (file, users) = (dir.path().join("properties"), dir.path().join("users"));
    let properties = "process.roles=controller\nnode.id=1\ncontroller.quorum.voters=1@localhost:9093\n\
        controller.listener.names=CONTROLLER\nlisteners=CONTROLLER://localhost:9093\n\
        listener.security.protocol.map=CONTROLLER:SASL_PLAINTEXT\nlog.dirs=/data\n\
        sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512\nsasl.mechanism.controller.protocol=PLAIN\n";
    fs::write(&file, properties).expect("writes");
    let module = "org.apache.kafka.common.security.plain.PlainLoginModule";
    // The first password of a user counts, and SCRAM needs no module.
    let sections = format!(
        "KafkaServer {{ {module} required username=a password=b; }};\n\
         controller.KafkaServer {{\n  {module} required\n  username=\"c\" password=\"d\" user_c=\"d\";\n\
         {module} required user_c=other;\n}};\n"
    );
    fs::write(&users, sections).expect("writes");
    let options = format!(
        "-Xmx1g -Djava.security.auth.login.config={}",
        users.display()
    );
    let environment = Environment([("KAFKA_OPTS".to_owned(), options)].into());
    let values = Values::load(&file, &[], &environment).expect("values");
    let config = Config::of(values).expect("a configuration");
    let sasl = config.listener.sasl.expect("its users");
    assert_eq!(sasl.login.name, "c");
    assert_eq!(sasl.server.mechanisms.len(), 2);
    assert_eq!(sasl.warnings().count(), 0);
}

#[test]
fn invalid_sasl_settings_are_reported() {
    let refused = |lines: &str| {
        let dir = tempfile::tempdir().expect("a folder");
        let file = dir.path().join("server.properties");
        let properties = format!(
            "process.roles=controller\nnode.id=1\ncontroller.quorum.voters=1@localhost:9093\n\
             controller.listener.names=CONTROLLER\nlisteners=CONTROLLER://localhost:9093\n\
             listener.security.protocol.map=CONTROLLER:SASL_PLAINTEXT\nlog.dirs=/data\n{lines}"
        );
        fs::write(&file, properties).expect("writes");
        let error = Config::load(&file, &[]).expect_err("a problem");
        error.to_string()
    };
    let plain = "sasl.enabled.mechanisms=PLAIN\nsasl.mechanism.controller.protocol=PLAIN\n";
    let key = "listener.name.controller.plain.sasl.jaas.config";
    let module = "org.apache.kafka.common.security.plain.PlainLoginModule";
    let jaas = |options: &str| format!("{plain}{key}={module} required {options}\n");
    for (lines, expected) in [
        (
            String::new(),
            "sasl.enabled.mechanisms is GSSAPI (Kerberos), which kraftd does not support",
        ),
        (
            plain.to_owned(),
            "Could not find a 'KafkaServer' or 'controller.KafkaServer' entry in the JAAS configuration. System property \
             'java.security.auth.login.config' is not set",
        ),
        (
            format!("{plain}sasl.jaas.config={module} required;\n"),
            "hint: sasl.jaas.config has no effect here: its name must be \
             listener.name.controller.plain.sasl.jaas.config",
        ),
        (
            jaas("username=\"admin\" password=\"admin-secret\""),
            "JAAS config entry not terminated by semi-colon\nhint: put ; after the last option",
        ),
        (
            jaas("username=\"admin\";"),
            "PLAIN has no username and password in listener.name.controller.plain.sasl.jaas.config",
        ),
        (
            format!("{plain}{key}=org.example.Login required username=a password=b;\n"),
            "has no login module for PLAIN, only org.example.Login",
        ),
        (
            format!(
                "{}listener.name.controller.plain.sasl.server.callback.handler.class=org.example.Ldap\n",
                jaas("username=a password=b;")
            ),
            "sasl.server.callback.handler.class=org.example.Ldap names a Java class, which kraftd cannot run",
        ),
    ] {
        let error = refused(&lines);
        assert!(error.contains(expected), "{lines}: {error}");
        assert!(!error.contains("admin-secret"), "{error}");
    }
}

#[test]
fn every_command_takes_the_same_address_and_client_file() {
    let controllers = start(PLAIN, &[]);
    let node = controllers.identity(0, &[]);
    let login = node
        .values
        .text("listener.name.controller.plain.sasl.jaas.config")
        .expect("a login");
    let (file, address) = (
        controllers.cluster.folder().join("client.properties"),
        format!("localhost:1,{}", node.voters[0].address()),
    );
    for (flag, key, succeeds) in [
        ("--bootstrap-controller", "security.protocol", true),
        ("--cluster", "security.protocol", true),
        ("--bootstrap-controller", "security.protocal", false),
    ] {
        let settings =
            format!("{key}=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={login}");
        std::fs::write(&file, settings).expect("writes");
        for words in [
            "broker list",
            "status --timeout 30s",
            "partition list",
            "history",
            "check",
            "dump",
        ] {
            let mut command = kraftd(&Vec::from_iter(words.split(' ')));
            command.args([flag, &address, "--command-config"]);
            let output = command.arg(&file).output_in_time().expect("runs");
            let warns = text(&output.stderr).contains("security.protocol is not set");
            assert_eq!(
                (output.status.success(), warns),
                (succeeds, !succeeds),
                "{words}: {output:?}"
            );
        }
    }
}
