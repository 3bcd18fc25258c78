//! The nodes of a run, and the means to wait for them.

use std::{
    fs, iter,
    net::{Ipv4Addr, SocketAddr, TcpListener},
    path::Path,
    process::{self, Command, Stdio},
    time::Duration,
};

use super::{
    disk,
    error::{ChaosError, Result, cannot, wait_for},
    finder::{Active, Finder},
    history::History,
    network::{self, Network},
    node::Node,
    observer::Observer,
    options::{Options, Property},
};
use crate::{
    config::CONTAINER_SWITCH,
    log::meta_properties::random_uuid,
    metadata::topics::Mark,
    properties::escape,
    protocol::NodeId,
    supervisor::child_process::{kraftd_command, run_quietly},
};

/// Enough for a start or a recovery on a busy machine.
pub const TIMEOUT: Duration = Duration::from_secs(120);

/// The id of the first broker.
pub const FIRST_BROKER: i32 = 101;

/// The keys that place a node. Users cannot set them.
pub const PLACING_KEYS: [&str; 11] = [
    "process.roles",
    "node.id",
    "broker.id",
    "listeners",
    "advertised.listeners",
    "controller.listener.names",
    "controller.quorum.voters",
    "controller.quorum.bootstrap.servers",
    "log.dir",
    "log.dirs",
    "metadata.log.dir",
];

/// Makes Kafka 3.9 log. Later releases use the system properties in [`java_server`].
const LOG4J: &str = "log4j.rootLogger=INFO, out\nlog4j.appender.out=org.apache.log4j.ConsoleAppender\n\
    log4j.appender.out.layout=org.apache.log4j.PatternLayout\nlog4j.appender.out.layout.ConversionPattern=[%d] %p %m (%c)%n\n";

/// What the threads of a run share.
pub struct Shared {
    pub options: Options,
    pub history: History,
    pub finder: Finder,
    pub observer: Observer,
}

pub struct Cluster<'a> {
    pub shared: &'a Shared,
    pub id: String,
    /// The controllers come first.
    pub nodes: Vec<Node>,
    pub network: Option<Network>,
}

impl Shared {
    pub fn new(options: Options) -> Shared {
        Shared {
            finder: Finder::new(controller_ids(&options).map(|id| address(&options, id))),
            history: History::begin(),
            observer: Observer::default(),
            options,
        }
    }
}

