//! Values that are not in the file itself: from environment variables in a container, and from config providers.

use std::{fs, path::PathBuf};

use kraftd::{
    config::{Config, Environment, values::Values},
    protocol::NodeId,
};

use super::properties::assert_refused;

/// Loads a file with these environment variables.
fn load_in(environment: &[(&str, &str)], file: &str, overrides: &[&str]) -> Result<Config, String> {
    let dir = tempfile::tempdir().expect("a folder");
    let path = dir.path().join("server.properties");
    if !file.is_empty() {
        fs::write(&path, file).expect("writes");
    }
    let variables = environment
        .iter()
        .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    let overrides: Vec<String> = overrides.iter().map(|text| (*text).to_owned()).collect();
    Values::load(&path, &overrides, &Environment(variables.collect()))
        .and_then(Config::of)
        .map_err(|error| error.to_string())
}

const IMAGE: &[(&str, &str)] = &[
    ("KRAFTD_CONTAINER", "1"),
    ("KAFKA_PROCESS_ROLES", "controller"),
    ("KAFKA_NODE_ID", "1"),
    ("KAFKA_CONTROLLER_QUORUM_VOTERS", "1@a:9093"),
    ("KAFKA_CONTROLLER_LISTENER_NAMES", "CONTROLLER"),
    ("KAFKA_LISTENERS", "CONTROLLER://:9093"),
    ("KAFKA_ADVERTISED_LISTENERS", ""),
    ("KAFKA_LOG_DIRS", "/from/the/environment"),
    ("KAFKA_NUM_PARTITIONS", "3"),
    ("KAFKA_HEAP_OPTS", "-Xmx1G"),
    ("KAFKA_OPTS", "-Dx=y"),
    ("PATH", "/bin"),
];

#[test]
fn environment_variables_set_keys_in_containers() {
    let config = load_in(IMAGE, "", &[]).expect("does without a file");
    assert_eq!(
        config.identity.log_dirs,
        [PathBuf::from("/from/the/environment")]
    );
    assert_eq!(config.warnings, []);
    // Priority, lowest first: defaults, file, environment, overrides.
    let file = "num.partitions=2\ndefault.replication.factor=2\n";
    let config = load_in(IMAGE, file, &["num.partitions=4"]).expect("loads");
    assert_eq!(
        (
            config.metadata.num_partitions,
            config.metadata.default_replication_factor
        ),
        (4, 2)
    );
    let config = load_in(IMAGE, file, &[]).expect("loads");
    assert_eq!(config.metadata.num_partitions, 3);
    // Underscores, dashes, and escapes in a value.
    let mut more = IMAGE.to_vec();
    more.push(("KAFKA_SOME__KEY___OF_MINE", "a\\tb"));
    let config = load_in(&more, "", &[]).expect("loads");
    let set = config.identity.values.all_set();
    assert_eq!(
        set.get("some_key-of.mine").map(String::as_str),
        Some("a\tb")
    );
}

#[test]
fn environment_variables_are_ignored_outside_containers() {
    let elsewhere = &IMAGE[1..];
    let error = load_in(elsewhere, "", &[]).expect_err("no file");
    assert!(error.starts_with("cannot read"), "{error}");
    let file = "process.roles=controller\nnode.id=7\ncontroller.quorum.voters=7@a:9093\nlog.dirs=/x\n\
                controller.listener.names=CONTROLLER\nlisteners=CONTROLLER://:9093\n";
    assert_eq!(
        load_in(elsewhere, file, &[])
            .expect("loads")
            .metadata
            .num_partitions,
        1
    );
    let error = load_in(&[("KRAFTD_CONTAINER", "maybe")], file, &[]).expect_err("unclear");
    assert!(
        error.starts_with("KRAFTD_CONTAINER=maybe: expected 1"),
        "{error}"
    );
}

#[test]
fn a_broker_in_a_container_listens_on_its_advertised_ports() {
    let mut variables = IMAGE.to_vec();
    variables.extend([
        ("KAFKA_PROCESS_ROLES", "broker"),
        ("KAFKA_NODE_ID", "4"),
        ("KAFKA_LISTENERS", ""),
        (
            "KAFKA_ADVERTISED_LISTENERS",
            "PLAINTEXT://kafka-4:9092,SSL://[::1]:9094",
        ),
    ]);
    let environment = |variables: Vec<(&str, &str)>| {
        let variables = variables.into_iter();
        let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
        Environment(variables.collect())
    };
    let keys = environment(variables.clone()).keys().expect("keys");
    assert_eq!(
        keys["listeners"],
        "PLAINTEXT://0.0.0.0:9092,SSL://0.0.0.0:9094"
    );
    variables.push(("KAFKA_LISTENERS", "PLAINTEXT://:1"));
    let keys = environment(variables).keys().expect("keys");
    assert_eq!(keys["listeners"], "PLAINTEXT://:1");
}

