//! `kraftd partition`

mod elect;
mod list;

use kraftd::failure::Outcome;

#[derive(clap::Subcommand)]
pub enum Command {
    /// List partitions with their leaders, replicas and problems. Several conditions select the partitions that meet
    /// any.
    List(list::Arguments),
    /// Let older copies lead the partitions that wait for a lost disk. This loses the messages that those copies lack.
    Elect(elect::Arguments),
}

pub fn run(command: &Command) -> Outcome {
    match command {
        Command::List(arguments) => list::run(arguments),
        Command::Elect(arguments) => elect::run(arguments),
    }
}
