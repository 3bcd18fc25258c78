//! Opens the log at a start: reads all of it, and truncates it at the first batch that cannot be read.

use std::{
    collections::{BTreeMap, VecDeque},
    fs,
    io::{self, Read},
    ops::Range,
    path::Path,
    thread,
};

use prost::Message;
use raft_engine::{Command, Config, LogBatch, ReadableSize, RecoveryMode};
use tracing::{info, warn};

use super::{
    ENTRIES, Engine, EngineLog, LOG_START_KEY, LogStart, POSITIONS, corrupt, engine_error,
    entry::{self, Entries},
    files::Files,
};
use crate::{
    log::{
        Epochs, LogError, Recovered,
        directory::MetadataDirectory,
        durable, kafka,
        loss::{GoesOn, Loss, newest_voters},
        meta_properties::{self, MetaProperties},
        part_sizes, reader, replaces_log, snapshot_file,
        voter_state::{self, VoterState},
    },
    protocol::{
        NodeId, Offset, OffsetAndEpoch, ReplicaKey, Uuid, control_records::ControlRecord,
        record_batch::RecordBatch,
    },
    stored::{KeptSnapshot, Standing},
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
        EngineLog::open_as(directory, node_id, directory_id, FILE_BYTES, true)
    }

    /// Like [`EngineLog::open`], for a node whose configuration names no voters. If the directory is blank, this is another
    /// replica than any that had the id in `meta.properties`, which may come from a backup.
    pub fn open_joining(
        directory: MetadataDirectory,
        node_id: NodeId,
        directory_id: Uuid,
    ) -> Result<(EngineLog, Recovered), LogError> {
        let (mut log, mut found) = EngineLog::open(directory, node_id, directory_id)?;
        let is_blank = found.quorum_state.standing == Standing::Blank;
        let has_voters = !newest_voters(found.voters.iter().map(|(_, record)| record)).is_empty();
        if is_blank && found.end == Offset(0) && !has_voters {
            let new = log.take_new_directory_id()?;
            info!("this controller begins with an empty log, so it has a new directory id: {new}");
            found.directory_id = Some(new);
            found.quorum_state = log.voter_state.quorum_state();
        }
        Ok((log, found))
    }

    /// Like [`EngineLog::open`], with another file size: tests need many small files.
    pub fn open_sized(
        directory: MetadataDirectory,
        node_id: NodeId,
        directory_id: Uuid,
        file_bytes: u64,
    ) -> Result<(EngineLog, Recovered), LogError> {
        EngineLog::open_as(directory, node_id, directory_id, file_bytes, false)
    }

    fn open_as(
        directory: MetadataDirectory,
        node_id: NodeId,
        directory_id: Uuid,
        file_bytes: u64,
        is_only_voter: bool,
    ) -> Result<(EngineLog, Recovered), LogError> {
        let own = ReplicaKey {
            id: node_id,
            directory_id,
        };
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
        let first_voters = snapshot_file::first_voters(log.directory.path())?;
        let Scanned {
            mut epochs,
            mut voters,
            directory_id,
        } = log.recover(is_only_voter, &first_voters)?;
        if log.take_newer_snapshot(snapshots.into_keys())? {
            epochs.clear();
            voters = log.start_voters()?;
        }
        log.delete_snapshots_before(log.start_id())?;
        let snapshots = snapshot_file::list(log.directory.path())?;
        log.check_start_snapshot(&snapshots)?;
        log.directory.restrict_to_owner()?;
        let snapshots = log.kept_snapshots(&snapshots);
        let recovered = Recovered {
            quorum_state: log.voter_state.quorum_state(),
            start: log.start_id(),
            end: log.end,
            committed_end: log.voter_state.committed_end(),
            epochs,
            snapshots,
            voters: all_voters(&first_voters, voters),
            directory_id,
        };
        Ok((log, recovered))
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

    /// Returns the voters in the snapshot before the log, with the last offset that it covers.
    fn start_voters(&self) -> Result<Vec<(Offset, ControlRecord)>, LogError> {
        let start = self.start_id();
        let dir = self.directory.path();
        if start.offset == Offset(0) || !snapshot_file::path(dir, start).exists() {
            return Ok(Vec::new());
        }
        let records = snapshot_file::voters(dir, start)?.into_iter();
        let offset = start.offset.plus(-1);
        Ok(records.map(|record| (offset, record)).collect())
    }

    /// Reads the whole log, and truncates it at the first batch that cannot be read. The loss is saved before the log is
    /// truncated, because a truncated log looks intact. If the quorum keeps its voters in the log, the node also takes a
    /// new directory id before that.
    fn recover(
        &mut self,
        is_only_voter: bool,
        first_voters: &[ControlRecord],
    ) -> Result<Scanned, LogError> {
        let mut voters = self.start_voters()?;
        let (epochs, damage) = self.scan(&mut voters)?;
        self.synced_end = self.end;
        let acknowledged = self.voter_state.acknowledged_end();
        let loss = damage.as_ref().map(|(_, reason)| reason.clone());
        let loss = loss
            .or_else(|| too_short(self.end, acknowledged.offset))
            .or_else(|| epoch_mismatch(self.id_of_end(acknowledged.offset), acknowledged));
        let goes_on = self.goes_on(first_voters, &voters, loss.is_some());
        if goes_on == GoesOn::NotAtAll || (is_only_voter && loss.is_some()) {
            return Err(irreplaceable(&self.voter_state, is_only_voter, loss));
        }
        if let Some(loss) = &loss {
            self.voter_state.save_loss(loss)?;
        }
        let directory_id = match goes_on {
            GoesOn::AsAnotherReplica => {
                let old = self.voter_state.owner().directory_id;
                let new = self.take_new_directory_id()?;
                warn!(
                    "this controller has lost records, so it has taken a new directory id, {new}, and is no voter any more. \
                     Remove the voter with its old id, {old}, and add this one (kafka-metadata-quorum.sh remove-controller \
                     and add-controller)"
                );
                Some(new)
            }
            GoesOn::AsItself | GoesOn::NotAtAll => None,
        };
        if let Standing::Amnesiac(reason) = self.voter_state.quorum_state().standing {
            warn!(
                "this voter has lost records it once acknowledged ({reason}): it takes no part in \
                 elections until it has copied what the quorum has committed. Keep the other voters \
                 running until then"
            );
        }
        if let Some((index, _)) = damage {
            self.cut_at(index)?;
        }
        Ok(Scanned {
            epochs,
            voters,
            directory_id,
        })
    }

    /// Returns how this node goes on after a loss, which this start has found in the log, or which was saved before.
    fn goes_on(
        &self,
        first_voters: &[ControlRecord],
        voters: &[(Offset, ControlRecord)],
        is_damaged: bool,
    ) -> GoesOn {
        if !is_damaged && !self.voter_state.has_loss() {
            return GoesOn::AsItself;
        }
        let in_log = voters.iter().map(|(_, record)| record);
        let loss = Loss {
            own: self.voter_state.owner(),
            saved: &self.voter_state.quorum_state(),
            first_voters: &newest_voters(first_voters.iter()),
            newest_voters: &newest_voters(first_voters.iter().chain(in_log)),
            is_damaged,
        };
        loss.goes_on()
    }

    /// Gives this node a new directory id, so that it is another replica. The id is in two files. `voter-state` is written
    /// first, and says how to go on after a crash.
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

    /// Fills `positions` and `end`, adds the voters in the log to `voters`, and returns the epochs. If a batch cannot be
    /// read, also returns its index and what is wrong with it, and ignores all later batches.
    fn scan(
        &mut self,
        voters: &mut Vec<(Offset, ControlRecord)>,
    ) -> Result<(Epochs, Option<(u64, String)>), LogError> {
        let mut epochs = Epochs::new();
        let begin = self.start.first_index;
        let first = self.engine.first_index(ENTRIES).unwrap_or(begin);
        if first > begin {
            let reason = format!(
                "the log should begin with batch {begin}, but the first one there is {first}"
            );
            return Err(corrupt(self.directory.engine_path(), reason));
        }
        let last = self.engine.last_index(ENTRIES).unwrap_or_default();
        if last < begin {
            self.write(LogBatch::default(), Some(Command::Clean))?;
            return Ok((epochs, None));
        }
        for index in begin..=last {
            let batch = match self.scan_entry(index) {
                Ok(batch) => batch,
                Err(reason) => {
                    let reason = format!("batch {index} at offset {}: {reason}", self.end);
                    return Ok((epochs, Some((index, reason))));
                }
            };
            let newest = epochs.last().map(|(epoch, _)| *epoch);
            if newest.is_none_or(|epoch| epoch < batch.epoch()) {
                epochs.push((batch.epoch(), batch.base_offset()));
            }
            voters.extend(batch.voter_records().unwrap_or_default());
            self.push_position(&batch);
        }
        Ok((epochs, None))
    }

    /// Replaces the log with the newest snapshot if a crash came after the snapshot was renamed but before the log was
    /// truncated, or before the log below the snapshot was synced (`KafkaRaftLog.truncateToLatestSnapshot`). Returns
    /// whether the log was replaced.
    fn take_newer_snapshot(
        &mut self,
        ids: impl Iterator<Item = OffsetAndEpoch>,
    ) -> Result<bool, LogError> {
        let end = self.id_of_end(self.end);
        let newest = ids.max_by_key(|id| id.offset);
        let Some(id) = newest.filter(|id| replaces_log(*id, end)) else {
            return Ok(false);
        };
        info!(
            "the log, which ends at offset {}, gives way to snapshot {id}, and begins anew after it",
            self.end
        );
        self.begin_after(id)?;
        self.voter_state.save_acknowledged(id)?;
        Ok(true)
    }

    fn scan_entry(&self, index: u64) -> Result<RecordBatch, String> {
        let entry = self.engine.get_entry::<Entries>(ENTRIES, index);
        let entry = entry
            .map_err(|error| error.to_string())?
            .ok_or("is missing")?;
        let batch = entry::batch(&entry)?;
        match batch.base_offset() == self.end {
            true => Ok(batch),
            false => Err(format!("begins at offset {}", batch.base_offset())),
        }
    }

    /// Fails if the log does not begin at offset zero and the snapshot before it is missing.
    fn check_start_snapshot(
        &self,
        snapshots: &BTreeMap<OffsetAndEpoch, u64>,
    ) -> Result<(), LogError> {
        let start = self.start_id();
        if start.offset > Offset(0) && !snapshots.contains_key(&start) {
            return Err(LogError::Corrupt {
                path: snapshot_file::path(self.directory.path(), start),
                reason: format!(
                    "the log begins at offset {}, but its snapshot is gone",
                    start.offset
                ),
                remedy: concat!(
                    "Bring the file back, or move the whole directory away, ",
                    start_anew!()
                ),
            });
        }
        Ok(())
    }
}

