//! What a run is asked to do.

use std::{
    collections::BTreeMap,
    env,
    ffi::OsString,
    net::{Ipv4Addr, SocketAddr},
    path::PathBuf,
    process::{self, Command},
    time::Duration,
};

use kraftd_protocol::NodeId;
use serde::{Deserialize, Serialize};

use super::{
    fault::{Action, Kind, Target},
    network,
    sandbox::Sandbox,
};

/// Passes the options into the sandbox.
pub const OPTIONS_FILE: &str = "run/options.json";
/// The id of the first broker.
pub const FIRST_BROKER: i32 = 101;
/// Makes Kafka 3.9 log. Later releases use the system properties in [`Options::jvm`].
pub(super) const LOG4J_FILE: &str = "run/log4j.properties";

/// What the controllers run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum Controllers {
    #[default]
    Kraftd,
    Java,
    Mixed,
}

impl Controllers {
    pub(crate) fn has_java(self) -> bool {
        self != Controllers::Kraftd
    }
}

/// A key and its value.
pub type Property = (String, String);

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Options {
    pub seed: u64,
    /// Without any, the run waits for `kraftd chaos inject`.
    pub faults: Vec<Kind>,
    /// No round begins after this time, or after this many rounds.
    pub duration: Duration,
    pub rounds: Option<usize>,
    pub controllers: Controllers,
    pub has_dynamic_quorum: bool,
    pub voters: u8,
    pub brokers: u8,
    pub controller_properties: Vec<Property>,
    pub broker_properties: Vec<Property>,
    /// Further settings of single nodes.
    pub node_properties: BTreeMap<NodeId, Vec<Property>>,
    pub producer_properties: Vec<Property>,
    pub consumer_properties: Vec<Property>,
    /// The user's program with its arguments, or nothing.
    pub program: Vec<OsString>,
    /// How long the program may run.
    pub timeout: Option<Duration>,
    /// Whether only `kraftd chaos ready` begins the faults.
    pub waits_for_ready: bool,
    /// The user's service, as a line for the shell.
    pub service: Option<String>,
    /// The address of each broker on the host. Empty if the run has no relay.
    pub relay: Vec<SocketAddr>,
    /// The folder of this run.
    pub dir: PathBuf,
    /// The folder with Kafka's jars, their release, and its metadata.version.
    pub jars: PathBuf,
    pub kafka_version: String,
    pub metadata_version: String,
    pub sandbox: Sandbox,
    /// The command line that repeats the plan.
    pub repeat: String,
}

impl Options {
    /// Returns why this run leaves out a fault, or `None` if it does not.
    pub fn obstacle(&self, kind: Kind) -> Option<String> {
        let (count, nodes) = match kind.target.is_broker() {
            true => (self.brokers, "brokers"),
            false => (self.voters, "controllers"),
        };
        let needs_three =
            kind.action.damages() || [Action::FillDisk, Action::Remove].contains(&kind.action);
        let is_changing = self.has_dynamic_quorum || self.controllers == Controllers::Mixed;
        let flushes = self
            .broker_properties
            .iter()
            .any(|(key, _)| key.starts_with("log.flush.interval."));
        match kind.action {
            _ if let Some(missing) = self.missing_for(kind) => Some(format!("they need {missing}")),
            _ if needs_three && count < 3 => Some(format!("they need three {nodes}")),
            action if action.damages() && kind.target.is_controller() && is_changing => {
                Some("a mixed or dynamic quorum needs an operator after them".to_owned())
            }
            Action::CutPower if flushes => {
                Some("the run cannot tell what log.flush.interval.* has synced".to_owned())
            }
            _ => self.sandbox.obstacle(kind).cloned(),
        }
    }

    /// Whether a word for many faults, such as `all`, includes this one in this run.
    pub fn implies(&self, kind: Kind) -> bool {
        self.missing_for(kind).is_none()
            && (kind.action != Action::Blackout || self.has_application())
    }

    fn missing_for(&self, kind: Kind) -> Option<&'static str> {
        match (kind.action, kind.target) {
            (_, Target::Service) if self.service.is_none() => Some("--service"),
            (_, Target::Standby) if self.voters < 2 => Some("two controllers"),
            (Action::Reject, target) if target.is_controller() && self.voters < 2 => {
                Some("two controllers")
            }
            (Action::Drain, _) if self.brokers < 4 => Some("four brokers"),
            (Action::Remove, _) if !self.has_dynamic_quorum => Some("--dynamic-quorum"),
            (Action::Switch, _) if self.controllers != Controllers::Mixed => {
                Some("--controllers mixed")
            }
            _ => None,
        }
    }

    pub(crate) fn has_application(&self) -> bool {
        !self.program.is_empty() || self.service.is_some()
    }

    pub(super) fn is_kafka_3(&self) -> bool {
        self.metadata_version.starts_with("3.")
    }

    pub(super) fn controller_ids(&self) -> impl Iterator<Item = NodeId> + use<> {
        (1..=self.voters.into()).map(NodeId)
    }

    pub(super) fn broker_ids(&self) -> impl Iterator<Item = NodeId> + use<> {
        (FIRST_BROKER..).take(self.brokers.into()).map(NodeId)
    }

    /// Returns where a node listens. On the machine's own loopback device, the id of this process keeps runs apart.
    pub(super) fn address(&self, id: NodeId) -> SocketAddr {
        let [_, high, middle, low] = process::id().to_be_bytes();
        let port = if id.0 >= FIRST_BROKER {
            network::CLIENT_PORT
        } else {
            9093
        };
        SocketAddr::from(match self.sandbox.has_namespaces() {
            true => (network::address(id), port),
            false => (
                Ipv4Addr::new(127, 64 + high, middle, id.0 as u8),
                21_000 + u16::from(low),
            ),
        })
    }

    /// Returns where a broker listens for the relay.
    pub(super) fn address_for_relay(&self, id: NodeId) -> SocketAddr {
        let address = self.address(id);
        (address.ip(), address.port() + network::RELAY_PORT_DISTANCE).into()
    }

    pub(super) fn relay_of(&self, id: NodeId) -> Option<SocketAddr> {
        self.relay
            .get(usize::try_from(id.0 - FIRST_BROKER).ok()?)
            .copied()
    }

    pub(super) fn relay_servers(&self) -> String {
        Vec::from_iter(self.relay.iter().map(ToString::to_string)).join(",")
    }

    /// Returns a JVM with Kafka's jars. It is small and starts quickly, because several share this machine.
    pub(super) fn jvm(&self) -> Command {
        let mut command = java();
        command.args([
            "-Xmx512m",
            "-XX:+UseSerialGC",
            "-XX:TieredStopAtLevel=1",
            "-XX:-UsePerfData",
            "-Dlog4j2.level=INFO",
            "-Dorg.slf4j.simpleLogger.showDateTime=true",
            "-Dorg.slf4j.simpleLogger.dateTimeFormat=HH:mm:ss.SSS",
        ]);
        command.arg(format!(
            "-Dlog4j.configuration=file:{}",
            self.dir.join(LOG4J_FILE).display()
        ));
        command.arg("-cp").arg(self.jars.join("*"));
        command
    }
}

/// Returns the `java` command, as Kafka's scripts choose it.
pub fn java() -> Command {
    match env::var_os("JAVA_HOME").filter(|home| !home.is_empty()) {
        Some(home) => Command::new(PathBuf::from(home).join("bin/java")),
        None => Command::new("java"),
    }
}
