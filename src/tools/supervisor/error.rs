//! Why a child process could not be started, or has failed.

use std::{io, process::ExitStatus};

use kraftd_node::config::NoJava;
use kraftd_protocol::NodeId;

#[derive(Debug, thiserror::Error)]
pub enum SupervisorError {
    /// A system call failed. `action` completes the sentence "cannot …".
    #[error("cannot {action}: {source}")]
    Io { action: String, source: io::Error },
    /// A node has exited although it was not asked to stop.
    #[error("{name} exited ({status}): {reason}")]
    NodeExited {
        name: String,
        status: ExitStatus,
        reason: String,
    },
    /// A command has failed. Holds its error output, or its exit status if it printed nothing.
    #[error("{0}")]
    CommandFailed(String),
    /// The node has begun with an empty disk while they were down.
    #[error("the other voters are adopted")]
    OthersAreAdopted,
    #[error(
        "The cluster has replicas on broker {id}, so Java has run this node with both roles. kraftd would start its broker under \
         another id. Run `kraftd storage export -c {file}`. Then start the node on Java, or adopt it."
    )]
    BrokerKeepsId { id: NodeId, file: String },
    /// The process with this id no longer exists.
    #[error("process {0} has exited")]
    NoSuchProcess(i32),
    #[error(transparent)]
    NoJava(#[from] NoJava),
}

impl SupervisorError {
    pub(super) fn io(action: impl Into<String>, source: impl Into<io::Error>) -> SupervisorError {
        SupervisorError::Io {
            action: action.into(),
            source: source.into(),
        }
    }
}
