//! Findings about brokers and their disks. The partitions that suffer are the effects of these.

use std::{collections::BTreeSet, mem};

use super::{
    Code, Commands, Finding, Step, moves,
    offline::{Offline, holders, is_active, is_registered, lost_for_good},
    plural,
};
use crate::{
    keys::own_keys::ELECT_REPLACED_REPLICAS,
    metadata::{
        health::{FailedDisk, Health},
        overview::{Condition, PartitionView, Totals},
        partitions::offline::{MAX_PARTITIONS, MAX_REASONS, OfflinePartitions},
        replaced_leaders::ReplacedLeader,
    },
    protocol::NodeId,
    words::{brokers, counted, escaped, joined, listed},
};

/// Adds the findings that the metadata shows. The `refused` brokers have theirs already.
pub(super) fn add_findings(
    found: &mut Vec<Finding>,
    health: &Health,
    refused: &[NodeId],
    commands: &Commands,
) {
    let mut groups = Vec::from_iter(&health.offline_partitions);
    let mut take = |has_cause: &dyn Fn(&OfflinePartitions) -> bool| Offline {
        groups: groups.extract_if(.., |it| has_cause(it)).collect(),
        health,
    };
    let has_copy_on = |group: &OfflinePartitions, ids: &[NodeId]| {
        holders(group, health).iter().any(|id| ids.contains(id))
    };
    // It does not help to start a refused broker, and it must not be drained.
    let of_refused = take(&|it| has_copy_on(it, refused));
    let refusals = [Code::BrokerRefused, Code::NewerLog, Code::OtherHistory];
    if let Some(refusal) = found.iter_mut().find(|it| refusals.contains(&it.code)) {
        refusal.add_effects(of_refused.reasons());
    }
    let waiting = take(&|it| holders(it, health).iter().any(|id| !is_active(*id, health)));
    let on_missing_disks = take(&|it| !it.holders.without_directory.is_empty());
    let incomplete = take(&|_| true);

    let first = found.len();
    // The first cause that keeps a replica out of sync gets these lines.
    let mut shortages = shortages(&health.overview.counts);
    let mut down = BTreeSet::from_iter(
        health
            .fenced_brokers
            .iter()
            .copied()
            .chain(waiting.stopped_holders()),
    );
    down.extend(lacking(health).filter(|id| !is_registered(*id, health)));
    down.retain(|id| !refused.contains(id));
    let down = Vec::from_iter(down);
    if !down.is_empty() {
        let mut finding = brokers_down(&down, &waiting, commands);
        if lacking(health).any(|id| down.contains(&id)) {
            finding.add_effects(mem::take(&mut shortages));
        }
        finding.add_effects(moves::waiting_for(&down, health));
        found.push(finding);
    }
    if let Some(mut finding) = missing_disks(&on_missing_disks, commands) {
        finding.add_effects(mem::take(&mut shortages));
        found.push(finding);
    }
    found.extend(no_complete_replica(&incomplete, commands));
    if let Some(cause) = found.get_mut(first) {
        cause.add_effects(
            more_offline(health)
                .into_iter()
                .chain(moves::offline(health)),
        );
    }
    found.extend(out_of_sync(&shortages, health, commands));
    found.extend(moves::findings(health, commands));
    found.extend(
        health
            .replaced_leaders
            .iter()
            .map(|it| started_over(it, commands)),
    );
}

pub(super) fn refused(id: NodeId, reason: &str) -> Finding {
    // The reason comes from the network.
    let reason = match reason.contains(char::is_control) {
        true => escaped(reason),
        false => reason.to_owned(),
    };
    let what = format!(
        "The active controller has refused broker {id} for its version within the last five minutes.\n{reason}"
    );
    let restart = format!(
        "Restart broker {id} with a release of Kafka that supports the features of this cluster."
    );
    Finding::new(Code::BrokerRefused, what).first([Step::new(restart).on(&[id])])
}

