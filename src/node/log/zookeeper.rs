//! The directories of a broker that comes from ZooKeeper. [`Directories::prepare`] changes them for KRaft, and
//! [`Directories::undo`] changes them back. Neither touches a message.
//!
//! ```text
//! kraftd-zookeeper.json         the note: the old meta.properties and checkpoints, and the folders with a new topic id
//! meta.properties               version 1 instead of version 0; in one directory, with the id from the import
//! orders-0/partition.metadata   the topic id, if the folder had none
//! __cluster_metadata-0/         the import, as the broker's first snapshot
//! ```
//!
//! A broker with that snapshot cannot follow a quorum that lacks the import. Otherwise it would take the metadata of an
//! empty cluster for the truth, and set all its partitions aside.
//!
//! # Why a crash does no harm
//!
//! The note is durable before any change. Both ways then begin with a `meta.properties` that no Kafka accepts, and end
//! by replacing it. The directory of the metadata log is the first to get that file, and the last to lose it.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io::{self, ErrorKind, Write},
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

use kraftd_base::properties;
use kraftd_protocol::{NodeId, OffsetAndEpoch, Uuid};
use serde::{Deserialize, Serialize};

use super::{
    LogError,
    adopted::{self, Adoption},
    directory::{self, Lock, NAME},
    durable::{self, EVERYONE, OWNER_ONLY, delete},
    kafka::{self, partition_folder::TOPIC_ID_FILE},
    meta_properties::{self, MetaProperties},
    snapshot_file,
};
use crate::files;

const NOTE: &str = "kraftd-zookeeper.json";
/// Enough for half a million partitions in one directory.
const MAX_NOTE_BYTES: u64 = 256 << 20;
/// Kafka empties these files if it stops before it has loaded its logs. Deleted messages would then reappear.
const CHECKPOINTS: [&str; 2] = [LOG_STARTS, "recovery-point-offset-checkpoint"];
const LOG_STARTS: &str = "log-start-offset-checkpoint";
const EMPTY_CHECKPOINT: &[u8] = b"0\n0\n";
const UNFINISHED: &str = "# kraftd import-zookeeper has not finished. Run it again, with --prepare or --undo.\nversion=unfinished\n";

/// What `meta.properties` says about a directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Format {
    None,
    /// Version 0. Releases before Kafka 2.4 do not store the cluster id.
    ZooKeeper {
        broker_id: NodeId,
        cluster_id: Option<String>,
        directory_id: Option<Uuid>,
    },
    Unfinished,
    Kraft(MetaProperties),
}

impl Format {
    pub fn of(dir: &Path) -> Result<Format, LogError> {
        Format::parse(dir, read_meta_properties(dir)?.as_deref())
    }

    fn parse(dir: &Path, text: Option<&str>) -> Result<Format, LogError> {
        let Some(text) = text else {
            return Ok(Format::None);
        };
        let values = properties::parse(text).unwrap_or_default();
        let value = |key: &str| values.get(key).map(|it| it.trim());
        let broker_id = value("broker.id").and_then(|it| it.parse().ok());
        Ok(match (value("version"), broker_id) {
            _ if text == UNFINISHED => Format::Unfinished,
            (None | Some("0"), Some(id)) => Format::ZooKeeper {
                broker_id: NodeId(id),
                cluster_id: value("cluster.id").map(str::to_owned),
                directory_id: value("directory.id").and_then(|it| it.parse().ok()),
            },
            _ => Format::Kraft(meta_properties::parse(text.as_bytes()).map_err(|reason| {
                LogError::Corrupt {
                    path: meta_properties::path(dir),
                    reason,
                    remedy: "Restore it. A broker with ZooKeeper has the lines version=0 and \
                             broker.id=ID there",
                }
            })?),
        })
    }
}

/// Fails if a node's directories still belong to ZooKeeper, or to a broker that runs on it.
pub(super) fn refuse<'a>(
    metadata_log_dir: &Path,
    dirs: impl IntoIterator<Item = &'a PathBuf>,
) -> Result<(), LogError> {
    const WAY: &str = "To keep that cluster, follow `kraftd import-zookeeper --help`";
    // Kafka's own migration leaves version 0 behind.
    let has_log = metadata_log_dir.join(NAME).symlink_metadata().is_ok();
    for dir in dirs {
        let why = match Format::of(dir) {
            Ok(Format::Unfinished) => "is unusable, because `kraftd import-zookeeper` has not \
                                       finished. Run it again, with --prepare or --undo"
                .to_owned(),
            Ok(Format::ZooKeeper { .. }) if !has_log && kafka::partition_of_java(dir).is_some() => {
                format!(
                    "belongs to a broker that runs on ZooKeeper, and must not start in KRaft mode \
                     before --prepare. {WAY}. Only if Kafka has migrated this broker itself, set \
                     version=1 in meta.properties, and rename broker.id to node.id"
                )
            }
            Ok(Format::None) if dir.join("version-2").is_dir() => {
                format!(
                    "holds the data of ZooKeeper. {WAY}. For a new cluster, choose another \
                     directory"
                )
            }
            Ok(Format::None | Format::ZooKeeper { .. } | Format::Kraft(_)) | Err(_) => continue,
        };
        return Err(LogError::Refused(format!("{} {why}.", dir.display())));
    }
    Ok(())
}

