//! Lets `kraftd chaos inject`, `ready` and `heal` reach a run, through a socket in a folder that only its owner can
//! open.

use std::{
    fs::File,
    io::{self, Read},
    net::Shutdown,
    os::unix::net::{UnixListener, UnixStream},
    path::Path,
    time::Duration,
};

use kraftd_node::status::socket_path;
use serde::{Deserialize, Serialize};

use super::{
    error::{Result, cannot},
    fault::Fault,
};

/// The environment variable in which the user's program gets the folder of its run.
pub const RUN_VARIABLE: &str = "CHAOS_RUN_DIR";

const MAX_REQUEST_BYTES: u64 = 64 << 10;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug, Serialize, Deserialize)]
pub enum Request {
    Inject(Fault),
    /// End all faults, and wait until all nodes have caught up.
    Heal,
    /// Begin the planned faults, or continue them after [`Request::Heal`].
    Ready,
}

/// What was done, or why nothing was.
pub type Reply = std::result::Result<String, String>;

/// Sends a request to the run in this folder, and waits until it is done.
pub fn ask(dir: &Path, request: &Request) -> io::Result<Reply> {
    let folder = File::open(dir.join("run"))?;
    let stream = UnixStream::connect(socket_path(&folder))?;
    serde_json::to_writer(&stream, request)?;
    stream.shutdown(Shutdown::Write)?;
    Ok(serde_json::from_reader(&stream)?)
}

pub(super) struct Inbox(UnixListener);

impl Inbox {
    pub(super) fn open(dir: &Path) -> Result<Inbox> {
        let open = || {
            let folder = File::open(dir.join("run"))?;
            let listener = UnixListener::bind(socket_path(&folder))?;
            listener.set_nonblocking(true)?;
            Ok(Inbox(listener))
        };
        open().map_err(cannot("create a socket in", dir))
    }

    /// Returns the next request, if there is one, and a function that replies to it.
    pub(super) fn next(&self) -> Option<(Request, impl FnOnce(Reply) + use<>)> {
        let (stream, _) = self.0.accept().ok()?;
        stream.set_read_timeout(Some(REQUEST_TIMEOUT)).ok()?;
        let request = serde_json::from_reader((&stream).take(MAX_REQUEST_BYTES)).ok()?;
        Some((request, move |reply: Reply| {
            drop(serde_json::to_writer(&stream, &reply))
        }))
    }
}
