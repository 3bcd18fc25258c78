//! A host of `kraftd cluster`, accessed with the user's own ssh.

use std::{
    io::{self, Write},
    os::fd::AsRawFd,
    path::PathBuf,
    process::{Command, Output, Stdio},
    slice,
    sync::mpsc,
    thread,
    time::Duration,
};

use kraftd::{
    adopt::Verdict,
    config::{
        ConfigError, Endpoints, Environment, Identity, Problem, Voter, listeners::is_any,
        values::Values,
    },
    failure::Outcome,
    log::{
        adopted::{self, Adoption},
        meta_properties,
    },
    protocol::NodeId,
    supervisor::{layout::Layout, role_files::RoleFiles},
    words::shell_word,
};
use rustix::process::{Pid, Signal, kill_process};

use super::{ANSWER_TIMEOUT, quorum::Quorum};
use crate::cli::stop::{NO_SERVER, STILL_RUNS};

/// How to access the hosts, and where kraftd is installed on them.
pub struct Access<'a> {
    /// `ssh` or a command like it, possibly with options. Its arguments are a host and a command line.
    pub ssh: &'a str,
    pub dir: &'a str,
    pub config: &'a str,
    /// The installation of Java's Kafka on each host, if `KAFKA_HOME` is not set there.
    pub java_broker: Option<&'a str>,
    /// How long a command on a host may take. If its disk hangs, ssh would wait for ever.
    pub timeout: Duration,
}

/// A host that runs a controller.
pub struct Host<'a> {
    access: &'a Access<'a>,
    pub name: &'a str,
    /// The settings in its configuration file.
    pub identity: Identity,
    /// The controller, with the address at which others reach it.
    pub controller: Voter,
    /// The Java broker beside the controller, if the file asks for both roles.
    pub broker: Option<Broker>,
    /// The cluster for which its directory is formatted, if it is.
    pub cluster_id: Option<String>,
    /// What `kraftd adopt` has noted in its directory.
    pub adoption: Option<Adoption>,
}

pub struct Broker {
    pub id: NodeId,
    pub host: String,
    pub port: u16,
}

pub const HOW_TO_REACH: &str = "hint: --dir is kraftd's directory on each host (it contains bin; a relative path \
                                starts where ssh logs in), --config is the configuration file in it, and --ssh is the \
                                command that connects";

/// The result of `kafka-server-stop.sh` on a host.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum StopOutcome {
    /// The node has got the signal. With `--wait`, it has also exited.
    Done,
    NotRunning,
    /// The node has not exited within the time that `--wait` allows.
    StillRunning,
}

/// The exit code of ssh if ssh itself has failed, not the remote command.
const SSH_FAILED: i32 = 255;

impl<'a> Host<'a> {
    /// Reads the configuration of the host and, if its directory is formatted, its cluster id.
    pub fn read(access: &'a Access<'a>, name: &'a str) -> Outcome<Host<'a>> {
        let text = run(access, name, &format!("cat {}", shell_word(access.config)))?;
        // It may have passwords. Without a name, it is gone with this process, however that ends.
        let mut copy = tempfile::tempfile()?;
        copy.write_all(text.as_bytes())?;
        let copied = PathBuf::from(format!("/proc/self/fd/{}", copy.as_raw_fd()));
        // The local environment and local config providers do not apply to the host.
        let environment = Environment::default();
        let values = Values::read(&copied, &[], &environment).map_err(ConfigError::from);
        let identity = values.and_then(Identity::of);
        let wrong = |error: &dyn std::fmt::Display| format!("{name}: {}: {error}", access.config);
        let identity = identity.map_err(|error| wrong(&error))?;
        if !identity.is_controller {
            return Err(wrong(
                &"not the file of a controller: process.roles must be controller, or \
                  broker,controller",
            )
            .into());
        }
        let cat = |file: &str| {
            let file = shell_word(identity.metadata_log_dir.join(file).to_string_lossy());
            let found = run(
                access,
                name,
                &format!("if [ -e {file} ]; then cat {file}; fi"),
            );
            found.map(|found| (file, found))
        };
        let adoption = Adoption::parse(&cat(adopted::NOTE)?.1);
        let layout = Layout::of(adoption);
        let role_files = identity
            .is_broker
            .then(|| RoleFiles::of(&copied, &[], &environment, &identity, layout, ""));
        let role_files = role_files.transpose().map_err(|error| wrong(&error))?;
        let (file, found) = cat("meta.properties")?;
        let formatted = (!found.is_empty()).then(|| meta_properties::parse(found.as_bytes()));
        let formatted = formatted
            .transpose()
            .map_err(|reason| format!("{name}: {file}: {reason}"))?;
        let controller =
            controller(name, &layout.controller(&identity)).map_err(|error| wrong(&error))?;
        Ok(Host {
            access,
            name,
            cluster_id: formatted.map(|properties| properties.cluster_id),
            broker: role_files.and_then(|role_files| broker(&role_files, &controller)),
            controller,
            identity,
            adoption,
        })
    }

    pub fn read_again(&self) -> Outcome<Host<'a>> {
        Host::read(self.access, self.name)
    }

