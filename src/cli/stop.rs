//! `kraftd stop` and `kafka-server-stop.sh`: stop the kraftd servers of this machine and the Java brokers that run
//! beside them. Other processes are not affected, unless the command names them.

use std::{
    collections::BTreeSet,
    env, fs, io, mem,
    path::{Path, PathBuf},
    thread,
    time::{Duration, Instant},
};

use kraftd::{
    config::Identity,
    console::{complain, say},
    failure::{Failure, Outcome, fail},
    machine::{
        read_with_timeout,
        running_servers::{self, Kind, Process, RunningNode, Server},
    },
    procfs,
    protocol::NodeId,
    supervisor::{
        combined::{BROKER_FILE, CONTROLLER_FILE},
        nodes::POLL,
        stored_node::StoredNode,
    },
};
use rustix::process::{Pid, Signal, kill_process};

use super::duration;

/// Kafka's message if no server matches. `kraftd cluster` looks for it in the output of its hosts.
pub const NO_SERVER: &str = "No kafka server to stop";

/// Part of the error if a process has not exited in time. `kraftd cluster` looks for it, too. Its hosts may run another
/// release, so these words must not change.
pub const STILL_RUNS: &str = "still runs after";

/// How long `--wait` waits if the next word is no duration.
const DEFAULT_WAIT: Duration = Duration::from_secs(60);

#[derive(clap::Args)]
pub struct Arguments {
    /// Stop only nodes with exactly these roles.
    #[arg(long, value_name = "ROLES")]
    process_role: Option<String>,
    /// Stop only the node with this id. For a node with both roles, that may be the id of its controller or its broker.
    #[arg(long, value_name = "ID", value_parser = node_id)]
    node_id: Option<NodeId>,
    /// Wait until the nodes have exited, and fail if that takes longer than TIME (default: 60s). A bare number means
    /// seconds. A controller keeps running for up to 10 seconds while brokers shut down.
    #[arg(long, value_name = "TIME", num_args = 0..=1, default_missing_value = "60")]
    wait: Option<String>,
    /// Also stop Java Kafka servers, as Kafka's own script does.
    #[arg(long)]
    java_too: bool,
    /// Stop only nodes that were started from this file. Other clusters on this machine may use the same node ids.
    #[arg(long, value_name = "FILE", hide = true)]
    of_file: Option<PathBuf>,
    /// Stop only the server that has its metadata log in this directory.
    #[arg(long, value_name = "DIR", hide = true)]
    of_directory: Option<PathBuf>,
    /// Ignore FILE, as Kafka's script does.
    #[arg(long, hide = true)]
    as_kafka: bool,
    /// Stop only the nodes that run from these files, even on Java.
    #[arg(value_name = "FILE")]
    files: Vec<String>,
}

fn node_id(text: &str) -> Result<NodeId, &'static str> {
    let id = text.parse().ok().filter(|id| *id >= 0);
    id.map(NodeId)
        .ok_or("not a node.id: expected a number of 0 or more")
}

/// The signals that the variable `SIGNAL` may name, with or without the prefix SIG, or by number.
const SIGNALS: &[(&str, Signal)] = &[
    ("TERM", Signal::TERM),
    ("INT", Signal::INT),
    ("KILL", Signal::KILL),
    ("HUP", Signal::HUP),
    ("QUIT", Signal::QUIT),
    ("ABRT", Signal::ABORT),
];

pub fn run(mut arguments: Arguments) -> Outcome {
    let signal = signal()?;
    let is_no_duration = |word: &&String| duration::or_seconds(word).is_err();
    let swallowed = arguments.wait.as_ref().filter(is_no_duration).cloned();
    arguments.files.extend(swallowed);
    if arguments.node_id.is_some() && arguments.process_role.is_some() {
        say!(
            "When both node-id and process-role are provided, the value for node-id will take precedence"
        );
    }
    if arguments.as_kafka && !arguments.files.is_empty() {
        let ignored = mem::take(&mut arguments.files).join(" ");
        complain!("ignoring {ignored}. To stop a single node, use --node-id=N");
    }
    let generated = Vec::from_iter(
        arguments
            .files
            .iter()
            .flat_map(|it| generated_from(it.into())),
    );
    let processes = running_servers::all();
    let unidentified = arguments.unidentified(&processes);
    arguments.files.extend(generated);
    let servers = processes.iter().filter(|process| {
        let server = process.server.as_ref();
        // `is_ours` comes second because it may read the server's file, which may be on a disk that hangs.
        !process.is_part_of_node(&processes)
            && server.is_some_and(|server| arguments.is_ours(server))
    });
    let wanted = with_quickstarts(arguments.choose(servers.collect()), &processes);
    if wanted.is_empty() {
        unidentified.iter().for_each(|it| complain!("{it}"));
        // Kafka's script also prints this to standard output.
        say!("{NO_SERVER}");
        return Err(Failure::REPORTED);
    }
    let Signalled {
        signalled,
        mut failures,
    } = signal_all(&wanted, &processes, signal);
    failures.extend(unidentified);
    if let Some(wait) = &arguments.wait {
        let timeout = duration::or_seconds(wait).unwrap_or(DEFAULT_WAIT);
        failures.extend(
            wait_for_end(&signalled, timeout)
                .err()
                .map(|it| it.to_string()),
        );
    }
    if failures.is_empty() {
        Ok(())
    } else {
        Err(failures.join("\n").into())
    }
}

