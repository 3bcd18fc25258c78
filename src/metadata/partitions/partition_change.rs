//! Builds every change to a partition (`PartitionChangeBuilder`). The caller says what has happened, or which replicas
//! it wants. [`election`](super::election) chooses the leader. The epochs, the eligible replicas and the record follow
//! from that.
//!
//! The record must tell later elections which replicas have all acknowledged messages. Three rules keep it correct:
//!
//! 1. **A replica outside the ISR stays eligible while no message is acknowledged without it.** That is the case while
//!    the ISR is smaller than `min.insync.replicas` and than the number of replicas. It is also the case while there is
//!    no leader, even if the ELR feature is off.
//! 2. **A replica that starts over is not eligible.** That is a replica that leaves the partition, a replacement, and a
//!    replica whose broker was killed.
//! 3. **The last known leader is the newest leader**, whatever an earlier record says.

use std::cell::Cell;

use kraftd_protocol::{NodeId, Uuid, records::PartitionChangeRecord};
use smallvec::SmallVec;

use super::{
    LeaderRecoveryState, NO_LEADER_CHANGE, NO_RECOVERY_CHANGE, Partition, Replicas,
    deletion::Risk,
    election::Election,
    is_unreported,
    notes::Notes,
    standing::{Presence, Rank, Standing, Standings},
};
use crate::{
    Cx, Options, State, broker_quirks, brokers::deaths::Deaths,
    configs::effective_configs::Replication, topics::TopicIdPartition,
};

/// The settings of a topic that affect changes to its partitions.
#[derive(Clone, Copy)]
pub(super) struct Rules {
    pub min_isr: usize,
    pub election: Election,
}

/// Begins changes to the partitions of one state.
pub(super) struct Changes<'a> {
    pub state: &'a State,
    options: &'a Options,
    pub notes: &'a Notes,
    deaths: &'a Deaths,
    default: Replication,
    /// The rules of the last topic. Partitions usually come topic by topic.
    last_rules: Cell<Option<(Uuid, Rules)>>,
}

impl<'a> Changes<'a> {
    pub(super) fn new(state: &'a State, cx: &'a Cx<'_>) -> Changes<'a> {
        Changes::with(state, cx.options, &cx.leader.notes, &cx.leader.deaths)
    }

    pub(super) fn with(
        state: &'a State,
        options: &'a Options,
        notes: &'a Notes,
        deaths: &'a Deaths,
    ) -> Self {
        Changes {
            state,
            options,
            notes,
            deaths,
            default: state.default_replication(options),
            last_rules: Cell::new(None),
        }
    }

    #[inline]
    pub(super) fn rules(&self, topic_id: Uuid) -> Rules {
        if let Some((last, rules)) = self.last_rules.get()
            && last == topic_id
        {
            return rules;
        }
        let topic = self.state.topics.name(topic_id).map_or("", |name| name);
        let settings = self.state.replication(self.default, topic);
        let rules = Rules {
            min_isr: settings.min_insync_replicas.max(0) as usize,
            election: match settings.allows_unclean {
                true => Election::Unclean,
                false => Election::Online,
            },
        };
        self.last_rules.set(Some((topic_id, rules)));
        rules
    }

    /// Returns a change that leaves a partition as it is.
    pub(super) fn of(
        &'a self,
        key: TopicIdPartition,
        before: &'a Partition<'a>,
    ) -> PartitionChange<'a> {
        let is_elr_enabled = self.state.features.is_elr_enabled();
        // While the feature is off, the ELR is not updated as the leader acknowledges messages (rule 1).
        let mut eligible = match is_elr_enabled || before.leader.is_none() {
            true => Replicas::from(before.elr),
            false => Replicas::new(),
        };
        if is_elr_enabled {
            eligible.extend_from_slice_copy(before.isr);
            eligible.sort_unstable();
            eligible.dedup();
        }
        let mut rules = self.rules(key.topic_id);
        // An unclean election waits for the session of a broker that was fenced early: it may return with the messages.
        let is_replica = |id| before.replicas.contains(&id);
        if rules.election == Election::Unclean && self.deaths.fenced_early().any(is_replica) {
            rules.election = Election::Online;
        }
        PartitionChange {
            changes: self,
            key,
            before,
            is_elr_enabled,
            rules,
            isr: before.isr.into(),
            replicas: before.replicas.into(),
            removing_replicas: before.removing_replicas.into(),
            adding_replicas: before.adding_replicas.into(),
            leader_recovery_state: before.leader_recovery_state,
            leader: before.leader,
            is_unclean: false,
            eligible,
            activity: None,
            new_directories: SmallVec::new(),
        }
    }
}