/// What [`EngineLog::recover`] finds in the log.
struct Scanned {
    epochs: Epochs,
    voters: Vec<(Offset, ControlRecord)>,
    /// The new directory id, if the node has taken one.
    directory_id: Option<Uuid>,
}

/// Returns the voters with which the directory was formatted, which have no offset, and those in the log.
fn all_voters(
    first: &[ControlRecord],
    in_log: Vec<(Offset, ControlRecord)>,
) -> Vec<(Offset, ControlRecord)> {
    let first = first.iter().cloned();
    let first = first.map(|record| (Offset::NONE, record));
    first.chain(in_log).collect()
}

pub(in crate::log) fn too_short(end: Offset, acknowledged: Offset) -> Option<String> {
    (end < acknowledged)
        .then(|| format!("the log ends at offset {end}, but {acknowledged} had been acknowledged"))
}

/// Describes the loss if the record before the acknowledged end is of another epoch than the acknowledged one. Two
/// logs are equal up to a record only if it has the same epoch in both. So acknowledged records are gone.
pub(in crate::log) fn epoch_mismatch(
    found: OffsetAndEpoch,
    acknowledged: OffsetAndEpoch,
) -> Option<String> {
    let (is, was) = (found.epoch.known()?, acknowledged.epoch.known()?);
    (is != was).then(|| {
        format!(
            "the record before offset {} is of epoch {is}, but one of epoch {was} had been acknowledged",
            found.offset
        )
    })
}