/// Replaces the controllers of a `kraftd quickstart` by the quickstart itself, if all of them are to stop. It
/// then stops them in order.
fn with_quickstarts<'a>(wanted: Vec<&'a Process>, processes: &'a [Process]) -> Vec<&'a Process> {
    let is_wanted = |process: &Process| wanted.iter().any(|wanted| wanted.pid == process.pid);
    let remaining = processes
        .iter()
        .filter(|process| process.is(Kind::Kraftd) && !is_wanted(process));
    let needed: Vec<Pid> = remaining
        .filter_map(|process| Some(process.supervisor(processes)?.pid))
        .collect();
    let mut all: Vec<&Process> = Vec::new();
    for process in &wanted {
        let quickstart = process.supervisor(processes);
        let quickstart = quickstart.filter(|quickstart| !needed.contains(&quickstart.pid));
        let process = quickstart.unwrap_or(process);
        if !all.iter().any(|other| other.pid == process.pid) {
            all.push(process);
        }
    }
    all
}

/// The processes that got the signal, and the errors for the others.
#[derive(Default)]
struct Signalled<'a> {
    signalled: Vec<&'a Process>,
    failures: Vec<String>,
}

/// Sends the signal to all processes, to Java's first: its brokers need permission from a controller, which
/// waits for them ([`kraftd::stopping`]).
fn signal_all<'a>(
    wanted: &[&'a Process],
    processes: &'a [Process],
    signal: Signal,
) -> Signalled<'a> {
    // These signals end a supervisor before it can stop its nodes, so the nodes need them as well.
    let ends = [Signal::KILL, Signal::ABORT].contains(&signal);
    let mut outcome = Signalled::default();
    let (java, ours): (Vec<&Process>, Vec<&Process>) = wanted
        .iter()
        .copied()
        .partition(|process| process.is(Kind::Java));
    for process in java.into_iter().chain(ours) {
        outcome.signal(process, signal);
        let is_below = |other: &&Process| {
            let supervisor = other.supervisor(processes);
            ends && supervisor.is_some_and(|supervisor| supervisor.pid == process.pid)
        };
        for below in processes.iter().filter(is_below) {
            outcome.signal(below, signal);
        }
    }
    outcome
}

impl<'a> Signalled<'a> {
    fn signal(&mut self, process: &'a Process, signal: Signal) {
        // Reading files since the process was found may have taken seconds. Another process may have its id
        // now.
        if !process.runs() {
            return;
        }
        match kill_process(process.pid, signal) {
            // ESRCH: it has ended in the meantime.
            Ok(()) | Err(rustix::io::Errno::SRCH) => self.signalled.push(process),
            Err(error) => {
                let (process, error) = (process.describe(), io::Error::from(error));
                self.failures
                    .push(format!("cannot stop {process}: {error}"));
            }
        }
    }
}

fn wait_for_end(processes: &[&Process], timeout: Duration) -> Outcome {
    let started = Instant::now();
    for process in processes {
        while process.runs() {
            if started.elapsed() >= timeout {
                let has_exited = procfs::has_exited(process.pid);
                let (process, seconds) = (process.describe(), timeout.as_secs());
                if has_exited {
                    return fail!(
                        "{process} has exited, but is still blocked on disk I/O (check dmesg and iostat). Its \
                         directory stays locked until the disk responds."
                    );
                }
                return fail!(
                    "{process} {STILL_RUNS} {seconds} s. Its log says what it is waiting for. Increase --wait to wait \
                     longer, or set SIGNAL=KILL to kill it."
                );
            }
            thread::sleep(POLL);
        }
    }
    Ok(())
}

impl Arguments {
    /// Whether this command may stop the server. That includes the Java broker of a node with both roles, whose
    /// supervisor may have been killed.
    fn is_ours(&self, server: &Server) -> bool {
        self.java_too
            || server.kind == Kind::Kraftd
            || self.names_file_of(server)
            || server.is_combined_broker()
    }

    fn names_file_of(&self, server: &Server) -> bool {
        self.files.iter().any(|it| runs_from(server, it.as_ref()))
    }

