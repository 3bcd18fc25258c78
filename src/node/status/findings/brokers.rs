//! Findings about brokers that are down, refused or behind. The partitions that suffer are their effects.

use std::{collections::BTreeSet, mem};

use kraftd_base::words::{brokers, counted, escaped, is_or_are, listed};
use kraftd_metadata::{
    brokers::registration::UNPREPARED,
    health::Health,
    overview::{BrokerState, BrokerView, Condition, PartitionView, Totals},
    partitions::offline::{MAX_PARTITIONS, MAX_REASONS, OfflinePartitions},
};
use kraftd_protocol::NodeId;

use super::{
    Code, Commands, Finding, Step,
    broker_disks::{self, empty_disk, give_up},
    distinct, moves,
    offline::{Offline, holders, is_active, is_registered, is_truncated, lost_for_good},
    plural,
    retirement::{self, is_reassigned_to},
};
use crate::status::Level;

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
    // It does not help to start a refused broker, and it must not be drained.
    let refusals = [Code::BrokerRefused, Code::NewerLog, Code::OtherHistory];
    let refusal = found.iter_mut().find(|it| refusals.contains(&it.code));
    let refused = if refusal.is_some() { refused } else { &[] };
    if let Some(refusal) = refusal {
        let of_refused = take(&|it| holders(it, health).iter().any(|id| refused.contains(id)));
        refusal.add_outages(of_refused.reasons());
        refusal.raise(level_of_brokers(health));
    }
    let emptied = take(&|it| it.holders.awaited.iter().any(|id| is_active(*id, health)));
    let waiting = take(&|it| holders(it, health).iter().any(|id| !is_active(*id, health)));
    let on_missing_disks = take(&|it| !it.holders.without_directory.is_empty());
    let incomplete = take(&|_| true);

    let first = found.len();
    found.extend(broker_disks::emptied(&emptied, commands));
    // The first cause that keeps a replica out of sync gets these lines.
    let mut shortages = Shortages::of(&health.overview.counts);
    let mut down = BTreeSet::from_iter(waiting.stopped_holders());
    down.extend(&health.fenced_brokers);
    let replicas = health
        .overview
        .troubled_partitions
        .iter()
        .flat_map(|it| &it.replicas);
    down.extend(replicas.filter(|id| !is_registered(**id, health)));
    down.retain(|id| !refused.contains(id));
    let down = Vec::from_iter(down);
    if !down.is_empty() {
        let mut finding = brokers_down(&down, &waiting, commands);
        if lacking(health).any(|id| down.contains(&id)) {
            shortages.move_to(&mut finding);
        }
        finding.add_effects(moves::waiting_for(&down, health));
        finding.add_effects(
            is_reassigned_to(&down, health)
                .then(|| format!("A reassignment waits for {}.", plural(&down, "it", "them"))),
        );
        found.push(finding);
    }
    if let Some(mut finding) = broker_disks::missing(&on_missing_disks, commands) {
        shortages.move_to(&mut finding);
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
    found.extend(out_of_sync(shortages, health, commands));
    found.extend(moves::findings(health, commands));
    let replaced = health.replaced_leaders.iter();
    found.extend(replaced.map(|it| broker_disks::started_over(it, commands)));
}

