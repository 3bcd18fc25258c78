//! The workload that sends and reads messages, and its checker. It uses Kafka's own clients (`Messages.java`).

pub(super) mod checker;
pub(super) mod polls;

use std::{
    io::{BufRead, Write},
    process::ChildStdin,
    rc::Rc,
    sync::mpsc::{self, Receiver},
    thread::Scope,
};

use super::{
    cluster::{Cluster, TIMEOUT},
    error::{ChaosError, Result, wait_for},
    java_clients::JavaClients,
};

/// The name of the workload's topic, and of its consumer group.
pub(super) const NAME: &str = "kraftd-chaos";
pub(super) const PARTITIONS: usize = 6;
/// The topic of the transactions. In the history, the numbers of its partitions follow those of the first topic.
pub(crate) const TRANSACTIONS: &str = "kraftd-chaos-transactions";

/// A partition and an offset.
type Place = (usize, i64);

fn partition_name(partition: usize) -> String {
    partition
        .checked_sub(PARTITIONS)
        .map_or(format!("{NAME}-{partition}"), |it| {
            format!("{TRANSACTIONS}-{it}")
        })
}

fn at((partition, offset): Place) -> String {
    format!("at offset {offset} of {}", partition_name(partition))
}

/// The JVM with the producers and the consumer group. It is killed when this is dropped.
pub(crate) struct Workload {
    jvm: JavaClients,
    input: Rc<ChildStdin>,
}

/// Uses the admin client in that JVM.
pub(crate) struct Evictor {
    input: Rc<ChildStdin>,
    /// The groups in which each eviction has found members.
    results: Receiver<String>,
}

impl Evictor {
    /// Removes the members of a group, or of all groups. Returns the names of those that had some.
    pub(crate) fn evict(&self, group: Option<&str>) -> Result<String> {
        let _exited = writeln!(
            &*self.input,
            "evict {}",
            group.unwrap_or_default().replace(['\r', '\n'], " ")
        );
        let evicted = self.results.recv().ok().filter(|it| !it.is_empty());
        let group = group.map_or("any group".to_owned(), |it| format!("the group {it}"));
        evicted.ok_or_else(|| ChaosError::Impossible(format!("no member of {group} was found")))
    }
}

impl Workload {
    /// Starts the clients, and a thread that puts their events into the history.
    pub(super) fn start<'s, 'a: 's>(
        cluster: &Cluster<'a>,
        scope: &'s Scope<'s, '_>,
    ) -> Result<(Workload, Evictor)> {
        let (options, history) = (&cluster.shared.options, &cluster.shared.history);
        let arguments = [
            cluster.bootstrap_servers(),
            options.relay_servers(),
            NAME.to_owned(),
            PARTITIONS.to_string(),
            history.origin.as_nanos().to_string(),
        ];
        let settings = [
            ("producer", &options.producer_properties),
            ("consumer", &options.consumer_properties),
        ];
        let settings = settings.into_iter().flat_map(|(role, all)| {
            all.iter()
                .map(move |(key, value)| format!("{role}.{key}={value}"))
        });
        let source = ("Messages.java", include_str!("Messages.java"));
        let (mut jvm, output) =
            JavaClients::start(options, source, arguments.into_iter().chain(settings))?;
        let (input, (evicted, results)) = (
            Rc::new(jvm.child.stdin.take().expect("a pipe")),
            mpsc::channel(),
        );
        scope.spawn(move || {
            // The JVM may print lines of its own.
            for line in output.split(b'\n').map_while(|line| line.ok()) {
                if let Ok(event) = serde_json::from_slice(&line) {
                    history.push(event);
                } else if let Some(groups) = line.strip_prefix(b"evicted ") {
                    let _gone = evicted.send(String::from_utf8_lossy(groups).into_owned());
                }
            }
        });
        Ok((
            Workload {
                jvm,
                input: input.clone(),
            },
            Evictor { input, results },
        ))
    }

    /// Fails if the clients have exited.
    pub(super) fn check(&mut self) -> Result<()> {
        match self.jvm.child.try_wait() {
            Ok(None) => Ok(()),
            _ => Err(self.jvm.failure()),
        }
    }

    /// Lets the producer finish and the group catch up. Then the clients read all partitions once more.
    pub(super) fn finish(&mut self) -> Result<()> {
        let _exited = writeln!(&*self.input, "end");
        let status = wait_for("the clients to finish", 3 * TIMEOUT, || {
            Ok(self.jvm.child.try_wait().ok().flatten())
        })?;
        status
            .success()
            .then_some(())
            .ok_or_else(|| self.jvm.failure())
    }
}
