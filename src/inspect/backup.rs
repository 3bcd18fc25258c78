//! Writes a copy of the metadata as a backup, and checks what it has written.

use std::path::Path;

use super::Progress;
use crate::{
    controller::{LoadedSnapshot, SnapshotBatches},
    log::{
        LogError,
        backup::{self, Label},
        snapshot_file::Batches,
    },
    metadata::State,
};

/// Writes the backup and returns its size. An older backup at `path` is replaced only when the new one is verified.
pub fn write(
    path: &Path,
    content: &LoadedSnapshot,
    cluster_id: Option<String>,
    progress: Progress,
) -> Result<u64, LogError> {
    let (id, state) = (content.id, &content.state);
    let label = Label { id, cluster_id };
    let batches = SnapshotBatches::new(content.clone(), label.encode());
    // A batch has up to 1024 records, and most records are partitions.
    let expected = (state.topics.counts().partitions / 1024 + 3) as f64;
    let report =
        |done: f64, index: usize| progress(done + (index as f64 / expected).min(1.0) / 2.0);
    let batches = batches.enumerate().map(|(index, batch)| {
        report(0.0, index);
        batch
    });
    backup::write(path, &label, batches, |written| {
        verify(written, state, |index| report(0.5, index))
    })
}

/// Decodes every record in the file, and compares it with the state.
fn verify(written: Batches, state: &State, report: impl Fn(usize)) -> Result<(), String> {
    let mut expected = state.snapshot_records();
    for (index, batch) in written.enumerate() {
        report(index);
        let batch = batch.map_err(|_| format!("batch {index} is corrupt"))?;
        let records = (!batch.is_control()).then(|| batch.each_metadata_record());
        for record in records.into_iter().flatten() {
            let (offset, record) = record.map_err(|error| error.to_string())?;
            if expected.next() != Some(record) {
                return Err(format!("record {offset} differs from the metadata"));
            }
        }
    }
    match expected.next() {
        Some(_) => Err("records are missing".to_owned()),
        None => Ok(()),
    }
}
