//! `kraftd quickstart`, and what its output invites users to try.

use std::{
    fs::{self, File},
    io::ErrorKind,
    net::TcpListener,
    path::{Path, PathBuf},
    process::{Child, Command, Output},
};

use kraftd::procfs;
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;
use testing::{
    isolate,
    limit::{RunInTime, WaitInTime},
    needs,
    process::new_command,
    samples,
    users::{as_plain_user, copy_kraftd, give_to_plain_user},
};
use tokio::net::TcpSocket;

use crate::cli::home::{becomes_true, free_ports, kraftd, text, wait_until, write_program};

/// A running quickstart. It is killed with its controllers when the test ends, even if the test fails.
struct Quickstart {
    process: Child,
    dir: PathBuf,
    _folder: TempDir,
}

impl Quickstart {
    /// Starts a quickstart in its own folder, after `change` has modified the command.
    fn start(change: impl FnOnce(&Path, &mut Command)) -> Quickstart {
        Quickstart::start_program(kraftd(&[]), change)
    }

    fn start_program(mut command: Command, change: impl FnOnce(&Path, &mut Command)) -> Quickstart {
        let folder = tempfile::tempdir().expect("a folder");
        let dir = folder.path().canonicalize().expect("its path");
        let ports = free_ports::<3>().map(|port| port.to_string()).join(",");
        command.args(["quickstart", "--ports", &ports, "--dir"]);
        let output = File::create(dir.join("output")).expect("creates");
        command
            .arg(&dir)
            .stderr(output.try_clone().expect("copies"));
        command.stdout(output);
        change(&dir, &mut command);
        Quickstart {
            process: command.spawn().expect("starts"),
            dir,
            _folder: folder,
        }
    }

    fn printed(&self) -> String {
        fs::read_to_string(self.dir.join("output")).expect("reads")
    }

    #[track_caller]
    fn wait_for(&self, line: &str) {
        let is_printed = becomes_true(|| self.printed().contains(line));
        assert!(is_printed, "no {line:?} in:\n{}", self.printed());
    }

    fn file(&self, id: char) -> PathBuf {
        self.dir.join(format!("controller-{id}.properties"))
    }

    fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.process), signal).expect("it runs");
    }

    fn exit_code(&mut self) -> Option<i32> {
        self.process.wait_in_time().expect("ends").code()
    }
}

impl Drop for Quickstart {
    fn drop(&mut self) {
        let _ended = self.process.kill();
        let _ended = self.process.wait_in_time();
    }
}

/// Returns the process of the controller that was started with this file.
fn process_of(file: &Path) -> Option<Pid> {
    let processes = fs::read_dir("/proc").expect("processes").flatten();
    let mut ids = processes.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let id = ids.find(|id: &i32| {
        let words = fs::read(format!("/proc/{id}/cmdline")).unwrap_or_default();
        let mut words = words.split(|byte| *byte == 0);
        words.any(|word| word == file.as_os_str().as_encoded_bytes())
    });
    id.and_then(Pid::from_raw)
}

/// Runs a quickstart that ends as soon as its controllers have a leader.
fn run_once(dir: &Path, ports: [u16; 3], more: &[&str]) -> Output {
    let ports = ports.map(|port| port.to_string()).join(",");
    let mut command = kraftd(&["quickstart", "--stop-when-ready", "--ports", &ports]);
    command.args(more).arg("--dir").arg(dir);
    command.output_in_time().expect("runs")
}

#[test]
fn the_readme_shows_its_output() {
    let folder = tempfile::tempdir().expect("a folder");
    let output = run_once(folder.path(), free_ports(), &[]);
    samples::find("../README.md", "quickstart").assert_shows(&text(&output.stdout));
}

#[test]
fn a_port_in_use_is_named() {
    let folder = tempfile::tempdir().expect("a folder");
    let other = TcpListener::bind("localhost:0").expect("a port");
    let used = other.local_addr().expect("its address").port();
    let [first, second, third] = free_ports();
    let broker_port = ["--with-kafka", "--broker-port", &used.to_string()];
    for (ports, more, option) in [
        ([first, used, third], &[][..], "--ports"),
        ([first, second, third], &broker_port, "--broker-port"),
    ] {
        let refused = run_once(folder.path(), ports, more);
        let said = text(&refused.stderr);
        assert_eq!(refused.status.code(), Some(1), "{said}");
        assert!(said.contains(&format!("localhost:{used}: ")), "{said}");
        assert!(said.ends_with(&format!("with {option}.\n")), "{said}");
    }
    let written = fs::read_dir(folder.path()).expect("a folder").count();
    assert_eq!(written, 0);
}

#[test]
fn a_folder_is_used_by_one_quickstart() {
    let quickstart = Quickstart::start(|_, _| ());
    quickstart.wait_for("\nRunning. ");
    let refused = run_once(&quickstart.dir, free_ports(), &[]);
    let said = text(&refused.stderr);
    assert_eq!(refused.status.code(), Some(1), "{said}");
    assert!(said.contains("Another quickstart is running in "), "{said}");
}

#[test]
fn a_controller_that_has_lost_its_directory_starts_anew() {
    let folder = tempfile::tempdir().expect("a folder");
    let ports = free_ports();
    let cluster = || {
        let ended = run_once(folder.path(), ports, &[]);
        assert!(ended.status.success(), "{ended:?}");
        let said = text(&ended.stdout);
        let (cluster, _) = said.split_once(" are running. ").expect("a leader");
        cluster.to_owned()
    };
    let before = cluster();
    fs::remove_dir_all(folder.path().join("controller-1")).expect("deletes");
    assert_eq!(cluster(), before);
}

