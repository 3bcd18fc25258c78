//! Brokers of many Kafka releases with our controllers: each release at its own metadata.version, two releases in one
//! cluster, and upgrades from one release to the next while messages flow.

use std::{
    collections::{BTreeMap, BTreeSet},
    env,
    time::Duration,
};

use super::{
    cluster::{Cluster, ELECTION_TIMEOUT, Kind, Settings, java, turn},
    failover_under_load::{self, Admin, MESSAGES_PER_SECOND, PARTITIONS, TOPIC},
    kafka::{NEWEST_VERSION, RELEASE},
    load::Load,
    process::{run_to_end, wait_for},
};

const MESSAGES: usize = 5_000;

/// Each release with its metadata.version.
pub const RELEASES: [(&str, &str); 9] = [
    ("3.3.2", "3.3-IV3"),
    ("3.6.2", "3.6-IV2"),
    ("3.8.1", "3.8-IV0"),
    ("3.9.2", "3.9-IV0"),
    ("4.1.2", "4.1-IV1"),
    ("4.2.2", "4.2-IV1"),
    ("4.3.1", "4.3-IV0"),
    ("4.3.2", "4.3-IV0"),
    (RELEASE, NEWEST_VERSION),
];

/// Returns the release that `KAFKA_RELEASE` names, or else the newest, with its metadata.version.
pub fn named() -> (&'static str, &'static str) {
    let named = env::var("KAFKA_RELEASE").unwrap_or_else(|_| RELEASE.to_owned());
    let release = RELEASES.into_iter().find(|(release, _)| *release == named);
    release.expect("KAFKA_RELEASE names a release that the tests know")
}

const STOP_TIMEOUT: Duration = Duration::from_secs(60);
const TIMEOUT: Duration = Duration::from_secs(300);

