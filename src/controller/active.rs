//! What only the active controller does: it turns requests and periodic tasks into records.

use kraftd_base::{
    time::{Now, Time},
    words::counted,
};
use kraftd_metadata::{
    ApiError, Cx, LeaderState, Outcome, State,
    access::{Access, delegation_tokens},
    activation,
    brokers::fencing,
    changes::Author,
    features,
    moves::mover::{self, Planned},
    partitions::{balance, maintenance, periodic, transition::Transition},
};
use kraftd_protocol::{
    Epoch, ErrorCode, Offset,
    api::{ApiKey, Request, Response},
    records::MetadataRecord,
};
use kraftd_raft::VoterSet;
use kraftd_security::Sender;

use super::{
    Controller, Effect, Lane,
    accumulator::{Accumulator, Draft},
    apis::{self, Write, error_response},
    caller::{Caller, ReplyTo},
    decisions::Decisions,
    deferred::Deferred,
    held_writes::HeldWrites,
    leaving::{Held, HeldHeartbeats},
    measurements::Recorder,
    periodic::{Periodic, Task},
    replayed::Replayed,
    steps::{Steps, Unfinished},
    unregistered::Unregistered,
    wrong_controller,
};

/// The state that a controller has only while it is active.
pub(super) struct Active {
    pub(super) accumulator: Accumulator,
    pub(super) deferred: Deferred,
    pub(super) leader: LeaderState,
    pub(super) steps: Steps,
    pub(super) held: HeldWrites,
    pub(super) leaving: HeldHeartbeats,
    pub(super) unregistered: Unregistered,
    periodic: Periodic,
}

impl Active {
    /// Returns the state on which the next operation works, committed or not.
    pub(super) fn newest<'a>(&'a self, replayed: &'a Replayed) -> &'a State {
        self.accumulator.newest().unwrap_or(replayed.state())
    }

    /// Returns whether records wait to be appended together with later ones.
    pub(super) fn lingers(&self) -> bool {
        self.accumulator.due().is_some()
    }

    pub(super) fn deadline(&self) -> Option<Time> {
        let periodic = self.periodic.deadline();
        let periodic = periodic.filter(|_| self.steps.unfinished.is_none());
        let deadlines = [
            self.accumulator.due(),
            periodic,
            self.leaving.deadline(),
            self.deferred.deadline(),
        ];
        deadlines.into_iter().flatten().min()
    }

    fn is_overloaded(&self, request: &Request) -> bool {
        let lane = Lane::of_write(request);
        self.deferred.is_full(lane) || self.held.is_full(lane)
    }

    /// Begins an operation after all earlier ones. `log_end` is the current end of the log.
    pub(super) fn draft(
        &self,
        now: Now,
        replayed: &Replayed,
        log_end: Offset,
        atomic: bool,
    ) -> Draft {
        // States share their containers, so a clone costs almost nothing.
        let newest = self.newest(replayed).clone();
        let start = self.accumulator.next_offset(log_end);
        self.accumulator.draft(now, newest, start, atomic)
    }

    /// Stages the records of a draft, and returns their end offset.
    pub(super) fn add(&mut self, now: Now, draft: Draft, log_end: Offset) -> Offset {
        let start = self.accumulator.next_offset(log_end);
        self.accumulator.add(now, draft);
        let end = self.accumulator.next_offset(log_end);
        if end > start {
            self.periodic.appended(now);
        }
        end
    }

    /// Must be called when the last records of an operation are staged. They end at `end`.
    pub(super) fn finish(
        &mut self,
        (now, recorder): (Now, &mut Recorder),
        replayed: &Replayed,
        transition: Option<Transition>,
        decisions: Decisions,
        end: Offset,
    ) {
        if let Some(transition) = transition {
            transition.on_written(&mut self.leader, end);
            if let Some((broker, cause)) = transition.fencing() {
                recorder.fenced(now, broker, cause);
            }
        }
        let are_open = self.newest(replayed).has_open_operator_requests();
        self.periodic.follow_operator_requests(now, are_open);
        decisions.log(self.newest(replayed));
    }

    /// Defers a response until its records are committed. An error waits for all records so far, because it
    /// may depend on them.
    pub(super) fn park(
        &mut self,
        now: Now,
        reply_to: ReplyTo,
        request: Request,
        done: Result<(Response, Offset), ApiError>,
        log_end: Offset,
    ) {
        let (response, end_offset) = done.unwrap_or_else(|ApiError { code, message }| {
            let response = error_response(&request, reply_to.api_version, code, &message);
            (response, self.accumulator.next_offset(log_end))
        });
        self.deferred
            .park(now, reply_to, request, response, end_offset);
    }
}

