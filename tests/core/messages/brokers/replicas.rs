//! The replicas of the brokers: they follow the metadata, copy messages and acknowledge them.

use std::collections::BTreeMap;

use kraftd::{
    metadata::{State, partitions::Partition, topics::TopicIdPartition},
    protocol::{Epoch, NodeId},
};

use super::{Cluster, Messages, Replica};
use testing::kept_partition::KeptPartition;

use crate::messages::metadata_text::Directory;

impl Cluster {
    /// Brokers delete replicas that they are not to have, and make those that they lack. They tell where they are if
    /// the partition is new to them, or the log lists its directories; but not if an existing partition gets a replica
    /// there (`TopicDelta.localChanges`). They register again when the log can hold their directories
    /// (`BrokerRegistrationTracker`).
    pub(super) fn read_metadata(&mut self) {
        let state = self.world.state().clone();
        let partitions = Cluster::partitions(&state);
        let version = state.metadata_version();
        let has_directories = version.is_some_and(|it| it.is_directory_assignment_supported());
        let (mut commands, mut reports, mut changes) = (Vec::new(), Vec::new(), Vec::new());
        for (id, broker) in &mut self.brokers {
            if !broker.reads_metadata() {
                continue;
            }
            let registered = state.brokers.get(NodeId(*id));
            if has_directories && registered.is_some_and(|it| it.directories.is_empty()) {
                let disks: Vec<String> = broker
                    .disks
                    .iter()
                    .map(|disk| format!("{id}{disk}"))
                    .collect();
                let rack = self.setup.rack_option(*id);
                commands.push(format!("register {id} dirs={}{rack} same", disks.join(",")));
            }
            let is_replica = |key: &TopicIdPartition| {
                let found = partitions.iter().find(|(known, _)| known == key);
                found.is_some_and(|(_, partition)| partition.replicas.contains(&NodeId(*id)))
            };
            broker.replicas.retain(|key, _| is_replica(key));
            let is_recovering = std::mem::take(&mut broker.is_recovering);
            let listed = std::mem::take(&mut broker.listed);
            for (key, partition) in &partitions {
                let on_record = partition.directory(NodeId(*id));
                let is_told = match broker.known.insert(*key, on_record.is_some()) {
                    None => true,
                    Some(had_replica) => had_replica && listed.contains(key),
                };
                let Some(on_record) = on_record else {
                    continue;
                };
                let Some(disk) = broker.disk_for_new_replica(*key) else {
                    continue;
                };
                let replica = broker.replicas.entry(*key).or_insert(Replica {
                    disk,
                    messages: Messages::new(),
                    is_uncertain: is_recovering,
                    has_lost_messages: false,
                });
                replica.is_uncertain |= state.missing_directory(partition, NodeId(*id)).is_some();
                let directory = format!("{id}{}", replica.disk);
                if !has_directories || !is_told || Some(replica.disk) == broker.failed_disk {
                    continue;
                }
                let Directory(actual) = directory.parse().expect("a directory");
                reports.push((*id, *key, actual));
                if on_record != actual {
                    changes.push((*id, *key, replica.disk));
                }
            }
        }
        for (id, key, directory) in reports {
            self.report_to_kafka(id, key, directory);
        }
        for command in commands {
            self.play(&command);
        }
        for (id, key, disk) in changes {
            self.report_directory(id, key, disk);
        }
    }

    /// A process that waits for its registration reports the replicas that it lacks, with the epoch of the old one.
    pub(super) fn report_unregistered(&mut self, id: i32) {
        let state = self.world.state().clone();
        for (key, partition) in Cluster::partitions(&state) {
            let broker = self.broker(id);
            if partition.replicas.contains(&NodeId(id))
                && !broker.replicas.contains_key(&key)
                && let Some(disk) = broker.disk_for_new_replica(key)
            {
                self.report_directory(id, key, disk);
            }
        }
    }

    /// A second process with the id of a running broker reports its blank disk, just after a heartbeat of that broker.
    pub fn report_from_second_process(&mut self, id: i32) {
        if self.brokers[&id].reads_metadata() && self.knows_disks(id) {
            self.heartbeat(id, "");
            let answer = self.play(&format!("assign-dirs {id} a-0={id}z a-1={id}z"));
            assert!(
                answer.starts_with("STALE_BROKER_EPOCH"),
                "the report of a second process counts\n{}",
                self.script
            );
        }
    }

    fn report_directory(&mut self, id: i32, key: TopicIdPartition, disk: char) {
        let command = format!("assign-dirs {id} a-{}={id}{disk}", key.partition_id);
        if self.play(&command).starts_with("STALE_BROKER_EPOCH") {
            self.broker(id).refused_reports.insert(key);
        }
    }

