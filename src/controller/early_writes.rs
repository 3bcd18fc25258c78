//! Holds the writes that reach a leader between its election and its activation. Kafka refuses them, and their senders
//! retry after a pause. Here they share the commit of the activation's records, which saves a round trip and a sync.

use std::mem;

use kraftd_base::time::{Now, Time};
use kraftd_protocol::{ErrorCode, api::Request};

use super::{
    Controller,
    caller::{Caller, ReplyTo},
    wrong_controller,
};

/// How long writes are held. If the activation takes longer, their senders should try other nodes.
const MAX_HOLD_MS: u64 = 500;
/// The most writes that are held. Further ones are refused, as in Kafka.
const MAX_WRITES: usize = 100;
/// Once the first batch has this many records, the remaining writes take turns with the requests of the quorum.
const MAX_RECORDS: i64 = 100;

#[derive(Default)]
pub(super) struct EarlyWrites {
    writes: Vec<(Caller, ReplyTo, Request)>,
    deadline: Option<Time>,
}

impl EarlyWrites {
    pub(super) fn has_room(&self) -> bool {
        self.writes.len() < MAX_WRITES
    }

    pub(super) fn hold(&mut self, now: Now, caller: Caller, reply_to: ReplyTo, request: Request) {
        self.deadline.get_or_insert(now.time.plus_ms(MAX_HOLD_MS));
        self.writes.push((caller, reply_to, request));
    }

    pub(super) fn deadline(&self) -> Option<Time> {
        self.deadline
    }
}

impl Controller {
    /// Serves the held writes if this node has become active. Refuses them if it has not done so in time.
    pub(super) fn release_early_writes(&mut self, now: Now) {
        let has_time = self.early_writes.deadline > Some(now.time);
        if self.is_activating() && has_time {
            return;
        }
        let log_end = self.raft.end_offset();
        for (caller, reply_to, request) in mem::take(&mut self.early_writes).writes {
            match &mut self.active {
                Some(active)
                    if active.accumulator.next_offset(log_end) > log_end.plus(MAX_RECORDS) =>
                {
                    active.held.hold(now, caller, reply_to, request);
                }
                Some(_) => self.serve(now, &caller, reply_to, request),
                None => {
                    let message = wrong_controller(self.leader);
                    let refusal = reply_to.fail(&request, ErrorCode::NOT_CONTROLLER, &message);
                    self.effects.push_back(refusal);
                }
            }
        }
    }

    /// Returns whether this node is elected, but has not committed a record of its epoch yet.
    pub(super) fn is_activating(&self) -> bool {
        self.raft.is_leader() && !self.is_active()
    }
}
