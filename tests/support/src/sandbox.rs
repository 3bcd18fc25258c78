//! The sandbox of `kraftd chaos`, with a host for each node.

use std::{env, ffi::OsStr, path::Path, process::Command};

use kraftd::{
    chaos::{
        network::{self, Network},
        sandbox::in_namespaces,
    },
    protocol::NodeId,
};

use crate::{
    cluster::Place,
    process::{new_command, removed_variables, run_to_end},
};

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

/// Returns a command that runs this program again in the sandbox, where it can call [`enter`].
pub fn this_program() -> Command {
    let mut command = enclose(env::current_exe().expect("this program"));
    command.envs(removed_variables()).env(INSIDE, "1");
    command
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
