//! What all other crates share. Like the whole core, it does no I/O and reads no clock.

pub mod keys;
pub mod meters;
pub mod properties;
pub mod stopping;
pub mod time;
pub mod words;
