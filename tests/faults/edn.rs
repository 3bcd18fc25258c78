//! Lets Clojure's own reader parse `history.edn` and `messages.edn` of a run.

use std::{collections::BTreeSet, fs, path::Path};

use testing::{
    cluster::SMALL_JVM,
    kafka::{self, QUIET_JVM},
    process::{new_command, run_to_end},
    repository,
};

/// Checks that each line is one operation, and that the history has the whole workload and this fault.
pub fn assert_is_readable(dir: &Path, fault: &str) {
    let [all, of_messages] = ["history.edn", "messages.edn"].map(|it| functions_in(&dir.join(it)));
    for function in ["send", "poll", "txn", fault] {
        assert!(
            all.contains(function) && of_messages.contains(function),
            "{function}"
        );
    }
    for function in ["commit", "write", "read"] {
        assert!(
            all.contains(function) && !of_messages.contains(function),
            "{function}"
        );
    }
}

fn functions_in(file: &Path) -> BTreeSet<String> {
    let mut command = new_command("java");
    command.args(QUIET_JVM).args(SMALL_JVM);
    command.args(["-cp", &kafka::clojure_classpath(), "clojure.main"]);
    command
        .arg(repository("tests/faults/read_history.clj"))
        .arg(file);
    let functions = run_to_end("Clojure's reader", command);
    let lines = fs::read_to_string(file).expect("a history").lines().count();
    assert_eq!(functions.lines().count(), lines);
    functions.lines().map(str::to_owned).collect()
}
