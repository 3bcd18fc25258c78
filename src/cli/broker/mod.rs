//! `kraftd broker`: commands about the brokers of a running cluster.

mod can_stop;
mod list;
mod unregister;

use kraftd::failure::Outcome;

use super::moves::{self, maintain};

#[derive(clap::Subcommand)]
pub enum Command {
    /// List the registered brokers, including those that are down.
    List(list::Arguments),
    /// Exit with 0 if these brokers can stop now: no partition goes offline or falls below min.insync.replicas, and the
    /// quorum keeps its majority.
    CanStop(can_stop::Arguments),
    /// Move the leaders off a broker, and keep them off until `resume`. Its replicas stay.
    Maintain(maintain::Arguments),
    /// Move all replicas off a broker, and place no new ones there until --cancel.
    Drain(Box<moves::Drain>),
    /// End the maintenance of a broker, and return its leaders.
    Resume(maintain::Arguments),
    /// Remove a stopped broker that has no replicas.
    Unregister(unregister::Arguments),
}

pub fn run(command: &Command) -> Outcome {
    match command {
        Command::List(arguments) => list::run(arguments),
        Command::CanStop(arguments) => can_stop::run(arguments),
        Command::Maintain(arguments) => maintain::maintain(arguments),
        Command::Drain(arguments) => moves::drain(arguments),
        Command::Resume(arguments) => maintain::resume(arguments),
        Command::Unregister(arguments) => unregister::run(arguments),
    }
}
