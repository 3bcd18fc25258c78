//! The file `voter-state`, which holds what a voter must not forget. It is kept apart from the log, so that any
//! loss in the log is noticed (Protocol-Aware Recovery, FAST '18).
//!
//! When a loss in the log is detected, it is saved here before anything else is done. Otherwise the next start
//! would take a truncated log for an intact one. Only raft ends this state, by saving [`Standing::Sound`].
//!
//! The end of what the voter has acknowledged is written with every vote, after 50 ms without work, every second under
//! load, and at a clean stop. Another thread syncs it, unless it comes with a vote. So a commit needs only one sync,
//! and that end is at most a second and a sync behind. It decreases only when a leader overrules records, and then
//! before the log is truncated.

mod background;
mod slot;

use std::{
    fs::{self, File, OpenOptions},
    io::{self, Write},
    os::unix::fs::{FileExt, OpenOptionsExt},
    path::{Path, PathBuf},
    sync::Arc,
};

use kraftd_protocol::{Epoch, NodeId, Offset, OffsetAndEpoch, ReplicaKey, Uuid};
use kraftd_raft::stored::{Origin, Parent, QuorumState, Standing};
use tracing::debug;

pub(crate) use self::background::BackgroundSync;
use self::slot::{NewerLog, ParentHistory, Replica, SLOT_BYTES, SLOTS, Slot, encode, read_newest};
use super::{
    LogError,
    durable::{self, OWNER_ONLY},
    kafka::state_files,
    meta_properties,
};

/// Maximum length of the saved reason for a loss.
const MAX_REASON_CHARS: usize = 500;
/// Maximum number of saved voters. It matters only whether there are one, two or more.
const MAX_VOTERS: usize = 16;
/// Up to format 4, this reason for a loss stood for [`Standing::FoundedAgain`].
const FOUNDED_AGAIN_IN_FORMAT_4: &str =
    "this node was formatted as the only voter, but an older quorum has the same cluster id";
pub(super) const NAME: &str = "voter-state";

impl Slot {
    /// Fails unless this node wrote the slot in this directory. A directory that has no id yet will
    /// get a new one, which no existing file can have.
    fn check_usable(
        &self,
        path: &Path,
        node_id: NodeId,
        directory_id: Option<Uuid>,
    ) -> Result<(), LogError> {
        let is_of_directory = directory_id
            .is_some_and(|id| self.directory_id == id.0 || self.next_directory_id == id.0);
        if self.node_id == node_id.0 && is_of_directory {
            return Ok(());
        }
        let if_own = match self.owner() {
            Some(owner) if owner.id == node_id => format!(
                " If only meta.properties is new, and the log is this node's latest, set directory.id={} in {}.",
                owner.directory_id,
                meta_properties::path(path.ancestors().nth(2).unwrap_or(path)).display()
            ),
            Some(_) | None => String::new(),
        };
        Err(LogError::Refused(format!(
            "{} was written by node {} in another directory (directory.id), not by node {node_id} in \
             this one. Give this node the directory it was formatted with, or format an empty one.{if_own}",
            path.display(),
            self.node_id,
        )))
    }

    fn owner(&self) -> Option<ReplicaKey> {
        Some(ReplicaKey {
            id: NodeId(self.node_id),
            directory_id: Uuid(self.directory_id[..].try_into().ok()?),
        })
    }
}

/// What the file says about a log without reading that.
pub struct Summary {
    pub owner: Option<ReplicaKey>,
    /// If this is false, the log may still have some.
    pub has_records: bool,
    pub has_voters_in_log: bool,
}

/// Returns `None` if `dir` has no such file that can be read.
pub fn summary(dir: &Path) -> Option<Summary> {
    let VoterState { slot, .. } = VoterState::read(dir).ok()??;
    Some(Summary {
        owner: slot.owner(),
        has_records: slot.acknowledged_end > 0,
        has_voters_in_log: !slot.voters.is_empty(),
    })
}

/// Fails if there is a file that [`VoterState::open`] would refuse. Writes nothing.
pub(super) fn check_usable(
    dir: &Path,
    node_id: NodeId,
    directory_id: Option<Uuid>,
) -> Result<(), LogError> {
    match VoterState::read(dir)? {
        Some(state) => state.slot.check_usable(&state.path, node_id, directory_id),
        None => Ok(()),
    }
}

