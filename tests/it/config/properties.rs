//! `server.properties`: which files are accepted, and the error messages for those that are not.

use std::{fs, path::PathBuf};

use kraftd::{
    config::{Config, Identity},
    protocol::NodeId,
};

/// Loads a valid controller file with these lines appended.
fn load(lines: &str, overrides: &[&str]) -> Result<Config, String> {
    let dir = tempfile::tempdir().expect("a folder");
    let path = dir.path().join("server.properties");
    let text = format!(
        "process.roles=controller\nnode.id=1\ncontroller.quorum.voters=1@a:9093,2@b:9094,3@[::1]:9095\n\
         controller.listener.names=CONTROLLER\nlisteners=CONTROLLER://localhost:9093\n\
         listener.security.protocol.map=CONTROLLER:PLAINTEXT\nlog.dirs=/x, /y\n{lines}"
    );
    fs::write(&path, text).expect("writes");
    let overrides: Vec<String> = overrides.iter().map(|text| (*text).to_owned()).collect();
    let config = Config::load(&path, &overrides);
    // Every problem is printed after the name of the file.
    let file = format!("{}: ", path.display());
    config.map_err(|error| error.to_string().replace(&file, ""))
}

#[track_caller]
pub fn assert_refused(lines: &str, reason: &str) {
    let error = load(lines, &[])
        .err()
        .unwrap_or_else(|| panic!("accepted: {lines}"));
    assert!(
        error.contains(reason),
        "{lines}\n  says: {error}\n  expected: {reason}"
    );
}

#[test]
fn the_defaults_equal_those_of_kafka() {
    let config = load("", &[]).expect("loads");
    assert_eq!(config.identity.node_id, NodeId(1));
    assert_eq!(
        config.identity.log_dirs,
        [PathBuf::from("/x"), PathBuf::from("/y")]
    );
    assert_eq!(config.identity.metadata_log_dir, PathBuf::from("/x"));
    assert_eq!(
        (config.election_timeout_ms, config.fetch_timeout_ms),
        (1_000, 2_000)
    );
    assert_eq!(
        (
            config.metadata.session_timeout_ms,
            config.periodic.max_idle_interval_ms
        ),
        (9_000, 500)
    );
    assert_eq!(
        config.append_linger_ms, None,
        "nothing waits unless it is asked to"
    );
    assert_eq!(
        (
            config.metadata.num_partitions,
            config.metadata.default_replication_factor
        ),
        (1, 1)
    );
    assert_eq!(config.snapshots.max_bytes_between_snapshots, 20 << 20);
    assert_eq!(config.max_frame_bytes, 100 << 20);
    let last = &config.identity.voters[2];
    assert_eq!(
        (last.id, last.host.as_str(), last.port),
        (NodeId(3), "::1", 9095)
    );
}

/// A quorum has two listeners while it changes to another security protocol.
#[test]
fn a_controller_can_have_several_listeners() {
    let lines = "listeners=CONTROLLER://:9093,SECURE://:9094\ncontroller.listener.names=SECURE,CONTROLLER\n\
                 listener.security.protocol.map=CONTROLLER:PLAINTEXT,SECURE:SASL_PLAINTEXT\n\
                 sasl.enabled.mechanisms=PLAIN\nsasl.mechanism.controller.protocol=PLAIN\n\
                 listener.name.secure.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule \
                 required username=\"a\" password=\"b\" user_a=\"b\";\n";
    let config = load(lines, &[]).expect("loads");
    let listeners: Vec<(String, String, bool)> = config
        .listeners()
        .map(|it| {
            let (bound, told) = (it.bound.to_string(), it.advertised.to_string());
            (bound, told, it.sasl.is_some())
        })
        .collect();
    let expected = [
        // The list of voters has the address of the first listener.
        ("SECURE://:9094", "SECURE://a:9093", true),
        ("CONTROLLER://:9093", "CONTROLLER://a:9093", false),
    ];
    let expected = expected.map(|(bound, told, sasl)| (bound.to_owned(), told.to_owned(), sasl));
    assert_eq!(listeners, expected);
    assert_refused(
        &format!("{lines}listener.name.secure.max.connections=5\n"),
        "kraftd has only one limit for all of them\nhint: set max.connections instead",
    );
}

