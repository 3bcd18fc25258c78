//! Tests `kafka-server-start.sh`: its output, what it leaves behind, and signals to the node.

use std::{
    fs,
    net::TcpListener,
    path::{Path, PathBuf},
    process::{Child, Stdio},
    thread,
    time::Duration,
};

use kraftd::server::signals;
use rustix::{
    fs::{CWD, FileType, Mode, mknodat},
    process::{Pid, Signal, kill_process},
};
use serde_json::{Value, json};
use testing::{
    isolate,
    kafka::RELEASE,
    limit::{RunInTime, WaitInTime, in_time},
    process::new_command,
};
use tokio::signal::unix::SignalKind;

use crate::cli::home::{self, Node, START, text};

pub const FILE: &str = "config/controller.properties";

pub fn controller(id: usize) -> Node {
    Node::new(id, FILE, "controller", "")
}

pub fn formatted(id: usize) -> Node {
    controller(id).formatted()
}

/// Starts the controller in the foreground, and waits until it serves requests.
pub fn foreground(node: &Node) -> Child {
    let mut command = node.command(&[START, FILE]);
    let child = command.stdout(Stdio::null()).spawn().expect("starts");
    node.wait_until("serves", || node.serves());
    child
}

/// Returns the process whose working directory is this one.
pub fn server_of(home: &Path) -> u32 {
    let home = home.canonicalize().expect("exists");
    let processes = fs::read_dir("/proc").expect("Linux").flatten();
    let mut pids = processes.filter_map(|process| process.file_name().to_str()?.parse().ok());
    let works_there =
        |pid: &u32| fs::read_link(format!("/proc/{pid}/cwd")).is_ok_and(|cwd| cwd == home);
    pids.find(works_there).expect("it runs")
}

/// Checks that both ways of starting fail with this reason and leave no files behind.
#[track_caller]
fn refused(node: &Node, reason: &str) {
    for words in [&[START, "-daemon", FILE][..], &[START, FILE]] {
        let output = node.typed(words);
        let said = text(&output.stderr);
        assert!(said.contains(reason), "{words:?}: {said}");
        assert_eq!(output.status.code(), Some(1), "{words:?}");
    }
    assert!(!node.home().join("logs").exists());
}

#[test]
fn a_start_without_arguments_prints_the_usage() {
    let site = controller(10);
    for words in [&[START][..], &[START, "-daemon"]] {
        let output = site.typed(words);
        assert_eq!(
            text(&output.stdout),
            format!(
                "USAGE: {} [-daemon] server.properties [--override property=value]*\n",
                site.home().join(START).display()
            )
        );
        assert_eq!(
            (text(&output.stderr).as_str(), output.status.code()),
            ("", Some(1))
        );
    }
}

#[test]
fn the_start_script_prints_version_and_help() {
    let site = controller(11);
    let version = site.typed(&[START, "--version"]);
    let expected = format!("{RELEASE} (kraftd {})\n", env!("CARGO_PKG_VERSION"));
    assert_eq!(
        (text(&version.stdout), version.status.code()),
        (expected, Some(0))
    );
    let help = site.typed(&[START, "--help"]);
    assert!(
        text(&help.stderr).contains("--override <PROPERTY=VALUE>"),
        "{help:?}"
    );
    assert_eq!(
        (text(&help.stdout).as_str(), help.status.code()),
        ("", Some(1))
    );
}

#[test]
fn an_invalid_command_line_is_reported() {
    let site = formatted(12);
    let missing = site.typed(&[START, "nosuch.properties"]);
    let said = text(&missing.stderr);
    assert!(
        said.contains("nosuch.properties") && said.contains("No such file"),
        "{said}"
    );
    assert_eq!(missing.status.code(), Some(1));
    for (words, said) in [
        (&[FILE, "foo"][..], "Found non argument parameters: foo\n"),
        (
            &["-daemon", FILE, "foo", "bar"],
            "Found non argument parameters: foo,bar\n",
        ),
        (
            &["--with-java-broker", "/opt/kafka", FILE],
            "--with-java-broker: process.roles in config/controller.properties does not include broker\n",
        ),
    ] {
        let output = site.typed(&[&[START], words].concat());
        assert_eq!(text(&output.stderr), said);
        assert_eq!(
            (text(&output.stdout).as_str(), output.status.code()),
            ("", Some(1))
        );
    }
    let nothing = site.typed(&[START, FILE, "--override"]);
    assert!(
        text(&nothing.stderr).contains("--override <PROPERTY=VALUE>"),
        "{nothing:?}"
    );
    assert_eq!(nothing.status.code(), Some(1));
    assert!(!site.home().join("logs").exists());
}

