//! A log on a simulated disk. In a power failure, data that was not synced may be lost or torn. Bits may flip, files
//! may vanish, and the disk may be full or fail to sync.
//!
//! Only the storage is simulated: [`recovery::plan`] decides what a start does, as it does for a real log.

use std::{collections::BTreeMap, io, mem, path::Path};

use bytes::{Bytes, BytesMut};
use kraftd::{
    log::{
        Log, LogError, part_sizes,
        recovery::{self, ConfiguredVoters, Found, Scan, Step},
    },
    protocol::{
        Epoch, NodeId, Offset, OffsetAndEpoch, ReplicaKey, Uuid, control_records::ControlRecord,
        record_batch::RecordBatch,
    },
    stored::{KeptSnapshot, QuorumState, Recovered, Standing, kept_snapshot},
};
use rand::{RngExt, seq::IteratorRandom};
use rand_chacha::ChaCha8Rng;

/// The path that errors contain.
const PLACE: &str = "(a simulated disk)";

/// A failure of the simulated disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// Every write fails until space is freed.
    Full,
    /// The next sync fails. It is then unknown how much of the data is on the disk, and another sync does not help.
    Sync,
    /// The next write returns an error. `done` says whether the data is written nevertheless.
    Write { done: bool },
}

/// Damage to data that had been synced successfully.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Damage {
    /// A bit in a batch flips.
    Rot,
    /// A write went to the wrong place: its batch is missing, and an earlier one is overwritten.
    Misdirected,
    /// The write that truncated the log is lost, so the truncated records are back.
    CutUndone,
    /// The end of the log is lost: a file is missing, or was replaced by an old copy.
    TailLost,
    /// The file `voter-state` is missing.
    VoterStateLost,
    /// A bit in the newest snapshot flips.
    SnapshotRot,
    /// The snapshot before the start of the log is missing.
    SnapshotLost,
}

/// A simulated disk that holds a metadata log. After a crash, reopen it with [`MemoryLog::open`].
#[derive(Clone, Debug)]
pub struct MemoryLog {
    /// The node that the disk belongs to, which is the first one that started on it.
    owner: Option<NodeId>,
    failure: Option<Failure>,
    /// Whether the disk is worn out. Then every sync fails, even after a restart.
    worn: bool,
    /// Number of batches that were on the disk before a sync or a write failed. Later batches are not on the disk.
    durable_before_failure: Option<usize>,
    start: OffsetAndEpoch,
    batches: Vec<RecordBatch>,
    /// Number of batches that survive a power failure.
    synced: usize,
    snapshots: BTreeMap<OffsetAndEpoch, Bytes>,
    part: BytesMut,
    /// The content of the file `voter-state`, which is always written and synced as a whole.
    saved: QuorumState,
    acknowledged: OffsetAndEpoch,
    /// Everything before this offset is committed.
    committed_end: Offset,
    /// As above, as the running process knows it.
    noted_committed_end: Offset,
    /// The end of the last truncation, and the truncated batches: their bytes stay on the disk.
    cut: Option<(Offset, Vec<RecordBatch>)>,
    /// Indexes of corrupt batches. The next start detects them.
    rotten: Vec<usize>,
    /// Whether the newest snapshot is corrupt.
    snapshot_rotten: bool,
    /// The voters with which the disk was formatted, if they are kept in the log.
    first_voters: Vec<ControlRecord>,
    /// The node, with the directory id that the disk was formatted with. Only matters if the voters are in the log.
    own: ReplicaKey,
    /// How many directory ids the node has taken because it had lost records.
    new_directory_ids: u8,
}

