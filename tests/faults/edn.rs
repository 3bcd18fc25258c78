//! Lets Clojure's own reader parse the `history.edn` of a run.

use std::{collections::BTreeSet, fs, path::Path};

use testing::{
    cluster::SMALL_JVM,
    kafka::{self, QUIET_JVM},
    process::{new_command, run_to_end},
    repository,
};

/// Checks that each line is one operation, and that the history has the whole workload and this fault.
pub fn assert_is_readable(dir: &Path, fault: &str) {
    let file = dir.join("history.edn");
    let mut command = new_command("java");
    command.args(QUIET_JVM).args(SMALL_JVM);
    command.args(["-cp", &kafka::clojure_classpath(), "clojure.main"]);
    command
        .arg(repository("tests/faults/read_history.clj"))
        .arg(&file);
    let functions = run_to_end("Clojure's reader", command);
    let lines = fs::read_to_string(file).expect("a history").lines().count();
    assert_eq!(functions.lines().count(), lines);
    let found = BTreeSet::from_iter(functions.lines());
    let expected = ["send", "poll", "txn", "commit", "write", "read", fault];
    assert!(found.is_superset(&expected.into()), "{found:?}");
}
