//! Runs a cluster of its own under faults, and checks what its clients were told (`kraftd chaos`, docs/CHAOS.md).
//!
//! [`host::supervise`] is the entry point. It runs the user's programs, and starts [`run::run`] in a [sandbox].
//! A [plan] or the
//! [user's program](inject) chooses the faults, and the [nemesis] injects them. Meanwhile two workloads write a
//! [history]. At the end, a checker for each compares it with what the cluster has kept.
//!
//! Each module uses only those that are listed before it.

mod error;

pub mod fault;

pub mod sandbox;

mod slow_router;

pub mod network;

pub mod options;

pub mod settings;

pub mod plan;

mod link;

mod relay;

mod disk;

mod node;

pub mod finder;

pub mod history;

pub mod verdict;

mod observer;

mod recoveries;

mod cluster;

mod java_clients;

mod metadata;

mod messages;

mod aim;

mod nemesis;

pub mod inject;

mod program;

pub mod host;

mod checks;

mod report;

pub mod stored;

pub mod run;

pub mod day;

pub use error::ChaosError;
pub use options::FIRST_BROKER;
