//! kraftd, a native replacement for Apache Kafka's KRaft controllers.
//!
//! kraftd is meant to be used as a program. This library exists for its commands, tests and benchmarks, and is not
//! published. Any of its paths may change.
//!
//! Each folder in `src`, except `cli`, is a crate. This file names what they offer, in reading order.
//! docs/ARCHITECTURE.md explains how they fit together.

// The core makes every decision. It does no I/O, reads no clock, and takes its random numbers from a seed.

pub use kraftd_base::{keys, meters, properties, stopping, time, words};

pub use kraftd_protocol as protocol;

pub use kraftd_security as security;

pub use kraftd_raft::{self as raft, stored};

pub use kraftd_metadata as metadata;

pub use kraftd_controller as controller;

// A node surrounds the core with a disk, a network, a clock and threads.

pub use kraftd_node::{
    client, complain, config, console, driver, files, history, installation, log, procfs, say,
    server, status, transport,
};

// The tools are what operators do to nodes and clusters.

pub use kraftd_tools::{
    adopt, chaos, check, fail, failure, first_voters, inspect, machine, mounts, plans, recover,
    supervisor, voters, zookeeper,
};