#[test]
fn misspelled_daemon_options_are_explained() {
    let site = formatted(13);
    for words in [
        &["-", "daemon", FILE][..],
        &["--daemon", FILE],
        &["-deamon", FILE],
        &["\u{2013}daemon", FILE],
        &["\u{2014}daemon", FILE],
        &[FILE, "-daemon"],
    ] {
        let output = site.typed(&[&[START], words].concat());
        let wrong = words
            .iter()
            .find(|word| !word.starts_with(['c', 'd']))
            .expect("a dash");
        assert_eq!(
            text(&output.stderr),
            format!(
                "`{wrong}` is not valid here: write -daemon as one word with one hyphen, before the file. \
                 USAGE: {} [-daemon] server.properties [--override property=value]*\n",
                site.home().join(START).display()
            )
        );
        assert_eq!(output.status.code(), Some(1));
    }
    assert!(!site.serves());
}

#[test]
fn a_daemon_reports_errors_before_it_detaches() {
    let site = controller(14);
    refused(&site, "No readable meta.properties files found");
    assert!(!site.home().join("data").exists());
    let site = formatted(15);
    site.write("num.partitions=many\n");
    refused(&site, "num.partitions");
    site.write("create.topic.policy.class.name=x.Y\n");
    refused(&site, "create.topic.policy.class.name=x.Y");
    site.write("");
    let taken = TcpListener::bind(("localhost", site.port)).expect("binds");
    refused(&site, "Socket server failed to bind to localhost:");
    drop(taken);
    let properties = site.home().join("data").join("meta.properties");
    let own = fs::read_to_string(&properties).expect("is formatted");
    fs::write(
        &properties,
        own.replace(&format!("node.id={}", site.id), "node.id=3"),
    )
    .expect("writes");
    refused(&site, "Stored node id 3 doesn't match previous node id");
    fs::write(&properties, own.replace("version=1", "version=9")).expect("writes");
    refused(&site, "Unknown meta.properties version number 9");
    fs::write(&properties, own).expect("writes");
    let mut running = foreground(&site);
    let twice = format!(
        "--override listeners=CONTROLLER://localhost:{}",
        home::free_ports::<1>()[0]
    );
    let words: Vec<&str> = [START, "-daemon", FILE]
        .into_iter()
        .chain(twice.split(' '))
        .collect();
    let output = site.typed(&words);
    let said = text(&output.stderr);
    assert!(
        said.contains("Failed to acquire lock on file .lock in"),
        "{said}"
    );
    assert_eq!(output.status.code(), Some(1));
    site.stop();
    assert_eq!(
        running.wait_in_time().expect("ends").code(),
        Some(0),
        "SIGTERM is no failure"
    );
}

/// The log has another directory id, because the directory was formatted again after it was written.
#[test]
fn a_daemon_reports_a_foreign_log_before_it_detaches() {
    let site = formatted(22);
    let mut running = foreground(&site);
    site.stop();
    assert_eq!(running.wait_in_time().expect("ends").code(), Some(0));
    let properties = site.home().join("data/meta.properties");
    let own = fs::read_to_string(&properties).expect("is formatted");
    let lines = own
        .lines()
        .filter(|line| !line.starts_with("directory.id="));
    let old: Vec<&str> = lines.collect();
    for other in ["", "directory.id=QkM2RDM0MkQ1MDc1QkVFNw"] {
        fs::write(&properties, format!("{}\n{other}\n", old.join("\n"))).expect("writes");
        refused(
            &site,
            &format!(
                "__cluster_metadata-0/voter-state was written by node {} in another directory (directory.id)",
                site.id
            ),
        );
    }
    fs::write(&properties, own).expect("writes");
    let checked = site.typed(&["bin/kraftd.sh", "server", "--check", FILE]);
    assert_eq!(checked.status.code(), Some(0), "{checked:?}");
}

