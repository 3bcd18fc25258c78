//! Checks whether a node with both roles can start, and prepares its directories.

use std::{
    fs::File,
    io::{self, Write},
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use kraftd_node::{
    config::{Environment, ExporterAgent, Identity},
    log::{LogError, adopted, directory, ensemble::Ensemble},
    server::{http::joint::JointPort, listener},
};
use kraftd_protocol::features::MetadataVersion;
use rustix::fs::{MemfdFlags, memfd_create};
use tracing::info;

use super::{BROKER_FILE, CONTROLLER_FILE, GENERATED_MARK, Start, StartError};
use crate::supervisor::{
    SupervisorError,
    child_process::{kraftd_command, run_quietly},
    directory_lock,
    java_kafka::JavaKafka,
    layout::Layout,
    other_voters::refuse_founding,
    role_files::{Original, RoleFile, RoleFiles},
    stored_node::StoredNode,
};

/// How long to wait for the directory lock. A check of the same file holds it for a moment.
const LOCK_TIMEOUT: Duration = Duration::from_millis(200);

/// A node that has passed [`preflight`].
pub(super) struct CombinedNode<'a> {
    pub start: &'a Start<'a>,
    pub stored: StoredNode,
    /// Whether it had stored nothing before this start.
    pub was_undecided: bool,
    /// `None` if the node has given up the broker role.
    pub kafka: Option<JavaKafka>,
    pub(super) original: Original,
    pub layout: Layout,
    pub role_files: RoleFiles,
    pub cluster_id: String,
    /// The paths of the generated files.
    pub controller: PathBuf,
    pub broker: PathBuf,
    pub exporter: Option<(ExporterAgent, JointPort)>,
    /// Says that this node runs, and is not stopping. It also keeps another start from overwriting the generated files.
    /// A check does not hold it.
    pub lock: Option<File>,
}

/// Checks whether the node can start. Writes nothing, because a running node may use the generated files.
pub(super) fn preflight<'a>(start: &'a Start) -> Result<CombinedNode<'a>, StartError> {
    let (file, identity) = (start.file, start.identity);
    let kafka = identity.is_broker.then(|| java_kafka(start)).transpose()?;
    let (environment, layout) = (Environment::of_process(), Layout::read(identity)?);
    let invalid = |source| StartError::Config {
        file: file.to_owned(),
        source,
    };
    let original =
        Original::read(file, start.overrides, &environment, GENERATED_MARK).map_err(invalid)?;
    let role_files = original.split(identity, layout, &[]).map_err(invalid)?;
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
        let check = start.controller_command("--check")?;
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
        original,
        layout,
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
pub(super) fn java_kafka(start: &Start) -> Result<JavaKafka, StartError> {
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
pub(super) fn cluster_id(identity: &Identity) -> Result<String, LogError> {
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
    pub(super) fn write(&self) -> Result<(), StartError> {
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

    pub(crate) fn format_broker(&self, options: &[&str]) -> Result<(), SupervisorError> {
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
}
