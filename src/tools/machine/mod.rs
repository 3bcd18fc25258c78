//! What commands ask of this machine: its clock, its disks, and the servers that run on it.

pub mod predecessor;
pub mod running_servers;
mod server_arguments;

use std::{
    fs,
    os::unix::fs::MetadataExt,
    path::Path,
    sync::mpsc,
    thread,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use rustix::process::geteuid;

pub use self::server_arguments::{LAUNCHED_NAME, LAUNCHER, ServerArguments};
use crate::supervisor::as_owner;

/// Returns the time in milliseconds since 1970.
pub fn now_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.unwrap_or_default().as_millis() as i64
}

/// How long a command waits for a disk that may hang.
const DISK_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns what is read from a disk, or `None` if the disk takes too long.
pub fn read_with_timeout<T: Send + 'static>(
    read: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    within(DISK_TIMEOUT, read)
}

/// Returns the result of some work, or `None` if it takes too long. Its thread is then abandoned.
pub fn within<T: Send + 'static>(
    limit: Duration,
    work: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    let (done, result) = mpsc::channel();
    let thread = thread::Builder::new().spawn(move || done.send(work()));
    thread.ok()?;
    result.recv_timeout(limit).ok()
}

/// Returns advice if a directory belongs to another user. That user's node could not open files that this process
/// creates there.
pub fn advice_for_owner(dir: &Path) -> Option<String> {
    let own = geteuid().as_raw();
    let owner = fs::metadata(dir).map_or(own, |dir| dir.uid());
    (owner != own).then(|| {
        let (shown, owner) = (dir.display(), as_owner::user_name(owner));
        format!(
            "{shown} belongs to {owner}, and the node could not open files that another user \
             creates there. Run this command as {owner}"
        )
    })
}
