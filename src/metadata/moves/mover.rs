//! The task of the active controller that makes the moves of the stored plan.
//!
//! It never chooses another target: a move waits for its brokers. The controller plans only for a request that a client
//! has set without a plan, and then stores that plan like any other.

use std::collections::BTreeSet;

use kraftd_base::{time::Time, words::counted};
use kraftd_protocol::{
    NodeId,
    records::{ConfigRecord, MetadataRecord},
};

use super::{
    ledger::{Ledger, MAX_NAMED_BROKERS},
    operator_requests::{self, DONE, DRAIN, INCOMPLETE, REBALANCE},
    plan::{Constraints, Goal},
    planned_move::Status,
    queue::Queue,
    stalls::Stalls,
    stored_plan::{self, Header, StoredPlan},
    survey::Survey,
    throttle,
};
use crate::{Cx, Outcome, State, configs::minimum::Minimum, partitions::reassignments::Reassigner};

/// How often [`step`] must run while [operators' requests are open](State::has_open_operator_requests).
pub const INTERVAL_MS: u64 = 200;
/// How many partitions one step examines.
const MOVES_PER_STEP: usize = 1_000;
/// When a survey is repeated, and when a job is given up.
const SURVEY_INTERVAL_MS: u64 = 10_000;
const JOB_TIMEOUT_MS: u64 = 60_000;

/// What the active controller has in memory.
#[derive(Clone, Debug, Default)]
pub struct Mover {
    basis: Option<Basis>,
    /// The result of the last job.
    work: Option<Work>,
    /// Until when it waits for the job that it has asked for.
    awaits_until: Option<Time>,
    /// When the next job is due. `None` is at once.
    next_job_at: Option<Time>,
    stalls: Stalls,
}

/// If this changes, the result of a job is outdated.
#[derive(Clone, Debug, PartialEq)]
struct Basis {
    /// Without any, the request is a rebalance.
    drains: BTreeSet<NodeId>,
    plan: Option<Header>,
    /// When brokers come or go, other moves become urgent.
    active_brokers: usize,
}

#[derive(Clone, Debug)]
enum Work {
    Store(StoredPlan),
    Move(Queue),
    /// No move of the plan is left.
    End(Queue),
}

/// Asks for a survey of the stored plan, or for a plan.
#[derive(Debug)]
pub struct PlanJob {
    state: State,
    basis: Basis,
}

#[derive(Debug)]
pub struct Planned {
    basis: Basis,
    work: Work,
}

impl PlanJob {
    /// Takes seconds if it plans for a million partitions.
    pub fn run(self) -> Planned {
        let survey = Survey::of(&self.state);
        let work = match self.own_plan(&survey) {
            Some(plan) => Work::Store(plan),
            None if survey.is_exhausted() => Work::End(Queue::of(&self.state, survey)),
            None => Work::Move(Queue::of(&self.state, survey)),
        };
        Planned {
            basis: self.basis,
            work,
        }
    }

    /// Plans for a request that has no plan, or for what the controller's own plan has left.
    fn own_plan(&self, survey: &Survey) -> Option<StoredPlan> {
        let (state, drains) = (&self.state, &self.basis.drains);
        let covering = self.basis.plan.as_ref().filter(|it| it.covers(drains));
        if let Some(header) = covering {
            let has_rest = survey.unplanned > 0 || header.postponed > 0;
            if header.command.is_some() || !has_rest || !survey.is_exhausted() {
                return None;
            }
        }
        let (mut goal, mut constraints) = (Goal::Rebalance, Constraints::default());
        if !drains.is_empty() {
            goal = Goal::Drain(drains.clone());
            if state.operator_requests().running_rebalance().is_none() {
                constraints.kept = survey.pending.clone();
            }
        }
        let moves = goal.plan(state, &constraints).moves;
        (covering.is_none() || !moves.is_empty())
            .then(|| StoredPlan::new(state, None, drains.clone(), &moves))
    }
}

/// Ends and begins moves, with their throttles and the ledger in the same batch. The response asks for a job.
pub fn step(state: &State, cx: &mut Cx<'_>) -> Outcome<Option<PlanJob>> {
    let (before, own, now) = (Ledger::read(state), cx.options.node_id, cx.now.time);
    let (mut ledger, mover) = (before.clone(), &mut cx.leader.mover);
    let reassigner = &mut Reassigner {
        options: cx.options,
        notes: &mut cx.leader.notes,
        deaths: &cx.leader.deaths,
    };
    let ended = ledger.forget_ended(state);
    let drains = state.open_drains(!ledger.moves.is_empty());
    let is_wanted = state.operator_requests().rebalance || !drains.is_empty();
    let is_over = !is_wanted && ledger.moves.is_empty();
    let (changes, job) = if is_wanted {
        let all = state.brokers.iter().map(|(id, _)| id);
        cx.leader.returning.on_operator_request(state, all);
        mover.adopt(Basis::of(state, drains.clone()));
        let stalled = mover.stalls.find(state, &ledger, &ended, now);
        ledger.stalled = stalled.into_iter().take(MAX_NAMED_BROKERS).collect();
        let changes = mover.advance(state, reassigner, &mut ledger);
        (changes, mover.ask_for_job(state, now))
    } else {
        *mover = Mover::default();
        (go_back(state, reassigner, &mut ledger), None)
    };
    let rate = state.operator_requests().throttle().filter(|_| is_wanted);
    let mut records = throttle::update(state, &mut ledger, rate);
    records.extend(changes);
    // The history takes the throttles between the first and the last record of a ledger for ours.
    match (is_over, state.operator_requests().has_ledger()) {
        (true, true) => records.push(Ledger::record(None, state, own)),
        (true, false) => {}
        (false, true) if ledger == before => {}
        (false, _) => records.insert(0, Ledger::record(Some(&ledger), state, own)),
    }
    records.extend(state.fulfilled_requests(&drains));
    Outcome::atomic(records, job)
}

