//! The values that `kafka-configs.sh` has set. A node takes its keystores and truststores from them.

use std::{collections::BTreeMap, sync::Mutex};

use kraftd_metadata::configs::{ConfigResource, Configs, ResourceType};
use kraftd_protocol::NodeId;

use super::lock;

#[derive(Debug, Default)]
pub struct DynamicConfigs(Mutex<Configs>);

impl DynamicConfigs {
    /// Returns the values that are set for one node.
    pub fn of_node(&self, id: NodeId) -> BTreeMap<String, String> {
        let node = ConfigResource::new(ResourceType::BROKER, id.to_string());
        let values = lock(&self.0).of(&node);
        values.into_iter().collect()
    }

    pub(super) fn publish(&self, configs: &Configs) {
        lock(&self.0).clone_from(configs);
    }
}
