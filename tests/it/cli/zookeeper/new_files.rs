//! The files that `--check` makes from the old file of a broker.

use std::{collections::BTreeMap, fs, path::Path};

use kraftd::{
    config::{Environment, values::Values, voters},
    properties,
    protocol::NodeId,
    zookeeper::{Findings, Kind, NewFiles, Options, Running},
};
use testing::certificates;

use super::import_with;

const SEPARATE: &str = "11@c1:9093,12@c2:9093,13@c3:9093";

struct Made {
    /// The values of the broker's file, and then of the controllers' files.
    files: Vec<BTreeMap<String, String>>,
    /// The content of the broker's file.
    text: String,
    printed: String,
    findings: Findings,
}

fn make(lines: &str, listed: &str) -> Result<Made, String> {
    make_beside(lines, listed, None)
}

fn make_beside(lines: &str, listed: &str, edited_dir: Option<&Path>) -> Result<Made, String> {
    make_for(&Running::default(), lines, listed, edited_dir)
}

/// The brokers 1 and 2 are running.
fn make_for(
    running: &Running,
    lines: &str,
    listed: &str,
    edited_dir: Option<&Path>,
) -> Result<Made, String> {
    let file = tempfile::NamedTempFile::new().expect("a file");
    fs::write(
        &file,
        format!("broker.id=1\r\nzookeeper.connect=zk\r\n{lines}"),
    )
    .expect("writes");
    let voters = voters::parse(&Values::of(
        [("controller.quorum.voters".into(), listed.into())].into(),
    ));
    let mut import = import_with(
        &[("/brokers/ids/1", "{}"), ("/brokers/ids/2", "{}")],
        &Options::default(),
    );
    let files = NewFiles {
        file: file.path(),
        values: &Values::load(file.path(), running.overrides, &Environment::default())
            .expect("loads"),
        broker_id: NodeId(1),
        voters: &voters.expect("voters"),
        running_brokers: &import.running_brokers,
        state: &import.content.state,
        keeps_kafka_3: false,
        edited_dir,
    };
    let files = files
        .make_for(running, &mut import.findings)
        .map_err(|it| it.to_string())?;
    Ok(Made {
        text: properties::latin_1(&files[0].text),
        printed: files.iter().flat_map(|it| it.summary.clone()).collect(),
        files: files
            .iter()
            .map(|it| properties::parse(&properties::latin_1(&it.text)).expect("parses"))
            .collect(),
        findings: import.findings,
    })
}

#[track_caller]
fn assert_has(values: &BTreeMap<String, String>, lines: &[&str]) {
    for line in lines {
        let (key, value) = line
            .split_once('=')
            .map_or((*line, None), |(key, it)| (key, Some(it)));
        assert_eq!(
            values.get(key).map(String::as_str),
            value,
            "{key} in {values:#?}"
        );
    }
}

#[test]
fn old_keys_give_way_to_their_successors() {
    let lines = "port=9000\nadvertised.host.name=k1\nlog.message.format.version=1.0\nnum.partitions=6\nnum.io.threads=3\n\
                 log.message.timestamp.difference.max.ms=5\nauthorizer.class.name=kafka.security.auth.SimpleAclAuthorizer\n\
                 super.users=User:ANONYMOUS";
    let made = make(lines, SEPARATE).expect("files");
    let both = [
        "zookeeper.connect",
        "broker.id",
        "num.partitions=6",
        "super.users=User:ANONYMOUS",
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "log.message.timestamp.after.max.ms=5",
    ];
    made.files.iter().for_each(|it| assert_has(it, &both));
    assert!(made.findings.has(Kind::OpenListener) && made.findings.has(Kind::StoppedBrokers));
    assert_has(
        &made.files[0],
        &[
            "node.id=1",
            "initial.broker.registration.timeout.ms=2147483647",
            "listeners=PLAINTEXT://:9000",
            "advertised.listeners=PLAINTEXT://k1:9000",
        ],
    );
    assert_has(
        &made.files[3],
        &[
            "node.id=13",
            "listeners=CONTROLLER://c3:9093",
            "advertised.listeners",
            "num.io.threads",
        ],
    );
    assert!(
        made.findings.has(Kind::IgnoredSettings) && made.findings.obstacles() == 0,
        "{:?}",
        made.findings
    );
}