impl Default for MemoryLog {
    /// A freshly formatted disk.
    fn default() -> Self {
        MemoryLog {
            owner: None,
            failure: None,
            worn: false,
            durable_before_failure: None,
            start: OffsetAndEpoch::default(),
            batches: Vec::new(),
            synced: 0,
            snapshots: BTreeMap::new(),
            part: BytesMut::new(),
            saved: QuorumState {
                standing: Standing::Blank,
                ..Default::default()
            },
            acknowledged: OffsetAndEpoch::default(),
            committed_end: Offset(0),
            noted_committed_end: Offset(0),
            cut: None,
            rotten: Vec::new(),
            snapshot_rotten: false,
            first_voters: Vec::new(),
            own: ReplicaKey {
                id: NodeId::NONE,
                directory_id: Uuid::ZERO,
            },
            new_directory_ids: 0,
        }
    }
}

/// Returns an I/O error. As on a real system, it does not say why the disk failed, and is reported only once.
fn failed(what: &'static str) -> LogError {
    io_error(what, io::Error::from_raw_os_error(5))
}

fn io_error(what: &'static str, source: io::Error) -> LogError {
    let path = PLACE.into();
    LogError::Io { what, path, source }
}

impl MemoryLog {
    /// Creates a disk of a node whose quorum keeps its voters in the log. It was formatted with the first voters, or
    /// with none in order to join a quorum.
    pub fn formatted(own: ReplicaKey, first_voters: Vec<ControlRecord>) -> MemoryLog {
        MemoryLog {
            own,
            first_voters,
            ..MemoryLog::default()
        }
    }

    /// Starts node `id` on this disk. `configured_voters` is the number of voters that its configuration lists. Fails
    /// if the disk belongs to another node or cannot be written, if the recovery refuses it, or if its snapshot is
    /// corrupt.
    pub fn open(&mut self, id: NodeId, configured_voters: usize) -> Result<Recovered, LogError> {
        let owner = *self.owner.get_or_insert(id);
        if owner != id {
            return Err(LogError::Refused(format!(
                "{PLACE} belongs to node {owner}, not {id}"
            )));
        }
        self.begin()?;
        let recovered = self.try_recover(match configured_voters {
            0 => ConfiguredVoters::None,
            1 => ConfiguredVoters::One,
            _ => ConfiguredVoters::Several,
        })?;
        // A real node notices this when it loads the snapshot, after the recovery.
        if self.snapshot_rotten {
            return Err(LogError::Corrupt {
                path: PLACE.into(),
                reason: "the snapshot has a checksum mismatch".to_owned(),
                remedy: "Replace the disk",
            });
        }
        Ok(recovered)
    }

    /// Makes the disk fail; `None` ends the failure.
    pub fn fail(&mut self, failure: Option<Failure>) {
        self.failure = failure;
    }

    /// Sets whether every sync fails from now on because the disk is worn out.
    pub fn wear_out(&mut self, worn: bool) {
        self.worn = worn;
    }

    pub fn is_worn(&self) -> bool {
        self.worn
    }

    /// Must be called before each write, which ends with a sync. Returns an error if the write fails.
    fn begin(&mut self) -> Result<(), LogError> {
        if self.worn {
            self.durable_before_failure.get_or_insert(self.synced);
            return Err(failed("cannot sync"));
        }
        match self.failure {
            Some(Failure::Full) => Err(io_error("cannot write", io::ErrorKind::StorageFull.into())),
            Some(Failure::Write { done: false }) => {
                self.failure = None;
                self.durable_before_failure.get_or_insert(self.synced);
                Err(failed("cannot write"))
            }
            Some(Failure::Sync | Failure::Write { done: true }) | None => Ok(()),
        }
    }

    /// Must be called after each write. Returns an error if the write is to fail although it was done.
    fn end_write(&mut self) -> Result<(), LogError> {
        let fails = |failure: &mut Failure| *failure == Failure::Write { done: true };
        match self.failure.take_if(fails) {
            Some(_) => Err(failed("cannot write")),
            None => Ok(()),
        }
    }

    /// Recovers the log like [`MemoryLog::open`], for checks that ask what is left on a disk. It never fails: a node
    /// whose start would be refused counts as amnesiac, with the batches that can be read.
    pub fn recover(&mut self) -> Recovered {
        let recovered = self.try_recover(ConfiguredVoters::Several);
        recovered.unwrap_or_else(|refusal| {
            self.saved.standing = Standing::Amnesiac(refusal.to_string());
            self.truncate_corrupt();
            self.recovered(self.scan())
        })
    }

