//! Lets time pass: timers fire, requests time out, and slow disks finish.

use kraftd::{
    protocol::NodeId,
    raft::{Raft, SendError},
    time::Time,
};

use super::World;

impl World {
    pub fn suspend(&mut self, id: NodeId, ms: u64) {
        self.node(id).ahead_us += ms * 1000;
    }

    pub fn advance(&mut self, ms: u64) {
        let end = self.time.plus_ms(ms);
        loop {
            self.settle();
            let due = self.nodes.values().filter_map(|node| {
                let deadline = node.raft.as_ref().and_then(Raft::deadline);
                let deadline = deadline.map(|at| Time(at.0.saturating_sub(node.ahead_us)));
                let timeouts = node.pending.values().map(|(_, ends)| *ends);
                let next = deadline.into_iter().chain(timeouts).min();
                node.saves_until.or(next)
            });
            let Some(next) = due.min().filter(|next| *next <= end) else {
                break;
            };
            self.time = self.time.max(next);
            self.expire();
            for id in self.nodes.keys().copied().collect::<Vec<_>>() {
                if self.is_still_saving(id) {
                    continue;
                }
                let now = self.now(id);
                let deadline = self.node(id).raft.as_ref().and_then(Raft::deadline);
                if deadline.is_some_and(|at| at <= now.time) {
                    self.with(id, |raft, now| raft.on_timeout(now));
                }
            }
        }
        self.time = end;
    }

    /// Returns whether a node waits for its slow disk. If the wait has just ended, the node goes on.
    fn is_still_saving(&mut self, id: NodeId) -> bool {
        let time = self.time;
        let node = self.node(id);
        if node.saves_until.take_if(|until| *until <= time).is_some() {
            let (took_ms, inbox) = (node.save_ms, std::mem::take(&mut node.inbox));
            self.with(id, |raft, _| raft.on_state_saved(took_ms));
            self.next.extend(inbox);
        }
        self.node(id).saves_until.is_some()
    }

    pub fn slow_saves(&mut self, id: NodeId, ms: u64) {
        self.node(id).save_ms = ms;
    }

    /// Lets time pass until a node is elected, and holds its links before it sends anything as the leader.
    pub fn await_leader(&mut self, most_ms: u64) {
        const STEP_MS: u64 = 50;
        let end = self.time.plus_ms(most_ms);
        self.awaits_leader = true;
        while self.awaits_leader && self.time < end {
            self.advance(STEP_MS);
        }
        self.awaits_leader = false;
    }

    fn expire(&mut self) {
        let time = self.time;
        let mut expired = Vec::new();
        for (id, node) in self
            .nodes
            .iter()
            .filter(|(_, node)| node.saves_until.is_none())
        {
            let pending = node.pending.iter();
            let over = pending.filter(|(_, (_, ends))| *ends <= time);
            expired.extend(over.map(|(request, (to, _))| (*id, *request, *to)));
        }
        for (id, request, to) in expired {
            self.fail(id, request, to, SendError::TimedOut);
        }
        self.settle();
    }
}
