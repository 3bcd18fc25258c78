//! What follows from an event of a broker, such as its failure: the records that change leaders, ISRs and the broker's
//! registration (`ReplicationControlManager.generateLeaderAndIsrUpdates` and the `handleBroker*` methods).

use std::{convert::Infallible, fmt::Display};

use super::{
    LOST, Partition,
    fast_path::FastPath,
    leadership::{Rules, TopicRules},
    partition_change::Election,
};
use crate::{
    metadata::{Options, State, topics::TopicIdPartition},
    protocol::{
        BrokerEpoch, NodeId, Uuid,
        records::{
            BrokerRegistrationChangeRecord, MetadataRecord, PartitionChangeRecord,
            UnregisterBrokerRecord,
        },
    },
};

/// How a broker's event affects its replicas.
#[derive(Clone, Copy, Default, PartialEq)]
pub(super) struct Movement {
    /// A broker that leaves all ISRs and gives up its leaderships.
    leaving: Option<NodeId>,
    /// A broker that counts as active, although the state still shows it as fenced.
    joining: Option<NodeId>,
    /// A broker that leaves all ISRs and ELRs, since it may have lost messages.
    unclean: Option<NodeId>,
    /// A broker that has lost a directory. Its replicas may have been there if their directory was never reported.
    without_directory: Option<NodeId>,
}

impl Movement {
    pub fn joining(id: NodeId) -> Self {
        Movement {
            joining: Some(id),
            ..Default::default()
        }
    }

    pub fn leaving(id: NodeId) -> Self {
        Movement {
            leaving: Some(id),
            ..Default::default()
        }
    }
}

/// A broker to which something has happened. Each method returns the records for one kind of event.
#[derive(Clone, Copy)]
pub(crate) struct BrokerEvent<'a> {
    pub state: &'a State,
    pub options: &'a Options,
    pub id: NodeId,
}

impl<'a> BrokerEvent<'a> {
    /// Handles the registration of a new process of the broker: the old process leaves all ISRs. If it did not shut
    /// down cleanly, the broker may lack acknowledged messages, and leaves all ELRs too (KIP-966). That also applies
    /// while the ELR feature is off, for partitions that have had no leader since it was on. `directories` are those of
    /// the new process.
    pub(crate) fn restart(self, is_clean: bool, directories: &[Uuid]) -> Vec<MetadataRecord> {
        let (id, topics) = (self.id, &self.state.topics);
        // Nothing is known of the directories of a broker that was unregistered.
        let has_lost_directory = self.state.brokers.get(id).is_none_or(|broker| {
            let mut previous = broker.directories.iter();
            previous.any(|directory| !directories.contains(directory))
        });
        let context = match is_clean {
            true => "handleBrokerShutdown",
            false => "handleBrokerUncleanShutdown",
        };
        let movement = Movement {
            leaving: is_clean.then_some(id),
            unclean: (!is_clean).then_some(id),
            without_directory: has_lost_directory.then_some(id),
            ..Default::default()
        };
        // No partition has a broker in both lists.
        let mut records = self.moves(context, movement, topics.with_isr_member(id));
        if !is_clean || has_lost_directory {
            records.extend(self.moves(context, movement, topics.with_elr_member(id)));
        }
        if has_lost_directory {
            // Without a leader, a partition may get one that is neither in the ISR nor in the ELR.
            let may_get_it = |key: &TopicIdPartition| {
                topics.partition(*key).is_some_and(|it| {
                    it.leader.is_none() && !it.isr.contains(&id) && !it.elr.contains(&id)
                })
            };
            let without_leader = topics.unreported_by(id).filter(may_get_it);
            records.extend(self.moves(context, movement, without_leader));
        }
        records
    }

    pub(crate) fn unregister(self) -> Vec<MetadataRecord> {
        let (id, topics) = (self.id, &self.state.topics);
        let Some(broker) = self.state.brokers.get(id) else {
            return Vec::new();
        };
        let (context, movement) = ("handleBrokerUnregistered", Movement::leaving(id));
        let mut records = self.moves(context, movement, topics.with_isr_member(id));
        records.extend(self.moves(context, movement, topics.with_elr_member(id)));
        let record = UnregisterBrokerRecord {
            broker_id: id,
            broker_epoch: broker.epoch,
            ..Default::default()
        };
        records.push(record.into());
        records
    }

