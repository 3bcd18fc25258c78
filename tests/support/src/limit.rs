//! Gives a time limit to waits that have none of their own: for the end of a process, or for its output.

use std::{
    io::{self, Write},
    panic::Location,
    process::{self, Child, Command, ExitStatus, Output},
    sync::mpsc::{self, RecvTimeoutError},
    thread,
    time::Duration,
};

use kraftd::procfs;
use rustix::process::{Signal, getpid, kill_process};

/// Enough for a download or a build on a busy machine.
pub const LIMIT: Duration = Duration::from_secs(600);

/// How long a wait may continue after its processes were killed.
const AFTER_KILL: Duration = Duration::from_secs(30);

/// [`Command::output`] and [`Command::status`] with a time limit.
pub trait RunInTime {
    fn output_in_time(&mut self) -> io::Result<Output>;
    fn status_in_time(&mut self) -> io::Result<ExitStatus>;
}

/// [`Child::wait`] with a time limit.
pub trait WaitInTime {
    fn wait_in_time(&mut self) -> io::Result<ExitStatus>;
}

impl RunInTime for Command {
    #[track_caller]
    fn output_in_time(&mut self) -> io::Result<Output> {
        in_time(|| self.output())
    }

    #[track_caller]
    fn status_in_time(&mut self) -> io::Result<ExitStatus> {
        in_time(|| self.status())
    }
}

impl WaitInTime for Child {
    #[track_caller]
    fn wait_in_time(&mut self) -> io::Result<ExitStatus> {
        in_time(|| self.wait())
    }
}

/// Like [`within`], with the usual limit.
#[track_caller]
pub fn in_time<T>(wait: impl FnOnce() -> T) -> T {
    within(LIMIT, wait)
}

/// Runs `wait`, and panics if it takes longer than `limit`. To end the wait, this kills every process that the test
/// program has started, so tests that run at that moment may fail, too.
#[track_caller]
pub fn within<T>(limit: Duration, wait: impl FnOnce() -> T) -> T {
    let failure = format!(
        "the wait at {} took more than {limit:?}",
        Location::caller()
    );
    let (waiting, has_ended) = mpsc::channel::<()>();
    let message = failure.clone();
    let watchdog = thread::spawn(move || {
        let outlasts = |time| has_ended.recv_timeout(time) == Err(RecvTimeoutError::Timeout);
        if !outlasts(limit) {
            return false;
        }
        kill_descendants();
        if outlasts(AFTER_KILL) {
            let _ = writeln!(io::stderr(), "{message}, and it cannot be ended");
            process::exit(101);
        }
        true
    });
    let result = wait();
    drop(waiting);
    assert!(!watchdog.join().expect("no panic"), "{failure}");
    result
}

/// Kills the children of this process, their children, and so on.
fn kill_descendants() {
    for pid in procfs::running_descendants(getpid()) {
        let _has_ended = kill_process(pid, Signal::KILL);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::process::new_command;

    #[test]
    #[should_panic(expected = "took more than 100ms")]
    fn a_wait_for_the_output_of_a_grandchild_ends() {
        let mut command = new_command("sh");
        command.args(["-c", "sleep 1000; true"]);
        let _killed = within(Duration::from_millis(100), || command.output_in_time());
    }
}