impl Controller {
    /// Makes this node the active controller. All records of earlier epochs are committed, and no metadata record
    /// of this epoch has been written (`QuorumController.claim`).
    pub(super) fn activate(&mut self, now: Now, epoch: Epoch) {
        if self.is_fatal() {
            return;
        }

        // The new records must follow from the whole log, so nothing may be left to replay.
        let (state, committed_end) = (self.replayed.state(), self.replayed.end().offset);
        let log_end = self.raft.end_offset();
        assert_eq!(
            committed_end, log_end,
            "all records of earlier epochs are replayed"
        );
        tracing::info!(
            "Becoming the active controller at epoch {epoch}, next write offset {log_end}."
        );

        // A new cluster needs its first records, and an earlier leader may have left a transaction open.
        let activation = match activation::records(state, &self.options.metadata) {
            Ok(activation) => activation,
            Err(error) => return self.fail(error.to_string()),
        };
        tracing::info!("{}", activation.response);

        // Brokers do not authorize the requests that they forward. Without an authorizer here, no ACL applies to those.
        if !state.acls.is_empty() && !self.rules.has_authorizer() {
            tracing::warn!(
                "The metadata has {}, which brokers enforce. This controller does not enforce ACLs, because \
                 authorizer.class.name is not set: every client may change topics and configurations.",
                counted(state.acls.len(), "ACL")
            );
        }

        // Sessions and timers are not replicated, so they start again.
        let session_timeout_ms = self.options.metadata.session_timeout_ms;
        self.active = Some(Active {
            accumulator: Accumulator::new(epoch, self.options.append_linger_ms),
            deferred: Deferred::default(),
            leader: LeaderState::activate(state, now.time, log_end),
            steps: Steps::default(),
            held: HeldWrites::default(),
            leaving: HeldHeartbeats::default(),
            unregistered: Unregistered::default(),
            periodic: Periodic::new(self.options.periodic, session_timeout_ms, now),
        });
        self.begin_first_sessions(now);

        // No request may come before these records.
        if let Err(error) = self.operate(now, 0, None, |_, _| Ok(activation)) {
            self.fail(format!("cannot become the active controller: {error}"));
        }
    }

    /// Handles a request that changes metadata. The response is sent when the records of the
    /// request are committed. If there are none, or the request is refused, it is sent when
    /// everything is committed that the response may depend on.
    pub(super) fn write(
        &mut self,
        now: Now,
        caller: &Caller,
        reply_to: ReplyTo,
        request: Request,
        write: Write,
    ) {
        // A new leader becomes active with its first commit. That is sooner than the client would retry.
        if self.is_activating() && self.early_writes.has_room() {
            return self
                .early_writes
                .hold(now, caller.clone(), reply_to, request);
        }

        // A request that is refused here has changed nothing, so its client can send it again.
        let refusal = match &self.active {
            None => Some((ErrorCode::NOT_CONTROLLER, wrong_controller(self.leader))),
            Some(active) if active.is_overloaded(&request) => {
                let message = "The controller is overloaded; try again.";
                Some((ErrorCode::REQUEST_TIMED_OUT, message.to_owned()))
            }
            Some(_) => None,
        };
        if let Some((code, message)) = refusal {
            let refusal = reply_to.fail(&request, code, &message);
            return self.effects.push_back(refusal);
        }

        // A write waits behind an unfinished transition and the older held writes of its lane. An administrator's write
        // also waits for lagging followers (`held_writes.rs`).
        if let Some(active) = &mut self.active
            && active.must_hold(now, &request)
        {
            return active.held.hold(now, caller.clone(), reply_to, request);
        }

        // Hold the heartbeat of a broker that will soon be permitted to stop, so that this response can tell it.
        if let Some(until) = self.hold_until(now, caller, &request)
            && let Some(active) = &mut self.active
        {
            let caller = caller.clone();
            let held = Held {
                caller,
                reply_to,
                request,
                write,
            };
            return active.leaving.hold(held, until);
        }

        // An upgrade of kraft.version also needs raft's consent. Ask first, so that a refusal leaves no records.
        let voters = match self.voters_for_log(now, &request) {
            Ok(voters) => voters,
            Err(ApiError { code, message }) => {
                let refusal = reply_to.fail(&request, code, &message);
                return self.effects.push_back(refusal);
            }
        };

        let version = reply_to.api_version;
        let client = Some((request.api_key(), &caller.sender));
        let mut done = self.operate(now, version, client, |state, cx| write(state, cx, &request));
        // The handler's records already have their offsets, so they go into the log before the voters.
        if let (Some(voters), Ok((_, end_offset))) = (voters, &mut done) {
            self.append_waiting(now);
            if self.raft.is_leader() {
                self.raft.move_voters_into_log(now, &voters);
                *end_offset = self.raft.end_offset();
            }
        }

        // The response waits for the last record of the request. An unfinished transition has not made that one yet.
        let Some(active) = &mut self.active else {
            unreachable!("only the active controller operates");
        };
        match (&mut active.steps.unfinished, done) {
            (Some(unfinished), Ok((response, _))) => {
                unfinished.cause = Some((reply_to, request, response));
            }
            (_, done) => active.park(now, reply_to, request, done, self.raft.end_offset()),
        }
    }

