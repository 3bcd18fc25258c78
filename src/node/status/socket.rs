//! Requests the status of the local node through `status.sock` in its `metadata.log.dir`.

use std::{
    fs::File,
    io::{self, Read},
    os::{
        fd::{AsRawFd, OwnedFd},
        unix::net::UnixStream,
    },
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use socket2::{Domain, SockAddr, Type};

use super::node::NodeStatus;

pub const SOCKET_NAME: &str = "status.sock";

/// The maximum size of a status. Another user's process may listen at the path and never stop sending.
const MAX_STATUS_BYTES: usize = 16 << 20;

/// Requests the status of the node that runs in this directory. Fails if that takes longer than `timeout`.
pub fn ask(metadata_log_dir: &Path, timeout: Duration) -> io::Result<NodeStatus> {
    let deadline = Instant::now() + timeout;
    let directory = File::open(metadata_log_dir)?;
    let socket = socket2::Socket::new(Domain::UNIX, Type::STREAM, None)?;
    // This also limits the time to connect. A stalled process accepts no connections, and its queue may be
    // full.
    socket.set_write_timeout(Some(timeout))?;
    socket.connect(&SockAddr::unix(socket_path(&directory))?)?;
    let mut stream = UnixStream::from(OwnedFd::from(socket));
    let (mut text, mut chunk) = (Vec::new(), [0; 4096]);
    loop {
        let left = deadline.saturating_duration_since(Instant::now());
        if left.is_zero() || text.len() > MAX_STATUS_BYTES {
            return Err(io::ErrorKind::TimedOut.into());
        }
        stream.set_read_timeout(Some(left))?;
        match stream.read(&mut chunk) {
            Ok(0) => return Ok(serde_json::from_slice(&text)?),
            Ok(read) => text.extend_from_slice(&chunk[..read]),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
}

/// Returns a short path to the socket, through the directory's file descriptor. A socket path is limited to 107 bytes,
/// and the path of the directory may be longer.
pub fn socket_path(directory: &File) -> PathBuf {
    PathBuf::from(format!(
        "/proc/self/fd/{}/{SOCKET_NAME}",
        directory.as_raw_fd()
    ))
}

#[cfg(test)]
mod tests {
    use std::{io::Write, os::unix::net::UnixListener, thread};

    use super::*;

    #[test]
    fn a_status_request_times_out_if_it_is_not_accepted() {
        let dir = tempfile::tempdir().expect("a folder");
        let listener = socket2::Socket::new(Domain::UNIX, Type::STREAM, None).expect("a socket");
        let address = SockAddr::unix(dir.path().join(SOCKET_NAME)).expect("an address");
        listener.bind(&address).expect("binds");
        listener.listen(0).expect("listens");
        let _first = UnixStream::connect(dir.path().join(SOCKET_NAME)).expect("fills the queue");
        let asked = Instant::now();
        ask(dir.path(), Duration::from_millis(100)).expect_err("no status");
        assert!(asked.elapsed() < Duration::from_secs(10));
    }

    #[test]
    fn a_status_request_times_out_if_the_response_never_ends() {
        let dir = tempfile::tempdir().expect("a folder");
        let listener = UnixListener::bind(dir.path().join(SOCKET_NAME)).expect("a socket");
        let sender = thread::spawn(move || {
            let (mut stream, _) = listener.accept().expect("a connection");
            while stream.write_all(b" ").is_ok() {
                thread::sleep(Duration::from_millis(10));
            }
        });
        let error = ask(dir.path(), Duration::from_millis(100)).expect_err("no status");
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
        sender.join().expect("the connection was closed");
    }
}
