//! Opens the log at a start: reads all of it, and repairs it as [`recovery`] decides.

use std::{
    collections::{BTreeMap, VecDeque},
    fs,
    io::{self, Read},
    ops::Range,
    path::Path,
    thread,
};

use kraftd_protocol::{
    NodeId, Offset, OffsetAndEpoch, ReplicaKey, Uuid, control_records::ControlRecord,
    record_batch::RecordBatch,
};
use kraftd_raft::stored::{KeptSnapshot, Standing};
use prost::Message;
use raft_engine::{Command, Config, LogBatch, ReadableSize, RecoveryMode};
use tracing::{info, warn};

use super::{
    ENTRIES, Engine, EngineLog, LOG_START_KEY, LogStart, POSITIONS, corrupt, engine_error,
    entry::{self, Entries},
    files::Files,
};
use crate::log::{
    LogError, Recovered,
    directory::MetadataDirectory,
    durable, kafka, loss,
    meta_properties::{self, MetaProperties},
    part_sizes, reader,
    recovery::{self, ConfiguredVoters, Found, Scan, Step},
    snapshot_file,
    voter_state::{self, VoterState},
};

/// Size at which the engine begins a new file. Files are small because a start reads all of them,
/// including those that no longer hold any part of the log.
pub const FILE_BYTES: u64 = 4 << 20;

impl EngineLog {
    /// Opens the log, or creates an empty one, and returns what was found. Reads the whole log. The log of a Java
    /// controller is taken over first.
    pub fn open(
        directory: MetadataDirectory,
        node_id: NodeId,
        directory_id: Uuid,
    ) -> Result<(EngineLog, Recovered), LogError> {
        EngineLog::open_sized(directory, node_id, directory_id, FILE_BYTES)
    }

    /// Like [`EngineLog::open`], for the only voter of a quorum. No other voter has a copy of what it has lost. A
    /// damaged log is therefore refused and left unchanged, so that a person can save what is left.
    pub fn open_only(
        directory: MetadataDirectory,
        node_id: NodeId,
        directory_id: Uuid,
    ) -> Result<(EngineLog, Recovered), LogError> {
        let voters = ConfiguredVoters::One;
        EngineLog::open_as(directory, node_id, directory_id, FILE_BYTES, voters)
    }

    /// Like [`EngineLog::open`], for a node whose configuration names no voters. If the directory is blank, the node
    /// takes a new directory id.
    pub fn open_joining(
        directory: MetadataDirectory,
        node_id: NodeId,
        directory_id: Uuid,
    ) -> Result<(EngineLog, Recovered), LogError> {
        let voters = ConfiguredVoters::None;
        EngineLog::open_as(directory, node_id, directory_id, FILE_BYTES, voters)
    }

    /// Like [`EngineLog::open`], with another file size: tests need many small files.
    pub fn open_sized(
        directory: MetadataDirectory,
        node_id: NodeId,
        directory_id: Uuid,
        file_bytes: u64,
    ) -> Result<(EngineLog, Recovered), LogError> {
        let voters = ConfiguredVoters::Several;
        EngineLog::open_as(directory, node_id, directory_id, file_bytes, voters)
    }