/// Returns whether the file says that this replica is one of at most two voters in the log.
pub(super) fn is_irreplaceable(dir: &Path, own: ReplicaKey) -> Result<bool, LogError> {
    let is_one_of_few = |state: VoterState| {
        let voters = &state.slot.voters;
        voters.len() <= 2 && voters.contains(&Replica::of(&own))
    };
    Ok(VoterState::read(dir)?.is_some_and(is_one_of_few))
}

/// The open file, and its newest content.
pub(super) struct VoterState {
    file: Arc<File>,
    path: PathBuf,
    slot: Slot,
    pub(super) background: Option<BackgroundSync>,
}

/// Returns whether the file exists, which means that a node has run in this directory.
pub(super) fn exists(dir: &Path) -> bool {
    dir.join(NAME).exists()
}

impl VoterState {
    fn new(file: File, path: PathBuf, slot: Slot) -> VoterState {
        VoterState {
            file: Arc::new(file),
            path,
            slot,
            background: None,
        }
    }

    /// Reads the file, which may belong to any node. Returns `None` if it is missing, or if nothing in it can be read.
    pub(super) fn read(dir: &Path) -> Result<Option<VoterState>, LogError> {
        let path = dir.join(NAME);
        let file = match File::open(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            opened => opened.map_err(LogError::io("cannot open", &path))?,
        };
        let newest = read_newest(&file).map_err(LogError::io("cannot read", &path))?;
        Ok(newest.map(|slot| VoterState::new(file, path, slot)))
    }