const RESTORE: &str =
    "Restore its log directory from a backup, or see with `kraftd recover FILE` what is left of it";

/// Refuses the start of a voter that its quorum may not be able to replace. `loss` is what this start has found; an earlier
/// one may have saved another.
fn irreplaceable(voter_state: &VoterState, is_only_voter: bool, loss: Option<String>) -> LogError {
    let state = voter_state.quorum_state();
    let loss = loss.unwrap_or(match state.standing {
        Standing::Amnesiac(saved) => saved,
        Standing::Sound | Standing::Blank => String::new(),
    });
    LogError::Refused(match is_only_voter || state.voters.len() == 1 {
        true => format!("this is the only voter, and it has lost records: {loss}. {RESTORE}"),
        false => format!(
            "this voter may be one of two, and it has lost records: {loss}. If the quorum has a leader, format an empty \
             directory, and replace this voter by the new one. If not, keep the directories of all voters: `kraftd recover \
             FILE` shows what is left, and how the quorum can go on"
        ),
    })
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
    match too_short(end, voter_state.acknowledged_end().offset) {
        Some(loss) => Err(irreplaceable(&voter_state, is_only_voter, Some(loss))),
        None => Ok(()),
    }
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
            return Err(corrupt(
                file,
                "its header is not what was written".to_owned(),
            ));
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