    /// Performs the steps of a start. Records that a killed process had written become durable.
    fn try_recover(&mut self, configured_voters: ConfiguredVoters) -> Result<Recovered, LogError> {
        self.drop_not_durable();
        self.noted_committed_end = self.committed_end;
        self.synced = self.batches.len();
        let mut scan = self.scan();
        let end = self.id_of_end(self.readable_end());
        let steps = recovery::plan(&Found {
            path: Path::new(PLACE),
            own: ReplicaKey {
                directory_id: self.new_directory_id().unwrap_or(self.own.directory_id),
                ..self.own
            },
            configured_voters,
            first_voters: &self.first_voters,
            saved: &self.saved,
            acknowledged: self.acknowledged,
            at_acknowledged: self.id_of_end(self.acknowledged.offset),
            start: self.start,
            end,
            scan: &scan,
            snapshots: self.snapshots.keys().copied().collect(),
        });
        for step in steps {
            match step {
                Step::Refuse(error) => return Err(error),
                Step::SaveLoss(reason) => self.saved.standing = Standing::Amnesiac(reason),
                Step::NewDirectoryIdAfterLoss => {
                    self.new_directory_ids += 1;
                    self.become_new_replica(end);
                }
                Step::TruncateCorrupt => self.truncate_corrupt(),
                Step::ReplaceWithSnapshot(id) => {
                    self.begin_after(id);
                    if id.offset >= self.acknowledged.offset {
                        self.acknowledged = id;
                    }
                    scan = self.scan();
                }
                Step::DeleteSnapshotsBefore(start) => {
                    self.snapshots.retain(|id, _| id.offset >= start.offset);
                }
                Step::RestrictPermissions => {}
                // The tests format each such disk with an unused directory id, which stands for the random one.
                Step::NewDirectoryIdToJoin => self.become_new_replica(end),
            }
        }
        Ok(self.recovered(scan))
    }

    fn recovered(&self, scan: Scan) -> Recovered {
        Recovered {
            quorum_state: self.saved.clone(),
            start: self.start,
            end: self.end(),
            committed_end: self.committed_end,
            epochs: scan.epochs,
            began_ms: scan.began_ms,
            snapshots: self.kept_snapshots(),
            voters: scan.voters,
            directory_id: self.new_directory_id(),
        }
    }

    /// Reads the log up to the first corrupt batch.
    fn scan(&self) -> Scan {
        let snapshot = self.snapshots.get(&self.start).cloned();
        let snapshot_voters = voters_in(snapshot.unwrap_or_default());
        let mut scan = Scan::new(&self.first_voters, self.start.offset, snapshot_voters);
        self.readable().iter().for_each(|batch| scan.push(batch));
        if !self.rotten.is_empty() {
            scan.corruption = Some(format!("corrupt at offset {}", self.readable_end()));
        }
        scan
    }

    /// Returns the batches before the first corrupt one.
    fn readable(&self) -> &[RecordBatch] {
        let rotten = self.rotten.iter().copied();
        &self.batches[..rotten.fold(self.batches.len(), usize::min)]
    }

    fn readable_end(&self) -> Offset {
        let last = self.readable().last();
        last.map_or(self.start.offset, RecordBatch::end_offset)
    }

    fn truncate_corrupt(&mut self) {
        self.synced = self.readable().len();
        self.batches.truncate(self.synced);
        self.rotten.clear();
    }

    /// Makes the node a new replica, whose log reaches `end`, as `VoterState::take_directory_id` does.
    fn become_new_replica(&mut self, end: OffsetAndEpoch) {
        self.saved = mem::take(&mut self.saved).of_new_replica();
        self.acknowledged = end;
        // The damaged log may have other records in the place of committed ones.
        (self.committed_end, self.noted_committed_end) = (Offset(0), Offset(0));
    }

