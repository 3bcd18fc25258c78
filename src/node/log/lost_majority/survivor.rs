//! What is left of a log: the directory of a controller or of a broker, a copy of one, or a backup. Nothing in it is
//! changed.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
    thread,
};

use kraftd_protocol::{
    Epoch, NodeId, Offset, OffsetAndEpoch, ReplicaKey, Uuid,
    control_records::{ControlRecord, VotersRecord},
    features::{METADATA_VERSION, MetadataVersion},
    record_batch::RecordBatch,
    records::MetadataRecord,
};
use kraftd_raft::stored::{Origin, QuorumState};

use crate::log::{
    LogError,
    backup::Header,
    kafka::{
        is_java_log,
        java_log::{self, JavaLog},
    },
    loss::{epoch_mismatch, too_short},
    meta_properties,
    reader::{self, LogReader},
    snapshot_file,
    switch::share_snapshots,
    voter_state::VoterState,
};

/// `ZkMigrationState.MIGRATION` and `PRE_MIGRATION`.
const MIGRATING: [i8; 2] = [1, 2];

/// The part of a log that can be read.
#[derive(Clone, Debug, Default)]
pub struct Survivor {
    /// The directory with the log and its snapshots, or the file of a backup.
    pub dir: PathBuf,
    pub is_backup: bool,
    /// Whether that backup is an exact copy of a stopped cluster on ZooKeeper.
    pub is_import: bool,
    /// The replica that has written the directory, if a file there names it.
    pub owner: Option<ReplicaKey>,
    pub cluster_id: Option<String>,
    /// Only the directories of kraftd have the id of their history.
    pub origin: Origin,
    /// The newest epoch that the node knew.
    pub epoch: Epoch,
    /// Snapshot with which the log begins, or zero.
    pub start: OffsetAndEpoch,
    pub end: OffsetAndEpoch,
    /// The snapshots from `start` on.
    pub snapshots: Vec<OffsetAndEpoch>,
    /// Everything before this offset was committed, as far as the node knew. It may be beyond the end of a damaged log.
    pub committed_end: Offset,
    /// The epochs from `start` on, each with the offset of its first record.
    pub(super) epochs: Vec<(Epoch, Offset)>,
    /// When each of these epochs began, in milliseconds since 1970. Voters from a backup use epochs a second time.
    pub(super) began_ms: BTreeMap<Epoch, i64>,
    /// The end of the first record of the newest epoch with metadata. A leader writes metadata only when that record is
    /// committed. Java's nodes do not save what is committed.
    pub(super) led_end: Offset,
    /// Whether `kraftd recover` has begun the newest epoch of a static quorum. A leader begins with a control record.
    pub is_recovered: bool,
    /// When the last record was written, in milliseconds since 1970.
    pub last_record_ms: Option<i64>,
    /// The newest voters in the log. `None` if they are static.
    pub voters: Option<VotersRecord>,
    /// The newest metadata.version in the log.
    pub metadata_version: Option<MetadataVersion>,
    /// The levels of the other features.
    pub features: BTreeMap<String, i16>,
    /// Whether the log ends during a migration from ZooKeeper (KIP-866).
    pub is_migrating: bool,
    /// The registered brokers.
    pub brokers: BTreeSet<NodeId>,
    pub topics: usize,
    /// The first producer id that no broker has got.
    pub next_producer_id: i64,
    /// Whether the log ends within a metadata transaction.
    pub(super) ends_in_transaction: bool,
    /// Why records are missing that the node had acknowledged, or `None` if the log is whole.
    pub loss: Option<String>,
}

impl Survivor {
    /// Reads a log. `dir` is `__cluster_metadata-0`, its parent directory, or a backup. Fails if there is no log that
    /// can be read.
    pub fn read(dir: &Path) -> Result<Survivor, LogError> {
        if dir.is_file() {
            return Survivor::read_backup(dir);
        }
        // raft-engine caches what a thread has read, so each log gets a thread of its own.
        let read = || read(&reader::metadata_directory(dir));
        let read = thread::scope(|scope| scope.spawn(read).join());
        read.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }

