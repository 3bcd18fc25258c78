//! `--cancel`

use std::collections::BTreeSet;

use kraftd::{
    client::operator_requests::Setting,
    failure::Outcome,
    metadata::{
        State,
        moves::{
            command::Command,
            operator_requests::{DRAIN, REBALANCE},
            plan::Goal,
            planned_move::Move,
            stored_plan::StoredPlan,
            survey::Survey,
        },
    },
    protocol::NodeId,
    words::brokers,
};

use super::{session::Session, watch::watch};
use crate::cli::output::{self};

pub fn drain(session: &mut Session, ids: &BTreeSet<NodeId>) -> Outcome {
    if let Some(plan) = reduced_plan(session.state(), ids) {
        session.send_plan(Some(&plan), None)?;
    }
    let requests = session.state().operator_requests();
    let open = ids.iter().filter(|id| requests.avoids(**id));
    let mut settings: Vec<Setting> = open.map(|id| (Some(*id), DRAIN, None)).collect();
    let of_some_topics = requests
        .running_rebalance()
        .filter(|it| it.goal == Goal::Drain(ids.clone()));
    settings.extend(of_some_topics.map(|_| (None, REBALANCE, None)));
    cancel(session, &settings, &format!("drain of {}", brokers(ids)))
}

pub fn rebalance(session: &mut Session) -> Outcome {
    let setting = session
        .state()
        .operator_requests()
        .rebalance
        .then_some((None, REBALANCE, None));
    cancel(session, setting.as_slice(), "rebalance")
}

fn cancel(session: &mut Session, settings: &[Setting], what: &str) -> Outcome {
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

/// Returns the plan for the other drains, if some of their moves also take replicas off the `staying` brokers.
fn reduced_plan(state: &State, staying: &BTreeSet<NodeId>) -> Option<StoredPlan> {
    let command = state.operator_requests().plan()?.command.as_ref()?;
    let mut pending = Survey::of(state).pending;
    pending.retain(|it| it.old_brokers().any(|id| !staying.contains(&id)));
    // The `--to` of the last command names the targets of its own brokers.
    let is_cancelled = command.emptied()?.is_subset(staying);
    let is_spare = |id: &NodeId| command.targets.contains(id) == is_cancelled;
    let reduced = Vec::from_iter(
        pending
            .iter()
            .filter_map(|it| reduced(state, it, staying, is_spare)),
    );
    let all = BTreeSet::from_iter(state.operator_requests().draining());
    let rest = Command::of(Goal::Drain(&all - staying));
    (reduced != pending).then(|| StoredPlan::new(state, Some(rest), all, &reduced))
}

/// Gives each staying broker the place of the target that was meant for it. Returns `None` if that costs a rack.
fn reduced(
    state: &State,
    planned: &Move,
    staying: &BTreeSet<NodeId>,
    is_spare: impl Fn(&NodeId) -> bool,
) -> Option<Move> {
    let (mut reduced, rack) = (planned.clone(), |id: &NodeId| state.brokers.rack(*id));
    for id in planned.old_brokers().filter(|id| staying.contains(id)) {
        let targets = reduced
            .to
            .iter_mut()
            .filter(|it| !planned.from.contains(it));
        *targets.max_by_key(|it| {
            (
                is_spare(it),
                rack(it) == rack(&id),
                !state.brokers.is_active(**it),
            )
        })? = id;
    }
    let [before, full, now] = [&planned.from, &planned.to, &reduced.to]
        .map(|ids| BTreeSet::from_iter(ids.iter().filter_map(rack)).len());
    (now >= before.min(full)).then_some(reduced)
}
