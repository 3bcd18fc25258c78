//! Runs a node with `process.roles=broker,controller` as two processes under one supervisor: kraftd as the controller,
//! and Java's Kafka as the broker. Each process has its own generated configuration file ([`RoleFiles`]). If the node
//! has given up one role, the other one runs alone, with the id and the directories that it had.
//!
//! From outside, the supervisor is the node: it has the exporter's port, and ends as its first failed process did.

use std::{
    fs::{self, File},
    io::{self, BufRead, BufReader, Read, Write},
    path::{Path, PathBuf},
    process::{Command, ExitCode},
    time::{Duration, Instant},
};

use rustix::fs::{MemfdFlags, memfd_create};
use tracing::info;

pub use super::stored_node::{of_java, partition_of_java, without_log};
use super::{
    SupervisorError,
    child_process::{end_like, kraftd_command, run_quietly, start_again},
    directory_lock,
    java_kafka::{JavaKafka, JavaKafkaError, with_option},
    layout::Layout,
    nodes::{Nodes, Role, supervise},
    other_voters::{Others, metadata, refuse_founding},
    quorum::Quorum,
    role_files::{RoleFile, RoleFiles},
    stored_node::{NodeKind, StoredNode},
};
use crate::{
    config::{ConfigError, Environment, ExporterAgent, Identity},
    console::log_line,
    log::{LogError, adopted, bootstrap, directory, ensemble::Ensemble},
    protocol::features::MetadataVersion,
    server::{
        http::{self, joint::JointPort},
        listener::{self, BindError},
        signals::Startup,
    },
    words::shell_word,
};

/// How often the controllers are asked whether there is a leader.
const ASK_EVERY: Duration = Duration::from_millis(250);
/// How long to wait for a leader before logging that there is none. A running quorum and a single voter have one
/// sooner.
const LEADER_TIMEOUT: Duration = Duration::from_secs(2);

/// How long to wait for the directory lock. A check of the same file holds it for a moment.
const LOCK_TIMEOUT: Duration = Duration::from_millis(200);

/// The names of the generated files, in the directory of the metadata log.
pub const CONTROLLER_FILE: &str = "controller.properties";
pub const BROKER_FILE: &str = "broker.properties";
/// The words in the first line of these files that identify them. `kraftd stop` looks for them, also in files that an
/// earlier release wrote.
pub const GENERATED_MARK: &str = "at each start: change that file instead";

/// The command line of the node, and the identity that its file gives it.
pub struct Start<'a> {
    pub file: &'a Path,
    pub overrides: &'a [String],
    pub identity: &'a Identity,
    /// The value of `--with-java-broker`.
    pub java_broker: Option<&'a Path>,
    pub is_check: bool,
}

