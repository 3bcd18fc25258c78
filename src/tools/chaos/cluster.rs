//! The nodes of a run, and the means to wait for them.

use std::{
    fs,
    net::TcpListener,
    path::Path,
    process::{Command, Stdio},
    time::Duration,
};

use kraftd_node::{config::Environment, log::meta_properties::random_uuid};
use kraftd_protocol::{NodeId, Uuid};

use super::{
    disk,
    error::{ChaosError, Result, cannot, wait_for},
    finder::{Active, Finder},
    history::History,
    network::Network,
    node::NodeUnderTest,
    observer::Observer,
    options::{FIRST_BROKER, LOG4J_FILE, Options},
    recoveries::Recoveries,
    settings,
};
use crate::supervisor::child_process::{kraftd_command, run_quietly};

/// Enough for a start or a recovery on a busy machine.
pub(super) const TIMEOUT: Duration = Duration::from_secs(120);

const LOG4J: &str = "log4j.rootLogger=INFO, out\nlog4j.appender.out=org.apache.log4j.ConsoleAppender\n\
    log4j.appender.out.layout=org.apache.log4j.PatternLayout\nlog4j.appender.out.layout.ConversionPattern=[%d] %p %m (%c)%n\n";

/// What the threads of a run share.
pub(super) struct Shared {
    pub options: Options,
    pub history: History,
    pub finder: Finder,
    pub observer: Observer,
    pub recoveries: Recoveries,
}

pub(super) struct Cluster<'a> {
    pub shared: &'a Shared,
    pub id: String,
    /// The controllers come first.
    pub nodes: Vec<NodeUnderTest>,
    pub network: Option<Network>,
}

impl Shared {
    pub(super) fn new(options: Options) -> Shared {
        Shared {
            finder: Finder::new(options.controller_ids().map(|id| options.address(id))),
            history: History::begin(&options.dir),
            observer: Observer::default(),
            recoveries: Recoveries::default(),
            options,
        }
    }
}