    pub fn node_id(&self) -> NodeId {
        self.identity.node_id
    }

    /// Whether a controller with a new disk becomes a voter without a command.
    pub fn joins_by_itself(&self) -> bool {
        let values = &self.identity.values;
        values
            .boolean("controller.quorum.auto.join.enable")
            .unwrap_or_default()
    }

    /// Formats its directories. `first_voters` are those of a new quorum that keeps them in the log.
    pub fn format(&self, cluster_id: &str, first_voters: Option<&str>) -> Outcome {
        let config = shell_word(self.access.config);
        let id = shell_word(cluster_id);
        let voters = match first_voters {
            Some(voters) => format!(" --initial-controllers {}", shell_word(voters)),
            None if self.identity.has_voters_in_log() => " --no-initial-controllers".to_owned(),
            None => String::new(),
        };
        self.run(&format!(
            "bin/kafka-storage.sh format -g -t {id} -c {config}{voters}"
        ))
    }

    pub fn start(&self) -> Outcome {
        let config = shell_word(self.access.config);
        self.run(&format!(
            "bin/kafka-server-start.sh -daemon {config}{}",
            self.java_broker_option()
        ))
    }

    fn java_broker_option(&self) -> String {
        let java_broker = self.access.java_broker.filter(|_| self.broker.is_some());
        java_broker.map_or(String::new(), |dir| {
            format!(" --with-java-broker {}", shell_word(dir))
        })
    }

    /// Runs `kraftd adopt --check`. Fails if the node cannot be adopted, however long one waits.
    pub fn check_adoption(&self) -> Outcome<Verdict> {
        let command = format!("{} --check --json", self.adopt_command());
        let output = execute(self.access, self.name, &command)?;
        // The login may print something, too.
        let mut lines = output.stdout.split(|byte| *byte == b'\n');
        let verdict = lines.find_map(|line| serde_json::from_slice(line).ok());
        verdict.ok_or_else(|| format!("{}: {}", self.name, all_output(&output)).into())
    }

    /// Runs `kraftd adopt`, and returns its output.
    pub fn adopt(&self, id_offset: Option<i32>) -> Outcome<String> {
        let option = id_offset.map_or(String::new(), |offset| format!(" --id-offset {offset}"));
        run(self.access, self.name, &(self.adopt_command() + &option))
    }

    /// Returns how much the id of its controller is above that of the node, if it is adopted.
    pub fn id_offset(&self) -> Option<i32> {
        Some(self.adoption?.id_offset(self.node_id()))
    }

    fn adopt_command(&self) -> String {
        format!(
            "bin/kraftd adopt {}{}",
            shell_word(self.access.config),
            self.java_broker_option()
        )
    }

    /// Sends a signal to the Java process of this node, and waits for its exit. That process may have been started from
    /// a copy of the file, so it is found by its directory.
    pub fn stop_java(&self, signal: &str, wait: Duration) -> Outcome<StopOutcome> {
        let dir = shell_word(self.identity.metadata_log_dir.to_string_lossy());
        self.run_stop(&format!(
            "SIGNAL={signal} bin/kraftd stop --java-too --of-directory={dir} --wait={}",
            wait.as_secs()
        ))
    }

    /// Stops this node, but no other kraftd on the host, and waits for its exit if `wait` is given. Stopping a node
    /// that is already shutting down changes nothing.
    pub fn stop(&self, wait: Option<Duration>) -> Outcome<StopOutcome> {
        let (id, config) = (self.node_id(), shell_word(self.access.config));
        let wait = wait.map_or(String::new(), |wait| format!(" --wait={}", wait.as_secs()));
        self.run_stop(&format!(
            "bin/kafka-server-stop.sh --node-id={id} --of-file={config}{wait}"
        ))
    }

    fn run_stop(&self, command: &str) -> Outcome<StopOutcome> {
        let output = execute(self.access, self.name, command)?;
        // Like Kafka's script, the command exits with 1 for every failure. Only its output tells them apart.
        let printed = all_output(&output);
        if output.status.success() {
            Ok(StopOutcome::Done)
        } else if printed.contains(NO_SERVER) {
            Ok(StopOutcome::NotRunning)
        } else if printed.contains(STILL_RUNS) {
            Ok(StopOutcome::StillRunning)
        } else {
            Err(failure(self.name, command, &output).into())
        }
    }

