//! The task of the active controller that makes the moves of a drain or a rebalance.
//!
//! Another thread plans, because that examines every partition. The plan is only in memory, and the cluster changes meanwhile. So
//! each move is checked when it begins, and the mover plans again until the wish is fulfilled.

use std::collections::VecDeque;

use super::{
    ledger::Ledger,
    plan::{Goal, Move, Plan},
    progress::pause,
    throttle,
    wishes::{self, DONE, REBALANCE},
};
use crate::{
    metadata::{Cx, Outcome, State, partitions::reassignments::Reassigner},
    protocol::{NodeId, records::MetadataRecord},
    time::Time,
    words::counted,
};

/// How often [`step`] must run while [wishes are open](State::has_open_wishes).
pub const INTERVAL_MS: u64 = 200;
/// How many moves of the plan one step examines.
const MOVES_PER_STEP: usize = 1_000;
/// When to plan again if a drain has found no move, and if a plan does not arrive.
const RETRY_MS: u64 = 10_000;
const PLAN_TIMEOUT_MS: u64 = 60_000;

/// What the active controller has in memory.
#[derive(Clone, Debug, Default)]
pub struct Mover {
    basis: Option<Basis>,
    queue: Option<Queue>,
    /// Until when it waits for the plan that it has asked for.
    awaits_until: Option<Time>,
    /// When to plan again on the same basis, because the last plan had no moves.
    retry_at: Option<Time>,
}

/// If this changes, the plan is outdated.
#[derive(Clone, Debug, PartialEq)]
struct Basis {
    goal: Goal,
    /// Each broker that may get replicas, whether it can take them now, and its rack.
    members: Vec<(NodeId, bool, Option<String>)>,
}

/// The rest of a plan.
#[derive(Clone, Debug)]
struct Queue {
    moves: VecDeque<Move>,
    obstacles: usize,
    /// Whether one of its partitions was changed in a way that forbids its move.
    is_disturbed: bool,
}

/// Asks for a plan.
#[derive(Debug)]
pub struct PlanJob {
    state: State,
    basis: Basis,
}

#[derive(Debug)]
pub struct Planned {
    basis: Basis,
    plan: Plan,
}

impl PlanJob {
    /// Takes seconds for a million partitions.
    pub fn run(self) -> Planned {
        Planned {
            plan: self.basis.goal.plan(&self.state),
            basis: self.basis,
        }
    }
}

/// Ends and begins moves, with their throttles and the ledger in the same batch. The response asks for a plan.
pub fn step(state: &State, cx: &mut Cx<'_>) -> Outcome<Option<PlanJob>> {
    let (before, goal) = (Ledger::read(state), state.goal());
    let (mut ledger, mover) = (before.clone(), &mut cx.leader.mover);
    let reassigner = &mut Reassigner {
        options: cx.options,
        notes: &mut cx.leader.notes,
        deaths: &cx.leader.deaths,
    };
    let is_disturbed = ledger.forget_ended(state);
    let is_over = goal.is_none() && ledger.moves.is_empty();
    let rate = goal.as_ref().and(state.wishes.throttle());
    let (changes, job) = match goal {
        Some(goal) => {
            let all = state.brokers.iter().map(|(id, _)| id);
            cx.leader.returning.on_wish(state, all);
            mover.adopt(Basis::of(state, goal), is_disturbed);
            let changes = mover.advance(state, reassigner, &mut ledger);
            (changes, mover.ask_for_plan(state, cx.now.time))
        }
        None => {
            *mover = Mover::default();
            (go_back(state, reassigner, &mut ledger), None)
        }
    };
    let mut records = throttle::update(state, &mut ledger, rate);
    records.extend(changes);
    // The history takes the throttles between the first and the last record of a ledger for ours.
    let own = cx.options.node_id;
    match (is_over, state.wishes.has_ledger()) {
        (true, true) => records.push(Ledger::record(None, state, own)),
        (true, false) => {}
        (false, true) if ledger == before => {}
        (false, _) => records.insert(0, Ledger::record(Some(&ledger), state, own)),
    }
    records.extend(state.fulfilled_wishes());
    Outcome::atomic(records, job)
}

/// Reassigns the partitions of cancelled moves to their old replicas. Unlike Kafka's cancellation, this is safe at any time.
fn go_back(state: &State, reassigner: &mut Reassigner, ledger: &mut Ledger) -> Vec<MetadataRecord> {
    (ledger.waiting, ledger.blocked) = (0, 0);
    let mut records = Vec::new();
    for begun in ledger.moves.iter_mut().filter(|it| it.to != it.from) {
        begun.to = begun.from.clone();
        records.extend(reassigner.reassign(state, begun.key(), &begun.to));
    }
    records
}

