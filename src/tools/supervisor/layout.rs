//! Which of the two processes of a node with both roles has the id and the directories that its file names.

use std::path::Path;

use kraftd_base::words::shell_word;
use kraftd_node::{config::Identity, log::adopted::Adoption};

/// The broker's subdirectory of each log directory. There it is on the same disk, has the same owner, and is
/// deleted together with the log directory.
pub const BROKER_DIR: &str = "broker";

#[derive(Clone, Copy, Debug)]
pub enum Layout {
    /// The controller has them. The broker has a subdirectory of each, and this id or a derived one.
    New { broker_id: Option<i32> },
    /// The broker has them, because it had partitions before kraftd came.
    Adopted(Adoption),
}

impl Layout {
    pub fn of(adoption: Option<Adoption>) -> Layout {
        adoption.map_or(Layout::New { broker_id: None }, Layout::Adopted)
    }

    /// Returns the node with the id, the voters and the directory of its controller.
    pub fn controller(&self, node: &Identity) -> Identity {
        let mut controller = node.clone();
        if let Layout::Adopted(adoption) = self {
            controller.node_id = adoption.controller_id;
            controller.metadata_log_dir = adoption.controller_dir(&node.metadata_log_dir);
            controller.log_dirs = vec![controller.metadata_log_dir.clone()];
            for voter in &mut controller.voters {
                voter.id = adoption.renamed(voter.id, node.node_id);
            }
            if adoption.has_voters_in_log {
                // The file of a quorum that once was static may still list the voters of that time.
                let listed = controller.voters.drain(..).map(|it| (it.host, it.port));
                if controller.bootstrap_servers.is_empty() {
                    controller.bootstrap_servers.extend(listed);
                }
            }
        }
        controller
    }
}

/// Returns sentences that say how a Java node with both roles and with partitions comes to kraftd.
pub(crate) fn way_in(file: &Path, has_static_voters: bool) -> String {
    let file = shell_word(file.display());
    let (when, whom) = match has_static_voters {
        true => ("Stop all nodes with both roles", "each"),
        false => ("Stop one node at a time", "it"),
    };
    format!(
        "{when}, and run `kraftd adopt {file}` on {whom} before you start it with kraftd. That keeps all partitions in place. \
         `kraftd cluster adopt` does this for a whole cluster."
    )
}
