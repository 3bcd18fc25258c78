//! Builds every change to a partition (`PartitionChangeBuilder`). The caller sets the ISR, the replicas and the
//! directories that it wants. The leader, the epochs, the eligible replicas and the record follow from them.
//!
//! # Which replica may lead
//!
//! A message is acknowledged only while the partition has a leader. All members of the ISR must have it, and the ISR
//! must have at least `min.insync.replicas` members. A replica that has every acknowledged message is *complete*. The
//! record lists the replicas that the controller knows to be complete: the ISR, the eligible leader replicas (ELR)
//! and, if both are empty, the last known leader. Five rules keep these lists correct. Where Kafka breaks one,
//! acknowledged messages are lost, or a partition has no leader although it could have one.
//!
//! 1. **A replica outside the ISR stays complete while no message is acknowledged without it.** That is the case
//!    while the ISR is smaller than the minimum, and while there is no leader. The minimum is `min.insync.replicas`,
//!    or the number of replicas if that is smaller. For a partition without a leader, this holds whether the ELR
//!    feature is on or off. A leader learns of a new minimum before it learns of a later ISR (`eligibility`).
//! 2. **A replica that starts over is not complete.** This applies to a replica that leaves the partition and comes
//!    back. It also applies if the broker was killed, since it may have lost messages that were not on disk yet. Such
//!    a replica can lead only as the last known leader, when no other replica is complete.
//! 3. **A replica is the log in the directory on record.** While that directory is missing from the broker's
//!    registration, the replica neither leads nor joins the ISR. Only a partition whose last known leader it was waits
//!    for it: a broker with a failed disk never reports an orderly stop, so its replica is not complete when the disk
//!    is back (rule 2). If a broker loses a directory, its replicas whose directory was never reported may have been
//!    there, so they count as lost. To keep them few, the controller asks for the directory of a replica that joins the
//!    ISR.
//! 4. **The replica that a broker creates in place of a missing directory is empty.** If the partition has a leader,
//!    the new directory is recorded, and the replica is not complete. If it has none, the old directory stays on
//!    record, and the broker is asked again after the next election. So the old replica can lead if the disk comes back,
//!    and no election prefers the empty log to one with messages. If the topic allows unclean elections and the
//!    directories of all replicas are missing, the first broker that has created an empty replica leads.
//! 5. **The last known leader is the newest leader**, whatever an earlier record says.

use smallvec::SmallVec;

use super::{
    ASKED, LOST, LeaderRecoveryState, NO_LEADER_CHANGE, NO_RECOVERY_CHANGE, Partition, Replicas,
    UNASSIGNED,
};
use crate::{
    metadata::{State, topics::TopicIdPartition},
    protocol::{NodeId, Uuid, records::PartitionChangeRecord},
};

/// The kind of an election, which determines the replicas that it may choose.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Election {
    /// Elects the preferred leader if it can lead; otherwise like [`Election::Online`].
    Preferred,
    /// Keeps the current leader if it can still lead; otherwise elects another complete replica.
    #[default]
    Online,
    /// Like [`Election::Online`], but if no complete replica can lead, elects any replica of an active broker.
    Unclean,
}

/// A change to one partition. Set the fields to the desired values, then call [`PartitionChange::build`].
pub struct PartitionChange<'a> {
    state: &'a State,
    key: TopicIdPartition,
    partition: &'a Partition<'a>,
    /// Whether a broker can lead: it is active, and the directory of its replica is online.
    is_acceptable_leader: Box<dyn Fn(NodeId) -> bool + 'a>,
    /// `min.insync.replicas` of the topic.
    min_isr: usize,
    pub election: Election,
    pub isr: Replicas,
    pub replicas: Replicas,
    pub removing_replicas: Replicas,
    pub adding_replicas: Replicas,
    pub leader_recovery_state: LeaderRecoveryState,
    /// A replica that may lack acknowledged messages, because its broker was killed or has recreated it.
    pub incomplete_replica: Option<NodeId>,
    /// The replicas that move to another directory, and that directory.
    pub new_directories: Vec<(NodeId, Uuid)>,
    elr: Replicas,
    /// Whether the record lists the directories even if they stay the same, which makes brokers report them.
    asks_for_directories: bool,
}

