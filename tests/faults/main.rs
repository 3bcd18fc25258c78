//! Real processes under faults: three controllers and two Java brokers, each on a host of its own (a network
//! namespace). A seed decides the plan of kills, pauses, partitions, and full or damaged disks. The responses that
//! concurrent clients get are checked against the committed log and by Porcupine.
//!
//! By default every kind of fault happens once. For a longer run:
//! `KRAFTD_CHAOS_SECONDS=3600 KRAFTD_SEED=7 cargo test --test faults -- --nocapture survive`

mod checker;
mod finder;
mod hand_over;
mod history;
mod nemesis;
mod network;
mod observer;
mod plan;
mod porcupine;
mod readiness;
mod report;
mod run;
mod sandbox;
mod silence;
mod workload;

use std::env;

use testing::{helpers, kafka};

/// Returns the number in an environment variable, or `usual` if it is not set.
fn variable(name: &str, usual: u64) -> u64 {
    let Ok(value) = env::var(name) else {
        return usual;
    };
    let number = value.parse();
    number.unwrap_or_else(|_| panic!("{name}={value} is no number"))
}

#[test]
fn real_processes_survive_the_faults_of_a_seed() {
    // Nothing can be downloaded inside the sandbox.
    helpers::classpath_with_helpers(kafka::RELEASE);
    porcupine::build();
    let status = sandbox::run("run_faults_in_the_sandbox");
    let seed = variable("KRAFTD_SEED", 1);
    let seconds = variable("KRAFTD_CHAOS_SECONDS", 0);
    assert!(
        status.success(),
        "run it again with KRAFTD_CHAOS_SECONDS={seconds} KRAFTD_SEED={seed} cargo test --test \
         faults -- --nocapture survive"
    );
}

#[test]
#[ignore = "the other test runs it"]
fn run_faults_in_the_sandbox() {
    if sandbox::enter() {
        run::run(
            variable("KRAFTD_SEED", 1),
            variable("KRAFTD_CHAOS_SECONDS", 0),
        );
    }
}
