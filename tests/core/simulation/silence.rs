//! Followers notice a leader that has stopped answering (`server/peers/silence.rs`): its process is paused, or the
//! network is cut.

use kraftd::{
    protocol::{NodeId, api::Request},
    time::Time,
};
use rand::Rng;

use crate::simulation::{
    coverage::Mark,
    nemesis::Fault,
    node::Asker,
    world::{Event, World},
};

/// As in the server.
const PART_OF_REQUEST_TIMEOUT: u64 = 5;

/// Until the faults end, one in this many late responses counts as silence although the leader is alive.
const MISTAKEN_ONE_IN: u32 = 20;

impl World {
    /// Schedules the moment at which the response to a Fetch is late.
    pub fn watch_for_silence(&mut self, of: Asker, reached: NodeId, request: &Request) {
        if let Request::Fetch(fetch) = request {
            let held_ms = fetch.max_wait_ms as u64;
            let late_ms = held_ms + self.plan.request_timeout_ms / PART_OF_REQUEST_TIMEOUT;
            self.after(late_ms * 1_000, Event::Late { of, reached });
        }
    }

    pub fn on_late(&mut self, of: Asker, reached: NodeId) {
        let now = self.now;
        let asker = self.node(of.node);
        let Some(peer) = asker.pending.get(&of.id).copied() else {
            return;
        };
        if asker.life != of.life {
            return;
        }
        let asked = self.node(reached);
        let is_paused = asked.paused_until.is_some_and(|until| until > now);
        let is_silent = asked.dark || is_paused || self.network.are_apart(of.node, reached);
        // If nothing is wrong but that the leader is busy, it answers on its network thread.
        let is_only_busy = self.plan.faults.keys().all(|fault| *fault == Fault::Rush);
        let is_mistaken = !is_only_busy && self.rng.random_ratio(1, MISTAKEN_ONE_IN);
        let is_healed = now >= Time(self.plan.faults_until_ms * 1000);
        if is_silent || (is_mistaken && !is_healed) {
            if is_silent {
                self.coverage.reach(Mark::LeaderSilent);
            }
            self.with(of.node, of.life, |core, now| core.on_silence(now, peer));
        }
    }
}
