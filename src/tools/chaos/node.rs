//! One controller or broker: its files and its process.

use std::{
    fmt,
    fs::{self, File},
    io::{Read, Seek, SeekFrom},
    net::SocketAddr,
    path::PathBuf,
    process::{Child, Command, ExitStatus, Stdio},
    time::Duration,
};

use kraftd_node::server::signals;
use kraftd_protocol::NodeId;
use rustix::process::{Pid, Signal, kill_process};
use tokio::signal::unix::SignalKind;

use super::{
    disk,
    error::{ChaosError, Result, cannot, wait_for},
};
use crate::supervisor::child_process::killed_with_parent;

/// kraftd must stop within this time. A JVM is killed after it: a broker cannot stop without a quorum.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);

/// Its process is killed when this is dropped.
pub(crate) struct NodeUnderTest {
    pub id: NodeId,
    pub is_broker: bool,
    pub is_java: bool,
    pub address: SocketAddr,
    pub folder: PathBuf,
    pub command: Command,
    pub child: Option<Child>,
    /// Whether the newest process has got SIGTERM.
    pub is_stopping: bool,
    /// Where the lines of the newest process begin in the log.
    pub log_start: u64,
    /// The last segments of a broker when they were last flushed, as at the start of its newest process.
    pub synced: disk::Sizes,
}

impl NodeUnderTest {
    pub(super) fn properties(&self) -> PathBuf {
        self.folder.join("server.properties")
    }

    /// Returns `log.dirs`.
    pub(super) fn disk(&self) -> PathBuf {
        self.folder.join("data")
    }

    fn log(&self) -> PathBuf {
        self.folder.with_extension("log")
    }

    /// Returns what the newest process has logged.
    pub(super) fn logged(&self) -> String {
        self.logged_from(self.log_start)
    }

    pub(crate) fn logged_from(&self, position: u64) -> String {
        let mut bytes = Vec::new();
        let _nothing_yet = File::open(self.log()).and_then(|mut log| {
            log.seek(SeekFrom::Start(position))?;
            log.read_to_end(&mut bytes)
        });
        String::from_utf8_lossy(&bytes).into_owned()
    }

    pub(super) fn has_started(&self) -> bool {
        self.logged().contains("Kafka Server started")
    }

    /// Starts the node unless it runs. Must be called from the main thread ([`killed_with_parent`]).
    pub(super) fn start(&mut self) -> Result<()> {
        if self.child.is_none() {
            self.is_stopping = false;
            self.synced = disk::last_segments(&self.disk(), |_| true);
            self.log_start = fs::metadata(self.log()).map_or(0, |it| it.len());
            let spawn = || {
                let log = File::options().create(true).append(true).open(self.log())?;
                let mut command = killed_with_parent(&self.command);
                command
                    .arg(self.properties())
                    .current_dir(&self.folder)
                    .stdin(Stdio::null());
                command.stdout(log.try_clone()?).stderr(log).spawn()
            };
            self.child = Some(spawn().map_err(cannot("start the node in", &self.folder))?);
        }
        Ok(())
    }

    pub(super) fn signal(&self, signal: Signal) {
        if let Some(child) = &self.child {
            let _ended = kill_process(Pid::from_child(child), signal);
        }
    }

    pub(super) fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ended = child.kill();
            let _ended = child.wait();
        }
    }

    /// Sends SIGTERM once, and only when the process handles it.
    pub(super) fn ask_to_stop(&mut self) {
        let handles = |child| signals::handles(Pid::from_child(child), SignalKind::terminate());
        if !self.is_stopping && self.child.as_ref().is_some_and(handles) {
            self.signal(Signal::TERM);
            self.is_stopping = true;
        }
    }

    /// Sends SIGTERM, and waits until the process has exited.
    pub(super) fn stop(&mut self) -> Result<()> {
        if self.child.is_none() {
            return Ok(());
        }
        let exited = wait_for(&format!("{self} to stop"), STOP_TIMEOUT, || {
            self.ask_to_stop();
            Ok(self.exited())
        });
        self.kill();
        match exited {
            _ if self.is_java => Ok(()),
            Ok(status) if !status.success() => {
                Err(self.misbehaved(format!("failed to stop ({status})")))
            }
            other => other.map(drop),
        }
    }

    /// Returns the exit status if the process has exited since the last call.
    pub(super) fn exited(&mut self) -> Option<ExitStatus> {
        let status = self.child.as_mut()?.try_wait().ok()??;
        self.child = None;
        Some(status)
    }

    /// Returns the error that this node has done something.
    pub(crate) fn misbehaved(&self, what: impl fmt::Display) -> ChaosError {
        ChaosError::Misbehaved {
            what: format!("The process of {self} {what}"),
            log: self.log(),
        }
    }
}

impl fmt::Display for NodeUnderTest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let role = if self.is_broker {
            "broker"
        } else {
            "controller"
        };
        write!(f, "{role} {}", self.id)
    }
}

impl Drop for NodeUnderTest {
    fn drop(&mut self) {
        self.kill();
    }
}