    pub fn has_records(&self) -> bool {
        self.end.offset > Offset(0)
    }

    /// Passes all batches that make up the metadata to a function: those of the first snapshot, and then those of the
    /// log.
    pub fn replay(&self, mut each: impl FnMut(RecordBatch) + Send) -> Result<(), LogError> {
        if self.start.offset > Offset(0) {
            let mut snapshot = match self.is_backup {
                true => snapshot_file::batches_of(&self.dir)?,
                false => snapshot_file::batches(&self.dir, self.start)?,
            };
            snapshot.try_for_each(|batch| batch.map(&mut each))?;
        }
        let read = thread::scope(|scope| scope.spawn(|| self.for_each_batch(each)).join());
        read.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }

    /// Passes the batches from `start` to `end` to a function. To be called in a thread that reads no other log.
    pub(super) fn for_each_batch(&self, each: impl FnMut(RecordBatch)) -> Result<(), LogError> {
        if self.is_backup {
            return Ok(());
        }
        match is_java_log(&self.dir)? {
            true => self.pass_on(java_log::read(&self.dir)?.batches(), each),
            false => self.pass_on(reader::open(&self.dir)?.into_iter().flatten(), each),
        }
    }

    fn pass_on(
        &self,
        mut batches: impl Iterator<Item = Result<RecordBatch, LogError>>,
        mut each: impl FnMut(RecordBatch),
    ) -> Result<(), LogError> {
        let mut next = self.start.offset;
        while next < self.end.offset {
            let batch = batches.next().transpose()?;
            let batch = batch.filter(|batch| batch.base_offset() == next);
            let batch = batch.ok_or_else(|| {
                let dir = self.dir.display();
                LogError::Refused(format!(
                    "{dir} has changed while it was read. Nothing was changed here"
                ))
            })?;
            next = batch.end_offset();
            each(batch);
        }
        Ok(())
    }

    fn begin_at(&mut self, snapshot: OffsetAndEpoch) -> Result<(), LogError> {
        (self.start, self.end) = (snapshot, snapshot);
        (self.voters, self.ends_in_transaction) = (None, false);
        self.brokers.clear();
        self.topics = 0;
        self.epochs.clear();
        if snapshot.offset > Offset(0) {
            self.last_record_ms = snapshot_file::timestamp_ms(&self.dir, snapshot);
            let voters = snapshot_file::voters(&self.dir, snapshot)?;
            self.take_voters(voters);
            for batch in snapshot_file::batches(&self.dir, snapshot)? {
                self.take_metadata(&batch?);
            }
        }
        Ok(())
    }

    pub(super) fn take_metadata(&mut self, batch: &RecordBatch) {
        if !batch.is_control() {
            for (_, record) in batch.each_metadata_record().flatten() {
                match record {
                    MetadataRecord::ProducerIds(ids) => {
                        self.next_producer_id = ids.next_producer_id
                    }
                    MetadataRecord::FeatureLevel(it) if it.name == METADATA_VERSION => {
                        self.metadata_version = Some(MetadataVersion(it.feature_level));
                    }
                    MetadataRecord::FeatureLevel(it) => {
                        self.features.insert(it.name, it.feature_level);
                    }
                    MetadataRecord::ZkMigrationState(it) => {
                        self.is_migrating = MIGRATING.contains(&it.zk_migration_state);
                    }
                    MetadataRecord::RegisterBroker(it) => {
                        self.brokers.insert(it.broker_id);
                    }
                    MetadataRecord::UnregisterBroker(it) => {
                        self.brokers.remove(&it.broker_id);
                    }
                    MetadataRecord::Topic(_) => self.topics += 1,
                    MetadataRecord::RemoveTopic(_) => self.topics = self.topics.saturating_sub(1),
                    MetadataRecord::BeginTransaction(_) => self.ends_in_transaction = true,
                    MetadataRecord::EndTransaction(_) | MetadataRecord::AbortTransaction(_) => {
                        self.ends_in_transaction = false;
                    }
                    _ => {}
                }
            }
        }
    }

