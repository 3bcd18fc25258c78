//! The messages that one replica has acknowledged alone, while Kafka would still have waited for a dead broker. Java's
//! controller would not have lost them, so nothing excuses their loss: neither a power cut nor an unclean election.

use std::collections::BTreeMap;

use kraftd::{
    metadata::{State, partitions::Partition, topics::TopicIdPartition},
    protocol::NodeId,
    time::Time,
};

use super::{Cluster, Messages};

#[derive(Default)]
pub(super) struct LoneReplicas {
    /// The brokers that the present command has taken out of their ISRs early, with the end of their sessions.
    pub left_early: Vec<(NodeId, Time)>,
    /// The partitions that this has left with one replica in sync: their epoch, and the end of that session.
    partitions: BTreeMap<TopicIdPartition, (i32, Time)>,
    pub messages: BTreeMap<TopicIdPartition, Messages>,
}

impl Cluster {
    /// Must be called after each command, with the state before it.
    pub(super) fn note_lone_replicas(&mut self, before: &State) {
        for (id, session_end) in self.lone_replicas.left_early.drain(..) {
            for (key, new) in Cluster::partitions(self.world.state()) {
                let old = before.topics.partition(key).unwrap_or_default();
                if matches!(new.isr, [only] if *only != id && old.isr.contains(only))
                    && old.isr.contains(&id)
                {
                    self.lone_replicas
                        .partitions
                        .insert(key, (new.partition_epoch, session_end));
                }
            }
        }
        // A minimum above 1 allows the fencing. If it is lowered later, a lone replica is no fault of the controller.
        if Cluster::minimum(self.world.state()) > 1 {
            self.lone_replicas.partitions.clear();
        }
    }

    pub(super) fn note_acknowledgement(
        &mut self,
        key: TopicIdPartition,
        partition: &Partition,
        message: u32,
    ) {
        let (now, lone) = (self.now(), &mut self.lone_replicas);
        if let Some((epoch, session_end)) = lone.partitions.get(&key)
            && *epoch == partition.partition_epoch
            && now < *session_end
        {
            lone.messages.entry(key).or_default().insert(message);
        }
    }

    /// Fails even if the history has had no fault that loses these messages.
    pub fn check_no_replica_acknowledged_alone(&self) {
        assert!(
            self.lone_replicas.messages.is_empty(),
            "a replica has acknowledged alone what Kafka would not have\n{}",
            self.script
        );
    }
}
