//! Runs a test of this program in another process, such as one in a namespace or under strace.

use std::{
    io::{self, BufRead, BufReader},
    process::Command,
    thread,
    time::Duration,
};

use crate::limit::{WaitInTime, within};

/// Returns the name of the calling test.
pub fn test_name() -> String {
    let thread = thread::current();
    thread.name().expect("the name of the test").to_owned()
}

/// Runs a test with a command that starts this program, and prints its output. Panics unless the test has passed. The
/// exit code does not prove that: the harness also succeeds if no test has the name.
#[track_caller]
pub fn assert_passes(mut program: Command, test: &str, limit: Duration) {
    let (reader, writer) = io::pipe().expect("a pipe");
    program
        .args(["--exact", test, "--include-ignored", "--nocapture"])
        .stdout(writer.try_clone().expect("the pipe twice"))
        .stderr(writer);
    let started = program.spawn();
    let mut child = started.unwrap_or_else(|error| panic!("cannot run {program:?}: {error}"));
    // The command holds the writing end of the pipe.
    drop(program);

    let mut has_run = false;
    within(limit, || {
        for line in BufReader::new(reader).split(b'\n') {
            let line = line.expect("the output of the test");
            has_run |= line.starts_with(b"test result: ok. 1 passed;");
            // The prefix keeps the inner result from being counted as another test.
            println!("| {}", String::from_utf8_lossy(&line));
        }
    });
    let status = child.wait_in_time().expect("the end of the test");
    assert!(status.success(), "{test} has failed ({status})");
    assert!(has_run, "this program has no test {test}");
}