/// Without a usable host or port in the listeners, the address in `controller.quorum.voters` is advertised.
#[test]
fn the_advertised_address_comes_from_listeners_or_voters() {
    for (lines, host, port) in [
        ("", "localhost", 9093),
        ("listeners=CONTROLLER://:19093\n", "a", 9093),
        ("listeners=CONTROLLER://0.0.0.0:19093\n", "a", 9093),
        ("listeners=CONTROLLER://[::]:19093\n", "a", 9093),
        ("listeners=CONTROLLER://[::1]:19093\n", "::1", 19093),
        (
            "advertised.listeners=CONTROLLER://b:1,OTHER://c:2\nlistener.security.protocol.map=\\\n\
          CONTROLLER:PLAINTEXT,OTHER:PLAINTEXT\n",
            "b",
            1,
        ),
        ("advertised.listeners=controller://:1\n", "a", 1),
    ] {
        let advertised = load(lines, &[]).expect("loads").listener.advertised;
        assert_eq!(
            (advertised.host.as_str(), advertised.port),
            (host, port),
            "{lines}"
        );
    }
}

#[test]
fn java_properties_are_parsed_and_overrides_win() {
    let config = load(
        "# a comment\n! another\nnum.partitions : 3\ncontroller.quorum.append.linger.ms 7\n\
         default.replication.factor=\\\n   2\n",
        &["num.partitions=5", "metadata.log.dir=/z"],
    );
    let config = config.expect("loads");
    assert_eq!(
        (
            config.metadata.num_partitions,
            config.metadata.default_replication_factor
        ),
        (5, 2)
    );
    assert_eq!(config.append_linger_ms, Some(7));
    assert_eq!(config.identity.metadata_log_dir, PathBuf::from("/z"));
}

/// The files in `config` are valid, have no unknown keys, and do not keep data in /tmp, which is often cleaned up.
#[test]
fn the_shipped_configuration_files_are_valid() {
    let config = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("config");
    for name in [
        "controller.properties",
        "broker.properties",
        "kraft/server.properties",
    ] {
        let identity = Identity::load(&config.join(name), &[]).expect(name);
        assert_eq!(identity.values.warnings, [], "{name}");
        let dirs = identity.all_dirs();
        assert!(!dirs.iter().any(|dir| dir.starts_with("/tmp")), "{name}");
    }
}

#[test]
fn replacements_are_elected_unless_the_file_forbids_it() {
    const KEY: &str = "kraftd.elect.replaced.replicas";
    for (value, expected) in [
        ("", true),
        ("true", true),
        ("false", false),
        ("FALSE ", false),
    ] {
        let config = load(&format!("{KEY}={value}"), &[]).expect("loads");
        assert_eq!(config.metadata.elect_replaced_replicas, expected, "{value}");
    }
    assert_refused(&format!("{KEY}=no"), "either true or false");
}

#[test]
fn broker_keys_and_unknown_keys_are_accepted() {
    load(
        "group.initial.rebalance.delay.ms=0\nzookeeper.connect=x\nno.such.key=1\n",
        &[],
    )
    .expect("loads");
}

