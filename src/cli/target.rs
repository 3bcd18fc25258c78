//! The options with which a command names a running quorum, and the copy of its metadata.

use std::{
    mem,
    path::{self, Path, PathBuf},
    thread,
    time::Duration,
};

use kraftd::{
    client::{
        connection::Connector,
        remote_log::{self, RemoteLog},
        target::Target,
    },
    config::{ClientSecurity, Identity, WarningKind},
    console::complain,
    failure::{Failure, Outcome, fail},
    inspect::{ReadError, Replica, Start, cluster_id_of, options_of, options_with_minimum},
    installation,
    machine::read_with_timeout,
    metadata::{self, ReplayHook},
    protocol::{hosts, node_remarks::NodeRemarks},
    status::ADDRESS_VARIABLE,
    words::{joined, shell_arguments},
};

use super::{node_file, progress::Bar, variable};

const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// The variables that stand in for the two options of [`Remote`].
const ADDRESSES: &str = ADDRESS_VARIABLE;
const COMMAND_CONFIG: &str = "KRAFTD_COMMAND_CONFIG";

/// The options of Kafka's own tools. Every command that asks a quorum has them.
#[derive(clap::Args)]
#[group(skip)]
pub struct Remote {
    /// The addresses of one or more controllers, separated by commas. Without a file, it defaults to
    /// KRAFTD_BOOTSTRAP_CONTROLLER.
    #[arg(long, visible_alias = "cluster", value_name = "HOST:PORT", value_delimiter = ',', value_parser = address)]
    pub bootstrap_controller: Vec<(String, u16)>,
    /// A file with the security settings of Kafka's admin client: security.protocol, ssl.* and sasl.*. Defaults to
    /// KRAFTD_COMMAND_CONFIG.
    #[arg(long, value_name = "FILE")]
    pub command_config: Option<PathBuf>,
}

#[derive(clap::Args)]
#[group(skip)]
#[command(
    next_help_heading = "Which cluster",
    mut_arg("bootstrap_controller", |it| it.conflicts_with_all(["config", "overrides"])),
    mut_arg("command_config", |it| it.conflicts_with_all(["config", "overrides"]))
)]
pub struct Arguments {
    #[command(flatten)]
    pub remote: Remote,
    /// The configuration file of a node, instead of addresses. Defaults to the file of the `kraftd server` that is
    /// running on this machine, or else config/controller.properties.
    #[arg(short = 'c', long = "config", value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// Override a property of that file, as `kraftd server` does.
    #[arg(long = "override", value_name = "PROPERTY=VALUE")]
    overrides: Vec<String>,
}

/// The cluster that a command is about.
#[derive(Clone)]
pub struct Cluster {
    pub target: Target,
    /// The file that names it, and the node of that file.
    pub node: Option<(PathBuf, Identity)>,
    /// See [`node_file::NodeFile::is_guess`].
    pub is_guess: bool,
    /// What another command needs besides that file or the addresses.
    pub options: Vec<String>,
}

impl Remote {
    /// Returns the addresses that were typed, or else those in the variable.
    pub fn servers(&self) -> Outcome<Vec<(String, u16)>> {
        let Some(list) = variable(ADDRESSES).filter(|_| self.bootstrap_controller.is_empty())
        else {
            return Ok(self.bootstrap_controller.clone());
        };
        let servers = list.split(',').map(address).collect::<Result<_, _>>();
        Ok(servers.map_err(|error| format!("{ADDRESSES}={list}: {error}"))?)
    }

    /// Returns a connector with the security settings in this file, or else in that of `--command-config`.
    pub fn connector(&self, file: Option<&Path>, timeout: Duration) -> Outcome<Connector> {
        let Some(file) = file.map(Path::to_owned).or_else(|| self.login_file()) else {
            return Ok(Connector::new(timeout));
        };
        let security = ClientSecurity::load(&file)?;
        security
            .warnings
            .iter()
            .for_each(|it| complain!("{}: {it}", file.display()));
        Ok(Connector::secured(security, timeout))
    }

