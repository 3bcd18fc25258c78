//! Brokers, tools and a controller of Java's Kafka authenticate to quorums of kraftd (SASL_PLAINTEXT).

use std::{fs, sync::Arc};

use kraftd::security::sasl::{Login, Mechanism, Password};

use super::{
    cluster::{Cluster, ELECTION_TIMEOUT, Kind, Settings, turn},
    kafka::RELEASE,
    process::wait_for,
    tool_runner::{Said, ToolRunner},
};

/// Adds what makes every node and the test authenticate as `admin`. The controllers also get `users`, further options
/// of the login module.
pub fn secured(mut settings: Settings, mechanism: &str, module: &str, users: &str) -> Settings {
    let module = format!("org.apache.kafka.common.security.{module}");
    let key = format!(
        "listener.name.controller.{}.sasl.jaas.config",
        mechanism.to_lowercase()
    );
    let admin = "username=\"admin\" password=\"admin-secret\"";
    let lines = |map: &str, users: &str| {
        vec![
            format!("listener.security.protocol.map={map}"),
            format!("sasl.mechanism.controller.protocol={mechanism}"),
            format!("{key}={module} required {admin} {users};"),
        ]
    };
    settings.controller_properties = lines("CONTROLLER:SASL_PLAINTEXT", users);
    let enabled = format!("sasl.enabled.mechanisms={mechanism}");
    settings.controller_properties.push(enabled);
    settings.broker_properties = lines("CONTROLLER:SASL_PLAINTEXT,PLAINTEXT:PLAINTEXT", "");
    settings.login = Some(Arc::new(Login {
        mechanism: Mechanism::named(mechanism).expect("a mechanism"),
        name: "admin".to_owned(),
        password: Password::new("admin-secret"),
        is_token: false,
    }));
    settings
}

const ALICE: &str = "username=\"alice\" password=\"alice-secret\"";
const WRONG: &str = "username=\"alice\" password=\"open-sesame\"";

/// Asks the controllers for their quorum, with Kafka's tool. The options of its login module name the user.
fn describe(
    cluster: &Cluster,
    tools: &mut ToolRunner,
    (mechanism, module): (&str, &str),
    options: &str,
) -> Said {
    let file = cluster.folder().join("client.properties");
    let properties = format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism={mechanism}\n\
         sasl.jaas.config=org.apache.kafka.common.security.{module} required {options};\n"
    );
    fs::write(&file, properties).expect("the file of the client");
    let address = cluster.controllers[0].address();
    let words = format!(
        "--bootstrap-controller {address} --command-config {} describe --status",
        file.display()
    );
    tools.run_script("kafka-metadata-quorum", &words)
}

fn create_topic(cluster: &Cluster, tools: &mut ToolRunner, topic: &str) {
    let servers = cluster.bootstrap_servers();
    let words = format!("--bootstrap-server {servers} --create --topic {topic} --partitions 3");
    let said = tools.run_script("kafka-topics", &words);
    assert_eq!(said.code, 0, "{said}");
}

/// Two controllers are kraftd, one is Java's.
#[test]
fn a_quorum_with_a_java_voter_works_with_sasl_plain() {
    let _turn = turn();
    let mut settings = Settings::new(Kind::Kraftd, 3, 1);
    settings.voters[2] = Kind::Java(RELEASE);
    let module = "plain.PlainLoginModule";
    let users = "user_admin=\"admin-secret\" user_alice=\"alice-secret\"";
    let mut cluster = Cluster::start(&secured(settings, "PLAIN", module, users));
    let mut tools = ToolRunner::start(RELEASE);
    create_topic(&cluster, &mut tools, "first");
    let plain = ("PLAIN", module);
    let said = describe(&cluster, &mut tools, plain, ALICE);
    assert!(
        said.code == 0 && said.stdout.contains("HighWatermark"),
        "{said}"
    );
    let said = describe(&cluster, &mut tools, plain, WRONG);
    assert_eq!(said.code, 1, "{said}");
    let expected = "Authentication failed: Invalid username or password";
    assert!(said.stderr.contains(expected), "{said}");

    // The next leader is kraftd, and then Java's controller is one of two that are left.
    let leader = cluster.wait_for_leader(ELECTION_TIMEOUT).index;
    cluster.controllers[leader].kill();
    cluster.wait_for_leader(ELECTION_TIMEOUT);
    create_topic(&cluster, &mut tools, "second");
}

#[test]
fn a_quorum_works_with_scram_and_tokens() {
    let _turn = turn();
    let module = "scram.ScramLoginModule";
    let mechanism = "SCRAM-SHA-256";
    let bearer = ("OAUTHBEARER", "oauthbearer.OAuthBearerLoginModule");
    let mut settings = secured(Settings::new(Kind::Kraftd, 3, 1), mechanism, module, "");
    let admin = "--add-scram=SCRAM-SHA-256=[name=admin,password=admin-secret]";
    settings.format_arguments.push(admin.to_owned());
    let settings = settings
        .with("sasl.enabled.mechanisms=SCRAM-SHA-256,OAUTHBEARER")
        .with(&format!(
            "listener.name.controller.oauthbearer.sasl.jaas.config=\
             org.apache.kafka.common.security.{} required;",
            bearer.1
        ));
    let cluster = Cluster::start(&settings);
    let mut tools = ToolRunner::start(RELEASE);
    create_topic(&cluster, &mut tools, "first");
    let words = format!(
        "--bootstrap-server {} --alter --entity-type users --entity-name alice --add-config \
         SCRAM-SHA-256=[password=alice-secret]",
        cluster.bootstrap_servers()
    );
    let said = tools.run_script("kafka-configs", &words);
    assert_eq!(said.code, 0, "{said}");
    let scram = (mechanism, module);
    wait_for("alice's authentication", ELECTION_TIMEOUT, || {
        let said = describe(&cluster, &mut tools, scram, ALICE);
        match said.code {
            0 => Ok(()),
            _ => Err(said.to_string()),
        }
    });
    let said = describe(&cluster, &mut tools, scram, WRONG);
    assert!(
        said.code == 1 && said.stderr.contains("due to invalid credentials"),
        "{said}"
    );

    // A token without a signature, which the client makes itself.
    let token = "unsecuredLoginStringClaim_sub=\"alice\"";
    let said = describe(&cluster, &mut tools, bearer, token);
    assert_eq!(said.code, 0, "{said}");
}