#[test]
fn the_controllers_are_secured_like_the_brokers_and_no_secret_is_printed() {
    let stores = certificates::stores("node.jks")
        .into_iter()
        .map(|it| format!("listener.name.inner.{it}\n"));
    let lines = "listeners=INNER://:9092,CONTROLLER://:9091\ncontrol.plane.listener.name=inner\n\
                 inter.broker.listener.name=CONTROLLER\nlistener.security.protocol.map=INNER:SSL,CONTROLLER:PLAINTEXT\n\
                 listener.name.inner.ssl.client.auth=required\nconfig.providers=env\n\
                 config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider\n\
                 delegation.token.master.key=${env:PATH}\n";
    let made = make(&(lines.to_owned() + &String::from_iter(stores)), SEPARATE).expect("files");
    let expected = [
        "controller.listener.names=KRAFT",
        "listener.security.protocol.map=INNER:SSL,CONTROLLER:PLAINTEXT,KRAFT:SSL",
        "listener.name.kraft.ssl.client.auth=required",
        "listener.name.kraft.ssl.keystore.password=secret",
        "delegation.token.secret.key=${env:PATH}",
    ];
    made.files.iter().for_each(|it| assert_has(it, &expected));
    assert!(!made.findings.has(Kind::OpenListener));
    assert!(
        !made.printed.contains("=secret") && made.findings.obstacles() == 0,
        "{} {:?}",
        made.printed,
        made.findings
    );
}

#[test]
fn voters_with_the_ids_of_brokers_have_both_roles() {
    let own = make("", "1@k1:9093,2@k2:9093").expect("a file").files;
    assert_eq!(own.len(), 1);
    assert_has(
        &own[0],
        &[
            "process.roles=broker,controller",
            "listeners=PLAINTEXT://:9092,CONTROLLER://k1:9093",
        ],
    );
    let other = make("", "2@k2:9093").expect("a file").files;
    assert_has(
        &other[0],
        &[
            "process.roles=broker",
            "controller.quorum.voters=102@k2:9093",
        ],
    );
    for other in [3, 12] {
        let refused = make("", &format!("1@k1:9093,{other}@k:9093"))
            .err()
            .unwrap_or_default();
        assert!(
            refused.contains(&format!("voter {other} is not a running broker")),
            "{refused}"
        );
    }
}

#[test]
fn what_a_controller_cannot_do_is_an_obstacle() {
    for (lines, voters, cause) in [
        (
            "listeners=SASL_PLAINTEXT://:9092\nsecurity.inter.broker.protocol=SASL_PLAINTEXT",
            SEPARATE,
            "Kerberos",
        ),
        (
            "authorizer.class.name=com.example.Ranger",
            SEPARATE,
            "com.example.Ranger",
        ),
        ("listeners=PLAINTEXT://:9093", "1@k1:9093", "port"),
        ("log.segment.bytes=1000", SEPARATE, "log.segment.bytes"),
    ] {
        let findings = make(lines, voters).expect("files").findings;
        assert!(
            findings.obstacles() == 1 && findings.text("").contains(cause),
            "{lines}: {findings:?}"
        );
    }
}

#[test]
fn an_edited_file_is_checked_instead() {
    let (lines, dir) = (
        "create.topic.policy.class.name=a.Policy",
        tempfile::tempdir().expect("a folder"),
    );
    let made = make_beside(lines, SEPARATE, Some(dir.path())).expect("files");
    assert!(made.findings.has(Kind::InvalidFiles));
    let kept = made.files[1]
        .iter()
        .filter(|(key, _)| !key.contains("policy"));
    let edited = String::from_iter(kept.map(|(key, value)| format!("{key}={value}\n")));
    fs::write(dir.path().join("controller-11.properties"), edited).expect("writes");
    let made = make_beside(lines, SEPARATE, Some(dir.path())).expect("files");
    assert_eq!(made.findings.obstacles(), 0);
    let made = make_beside(lines, "11@c1:9093", Some(dir.path())).expect("files");
    assert!(
        made.findings
            .text("")
            .contains("controller-11.properties: its voters differ")
    );
    fs::write(
        dir.path().join("controller-13.properties"),
        "process.roles=x",
    )
    .expect("writes");
    let made = make_beside(lines, SEPARATE, Some(dir.path())).expect("files");
    assert!(
        made.findings
            .text("")
            .contains("controller-13.properties: ")
    );
}

