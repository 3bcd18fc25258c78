//! kraftd, a native replacement for Apache Kafka's KRaft controllers.
//!
//! This crate has what operators do to nodes and clusters, in reading order. It also exports the modules of the node
//! and of the core. docs/ARCHITECTURE.md gives an overview.

pub use kraftd_node::*;

pub mod inspect;

pub mod failure;

pub mod plans;

pub mod supervisor;

pub mod machine;

pub mod first_voters;

pub mod check;

pub mod adopt;

pub mod recover;

pub mod zookeeper;

pub mod chaos;