    fn open_as(
        directory: MetadataDirectory,
        node_id: NodeId,
        directory_id: Uuid,
        file_bytes: u64,
        configured_voters: ConfiguredVoters,
    ) -> Result<(EngineLog, Recovered), LogError> {
        let own = ReplicaKey {
            id: node_id,
            directory_id,
        };
        let is_only_voter = configured_voters == ConfiguredVoters::One;
        kafka::import(&directory, own, is_only_voter)?;
        snapshot_file::delete_leftovers(directory.path())?;
        let snapshots = snapshot_file::list(directory.path())?;
        if directory.engine_path().exists() {
            durable::settle_files(&directory.engine_path())?;
        }
        if is_only_voter || voter_state::is_irreplaceable(directory.path(), own)? {
            refuse_lossy_repair(&directory, own, is_only_voter)?;
        }
        let engine = open_engine(&directory, file_bytes)?;
        // If a process was killed during a sync, its records can be read, although they may not be on the disk
        // yet. From now on they count as acknowledged.
        durable::sync_files(&directory.engine_path())?;
        durable::sync_files(directory.path())?;
        let saved = saved_start(&engine, &directory.engine_path())?;
        let start = saved.unwrap_or(LogStart::ZERO);
        let has_records =
            saved.is_some() || engine.last_index(ENTRIES).is_some() || !snapshots.is_empty();
        let voter_state = VoterState::open(directory.path(), node_id, directory_id, has_records)?;
        let mut log = EngineLog {
            directory,
            engine,
            file_bytes,
            voter_state,
            start,
            positions: VecDeque::new(),
            end: Offset(start.offset),
            synced_end: Offset(start.offset),
            unwritten: Vec::new(),
        };
        let recovered = log.recover(configured_voters, snapshots.into_keys().collect())?;
        if let Standing::Amnesiac(reason) = &recovered.quorum_state.standing {
            warn!(
                "this voter has lost records that it had acknowledged ({reason}). It takes no part in elections \
                 until it has copied all committed records. Keep the other voters running until then"
            );
        }
        Ok((log, recovered))
    }

    /// Reads the whole log, and performs the steps that [`recovery::plan`] returns for it.
    fn recover(
        &mut self,
        configured_voters: ConfiguredVoters,
        snapshots: Vec<OffsetAndEpoch>,
    ) -> Result<Recovered, LogError> {
        let first_voters = snapshot_file::first_voters(self.directory.path())?;
        let mut scan = self.scan(&first_voters)?;
        self.synced_end = self.end;
        let acknowledged = self.voter_state.acknowledged_end();
        let steps = recovery::plan(&Found {
            path: self.directory.path(),
            own: self.voter_state.owner(),
            configured_voters,
            first_voters: &first_voters,
            saved: &self.voter_state.quorum_state(),
            acknowledged,
            at_acknowledged: self.id_of_end(acknowledged.offset),
            start: self.start_id(),
            end: self.id_of_end(self.end),
            scan: &scan,
            snapshots,
        });
        let mut directory_id = None;
        for step in steps {
            match step {
                Step::Refuse(error) => return Err(error),
                Step::SaveLoss(reason) => self.voter_state.save_loss(&reason)?,
                Step::NewDirectoryIdAfterLoss => {
                    let old = self.voter_state.owner().directory_id;
                    let new = self.take_new_directory_id()?;
                    warn!(
                        "this controller has lost records, so it has taken a new directory id, {new}, and is no \
                         longer a voter. Remove the voter with its old id, {old}, and add this one \
                         (`kraftd voter remove` and `kraftd voter add`)"
                    );
                    directory_id = Some(new);
                }
                Step::TruncateCorrupt => self.cut_at(self.next_index())?,
                Step::ReplaceWithSnapshot(id) => {
                    info!(
                        "snapshot {id} replaces the log, which ends at offset {}",
                        self.end
                    );
                    self.begin_after(id)?;
                    self.voter_state.save_acknowledged(id)?;
                    scan = Scan::new(&first_voters, id.offset, self.start_voters()?);
                }
                Step::DeleteSnapshotsBefore(start) => self.delete_snapshots_before(start)?,
                Step::RestrictPermissions => self.directory.restrict_to_owner()?,
                Step::NewDirectoryIdToJoin => {
                    let new = self.take_new_directory_id()?;
                    info!(
                        "this controller starts with an empty log, so it has a new directory id: {new}"
                    );
                    directory_id = Some(new);
                }
            }
        }
        Ok(Recovered {
            quorum_state: self.voter_state.quorum_state(),
            start: self.start_id(),
            end: self.end,
            committed_end: self.voter_state.committed_end(),
            epochs: scan.epochs,
            began_ms: scan.began_ms,
            snapshots: self.kept_snapshots(&snapshot_file::list(self.directory.path())?),
            voters: scan.voters,
            directory_id,
        })
    }

