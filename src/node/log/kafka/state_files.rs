//! The small files beside a Java controller's log: `quorum-state`, which holds its epoch and vote
//! (`FileQuorumStateStore`), and `leader-epoch-checkpoint`, which says where each epoch began
//! (`LeaderEpochCheckpointFile`).

use std::{
    fs,
    io::{self, Write},
    path::Path,
};

use kraftd_protocol::{Epoch, NodeId, Offset, ReplicaKey, Uuid};
use kraftd_raft::stored::QuorumState;
use serde::Deserialize;

use crate::log::{
    Epochs, LogError,
    durable::{self, OWNER_ONLY},
};

pub(in crate::log) const QUORUM_STATE: &str = "quorum-state";
const EPOCHS: &str = "leader-epoch-checkpoint";
/// Longer files are not what Java writes.
const MAX_BYTES: u64 = 16 << 20;
/// Highest `data_version` that is known. Version 0 has no directory id, version 1 has no list of voters.
const NEWEST_VERSION: i16 = 1;
const NONE: i32 = -1;

/// The fields that kraftd reads.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct QuorumStateFile {
    leader_id: i32,
    leader_epoch: i32,
    voted_id: i32,
    voted_directory_id: Option<String>,
    #[serde(rename = "data_version")]
    data_version: i16,
}

/// What was found in the place of a small file.
pub(super) enum Found<T> {
    Missing,
    /// The file is there, but cannot be understood, for the given reason.
    Damaged(String),
    Whole(T),
}

/// Reads the epoch, the vote and the leader. Their [`QuorumState::standing`] is the default.
pub(super) fn read_quorum_state(dir: &Path) -> Result<Found<QuorumState>, LogError> {
    let Some(text) = read(dir, QUORUM_STATE)? else {
        return Ok(Found::Missing);
    };
    let state: QuorumStateFile = match serde_json::from_str(&text) {
        Ok(state) => state,
        Err(error) => return Ok(Found::Damaged(error.to_string())),
    };
    if !(0..=NEWEST_VERSION).contains(&state.data_version) {
        return Err(LogError::Refused(format!(
            "{} has data_version {}, and this release of kraftd knows only 0 to {NEWEST_VERSION}. Nothing was \
             changed. Continue with the Java controller, or upgrade kraftd",
            dir.join(QUORUM_STATE).display(),
            state.data_version
        )));
    }
    let directory_id = state.voted_directory_id.as_deref().map(str::parse::<Uuid>);
    let directory_id = match directory_id.transpose() {
        Ok(id) => id.unwrap_or(Uuid::ZERO),
        Err(error) => return Ok(Found::Damaged(format!("votedDirectoryId: {error}"))),
    };
    if state.leader_epoch < 0 {
        return Ok(Found::Damaged(format!(
            "leaderEpoch {}",
            state.leader_epoch
        )));
    }
    let node = |id: i32| (id >= 0).then_some(NodeId(id));
    Ok(Found::Whole(QuorumState {
        epoch: Epoch(state.leader_epoch),
        voted: node(state.voted_id).map(|id| ReplicaKey { id, directory_id }),
        leader: node(state.leader_id),
        ..Default::default()
    }))
}

/// Returns the content of `quorum-state` as Java writes it. If the leader of the epoch is known, Java saves no vote,
/// because a follower does not vote in the epoch of its leader. If the voters are in the log, the file has another
/// version.
pub(in crate::log) fn quorum_state_text(state: &QuorumState, is_dynamic: bool) -> String {
    let voted = state.voted.filter(|_| state.leader.is_none());
    if is_dynamic {
        let directory_id = voted.map_or(Uuid::ZERO, |voted| voted.directory_id);
        let file = serde_json::json!({
            "leaderId": state.leader.map_or(NONE, |leader| leader.0),
            "leaderEpoch": state.epoch.0,
            "votedId": voted.map_or(NONE, |voted| voted.id.0),
            "votedDirectoryId": directory_id.to_string(),
            "data_version": 1,
        });
        return file.to_string();
    }
    let file = serde_json::json!({
        "clusterId": "",
        "leaderId": state.leader.map_or(NONE, |leader| leader.0),
        "leaderEpoch": state.epoch.0,
        "votedId": voted.map_or(NONE, |voted| voted.id.0),
        "appliedOffset": 0,
        "currentVoters": [],
        "data_version": 0,
    });
    file.to_string()
}

pub(super) fn write_quorum_state(
    dir: &Path,
    state: &QuorumState,
    is_dynamic: bool,
) -> Result<(), LogError> {
    write(dir, QUORUM_STATE, &quorum_state_text(state, is_dynamic))
}

/// Rewrites `quorum-state`, if it is whole.
pub(in crate::log) fn change_quorum_state(
    dir: &Path,
    is_dynamic: bool,
    change: impl FnOnce(QuorumState) -> QuorumState,
) -> Result<(), LogError> {
    match read_quorum_state(dir)? {
        Found::Whole(state) => write_quorum_state(dir, &change(state), is_dynamic),
        Found::Missing | Found::Damaged(_) => Ok(()),
    }
}

/// Reads where each epoch began. Java can rebuild the file, so a damaged one counts as empty.
pub fn read_epochs(dir: &Path) -> Result<Epochs, LogError> {
    let text = read(dir, EPOCHS)?.unwrap_or_default();
    let parse = |line: &str| {
        let (epoch, start) = line.split_once(' ')?;
        Some((Epoch(epoch.parse().ok()?), Offset(start.parse().ok()?)))
    };
    // The first two lines are the version and the number of epochs.
    Ok(text.lines().skip(2).map_while(parse).collect())
}

pub(super) fn write_epochs(dir: &Path, epochs: &Epochs) -> Result<(), LogError> {
    let lines = epochs.iter();
    let lines = lines.map(|(epoch, start)| format!("{epoch} {start}\n"));
    let text = format!("0\n{}\n{}", epochs.len(), lines.collect::<String>());
    write(dir, EPOCHS, &text)
}

fn read(dir: &Path, name: &str) -> Result<Option<String>, LogError> {
    let path = dir.join(name);
    let read = || {
        let length = fs::metadata(&path)?.len();
        match length > MAX_BYTES {
            true => Ok(Vec::new()),
            false => fs::read(&path),
        }
    };
    match read() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(LogError::io("cannot read", &path)(error)),
        Ok(bytes) => Ok(Some(String::from_utf8_lossy(&bytes).into_owned())),
    }
}

fn write(dir: &Path, name: &str, text: &str) -> Result<(), LogError> {
    let temporary = dir.join(format!("{name}.tmp"));
    let written = durable::write(&temporary, &dir.join(name), OWNER_ONLY, |file| {
        file.write_all(text.as_bytes())
    });
    written.map(drop)
}
