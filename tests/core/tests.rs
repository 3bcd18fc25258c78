//! Tests of the deterministic core. They start no process, and a seed or a script determines each run.
//!
//! `cargo test` runs the quick ones, with a few seeds. `cargo test-optimised --test core` runs all.

mod controller {
    mod access;
    mod api_document;
    mod batches;
    mod departures;
    mod empty_brokers;
    pub mod envelope;
    mod fencing;
    mod first_sessions;
    mod limits;
    mod many_brokers;
    mod measurements;
    mod never_emits;
    mod overload;
    mod read_your_writes;
    mod steps;
    mod transactions;
    mod whole;
}

mod driver {
    mod disk;
}

mod metadata {
    mod bank;
    mod configs;
    mod features;
    mod image;
    mod indexes;
    mod planner;
    mod properties;
    mod reassignments;
    mod scripts;
    pub mod support;
}

mod raft {
    mod alone;
    mod scripts;
}

mod keystores;
mod messages;
mod search;
mod simulation;
mod stopping_scripts;

use testing::{broker, metadata_world, quorum, script};

/// Returns how many seeds or cases a random test runs. Without optimisation, each takes about ten times as long.
fn case_count(usual: u64) -> u64 {
    if cfg!(optimised) {
        usual
    } else {
        usual.div_ceil(60)
    }
}
