//! What several tests and benchmarks share.
//!
//! With processes: [`cluster`] starts controllers of either kind and Java brokers, [`client`] sends them [`requests`],
//! and [`load`] sends messages through them. [`kafka`] downloads the jars of Kafka's releases.
//!
//! Without processes: [`quorum`] runs controllers in memory. Golden scripts ([`script`]) and random histories play
//! commands in a [`metadata_world`].

use std::{env, path::PathBuf};

pub mod broker;
pub mod busy_cluster;
pub mod certificates;
pub mod class_archive;
pub mod client;
pub mod cluster;
pub mod daemons;
pub mod helpers;
pub mod issuer;
pub mod kafka;
pub mod kept_partition;
pub mod limit;
pub mod load;
pub mod memory_log;
pub mod metadata_log;
mod metadata_moves;
mod metadata_processes;
pub mod metadata_requests;
mod metadata_restore;
pub mod metadata_text;
pub mod metadata_world;
pub mod monitors;
pub mod namespaces;
pub mod needs;
pub mod process;
pub mod programs;
pub mod proxy;
pub mod pulse;
pub mod quorum;
pub mod quorum_of_one;
pub mod requests;
pub mod rerun;
pub mod samples;
pub mod sandbox;
pub mod script;
pub mod secrets_api;
pub mod seeds;
pub mod stopwatch;
pub mod tokens;
pub mod users;
pub mod voters;
pub mod watcher;
pub mod zookeeper;

/// Returns the path of a file or folder in the repository.
pub fn repository(path: &str) -> PathBuf {
    let root = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
    let root = PathBuf::from(root).canonicalize();
    root.expect("the repository").join(path)
}

/// Returns the path of the program that Cargo has built for the running test or benchmark. `KRAFTD_BINARY` names
/// another one.
pub fn kraftd() -> PathBuf {
    let named = env::var_os("KRAFTD_BINARY").or_else(|| env::var_os("CARGO_BIN_EXE_kraftd"));
    named
        .expect("run this through Cargo, or set KRAFTD_BINARY")
        .into()
}