/// Why a node with both roles cannot start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// `unusable` is `None` if no installation of Kafka was specified.
    #[error(
        "{file} has process.roles={roles}. kraftd runs the controller of such a node, and needs Java's Kafka for the \
         broker. {}\n\
         Either set KAFKA_HOME to the folder of Kafka 3.3 or later (or add --with-java-broker DIR): the same command \
         then runs both.\n\
         Or run `kraftd split {}` once: it writes controller.properties for kraftd and broker.properties for \
         Java's Kafka.",
        .unusable.as_ref().map_or("No Kafka installation was specified.".to_owned(), ToString::to_string),
        shell_word(.file.display())
    )]
    NoJavaKafka {
        file: PathBuf,
        roles: String,
        unusable: Option<Box<JavaKafkaError>>,
    },
    #[error(
        "{file} has process.roles=broker, so kraftd needs Java's Kafka. Set KAFKA_HOME to its folder, or add \
         --with-java-broker DIR."
    )]
    BrokerWithoutKafka { file: PathBuf },
    #[error("{file}: {source}")]
    Config { file: PathBuf, source: ConfigError },
    /// The text is that of [`of_java`].
    #[error("{0}")]
    PartitionOfJava(String),
    #[error(
        "Another process is starting this node, or holds a lock on {0} for another reason. Run `lsof {0}` to find it."
    )]
    Locked(PathBuf),
    #[error(
        "{0} A broker that has lost its controllers waits for them for up to five minutes. To kill it, run \
         SIGNAL=KILL kafka-server-stop.sh."
    )]
    BrokerStillRuns(LogError),
    #[error("the broker's listener: {0}")]
    BrokerListener(BindError),
    #[error(transparent)]
    Exporter(#[from] http::BindError),
    #[error(transparent)]
    JavaKafka(#[from] JavaKafkaError),
    #[error(transparent)]
    Log(#[from] LogError),
    #[error(transparent)]
    Supervisor(#[from] SupervisorError),
}

/// Runs the processes of the node until a signal arrives or one of them exits.
pub fn run(start: &Start, startup: Startup) -> Result<ExitCode, StartError> {
    if let Some(broker) = plain_broker(start)? {
        return live(startup, async |nodes| {
            nodes.quorum = quorum_of(start.identity);
            nodes.start(
                Role::Broker,
                &format!("broker {}", start.identity.node_id),
                broker,
            )?;
            nodes.watch().await
        });
    }
    let node = preflight(start)?;
    node.write()?;
    let dir = start.identity.metadata_log_dir.clone();
    let mut must_repeat = false;
    let code = live(startup, async |nodes| match node.run(nodes).await {
        Err(SupervisorError::OthersAreAdopted) => {
            info!("the other voters are adopted, so kraftd restarts this node, and adopts it");
            must_repeat = true;
            Ok(())
        }
        ended => ended,
    })?;
    if !must_repeat {
        return Ok(code);
    }
    // The controller has begun this log under an id that no voter has.
    let log = dir.join(directory::NAME);
    fs::remove_dir_all(&log)
        .map_err(|error| SupervisorError::io(format!("delete {}", log.display()), error))?;
    Err(start_again().into())
}

/// Returns an error if a start would fail. Writes nothing.
pub fn check(start: &Start) -> Result<(), StartError> {
    match plain_broker(start)? {
        Some(_) => Ok(cluster_id(start.identity).map(drop)?),
        None => preflight(start).map(drop),
    }
}

/// Whether a supervisor has written this file for its broker.
pub fn is_generated_for_broker(file: &Path) -> bool {
    const MAX_LINE_BYTES: u64 = 4096;
    let first_line = || {
        let mut line = Vec::new();
        BufReader::new(File::open(file)?.take(MAX_LINE_BYTES)).read_until(b'\n', &mut line)?;
        io::Result::Ok(String::from_utf8_lossy(&line).into_owned())
    };
    file.ends_with(BROKER_FILE) && first_line().is_ok_and(|it| it.contains(GENERATED_MARK))
}

/// Supervises `work`, and then ends as the process that has failed first.
fn live(
    startup: Startup,
    work: impl AsyncFnOnce(&mut Nodes) -> Result<(), SupervisorError>,
) -> Result<ExitCode, StartError> {
    let mut failed = None;
    let code = supervise(startup, async |nodes| {
        work(nodes).await.inspect_err(|error| {
            if let SupervisorError::NodeExited { status, .. } = error {
                failed = Some(*status).filter(|it| !it.success());
            }
        })
    })?;
    Ok(failed.map_or(code, end_like))
}

/// Returns the command for a broker that has never run beside a kraftd, and so needs no generated file.
fn plain_broker(start: &Start) -> Result<Option<Command>, StartError> {
    if start.identity.is_controller || StoredNode::of(start.identity)?.second_id().is_some() {
        return Ok(None);
    }
    let mut command = java_kafka(start)?
        .broker(start.file)
        .map_err(SupervisorError::from)?;
    command.args(start.overrides.iter().flat_map(|it| ["--override", it]));
    Ok(Some(command))
}

fn quorum_of(node: &Identity) -> Quorum {
    Quorum {
        voters: node.voters.clone(),
        bootstrap_servers: node.bootstrap_servers.clone(),
        metadata_log_dir: node.is_controller.then(|| node.metadata_log_dir.clone()),
        identity: Some(node.clone()),
    }
}

/// A node that has passed [`preflight`].
struct CombinedNode<'a> {
    start: &'a Start<'a>,
    stored: StoredNode,
    /// Whether it had stored nothing before this start.
    was_undecided: bool,
    /// `None` if the node has given up the broker role.
    kafka: Option<JavaKafka>,
    role_files: RoleFiles,
    cluster_id: String,
    /// The paths of the generated files.
    controller: PathBuf,
    broker: PathBuf,
    exporter: Option<(ExporterAgent, JointPort)>,
    /// Says that this node runs, and is not stopping. It also keeps another start from overwriting the generated files.
    /// A check does not hold it.
    lock: Option<File>,
}

/// Checks whether the node can start. Writes nothing, because a running node may use the generated files.
fn preflight<'a>(start: &'a Start) -> Result<CombinedNode<'a>, StartError> {
    let (file, identity) = (start.file, start.identity);
    let kafka = identity.is_broker.then(|| java_kafka(start)).transpose()?;
    let (environment, layout) = (Environment::of_process(), Layout::read(identity)?);
    let role_files = RoleFiles::of(
        file,
        start.overrides,
        &environment,
        identity,
        layout,
        GENERATED_MARK,
    );
    let role_files = role_files.map_err(|source| StartError::Config {
        file: file.to_owned(),
        source,
    })?;
    let (cluster_id, stored) = (cluster_id(identity)?, StoredNode::of(identity)?);
    stored
        .check_startable(file)
        .map_err(|error| match stored.adoption() {
            Some(_) => StartError::Log(error),
            None => StartError::PartitionOfJava(error.to_string()),
        })?;
    stored.check_id(identity.node_id)?;
    let dir = &role_files.controller.metadata_log_dir;
    let lock = lock(dir)?;
    let lock = (!start.is_check).then_some(lock);
    refuse_running_broker(&role_files.broker)?;
    let (controller, broker) = (dir.join(CONTROLLER_FILE), dir.join(BROKER_FILE));
    kafka.iter().try_for_each(|it| it.check_cluster(dir))?;
    if identity.is_controller {
        let broker = identity.is_broker.then_some(role_files.broker.node_id);
        refuse_founding(&stored, &role_files.identity, broker, !start.is_check)?;
        let mut check = kraftd_command(&["server", "--check", "--half-of"])?;
        check.arg(file);
        run_with_file(check, &role_files.controller, &controller)?;
    }
    for listener in &role_files.broker.listeners {
        listener::bind(listener).map_err(StartError::BrokerListener)?;
    }
    let agent = ExporterAgent::of(&identity.values);
    let agent = agent.filter(|_| identity.is_broker && identity.is_controller);
    let port = agent
        .as_ref()
        .map(|it| JointPort::bind(&it.address))
        .transpose()?;
    let node = CombinedNode {
        start,
        was_undecided: stored.is_undecided(),
        stored,
        kafka,
        role_files,
        cluster_id,
        controller,
        broker,
        exporter: agent.zip(port),
        lock,
    };
    if identity.is_broker && node.of_other_cluster().formatted.is_empty() {
        node.format_broker(&["--check"])?;
    }
    Ok(node)
}

