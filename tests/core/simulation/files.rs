//! Draws a node's configuration file anew at each restart. Operators edit files, and templates differ between hosts.

use kraftd::{protocol::NodeId, stored::Standing};
use rand::RngExt;

use crate::simulation::{
    coverage::Mark,
    disks::is_sound,
    world::{Event, World},
};

/// How a file names the quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum File {
    Voters,
    BootstrapServers,
    Both,
}

impl World {
    /// Returns the file with which a node starts now. If a static voter lacks the list of voters, the operator restarts
    /// it after a while.
    pub fn draw_file(&mut self, id: NodeId) -> File {
        let (usual, opposite) = match self.plan.voters_in_log {
            true => (File::BootstrapServers, File::Voters),
            false => (File::Voters, File::BootstrapServers),
        };
        let life = self.node(id).life;
        if life == 0 || self.healed {
            return usual;
        }
        // A new disk often comes with a new file.
        let has_lost_data = !is_sound(&self.nodes[&id]);
        let file = match self.rng.random_range(0..if has_lost_data { 3 } else { 10 }) {
            0 => opposite,
            1 => File::Both,
            _ => usual,
        };
        if file == File::BootstrapServers && !self.plan.voters_in_log {
            self.node(id).lacks_voters = true;
            if has_lost_data {
                self.coverage.reach(Mark::LostDataAndVoterList);
            }
            let saved = self.nodes[&id].disk.log.saved_quorum_state();
            if saved.standing == Standing::Blank && saved.voted.is_some() {
                self.coverage.reach(Mark::BlankCandidateWithoutVoterList);
            }
            let us = self.rng.random_range(0..self.plan.down_ms * 1000);
            self.after(us, Event::Restart { node: id, life });
        }
        file
    }

    pub fn restart(&mut self, id: NodeId, life: u64) {
        if self.node(id).life == life {
            self.kill(id);
            self.start(id);
        }
    }
}
