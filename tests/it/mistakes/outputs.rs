//! Tests output to a full disk or to a closed pipe. No command panics, a command that cannot print its result
//! fails, and a controller continues to run.

use std::{
    ffi::OsStr,
    fs::File,
    os::unix::ffi::OsStrExt,
    process::{Child, Command, Stdio},
};

use rustix::process::{Pid, Signal, kill_process};
use testing::limit::{RunInTime, WaitInTime};

use super::site::{Site, kraftd};

/// Kills the process at the end of the test.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ended = self.0.kill();
        let _ended = self.0.wait_in_time();
    }
}

/// Rejects all output, like a file on a full disk.
fn full() -> Stdio {
    let full = File::options().write(true).open("/dev/full");
    full.expect("Linux has /dev/full").into()
}

/// A pipe without a reader, as when `| head` has finished.
fn unread() -> Stdio {
    let (reader, writer) = std::io::pipe().expect("a pipe");
    drop(reader);
    writer.into()
}

/// Commands that print something and change nothing.
fn commands(site: &Site) -> Vec<Command> {
    let (file, data) = (site.file(), site.data());
    let (file, data) = (file.to_str().expect("UTF-8"), data.to_str().expect("UTF-8"));
    let lines: [&[&str]; 8] = [
        &["check", file],
        &["dump", data],
        &["status", "--timeout", "30s", file],
        &["status", "--timeout", "30s", "--json", file],
        &["storage", "random-uuid"],
        &["storage", "info", "-c", file],
        &["storage", "version-mapping"],
        &[
            "storage",
            "feature-dependencies",
            "-f",
            "metadata.version=20",
        ],
    ];
    lines.map(kraftd).into()
}

/// Runs each command while a node is running. Returns the exit codes and the error output.
fn run_all(output: fn() -> Stdio) -> Vec<(String, Option<i32>, String)> {
    let site = Site::formatted();
    let _running = site.start();
    site.wait_until_it_leads();
    let run = |mut command: Command| {
        let done = command.stdout(output()).output_in_time().expect("runs");
        let said = String::from_utf8_lossy(&done.stderr).into_owned();
        (format!("{command:?}"), done.status.code(), said)
    };
    commands(&site).into_iter().map(run).collect()
}

#[test]
fn an_unwritable_log_output_does_not_stop_the_controller() {
    for output in [full, unread] {
        let site = Site::formatted();
        let mut server = site.server();
        server.stdout(output()).stderr(output());
        let mut server = Running(server.spawn().expect("starts"));
        site.wait_until_it_leads();
        kill_process(Pid::from_child(&server.0), Signal::TERM).expect("it runs");
        let ended = server.0.wait_in_time().expect("a child's state");
        assert_eq!(ended.code(), Some(0));
    }
}

#[test]
fn a_command_that_cannot_write_its_output_fails() {
    for (command, code, said) in run_all(full) {
        assert_eq!(code, Some(1), "{command}: {said}");
        assert_eq!(
            said.matches("No space left on device").count(),
            1,
            "{command}: {said}"
        );
    }
}

#[test]
fn a_command_whose_output_pipe_is_closed_succeeds() {
    for (command, code, said) in run_all(unread) {
        assert_eq!((code, said.as_str()), (Some(0), ""), "{command}");
    }
}

#[test]
fn errors_set_the_exit_code_even_if_they_cannot_be_printed() {
    let no_text = OsStr::from_bytes(b"\xff");
    for words in [
        [OsStr::new("check"), OsStr::new("nowhere")],
        [OsStr::new("dump"), OsStr::new("nowhere")],
        [OsStr::new("storage"), OsStr::new("nothing")],
        [no_text, no_text],
    ] {
        let mut command = kraftd(&[]);
        command.args(words);
        let done = command
            .stderr(full())
            .stdout(unread())
            .status_in_time()
            .expect("runs");
        assert_eq!(done.code(), Some(1), "{command:?}");
    }
}