    /// Every leader takes one more message. A leader that has just begun has all acknowledged ones, or the test fails.
    pub(super) fn write_messages(&mut self) {
        for id in self.running() {
            let state = self.metadata(id).clone();
            for (key, _) in Cluster::partitions(&state) {
                let known = self.partition_known_to(id, key);
                let partition = known.as_ref().map(KeptPartition::get);
                let led = partition.filter(|partition| partition.leader == Some(NodeId(id)));
                if let Some(partition) = led
                    && self.brokers[&id].serves(key)
                {
                    self.write_message(id, key, &partition, &state);
                }
            }
        }
    }

    fn write_message(
        &mut self,
        leader: i32,
        key: TopicIdPartition,
        partition: &Partition,
        state: &State,
    ) {
        let epoch = partition.leader_epoch;
        let is_new = self.broker(leader).led.insert(key, epoch) != Some(epoch);
        let followers = self.followers(leader, key, epoch);
        // A broker that reads late may lead in an epoch that is over.
        let newest = self.world.state().topics.partition(key);
        let is_current = newest.is_some_and(|newest| newest.leader_epoch == epoch);
        if is_new && is_current {
            let replica = self
                .broker(leader)
                .replicas
                .get_mut(&key)
                .expect("it serves");
            replica.is_uncertain = false;
            let held = replica.messages.clone();
            let acknowledged = self.acknowledged.entry(key).or_default();
            if self.losses.remove(&key) {
                let unexcused = self.lone_replicas.messages.get(&key).cloned();
                let kept = held.clone().union(unexcused.unwrap_or_default());
                *acknowledged = acknowledged.clone().intersection(kept);
            }
            let lost = acknowledged.clone().relative_complement(held.clone());
            assert!(
                lost.is_empty(),
                "broker {leader} leads partition {} without {} acknowledged messages: {partition:?}\n{}",
                key.partition_id,
                lost.len(),
                self.script
            );
            for id in &followers {
                let replica = self.broker(*id).replicas.get_mut(&key);
                let replica = replica.expect("a follower has a replica");
                replica.messages = replica.messages.clone().intersection(held.clone());
            }
        }
        self.last_message += 1;
        let message = self.last_message;
        let replica = self.broker(leader).replicas.get_mut(&key);
        replica.expect("it serves").messages.insert(message);
        let in_sync: Vec<i32> = partition.isr.iter().map(|id| id.0).collect();
        let others = in_sync.iter().filter(|id| **id != leader);
        let reachable: Vec<i32> = others
            .copied()
            .filter(|id| followers.contains(id))
            .collect();
        self.copy(leader, key, &reachable);
        let minimum = Cluster::minimum(state);
        let is_enough = in_sync.len() >= minimum.min(partition.replicas.len());
        let is_deposed = self
            .lossy_epochs
            .get(&key)
            .is_some_and(|lossy| epoch < *lossy);
        if reachable.len() + 1 == in_sync.len() && is_enough && !is_deposed {
            self.acknowledged.entry(key).or_default().insert(message);
            self.note_acknowledgement(key, partition, message);
        }
    }

    /// Checks that no leader waits for a dead follower that the controller has just taken out of the ISR.
    ///
    /// A leader holds back its high watermark for a follower outside the ISR that may join it: one that was caught up
    /// within `replica.lag.time.max.ms`, has the same broker epoch, and is neither fenced nor stopping
    /// (`Partition.maybeIncrementLeaderHW`). A later fencing does not change the partition, so the leader does not look
    /// again, and producers wait until their requests time out.
    pub(super) fn check_high_watermarks(&self, before: &State, command: &str) {
        // A leader itself removes only followers that are no longer caught up.
        if command.starts_with("alter-partition") {
            return;
        }
        let state = self.world.state();
        let may_join = |id: NodeId| {
            let [old, new] = [before, state].map(|it| it.brokers.get(id).map(|it| it.epoch));
            old == new && state.brokers.is_active(id)
        };
        for (key, new) in Cluster::partitions(state) {
            // A new leader counts only its ISR as caught up.
            let old = before.topics.partition(key);
            let Some(old) = old.filter(|it| it.leader.is_some() && it.leader == new.leader) else {
                continue;
            };
            let has_left = |id: &&NodeId| old.isr.contains(id) && !new.isr.contains(id);
            for id in new.replicas.iter().filter(has_left) {
                assert!(
                    self.brokers[&id.0].is_running || !may_join(*id),
                    "the high watermark waits for broker {id}, which is dead and not fenced: {new:?}\n{}",
                    self.script
                );
            }
        }
    }

