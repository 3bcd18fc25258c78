//! The workload that changes metadata, and its checker.

pub mod checker;
mod requests;
pub mod workload;
