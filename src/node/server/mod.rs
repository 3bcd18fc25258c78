//! The I/O layer of a node: sockets, threads and the clock.
//!
//! A node has three main threads. `controller` ([`node`]) owns all state, `disk` ([`disk`]) owns the log, and
//! `net` runs tokio, with one task per connection ([`connection`]) and two per peer ([`peers`]).
//! The other threads reach the controller only through the [`inbox`], which lends it to them for quick inputs.
//! Snapshots are plain files, which further threads read and write ([`snapshots`]).

mod clock;
mod connection;
mod disk;
mod error;
mod history;
pub mod http;
mod inbox;
mod input;
mod load;
pub mod metrics;
mod network;
mod node;
mod options;
mod peer_responses;
mod peers;
mod preflight;
mod prober;
mod quick;
mod replies;
mod reports;
pub mod runtime;
pub mod security;
pub mod signals;
mod snapshots;
mod start;
pub mod status;
mod watches;

use std::io;

pub use connection::listener;
pub use error::StartError;
use rustix::fs::fstat;
pub use start::{check, run, run_monitored, take_over};
use tracing::Level;

use crate::console;

/// Reports the reason and ends the process with exit code 1. Used where it would be unsafe to continue.
pub fn die(reason: &str) -> ! {
    report(&format!("kraftd stops: {reason}"));
    console::flush();
    std::process::exit(1);
}

/// Reports why the process ends, both in the log and on standard error, where users and scripts look. If both
/// lead to the same place, or if logging is not set up yet, the reason appears only once.
pub fn report(reason: &str) {
    tracing::error!("{reason}");
    if !(tracing::enabled!(Level::ERROR) && leads_to_one_place()) {
        console::complain_at(Level::ERROR, format_args!("{reason}"));
    }
}

/// Tells systemd that the node has started, if a unit waits for that. A start must not wait for a leader, because the
/// other voters may start later.
pub fn announce_start() {
    if let Err(error) = sd_notify::notify(&[sd_notify::NotifyState::Ready]) {
        tracing::warn!("cannot tell systemd that this node has started: {error}");
    }
}

/// Whether standard output and standard error are the same terminal, file or pipe.
fn leads_to_one_place() -> bool {
    match (fstat(io::stdout()), fstat(io::stderr())) {
        (Ok(out), Ok(error)) => (out.st_dev, out.st_ino) == (error.st_dev, error.st_ino),
        _ => false,
    }
}
