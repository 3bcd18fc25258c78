//! Single cases of nodes that stop or start.

use std::{
    fs,
    io::{self, Write},
    os::unix::{fs::PermissionsExt, process::CommandExt},
    path::{Path, PathBuf},
    process::{Child, Output, Stdio},
    thread,
    time::Duration,
};

use kraftd::server::signals;
use rustix::{
    fs::{CWD, FileType, Mode, mknodat},
    process::{Pid, Signal, getuid, kill_process},
};
use testing::{
    limit::{RunInTime, WaitInTime},
    needs,
    process::new_command,
    programs::copy_program,
    users::NOBODY,
};
use tokio::signal::unix::SignalKind;

use crate::stopping::{
    broker,
    cluster::{BOTH, CONTROLLERS, Cluster, Process, STAND_IN, wait_until},
};

const LIMIT: Duration = Duration::from_secs(60);

fn start_all(cluster: &Cluster) -> Vec<Process> {
    let all = [CONTROLLERS[0], CONTROLLERS[1], BOTH, STAND_IN];
    let all: Vec<Process> = all.iter().map(|id| cluster.start(*id)).collect();
    all[2].wait_for_line(broker::STARTED);
    all[3].wait_for_line(broker::STARTED);
    all
}

/// All nodes are stopped at once, as when a host or a whole cluster is shut down. Without a majority of
/// controllers, the broker would wait for minutes.
#[test]
fn a_broker_stopped_together_with_the_quorum_ends_cleanly() {
    let cluster = Cluster::format();
    let mut all = start_all(&cluster);
    all.iter().for_each(|node| node.signal(Signal::TERM));
    for node in &mut all {
        node.wait_for_end(LIMIT);
    }
    for node in &all[2..] {
        let said = node.log_text();
        assert!(said.contains(broker::ENDED_CLEANLY), "{said}");
    }
}

/// `timeout` and terminals signal both a process and its group.
#[test]
fn two_interrupts_within_milliseconds_count_as_one() {
    let cluster = Cluster::format();
    let mut all = start_all(&cluster);
    all[2].signal(Signal::INT);
    thread::sleep(Duration::from_millis(2));
    all[2].signal_group(Signal::INT);
    let (status, _) = all[2].wait_for_end(LIMIT);
    let said = all[2].log_text();
    assert!(
        status.success() && said.contains(broker::ENDED_CLEANLY),
        "{said}"
    );
    assert!(said.contains("shut down completed"), "{said}");
}

/// SIGQUIT asks for the status of a node. It must not end a process that is still starting.
#[test]
fn sigquit_does_not_end_a_node_that_is_starting() {
    let cluster = Cluster::format();
    let _controller = cluster.start(CONTROLLERS[0]);
    let mut node = cluster.start(BOTH);
    node.wait_for_line("starts controller");
    while !node.log_text().contains(broker::STARTED) {
        node.signal(Signal::QUIT);
        assert!(node.ended().is_none(), "{}", node.log_text());
        thread::sleep(Duration::from_millis(3));
    }
    node.signal(Signal::TERM);
    assert!(node.wait_for_end(LIMIT).0.success(), "{}", node.log_text());
}

/// `pkill -QUIT -f broker.properties` asks a broker for its threads. It also matches the process above the broker.
#[test]
fn sigquit_ends_no_process_of_a_node() {
    let cluster = Cluster::format();
    let _controllers = CONTROLLERS.map(|id| cluster.start(id));
    let mut node = cluster.start(BOTH);
    node.wait_for_line(broker::STARTED);
    for (process, words) in cluster.running() {
        // The child of that process would inherit a handler until `exec`, and the supervisor would then signal it too
        // early.
        let is_above_broker = words.starts_with("kraftd\0tethered\0");
        let has_handler = signals::handles(process, SignalKind::quit());
        assert_eq!(has_handler, !is_above_broker, "{words}");
        kill_process(process, Signal::QUIT).expect("it runs");
    }
    node.wait_for_line("threads of the broker");
    thread::sleep(Duration::from_secs(1));
    assert!(node.ended().is_none(), "{}", node.log_text());
    node.signal(Signal::TERM);
    assert!(node.wait_for_end(LIMIT).0.success(), "{}", node.log_text());
}

