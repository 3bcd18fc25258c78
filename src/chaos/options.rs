//! What a run is asked to do.

use std::{
    collections::BTreeMap, env, ffi::OsString, path::PathBuf, process::Command, time::Duration,
};

use serde::{Deserialize, Serialize};

use super::{
    fault::{Action, Kind},
    sandbox::Sandbox,
};
use crate::protocol::NodeId;

/// A key and its value.
pub type Property = (String, String);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Options {
    pub seed: u64,
    /// Without any, the run waits for `kraftd chaos inject`.
    pub faults: Vec<Kind>,
    /// No round begins after this time, or after this many rounds.
    pub duration: Duration,
    pub rounds: Option<usize>,
    pub has_java_controllers: bool,
    pub voters: u8,
    pub brokers: u8,
    pub controller_properties: Vec<Property>,
    pub broker_properties: Vec<Property>,
    /// Further settings of single nodes.
    pub node_properties: BTreeMap<NodeId, Vec<Property>>,
    pub producer_properties: Vec<Property>,
    /// The user's program with its arguments, or nothing.
    pub program: Vec<OsString>,
    /// The folder of this run.
    pub dir: PathBuf,
    /// The folder with Kafka's jars, and the metadata.version of their release.
    pub jars: PathBuf,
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
        match (kind.action.damages() || kind.action == Action::FillDisk) && count < 3 {
            true => Some(format!("they need three {nodes}")),
            false => self.sandbox.obstacle(kind).cloned(),
        }
    }

    /// Returns a JVM with Kafka's jars. It is small and starts quickly, because several share this machine.
    pub(super) fn jvm(&self) -> Command {
        let mut command = java();
        command.args([
            "-Xmx512m",
            "-XX:+UseSerialGC",
            "-XX:TieredStopAtLevel=1",
            "-XX:-UsePerfData",
        ]);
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
