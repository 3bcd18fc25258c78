//! Tests how whole processes stop: controllers, nodes with both roles, and brokers. Most brokers are stand-ins,
//! and some are Java's Kafka. The rules are in `src/base/stopping.rs`, and `tests/core/scripts/stopping` tests them
//! without processes.
//!
//! By default, a few rounds of random signals are tested. To run more: `KRAFTD_STOP_ROUNDS=200 KRAFTD_SEED=7
//! cargo test --test it -- --nocapture random_signals`

mod broker;
mod cases;
mod cluster;
mod random;
