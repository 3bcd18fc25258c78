//! The partition folders on the disks of stopped brokers.

use std::collections::BTreeMap;

use kraftd_protocol::{Epoch, NodeId, Offset, Uuid};
use serde::{Deserialize, Serialize};

use super::RestoreError;

/// A recovery skips more leader epochs than this. Elections hardly do.
const RECOVERY_GAP: i32 = 500_000;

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
    /// The first epoch after each earlier recovery, and where it began.
    pub recoveries: Vec<(Epoch, Offset)>,
    /// Whether its oldest messages are only in remote storage.
    pub is_tiered: bool,
}

impl Folder {
    /// Returns [`Folder::recoveries`], given all epochs of the log with their first offsets.
    pub fn recoveries_in(epochs: &[(Epoch, Offset)]) -> Vec<(Epoch, Offset)> {
        let previous = [Epoch(0)]
            .into_iter()
            .chain(epochs.iter().map(|(epoch, _)| *epoch));
        let leaps = previous
            .zip(epochs)
            .filter(|(previous, (epoch, _))| is_leap(*previous, *epoch));
        leaps.map(|(_, it)| *it).collect()
    }
}

fn is_leap(from: Epoch, to: Epoch) -> bool {
    to.0.saturating_sub(from.0) > RECOVERY_GAP
}

/// Fails if an earlier recovery chose a log without the messages of another folder. Its later epoch then proves
/// nothing.
pub(super) fn refuse_two_logs(holders: &Holders) -> Result<(), RestoreError> {
    for (newer, new) in holders {
        for (older, old) in holders
            .iter()
            .filter(|(_, old)| is_leap(old.last_epoch, new.last_epoch))
        {
            let leap = new
                .recoveries
                .iter()
                .find(|(epoch, _)| is_leap(old.last_epoch, *epoch));
            if let Some((_, offset)) = leap.filter(|(_, offset)| *offset < old.end_offset) {
                let name = format!("{}-{}", new.topic, new.partition);
                return Err(RestoreError::TwoLogs {
                    name,
                    offset: *offset,
                    newer: *newer,
                    older: *older,
                });
            }
        }
    }
    Ok(())
}

/// The folders of one partition, by broker.
pub(super) type Holders<'a> = BTreeMap<NodeId, &'a Folder>;
/// The folders of one topic, by partition.
pub(super) type Partitions<'a> = BTreeMap<i32, Holders<'a>>;
/// The topics of one name, by id. There are several if a broker has missed a deletion.
pub(super) type TopicsById<'a> = BTreeMap<Uuid, Partitions<'a>>;

/// Sorts all folders by the name of their topic.
pub(super) fn by_name(listings: &[Listing]) -> BTreeMap<&str, TopicsById<'_>> {
    let mut names: BTreeMap<&str, TopicsById> = BTreeMap::new();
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
