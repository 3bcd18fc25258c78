//! The workload that sends and reads messages, and its checker. It uses Kafka's own clients (`Messages.java`).

pub mod checker;

use std::{
    fs::File,
    io::{BufRead, BufReader},
    path::PathBuf,
    process::{Child, Stdio},
    thread::Scope,
};

use super::{
    cluster::{self, Cluster, TIMEOUT},
    error::{ChaosError, Result, cannot, wait_for},
};
use crate::supervisor::child_process::killed_with_parent;

/// The name of the workload's topic, and of its consumer group.
pub const NAME: &str = "kraftd-chaos";
pub const PARTITIONS: usize = 6;
/// The pause between two messages to a partition.
const PAUSE_MS: u64 = 50;

/// The JVM with the producer and the consumer group. It is killed when this is dropped.
pub struct Workload {
    child: Child,
    log: PathBuf,
}

impl Workload {
    /// Starts the clients, and a thread that puts their events into the history.
    pub fn start<'s, 'a: 's>(cluster: &Cluster<'a>, scope: &'s Scope<'s, '_>) -> Result<Workload> {
        let (options, history) = (&cluster.shared.options, &cluster.shared.history);
        let (source, log) = (
            options.dir.join("run/Messages.java"),
            options.dir.join("clients.log"),
        );
        cluster::write(&source, include_str!("Messages.java"))?;
        let mut java = options.jvm();
        java.arg("-Dorg.slf4j.simpleLogger.showDateTime=true")
            .arg(&source);
        java.args([&cluster.bootstrap_servers(), NAME]);
        java.args(
            [
                PARTITIONS as u128,
                PAUSE_MS.into(),
                history.origin.as_nanos(),
            ]
            .map(|it| it.to_string()),
        );
        java.args(
            options
                .producer_properties
                .iter()
                .map(|(key, value)| format!("{key}={value}")),
        );
        let mut command = killed_with_parent(&java);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        command.stderr(File::create(&log).map_err(cannot("create", &log))?);
        let mut child = command.spawn().map_err(cannot("run", &source))?;
        let lines = BufReader::new(child.stdout.take().expect("a pipe")).split(b'\n');
        // The JVM may print lines of its own.
        let events = lines
            .map_while(|line| line.ok())
            .filter_map(|line| serde_json::from_slice(&line).ok());
        scope.spawn(move || events.for_each(|event| history.push(event)));
        Ok(Workload { child, log })
    }

    /// Fails if the clients have exited.
    pub fn check(&mut self) -> Result<()> {
        match self.child.try_wait() {
            Ok(None) => Ok(()),
            _ => Err(self.failure()),
        }
    }

    /// Lets the producer finish and the group catch up. Then the clients read all partitions once more.
    pub fn finish(&mut self) -> Result<()> {
        drop(self.child.stdin.take());
        let status = wait_for("the clients to finish", 3 * TIMEOUT, || {
            Ok(self.child.try_wait().ok().flatten())
        })?;
        status.success().then_some(()).ok_or_else(|| self.failure())
    }

    fn failure(&self) -> ChaosError {
        let log = std::fs::read_to_string(&self.log).unwrap_or_default();
        let cause = log
            .lines()
            .rev()
            .find_map(|line| line.strip_prefix("failed: "));
        let (cause, log) = (cause.unwrap_or("they exited"), self.log.display());
        ChaosError::Workload(format!(
            "The clients of the workload failed: {cause}. See {log}."
        ))
    }
}

impl Drop for Workload {
    fn drop(&mut self) {
        let _ended = self.child.kill();
        let _ended = self.child.wait();
    }
}
