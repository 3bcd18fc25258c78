//! `kraftd broker drain` and `kraftd rebalance`, and the commands for maintenance. They make a plan, show it, give it to the
//! controller, and watch it work.

mod arguments;
pub mod maintain;
mod plan_file;
mod preview;
mod proposal;
mod remarks;
mod session;
mod sizes;
mod watch;

use std::collections::BTreeSet;

use kraftd::{
    client::wishes::Setting,
    metadata::{
        State,
        configs::minimum::Minimum,
        moves::{
            plan::{Constraints, Goal},
            planned_move::{Move, Status},
            survey::Survey,
            wishes::{DRAIN, REBALANCE, THROTTLE, UNLIMITED},
        },
    },
    protocol::NodeId,
    words::{brokers, counted, joined},
};

pub use self::arguments::{Drain, Rebalance};
use self::{
    arguments::{Arguments, has_goal},
    plan_file::PlanFile,
    preview::Preview,
    proposal::{Proposal, running_command},
    session::Session,
    sizes::Gauge,
    watch::watch,
};
use super::{
    broker_ids, fail,
    output::{self, Done},
};

pub fn drain(drain: &Drain) -> Done {
    let (ids, arguments) = (BTreeSet::from_iter(drain.brokers.clone()), &drain.arguments);
    let mut session = Session::open(&arguments.session, "broker drain")?;
    let (state, goal) = (session.state(), Goal::Drain(ids.clone()));
    broker_ids::check_known(state, &drain.brokers)?;
    if !arguments.cancel {
        let constraints = Constraints {
            may_worsen_racks: drain.allow_fewer_racks,
            ..Constraints::default()
        };
        return run(&mut session, arguments, &goal, constraints);
    }
    let running = state.wishes.draining().filter(|id| ids.contains(id));
    let mut settings: Vec<Setting> = running.map(|id| (Some(id), DRAIN, None)).collect();
    // A drain of some topics runs as a rebalance.
    let is_partial = running_command(state).is_some_and(|it| has_goal(&it, &goal));
    settings.extend(is_partial.then_some((None, REBALANCE, None)));
    cancel(
        &mut session,
        &settings,
        &format!("drain of {}", brokers(&ids)),
    )
}

pub fn rebalance(rebalance: &Rebalance) -> Done {
    let (goal, arguments) = (rebalance.goal(), &rebalance.arguments);
    let mut session = Session::open(&arguments.session, "rebalance")?;
    if !arguments.cancel {
        return run(&mut session, arguments, &goal, Constraints::default());
    }
    let settings = session
        .state()
        .wishes
        .rebalance
        .then_some((None, REBALANCE, None));
    cancel(&mut session, settings.as_slice(), "rebalance")
}

fn run(
    session: &mut Session,
    arguments: &Arguments,
    goal: &Goal,
    mut constraints: Constraints,
) -> Done {
    let gauge = Gauge::open(session, arguments)?;
    constraints.usage = gauge
        .as_ref()
        .map(|it| it.usage(session.state(), arguments.max_disk_use));
    let cluster_id = session.replica.leader.cluster_id().map_err(fail)?;
    let proposal = match &arguments.plan {
        Some(path) => PlanFile::read(path)
            .and_then(|it| it.proposal(session.state(), &cluster_id, goal, constraints)),
        None => Proposal::make(session.state(), arguments, goal, constraints),
    };
    let proposal = proposal.map_err(fail)?;
    show(session, arguments, goal, &proposal)?;
    if let Some(path) = &arguments.save {
        let file = PlanFile::of(session.state(), cluster_id, &proposal);
        session.tell(file.write(path, goal).map_err(fail)?);
    }
    if !proposal.changes_anything() && !proposal.is_stored {
        return conclude(session, goal, &proposal, None);
    }
    if !arguments.execute {
        session.tell(match proposal.is_stored {
            true => "Nothing was changed. To wait for the end, add --execute.",
            false => "Nothing was changed. To begin, add --execute.",
        });
        return Ok(());
    }
    let awaited = [
        session.state().moves_under_way(),
        proposal.plan.moves.clone(),
    ]
    .concat();
    send(session, arguments, &proposal)?;
    if arguments.session.no_wait {
        return Ok(());
    }
    match proposal.emptied(goal) {
        Some(ids) => watch(session, gauge, |state| is_draining(state, ids))?,
        None => watch(session, gauge, |state| state.wishes.rebalance)?,
    }
    conclude(session, goal, &proposal, Some(&awaited))
}

