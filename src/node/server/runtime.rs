//! The tokio runtime and the threads of a server.

use std::{io, thread, time::Duration};

use thiserror::Error;
use tokio::runtime::{Builder, Runtime};

/// The operating system has refused to start a thread.
#[derive(Debug, Error)]
#[error(
    "cannot start the {name} thread: {source}. Check the limit of processes (ulimit -u, or TasksMax= in systemd)"
)]
pub struct SpawnError {
    name: &'static str,
    source: io::Error,
}

/// Starts a named thread, which is never joined.
pub(super) fn spawn_thread(
    name: &'static str,
    run: impl FnOnce() + Send + 'static,
) -> Result<(), SpawnError> {
    let spawned = thread::Builder::new().name(name.to_owned()).spawn(run);
    spawned
        .map(drop)
        .map_err(|source| SpawnError { name, source })
}

/// Builds a runtime that runs its tasks on one thread. A second thread runs calls that block, such as looking up a
/// name. tokio would start that thread when it is needed, and panic if the user's process limit is reached. So it is
/// started now, and never ends.
pub fn build() -> io::Result<Runtime> {
    let runtime = Builder::new_current_thread()
        .enable_all()
        .thread_keep_alive(Duration::MAX)
        .build()?;
    // tokio panics if it cannot start the thread. So try whether one can be started.
    let _ended = thread::Builder::new().spawn(|| ())?.join();
    runtime.spawn_blocking(|| ());
    Ok(runtime)
}
