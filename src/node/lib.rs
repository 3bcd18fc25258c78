//! A controller node: the disk, the network, the clock and the threads around the deterministic core.
//!
//! The modules are listed in reading order.

#![warn(unreachable_pub)]

pub mod console;

pub mod files;

pub mod installation;

pub mod procfs;

pub mod log;

pub mod driver;

pub mod beans;

pub mod config;

pub mod transport;

pub mod client;

pub mod history;

pub mod status;

pub mod server;