    fn login_file(&self) -> Option<PathBuf> {
        let of_variable = || variable(COMMAND_CONFIG).map(PathBuf::from);
        self.command_config.clone().or_else(of_variable)
    }

    /// Returns the quorum at these addresses. The file of a `node` stands in for `--command-config`.
    pub fn target(&self, node: Option<&Path>, timeout: Duration) -> Outcome<Target> {
        let connector = match node {
            Some(file) => Connector::of(&Identity::load(file, &[])?, timeout),
            None => self.connector(None, timeout)?,
        };
        Ok(Target {
            servers: self.servers()?,
            connector,
            cluster_id: None,
        })
    }
}

impl Arguments {
    /// `command` has the words of the command, such as `broker list`. It may be run again as another user, see
    /// [`node_file::named_or_found`].
    ///
    /// If the cluster id of the file's node can be read, only controllers with that id count.
    pub fn cluster(&self, command: &str) -> Outcome<Cluster> {
        let mut cluster = self.any_cluster(command, remote_log::TIMEOUT)?;
        cluster.target.cluster_id = cluster.id_of_node().unwrap_or_default();
        Ok(cluster)
    }

    /// Like [`Arguments::cluster`], but fails if the node has a cluster id that cannot be read.
    pub fn cluster_to_change(&self, command: &str, timeout: Duration) -> Outcome<Cluster> {
        let mut cluster = self.any_cluster(command, timeout)?;
        cluster.target.cluster_id = cluster.id_of_node().map_err(|cause| {
            format!(
                "cannot check that the file names the controllers of its own cluster: {cause}\nRun this command as the \
                 user of the node and in its working directory, or name the controllers with --bootstrap-controller HOST:PORT."
            )
        })?;
        Ok(cluster)
    }

    /// Returns whether an option or a variable names the cluster. Otherwise it is that of the running controller.
    pub fn names_cluster(&self) -> Outcome<bool> {
        Ok(self.config.is_some() || !self.remote.servers()?.is_empty())
    }

    /// Returns another command for the user to type, which names the cluster as this one has.
    pub fn next_command(&self, cluster: &Cluster, words: &str) -> String {
        let mut options = Vec::new();
        if let Some(file) = &self.config {
            options.extend(["-c".to_owned(), file.display().to_string()]);
        } else if !self.remote.bootstrap_controller.is_empty() {
            let servers = self.remote.bootstrap_controller.iter();
            let addresses = joined(servers.map(|(host, port)| hosts::host_port(host, *port)));
            options.extend(["--bootstrap-controller".to_owned(), addresses]);
        }

        let options = shell_arguments(options.iter().chain(&cluster.options));
        format!("{} {words}{options}", installation::program())
    }

    /// Returns the controllers that the arguments name, whatever their cluster id is.
    pub fn any_cluster(&self, command: &str, timeout: Duration) -> Outcome<Cluster> {
        let names_node = self.config.is_some() || !self.overrides.is_empty();
        if !names_node && !self.remote.servers()?.is_empty() {
            let target = self.remote.target(None, timeout)?;
            let login = self
                .remote
                .login_file()
                .and_then(|it| path::absolute(it).ok());
            let options = login.map(|it| format!("--command-config={}", it.display()));
            return Ok(Cluster {
                target,
                node: None,
                is_guess: false,
                options: options.into_iter().collect(),
            });
        }
        if self.remote.command_config.is_some() {
            return fail!(
                "--command-config needs --bootstrap-controller HOST:PORT, or {ADDRESSES}"
            );
        }
        let mut file = node_file::named_or_found(self.config.as_deref(), command)?;
        file.overrides.extend_from_slice(&self.overrides);
        let identity = file.values().and_then(Identity::of);
        let identity = identity.map_err(|error| error.in_file(&file.path))?;
        for warning in &identity.values.warnings {
            if matches!(
                warning.kind,
                WarningKind::UnresolvedVariable | WarningKind::UnreadSecret
            ) {
                complain!("{}: {warning}", file.path.display());
            }
        }
        let overrides = file.overrides.iter().filter(|it| names_the_cluster(it));
        Ok(Cluster {
            options: overrides.map(|it| format!("--override={it}")).collect(),
            target: Target::of(&identity, Connector::of(&identity, timeout)),
            node: Some((file.path, identity)),
            is_guess: file.is_guess,
        })
    }
}