/// `waiting` are the partitions without a leader that have a copy on these brokers.
fn brokers_down(down: &[NodeId], waiting: &Offline, commands: &Commands) -> Finding {
    let (fenced, gone): (Vec<NodeId>, Vec<NodeId>) = down
        .iter()
        .partition(|id| is_registered(**id, waiting.health));
    let fenced = match fenced[..] {
        [] => None,
        [id] => Some(format!("Broker {id} is fenced and serves no clients.")),
        _ => Some(format!(
            "Brokers {} are fenced and serve no clients.",
            listed(&fenced)
        )),
    };
    let gone = gone
        .iter()
        .map(|id| format!("Broker {id} is not registered."));
    let what = Vec::from_iter(fenced.into_iter().chain(gone)).join("\n");
    // Where unclean elections are allowed, the first replica to start leads.
    let order = match down.len() > 1 && !waiting.groups.is_empty() {
        true => ", first those that partitions wait for",
        false => "",
    };
    let start = format!(
        "Start {}{order}. If a fenced broker runs, it has just started, or its log says why it cannot reach the active \
         controller.",
        brokers(down)
    );
    let mut finding = Finding::new(Code::BrokersDown, what).first([Step::new(start).on(down)]);
    finding.add_effects(waiting.reasons());
    let start_empty = |ids: &[NodeId]| {
        Step::new(format!(
            "Start {} with an empty, formatted disk and the same node.id.",
            brokers(ids)
        ))
        .on(ids)
    };
    if waiting.groups.is_empty() {
        let (its, it) = (
            plural(down, "its disk is", "their disks are"),
            plural(down, "it", "they"),
        );
        return finding
            .when(&format!("If {its} lost"), [start_empty(down)])
            .when(
                &format!("If {it} will not return"),
                retire(down, waiting.health, commands),
            );
    }
    let (lost, without_copy) = (waiting.stopped_holders(), waiting.without_copy());
    let start_over = (without_copy.count > 0)
        .then(|| start_empty(&lost).losing(format!("all messages of {without_copy}")));
    let steps = waiting.elections(commands).into_iter().chain(start_over);
    waiting
        .add_rescues(finding)
        .when(&lost_for_good(&lost), steps)
}

/// Returns the steps that remove brokers, unless too few would remain.
fn retire(ids: &[NodeId], health: &Health, commands: &Commands) -> Vec<Step> {
    let overview = &health.overview;
    let remaining = overview
        .brokers
        .iter()
        .filter(|it| !ids.contains(&it.id))
        .count();
    let has_room = |it: &PartitionView| it.replicas.len() - it.adding_replicas.len() <= remaining;
    let registered = Vec::from_iter(ids.iter().filter(|id| is_registered(**id, health)));
    let (action, arguments) = (
        format!("Unregister {}.", brokers(&registered)),
        registered.iter().map(|id| format!("--id {id}")),
    );
    let unregister = commands
        .kafka(&action, "kafka-cluster.sh unregister", arguments)
        .filter(|_| !registered.is_empty());
    // A replica on a fenced broker is out of sync.
    if overview.counts.under_replicated == 0 {
        return unregister.into_iter().collect();
    }
    if commands.has_java_leader || !overview.troubled_partitions.iter().all(has_room) {
        return Vec::new();
    }
    let drain = Step::new("Move the replicas to other brokers. Continue only if that succeeds.")
        .run(commands.moves(&format!("broker drain {}", joined(ids))));
    [drain].into_iter().chain(unregister).collect()
}

/// Reports the brokers that lack a log directory. `offline` are the partitions whose messages were there.
fn missing_disks(offline: &Offline, commands: &Commands) -> Option<Finding> {
    let failed = &offline.health.failed_disks;
    let ids = BTreeSet::from_iter(
        failed
            .iter()
            .map(|it| it.broker)
            .chain(offline.without_directory()),
    );
    let ids = Vec::from_iter(ids);
    let what = match ids[..] {
        [] => return None,
        [id] => format!(
            "Broker {id} lacks a log directory. That disk has failed, is not mounted, or was replaced."
        ),
        _ => format!(
            "Brokers {} lack log directories. Those disks have failed, are not mounted, or were replaced.",
            listed(&ids)
        ),
    };
    let mut finding = Finding::new(Code::BrokerDiskMissing, what);
    finding.add_effects(offline.reasons());
    finding.add_effects(failed.iter().map(|FailedDisk { broker, partitions }| {
        format!("Broker {broker} runs without its replicas of {partitions}.")
    }));
    let replace = Step::new(format!(
        "Restart {} with a new, formatted disk in its place, unless you have done so.",
        brokers(&ids)
    ))
    .on(&ids);
    if offline.groups.is_empty() {
        let repair = Step::follow("Bring back a disk of a broker", "").on(&ids);
        let wait = Step::new("Wait until the replicas have been copied from their leaders.");
        return Some(
            finding
                .when("If you can mount or repair the disk", [repair])
                .when("If the disk is lost", [replace, wait]),
        );
    }
    let (mut steps, without_copy) = (offline.elections(commands), offline.without_copy());
    if without_copy.count == 0 {
        steps.push(replace);
    } else {
        steps.push(replace.losing(format!("all messages of {without_copy}")));
        let action = format!(
            "Hold an unclean election. This is needed only if {ELECT_REPLACED_REPLICAS} is false."
        );
        steps.extend(offline.elect(&action, &without_copy, commands));
    }
    Some(
        offline
            .add_rescues(finding)
            .when(&lost_for_good(&offline.without_directory()), steps),
    )
}

/// Reports partitions of which the metadata does not say which broker had all messages.
fn no_complete_replica(offline: &Offline, commands: &Commands) -> Option<Finding> {
    let what = Vec::from_iter(offline.reasons());
    (!what.is_empty()).then(|| {
        let start = "Start every broker that has had a replica of these partitions, also one that you have unregistered.";
        let finding = Finding::new(Code::BrokersDown, what.join("\n")).first([Step::new(start)]);
        offline.add_rescues(finding).when("Only if no other copy can return", offline.elections(commands))
    })
}