    /// Returns the snapshots with the size of each one's part of the log. `sizes` has the sizes of their files.
    fn kept_snapshots(
        &self,
        sizes: &BTreeMap<OffsetAndEpoch, u64>,
    ) -> BTreeMap<OffsetAndEpoch, KeptSnapshot> {
        let dir = self.directory.path();
        let batches = self.positions.iter();
        let batches = batches.map(|position| (position.base, u64::from(position.bytes)));
        let parts = part_sizes(sizes.keys(), batches);
        let kept = sizes.iter().zip(parts).map(|((id, bytes), log_bytes)| {
            let kept = KeptSnapshot {
                bytes: *bytes,
                log_bytes,
                timestamp_ms: snapshot_file::timestamp_ms(dir, *id).unwrap_or_default(),
            };
            (*id, kept)
        });
        kept.collect()
    }

    /// Returns the voters in the snapshot before the log.
    fn start_voters(&self) -> Result<Vec<ControlRecord>, LogError> {
        let start = self.start_id();
        let dir = self.directory.path();
        if start.offset == Offset(0) || !snapshot_file::path(dir, start).exists() {
            return Ok(Vec::new());
        }
        snapshot_file::voters(dir, start)
    }

    /// Gives this node a new directory id, so that it is another replica. The id is in two files. `voter-state` is
    /// written first, and says how to continue after a crash.
    fn take_new_directory_id(&mut self) -> Result<Uuid, LogError> {
        let new = self.voter_state.next_directory_id();
        let new = new.unwrap_or_else(meta_properties::random_uuid);
        self.voter_state.save_next_directory_id(new)?;
        let dir = self.directory.path().parent().unwrap_or(Path::new("."));
        if let Some(properties) = meta_properties::read(dir)? {
            let directory_id = Some(new);
            let properties = MetaProperties {
                directory_id,
                ..properties
            };
            meta_properties::write(dir, &properties)?;
        }
        self.voter_state
            .take_directory_id(new, self.id_of_end(self.end))?;
        Ok(new)
    }

    /// Reads the log up to the first batch that cannot be read, and fills `positions` and `end`.
    fn scan(&mut self, first_voters: &[ControlRecord]) -> Result<Scan, LogError> {
        let mut scan = Scan::new(first_voters, self.start_id().offset, self.start_voters()?);
        let begin = self.start.first_index;
        let first = self.engine.first_index(ENTRIES).unwrap_or(begin);
        if first > begin {
            let reason = format!(
                "the log should begin with batch {begin}, but it begins with batch {first}"
            );
            return Err(corrupt(self.directory.engine_path(), reason));
        }
        let last = self.engine.last_index(ENTRIES).unwrap_or_default();
        if last < begin {
            self.write(LogBatch::default(), Some(Command::Clean))?;
            return Ok(scan);
        }
        for index in begin..=last {
            match self.scan_entry(index) {
                Ok(batch) => {
                    scan.push(&batch);
                    self.push_position(&batch);
                }
                Err(reason) => {
                    let reason = format!("batch {index} at offset {}: {reason}", self.end);
                    scan.corruption = Some(reason);
                    break;
                }
            }
        }
        Ok(scan)
    }

    fn scan_entry(&self, index: u64) -> Result<RecordBatch, String> {
        let entry = self.engine.get_entry::<Entries>(ENTRIES, index);
        let entry = entry
            .map_err(|error| error.to_string())?
            .ok_or("is missing")?;
        let batch = entry::batch(&entry)?;
        if batch.base_offset() != self.end {
            return Err(format!("begins at offset {}", batch.base_offset()));
        }
        Ok(batch)
    }
}

/// Fails if the log has lost records, before anything is changed. When the engine opens a log, it truncates the
/// last file at the first damage, which may also remove intact batches after it.
fn refuse_lossy_repair(
    directory: &MetadataDirectory,
    own: ReplicaKey,
    is_only_voter: bool,
) -> Result<(), LogError> {
    let path = directory.path();
    if !voter_state::exists(path) {
        // It is not known what was acknowledged.
        return Ok(());
    }
    let find_end = || match reader::open_stopped(path)? {
        // If the last batch cannot be read, the log is refused later, when all of it is read.
        Some(log) => Ok(log.end().ok()),
        None => Ok(Some(Offset(0))),
    };
    // This runs in a thread of its own because the engine caches what a thread has read (trap 2).
    let found: Option<Result<Option<Offset>, LogError>> =
        thread::scope(|scope| scope.spawn(find_end).join().ok());
    let Some(end) = found.transpose()?.flatten() else {
        return Ok(());
    };
    let voter_state = VoterState::open(path, own.id, own.directory_id, end > Offset(0))?;
    let Some(loss) = loss::too_short(end, voter_state.acknowledged_end().offset) else {
        return Ok(());
    };
    let saved = voter_state.quorum_state();
    Err(loss::irreplaceable(&saved, is_only_voter, Some(loss)))
}

