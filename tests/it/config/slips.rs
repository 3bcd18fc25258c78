//! Comments, quotes and relative paths in values. In a Java properties file, comments and quotes become part of the
//! value.

use std::fs;

use testing::{limit::RunInTime, process::new_command};

use crate::cli::home::text;

const FILE: &str = "process.roles=controller\nnode.id=1\ncontroller.quorum.voters=1@127.0.0.1:9093\n\
    controller.listener.names=CONTROLLER\nlisteners=CONTROLLER://127.0.0.1:0\n\
    listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT\nlog.dirs=/nowhere/data\n";
const NO_COMMENT: &str =
    "a comment needs a line of its own: after a value, it is read as part of the value";

/// Returns the output of `kraftd check` for the file with this line appended.
fn check(line: &str) -> String {
    let dir = tempfile::tempdir().expect("a folder");
    fs::write(dir.path().join("file"), format!("{FILE}{line}\n")).expect("writes");
    let mut command = new_command(env!("CARGO_BIN_EXE_kraftd"));
    let checked = command
        .args(["check", "file"])
        .current_dir(&dir)
        .output_in_time();
    text(&checked.expect("kraftd runs").stdout)
}

#[test]
fn a_comment_after_a_value_is_reported_as_a_comment() {
    for line in [
        "node.id=1 # first",
        "node.id=1\t#first",
        "node.id=1 ! first, of three",
        "process.roles=controller # not a broker",
        "controller.quorum.voters=1@127.0.0.1:9093 # alone",
        "listeners=CONTROLLER://127.0.0.1:9093 # here",
        "num.partitions= # some",
    ] {
        let said = check(line);
        let hint = NO_COMMENT.replacen('a', "A", 1);
        assert!(said.contains(&hint), "{line}: {said}");
        assert!(!said.contains("emove the space"), "{line}: {said}");
    }
}

#[test]
fn suspicious_directory_names_cause_a_warning() {
    let quotes = "the quotes are read as part of its name; remove them";
    let relative =
        "a relative path depends on the working directory of each command; use an absolute path";
    for (line, shown, why) in [
        (
            "log.dirs=\"/data\"",
            "log.dirs has the directory \"/data\"",
            quotes,
        ),
        (
            "log.dirs='/data'",
            "log.dirs has the directory '/data'",
            quotes,
        ),
        (
            "log.dirs=/data # big",
            "log.dirs has the directory /data # big",
            NO_COMMENT,
        ),
        (
            "log.dirs=/data,data",
            "log.dirs has the directory data",
            relative,
        ),
        (
            "metadata.log.dir=meta",
            "metadata.log.dir has the directory meta",
            relative,
        ),
    ] {
        let said = check(line);
        let warning = format!("file: warning: {shown}: {why}.\n");
        assert!(said.contains(&warning), "{line}: {said}");
    }
    let said = check("log.dirs=/a b/it#1,/data!");
    assert!(!said.contains("has the directory"), "{said}");
}
