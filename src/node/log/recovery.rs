//! Decides what a start does with the log that it finds. This file does no I/O: the log on disk
//! ([`super::engine::EngineLog`]) and the simulated log of the tests both perform the steps that [`plan`] returns.

use std::path::Path;

use kraftd_protocol::{
    Offset, OffsetAndEpoch, ReplicaKey, control_records::ControlRecord, record_batch::RecordBatch,
};
use kraftd_raft::stored::{QuorumState, Standing};

use super::{
    Epochs, LogError,
    loss::{self, Loss, Restart, newest_voters},
    snapshot_file,
};

/// How many voters `controller.quorum.voters` lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConfiguredVoters {
    /// The node learns the voters from its log or from the leader.
    None,
    /// No other node has a copy of the log.
    One,
    Several,
}

/// What a start learns from the batches that it can read.
#[derive(Debug)]
pub struct Scan {
    pub epochs: Epochs,
    /// The timestamp of the batch at offset 0.
    pub began_ms: Option<i64>,
    /// See [`kraftd_raft::stored::Recovered::voters`].
    pub voters: Vec<(Offset, ControlRecord)>,
    /// Describes the first batch that cannot be read. The scan ends there.
    pub corruption: Option<String>,
}

impl Scan {
    /// Begins the scan of a log that starts at `start`. `first_voters` are those with which the directory was
    /// formatted, and `snapshot_voters` those in the snapshot before the log.
    pub fn new(
        first_voters: &[ControlRecord],
        start: Offset,
        snapshot_voters: Vec<ControlRecord>,
    ) -> Scan {
        let first = first_voters.iter().map(|it| (Offset::NONE, it.clone()));
        let in_snapshot = snapshot_voters.into_iter().map(|it| (start.plus(-1), it));
        Scan {
            epochs: Epochs::new(),
            began_ms: None,
            voters: first.chain(in_snapshot).collect(),
            corruption: None,
        }
    }

    /// Adds the next batch of the log.
    pub fn push(&mut self, batch: &RecordBatch) {
        let newest = self.epochs.last().map(|(epoch, _)| *epoch);
        if newest.is_none_or(|epoch| epoch < batch.epoch()) {
            self.epochs.push((batch.epoch(), batch.base_offset()));
        }
        if batch.base_offset() == Offset(0) {
            self.began_ms = Some(batch.timestamp_ms());
        }
        self.voters
            .extend(batch.voter_records().unwrap_or_default());
    }
}

/// What a start finds in a directory.
pub struct Found<'a> {
    /// The directory, for error messages.
    pub path: &'a Path,
    pub own: ReplicaKey,
    pub configured_voters: ConfiguredVoters,
    /// The voters with which the directory was formatted.
    pub first_voters: &'a [ControlRecord],
    /// The state in `voter-state`. It is amnesiac if an earlier start has found a loss, or if the file was lost.
    pub saved: &'a QuorumState,
    /// The end of the log that this voter has acknowledged, according to `voter-state`.
    pub acknowledged: OffsetAndEpoch,
    /// The same offset, with the epoch of the record that the log now has before it.
    pub at_acknowledged: OffsetAndEpoch,
    pub start: OffsetAndEpoch,
    /// The end of the last batch that can be read.
    pub end: OffsetAndEpoch,
    pub scan: &'a Scan,
    pub snapshots: Vec<OffsetAndEpoch>,
}

/// One step of a start. Each must be durable before the next one begins.
#[derive(Debug)]
pub enum Step {
    /// Ends the start with this error.
    Refuse(LogError),
    /// Saves in `voter-state` that the log has lost records, for this reason. The voter is then amnesiac.
    SaveLoss(String),
    /// Takes a new directory id because records are lost. The node is then a new replica that has promised nothing.
    NewDirectoryIdAfterLoss,
    /// Removes the first batch that cannot be read, and all later ones.
    TruncateCorrupt,
    /// Drops all batches, continues the log after this snapshot, and saves that as acknowledged.
    ReplaceWithSnapshot(OffsetAndEpoch),
    DeleteSnapshotsBefore(OffsetAndEpoch),
    /// Makes the files accessible to their owner only.
    RestrictPermissions,
    /// Takes a new directory id because the node joins with an empty log. Its `meta.properties` may come from a backup,
    /// with the id of a voter that had records. The node stays blank.
    NewDirectoryIdToJoin,
}

/// Returns the steps of a start, in order.
pub fn plan(found: &Found<'_>) -> Vec<Step> {
    let loss = found.new_loss();
    let restart = found.restart(loss.is_some());
    let is_only_voter = found.configured_voters == ConfiguredVoters::One;
    if restart == Restart::Refused || (is_only_voter && loss.is_some()) {
        let error = loss::irreplaceable(found.saved, is_only_voter, loss);
        return vec![Step::Refuse(error)];
    }

    // The loss is saved, and the directory id replaced, before the truncation: a truncated log looks intact.
    let mut steps = Vec::new();
    let is_blank = found.saved.standing == Standing::Blank && loss.is_none();
    if !found.has_saved_loss() {
        steps.extend(loss.map(Step::SaveLoss));
    }
    if restart == Restart::AsNewReplica {
        steps.push(Step::NewDirectoryIdAfterLoss);
    }
    if found.scan.corruption.is_some() {
        steps.push(Step::TruncateCorrupt);
    }

    let replacement = found.replacing_snapshot();
    let start = replacement.unwrap_or(found.start);
    steps.extend(replacement.map(Step::ReplaceWithSnapshot));
    steps.push(Step::DeleteSnapshotsBefore(start));
    if start.offset > Offset(0) && !found.snapshots.contains(&start) {
        steps.push(Step::Refuse(missing_snapshot(found.path, start)));
        return steps;
    }
    steps.push(Step::RestrictPermissions);

    let is_empty = replacement.unwrap_or(found.end).offset == Offset(0);
    let joins = found.configured_voters == ConfiguredVoters::None;
    if joins && is_blank && is_empty && found.newest_voters().is_empty() {
        steps.push(Step::NewDirectoryIdToJoin);
    }
    steps
}

