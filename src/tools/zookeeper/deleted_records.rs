//! Writes the file with which `kafka-delete-records.sh` repeats the deletions that a broker may forget.
//!
//! If a log begins inside a segment, only `log-start-offset-checkpoint` says where. A broker whose start fails writes
//! that file from the logs that it has loaded, which are none (`LogManager.shutdown`).

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use kraftd_metadata::State;
use kraftd_node::{config::Identity, log::zookeeper::read_log_starts};
use serde_json::json;

use super::folders::Folders;
use crate::failure::Outcome;

/// Writes the file beside the import, and returns its path. Returns `None` if the broker has nothing to forget.
pub(super) fn write(
    import: &Path,
    broker: &Identity,
    state: &State,
    folders: &Folders,
) -> Outcome<Option<PathBuf>> {
    let (id, mut starts) = (broker.node_id, BTreeMap::new());
    for dir in &broker.log_dirs {
        starts.extend(read_log_starts(dir)?);
    }
    let mut partitions = Vec::new();
    for (topic, key, partition) in state.topics.by_name() {
        // Other replicas get the start from their leader. After an unclean election, their offsets may even be those
        // of other messages.
        let folder = folders
            .kept
            .get(&key)
            .filter(|_| partition.isr.contains(&id));
        if let Some(offset @ 1..) = folder.and_then(|it| starts.get(it)) {
            partitions
                .push(json!({"topic": topic, "partition": key.partition_id, "offset": offset}));
        }
    }
    let path = import.with_file_name(format!("deleted-records-{id}.json"));
    if partitions.is_empty() && !path.exists() {
        return Ok(None);
    }
    let text = json!({"version": 1, "partitions": partitions});
    let written = match partitions.is_empty() {
        // The file of an earlier attempt may name a topic that has been created again.
        true => fs::remove_file(&path).map(|()| None),
        false => fs::write(&path, format!("{text:#}\n")).map(|()| Some(path.clone())),
    };
    Ok(written.map_err(|error| {
        format!(
            "Cannot write {}: {error}. Copy the import into a folder that this user may write, \
             and prepare broker {id} again.",
            path.display()
        )
    })?)
}
