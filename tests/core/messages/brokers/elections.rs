//! Judges the leaders that the controller elects: which of them may lack messages, and which must not.

use kraftd::{
    metadata::{
        State,
        partitions::{LeaderRecoveryState, Partition},
        topics::TopicIdPartition,
    },
    protocol::NodeId,
};

use super::Cluster;

impl Cluster {
    /// Notes which of the newest leaders may lack messages. A replacement must not lead while another has messages, and
    /// none that lacks some while the controller knows a complete one.
    pub(super) fn judge_elections(&mut self, before: &State) {
        for (key, partition) in Cluster::partitions(self.world.state()) {
            let Some(previous) = before.topics.partition(key) else {
                continue;
            };
            // In an outage, nothing shows which of the eligible replicas have survived.
            let is_deleted = |id: &&NodeId| {
                !partition.replicas.contains(id)
                    && before.brokers.contains(**id)
                    && before.missing_directory(&previous, **id).is_none()
            };
            let deleted = previous.elr.iter().find(is_deleted);
            // Between two records, the partition may have had a leader.
            let is_one_record = partition.partition_epoch == previous.partition_epoch + 1;
            assert!(
                partition.leader.is_some() || deleted.is_none() || !is_one_record,
                "partition {} has no leader, and loses the eligible replica {deleted:?}\n{}",
                key.partition_id,
                self.script
            );
            // A cancelled reassignment may go back to replicas that lack messages, too.
            let is_loss_allowed = self.may_lose_messages || self.allows_unclean_elections();
            if is_loss_allowed && previous != partition {
                self.losses.insert(key);
                self.lossy_epochs.insert(key, partition.leader_epoch);
            }
            let Some(NodeId(leader)) = partition
                .leader
                .filter(|_| previous.leader != partition.leader)
            else {
                continue;
            };
            // While the feature is off, a leader acknowledges messages without the eligible replicas.
            let is_kept = before.features.is_elr_enabled() || previous.leader.is_none();
            let eligible = previous.elr.iter().filter(|_| is_kept);
            let better = previous.isr.iter().chain(eligible).find(|id| {
                let may_lead = partition.replicas.contains(id) && self.can_lead_with(**id, key);
                may_lead && self.is_complete(**id, key, &previous)
            });
            // The controller does not know yet that a broker has just died, and elects another when it does.
            let is_dead = !self.brokers[&leader].is_running;
            assert!(
                is_dead || better.is_none() || self.has_all(leader, key),
                "broker {leader} leads partition {} without all messages, although {better:?} has them: {partition:?}\n{}",
                key.partition_id,
                self.script
            );
            let replica = self.brokers[&leader].replicas.get(&key);
            let mut complete = previous.isr.iter().chain(previous.elr);
            let is_unclean = partition.leader_recovery_state == LeaderRecoveryState::Recovering
                && is_loss_allowed
                && complete.all(|id| *id != NodeId(leader));
            if is_unclean
                && before
                    .missing_directory(&previous, NodeId(leader))
                    .is_some()
            {
                let better = partition
                    .replicas
                    .iter()
                    .filter(|id| self.may_have_messages(key, &previous, **id))
                    .find(|id| self.can_lead_with(**id, key));
                assert!(
                    better.is_none(),
                    "broker {leader} leads partition {} from a new directory, although {better:?} has messages: \
                     {partition:?}\n{}",
                    key.partition_id,
                    self.script
                );
            }
            let has_lost = replica.is_some_and(|replica| replica.has_lost_messages);
            let complete = previous.isr.iter().chain(previous.elr);
            let mut others = complete.filter(|NodeId(id)| *id != leader);
            let is_last = !others.any(|id| self.is_complete(*id, key, &previous));
            if (has_lost && is_last) || self.has_nothing_to_wait_for(key, &previous, NodeId(leader))
            {
                self.losses.insert(key);
                self.lossy_epochs.insert(key, partition.leader_epoch);
            }
        }
    }

    /// Whether a replica that had all messages may lead without them, because no other may have any.
    fn has_nothing_to_wait_for(
        &self,
        key: TopicIdPartition,
        previous: &Partition,
        leader: NodeId,
    ) -> bool {
        // The record that elects may be the one that gives up an unreported directory.
        let elected = self
            .world
            .state()
            .topics
            .partition(key)
            .expect("the partition");
        let is_lost = |id: &NodeId| {
            [previous, &elected]
                .iter()
                .any(|it| !self.may_have_messages(key, it, *id))
        };
        let had_all = previous.elr.contains(&leader) || previous.last_leader() == Some(leader);
        self.elects_replacements && had_all && previous.replicas.iter().all(is_lost)
    }

    /// Whether an unclean election could choose this replica, and it has messages.
    fn can_lead_with(&self, id: NodeId, key: TopicIdPartition) -> bool {
        let state = self.world.state();
        let partition = state.topics.partition(key);
        // What a broker has of a replica that is being added may be the rest of a former one, which it deletes.
        let is_there = partition.is_some_and(|it| {
            state.missing_directory(&it, id).is_none() && !it.adding_replicas.contains(&id)
        });
        let replica = self.brokers[&id.0].replicas.get(&key);
        let has_messages = replica.is_some_and(|replica| !replica.messages.is_empty());
        let broker = &self.brokers[&id.0];
        let is_running = broker.reads_metadata() && broker.serves(key);
        state.brokers.is_active(id) && is_there && has_messages && is_running
    }

    /// Whether the controller can know that a replica has all acknowledged messages. One on a failed disk may have lost
    /// some.
    fn is_complete(&self, id: NodeId, key: TopicIdPartition, previous: &Partition) -> bool {
        let is_there = self.world.state().missing_directory(previous, id).is_none();
        let replica = self.brokers[&id.0].replicas.get(&key);
        is_there && replica.is_some_and(|it| !it.is_uncertain) && self.has_all(id.0, key)
    }

    fn has_all(&self, id: i32, key: TopicIdPartition) -> bool {
        let acknowledged = self.acknowledged.get(&key).cloned().unwrap_or_default();
        let replica = self.brokers[&id].replicas.get(&key);
        // A broker that reads the metadata late has no replica of a new partition yet.
        replica.map_or(acknowledged.is_empty(), |it| {
            acknowledged.is_subset(&it.messages)
        })
    }
}
