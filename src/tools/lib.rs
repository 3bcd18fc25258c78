//! What operators do to nodes and clusters. The commands in `src/cli` call these modules.
//!
//! The modules are listed in reading order.

#![warn(unreachable_pub)]

pub mod inspect;

pub mod failure;

pub mod plans;

pub mod supervisor;

pub mod machine;

pub mod mounts;

pub mod first_voters;

pub mod check;

pub mod voters;

pub mod adopt;

pub mod recover;

pub mod zookeeper;

pub mod chaos;
