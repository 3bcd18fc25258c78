//! The steps that give partitions a leader at the price of messages, and those that bring their messages back.

use std::collections::BTreeSet;

use super::{Commands, Finding, Step};
use crate::{
    metadata::{
        health::{Health, Partitions},
        overview::BrokerState,
        partitions::{election::Wait, offline::OfflinePartitions},
    },
    protocol::NodeId,
    words::{brokers, listed, shell_word},
};

/// Up to this many partitions get a command each, even if one command would do for all.
const MAX_COMMANDS: usize = 3;
/// Maximum number of partitions that a sentence names.
const MAX_NAMES: usize = 10;

/// Partitions without a leader that have one cause.
pub(super) struct Offline<'a> {
    pub groups: Vec<&'a OfflinePartitions>,
    pub health: &'a Health,
}

/// Returns the brokers that have a copy of these partitions in a directory that is not missing, and that may return.
pub(super) fn holders(group: &OfflinePartitions, health: &Health) -> Vec<NodeId> {
    let others = group
        .holders
        .others
        .iter()
        .filter(|id| is_registered(**id, health));
    group
        .holders
        .awaited
        .iter()
        .chain(others)
        .copied()
        .collect()
}

pub(super) fn is_registered(id: NodeId, health: &Health) -> bool {
    health.overview.brokers.iter().any(|it| it.id == id)
}

pub(super) fn is_active(id: NodeId, health: &Health) -> bool {
    let mut brokers = health.overview.brokers.iter();
    brokers.any(|it| it.id == id && it.state == BrokerState::Active)
}

impl Offline<'_> {
    pub fn reasons(&self) -> impl Iterator<Item = String> {
        self.groups.iter().map(|it| it.reason())
    }

    /// Returns the brokers that have a copy, and do not run.
    pub fn stopped_holders(&self) -> Vec<NodeId> {
        let all = self.groups.iter().flat_map(|it| holders(it, self.health));
        let stopped: BTreeSet<NodeId> = all.filter(|id| !is_active(*id, self.health)).collect();
        stopped.into_iter().collect()
    }

    /// Returns the brokers that had a copy in a directory that is missing.
    pub fn without_directory(&self) -> Vec<NodeId> {
        let holders = self.groups.iter().map(|it| &it.holders);
        let ids = holders.flat_map(|it| {
            it.without_directory
                .iter()
                .chain(&it.others_without_directory)
        });
        BTreeSet::from_iter(ids.copied()).into_iter().collect()
    }

    /// Adds the ways to get the messages back from missing directories.
    pub fn add_rescues(&self, finding: Finding) -> Finding {
        let ids = self.without_directory();
        if ids.is_empty() {
            return finding;
        }
        let repair = Step::follow("Bring back a disk of a broker", "").on(&ids);
        let finding = finding.when(
            &format!(
                "If you can mount or repair the missing disk of {}",
                brokers(&ids)
            ),
            [repair],
        );
        // Unless another copy competes, a replacement leads without the old id.
        let choices = self
            .groups
            .iter()
            .filter(|it| it.holders.waits_for() == Wait::Choice);
        let Some(missing) = choices
            .flat_map(|it| &it.holders.missing_directories)
            .next()
        else {
            return finding;
        };
        let (id, node) = (missing.broker, &[missing.broker]);
        let write = "Write this line into the meta.properties of that directory. Compare the sizes first: the broker creates \
                     empty folders itself, and if they lead, the other copies are deleted.";
        finding.when(
            &format!("If another directory of broker {id} has the messages of all partitions of that disk"),
            [
                Step::new(format!("Stop broker {id}.")).on(node),
                Step::new(write).on(node).line(missing.to_string()),
                Step::new(format!("Start broker {id}.")).on(node),
            ],
        )
    }

    /// Returns the steps that elect the best copy on a running broker.
    pub fn elections(&self, commands: &Commands) -> Vec<Step> {
        let mut steps = Vec::new();
        let only = self.with_running_copies(|count| count == 1);
        if only.count > 0 {
            let action = "Hold an unclean election.";
            let loss = format!("the newest messages of {only}, if the remaining copy lacks them");
            steps.extend(
                self.elect(action, &only, commands)
                    .map(|it| it.losing(loss)),
            );
        }
        let several = self.with_running_copies(|count| count > 1);
        if several.count > 0 {
            let choose = Step::follow(
                "Elect another replica",
                &format!(" for {several}, because several brokers have an older copy"),
            );
            steps.push(
                choose.losing(
                    "the newest messages of these partitions, if the largest copy lacks them",
                ),
            );
        }
        steps
    }

    /// Returns the partitions of which no running broker has a copy.
    pub fn without_copy(&self) -> Partitions {
        self.with_running_copies(|count| count == 0)
    }

    /// Returns the step that holds an unclean election in these partitions, and in no other.
    pub fn elect(
        &self,
        action: &str,
        partitions: &Partitions,
        commands: &Commands,
    ) -> Option<Step> {
        const TOOL: &str = "kafka-leader-election.sh";
        let are_all = partitions.count as u64 == self.health.overview.counts.offline;
        if are_all && partitions.count > MAX_COMMANDS {
            return commands.kafka(
                action,
                TOOL,
                ["--election-type unclean --all-topic-partitions".to_owned()],
            );
        }
        let rest = match partitions.count > partitions.names.len() {
            true => " Then `kraftd status` prints the commands for the other partitions.",
            false => "",
        };
        let names = partitions.names.iter().filter_map(|it| it.rsplit_once('-'));
        let arguments = names.map(|(topic, id)| {
            format!(
                "--election-type unclean --topic={} --partition {id}",
                shell_word(topic)
            )
        });
        commands.kafka(&format!("{action}{rest}"), TOOL, arguments)
    }

    fn with_running_copies(&self, is_wanted: impl Fn(usize) -> bool) -> Partitions {
        let mut all = Partitions::default();
        for group in &self.groups {
            let holders = holders(group, self.health).into_iter();
            if is_wanted(holders.filter(|id| is_active(*id, self.health)).count()) {
                all.count += group.partitions.count;
                all.names.extend(group.partitions.names.iter().cloned());
            }
        }
        all.names.truncate(MAX_NAMES);
        all
    }
}

/// Returns the condition of a way that gives up the disks of these brokers.
pub(super) fn lost_for_good(ids: &[NodeId]) -> String {
    match ids {
        [id] => format!("Only if the disk of broker {id} is lost for good"),
        _ => format!(
            "Only if the disks of all of brokers {} are lost for good",
            listed(ids)
        ),
    }
}