/// What an undo needs to know of one directory.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Note {
    /// The old file, with one character for each byte.
    meta_properties: Option<String>,
    /// The names of the folders that have got a topic id.
    pub added_topic_ids: BTreeSet<String>,
    /// The old content of the [`CHECKPOINTS`], by name.
    #[serde(default)]
    checkpoints: BTreeMap<String, String>,
}

impl Note {
    pub fn read(dir: &Path) -> Result<Option<Note>, LogError> {
        let path = dir.join(NOTE);
        match files::read_json(&path, MAX_NOTE_BYTES) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            read => read.map(Some).map_err(LogError::io("cannot read", &path)),
        }
    }

    /// Returns the format that a directory had before it was prepared.
    pub fn first_format(dir: &Path) -> Result<Format, LogError> {
        match Note::read(dir)? {
            Some(note) => Format::parse(dir, note.meta_properties.as_deref()),
            None => Format::of(dir),
        }
    }
}

/// What a broker gets from the import.
pub struct Preparation<'a> {
    pub cluster_id: &'a str,
    pub node_id: NodeId,
    /// A log directory, and the id by which the controllers know that the broker is prepared.
    pub directory_id: Option<(&'a PathBuf, Uuid)>,
    /// The folders that lack a topic id, each with its id.
    pub topic_ids: &'a [(PathBuf, Uuid)],
    /// The file of the import. A node with both roles gets it as the log of its controller instead.
    pub snapshot: Option<(&'a Path, OffsetAndEpoch)>,
}

/// The locked directories of a stopped broker. The first is that of the metadata log.
pub struct Directories {
    dirs: Vec<PathBuf>,
    _locks: Vec<Lock>,
}

impl Directories {
    /// Creates the directories that are missing.
    pub fn lock(dirs: Vec<PathBuf>) -> Result<Directories, LogError> {
        let lock = |dir: &PathBuf| {
            if !dir.exists() {
                fs::create_dir_all(dir).map_err(LogError::io("cannot create", dir))?;
                durable::sync_directory(&dir.join(".."))?;
            }
            directory::lock(dir)
        };
        let _locks = dirs.iter().map(lock).collect::<Result<_, _>>()?;
        Ok(Directories { dirs, _locks })
    }

    /// Replaces an earlier preparation. The broker must not have run in KRaft mode.
    pub fn prepare(&self, preparation: &Preparation) -> Result<(), LogError> {
        self.revert()?;
        let mut directory_ids = Vec::new();
        for dir in &self.dirs {
            let folders = preparation.topic_ids.iter();
            let names = folders.filter_map(|(it, _)| {
                it.file_name()?
                    .to_str()
                    .filter(|_| it.parent() == Some(dir))
            });
            let note = Note {
                meta_properties: read_meta_properties(dir)?,
                added_topic_ids: names.map(str::to_owned).collect(),
                checkpoints: read_checkpoints(dir)?,
            };
            let json = serde_json::to_vec(&note).expect("a note has only texts");
            replace(&dir.join(NOTE), &json)?;
            directory_ids.push(match (preparation.directory_id, Format::of(dir)?) {
                (Some((chosen, id)), _) if chosen == dir => Some(id),
                (_, Format::ZooKeeper { directory_id, .. }) => directory_id,
                (_, Format::None | Format::Unfinished | Format::Kraft(_)) => None,
            });
        }
        self.dirs.iter().try_for_each(|dir| mark_unfinished(dir))?;
        for (folder, id) in preparation.topic_ids {
            let path = folder.join(TOPIC_ID_FILE);
            let written = fs::write(&path, format!("version: 0\ntopic_id: {id}"));
            written.map_err(LogError::io("cannot write", &path))?;
        }
        sync_file_systems(preparation.topic_ids.iter().map(|(folder, _)| folder))?;
        self.delete_metadata()?;
        if let Some((file, id)) = preparation.snapshot {
            let log = self.dirs[0].join(NAME);
            durable::create_directory(&log)?;
            let path = snapshot_file::path(&log, id);
            durable::write(&path.with_extension("tmp"), &path, OWNER_ONLY, |copy| {
                io::copy(&mut File::open(file)?, copy).map(drop)
            })?;
        }
        for (dir, directory_id) in self.dirs.iter().zip(directory_ids).rev() {
            let properties = MetaProperties {
                cluster_id: preparation.cluster_id.to_owned(),
                node_id: preparation.node_id,
                directory_id: Some(directory_id.unwrap_or_else(meta_properties::random_uuid)),
            };
            meta_properties::write(dir, &properties)?;
        }
        Ok(())
    }

    /// Returns whether there was anything to undo. The broker must not have run in KRaft mode.
    pub fn undo(self) -> Result<bool, LogError> {
        let (was_prepared, own) = (self.revert()?, &self.dirs[0]);
        // Kafka 2 would take a directory of the metadata log for a partition.
        let is_nested = self.dirs.iter().any(|it| own.parent() == Some(it));
        let is_left_over = |path: &PathBuf| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            name == directory::LOCK_NAME || name.contains(".tmp")
        };
        if is_nested && files::list(own).iter().all(is_left_over) {
            delete(own)?;
            durable::sync_directory(own.parent().unwrap_or(own))?;
        }
        Ok(was_prepared)
    }

    /// Takes back every change that a note records.
    fn revert(&self) -> Result<bool, LogError> {
        let mut noted = Vec::new();
        for dir in &self.dirs {
            noted.extend(Note::read(dir)?.map(|note| (dir, note)));
        }
        noted.iter().try_for_each(|(dir, _)| mark_unfinished(dir))?;
        if noted.first().is_some_and(|(dir, _)| **dir == self.dirs[0]) {
            self.delete_metadata()?;
        }
        for (dir, note) in noted.iter().rev() {
            let folders = Vec::from_iter(note.added_topic_ids.iter().map(|name| dir.join(name)));
            folders
                .iter()
                .try_for_each(|it| delete(&it.join(TOPIC_ID_FILE)))?;
            sync_file_systems(folders.iter().filter(|it| it.is_dir()))?;
            for name in CHECKPOINTS {
                // Any other content is newer: the broker has run on ZooKeeper after an interrupted command.
                let is_emptied =
                    files::read(&dir.join(name)).is_ok_and(|it| it == EMPTY_CHECKPOINT);
                if let Some(text) = note.checkpoints.get(name).filter(|_| is_emptied) {
                    replace(&dir.join(name), text.as_bytes())?;
                }
            }
            let path = meta_properties::path(dir);
            match &note.meta_properties {
                Some(text) => replace(&path, &Vec::from_iter(text.chars().map(|it| it as u8)))?,
                None => delete(&path).and_then(|()| durable::sync_directory(dir))?,
            }
            delete(&dir.join(NOTE))?;
            durable::sync_directory(dir)?;
        }
        Ok(!noted.is_empty())
    }

    /// Deletes the metadata log, and the controller of a node with both roles.
    fn delete_metadata(&self) -> Result<(), LogError> {
        let dir = &self.dirs[0];
        delete(&dir.join(NAME))?;
        if let Some(adoption) = Adoption::read(dir)? {
            delete(&adoption.controller_dir(dir))?;
            durable::sync_directory(dir)?;
            delete(&dir.join(adopted::NOTE))?;
        }
        durable::sync_directory(dir)
    }
}