impl Mover {
    pub fn on_planned(&mut self, now: Time, Planned { basis, plan }: Planned) {
        self.awaits_until = None;
        if self.basis.as_ref() != Some(&basis) || self.queue.is_some() {
            return;
        }
        if plan.moves.is_empty() {
            self.retry_at = Some(now.plus_ms(RETRY_MS));
        } else {
            tracing::info!(
                "Planned {} for {}.",
                counted(plan.moves.len(), "move"),
                basis.goal
            );
        }
        self.queue = Some(Queue {
            moves: plan.moves.into(),
            obstacles: plan.obstacles.len(),
            is_disturbed: false,
        });
    }

    fn adopt(&mut self, basis: Basis, is_disturbed: bool) {
        if self.basis.as_ref() != Some(&basis) {
            (self.basis, self.queue, self.retry_at) = (Some(basis), None, None);
        }
        if let Some(queue) = &mut self.queue {
            queue.is_disturbed |= is_disturbed;
        }
    }

    fn advance(
        &mut self,
        state: &State,
        reassigner: &mut Reassigner,
        ledger: &mut Ledger,
    ) -> Vec<MetadataRecord> {
        let Some(queue) = &mut self.queue else {
            return Vec::new();
        };
        let mut records = match pause(state, ledger) {
            None => queue.begin_some(state, reassigner, ledger),
            Some(_) => Vec::new(),
        };
        (ledger.waiting, ledger.blocked) = (queue.moves.len(), queue.obstacles);
        if queue.moves.is_empty() && ledger.moves.is_empty() && records.is_empty() {
            // A rebalance does not chase the topics that were created meanwhile, or it might never end.
            if !queue.is_disturbed
                && self
                    .basis
                    .as_ref()
                    .is_some_and(|it| it.goal == Goal::Rebalance)
            {
                tracing::info!("The rebalance has ended.");
                let values = [Some(DONE.to_owned()), None];
                records.extend(values.map(|value| wishes::set(None, REBALANCE, value)));
                *self = Mover::default();
            }
            self.queue = None;
        }
        records
    }

    fn ask_for_plan(&mut self, state: &State, now: Time) -> Option<PlanJob> {
        let is_due = self.queue.is_none() && self.awaits_until.max(self.retry_at) <= Some(now);
        let basis = self.basis.clone().filter(|_| is_due)?;
        self.awaits_until = Some(now.plus_ms(PLAN_TIMEOUT_MS));
        Some(PlanJob {
            state: state.clone(),
            basis,
        })
    }
}

impl Queue {
    /// Begins the moves that can begin. The others go to the end of the queue.
    fn begin_some(
        &mut self,
        state: &State,
        reassigner: &mut Reassigner,
        ledger: &mut Ledger,
    ) -> Vec<MetadataRecord> {
        let mut records = Vec::new();
        for _ in 0..self.moves.len().min(MOVES_PER_STEP) {
            let Some(wanted) = self.moves.pop_front() else {
                break;
            };
            let Some(partition) = state.topics.partition(wanted.key) else {
                continue;
            };
            let copies = wanted.new_brokers().next().is_some();
            let stops_producers =
                || copies && wanted.from.len() < state.stored_min_isr(wanted.key.topic_id);
            if !partition.target().eq(wanted.from.iter().copied()) || stops_producers() {
                self.is_disturbed = true;
                continue;
            }
            // Another order needs no copy, and is done at once.
            let takes_time = copies || partition.is_reassigning();
            let can_copy = || wanted.new_brokers().all(|id| state.can_take_replicas(id));
            if takes_time && !(ledger.has_room(&wanted) && can_copy()) {
                self.moves.push_back(wanted);
                continue;
            }
            records.extend(reassigner.reassign(state, wanted.key, &wanted.to));
            match takes_time {
                true => ledger.add(wanted),
                false => ledger.done = ledger.done.saturating_add(1),
            }
        }
        records
    }
}

impl Basis {
    fn of(state: &State, goal: Goal) -> Basis {
        let member = |id| {
            state
                .brokers
                .get(id)
                .map(|it| (id, state.can_take_replicas(id), it.rack.clone()))
        };
        Basis {
            members: goal.members(state).into_iter().filter_map(member).collect(),
            goal,
        }
    }
}