impl<'a> PartitionChange<'a> {
    pub fn new(
        state: &'a State,
        key: TopicIdPartition,
        partition: &'a Partition<'a>,
        min_isr: usize,
        is_acceptable_leader: impl Fn(NodeId) -> bool + 'a,
    ) -> PartitionChange<'a> {
        // While the feature is off, the ELR is not updated as the leader acknowledges messages (rule 1).
        let still_eligible = state.features.is_elr_enabled() || partition.leader.is_none();
        let elr = match still_eligible {
            true => SmallVec::from_slice(partition.elr),
            false => Replicas::new(),
        };
        PartitionChange {
            state,
            key,
            partition,
            is_acceptable_leader: Box::new(is_acceptable_leader),
            min_isr,
            election: Election::Online,
            isr: SmallVec::from_slice(partition.isr),
            replicas: SmallVec::from_slice(partition.replicas),
            removing_replicas: SmallVec::from_slice(partition.removing_replicas),
            adding_replicas: SmallVec::from_slice(partition.adding_replicas),
            leader_recovery_state: partition.leader_recovery_state,
            incomplete_replica: None,
            new_directories: Vec::new(),
            elr,
            asks_for_directories: false,
        }
    }

    /// Makes a broker report where its replica is, if the directory on record is missing. A broker does so whenever
    /// the directory on record changes.
    pub fn ask_for_directory(&mut self, id: NodeId) {
        let directory = self.state.missing_directory(self.partition, id);
        if directory.is_some_and(|directory| !directory.is_reserved()) {
            self.new_directories.push((id, LOST));
        }
    }

    /// As [`PartitionChange::ask_for_directory`], also if the broker was asked before. The directory stays on record, so
    /// that the replica can lead if its disk comes back.
    pub fn ask_again_for_directory(&mut self, id: NodeId) {
        self.asks_for_directories |= self.is_missing(id);
    }

    /// Returns the record, or `None` if nothing changes.
    pub fn build(mut self) -> Option<PartitionChangeRecord> {
        let mut record = PartitionChangeRecord {
            topic_id: self.key.topic_id,
            partition_id: self.key.partition_id,
            ..Default::default()
        };
        self.complete_reassignment(&record);
        self.find_eligible();
        self.elect(&mut record);
        // A replica that takes over from one that was being removed may be the last that the new assignment needs. After an
        // unclean election, which sets the ISR, the old replicas stay: they may have more messages.
        if record.isr.is_none() {
            self.complete_reassignment(&record);
        }
        let replicas = &self.replicas;
        self.elr.retain(|id| replicas.contains(id));
        if record.leader == NO_LEADER_CHANGE && !includes(&self.replicas, self.partition.replicas) {
            // A removed replica must stop serving, and learns that from a new leader epoch.
            record.leader = self.leader_as_it_is();
        }
        if self.may_acknowledge(&record) {
            self.elr.clear();
        }
        self.ask_for_missing_replicas(&record);
        if self.elr[..] != *self.partition.elr {
            record.eligible_leader_replicas = Some(self.elr.to_vec());
        }
        self.set_isr(&mut record);
        self.set_last_known_leader(&mut record);
        self.set_assignment(&mut record);
        if self.leader_recovery_state != self.partition.leader_recovery_state {
            record.leader_recovery_state = self.leader_recovery_state.code();
        }
        (!is_no_op(&record)).then_some(record)
    }

    fn is_elr_enabled(&self) -> bool {
        self.state.features.is_elr_enabled()
    }

    fn leader_as_it_is(&self) -> NodeId {
        self.partition.leader.unwrap_or(NodeId::NONE)
    }

    /// Completes a reassignment once all new replicas are in sync, together with enough of the others
    /// (`PartitionReassignmentReplicas.maybeCompleteReassignment`). The partition must have a leader, and only replicas
    /// that [can serve](PartitionChange::can_serve) it count as in sync.
    fn complete_reassignment(&mut self, record: &PartitionChangeRecord) {
        if self.adding_replicas.is_empty() && self.removing_replicas.is_empty() {
            return;
        }
        let without = |ids: &[NodeId], out: &[NodeId]| -> Replicas {
            ids.iter().filter(|id| !out.contains(id)).copied().collect()
        };
        let replicas = without(&self.replicas, &self.removing_replicas);
        let isr = without(&self.isr, &self.removing_replicas);
        let in_sync: Replicas = isr
            .iter()
            .copied()
            .filter(|id| self.can_serve(*id))
            .collect();
        // If the number of replicas shrinks, all that stay must be in sync first. Otherwise the ISR would shrink too.
        let shrinks = self.adding_replicas.len() < self.removing_replicas.len();
        let enough = includes(&in_sync, &self.adding_replicas)
            && (!shrinks || includes(&in_sync, &replicas));
        // Without the ELR feature, the last leader stays in the ISR while it is down. Its disk may be gone, and then the
        // replicas that are being removed have the only messages.
        let has_leader = leader_after(self.partition, record).is_some();
        if !enough || !has_leader || in_sync.is_empty() {
            return;
        }
        self.replicas = replicas;
        self.isr = isr;
        self.adding_replicas.clear();
        self.removing_replicas.clear();
    }

    /// Whether a replica can lead, its broker is not shutting down, and its directory is online after this change.
    pub(super) fn can_serve(&self, id: NodeId) -> bool {
        let broker = self.state.brokers.get(id);
        let broker = broker.filter(|broker| !broker.in_controlled_shutdown);
        let is_online = broker.is_some_and(|broker| broker.has_online(self.directory_of(id)));
        is_online && (self.is_acceptable_leader)(id)
    }

    /// Finds the complete replicas outside the ISR (KIP-966). The election that follows may still move one of them
    /// into the ISR.
    fn find_eligible(&mut self) {
        let (isr, replicas, incomplete) = (&self.isr, &self.replicas, self.incomplete_replica);
        let is_eligible =
            |id: &NodeId| replicas.contains(id) && !isr.contains(id) && incomplete != Some(*id);
        self.elr.retain(|id| is_eligible(id));
        if self.is_elr_enabled() {
            let former = self.partition.isr.iter().copied();
            former.filter(is_eligible).for_each(|id| self.elr.push(id));
            self.elr.sort_unstable();
            self.elr.dedup();
        }
    }

    fn elect(&mut self, record: &mut PartitionChangeRecord) {
        let (leader, unclean) = match self.elected() {
            Some((leader, unclean)) => (Some(leader), unclean),
            None => (None, false),
        };
        if leader == self.partition.leader {
            return;
        }
        record.leader = leader.unwrap_or(NodeId::NONE);
        let Some(leader) = leader else { return };
        if self.elr.contains(&leader) {
            self.isr = Replicas::from_slice(&[leader]);
            self.elr.retain(|id| *id != leader);
        }
        if unclean {
            record.isr = Some(vec![leader]);
            if self.partition.leader_recovery_state != LeaderRecoveryState::Recovering {
                record.leader_recovery_state = LeaderRecoveryState::Recovering.code();
            }
        }
    }

    /// Returns the replica that should lead, and whether it may lack acknowledged messages.
    fn elected(&self) -> Option<(NodeId, bool)> {
        let preferred = self.replicas.first().copied();
        let first_choices = match self.election {
            Election::Preferred => [preferred, self.partition.leader],
            Election::Online | Election::Unclean => [self.partition.leader, None],
        };
        let clean = first_choices
            .into_iter()
            .flatten()
            .chain(self.replicas.iter().copied());
        let clean = clean.into_iter().find(|id| self.is_valid_leader(*id));
        let last_known = || {
            let leader = self.last_known_leader();
            leader.filter(|_| self.has_no_complete_replica())
        };
        let any = || match self.election {
            Election::Unclean => self.any_leader(),
            Election::Preferred | Election::Online => None,
        };
        let unclean = || last_known().or_else(any).map(|leader| (leader, true));
        clean.map(|leader| (leader, false)).or_else(unclean)
    }

    /// Whether a replica is complete and can lead.
    fn is_valid_leader(&self, id: NodeId) -> bool {
        let in_sync = self.isr.contains(&id) || (self.isr.is_empty() && self.elr.contains(&id));
        in_sync && !self.is_missing(id) && (self.is_acceptable_leader)(id)
    }

    /// Returns a replica that may lack messages. The last known leader has the most. Replicas that are still being added
    /// have few messages or none, so they come last.
    fn any_leader(&self) -> Option<NodeId> {
        let is_new = |id: &NodeId| self.adding_replicas.contains(id);
        let (new, old): (Vec<NodeId>, Vec<NodeId>) =
            self.replicas.iter().copied().partition(is_new);
        let mut others = old.into_iter().chain(new);
        self.last_known_leader()
            .filter(|id| !self.is_missing(*id))
            .or_else(|| others.find(|id| (self.is_acceptable_leader)(*id)))
    }

    /// Returns the last known leader if it can lead.
    fn last_known_leader(&self) -> Option<NodeId> {
        let leader = self.partition.last_known_elr.first().copied();
        leader.filter(|id| self.replicas.contains(id) && (self.is_acceptable_leader)(*id))
    }

    /// Whether no complete replica can come back.
    fn has_no_complete_replica(&self) -> bool {
        self.isr.is_empty() && self.elr.iter().all(|id| self.is_missing(*id))
    }

    /// Whether the directory of a replica is missing from its broker's registration.
    fn is_missing(&self, id: NodeId) -> bool {
        self.state.missing_directory(self.partition, id).is_some()
    }

    /// When a partition without a leader gets one, makes the brokers report whose directory is missing: while there was
    /// no leader, their reports had no effect (rule 4).
    fn ask_for_missing_replicas(&mut self, record: &PartitionChangeRecord) {
        let leader = leader_after(self.partition, record);
        if self.partition.leader.is_some() || leader.is_none() {
            return;
        }
        for id in self.partition.replicas {
            if self.is_missing(*id) {
                self.asks_for_directories = true;
                if leader == Some(*id) {
                    self.new_directories.push((*id, UNASSIGNED));
                }
            }
        }
    }

    /// Whether the new leader may acknowledge messages that the replicas outside the ISR lack.
    fn may_acknowledge(&self, record: &PartitionChangeRecord) -> bool {
        let is_unclean = record.isr.is_some();
        let has_leader = leader_after(self.partition, record).is_some();
        let is_enough = self.isr.len() >= self.min_isr.min(self.replicas.len());
        is_unclean || (has_leader && (!self.is_elr_enabled() || is_enough))
    }

    /// Sets the new ISR. Without ELR, the last member stays in the ISR, so that only it can lead again.
    fn set_isr(&self, record: &mut PartitionChangeRecord) {
        let may_be_empty = !self.isr.is_empty() || self.is_elr_enabled();
        if record.isr.is_none() && may_be_empty && self.isr[..] != *self.partition.isr {
            record.isr = Some(self.isr.to_vec());
        }
        let version = self.state.metadata_version();
        let bump = version.is_some_and(|v| v.is_leader_epoch_bump_required_on_isr_shrink());
        let shrinks = record
            .isr
            .as_ref()
            .is_some_and(|isr| !includes(isr, self.partition.isr));
        if bump && shrinks && record.leader == NO_LEADER_CHANGE {
            record.leader = self.leader_as_it_is();
        }
    }

    /// Records the newest leader while the partition has none (rule 5). Without the ELR feature this is not needed,
    /// since the last member of the ISR stays there.
    fn set_last_known_leader(&self, record: &mut PartitionChangeRecord) {
        let known = self.partition.last_known_elr;
        let isr_is_empty = record.isr.as_ref().is_some_and(Vec::is_empty);
        let newest = match leader_after(self.partition, record) {
            Some(_) => None,
            None if !isr_is_empty && self.partition.leader.is_none() => known.first().copied(),
            None if !self.is_elr_enabled() => None,
            None => self.partition.leader.or(self.partition.isr.last().copied()),
        };
        // A replica that has left the partition cannot lead. An eligible one takes its place: if its broker was
        // killed, nothing else names a replica that may lead.
        let newest = newest.and_then(|id| match self.replicas.contains(&id) {
            true => Some(id),
            false => self
                .elr
                .iter()
                .copied()
                .min_by_key(|id| (self.is_missing(*id), !self.state.brokers.contains(*id))),
        });
        if newest.as_slice() != known {
            record.last_known_elr = Some(newest.into_iter().collect());
        }
    }

    fn set_assignment(&self, record: &mut PartitionChangeRecord) {
        let version = self.state.metadata_version();
        if version.is_some_and(|version| version.is_directory_assignment_supported()) {
            let mut directories: SmallVec<[Uuid; 4]> = self
                .replicas
                .iter()
                .map(|id| self.directory_of(*id))
                .collect();
            let asks = self.ask_for_unreported(record, &mut directories);
            if asks
                || self.asks_for_directories
                || !self.partition.directories().eq(directories.iter().copied())
            {
                record.directories = Some(directories.into_vec());
            }
        }
        let changed =
            |target: &[NodeId], current: &[NodeId]| (target != current).then(|| target.to_vec());
        record.replicas = changed(&self.replicas, self.partition.replicas);
        record.removing_replicas =
            changed(&self.removing_replicas, self.partition.removing_replicas);
        record.adding_replicas = changed(&self.adding_replicas, self.partition.adding_replicas);
    }

    /// Makes brokers report where their replicas are that join the ISR, and returns whether there are any to ask. Java's
    /// brokers do not report a replica that is added to an existing partition (`TopicDelta.localChanges`), but they do
    /// whenever a later record lists the directories, even unchanged.
    ///
    /// A follower that joins has messages, and its broker must not replace them by an empty log. A broker with a failed
    /// disk does that if a replica is unassigned, but not if it is [`ASKED`]. An elected replica may still need a log, so it
    /// stays unassigned. If it is migrating, its broker reports it at its start.
    fn ask_for_unreported(&self, record: &PartitionChangeRecord, directories: &mut [Uuid]) -> bool {
        let mut asks = false;
        let joins = |id: &NodeId| {
            let isr = record.isr.as_deref().unwrap_or_default();
            isr.contains(id) && !self.partition.isr.contains(id)
        };
        for (id, directory) in self.replicas.iter().zip(directories) {
            let is_chosen = self.new_directories.iter().any(|(chosen, _)| chosen == id);
            if joins(id) && !is_chosen && self.partition.is_directory_unreported(*id) {
                match record.leader == *id {
                    true => asks |= *directory == UNASSIGNED,
                    false => (asks, *directory) = (true, ASKED),
                }
            }
        }
        asks
    }

    fn directory_of(&self, replica: NodeId) -> Uuid {
        let mut chosen = self.new_directories.iter();
        let chosen = chosen.find(|(id, _)| *id == replica);
        chosen
            .map(|(_, directory)| *directory)
            .or_else(|| self.partition.directory(replica))
            .unwrap_or_else(|| self.state.brokers.default_directory(replica))
    }
}

/// Returns the leader of a partition after a change.
pub(super) fn leader_after(
    partition: &Partition,
    record: &PartitionChangeRecord,
) -> Option<NodeId> {
    match record.leader {
        NO_LEADER_CHANGE => partition.leader,
        leader => leader.known(),
    }
}

/// Whether `ids` contains all of `wanted` (`Replicas.contains`).
fn includes(ids: &[NodeId], wanted: &[NodeId]) -> bool {
    wanted.iter().all(|id| ids.contains(id))
}

fn is_no_op(record: &PartitionChangeRecord) -> bool {
    record.leader == NO_LEADER_CHANGE
        && record.leader_recovery_state == NO_RECOVERY_CHANGE
        && record.isr.is_none()
        && record.replicas.is_none()
        && record.removing_replicas.is_none()
        && record.adding_replicas.is_none()
        && record.eligible_leader_replicas.is_none()
        && record.last_known_elr.is_none()
        && record.directories.is_none()
}
