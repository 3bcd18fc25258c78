//! Reads and writes `bootstrap.checkpoint`, which holds the records that `format` chose for a new cluster
//! (KIP-778). The file has the format of a snapshot. Kafka and kraftd can read each other's files. Since release 4.4,
//! Kafka's `format` writes these records into the snapshot with the id 0 instead, after the first voters.

use std::path::{Path, PathBuf};

use kraftd_protocol::{
    Epoch, Offset,
    control_records::{ControlRecord, SnapshotFooterRecord, SnapshotHeaderRecord},
    features::{METADATA_VERSION, MetadataVersion},
    record_batch::RecordBatch,
    records::{FeatureLevelRecord, MetadataRecord},
    wire,
};

use super::{
    LogError, directory,
    snapshot_file::{self, BOOTSTRAP_ID},
};

const FILE_NAME: &str = "bootstrap.checkpoint";

pub(super) fn path(dir: &Path) -> PathBuf {
    dir.join(FILE_NAME)
}

/// Returns the records that `format` chose, or `None` if there is no file with them.
pub fn read(dir: &Path) -> Result<Option<Vec<MetadataRecord>>, LogError> {
    let first_snapshot = snapshot_file::path(&dir.join(directory::NAME), BOOTSTRAP_ID);
    let mut paths = [path(dir), first_snapshot].into_iter();
    let Some(path) = paths.find(|path| path.exists()) else {
        return Ok(None);
    };
    let corrupt = |reason: String| LogError::Corrupt {
        path: path.clone(),
        reason,
        remedy: "Only a new cluster needs this file. If the cluster has started before, move the file away. \
            Otherwise copy it from another controller",
    };
    let mut records = Vec::new();
    let mut is_complete = false;
    for batch in snapshot_file::batches_of(&path)? {
        let batch = batch.map_err(|error| match error {
            LogError::Corrupt { reason, .. } => corrupt(reason),
            other => other,
        })?;
        if batch.is_control() {
            let control = batch.control_records();
            let control = control.map_err(|error| corrupt(error.to_string()))?;
            let footer =
                |record: &ControlRecord| matches!(record, ControlRecord::SnapshotFooter(_));
            is_complete |= control.iter().any(footer);
            continue;
        }
        let decoded = batch.metadata_records();
        let decoded = decoded.map_err(|error| corrupt(error.to_string()))?;
        records.extend(decoded.into_iter().map(|(_, record)| record));
    }
    match is_complete {
        true => Ok(Some(records)),
        false => Err(corrupt(
            "it has no footer: the file is truncated".to_owned(),
        )),
    }
}

/// Returns the metadata.version that `format` chose, if that can be read.
pub fn metadata_version(dir: &Path) -> Option<MetadataVersion> {
    let records = read(dir).ok()??;
    records.iter().find_map(|record| match record {
        MetadataRecord::FeatureLevel(it) if it.name == METADATA_VERSION => {
            Some(MetadataVersion(it.feature_level))
        }
        _ => None,
    })
}

/// Gives a directory of a broker a file that every release can read. A broker does not use these records, but it
/// fails if it does not know their metadata.version.
pub fn write_for_any_broker(dir: &Path) -> Result<(), LogError> {
    let oldest = MetadataVersion::MINIMUM;
    if metadata_version(dir) == Some(oldest) {
        return Ok(());
    }
    let record = FeatureLevelRecord {
        name: METADATA_VERSION.to_owned(),
        feature_level: oldest.0,
        ..Default::default()
    };
    write(dir, &[record.into()], 0)
}

/// Writes the file durably. `now_ms` is the current time in milliseconds since 1970.
pub fn write(dir: &Path, records: &[MetadataRecord], now_ms: i64) -> Result<(), LogError> {
    let batches = batches(records, now_ms).expect("bootstrap records exist in version 0");
    snapshot_file::write_as(
        dir,
        FILE_NAME,
        batches.iter().map(|batch| batch.bytes().clone()),
    )?;
    Ok(())
}

fn batches(records: &[MetadataRecord], now_ms: i64) -> wire::Result<Vec<RecordBatch>> {
    let epoch = Epoch(0);
    let control = |at: Offset, record: ControlRecord| {
        RecordBatch::of_control_records(at, epoch, now_ms, [&record])
    };
    let header = ControlRecord::SnapshotHeader(SnapshotHeaderRecord::default());
    let footer = ControlRecord::SnapshotFooter(SnapshotFooterRecord::default());
    let mut batches = vec![control(Offset(0), header)?];
    let mut end = Offset(1);
    if !records.is_empty() {
        let data = records.iter().map(|record| (record, 0));
        let data = RecordBatch::of_records(end, epoch, now_ms, data)?;
        end = data.end_offset();
        batches.push(data);
    }
    batches.push(control(end, footer)?);
    Ok(batches)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use kraftd_protocol::records::NoOpRecord;

    use super::*;

    #[test]
    fn bootstrap_records_of_kafka_4_4_are_read() {
        let dir = tempfile::tempdir().expect("a folder");
        let log = dir.path().join(directory::NAME);
        fs::create_dir(&log).expect("creates");
        let records = vec![MetadataRecord::from(NoOpRecord::default())];
        let batches = batches(&records, 0).expect("encodes");
        let batches = batches.iter().map(|batch| batch.bytes().clone());
        snapshot_file::write(&log, BOOTSTRAP_ID, batches).expect("writes");
        assert_eq!(read(dir.path()).expect("reads"), Some(records));
    }
}