/// Variables of the bitnami/kafka image, and variables outside container mode, have no effect. The error says so.
#[test]
fn environment_variables_without_effect_are_reported() {
    let others = [
        ("KRAFTD_CONTAINER", "1"),
        ("KAFKA_CFG_PROCESS_ROLES", "controller"),
    ];
    let error = load_in(&others, "node.id=1\n", &[]).expect_err("no role");
    assert_eq!(
        error,
        "Missing required configuration \"process.roles\" which has no default value.\nhint: KAFKA_CFG_PROCESS_ROLES is a \
         variable of another image: set KAFKA_PROCESS_ROLES instead"
    );
    let error = load_in(&IMAGE[1..], "", &[]).expect_err("no file");
    let hint = "hint: KAFKA_PROCESS_ROLES is set, but takes effect only with KRAFTD_CONTAINER=1";
    assert!(error.ends_with(hint), "{error}");
}

/// The rule and its message come from the apache/kafka image.
#[test]
fn a_controller_in_a_container_rejects_advertised_listeners() {
    let mut variables = IMAGE.to_vec();
    variables.push(("KAFKA_ADVERTISED_LISTENERS", "CONTROLLER://a:9093"));
    let error = load_in(&variables, "", &[]).expect_err("refused");
    let sentence = "KAFKA_ADVERTISED_LISTENERS is not supported on a KRaft controller.";
    assert!(error.starts_with(sentence), "{error}");
}

#[test]
fn config_providers_resolve_values() {
    let secrets = tempfile::tempdir().expect("a folder");
    let at = |name: &str| secrets.path().join(name).display().to_string();
    fs::write(at("more.properties"), "partitions=5\nschlüssel=wörter\n").expect("writes");
    fs::write(at("retention"), "1234\n").expect("writes");
    let kafkas = "org.apache.kafka.common.config.provider";
    let file = |lines: &str| {
        format!(
            "process.roles=controller\nnode.id=${{env:NODE}}\ncontroller.quorum.voters=1@a:9093,2@${{env:HOST}}:9093\n\
             controller.listener.names=CONTROLLER\nlisteners=CONTROLLER://:9093\nlog.dirs=/x\n\
             config.providers=env, file,dir\nconfig.providers.env.class={kafkas}.EnvVarConfigProvider\n\
             config.providers.file.class={kafkas}.FileConfigProvider\n\
             config.providers.dir.class={kafkas}.DirectoryConfigProvider\n{lines}"
        )
    };
    let environment = [("NODE", "1"), ("HOST", "b"), ("OTHER", "x")];
    let load = |lines: &str| load_in(&environment, &file(lines), &[]);
    let config = load(&format!(
        "num.partitions=${{file:{}:partitions}}\nmetadata.max.retention.ms=${{dir:{}:retention}}\n\
         ours=${{file:{}:schlüssel}}\n",
        at("more.properties"),
        at(""),
        at("more.properties").replace("schlüssel", "schl\\u00fcssel"),
    ))
    .expect("loads");
    assert_eq!(config.identity.node_id, NodeId(1));
    assert_eq!(config.identity.voters[1].host, "b");
    assert_eq!(
        (
            config.metadata.num_partitions,
            config.snapshots.max_retention_ms
        ),
        (5, 1234)
    );
    // As in Kafka, a reference that cannot be resolved stays as it is. kraftd also warns of it.
    let config = load("ours=${env:MISSING} ${nobody:x}\n").expect("loads");
    let told = config
        .warnings
        .iter()
        .filter(|warning| warning.text.contains("${"));
    let told: Vec<&str> = told.map(|warning| warning.text.as_str()).collect();
    assert_eq!(
        told,
        [
            "ours: ${env:MISSING} cannot be resolved and is left as it is: the environment variable MISSING is not set",
            "ours: ${nobody:x} cannot be resolved and is left as it is: config.providers does not list nobody",
        ]
    );
    // Providers can be limited to certain variables and paths.
    let lines = "config.providers.env.param.allowlist.pattern=NODE|HOST\nours=${env:OTHER}\n";
    let config = load(lines).expect("loads");
    let warning = &config.warnings.last().expect("a warning").text;
    assert!(
        warning.ends_with("allowlist.pattern does not allow OTHER"),
        "{warning}"
    );
    let lines = format!(
        "config.providers.dir.param.allowed.paths=/usr\nours=${{dir:{}:retention}}\n",
        at("")
    );
    let config = load(&lines).expect("loads");
    let warning = &config.warnings.last().expect("a warning").text;
    assert!(
        warning.contains("allowed.paths does not allow"),
        "{warning}"
    );
    let lines = format!("ours=${{dir:{}:../etc/passwd}}\n", at(""));
    let config = load(&lines).expect("loads");
    let warning = &config.warnings.last().expect("a warning").text;
    assert!(warning.ends_with("has no file ../etc/passwd"), "{warning}");
}