    /// Only committed records are in snapshots.
    fn take_snapshots(&mut self, snapshots: Vec<OffsetAndEpoch>) {
        self.committed_end = snapshots.last().map_or(Offset(0), |newest| newest.offset);
        self.snapshots = snapshots;
    }

    fn take_voters(&mut self, records: impl IntoIterator<Item = ControlRecord>) {
        for record in records {
            if let ControlRecord::KRaftVoters(voters) = record {
                self.voters = Some(voters);
            }
        }
    }

    /// Reads batches up to the first that is damaged, and returns what is wrong with it.
    fn take_batches(
        &mut self,
        batches: impl Iterator<Item = Result<RecordBatch, LogError>>,
    ) -> Result<Option<String>, LogError> {
        for batch in batches {
            let batch = match batch {
                Err(LogError::Corrupt { reason, .. }) => return Ok(Some(reason)),
                batch => batch?,
            };
            if batch.base_offset() != self.end.offset || batch.epoch() < self.end.epoch {
                let (base, end) = (batch.base_offset(), self.end.offset);
                return Ok(Some(format!(
                    "a batch at offset {base} follows offset {end}"
                )));
            }
            let Ok(voters) = batch.voter_records() else {
                return Ok(Some(format!(
                    "the batch at offset {} cannot be read",
                    self.end.offset
                )));
            };
            self.take_voters(voters.into_iter().map(|(_, record)| record));
            self.take_metadata(&batch);
            self.take_epoch(&batch);
            self.last_record_ms = Some(batch.timestamp_ms());
            self.end = batch.end();
        }
        Ok(None)
    }

    fn take_epoch(&mut self, batch: &RecordBatch) {
        if batch.epoch() > self.end.epoch {
            self.epochs.push((batch.epoch(), batch.base_offset()));
            self.began_ms.insert(batch.epoch(), batch.timestamp_ms());
            self.is_recovered = !batch.is_control();
        }
        if let (false, Some((_, first))) = (batch.is_control(), self.epochs.last()) {
            self.led_end = first.plus(1);
        }
    }

    fn take_state(&mut self, state: QuorumState) {
        self.epoch = state.epoch.max(self.end.epoch);
        self.origin = state.origin;
        self.loss = self
            .loss
            .take()
            .or(state.standing.loss().map(str::to_owned));
    }
}

fn read(dir: &Path) -> Result<Survivor, LogError> {
    // A node that has not run yet has no directory for the log.
    let mut places = [Some(dir), dir.parent()].into_iter().flatten();
    let properties = places.find_map(|place| meta_properties::read(place).ok()?);
    let mut survivor = Survivor {
        dir: dir.to_owned(),
        owner: properties.as_ref().map(|properties| ReplicaKey {
            id: properties.node_id,
            directory_id: properties.directory_id.unwrap_or(Uuid::ZERO),
        }),
        cluster_id: properties.map(|properties| properties.cluster_id),
        ..Default::default()
    };
    match is_java_log(dir)? {
        true => survivor.read_java(java_log::read(dir)?)?,
        false => survivor.read_kraftd()?,
    }
    Ok(survivor)
}