/// A change to one partition. Set the fields to the desired values, then call [`PartitionChange::build`].
pub(super) struct PartitionChange<'a> {
    changes: &'a Changes<'a>,
    pub key: TopicIdPartition,
    pub before: &'a Partition<'a>,
    is_elr_enabled: bool,
    pub rules: Rules,
    pub isr: Replicas,
    pub replicas: Replicas,
    pub removing_replicas: Replicas,
    pub adding_replicas: Replicas,
    pub leader_recovery_state: LeaderRecoveryState,
    leader: Option<NodeId>,
    /// Whether this change elects a leader that may lack messages.
    is_unclean: bool,
    /// The replicas that are eligible unless they are in the ISR.
    eligible: Replicas,
    /// A broker that counts as active or not, whatever its registration says.
    activity: Option<(NodeId, bool)>,
    new_directories: SmallVec<(NodeId, Uuid), 2>,
}

impl PartitionChange<'_> {
    /// Lets the replica of a broker lead that is being unfenced.
    pub(super) fn join(&mut self, id: NodeId) {
        self.activity = Some((id, true));
    }

    /// Takes a replica out of the ISR, and does not let it lead.
    pub(super) fn leave(&mut self, id: NodeId) {
        self.activity = Some((id, false));
        self.isr.retain(|member| *member != id);
    }

    /// Notes that a replica may lack acknowledged messages (rule 2).
    pub(crate) fn start_over(&mut self, id: NodeId) {
        self.isr.retain(|member| *member != id);
        self.eligible.retain(|member| *member != id);
    }

    pub(crate) fn set_directory(&mut self, id: NodeId, directory: Uuid) {
        self.new_directories.push((id, directory));
    }

    /// Judges the replicas as they are after the changes so far.
    pub(crate) fn standings(&self) -> Standings {
        let last_leader = self.before.last_leader();
        let partition = Partition {
            replicas: &self.replicas,
            directories: &self.directories(),
            isr: &self.isr,
            adding_replicas: &self.adding_replicas,
            elr: &self.eligible,
            last_known_elr: last_leader.as_slice(),
            ..*self.before
        };
        let Changes { state, notes, .. } = self.changes;
        Standings::of(state, notes, (self.key, &partition), |id| {
            self.is_active(id)
        })
    }

    fn is_active(&self, id: NodeId) -> bool {
        match self.activity {
            Some((changed, is_active)) if changed == id => is_active,
            _ => self.changes.state.brokers.is_active(id),
        }
    }

    /// Returns the record, or `None` if nothing changes.
    pub(super) fn build(mut self) -> Option<PartitionChangeRecord> {
        let proposed_isr = self.isr.clone();
        self.elect();
        // After an unclean election, the old replicas stay: they may have more messages.
        if !self.is_unclean && self.end_reassignment() {
            self.elect();
        }
        if self.leader.is_some() {
            self.accept_replacements();
        }
        let record = self.record();
        self.assert_rules(&record, &proposed_isr);
        (!is_no_op(&record)).then_some(record)
    }

    /// Returns the record if it gives the partition a new leader. Kafka counts any record as a successful election,
    /// even one that only updates the lists of replicas.
    pub(crate) fn build_if_elected(self) -> Option<PartitionChangeRecord> {
        let before = self.before.leader;
        let is_new = |leader: NodeId| leader.0 >= 0 && Some(leader) != before;
        self.build().filter(|record| is_new(record.leader))
    }

    fn elect(&mut self) {
        let elects_replacements = self.changes.options.elect_replaced_replicas;
        let standings = self.standings();
        let elected = standings.elect(self.rules.election, elects_replacements);
        self.leader = elected.ok().map(|it| it.id);
        let Ok(elected) = elected else { return };
        self.is_unclean = !elected.is_complete();
        if self.is_unclean {
            self.leader_recovery_state = LeaderRecoveryState::Recovering;
            // The replacement of an eligible replica has no acknowledged message that a complete one lacks.
            let stays = |it: &Standing| elected.rank <= Rank::Eligible && it.is_complete();
            self.eligible = standings.iter().filter(stays).map(|it| it.id).collect();
            self.eligible.sort_unstable();
        }
        if self.is_unclean || elected.rank != Rank::InSync {
            self.isr = Replicas::from([elected.id]);
        }
    }

    /// Ends a reassignment once all new replicas are in sync, and returns whether it did
    /// (`PartitionReassignmentReplicas.maybeCompleteReassignment`).
    fn end_reassignment(&mut self) -> bool {
        let (adding, removing) = (&self.adding_replicas, &self.removing_replicas);
        if adding.is_empty() && removing.is_empty() {
            return false;
        }
        // If the number of replicas shrinks, all that stay must be in sync first. Otherwise the ISR would shrink too.
        let is_awaited = |id: &&NodeId| match adding.len() < removing.len() {
            true => !removing.contains(id),
            false => adding.contains(id),
        };
        let standings = self.standings();
        let mut awaited = self.replicas.iter().filter(is_awaited);
        let ends = awaited.all(|id| standings.is_in_sync(*id))
            && standings.may_delete(removing, Risk::None);
        if ends {
            let removing = std::mem::take(&mut self.removing_replicas);
            self.replicas.retain(|id| !removing.contains(id));
            self.isr.retain(|id| !removing.contains(id));
            self.adding_replicas.clear();
        }
        ends
    }

    /// Records the directories of the replacements. They now have a leader to copy from.
    fn accept_replacements(&mut self) {
        let Changes { state, notes, .. } = self.changes;
        for id in self.before.replicas.iter().copied() {
            if let Some(directory) = notes.replacement(state, (id, self.key), self.before) {
                self.set_directory(id, directory);
                if self.leader != Some(id) {
                    self.start_over(id);
                }
            }
        }
    }

    /// Checks the leader, the ISR and the ELR that a record leaves behind. It assumes nothing about the partition
    /// before, which a Java controller may have written.
    fn assert_rules(&self, record: &PartitionChangeRecord, proposed_isr: &[NodeId]) {
        let before = self.before;
        let isr = record.isr.as_deref().unwrap_or(before.isr);
        let elr = record
            .eligible_leader_replicas
            .as_deref()
            .unwrap_or(before.elr);
        let holds =
            |rule: &str, is_true: bool| assert!(is_true, "{rule}: {record:?} after {before:?}");
        let had_all = |id: &NodeId| before.isr.contains(id) || before.elr.contains(id);
        holds(
            "only a complete replica is eligible",
            elr.iter()
                .all(|id| had_all(id) && self.replicas.contains(id)),
        );
        let is_confirmed = |id: &NodeId| had_all(id) || proposed_isr.contains(id);
        let is_recovering = self.leader_recovery_state == LeaderRecoveryState::Recovering;
        holds(
            "a replica that may lack messages joins the ISR only as a recovering leader",
            isr.iter().all(is_confirmed) || is_recovering && isr == self.leader.as_slice(),
        );
        if let Some(leader) = self.leader {
            holds(
                "the leader is an active replica in the ISR",
                self.is_active(leader) && self.replicas.contains(&leader) && isr.contains(&leader),
            );
            holds(
                "no replica is in both the ISR and the ELR",
                !elr.iter().any(|id| isr.contains(id)),
            );
            holds(
                "no replica is eligible while messages are acknowledged without it",
                elr.is_empty() || isr.len() < self.rules.min_isr,
            );
        }
    }

    /// Returns the differences from the partition as it was.
    fn record(&self) -> PartitionChangeRecord {
        let before = self.before;
        let changed = |new: &[NodeId], old: &[NodeId]| (new != old).then(|| new.to_vec());
        // Without the ELR feature, the last member stays in the ISR, so that only it can lead again.
        let isr = match self.isr.is_empty() && !self.is_elr_enabled {
            true => before.isr,
            false => &self.isr,
        };
        let elr = self.elr();
        let last_known_leader = self.last_known_leader(isr, &elr);
        PartitionChangeRecord {
            topic_id: self.key.topic_id,
            partition_id: self.key.partition_id,
            leader: match self.needs_new_epoch(isr) {
                true => self.leader.unwrap_or(NodeId::NONE),
                false => NO_LEADER_CHANGE,
            },
            leader_recovery_state: match self.leader_recovery_state {
                state if state == before.leader_recovery_state => NO_RECOVERY_CHANGE,
                state => state.code(),
            },
            isr: changed(isr, before.isr),
            eligible_leader_replicas: changed(&elr, before.elr),
            last_known_elr: changed(last_known_leader.as_slice(), before.last_known_elr),
            replicas: changed(&self.replicas, before.replicas),
            removing_replicas: changed(&self.removing_replicas, before.removing_replicas),
            adding_replicas: changed(&self.adding_replicas, before.adding_replicas),
            directories: self.listed_directories(),
            ..Default::default()
        }
    }

    /// Whether the leader epoch rises. A removed replica learns from a new epoch that it must stop serving.
    fn needs_new_epoch(&self, isr: &[NodeId]) -> bool {
        let includes = |ids: &[NodeId], all: &[NodeId]| all.iter().all(|id| ids.contains(id));
        let version = self.changes.state.metadata_version();
        let minds_isr = version.is_some_and(|it| it.is_leader_epoch_bump_required_on_isr_shrink());
        self.leader != self.before.leader
            || !includes(&self.replicas, self.before.replicas)
            || (minds_isr && !includes(isr, self.before.isr))
    }

    /// Returns the eligible replicas outside the ISR. There are none if the leader may acknowledge messages without
    /// them.
    fn elr(&self) -> Replicas {
        let is_enough = self.isr.len() >= self.rules.min_isr.min(self.replicas.len());
        let acknowledges = self.leader.is_some() && (is_enough || !self.is_elr_enabled);
        let is_outside = |id: &NodeId| self.replicas.contains(id) && !self.isr.contains(id);
        match acknowledges {
            true => Replicas::new(),
            false => self.eligible.iter().copied().filter(is_outside).collect(),
        }
    }

    /// Returns the newest leader if the partition has none, and the ISR does not name it (rule 3).
    fn last_known_leader(&self, isr: &[NodeId], elr: &[NodeId]) -> Option<NodeId> {
        let is_needed = self.leader.is_none() && isr.is_empty();
        let newest = self.before.last_leader().filter(|_| is_needed)?;
        if self.replicas.contains(&newest) {
            return Some(newest);
        }
        // It has left the partition. An eligible replica takes its place: if that broker was killed, nothing else names
        // a replica that may lead.
        let standings = self.standings();
        let eligible = standings.iter().filter(|it| elr.contains(&it.id));
        let best = eligible.min_by_key(|it| (it.order(), it.presence == Presence::Gone));
        best.map(|it| it.id)
    }

    /// Returns the directories if the record must list them: because they change, or to ask for those of replicas that
    /// join the ISR. If a disk fails, the controller must know which members of the ISR were on it.
    fn listed_directories(&self) -> Option<Vec<Uuid>> {
        let version = self.changes.state.metadata_version()?;
        let (mut directories, mut asks) = (self.directories(), false);
        for (id, directory) in self.replicas.iter().zip(&mut directories) {
            let joins = self.isr.contains(id) && !self.before.isr.contains(id);
            if joins && is_unreported(*directory) {
                (*directory, asks) = (broker_quirks::asking(*directory), true);
            }
        }
        let changes = !self.before.directories().eq(directories.iter().copied());
        (version.is_directory_assignment_supported() && (asks || changes))
            .then(|| directories.into_vec())
    }

    fn directories(&self) -> SmallVec<Uuid, 4> {
        let directory = |id: &NodeId| {
            let new = self.new_directories.iter().rfind(|(moved, _)| moved == id);
            new.map(|(_, directory)| *directory)
                .or_else(|| self.before.directory(*id))
                .unwrap_or_else(|| self.changes.state.brokers.default_directory(*id))
        };
        self.replicas.iter().map(directory).collect()
    }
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