/// Returns the installation of Kafka that runs the broker.
fn java_kafka(start: &Start) -> Result<JavaKafka, StartError> {
    let file = start.file.to_owned();
    let unusable = match JavaKafka::find(start.java_broker) {
        Ok(Some(kafka)) => return Ok(kafka),
        Ok(None) => None,
        Err(error) => Some(error),
    };
    if !start.identity.is_controller {
        return Err(unusable.map_or(StartError::BrokerWithoutKafka { file }, Into::into));
    }
    let roles = start.identity.values.text("process.roles");
    Err(StartError::NoJavaKafka {
        file,
        roles: roles.unwrap_or_default().to_owned(),
        unusable: unusable.map(Box::new),
    })
}

/// Locks the directory of the metadata log against other starts of this node.
fn lock(dir: &Path) -> Result<File, StartError> {
    let lock = directory_lock::lock(dir, LOCK_TIMEOUT);
    let lock =
        lock.map_err(|error| SupervisorError::io(format!("open {}", dir.display()), error))?;
    lock.ok_or_else(|| match directory::is_in_use(dir) {
        Ok(false) => StartError::Locked(dir.to_owned()),
        Ok(true) | Err(_) => directory::in_use(dir).into(),
    })
}

/// Fails if the broker of an earlier start still runs. A broker may outlive its supervisor for a while.
fn refuse_running_broker(broker: &RoleFile) -> Result<(), StartError> {
    for dir in broker.log_dirs.iter().map(Path::new) {
        // The broker starts without a directory that has failed.
        if directory::is_in_use(dir).unwrap_or_default() {
            return Err(StartError::BrokerStillRuns(directory::in_use(dir)));
        }
    }
    Ok(())
}

