//! A cluster in one directory: two controllers, a node with both roles, and a broker. All processes end with
//! the test.

use std::{
    fs,
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Stdio},
    thread,
    time::{Duration, Instant},
};

use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use testing::{
    cluster::{self, Kind, Node, SMALL_JVM, Settings, java},
    daemons::Daemons,
    kafka,
    limit::WaitInTime,
    process::{free_port, new_command, tail},
    programs::write_program,
    requests,
};

use crate::stopping::broker;

/// The ids of the nodes. The broker of the node with both roles has the id of that node plus 100.
pub const CONTROLLERS: [i32; 2] = [1, 2];
pub const BOTH: i32 = 3;
pub const BROKER_OF_BOTH: i32 = 103;
pub const STAND_IN: i32 = 4;
pub const JAVA: i32 = 5;

pub struct Cluster {
    daemons: Daemons,
    nodes: cluster::Cluster,
}

/// A process that was started, with its child processes.
pub struct Process {
    pub id: i32,
    child: Child,
    log: PathBuf,
    /// The position in the log at which this run of the node begins.
    begin: usize,
}

impl Cluster {
    /// Formats all nodes, and starts none.
    pub fn format() -> Cluster {
        let cluster = Cluster {
            daemons: Daemons::watch(),
            nodes: cluster::Cluster::unformatted(&Settings::new(Kind::Kraftd, 3, 2)),
        };
        for folder in ["tmp", "kafka/libs", "kafka/bin"] {
            fs::create_dir_all(cluster.folder().join(folder)).expect("a folder");
        }
        // This directory looks like an installation of Java's Kafka.
        fs::write(cluster.folder().join("kafka/libs/kafka_2.13-4.3.1.jar"), "").expect("writes");
        let start = cluster.folder().join("kafka/bin/kafka-server-start.sh");
        write_program(&start, &broker::start_script());
        let both = cluster.node(BOTH);
        both.add_property("process.roles=broker,controller");
        both.add_property(&format!(
            "listeners=PLAINTEXT://127.0.0.1:{},CONTROLLER://{}",
            free_port(),
            both.address()
        ));
        for id in 1..=JAVA {
            let node = cluster.node(id);
            node.add_property(&format!("node.id={id}\noffsets.topic.replication.factor=1"));
            // A broker that ended without permission may restart before its session times out.
            node.add_property("broker.session.timeout.ms=3000");
            node.format_with_kraftd(&cluster.nodes.cluster_id, &[]);
        }
        cluster
    }

    fn node(&self, id: i32) -> &Node {
        let mut all = self.nodes.controllers.iter().chain(&self.nodes.brokers);
        all.nth(id as usize - 1).expect("a node")
    }

    pub fn folder(&self) -> &Path {
        self.nodes.folder()
    }

    pub fn file(&self, id: i32) -> PathBuf {
        self.node(id).properties()
    }

    pub fn data(&self, id: i32) -> PathBuf {
        self.node(id).data()
    }

    /// Returns the command that starts a node in a process group of its own.
    pub fn command(&self, id: i32) -> Command {
        let mut command = match id {
            STAND_IN => new_command(self.folder().join("kafka/bin/kafka-server-start.sh")),
            JAVA => java(kafka::RELEASE, SMALL_JVM, "kafka.Kafka"),
            _ => {
                let mut kraftd = new_command(env!("CARGO_BIN_EXE_kraftd"));
                kraftd.arg("server");
                kraftd
            }
        };
        let folder = self.folder();
        command.arg(self.file(id)).current_dir(folder);
        command.env("TMPDIR", folder.join("tmp"));
        if id == BOTH {
            command.env("KAFKA_HOME", folder.join("kafka"));
        }
        command.process_group(0);
        self.daemons.mark(&mut command);
        command
    }

    pub fn start(&self, id: i32) -> Process {
        self.start_command(id, self.command(id))
    }

    pub fn start_command(&self, id: i32, mut command: Command) -> Process {
        let log = self.node(id).log();
        let output = fs::File::options().create(true).append(true).open(&log);
        let output = output.expect("a log");
        let begin = output.metadata().expect("its length").len() as usize;
        let errors = output.try_clone().expect("twice");
        command.stdin(Stdio::null()).stdout(output).stderr(errors);
        Process {
            id,
            child: command.spawn().expect("starts"),
            log,
            begin,
        }
    }