fn open_engine(directory: &MetadataDirectory, file_bytes: u64) -> Result<Engine, LogError> {
    let path = directory.engine_path();
    if !path.exists() {
        durable::create_directory(&path)?;
    }
    check_headers(&path)?;
    let engine = start_engine(&path, Files::ReadWrite, file_bytes);
    let engine = engine.map_err(|error| engine_error("cannot open", &path, error))?;
    durable::sync_directory(&path)?;
    Ok(engine)
}

/// Opens the log at `path` without changing any file. The engine reads the files through
/// `dir`, which may be a directory with links to them.
pub(in crate::log) fn open_read_only(path: &Path, dir: &Path) -> Result<Engine, LogError> {
    check_headers(path)?;
    let engine = start_engine(dir, Files::ReadOnly, FILE_BYTES);
    engine.map_err(|error| engine_error("cannot open", path, error))
}

pub(super) fn start_engine(
    dir: &Path,
    files: Files,
    file_bytes: u64,
) -> raft_engine::Result<Engine> {
    let config = Config {
        dir: dir.to_string_lossy().into_owned(),
        recovery_mode: RecoveryMode::TolerateTailCorruption,
        recovery_threads: 2,
        batch_compression_threshold: ReadableSize(0),
        target_file_size: ReadableSize(file_bytes),
        // The lowest possible value, since `EngineLog::purge` decides when files are deleted.
        purge_threshold: ReadableSize(file_bytes),
        enable_log_recycle: false,
        prefill_for_recycle: false,
        ..Default::default()
    };
    Engine::open_with_file_system(config, files.into())
}

/// The extensions of the engine's files. Files of the first kind are listed first, because the
/// engine moves their entries to files of the second kind.
pub(in crate::log) const ENDINGS: [&str; 2] = ["raftlog", "rewrite"];

/// Position in a file's header of the version of the file format. The header has no checksum.
const VERSION: Range<usize> = 53..61;
/// Position in a version 2 header of the alignment to which batches are padded. Our files
/// have no padding. If a crash left a file without a header, the engine continues it in
/// version 1, in which the batches begin at this position.
const PADDING: Range<usize> = 61..69;

/// Refuses files whose header asks for padding, which would make the engine allocate that much memory (trap 8).
fn check_headers(path: &Path) -> Result<(), LogError> {
    for entry in fs::read_dir(path).map_err(LogError::io("cannot list", path))? {
        let file = entry.map_err(LogError::io("cannot list", path))?.path();
        if file
            .extension()
            .is_none_or(|it| !ENDINGS.iter().any(|ending| it == *ending))
        {
            continue;
        }
        let mut header = [0; PADDING.end];
        let read = fs::File::open(&file).and_then(|mut file| file.read_exact(&mut header));
        match read {
            // A crash interrupted the creation of this file. The engine creates it again.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => continue,
            read => read.map_err(LogError::io("cannot read", &file))?,
        }
        let has_padding = header[VERSION] == 2u64.to_be_bytes();
        if has_padding && header[PADDING].iter().any(|byte| *byte != 0) {
            return Err(corrupt(file, "its header is corrupt".to_owned()));
        }
    }
    Ok(())
}

/// Returns where the log begins, if that was ever saved.
pub(in crate::log) fn saved_start(
    engine: &Engine,
    path: &Path,
) -> Result<Option<LogStart>, LogError> {
    let value = engine.get(POSITIONS, LOG_START_KEY);
    let start = value.map(|value| LogStart::decode(value.as_slice()));
    start
        .transpose()
        .map_err(|error| corrupt(path.to_owned(), error.to_string()))
}
