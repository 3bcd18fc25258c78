//! One partition: its replicas, ISR and leader (`org.apache.kafka.metadata.PartitionRegistration`).
//!
//! `standing` judges each replica. From that, [`election`] chooses the leader, and `deletion` says which replicas may
//! go. `partition_change` turns both into a record. The other files are the requests and events that change partitions.

pub mod alter_partition;
pub mod assign_replicas_to_dirs;
pub mod balance;
pub(crate) mod broker_events;
mod deletion;
mod edits;
pub mod elect_leaders;
pub mod election;
pub(crate) mod eligibility;
mod fast_path;
pub mod maintenance;
pub(super) mod minimums;
pub(super) mod notes;
pub mod offline;
mod partition_change;
pub mod periodic;
pub mod reassignments;
mod standing;
pub mod transition;

use std::iter;

use kraftd_protocol::{
    Epoch, NodeId, Uuid,
    features::MetadataVersion,
    records::{PartitionChangeRecord, PartitionRecord},
};
use smallvec::SmallVec;

use super::topics::TopicIdPartition;

/// Value of [`PartitionChangeRecord::leader`] that keeps the leader.
pub const NO_LEADER_CHANGE: NodeId = NodeId(-2);
/// Value of [`PartitionChangeRecord::leader_recovery_state`] that keeps the state.
pub const NO_RECOVERY_CHANGE: i8 = -1;

/// Directory of a replica that was created by a release without directory assignments (`DirectoryId.MIGRATING`).
pub const MIGRATING: Uuid = Uuid::ZERO;
/// Directory of a replica whose broker has not chosen one yet (`DirectoryId.UNASSIGNED`).
pub const UNASSIGNED: Uuid = Uuid::ONE;
/// Same meaning as [`MIGRATING`], under another reserved id. Logs of earlier releases of kraftd may have it.
pub const ASKED: Uuid = Uuid([0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 4]);
/// Directory of a replica whose disk failed (`DirectoryId.LOST`).
pub const LOST: Uuid = Uuid([0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 2]);
/// Same meaning as [`LOST`], under another reserved id. Logs of earlier releases of kraftd may have it.
pub const LOST_AGAIN: Uuid = Uuid([0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 3]);

/// Whether this stands for a directory that the replica's broker has not reported yet.
pub(crate) fn is_unreported(directory: Uuid) -> bool {
    matches!(directory, UNASSIGNED | MIGRATING | ASKED)
}

/// Whether the leader was elected even though it may lack acknowledged messages (KIP-704).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LeaderRecoveryState {
    #[default]
    Recovered,
    Recovering,
}

impl LeaderRecoveryState {
    pub fn of(code: i8) -> Option<LeaderRecoveryState> {
        match code {
            0 => Some(LeaderRecoveryState::Recovered),
            1 => Some(LeaderRecoveryState::Recovering),
            _ => None,
        }
    }

    pub fn code(self) -> i8 {
        self as i8
    }
}

/// A list of brokers. Up to four are stored inline.
pub type Replicas = SmallVec<NodeId, 4>;

/// A partition as of the newest record. Its lists are borrowed from its topic, or from a record.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Partition<'a> {
    /// The preferred leader comes first.
    pub replicas: &'a [NodeId],
    /// See [`Partition::directories`]. Empty if all are [`MIGRATING`].
    pub(super) directories: &'a [Uuid],
    pub isr: &'a [NodeId],
    pub removing_replicas: &'a [NodeId],
    pub adding_replicas: &'a [NodeId],
    /// Replicas outside the ISR that still have all acknowledged messages (KIP-966).
    pub elr: &'a [NodeId],
    pub last_known_elr: &'a [NodeId],
    pub leader: Option<NodeId>,
    pub leader_recovery_state: LeaderRecoveryState,
    pub leader_epoch: Epoch,
    pub partition_epoch: i32,
}

