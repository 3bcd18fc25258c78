//! The steps that bring back the messages of partitions without a leader, and those that give them up.

use std::collections::BTreeSet;

use kraftd_base::words::{brokers, joined, listed};
use kraftd_metadata::{
    health::{Health, Partitions},
    overview::BrokerState,
    partitions::{
        election::Wait,
        offline::{MAX_PARTITIONS, MAX_REASONS, OfflinePartitions},
    },
};
use kraftd_protocol::NodeId;

use super::{Commands, Finding, Step, distinct};

/// Maximum number of partitions that a sentence names.
const MAX_NAMES: usize = 10;

/// Partitions without a leader that have one cause.
pub(super) struct Offline<'a> {
    pub groups: Vec<&'a OfflinePartitions>,
    pub health: &'a Health,
}

/// Returns the brokers that have a copy of these partitions in a directory that is not missing, and that may return.
pub(super) fn holders(group: &OfflinePartitions, health: &Health) -> Vec<NodeId> {
    let mut candidates = group.holders.candidates();
    candidates.retain(|id| is_registered(*id, health));
    [group.holders.awaited.clone(), candidates].concat()
}

pub(super) fn is_registered(id: NodeId, health: &Health) -> bool {
    health.overview.brokers.iter().any(|it| it.id == id)
}

pub(super) fn is_active(id: NodeId, health: &Health) -> bool {
    let mut brokers = health.overview.brokers.iter();
    brokers.any(|it| it.id == id && it.state == BrokerState::Active)
}

/// Whether the report may lack some partitions without a leader.
pub(super) fn is_truncated(health: &Health) -> bool {
    let groups = &health.offline_partitions;
    let explained: usize = groups.iter().map(|it| it.partitions.count).sum();
    explained >= MAX_PARTITIONS || groups.len() >= MAX_REASONS
}

impl Offline<'_> {
    /// Returns why the partitions have no leader. Those that wait for the same brokers share a sentence.
    pub(super) fn reasons(&self) -> Vec<String> {
        let mut merged: Vec<OfflinePartitions> = Vec::new();
        for group in &self.groups {
            let awaited = &group.holders.awaited;
            let is_alike =
                |it: &&mut OfflinePartitions| !awaited.is_empty() && it.holders.awaited == *awaited;
            match merged.iter_mut().find(is_alike) {
                Some(alike) => add(&mut alike.partitions, &group.partitions),
                None => merged.push((*group).clone()),
            }
        }
        merged.iter().map(OfflinePartitions::reason).collect()
    }

    pub(super) fn partitions(&self) -> Partitions {
        self.with_running_copies(|_| true)
    }

    /// Returns the brokers that can lead some of the partitions as soon as they are back.
    pub(super) fn awaited(&self) -> Vec<NodeId> {
        self.brokers(|it| it.holders.awaited.clone())
    }

    /// Returns the brokers that have a copy, and do not run.
    pub(crate) fn stopped_holders(&self) -> Vec<NodeId> {
        let mut ids = self.brokers(|it| holders(it, self.health));
        ids.retain(|id| !is_active(*id, self.health));
        ids
    }

    /// Returns the brokers that had a copy in a directory that is missing.
    pub(super) fn without_directory(&self) -> Vec<NodeId> {
        self.brokers(|it| {
            [
                &it.holders.without_directory[..],
                &it.holders.others_without_directory,
            ]
            .concat()
        })
    }

    /// Returns the partitions of which no running broker has a copy.
    pub(crate) fn without_copy(&self) -> Partitions {
        self.with_running_copies(|count| count == 0)
    }

    /// Whether a running broker has an older copy of some partition.
    pub(crate) fn has_copies(&self) -> bool {
        self.with_running_copies(|count| count > 0).count > 0
    }

    /// Adds the ways to get the messages back from missing directories.
    pub(crate) fn add_rescues(&self, finding: Finding) -> Finding {
        let ids = self.without_directory();
        if ids.is_empty() {
            return finding;
        }
        let condition = format!(
            "If you can mount or repair the missing disk of {}",
            brokers(&ids)
        );
        let finding = finding.when(&condition, [bring_back(&ids)]);
        // Unless another copy competes, a replacement leads without the old id.
        let choices = self
            .groups
            .iter()
            .filter(|it| it.holders.waits_for == Wait::Choice);
        let Some(missing) = choices
            .flat_map(|it| &it.holders.missing_directories)
            .next()
        else {
            return finding;
        };
        let (id, node) = (missing.broker, &[missing.broker]);
        let write = "Write this line into the meta.properties of that directory. First make sure that its folders are not \
                     empty. If empty folders lead, the other brokers delete their copies.";
        finding.when(
            &format!(
                "If another directory of broker {id} has the messages of all partitions of that \
                 disk"
            ),
            [
                Step::new(format!("Stop broker {id}.")).on(node),
                Step::new(write).on(node).line(missing.to_string()),
                Step::new(format!("Start broker {id}.")).on(node),
            ],
        )
    }

    /// Returns the steps that let the older copies on running brokers lead.
    pub(super) fn elections(&self, commands: &Commands) -> Vec<Step> {
        let is_needed =
            self.with_running_copies(|count| count == 1).count > 0 || is_truncated(self.health);
        self.choice()
            .into_iter()
            .chain(is_needed.then(|| self.election(commands)))
            .collect()
    }

    /// Returns the step for the partitions with several older copies, if there are any.
    pub(super) fn choice(&self) -> Option<Step> {
        let several = self.with_running_copies(|count| count > 1);
        let lost = match &self.lost()[..] {
            [] => "without --lost".to_owned(),
            ids => format!("with {} for LOST", joined(ids)),
        };
        let detail = format!(", {lost}. Several brokers may have an older copy of {several}");
        let choose = Step::follow("Elect another replica", &detail);
        (several.count > 0)
            .then(|| choose.losing("the messages of these partitions that the newest copy lacks"))
    }

    /// Returns the step for the partitions with one older copy.
    pub(super) fn election(&self, commands: &Commands) -> Step {
        let (mut older, mut added) = (Partitions::default(), Partitions::default());
        for group in &self.groups {
            let running =
                |ids: &[NodeId]| ids.iter().filter(|id| is_active(**id, self.health)).count();
            match (
                running(&group.holders.others),
                running(&group.holders.being_added),
            ) {
                (1, 0) => add(&mut older, &group.partitions),
                (0, 1) => add(&mut added, &group.partitions),
                _ => {}
            }
        }
        let of_older = format!("the messages of {older} that the older copy lacks");
        let of_added = format!(
            "perhaps all messages of {added}, whose only running replica is still being added, and may be empty"
        );
        let loss = match (older.count, added.count) {
            (0, 0) => "the messages that the older copies lack".to_owned(),
            (_, 0) => of_older,
            (0, _) => of_added,
            _ => format!("{of_older}, and {of_added}"),
        };
        Step::new("Let the older copies lead. Continue only if this unclean election succeeds.")
            .run(self.elect("", commands))
            .losing(loss)
    }

    /// Returns the brokers whose disks must be given up before older copies can lead.
    pub(super) fn lost(&self) -> Vec<NodeId> {
        let mut lost = BTreeSet::from_iter(self.stopped_holders());
        lost.extend(
            self.brokers(|it| [&it.holders.awaited[..], &it.holders.without_directory].concat()),
        );
        lost.into_iter().collect()
    }

    /// Returns the command that gives up those disks.
    pub(super) fn elect(&self, options: &str, commands: &Commands) -> String {
        let lost = match &self.lost()[..] {
            [] => String::new(),
            ids => format!(" --lost {}", joined(ids)),
        };
        commands.kraftd(&format!("partition elect{lost}{options} --execute"))
    }

    fn brokers(&self, of_group: impl Fn(&OfflinePartitions) -> Vec<NodeId>) -> Vec<NodeId> {
        distinct(self.groups.iter().flat_map(|it| of_group(it)))
    }

    fn with_running_copies(&self, is_wanted: impl Fn(usize) -> bool) -> Partitions {
        let mut all = Partitions::default();
        for group in &self.groups {
            let mut running = group.holders.candidates();
            running.retain(|id| is_active(*id, self.health));
            if is_wanted(running.len()) {
                add(&mut all, &group.partitions);
            }
        }
        all
    }
}

