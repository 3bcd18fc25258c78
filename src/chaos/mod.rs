//! Runs a cluster of its own under faults, and checks what its clients were told (`kraftd chaos`, docs/CHAOS.md).
//!
//! [`run::run`] is the entry point. It must run in the process that [`sandbox::Sandbox::enclose`] starts. A [plan] or the
//! [user's program](inject) chooses the faults, and the [nemesis] injects them. Meanwhile two workloads write a [history].
//! At the end, a checker for each compares it with what the cluster has kept.
//!
//! Each module uses only those that are listed before it.

mod error;

pub mod fault;

pub mod sandbox;

pub mod options;

pub mod plan;

pub mod network;

mod node;

mod disk;

pub mod finder;

pub mod history;

pub mod verdict;

mod observer;

mod cluster;

mod java_clients;

mod metadata;

mod messages;

mod aim;

mod nemesis;

pub mod inject;

mod program;

mod checks;

mod report;

pub mod run;

pub mod day;

pub use cluster::{FIRST_BROKER, PLACING_KEYS};
pub use error::ChaosError;