impl Found<'_> {
    /// Describes the loss if the log lacks records that the voter has acknowledged, or has a corrupt batch.
    fn new_loss(&self) -> Option<String> {
        let corruption = self.scan.corruption.clone();
        corruption
            .or_else(|| loss::too_short(self.end.offset, self.acknowledged.offset))
            .or_else(|| loss::epoch_mismatch(self.at_acknowledged, self.acknowledged))
    }

    fn has_saved_loss(&self) -> bool {
        self.saved.standing.loss().is_some()
    }

    /// Returns how the node restarts. `is_damaged` is whether this start has found a loss.
    fn restart(&self, is_damaged: bool) -> Restart {
        if !is_damaged && !self.has_saved_loss() {
            return Restart::AsSameReplica;
        }
        let has_given_up = self.saved.standing == Standing::FoundedAgain;
        if has_given_up && !is_damaged && self.end.offset == Offset(0) {
            // It has founded nothing, and joins the older quorum.
            return Restart::AsNewReplica;
        }
        let loss = Loss {
            own: self.own,
            saved: self.saved,
            first_voters: &newest_voters(self.first_voters.iter()),
            newest_voters: &self.newest_voters(),
            is_damaged,
        };
        loss.restart()
    }

    fn newest_voters(&self) -> Vec<ReplicaKey> {
        newest_voters(self.scan.voters.iter().map(|(_, record)| record))
    }

    /// Returns the newest snapshot if it replaces the log: it ends beyond the log, is of a later epoch, or ends at the
    /// same offset with another record. That happens if a crash interrupts the installation of a snapshot, or comes
    /// before the log below a snapshot is synced (`KafkaRaftLog.truncateToLatestSnapshot`).
    fn replacing_snapshot(&self) -> Option<OffsetAndEpoch> {
        let newest = *self.snapshots.iter().max_by_key(|id| id.offset)?;
        let is_ahead = newest.offset >= self.end.offset || newest.epoch > self.end.epoch;
        (newest != self.end && is_ahead).then_some(newest)
    }
}

fn missing_snapshot(dir: &Path, start: OffsetAndEpoch) -> LogError {
    LogError::Corrupt {
        path: snapshot_file::path(dir, start),
        reason: format!(
            "the log begins at offset {}, but its snapshot is missing",
            start.offset
        ),
        remedy: concat!(
            "Restore the file, or move the whole directory away, ",
            replace_directory!()
        ),
    }
}

#[cfg(test)]
mod tests {
    use kraftd_protocol::{
        Epoch, NodeId, Uuid,
        control_records::{Voter, VotersRecord},
    };

    use super::*;

    fn id(offset: i64) -> OffsetAndEpoch {
        OffsetAndEpoch {
            offset: Offset(offset),
            epoch: Epoch(1),
        }
    }

    fn key(id: i32) -> ReplicaKey {
        ReplicaKey {
            id: NodeId(id),
            directory_id: Uuid([id as u8; 16]),
        }
    }

    /// Returns the names of the steps for voter 1. Its log begins at offset 10, was acknowledged up to 30, and is
    /// corrupt from 20 on. `voters` is the number of voters in the log.
    fn steps(voters: i32, snapshots: &[i64]) -> Vec<String> {
        let voter = |key: ReplicaKey| Voter {
            voter_id: key.id,
            voter_directory_id: key.directory_id,
            ..Default::default()
        };
        let record = ControlRecord::KRaftVoters(VotersRecord {
            voters: (1..=voters).map(key).map(voter).collect(),
            ..Default::default()
        });
        let mut scan = Scan::new(&[], Offset(10), vec![record]);
        scan.corruption = Some("checksum mismatch".to_owned());
        let saved = QuorumState {
            voters: (1..=voters).map(key).collect(),
            ..Default::default()
        };
        let steps = plan(&Found {
            path: Path::new("log"),
            own: key(1),
            configured_voters: ConfiguredVoters::Several,
            first_voters: &[],
            saved: &saved,
            acknowledged: id(30),
            at_acknowledged: id(30),
            start: id(10),
            end: id(20),
            scan: &scan,
            snapshots: snapshots.iter().copied().map(id).collect(),
        });
        let name = |step: &Step| Some(format!("{step:?}").split('(').next()?.to_owned());
        steps.iter().filter_map(name).collect()
    }

    #[test]
    fn a_loss_and_a_new_directory_id_are_saved_before_the_truncation() {
        let first = ["SaveLoss", "NewDirectoryIdAfterLoss", "TruncateCorrupt"];
        assert_eq!(steps(3, &[10])[..3], first);
        assert_eq!(steps(0, &[10])[..2], ["SaveLoss", "TruncateCorrupt"]);
    }

    #[test]
    fn an_irreplaceable_voter_changes_nothing() {
        assert_eq!(steps(2, &[10]), ["Refuse"]);
    }

    #[test]
    fn only_a_snapshot_beyond_the_log_makes_up_for_a_missing_one() {
        assert_eq!(steps(0, &[15])[2..], ["DeleteSnapshotsBefore", "Refuse"]);
        let replaced = [
            "ReplaceWithSnapshot",
            "DeleteSnapshotsBefore",
            "RestrictPermissions",
        ];
        assert_eq!(steps(0, &[25])[2..], replaced);
    }
}