    /// Returns an error for each server that may run from a wanted file, if no other one does. Its file has the same
    /// name, in an unknown directory.
    fn unidentified(&self, processes: &[Process]) -> Vec<String> {
        let servers = || {
            processes
                .iter()
                .filter_map(|it| Some((it, it.server.as_ref()?)))
        };
        let files = self
            .files
            .iter()
            .map(Path::new)
            .chain(self.of_file.as_deref());
        let unmatched =
            Vec::from_iter(files.filter(|file| !servers().any(|(_, it)| runs_from(it, file))));
        let may_be = |file: &Path| {
            file.is_relative()
                && unmatched
                    .iter()
                    .any(|it| it.file_name() == file.file_name())
        };
        let error = |(process, _): (&Process, _)| {
            format!(
                "{} was not stopped: its file has a relative name, and you may not see its working directory. If you mean \
                 that node, run this command as its user",
                process.describe()
            )
        };
        servers()
            .filter(|(_, it)| may_be(&it.file))
            .map(error)
            .collect()
    }

    /// Returns the servers that the arguments select.
    fn choose<'a>(&self, processes: Vec<&'a Process>) -> Vec<&'a Process> {
        let needs_node = self.process_role.is_some() || self.node_id.is_some();
        let candidates = processes.into_iter().filter_map(|process| {
            let server = process.server.as_ref().filter(|it| self.may_be(it))?;
            let node = if needs_node {
                Some(node_of(server)?)
            } else {
                None
            };
            Some((process, node))
        });
        let candidates = Vec::from_iter(candidates);
        // An id in a file comes before the second id of another node.
        let is_first = |id| {
            candidates
                .iter()
                .any(|(_, it)| it.as_ref().is_some_and(|it| it.id == id))
        };
        let has =
            |node: &RunningNode, id| node.id == id || node.second_id == Some(id) && !is_first(id);
        let is_wanted = |node: &RunningNode| {
            self.node_id
                .map_or_else(|| self.has_roles(node), |id| has(node, id))
        };
        let wanted = candidates
            .iter()
            .filter(|(_, node)| node.as_ref().is_none_or(is_wanted));
        wanted.map(|(process, _)| *process).collect()
    }

    fn may_be(&self, server: &Server) -> bool {
        if !(self.files.is_empty() || self.names_file_of(server))
            || self
                .of_file
                .as_ref()
                .is_some_and(|it| !runs_from(server, it))
            || self
                .of_directory
                .as_ref()
                .is_some_and(|it| !server.uses(it))
        {
            return false;
        }
        let is_in_container = procfs::is_in_container(server.pid);
        if is_in_container {
            let (pid, file) = (server.pid.as_raw_nonzero(), server.file.display());
            complain!(
                "process {pid} ({file}) was not stopped, because it runs in a container. Stop it there"
            );
        }
        !is_in_container
    }

    fn has_roles(&self, node: &RunningNode) -> bool {
        self.process_role.as_ref().is_none_or(|roles| {
            let asked: BTreeSet<&str> = roles.split(',').map(str::trim).collect();
            asked == node.roles.iter().map(String::as_str).collect()
        })
    }
}

/// Returns the files from which the children of a node's supervisor run. They may have outlived it.
fn generated_from(file: PathBuf) -> Vec<String> {
    let dir = read_with_timeout(move || {
        let node = Identity::load_available(&file, &[]).ok()?;
        Some(StoredNode::of(&node).ok()?.controller_dir())
    });
    let files = dir
        .flatten()
        .map(|dir| [CONTROLLER_FILE, BROKER_FILE].map(|name| dir.join(name)));
    Vec::from_iter(files.iter().flatten().map(|it| it.display().to_string()))
}

/// Reads which node a server is, or says why it cannot.
fn node_of(server: &Server) -> Option<RunningNode> {
    let (pid, file) = (server.pid.as_raw_nonzero(), server.file.display());
    let node = server.node().inspect_err(|error| {
        complain!("process {pid} was not stopped, because its node id is unknown: {file}: {error}");
    });
    node.ok()
}

/// A relative name proves nothing: it is relative to a directory that this user may not see.
fn runs_from(server: &Server, file: &Path) -> bool {
    let real = |path: &Path| fs::canonicalize(path).ok();
    server.file.is_absolute() && real(file).is_some_and(|file| real(&server.file) == Some(file))
}

/// Returns the signal that the variable `SIGNAL` names, or SIGTERM if it is not set.
fn signal() -> Outcome<Signal> {
    let text = env::var("SIGNAL").unwrap_or_default();
    let text = text.trim().to_ascii_uppercase();
    let name = text.strip_prefix("SIG").unwrap_or(&text);
    let is_meant = |row: &&(&str, Signal)| row.0 == name || row.1.as_raw().to_string() == name;
    match (name, SIGNALS.iter().find(is_meant)) {
        ("", _) => Ok(Signal::TERM),
        (_, Some((_, signal))) => Ok(*signal),
        (_, None) => {
            let known: Vec<&str> = SIGNALS.iter().map(|(name, _)| *name).collect();
            fail!("SIGNAL={text}: expected one of {}", known.join(", "))
        }
    }
}