/// The first node is waiting for its quorum, and will start its broker later. It must do so with its own
/// settings.
#[test]
fn a_rejected_second_start_changes_nothing() {
    let cluster = Cluster::format();
    let node = cluster.start(BOTH);
    node.wait_for_line("Controller started");
    let halves = || {
        let names = ["controller.properties", "broker.properties"];
        names.map(|name| fs::read_to_string(cluster.data(BOTH).join(name)).expect("a half"))
    };
    let before = halves();
    let mut second = cluster.command(BOTH);
    let second = second
        .args(["--override", "log.retention.hours=1"])
        .output_in_time();
    let second = second.expect("kraftd runs");
    let said = String::from_utf8_lossy(&second.stderr);
    assert!(
        !second.status.success() && said.contains("Failed to acquire lock"),
        "{said}"
    );
    assert_eq!(halves(), before);
}

/// A start script may run the broker as a child process instead of replacing itself by the broker.
#[test]
fn a_broker_run_by_a_waiting_script_is_stopped() {
    let cluster = Cluster::format();
    let script = cluster.folder().join("kafka/bin/kafka-server-start.sh");
    let text = broker::start_script().replace("exec ", "") + "exit $?\n";
    fs::write(script, text).expect("writes");
    let _controllers = CONTROLLERS.map(|id| cluster.start(id));
    let mut node = cluster.start(BOTH);
    node.wait_for_line(broker::STARTED);
    node.signal(Signal::TERM);
    node.wait_for_end(LIMIT);
    wait_until("the end of the broker", || {
        node.log_text().contains(broker::ENDED_CLEANLY)
    });
}

/// The start script has put the broker into a process group of its own. The broker waits for permission to leave,
/// because there is no majority of controllers.
#[test]
fn a_broker_in_its_own_process_group_is_killed() {
    let cluster = Cluster::format();
    let script = cluster.folder().join("kafka/bin/kafka-server-start.sh");
    let text = broker::start_script().replace("exec ", "setsid ") + "exit $?\n";
    fs::write(script, text).expect("writes");
    let controllers = CONTROLLERS.map(|id| cluster.start(id));
    let mut node = cluster.start(BOTH);
    node.wait_for_line(broker::STARTED);
    drop(controllers);
    node.signal(Signal::INT);
    node.wait_for_line("the broker was told to stop");
    thread::sleep(Duration::from_secs(1));
    node.signal(Signal::INT);
    node.wait_for_end(LIMIT);
    let left = cluster.running();
    assert!(left.is_empty(), "{left:?}");
}

/// A node with both roles logs that it is waiting for its quorum, but its output is blocked.
#[test]
fn a_supervisor_with_a_blocked_output_stops() {
    const UNTIL_IT_SAYS_SO: Duration = Duration::from_secs(4);
    let cluster = Cluster::format();
    let (_unread, mut writer) = io::pipe().expect("a pipe");
    let mut command = cluster.command(BOTH);
    command.stdout(writer.try_clone().expect("the pipe twice"));
    let mut node = command.stdin(Stdio::null()).spawn().expect("starts");
    // The thread ends with the test, since the pipe is never read.
    thread::spawn(move || while writer.write_all(b"full\n").is_ok() {});
    wait_until("a controller", || {
        cluster.data(BOTH).join("status.sock").exists()
    });
    thread::sleep(UNTIL_IT_SAYS_SO);
    kill_process(Pid::from_child(&node), Signal::TERM).expect("it runs");
    wait_until("the end of the node", || {
        node.try_wait().expect("our child").is_some()
    });
}

/// A library that blocks each sync of the disk while the file `HANGS_WHILE` exists.
const HANGING_DISK: &str = r#"
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdlib.h>
#include <unistd.h>
int fdatasync(int file) {
    int (*sync)(int) = dlsym(RTLD_NEXT, "fdatasync");
    while (access(getenv("HANGS_WHILE"), F_OK) == 0) usleep(10000);
    return sync(file);
}
"#;