/// A command over ssh ends only when no process holds its output any more.
#[test]
fn a_daemon_detaches_from_its_terminal_and_pipes() {
    let site = formatted(16);
    let mut command = site.command(&[START, "-daemon", FILE]);
    // Java's scripts use these variables. A controller does not need them.
    for variable in [
        "KAFKA_HEAP_OPTS",
        "KAFKA_JMX_OPTS",
        "JMX_PORT",
        "KAFKA_OPTS",
        "KAFKA_LOG4J_OPTS",
        "EXTRA_ARGS",
    ] {
        command.env(variable, "-Xno-such-thing $(exit 1)");
    }
    command.env("LOG_DIR", "elsewhere/logs");
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    // Both pipes must reach their end, although the daemon still runs.
    let started = command.spawn().expect("starts");
    let started = in_time(|| started.wait_with_output()).expect("ends");
    assert_eq!(text(&started.stdout), "");
    assert_eq!(text(&started.stderr), "");
    assert_eq!(started.status.code(), Some(0));
    site.wait_until("serves", || site.serves());
    let pid = server_of(site.home());
    let process = PathBuf::from(format!("/proc/{pid}"));
    let stat = fs::read_to_string(process.join("stat")).expect("runs");
    let after_name: Vec<&str> = stat
        .rsplit(')')
        .next()
        .expect("fields")
        .split_whitespace()
        .collect();
    assert_eq!(after_name[3], pid.to_string(), "a session of its own");
    let open = |fd: &str| fs::read_link(process.join("fd").join(fd)).expect("is open");
    let log = site
        .home()
        .canonicalize()
        .expect("exists")
        .join("elsewhere/logs/kafkaServer.out");
    assert_eq!(open("0"), PathBuf::from("/dev/null"));
    assert_eq!((open("1"), open("2")), (log.clone(), log));
    assert!(!site.home().join("logs").exists());
    let stopped = site.stop_with(&[&format!("--node-id={}", site.id), "--wait"]);
    assert_eq!(
        (text(&stopped.stdout).as_str(), stopped.status.code()),
        ("", Some(0))
    );
    // The process may still be a zombie, whose command line is empty.
    let left = fs::read_to_string(process.join("cmdline")).unwrap_or_default();
    assert_eq!(left, "", "it has ended");
}

/// With `-daemon`, the script returns before the process of the node exists.
#[test]
fn status_waits_for_a_node_that_is_about_to_start() {
    isolate!();
    let site = formatted(74);
    let mut status = home::kraftd(&["status", "--wait", "--json"]);
    let status = status.current_dir("/").stdout(Stdio::piped()).spawn();
    // Otherwise the node might be there when the command first looks.
    thread::sleep(Duration::from_millis(500));
    assert!(site.typed(&[START, "-daemon", FILE]).status.success());

    let output = in_time(|| status.and_then(Child::wait_with_output)).expect("runs");
    let report: Value = serde_json::from_slice(&output.stdout).expect("a report");
    assert_eq!(report["findings"], json!([]), "{report:#}");
    assert!(report["node"].is_object(), "{report:#}");
}

#[test]
fn an_unwritable_log_file_is_reported() {
    let site = formatted(17);
    fs::create_dir_all(site.home().join("logs/kafkaServer.out")).expect("creates");
    let output = site.typed(&[START, "-daemon", FILE]);
    assert!(
        text(&output.stderr).contains("logs/kafkaServer.out"),
        "{output:?}"
    );
    assert_eq!(output.status.code(), Some(1));
    assert!(!site.serves());
}

/// The reason why a node ended is at the end of its log. It must still be there after the next start.
#[test]
fn a_restart_appends_to_the_log_file() {
    let site = formatted(21);
    for runs in 1..=2 {
        site.typed(&[START, "-daemon", FILE]);
        site.wait_until("serves", || site.serves());
        let options = [&format!("--node-id={}", site.id), "--wait", "60"];
        assert_eq!(site.stop_with(&options).status.code(), Some(0));
        assert_eq!(site.log().matches("shut down completed").count(), runs);
    }
}

pub fn send(running: &Child, signal: Signal) {
    let pid = Pid::from_raw(running.id() as i32).expect("a process");
    kill_process(pid, signal).expect("our child");
}

/// SIGHUP stops a node gracefully, as with Java's Kafka, unless the node was started with `nohup`. SIGINT is ignored in
/// the same way.
#[test]
fn closing_the_terminal_stops_a_node_gracefully() {
    let site = formatted(23);
    let start = |words: &[&str]| {
        let log = fs::File::create(site.home().join("log")).expect("creates");
        let mut command = site.command(words);
        let running = command.stdout(log).spawn().expect("starts");
        site.wait_until("serves", || site.serves());
        running
    };
    let log = || fs::read_to_string(site.home().join("log")).expect("a log");
    // The process that runs the tests may ignore SIGHUP, and its children would inherit that.
    let mut running = start(&["/usr/bin/env", "--default-signal=HUP", START, FILE]);
    send(&running, Signal::HUP);
    assert_eq!(running.wait_in_time().expect("ends").code(), Some(0));
    let log_text = log();
    let told = log_text.find("Terminating process due to signal SIGHUP");
    assert!(
        told.is_some() && told < log_text.find("shut down completed"),
        "{log_text}"
    );

    let nohup = "trap '' HUP INT; exec \"$0\" \"$@\"";
    let mut running = start(&["/bin/sh", "-c", nohup, START, FILE]);
    send(&running, Signal::HUP);
    send(&running, Signal::INT);
    // When the node has answered the second signal, it has also processed the first.
    send(&running, Signal::QUIT);
    site.wait_until("an answer", || log().contains("SIGQUIT: "));
    assert!(site.serves());
    site.stop();
    assert_eq!(running.wait_in_time().expect("ends").code(), Some(0));
    assert!(!log().contains("SIGHUP"), "{}", log());
    assert!(!log().contains("SIGINT"), "{}", log());
}

