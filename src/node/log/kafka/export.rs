//! Turns the directory of a stopped node into one that a Java controller opens.

use std::{
    path::{Path, PathBuf},
    thread,
};

use kraftd_protocol::{Epoch, NodeId, Offset, OffsetAndEpoch, Uuid, record_batch::RecordBatch};
use kraftd_raft::stored::{QuorumState, Standing};

use super::{is_java_log, segments, state_files};
use crate::log::{
    Log, LogError, Recovered,
    directory::{self, MetadataDirectory},
    engine::{self, EngineLog},
    switch::{Replaced, Switch, finish_interrupted, share_first_voters, share_snapshots},
};

const READ_BYTES: usize = 4 << 20;

/// The result of [`export`].
#[derive(Debug)]
pub enum Exported {
    /// The directory has Java's format now.
    Done {
        start: OffsetAndEpoch,
        end: Offset,
        /// Where the files of kraftd are kept.
        kept: PathBuf,
        /// The directory id that this node has taken because it had lost records, and was a voter in the log.
        new_directory_id: Option<Uuid>,
    },
    /// The directory had Java's format already.
    Already,
    /// No node has run on the directory.
    Nothing,
}

/// Converts the log in `metadata_log_dir`. Fails if its node runs, or if Java must not vote with this log.
pub fn export(
    metadata_log_dir: &Path,
    node_id: NodeId,
    directory_id: Uuid,
    is_only_voter: bool,
) -> Result<Exported, LogError> {
    // raft-engine caches what a thread has read, so each log gets a thread of its own.
    let run = || convert(metadata_log_dir, node_id, directory_id, is_only_voter);
    let done = thread::scope(|scope| scope.spawn(run).join());
    done.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

fn convert(
    metadata_log_dir: &Path,
    node_id: NodeId,
    directory_id: Uuid,
    is_only_voter: bool,
) -> Result<Exported, LogError> {
    let path = metadata_log_dir.join(directory::NAME);
    if !path.exists() {
        return Ok(Exported::Nothing);
    }
    let directory = MetadataDirectory::open(metadata_log_dir)?;
    finish_interrupted(&path)?;
    if is_java_log(&path)? {
        return Ok(Exported::Already);
    }
    let open = match is_only_voter {
        true => EngineLog::open_only,
        false => EngineLog::open,
    };
    let (mut log, mut recovered) = open(directory, node_id, directory_id)?;
    match &recovered.quorum_state.standing {
        Standing::Sound => {}
        // To Java, this is a new disk.
        Standing::Blank if recovered.end == Offset(0) => {}
        Standing::Blank => return Err(must_not_vote(&path, "it has not copied the whole log yet")),
        lost @ (Standing::Amnesiac(_) | Standing::FoundedAgain) => {
            return Err(must_not_vote(&path, lost.loss().unwrap_or_default()));
        }
    }
    leave_own_election(&mut recovered.quorum_state, node_id);
    // The log stays open, because it holds the lock of the directory.
    let switch = Switch::new(&path, Replaced::Kraftd)?;
    let kept = switch.replace(|new| write(new, &path, &mut log, &recovered))?;
    Ok(Exported::Done {
        start: recovered.start,
        end: recovered.end,
        kept,
        new_directory_id: recovered.directory_id,
    })
}

/// Moves a candidate to the next epoch. It may have led its epoch, and crashed before it saved that. Java would go on
/// with the election, and could lead that epoch a second time.
fn leave_own_election(state: &mut QuorumState, node_id: NodeId) {
    if state.leader.is_none() && state.voted.is_some_and(|voted| voted.id == node_id) {
        (state.epoch, state.voted) = (Epoch(state.epoch.0.saturating_add(1)), None);
    }
}

fn must_not_vote(path: &Path, why: &str) -> LogError {
    LogError::Refused(format!(
        "the voter in {} must not vote now, but a Java controller would: {why}. Nothing was changed. Start kraftd on it, \
         and export it when `kraftd status` says that it votes",
        path.display()
    ))
}

/// Fills the new directory.
fn write(
    new: &Path,
    old: &Path,
    log: &mut EngineLog,
    recovered: &Recovered,
) -> Result<(), LogError> {
    let mut next = recovered.start.offset;
    let mut writer = segments::Writer::new(new, next, segments::MAX_BYTES)?;
    while next < recovered.end {
        let batches = log.read(next, READ_BYTES)?;
        let last = batches.last().map(RecordBatch::end_offset);
        next = last
            .ok_or_else(|| engine::corrupt(old.to_owned(), format!("no batch at offset {next}")))?;
        batches.iter().try_for_each(|batch| writer.append(batch))?;
    }
    writer.finish()?;
    share_snapshots(old, new, recovered.snapshots.keys())?;
    state_files::write_epochs(new, &recovered.epochs)?;
    share_first_voters(old, new)?;
    let is_dynamic = !recovered.voters.is_empty();
    state_files::write_quorum_state(new, &recovered.quorum_state, is_dynamic)
}