fn settings(kind: Kind, brokers: [&'static str; 2], metadata_version: &str) -> Settings {
    let mut settings = Settings::new(kind, 3, 0);
    settings.brokers = brokers.to_vec();
    settings.format_arguments = ["--release-version", metadata_version]
        .map(str::to_owned)
        .to_vec();
    settings
}

/// One cluster has brokers of the oldest release, of the last one with ZooKeeper, and of the newest, under load.
#[test]
fn brokers_of_3_3_and_3_9_are_upgraded_as_with_java() {
    let _turn = turn();
    compare_upgrades(&["3.3.2", "3.9.2", RELEASE]);
}

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn brokers_of_two_releases_work_as_with_java() {
    let _turn = turn();
    let (oldest, version) = RELEASES[0];
    failover_under_load::compare(|kind| settings(kind, [oldest, RELEASE], version), MESSAGES);
}

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn brokers_of_each_release_work_as_with_java() {
    let _turn = turn();
    for (release, version) in RELEASES {
        failover_under_load::compare(|kind| settings(kind, [release; 2], version), MESSAGES);
    }
}

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn brokers_are_upgraded_step_by_step_as_with_java() {
    let _turn = turn();
    compare_upgrades(&["3.9.2", "4.1.2", "4.3.1", RELEASE]);
}

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn old_brokers_are_upgraded_at_once_as_with_java() {
    let _turn = turn();
    for oldest in ["3.3.2", "3.6.2", "3.8.1"] {
        compare_upgrades(&[oldest, RELEASE]);
    }
}

/// Upgrades brokers through these releases while messages flow.
fn compare_upgrades(releases: &[&'static str]) {
    let (java, javas_complaints) = upgrade(Kind::Java(RELEASE), releases);
    let (ours, complaints) = upgrade(Kind::Kraftd, releases);
    let complaints: Vec<_> = complaints.difference(&javas_complaints).collect();
    assert_eq!(
        ours, java,
        "finalized features (ours left, Java's right) after {releases:?}"
    );
    assert!(complaints.is_empty(), "brokers complain: {complaints:#?}");
}

/// In these releases, KRaft was a preview. Their brokers try for a minute, and then give up.
#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn a_broker_of_the_kraft_preview_is_rejected_with_the_reason() {
    let _turn = turn();
    let mut settings = Settings::new(Kind::Kraftd, 1, 0);
    settings.brokers = vec!["3.2.3"];
    // This release has no such option yet.
    settings.format_arguments.clear();
    let mut cluster = Cluster::format(&settings);
    cluster.controllers[0].start();
    cluster.wait_for_leader(ELECTION_TIMEOUT);
    cluster.brokers[0].start();
    let logged = |what: &str, text: String| match text.contains(what) {
        true => Ok(()),
        false => Err(text),
    };
    wait_for("the answer in the broker's log", TIMEOUT, || {
        let what = "the controller returned error UNSUPPORTED_VERSION";
        logged(what, cluster.brokers[0].log_text())
    });
    wait_for("the reason in the controller's log", TIMEOUT, || {
        let what = "it runs Kafka 3.0 to 3.2, in which KRaft was a preview that does not work with kraftd. Use Kafka \
                    3.3 or later.";
        logged(what, cluster.controllers[0].log_text())
    });
}

/// Upgrades brokers from the first of these releases to the last one, and finalizes the levels of that one at the end.
/// Returns the final levels of the features, and the errors that the brokers logged.
fn upgrade(
    controllers: Kind,
    releases: &[&'static str],
) -> (BTreeMap<String, String>, BTreeSet<String>) {
    let version = BTreeMap::from(RELEASES)[releases[0]];
    let mut cluster = Cluster::start(&settings(controllers, [releases[0]; 2], version));
    tool(
        &cluster,
        "TopicCommand",
        &[
            "--create",
            "--topic",
            TOPIC,
            "--partitions",
            &PARTITIONS.to_string(),
            "--replication-factor",
            "2",
        ],
    );
    let mut admin = Admin::start(&cluster.bootstrap_servers());
    let mut load = Load::start(&cluster, TOPIC, MESSAGES, MESSAGES_PER_SECOND);
    load.wait_until_consumed_more(500);
    for (times, release) in (1..).zip(releases.iter().copied()).skip(1) {
        for broker in &mut cluster.brokers {
            broker.stop(STOP_TIMEOUT);
            broker.kind = Kind::Java(release);
            broker.start();
            broker.wait_until_started(times);
            wait_until_in_sync(&mut admin);
        }
        load.wait_until_consumed_more(500);
    }
    let upgrade =
        |words: [&str; 2]| tool(&cluster, "FeatureCommand", &["upgrade", words[0], words[1]]);
    // A release also moves the voters into the log. This takes controllers that have registered, which they do from
    // metadata.version 3.7 on.
    if version < "3.7" {
        upgrade(["--metadata", NEWEST_VERSION]);
        cluster.wait_until_registered();
    }
    upgrade(["--release-version", RELEASE]);
    // The broker that the tool asks may not know the new version yet.
    let features = wait_for("the new levels", TIMEOUT, || {
        let features = finalized(&tool(&cluster, "FeatureCommand", &["describe"]));
        match features["kraft.version"] == "1" {
            true => Ok(features),
            false => Err(format!("{features:?}")),
        }
    });
    load.wait_until_consumed_more(500);
    wait_until_in_sync(&mut admin);
    load.finish();
    let mut complaints = BTreeSet::new();
    for broker in &mut cluster.brokers {
        broker.stop(STOP_TIMEOUT);
        complaints.extend(failover_under_load::complaints(&broker.log_text()));
    }
    (features, complaints)
}

/// Returns the finalized level of each feature from the output of `kafka-features describe`.
fn finalized(description: &str) -> BTreeMap<String, String> {
    let value = |line: &str, name: &str| {
        let mut words = line.split_whitespace().skip_while(|word| *word != name);
        words.nth(1).unwrap_or_default().to_owned()
    };
    let lines = description
        .lines()
        .filter(|line| line.starts_with("Feature:"));
    let level = |line| {
        (
            value(line, "Feature:"),
            value(line, "FinalizedVersionLevel:"),
        )
    };
    lines.map(level).collect()
}

fn wait_until_in_sync(admin: &mut Admin) {
    wait_for("all replicas to be in sync", TIMEOUT, || {
        let partitions = admin.topic()?;
        match partitions.iter().all(|partition| partition.isr.len() == 2) {
            true => Ok(()),
            false => Err(format!("{partitions:?}")),
        }
    });
}

/// Runs one of the newest release's tools through the brokers.
fn tool(cluster: &Cluster, name: &str, arguments: &[&str]) -> String {
    let main = format!("org.apache.kafka.tools.{name}");
    let mut command = java(RELEASE, &["-XX:TieredStopAtLevel=1"], &main);
    command.args(["--bootstrap-server", &cluster.bootstrap_servers()]);
    command.args(arguments);
    run_to_end(name, command)
}