/// The first process of a container receives only signals that it handles. The configuration file is a pipe, so
/// the node is still starting.
#[test]
fn a_node_that_is_still_starting_can_be_stopped() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("server.properties");
    mknodat(CWD, &file, FileType::Fifo, Mode::RUSR | Mode::WUSR, 0).expect("a pipe");
    for signal in [Signal::TERM, Signal::INT] {
        let mut command = new_command(env!("CARGO_BIN_EXE_kraftd"));
        let mut running = command.arg("server").arg(&file).spawn().expect("starts");
        let pid = Pid::from_child(&running);
        home::wait_until("it handles this signal", || {
            signals::handles(pid, SignalKind::from_raw(signal.as_raw()))
        });
        send(&running, Signal::QUIT);
        send(&running, signal);
        assert_eq!(running.wait_in_time().expect("ends").code(), Some(0));
    }
}

/// SIGQUIT, at which Java prints its threads.
#[test]
fn sigquit_logs_the_status_of_a_running_node() {
    let site = formatted(24);
    let started = site.typed(&[START, "-daemon", FILE]);
    assert_eq!(started.status.code(), Some(0), "{started:?}");
    site.wait_until("leads", || site.log().contains("to Leader"));
    for times in 1..=2 {
        let asked = site
            .stop_command(&[&format!("--node-id={}", site.id)])
            .env("SIGNAL", "QUIT")
            .output_in_time();
        assert_eq!(asked.expect("runs").status.code(), Some(0));
        site.wait_until("an answer", || {
            site.log().matches("SIGQUIT: status ").count() == times
        });
    }
    let log = site.log();
    let (_, status) = log.split_once("SIGQUIT: status ").expect("an answer");
    let status = status.lines().next().expect("a line");
    let status = status.trim_end_matches(" (kraftd.server.status)");
    let status: serde_json::Value = serde_json::from_str(status).expect("JSON");
    assert_eq!(
        (&status["nodeId"], &status["role"]),
        (&json!(site.id), &json!("leader"))
    );
    assert!(site.serves());
}

/// As in Java's log, the time is local.
#[test]
fn a_line_of_the_log_begins_with_the_local_time() {
    let site = controller(26);
    for zone in ["UTC", "Asia/Kolkata", "EST5"] {
        let now = || {
            let mut date = new_command("date");
            let said = date.arg("+[%F %T,%3N]").env("TZ", zone).output_in_time();
            text(&said.expect("runs").stdout).trim().to_owned()
        };
        let before = now();
        let output = site
            .command(&[START, FILE])
            .env("TZ", zone)
            .output_in_time();
        let log = text(&output.expect("runs").stdout);
        let (time, _) = log.split_at(before.len());
        assert!((before.as_str()..=&now()).contains(&time), "{zone}: {log}");
    }
}

/// The log shows when the start failed, next to the other messages.
#[test]
fn the_reason_for_a_failed_start_is_logged() {
    let site = controller(25);
    let data = site.home().join("data");
    let reason = format!(
        "No readable meta.properties files found. {} is not formatted: ",
        data.display()
    );
    let mut command = site.command(&[START, FILE]);
    let output = command.env("KRAFTD_LOG_FORMAT", "json").output_in_time();
    let output = output.expect("runs");
    let log = text(&output.stdout);
    let last = log.lines().last().expect("a line");
    let last: serde_json::Value = serde_json::from_str(last).expect("JSON");
    assert_eq!(last["level"], "ERROR");
    let message = last["message"].as_str().expect("a text");
    assert!(message.starts_with(&reason), "{message}");
    // Standard error has the reason as well.
    assert_eq!(text(&output.stderr), format!("{message}\n"));
    // If both lead to the same file, the reason appears once, with or without a log.
    for (levels, shape) in [("info", "ERROR No readable"), ("off", "No readable")] {
        let file = site.home().join("both");
        let both = fs::File::create(&file).expect("creates");
        let mut command = site.command(&[START, FILE]);
        command
            .stdout(both.try_clone().expect("twice"))
            .stderr(both);
        let ended = command.env("KRAFTD_LOG", levels).status_in_time();
        assert_eq!(ended.expect("runs").code(), Some(1));
        let said = fs::read_to_string(&file).expect("what it said");
        assert_eq!(said.matches(&reason).count(), 1, "{said}");
        assert!(
            said.lines().last().is_some_and(|line| line.contains(shape)),
            "{said}"
        );
    }
}
