//! `kraftd broker drain` and `kraftd rebalance`, and the commands for maintenance. They make a plan, show it, give it
//! to the controller, and watch it work.

mod arguments;
mod cancel;
pub mod maintain;
mod preview;
mod session;
mod sizes;
mod watch;

use std::collections::BTreeSet;

use kraftd::{
    failure::{Outcome, fail},
    metadata::{
        configs::minimum::Minimum,
        moves::{
            command::Command,
            operator_requests::UNLIMITED,
            plan::{Constraints, Goal},
            planned_move::{Move, Status},
        },
    },
    plans::{PlanFile, Proposal, reassignment_file, remarks},
    protocol::{ErrorCode, NodeId},
    words::{brokers, counted, joined},
};

pub use self::arguments::{Drain, Rebalance};
use self::{arguments::Arguments, preview::Preview, session::Session, sizes::Gauge, watch::watch};
use super::{
    broker_ids,
    node_file::with_hint_for_root,
    output::{self},
    progress::Bar,
};

pub fn drain(drain: &Drain) -> Outcome {
    let (ids, arguments) = (BTreeSet::from_iter(drain.brokers.clone()), &drain.arguments);
    let mut session = open(arguments, "broker drain")?;
    broker_ids::check_known(session.state(), &drain.brokers)?;
    if arguments.cancel {
        return cancel::drain(&mut session, &ids);
    }
    let constraints = Constraints {
        may_worsen_racks: drain.allow_fewer_racks,
        ..Constraints::default()
    };
    run(
        &mut session,
        arguments,
        arguments.command(Goal::Drain(ids)),
        constraints,
    )
}

pub fn rebalance(rebalance: &Rebalance) -> Outcome {
    let arguments = &rebalance.arguments;
    let mut session = open(arguments, "rebalance")?;
    if arguments.cancel {
        return cancel::rebalance(&mut session);
    }
    let command = arguments.command(rebalance.goal());
    run(&mut session, arguments, command, Constraints::default())
}

fn open<'a>(arguments: &'a Arguments, command: &str) -> Outcome<Session<'a>> {
    let session = &arguments.session;
    match arguments.execute || arguments.cancel {
        true => Session::open(session, command),
        false => Session::with(session, session.target.cluster(command)?),
    }
}

fn run(
    session: &mut Session,
    arguments: &Arguments,
    command: Command,
    mut constraints: Constraints,
) -> Outcome {
    let cluster_id = match session.replica.leader.cluster_id() {
        // Java's controllers tell it only from metadata.version 3.7 on, and only to users with the permission ALTER.
        Err(error)
            if matches!(
                error.code,
                ErrorCode::UNSUPPORTED_VERSION | ErrorCode::CLUSTER_AUTHORIZATION_FAILED
            ) =>
        {
            String::new()
        }
        answer => answer?,
    };
    let gauge = Gauge::open(arguments, &mut session.replica.leader)?;
    if let Some(gauge) = &gauge {
        constraints.reported_min_isr = gauge.min_isr();
        constraints.usage = Some(gauge.usage(session, arguments.max_disk_use)?);
    }
    let proposal = match &arguments.plan {
        Some(path) => PlanFile::read(path)
            .map_err(with_hint_for_root)
            .and_then(|it| it.proposal(session.state(), &cluster_id, &command, constraints)),
        None => {
            let _bar = Bar::spinner("Planning");
            Proposal::make(session.state(), command, constraints)
        }
    };
    let proposal = proposal?;
    show(session, arguments, &proposal)?;
    if let Some(path) = &arguments.save {
        let file = PlanFile::of(session.state(), cluster_id, &proposal);
        let written = file.write(path, &arguments.options_beside_plan());
        session.tell(written.map_err(with_hint_for_root)?);
    }
    if let Some(path) = &arguments.export {
        let written = reassignment_file::write(path, session.state(), &proposal.plan.moves);
        session.tell(written.map_err(with_hint_for_root)?);
    }
    let shortfall = remarks::shortfall(session.state(), &proposal);
    if !proposal.is_stored && !proposal.changes_anything(session.state()) {
        if proposal.command.emptied().is_some() {
            session.tell("Nothing was changed.");
        }
        conclude(session, &proposal, None)?;
    } else if arguments.execute {
        execute(session, arguments, &proposal, gauge)?;
    } else {
        session.tell(match proposal.is_stored {
            true => "Nothing was changed. To wait for the end, add --execute.",
            false => "Nothing was changed. To begin, add --execute.",
        });
        return Ok(());
    }
    shortfall.map_or(Ok(()), |it| Err(it.into()))
}