impl<'a> Partition<'a> {
    pub fn of_record(record: &'a PartitionRecord) -> Result<Partition<'a>, String> {
        let mut partition = Partition {
            replicas: &record.replicas,
            directories: &record.directories,
            isr: &record.isr,
            removing_replicas: &record.removing_replicas,
            adding_replicas: &record.adding_replicas,
            elr: or(&record.eligible_leader_replicas, &[]),
            last_known_elr: or(&record.last_known_elr, &[]),
            leader: record.leader.known(),
            leader_recovery_state: recovery_state(record.leader_recovery_state)?,
            leader_epoch: record.leader_epoch,
            partition_epoch: record.partition_epoch,
        };
        partition.check_replicas()?;
        for members in [partition.replicas, partition.isr, partition.elr] {
            check_no_duplicates(members)?;
        }
        partition.directories = unless_migrating(partition.directories);
        Ok(partition)
    }

    /// Returns the record that recreates this partition, with the fields that `version` supports.
    pub fn record(
        &self,
        topic_id: Uuid,
        partition_id: i32,
        version: MetadataVersion,
    ) -> PartitionRecord {
        let some =
            |ids: &[NodeId]| (version.is_elr_supported() && !ids.is_empty()).then(|| ids.to_vec());
        PartitionRecord {
            partition_id,
            topic_id,
            replicas: self.replicas.to_vec(),
            isr: self.isr.to_vec(),
            removing_replicas: self.removing_replicas.to_vec(),
            adding_replicas: self.adding_replicas.to_vec(),
            leader: self.leader.unwrap_or(NodeId::NONE),
            leader_recovery_state: self.leader_recovery_state.code(),
            leader_epoch: self.leader_epoch,
            partition_epoch: self.partition_epoch,
            directories: match version.is_directory_assignment_supported() {
                true => self.directories().collect(),
                false => Vec::new(),
            },
            eligible_leader_replicas: some(self.elr),
            last_known_elr: some(self.last_known_elr),
            ..Default::default()
        }
    }

    /// Returns this partition after a change (`PartitionRegistration.merge`).
    #[inline]
    pub fn merge(&self, change: &'a PartitionChangeRecord) -> Result<Partition<'a>, String> {
        let directories = change.directories.as_deref();
        let mut next = Partition {
            replicas: or(&change.replicas, self.replicas),
            directories: directories.map_or(self.directories, unless_migrating),
            isr: or(&change.isr, self.isr),
            removing_replicas: or(&change.removing_replicas, self.removing_replicas),
            adding_replicas: or(&change.adding_replicas, self.adding_replicas),
            elr: or(&change.eligible_leader_replicas, self.elr),
            last_known_elr: or(&change.last_known_elr, self.last_known_elr),
            ..*self
        };
        if change.leader != NO_LEADER_CHANGE {
            next.leader = change.leader.known();
            next.leader_epoch = Epoch(self.leader_epoch.0 + 1);
        }
        if change.leader_recovery_state != NO_RECOVERY_CHANGE {
            next.leader_recovery_state = recovery_state(change.leader_recovery_state)?;
        }
        next.partition_epoch += 1;
        next.check_replicas()?;
        // The other lists were checked when they were stored.
        for members in [
            &change.replicas,
            &change.isr,
            &change.eligible_leader_replicas,
        ] {
            members.as_deref().map_or(Ok(()), check_no_duplicates)?;
        }
        Ok(next)
    }

    /// Checks that there are replicas, with one directory each or with none at all.
    #[inline]
    fn check_replicas(&self) -> Result<(), String> {
        let (replicas, directories) = (self.replicas.len(), self.directories.len());
        if replicas == 0 {
            return Err("a partition without replicas".to_owned());
        }
        if directories != 0 && directories != replicas {
            return Err(format!(
                "{replicas} replicas with {directories} directories"
            ));
        }
        Ok(())
    }

    /// Returns the directory of each replica on its broker, in the order of the replicas.
    pub fn directories(&self) -> impl Iterator<Item = Uuid> + use<'a> {
        let listed = self.directories.iter().copied();
        listed
            .chain(iter::repeat(MIGRATING))
            .take(self.replicas.len())
    }

    /// Returns the directory of a broker's replica, or `None` if the broker has no replica.
    pub fn directory(&self, broker: NodeId) -> Option<Uuid> {
        let index = self
            .replicas
            .iter()
            .position(|replica| *replica == broker)?;
        Some(self.directories.get(index).copied().unwrap_or(MIGRATING))
    }

    /// Returns a record that only lists the directories, with that of one broker changed.
    pub(super) fn list_directories(
        &self,
        key: TopicIdPartition,
        broker: NodeId,
        change: impl Fn(Uuid) -> Uuid,
    ) -> PartitionChangeRecord {
        let replicas = self.replicas.iter().zip(self.directories());
        let directories = replicas.map(|(id, it)| if *id == broker { change(it) } else { it });
        PartitionChangeRecord {
            topic_id: key.topic_id,
            partition_id: key.partition_id,
            directories: Some(directories.collect()),
            ..Default::default()
        }
    }

    /// Whether the broker has a replica, but has not reported its directory.
    pub fn is_directory_unreported(&self, broker: NodeId) -> bool {
        self.directory(broker).is_some_and(is_unreported)
    }

    /// Returns the leader, or else the newest one. Without the ELR feature, that one stays in the ISR.
    pub fn last_leader(&self) -> Option<NodeId> {
        let known = self.isr.last().or(self.last_known_elr.first());
        self.leader.or(known.copied())
    }

    pub(crate) fn has_preferred_leader(&self) -> bool {
        self.leader == self.replicas.first().copied()
    }

    pub fn is_reassigning(&self) -> bool {
        !self.removing_replicas.is_empty() || !self.adding_replicas.is_empty()
    }

    /// Returns the number of replicas that should be in sync. As in Kafka, those that a reassignment adds do not count.
    pub(crate) fn expected_isr_size(&self) -> usize {
        self.replicas
            .len()
            .saturating_sub(self.adding_replicas.len())
    }

    /// Returns the number of replicas in sync if the partition is under-replicated. Without a leader, none is in sync.
    pub fn short_isr_size(&self) -> Option<usize> {
        match self.leader {
            Some(_) => Some(self.isr.len()).filter(|size| *size < self.expected_isr_size()),
            None => Some(0),
        }
    }

    /// Whether a change that leads to `after` elects a leader that may lack acknowledged messages.
    #[inline]
    pub fn elects_uncleanly(&self, after: &Partition) -> bool {
        let had_all = |id: NodeId| self.isr.contains(&id) || self.elr.contains(&id);
        // A replica that completes a reassignment joins the ISR and leads in one record.
        let has_caught_up =
            self.leader.is_some() && after.leader_recovery_state == LeaderRecoveryState::Recovered;
        after.leader != self.leader && !has_caught_up && after.leader.is_some_and(|id| !had_all(id))
    }

    /// Returns the brokers for which a reassignment waits: the new ones until they are in sync, and then the others
    /// that are not.
    pub fn awaited(self) -> impl Iterator<Item = NodeId> + use<'a> {
        let (isr, adding) = (self.isr, self.adding_replicas);
        let is_copied = adding.iter().all(|id| isr.contains(id));
        self.target()
            .filter(move |id| !isr.contains(id) && (is_copied || adding.contains(id)))
    }

