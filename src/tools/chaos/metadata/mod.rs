//! The workload that changes metadata, and its checker.

pub mod checker;
pub(super) mod requests;
pub mod workload;