    /// Opens the file, or creates it if it is missing. If it is missing although the log
    /// `has_records`, that counts as a loss.
    pub(super) fn open(
        dir: &Path,
        node_id: NodeId,
        directory_id: Uuid,
        has_records: bool,
    ) -> Result<VoterState, LogError> {
        let path = dir.join(NAME);
        let fresh = |loss: &str| Slot {
            sequence: 1,
            node_id: node_id.0,
            directory_id: directory_id.0.to_vec(),
            loss: loss.to_owned(),
            ..Default::default()
        };
        let file = match OpenOptions::new().read(true).write(true).open(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let loss = match has_records {
                    true => "the log has records, but the file voter-state is missing",
                    false => "",
                };
                return create(path, fresh(loss));
            }
            opened => opened.map_err(LogError::io("cannot open", &path))?,
        };
        durable::settle(&file).map_err(LogError::io("cannot sync", &path))?;
        let newest = read_newest(&file).map_err(LogError::io("cannot read", &path))?;
        let Some(slot) = newest else {
            return create(path, fresh("the file voter-state is corrupt"));
        };
        slot.check_usable(&path, node_id, Some(directory_id))?;
        let mut state = VoterState::new(file, path, slot);
        if state.slot.directory_id != directory_id.0 {
            // A crash came after the new id was written to `meta.properties`.
            state.take_directory_id(directory_id, OffsetAndEpoch::default())?;
        }
        Ok(state)
    }

    /// Returns the directory id that a crash has kept this replica from taking.
    pub(super) fn next_directory_id(&self) -> Option<Uuid> {
        self.slot
            .next_directory_id
            .as_slice()
            .try_into()
            .ok()
            .map(Uuid)
    }

    /// Saves the directory id that this replica is about to take.
    pub(super) fn save_next_directory_id(&mut self, id: Uuid) -> Result<(), LogError> {
        self.slot.next_directory_id = id.0.to_vec();
        self.write()
    }

    /// Makes this the state of a new replica, whose log reaches `end`.
    pub(super) fn take_directory_id(
        &mut self,
        id: Uuid,
        end: OffsetAndEpoch,
    ) -> Result<(), LogError> {
        self.slot.directory_id = id.0.to_vec();
        self.slot.next_directory_id.clear();
        // A damaged log may have other records in the place of committed ones.
        self.slot.committed_end = 0;
        self.set_acknowledged_end(end);
        self.save(&self.quorum_state().of_new_replica(), end)
    }

    pub(super) fn quorum_state(&self) -> QuorumState {
        let id = |bytes: &[u8]| bytes.try_into().map_or(Uuid::ZERO, Uuid);
        let at = |epoch, end| OffsetAndEpoch {
            epoch: Epoch(epoch),
            offset: Offset(end),
        };
        let parent = self.slot.parent.as_ref().map(|it| Parent {
            id: id(&it.id),
            end: at(it.epoch, it.end),
        });
        let newer_logs = self.slot.newer_logs.iter();
        let newer_logs = newer_logs.map(|it| (NodeId(it.node_id), at(it.epoch, it.end)));
        QuorumState {
            epoch: Epoch(self.slot.epoch),
            voted: self.slot.voted.as_ref().map(Replica::key),
            leader: self.slot.leader.map(NodeId),
            standing: self.standing(),
            voters: self.slot.voters.iter().map(Replica::key).collect(),
            origin: Origin::new(id(&self.slot.history_id), self.slot.has_run_alone),
            parent,
            newer_logs: newer_logs.collect(),
        }
    }

    /// Returns the replica to which the file belongs.
    pub(super) fn owner(&self) -> ReplicaKey {
        let directory_id = self.slot.directory_id.as_slice().try_into();
        ReplicaKey {
            id: NodeId(self.slot.node_id),
            directory_id: directory_id.map_or(Uuid::ZERO, Uuid),
        }
    }

    fn has_loss(&self) -> bool {
        !self.slot.loss.is_empty()
    }

    /// Returns whether the next start would find the file that this process writes.
    pub(super) fn is_in_place(&self) -> Result<bool, LogError> {
        durable::is_in_place(&self.file, &self.path)
            .map_err(LogError::io("cannot stat", &self.path))
    }

    /// Returns the end of the acknowledged part of the log, with the epoch of the record
    /// before it if that is known.
    pub(super) fn acknowledged_end(&self) -> OffsetAndEpoch {
        OffsetAndEpoch {
            offset: Offset(self.slot.acknowledged_end),
            epoch: self.slot.acknowledged_epoch.map_or(Epoch::NONE, Epoch),
        }
    }

    /// Returns the offset before which everything was committed when the file was last written.
    pub(super) fn committed_end(&self) -> Offset {
        Offset(self.slot.committed_end)
    }

    /// Notes what is committed, for the next write.
    pub(super) fn note_committed(&mut self, end: Offset) {
        self.slot.committed_end = end.0.max(self.slot.committed_end);
    }

    fn set_acknowledged_end(&mut self, end: OffsetAndEpoch) {
        self.slot.acknowledged_end = end.offset.0;
        self.slot.acknowledged_epoch = end.epoch.known().map(|epoch| epoch.0);
    }

    fn standing(&self) -> Standing {
        match (self.slot.loss.as_str(), self.slot.was_sound) {
            _ if self.slot.is_founded_again => Standing::FoundedAgain,
            (FOUNDED_AGAIN_IN_FORMAT_4, _) => Standing::FoundedAgain,
            ("", true) => Standing::Sound,
            ("", false) => Standing::Blank,
            (loss, _) => Standing::Amnesiac(loss.to_owned()),
        }
    }

    /// Saves that the log has lost records which this voter had acknowledged.
    pub(super) fn save_loss(&mut self, reason: &str) -> Result<(), LogError> {
        self.slot.loss = shorten(reason);
        self.write()
    }

    /// Saves the quorum state, and that the log reaches `end`.
    pub(super) fn save(
        &mut self,
        state: &QuorumState,
        end: OffsetAndEpoch,
    ) -> Result<(), LogError> {
        self.set_quorum_state(state, end);
        self.save_acknowledged(end)
    }

    /// Like [`VoterState::save`], but leaves the sync to the background, if there is one.
    pub(super) fn save_soon(
        &mut self,
        state: Option<&QuorumState>,
        end: OffsetAndEpoch,
    ) -> Result<(), LogError> {
        if let Some(state) = state {
            self.set_quorum_state(state, end);
        }
        self.raise_acknowledged_end(end);
        self.write_next_slot()?;
        let begun = match &mut self.background {
            Some(background) => background.begin(self.file.clone()),
            None => self.file.sync_data(),
        };
        begun.map_err(LogError::io("cannot write", &self.path))
    }

    /// Returns whether a sync runs in the background. Fails if it has failed.
    pub(super) fn is_syncing(&mut self) -> Result<bool, LogError> {
        let runs = self
            .background
            .as_mut()
            .map_or(Ok(false), BackgroundSync::runs);
        runs.map_err(LogError::io("cannot write", &self.path))
    }

    pub(super) fn await_sync(&mut self) -> Result<(), LogError> {
        let synced = self
            .background
            .as_mut()
            .map_or(Ok(()), BackgroundSync::wait);
        synced.map_err(LogError::io("cannot write", &self.path))
    }

    fn set_quorum_state(&mut self, state: &QuorumState, end: OffsetAndEpoch) {
        self.slot.epoch = state.epoch.0;
        self.slot.voted = state.voted.as_ref().map(Replica::of);
        let voters = state.voters.iter().take(MAX_VOTERS);
        self.slot.voters = voters.map(Replica::of).collect();
        self.slot.leader = state.leader.map(|leader| leader.0);
        self.slot.history_id = state
            .origin
            .id()
            .map(|id| id.0.to_vec())
            .unwrap_or_default();
        self.slot.has_run_alone = state.origin.is_alone();
        self.slot.parent = state.parent.map(|it| ParentHistory {
            id: it.id.0.to_vec(),
            epoch: it.end.epoch.0,
            end: it.end.offset.0,
        });
        let newer_logs = state.newer_logs.iter().map(|(id, end)| NewerLog {
            node_id: id.0,
            epoch: end.epoch.0,
            end: end.offset.0,
        });
        self.slot.newer_logs = newer_logs.collect();
        match &state.standing {
            Standing::Sound => {
                if self.standing() != Standing::Sound {
                    // The log has been copied from the quorum again, so what was acknowledged
                    // before the loss no longer counts.
                    self.set_acknowledged_end(end);
                }
                if self.has_loss() {
                    // The quorum may have restarted with a shorter log.
                    self.slot.committed_end = 0;
                }
                self.slot.was_sound = true;
            }
            Standing::Blank => self.slot.was_sound = false,
            Standing::Amnesiac(_) | Standing::FoundedAgain => {}
        }
        self.slot.loss = shorten(state.standing.loss().unwrap_or_default());
        self.slot.is_founded_again = state.standing == Standing::FoundedAgain;
    }

    /// Saves that the log reaches `end`. This never lowers the acknowledged end, even while the
    /// log of a voter that has lost records is shorter.
    pub(super) fn save_acknowledged(&mut self, end: OffsetAndEpoch) -> Result<(), LogError> {
        self.raise_acknowledged_end(end);
        self.write()
    }

    fn raise_acknowledged_end(&mut self, end: OffsetAndEpoch) {
        if end.offset >= self.acknowledged_end().offset {
            self.set_acknowledged_end(end);
        }
    }

    /// Lowers the acknowledged end to `end`, because a leader has overruled the records after it, so they were
    /// never committed. Must be called before the log is truncated, or a crash in between would look like a loss.
    pub(super) fn lower_acknowledged_end(&mut self, end: OffsetAndEpoch) -> Result<(), LogError> {
        let acknowledged = self.acknowledged_end();
        if acknowledged.offset < end.offset || acknowledged == end {
            return Ok(());
        }
        self.set_acknowledged_end(end);
        self.write()
    }

    /// Writes Kafka's own `quorum-state` file beside ours, for people and tools. Nothing reads it back, so scripts
    /// may delete it, and a failure to write it is ignored.
    pub(super) fn write_kafka_quorum_state(&self, dir: &Path) {
        let text = state_files::quorum_state_text(&self.quorum_state(), false);
        let temporary = dir.join("quorum-state.tmp");
        let mut options = File::options();
        options.write(true).create(true).truncate(true);
        let shown = options
            .mode(OWNER_ONLY)
            .open(&temporary)
            .and_then(|mut file| file.write_all(text.as_bytes()))
            .and_then(|()| fs::rename(&temporary, dir.join(state_files::QUORUM_STATE)));
        if let Err(error) = shown {
            debug!("quorum-state, which only tools read, was not written: {error}");
        }
    }

    fn write(&mut self) -> Result<(), LogError> {
        self.write_next_slot()?;
        self.file
            .sync_data()
            .map_err(LogError::io("cannot write", &self.path))
    }

    fn write_next_slot(&mut self) -> Result<(), LogError> {
        // The other slot must be durable, or a power cut could tear both.
        self.await_sync()?;
        self.slot.sequence += 1;
        let at = self.slot.sequence % SLOTS * SLOT_BYTES;
        self.file
            .write_all_at(&encode(&self.slot), at)
            .map_err(LogError::io("cannot write", &self.path))
    }
}