impl<'a> Cluster<'a> {
    /// Creates the hosts, files and disks of all nodes, and starts none.
    pub fn create(shared: &'a Shared) -> Result<Cluster<'a>> {
        let options = &shared.options;
        let brokers = (FIRST_BROKER..).take(options.brokers.into()).map(NodeId);
        let ids: Vec<NodeId> = controller_ids(options).chain(brokers).collect();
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

    fn create_node(&self, id: NodeId) -> Result<Node> {
        let (options, is_broker) = (&self.shared.options, id.0 >= FIRST_BROKER);
        let folder = options.dir.join(format!("{}-{id}", role(is_broker)));
        let is_java = is_broker || options.has_java_controllers;
        let mut command = match is_java {
            true => java_server(options),
            false => kraftd_command(&["server"])?,
        };
        if let Some(network) = &self.network {
            let server = std::mem::replace(&mut command, network.enter(id));
            command
                .arg(server.get_program())
                .args(server.get_args())
                .env_remove(CONTAINER_SWITCH);
        }
        let mut node = Node {
            id,
            is_broker,
            is_java,
            address: address(options, id),
            folder,
            command,
            child: None,
            is_stopping: false,
            log_start: 0,
        };
        node.command.arg(node.properties());
        fs::create_dir_all(node.disk()).map_err(cannot("create", &node.disk()))?;
        write(&node.properties(), &properties(options, &node))?;
        if is_java {
            write(&node.folder.join("log4j.properties"), LOG4J)?;
        }
        if self.network.is_none() {
            // The clients must not reach another program instead of the node.
            let action = format!("listen on {}", node.address);
            TcpListener::bind(node.address).map_err(|source| ChaosError::Io { action, source })?;
        } else if !is_broker {
            disk::mount(&node.disk())?;
        }
        Ok(node)
    }

    /// Gives a node an empty, formatted disk. The node must not run.
    pub fn replace_disk(&mut self, id: NodeId) -> Result<()> {
        let version = &self.shared.options.metadata_version;
        let mut format = kraftd_command(&[
            "storage",
            "format",
            "--cluster-id",
            &self.id,
            "--release-version",
            version,
        ])?;
        let node = self.node(id);
        disk::wipe(&node.disk())?;
        Ok(run_quietly(
            format.arg("--config").arg(node.properties()),
            Stdio::null(),
        )?)
    }

    pub fn node(&mut self, id: NodeId) -> &mut Node {
        let node = self.nodes.iter_mut().find(|node| node.id == id);
        node.expect("a node of the cluster")
    }

    pub fn controllers(&self) -> Vec<NodeId> {
        controller_ids(&self.shared.options).collect()
    }

    pub fn brokers(&self) -> Vec<NodeId> {
        self.nodes
            .iter()
            .filter(|it| it.is_broker)
            .map(|it| it.id)
            .collect()
    }

    pub fn bootstrap_servers(&self) -> String {
        let brokers = self.nodes.iter().filter(|it| it.is_broker);
        brokers
            .map(|it| it.address.to_string())
            .collect::<Vec<_>>()
            .join(",")
    }

    /// Fails if a node has exited by itself.
    pub fn check(&mut self) -> Result<()> {
        self.nodes
            .iter_mut()
            .try_for_each(|node| match node.exited() {
                Some(status) => Err(node.misbehaved(format!("exited by itself ({status})"))),
                None => Ok(()),
            })
    }

    /// Waits until `look` returns a value, unless a node exits meanwhile.
    pub fn wait_for<T>(&mut self, what: &str, mut look: impl FnMut() -> Option<T>) -> Result<T> {
        wait_for(what, TIMEOUT, || self.check().map(|()| look()))
    }

    /// Waits for an active controller, and until the observer has everything that it has committed.
    pub fn wait_for_active(&mut self) -> Result<Active> {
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
    pub fn wait_for_controllers(&mut self) -> Result<()> {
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

    /// Waits until the present process of each broker is in all its ISRs. A dead process may still be listed there.
    pub fn wait_for_brokers(&mut self) -> Result<()> {
        let brokers = self.brokers();
        for id in &brokers {
            wait_for(&format!("broker {id} to start"), TIMEOUT, || {
                self.check()?;
                Ok(self.node(*id).has_started().then_some(()))
            })?;
        }
        self.wait_for_active()?;
        let observer = &self.shared.observer;
        self.wait_for("all brokers to be in sync", || {
            let state = &observer.seen().state;
            let is_in_sync = |id: NodeId| {
                state.brokers.is_active(id)
                    && state.topics.with(Mark::OutOfSync(id)).next().is_none()
            };
            brokers.iter().all(|id| is_in_sync(*id)).then_some(())
        })
    }

    /// Kills all nodes, and either keeps or deletes their data.
    pub fn close(mut self, keeps_data: bool) -> Result<()> {
        self.nodes.iter_mut().for_each(Node::kill);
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

fn controller_ids(options: &Options) -> impl Iterator<Item = NodeId> + use<> {
    (1..=options.voters.into()).map(NodeId)
}

fn role(is_broker: bool) -> &'static str {
    if is_broker { "broker" } else { "controller" }
}

/// Returns where a node listens. On the machine's own loopback device, the id of this process keeps runs apart.
pub fn address(options: &Options, id: NodeId) -> SocketAddr {
    let [_, high, middle, low] = process::id().to_be_bytes();
    match options.sandbox.has_namespaces() {
        true => (
            network::address(id),
            if id.0 >= FIRST_BROKER {
                network::CLIENT_PORT
            } else {
                9093
            },
        )
            .into(),
        false => (
            Ipv4Addr::new(127, 64 + high, middle, id.0 as u8),
            21_000 + u16::from(low),
        )
            .into(),
    }
}

fn java_server(options: &Options) -> Command {
    let mut command = options.jvm();
    command.args([
        "-Dlog4j.configuration=file:log4j.properties",
        "-Dlog4j2.level=INFO",
        "-Dorg.slf4j.simpleLogger.showDateTime=true",
        "-Dorg.slf4j.simpleLogger.dateTimeFormat=HH:mm:ss.SSS",
        "kafka.Kafka",
    ]);
    command
}

fn properties(options: &Options, node: &Node) -> String {
    let voters: Vec<String> = controller_ids(options)
        .map(|id| format!("{id}@{}", address(options, id)))
        .collect();
    let (replicas, min_isr) = (
        options.brokers.min(3),
        if options.brokers >= 3 { 2 } else { 1 },
    );
    let common = format!(
        "process.roles={}\nnode.id={}\ncontroller.quorum.voters={}\ncontroller.listener.names=CONTROLLER\n\
         listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT\nlog.dirs={}\n\
         default.replication.factor={replicas}\nmin.insync.replicas={min_isr}\nnum.partitions=3\n",
        role(node.is_broker),
        node.id,
        voters.join(","),
        escape(&node.disk().to_string_lossy()),
    );
    let address = node.address;
    let (of_role, users) = match node.is_broker {
        // With one partition for their offsets, all groups have the same coordinator.
        true => (
            format!(
                "listeners=PLAINTEXT://{address}\noffsets.topic.num.partitions=1\noffsets.topic.replication.factor={replicas}\n\
                 transaction.state.log.num.partitions=3\ntransaction.state.log.replication.factor={replicas}\n\
                 transaction.state.log.min.isr={min_isr}\nshare.coordinator.state.topic.replication.factor={replicas}\n\
                 share.coordinator.state.topic.min.isr={min_isr}\ngroup.initial.rebalance.delay.ms=0\n\
                 log.cleaner.dedupe.buffer.size=16777216\ninitial.broker.registration.timeout.ms=3600000\n"
            ),
            &options.broker_properties,
        ),
        // A node that was away finds a log that begins with a snapshot, and the log fits on a small disk.
        false => (
            format!(
                "listeners=CONTROLLER://{address}\nmetadata.log.max.record.bytes.between.snapshots=300000\n\
                 metadata.max.retention.bytes=3000000\n{}",
                if node.is_java {
                    "metadata.log.segment.bytes=8388608\n"
                } else {
                    ""
                }
            ),
            &options.controller_properties,
        ),
    };
    let of_node = options.node_properties.get(&node.id).into_iter().flatten();
    let users: Vec<&Property> = users.iter().chain(of_node).collect();
    let is_kept = |line: &&str| {
        !users
            .iter()
            .any(|(key, _)| line.split('=').next() == Some(key))
    };
    let ours = common
        .lines()
        .chain(of_role.lines())
        .filter(is_kept)
        .map(str::to_owned);
    let line = |(key, value): &Property| format!("{key}={}", escape(value));
    let lines: Vec<String> = ours
        .chain(users.iter().copied().map(line))
        .chain(iter::once(String::new()))
        .collect();
    lines.join("\n")
}

pub fn write(path: &Path, text: &str) -> Result<()> {
    fs::write(path, text).map_err(cannot("write", path))
}