    /// Returns the intended replicas. During a reassignment the partition temporarily has more (KIP-860).
    pub fn target(&self) -> impl Iterator<Item = NodeId> + use<'a> {
        let leaving = self.removing_replicas;
        self.replicas
            .iter()
            .copied()
            .filter(|id| !leaving.contains(id))
    }

    pub fn replication_factor(&self) -> usize {
        self.target().count()
    }
}

fn check_no_duplicates(members: &[NodeId]) -> Result<(), String> {
    let repeats = |(index, id): (usize, &NodeId)| members[..index].contains(id);
    match members.iter().enumerate().any(repeats) {
        true => Err(format!("duplicate broker in {members:?}")),
        false => Ok(()),
    }
}

/// Returns no directories if all are [`MIGRATING`]. Such a list fits any number of replicas, so records need not repeat
/// it when the replicas change. Before metadata.version 3.7, records have no directories.
pub(super) fn unless_migrating(directories: &[Uuid]) -> &[Uuid] {
    match directories.iter().all(|id| *id == MIGRATING) {
        true => &[],
        false => directories,
    }
}

/// Returns the list in a record, or `otherwise` if the record has none.
fn or<'a, T>(list: &'a Option<Vec<T>>, otherwise: &'a [T]) -> &'a [T] {
    list.as_deref().unwrap_or(otherwise)
}

fn recovery_state(code: i8) -> Result<LeaderRecoveryState, String> {
    LeaderRecoveryState::of(code).ok_or_else(|| format!("unknown leader recovery state {code}"))
}
