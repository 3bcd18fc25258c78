//! Findings about brokers and their partitions. Each names a cause, and lists the partitions that suffer as its effect.

use std::mem;

use super::report::{Finding, Report};
use crate::{
    metadata::{
        health::{FailedDisk, Health},
        moves::{progress::Progress, wishes::Mode},
        overview::{BrokerView, Condition, PartitionView, Totals},
        partitions::{
            election::Wait,
            offline::{MAX_PARTITIONS, MAX_REASONS, OfflinePartitions},
        },
        replaced_leaders::ReplacedLeader,
    },
    protocol::NodeId,
    words::{brokers, counted, escaped, joined, listed},
};

pub(super) fn findings(report: &Report) -> Vec<Finding> {
    let refused = report.leader.iter().flat_map(|it| &it.refused_brokers);
    let mut found = Vec::from_iter(
        refused
            .clone()
            .map(|(id, reason)| refused_broker(*id, reason)),
    );
    let Some(health) = &report.metadata else {
        return found;
    };
    // It does not help to start a refused broker, and it must not be drained.
    let mut down = health.fenced_brokers.clone();
    down.retain(|id| !report.is_refused(*id) && refused.clone().all(|(other, _)| other != id));
    let (waiting, others): (Vec<_>, Vec<_>) = health.offline_partitions.iter().partition(|it| {
        it.holders.waits_for() == Wait::Broker
            && it.holders.awaited.iter().any(|id| down.contains(id))
    });
    // The first cause that keeps a replica out of sync gets these lines.
    let mut shortages = shortages(&health.overview.counts);
    found.extend(
        others
            .iter()
            .map(|it| Finding::new(it.reason(), it.remedy())),
    );
    if !down.is_empty() {
        let is_cause = !waiting.is_empty() || lacking(health).any(|id| down.contains(&id));
        let effects = if is_cause {
            mem::take(&mut shortages)
        } else {
            Vec::new()
        };
        found.push(brokers_down(&down, &waiting, effects));
    }
    found.extend(more_offline(health));
    for disk in &health.failed_disks {
        found.push(failed_disk(disk, mem::take(&mut shortages)));
    }
    found.extend(out_of_sync(shortages));
    found.extend(health.replaced_leaders.iter().map(replaced_leader));
    found.extend(hindered_moves(health));
    found.extend(health.overview.brokers.iter().filter_map(partly_drained));
    found.extend(none_in_service(health));
    found
}

fn refused_broker(id: NodeId, reason: &str) -> Finding {
    // The reason comes from the network.
    let reason = if reason.contains(char::is_control) {
        escaped(reason)
    } else {
        reason.to_owned()
    };
    Finding::new(
        format!(
            "The active controller has refused broker {id} for its version within the last five minutes."
        ),
        reason,
    )
}

/// `waiting` are the partitions that have no leader without these brokers.
fn brokers_down(
    down: &[NodeId],
    waiting: &[&OfflinePartitions],
    shortages: Vec<String>,
) -> Finding {
    let mut what = vec![match down {
        [id] => format!("Broker {id} is fenced and serves no clients."),
        several => format!(
            "Brokers {} are fenced and serve no clients.",
            listed(several)
        ),
    }];
    what.extend(waiting.iter().map(|it| it.reason()).chain(shortages));
    // Where unclean elections are allowed, the first replica to start leads.
    let order = match down.len() > 1 && !waiting.is_empty() {
        true => ", first those that partitions wait for",
        false => "",
    };
    let mut remedy = vec![format!(
        "Start {}{order}. If a fenced broker runs, it has just started, or its log says why it cannot reach the active \
         controller.",
        brokers(down)
    )];
    // While all copies are on brokers that are down, an election would only choose the first to start.
    let has_choice = |it: &&&OfflinePartitions| {
        let holders = &it.holders;
        let has_all_disks =
            holders.without_directory.is_empty() && holders.others_without_directory.is_empty();
        !has_all_disks
            || holders.others.is_empty()
            || holders.others.iter().any(|id| !down.contains(id))
    };
    for partitions in waiting.iter().filter(has_choice) {
        remedy.extend((waiting.len() > 1).then(|| format!("For {}:", partitions.partitions)));
        remedy.extend(partitions.other_remedies());
    }
    if waiting.is_empty() {
        let id = if down.len() == 1 {
            joined(down)
        } else {
            "ID".to_owned()
        };
        remedy.push(format!(
            "If a broker will not return, move its replicas with `kraftd broker drain {id} --bootstrap-server HOST:PORT --execute`. \
             When no replica is left on it, run: kafka-cluster.sh unregister --bootstrap-server HOST:PORT --id {id}"
        ));
    } else if remedy.len() == 1 {
        remedy.push(
            "If a broker will not return, see \"Partitions without a leader\" in docs/TROUBLESHOOTING.md.".to_owned(),
        );
    }
    Finding::new(what.join("\n"), remedy.join("\n"))
}