/// Each message begins with Kafka's sentence, followed by a hint. tests/java/config.rs compares the sentences with
/// Kafka's.
#[test]
fn invalid_values_get_kafkas_error_message_and_a_hint() {
    let form = "Each entry should be in the form `{id}@{host}:{port}`.";
    let blank =
        |item: &str| format!("hint: remove the space in '{item}'; it may come from a wrapped line");
    let cases = [
        (
            "num.partitions=many\n",
            "Invalid value many for configuration num.partitions: Not a number of type INT"
                .to_owned(),
        ),
        (
            "num.partitions=1 0\n",
            format!(
                "Invalid value 1 0 for configuration num.partitions: Not a number of type INT\n{}",
                blank("1 0")
            ),
        ),
        (
            "num.partitions=0\n",
            "Invalid value 0 for configuration num.partitions: Value must be at least 1".to_owned(),
        ),
        (
            "controller.quorum.election.timeout.ms=0\n",
            "Invalid value 0 for configuration controller.quorum.election.timeout.ms: Value must \
             be at least 1"
                .to_owned(),
        ),
        (
            "compression.type=zip\n",
            "Invalid value zip for configuration compression.type: String must be one of: \
             uncompressed, zstd, lz4, snappy, gzip, producer"
                .to_owned(),
        ),
        (
            "node.id=9\n",
            "requirement failed: If process.roles contains the 'controller' role, the node id 9 \
             must be included in the set of voters controller.quorum.voters=Set(1, 2, 3)\n\
             hint: give this node one of these ids, or add it to the voters on every node"
                .to_owned(),
        ),
        (
            "controller.quorum.voters=1@a:9093,1@b:9094\n",
            "Invalid value 1@b:9094 for configuration controller.quorum.voters: the id 1 is \
             listed twice"
                .to_owned(),
        ),
        (
            "controller.quorum.voters=1@a:9093,4@hado op104:9093\n",
            format!(
                "Failed to parse host name from entry 4@hado op104:9093 for the configuration \
                 controller.quorum.voters. {form}\n{}",
                blank("4@hado op104:9093")
            ),
        ),
        (
            "controller.quorum.voters=1@a\n",
            format!(
                "Failed to parse host name from entry 1@a for the configuration \
                 controller.quorum.voters. {form}\nhint: the port is missing"
            ),
        ),
        (
            "controller.quorum.voters=1@a:9093,\n",
            format!(
                "Invalid configuration value for controller.quorum.voters. {form}\n\
                 hint: remove the extra comma"
            ),
        ),
        (
            "process.roles=observer\n",
            "Invalid value observer for configuration process.roles: String must be one of: \
             broker, controller"
                .to_owned(),
        ),
        (
            "listeners=CONTROLLER://localhost:x\n",
            "Error creating broker listeners from '[CONTROLLER://localhost:x]': Unable to parse \
             CONTROLLER://localhost:x to a broker endpoint\n\
             hint: the port must be a number from 0 to 65535"
                .to_owned(),
        ),
        (
            "listeners=CONTROLLER://local host:9093\n",
            format!(
                "Error creating broker listeners from '[CONTROLLER://local host:9093]': Unable \
                 to parse CONTROLLER://local host:9093 to a broker endpoint\n\
                 {}",
                blank("CONTROLLER://local host:9093")
            ),
        ),
        (
            "listeners=CONTROLLER://localhost:9093,OTHER://localhost:9093\n\
             controller.listener.names=CONTROLLER,OTHER\n\
             listener.security.protocol.map=CONTROLLER:PLAINTEXT,OTHER:PLAINTEXT\n",
            "Error creating broker listeners from '[CONTROLLER://localhost:9093, \
             OTHER://localhost:9093]': Each listener must have a different port, listeners: \
             [CONTROLLER://localhost:9093, OTHER://localhost:9093]"
                .to_owned(),
        ),
        (
            "listeners=PLAINTEXT://localhost:9092\n\
             listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT\n",
            "requirement failed: The listeners config must only contain KRaft controller \
             listeners from controller.listener.names when process.roles=controller\n\
             hint: PLAINTEXT is in listeners but not in controller.listener.names=CONTROLLER: \
             remove it from the first, or add it to the second"
                .to_owned(),
        ),
        (
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT\n",
            "Error creating broker listeners from '[CONTROLLER://localhost:9093]': No security \
             protocol defined for listener CONTROLLER\n\
             hint: add it to listener.security.protocol.map, for example CONTROLLER:PLAINTEXT"
                .to_owned(),
        ),
        (
            "listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLA INTEXT\n",
            format!(
                "Invalid security protocol `PLA INTEXT` defined in \
                 listener.security.protocol.map\n\
                 {}",
                blank("PLA INTEXT")
            ),
        ),
        (
            "controller.listener.names=CONTRO LLER\n",
            format!(
                "requirement failed: The listeners config must only contain KRaft controller \
                 listeners from controller.listener.names when process.roles=controller\n\
                 {}",
                blank("CONTRO LLER")
            ),
        ),
        (
            "inter.broker.listener.name=PLA INTEXT\n",
            format!(
                "Listener with name PLA INTEXT defined in inter.broker.listener.name not found in \
                 listener.security.protocol.map.\n{}",
                blank("PLA INTEXT")
            ),
        ),
    ];
    for (lines, expected) in cases {
        let error = load(lines, &[]).err();
        assert_eq!(error.as_ref(), Some(&expected), "{lines}");
    }
}

