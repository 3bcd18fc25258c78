//! Says what an operator may not expect of a plan.

use std::collections::{BTreeMap, BTreeSet};

use kraftd_base::words::{brokers, counted, escaped, first_of};
use kraftd_metadata::{
    State,
    configs::{MIN_INSYNC_REPLICAS, minimum::Source},
    moves::{
        command::Command,
        plan::{Constraints, Goal, Plan, UnmovableReason},
        planned_move::Move,
        progress::Hindrance,
        throttle::RATE,
    },
};
use kraftd_protocol::NodeId;

use super::proposal::Proposal;

/// Says why the plan cannot run, and what to do about each cause.
pub fn obstacles(command: &Command, plan: &Plan) -> Option<String> {
    let remedy = |(_, reason): &(_, UnmovableReason)| match reason {
        UnmovableReason::TooFewBrokers | UnmovableReason::TooFewRacks
            if !command.targets.is_empty() =>
        {
            "Name more brokers in --to, or leave that option out."
        }
        UnmovableReason::TooFewBrokers => {
            "Add a broker, or give those topics fewer replicas: kraftd rebalance --topic NAME --replication-factor N"
        }
        UnmovableReason::TooFewRacks => {
            "Add a broker to the rack of the drained one. If that rack is lost or retired, add --allow-fewer-racks."
        }
        UnmovableReason::MinIsrAboveReplicationFactor => {
            "Lower the minimum of those topics first: kafka-configs.sh --bootstrap-server HOST:PORT --alter --topic NAME --add-config \
             min.insync.replicas=N\nIf you add replicas, restore the minimum afterwards, for example with --delete-config min.insync.replicas."
        }
        UnmovableReason::NoSpace => {
            "Add space or brokers, or raise --max-disk-use. A broker that is down counts as full."
        }
        UnmovableReason::UnknownSize => {
            "Make sure that this machine reaches all brokers, or leave out --bootstrap-server."
        }
        UnmovableReason::Offline => "`kraftd status` says how offline partitions get a leader.",
    };
    let remedies = Vec::from_iter(BTreeSet::from_iter(plan.obstacles.iter().map(remedy)));
    let what = if matches!(command.goal, Goal::Drain(_)) {
        "be drained"
    } else {
        "get that replication factor"
    };
    let partitions = counted(plan.obstacles.len(), "partition");
    (!remedies.is_empty()).then(|| format!("{partitions} cannot {what}.\n{}", remedies.join("\n")))
}

/// Names a target whose disk may get too full. That happens only to moves that were planned earlier.
pub(crate) fn lack_of_space(proposal: &Proposal) -> Option<String> {
    let (usage, moves) = (proposal.constraints.usage.as_ref()?, &proposal.plan.moves);
    let (rooms, targets) = (
        usage.rooms_after(moves),
        BTreeSet::from_iter(moves.iter().flat_map(Move::new_brokers)),
    );
    targets.iter().find_map(|id| match rooms.get(id) {
        None => Some(format!(
            "The space of broker {id} cannot be checked, because it has not answered."
        )),
        Some(room) => room.is_overfull().then(|| {
            format!(
                "A disk of broker {id} may get {:.0}% full, and --max-disk-use is {}%.",
                room.peak_percent().ceil(),
                usage.max_percent
            )
        }),
    })
}

/// Returns one line for each surprise.
pub fn remarks(state: &State, proposal: &Proposal, has_throttle: bool) -> Vec<String> {
    let (plan, header) = (&proposal.plan, &proposal.encoded.header);
    let mut lines = Vec::from_iter(
        state
            .progress()
            .map(|it| format!("Under way already. {it}")),
    );
    if let Some(running) = state
        .operator_requests()
        .running_rebalance()
        .filter(|_| !header.drains.is_empty() && proposal.changes_anything(state))
    {
        lines.push(format!(
            "The drain replaces the plan of `{running}`. Run that again afterwards."
        ));
    }
    if header.postponed > 0 {
        lines.push(format!(
            "The plan is too long, so it leaves out {}. Run the command again when it has ended.",
            counted(header.postponed, "move")
        ));
    }
    lines.extend(unknown_minimum(state, proposal));
    lines.extend(lack_of_space(proposal));
    let targets: BTreeSet<NodeId> = plan.moves.iter().flat_map(|it| it.new_brokers()).collect();
    if proposal.constraints.usage.is_none() && !targets.is_empty() && !proposal.is_stored {
        lines.push(
            "The free space of the brokers was not checked. For that, add --bootstrap-server \
             HOST:PORT."
                .to_owned(),
        );
    }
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
    inactive
        .filter(|id| !state.topics.has_replica_on(*id) && !state.operator_requests().avoids(*id))
}

/// Warns of moves that stop producers if the files of the brokers have a minimum of two, as many do.
fn unknown_minimum(state: &State, proposal: &Proposal) -> Option<String> {
    let single = proposal
        .plan
        .moves
        .iter()
        .filter(|it| it.from.len() == 1)
        .map(|it| it.key.topic_id);
    let topics = BTreeSet::from_iter(
        single
            .filter(|id| state.topics.min_isr(*id).is_none())
            .filter_map(|id| state.topics.name(id)),
    );
    (proposal.constraints.minimum(state).source == Source::Unknown && !topics.is_empty()).then(
        || {
            format!(
                "The plan moves topics with one replica: {}. If the brokers have a \
                 {MIN_INSYNC_REPLICAS} above 1, they refuse acks=all during those moves. With \
                 --bootstrap-server and the permission DESCRIBE_CONFIGS, this command checks that.",
                first_of(topics)
            )
        },
    )
}

