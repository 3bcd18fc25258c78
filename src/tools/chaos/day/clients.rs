//! Runs the clients of a day (`Clients.java`).

use std::{
    io::{BufRead, BufReader, Write},
    process::ChildStdout,
};

use super::{Felt, Topic};
use crate::chaos::{cluster::Cluster, error::Result, java_clients::JavaClients};

pub(super) struct Clients {
    jvm: JavaClients,
    output: BufReader<ChildStdout>,
}

impl Clients {
    /// Starts the JVM, and returns when it has created the topics.
    pub(super) fn create_topics(cluster: &Cluster, topics: &[Topic]) -> Result<Clients> {
        let arguments = [
            cluster.bootstrap_servers(),
            cluster.shared.history.origin.as_nanos().to_string(),
            serde_json::json!(topics).to_string(),
        ];
        let source = ("Clients.java", include_str!("Clients.java"));
        let (jvm, output) = JavaClients::start(&cluster.shared.options, source, arguments)?;
        let mut clients = Clients { jvm, output };
        clients.await_line("created").map(|_| clients)
    }

    /// Returns when messages flow through all partitions. The measurement begins then.
    pub(super) fn begin(&mut self) -> Result<()> {
        self.next_phase("flowing").map(drop)
    }

    /// Gives the partitions time to serve again, and then reads all messages.
    pub(super) fn finish(&mut self) -> Result<Felt> {
        let felt = self.next_phase("felt")?;
        serde_json::from_str(&felt).map_err(|_| self.jvm.failure())
    }

    fn next_phase(&mut self, word: &str) -> Result<String> {
        if let Some(input) = &mut self.jvm.child.stdin {
            let _exited = writeln!(input);
        }
        self.await_line(word)
    }

    /// Returns the rest of the next line that begins with this word. The JVM may print lines of its own.
    fn await_line(&mut self, word: &str) -> Result<String> {
        let mut lines = (&mut self.output).lines().map_while(|line| line.ok());
        let rest = lines.find_map(|line| line.strip_prefix(word).map(str::to_owned));
        rest.ok_or_else(|| self.jvm.failure())
    }
}