/// Returns the log start offsets that only the checkpoint of a directory holds, by the folder of the partition.
pub fn read_log_starts(dir: &Path) -> Result<BTreeMap<PathBuf, i64>, LogError> {
    let text = read_checkpoints(dir)?
        .remove(LOG_STARTS)
        .unwrap_or_default();
    let entry = |line: &str| match Vec::from_iter(line.split_whitespace())[..] {
        [topic, partition, offset] => Some((
            dir.join(format!("{topic}-{partition}")),
            offset.parse().ok()?,
        )),
        _ => None,
    };
    Ok(text.lines().filter_map(entry).collect())
}

fn read_meta_properties(dir: &Path) -> Result<Option<String>, LogError> {
    let path = meta_properties::path(dir);
    match files::read(&path) {
        Ok(bytes) => Ok(Some(properties::latin_1(&bytes))),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(LogError::io("cannot read", &path)(error)),
    }
}

fn read_checkpoints(dir: &Path) -> Result<BTreeMap<String, String>, LogError> {
    let mut found = BTreeMap::new();
    for name in CHECKPOINTS {
        let path = dir.join(name);
        match files::read_at_most(&path, MAX_NOTE_BYTES / 4, "a checkpoint") {
            Ok(bytes) => {
                _ = found.insert(
                    name.to_owned(),
                    String::from_utf8_lossy(&bytes).into_owned(),
                )
            }
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(LogError::io("cannot read", &path)(error)),
        }
    }
    Ok(found)
}

fn mark_unfinished(dir: &Path) -> Result<(), LogError> {
    replace(&meta_properties::path(dir), UNFINISHED.as_bytes())
}

/// Writes a file durably.
fn replace(path: &Path, bytes: &[u8]) -> Result<(), LogError> {
    let temporary = path.with_added_extension("tmp");
    durable::write(&temporary, path, EVERYONE, |file| file.write_all(bytes)).map(drop)
}

/// Makes the changes in these folders durable. One sync for each of thousands of folders would take minutes.
fn sync_file_systems<'a>(folders: impl Iterator<Item = &'a PathBuf>) -> Result<(), LogError> {
    let mut by_device = BTreeMap::new();
    for folder in folders {
        let found = fs::metadata(folder).map_err(LogError::io("cannot stat", folder))?;
        by_device.insert(found.dev(), folder);
    }
    by_device.into_values().try_for_each(|folder| {
        let synced = File::open(folder).and_then(|it| Ok(rustix::fs::syncfs(it)?));
        synced.map_err(LogError::io("cannot sync", folder))
    })
}
