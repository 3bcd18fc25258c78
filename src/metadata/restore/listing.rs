//! The partition folders on the disks of stopped brokers.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::protocol::{Epoch, NodeId, Offset, Uuid};

/// What one broker has. Operators store its JSON, so the serialized names must not change.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Listing {
    pub cluster_id: String,
    pub broker: NodeId,
    /// When the disks were read, in milliseconds since 1970.
    pub listed_ms: i64,
    pub partitions: Vec<Folder>,
}

/// One replica.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Folder {
    pub topic: String,
    pub topic_id: Uuid,
    pub partition: i32,
    /// `None` before Kafka 3.7.
    pub directory_id: Option<Uuid>,
    /// The leader epoch of the last message.
    pub last_epoch: Epoch,
    pub end_offset: Offset,
}

/// The folders of one partition, by broker.
pub(super) type Holders<'a> = BTreeMap<NodeId, &'a Folder>;
/// The folders of one topic, by partition.
pub(super) type Partitions<'a> = BTreeMap<i32, Holders<'a>>;
/// The topics of one name, by id. There are several if a broker has missed a deletion.
pub(super) type Namesakes<'a> = BTreeMap<Uuid, Partitions<'a>>;

/// Sorts all folders by the name of their topic.
pub(super) fn by_name(listings: &[Listing]) -> BTreeMap<&str, Namesakes<'_>> {
    let mut names: BTreeMap<&str, Namesakes> = BTreeMap::new();
    for listing in listings {
        for folder in &listing.partitions {
            let topic = names
                .entry(&folder.topic)
                .or_default()
                .entry(folder.topic_id)
                .or_default();
            topic
                .entry(folder.partition)
                .or_default()
                .insert(listing.broker, folder);
        }
    }
    names
}