    /// Brokers that fetch from this leader, in this epoch.
    fn followers(&self, leader: i32, key: TopicIdPartition, epoch: Epoch) -> Vec<i32> {
        let fetches = |id: &i32| {
            let partition = self.metadata(*id).topics.partition(key);
            let is_follower = partition.is_some_and(|partition| {
                partition.leader == Some(NodeId(leader)) && partition.leader_epoch == epoch
            });
            *id != leader && is_follower && self.brokers[id].serves(key)
        };
        self.running().into_iter().filter(fetches).collect()
    }

    fn copy(&mut self, leader: i32, key: TopicIdPartition, to: &[i32]) {
        let messages = self.brokers[&leader].replicas[&key].messages.clone();
        for id in to {
            let replica = self.broker(*id).replicas.get_mut(&key);
            let replica = replica.expect("a follower has a replica");
            replica.messages = messages.clone();
            replica.is_uncertain = false;
            replica.has_lost_messages = false;
        }
    }

    /// A leader asks for another ISR: itself and as many of its followers as `keeps` says.
    pub fn propose_isr(&mut self, at: usize, keeps: impl Fn(usize) -> bool) {
        let state = self.world.state().clone();
        let partitions = Cluster::partitions(&state);
        let Some((key, partition)) = partitions.get(at) else {
            return;
        };
        let Some(NodeId(leader)) = partition.leader else {
            return;
        };
        let known = self.partition_known_to(leader, *key);
        // The controller refuses what is based on an older partition.
        let epoch = known.as_ref().map(|known| known.get().partition_epoch);
        let is_known = epoch == Some(partition.partition_epoch);
        if self.brokers[&leader].is_cut_off() || !self.brokers[&leader].serves(*key) || !is_known {
            return;
        }
        let followers = self.followers(leader, *key, partition.leader_epoch);
        let kept = followers.into_iter().enumerate();
        let kept: Vec<i32> = kept
            .filter(|(at, _)| keeps(*at))
            .map(|(_, id)| id)
            .collect();
        self.copy(leader, *key, &kept);
        let isr: Vec<NodeId> = [leader].iter().chain(&kept).copied().map(NodeId).collect();
        let ids: Vec<String> = isr.iter().map(NodeId::to_string).collect();
        let (partition_id, ids) = (key.partition_id, ids.join(","));
        let line = format!("alter-partition a-{partition_id} isr={ids}");
        // The answer holds for the leader's next message. Without a clear one, the leader waits for the members that it
        // has proposed as well (`Partition.handleAlterPartitionError`).
        let (key, proposed) = (*key, isr);
        self.play_then(&line, |cluster, answer| {
            let committed = cluster.world.state().topics.partition(key);
            let is_refused = answer.starts_with("INELIGIBLE_REPLICA")
                || answer.starts_with("OPERATION_NOT_ATTEMPTED");
            let known = match answer.starts_with("leader=") {
                true => committed.map(KeptPartition::of),
                false if is_refused => None,
                false => known.as_ref().map(|known| {
                    let mut known = known.get();
                    let new = proposed.iter().filter(|id| !known.isr.contains(id));
                    let isr: Vec<NodeId> = known.isr.iter().chain(new).copied().collect();
                    known.isr = &isr;
                    KeptPartition::of(known)
                }),
            };
            if let Some((late, known)) = cluster.broker(leader).late.as_mut().zip(known) {
                late.answered.insert(key, known);
            }
        });
    }

    pub(super) fn read_on(&mut self) {
        for id in self.running() {
            if let Some(late) = self.broker(id).late.take() {
                self.catch_up(id, late.state, &late.answered);
            }
        }
    }

    /// A broker reads all that it has missed. What is before a metadata transaction takes effect before the rest.
    pub(super) fn catch_up(
        &mut self,
        id: i32,
        mut known: State,
        answered: &BTreeMap<TopicIdPartition, KeptPartition>,
    ) {
        let mut steps = std::mem::take(&mut self.broker(id).first_steps);
        steps.push(self.world.state().clone());
        for next in steps {
            self.read_at_once(id, answered, &known, &next);
            known = next;
        }
    }

    /// Java applies the partitions that have changed first, and the settings last, so a leader uses the new ISR with
    /// the old minimum for a moment. It ignores partitions that are older than those it knows from answers.
    fn read_at_once(
        &mut self,
        id: i32,
        answered: &BTreeMap<TopicIdPartition, KeptPartition>,
        old: &State,
        new: &State,
    ) {
        let leads = |partition: &Partition| partition.leader == Some(NodeId(id));
        for (key, partition) in Cluster::partitions(new) {
            let before = old.topics.partition(key);
            let led = before.is_some_and(|before| leads(&before) && before != partition);
            let is_newest = answered
                .get(&key)
                .is_none_or(|known| known.get().partition_epoch <= partition.partition_epoch);
            if led && is_newest && leads(&partition) && self.brokers[&id].serves(key) {
                self.write_message(id, key, &partition, old);
            }
        }
    }
}
