//! Tests output that is not read, for example because a terminal is paused with Ctrl-S, the user is in `|
//! less`, or a log driver hangs.

use std::{
    fs,
    io::{PipeReader, Read, Write},
    process::Child,
    sync::mpsc,
    thread,
    time::Duration,
};

use kraftd::protocol::ErrorCode;
use rustix::process::{Pid, Signal, kill_process};

use super::site::{Site, TIMEOUT};
use testing::{client::Client, limit::WaitInTime, process::wait_for, requests::registration};

/// Kills the process at the end of the test.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ended = self.0.kill();
        let _ended = self.0.wait_in_time();
    }
}

/// The number of brokers whose registration is rejected, with a long line in the log for each. Together these
/// lines exceed the pipe and the buffer for lines.
const STRANGERS: i32 = 60;
const LINE_BYTES: usize = 30_000;

/// Starts a node and fills its output pipe, which no process reads. The node must continue to serve requests.
fn unread() -> (Site, Running, PipeReader) {
    let site = Site::formatted();
    let (reader, writer) = std::io::pipe().expect("a pipe");
    let mut command = site.server();
    command.stderr(writer.try_clone().expect("the pipe twice"));
    let node = Running(command.stdout(writer).spawn().expect("starts"));
    site.wait_until_it_leads();
    let mut client = Client::connect(site.port).expect("a connection");
    let cluster = "x".repeat(LINE_BYTES);
    for broker in 0..STRANGERS {
        let answer = client.call(4, registration(&cluster, 100 + broker, 1));
        let error = answer.expect("an answer").error_code;
        assert_eq!(error, ErrorCode::INCONSISTENT_CLUSTER_ID);
    }
    (site, node, reader)
}

/// Checks that the node ends when it is told to stop.
fn check_stops(mut node: Running) {
    kill_process(Pid::from_child(&node.0), Signal::TERM).expect("it runs");
    let ended = wait_for("the end of kraftd", TIMEOUT, || {
        let ended = node.0.try_wait().expect("a child's state");
        ended.ok_or_else(|| "it still runs".to_owned())
    });
    assert_eq!(ended.code(), Some(0));
}

#[test]
fn a_node_with_a_blocked_output_serves_and_stops() {
    let (_site, node, _unread) = unread();
    check_stops(node);
}

/// The start has failed, and the node is blocked while it writes the error.
#[test]
fn a_failed_start_with_a_blocked_output_can_be_stopped() {
    const PIPE_BYTES: usize = 1 << 16;
    const TIME_TO_FAIL: Duration = Duration::from_secs(1);
    let site = Site::new();
    fs::remove_file(site.file()).expect("a file");
    let (_unread, mut writer) = std::io::pipe().expect("a pipe");
    writer.write_all(&[b'x'; PIPE_BYTES]).expect("room");
    let mut command = site.server();
    let node = Running(command.stderr(writer).spawn().expect("starts"));
    thread::sleep(TIME_TO_FAIL);
    check_stops(node);
}

#[test]
fn dropped_log_lines_are_counted() {
    let (_site, node, mut reader) = unread();
    let (finished, log) = mpsc::channel();
    thread::spawn(move || {
        let mut log = String::new();
        reader.read_to_string(&mut log).expect("UTF-8");
        finished.send(log)
    });
    kill_process(Pid::from_child(&node.0), Signal::TERM).expect("it runs");
    let log = log.recv_timeout(TIMEOUT).expect("the end of the log");
    let notice = log.lines().find_map(|line| {
        let (_, rest) = line.split_once("standard output was blocked: dropped ")?;
        rest.split_once(" lines here")
    });
    let (dropped, _) = notice.expect("a notice");
    let written = log.matches(&"x".repeat(LINE_BYTES)).count() as i32;
    let dropped: i32 = dropped.parse().expect("a number");
    assert!(dropped > 0, "{written} were written");
    assert!(written + dropped >= STRANGERS, "{written}, {dropped}");
}
