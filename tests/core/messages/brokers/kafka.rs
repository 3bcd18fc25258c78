//! Plays Kafka's rules beside the controller (`PartitionChangeBuilder` and `ReplicationControlManager` of 4.4), and
//! checks that a partition has a leader whenever it would have one with Kafka, unless waiting can save an acknowledged
//! message.
//!
//! The brokers follow only one controller. So while a partition has a leader, Kafka's copy takes over its ISR, and
//! starts from the real partition again if their leaders differ. In an outage it elects by itself.

use std::collections::BTreeMap;

use kraftd::{
    metadata::{
        State,
        partitions::{LeaderRecoveryState, MIGRATING, Partition},
        topics::TopicIdPartition,
    },
    protocol::{NodeId, Uuid, records::MetadataRecord},
    time::Time,
};

use super::Cluster;

/// A partition as Kafka's controller has it.
#[derive(Debug, Default)]
pub(super) struct KafkaPartition {
    replicas: Vec<NodeId>,
    directories: BTreeMap<NodeId, Uuid>,
    leader: Option<NodeId>,
    isr: Vec<NodeId>,
    elr: Vec<NodeId>,
    last_known_leader: Option<NodeId>,
    /// The eligible replicas or the last known leader may lack messages: the ELR feature was off while the partition
    /// had a leader, or a replica was reassigned away. Kafka keeps them all the same.
    has_stale_elr: bool,
    /// The last event of a broker has left the partition without a leader, and has had no unclean election.
    has_skipped_election: bool,
}

/// The arguments of `generateLeaderAndIsrUpdates`.
#[derive(Clone, Copy, Default)]
struct Update {
    removed: Option<NodeId>,
    added: Option<NodeId>,
    crashed: Option<NodeId>,
    is_unclean: bool,
}

impl KafkaPartition {
    /// `PartitionChangeBuilder.build`
    fn change(&mut self, state: &State, mut isr: Vec<NodeId>, update: Update) {
        let is_gone = |id: &NodeId| [update.removed, update.crashed].contains(&Some(*id));
        isr.retain(|id| !is_gone(id));
        let has_elr = state.features.is_elr_enabled();
        let minimum = Cluster::minimum(state);
        if has_elr {
            self.elr.extend(&self.isr);
            self.elr
                .retain(|id| !isr.contains(id) && update.crashed != Some(*id));
            if isr.len() >= minimum.min(self.replicas.len()) {
                self.elr.clear();
            }
        }
        let is_acceptable = |id: &NodeId| {
            let broker = state.brokers.get(*id).zip(self.directories.get(id));
            let is_active = update.added == Some(*id) || state.brokers.is_active(*id);
            !is_gone(id) && is_active && broker.is_some_and(|(it, on)| it.has_online(*on))
        };
        let is_valid = |id: &NodeId| isr.contains(id) || isr.is_empty() && self.elr.contains(id);
        let acceptable = || {
            self.leader
                .iter()
                .chain(&self.replicas)
                .copied()
                .filter(is_acceptable)
        };
        let clean = acceptable().find(is_valid);
        let is_last_resort = has_elr && isr.is_empty() && self.elr.is_empty();
        let last_known = self
            .last_known_leader
            .filter(|id| is_last_resort && is_acceptable(id));
        let unclean = last_known.or(acceptable().find(|_| update.is_unclean));
        let leader = clean.or(unclean);
        if let Some(leader) = leader.filter(|id| !isr.contains(id)) {
            isr = vec![leader];
            self.elr.retain(|id| clean.is_some() && *id != leader);
        }
        if has_elr && leader != self.leader {
            let lost = self.last_known_leader.or(self.leader);
            self.last_known_leader = lost.filter(|_| leader.is_none());
        }
        if has_elr || !isr.is_empty() {
            self.isr = isr;
        }
        if !has_elr {
            self.elr.clear();
        }
        self.leader = leader;
    }

    fn update(&mut self, state: &State, update: Update) {
        self.change(state, self.isr.clone(), update);
    }

    fn hold_skipped_election(&mut self, state: &State, is_unclean: bool) {
        if self.has_skipped_election && self.leader.is_none() {
            let update = Update {
                is_unclean,
                ..Default::default()
            };
            self.update(state, update);
        }
    }

