//! Writes a copy of the metadata as a backup, and checks what it has written.

use std::{cell::RefCell, path::Path};

use crc32c::crc32c;
use kraftd_controller::{LoadedSnapshot, SnapshotBatches};
use kraftd_node::log::{
    LogError,
    backup::{self, Label},
    snapshot_file::Batches,
};
use kraftd_protocol::schema::UnknownTaggedFields;

use super::Progress;

/// Writes the backup and returns its size. An older backup at `path` is replaced only when the new one is verified.
pub fn write(
    path: &Path,
    content: &LoadedSnapshot,
    cluster_id: Option<String>,
    progress: Progress,
) -> Result<u64, LogError> {
    let label = Label {
        id: content.id,
        cluster_id,
    };
    write_with(path, content, (&label, label.encode()), progress)
}

/// Does the same for an import from ZooKeeper.
pub fn write_import(
    path: &Path,
    content: &LoadedSnapshot,
    cluster_id: &str,
    progress: Progress,
) -> Result<u64, LogError> {
    let label = Label {
        id: content.id,
        cluster_id: Some(cluster_id.to_owned()),
    };
    write_with(path, content, (&label, label.encode_as_import()), progress)
}

fn write_with(
    path: &Path,
    content: &LoadedSnapshot,
    (label, header_fields): (&Label, UnknownTaggedFields),
    progress: Progress,
) -> Result<u64, LogError> {
    let batches = SnapshotBatches::new(content.clone(), header_fields);
    // A batch has up to 1024 records, and most records are partitions.
    let expected = (content.state.topics.counts().partitions / 1024 + 3) as f64;
    let checksums = RefCell::new(Vec::new());
    let batches = batches.enumerate().map(|(index, batch)| {
        progress((index as f64 / expected).min(1.0));
        checksums.borrow_mut().push(crc32c(&batch));
        batch
    });
    backup::write(path, label, batches, |written| {
        verify(written, &checksums.borrow())
    })
}

/// Checks that the file has the batches with these checksums, and no others.
fn verify(written: Batches, checksums: &[u32]) -> Result<(), String> {
    let found = written.map(|batch| batch.ok().map(|it| crc32c(it.bytes())));
    match found.eq(checksums.iter().copied().map(Some)) {
        true => Ok(()),
        false => Err("the file differs from what was written".to_owned()),
    }
}
