//! Hidden commands that kraftd runs as its own child processes.

use std::ffi::OsString;

use kraftd::{
    console::say,
    failure::{Outcome, exit_with, fail},
    machine::running_servers,
    supervisor::{as_owner, child_process},
};
use rustix::process::{Pid, Signal};

#[derive(clap::Args)]
pub struct Tethered {
    /// Replace this process with the command instead of waiting for it.
    #[arg(long)]
    exec: bool,
    /// Kill the command instead of asking it to stop.
    #[arg(long)]
    kill: bool,
    parent: i32,
    #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true)]
    command: Vec<OsString>,
}

pub fn tethered(arguments: &Tethered) -> Outcome {
    let (parent, command) = (arguments.parent, &arguments.command);
    let code = match (arguments.exec, arguments.kill) {
        (true, false) => child_process::exec(parent, command, Signal::TERM),
        (true, true) => child_process::exec(parent, command, Signal::KILL),
        (false, false) => child_process::run(parent, command),
        (false, true) => child_process::run_contained(parent, command),
    };
    exit_with(code?)
}

#[derive(clap::Args)]
pub struct AsOwnerOf {
    pid: i32,
    #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<String>,
}

pub fn as_owner_of(arguments: &AsOwnerOf) -> Outcome {
    Err(as_owner::exec(arguments.pid, &arguments.arguments).into())
}

#[derive(clap::Args)]
pub struct NodeOf {
    pid: i32,
}

/// Prints the node that a server runs as JSON, for [`running_servers::Server::node`].
pub fn node_of(arguments: &NodeOf) -> Outcome {
    let process = Pid::from_raw(arguments.pid).and_then(running_servers::process);
    let Some(server) = process.and_then(|process| process.server) else {
        return fail!("process {} is not a server", arguments.pid);
    };
    say!("{}", serde_json::to_string(&server.read_node())?);
    Ok(())
}