    /// Applies what a record about a broker makes Kafka do. `state` is that before the record.
    fn on_record(
        &mut self,
        state: &State,
        record: &MetadataRecord,
        is_orderly: bool,
        is_unclean: bool,
    ) {
        let mut update = Update {
            is_unclean,
            ..Default::default()
        };
        match record {
            MetadataRecord::RegisterBroker(new) => {
                let (id, old) = (new.broker_id, state.brokers.get(new.broker_id));
                if old.is_some_and(|it| it.epoch == new.broker_epoch) {
                    return;
                }
                match state.features.is_elr_enabled() && !(is_orderly && old.is_some()) {
                    true => update.crashed = Some(id),
                    false => update.removed = Some(id),
                }
            }
            MetadataRecord::UnregisterBroker(it) => update.removed = Some(it.broker_id),
            MetadataRecord::BrokerRegistrationChange(it) => {
                let broker = state
                    .brokers
                    .get(it.broker_id)
                    .expect("a registered broker");
                let directory = self.directories.get(&it.broker_id).unwrap_or(&MIGRATING);
                let has_failed = !it.log_dirs.is_empty()
                    && broker.directories.contains(directory)
                    && !it.log_dirs.contains(directory);
                if it.fenced == -1 {
                    update.added = Some(it.broker_id);
                } else if it.fenced == 1 || it.in_controlled_shutdown == 1 || has_failed {
                    update.removed = Some(it.broker_id);
                }
            }
            MetadataRecord::ClearElr(_) => (self.elr, self.last_known_leader) = (Vec::new(), None),
            _ => {}
        }
        let is_concerned = update.removed.is_some_and(|id| self.isr.contains(&id))
            || update
                .crashed
                .is_some_and(|id| self.isr.contains(&id) || self.elr.contains(&id))
            || update.added.is_some() && self.leader.is_none();
        if is_concerned {
            self.update(state, update);
            self.has_skipped_election = !is_unclean && self.leader.is_none();
        }
    }

    /// Takes over the replicas of the real partition, and its leader and ISR if it has a leader.
    fn follow(&mut self, state: &State, real: &Partition) {
        self.has_skipped_election &= self.replicas == real.replicas;
        self.replicas = real.replicas.to_vec();
        self.isr.retain(|id| real.replicas.contains(id));
        self.directories.retain(|id, _| real.replicas.contains(id));
        for (id, directory) in real.replicas.iter().zip(real.directories()) {
            self.directories.entry(*id).or_insert(directory);
        }
        match real.leader {
            None => self.leader = self.leader.filter(|id| real.replicas.contains(id)),
            Some(_) if self.leader != real.leader => self.copy(real),
            Some(_) if self.isr == real.isr => {}
            Some(_) => self.change(state, real.isr.to_vec(), Update::default()),
        }
        if real.leader.is_some() {
            let names_any = !self.elr.is_empty() || self.last_known_leader.is_some();
            self.has_stale_elr =
                names_any && (self.has_stale_elr || !state.features.is_elr_enabled());
        }
        self.has_stale_elr |= self.elr.iter().any(|id| !real.replicas.contains(id));
    }

    /// Whether one of these brokers has a replica. If that is in sync, Kafka holds no unclean election yet. That kraftd
    /// also waits for one that is not in sync is an accepted difference.
    fn awaits(&self, sessions: &BTreeMap<NodeId, Time>) -> bool {
        self.replicas.iter().any(|id| sessions.contains_key(id))
    }

    fn copy(&mut self, real: &Partition) {
        (self.leader, self.last_known_leader) = (real.leader, real.last_known_elr.first().copied());
        (self.isr, self.elr) = (real.isr.to_vec(), real.elr.to_vec());
    }
}

impl Cluster {
    /// Lets Kafka's rules see a record that is about to change `state`.
    pub(super) fn tell_kafka(&mut self, state: &State, record: &MetadataRecord) {
        let is_orderly = match record {
            MetadataRecord::RegisterBroker(it) => {
                self.brokers[&it.broker_id.0].proves_orderly_stop()
            }
            _ => false,
        };
        let allows_unclean = state
            .replication_of(&Default::default(), "a")
            .allows_unclean;
        // The copy holds a postponed election when kraftd does. After the command, the candidate may be fenced.
        if let MetadataRecord::PartitionChange(change) = record
            && change.leader_recovery_state == LeaderRecoveryState::Recovering as i8
            && let Some(partition) = self.kafka.get_mut(&TopicIdPartition::of(change))
        {
            partition.hold_skipped_election(state, allows_unclean);
        }
        for partition in self.kafka.values_mut() {
            let is_unclean = allows_unclean && !partition.awaits(&self.awaited_sessions);
            partition.on_record(state, record, is_orderly, is_unclean);
        }
    }