#[test]
fn the_broker_keeps_the_addresses_that_it_has_registered() {
    let lines = "listeners=PLAINTEXT://k1:9000\nadvertised.host.name=old";
    let outside = ["advertised.listeners=PLAINTEXT://outside:1".to_owned()];
    for (registered, overrides, expected, obstacles) in [
        ("PLAINTEXT://k1:9000", &[][..], "advertised.listeners", 0),
        (
            "PLAINTEXT://old:9092",
            &[],
            "advertised.listeners=PLAINTEXT://old:9092",
            0,
        ),
        ("PLAINTEXT://outside:1", &[], "advertised.listeners", 1),
        ("PLAINTEXT://outside:1", &outside, &outside[0], 0),
    ] {
        let endpoints = &[registered.to_owned()];
        let made = make_for(
            &Running {
                overrides,
                endpoints,
            },
            lines,
            SEPARATE,
            None,
        )
        .expect("files");
        assert_has(&made.files[0], &[expected]);
        assert_eq!(made.findings.obstacles(), obstacles, "{registered}");
    }
    assert!(
        make(lines, SEPARATE)
            .expect("files")
            .findings
            .has(Kind::OldAddressKeys)
    );
}

#[test]
fn the_jmx_reporter_stays_beside_other_reporters() {
    let reporters =
        |lines| make(lines, SEPARATE).expect("files").files[0]["metric.reporters"].clone();
    assert_eq!(
        reporters("metric.reporters=a.B"),
        "a.B,org.apache.kafka.common.metrics.JmxReporter"
    );
    assert_eq!(
        reporters("metric.reporters=a.B\nauto.include.jmx.reporter=false"),
        "a.B"
    );
}

#[test]
fn an_edited_file_is_an_obstacle_when_the_old_one_changes() {
    let (dir, first) = (
        tempfile::tempdir().expect("a folder"),
        make("", SEPARATE).expect("files").text,
    );
    for (edit, lines, is_outdated) in [
        ("", "log.retention.hours=999", false),
        ("broker.rack=a", "# a comment", false),
        ("broker.rack=a", "broker.rack=a", false),
        ("broker.rack=a", "log.retention.hours=999", true),
    ] {
        fs::write(
            dir.path().join("broker-1.properties"),
            format!("{first}{edit}"),
        )
        .expect("writes");
        let made = make_beside(lines, SEPARATE, Some(dir.path())).expect("files");
        assert_eq!(
            made.findings.has(Kind::OutdatedFiles),
            is_outdated,
            "{edit}, {lines}"
        );
    }
}

#[test]
fn a_forgotten_override_is_an_obstacle() {
    let dir = tempfile::tempdir().expect("a folder");
    let overrides = &["log.retention.hours=-1".to_owned()];
    let first = make_for(
        &Running {
            overrides,
            endpoints: &[],
        },
        "",
        SEPARATE,
        None,
    )
    .expect("files");
    fs::write(dir.path().join("broker-1.properties"), first.text).expect("writes");
    let made = make_beside("", SEPARATE, Some(dir.path())).expect("files");
    assert!(
        made.findings
            .text("")
            .contains("differs in log.retention.hours")
    );

    // The broker would advertise the name of its host instead.
    let endpoints = &["PLAINTEXT://127.0.0.7:9092".to_owned()];
    let made = make_for(
        &Running {
            overrides,
            endpoints,
        },
        "",
        SEPARATE,
        None,
    )
    .expect("files");
    assert!(made.findings.has(Kind::OtherEndpoints));
}

#[test]
fn an_edit_of_the_id_or_the_directories_is_reported() {
    let dir = tempfile::tempdir().expect("a folder");
    let edited = make("", SEPARATE).expect("files").text + "node.id=7\nlog.dirs=/other";
    fs::write(dir.path().join("broker-1.properties"), edited).expect("writes");
    let findings = make_beside("", SEPARATE, Some(dir.path()))
        .expect("files")
        .findings;
    assert!(findings.text("").contains("Set node.id=1") && findings.has(Kind::OtherDirectories));
}

#[test]
fn an_unused_key_of_tls_secures_nothing() {
    let made = make("ssl.client.auth=none", SEPARATE).expect("files");
    assert!(!made.findings.has(Kind::OpenListener));
}
