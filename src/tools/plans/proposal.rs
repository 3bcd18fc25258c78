//! The plan that a command shows, and how it relates to the plan that the controller has.

use std::collections::{BTreeMap, BTreeSet};

use kraftd_base::words::escaped;
use kraftd_metadata::{
    State,
    moves::{
        command::{Command, matches},
        operator_requests::Mode,
        plan::{Constraints, Goal, Plan},
        planned_move::Move,
        stored_plan::StoredPlan,
        survey::Survey,
    },
};
use kraftd_protocol::{NodeId, Uuid};

use crate::failure::{Outcome, fail};

pub struct Proposal {
    pub command: Command,
    /// Its moves are those that have not begun, as many as can be stored.
    pub plan: Plan,
    pub encoded: StoredPlan,
    pub constraints: Constraints,
    /// Whether the controller has these moves already, because the command is repeated.
    pub is_stored: bool,
}

impl Proposal {
    pub fn make(
        state: &State,
        command: Command,
        mut constraints: Constraints,
    ) -> Outcome<Proposal> {
        let running = state.operator_requests().running_rebalance();
        if running.as_ref() == Some(&command) {
            let rest = Plan {
                moves: Survey::of(state).pending,
                ..Plan::default()
            };
            return Proposal::new(state, command, rest, constraints);
        }
        narrow(state, &command, &mut constraints)?;
        let plan = match command.emptied() {
            Some(ids) => {
                if running.is_none() {
                    constraints.kept = kept_moves(state, ids, &command.targets);
                }
                Goal::Drain(drains(state, &command)).plan(state, &constraints)
            }
            None => command.goal.plan(state, &constraints),
        };
        Proposal::new(state, command, plan, constraints)
    }

    /// Fails if the command must wait for another plan.
    pub fn new(
        state: &State,
        command: Command,
        mut plan: Plan,
        constraints: Constraints,
    ) -> Outcome<Proposal> {
        for it in &mut plan.moves {
            let current = constraints
                .usage
                .as_ref()
                .and_then(|usage| usage.sizes.get(&it.key));
            it.bytes = current.copied().or(it.bytes);
        }
        let mut encoded = StoredPlan::new(
            state,
            Some(command.clone()),
            drains(state, &command),
            &plan.moves,
        );
        plan.moves.truncate(encoded.header.moves);
        let (drains, draining) = (
            &encoded.header.drains,
            BTreeSet::from_iter(state.operator_requests().draining()),
        );
        let running = state.operator_requests().running_rebalance();
        let stored = state
            .operator_requests()
            .plan()
            .filter(|it| match drains.is_empty() {
                true => running.as_ref() == Some(&command),
                false => *drains == draining && it.drains.is_superset(drains),
            });
        let targets =
            |moves: &[Move]| BTreeMap::from_iter(moves.iter().map(|it| (it.key, it.to.clone())));
        let same = stored.filter(|_| targets(&plan.moves) == targets(&Survey::of(state).pending));
        match (same, draining.first(), running) {
            (Some(header), ..) => encoded.header.postponed = header.postponed,
            (None, Some(id), _) if command.emptied().is_none() => {
                return fail!(
                    "Broker {id} is being drained. Wait until that has ended, or run: kraftd broker drain {id} --cancel"
                );
            }
            (None, _, Some(running)) if command.emptied().is_none() => {
                return fail!(
                    "Another plan is under way: `{running}`. To wait for it or to change its throttle, repeat that command. To stop \
                     it, run: kraftd rebalance --cancel"
                );
            }
            (None, ..) => {}
        }
        Ok(Proposal {
            command,
            plan,
            encoded,
            constraints,
            is_stored: same.is_some(),
        })
    }

    /// Whether it has moves, or begins to keep a broker empty.
    pub fn changes_anything(&self, state: &State) -> bool {
        let is_left = |id: &NodeId| state.mode(*id) == Some(Mode::PartlyDrained);
        !(self.plan.moves.is_empty() && self.encoded.header.drains.iter().all(is_left))
    }
}

/// Returns the brokers that the plan must empty. One plan has all drains, and a drained broker needs none.
fn drains(state: &State, command: &Command) -> BTreeSet<NodeId> {
    let is_open = |id: &NodeId| state.mode(*id) != Some(Mode::Drained);
    let all = |named: &BTreeSet<NodeId>| {
        named
            .iter()
            .copied()
            .filter(is_open)
            .chain(state.operator_requests().draining())
            .collect()
    };
    command.emptied().map(all).unwrap_or_default()
}

/// Returns the waiting moves of the running drains. Those of the `named` brokers are planned again if `--to` excludes
/// them.
fn kept_moves(state: &State, named: &BTreeSet<NodeId>, targets: &BTreeSet<NodeId>) -> Vec<Move> {
    let is_excluded = |it: &Move| {
        it.new_brokers().filter(|id| targets.contains(id)).count()
            < it.old_brokers().filter(|id| named.contains(id)).count()
    };
    let mut pending = Survey::of(state).pending;
    pending.retain(|it| targets.is_empty() || !is_excluded(it));
    pending
}

/// Checks the options, and adds `--topic` and `--to`.
fn narrow(state: &State, command: &Command, constraints: &mut Constraints) -> Outcome {
    if command.goal == Goal::RebalanceBySize && constraints.usage.is_none() {
        return fail!(
            "--by size needs the sizes of the partitions. Add --bootstrap-server with the address of a broker."
        );
    }
    if !command.topics.is_empty() {
        constraints.topics = chosen_topics(state, command)?;
    }
    let members = command.goal.members(state);
    for id in command.targets.iter().filter(|id| !members.contains(id)) {
        let cause = match state.brokers.get(*id) {
            None => "is not registered",
            Some(it) if !it.has_uncordoned_directory() => "has only cordoned log directories",
            Some(_) if state.operator_requests().avoids(*id) => {
                &format!("is drained. To end that, run `kraftd broker drain {id} --cancel`")
            }
            Some(it) if it.is_active() => "is drained",
            // The running plan may wait for it.
            Some(_) if state.operator_requests().plan().is_some() => continue,
            Some(_) => "is fenced",
        };
        return fail!("Broker {id} cannot be a target, because it {cause}.");
    }
    constraints.targets.extend(&command.targets);
    Ok(())
}

/// Fails if a name or a pattern selects no topic, because it is probably misspelt. Only a pattern that excludes topics
/// may match none.
fn chosen_topics(state: &State, command: &Command) -> Outcome<BTreeSet<Uuid>> {
    let (included, excluded) = command.topic_patterns();
    let mut names = included.names.iter().chain(&excluded.names);
    if let Some(name) = names.find(|it| !state.topics.contains(it)) {
        return fail!("There is no topic {}.", escaped(name));
    }
    let is_idle = |pattern: &&&str| !state.topics.iter().any(|(name, _)| matches(pattern, name));
    if let Some(pattern) = included.patterns.iter().find(is_idle) {
        return fail!("No topic matches {}.", escaped(pattern));
    }

    let chosen = BTreeSet::from_iter(command.chosen_topics(state));
    if chosen.is_empty() {
        return fail!("--exclude-topic leaves no topic.");
    }
    Ok(chosen)
}
