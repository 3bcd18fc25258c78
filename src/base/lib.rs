//! What all other crates share. Like the whole core, it does no I/O and reads no clock.

#![warn(unreachable_pub)]

#[cfg(not(target_os = "linux"))]
compile_error!("kraftd runs only on Linux. Use a Linux container or virtual machine.");

pub mod keys;
pub mod meters;
pub mod properties;
pub mod stopping;
pub mod time;
pub mod words;
