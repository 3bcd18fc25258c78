//! The deterministic core of kraftd: it does no I/O, reads no clock, and takes its random numbers from a seed.
//!
//! It is a crate of its own (`core/Cargo.toml`), so that the build of the tests can optimise it alone. `lib.rs` exports
//! its modules again. They are listed in reading order.

pub mod time;

pub mod words;

pub mod meters;

pub mod stopping;

pub mod protocol;

pub mod stored;

pub mod properties;

pub mod keys;

pub mod security;

pub mod raft;

pub mod metadata;

pub mod controller;