    /// Returns the voters to write into the log, if this is the request that moves them there. Fails if they cannot be
    /// moved, also if the request only asks that.
    fn voters_for_log(&self, now: Now, request: &Request) -> Result<Option<VoterSet>, ApiError> {
        let Request::UpdateFeatures(request) = request else {
            return Ok(None);
        };
        if !features::moves_voters_into_log(&self.options.metadata, request) {
            return Ok(None);
        }
        let voters = self.raft.voters_for_log(now).map_err(|reason| {
            let message = format!(
                "The update failed for all features since the following feature had an error: \
                 Invalid update version 1 for feature kraft.version: {reason}."
            );
            ApiError::new(ErrorCode::INVALID_UPDATE_VERSION, message)
        })?;
        Ok((!request.validate_only).then_some(voters))
    }

    /// Runs an operation on the newest state, and takes its records. Returns its response, and the offset up to
    /// which the log must be committed before the response may be sent. `client` is `None` if the controller acts by
    /// itself. If a transition is large, this writes only its first step (see `steps`).
    pub(super) fn operate<R>(
        &mut self,
        now: Now,
        api_version: i16,
        client: Option<(ApiKey, &Sender)>,
        operation: impl FnOnce(&State, &mut Cx) -> Result<Outcome<R>, ApiError>,
    ) -> Result<(R, Offset), ApiError> {
        let Some(active) = &mut self.active else {
            let message = wrong_controller(self.leader);
            return Err(ApiError::new(ErrorCode::NOT_CONTROLLER, message));
        };

        // The operation sees the uncommitted changes, too, because its records will follow them in the log.
        let newest = active.newest(&self.replayed).clone();
        let next_offset = active.accumulator.next_offset(self.raft.end_offset());
        let outcome = operation(
            &newest,
            &mut Cx {
                now,
                rng: &mut self.rng,
                options: &self.options.metadata,
                leader: &mut active.leader,
                next_offset,
                api_version,
                access: match client {
                    Some((api_key, sender)) => self.rules.access(api_key, sender),
                    None => Access::Internal,
                },
            },
        )?;
        let Outcome {
            records,
            mut transition,
            atomic,
            response,
        } = outcome;

        // The draft replays each record on a clone. If one fails, none of them reaches the log.
        let (log_end, mut decisions) = (self.raft.end_offset(), Decisions::default());
        let mut draft = active.draft(now, &self.replayed, log_end, atomic);
        let mut write = |record: &MetadataRecord| {
            decisions.look_at(draft.state(), record);
            draft.push(record)
        };
        records.iter().try_for_each(&mut write)?;
        if let Some(transition) = &mut transition {
            transition.step(&self.options.metadata, write)?;
        }

        // An administrator's records may wait for a shared batch. A broker's state change must not, because producers
        // wait for its new leaders.
        let administrator = client.filter(|(api_key, _)| apis::is_administrative(*api_key));
        draft.may_wait = administrator.is_some() && transition.is_none();
        let end_offset = active.add(now, draft, log_end);
        active
            .leader
            .minimums
            .on_records(&newest, next_offset, &records);

        // Records do not name their author, so the history must get it from here.
        let author = administrator.map(|(_, sender)| Author::of(sender, next_offset));
        self.replayed
            .note_author(self.raft.epoch(), next_offset..end_offset, author.as_ref());

        // A large transition continues later, so that the quorum is served in between.
        match transition {
            Some(transition) if !transition.is_finished() => {
                active.steps.unfinished = Some(Unfinished {
                    transition,
                    decisions,
                    author,
                    cause: None,
                });
            }
            finished => active.finish(
                (now, &mut self.recorder),
                &self.replayed,
                finished,
                decisions,
                end_offset,
            ),
        }
        Ok((response, end_offset))
    }

