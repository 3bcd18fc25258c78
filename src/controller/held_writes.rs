//! Holds the writes that the active controller cannot serve yet. There are two reasons.
//!
//! All writes wait while a transition has steps left (see `steps`).
//!
//! The writes of administrators also wait while they are ahead of the quorum. Otherwise the uncommitted part of the log
//! would grow for as long as the followers are slower, and each write of a broker would wait for all of it.

use std::mem;

use kraftd_base::time::Now;
use kraftd_protocol::{ErrorCode, api::Request};

use super::{
    Controller, Effect, Lane, Lanes,
    active::Active,
    caller::{Caller, ReplyTo},
    deferred::MAX_DEFERRED_REPLIES,
};

#[derive(Default)]
pub(super) struct HeldWrites {
    /// Each [`Effect::Resume`] serves one of them, unless it writes a step.
    writes: Lanes<(Caller, ReplyTo, Request)>,
    awaits_resume: bool,
}

impl HeldWrites {
    pub(super) fn is_full(&self, lane: Lane) -> bool {
        self.writes.len_of(lane) >= MAX_DEFERRED_REPLIES
    }

    pub(super) fn hold(&mut self, now: Now, caller: Caller, reply_to: ReplyTo, request: Request) {
        let lane = Lane::of_write(&request);
        self.writes
            .push(now.time, lane, (caller, reply_to, request));
    }

    /// Answers all requests with an error, because this controller is no longer active.
    pub(super) fn fail(self, message: &str) -> impl Iterator<Item = Effect> {
        self.writes.into_inputs().map(|(_, reply_to, request)| {
            reply_to.fail(&request, ErrorCode::NOT_CONTROLLER, message)
        })
    }
}

impl Active {
    /// Returns whether a new write must be held. It must not overtake older ones of its lane: the registration of a
    /// broker's dead process would replace that of its new one.
    pub(super) fn must_hold(&self, now: Now, request: &Request) -> bool {
        self.can_resume(now) || !self.may_serve(now, Lane::of_write(request))
    }

    /// Returns [`Effect::Resume`] if work is left and the controller has not asked to be resumed yet.
    pub(super) fn ask_to_resume(&mut self, now: Now) -> Option<Effect> {
        let asks = self.can_resume(now) && !mem::replace(&mut self.held.awaits_resume, true);
        asks.then_some(Effect::Resume)
    }

    fn can_resume(&self, now: Now) -> bool {
        let is_ready = |lane| self.held.writes.has_input(lane) && self.may_serve(now, lane);
        self.steps.unfinished.is_some() || is_ready(Lane::Broker) || is_ready(Lane::Admin)
    }

    fn may_serve(&self, now: Now, lane: Lane) -> bool {
        lane != Lane::Admin || !self.deferred.are_admins_ahead(now)
    }
}

impl Controller {
    /// Must be called after each [`Effect::Resume`].
    pub fn on_resume(&mut self, now: Now) {
        if let Some(active) = &mut self.active {
            active.held.awaits_resume = false;
            match active.steps.unfinished.take() {
                Some(unfinished) => self.write_step(now, unfinished),
                None => self.serve_next_held(now),
            }
        }
        self.settle(now);
    }

    fn serve_next_held(&mut self, now: Now) {
        let active = self.resumed();
        // While the others are set aside, this request is not held again.
        let mut writes = mem::take(&mut active.held.writes);
        let next = match active.may_serve(now, Lane::Admin) {
            true => writes.pop(now.time),
            false => writes.pop_from(Lane::Broker),
        };
        if let Some((caller, reply_to, request)) = next {
            self.recorder.begin(caller.received);
            self.serve(now, &caller, reply_to, request);
        }
        self.resumed().held.writes = writes;
    }

    fn resumed(&mut self) -> &mut Active {
        let active = self.active.as_mut();
        active.expect("only the active controller holds writes")
    }
}