    /// Returns the directory id that has replaced the formatted one. A real start writes it to `meta.properties`. There
    /// is no such file here, so every later start reports it again.
    fn new_directory_id(&self) -> Option<Uuid> {
        let count = self.new_directory_ids;
        (count > 0).then_some(Uuid([0xe0 | count; 16]))
    }

    fn kept_snapshots(&self) -> BTreeMap<OffsetAndEpoch, KeptSnapshot> {
        let batches = self.batches.iter();
        let batches = batches.map(|batch| (batch.base_offset(), batch.bytes().len() as u64));
        let parts = part_sizes(self.snapshots.keys(), batches);
        let kept = self
            .snapshots
            .iter()
            .zip(parts)
            .map(|((id, content), log_bytes)| {
                let first = RecordBatch::split_off(&mut content.clone()).ok().flatten();
                let timestamp_ms = first.and_then(|first| kept_snapshot::timestamp_ms(&first));
                let kept = KeptSnapshot {
                    bytes: content.len() as u64,
                    log_bytes,
                    timestamp_ms: timestamp_ms.unwrap_or_default(),
                };
                (*id, kept)
            });
        kept.collect()
    }

    fn drop_not_durable(&mut self) {
        if let Some(from) = self.durable_before_failure.take() {
            self.batches.truncate(from);
            self.synced = self.synced.min(from);
        }
    }

    /// Drops all batches: the log continues at the end of a snapshot.
    fn begin_after(&mut self, id: OffsetAndEpoch) {
        self.snapshots.retain(|other, _| other.offset >= id.offset);
        self.batches.clear();
        self.rotten.clear();
        self.durable_before_failure = None;
        self.synced = 0;
        self.start = id;
        self.cut = None;
    }

    /// Returns `end` with the epoch of the record before it, or with no epoch if the log begins later.
    fn id_of_end(&self, end: Offset) -> OffsetAndEpoch {
        let before = self
            .batches
            .partition_point(|batch| batch.base_offset() < end);
        let epoch = match before.checked_sub(1) {
            Some(last) => self.batches[last].epoch(),
            None if end == self.start.offset => self.start.epoch,
            None => Epoch::NONE,
        };
        OffsetAndEpoch { offset: end, epoch }
    }

    /// Simulates a power failure. The sectors of data that was not synced reached the disk in any order, and some
    /// are torn. The next start reads up to the first incomplete batch. Returns how many batches were lost.
    pub fn cut_power(&mut self, rng: &mut ChaCha8Rng) -> usize {
        self.drop_not_durable();
        let written = self.batches.len();
        let whole = (self.synced..written).take_while(|_| rng.random_bool(0.6));
        self.batches.truncate(self.synced + whole.count());
        self.part.clear();
        written - self.batches.len()
    }

    /// Damages data without reporting an error, and returns whether anything was damaged. Only batches
    /// below the acknowledged end are damaged. Damage above it looks like a torn write, which is normal
    /// after a crash, so a start could not detect it.
    pub fn damage(&mut self, damage: Damage, rng: &mut ChaCha8Rng) -> bool {
        let known = self
            .batches
            .partition_point(|batch| batch.end_offset() <= self.acknowledged.offset);
        let victim = (0..known.min(self.synced)).choose(rng);
        match (damage, victim) {
            (Damage::SnapshotRot, _) => {
                self.snapshot_rotten = self.start.offset > Offset(0);
                self.snapshot_rotten
            }
            (Damage::SnapshotLost, _) => self.snapshots.remove(&self.start).is_some(),
            (Damage::CutUndone, _) => {
                // The start notices it only below the acknowledged end. The log may have become shorter since.
                let limit = self.acknowledged.offset.min(self.end().plus(1));
                let cut = self.cut.take_if(|(end, _)| *end < limit);
                cut.is_some_and(|(end, batches)| {
                    let kept = self
                        .batches
                        .partition_point(|batch| batch.base_offset() < end);
                    self.batches.truncate(kept);
                    self.batches.extend(batches);
                    self.synced = self.batches.len();
                    true
                })
            }
            (_, None) => false,
            (Damage::Rot, Some(victim)) => {
                self.rotten.push(victim);
                true
            }
            (Damage::TailLost, Some(victim)) => {
                self.batches.truncate(victim);
                self.synced = self.batches.len();
                true
            }
            (Damage::Misdirected, Some(victim)) => {
                self.rotten.push(rng.random_range(0..=victim));
                self.batches.truncate(victim + 1);
                self.synced = self.batches.len();
                true
            }
            (Damage::VoterStateLost, Some(_)) => {
                let reason = "the log has records, but the file voter-state is missing";
                self.owner = None;
                (self.committed_end, self.noted_committed_end) = (Offset(0), Offset(0));
                self.acknowledged = OffsetAndEpoch::default();
                self.saved = QuorumState {
                    standing: Standing::Amnesiac(reason.to_owned()),
                    ..Default::default()
                };
                true
            }
        }
    }