impl Cluster {
    fn id_of_node(&self) -> Result<Option<String>, String> {
        let Some((_, node)) = self.node.clone() else {
            return Ok(None);
        };
        let hangs = format!(
            "the disk of {} does not respond",
            node.metadata_log_dir.display()
        );
        read_with_timeout(move || cluster_id_of(&node)).unwrap_or(Err(hangs))
    }

    /// Copies the metadata, with a progress bar if that takes long.
    pub fn read<H: ReplayHook + Default>(&self, start: Start) -> Outcome<Replica<H>> {
        self.try_read(start).map_err(Failure::from)
    }

    /// Copies the newest metadata. While `has_time`, it waits for a quorum that is down.
    pub fn read_patiently<H: ReplayHook + Default>(
        &self,
        has_time: &dyn Fn() -> bool,
    ) -> Outcome<Replica<H>> {
        let mut has_complained = false;
        loop {
            match self.try_read(Start::Newest) {
                Err(error) if error.is_outage() && has_time() => {
                    if !mem::replace(&mut has_complained, true) {
                        complain!("Waiting for the controllers: {error}");
                    }
                    thread::sleep(RETRY_INTERVAL);
                }
                read => return read.map_err(Failure::from),
            }
        }
    }

    /// Brings a copy up to date, also if the leader has changed.
    pub fn refresh<H: ReplayHook + Default>(
        &self,
        replica: &mut Replica<H>,
        has_time: &dyn Fn() -> bool,
    ) -> Outcome {
        if replica.refresh().is_err() {
            // Two copies would need twice the memory.
            replica.content = Default::default();
            *replica = self.read_patiently(has_time)?;
        }
        Ok(())
    }

    pub fn try_read<H: ReplayHook + Default>(&self, start: Start) -> Result<Replica<H>, ReadError> {
        self.read_with(start, &H::default)
    }

    pub fn read_with<H: ReplayHook>(
        &self,
        start: Start,
        new_hook: &dyn Fn() -> H,
    ) -> Result<Replica<H>, ReadError> {
        let bar = Bar::new("Reading the metadata");
        Replica::read_with(&self.target, start, &|part| bar.set(part), new_hook)
    }

    pub fn options(&self) -> metadata::Options {
        options_of(self.node.as_ref().map(|(_, identity)| identity))
    }

    /// Like [`Cluster::options`], but the leader's file counts if this command has no `min.insync.replicas`. So it
    /// counts partitions as the controllers do.
    pub fn options_with(&self, leader: &mut RemoteLog) -> metadata::Options {
        let own = self.options();
        if !own.static_configs.is_empty() {
            return own;
        }
        let remarks = leader.describe_quorum().map(|it| NodeRemarks::read(&it));
        options_with_minimum(remarks.unwrap_or_default().min_isr.as_deref())
    }
}

/// Whether an override says which node this is, or where its quorum is. Other overrides may be secrets.
fn names_the_cluster(assignment: &str) -> bool {
    let keys = [
        "controller.",
        "listeners=",
        "log.dir",
        "metadata.log.dir=",
        "node.id=",
        "process.roles=",
    ];
    keys.iter().any(|it| assignment.starts_with(it))
}

/// Kafka's tools also accept the name of a listener before the address.
pub fn address(text: &str) -> Result<(String, u16), String> {
    let text = text.trim();
    let address = text.split_once("://").map_or(text, |(_, rest)| rest);
    let (host, port) = remote_log::address(address).ok_or("expected HOST:PORT")?;
    Ok((host.to_owned(), port))
}
