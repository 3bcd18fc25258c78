//! The workload that changes metadata, and its checker.

pub(super) mod checker;
pub(super) mod requests;
pub(super) mod workload;
