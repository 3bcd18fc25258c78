//! The replicated state machine of the cluster's metadata. It does no I/O, and has one file or folder per domain.
//!
//! Each request is handled by a function `handle(&State, &mut Cx, &Request) -> Result<Outcome, ApiError>`. It does
//! not change the state, but returns the records to append. (It may update the unreplicated
//! [`LeaderState`].) Only [`State::replay`] changes a state: on the active controller, on standbys, and
//! when a snapshot is loaded. Corresponds to `org.apache.kafka.controller` (the `*ControlManager` classes) and
//! `org.apache.kafka.image`.

#![warn(unreachable_pub)]

mod broker_quirks;
mod leader_state;
mod outcome;
mod state;

pub mod access;
pub mod activation;
pub mod brokers;
pub mod changes;
pub mod configs;
pub mod controllers;
pub mod describe_cluster;
pub mod features;
pub mod health;
mod image;
pub mod moves;
pub mod overview;
pub mod partitions;
pub mod producer_ids;
pub mod replaced_leaders;
pub mod restore;
pub mod topics;

pub use image::StateLoader;
pub use leader_state::LeaderState;
pub use outcome::{ApiError, Cx, MAX_RECORDS_PER_USER_OP, Options, Outcome, random_uuid};
pub use state::{ReplayError, ReplayHook, State, Transaction};