/// The controller thread is waiting for the disk to save a vote, so it cannot process the request to stop.
#[test]
fn a_voter_whose_disk_hangs_can_be_stopped() {
    let cluster = Cluster::format();
    let (source, library) = (
        cluster.folder().join("hang.c"),
        cluster.folder().join("hang.so"),
    );
    fs::write(&source, HANGING_DISK).expect("writes");
    let mut cc = new_command("cc");
    cc.args(["-shared", "-fPIC", "-o"])
        .arg(&library)
        .arg(&source);
    assert!(cc.arg("-ldl").status_in_time().expect("cc runs").success());
    let flag = |id: i32| cluster.folder().join(format!("node-{id}-hangs"));
    let start = |id: i32| {
        let mut command = cluster.command(id);
        command
            .env("LD_PRELOAD", &library)
            .env("HANGS_WHILE", flag(id));
        cluster.start_command(id, command)
    };
    let mut all: Vec<Process> = CONTROLLERS.iter().map(|id| start(*id)).collect();
    all.push(cluster.start(BOTH));
    all[2].wait_for_line(broker::STARTED);
    let leads = |node: &Process| node.log_text().contains("to Leader");
    // If the node with both roles is the leader, it is the one that is killed.
    let leader = all.iter().position(leads).expect("a leader");
    let hanging = usize::from(leader == 0);
    fs::write(flag(all[hanging].id), "").expect("writes");
    all[leader].signal(Signal::KILL);
    let waits = || {
        let mut status = new_command(env!("CARGO_BIN_EXE_kraftd"));
        let status = status
            .args(["status", "--json"])
            .arg(cluster.file(all[hanging].id));
        let told = status.output_in_time().expect("kraftd runs").stdout;
        let told: serde_json::Value = serde_json::from_slice(&told).unwrap_or_default();
        told["node"]["waitsForDiskMs"].is_u64()
    };
    wait_until("a vote that waits for the disk", waits);
    all[hanging].signal(Signal::TERM);
    let (status, took) = all[hanging].wait_for_end(LIMIT);
    let said = all[hanging].log_text();
    assert!(
        status.success() && said.contains("exiting without waiting for it"),
        "{said}"
    );
    assert!(took < Duration::from_secs(15), "{took:?}");
}

/// A process that only has the name and arguments of `kraftd server FILE`.
struct Impostor(Child);

impl Impostor {
    fn start(dir: &Path, file: &Path, user: u32) -> Impostor {
        write(dir.join("server"), "read nothing\n", 0o644);
        let mut command = new_command("sh");
        command.arg0("kraftd").arg("server").arg(file);
        let command = command.current_dir(dir).stdin(Stdio::piped()).uid(user);
        let child = command.spawn().expect("starts");
        // The kernel shows the arguments only a moment after the spawn has returned.
        let arguments = format!("/proc/{}/cmdline", child.id());
        let impostor = Impostor(child);
        wait_until("the arguments of the process", || {
            fs::read(&arguments).is_ok_and(|it| it.starts_with(b"kraftd\0"))
        });
        impostor
    }
}

impl Drop for Impostor {
    fn drop(&mut self) {
        let _ended = self.0.kill();
        let _ended = self.0.wait_in_time();
    }
}

/// Stops the node with this id, if it runs from this file.
fn stop(file: &Path, id: i32) -> Output {
    let mut command = new_command(env!("CARGO_BIN_EXE_kraftd"));
    command.args(["stop", &format!("--node-id={id}"), "--wait"]);
    command.arg("--of-file").arg(file);
    command.output_in_time().expect("kraftd runs")
}

fn open_folder() -> tempfile::TempDir {
    let folder = tempfile::tempdir().expect("a folder");
    fs::set_permissions(folder.path(), fs::Permissions::from_mode(0o755)).expect("sets");
    folder
}

