//! Why a node cannot start. Errors that occur later end the process through [`die`](super::die).

use std::io;

use rand::rngs::SysError;
use thiserror::Error;

use super::{
    connection::{accept::UnresolvedHost, listener},
    http,
    runtime::SpawnError,
};
use crate::{config::Problem, log::LogError};

/// Why a node cannot start. The message is complete: it includes the message of its source.
#[derive(Debug, Error)]
pub enum StartError {
    /// The directories or the log cannot be used.
    #[error(transparent)]
    Log(#[from] LogError),
    /// A keystore, a truststore or a file with signing keys cannot be used.
    #[error(transparent)]
    Security(Problem),
    #[error(transparent)]
    Bind(#[from] listener::BindError),
    #[error(transparent)]
    BindHttp(#[from] http::BindError),
    #[error(transparent)]
    UnresolvedHost(#[from] UnresolvedHost),
    #[error(transparent)]
    Spawn(#[from] SpawnError),
    #[error("cannot start the network runtime: {0}")]
    Runtime(#[source] io::Error),
    #[error("cannot install the signal handlers: {0}")]
    Signals(#[source] io::Error),
    #[error("cannot duplicate a listening socket: {0}")]
    DuplicateSocket(#[source] io::Error),
    #[error("cannot get random numbers from the operating system: {0}")]
    Random(SysError),
    #[error("the disk thread exited before it had opened the log")]
    DiskThreadExited,
}
