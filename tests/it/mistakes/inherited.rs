//! Tests what a node inherits from the program that starts it: signals that are blocked or ignored, and a limit of the
//! size of files.

use std::{
    fs::File,
    process::{Command, Stdio},
};

use super::site::{Site, TIMEOUT, kraftd};
use testing::{
    client::Client,
    limit::WaitInTime,
    process::{Process, free_port, new_command, wait_for},
};

/// Returns a command that runs another one by a program that changes what it inherits.
fn through(program: &str, option: &str, command: &Command) -> Command {
    let mut changed = new_command(program);
    changed.arg(option).arg(command.get_program());
    changed.args(command.get_args());
    changed
}

#[test]
fn a_node_stops_although_its_parent_has_blocked_the_signal() {
    let site = Site::formatted();
    let blocked = through("env", "--block-signal=TERM", &site.server());
    let mut node = site.run(blocked);
    assert!(node.terminate(TIMEOUT).success());
}

/// The kernel ends a process that writes beyond the limit, unless it handles a signal.
#[test]
fn a_node_runs_although_the_file_with_its_output_is_full() {
    const LIMIT: u64 = 16 << 20;
    let site = Site::formatted();
    let output = File::options()
        .create(true)
        .append(true)
        .open(site.folder().join("output"))
        .expect("a file");
    output.set_len(LIMIT).expect("the size");
    let mut limited = through("prlimit", &format!("--fsize={LIMIT}"), &site.server());
    let errors = output.try_clone().expect("the same file");
    let mut node = limited
        .stdout(output)
        .stderr(errors)
        .stdin(Stdio::null())
        .spawn()
        .expect("starts");
    wait_for("the node to lead", TIMEOUT, || {
        let ended = node.try_wait().expect("a child's state");
        assert!(ended.is_none(), "it ended: {ended:?}");
        site.leads().then_some(()).ok_or_else(|| site.log_text())
    });
    node.kill().expect("our child");
    node.wait_in_time().expect("ends");
}

#[test]
fn a_quickstart_starts_although_its_parent_ignores_the_end_of_children() {
    let folder = tempfile::tempdir().expect("a folder");
    let ports = [(); 3].map(|()| free_port());
    let named = ports.map(|port| port.to_string()).join(",");
    let mut quickstart = kraftd(&["quickstart", "--ports", &named, "--dir"]);
    quickstart.arg(folder.path().join("data"));
    let ignored = through("env", "--ignore-signal=CHLD", &quickstart);
    let log = folder.path().join("log");
    let mut quickstart = Process::start("kraftd quickstart", ignored, &log);
    wait_for("three controllers", TIMEOUT, || {
        let ended = quickstart.child().try_wait().expect("a child's state");
        let told = std::fs::read_to_string(&log).unwrap_or_default();
        assert!(ended.is_none(), "it ended: {told}");
        let serves = |port: &u16| Client::connect(*port).is_ok();
        ports.iter().all(serves).then_some(()).ok_or(told)
    });
    assert!(quickstart.terminate(TIMEOUT).success());
}