    pub fn end(&self) -> Offset {
        self.batches
            .last()
            .map_or(self.start.offset, RecordBatch::end_offset)
    }

    pub fn start(&self) -> OffsetAndEpoch {
        self.start
    }

    /// Returns all batches in the log, synced or not.
    pub fn batches(&self) -> &[RecordBatch] {
        &self.batches
    }

    /// Returns the end offset of the batches that survive a power failure.
    pub fn synced_end(&self) -> Offset {
        match self.synced {
            0 => self.start.offset,
            synced => self.batches[synced - 1].end_offset(),
        }
    }

    /// Returns whether a start can read the snapshot that it needs.
    pub fn is_readable(&self) -> bool {
        let has_start = self.snapshots.contains_key(&self.start);
        !self.snapshot_rotten && (has_start || self.start.offset == Offset(0))
    }

    pub fn saved_quorum_state(&self) -> &QuorumState {
        &self.saved
    }

    pub fn newest_snapshot(&self) -> Option<OffsetAndEpoch> {
        self.snapshots.keys().max_by_key(|id| id.offset).copied()
    }

    /// Returns the content of a complete snapshot.
    pub fn snapshot(&self, id: OffsetAndEpoch) -> Option<&Bytes> {
        self.snapshots.get(&id)
    }

    /// Returns the content of a fetched snapshot, before [`Log::install_snapshot`] makes it the start of the log.
    pub fn fetched_snapshot(&self) -> Bytes {
        self.part.clone().freeze()
    }

    /// Reads a part of a snapshot, like [`kraftd::log::snapshot_file::read`].
    pub fn read_snapshot(
        &self,
        id: OffsetAndEpoch,
        position: u64,
        max_bytes: usize,
    ) -> Result<Bytes, LogError> {
        let bytes = self
            .snapshots
            .get(&id)
            .ok_or(LogError::SnapshotNotFound(id))?;
        let from = (position as usize).min(bytes.len());
        Ok(bytes.slice(from..bytes.len().min(from.saturating_add(max_bytes))))
    }

    /// Writes a whole snapshot, like [`kraftd::log::snapshot_file::write`], and returns its length.
    pub fn write_snapshot(
        &mut self,
        id: OffsetAndEpoch,
        batches: impl IntoIterator<Item = Bytes>,
    ) -> Result<u64, LogError> {
        self.begin()?;
        let mut bytes = BytesMut::new();
        batches
            .into_iter()
            .for_each(|batch| bytes.extend_from_slice(&batch));
        let length = bytes.len() as u64;
        self.snapshots.insert(id, bytes.freeze());
        self.end_write()?;
        Ok(length)
    }
}

impl Log for MemoryLog {
    fn append(&mut self, batch: &RecordBatch) -> Result<(), LogError> {
        assert_eq!(
            batch.base_offset(),
            self.end(),
            "batches follow each other without a gap"
        );
        self.batches.push(batch.clone());
        Ok(())
    }

    fn sync(&mut self) -> Result<Offset, LogError> {
        self.begin()?;
        if self
            .failure
            .take_if(|failure| *failure == Failure::Sync)
            .is_some()
        {
            self.durable_before_failure = Some(self.synced);
            return Err(failed("cannot sync"));
        }
        self.synced = self.batches.len();
        self.end_write()?;
        Ok(self.end())
    }

