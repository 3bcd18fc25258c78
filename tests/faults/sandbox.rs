//! Runs a test in the sandbox of `kraftd chaos`, with a host for each node.

use std::{
    env,
    ffi::OsStr,
    io::{self, BufRead, BufReader},
    path::Path,
    process::{Command, ExitStatus},
    time::Duration,
};

use kraftd::{
    chaos::{
        network::{self, Network},
        sandbox::in_namespaces,
    },
    protocol::NodeId,
};
use testing::{
    cluster::Place,
    limit::{LIMIT, WaitInTime, within},
    process::{new_command, run_to_end},
};

use crate::variable;

/// This environment variable is set inside the sandbox.
const INSIDE: &str = "KRAFTD_FAULTS_INSIDE";
const HOSTS: &str = "/run/hosts";

/// Returns a command that runs a program in the sandbox. Everything in there ends with the calling thread.
pub fn enclose(program: impl AsRef<OsStr>) -> Command {
    let enclosed = in_namespaces(program);
    let mut command = new_command("setpriv");
    command
        .args(["--pdeathsig", "KILL"])
        .arg(enclosed.get_program())
        .args(enclosed.get_args());
    command
}

/// Runs an ignored test of this program in the sandbox, and prints its output.
pub fn run(test: &str) -> ExitStatus {
    let (reader, writer) = io::pipe().expect("a pipe");
    let mut command = enclose(env::current_exe().expect("this program"));
    command
        .args(["--exact", test, "--ignored", "--nocapture"])
        .env(INSIDE, "1")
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

/// If this process is in the sandbox, creates a host for each node below a /run that is not the machine's.
pub fn enter(ids: &[i32]) -> Option<Network> {
    env::var_os(INSIDE)?;
    let mut mount = new_command("mount");
    mount.args(["-t", "tmpfs", "none", "/run"]);
    run_to_end("a mount of /run", mount);
    let ids: Vec<NodeId> = ids.iter().copied().map(NodeId).collect();
    Some(Network::create(Path::new(HOSTS), &ids).expect("a network"))
}

pub fn place(id: i32) -> Place {
    Place {
        address: network::address(NodeId(id)),
        namespace: Some(Path::new(HOSTS).join(id.to_string())),
    }
}
