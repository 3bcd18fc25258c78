//! `kraftd voter`: changes the voters of a dynamic quorum.

use kraftd::{
    console::say,
    failure::{Outcome, fail},
    protocol::{NodeId, Uuid},
    voters::{self, ANSWER_TIMEOUT},
    words::listed,
};

use super::target;

#[derive(clap::Subcommand)]
pub enum Command {
    /// Make a running controller a voter, as soon as it has caught up. Run this on its host.
    Add(target::Arguments),
    /// Remove a voter, unless the others would have no majority.
    Remove {
        /// The node id of the voter.
        id: i32,
        /// Remove it only if it has this directory id.
        #[arg(long, value_name = "ID", allow_hyphen_values = true)]
        directory_id: Option<Uuid>,
        #[command(flatten)]
        target: target::Arguments,
    },
}

pub fn run(command: &Command) -> Outcome {
    match command {
        Command::Add(target) => {
            let cluster = target.cluster_to_change("voter add", ANSWER_TIMEOUT)?;
            let Some((_, node)) = cluster.node.filter(|(_, it)| it.is_controller) else {
                return fail!("Specify the file of the new controller with -c FILE.");
            };
            match voters::add(cluster.target, &node)? {
                (id, true) => say!("Controller {id} is a voter."),
                (id, false) => say!("Controller {id} is a voter already, so nothing was changed."),
            }
        }
        Command::Remove {
            id,
            directory_id,
            target,
        } => {
            let cluster = target.cluster_to_change("voter remove", ANSWER_TIMEOUT)?;
            let (was_voter, remaining) =
                voters::remove(cluster.target, NodeId(*id), *directory_id)?;
            match was_voter {
                true => say!("Removed voter {id}."),
                false if directory_id.is_some() => say!(
                    "No voter has both the id {id} and that directory id, so nothing was changed."
                ),
                false => say!(
                    "Controller {id} is not a voter, so nothing was changed.\nThe ids of the voters are {}.",
                    listed(remaining)
                ),
            }
        }
    }
    Ok(())
}