fn add(all: &mut Partitions, more: &Partitions) {
    all.count += more.count;
    all.names.extend(more.names.iter().cloned());
    all.names.truncate(MAX_NAMES);
}

pub(super) fn bring_back(ids: &[NodeId]) -> Step {
    Step::follow("Bring back a disk of a broker", "").on(ids)
}

/// Returns the condition of a way that gives up the disks of these brokers.
pub(super) fn lost_for_good(ids: &[NodeId]) -> String {
    match ids {
        [id] => format!("Only if the disk of broker {id} is lost for good"),
        _ => format!(
            "Only if brokers {} have all lost their disks for good",
            listed(ids)
        ),
    }
}

#[cfg(test)]
mod tests {
    use kraftd_metadata::{overview::BrokerView, partitions::offline::Holders};

    use super::*;

    #[test]
    fn the_choice_of_a_copy_names_lost_brokers_only_if_there_are_any() {
        let running = [NodeId(1), NodeId(2)];
        let mut health = Health::default();
        health.overview.brokers = Vec::from(running.map(|id| BrokerView {
            id,
            address: None,
            is_secured: false,
            rack: None,
            state: BrokerState::Active,
            mode: None,
            cordon: None,
        }));
        for (awaited, words) in [
            (vec![NodeId(3)], ", with 3 for LOST. Several"),
            (vec![], ", without --lost. Several"),
        ] {
            let group = OfflinePartitions {
                partitions: Partitions {
                    count: 1,
                    names: vec!["orders-0".to_owned()],
                },
                holders: Holders {
                    waits_for: Wait::Broker,
                    awaited,
                    without_directory: vec![],
                    missing_directories: vec![],
                    others: running.to_vec(),
                    being_added: vec![],
                    others_without_directory: vec![],
                },
            };
            let offline = Offline {
                groups: vec![&group],
                health: &health,
            };
            let action = offline.choice().expect("two copies compete").action;
            assert!(action.contains(words), "{action}");
        }
    }
}
