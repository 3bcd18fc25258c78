//! The same requests to a Java controller and to ours: every answer is compared field by field, and so
//! is the metadata that both have committed at the end. [`cases`] are the tables.

mod cases;
mod different;
mod random;
mod rights;
mod stopping;
mod world;

use std::{fmt::Write, slice};

use super::{
    cluster::{Cluster, Kind, Settings, shared_turn},
    kafka::RELEASE,
    metadata_log,
};
use cases::CASES;
use kraftd::protocol::{Offset, record_batch::RecordBatch, records::MetadataRecord};
use world::World;
pub use world::without_description;

/// Fake brokers send no heartbeats between their requests.
const PATIENT: &str = "broker.session.timeout.ms=600000";

#[test]
fn responses_and_metadata_equal_those_of_java() {
    let _turn = shared_turn();
    let java = Cluster::start(&Settings::new(Kind::Java(RELEASE), 1, 0).with(PATIENT));
    let ours = Cluster::start(&Settings::new(Kind::Kraftd, 1, 0).with(PATIENT));
    let (mut at_java, mut at_ours) = (World::new(&java), World::new(&ours));
    let mut differences = String::new();
    for (name, version, request) in CASES.into_iter().flatten() {
        let expected = at_java.ask(*version, &request(&at_java));
        let answered = at_ours.ask(*version, &request(&at_ours));
        note(
            &mut differences,
            &format!("{name} (version {version})"),
            &expected,
            &answered,
        );
    }
    let expected = committed(&java, &mut at_java);
    let answered = committed(&ours, &mut at_ours);
    note(
        &mut differences,
        "the committed metadata",
        &expected,
        &answered,
    );
    assert!(
        differences.is_empty(),
        "kraftd differs from Java {RELEASE}:\n{differences}"
    );
    let prepared = [&mut at_java, &mut at_ours].map(different::prepare);
    assert_eq!(prepared[0], prepared[1]);
    let table = include_str!("../../DEVIATIONS.md");
    for (row, (name, version, request)) in different::CASES {
        assert!(
            table.contains(row),
            "tests/DEVIATIONS.md has no row `{row}`"
        );
        let expected = at_java.ask(*version, &request(&at_java));
        let answered = at_ours.ask(*version, &request(&at_ours));
        assert_ne!(expected, answered, "{name}: take it out of the table");
    }
}

/// Adds the lines that differ, Java's with `-`, ours with `+`.
fn note(differences: &mut String, what: &str, expected: &str, answered: &str) {
    if expected == answered {
        return;
    }
    writeln!(differences, "== {what}").expect("a string");
    for line in lines_apart(expected, answered) {
        writeln!(differences, "{line}").expect("a string");
    }
}

/// A line-by-line difference through the longest common subsequence.
fn lines_apart(expected: &str, answered: &str) -> Vec<String> {
    let (left, right): (Vec<_>, Vec<_>) = (expected.lines().collect(), answered.lines().collect());
    let mut common = vec![vec![0u32; right.len() + 1]; left.len() + 1];
    for (i, line) in left.iter().enumerate().rev() {
        for (j, other) in right.iter().enumerate().rev() {
            common[i][j] = match line == other {
                true => common[i + 1][j + 1] + 1,
                false => common[i + 1][j].max(common[i][j + 1]),
            };
        }
    }
    let (mut i, mut j, mut apart) = (0, 0, Vec::new());
    while i < left.len() || j < right.len() {
        if i < left.len() && j < right.len() && left[i] == right[j] {
            (i, j) = (i + 1, j + 1);
        } else if j == right.len() || (i < left.len() && common[i + 1][j] >= common[i][j + 1]) {
            apart.push(format!("- {}", left[i]));
            i += 1;
        } else {
            apart.push(format!("+ {}", right[j]));
            j += 1;
        }
    }
    apart
}

/// The committed records, one a line, without those that come by the clock or describe a process. Those of a batch are
/// sorted, because Java writes many of them in the order of a hash table. Empty transactions are left out: kraftd
/// writes them after changes of `min.insync.replicas` (tests/DEVIATIONS.md).
fn committed(cluster: &Cluster, world: &mut World) -> String {
    let batches = metadata_log::fetch(cluster.controllers[0].port, &cluster.cluster_id);
    let mut acls = 0;
    for (_, record) in metadata_log::records(&batches) {
        match record {
            MetadataRecord::Topic(topic) => world.learn_topic(&topic.name, topic.topic_id),
            MetadataRecord::AccessControlEntry(acl) => {
                acls += 1;
                world.learn_topic(&format!("acl-{acls}"), acl.id);
            }
            _ => {}
        }
    }
    let lines_of = |batch: &RecordBatch| {
        let mut records = metadata_log::records(slice::from_ref(batch));
        while let Some(at) = records.windows(2).position(is_empty_transaction) {
            records.drain(at..at + 2);
        }
        let records = records.into_iter().filter(|(_, record)| {
            !matches!(
                record,
                MetadataRecord::NoOp(_)
                    | MetadataRecord::RegisterController(_)
                    | MetadataRecord::ZkMigrationState(_)
            )
        });
        let lines = records.map(|(_, record)| world.normalise(&format!("{record:?}")));
        let mut lines: Vec<String> = lines.collect();
        lines.sort();
        lines
    };
    let lines: Vec<String> = batches.iter().flat_map(lines_of).collect();
    lines.join("\n")
}

fn is_empty_transaction(records: &[(Offset, MetadataRecord)]) -> bool {
    use MetadataRecord::{BeginTransaction, EndTransaction};
    matches!(records, [(_, BeginTransaction(_)), (_, EndTransaction(_))])
}

#[test]
fn differing_lines_are_found() {
    assert_eq!(lines_apart("a\nb\nc", "a\nx\nc\nd"), ["- b", "+ x", "+ d"]);
    assert!(lines_apart("a\nb", "a\nb").is_empty());
}
