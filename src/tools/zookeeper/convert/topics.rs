//! Converts topics and partitions (`TopicZNode`, `TopicPartitionStateZNode`).

use std::collections::{BTreeMap, BTreeSet};

use kraftd_base::words::escaped;
use kraftd_metadata::topics::topic_names;
use kraftd_protocol::{
    Epoch, NodeId, Uuid,
    ids::METADATA_TOPIC,
    records::{PartitionRecord, TopicRecord},
};
use serde::Deserialize;

use super::{Converter, Flaw, Kind, Znode, check_version, json};

type Replicas = BTreeMap<i32, Vec<NodeId>>;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Topic {
    version: u32,
    /// Missing below `inter.broker.protocol.version` 2.8.
    topic_id: Option<Uuid>,
    partitions: Replicas,
    #[serde(default)]
    adding_replicas: Replicas,
    #[serde(default)]
    removing_replicas: Replicas,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct PartitionState {
    version: u32,
    leader_epoch: i32,
    isr: Vec<NodeId>,
    #[serde(default)]
    leader_recovery_state: i8,
    /// No broker runs, so no partition has a leader.
    #[serde(rename = "leader")]
    _leader: i32,
    #[serde(rename = "controller_epoch")]
    _controller_epoch: i32,
}

impl Converter<'_> {
    /// Returns the brokers that have replicas.
    pub(super) fn topics(&mut self) -> BTreeSet<NodeId> {
        const MOVES: &str = "/admin/reassign_partitions";
        if self.tree.znodes.remove(MOVES).is_some() {
            self.find(Kind::Moves, format!("those in the znode {MOVES}"));
        }
        let (deleted, mut brokers) = (self.tree.children("/admin/delete_topics"), BTreeSet::new());
        for name in self.tree.children("/brokers/topics") {
            let path = format!("/brokers/topics/{name}");
            let mut is_converted = false;
            if deleted.contains(&name) {
                self.find(Kind::Deletions, escaped(&name));
            } else {
                self.take(&path, |this, znode| {
                    this.topic(&name, znode, &mut brokers)?;
                    is_converted = true;
                    Ok(())
                });
            }
            // One obstacle is enough for a topic.
            if !is_converted {
                self.tree.discard(&path);
            }
        }
        self.tree.discard("/admin/delete_topics");
        brokers
    }

    fn topic(
        &mut self,
        name: &str,
        znode: &Znode,
        brokers: &mut BTreeSet<NodeId>,
    ) -> Result<(), Flaw> {
        let topic: Topic = json(znode)?;
        check_version(topic.version, 3)?;
        if topic_names::validate(name).is_err() || name == METADATA_TOPIC {
            return Err("its name is not valid for a topic".to_owned());
        }
        let count = topic.partitions.len() as i32;
        if count == 0 || !topic.partitions.keys().copied().eq(0..count) {
            return Err("its partitions are not numbered from 0 on".to_owned());
        }
        let topic_id = match topic.topic_id {
            Some(id) if id.is_reserved() => return Err(format!("its id {id} is reserved")),
            Some(id) => id,
            None => self.derived_id(&format!("{name} {}", znode.created_zxid)),
        };
        self.write(TopicRecord {
            name: name.to_owned(),
            topic_id,
            ..Default::default()
        })?;
        for (partition_id, replicas) in topic.partitions {
            let distinct = BTreeSet::from_iter(replicas.iter().filter_map(|it| it.known()));
            if replicas.is_empty() || distinct.len() < replicas.len() {
                return Err(format!(
                    "the replicas of partition {partition_id} are not distinct brokers"
                ));
            }
            brokers.extend(distinct);
            let has_some =
                |moved: &Replicas| moved.get(&partition_id).is_some_and(|it| !it.is_empty());
            if has_some(&topic.adding_replicas) || has_some(&topic.removing_replicas) {
                self.find(Kind::Moves, format!("{name}-{partition_id}"));
            }
            let record = PartitionRecord {
                topic_id,
                partition_id,
                replicas,
                ..Default::default()
            };
            let path = format!("/brokers/topics/{name}/partitions/{partition_id}/state");
            if !self.take(&path, |this, znode| this.partition(record, znode)) {
                self.find(Kind::NoState, format!("{name}-{partition_id}"));
            }
        }
        Ok(())
    }

    fn partition(&mut self, record: PartitionRecord, znode: &Znode) -> Result<(), Flaw> {
        let state: PartitionState = json(znode)?;
        check_version(state.version, 1)?;
        if let Some(id) = state.isr.iter().find(|it| !record.replicas.contains(it)) {
            return Err(format!("broker {id} is in sync, but is not a replica"));
        }
        if state.leader_epoch < 0 || znode.version < 0 {
            return Err("an epoch is negative".to_owned());
        }
        self.write(PartitionRecord {
            isr: state.isr,
            leader: NodeId::NONE,
            leader_recovery_state: state.leader_recovery_state,
            leader_epoch: Epoch(state.leader_epoch),
            partition_epoch: znode.version,
            ..record
        })
    }
}