impl<'a> Cluster<'a> {
    /// Creates the hosts, files and disks of all nodes, and starts none.
    pub(super) fn create(shared: &'a Shared) -> Result<Cluster<'a>> {
        let options = &shared.options;
        write(&options.dir.join(LOG4J_FILE), LOG4J)?;
        let ids: Vec<NodeId> = options
            .controller_ids()
            .chain(options.broker_ids())
            .collect();
        let network = options
            .sandbox
            .has_namespaces()
            .then(|| Network::create(&options.dir.join("run/hosts"), &ids));
        let mut cluster = Cluster {
            shared,
            id: random_uuid().to_string(),
            nodes: Vec::new(),
            network: network.transpose()?,
        };
        for id in ids {
            let node = cluster.create_node(id)?;
            cluster.nodes.push(node);
            cluster.replace_disk(id)?;
        }
        Ok(cluster)
    }

    fn create_node(&self, id: NodeId) -> Result<NodeUnderTest> {
        let (options, is_broker) = (&self.shared.options, id.0 >= FIRST_BROKER);
        let folder = options.dir.join(format!("{}-{id}", role(is_broker)));
        let is_java = is_broker || options.controllers.has_java();
        let node = NodeUnderTest {
            id,
            is_broker,
            is_java,
            address: options.address(id),
            folder,
            command: self.server(id, is_java)?,
            synced: disk::Sizes::new(),
            child: None,
            is_stopping: false,
            log_start: 0,
        };
        fs::create_dir_all(node.disk()).map_err(cannot("create", &node.disk()))?;
        write(
            &node.properties(),
            &settings::file(options, id, &node.disk()),
        )?;
        if self.network.is_none() {
            // The clients must not reach another program instead of the node.
            let action = format!("listen on {}", node.address);
            TcpListener::bind(node.address).map_err(|source| ChaosError::Io { action, source })?;
        } else if !is_broker {
            disk::mount(&node.disk())?;
        }
        Ok(node)
    }

    /// Returns the command that runs a node on its host, without the file.
    fn server(&self, id: NodeId, is_java: bool) -> Result<Command> {
        let mut server = if is_java {
            self.shared.options.jvm()
        } else {
            kraftd_command(&[])?
        };
        server.arg(if is_java { "kafka.Kafka" } else { "server" });
        let Some(network) = &self.network else {
            return Ok(server);
        };
        let mut command = network.enter(id);
        command.arg(server.get_program()).args(server.get_args());
        Environment::key_variables().for_each(|name| _ = command.env_remove(name));
        Ok(command)
    }

    /// Stops a controller, and prepares it for the other program, as docs/MIGRATION.md says.
    pub(super) fn switch(&mut self, id: NodeId) -> Result<()> {
        let to_java = !self.node(id).is_java;
        let command = self.server(id, to_java)?;
        let node = self.node(id);
        node.stop()?;
        disk::delete_kept_logs(&node.disk())?;
        if to_java {
            let exported = run_quietly(
                kraftd_command(&["storage", "export", "-c"])?.arg(node.properties()),
                Stdio::null(),
            );
            exported.map_err(|error| {
                node.misbehaved(format!("has left a log that cannot be exported: {error}"))
            })?;
        }
        (node.command, node.is_java) = (command, to_java);
        Ok(())
    }

    /// Gives a node an empty, formatted disk. The node must not run.
    pub(super) fn replace_disk(&mut self, id: NodeId) -> Result<()> {
        let options = &self.shared.options;
        let mut format = kraftd_command(&[
            "storage",
            "format",
            "--cluster-id",
            &self.id,
            "--release-version",
            &options.metadata_version,
        ])?;
        if options.has_dynamic_quorum && id.0 < FIRST_BROKER {
            let voters = options
                .controller_ids()
                .map(|it| format!("{it}@{}:{}", options.address(it), voter_directory_id(it)));
            format.args(["--initial-controllers", &Vec::from_iter(voters).join(",")]);
        }
        let node = self.node(id);
        disk::wipe(&node.disk())?;
        Ok(run_quietly(
            format.arg("--config").arg(node.properties()),
            Stdio::null(),
        )?)
    }

    pub(super) fn node(&mut self, id: NodeId) -> &mut NodeUnderTest {
        let node = self.nodes.iter_mut().find(|node| node.id == id);
        node.expect("a node of the cluster")
    }

    pub(super) fn controllers(&self) -> Vec<NodeId> {
        self.shared.options.controller_ids().collect()
    }

    pub(super) fn brokers(&self) -> Vec<NodeId> {
        self.nodes
            .iter()
            .filter(|it| it.is_broker)
            .map(|it| it.id)
            .collect()
    }

    pub(super) fn bootstrap_servers(&self) -> String {
        let brokers = self.nodes.iter().filter(|it| it.is_broker);
        brokers
            .map(|it| it.address.to_string())
            .collect::<Vec<_>>()
            .join(",")
    }

    /// Fails if a node has exited by itself.
    pub(super) fn check(&mut self) -> Result<()> {
        self.nodes
            .iter_mut()
            .try_for_each(|node| match node.exited() {
                Some(status) => Err(node.misbehaved(format!("exited by itself ({status})"))),
                None => Ok(()),
            })
    }

    /// Waits until `look` returns a value, unless a node exits meanwhile.
    pub(super) fn wait_for<T>(
        &mut self,
        what: &str,
        mut look: impl FnMut() -> Option<T>,
    ) -> Result<T> {
        wait_for(what, TIMEOUT, || self.check().map(|()| look()))
    }

    /// Waits for an active controller, and until the observer has everything that it has committed.
    pub(crate) fn wait_for_active(&mut self) -> Result<Active> {
        let Shared {
            finder,
            observer,
            history,
            ..
        } = self.shared;
        self.wait_for("an active controller", || {
            let mut active = finder.find()?;
            let has_committed = active.quorum.high_watermark.0 > 0;
            (has_committed && observer.catch_up(&mut active, history)).then_some(active)
        })
    }

    /// Waits until all controllers have what is committed now.
    pub(super) fn wait_for_controllers(&mut self) -> Result<()> {
        let (finder, end) = (
            &self.shared.finder,
            self.wait_for_active()?.quorum.high_watermark,
        );
        self.wait_for("all controllers to catch up", || {
            let voters = finder.find()?.quorum.current_voters;
            voters
                .iter()
                .all(|it| it.log_end_offset >= end)
                .then_some(())
        })
    }

    pub(crate) fn wait_for_start(&mut self, broker: NodeId) -> Result<()> {
        wait_for(&format!("broker {broker} to start"), TIMEOUT, || {
            self.check()?;
            Ok(self.node(broker).has_started().then_some(()))
        })
    }

    /// Waits until the present process of each broker is in all its ISRs. A dead process may still be listed there.
    pub(crate) fn wait_for_brokers(&mut self) -> Result<()> {
        let brokers = self.brokers();
        brokers.iter().try_for_each(|id| self.wait_for_start(*id))?;
        self.wait_for_active()?;
        let observer = &self.shared.observer;
        self.wait_for("all brokers to be in sync", || {
            let seen = observer.seen();
            brokers.iter().all(|id| seen.is_in_sync(*id)).then_some(())
        })
    }

    /// Kills all nodes, and either keeps or deletes their data.
    pub(super) fn close(mut self, keeps_data: bool) -> Result<()> {
        self.nodes.iter_mut().for_each(NodeUnderTest::kill);
        for node in &self.nodes {
            match (self.network.is_some() && !node.is_broker, keeps_data) {
                (true, true) => disk::keep(&node.disk())?,
                (true, false) => disk::unmount(&node.disk())?,
                (false, true) => {}
                (false, false) => disk::wipe(&node.disk())?,
            }
        }
        Ok(())
    }
}

/// Returns the directory id that a voter of a dynamic quorum has for the whole run.
pub(super) fn voter_directory_id(id: NodeId) -> Uuid {
    Uuid([id.0 as u8; 16])
}

fn role(is_broker: bool) -> &'static str {
    if is_broker { "broker" } else { "controller" }
}

pub(super) fn write(path: &Path, text: &str) -> Result<()> {
    fs::write(path, text).map_err(cannot("write", path))
}
