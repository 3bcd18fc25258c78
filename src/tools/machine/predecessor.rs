//! The earlier process of a node that is started again. Stop scripts do not wait for it, and neither does `kill`.
//! Java's slow start usually hides that.

use std::{
    path::Path,
    thread,
    time::{Duration, Instant},
};

use kraftd_base::stopping::{BROKER_TIMEOUT, CONTROLLER_TIMEOUT};
use kraftd_node::{log::directory, status};
use rustix::process::getpid;
use tracing::info;

use super::running_servers::{self, Kind, Process};
use crate::supervisor::{
    combined::{BROKER_FILE, CONTROLLER_FILE},
    directory_lock,
    nodes::POLL,
    stored_node::{NodeKind, StoredNode},
};

/// How long a kraftd may take to notice a signal.
const SIGNAL_TIMEOUT: Duration = Duration::from_secs(1);
/// How long to wait for a process that does not tell whether it is stopping. Java takes less time to start.
const SILENT_TIMEOUT: Duration = Duration::from_secs(5);

enum Predecessor {
    Gone,
    /// These processes must end. They may have unlocked the directory before they free their ports.
    Stopping(Vec<Process>),
    /// It runs, but a signal may reach it within this time.
    Runs(Duration),
}

/// Waits until a predecessor has ended, if it is stopping. If it keeps running, the start will report its lock.
pub fn wait_for_end(node: &StoredNode) {
    let Some(processes) = stopping(node) else {
        return;
    };
    let pids = Vec::from_iter(
        processes
            .iter()
            .map(|it| it.pid.as_raw_nonzero().to_string()),
    );
    info!(
        "waiting for the previous processes of this node, which are stopping. To end them at once, run: kill -9 {}",
        pids.join(" ")
    );
    let (began, dir) = (Instant::now(), node.controller_dir());
    while (processes.iter().any(Process::runs) || is_locked(&dir))
        && began.elapsed() < BROKER_TIMEOUT + CONTROLLER_TIMEOUT
    {
        thread::sleep(POLL);
    }
}

/// Whether a start would wait for a predecessor.
pub fn is_stopping(node: &StoredNode) -> bool {
    stopping(node).is_some()
}

fn stopping(node: &StoredNode) -> Option<Vec<Process>> {
    let began = Instant::now();
    loop {
        match find(node) {
            Predecessor::Stopping(processes) => return Some(processes),
            Predecessor::Runs(limit) if began.elapsed() < limit => thread::sleep(POLL),
            Predecessor::Runs(_) | Predecessor::Gone => return None,
        }
    }
}

fn find(node: &StoredNode) -> Predecessor {
    let dir = node.controller_dir();
    let generated = [CONTROLLER_FILE, BROKER_FILE].map(|name| dir.join(name).canonicalize().ok());
    if generated.iter().any(Option::is_some) {
        // A supervisor holds this lock until it begins to stop.
        if matches!(directory_lock::lock(&dir, Duration::ZERO), Ok(None)) {
            return Predecessor::Runs(SIGNAL_TIMEOUT);
        }
        let halves = halves(|file| {
            file.canonicalize()
                .is_ok_and(|it| generated.contains(&Some(it)))
        });
        if !halves.is_empty() {
            return Predecessor::Stopping(halves);
        }
    }
    if !is_locked(&dir) {
        return match node.kind == NodeKind::Java && is_used_by_java(&dir) {
            true => Predecessor::Runs(SILENT_TIMEOUT),
            false => Predecessor::Gone,
        };
    }
    let holder = directory::holder(&dir).and_then(rustix::process::Pid::from_raw);
    match status::ask(&dir, SIGNAL_TIMEOUT) {
        Ok(it) if it.is_stopping => {
            Predecessor::Stopping(Vec::from_iter(holder.and_then(running_servers::process)))
        }
        Ok(_) => Predecessor::Runs(SIGNAL_TIMEOUT),
        Err(_) => Predecessor::Runs(SILENT_TIMEOUT),
    }
}

/// Returns the supervised processes that run from one of the generated files, and their supervisors.
fn halves(is_generated: impl Fn(&Path) -> bool) -> Vec<Process> {
    let all = running_servers::all();
    let is_half = |process: &&Process| {
        let file = process.server.as_ref().map(|it| &it.file);
        process.is_supervised(&all)
            && file.is_some_and(|it| {
                (it.ends_with(CONTROLLER_FILE) || it.ends_with(BROKER_FILE)) && is_generated(it)
            })
    };
    let halves = all.iter().filter(is_half);
    let with_supervisors = halves
        .flat_map(|it| [Some(it), it.supervisor(&all)])
        .flatten();
    let others = with_supervisors.filter(|it| it.pid != getpid());
    others
        .filter_map(|it| running_servers::process(it.pid))
        .collect()
}

fn is_locked(dir: &Path) -> bool {
    directory::is_in_use(dir).unwrap_or_default()
}

/// Java unlocks the directory before its controller has stopped.
fn is_used_by_java(dir: &Path) -> bool {
    running_servers::using(dir).any(|it| it.kind == Kind::Java)
}
