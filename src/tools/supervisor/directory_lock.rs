//! Locks a directory itself, so that no file is left behind. (The file `.lock` in it belongs to the running node.)

use std::{
    fs::File,
    io,
    path::Path,
    thread,
    time::{Duration, Instant},
};

use rustix::{
    fs::{FlockOperation, flock},
    io::Errno,
};

const PAUSE: Duration = Duration::from_millis(50);

/// Locks a directory until the result is dropped. Returns `None` if another process has held the lock for as long as
/// `timeout`. If the file system does not support such locks, this succeeds without one.
pub fn lock(dir: &Path, timeout: Duration) -> io::Result<Option<File>> {
    let begun = Instant::now();
    let directory = File::open(dir)?;
    while flock(&directory, FlockOperation::NonBlockingLockExclusive) == Err(Errno::WOULDBLOCK) {
        if begun.elapsed() >= timeout {
            return Ok(None);
        }
        thread::sleep(PAUSE);
    }
    Ok(Some(directory))
}
