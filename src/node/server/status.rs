//! Serves the status of this node at `status.sock` in `metadata.log.dir`. Each connection receives one JSON
//! document. This works even if there is no leader, the disk is stalled, or the listener cannot be reached.
//!
//! The controller thread answers between two inputs. While it waits for the disk to make something durable, it
//! cannot answer. The status that it stored before is sent instead.

use std::{
    fs::{self, File, Permissions},
    io,
    os::unix::{
        fs::{MetadataExt, PermissionsExt},
        net::UnixListener as StdUnixListener,
    },
    path::Path,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use kraftd_protocol::NodeId;
use kraftd_raft as raft;
use tokio::{
    io::AsyncWriteExt,
    net::{UnixListener, UnixStream},
    runtime::Handle,
    signal::unix::Signal,
    sync::oneshot,
    time::timeout,
};
use tracing::{debug, info, warn};

use super::{
    clock::Clock,
    inbox::Inbox,
    input::{ControllerStatus, Input},
    peer_responses::PeerResponses,
};
use crate::status::{NodeStatus, SOCKET_NAME, socket_path};

/// If the controller thread does not respond within this time, check whether it is waiting for the disk.
const STALL_CHECK_INTERVAL: Duration = Duration::from_millis(10);
/// How long to wait after an error before accepting connections again.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(10);
/// How often a stopping node checks whether its controller thread is waiting for the disk.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long a client may take to read the status. Slower clients are disconnected, since each uses a file descriptor.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);

/// The sources from which a node assembles its status.
pub struct Source {
    pub cluster_id: String,
    pub node_id: NodeId,
    pub clock: Clock,
    pub started_ms: i64,
    pub(super) is_stopping: AtomicBool,
    pub inbox: Arc<Inbox>,
    pub peer_responses: Arc<PeerResponses>,
    pub disk_wait: Arc<DiskWait>,
}

/// Set while the controller thread waits for its disk: its status before that, and when the wait began.
#[derive(Default)]
pub struct DiskWait(Mutex<Option<(raft::Status, Instant)>>);

impl DiskWait {
    pub fn begin(&self, status: raft::Status) {
        *self.lock() = Some((status, Instant::now()));
    }

    pub fn end(&self) {
        *self.lock() = None;
    }

    /// Waits until the controller thread has been waiting for its disk for `limit`.
    pub async fn exceeds(&self, limit: Duration) {
        while self.waited() < limit {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns how long the controller thread has been waiting for its disk; zero if it is not.
    pub fn waited(&self) -> Duration {
        let since = self.lock().as_ref().map(|(_, since)| *since);
        since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    fn lock(&self) -> MutexGuard<'_, Option<(raft::Status, Instant)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The status socket. Its file is removed on drop.
pub struct Socket {
    /// `None` once it is served.
    listener: Option<StdUnixListener>,
    directory: File,
    /// Distinguishes this socket from that of a later process.
    inode: u64,
}

impl Socket {
    /// Creates the socket, and replaces one that a killed process has left behind. The node also works without
    /// the socket.
    pub fn make(metadata_log_dir: &Path) -> Option<Socket> {
        let made = File::open(metadata_log_dir).and_then(|directory| {
            let path = socket_path(&directory);
            match fs::remove_file(&path) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                Ok(()) | Err(_) => {}
            }
            let listener = StdUnixListener::bind(&path)?;
            fs::set_permissions(&path, Permissions::from_mode(0o600))?;
            listener.set_nonblocking(true)?;
            Ok(Socket {
                listener: Some(listener),
                inode: inode(&path)?,
                directory,
            })
        });
        made.inspect_err(|error| {
            let directory = metadata_log_dir.display();
            warn!(
                "cannot create {SOCKET_NAME} in {directory}, so kraftd status cannot query this \
                 node: {error}"
            );
        })
        .ok()
    }

    /// Sends the status to every client that connects.
    pub fn serve(&mut self, runtime: &Handle, source: Arc<Source>) {
        if let Some(listener) = self.listener.take() {
            runtime.spawn(serve(listener, source));
        }
    }
}

impl Drop for Socket {
    /// Removes the file, unless it belongs to a later process. The directory is already unlocked at this point,
    /// so another process may have created its own socket.
    fn drop(&mut self) {
        let path = socket_path(&self.directory);
        let removed = inode(&path).and_then(|inode| {
            if inode == self.inode {
                fs::remove_file(&path)
            } else {
                Ok(())
            }
        });
        if let Err(error) = removed {
            debug!("cannot remove {SOCKET_NAME}: {error}");
        }
    }
}

fn inode(path: &Path) -> io::Result<u64> {
    Ok(fs::symlink_metadata(path)?.ino())
}

async fn serve(listener: StdUnixListener, source: Arc<Source>) {
    let listener = match UnixListener::from_std(listener) {
        Ok(listener) => listener,
        Err(error) => return warn!("cannot serve {SOCKET_NAME}: {error}"),
    };
    loop {
        match listener.accept().await {
            Ok((stream, _)) => drop(tokio::spawn(send_status(source.clone(), stream))),
            Err(error) => {
                debug!("cannot accept a connection at {SOCKET_NAME}: {error}");
                tokio::time::sleep(ACCEPT_BACKOFF).await;
            }
        }
    }
}

async fn send_status(source: Arc<Source>, mut stream: UnixStream) {
    let Some(status) = source.status().await else {
        return;
    };
    let sent = match serde_json::to_vec(&status) {
        Ok(text) => match timeout(WRITE_TIMEOUT, stream.write_all(&text)).await {
            Ok(written) => written,
            Err(elapsed) => Err(elapsed.into()),
        },
        Err(error) => Err(error.into()),
    };
    if let Err(error) = sent {
        debug!("cannot send the status: {error}");
    }
}

/// Logs the status of the node at each SIGQUIT, and the node continues to run. Java prints a thread dump
/// instead.
pub(crate) async fn log_when_asked(mut asked: Signal, source: Arc<Source>) {
    const TIMEOUT: Duration = Duration::from_secs(1);
    while asked.recv().await.is_some() {
        let status = timeout(TIMEOUT, source.status()).await;
        match status.map(|status| serde_json::to_string(&status)) {
            Ok(Ok(status)) => info!("SIGQUIT: status {status}"),
            Ok(Err(error)) => warn!("SIGQUIT: cannot serialize the status: {error}"),
            Err(_elapsed) => {
                info!(
                    "SIGQUIT: no status: the controller thread did not respond within {TIMEOUT:?}"
                )
            }
        }
    }
}

impl Source {
    /// Returns the status, or `None` if the node has ended.
    async fn status(&self) -> Option<NodeStatus> {
        let controller = self.ask_controller().await?;
        Some(NodeStatus {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            cluster_id: self.cluster_id.clone(),
            node_id: self.node_id,
            now_ms: self.clock.now().wall_clock_ms,
            started_ms: self.started_ms,
            is_stopping: self.is_stopping.load(Ordering::Relaxed),
            waits_for_disk_ms: controller.waits_for_disk_ms,
            stalled_ms: controller.stalled_ms,
            quorum: controller.quorum,
            metadata: controller.metadata,
            peers: self.peer_responses.all(),
        })
    }

    async fn ask_controller(&self) -> Option<ControllerStatus> {
        let (reply, mut answer) = oneshot::channel();
        self.inbox.push(Input::Status(reply));
        loop {
            if let Ok(answer) = timeout(STALL_CHECK_INTERVAL, &mut answer).await {
                return answer.ok();
            }
            if let Some((status, since)) = &*self.disk_wait.lock() {
                return Some(ControllerStatus {
                    quorum: status.clone(),
                    metadata: None,
                    waits_for_disk_ms: Some(since.elapsed().as_millis() as u64),
                    stalled_ms: None,
                });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use kraftd_protocol::{Epoch, Offset};
    use kraftd_raft::StandingStatus;
    use tokio::runtime::Builder;

    use super::*;
    use crate::status::ask;

    fn quorum(epoch: i32) -> raft::Status {
        raft::Status {
            role: "candidate".to_owned(),
            epoch: Epoch(epoch),
            leader_id: None,
            hears_leader: false,
            voted_id: Some(NodeId(1)),
            log_start_offset: Offset(0),
            log_end_offset: Offset(7),
            log_end_epoch: Epoch(1),
            durable_end_offset: Offset(7),
            high_watermark: None,
            standing: StandingStatus::Sound,
            granted: vec![NodeId(1)],
            refused: Vec::new(),
            foreign_nodes: Vec::new(),
            voters_in_log: Vec::new(),
            is_replaced: false,
            voters: Vec::new(),
            observers: Vec::new(),
        }
    }

    /// The path of the directory is too long for a socket.
    #[test]
    fn a_node_that_waits_for_its_disk_reports_its_last_state() {
        let dir = tempfile::tempdir().expect("a folder");
        let dir = dir.path().join("long".repeat(50));
        fs::create_dir_all(&dir).expect("a folder");
        let disk_wait = Arc::new(DiskWait::default());
        let source = Source {
            cluster_id: "cluster".to_owned(),
            node_id: NodeId(1),
            clock: Clock::start(),
            started_ms: 0,
            is_stopping: false.into(),
            // The test never reads the inbox.
            inbox: Arc::new(Inbox::default()),
            peer_responses: Arc::new(PeerResponses::new()),
            disk_wait: disk_wait.clone(),
        };
        let runtime = Builder::new_current_thread().enable_all().build();
        let runtime = runtime.expect("a runtime");
        let mut socket = Socket::make(&dir).expect("a socket");
        socket.serve(runtime.handle(), Arc::new(source));
        disk_wait.begin(quorum(3));
        let asked = dir.clone();
        let asking = move || ask(&asked, Duration::from_secs(10));
        let status = runtime.block_on(async { tokio::task::spawn_blocking(asking).await });
        let status = status.expect("no panic").expect("a status");
        assert_eq!(status.quorum, quorum(3));
        assert!(status.waits_for_disk_ms.is_some());
        drop(socket);
        let gone = ask(&dir, Duration::from_secs(1)).expect_err("no socket");
        assert_eq!(gone.kind(), io::ErrorKind::NotFound);
    }

    #[test]
    fn a_stopped_node_keeps_the_status_socket_of_its_successor() {
        let dir = tempfile::tempdir().expect("a folder");
        let path = dir.path().join(SOCKET_NAME);
        let first = Socket::make(dir.path()).expect("a socket");
        let second = Socket::make(dir.path()).expect("a socket");
        drop(first);
        assert!(path.exists());
        drop(second);
        assert!(!path.exists());
    }
}
