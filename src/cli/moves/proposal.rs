//! The plan that a command shows, and how it relates to the plan that the controller has.

use std::collections::{BTreeMap, BTreeSet};

use kraftd::{
    metadata::{
        State,
        moves::{
            plan::{Constraints, Goal, Plan},
            planned_move::Move,
            stored_plan::StoredPlan,
            survey::Survey,
            wishes::Mode,
        },
    },
    protocol::NodeId,
    words::escaped,
};

use super::arguments::{Arguments, command_of};
use crate::cli::progress::Bar;

pub struct Proposal {
    /// Its moves are those that have not begun, as many as can be stored.
    pub plan: Plan,
    pub encoded: StoredPlan,
    pub constraints: Constraints,
    /// Whether the controller has these moves already, because the command is repeated.
    pub is_stored: bool,
    /// Whether it is a drain of all topics. Any other plan runs as a rebalance.
    pub empties_brokers: bool,
}

impl Proposal {
    pub fn make(
        state: &State,
        arguments: &Arguments,
        goal: &Goal,
        mut constraints: Constraints,
    ) -> Result<Proposal, String> {
        narrow(state, arguments, goal, &mut constraints)?;
        let (command, _bar) = (arguments.command(goal), Bar::spinner("Planning"));
        let changes_throttle =
            command == command_of(&Goal::Rebalance) && arguments.throttle.is_some();
        let (plan, drains) = match (goal, running_command(state)) {
            (Goal::Drain(ids), _) if constraints.topics.is_empty() => {
                let drains = with_running_drains(state, ids);
                constraints.kept = kept_moves(state, ids, &constraints.targets);
                (
                    Goal::Drain(drains.clone()).plan(state, &constraints),
                    Some(drains),
                )
            }
            (_, Some(running)) if running == command || changes_throttle => (
                Plan {
                    moves: Survey::of(state).pending,
                    ..Plan::default()
                },
                None,
            ),
            (_, Some(running)) => return Err(busy(&running)),
            (Goal::RebalanceBySize, None) if constraints.usage.is_none() => {
                return Err("--by size needs the sizes of the partitions. Add --bootstrap-server with the address of a broker.".to_owned());
            }
            (_, None) => (goal.plan(state, &constraints), None),
        };
        Proposal::new(state, command, drains, plan, constraints)
    }

    /// `drains` is `None` for a plan that runs as a rebalance.
    pub fn new(
        state: &State,
        command: String,
        drains: Option<BTreeSet<NodeId>>,
        mut plan: Plan,
        constraints: Constraints,
    ) -> Result<Proposal, String> {
        let (empties_brokers, drains) = (drains.is_some(), drains.unwrap_or_default());
        let draining = BTreeSet::from_iter(state.wishes.draining());
        if let Some(id) = draining.first().filter(|_| !empties_brokers) {
            return Err(format!(
                "Broker {id} is being drained. Wait until that has ended, or cancel it."
            ));
        }
        let stored = state.wishes.plan().filter(|it| match empties_brokers {
            true => !drains.is_empty() && drains == draining && it.drains.is_superset(&drains),
            false => state.wishes.rebalance && it.drains.is_empty(),
        });
        let mut encoded = StoredPlan::new(state, Some(command), drains, &plan.moves);
        plan.moves.truncate(encoded.header.moves);
        let targets =
            |moves: &[Move]| BTreeMap::from_iter(moves.iter().map(|it| (it.key, it.to.clone())));
        let same = stored.filter(|_| targets(&plan.moves) == targets(&Survey::of(state).pending));
        match (same, running_command(state)) {
            (Some(header), _) => encoded.header.postponed = header.postponed,
            (None, Some(running)) if !empties_brokers => return Err(busy(&running)),
            (None, _) => {}
        }
        Ok(Proposal {
            plan,
            encoded,
            constraints,
            is_stored: same.is_some(),
            empties_brokers,
        })
    }

    /// Returns the brokers of the command that must end empty.
    pub fn emptied<'a>(&self, goal: &'a Goal) -> Option<&'a BTreeSet<NodeId>> {
        let Goal::Drain(ids) = goal else { return None };
        self.empties_brokers.then_some(ids)
    }

    pub fn changes_anything(&self) -> bool {
        !(self.plan.moves.is_empty() && self.encoded.header.drains.is_empty())
    }
}

/// Returns the command of the rebalance that runs.
pub fn running_command(state: &State) -> Option<String> {
    let header = state
        .wishes
        .plan()
        .filter(|it| state.wishes.rebalance && it.drains.is_empty())?;
    Some(
        header
            .command
            .clone()
            .unwrap_or(command_of(&Goal::Rebalance)),
    )
}

/// One plan has all drains. A broker that is drained already needs none.
pub fn with_running_drains(state: &State, named: &BTreeSet<NodeId>) -> BTreeSet<NodeId> {
    let is_open = |id: &NodeId| {
        state.wishes.mode(*id) != Some(Mode::Drained) || state.topics.has_replica_on(*id)
    };
    named
        .iter()
        .copied()
        .filter(is_open)
        .chain(state.wishes.draining())
        .collect()
}

/// Returns the waiting moves of the running drains. Those of the `named` brokers are planned again if `--to` excludes them.
fn kept_moves(state: &State, named: &BTreeSet<NodeId>, targets: &BTreeSet<NodeId>) -> Vec<Move> {
    if running_command(state).is_some() {
        return Vec::new();
    }
    let is_excluded = |it: &Move| {
        it.old_brokers().any(|id| named.contains(&id))
            && it.new_brokers().any(|id| !targets.contains(&id))
    };
    let mut pending = Survey::of(state).pending;
    pending.retain(|it| targets.is_empty() || !is_excluded(it));
    pending
}

/// Adds `--topic` and `--to`.
fn narrow(
    state: &State,
    arguments: &Arguments,
    goal: &Goal,
    constraints: &mut Constraints,
) -> Result<(), String> {
    for name in &arguments.topics {
        let id = state
            .topics
            .id(name)
            .ok_or_else(|| format!("There is no topic {}.", escaped(name)))?;
        constraints.topics.insert(id);
    }
    let members = goal.members(state);
    let is_awaited = |id: &NodeId| state.wishes.plan().is_some() && state.may_get_replicas(*id);
    if let Some(id) = arguments
        .targets
        .iter()
        .find(|id| !members.contains(id) && !is_awaited(id))
    {
        return Err(format!(
            "Broker {id} cannot be a target: it is not registered, is fenced, is cordoned, or is drained. See `kraftd broker list`."
        ));
    }
    constraints.targets.extend(&arguments.targets);
    Ok(())
}

fn busy(running: &str) -> String {
    format!(
        "Another plan is under way, that of the command {}. Wait until it has ended, or run: kraftd rebalance --cancel",
        escaped(running)
    )
}
