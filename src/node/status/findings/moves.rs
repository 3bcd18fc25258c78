//! Findings about drains, rebalances and maintenance.

use std::collections::BTreeSet;

use kraftd_base::words::{brokers, joined};
use kraftd_metadata::{
    health::Health,
    moves::{
        operator_requests::Mode,
        progress::{Hindrance, Progress},
    },
};
use kraftd_protocol::NodeId;

use super::{Code, Commands, Finding, Step, plural, retirement::cancel_reassignments};

pub(super) fn findings(health: &Health, commands: &Commands) -> Vec<Finding> {
    let mut found = Vec::new();
    if let Some(progress) = &health.overview.moves {
        found.extend(
            progress
                .hindrances()
                .filter_map(|it| hindered(it, progress, health, commands)),
        );
    }
    for id in with_mode(Mode::PartlyDrained, health) {
        let what = format!(
            "Broker {id} is not empty after its drain. It has replicas that were offline, or not in the plan."
        );
        found.push(drain_again(what, &[id], commands));
    }
    found.extend(none_in_service(health, commands));
    found
}

/// Says that moves wait for some of these brokers.
pub(super) fn waiting_for(down: &[NodeId], health: &Health) -> Option<String> {
    hindrances(health).find_map(|it| match it {
        Hindrance::UnreadyBrokers { brokers: ids } => {
            let ids = Vec::from_iter(ids.iter().filter(|id| down.contains(id)));
            (!ids.is_empty()).then(|| format!("Moves wait for {}.", brokers(ids)))
        }
        _ => None,
    })
}

/// Says that moves wait for partitions without a leader.
pub(super) fn offline(health: &Health) -> Option<String> {
    let is_offline = |it: &&Hindrance| matches!(it, Hindrance::OfflinePartitions { .. });
    hindrances(health).find(is_offline).map(Hindrance::what)
}

fn hindrances(health: &Health) -> impl Iterator<Item = &Hindrance> {
    health.overview.moves.iter().flat_map(Progress::hindrances)
}

/// Returns `None` if the hindrance is the effect of another finding.
fn hindered(
    hindrance: &Hindrance,
    progress: &Progress,
    health: &Health,
    commands: &Commands,
) -> Option<Finding> {
    match hindrance {
        Hindrance::OfflinePartitions { .. } => None,
        Hindrance::OtherReassignments { awaited, .. } if !awaited.is_empty() => {
            let ids = Vec::from_iter(awaited.iter().copied());
            let start = Step::new(format!("Start {}.", brokers(&ids))).on(&ids);
            let condition = format!("If {} will not return", plural(&ids, "it", "one"));
            let finding = Finding::new(Code::MovesBlocked, hindrance.what()).first([start]);
            Some(finding.when(&condition, [cancel_reassignments(&ids, commands)]))
        }
        Hindrance::OtherReassignments { .. } => {
            let wait = Step::new(
                "Wait for those reassignments, or cancel them with that tool. This command lists \
                 them.",
            )
            .run(commands.kraftd("partition list --reassigning"));
            Some(Finding::new(Code::MovesBlocked, hindrance.what()).first([wait]))
        }
        Hindrance::UnreadyBrokers { brokers: ids } => {
            let ids: BTreeSet<NodeId> = ids
                .iter()
                .copied()
                .filter(|id| !health.fenced_brokers.contains(id))
                .collect();
            (!ids.is_empty()).then(|| unready(ids, progress, health, commands))
        }
        Hindrance::StalledBrokers { brokers: ids } => {
            let check = format!(
                "Check the logs and the disks of {}, and replication throttles of your own.",
                brokers(ids)
            );
            let faster = progress.throttle.map(|rate| {
                let words = format!(
                    "{} --no-wait --throttle {}",
                    plan_words(progress),
                    rate.saturating_mul(2)
                );
                Step::new("Double the throttle.").run(commands.moves(&words))
            });
            let finding =
                Finding::new(Code::MovesStalled, hindrance.what()).first([Step::new(check)]);
            Some(finding.when("If producers write faster than the throttle", faster))
        }
        Hindrance::Obstacles { .. } => {
            Some(drain_again(hindrance.what(), &progress.draining, commands))
        }
    }
}

fn unready(
    ids: BTreeSet<NodeId>,
    progress: &Progress,
    health: &Health,
    commands: &Commands,
) -> Finding {
    let mut maintained = with_mode(Mode::Maintenance, health);
    maintained.retain(|id| ids.contains(id));
    let cancel = match progress.draining.is_empty() {
        true => "rebalance --cancel".to_owned(),
        false => format!("broker drain {} --cancel", joined(&progress.draining)),
    };
    let cancel =
        Step::new("Cancel the plan. The moves that have ended stay, and you can make a new plan.")
            .run(commands.kraftd(&cancel));
    Finding::new(
        Code::MovesBlocked,
        Hindrance::UnreadyBrokers { brokers: ids }.what(),
    )
    .when(
        "If the maintenance is over",
        (!maintained.is_empty()).then(|| resume(&maintained, commands)),
    )
    .when("If the plan is not to wait", [cancel])
}

/// Returns the words of the command that has begun the plan.
fn plan_words(progress: &Progress) -> String {
    match &progress.command {
        Some(command) => command.to_string().trim_start_matches("kraftd ").to_owned(),
        None if progress.draining.is_empty() => "rebalance".to_owned(),
        None => format!("broker drain {}", joined(&progress.draining)),
    }
}

fn drain_again(what: String, ids: &[NodeId], commands: &Commands) -> Finding {
    let again = Step::new(
        "Repeat the drain, and keep the disks until it has ended. If a replica cannot move, the \
         command says why.",
    )
    .run(commands.moves(&format!("broker drain {}", joined(ids))));
    Finding::new(Code::DrainIncomplete, what).first([again])
}

fn none_in_service(health: &Health, commands: &Commands) -> Option<Finding> {
    let maintained = with_mode(Mode::Maintenance, health);
    (health.overview.brokers.iter().all(|it| it.mode.is_some()) && !maintained.is_empty()).then(
        || {
            let what = "All brokers are in maintenance or drained, so no broker can take over the \
                        leaders of another.";
            Finding::new(Code::AllInMaintenance, what).when(
                "If the maintenance is over",
                [resume(&maintained, commands)],
            )
        },
    )
}

fn resume(ids: &[NodeId], commands: &Commands) -> Step {
    Step::new(format!("Resume {}.", brokers(ids)))
        .run(commands.kraftd(&format!("broker resume {}", joined(ids))))
}

fn with_mode(mode: Mode, health: &Health) -> Vec<NodeId> {
    let brokers = health.overview.brokers.iter();
    brokers
        .filter(|it| it.mode == Some(mode))
        .map(|it| it.id)
        .collect()
}
