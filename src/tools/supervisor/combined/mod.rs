//! Runs a node with `process.roles=broker,controller` as two processes under one supervisor: kraftd as the controller,
//! and Java's Kafka as the broker. Each process has its own generated configuration file. If the node has
//! given up one role, the other one runs alone, with the id and the directories that it had.
//!
//! From outside, the supervisor is the node: it has the exporter's port, and ends as its first failed process did.

mod error;
mod preflight;
mod processes;

use std::{
    fs::{self, File},
    io::{self, BufRead, BufReader, Read},
    path::Path,
    process::{Command, ExitCode},
};

use kraftd_node::{
    config::{Identity, SHARED_OPTIONS},
    log::directory,
    server::{announce_start, signals::Startup},
};
use tracing::info;

pub use self::error::StartError;
use self::{
    preflight::{cluster_id, java_kafka, preflight},
    processes::quorum_of,
};
use super::{
    SupervisorError,
    child_process::{end_like, kraftd_command, start_again},
    nodes::{Nodes, Role, supervise},
    stored_node::StoredNode,
};

/// The names of the generated files, in the directory of the metadata log.
pub const CONTROLLER_FILE: &str = "controller.properties";
pub const BROKER_FILE: &str = "broker.properties";
/// The words in the first line of these files that identify them. `kraftd stop` looks for them, also in files that an
/// earlier release wrote.
pub(crate) const GENERATED_MARK: &str = "at each start: change that file instead";

/// The command line of the node, and the identity that its file gives it.
pub struct Start<'a> {
    pub file: &'a Path,
    pub overrides: &'a [String],
    pub identity: &'a Identity,
    /// The value of `--with-java-broker`.
    pub java_broker: Option<&'a Path>,
    pub is_check: bool,
}

impl Start<'_> {
    /// Returns `kraftd server` with this option, for the controller of this node. It lacks the generated file.
    fn controller_command(&self, option: &str) -> Result<Command, SupervisorError> {
        let mut command = kraftd_command(&["server", option, "--half-of"])?;
        command
            .arg(self.file)
            .envs(self.identity.is_broker.then_some((SHARED_OPTIONS, "1")));
        Ok(command)
    }
}

/// Runs the processes of the node until a signal arrives or one of them exits.
pub fn run(start: &Start, startup: Startup) -> Result<ExitCode, StartError> {
    if let Some(broker) = plain_broker(start)? {
        return live(startup, async |nodes| {
            nodes.quorum = quorum_of(start.identity);
            directory::restrict_broker(&start.identity.metadata_log_dir, &start.identity.log_dirs);
            nodes.start(
                Role::Broker,
                &format!("broker {}", start.identity.node_id),
                broker,
            )?;
            announce_start();
            nodes.watch().await
        });
    }
    let node = preflight(start)?;
    node.write()?;
    let dir = start.identity.metadata_log_dir.clone();
    let mut must_repeat = false;
    let code = live(startup, async |nodes| match node.run(nodes).await {
        Err(SupervisorError::OthersAreAdopted) => {
            info!("the other voters are adopted, so kraftd restarts this node, and adopts it");
            must_repeat = true;
            Ok(())
        }
        ended => ended,
    })?;
    if !must_repeat {
        return Ok(code);
    }
    // The controller has begun this log under an id that no voter has.
    let log = dir.join(directory::NAME);
    fs::remove_dir_all(&log)
        .map_err(|error| SupervisorError::io(format!("delete {}", log.display()), error))?;
    Err(start_again().into())
}

/// Returns an error if a start would fail. Writes nothing.
pub fn check(start: &Start) -> Result<(), StartError> {
    match plain_broker(start)? {
        Some(_) => Ok(cluster_id(start.identity).map(drop)?),
        None => preflight(start).map(drop),
    }
}

/// Whether a supervisor has written this file for its broker.
pub fn is_generated_for_broker(file: &Path) -> bool {
    const MAX_LINE_BYTES: u64 = 4096;
    let first_line = || {
        let mut line = Vec::new();
        BufReader::new(File::open(file)?.take(MAX_LINE_BYTES)).read_until(b'\n', &mut line)?;
        io::Result::Ok(String::from_utf8_lossy(&line).into_owned())
    };
    file.ends_with(BROKER_FILE) && first_line().is_ok_and(|it| it.contains(GENERATED_MARK))
}

/// Supervises `work`, and then ends as the process that has failed first.
fn live(
    startup: Startup,
    work: impl AsyncFnOnce(&mut Nodes) -> Result<(), SupervisorError>,
) -> Result<ExitCode, StartError> {
    let mut failed = None;
    let code = supervise(startup, async |nodes| {
        work(nodes).await.inspect_err(|error| {
            if let SupervisorError::NodeExited { status, .. } = error {
                failed = Some(*status).filter(|it| !it.success());
            }
        })
    })?;
    Ok(failed.map_or(code, end_like))
}

/// Returns the command for a broker that has never run beside a kraftd, and so needs no generated file.
fn plain_broker(start: &Start) -> Result<Option<Command>, StartError> {
    if start.identity.is_controller || StoredNode::of(start.identity)?.second_id().is_some() {
        return Ok(None);
    }
    let mut command = java_kafka(start)?
        .broker(start.file)
        .map_err(SupervisorError::from)?;
    command.args(start.overrides.iter().flat_map(|it| ["--override", it]));
    Ok(Some(command))
}
