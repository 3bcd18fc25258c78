//! Where in the log `min.insync.replicas` has changed last. The controller relies on a minimum only when the leader of
//! the partition knows it.

use std::collections::BTreeMap;

use kraftd_protocol::{Offset, Uuid, records::MetadataRecord};

use crate::{
    State,
    configs::{MIN_INSYNC_REPLICAS, ResourceType},
};

/// The offsets of the newest changes.
#[derive(Default)]
pub struct MinimumChanges {
    of_all_topics: Offset,
    of_topic: BTreeMap<Uuid, Offset>,
}

impl MinimumChanges {
    /// A new leader assumes that the last record of its predecessor has changed all minimums. Its own LeaderChange
    /// record follows that one, and ends at `log_end`.
    pub fn activate(log_end: Offset) -> MinimumChanges {
        MinimumChanges {
            of_all_topics: log_end.plus(-2),
            of_topic: BTreeMap::new(),
        }
    }

    /// Notes the changes among records that follow `state`, and begin at `start`. A topic that these records create
    /// does not count, since no leader of it has used another value yet.
    pub fn on_records(&mut self, state: &State, start: Offset, records: &[MetadataRecord]) {
        for (index, record) in (0..).zip(records) {
            if let MetadataRecord::Config(config) = record
                && config.name == MIN_INSYNC_REPLICAS
            {
                if ResourceType(config.resource_type) != ResourceType::TOPIC {
                    self.of_all_topics = start.plus(index);
                } else if let Some(id) = state.topics.id(&config.resource_name) {
                    self.of_topic.insert(id, start.plus(index));
                }
            }
        }
    }

    /// Returns the offset of the newest change that may affect a topic.
    pub fn newest(&self, topic_id: Uuid) -> Offset {
        let own = self.of_topic.get(&topic_id).unwrap_or(&Offset::NONE);
        self.of_all_topics.max(*own)
    }

    pub(crate) fn forget_deleted(&mut self, state: &State) {
        self.of_topic
            .retain(|id, _| state.topics.name(*id).is_some());
    }
}