/// A blank next to a comma does not belong to the value.
#[test]
fn blanks_between_list_items_are_ignored() {
    let lines = "process.roles= controller \nlog.dirs=/x , /y\ncontroller.quorum.voters=1@a:9093 ,\\\n 2@b:9093\n\
                 listener.security.protocol.map=CONTROLLER:PLAINTEXT , PLAINTEXT:PLAINTEXT\n";
    let config = load(lines, &[]).expect("loads");
    assert_eq!(config.identity.voters.len(), 2);
    assert_eq!(config.identity.log_dirs[1], PathBuf::from("/y"));
}

/// One start reports all invalid values at once. If there are none, it reports all conflicts between values.
#[test]
fn all_errors_are_reported_at_once() {
    let lines = "num.partitions=0\nnum.io.threads=xyz\nnode.id=9\n";
    let error = load(lines, &[]).expect_err("refused");
    assert_eq!(
        error,
        "Invalid value xyz for configuration num.io.threads: Not a number of type INT\n\
         Invalid value 0 for configuration num.partitions: Value must be at least 1"
    );
    let lines = "node.id=9\nauthorizer.class.name=org.example.Open\nlog.roll.ms=0\n";
    let error = load(lines, &[]).expect_err("refused");
    let told = [
        "log.roll.ms must be",
        "the node id 9",
        "authorizer.class.name=org.example.Open",
    ];
    assert!(told.iter().all(|part| error.contains(part)), "{error}");
}

/// Settings that kraftd cannot apply stop the start instead of being ignored.
#[test]
fn unsupported_settings_stop_the_start() {
    let class =
        |key: &str| format!("{key}=org.example.Open names a Java class, which kraftd cannot run");
    let mut cases = vec![
        (
            "process.roles=broker\nnode.id=9\nlisteners=PLAINTEXT://:9092\n\
             listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT\n"
                .to_owned(),
            "process.roles asks for a broker, and kraftd is a controller".to_owned(),
        ),
        (
            "listener.security.protocol.map=CONTROLLER:SASL_SSL\n".to_owned(),
            "sasl.enabled.mechanisms is GSSAPI (Kerberos), which kraftd does not support"
                .to_owned(),
        ),
        (
            "authorizer.class.name=kafka.security.authorizer.AclAuthorizer\n".to_owned(),
            "hint: set org.apache.kafka.metadata.authorizer.StandardAuthorizer on every node"
                .to_owned(),
        ),
        (
            format!("{STANDARD}super.users=alice\n"),
            "expected a string in format principalType:principalName but got alice".to_owned(),
        ),
        (
            "listener.name.controller.principal.builder.class=org.example.Open\n".to_owned(),
            class("listener.name.controller.principal.builder.class"),
        ),
        (
            "controller.quorum.voters=\n".to_owned(),
            "If using process.roles, either controller.quorum.bootstrap.servers".to_owned(),
        ),
    ];
    for key in [
        "authorizer.class.name",
        "create.topic.policy.class.name",
        "alter.config.policy.class.name",
        "client.quota.callback.class",
        "principal.builder.class",
    ] {
        cases.push((format!("{key}=org.example.Open\n"), class(key)));
    }
    for (lines, reason) in cases {
        assert_refused(&lines, &reason);
    }
    let default = "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder";
    let lines = format!("principal.builder.class={default}\nauthorizer.class.name=\n");
    load(&lines, &[]).expect("these decide what kraftd decides anyway");
}

const STANDARD: &str =
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n";

#[test]
fn the_settings_of_the_authorizer_are_read() {
    let lines = format!(
        "{STANDARD}super.users=User:ANONYMOUS;User:CN=a,O=b\nallow.everyone.if.no.acl.found=TRUE\n\
         delegation.token.secret.key=s\ndelegation.token.expiry.time.ms=5\n"
    );
    let config = load(&lines, &[]).expect("loads");
    let authorizer = config.metadata.authorizer.expect("it is set");
    assert_eq!(authorizer.super_users.len(), 2);
    assert!(authorizer.allows_without_acl);
    assert_eq!(config.metadata.tokens.expect("a secret").expiry_time_ms, 5);
    assert!(config.warnings.is_empty(), "{:?}", config.warnings);

    let lines = format!("{STANDARD}early.start.listeners=\n");
    let warnings = load(&lines, &[]).expect("loads").warnings;
    let keys: Vec<&str> = warnings
        .iter()
        .map(|warning| warning.key.as_str())
        .collect();
    assert_eq!(keys, ["super.users", "early.start.listeners"]);
}

