//! Runs a node with `process.roles=broker,controller` as two processes under one supervisor: kraftd as the controller,
//! and Java's Kafka as the broker. Each process has its own generated configuration file ([`RoleFiles`]).

use std::{
    fs::File,
    io::{self, Write},
    path::{Path, PathBuf},
    process::{Command, ExitCode},
    time::{Duration, Instant},
};

use rustix::fs::{MemfdFlags, memfd_create};

use super::{
    SupervisorError,
    child_process::{kraftd_command, run_quietly},
    directory_lock,
    java_kafka::{JavaKafka, JavaKafkaError},
    layout::{Layout, way_in},
    nodes::{Nodes, Role, supervise},
    quorum::Quorum,
    role_files::{BROKER_DIR, RoleFile, RoleFiles},
};
use crate::{
    config::{ConfigError, Environment, Identity},
    console::log_line,
    log::{
        LogError, adopted, bootstrap, directory, ensemble::Ensemble, kafka,
        lost_majority::Survivor, meta_properties,
    },
    protocol::features::MetadataVersion,
    server::{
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
    JavaKafka(#[from] JavaKafkaError),
    #[error(transparent)]
    Log(#[from] LogError),
    #[error(transparent)]
    Supervisor(#[from] SupervisorError),
}

/// Runs the controller and the broker until a signal arrives or one of them exits.
pub fn run(start: &Start, startup: Startup) -> Result<ExitCode, StartError> {
    let node = preflight(start)?;
    node.write()?;
    Ok(supervise(startup, async |nodes| node.run(nodes).await)?)
}

/// Returns an error if a start would fail. Writes nothing.
pub fn check(start: &Start) -> Result<(), StartError> {
    Ok(preflight(start)?.format_broker(&["--check"])?)
}

/// A node with both roles that has passed [`preflight`].
struct CombinedNode {
    file: PathBuf,
    kafka: JavaKafka,
    role_files: RoleFiles,
    cluster_id: String,
    /// The node's `metadata.log.dir`, if it is adopted.
    adopted_dir: Option<PathBuf>,
    /// The paths of the generated files.
    controller: PathBuf,
    broker: PathBuf,
    /// Keeps another start from overwriting the generated files while this node runs. A check does not hold it.
    _lock: Option<File>,
}

/// Checks whether the node can start. Writes nothing, because a running node may use the generated files.
fn preflight(start: &Start) -> Result<CombinedNode, StartError> {
    let (file, identity) = (start.file, start.identity);
    let kafka = java_kafka(start)?;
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
    let cluster_id = cluster_id(identity)?;
    match layout {
        Layout::Adopted(adoption) => adoption.check_finished(&identity.metadata_log_dir, file)?,
        Layout::New { .. } => refuse_partitions_of_java(file, identity)?,
    }
    let dir = &role_files.controller.metadata_log_dir;
    let lock = lock(dir)?;
    let lock = (!start.is_check).then_some(lock);
    refuse_running_broker(&role_files.broker)?;
    kafka.check_cluster(dir)?;
    let (controller, broker) = (dir.join(CONTROLLER_FILE), dir.join(BROKER_FILE));
    let mut check = kraftd_command(&["server", "--check", "--half-of"])?;
    check.arg(file);
    run_with_file(check, &role_files.controller, &controller)?;
    for listener in &role_files.broker.listeners {
        listener::bind(listener).map_err(StartError::BrokerListener)?;
    }
    Ok(CombinedNode {
        file: file.to_owned(),
        kafka,
        role_files,
        cluster_id,
        adopted_dir: matches!(layout, Layout::Adopted(_))
            .then(|| identity.metadata_log_dir.clone()),
        controller,
        broker,
        _lock: lock,
    })
}

/// Returns the installation of Kafka that runs the broker.
fn java_kafka(start: &Start) -> Result<JavaKafka, StartError> {
    let unusable = match JavaKafka::find(start.java_broker) {
        Ok(Some(kafka)) => return Ok(kafka),
        Ok(None) => None,
        Err(error) => Some(Box::new(error)),
    };
    let roles = start.identity.values.text("process.roles");
    Err(StartError::NoJavaKafka {
        file: start.file.to_owned(),
        roles: roles.unwrap_or_default().to_owned(),
        unusable,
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

/// Fails if the node has partitions from when it ran on Java's Kafka. Without an adoption, the broker beside kraftd has
/// another id and its own directories, so these partitions would be offline.
fn refuse_partitions_of_java(file: &Path, identity: &Identity) -> Result<(), StartError> {
    match identity
        .all_dirs()
        .iter()
        .find_map(|dir| partition_of_java(dir))
    {
        None => Ok(()),
        Some(partition) => Err(StartError::PartitionOfJava(of_java(
            &partition,
            file,
            &identity.metadata_log_dir,
        ))),
    }
}

/// Returns sentences that say why kraftd does not start a node with this partition, and what to do.
pub fn of_java(partition: &Path, file: &Path, metadata_log_dir: &Path) -> String {
    let log = Survivor::read(metadata_log_dir).ok();
    if log.as_ref().is_some_and(|it| !it.has_records()) {
        return without_log(partition, file, metadata_log_dir);
    }
    // The file may still list voters that have since moved into the log.
    let has_static_voters = log.is_none_or(|log| log.voters.is_none());
    format!(
        "{} was written by Java's Kafka with both roles in one process, and kraftd does not start such a node before it is \
         adopted. {}",
        partition.display(),
        way_in(file, has_static_voters)
    )
}

/// Returns sentences that say what to do with a node that has this partition, but no metadata log.
pub fn without_log(partition: &Path, file: &Path, metadata_log_dir: &Path) -> String {
    let file = shell_word(file.display());
    format!(
        "{} holds messages, but {} has no metadata log. If the log is in another directory, set metadata.log.dir to it. If it \
         is lost, start the other voters, and run `kraftd adopt {file}` when they have a leader. If their logs are lost, too, run \
         `kraftd recover {file} BACKUP`.",
        partition.display(),
        metadata_log_dir.display()
    )
}

/// Returns a partition that this node has written to one of its log directories as a Java Kafka with both roles, if
/// there is one.
pub fn partition_of_java(dir: &Path) -> Option<PathBuf> {
    // If the broker beside kraftd is formatted here, an earlier start has passed this check.
    let is_known = meta_properties::path(&dir.join(BROKER_DIR)).exists();
    (!is_known).then(|| kafka::partition_of_java(dir)).flatten()
}

/// Returns the cluster for which the directories were formatted. Fails if one of them was not: it may be the mount
/// point of a disk that is not mounted.
fn cluster_id(identity: &Identity) -> Result<String, LogError> {
    let ensemble = Ensemble::load(&identity.metadata_log_dir, &identity.log_dirs);
    let found = ensemble.verify(identity.node_id, identity.has_voters_in_log());
    found.map(|found| found.cluster_id)
}

impl CombinedNode {
    /// Formats the broker's directories for the cluster of the controller, and writes both files.
    fn write(&self) -> Result<(), StartError> {
        if let Some(dir) = &self.adopted_dir {
            adopted::restore_link(dir)?;
        }
        self.format_broker(&[])?;
        bootstrap::write_for_any_broker(&self.role_files.broker.metadata_log_dir)?;
        self.role_files.controller.write(&self.controller)?;
        Ok(self.role_files.broker.write(&self.broker)?)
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

    async fn run(&self, nodes: &mut Nodes) -> Result<(), SupervisorError> {
        let (controller, broker) = (
            self.role_files.controller.node_id,
            self.role_files.broker.node_id,
        );
        let identity = &self.role_files.identity;
        nodes.quorum = Quorum {
            voters: identity.voters.clone(),
            bootstrap_servers: identity.bootstrap_servers.clone(),
            metadata_log_dir: Some(identity.metadata_log_dir.clone()),
            identity: Some(identity.clone()),
        };
        let mut command = kraftd_command(&["server", "--supervised", "--half-of"])?;
        command.arg(&self.file).arg(&self.controller);
        nodes.start(
            Role::Controller,
            &format!("controller {controller}"),
            command,
        )?;
        self.wait_for_leader(nodes).await?;
        let command = self.kafka.broker(&self.broker)?;
        nodes.start(Role::Broker, &format!("broker {broker}"), command)?;
        nodes.watch().await
    }

    /// Waits until the quorum has a leader. A broker gives up after a minute without one, and an administrator may take
    /// longer to start the other hosts.
    async fn wait_for_leader(&self, nodes: &mut Nodes) -> Result<(), SupervisorError> {
        let (broker, file) = (
            self.role_files.broker.node_id,
            shell_word(self.file.display()),
        );
        let started = Instant::now();
        let (mut has_logged, mut search) = (false, None);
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
        Ok(())
    }
}
