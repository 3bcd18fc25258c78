//! kraftd, a native replacement for Apache Kafka's KRaft controllers.
//!
//! This crate adds the I/O to the deterministic core (`core.rs`). The modules are listed in reading order.
//! docs/ARCHITECTURE.md gives an overview.

pub use kraftd_core::{
    controller, keys, metadata, meters, properties, protocol, raft, security, stopping, stored,
    time, words,
};

pub mod console;

pub mod files;

pub mod procfs;

pub mod log;

pub mod driver;

pub mod config;

pub mod transport;

pub mod client;

pub mod inspect;

pub mod history;

pub mod status;

pub mod server;

pub mod supervisor;

pub mod chaos;