pub(super) fn refused(id: NodeId, reason: &str) -> Finding {
    if reason == UNPREPARED {
        return unprepared(id);
    }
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

fn unprepared(id: NodeId) -> Finding {
    let what = format!(
        "The active controller has refused broker {id} within the last five minutes, because it \
         was not prepared with the controllers' import from ZooKeeper. Its partitions are \
         untouched."
    );
    let prepare = format!(
        "Stop broker {id}, run `kraftd import-zookeeper NEW_FILE --prepare BACKUP` with that \
         import, and start the broker again."
    );
    Finding::new(Code::BrokerRefused, what).first([Step::new(prepare).on(&[id])])
}

fn with_address(broker: &BrokerView) -> String {
    format!(
        "broker {} at {}",
        broker.id,
        escaped(broker.address.as_deref().unwrap_or_default())
    )
}

/// `waiting` are the partitions without a leader that have a copy on these brokers.
fn brokers_down(down: &[NodeId], waiting: &Offline, commands: &Commands) -> Finding {
    let (fenced, gone): (Vec<NodeId>, Vec<NodeId>) = down
        .iter()
        .partition(|id| is_registered(**id, waiting.health));
    let fenced = match fenced[..] {
        [] => None,
        [id] => Some(format!("Broker {id} is fenced.")),
        _ => Some(format!("Brokers {} are fenced.", listed(&fenced))),
    };
    let gone = gone
        .iter()
        .map(|id| format!("Broker {id} is not registered."));
    let what = Vec::from_iter(fenced.into_iter().chain(gone)).join("\n");
    let mut finding = Finding::new(Code::BrokersDown, what).at(level_of_brokers(waiting.health));
    // An operator may have stopped them on purpose.
    let all = waiting.health.overview.brokers.iter();
    let modes = all.filter(|it| down.contains(&it.id));
    finding.add_effects(modes.filter_map(|it| Some(format!("Broker {} is {}.", it.id, it.mode?))));
    finding.add_outages(waiting.reasons());
    // Where unclean elections are allowed, the first replica to start leads.
    let awaited = waiting.awaited();
    let order = match awaited.is_empty() || awaited == down {
        true => String::new(),
        false => format!(" Begin with {}.", brokers(&awaited)),
    };
    let start = format!(
        "Start {} with {} disks.{order} If a start fails, the end of the log says why.",
        brokers(down),
        plural(down, "its", "their")
    );
    let cluster_id = commands
        .cluster_id
        .map_or("of this cluster".to_owned(), escaped);
    let check = format!(
        "Check its log, unless it has just started. Its file must have the addresses of the controllers, and its \
         meta.properties the cluster id {cluster_id}."
    );
    let finding = finding.first([Step::new(start).on(down)]).when(
        &format!("If {} is already running", plural(down, "it", "one")),
        [Step::new(check).on(down)],
    );
    if waiting.groups.is_empty() {
        let its = plural(down, "its disk is", "their disks are");
        let finding = finding.when(&format!("If {its} lost"), [empty_disk(down)]);
        return retirement::add_ways(finding, down, waiting.health, commands);
    }
    let lost = waiting.stopped_holders();
    waiting.add_rescues(finding).when(
        &lost_for_good(&waiting.lost()),
        give_up(waiting, &lost, commands),
    )
}

/// Clients cannot even connect if no broker is active.
fn level_of_brokers(health: &Health) -> Level {
    let brokers = &health.overview.brokers;
    match !brokers.is_empty() && brokers.iter().all(|it| it.state != BrokerState::Active) {
        true => Level::Critical,
        false => Level::Warning,
    }
}

/// Reports partitions of which the metadata does not say which broker had all messages.
fn no_complete_replica(offline: &Offline, commands: &Commands) -> Option<Finding> {
    let what = offline.reasons();
    (!what.is_empty()).then(|| {
        let start = "Start every broker that has had a replica of these partitions, also one that \
                     you have unregistered.";
        let finding = Finding::new(Code::BrokersDown, what.join("\n"))
            .at(Level::Critical)
            .first([Step::new(start)]);
        offline.add_rescues(finding).when(
            "Only if no other copy can return",
            offline.elections(commands),
        )
    })
}

/// Reports replicas that are out of sync, although nothing else is wrong with their brokers.
fn out_of_sync(shortages: Shortages, health: &Health, commands: &Commands) -> Option<Finding> {
    let leaders = BTreeSet::from_iter(short_partitions(health).filter_map(|it| it.leader));
    let leaders = health
        .overview
        .brokers
        .iter()
        .filter(|it| leaders.contains(&it.id));
    let reach = format!(
        "Check that the followers can reach their leaders, at the addresses in advertised.listeners: {}.",
        listed(leaders.map(with_address))
    );
    let behind = distinct(lacking(health));
    let look = format!(
        "Check the log of {}, and the replication throttles. This command lists the partitions.",
        brokers(&behind)
    );
    let login = "Check the user and the password in the sasl.jaas.config with which the brokers log in \
                 to each other, and their certificates. super.users must have that user. \
                 A password of SCRAM must also be set with kafka-configs.sh, not only in the files.";
    let is_secured = health.overview.brokers.iter().any(|it| it.is_secured);
    let mut checks = vec![Step::new(reach)];
    checks.extend(is_secured.then(|| Step::new(login).on(&behind)));
    checks.push(Step::new(look).run(commands.kraftd("partition list --under-replicated")));
    (!shortages.sentences.is_empty()).then(|| {
        Finding::new(Code::ReplicasOutOfSync, shortages.sentences.join("\n"))
            .critical_if(shortages.stops_producers)
            .first([Step::new(
                "Wait until the replicas have caught up. That takes a while after the start of a \
                 broker.",
            )])
            .when("If they do not catch up", checks)
    })
}

/// The partitions that have a leader, but lack replicas.
#[derive(Default)]
struct Shortages {
    sentences: Vec<String>,
    stops_producers: bool,
}

impl Shortages {
    fn of(totals: &Totals) -> Shortages {
        let kinds = [
            (
                totals.under_min_isr - totals.under_assumed_min_isr - totals.offline,
                "below min.insync.replicas, so producers with acks=all cannot write",
            ),
            (
                totals.under_assumed_min_isr,
                "below the assumed min.insync.replicas, so producers with acks=all probably cannot write",
            ),
            (
                totals.under_replicated - totals.under_min_isr,
                "under-replicated",
            ),
        ];
        let present = kinds.into_iter().filter(|(count, _)| *count > 0);
        let sentence = |(count, state)| {
            let verb = is_or_are(count);
            format!("{} {verb} {state}.", counted(count, "partition"))
        };
        Shortages {
            sentences: present.map(sentence).collect(),
            stops_producers: totals.under_min_isr > totals.offline,
        }
    }

    /// Makes them the effects of a finding, and leaves none for later ones.
    fn move_to(&mut self, finding: &mut Finding) {
        let taken = mem::take(self);
        if taken.stops_producers {
            finding.raise(Level::Critical);
        }
        finding.add_effects(taken.sentences);
    }
}

/// Returns the worst partitions that lack replicas.
fn short_partitions(health: &Health) -> impl Iterator<Item = &PartitionView> {
    let partitions = health.overview.troubled_partitions.iter();
    partitions.filter(|it| it.state <= Condition::UnderReplicated)
}

/// Returns the brokers that are out of sync in those partitions.
fn lacking(health: &Health) -> impl Iterator<Item = NodeId> {
    short_partitions(health).flat_map(|it| {
        it.replicas
            .iter()
            .copied()
            .filter(|id| !it.isr.contains(id))
    })
}

/// Says that the list of partitions without a leader may be truncated.
fn more_offline(health: &Health) -> Option<String> {
    is_truncated(health).then(|| {
        format!(
            "More partitions may have no leader. This report covers at most {MAX_PARTITIONS} \
             partitions and the {MAX_REASONS} most frequent causes. `kraftd partition list \
             --offline` lists all."
        )
    })
}

#[cfg(test)]
mod tests {
    use kraftd_metadata::State;
    use kraftd_protocol::{
        Offset, Uuid,
        records::{MetadataRecord, PartitionRecord, TopicRecord},
    };

    use super::*;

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