    fn truncate(&mut self, end: Offset) -> Result<(), LogError> {
        self.begin()?;
        let kept = self
            .batches
            .partition_point(|batch| batch.base_offset() < end);
        if self.acknowledged.offset > end {
            self.acknowledged = self.id_of_end(end);
        }
        let cut = self.batches.split_off(kept);
        if !cut.is_empty() {
            self.cut = Some((end, cut));
        }
        self.rotten.retain(|index| *index < kept);
        self.synced = self.batches.len();
        self.end_write()
    }

    fn save_quorum_state(&mut self, state: &QuorumState) -> Result<(), LogError> {
        self.begin()?;
        if state.standing == Standing::Sound && self.saved.standing != Standing::Sound {
            self.acknowledged = self.id_of_end(self.synced_end());
            (self.committed_end, self.noted_committed_end) = (Offset(0), Offset(0));
        }
        self.saved = state.clone();
        self.save_acknowledged()
    }

    fn note_committed(&mut self, end: Offset) {
        self.noted_committed_end = end;
    }

    fn save_acknowledged(&mut self) -> Result<(), LogError> {
        self.begin()?;
        self.committed_end = self.committed_end.max(self.noted_committed_end);
        if self.synced_end() >= self.acknowledged.offset {
            self.acknowledged = self.id_of_end(self.synced_end());
        }
        self.end_write()
    }

    fn read(&mut self, from: Offset, max_bytes: usize) -> Result<Vec<RecordBatch>, LogError> {
        if from >= self.end() || from < self.start.offset {
            return Ok(Vec::new());
        }
        let first = self
            .batches
            .partition_point(|batch| batch.end_offset() <= from);
        let mut size = 0;
        let fits = |batch: &&RecordBatch| {
            size += batch.bytes().len();
            size <= max_bytes
        };
        let count = self.batches[first..].iter().take_while(fits).count().max(1);
        Ok(self.batches[first..first + count].to_vec())
    }

    fn write_snapshot_chunk(
        &mut self,
        _id: OffsetAndEpoch,
        position: u64,
        bytes: &[u8],
    ) -> Result<(), LogError> {
        self.begin()?;
        self.part.truncate(position as usize);
        self.part.extend_from_slice(bytes);
        self.end_write()
    }

    fn install_snapshot(&mut self, id: OffsetAndEpoch) -> Result<u64, LogError> {
        self.begin()?;
        let bytes = mem::take(&mut self.part).freeze();
        let length = bytes.len() as u64;
        self.snapshots.insert(id, bytes);
        self.begin_after(id);
        self.acknowledged = id;
        self.end_write()?;
        Ok(length)
    }

    fn drop_prefix(&mut self, start: OffsetAndEpoch) -> Result<(), LogError> {
        self.begin()?;
        let dropped = self
            .batches
            .partition_point(|batch| batch.base_offset() < start.offset);
        self.batches.drain(..dropped);
        self.synced -= dropped.min(self.synced);
        self.rotten = self
            .rotten
            .iter()
            .filter_map(|index| index.checked_sub(dropped))
            .collect();
        self.durable_before_failure = self
            .durable_before_failure
            .map(|from| from.saturating_sub(dropped));
        if start.offset > self.start.offset {
            self.start = start;
            self.cut.take_if(|(end, _)| *end < start.offset);
        }
        self.snapshots.retain(|id, _| id.offset >= start.offset);
        self.end_write()
    }
}

/// Returns the records about the voters in the content of a snapshot. There are none if they are static.
pub fn voters_in(mut snapshot: Bytes) -> Vec<ControlRecord> {
    let first = RecordBatch::split_off(&mut snapshot).ok().flatten();
    let records = first.and_then(|first| first.voter_records().ok());
    let records = records.unwrap_or_default().into_iter();
    records.map(|(_, record)| record).collect()
}