/// Returns the brokers that can take replicas in a rebalance.
fn takers(state: &State, constraints: &Constraints) -> Vec<NodeId> {
    let mut members = Goal::Rebalance.members(state);
    if let Some(rooms) = constraints.usage.as_ref().map(|it| it.rooms_after([])) {
        members.retain(|id| rooms.get(id).is_some_and(|room| room.fits(1)));
    }
    members
}

/// Says why a rebalance misses its goal, if it does. `state` is that from before its moves.
pub fn shortfall(state: &State, proposal: &Proposal) -> Option<String> {
    if !proposal.command.goal.is_rebalance() {
        return None;
    }
    let unfilled = unfilled(state, proposal);
    let mut lines = Vec::from_iter((!unfilled.is_empty()).then(|| {
        format!(
            "No more replicas can go to {}. Start a broker that is down, and make space on one that is full. To leave a \
             broker out, name only the others in --to.",
            brokers(unfilled)
        )
    }));
    for (reason, cause) in [
        (
            UnmovableReason::NoSpace,
            "for lack of space. Make space, or raise --max-disk-use",
        ),
        (
            UnmovableReason::UnknownSize,
            "of unknown size. Make sure that this machine reaches all brokers",
        ),
        (
            UnmovableReason::Offline,
            "without a leader. Follow `kraftd status`, or choose other topics with --topic",
        ),
    ] {
        let count = proposal
            .plan
            .skipped
            .iter()
            .filter(|(_, why)| *why == reason)
            .count();
        lines.extend(
            (count > 0).then(|| format!("The plan skips {} {cause}.", counted(count, "partition"))),
        );
    }
    (!lines.is_empty()).then(|| format!("This rebalance misses its goal.\n{}", lines.join("\n")))
}

/// Returns the brokers that have less than their share and can take nothing, unless the operator has excluded them.
fn unfilled(state: &State, proposal: &Proposal) -> Vec<NodeId> {
    let Command {
        goal,
        topics,
        targets,
    } = &proposal.command;
    let (takers, usage) = (
        takers(state, &proposal.constraints),
        proposal.constraints.usage.as_ref(),
    );
    // By size, a broker whose disks are full has its share.
    let has_share = |id: &NodeId| {
        *goal == Goal::RebalanceBySize && usage.is_some_and(|it| it.disks.contains_key(id))
    };
    let is_wanted =
        |id: &NodeId| state.may_get_replicas(*id) && (targets.is_empty() || targets.contains(id));
    let all = state.brokers.iter().map(|(id, _)| id);
    let mut unfilled =
        Vec::from_iter(all.filter(|id| is_wanted(id) && !takers.contains(id) && !has_share(id)));
    let mut counts = BTreeMap::from_iter(takers.iter().chain(&unfilled).map(|id| (*id, 0_usize)));
    let chosen = state
        .topics
        .by_name()
        .filter(|(topic, ..)| topics.is_empty() || topics.contains(*topic));
    for (_, _, partition) in chosen {
        partition
            .target()
            .for_each(|id| *counts.entry(id).or_default() += 1);
    }
    let total: usize = counts.values().sum();
    unfilled.retain(|id| counts[id] < total / counts.len());
    unfilled
}

/// Names the brokers and partitions that a rebalance leaves alone.
pub fn left_out(state: &State, constraints: &Constraints) -> Vec<String> {
    let (members, (topics, targets)) = (
        takers(state, constraints),
        (&constraints.topics, &constraints.targets),
    );
    let others = state
        .brokers
        .iter()
        .filter(|(id, _)| !members.contains(id) && (targets.is_empty() || targets.contains(id)));
    let lines = others.map(|(id, broker)| match () {
        () if let Some(mode) = state
            .mode(id)
            .filter(|_| state.operator_requests().avoids(id)) =>
        {
            format!(
                "Broker {id} gets nothing, because it is {mode}. To use it, run: kraftd broker \
                 drain {id} --cancel"
            )
        }
        () if !broker.has_uncordoned_directory() => {
            format!("Broker {id} gets nothing, because its log directories are cordoned.")
        }
        () if !broker.is_active() => format!("Broker {id} gets nothing, because it is fenced."),
        () => format!(
            "Broker {id} gets nothing, because it has reported no space below --max-disk-use."
        ),
    });
    let minimum = constraints.minimum(state);
    let chosen = state
        .topics
        .iter()
        .filter(|(_, id)| topics.is_empty() || topics.contains(id));
    let pinned = chosen.filter(|(_, id)| {
        let min_isr = minimum.of_topic(state, *id);
        state
            .topics
            .partitions(*id)
            .any(|(_, it)| it.replication_factor() < min_isr)
    });
    let pinned: Vec<_> = pinned.map(|(name, _)| name).collect();
    let pinned = (!pinned.is_empty()).then(|| {
        format!(
            "The replicas of {} stay: min.insync.replicas is above the replication factor, so a \
             move would stop producers with acks=all.",
            first_of(pinned)
        )
    });
    lines.chain(pinned).collect()
}