fn failed_disk(FailedDisk { broker, partitions }: &FailedDisk, shortages: Vec<String>) -> Finding {
    let cause = format!(
        "Broker {broker} runs without the log directory that has its replicas of {partitions}. That disk has failed, or was replaced."
    );
    Finding::new(
        [vec![cause], shortages].concat().join("\n"),
        format!(
            "If the disk has failed, wait until `kraftd broker can-stop {broker}` agrees, and stop the broker. Repair the disk, or \
             replace and format it, and start the broker. It then copies these replicas from their leaders.\n\
             If you have done that, wait until it has caught up."
        ),
    )
}

/// Reports replicas that are out of sync, although nothing else is wrong with their brokers.
fn out_of_sync(shortages: Vec<String>) -> Option<Finding> {
    (!shortages.is_empty()).then(|| {
        Finding::new(
            shortages.join("\n"),
            "If a broker has just started, wait until it has caught up. Otherwise its log says why it cannot copy from the leaders. \
             To list the partitions and their brokers, run: kraftd partition list --under-replicated",
        )
    })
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

/// Reports that the list of partitions without a leader may be truncated.
fn more_offline(health: &Health) -> Option<Finding> {
    let explained: usize = health
        .offline_partitions
        .iter()
        .map(|it| it.partitions.count)
        .sum();
    if explained < MAX_PARTITIONS && health.offline_partitions.len() < MAX_REASONS {
        return None;
    }
    Some(Finding::new(
        format!(
            "More partitions may have no leader. This report covers at most {MAX_PARTITIONS} partitions and the {MAX_REASONS} \
             most frequent causes."
        ),
        "To list all of them, run: kraftd partition list --offline",
    ))
}

fn hindered_moves(health: &Health) -> impl Iterator<Item = Finding> {
    let hindrances = health.overview.moves.iter().flat_map(Progress::hindrances);
    hindrances.map(|it| Finding::new(it.what(), it.remedy()))
}

fn partly_drained(broker: &BrokerView) -> Option<Finding> {
    let id = broker.id;
    (broker.mode == Some(Mode::PartlyDrained)).then(|| {
        Finding::new(
            format!("The drain of broker {id} has left replicas that were offline, or not in its plan."),
            format!("Keep its disks. To plan the rest, or to see why it cannot move, run: kraftd broker drain {id}"),
        )
    })
}

fn none_in_service(health: &Health) -> Option<Finding> {
    let modes = || health.overview.brokers.iter().map(|it| it.mode);
    (modes().all(|it| it.is_some()) && modes().any(|it| it == Some(Mode::Maintenance))).then(|| {
        Finding::new(
            "All brokers are in maintenance or drained, so no broker can take over the leaders of another.",
            "End each maintenance that is over: kraftd broker resume ID",
        )
    })
}

fn replaced_leader(leader: &ReplacedLeader) -> Finding {
    Finding::new(leader.warning(), leader.remedy())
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
