//! kraftd, a native replacement for Apache Kafka's KRaft controllers.
//!
//! The modules are listed in reading order. docs/ARCHITECTURE.md gives an overview.

pub mod time;

pub mod words;

pub mod meters;

pub mod stopping;

pub mod console;

pub mod protocol;

pub mod stored;

pub mod properties;

pub mod keys;

pub mod security;

pub mod raft;

pub mod metadata;

pub mod controller;

pub mod log;

pub mod driver;

pub mod config;

pub mod server;

pub mod client;

pub mod cli;
