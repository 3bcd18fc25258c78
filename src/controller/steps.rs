//! Writes a [`Transition`] in steps, so that the active controller serves the quorum while it changes millions of
//! partitions. The followers copy one step while the leader makes the next.
//!
//! Requests that change metadata wait until the last step is written (see `held_writes`), and so do periodic tasks. So
//! the partitions get the same records as from one large step.
//!
//! If another controller takes over in between, the log has only the first steps. A fencing continues when the broker
//! asks for it again or its new session times out, and a shutdown continues at the broker's next heartbeat. After an
//! unfencing, the new controller elects the missing leaders by itself. A registration, a removal and the failure of a
//! disk are on record only after their last step, so their senders repeat them.

use kraftd_base::time::Now;
use kraftd_metadata::{changes::Author, partitions::transition::Transition};
use kraftd_protocol::{
    ErrorCode, Offset,
    api::{Request, Response},
};

use super::{Controller, Effect, caller::ReplyTo, decisions::Decisions};

/// The transition that the active controller continues after each [`Effect::Resume`].
#[derive(Default)]
pub(super) struct Steps {
    pub(super) unfinished: Option<Unfinished>,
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
    /// Answers the request that has caused the transition with an error, because this controller is no longer active.
    pub(super) fn fail(self, message: &str) -> Option<Effect> {
        let (reply_to, request, _) = self.unfinished?.cause?;
        Some(reply_to.fail(&request, ErrorCode::NOT_CONTROLLER, message))
    }
}

impl Controller {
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

    pub(super) fn write_step(&mut self, now: Now, mut unfinished: Unfinished) {
        self.note_awake(now);
        let active = self
            .active
            .as_mut()
            .expect("only the active controller has steps");

        // Each step is drafted like a write of its own, but the change history must name the request's author for it.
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

        // The transition has ended, so it is now known which commit its response must wait for.
        if let Some((reply_to, request, response)) = unfinished.cause {
            let done = written.map(|end| (response, end));
            active.park(now, reply_to, request, done, log_end);
        }
    }
}