    /// Returns what `kraftd status --json` says on this host, or why it fails.
    pub fn status(&self) -> Outcome<String> {
        let (config, ms) = (shell_word(self.access.config), ANSWER_TIMEOUT.as_millis());
        // The exit code is 1 if there is no leader.
        let command = format!(
            "{{ bin/kraftd status --json --timeout {ms}ms -c {config} 2>&1 || [ $? = 1 ]; }}"
        );
        run(self.access, self.name, &command)
    }

    /// Whether its controller answers.
    pub fn answers(&self) -> bool {
        Quorum::ask(slice::from_ref(self)).silent().next().is_none()
    }

    /// Returns where to find the output of the node, to show in error messages.
    pub fn log(&self) -> String {
        let log = PathBuf::from(self.access.dir).join("logs/kafkaServer.out");
        format!("{}:{}", self.name, log.display())
    }

    fn run(&self, command: &str) -> Outcome {
        run(self.access, self.name, command).map(drop)
    }
}

/// Returns the controller of a host. If neither the voters nor its listeners name its address, this is the host's name.
fn controller(name: &str, identity: &Identity) -> Result<Voter, Problem> {
    if let Some(voter) = identity.own_voter() {
        return Ok(voter.clone());
    }
    let endpoints = Endpoints::of(identity)?;
    let listener = endpoints.advertised_controller_listener();
    let listener = listener.ok_or_else(|| Problem::new("listeners has no controller listener"))?;
    let host = if is_any(&listener.host) {
        // ssh takes `user@host`, too.
        name.rsplit('@').next().unwrap_or(name)
    } else {
        &listener.host
    };
    Ok(Voter {
        id: identity.node_id,
        host: host.to_owned(),
        port: listener.port,
    })
}

/// Returns where to check whether the broker of a host is running: its own address if its listener names one,
/// else that of the controller.
fn broker(role_files: &RoleFiles, controller: &Voter) -> Option<Broker> {
    let listener = role_files.broker.listeners.first()?;
    let host = if is_any(&listener.host) {
        &controller.host
    } else {
        &listener.host
    };
    Some(Broker {
        id: role_files.broker.node_id,
        host: host.to_owned(),
        port: listener.port,
    })
}

/// Runs a command line on a host, and returns its standard output if it succeeds.
fn run(access: &Access, host: &str, command: &str) -> Outcome<String> {
    let output = execute(access, host, command)?;
    if output.status.success() {
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    } else {
        Err(failure(host, command, &output).into())
    }
}

/// Runs a command line in kraftd's directory on a host. Fails only if ssh cannot be started or times out.
fn execute(access: &Access, host: &str, command: &str) -> Outcome<Output> {
    let mut words = access.ssh.split_whitespace();
    let ssh = words.next().ok_or("--ssh is empty")?;
    let mut remote = Command::new(ssh);
    remote.args(words).arg(host);
    remote.arg(format!("cd {} && {command}", shell_word(access.dir)));
    let output = output_within(remote, access.timeout)
        .map_err(|error| format!("{host}: cannot run {ssh}: {error}"))?;
    output.ok_or_else(|| {
        let seconds = access.timeout.as_secs();
        format!(
            "{host}: `{command}` did not finish within {seconds} s. Check whether a disk of the \
             host is stalled."
        )
        .into()
    })
}

/// Describes a command that has failed on a host.
fn failure(host: &str, command: &str, output: &Output) -> String {
    let printed = all_output(output);
    match output.status.code() {
        Some(SSH_FAILED) => format!("{host}: unreachable over ssh: {printed}"),
        _ => format!("{host}: `{command}` failed ({}): {printed}", output.status),
    }
}

/// Returns the standard error of a command, followed by its standard output.
fn all_output(output: &Output) -> String {
    let bytes = [&output.stderr[..], &output.stdout[..]].concat();
    // ssh ends its own lines with CRLF.
    String::from_utf8_lossy(&bytes).trim().replace("\r\n", "\n")
}

/// Runs a command, and returns its output. If it takes longer than `timeout`, kills it and returns `None`.
fn output_within(mut command: Command, timeout: Duration) -> io::Result<Option<Output>> {
    command.stdin(Stdio::null());
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let child = command.spawn()?;
    let pid = Pid::from_child(&child);
    let (said, end) = mpsc::channel();
    thread::spawn(move || said.send(child.wait_with_output()));
    match end.recv_timeout(timeout) {
        Ok(output) => output.map(Some),
        Err(_) => {
            let _ended = kill_process(pid, Signal::KILL);
            Ok(None)
        }
    }
}
