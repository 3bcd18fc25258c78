//! Says what an operator may not expect of a plan.

use std::collections::{BTreeMap, BTreeSet};

use kraftd::{
    metadata::{
        State,
        configs::{ConfigResource, MIN_INSYNC_REPLICAS},
        moves::{
            plan::{Goal, Plan},
            progress::Hindrance,
            throttle::RATE,
        },
    },
    protocol::NodeId,
    words::{brokers, counted, escaped},
};

/// Returns one line for each surprise.
pub fn remarks(state: &State, goal: &Goal, plan: &Plan, has_throttle: bool) -> Vec<String> {
    let mut lines = Vec::from_iter(
        state
            .progress()
            .map(|it| format!("Under way already. {it}")),
    );
    if *goal == Goal::Rebalance {
        lines.extend(left_out(state));
    }
    lines.extend(unknown_minimum(state, plan));
    let targets: BTreeSet<NodeId> = plan.moves.iter().flat_map(|it| it.new_brokers()).collect();
    let mut by_rate: BTreeMap<&str, Vec<NodeId>> = BTreeMap::new();
    for (id, rate) in state
        .own_rates()
        .filter(|(id, _)| has_throttle && targets.contains(id))
    {
        by_rate.entry(rate).or_default().push(id);
    }
    lines.extend(by_rate.iter().map(|(rate, ids)| {
        format!(
            "Your {RATE}={} replaces the throttle on {}.",
            escaped(rate),
            brokers(ids)
        )
    }));
    let unready: BTreeSet<NodeId> = targets
        .into_iter()
        .filter(|id| !state.can_take_replicas(*id))
        .collect();
    lines
        .extend((!unready.is_empty()).then(|| of(&Hindrance::UnreadyBrokers { brokers: unready })));
    lines.extend(
        state
            .pause_of_moves()
            .filter(|_| !plan.moves.is_empty())
            .as_ref()
            .map(of),
    );
    lines
}

pub fn of(hindrance: &Hindrance) -> String {
    format!("{} {}", hindrance.what(), hindrance.remedy())
}

/// Returns the brokers that are fenced and empty. They may be new, and still be starting.
pub fn starting(state: &State) -> impl Iterator<Item = NodeId> {
    let inactive = state
        .brokers
        .iter()
        .filter(|(_, it)| !it.is_active())
        .map(|(id, _)| id);
    inactive.filter(|id| !state.topics.has_replica_on(*id) && !state.wishes.avoids(*id))
}

/// Warns of moves that stop producers if the files of the brokers have a minimum of two, as many do.
fn unknown_minimum(state: &State, plan: &Plan) -> Option<String> {
    let has_default = state
        .configs
        .get(&ConfigResource::all_brokers(), MIN_INSYNC_REPLICAS)
        .is_some();
    let mut single = plan
        .moves
        .iter()
        .filter(|it| !has_default && it.from.len() == 1)
        .map(|it| it.key.topic_id);
    let topic = state
        .topics
        .name(single.find(|id| state.topics.min_isr(*id).is_none())?)?;
    Some(format!(
        "The plan moves topics with one replica, such as {topic}. If the brokers have a {MIN_INSYNC_REPLICAS} above 1, they refuse \
         acks=all during those moves. To prevent that, set {MIN_INSYNC_REPLICAS}=1 for those topics."
    ))
}

/// Names the brokers and partitions that a rebalance leaves alone.
fn left_out(state: &State) -> Vec<String> {
    let members = Goal::Rebalance.members(state);
    let others = state.brokers.iter().filter(|(id, _)| !members.contains(id));
    let lines = others.map(|(id, broker)| match () {
        () if state.wishes.avoids(id) => format!("Broker {id} gets nothing, because it is drained. To use it, run: kraftd broker resume {id}"),
        () if !broker.has_uncordoned_directory() => format!("Broker {id} gets nothing, because its log directories are cordoned."),
        () => format!("Broker {id} gets nothing, because it is fenced."),
    });
    let pinned = state.topics.iter().filter(|(_, id)| {
        let min_isr = state.stored_min_isr(*id);
        state
            .topics
            .partitions(*id)
            .any(|(_, it)| it.replication_factor() < min_isr)
    });
    let pinned: Vec<_> = pinned.map(|(name, _)| name).collect();
    let pinned = pinned.first().map(|name| {
        format!(
            "The replicas of {} stay, such as {name}: min.insync.replicas is above the replication factor, so a move would stop \
             producers with acks=all.",
            counted(pinned.len(), "topic")
        )
    });
    lines.chain(pinned).collect()
}