/// Removes the plan, and reassigns the partitions of cancelled moves to their old replicas. Unlike Kafka's
/// cancellation, this is safe at any time.
fn go_back(state: &State, reassigner: &mut Reassigner, ledger: &mut Ledger) -> Vec<MetadataRecord> {
    (ledger.rest, ledger.stalled) = Default::default();
    let mut records = Vec::from_iter(stored_plan::removal(state).into_iter().map(Into::into));
    for begun in ledger.moves.iter_mut().filter(|it| it.to != it.from) {
        begun.to = begun.from.clone();
        records.extend(reassigner.reassign(state, begun.key(), &begun.to));
    }
    records
}

impl Mover {
    pub fn on_planned(&mut self, now: Time, Planned { basis, work }: Planned) {
        self.awaits_until = None;
        if self.basis.as_ref() == Some(&basis) {
            (self.work, self.next_job_at) = (Some(work), Some(now.plus_ms(SURVEY_INTERVAL_MS)));
        }
    }

    fn adopt(&mut self, basis: Basis) {
        if self.basis.as_ref() != Some(&basis) {
            (self.basis, self.work, self.next_job_at) = (Some(basis), None, None);
        }
    }

    fn advance(
        &mut self,
        state: &State,
        reassigner: &mut Reassigner,
        ledger: &mut Ledger,
    ) -> Vec<MetadataRecord> {
        let (Some(basis), Some(work)) = (&self.basis, &mut self.work) else {
            return Vec::new();
        };
        let settings = match work {
            Work::Store(plan) => {
                let purpose = if basis.drains.is_empty() {
                    "rebalance"
                } else {
                    "drain"
                };
                tracing::info!(
                    "Planned {} for the {purpose}.",
                    counted(plan.header.moves, "move")
                );
                plan.records(state, reassigner.options.node_id)
            }
            Work::End(_) if ledger.moves.is_empty() && basis.ends_with_plan() => basis.end(state),
            Work::End(queue) => {
                ledger.rest = queue.rest(state);
                return Vec::new();
            }
            Work::Move(queue) => {
                let is_paused = ledger.other_reassignments(state) > 0;
                if queue.is_empty() && ledger.moves.is_empty() && !is_paused {
                    self.next_job_at = None;
                }
                let records = match is_paused {
                    true => Vec::new(),
                    false => begin_some(queue, state, reassigner, ledger),
                };
                ledger.rest = queue.rest(state);
                return records;
            }
        };
        (self.basis, self.work) = (None, None);
        settings.into_iter().map(Into::into).collect()
    }

    fn ask_for_job(&mut self, state: &State, now: Time) -> Option<PlanJob> {
        let is_due = self.awaits_until.max(self.next_job_at) <= Some(now);
        let basis = self.basis.clone().filter(|_| is_due)?;
        self.awaits_until = Some(now.plus_ms(JOB_TIMEOUT_MS));
        Some(PlanJob {
            state: state.clone(),
            basis,
        })
    }
}

/// Begins the first moves that can begin. It takes these out of the queue, and those that have become stale.
fn begin_some(
    queue: &mut Queue,
    state: &State,
    reassigner: &mut Reassigner,
    ledger: &mut Ledger,
) -> Vec<MetadataRecord> {
    let (mut records, minimum) = (Vec::new(), Minimum::stored(state));
    let (mut slots, mut position) = (ledger.slots(state), 0);
    for _ in 0..MOVES_PER_STEP {
        let Some((found, wanted)) = queue.next(position, &slots) else {
            break;
        };
        position = found;
        let partition = state.topics.partition(wanted.key);
        let Some(partition) =
            partition.filter(|_| wanted.status(state, minimum) == Status::Pending)
        else {
            queue.remove(position);
            continue;
        };
        if partition.leader.is_none() {
            position += 1;
            continue;
        }
        records.extend(reassigner.reassign(state, wanted.key, &wanted.to));
        if wanted.only_reorders() && !partition.is_reassigning() {
            ledger.done = ledger.done.saturating_add(1);
        } else {
            ledger.add(wanted);
            slots = ledger.slots(state);
        }
        queue.remove(position);
    }
    records
}

impl Basis {
    fn of(state: &State, drains: BTreeSet<NodeId>) -> Basis {
        Basis {
            drains,
            plan: state.operator_requests().plan().cloned(),
            active_brokers: state
                .brokers
                .iter()
                .filter(|(_, it)| it.is_active())
                .count(),
        }
    }

    /// Only a drain that the controller plans for goes on after its plan.
    fn ends_with_plan(&self) -> bool {
        self.drains.is_empty() || self.plan.as_ref().is_some_and(|it| it.command.is_some())
    }

    /// Returns the records that end the requests and the plan. These drains have left replicas, or they would have
    /// ended before.
    fn end(&self, state: &State) -> Vec<ConfigRecord> {
        let mut records = Vec::from_iter(
            self.drains
                .iter()
                .map(|id| operator_requests::record(Some(*id), DRAIN, Some(INCOMPLETE))),
        );
        if self.drains.is_empty() {
            tracing::info!("The rebalance has ended.");
            records.extend(
                [Some(DONE), None].map(|value| operator_requests::record(None, REBALANCE, value)),
            );
        }
        [records, stored_plan::removal(state)].concat()
    }
}