    /// Waits until there is a leader, and creates a topic with partitions led by each of these brokers.
    pub fn create_topics(&self, name: &str, brokers: &[i32]) {
        let assignments: Vec<[i32; 2]> = (0..brokers.len() * 4)
            .map(|n| [brokers[n % brokers.len()], brokers[(n + 1) % brokers.len()]])
            .collect();
        let assignments: Vec<&[i32]> = assignments
            .iter()
            .map(|pair| {
                if pair[0] == pair[1] {
                    &pair[..1]
                } else {
                    &pair[..]
                }
            })
            .collect();
        let request = kraftd::protocol::messages::create_topics::CreateTopicsRequest {
            topics: vec![requests::assigned(name, &assignments)],
            timeout_ms: 5_000,
            ..Default::default()
        };
        wait_until("a topic", || {
            self.nodes.controllers.iter().any(|node| {
                let answer = node
                    .connect()
                    .and_then(|mut client| client.call(7, request.clone()));
                answer.is_ok_and(|answer| answer.topics[0].error_code.is_ok())
            })
        });
    }

    /// Returns files that only running processes may have in the directory.
    pub fn leftovers(&self) -> Vec<PathBuf> {
        let mut found: Vec<PathBuf> = list(&self.folder().join("tmp"));
        for id in [1, 2, BOTH] {
            let known = |path: &PathBuf| {
                const KNOWN: [&str; 7] = [
                    "__cluster_metadata-0",
                    ".lock",
                    "meta.properties",
                    "bootstrap.checkpoint",
                    "broker",
                    "broker.properties",
                    "controller.properties",
                ];
                let name = path.file_name().unwrap_or_default().to_string_lossy();
                KNOWN.contains(&&*name)
            };
            found.extend(list(&self.data(id)).into_iter().filter(|path| !known(path)));
        }
        found
    }

    /// Returns the processes whose working directory is in this directory, with their command lines.
    pub fn running(&self) -> Vec<(Pid, String)> {
        let folder = self.folder().canonicalize().expect("a folder");
        let here = list(Path::new("/proc")).into_iter().filter(|process| {
            fs::read_link(process.join("cwd")).is_ok_and(|cwd| cwd.starts_with(&folder))
        });
        here.filter_map(|process| {
            let pid = process.file_name()?.to_str()?.parse().ok()?;
            let words = fs::read(process.join("cmdline")).unwrap_or_default();
            Some((
                Pid::from_raw(pid)?,
                String::from_utf8_lossy(&words).into_owned(),
            ))
        })
        .collect()
    }
}

fn list(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries.map(|entry| entry.path()).collect()
}

impl Process {
    fn pid(&self) -> Pid {
        Pid::from_child(&self.child)
    }

    pub fn signal(&self, signal: Signal) {
        kill_process(self.pid(), signal).expect("a signal to our child");
    }

    /// Signals the whole process group, as terminals and `timeout` do.
    pub fn signal_group(&self, signal: Signal) {
        kill_process_group(self.pid(), signal).expect("a signal to our children");
    }

    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().expect("our child")
    }

    /// Returns what it has logged since its start.
    pub fn log_text(&self) -> String {
        let text = fs::read(&self.log).expect("a log");
        String::from_utf8_lossy(&text[self.begin..]).into_owned()
    }

    #[track_caller]
    pub fn wait_for_line(&self, line: &str) {
        let said = || self.log_text().contains(line);
        assert!(
            becomes_true(Duration::from_secs(120), said),
            "node {} never says {line:?}: {}",
            self.id,
            tail(&self.log)
        );
    }

    /// Waits until it has ended, up to `limit`. Returns its exit status and how long that took.
    #[track_caller]
    pub fn wait_for_end(&mut self, limit: Duration) -> (ExitStatus, Duration) {
        let begun = Instant::now();
        let mut status = None;
        let ended = becomes_true(limit, || {
            status = self.ended();
            status.is_some()
        });
        assert!(
            ended,
            "node {} still runs after {limit:?}: {}",
            self.id,
            tail(&self.log)
        );
        (status.expect("it has ended"), begun.elapsed())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if matches!(self.child.try_wait(), Ok(None)) {
            // Processes of a supervisor have groups of their own, and end after it.
            let _ended = kill_process_group(self.pid(), Signal::KILL);
            let _ended = self.child.wait_in_time();
        }
    }
}

#[track_caller]
pub fn wait_until(what: &str, probe: impl FnMut() -> bool) {
    assert!(
        becomes_true(Duration::from_secs(60), probe),
        "in vain: {what}"
    );
}

pub fn becomes_true(patience: Duration, mut probe: impl FnMut() -> bool) -> bool {
    let begun = Instant::now();
    loop {
        if probe() {
            return true;
        }
        if begun.elapsed() > patience {
            return false;
        }
        thread::sleep(Duration::from_millis(10));
    }
}
