//! The steps that remove brokers which will not return, while all partitions have leaders.

use kraftd_base::words::{brokers, counted, joined, shell_word};
use kraftd_metadata::{
    health::Health,
    moves::operator_requests::Mode,
    overview::{BrokerView, Cordon},
};
use kraftd_protocol::NodeId;

use super::{Commands, Finding, Step, offline::is_registered, plural};

/// Adds one way if the other brokers can take the replicas. Otherwise the cluster needs more brokers, or the topics
/// fewer replicas.
pub(super) fn add_ways(
    finding: Finding,
    ids: &[NodeId],
    health: &Health,
    commands: &Commands,
) -> Finding {
    let (they, them) = (plural(ids, "it", "they"), plural(ids, "it", "them"));
    let cancel = is_reassigned_to(ids, health).then(|| cancel_reassignments(ids, commands));
    let removal = removal(ids, health, commands);
    let topics = &health.topics_with_too_many_replicas;
    if topics.is_empty() {
        let condition = format!("If {they} will not return");
        return finding.when(&condition, cancel.into_iter().chain(removal));
    }

    let takes_replicas = |it: &&BrokerView| {
        !ids.contains(&it.id)
            && it.cordon != Some(Cordon::All)
            && matches!(it.mode, None | Some(Mode::Maintenance))
    };
    let remaining = health
        .overview
        .brokers
        .iter()
        .filter(takes_replicas)
        .count();
    let add = Step::new(format!(
        "Add {} with a new id, because some topics have more replicas than the remaining {} can hold.",
        plural(ids, "a broker", "brokers, each"),
        counted(remaining, "broker")
    ));
    let mut lower =
        Step::new("Give these topics fewer replicas. They then survive fewer failures.");
    if remaining > 1 {
        lower.action += &format!(
            " Unless their min.insync.replicas is below {remaining}, each restart of a broker stops their producers."
        );
    }
    let options = format!(
        "--topic {} --replication-factor {remaining}",
        shell_word(joined(topics))
    );
    let lower = [
        with_moves(lower, &format!("rebalance {options}"), commands),
        Step::new("Run kraftd status again. It names further topics, or the last steps."),
    ];
    finding
        .when(
            &format!("If you replace {them}"),
            cancel.iter().cloned().chain([add]).chain(removal),
        )
        .when(
            &format!("If {they} will not return, and the cluster stays smaller"),
            cancel.into_iter().chain(lower).filter(|_| remaining > 0),
        )
}

/// Whether a reassignment of another tool waits for one of these brokers.
pub(super) fn is_reassigned_to(ids: &[NodeId], health: &Health) -> bool {
    ids.iter()
        .any(|id| health.awaited_by_reassignments.contains(id))
}

pub(super) fn cancel_reassignments(ids: &[NodeId], commands: &Commands) -> Step {
    let list = format!("partition list --reassigning --broker {}", joined(ids));
    Step::new(
        "Cancel these reassignments with the tool that started them. This command lists them.",
    )
    .run(commands.kraftd(&list))
}

fn removal(ids: &[NodeId], health: &Health, commands: &Commands) -> Vec<Step> {
    let overview = &health.overview;
    // A replica on a fenced broker is out of sync.
    let may_have_replicas = overview.counts.under_replicated > 0 || overview.moves.is_some();
    let drain = may_have_replicas.then(|| {
        let step = Step::new(format!(
            "Move the replicas of {} to other brokers. Continue only if that succeeds.",
            brokers(ids)
        ));
        with_moves(step, &format!("broker drain {}", joined(ids)), commands)
    });
    let registered = Vec::from_iter(ids.iter().copied().filter(|id| is_registered(*id, health)));
    drain
        .into_iter()
        .chain(commands.unregister(&registered))
        .collect()
}

/// Adds the command that makes the moves of a plan. Under a Java leader, Kafka's own tool must make them.
fn with_moves(mut step: Step, words: &str, commands: &Commands) -> Step {
    if !commands.has_java_leader {
        return step.run(commands.moves(words));
    }
    step.action += " This command only writes a plan. Run that with kafka-reassign-partitions.sh.";
    step.run(commands.kraftd(&format!("{words} --export reassignment.json")))
}
