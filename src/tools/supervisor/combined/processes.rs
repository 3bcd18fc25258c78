//! Starts the controller of a node with both roles, and its broker when the quorum has a leader.

use std::time::{Duration, Instant};

use kraftd_base::words::shell_word;
use kraftd_node::{
    config::Identity,
    console::log_line,
    files,
    log::{bootstrap, directory, lost_majority::Survivor},
    server::announce_start,
};
use tracing::{info, warn};

use super::preflight::CombinedNode;
use crate::supervisor::{
    SupervisorError,
    java_kafka::with_option,
    nodes::{Nodes, Role},
    other_voters::{Others, metadata},
    quorum::Quorum,
    stored_node::NodeKind,
};

/// How often the controllers are asked whether there is a leader.
const ASK_EVERY: Duration = Duration::from_millis(250);
/// How long to wait for a leader before logging that there is none. A running quorum and a single voter have one
/// sooner.
const LEADER_TIMEOUT: Duration = Duration::from_secs(2);

impl CombinedNode<'_> {
    /// The lock ends with this future, so as soon as the node begins to stop.
    pub(super) async fn run(mut self, nodes: &mut Nodes) -> Result<(), SupervisorError> {
        let _lock = self.lock.take();
        let (mut of_controller, mut of_broker) = (None, None);
        if let Some((agent, port)) = self.exporter.take() {
            of_controller = Some(port.of_controller().to_string());
            of_broker = Some((agent.option_for(port.of_broker()), agent.option));
            port.serve();
        }
        nodes.quorum = quorum_of(&self.role_files.identity);
        if self.start.identity.is_controller {
            let mut command = self.start.controller_command("--supervised")?;
            command.arg(&self.controller);
            command.args(of_controller.iter().flat_map(|it| ["--metrics-on", it]));
            let name = format!("controller {}", self.role_files.controller.node_id);
            nodes.start(Role::Controller, &name, command)?;
        }
        if let Some(kafka) = &self.kafka {
            match self.start.identity.is_controller {
                true => self.wait_for_leader(nodes).await?,
                false => self.describe_lone_broker(),
            }
            self.refuse_second_broker(&nodes.quorum).await?;
            // Only now are the voters known, and the broker needs them as bootstrap servers.
            self.role_files = self
                .original
                .split(self.start.identity, self.layout, &nodes.quorum.voters)
                .map_err(|error| SupervisorError::CommandFailed(error.to_string()))?;
            self.role_files.broker.write(&self.broker)?;
            self.format_broker(&[])?;
            bootstrap::write_for_any_broker(&self.role_files.broker.metadata_log_dir)
                .map_err(|error| SupervisorError::CommandFailed(error.to_string()))?;
            let broker = &self.role_files.broker;
            directory::restrict_broker(&broker.metadata_log_dir, &broker.log_dirs);
            let mut command = kafka.broker(&self.broker)?;
            if let Some((new, old)) = &of_broker {
                command = with_option(&command, old, new);
            }
            let name = format!("broker {}", self.role_files.broker.node_id);
            nodes.start(Role::Broker, &name, command)?;
            // If the node has a controller, that has said so already.
            announce_start();
        }
        nodes
            .watch()
            .await
            .inspect_err(|_| self.report_damaged_copy())
    }

    /// Java's stack trace names the file, but no remedy.
    fn report_damaged_copy(&self) {
        let dir = &self.role_files.broker.metadata_log_dir;
        let copy = dir.join(directory::NAME);
        if !files::list(&copy).is_empty() && !Survivor::read(dir).is_ok_and(|it| it.loss.is_none())
        {
            warn!(
                "The broker's copy of the metadata log may be damaged. If its error names a file in {}, \
                 and the controllers have all your topics, move that folder away. At its next start, \
                 the broker copies the log again, and keeps its partitions.",
                shell_word(copy.display())
            );
        }
    }

    fn describe_lone_broker(&self) {
        let (broker, file) = (
            &self.role_files.broker,
            shell_word(self.start.file.display()),
        );
        let way = match self.stored.kind {
            NodeKind::OwnBroker(id) => format!(
                "set node.id={id} and log.dirs={}{} in {file}",
                broker.log_dirs.join(","),
                match self.start.identity.values.is_set("metadata.log.dir") {
                    true => format!(
                        " and metadata.log.dir={}",
                        broker.metadata_log_dir.display()
                    ),
                    false => String::new(),
                }
            ),
            _ => format!("stop it, and run `kraftd adopt --undo {file}`"),
        };
        info!(
            "This node has given up the controller role, so only broker {} runs. To make it a plain Java broker, {way}",
            broker.node_id
        );
    }

    /// Waits until the quorum has a leader. A broker gives up after a minute without one, and an administrator may take
    /// longer to start the other hosts.
    async fn wait_for_leader(&self, nodes: &mut Nodes) -> Result<(), SupervisorError> {
        let (broker, file) = (
            self.role_files.broker.node_id,
            shell_word(self.start.file.display()),
        );
        let started = Instant::now();
        let (mut has_logged, mut search, mut next_question) = (false, None, started);
        loop {
            let is_late = started.elapsed() >= LEADER_TIMEOUT;
            let has_leader = match nodes.quorum.has_leader_here().await {
                Some(has_leader) => has_leader,
                // The controller has no status socket, so ask the others. Their names can take long to resolve.
                None if is_late => nodes.quorum.has_leader(&mut search).await,
                None => false,
            };
            if has_leader {
                break;
            }
            if is_late && self.was_undecided && Instant::now() >= next_question {
                self.refuse_adopted_others(nodes, started.elapsed()).await?;
                next_question = Instant::now() + LEADER_TIMEOUT;
            }
            if is_late && !has_logged {
                log_line(&format!(
                    "broker {broker} will start when the quorum has a leader. It has none yet (see kraftd status \
                     {file})"
                ));
                has_logged = true;
            }
            nodes.check_after(ASK_EVERY).await?;
        }
        if has_logged {
            log_line(&format!(
                "the quorum has a leader: starting broker {broker}"
            ));
        }
        // This learns the voters, if they are in the log.
        nodes.quorum.has_leader(&mut search).await;
        Ok(())
    }

    /// Fails if the node is about to get a broker of its own, although partitions have a replica with its id.
    async fn refuse_second_broker(&self, quorum: &Quorum) -> Result<(), SupervisorError> {
        let (node, id) = (self.start.identity.clone(), self.start.identity.node_id);
        if self.stored.second_id().is_some() {
            return Ok(());
        }
        let state = tokio::task::spawn_blocking(move || metadata(&node)).await;
        if !state.is_ok_and(|it| it.is_some_and(|it| it.topics.has_replica_on(id))) {
            return Ok(());
        }
        let is_observer = !quorum.voters.is_empty() && quorum.voters.iter().all(|it| it.id != id);
        if self.was_undecided && is_observer {
            return Err(SupervisorError::OthersAreAdopted);
        }
        let file = shell_word(self.start.file.display());
        Err(SupervisorError::BrokerKeepsId { id, file })
    }

    /// Fails if the static voters have other ids. They would never count this one.
    async fn refuse_adopted_others(
        &self,
        nodes: &mut Nodes,
        waited: Duration,
    ) -> Result<(), SupervisorError> {
        let node = self.start.identity.clone();
        let question = tokio::task::spawn_blocking(move || Others::ask_again(&node, waited));
        while !question.is_finished() {
            // The answer may take long, and must not delay the start of the broker.
            nodes.check_after(ASK_EVERY).await?;
            if nodes.quorum.has_leader_here().await == Some(true) {
                return Ok(());
            }
        }
        match question.await {
            Ok(Others::Adopted { id_offset: Some(_) }) => Err(SupervisorError::OthersAreAdopted),
            Ok(_) | Err(_) => Ok(()),
        }
    }
}

pub(crate) fn quorum_of(node: &Identity) -> Quorum {
    Quorum {
        voters: node.voters.clone(),
        bootstrap_servers: node.bootstrap_servers.clone(),
        metadata_log_dir: node.is_controller.then(|| node.metadata_log_dir.clone()),
        identity: Some(node.clone()),
    }
}
