//! Writes a [`Transition`] in steps, so that the active controller serves the quorum while it changes millions of
//! partitions. The followers copy one step while the leader makes the next.
//!
//! Requests that change metadata wait until the last step is written, and so do periodic tasks. So the partitions get
//! the same records as from one large step.
//!
//! If another controller takes over in between, the log has only the first steps. A fencing continues when the broker
//! asks for it again or its new session times out, and a shutdown continues at the broker's next heartbeat. After an
//! unfencing, the new controller elects the missing leaders by itself. A registration, a removal and the failure of a
//! disk are on record only after their last step, so their senders repeat them.
//!
//! The writes of administrators also wait here while they are ahead of the quorum. Otherwise the uncommitted part of
//! the log would grow for as long as the followers are slower, and each write of a broker would wait for all of it.

use std::mem;

use kraftd_base::time::Now;
use kraftd_metadata::{changes::Author, partitions::transition::Transition};
use kraftd_protocol::{
    ErrorCode, Offset,
    api::{Request, Response},
};

use super::{
    Controller, Effect, Lane, Lanes,
    caller::{Caller, ReplyTo},
    decisions::Decisions,
    deferred::MAX_DEFERRED_REPLIES,
};

/// The work that the active controller continues after each [`Effect::Resume`].
#[derive(Default)]
pub(super) struct Steps {
    pub(super) unfinished: Option<Unfinished>,
    /// The writes that wait for their turn. Each [`Effect::Resume`] serves one.
    held: Lanes<(Caller, ReplyTo, Request)>,
    awaits_resume: bool,
    /// The end offset of the last transition that took several steps.
    last_end: Offset,
}

/// A transition with steps that are not written yet.
pub(super) struct Unfinished {
    pub(super) transition: Transition,
    /// What to log about the steps so far.
    pub(super) decisions: Decisions,
    pub(super) author: Option<Author>,
    /// The request that has caused the transition, with its response. `None` if the controller acts by itself.
    pub(super) cause: Option<(ReplyTo, Request, Response)>,
}

impl Steps {
    pub(super) fn is_full(&self) -> bool {
        self.held.len() >= MAX_DEFERRED_REPLIES
    }

    /// Returns whether a new write must be held. It must not overtake older ones of its lane: the registration of a
    /// broker's dead process would replace that of its new one.
    pub(super) fn must_hold(&self, request: &Request, admins_wait: bool) -> bool {
        self.has_work(admins_wait) || admins_wait && lane_of(request) == Lane::Admin
    }

    fn has_work(&self, admins_wait: bool) -> bool {
        self.unfinished.is_some()
            || self.held.has_input(Lane::Broker)
            || self.held.has_input(Lane::Admin) && !admins_wait
    }

    pub(super) fn hold(&mut self, now: Now, caller: Caller, reply_to: ReplyTo, request: Request) {
        let lane = lane_of(&request);
        self.held.push(now.time, lane, (caller, reply_to, request));
    }

    /// Returns [`Effect::Resume`] if work is left and the controller has not asked to be resumed yet.
    pub(super) fn ask_to_resume(&mut self, admins_wait: bool) -> Option<Effect> {
        let asks = self.has_work(admins_wait) && !mem::replace(&mut self.awaits_resume, true);
        asks.then_some(Effect::Resume)
    }

    /// Answers all requests with an error, because this controller is no longer active.
    pub(super) fn fail(self, message: &str) -> impl Iterator<Item = Effect> {
        let cause = self.unfinished.and_then(|unfinished| unfinished.cause);
        let cause = cause.map(|(reply_to, request, _)| (reply_to, request));
        let held = self.held.into_inputs();
        let held = held.map(|(_, reply_to, request)| (reply_to, request));
        let all = cause.into_iter().chain(held);
        all.map(|(reply_to, request)| reply_to.fail(&request, ErrorCode::NOT_CONTROLLER, message))
    }
}

/// The requests of brokers keep their order, and need not wait for those of administrators.
fn lane_of(request: &Request) -> Lane {
    match Lane::of_request(request.api_key()) {
        Lane::Quorum | Lane::Broker | Lane::Probes => Lane::Broker,
        Lane::Admin => Lane::Admin,
    }
}

impl Controller {
    /// Must be called after each [`Effect::Resume`].
    pub fn on_resume(&mut self, now: Now) {
        if let Some(active) = &mut self.active {
            active.steps.awaits_resume = false;
            if let Some(unfinished) = active.steps.unfinished.take() {
                self.write_step(now, unfinished);
            } else {
                let admins_wait = active.deferred.are_admins_ahead(now);
                self.serve_next_held(now, admins_wait);
            }
        }
        self.settle(now);
    }

    /// Returns whether this controller has begun a transition that it has not finished.
    pub fn is_between_steps(&self) -> bool {
        let active = self.active.as_ref();
        active.is_some_and(|active| active.steps.unfinished.is_some())
    }

    /// Returns whether a transition of several steps has begun, and is not committed as a whole yet.
    pub fn has_uncommitted_steps(&self) -> bool {
        let last_end = self.active.as_ref().map(|active| active.steps.last_end);
        self.is_between_steps() || last_end.is_some_and(|end| self.stable_end() < end)
    }

    fn serve_next_held(&mut self, now: Now, admins_wait: bool) {
        // While the others are set aside, this request is not held again.
        let mut held = mem::take(&mut self.steps().held);
        let next = match admins_wait {
            true => held.pop_from(Lane::Broker),
            false => held.pop(now.time),
        };
        if let Some((caller, reply_to, request)) = next {
            self.recorder.begin(caller.received);
            self.serve(now, &caller, reply_to, request);
        }
        self.steps().held = held;
    }

    fn steps(&mut self) -> &mut Steps {
        let active = self.active.as_mut();
        &mut active.expect("only the active controller has steps").steps
    }

    fn write_step(&mut self, now: Now, mut unfinished: Unfinished) {
        self.note_awake(now);
        let active = self
            .active
            .as_mut()
            .expect("only the active controller has steps");
        let (options, log_end) = (&self.options.metadata, self.raft.end_offset());
        let mut draft = active.draft(now, &self.replayed, log_end, false);
        let drafted = unfinished.transition.step(options, |record| {
            unfinished.decisions.look_at(draft.state(), record);
            draft.push(record)
        });
        let start = active.accumulator.next_offset(log_end);
        let written = drafted.map(|()| active.add(now, draft, log_end));
        let offsets = start..active.accumulator.next_offset(log_end);
        self.replayed
            .note_author(self.raft.epoch(), offsets, unfinished.author.as_ref());
        match &written {
            Ok(_) if !unfinished.transition.is_finished() => {
                active.steps.unfinished = Some(unfinished);
                return;
            }
            Ok(end) => {
                active.steps.last_end = *end;
                let transition = Some(unfinished.transition);
                active.finish(
                    (now, &mut self.recorder),
                    &self.replayed,
                    transition,
                    unfinished.decisions,
                    *end,
                );
            }
            Err(error) => tracing::error!("cannot complete a broker's state change: {error}"),
        }
        if let Some((reply_to, request, response)) = unfinished.cause {
            let done = written.map(|end| (response, end));
            active.park(now, reply_to, request, done, log_end);
        }
    }
}