fn write(path: PathBuf, text: &str, mode: u32) -> PathBuf {
    fs::write(&path, text).expect("writes");
    fs::set_permissions(&path, fs::Permissions::from_mode(mode)).expect("sets");
    path
}

#[test]
fn stop_does_not_read_a_huge_file() {
    let folder = open_folder();
    let huge = folder.path().join("huge");
    let file = fs::File::create(&huge).expect("creates");
    file.set_len(1 << 40).expect("a sparse file");
    let mut impostor = Impostor::start(folder.path(), &huge, getuid().as_raw());
    let output = stop(&huge, 77_101);
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(
        said.contains("1099511627776 bytes, but a configuration file may have at most 1048576"),
        "{said}"
    );
    assert!(impostor.0.try_wait().expect("our child").is_none());
}

/// A process of another user names a file that only root can read, and then a file with a config provider that
/// would read one.
#[test]
fn root_reads_no_file_that_another_user_names() {
    needs!(Root);
    let folder = open_folder();
    let id = 77_102;
    let controller = format!(
        "process.roles=controller\ncontroller.listener.names=CONTROLLER\nlog.dirs=/nowhere\n\
         listeners=CONTROLLER://localhost:9\ncontroller.quorum.voters={id}@localhost:9\n"
    );
    let text = format!("{controller}node.id={id}\n");
    let secret = write(folder.path().join("secret"), &text, 0o600);
    let mut impostor = Impostor::start(folder.path(), &secret, NOBODY);
    let output = stop(&secret, id);
    assert_eq!(
        String::from_utf8_lossy(&output.stdout),
        "No kafka server to stop\n",
        "{output:?}"
    );
    assert!(impostor.0.try_wait().expect("our child").is_none());

    write(folder.path().join("ids"), &format!("id={id}\n"), 0o600);
    let provider = format!(
        "{controller}config.providers=file\n\
         config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider\n\
         node.id=${{file:{}/ids:id}}\n",
        folder.path().display()
    );
    let provider = write(folder.path().join("provider"), &provider, 0o644);
    let mut impostor = Impostor::start(folder.path(), &provider, NOBODY);
    let output = stop(&provider, id);
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    assert!(impostor.0.try_wait().expect("our child").is_none());

    // Files that the user can read are still found.
    let open = write(folder.path().join("open"), &text, 0o644);
    let mut impostor = Impostor::start(folder.path(), &open, NOBODY);
    let output = stop(&open, id);
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    assert!(impostor.0.try_wait().expect("our child").is_some());
}

/// Another user starts a setuid program, which runs with root's rights. The user chooses its name and
/// arguments.
#[test]
fn root_reads_no_file_for_a_setuid_program_of_another_user() {
    needs!(Root);
    let folder = open_folder();
    let id = 77_103;
    let text = format!(
        "process.roles=controller\ncontroller.listener.names=CONTROLLER\nlog.dirs=/nowhere\n\
         listeners=CONTROLLER://localhost:9\ncontroller.quorum.voters={id}@localhost:9\nnode.id={id}\n"
    );
    let secret = write(folder.path().join("secret"), &text, 0o600);
    let program = folder.path().join("program");
    copy_program(Path::new("/bin/cat"), &program);
    fs::set_permissions(&program, fs::Permissions::from_mode(0o4755)).expect("sets");
    // The program blocks on a pipe that no process writes to.
    let pipe = folder.path().join("server");
    mknodat(CWD, &pipe, FileType::Fifo, Mode::from(0o644), 0).expect("a pipe");
    let mut command = new_command(&program);
    command.arg0("kraftd").arg("server").arg(&secret);
    command.current_dir(folder.path()).uid(NOBODY);
    let mut impostor = Impostor(command.spawn().expect("starts"));
    let output = stop(&secret, id);
    assert_eq!(
        String::from_utf8_lossy(&output.stdout),
        "No kafka server to stop\n",
        "{output:?}"
    );
    assert!(impostor.0.try_wait().expect("our child").is_none());
}
