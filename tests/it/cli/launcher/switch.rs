//! The variable `KRAFTD`, and starts that must not surprise the operator.

use std::fs;

use kraftd::protocol::{
    Epoch, Offset,
    record_batch::RecordBatch,
    records::{FeatureLevelRecord, MetadataRecord},
};
use testing::{limit::RunInTime, process::new_command};

use super::{BY_JAVA, FILE, LEADS, LOG, LaunchedNode, START, format};

const POLICY: &str = "--override create.topic.policy.class.name=a.B";

#[test]
fn check_runs_java_and_says_whether_the_switch_would_work() {
    let launched = LaunchedNode::of_java(8_010);
    launched.ends(&format!("KRAFTD=check {}", format()), BY_JAVA, "");
    launched.ends(
        &format!("KRAFTD=check {START}"),
        BY_JAVA,
        "kraftd could take it over",
    );
    launched.ends(
        &format!("KRAFTD=check {START} {POLICY}"),
        BY_JAVA,
        "could not take it over: ",
    );
    assert!(launched.is_javas());
    launched.runs(START, LEADS, || ());
    // It gives nothing back, either.
    launched.runs(&format!("KRAFTD=check {START}"), LEADS, || ());

    let both = LaunchedNode(LaunchedNode::new(8_011, "broker,controller").0.formatted());
    both.ends(
        &format!("KRAFTD=check {START}"),
        BY_JAVA,
        "kraftd could take it over",
    );
    assert!(!both.path("data/kraftd-adopted.properties").exists());
}

#[test]
fn require_never_runs_a_controller_on_java() {
    let launched = LaunchedNode::of_java(8_012);
    launched.ends(
        &format!("{START} {POLICY}"),
        BY_JAVA,
        "Each later start tries again",
    );
    launched.ends(
        &format!("KRAFTD=require {START} {POLICY}"),
        Some(1),
        "names a Java class",
    );
    launched.ends(
        &format!("KRAFTD=require {START} --later-option"),
        Some(1),
        "cannot read the arguments",
    );
    launched.ends(
        &format!("KRAFTD=require {START} --override process.roles=broker"),
        BY_JAVA,
        "",
    );
    launched.runs(&format!("KRAFTD=require {START}"), LEADS, || ());
}

#[test]
fn off_changes_nothing_if_the_jars_cannot_read_the_log() {
    let launched = LaunchedNode(LaunchedNode::new(8_013, "controller").0.formatted());
    launched.runs(START, LEADS, || ());
    let line = format!("KRAFTD=off -cp kafka_2.13-3.9.2.jar {START}");
    let output = launched.runs(&line, LEADS, || ());
    assert!(
        output.contains("supports metadata.version 3.9-IV0 at most") && !launched.is_javas(),
        "{output}"
    );
}

#[test]
fn a_misspelt_variable_is_named_whichever_program_runs() {
    let launched = LaunchedNode::of_java(8_014);
    launched.ends(
        &format!("KRAFTD=off KRAFTD_JAVAHOME=jdk {START}"),
        BY_JAVA,
        "did you mean KRAFTD_JAVA_HOME?",
    );
    launched.runs(
        &format!("KRAFTD_OFF=1 {START}"),
        "did you mean KRAFTD=off?",
        || (),
    );
}

#[test]
fn a_node_with_its_text_logs_in_its_directory_is_adopted() {
    let launched = LaunchedNode(LaunchedNode::new(8_015, "broker,controller").0.formatted());
    launched.runs(
        &format!("-Dkafka.logs.dir=data {START}"),
        "broker.properties]",
        || (),
    );
}

#[test]
fn a_later_kafka_stops_no_node() {
    let launched = LaunchedNode::of_java(8_016);
    let (later, format) = ("-cp kafka_2.13-9.1.0.jar", format());
    launched.0.write("a.key.of.kafka.9=true\n");
    launched.ends(
        &format!("{later} {format} -r=9.1-IV0 -f=teleport.version=1"),
        Some(0),
        "already formatted",
    );
    launched.ends(
        &format!("{later} {format} --later-flag"),
        BY_JAVA,
        "[--later-flag]",
    );
    launched.runs(&format!("{later} {START}"), LEADS, || ());

    // A log that already uses one of its features stays with Java.
    let launched = LaunchedNode(LaunchedNode::new(8_017, "controller").0.formatted());
    let levels =
        [("metadata.version", 21), ("teleport.version", 1)].map(|(name, feature_level)| {
            MetadataRecord::from(FeatureLevelRecord {
                name: name.to_owned(),
                feature_level,
                ..Default::default()
            })
        });
    let batch = RecordBatch::of_records(Offset(0), Epoch(1), 7, levels.iter().map(|it| (it, 0)));
    fs::create_dir(launched.path(LOG)).expect("creates");
    fs::write(
        launched.path(LOG).join("00000000000000000000.log"),
        batch.expect("encodes").bytes(),
    )
    .expect("writes");
    let vote = r#"{"leaderId":-1,"leaderEpoch":1,"votedId":-1,"data_version":0}"#;
    fs::write(launched.path(LOG).join("quorum-state"), vote).expect("writes");
    launched.ends(
        &format!("{later} kafka.Kafka {FILE}"),
        BY_JAVA,
        "feature teleport.version",
    );
}

/// Java would found an empty cluster, and set the partitions aside.
#[test]
fn java_gets_no_node_whose_file_has_lost_sight_of_its_log() {
    let launched = LaunchedNode(LaunchedNode::new(8_018, "broker,controller").0.formatted());
    launched.runs(START, "broker.properties]", || ());
    fs::create_dir(launched.path("data/orders-0")).expect("creates");
    fs::write(launched.path("data/orders-0/00000000000000000000.log"), "").expect("writes");
    launched.0.write(&format!(
        "metadata.log.dir={}\n",
        launched.path("new").display()
    ));
    fs::create_dir(launched.path("new")).expect("creates");
    let properties = launched.read("data/meta.properties");
    fs::write(
        launched.path("new/meta.properties"),
        properties.replace("directory.id", "#"),
    )
    .expect("writes");
    let said = launched.ends(START, Some(1), "Found unexpected metadata location");
    let advice = said
        .lines()
        .find_map(|it| it[it.find("mkdir")?..].split(" (").next());
    let moved = new_command("sh")
        .args(["-c", advice.expect("a command")])
        .status_in_time();
    assert!(moved.expect("runs").success());
    launched.runs(START, "broker.properties]", || ());

    launched.0.write("");
    launched.ends(START, Some(1), "would found an empty cluster");
}