    /// Passes the batches that have waited long enough to raft. When raft takes a
    /// batch, it may notice that it has lost its followers, and resign. The remaining batches are then dropped.
    /// Requests that wait for them get an error when the change of leader is handled.
    pub(super) fn append_due_batches(&mut self, now: Now) {
        let Some(active) = &mut self.active else {
            return;
        };
        for batch in active.accumulator.take(now) {
            if self.raft.is_leader() && self.raft.epoch() == batch.epoch() {
                self.raft.append(now, batch);
            }
        }
    }

    /// Passes all batches to raft. Must be called before new voters are appended, because the offsets of these
    /// batches are already determined.
    pub(super) fn append_waiting(&mut self, now: Now) {
        if let Some(active) = &mut self.active {
            active.accumulator.hurry(now);
            self.append_due_batches(now);
        }
    }

    /// Must be called with the result of each [`Effect::Plan`].
    pub fn on_planned(&mut self, now: Now, planned: Planned) {
        if let Some(active) = &mut self.active {
            active.leader.mover.on_planned(now.time, planned);
        }
    }

    /// Must be called with a new reading of the clock when an input or a timeout has been handled.
    pub fn on_work_done(&mut self, now: Time) {
        if let Some(active) = &mut self.active {
            active.periodic.on_work_done(now);
        }
    }

    pub(super) fn run_periodic_tasks(&mut self, now: Now) {
        let due = self.active.as_mut().map(|active| active.periodic.due(now));
        for task in due.unwrap_or_default() {
            if self.is_between_steps() {
                return;
            }
            let again_soon = match self.run_task(now, task) {
                Ok(again_soon) => again_soon,
                Err(error) => {
                    tracing::error!("periodic task {task:?} failed and will be retried: {error}");
                    false
                }
            };
            if let Some(active) = &mut self.active {
                active.periodic.done(now, task, again_soon);
            }
        }
    }

    /// Tells the sessions that this process runs. They take a long gap between two calls for a pause.
    pub(super) fn note_awake(&mut self, now: Now) {
        let timeout_ms = self.options.metadata.session_timeout_ms;
        if let Some(active) = &mut self.active {
            active.leader.sessions.on_awake(now.time, timeout_ms);
        }
    }

    /// Returns whether the task has more to do.
    fn run_task(&mut self, now: Now, task: Task) -> Result<bool, ApiError> {
        let uncommitted =
            self.raft.end_offset().0 - self.raft.high_watermark().unwrap_or_default().0;
        let is_backlogged = uncommitted as usize >= activation::MAX_QUESTIONS_PER_RUN;

        let run: fn(&State, &mut Cx) -> Outcome<bool> = match task {
            // If this leader were elected again, it would commit the fencing of brokers that could not reach it.
            Task::FenceStaleBrokers if self.misses_majority(now) => {
                self.note_awake(now);
                return Ok(true);
            }
            Task::FenceStaleBrokers => {
                self.ask_awaited_brokers(now);
                fencing::fence_stale
            }
            Task::WriteNoOp => |_, _| Outcome::atomic(vec![activation::no_op()], false),
            Task::BalanceLeaders => balance::return_all,
            // Nothing waits for these records, so they must not delay others.
            Task::AskForDirectories if is_backlogged => return Ok(true),
            Task::AskForDirectories => activation::ask_for_directories,
            Task::FinishElections => periodic::finish_elections,
            Task::ElectMissingLeaders => periodic::elect_missing_leaders,
            Task::RemoveExpiredTokens => delegation_tokens::remove_expired,
            Task::HandOverLeaders => maintenance::hand_over,
            Task::ReturnLeadersEarly => balance::return_after_operator_requests,
            Task::MoveReplicas => {
                let (job, _) =
                    self.operate(now, 0, None, |state, cx| Ok(mover::step(state, cx)))?;
                self.effects
                    .extend(job.map(|job| Effect::Plan(Box::new(job))));
                return Ok(false);
            }
        };

        let (again_soon, _) = self.operate(now, 0, None, |state, cx| Ok(run(state, cx)))?;
        Ok(again_soon)
    }
}