/// Creates the file with its first content. Durable on return; a crash never leaves a part of it.
fn create(path: PathBuf, slot: Slot) -> Result<VoterState, LogError> {
    let temporary = path.with_extension("tmp");
    durable::write(&temporary, &path, OWNER_ONLY, |file| {
        (0..SLOTS).try_for_each(|_| file.write_all(&encode(&slot)))
    })?;
    let file = OpenOptions::new().read(true).write(true).open(&path);
    let file = file.map_err(LogError::io("cannot open", &path))?;
    Ok(VoterState::new(file, path, slot))
}

fn shorten(reason: &str) -> String {
    reason.chars().take(MAX_REASON_CHARS).collect()
}

#[cfg(test)]
mod tests {
    use std::{thread, time::Duration};

    use super::{slot::COPY_BYTES, *};

    fn open(dir: &Path) -> VoterState {
        VoterState::open(dir, NodeId(1), Uuid([9; 16]), false).expect("opens")
    }

    fn end(offset: i64) -> OffsetAndEpoch {
        OffsetAndEpoch {
            offset: Offset(offset),
            epoch: Epoch(1),
        }
    }

    fn state(epoch: i32) -> QuorumState {
        let voted = ReplicaKey {
            id: NodeId(2),
            directory_id: Uuid([7; 16]),
        };
        QuorumState {
            epoch: Epoch(epoch),
            voted: Some(voted),
            ..Default::default()
        }
    }