#[test]
fn unsupported_config_providers_stop_the_start() {
    let kafkas = "org.apache.kafka.common.config.provider";
    for (lines, reason) in [
        (
            "config.providers=kube\n\
             config.providers.kube.class=io.strimzi.kafka.KubernetesConfigMapConfigProvider\n"
                .to_owned(),
            "Invalid value io.strimzi.kafka.KubernetesConfigMapConfigProvider for configuration \
             config.providers.kube.class: Could not load config provider class or one of its \
             dependencies\n\
             hint: kraftd cannot run Java classes, and supports only EnvVarConfigProvider",
        ),
        (
            "config.providers=env\n".to_owned(),
            "config.providers names env, but config.providers.env.class is not set",
        ),
        (
            format!(
                "config.providers=env\n\
                 config.providers.env.class={kafkas}.EnvVarConfigProvider\n\
                 x=${{env:/path:NODE}}\n"
            ),
            "Path is not supported for EnvVarConfigProvider, invalid value '/path'",
        ),
        (
            format!(
                "config.providers=f\n\
                 config.providers.f.class={kafkas}.FileConfigProvider\n\
                 x=${{f:/no/such:NODE}}\n"
            ),
            "Could not read properties from file /no/such\nhint: No such file",
        ),
        (
            format!(
                "config.providers=f\n\
                 config.providers.f.class={kafkas}.FileConfigProvider\n\
                 config.providers.f.param.allowed.paths=etc\n"
            ),
            "Path etc is not absolute",
        ),
        (
            format!(
                "config.providers=env\n\
                 config.providers.env.class={kafkas}.EnvVarConfigProvider\n\
                 config.providers.env.param.allowlist.pattern=(\n"
            ),
            "Invalid value ( for configuration config.providers.env.param.allowlist.pattern",
        ),
    ] {
        assert_refused(&lines, reason);
    }
}

/// Error messages do not contain values from config providers.
#[test]
fn errors_hide_values_of_config_providers() {
    let kafkas = "org.apache.kafka.common.config.provider";
    let file = |line: &str| {
        format!(
            "process.roles=controller\nnode.id=1\ncontroller.quorum.voters=1@a:9093\nlog.dirs=/x\n\
             controller.listener.names=CONTROLLER\nlisteners=CONTROLLER://:9093\nconfig.providers=env\n\
             config.providers.env.class={kafkas}.EnvVarConfigProvider\n{line}\n"
        )
    };
    for line in [
        "num.partitions=${env:SECRET}",
        "compression.type=${env:SECRET}",
        "log.cleanup.policy=delete,${env:SECRET}",
        "controller.quorum.voters=1@a:9093,${env:SECRET}",
        "controller.quorum.voters=1@a:9093,x@${env:SECRET}:1",
        "listeners=${env:SECRET}",
        "listeners=CONTROLLER://${env:SECRET} x:9093",
        "advertised.listeners=${env:SECRET}",
        "listener.security.protocol.map=CONTROLLER:${env:SECRET}",
        "controller.listener.names=${env:SECRET}",
        "controller.listener.names=${env:SECRET}\nlistener.security.protocol.map=CONTROLLER:PLAINTEXT",
        "controller.listener.names=CONTROLLER,${env:SECRET}",
        "inter.broker.listener.name=${env:SECRET}",
        "early.start.listeners=${env:SECRET}",
        "authorizer.class.name=${env:SECRET}",
        "process.roles=${env:SECRET}",
        "leader.imbalance.check.interval.seconds=${env:SECRET}",
    ] {
        let error = load_in(&[("SECRET", "hush")], &file(line), &[]).expect_err(line);
        assert!(!error.contains("hush"), "{line}: {error}");
    }
    let error = load_in(
        &[("SECRET", "hush")],
        &file("num.partitions=${env:SECRET}"),
        &[],
    );
    let error = error.expect_err("no number");
    assert!(
        error.starts_with("Invalid value [hidden] for configuration num.partitions"),
        "{error}"
    );
    let fine = load_in(
        &[("SECRET", "hush")],
        &file("sasl.jaas.config=${env:SECRET}"),
        &[],
    );
    assert!(!format!("{:?}", fine.expect("loads")).contains("hush"));
}
