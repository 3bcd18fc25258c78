//! The files of `kraftd backup`. A backup is a Kafka snapshot with any name. So its header record has a tagged field
//! with what the name and the directory of a snapshot would say. Kafka's tools skip that field.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use bytes::Bytes;
use kraftd_protocol::{
    Epoch, Offset, OffsetAndEpoch, control_records::ControlRecord, own_tags,
    schema::UnknownTaggedFields,
};

use super::{
    LogError,
    durable::{self, OWNER_ONLY},
    snapshot_file::{self, Batches},
};

/// Which state a backup holds. It is stored as the text `OFFSET EPOCH CLUSTER_ID`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Label {
    pub id: OffsetAndEpoch,
    /// `None` if the command could not ask for it.
    pub cluster_id: Option<String>,
}

impl Label {
    pub fn encode(&self) -> UnknownTaggedFields {
        let cluster_id = self.cluster_id.as_deref().unwrap_or_default();
        let text = format!("{} {} {cluster_id}", self.id.offset, self.id.epoch);
        UnknownTaggedFields::of(own_tags::BACKUP_LABEL, text.into())
    }

    /// Does the same for an import from ZooKeeper.
    pub fn encode_as_import(&self) -> UnknownTaggedFields {
        let mut fields = self.encode();
        fields.push(own_tags::IMPORT, Bytes::new());
        fields
    }

    /// Returns the label of a file, or `None` if it is no backup.
    pub fn read(path: &Path) -> Result<Option<Label>, LogError> {
        Ok(Header::read(path)?.label())
    }

    fn parse(text: &str) -> Option<Label> {
        let mut words = text.splitn(3, ' ');
        let offset = Offset(words.next()?.parse().ok()?).known()?;
        let epoch = Epoch(words.next()?.parse().ok()?).known()?;
        Some(Label {
            id: OffsetAndEpoch { offset, epoch },
            cluster_id: words.next().filter(|id| !id.is_empty()).map(str::to_owned),
        })
    }
}

/// The tagged fields of a snapshot's header record.
pub(super) struct Header(UnknownTaggedFields);

impl Header {
    pub(super) fn read(path: &Path) -> Result<Header, LogError> {
        let first = snapshot_file::batches_of(path)?.next().and_then(Result::ok);
        let records = first
            .filter(|it| it.is_control())
            .map(|it| it.control_records());
        Ok(Header(match records.and_then(Result::ok).as_deref() {
            Some([ControlRecord::SnapshotHeader(header), ..]) => {
                header.unknown_tagged_fields.clone()
            }
            _ => UnknownTaggedFields::default(),
        }))
    }

    pub(super) fn label(&self) -> Option<Label> {
        Label::parse(str::from_utf8(self.0.get(own_tags::BACKUP_LABEL)?).ok()?)
    }

    pub(super) fn is_import(&self) -> bool {
        self.0.get(own_tags::IMPORT).is_some()
    }
}

/// Refuses a path that holds anything but an empty file, or a backup with the same cluster id that is not newer.
fn check_destination(path: &Path, new: &Label) -> Result<(), LogError> {
    let found = match fs::symlink_metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        found => found.map_err(LogError::io("cannot stat", path))?,
    };
    let old = found.is_file().then(|| Label::read(path)).transpose()?;
    let what = match old.flatten() {
        None if found.is_file() && found.len() == 0 => return Ok(()),
        None => "exists and is not a backup".to_owned(),
        Some(old) => match (old.cluster_id, &new.cluster_id) {
            (None, _) => {
                "is a backup without a cluster id, and may be of another cluster".to_owned()
            }
            (Some(old), None) => format!("is a backup of cluster {old}, which may be another one"),
            (Some(old), Some(new)) if old != *new => {
                format!("is a backup of another cluster, {old}")
            }
            _ if old.id.offset > new.id.offset => format!(
                "is a backup up to offset {}, but the log of this quorum ends at {}",
                old.id.offset, new.id.offset
            ),
            _ => return Ok(()),
        },
    };
    Err(LogError::Refused(format!(
        "{} {what}, so it is left as it is. Specify the name of a new file",
        path.display()
    )))
}

/// Writes a backup that only its owner can read, and returns its size. `verify` gets the batches as they are on the
/// disk, before the file gets its name. Durable on return.
pub fn write(
    path: &Path,
    label: &Label,
    batches: impl Iterator<Item = Bytes>,
    verify: impl FnOnce(Batches) -> Result<(), String>,
) -> Result<u64, LogError> {
    check_destination(path, label)?;
    let path = std::path::absolute(path).map_err(LogError::io("cannot resolve", path))?;
    let mut part = path.clone().into_os_string();
    part.push(format!(".{}.part", std::process::id()));
    let part = PathBuf::from(part);
    let written = durable::write(&part, &path, OWNER_ONLY, |file| {
        snapshot_file::fill(file, batches)?;
        durable::settle(file)?;
        let written = snapshot_file::batches_of(&part).map_err(io::Error::other)?;
        verify(written).map_err(|reason| io::Error::other(format!("verification failed: {reason}")))
    });
    written.map_err(|error| {
        let _may_not_exist = fs::remove_file(&part);
        match error {
            // The usual advice is about the directory of a node.
            LogError::Io { source, .. } => {
                LogError::Refused(format!("cannot write {}: {source}", path.display()))
            }
            other => other,
        }
    })
}
