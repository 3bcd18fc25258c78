//! What may happen to a quorum, and how often.

use std::fmt;

use kraftd::protocol::NodeId;

use crate::search::apart::Apart;

/// A step of the search. Events happen in the order in which they were caused, unless a step says otherwise.
#[derive(Clone, Debug)]
pub enum Step {
    /// The next event happens: a message arrives, or a disk has written what it was given.
    Next,
    /// The next event happens, and its node loses power after this many of the saves that follow.
    NextInterrupted(usize),
    /// The next event is delayed until it is released, if ever.
    Delay,

    // The steps from here on are possible only when no event is left.
    /// The delayed message with this index arrives.
    Release(usize),
    /// The same, but the message may arrive again.
    Repeat(usize),
    /// The node's disk writes again.
    Resume(NodeId),
    Start(NodeId),
    /// The clock of the node jumps: its requests time out, and its timers fire.
    Wait(NodeId),
    /// The process ends. What it has written but not synced survives.
    Kill(NodeId),
    /// The node loses power, and with it everything that was not synced.
    CutPower(NodeId),
    /// The node's disk is replaced by a blank one.
    LoseDisk(NodeId),
    /// The last batch is lost because a bit has flipped.
    LoseLastBatch(NodeId),
    /// The node runs as the only voter for a while.
    RunApart(NodeId, Apart),
    /// The first node is asked to remove the second from the voters, or to add it.
    AddOrRemove(NodeId, NodeId),
    Propose(NodeId),
    /// The node is cut off from all others until `Step::Connect`.
    CutOff(NodeId),
    Connect(NodeId),
    /// The name of the second node leads the first node to the third.
    Mislead(NodeId, NodeId, NodeId),
    /// A node that is no voter requests a vote from this one.
    AskedByStranger(NodeId),
    /// The connection of the first node to the second breaks, although the second one runs.
    Disconnect(NodeId, NodeId),
}

/// How often each kind of unusual step may still happen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Left {
    pub proposals: u8,
    pub delays: u8,
    pub waits: u8,
    pub crashes: u8,
    pub lost_disks: u8,
    pub runs_apart: u8,
    pub changes: u8,
    pub repeats: u8,
    pub cuts: u8,
    pub wrong_names: u8,
    pub strangers: u8,
    pub broken_connections: u8,
}

impl Left {
    pub const NOTHING: Left = Left {
        proposals: 0,
        delays: 0,
        waits: 0,
        crashes: 0,
        lost_disks: 0,
        runs_apart: 0,
        changes: 0,
        repeats: 0,
        cuts: 0,
        wrong_names: 0,
        strangers: 0,
        broken_connections: 0,
    };

    pub fn spend(&mut self, step: &Step) {
        let spent = match step {
            Step::Next | Step::Release(_) | Step::Resume(_) => return,
            Step::Start(_) | Step::Connect(_) => return,
            Step::Delay => &mut self.delays,
            Step::CutOff(_) => &mut self.cuts,
            Step::Mislead(..) => &mut self.wrong_names,
            Step::Repeat(_) => &mut self.repeats,
            Step::Wait(_) => &mut self.waits,
            Step::NextInterrupted(_) | Step::Kill(_) | Step::CutPower(_) => &mut self.crashes,
            Step::LoseDisk(_) | Step::LoseLastBatch(_) => &mut self.lost_disks,
            Step::RunApart(..) => &mut self.runs_apart,
            Step::AddOrRemove(..) => &mut self.changes,
            Step::Propose(_) => &mut self.proposals,
            Step::AskedByStranger(_) => &mut self.strangers,
            Step::Disconnect(..) => &mut self.broken_connections,
        };
        *spent -= 1;
    }
}

impl fmt::Display for Left {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        let counts = [
            (self.proposals, "new records"),
            (self.delays, "delays"),
            (self.waits, "timeouts"),
            (self.crashes, "crashes"),
            (self.lost_disks, "lost disks"),
            (self.runs_apart, "voters that run apart"),
            (self.changes, "changes of voters"),
            (self.repeats, "repeated messages"),
            (self.cuts, "nodes cut off"),
            (self.wrong_names, "names that lead elsewhere"),
            (self.strangers, "strangers"),
            (self.broken_connections, "broken connections"),
        ];
        let counts = counts.iter().filter(|(count, _)| *count > 0);
        let counts: Vec<String> = counts
            .map(|(count, what)| format!("{what}: {count}"))
            .collect();
        f.write_str(&counts.join(", "))
    }
}