/// Runs a kraftd command on a file that has not been written yet. The command reads the file from its standard input,
/// and its errors name `path`.
fn run_with_file(
    mut command: Command,
    role_file: &RoleFile,
    path: &Path,
) -> Result<(), SupervisorError> {
    const INPUT: &str = "/dev/stdin";
    let in_memory = || -> io::Result<File> {
        let mut file = File::from(memfd_create("role-file", MemfdFlags::CLOEXEC)?);
        file.write_all(&role_file.text)?;
        Ok(file)
    };
    let path = path.display().to_string();
    let input = in_memory().map_err(|error| SupervisorError::io(format!("check {path}"), error))?;
    command.arg(INPUT);
    run_quietly(&command, input.into()).map_err(|error| match error {
        SupervisorError::CommandFailed(output) => {
            SupervisorError::CommandFailed(output.replace(INPUT, &path))
        }
        other => other,
    })
}

/// Returns the cluster for which the directories were formatted. Fails if one of them was not: it may be the mount
/// point of a disk that is not mounted.
fn cluster_id(identity: &Identity) -> Result<String, LogError> {
    let ensemble = Ensemble::load(&identity.metadata_log_dir, &identity.log_dirs);
    let found = ensemble.verify(identity.node_id, identity.has_voters_in_log());
    found.map(|found| found.cluster_id)
}

