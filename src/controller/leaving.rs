//! Permits a broker in a controlled shutdown to stop as soon as the other brokers know the new leaders.
//!
//! In Kafka, it waits for a heartbeat of each other broker, and then for its own next one: two rounds of up to two seconds.
//! Here the Fetch requests of the others count, too, and the heartbeat of the leaving broker waits for its permission.

use std::mem;

use super::{
    Controller, Effect,
    apis::Write,
    caller::{Caller, ReplyTo},
};
use crate::{
    protocol::{ErrorCode, api::Request},
    time::{Now, Time},
};

/// The heartbeats that wait for a permission.
#[derive(Default)]
pub(super) struct HeldHeartbeats {
    held: Vec<Held>,
}

pub(super) struct Held {
    pub(super) caller: Caller,
    pub(super) reply_to: ReplyTo,
    pub(super) request: Request,
    pub(super) write: Write,
    /// When to look at it again, at the latest.
    pub(super) until: Time,
}

impl HeldHeartbeats {
    pub(super) fn hold(&mut self, held: Held) {
        self.held.push(held);
    }

    pub(super) fn deadline(&self) -> Option<Time> {
        self.held.iter().map(|held| held.until).min()
    }

    /// Answers all heartbeats with an error, because this controller is no longer active.
    pub(super) fn fail(self, message: &str) -> impl Iterator<Item = Effect> {
        let refuse = |it: Held| {
            it.reply_to
                .fail(&it.request, ErrorCode::NOT_CONTROLLER, message)
        };
        self.held.into_iter().map(refuse)
    }
}

impl Controller {
    /// If this is the heartbeat of a broker that will soon be permitted to stop, returns until when it should wait. It waits
    /// for at most half of the heartbeat interval: an older heartbeat would be refused.
    pub(super) fn hold_until(
        &mut self,
        now: Now,
        caller: &Caller,
        request: &Request,
    ) -> Option<Time> {
        let (Request::BrokerHeartbeat(heartbeat), Some(active)) = (request, &mut self.active)
        else {
            return None;
        };
        let id = heartbeat.broker_id;
        let wanted = active.leader.progress.controlled_shutdown_offset(id)?;
        let brokers = active.newest(&self.replayed).brokers.iter();
        let others = brokers.filter(|(_, it)| it.is_active()).map(|(id, _)| id);
        let behind = others.filter(|id| !active.leader.progress.has_applied(*id, wanted));
        let fetched = behind.map(|id| self.raft.told_commit(now, id));
        // The heartbeat does not wait if no broker is behind, or if one does not fetch.
        let least_fetched = fetched.min()??;
        let limit = caller
            .received
            .plus_ms(self.options.broker_heartbeat_interval_ms / 2);
        let due = match least_fetched > wanted {
            true => active
                .leader
                .progress
                .on_shutdown_fetched(id, now.time)?
                .min(limit),
            false => limit,
        };
        (now.time < due).then_some(due)
    }

    /// Handles the waiting heartbeats again. Those that have to wait longer are held again.
    pub(super) fn release_leaving(&mut self, now: Now) {
        let held = self
            .active
            .as_mut()
            .map(|active| mem::take(&mut active.leaving.held));
        for held in held.unwrap_or_default() {
            self.write(now, &held.caller, held.reply_to, held.request, held.write);
        }
    }
}
