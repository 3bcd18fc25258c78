//! Why a child process could not be started, or has failed.

use std::{io, process::ExitStatus};

use crate::config::NoJava;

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
    #[error(
        "The other voters were adopted, but were down when this node started with an empty disk. Start it again: it then \
         adopts itself, as `kraftd adopt` would."
    )]
    OthersAreAdopted,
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