    #[test]
    fn the_newest_state_survives_torn_writes_and_corruption() {
        let dir = tempfile::tempdir().expect("a folder");
        let mut file = open(dir.path());
        assert_eq!(file.quorum_state().standing, Standing::Blank);
        for epoch in 1..=5 {
            file.save(&state(epoch), end(i64::from(epoch)))
                .expect("saves");
        }
        assert_eq!(open(dir.path()).quorum_state(), state(5));
        let rot = |copy: u64| {
            file.file
                .write_all_at(&[0xff; 64], copy * COPY_BYTES as u64)
        };
        // Sequence 6 lies in slot 0: copies 0 and 1.
        rot(0).expect("rots");
        assert_eq!(open(dir.path()).quorum_state(), state(5));
        rot(1).expect("rots");
        assert_eq!(open(dir.path()).quorum_state(), state(4));
        rot(2).expect("rots");
        rot(3).expect("rots");
        let standing = open(dir.path()).quorum_state().standing;
        assert!(matches!(standing, Standing::Amnesiac(_)), "{standing:?}");
    }

    #[test]
    fn no_slot_is_written_while_the_other_is_not_synced() {
        let dir = tempfile::tempdir().expect("a folder");
        let (mut file, (background, sync)) = (open(dir.path()), BackgroundSync::new());
        file.background = Some(background);
        file.save_soon(Some(&state(1)), end(1)).expect("saves");
        assert!(file.is_syncing().expect("no error"));

        let vote = thread::spawn(move || file.save(&state(2), end(2)));
        thread::sleep(Duration::from_millis(100));
        assert_eq!(open(dir.path()).quorum_state(), state(1));

        sync();
        vote.join().expect("no panic").expect("saves");
        assert_eq!(open(dir.path()).quorum_state(), state(2));
    }

    #[test]
    fn a_blank_node_keeps_its_vote_with_a_new_directory_id() {
        let dir = tempfile::tempdir().expect("a folder");
        let (mut file, empty) = (open(dir.path()), OffsetAndEpoch::default());
        let candidate = QuorumState {
            standing: Standing::Blank,
            ..state(1)
        };
        file.save(&candidate, empty).expect("saves");
        file.take_directory_id(Uuid([8; 16]), empty).expect("saves");
        assert_eq!(file.quorum_state(), candidate);
    }