#[test]
fn a_killed_leader_is_replaced_and_restarted() {
    let mut quickstart = Quickstart::start(|_, _| ());
    quickstart.wait_for("\nRunning. ");
    let said_first = quickstart.printed();
    let (_, after) = said_first
        .split_once("The leader is controller ")
        .expect("a leader");
    let leader = after.chars().next().expect("its id");
    let killed = process_of(&quickstart.file(leader)).expect("it runs");
    kill_process(killed, Signal::KILL).expect("it runs");
    quickstart.wait_for(&format!(
        "controller-{leader} exited (signal: 9 (SIGKILL)) and was restarted.\n"
    ));
    let asked = if leader == '1' { '2' } else { '1' };
    wait_until("three available voters", || {
        let mut status = kraftd(&["status", "--timeout", "5s"]);
        let status = status.arg(quickstart.file(asked)).output_in_time();
        text(&status.expect("runs").stdout).contains("; 3 of 3 voters available")
    });
    assert_ne!(process_of(&quickstart.file(leader)), Some(killed));

    quickstart.signal(Signal::TERM);
    assert_eq!(quickstart.exit_code(), Some(0));
}

#[test]
fn a_controller_that_was_stopped_is_not_restarted() {
    let mut quickstart = Quickstart::start(|_, _| ());
    quickstart.wait_for("\nRunning. ");
    let mut stop = kraftd(&["stop", "--wait", "--of-file"]);
    let stopped = stop
        .arg(quickstart.file('1'))
        .output_in_time()
        .expect("runs");
    assert_eq!(stopped.status.code(), Some(0), "{stopped:?}");
    quickstart.wait_for("controller-1 was stopped and will not be restarted.\n");
    for id in ['2', '3'] {
        let process = process_of(&quickstart.file(id)).expect("it runs");
        kill_process(process, Signal::TERM).expect("it runs");
    }
    assert_eq!(quickstart.exit_code(), Some(0), "there is nothing left");
    assert_eq!(process_of(&quickstart.file('1')), None);
}

/// Otherwise the kernel could give the port to another program, and the controller would fail to start.
#[test]
fn the_port_of_a_page_is_reserved_while_its_controller_is_down() {
    let quickstart = Quickstart::start(|_, _| ());
    quickstart.wait_for("\nRunning. ");
    let file = fs::read_to_string(quickstart.file('1')).expect("reads");
    let (_, page) = file.split_once("kraftd.http.listener=").expect("a page");
    let process = process_of(&quickstart.file('1')).expect("it runs");
    kill_process(process, Signal::TERM).expect("it runs");
    quickstart.wait_for("controller-1 was stopped");
    let other = TcpSocket::new_v4().expect("a socket");
    let bound = other.bind(page.trim().parse().expect("an address"));
    assert_eq!(bound.map_err(|it| it.kind()), Err(ErrorKind::AddrInUse));
}

/// Neither command needs root, so root runs them as another user.
#[test]
fn stop_ends_the_whole_quickstart() {
    needs!(PlainUser);
    isolate!();
    let bin = tempfile::tempdir().expect("a folder");
    let program = copy_kraftd(bin.path());
    give_to_plain_user(bin.path());
    let mut quickstart = Quickstart::start_program(new_command(&program), |dir, command| {
        give_to_plain_user(dir);
        as_plain_user(command).current_dir(dir);
    });
    quickstart.wait_for("\nRunning. ");
    let mut stop = new_command(&program);
    let stopped = as_plain_user(&mut stop)
        .args(["stop", "--wait"])
        .output_in_time()
        .expect("runs");
    assert_eq!(stopped.status.code(), Some(0), "{stopped:?}");
    let ended = quickstart.process.try_wait().expect("our child");
    assert_eq!(ended.and_then(|status| status.code()), Some(0));
    let said = quickstart.printed();
    assert!(!said.contains(" exited ("), "{said}");
    assert_eq!(process_of(&quickstart.file('1')), None);
}

#[test]
fn a_signal_stops_the_quickstart_while_maven_runs() {
    let [broker_port] = free_ports();
    let mut quickstart = Quickstart::start(|dir, command| {
        let maven = "#!/bin/sh\ncd \"${0%/*}\"\nsleep 1000 &\necho $! >new\nmv new sleeps\nwait\n";
        write_program(&dir.join("mvn"), maven);
        let path = std::env::var("PATH").unwrap_or_default();
        command.env("PATH", format!("{}:{path}", dir.display()));
        command.args(["--with-kafka", "--broker-port", &broker_port.to_string()]);
    });
    let sleeps = || fs::read_to_string(quickstart.dir.join("sleeps")).ok();
    wait_until("Maven works", || sleeps().is_some());
    let pid = sleeps().and_then(|text| Pid::from_raw(text.trim().parse().ok()?));
    let pid = pid.expect("a process id");
    quickstart.signal(Signal::TERM);
    assert_eq!(quickstart.exit_code(), Some(0));
    // In a container, an orphan may stay a zombie for ever.
    wait_until("the end of Maven", || {
        procfs::stat(pid).is_none_or(|stat| !stat.runs())
    });
}