/// Prints the plan. Fails if it cannot be carried out.
fn show(session: &Session, arguments: &Arguments, proposal: &Proposal) -> Outcome {
    let (state, goal) = (session.state(), &proposal.command.goal);
    let preview = Preview::new(state, &proposal.plan, proposal.constraints.usage.as_ref());
    let throttle = arguments
        .throttle
        .map_or(state.operator_requests().throttle(), |it| it.0);
    match arguments.session.json {
        true => preview.print_json()?,
        false => output::print(|out| preview.write(out, throttle))?,
    }
    let drains = &proposal.encoded.header.drains;
    let is_running = !drains.is_empty()
        && state
            .operator_requests()
            .draining()
            .eq(drains.iter().copied());
    let keeps_moves = proposal.is_stored || arguments.targets.is_empty();
    match remarks::obstacles(&proposal.command, &proposal.plan) {
        // The operator must be able to change the throttle.
        Some(problem) if arguments.execute && is_running && keeps_moves => session.tell(problem),
        Some(problem) => return Err(problem.into()),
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
            fail!(
                "Wait until broker {id} is active. To leave it out, name the others with --to, or drain or unregister it."
            )
        }
        Some(_) | None => Ok(()),
    }
}

fn execute(
    session: &mut Session,
    arguments: &Arguments,
    proposal: &Proposal,
    gauge: Option<Gauge>,
) -> Outcome {
    let awaited = [
        session.state().moves_under_way(),
        proposal.plan.moves.clone(),
    ]
    .concat();
    let throttle = arguments
        .throttle
        .map(|rate| rate.0.map_or(UNLIMITED.to_owned(), |it| it.to_string()));
    session.send_plan((!proposal.is_stored).then_some(&proposal.encoded), throttle)?;
    session.tell(
        "The controller has the request, and works on it without this command. `kraftd status` \
         shows its progress, and --cancel stops it.",
    );
    if arguments.session.no_wait {
        return Ok(());
    }
    watch(session, gauge, |state| match proposal.command.emptied() {
        Some(ids) => state
            .operator_requests()
            .draining()
            .any(|id| ids.contains(&id)),
        None => state.operator_requests().rebalance,
    })?;
    conclude(session, proposal, Some(&awaited))
}

/// Says whether the goal is reached. `awaited` is `None` if there was nothing to move.
fn conclude(session: &Session, proposal: &Proposal, awaited: Option<&[Move]>) -> Outcome {
    let (state, command) = (session.state(), &proposal.command);
    if let Some(ids) = command.emptied() {
        return conclude_drain(session, ids);
    }
    let (minimum, mut missed) = (Minimum::stored(state), proposal.encoded.header.postponed);
    for it in awaited
        .unwrap_or_default()
        .iter()
        .filter(|it| it.from != it.to)
    {
        match it.status(state, minimum) {
            Status::Done => {}
            Status::Stale(_) => missed = missed.saturating_add(1),
            Status::Pending | Status::UnderWay => {
                return fail!("The plan was cancelled, or a drain has replaced it.");
            }
        }
    }
    let left = command.unmet(state).count().max(missed);
    if left > 0 {
        return fail!(
            "The plan has ended, but {} did not move. To see why, or to plan the rest, run the command again.",
            counted(left, "partition")
        );
    }
    session.tell(match &command.goal {
        Goal::Drain(ids) => format!("No replica of those topics is left on {}.", brokers(ids)),
        Goal::ReplicationFactor(factor) => format!(
            "Each partition of those topics has {}.",
            counted(factor, "replica")
        ),
        Goal::Rebalance | Goal::RebalanceBySize => match awaited {
            Some(_) => {
                "The rebalance has ended. Leaderships now go to the preferred leaders, unless \
                 auto.leader.rebalance.enable is false."
            }
            None if !proposal.plan.skipped.is_empty() => {
                "Nothing to move, except for the skipped partitions."
            }
            None => {
                "Nothing to move: no allowed move would make the brokers more even. Racks, drains \
                 and --max-disk-use limit the moves."
            }
        }
        .to_owned(),
    });
    Ok(())
}

fn conclude_drain(session: &Session, ids: &BTreeSet<NodeId>) -> Outcome {
    let state = session.state();
    let Some(id) = ids.iter().find(|id| state.topics.has_replica_on(**id)) else {
        let cancel = session.next_command(&format!("broker drain {} --cancel", joined(ids)));
        session.tell(format!(
            "No replica is left on {}, and new topics get none there. To undo that, run: {cancel}",
            brokers(ids)
        ));
        for id in ids {
            let unregister = session.next_command(&format!("broker unregister {id}"));
            session.tell(format!(
                "To remove broker {id} for good, stop it and run: {unregister}"
            ));
        }
        return Ok(());
    };
    Err(match state.operator_requests().avoids(*id) {
        true => format!(
            "All planned moves have ended, but broker {id} still has replicas: they are offline, \
             or were not in the plan. Keep its disks. To list them, run `kraftd partition list \
             --broker {id}`. To move those that have a leader, run this command again."
        ),
        false => format!("The drain was cancelled. Broker {id} still has replicas."),
    }
    .into())
}