/// Prints the plan. Fails if it cannot be carried out.
fn show(session: &Session, arguments: &Arguments, goal: &Goal, proposal: &Proposal) -> Done {
    let state = session.state();
    let preview = Preview::new(state, &proposal.plan, proposal.constraints.usage.as_ref());
    let throttle = arguments
        .throttle
        .map_or(state.wishes.throttle(), |it| it.0);
    match arguments.session.json {
        true => preview.print_json()?,
        false => output::print(|out| preview.write(out, throttle))?,
    }
    let drains = &proposal.encoded.header.drains;
    let is_running = !drains.is_empty() && state.wishes.draining().eq(drains.iter().copied());
    match remarks::obstacles(goal, &proposal.plan) {
        // The operator must be able to change the throttle.
        Some(problem) if arguments.execute && is_running => session.tell(problem),
        Some(problem) => return Err(fail(problem)),
        None => {}
    }
    let is_new_rebalance = goal.is_rebalance() && arguments.plan.is_none() && !proposal.is_stored;
    let left_out = is_new_rebalance.then(|| remarks::left_out(state, &proposal.constraints));
    let lines =
        left_out
            .into_iter()
            .flatten()
            .chain(remarks::remarks(state, proposal, throttle.is_some()));
    lines.for_each(|line| session.tell(line));
    match remarks::starting(state).next() {
        Some(id) if arguments.execute && is_new_rebalance && arguments.targets.is_empty() => {
            Err(fail(format!(
                "Wait until broker {id} is active. To leave it out, name the others with --to, or drain or unregister it."
            )))
        }
        Some(_) | None => Ok(()),
    }
}

fn send(session: &mut Session, arguments: &Arguments, proposal: &Proposal) -> Done {
    let plan = (!proposal.is_stored).then(|| proposal.encoded.settings());
    let mut settings: Vec<Setting> = plan
        .iter()
        .flatten()
        .map(|(key, value)| (None, key.as_str(), Some(value.clone())))
        .collect();
    let throttle = arguments
        .throttle
        .map(|rate| rate.0.map_or(UNLIMITED.to_owned(), |it| it.to_string()));
    settings.extend(throttle.map(|value| (None, THROTTLE, Some(value))));
    session.send(&settings)?;
    session.tell("The controller has the request, and works on it without this command. `kraftd status` shows its progress, and --cancel stops it.");
    Ok(())
}

/// Whether one of these drains runs, and can get further.
fn is_draining(state: &State, ids: &BTreeSet<NodeId>) -> bool {
    let is_idle = state
        .progress()
        .is_some_and(|it| it.moving + it.waiting == 0 && it.hindrance.is_some());
    let is_stuck = is_idle && state.pause_of_moves().is_none() && Survey::of(state).is_exhausted();
    state.wishes.draining().any(|id| ids.contains(&id)) && !is_stuck
}

/// Says whether the goal is reached. `awaited` is `None` if there was nothing to move.
fn conclude(session: &Session, goal: &Goal, proposal: &Proposal, awaited: Option<&[Move]>) -> Done {
    let state = session.state();
    if let Some(ids) = proposal.emptied(goal) {
        return conclude_drain(session, ids);
    }
    let (minimum, mut left) = (Minimum::stored(state), proposal.encoded.header.postponed);
    for it in awaited
        .unwrap_or_default()
        .iter()
        .filter(|it| it.from != it.to)
    {
        match it.status(state, minimum) {
            Status::Done => {}
            Status::Stale(_) => left += 1,
            Status::Pending | Status::UnderWay => return Err(fail("The rebalance was cancelled.")),
        }
    }
    let skipped = proposal.plan.skipped.len();
    left += if goal.is_rebalance() { 0 } else { skipped };
    if left > 0 {
        return Err(fail(format!(
            "The plan has ended, but {} did not move. To see why, or to plan the rest, run the command again.",
            counted(left, "partition")
        )));
    }
    session.tell(match goal {
        Goal::Drain(ids) => format!("No replica of those topics is left on {}.", brokers(ids)),
        Goal::ReplicationFactor(factor) => format!("Each partition of those topics has {}.", counted(factor, "replica")),
        Goal::Rebalance | Goal::RebalanceBySize => match awaited {
            Some(_) => "The rebalance has ended. Leaderships now go to the preferred leaders, unless auto.leader.rebalance.enable is false.",
            None if skipped > 0 => "Nothing to move, except for the skipped partitions.",
            None => "Nothing to move: no move would make the brokers more even.",
        }
        .to_owned(),
    });
    Ok(())
}

fn conclude_drain(session: &Session, ids: &BTreeSet<NodeId>) -> Done {
    let state = session.state();
    let Some(id) = ids.iter().find(|id| state.topics.has_replica_on(**id)) else {
        session.tell(format!(
            "No replica is left on {}, and new topics get none there. To undo that, run: kraftd broker resume {}\n\
             To remove a broker for good, stop it and run: kafka-cluster.sh unregister --bootstrap-server HOST:PORT --id ID",
            brokers(ids),
            joined(ids)
        ));
        return Ok(());
    };
    Err(fail(match state.wishes.avoids(*id) {
        true => format!(
            "All planned moves have ended, but broker {id} still has replicas: they are offline, or were not in the plan. Keep its \
             disks. To list them, run `kraftd partition list --broker {id}`. To move those that have a leader, run this command again."
        ),
        false => format!("The drain was cancelled. Broker {id} still has replicas."),
    }))
}

fn cancel(session: &mut Session, settings: &[Setting], what: &str) -> Done {
    if session.arguments.json {
        output::print(|out| {
            writeln!(
                out,
                "{}",
                serde_json::json!({"cancelled": !settings.is_empty()})
            )
        })?;
    }
    if settings.is_empty() {
        session.tell(format!("No {what} is under way."));
        return Ok(());
    }
    session.send(settings)?;
    if !session.arguments.no_wait {
        watch(session, None, |_| false)?;
    }
    session.tell(format!("The {what} is cancelled."));
    Ok(())
}
