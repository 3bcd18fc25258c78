//! Writes a [`Transition`] in steps, so that the active controller serves the quorum while it changes millions of
//! partitions. The followers copy one step while the leader makes the next.
//!
//! Requests that change metadata wait until the last step is written, and so do periodic tasks. The log therefore has the
//! records that one large step would give. If another controller takes over in between, it finds the first steps in the log,
//! and begins the transition again with the remaining partitions.

use super::{
    Controller, Effect,
    caller::{Caller, ReplyTo},
    decisions::Decisions,
    deferred::MAX_DEFERRED_REPLIES,
};
use crate::{
    metadata::partitions::transition::Transition,
    protocol::{
        ErrorCode,
        api::{Request, Response},
    },
    time::Now,
};

/// A transition with steps that are not written yet.
pub(super) struct Unfinished {
    transition: Transition,
    decisions: Decisions,
    /// The request that has caused the transition, with its response. `None` if the controller acts by itself.
    pub(super) cause: Option<(ReplyTo, Request, Response)>,
    /// The requests that wait for the last step, oldest first.
    waiting: Vec<(Caller, ReplyTo, Request)>,
}

impl Unfinished {
    /// `decisions` are those of the first step.
    pub(super) fn new(transition: Transition, decisions: Decisions) -> Unfinished {
        Unfinished {
            transition,
            decisions,
            cause: None,
            waiting: Vec::new(),
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.waiting.len() >= MAX_DEFERRED_REPLIES
    }

    pub(super) fn hold(&mut self, caller: Caller, reply_to: ReplyTo, request: Request) {
        self.waiting.push((caller, reply_to, request));
    }

    /// Answers all requests with an error, because this controller is no longer active.
    pub(super) fn fail(self, message: &str) -> impl Iterator<Item = Effect> {
        let cause = self.cause.map(|(reply_to, request, _)| (reply_to, request));
        let waiting = self.waiting.into_iter();
        let waiting = waiting.map(|(_, reply_to, request)| (reply_to, request));
        let all = cause.into_iter().chain(waiting);
        all.map(|(reply_to, request)| reply_to.fail(&request, ErrorCode::NOT_CONTROLLER, message))
    }
}

impl Controller {
    /// Must be called after each [`Effect::Resume`].
    pub fn on_resume(&mut self, now: Now) {
        self.write_next_step(now);
        self.settle(now);
    }

    /// Returns whether this controller has begun a transition that it has not finished.
    pub fn is_between_steps(&self) -> bool {
        let active = self.active.as_ref();
        active.is_some_and(|active| active.unfinished.is_some())
    }

    fn write_next_step(&mut self, now: Now) {
        let Some(active) = &mut self.active else {
            return;
        };
        let Some(mut unfinished) = active.unfinished.take() else {
            return;
        };
        let Unfinished {
            transition,
            decisions,
            ..
        } = &mut unfinished;
        let log_end = self.raft.end_offset();
        let mut draft = active.draft(now, &self.replayed, log_end, false);
        let drafted = transition.step(&self.options.metadata, |record| {
            decisions.look_at(draft.state(), record);
            draft.push(record)
        });
        let written = drafted.and_then(|()| active.add(now, draft, log_end));
        if written.is_ok() && !transition.is_finished() {
            active.unfinished = Some(unfinished);
            return self.effects.push_back(Effect::Resume);
        }
        match &written {
            Ok(end) => {
                transition.on_written(&mut active.sessions, *end);
                unfinished.decisions.log(active.newest(&self.replayed));
            }
            Err(error) => tracing::error!("cannot finish the change of a broker's state: {error}"),
        }
        if let Some((reply_to, request, response)) = unfinished.cause {
            let done = written.map(|end| (response, end));
            active.park(reply_to, request, done, log_end);
        }
        for (caller, reply_to, request) in unfinished.waiting {
            self.serve(now, &caller, reply_to, request);
        }
    }
}