/// Reports replicas that are out of sync, although nothing else is wrong with their brokers.
fn out_of_sync(shortages: &[String], health: &Health, commands: &Commands) -> Option<Finding> {
    let ids = Vec::from_iter(BTreeSet::from_iter(lacking(health)));
    let check = format!(
        "Check the log of {}, and the replication throttles. This command lists the partitions.",
        brokers(&ids)
    );
    (!shortages.is_empty()).then(|| {
        Finding::new(Code::ReplicasOutOfSync, shortages.join("\n"))
            .first([Step::new("Wait until the replicas have caught up. That takes a while after the start of a broker.")])
            .when("If they do not catch up", [Step::new(check).run(commands.kraftd("partition list --under-replicated"))])
    })
}

fn started_over(leader: &ReplacedLeader, commands: &Commands) -> Finding {
    let id = leader.broker;
    let stop = format!(
        "Stop the other brokers of these partitions, and broker {id} last. In any other order, a leader without the messages \
         deletes them. This command lists the brokers."
    );
    let steps = [
        Step::new(stop).run(commands.kraftd(&format!("partition list --broker {id}"))),
        Step::new("Mount their old disks, and back them up."),
        Step::new("Start those brokers.").losing(format!(
            "what was written to {} since that election",
            leader.partitions
        )),
    ];
    let done = "Do nothing. This finding ends 24 hours after the election.";
    Finding::new(Code::LeaderStartedOver, leader.warning())
        .when("If that disk is only not mounted", steps)
        .when(
            "If you have replaced or retired that disk, or have just brought it back",
            [Step::new(done)],
        )
}

/// Returns sentences about the partitions that have a leader, but lack replicas.
fn shortages(totals: &Totals) -> Vec<String> {
    let kinds = [
        (
            totals.under_min_isr - totals.offline,
            "below min.insync.replicas, so producers with acks=all cannot write",
        ),
        (
            totals.under_replicated - totals.under_min_isr,
            "under-replicated",
        ),
    ];
    let present = kinds.into_iter().filter(|(count, _)| *count > 0);
    let sentence = |(count, state)| {
        let verb = if count == 1 { "is" } else { "are" };
        format!("{} {verb} {state}.", counted(count, "partition"))
    };
    present.map(sentence).collect()
}

/// Returns the brokers that are out of sync in the worst partitions.
fn lacking(health: &Health) -> impl Iterator<Item = NodeId> {
    let is_short = |it: &&PartitionView| it.state <= Condition::UnderReplicated;
    let partitions = health.overview.troubled_partitions.iter().filter(is_short);
    partitions.flat_map(|it| {
        it.replicas
            .iter()
            .copied()
            .filter(|id| !it.isr.contains(id))
    })
}

/// Says that the list of partitions without a leader may be truncated.
fn more_offline(health: &Health) -> Option<String> {
    let groups = &health.offline_partitions;
    let explained: usize = groups.iter().map(|it| it.partitions.count).sum();
    (explained >= MAX_PARTITIONS || groups.len() >= MAX_REASONS).then(|| {
        format!(
            "More partitions may have no leader. This report covers at most {MAX_PARTITIONS} partitions and the {MAX_REASONS} \
             most frequent causes. `kraftd partition list --offline` lists all."
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        metadata::State,
        protocol::{
            Offset, Uuid,
            records::{MetadataRecord, PartitionRecord, TopicRecord},
        },
    };

    /// The health that a node reports with this many partitions without a leader, whose replicas are on this
    /// many brokers.
    fn health(partitions: i32, brokers: i32) -> Health {
        let mut state = State::default();
        let mut replay = |record: MetadataRecord| {
            state.replay(Offset(0), &record).expect("a record");
        };
        let topic_id = Uuid([7; 16]);
        let topic = TopicRecord {
            name: "topic".to_owned(),
            topic_id,
            ..Default::default()
        };
        replay(topic.into());
        for partition_id in 0..partitions {
            let replicas = vec![NodeId(partition_id % brokers)];
            let partition = PartitionRecord {
                partition_id,
                topic_id,
                isr: replicas.clone(),
                directories: vec![Uuid::ZERO],
                replicas,
                ..Default::default()
            };
            replay(partition.into());
        }
        state.health(&Default::default())
    }

    #[test]
    fn a_truncated_list_of_offline_partitions_is_reported() {
        for (partitions, brokers, is_mentioned) in [
            (999, 1, false),
            (1_001, 1, true),
            (9, 9, false),
            (11, 11, true),
        ] {
            let found = more_offline(&health(partitions, brokers));
            assert_eq!(found.is_some(), is_mentioned, "{partitions}, {brokers}");
        }
    }
}
