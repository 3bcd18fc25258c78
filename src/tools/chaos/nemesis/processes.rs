//! Faults of the processes of nodes.

use kraftd_protocol::NodeId;
use rustix::process::Signal;

use super::Nemesis;
use crate::chaos::{error::Result, fault::Action};

impl Nemesis<'_> {
    pub(super) fn hit_processes(&mut self, ids: &[NodeId], action: Action) -> Result<()> {
        if action == Action::Stop {
            // Several nodes stop at the same time.
            ids.iter()
                .for_each(|id| self.cluster.node(*id).ask_to_stop());
        }
        for id in ids {
            let node = self.cluster.node(*id);
            match action {
                Action::Pause => node.signal(Signal::STOP),
                Action::Stop => node.stop()?,
                Action::Restart => {
                    node.stop()?;
                    node.start()?;
                    self.settle()?;
                }
                _ => node.kill(),
            }
        }
        Ok(())
    }

    /// Resumes a node, or starts it.
    pub(super) fn restore_process(&mut self, id: NodeId) -> Result<()> {
        let node = self.cluster.node(id);
        node.signal(Signal::CONT);
        node.start()
    }
}
