//! Runs a test in the sandbox of `kraftd chaos`, with a host for each node.

use std::{
    io::{self, BufRead, BufReader},
    process::ExitStatus,
    time::Duration,
};

pub use testing::sandbox::{enclose, enter, place};
use testing::{
    limit::{LIMIT, WaitInTime, within},
    sandbox::this_program,
};

use crate::variable;

/// Runs an ignored test of this program in the sandbox, and prints its output.
pub fn run(test: &str) -> ExitStatus {
    let (reader, writer) = io::pipe().expect("a pipe");
    let mut command = this_program();
    command
        .args(["--exact", test, "--ignored", "--nocapture"])
        .stdout(writer.try_clone().expect("the pipe twice"))
        .stderr(writer);
    let mut child = command.spawn().expect("setpriv of util-linux");
    // The command holds the writing end of the pipe.
    drop(command);
    let campaign = Duration::from_secs(variable("KRAFTD_CHAOS_SECONDS", 0));
    within(campaign + 2 * LIMIT, || {
        for line in BufReader::new(reader).lines() {
            println!("{}", line.expect("what the test says"));
        }
    });
    child.wait_in_time().expect("the end of the test")
}
