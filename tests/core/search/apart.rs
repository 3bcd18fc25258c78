//! A voter runs apart from the others for a while, and returns with a history of its own. It may stop. But the others
//! must go on, and no record may pass between the two histories.

use std::sync::Arc;

use kraftd::{
    protocol::NodeId,
    raft::{DiskJob, Raft},
};
use testing::{memory_log::MemoryLog, voters::first_voters};

use crate::search::{node::Node, quorum::Quorum, step::Step};

/// A day in 2026. The clocks of the other voters show 1970.
const LATER_MS: i64 = 1_780_000_000_000;

/// How a voter runs as the only one. Each start begins an epoch.
#[derive(Clone, Copy, Debug)]
pub enum Apart {
    /// It gets a new disk. If it never starts apart, it may still found a quorum beside the others.
    Founded { starts: u8 },
    /// It keeps its log, as with a restored copy of its directory.
    Restored { starts: u8 },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Stranger {
    Empty,
    WithRecords,
    /// It has continued the log of the others. They may elect it, and it is then checked like any leader.
    Continuing,
    Stopped,
}

impl Quorum {
    /// Returns the ways to run apart. They end in the epoch of the others, and beyond it.
    pub fn ways_apart(&self) -> [Apart; 3] {
        let third = match self.setting.is_dynamic {
            true => Apart::Founded { starts: 0 },
            false => Apart::Restored { starts: 1 },
        };
        [
            Apart::Founded { starts: 1 },
            Apart::Founded { starts: 2 },
            third,
        ]
    }

    /// Stops a voter, and gives it the disk that it has after it has run apart.
    pub fn run_apart(&mut self, id: NodeId, apart: Apart) {
        self.stop(id);
        if let Apart::Founded { .. } = apart {
            self.node(id).replace_disk();
            if self.setting.is_dynamic {
                let own = self.node(id).key();
                self.node(id).disk.log = MemoryLog::formatted(own, first_voters([own]));
            }
        }
        self.node(id).wall_clock_ms = LATER_MS;
        let mut alone = Quorum::of([self.node(id).clone()], Arc::clone(&self.setting));
        let (Apart::Founded { starts } | Apart::Restored { starts }) = apart;
        for _ in 0..starts {
            for step in [Step::Start, Step::Propose, Step::Kill] {
                alone.run(&step(id));
            }
        }
        *self.node(id) = alone.node(id).clone();
        self.node(id).stranger = Some(match apart {
            Apart::Restored { .. } if self.has_claims => Stranger::Continuing,
            Apart::Founded { starts: 0 } => Stranger::Empty,
            _ => Stranger::WithRecords,
        });
        self.rehash(id);
    }

    /// Makes a continuing stranger a member when it is elected.
    pub fn admit_if_elected(&mut self, id: NodeId) {
        let node = &self.nodes[&id];
        if node.stranger == Some(Stranger::Continuing)
            && node.raft.as_ref().is_some_and(Raft::is_leader)
        {
            self.node(id).stranger = None;
            self.has_new_history = true;
        }
    }
}

impl Node {
    /// Fails if a stranger changes its log together with other voters.
    pub fn check_apart(&self, job: &DiskJob) -> Result<(), String> {
        let writes = matches!(job, DiskJob::Append(_) | DiskJob::Truncate { .. });
        let leads_alone = |raft: &Raft| raft.is_leader() && raft.voters().size() == 1;
        let is_stranger = matches!(
            self.stranger,
            Some(Stranger::WithRecords | Stranger::Continuing)
        );
        match writes && is_stranger && !self.raft.as_ref().is_some_and(leads_alone) {
            true => Err(format!(
                "{} has run apart, and leads or follows the others",
                self.id
            )),
            false => Ok(()),
        }
    }
}
