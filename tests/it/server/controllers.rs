//! Quorums of three controllers in real processes, with settings of their own for each.

use std::{path::PathBuf, process::Output, time::Duration};

use kraftd::{
    client::{connection::Connector, quorum},
    config::Identity,
};
use testing::{
    cluster::{Cluster, ELECTION_TIMEOUT, Kind, Node, Settings},
    limit::RunInTime,
};

use crate::cli::home::{kraftd, wait_until};

pub struct Controllers {
    pub cluster: Cluster,
    pub files: Vec<PathBuf>,
}

impl Controllers {
    /// Formats and starts them. `lines` returns further settings for each controller, in which `NODE` becomes its id.
    /// `options` are the value of `KAFKA_OPTS`.
    pub fn start(lines: impl Fn(usize) -> String, format: &[&str], options: &str) -> Controllers {
        let settings = Settings {
            host: Some("localhost"),
            kafka_options: options.to_owned(),
            format_arguments: format.iter().map(ToString::to_string).collect(),
            ..Settings::new(Kind::Kraftd, 3, 0)
        };
        let cluster = Cluster::unformatted(&settings);
        for (at, node) in cluster.controllers.iter().enumerate() {
            node.add_property(&lines(at).replace("NODE", &node.id.to_string()));
        }
        cluster.format_nodes(&settings, Node::format);
        let files = cluster.controllers.iter().map(Node::properties).collect();
        let mut controllers = Controllers { cluster, files };
        controllers.run();
        controllers
    }

    /// Starts all processes, and waits until they have a leader.
    pub fn run(&mut self) {
        self.cluster.controllers.iter_mut().for_each(Node::start);
        wait_until("a leader", || self.has_leader(&self.connector(0)));
    }

    pub fn stop(&mut self) {
        for node in &mut self.cluster.controllers {
            node.stop(ELECTION_TIMEOUT);
        }
    }

    pub fn identity(&self, at: usize, overrides: &[String]) -> Identity {
        Identity::load(&self.files[at], overrides).expect("a file")
    }

    pub fn connector(&self, at: usize) -> Connector {
        Connector::of(&self.identity(at, &[]), Duration::from_secs(2))
    }

    pub fn has_leader(&self, connector: &Connector) -> bool {
        quorum::has_leader(&self.identity(0, &[]).voters, connector)
    }

    /// Returns whether the first controller answers.
    pub fn answers(&self, connector: &Connector) -> bool {
        let voter = &self.identity(0, &[]).voters[0];
        quorum::describe((&voter.host, voter.port), connector).is_ok()
    }

    /// Asks the first controller for its quorum. Returns the reason if it does not answer.
    pub fn refusal(&self, connector: &Connector) -> String {
        let voter = &self.identity(0, &[]).voters[0];
        let answer = quorum::describe((&voter.host, voter.port), connector);
        answer.expect_err("a refusal").reason
    }

    /// Runs `kraftd status` with the file of the first controller.
    pub fn status(&self) -> Output {
        let mut command = kraftd(&["status", "--timeout", "2s"]);
        command.arg(&self.files[0]).output_in_time().expect("runs")
    }

    pub fn log(&self) -> String {
        self.cluster
            .controllers
            .iter()
            .map(Node::log_text)
            .collect()
    }

    #[track_caller]
    pub fn wait_for_log(&self, line: &str) {
        wait_until(line, || self.log().contains(line));
    }
}
