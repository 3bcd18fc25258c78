//! The workload that sends and reads messages, and its checker. It uses Kafka's own clients (`Messages.java`).

pub mod checker;

use std::{io::BufRead, thread::Scope};

use super::{
    cluster::{Cluster, TIMEOUT},
    error::{Result, wait_for},
    java_clients::JavaClients,
};

/// The name of the workload's topic, and of its consumer group.
pub const NAME: &str = "kraftd-chaos";
pub const PARTITIONS: usize = 6;
/// The pause between two messages to a partition.
const PAUSE_MS: u64 = 50;

/// The JVM with the producer and the consumer group. It is killed when this is dropped.
pub struct Workload {
    jvm: JavaClients,
}

impl Workload {
    /// Starts the clients, and a thread that puts their events into the history.
    pub fn start<'s, 'a: 's>(cluster: &Cluster<'a>, scope: &'s Scope<'s, '_>) -> Result<Workload> {
        let (options, history) = (&cluster.shared.options, &cluster.shared.history);
        let arguments = [
            cluster.bootstrap_servers(),
            NAME.to_owned(),
            PARTITIONS.to_string(),
            PAUSE_MS.to_string(),
            history.origin.as_nanos().to_string(),
        ];
        let settings = options.producer_properties.iter();
        let settings = settings.map(|(key, value)| format!("{key}={value}"));
        let source = ("Messages.java", include_str!("Messages.java"));
        let (jvm, output) =
            JavaClients::start(options, source, arguments.into_iter().chain(settings))?;
        let lines = output.split(b'\n');
        // The JVM may print lines of its own.
        let events = lines
            .map_while(|line| line.ok())
            .filter_map(|line| serde_json::from_slice(&line).ok());
        scope.spawn(move || events.for_each(|event| history.push(event)));
        Ok(Workload { jvm })
    }

    /// Fails if the clients have exited.
    pub fn check(&mut self) -> Result<()> {
        match self.jvm.child.try_wait() {
            Ok(None) => Ok(()),
            _ => Err(self.jvm.failure()),
        }
    }

    /// Lets the producer finish and the group catch up. Then the clients read all partitions once more.
    pub fn finish(&mut self) -> Result<()> {
        drop(self.jvm.child.stdin.take());
        let status = wait_for("the clients to finish", 3 * TIMEOUT, || {
            Ok(self.jvm.child.try_wait().ok().flatten())
        })?;
        status
            .success()
            .then_some(())
            .ok_or_else(|| self.jvm.failure())
    }
}
