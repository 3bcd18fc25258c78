//! The deterministic core of kraftd: it does no I/O, reads no clock, and takes its random numbers from a seed.
//!
//! The modules are listed in reading order. The three that matter most are at the top of `src`.

pub mod time;

pub mod words;

pub mod meters;

pub mod stopping;

#[path = "../protocol/mod.rs"]
pub mod protocol;

pub mod stored;

pub mod properties;

pub mod keys;

pub mod security;

#[path = "../raft/mod.rs"]
pub mod raft;

#[path = "../metadata/mod.rs"]
pub mod metadata;

pub mod controller;