    /// Lets Kafka's rules see the report of a replica's directory.
    pub(super) fn report_to_kafka(&mut self, id: i32, key: TopicIdPartition, directory: Uuid) {
        if let Some(partition) = self.kafka.get_mut(&key)
            && partition.directories.insert(NodeId(id), directory) != Some(directory)
        {
            partition.update(self.world.state(), Update::default());
        }
    }

    /// Lets Kafka's rules hold unclean elections in all partitions.
    pub(super) fn elect_uncleanly_in_kafka(&mut self) {
        let update = Update {
            is_unclean: true,
            ..Default::default()
        };
        let partitions = self.kafka.values_mut();
        partitions.for_each(|it| it.update(self.world.state(), update));
    }

    /// Lets Kafka's copies follow the partitions after a command.
    pub(super) fn follow_in_kafka(&mut self) {
        let (awaited, now) = (self.awaited_sessions.clone(), self.now());
        self.awaited_sessions.retain(|_, end| now < *end);
        let is_unclean = self.allows_unclean_elections();
        let state = self.world.state();
        for (key, real) in Cluster::partitions(state) {
            let is_new = !self.kafka.contains_key(&key);
            let partition = self.kafka.entry(key).or_default();
            if is_new {
                partition.copy(&real);
            }
            partition.follow(state, &real);
            let has_waited =
                partition.awaits(&awaited) && !partition.awaits(&self.awaited_sessions);
            if has_waited {
                partition.hold_skipped_election(state, is_unclean);
            }
        }
    }

    /// Fails if a partition waits for nothing while Kafka has a leader that serves it.
    pub fn compare_with_kafka(&self) {
        for (key, real) in Cluster::partitions(self.world.state()) {
            let Some(leader) = self.kafka[&key].leader.filter(|_| real.leader.is_none()) else {
                continue;
            };
            if self.awaited_sessions.contains_key(&leader) {
                // Kafka would not have registered this process yet.
                continue;
            }
            let broker = &self.brokers[&leader.0];
            if !broker.reads_metadata() || !broker.serves(key) {
                // Clients cannot use this leader, so the partition is offline with Kafka, too.
                continue;
            }
            assert!(
                self.can_waiting_save(key, &real, leader),
                "no leader, although Kafka has one: {real:?}\n{:?}\n{}",
                self.kafka[&key],
                self.script
            );
        }
    }

    /// Whether another replica has acknowledged messages that `leader` lacks, or may have some for all that a
    /// controller can know.
    fn can_waiting_save(&self, key: TopicIdPartition, real: &Partition, leader: NodeId) -> bool {
        let must_wait =
            self.kafka[&key].awaits(&self.awaited_sessions) && !self.earlier_outages.contains(&key);
        if self.may_lose_messages || self.allows_unclean_elections() && !must_wait {
            return !self.may_lose_messages && self.earlier_outages.contains(&key);
        }
        let state = self.world.state();
        let held = |id: NodeId| self.acknowledged_on(id.0, key);
        let is_missing = |id: NodeId| state.missing_directory(real, id).is_some();
        let had_all = |id: NodeId| real.elr.contains(&id) || real.last_leader() == Some(id);
        let is_uncertain =
            self.brokers[&leader.0].replicas[&key].is_uncertain || self.kafka[&key].has_stale_elr;
        let may_have_more = |id: NodeId| match is_missing(leader) {
            true => had_all(id) || self.may_have_messages(key, real, id),
            false => had_all(id) && is_uncertain,
        };
        let mut others = real.replicas.iter().copied().filter(|id| *id != leader);
        let waits_by_choice = is_missing(leader) && !self.elects_replacements;
        waits_by_choice || others.any(|id| !held(id).is_subset(held(leader)) || may_have_more(id))
    }
}