#[test]
fn missing_files_and_keys_are_named() {
    let dir = tempfile::tempdir().expect("a folder");
    let path = dir.path().join("server.properties");
    let missing = Config::load(&path, &[]).expect_err("no file").to_string();
    assert!(
        missing.starts_with(&format!("cannot read {}", path.display())),
        "{missing}"
    );
    let sentence =
        |key: &str| format!("Missing required configuration \"{key}\" which has no default value.");
    fs::write(
        &path,
        "process.roles=controller\ncontroller.listener.names=C\n",
    )
    .expect("writes");
    let error = Config::load(&path, &[]).expect_err("incomplete");
    let file = path.display();
    assert_eq!(
        error.to_string(),
        format!("{file}: {}", sentence("node.id"))
    );
    fs::write(&path, "zookeeper.connect=x\n").expect("writes");
    let error = Config::load(&path, &[]).expect_err("incomplete");
    assert_eq!(error.problems[0].message, sentence("process.roles"));
    let hint = error.problems[0].hint.as_deref().unwrap_or_default();
    assert!(hint.contains("config/controller.properties"), "{hint}");
    assert_eq!(error.problems.len(), 1);
}

/// Without backslashes at the ends of its lines, each line of a key is a property of its own.
#[test]
fn lines_of_a_private_key_are_not_shown() {
    let line = "MIIEvQIBADANBgkqhkiG9w0BAQEFAASCBKcwggSjAgEAAoIBAQC7VJTUt9Us8cKj";
    let lines = format!(
        "ssl.keystore.key=-----BEGIN PRIVATE KEY-----\n{line}\nshortEnd==\n-----END PRIVATE KEY-----\nno.such.key=1\n"
    );
    let warnings = load(&lines, &[]).expect("loads").warnings;
    let texts: Vec<&str> = warnings
        .iter()
        .map(|warning| warning.text.as_str())
        .collect();
    assert_eq!(
        texts,
        [
            "no.such.key is unknown and has no effect",
            "ignoring what looks like a private key or certificate (3 lines, not shown): end each line \
             of such a value with a backslash, except the last one",
        ]
    );
}

#[test]
fn unknown_keys_cause_one_warning_with_the_likely_key() {
    let config = load(
        "advertised.Listeners=CONTROLLER://a:9093\ncontroler.quorum.voters=1@a:9093\nnode_id=4\n\
         no.such.key.at.all=1\nzookeeper.connect=x\n\
         group.initial.rebalance.delay.ms=0\nconfluent.license=x\nlistener.name.controller.ssl.keystore.type=PEM\n\
         config.providers.env.class=x\nsuper.users=User:a\nrlmm.config.x=1\nleader.replication.throttled.rate=1\n\
         remote.log.storage.manager.impl.prefix=ours.\nours.bucket=b\n",
        &[],
    );
    let warnings = config.expect("loads").warnings;
    let texts: Vec<&str> = warnings
        .iter()
        .map(|warning| warning.text.as_str())
        .collect();
    assert_eq!(
        texts,
        [
            "advertised.Listeners is unknown and has no effect: did you mean advertised.listeners?",
            "controler.quorum.voters is unknown and has no effect: did you mean controller.quorum.voters?",
            "no.such.key.at.all is unknown and has no effect",
            "node_id is unknown and has no effect: did you mean node.id?",
            "zookeeper.connect has no effect: Kafka 4 has removed it",
        ]
    );
    let lines = "broker.session.timeout.ms=3000\nmax.connection.creation.rate=10\nmax.connections.per.ip=2147483647\n\
         listener.name.controller.max.connection.creation.rate=5\n";
    let warnings = load(lines, &[]).expect("loads").warnings;
    let keys: Vec<&str> = warnings
        .iter()
        .map(|warning| warning.key.as_str())
        .collect();
    assert_eq!(
        keys,
        [
            "broker.session.timeout.ms",
            "max.connection.creation.rate",
            "listener.name.controller.max.connection.creation.rate"
        ]
    );
}