impl CombinedNode<'_> {
    /// Returns the directories that kraftd has added, if they have another cluster id than those of the file. The
    /// operator has then changed the id, and Java's node would keep its metadata. Without a log, they are leftovers.
    fn of_other_cluster(&self) -> Ensemble {
        let RoleFiles {
            controller, broker, ..
        } = &self.role_files;
        let dirs = broker.log_dirs.iter().map(PathBuf::from);
        let dirs = Vec::from_iter(dirs.chain([broker.metadata_log_dir.clone()]));
        let mut ensemble = Ensemble::load(&controller.metadata_log_dir, &dirs);
        ensemble
            .formatted
            .retain(|_, it| it.cluster_id != self.cluster_id && self.stored.has_records());
        ensemble
    }

    /// Brings the directories that kraftd has added up to date, and writes the generated files.
    fn write(&self) -> Result<(), StartError> {
        let identity = self.start.identity;
        if self.stored.adoption().is_some() {
            adopted::restore_link(&identity.metadata_log_dir)?;
        }
        let mut outdated = self.of_other_cluster();
        for dir in outdated.formatted.keys() {
            info!(
                "{} gets the node's new cluster id, {}",
                dir.display(),
                self.cluster_id
            );
        }
        outdated.set_cluster_id(&self.cluster_id)?;
        if identity.is_controller {
            self.role_files.controller.write(&self.controller)?;
        }
        if identity.is_broker {
            self.role_files.broker.write(&self.broker)?;
        }
        Ok(())
    }

    fn format_broker(&self, options: &[&str]) -> Result<(), SupervisorError> {
        // The release does not matter to a broker. But that of an old installation would not go with a dynamic quorum.
        let release = MetadataVersion::DEFAULT.to_string();
        let format = [
            "storage",
            "format",
            "--ignore-formatted",
            "--release-version",
            &release,
        ];
        let cluster = ["--cluster-id", &self.cluster_id];
        let format = [&format[..], &cluster, options, &["--config"]].concat();
        run_with_file(
            kraftd_command(&format)?,
            &self.role_files.broker,
            &self.broker,
        )
    }

    /// The lock ends with this future, so as soon as the node begins to stop.
    async fn run(mut self, nodes: &mut Nodes) -> Result<(), SupervisorError> {
        let _lock = self.lock.take();
        let (mut of_controller, mut of_broker) = (None, None);
        if let Some((agent, port)) = self.exporter.take() {
            of_controller = Some(port.of_controller().to_string());
            of_broker = Some((agent.option_for(port.of_broker()), agent.option));
            port.serve();
        }
        nodes.quorum = quorum_of(&self.role_files.identity);
        if self.start.identity.is_controller {
            let mut command = kraftd_command(&["server", "--supervised", "--half-of"])?;
            command.arg(self.start.file).arg(&self.controller);
            command.args(of_controller.iter().flat_map(|it| ["--metrics-on", it]));
            let name = format!("controller {}", self.role_files.controller.node_id);
            nodes.start(Role::Controller, &name, command)?;
        }
        if let Some(kafka) = &self.kafka {
            match self.start.identity.is_controller {
                true => self.wait_for_leader(nodes).await?,
                false => self.describe_lone_broker(),
            }
            self.refuse_second_broker(&nodes.quorum).await?;
            self.format_broker(&[])?;
            bootstrap::write_for_any_broker(&self.role_files.broker.metadata_log_dir)
                .map_err(|error| SupervisorError::CommandFailed(error.to_string()))?;
            let mut command = kafka.broker(&self.broker)?;
            if let Some((new, old)) = &of_broker {
                command = with_option(&command, old, new);
            }
            let name = format!("broker {}", self.role_files.broker.node_id);
            nodes.start(Role::Broker, &name, command)?;
        }
        nodes.watch().await
    }

    fn describe_lone_broker(&self) {
        let (broker, file) = (
            &self.role_files.broker,
            shell_word(self.start.file.display()),
        );
        let way = match self.stored.kind {
            NodeKind::OwnBroker(id) => format!(
                "set node.id={id} and log.dirs={}{} in {file}",
                broker.log_dirs.join(","),
                match self.start.identity.values.is_set("metadata.log.dir") {
                    true => format!(
                        " and metadata.log.dir={}",
                        broker.metadata_log_dir.display()
                    ),
                    false => String::new(),
                }
            ),
            _ => format!("stop it, and run `kraftd adopt --undo {file}`"),
        };
        info!(
            "This node has given up the controller role, so only broker {} runs. To make it a plain Java broker, {way}",
            broker.node_id
        );
    }

    /// Waits until the quorum has a leader. A broker gives up after a minute without one, and an administrator may take
    /// longer to start the other hosts.
    async fn wait_for_leader(&self, nodes: &mut Nodes) -> Result<(), SupervisorError> {
        let (broker, file) = (
            self.role_files.broker.node_id,
            shell_word(self.start.file.display()),
        );
        let started = Instant::now();
        let (mut has_logged, mut search, mut next_question) = (false, None, started);
        loop {
            let is_late = started.elapsed() >= LEADER_TIMEOUT;
            let has_leader = match nodes.quorum.has_leader_here().await {
                Some(has_leader) => has_leader,
                // The controller has no status socket, so ask the others. Their names can take long to resolve.
                None if is_late => nodes.quorum.has_leader(&mut search).await,
                None => false,
            };
            if has_leader {
                break;
            }
            if is_late && self.was_undecided && Instant::now() >= next_question {
                self.refuse_adopted_others().await?;
                next_question = Instant::now() + LEADER_TIMEOUT;
            }
            if is_late && !has_logged {
                log_line(&format!(
                    "broker {broker} will start when the quorum has a leader. It has none yet (see kraftd status \
                     {file})"
                ));
                has_logged = true;
            }
            nodes.check_after(ASK_EVERY).await?;
        }
        if has_logged {
            log_line(&format!(
                "the quorum has a leader: starting broker {broker}"
            ));
        }
        // This learns the voters, if they are in the log.
        nodes.quorum.has_leader(&mut search).await;
        Ok(())
    }

    /// Fails if the node is about to get a broker of its own, although partitions have a replica with its id.
    async fn refuse_second_broker(&self, quorum: &Quorum) -> Result<(), SupervisorError> {
        let (node, id) = (self.start.identity.clone(), self.start.identity.node_id);
        if self.stored.second_id().is_some() {
            return Ok(());
        }
        let state = tokio::task::spawn_blocking(move || metadata(&node)).await;
        if !state.is_ok_and(|it| it.is_some_and(|it| it.topics.has_replica_on(id))) {
            return Ok(());
        }
        let is_observer = !quorum.voters.is_empty() && quorum.voters.iter().all(|it| it.id != id);
        if self.was_undecided && is_observer {
            return Err(SupervisorError::OthersAreAdopted);
        }
        let file = shell_word(self.start.file.display());
        Err(SupervisorError::BrokerKeepsId { id, file })
    }

    /// Fails if the static voters have other ids. They would never count this one.
    async fn refuse_adopted_others(&self) -> Result<(), SupervisorError> {
        let node = self.start.identity.clone();
        match tokio::task::spawn_blocking(move || Others::ask(&node)).await {
            Ok(Others::Adopted { id_offset: Some(_) }) => Err(SupervisorError::OthersAreAdopted),
            Ok(_) | Err(_) => Ok(()),
        }
    }
}