    #[test]
    fn saving_a_state_never_lowers_the_acknowledged_end() {
        let dir = tempfile::tempdir().expect("a folder");
        let mut file = open(dir.path());
        file.save(&state(1), end(50)).expect("saves");
        file.save(&state(2), end(20)).expect("saves");
        assert_eq!(open(dir.path()).acknowledged_end(), end(50));
        file.lower_acknowledged_end(end(30)).expect("withdraws");
        file.lower_acknowledged_end(end(40))
            .expect("withdraws nothing");
        assert_eq!(open(dir.path()).acknowledged_end(), end(30));
    }

    #[test]
    fn a_loss_is_recorded_until_the_voter_has_recovered() {
        let dir = tempfile::tempdir().expect("a folder");
        let mut file = open(dir.path());
        file.save(&state(1), end(50)).expect("saves");
        let long = "gone ".repeat(10_000);
        file.save_loss(&long).expect("saves");
        let mut file = open(dir.path());
        let lost = file.quorum_state();
        assert!(matches!(lost.standing, Standing::Amnesiac(_)));
        file.save(&lost, end(10)).expect("saves");
        let mut file = open(dir.path());
        assert_eq!(file.quorum_state(), lost);
        assert_eq!(file.acknowledged_end(), end(50));
        file.save(&state(2), end(20)).expect("saves");
        let file = open(dir.path());
        assert_eq!(file.quorum_state(), state(2));
        assert_eq!(file.acknowledged_end(), end(20));
    }

    /// `meta.properties` may or may not have the new id when the power fails.
    #[test]
    fn a_new_directory_id_is_adopted_once() {
        let (old, new) = (Uuid([9; 16]), Uuid([8; 16]));
        let dir = tempfile::tempdir().expect("a folder");
        let mut file = open(dir.path());
        file.save(&state(5), end(50)).expect("saves");
        file.save_loss("gone").expect("saves");
        file.save_next_directory_id(new).expect("saves");
        let file = VoterState::open(dir.path(), NodeId(1), old, true).expect("opens");
        assert_eq!(file.next_directory_id(), Some(new));
        let opened = || VoterState::open(dir.path(), NodeId(1), new, true).expect("opens");
        for file in [opened(), opened()] {
            assert_eq!(file.next_directory_id(), None);
            let state = file.quorum_state();
            assert_eq!((state.epoch, state.voted), (Epoch(0), None));
            assert_eq!(state.standing, Standing::Sound);
        }
        let refused = VoterState::open(dir.path(), NodeId(1), old, true);
        assert!(matches!(refused, Err(LogError::Refused(_))));
    }

    #[test]
    fn the_largest_state_fits() {
        let dir = tempfile::tempdir().expect("a folder");
        let ids = |count: usize| (0..count as i32).map(|at| NodeId(i32::MAX - at));
        let directory_id = Uuid([7; 16]);
        let largest = QuorumState {
            standing: Standing::Amnesiac("\u{10ffff}".repeat(MAX_REASON_CHARS)),
            voters: ids(MAX_VOTERS)
                .map(|id| ReplicaKey { id, directory_id })
                .collect(),
            origin: Origin::Alone(Uuid([5; 16])),
            parent: Some(Parent {
                id: Uuid([4; 16]),
                end: end(i64::MAX),
            }),
            newer_logs: ids(kraftd_raft::stored::MAX_NEWER_LOGS)
                .map(|id| (id, end(i64::MAX)))
                .collect(),
            ..state(i32::MAX)
        };
        open(dir.path())
            .save(&largest, end(i64::MAX))
            .expect("saves");
        assert_eq!(open(dir.path()).quorum_state(), largest);
    }

    #[test]
    fn a_founder_that_gave_up_in_format_4_stays_so() {
        let dir = tempfile::tempdir().expect("a folder");
        open(dir.path())
            .save_loss(FOUNDED_AGAIN_IN_FORMAT_4)
            .expect("saves");
        assert_eq!(open(dir.path()).standing(), Standing::FoundedAgain);
    }

    #[test]
    fn the_state_file_of_another_node_is_rejected() {
        let dir = tempfile::tempdir().expect("a folder");
        open(dir.path());
        let other = VoterState::open(dir.path(), NodeId(2), Uuid([9; 16]), false);
        assert!(matches!(other, Err(LogError::Refused(_))));
    }
}
