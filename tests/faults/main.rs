//! Real processes under faults. Most tests run `kraftd chaos`; the others measure single faults with its network.
//!
//! By default every kind of fault happens once. For a longer run:
//! `KRAFTD_CHAOS_SECONDS=3600 KRAFTD_SEED=7 cargo test-optimised --test faults -- --ignored --nocapture survive`

mod chaos;
mod edn;
mod half_broken;
mod hand_over;
mod network;
mod porcupine;
mod readiness;
mod sandbox;
mod silence;
mod twins;

use std::env;

/// Returns the number in an environment variable, or `usual` if it is not set.
fn variable(name: &str, usual: u64) -> u64 {
    let Ok(value) = env::var(name) else {
        return usual;
    };
    let number = value.parse();
    number.unwrap_or_else(|_| panic!("{name}={value} is no number"))
}
