//! Checks that a quorum recovers from whatever has happened, once all nodes run and every message arrives.

use std::sync::Arc;

use kraftd::{protocol::NodeId, raft::Raft};

use crate::search::{
    quorum::Quorum,
    step::{Left, Step},
};

/// The quorum must recover within this many rounds, in each of which the timers of the nodes fire.
const ROUNDS: usize = 20;
/// The leader's timers fire in one in this many rounds. It then resigns, because it seems to have heard from no other
/// voter.
const LEADER_WAITS_ONE_IN: usize = 5;
/// Far more steps than can follow from one.
const MAX_STEPS: usize = 10_000;

impl Quorum {
    /// Handles everything in flight, and lets time pass until every voter votes and a new record is committed.
    pub fn check_healing(&self) -> Result<(), String> {
        let mut quorum = self.clone();
        quorum.left = Left::NOTHING;
        quorum.names.clear();
        // In each round the timers of all nodes fire, so another node may well be elected.
        Arc::make_mut(&mut quorum.setting).keeps_leader = false;
        quorum.settle()?;
        for round in 1..=ROUNDS {
            for id in quorum.nodes.keys().copied().collect::<Vec<NodeId>>() {
                if quorum.has_perfect_double() {
                    return Ok(());
                }
                let runs = quorum.nodes[&id].raft.is_some();
                if runs && (!quorum.leads(id) || round % LEADER_WAITS_ONE_IN == 0) {
                    quorum.left.waits = 1;
                    quorum.take(&Step::Wait(id))?;
                    quorum.settle()?;
                }
            }
            if quorum.has_perfect_double() || quorum.is_well()? {
                return Ok(());
            }
        }
        Err(format!("it does not get well again: {}", quorum.roles()))
    }

    /// Takes steps until none is left, or until the limit at which the search ends, too.
    fn settle(&mut self) -> Result<(), String> {
        for _ in 0..MAX_STEPS {
            let Some(step) = self.steps().pop().filter(|_| !self.has_perfect_double()) else {
                return Ok(());
            };
            self.take(&step)?;
        }
        Err(format!("it does not come to rest: {}", self.roles()))
    }

    fn leads(&self, id: NodeId) -> bool {
        let raft = self.nodes[&id].raft.as_ref();
        raft.is_some_and(|raft| raft.is_leader())
    }

    fn is_well(&mut self) -> Result<bool, String> {
        let rafts = self.members().filter_map(|node| node.raft.as_ref());
        let all_vote = rafts.filter_map(Raft::amnesia).next().is_none();
        let ids = self.members().map(|node| node.id);
        let leaders: Vec<NodeId> = ids.filter(|id| self.leads(*id)).collect();
        let [leader] = leaders[..] else {
            return Ok(false);
        };
        let before = self.committed();
        self.left.proposals = 1;
        self.take(&Step::Propose(leader))?;
        self.settle()?;
        Ok(all_vote && self.committed() > before)
    }
}
