//! Runs a test in its own namespaces for network, mounts and process ids. However the test ends, even by kill -9, the
//! kernel then removes everything in them: processes, links, rules and disks in memory.

use std::{
    env,
    io::{self, BufRead, BufReader},
    process::{Command, ExitStatus},
    time::Duration,
};

use testing::{
    limit::{LIMIT, RunInTime, WaitInTime, within},
    process::{new_command, run_to_end},
};

use crate::variable;

/// This environment variable is set inside the sandbox.
const INSIDE: &str = "KRAFTD_FAULTS_INSIDE";

/// Runs an ignored test of this program in the sandbox, and prints its output.
pub fn run(test: &str) -> ExitStatus {
    let tried = namespaces().arg("true").output_in_time();
    let tried = tried.unwrap_or_else(|error| panic!("cannot run setpriv of util-linux: {error}"));
    assert!(
        tried.status.success(),
        "namespaces cannot be made here: {}. Run the test as root, or let users make them (sysctl \
         kernel.unprivileged_userns_clone=1)",
        String::from_utf8_lossy(&tried.stderr).trim()
    );
    let (reader, writer) = io::pipe().expect("a pipe");
    let mut command = namespaces();
    command
        .arg(env::current_exe().expect("this program"))
        .args(["--exact", test, "--ignored", "--nocapture"])
        .env(INSIDE, "1")
        .env("PATH", search_path())
        .stdout(writer.try_clone().expect("the pipe twice"))
        .stderr(writer);
    let mut child = command.spawn().expect("starts as it did before");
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

/// Returns a command that runs another one in new namespaces, which ends together with this process.
fn namespaces() -> Command {
    let mut command = new_command("setpriv");
    command.args(["--pdeathsig", "KILL", "unshare"]);
    command.args([
        "--net",
        "--mount",
        "--pid",
        "--fork",
        "--kill-child",
        "--mount-proc",
    ]);
    if !rustix::process::geteuid().is_root() {
        command.arg("--map-root-user");
    }
    command
}

/// Returns whether this process is in the sandbox. If so, it first sets up a loopback device and a /run that is not
/// the machine's.
pub fn enter() -> bool {
    if env::var_os(INSIDE).is_none() {
        return false;
    }
    sh("mount -t tmpfs none /run");
    sh("ip link set lo up");
    true
}

/// Adds the folders in which Debian keeps the commands for root.
fn search_path() -> String {
    let path = env::var("PATH").unwrap_or_default();
    format!("{path}:/usr/sbin:/sbin")
}

/// Runs a command that must succeed. Its words are separated by spaces.
#[track_caller]
pub fn sh(line: &str) -> String {
    let mut words = line.split_whitespace();
    let mut command = new_command(words.next().expect("a command"));
    command.args(words);
    run_to_end(line, command)
}
