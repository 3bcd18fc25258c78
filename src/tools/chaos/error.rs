//! Why a run cannot go on.

use std::{
    io,
    path::{Path, PathBuf},
    thread,
    time::{Duration, Instant},
};

use crate::supervisor::SupervisorError;

pub(super) type Result<T> = std::result::Result<T, ChaosError>;

const POLL: Duration = Duration::from_millis(20);

#[derive(Debug, thiserror::Error)]
pub enum ChaosError {
    /// A system call failed. `action` completes the sentence "cannot …".
    #[error("cannot {action}: {source}")]
    Io { action: String, source: io::Error },
    #[error(transparent)]
    Supervisor(#[from] SupervisorError),
    /// A fault cannot be injected now.
    #[error("{0}")]
    Impossible(String),
    /// A client of the workload has failed.
    #[error("{0}")]
    Workload(String),
    #[error("Waited {} s for {what}, without success.", timeout.as_secs())]
    TimedOut { what: String, timeout: Duration },
    /// A node has done what it must not do.
    #[error("{what}. See {}.", log.display())]
    Misbehaved { what: String, log: PathBuf },
}

impl ChaosError {
    /// Whether the cluster is to blame, and not this machine.
    pub(crate) fn is_violation(&self) -> bool {
        matches!(self, Self::TimedOut { .. } | Self::Misbehaved { .. })
    }
}

/// Returns a function that explains a failed system call on a file.
pub(super) fn cannot(verb: &str, path: &Path) -> impl FnOnce(io::Error) -> ChaosError + use<> {
    let action = format!("{verb} {}", path.display());
    |source| ChaosError::Io { action, source }
}

/// Calls `look` until it returns a value.
pub(super) fn wait_for<T>(
    what: &str,
    timeout: Duration,
    mut look: impl FnMut() -> Result<Option<T>>,
) -> Result<T> {
    let begun = Instant::now();
    while begun.elapsed() < timeout {
        match look()? {
            Some(found) => return Ok(found),
            None => thread::sleep(POLL),
        }
    }
    let what = what.to_owned();
    Err(ChaosError::TimedOut { what, timeout })
}
