//! Permits a broker in a controlled shutdown to stop as soon as the other brokers know the new leaders.
//!
//! In Kafka, it waits for a heartbeat of each other broker, and then for its own next one: two rounds of up to two
//! seconds. Here the Fetch requests of the others count, too, and the heartbeat of the leaving broker waits for its
//! permission.

use std::mem;

use kraftd_base::time::{Now, Time};
use kraftd_protocol::{ErrorCode, Offset, api::Request};

use super::{
    Controller, Effect,
    active::Active,
    apis::Write,
    caller::{Caller, ReplyTo},
};

/// Any input may be the news that a heartbeat waits for. A check examines all brokers, so a pause follows it: a
/// millisecond for this many.
const BROKERS_PER_PAUSE_MS: usize = 100;

/// The heartbeats that wait for a permission.
#[derive(Default)]
pub(super) struct HeldHeartbeats {
    held: Vec<Held>,
    /// When to check them, at the latest.
    next_check: Option<Time>,
    pause_end: Time,
}

/// How far the slowest active brokers have come. Each is an end offset.
#[derive(Clone, Copy)]
struct Slowest {
    applied: Offset,
    fetched_or_applied: Offset,
    /// Among the brokers that do not fetch.
    applied_by_silent: Offset,
}

pub(super) struct Held {
    pub(super) caller: Caller,
    pub(super) reply_to: ReplyTo,
    pub(super) request: Request,
    pub(super) write: Write,
}

impl HeldHeartbeats {
    pub(super) fn hold(&mut self, held: Held, until: Time) {
        self.next_check = Some(self.next_check.map_or(until, |it| it.min(until)));
        self.held.push(held);
    }

    /// Returns the heartbeats to check after an input. During a pause, the check is put off.
    fn take(&mut self, now: Time, brokers: usize) -> Vec<Held> {
        self.next_check = self.next_check.map(|it| it.min(self.pause_end));
        if self.next_check.take_if(|it| *it <= now).is_none() {
            return Vec::new();
        }
        self.pause_end = now.plus_ms((brokers / BROKERS_PER_PAUSE_MS) as u64);
        mem::take(&mut self.held)
    }

    pub(super) fn deadline(&self) -> Option<Time> {
        self.next_check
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
    /// If this is the heartbeat of a broker that will soon be permitted to stop, returns until when it should wait. It
    /// waits for at most half of the heartbeat interval: an older heartbeat would be refused.
    pub(super) fn hold_until(
        &mut self,
        now: Now,
        caller: &Caller,
        request: &Request,
    ) -> Option<Time> {
        self.wait_for_slowest(now, caller, request, &mut None)
    }

    /// Handles the waiting heartbeats that need not wait longer.
    pub(super) fn release_leaving(&mut self, now: Now) {
        let brokers = self.stable_state().brokers.count();
        let due = self
            .active
            .as_mut()
            .map(|it| it.leaving.take(now.time, brokers));
        let mut slowest = None;
        for held in due.unwrap_or_default() {
            let until = self.wait_for_slowest(now, &held.caller, &held.request, &mut slowest);
            match until.zip(self.active.as_mut()) {
                Some((until, active)) => active.leaving.hold(held, until),
                None => self.write(now, &held.caller, held.reply_to, held.request, held.write),
            }
        }
    }

    /// See [`Controller::hold_until`]. `slowest` lets many heartbeats share one pass over the brokers.
    fn wait_for_slowest(
        &mut self,
        now: Now,
        caller: &Caller,
        request: &Request,
        slowest: &mut Option<Slowest>,
    ) -> Option<Time> {
        let (Request::BrokerHeartbeat(heartbeat), Some(active)) = (request, &self.active) else {
            return None;
        };
        let id = heartbeat.broker_id;
        let wanted = active.leader.progress.controlled_shutdown_offset(id)?;
        let slowest = *slowest.get_or_insert_with(|| self.slowest(now, active));
        if slowest.applied > wanted || slowest.applied_by_silent <= wanted {
            return None;
        }
        let limit = caller
            .received
            .plus_ms(self.options.broker_heartbeat_interval_ms / 2);
        let progress = &mut self.active.as_mut()?.leader.progress;
        let due = match slowest.fetched_or_applied > wanted {
            true => progress.on_shutdown_fetched(id, now.time)?.min(limit),
            false => limit,
        };
        (now.time < due).then_some(due)
    }

    fn slowest(&self, now: Now, active: &Active) -> Slowest {
        let [mut applied, mut fetched_or_applied, mut applied_by_silent] = [Offset(i64::MAX); 3];
        for (id, _) in active
            .newest(&self.replayed)
            .brokers
            .iter()
            .filter(|(_, it)| it.is_active())
        {
            let end = active.leader.progress.applied_end(id);
            applied = applied.min(end);
            match self.raft.told_commit(now, id) {
                Some(fetched) => fetched_or_applied = fetched_or_applied.min(fetched.max(end)),
                None => applied_by_silent = applied_by_silent.min(end),
            }
        }
        Slowest {
            applied,
            fetched_or_applied,
            applied_by_silent,
        }
    }
}