impl Survivor {
    fn read_backup(path: &Path) -> Result<Survivor, LogError> {
        let refuse = |reason: &str| LogError::Refused(format!("{} {reason}", path.display()));
        let header = Header::read(path)?;
        let label = header.label().ok_or_else(|| {
            refuse("is not a file of `kraftd backup`. Specify a backup, or the directory of a node")
        })?;
        let mut survivor = Survivor {
            dir: path.to_owned(),
            is_backup: true,
            is_import: header.is_import(),
            cluster_id: label.cluster_id,
            epoch: label.id.epoch,
            start: label.id,
            end: label.id,
            ..Default::default()
        };
        let mut has_footer = false;
        let damaged = || refuse("is damaged or incomplete. Use another backup");
        for batch in snapshot_file::batches_of(path)? {
            let batch = batch.map_err(|_| damaged())?;
            let control = batch.is_control().then(|| batch.control_records());
            let control = control
                .transpose()
                .map_err(|_| damaged())?
                .unwrap_or_default();
            has_footer = matches!(control.last(), Some(ControlRecord::SnapshotFooter(_)));
            survivor.take_voters(control);
            survivor.take_metadata(&batch);
            survivor.last_record_ms = Some(batch.timestamp_ms());
        }
        survivor.take_snapshots(vec![label.id]);
        has_footer.then_some(survivor).ok_or_else(damaged)
    }

    /// Gives the directory `new` the snapshots of this log.
    pub(super) fn share_snapshots(&self, new: &Path) -> Result<(), LogError> {
        if !self.is_backup {
            return share_snapshots(&self.dir, new, &self.snapshots);
        }
        let copied = fs::copy(&self.dir, snapshot_file::path(new, self.start));
        copied.map_err(LogError::io("cannot copy", &self.dir))?;
        snapshot_file::check(new, self.start)
    }

    fn read_java(&mut self, java: JavaLog) -> Result<(), LogError> {
        self.begin_at(java.start)?;
        let damage = self.take_batches(java.batches())?;
        self.loss = java.loss().map(str::to_owned).or(damage);
        self.take_snapshots(java.snapshots);
        self.take_state(java.quorum_state);
        Ok(())
    }

    fn read_kraftd(&mut self) -> Result<(), LogError> {
        let saved = VoterState::read(&self.dir)?;
        let acknowledged = saved.as_ref().map(VoterState::acknowledged_end);
        let acknowledged = acknowledged.unwrap_or_default();
        let mut found = OffsetAndEpoch::default();
        let snapshots = java_log::read_snapshots(&self.dir)?.whole;
        let (log, mut damage) = match reader::open(&self.dir) {
            Err(LogError::Corrupt { reason, .. }) => (None, Some(reason)),
            opened => (opened?, None),
        };
        let start = log.as_ref().and_then(LogReader::start).unwrap_or_default();
        if start.offset == Offset(0) || snapshots.contains(&start) {
            self.begin_at(start)?;
            let batches = log.into_iter().flatten().inspect(|batch| {
                if let Ok(batch) = batch
                    && batch.base_offset() < acknowledged.offset
                {
                    (found.offset, found.epoch) = (acknowledged.offset, batch.epoch());
                }
            });
            damage = damage.or(self.take_batches(batches)?);
        } else {
            damage = Some(format!(
                "snapshot {start}, which precedes the log, is missing or corrupt"
            ));
        }
        if let Some(newest) = snapshots.last().filter(|newest| **newest > self.end) {
            self.begin_at(*newest)?;
        }
        let is_kept = |id: &OffsetAndEpoch| self.start <= *id && *id <= self.end;
        self.take_snapshots(snapshots.into_iter().filter(is_kept).collect());
        self.loss = damage
            .or_else(|| too_short(self.end.offset, acknowledged.offset))
            .or_else(|| epoch_mismatch(found, acknowledged));
        match saved {
            Some(saved) => {
                self.owner = Some(saved.owner());
                self.committed_end = self.committed_end.max(saved.committed_end());
                self.take_state(saved.quorum_state());
            }
            None => {
                let reason = || Some("the file voter-state is missing or corrupt".to_owned());
                self.loss = self.loss.take().or_else(reason);
                self.epoch = self.end.epoch;
            }
        }
        Ok(())
    }
}