    /// Handles failed directories of the broker. Its replicas there leave the ISR, and its registration loses the
    /// directories. Replicas whose directory was never reported may have been there. They leave the ISR, too, if it has
    /// other members, and are no longer eligible if another replica is complete. The broker then reports those that it still has.
    pub(crate) fn fail_directories(self, offline: &[Uuid]) -> Vec<MetadataRecord> {
        let (id, topics) = (self.id, &self.state.topics);
        let directories = self.state.brokers.get(id).map(|broker| &broker.directories);
        let (newly_offline, online): (Vec<Uuid>, Vec<Uuid>) = directories
            .into_iter()
            .flatten()
            .partition(|directory| offline.contains(directory));
        if newly_offline.is_empty() {
            return Vec::new();
        }
        tracing::warn!(
            "Directories {} in broker {id} marked offline, remaining directories: {}",
            list(&newly_offline),
            list(&online)
        );
        let mut records = Vec::new();
        let movement = Movement::leaving(id);
        for directory in newly_offline {
            let context = format!("handleDirectoriesOffline[{id}:{directory}]");
            records.extend(self.moves(context, movement, topics.in_directory(id, directory)));
        }
        let is_one_of_several = |key: &TopicIdPartition| {
            topics.partition(*key).is_some_and(|it| {
                let is_eligible = it.elr.contains(&id) && (it.leader.is_some() || it.elr.len() > 1);
                is_eligible || it.isr.contains(&id) && it.isr.len() > 1
            })
        };
        records.extend(self.moves(
            format!("handleDirectoriesOffline[{id}]"),
            Movement {
                without_directory: Some(id),
                ..movement
            },
            topics.unreported_by(id).filter(is_one_of_several),
        ));
        records.extend(self.registration_change(|change| change.log_dirs = online));
        records
    }

    /// Handles replicas that were assigned to an offline directory of the broker.
    pub(super) fn assign_offline(
        self,
        partitions: impl Iterator<Item = TopicIdPartition>,
    ) -> Vec<MetadataRecord> {
        self.moves(
            "offline-dir-assignment",
            Movement::leaving(self.id),
            partitions,
        )
    }

    /// Returns the leader and ISR changes for `partitions`, and logs their number.
    fn moves(
        self,
        context: impl Display,
        movement: Movement,
        partitions: impl Iterator<Item = TopicIdPartition>,
    ) -> Vec<MetadataRecord> {
        let (partitions, mut records) = (self.state.topics.each(partitions), Vec::new());
        let Ok(count) = self.write_changes(movement, partitions, |record| {
            records.push(record.clone());
            Ok::<(), Infallible>(())
        });
        log_changes(context, count);
        records
    }

    /// Calls `write` with the record of each partition that changes. Returns the number of records.
    pub(super) fn write_changes<E>(
        self,
        movement: Movement,
        mut partitions: impl Iterator<Item = (TopicIdPartition, Partition<'a>)>,
        mut write: impl FnMut(&MetadataRecord) -> Result<(), E>,
    ) -> Result<usize, E> {
        let mut rules = TopicRules::new(self.state, self.options);
        let mut fast_path = FastPath::new(self.state, self.id);
        let only_leaves = movement == Movement::leaving(self.id);
        partitions.try_fold(0, |count, (key, partition)| {
            let rules = rules.of(key.topic_id);
            if only_leaves && let Some(record) = fast_path.change(rules.min_isr, key, &partition) {
                write(record)?;
            } else if let Some(record) = self.change(rules, movement, key, &partition) {
                write(&record.into())?;
            } else {
                return Ok(count);
            }
            Ok(count + 1)
        })
    }

    /// Returns the record for one partition, or `None` if it stays as it is.
    pub(super) fn change(
        self,
        rules: Rules,
        movement: Movement,
        key: TopicIdPartition,
        partition: &Partition,
    ) -> Option<PartitionChangeRecord> {
        let state = self.state;
        let gone = move |id: NodeId| movement.leaving == Some(id) || movement.unclean == Some(id);
        let joins = move |id: NodeId| movement.joining == Some(id);
        let active = move |id: NodeId| !gone(id) && (joins(id) || state.brokers.is_active(id));
        let mut change = rules.change(state, key, partition, active);
        change.incomplete_replica = movement.unclean;
        if let Some(id) = movement.without_directory
            && partition.is_directory_unreported(id)
        {
            change.new_directories.push((id, LOST));
        }
        // An empty replica of this broker may lead now. A report from before had no effect.
        if let Some(id) = movement.joining
            && change.election == Election::Unclean
            && state.are_all_directories_missing(key)
        {
            change.ask_again_for_directory(id);
        }
        change.isr.retain(|id| !gone(*id));
        change.build()
    }

    /// Returns a change to the broker's registration, if it is registered.
    pub(super) fn registration_change(
        self,
        set: impl FnOnce(&mut BrokerRegistrationChangeRecord),
    ) -> Option<MetadataRecord> {
        let broker = self.state.brokers.get(self.id)?;
        Some(registration_change(self.id, broker.epoch, set))
    }
}

/// Logs how many partitions an event changes. As in Kafka, `context` is the name of the Java method that handles the event.
pub(super) fn log_changes(context: impl Display, count: usize) {
    if count > 0 {
        tracing::info!("{context}: changing {count} partition(s)");
    }
}

fn list(directories: &[Uuid]) -> String {
    let directories: Vec<String> = directories.iter().map(Uuid::to_string).collect();
    format!("[{}]", directories.join(", "))
}

pub(crate) fn registration_change(
    broker_id: NodeId,
    broker_epoch: BrokerEpoch,
    set: impl FnOnce(&mut BrokerRegistrationChangeRecord),
) -> MetadataRecord {
    let mut change = BrokerRegistrationChangeRecord {
        broker_id,
        broker_epoch,
        ..Default::default()
    };
    set(&mut change);
    change.into()
}
