//! Reads and checks everything that a Java controller has left in its directory, and changes nothing.
//!
//! Java syncs what it appends before it acknowledges it. So a power cut can damage only the end of the last segment,
//! and Java drops that part at its next start. kraftd does the same if nothing shows that the log went on after it.
//! Any other damage means that this voter has lost records which it may have acknowledged. Java would let it vote
//! all the same.

use std::{collections::BTreeSet, fs::File, os::unix::fs::FileExt, path::Path};

use kraftd_protocol::{
    Epoch, Offset, OffsetAndEpoch,
    control_records::ControlRecord,
    record_batch::{MAX_SNAPSHOT_BATCH_BYTES, RecordBatch},
};
use kraftd_raft::stored::{QuorumState, Standing};
use tracing::warn;

use super::{
    segments::{self, Segment},
    state_files::{self, Found},
};
use crate::log::{LogError, snapshot_file};

/// What a Java controller has left, as far as kraftd takes it over.
#[derive(Debug)]
pub(crate) struct JavaLog {
    pub quorum_state: QuorumState,
    /// Snapshot with which the log begins, or zero.
    pub start: OffsetAndEpoch,
    pub end: OffsetAndEpoch,
    /// The snapshots from `start` on.
    pub snapshots: Vec<OffsetAndEpoch>,
    segments: Vec<Segment>,
}

impl JavaLog {
    /// Returns why records are missing, or `None` if the log is whole.
    pub(crate) fn loss(&self) -> Option<&str> {
        self.quorum_state.standing.loss()
    }

    /// Reads the batches from `start` to `end`.
    pub(crate) fn batches(&self) -> impl Iterator<Item = Result<RecordBatch, LogError>> {
        let (start, end) = (self.start.offset, self.end.offset);
        let first = self.segments.first().filter(|_| start < end);
        let mut next = first.map_or(end, |segment| segment.base);
        let mut batches = segments::batches(self.segments.clone());
        let until_end = std::iter::from_fn(move || {
            // What follows the end may be damaged.
            let batch = (next < end).then(|| batches.next()).flatten()?;
            if let Ok(batch) = &batch {
                next = batch.end_offset();
            }
            Some(batch)
        });
        until_end.filter(move |batch| !batch.as_ref().is_ok_and(|it| it.base_offset() < start))
    }
}

/// Reads the directory. Fails if kraftd cannot take it over.
pub(crate) fn read(dir: &Path) -> Result<JavaLog, LogError> {
    let mut segments = segments::list(dir)?;
    let Snapshots { whole, damaged } = read_snapshots(dir)?;
    let mut scan = Scan::new(&segments, &whole);
    let ending = scan.read(&segments)?;
    let Scan {
        end, mut snapshots, ..
    } = scan;
    let mut loss = match &ending {
        Ending::Lost(loss) => Some(loss.clone()),
        Ending::Whole | Ending::Torn(_) => None,
    };
    let newest = whole.last().copied().filter(|newest| *newest > end);
    let end = match (newest, ending) {
        // A follower has fetched this snapshot, and a crash came before it had dropped the log.
        (Some(newest), Ending::Whole) => newest,
        (Some(newest), Ending::Torn(reason) | Ending::Lost(reason)) => {
            loss = Some(format!("{reason}, although there is a snapshot {newest}"));
            newest
        }
        (None, _) => end,
    };
    if newest.is_some() {
        snapshots = vec![end];
    }
    if let Some(id) = damaged.last().filter(|id| **id > end) {
        loss = loss.or(Some(format!(
            "snapshot {id}, which ends after the log, is corrupt"
        )));
    }
    if segments.is_empty() && newest.is_none() {
        loss = loss.or(Some("all log segments are missing".to_owned()));
    }
    let epochs = state_files::read_epochs(dir)?;
    if let Some((epoch, start)) = epochs.last().filter(|(_, start)| *start > end.offset) {
        loss = loss.or(Some(format!(
            "the log ends at offset {}, but epoch {epoch} began at {start}",
            end.offset
        )));
    }
    let begin = segments.first().map_or(Offset(0), |segment| segment.base);
    let start = match snapshots.first() {
        Some(id) => *id,
        None if begin == Offset(0) => OffsetAndEpoch::default(),
        None => return Err(no_start(dir, begin)),
    };
    let needed_from = segments.partition_point(|segment| segment.base <= start.offset);
    segments.drain(..needed_from.saturating_sub(1));
    Ok(JavaLog {
        quorum_state: quorum_state(dir, end, loss)?,
        start,
        end,
        snapshots,
        segments,
    })
}

/// Returns the epoch and the vote, and whether this voter remembers everything.
fn quorum_state(
    dir: &Path,
    end: OffsetAndEpoch,
    loss: Option<String>,
) -> Result<QuorumState, LogError> {
    let has_records = end.offset > Offset(0);
    let (found, forgotten) = match state_files::read_quorum_state(dir)? {
        Found::Whole(state) if state.epoch >= end.epoch => (state, None),
        Found::Whole(state) => {
            let (epoch, newer) = (state.epoch, end.epoch);
            let reason = format!("quorum-state has epoch {epoch}, but the log has epoch {newer}");
            (QuorumState::default(), Some(reason))
        }
        Found::Damaged(reason) => {
            let reason = format!("the file quorum-state cannot be read ({reason})");
            (QuorumState::default(), Some(reason))
        }
        Found::Missing if has_records => {
            let reason = "the log has records, but the file quorum-state is missing".to_owned();
            (QuorumState::default(), Some(reason))
        }
        Found::Missing => (QuorumState::default(), None),
    };
    let standing = match loss.or(forgotten) {
        Some(loss) => Standing::Amnesiac(loss),
        None if has_records => Standing::Sound,
        None => Standing::Blank,
    };
    Ok(QuorumState {
        epoch: found.epoch.max(end.epoch),
        standing,
        ..found
    })
}

fn no_start(dir: &Path, begin: Offset) -> LogError {
    LogError::Corrupt {
        path: dir.to_owned(),
        reason: format!("the log begins at offset {begin}, and no complete snapshot precedes it"),
        remedy: concat!(
            "Restore the .checkpoint files, or move the whole directory away, ",
            replace_directory!()
        ),
    }
}

/// The snapshots in a directory, oldest first.
pub(crate) struct Snapshots {
    pub whole: BTreeSet<OffsetAndEpoch>,
    damaged: BTreeSet<OffsetAndEpoch>,
}

pub(crate) fn read_snapshots(dir: &Path) -> Result<Snapshots, LogError> {
    let (mut whole, mut damaged) = (BTreeSet::new(), BTreeSet::new());
    // Its voters count until the log has others.
    let bootstrap = snapshot_file::path(dir, OffsetAndEpoch::default());
    if bootstrap.exists() {
        let _unused_otherwise = check_snapshot(&bootstrap)?;
    }
    for id in snapshot_file::list(dir)?.into_keys() {
        let path = snapshot_file::path(dir, id);
        match check_snapshot(&path)? {
            None => drop(whole.insert(id)),
            Some(reason) => {
                warn!("{} is not used: {reason}", path.display());
                damaged.insert(id);
            }
        }
    }
    Ok(Snapshots { whole, damaged })
}

/// Reads a whole snapshot. Returns what is wrong with it, or `None`.
fn check_snapshot(path: &Path) -> Result<Option<String>, LogError> {
    let mut is_complete = false;
    for batch in snapshot_file::batches_of(path)? {
        let batch = match batch {
            Err(LogError::Corrupt { reason, .. }) => return Ok(Some(reason)),
            batch => batch?,
        };
        let records = control_records(&batch, path)?;
        let is_footer = |record: &ControlRecord| matches!(record, ControlRecord::SnapshotFooter(_));
        is_complete = records.iter().any(is_footer);
    }
    Ok((!is_complete).then(|| "it has no footer".to_owned()))
}

/// Returns the control records of a batch.
fn control_records(batch: &RecordBatch, path: &Path) -> Result<Vec<ControlRecord>, LogError> {
    if !batch.is_control() {
        return Ok(Vec::new());
    }
    let shown = path.display();
    let records = batch.control_records().map_err(|error| {
        LogError::Refused(format!(
            "{shown} has a control record that this release of kraftd does not know ({error}). \
             Nothing was changed. Continue with the Java controller"
        ))
    })?;
    Ok(records)
}

/// How the log ends.
enum Ending {
    Whole,
    /// A crash interrupted the last write, which was not acknowledged yet.
    Torn(String),
    /// Records are missing that were acknowledged, as far as this node can tell.
    Lost(String),
}

/// The state while the segments are read in order.
struct Scan<'a> {
    /// End of the batches so far, and the epoch of the last one.
    end: OffsetAndEpoch,
    whole_snapshots: &'a BTreeSet<OffsetAndEpoch>,
    /// The snapshots so far that end between two batches, with the right epoch.
    snapshots: Vec<OffsetAndEpoch>,
}

impl<'a> Scan<'a> {
    fn new(segments: &[Segment], whole_snapshots: &'a BTreeSet<OffsetAndEpoch>) -> Scan<'a> {
        let begin = segments.first().map_or(Offset(0), |segment| segment.base);
        // The record before the first segment is gone, so only the snapshot knows its epoch.
        let first = whole_snapshots.iter().find(|id| id.offset == begin);
        let end = first.copied().unwrap_or(OffsetAndEpoch {
            offset: begin,
            epoch: Epoch(0),
        });
        Scan {
            end,
            whole_snapshots,
            snapshots: first.into_iter().copied().collect(),
        }
    }

    fn read(&mut self, segments: &[Segment]) -> Result<Ending, LogError> {
        for (at, segment) in segments.iter().enumerate() {
            let path = &segment.path;
            if segment.base != self.end.offset {
                let reason = format!("{} follows offset {}", path.display(), self.end.offset);
                return Ok(Ending::Lost(reason));
            }
            let mut position = 0;
            for batch in snapshot_file::batches_of(path)? {
                let reason = match batch {
                    Ok(batch) => match self.push(&batch, path)? {
                        None => {
                            position += batch.bytes().len() as u64;
                            continue;
                        }
                        Some(reason) => return Ok(Ending::Lost(reason)),
                    },
                    Err(LogError::Corrupt { reason, .. }) => reason,
                    Err(error) => return Err(error),
                };
                let end = self.end.offset;
                let reason = format!("{} is corrupt at offset {end}: {reason}", path.display());
                let goes_on = segments[at + 1..].iter().any(|later| later.bytes > 0)
                    || has_batch_after(segment, position, end)?;
                return Ok(match goes_on {
                    true => Ending::Lost(reason),
                    false => Ending::Torn(reason),
                });
            }
        }
        Ok(Ending::Whole)
    }

    /// Adds the next batch. Returns what is wrong if it does not continue the log.
    fn push(&mut self, batch: &RecordBatch, path: &Path) -> Result<Option<String>, LogError> {
        control_records(batch, path)?;
        let found = OffsetAndEpoch {
            offset: batch.base_offset(),
            epoch: batch.epoch(),
        };
        if found.offset != self.end.offset || found.epoch < self.end.epoch {
            return Ok(Some(format!(
                "{} has a batch at offset {} of epoch {} after offset {} of epoch {}",
                path.display(),
                found.offset,
                found.epoch,
                self.end.offset,
                self.end.epoch
            )));
        }
        self.end = batch.end();
        if self.whole_snapshots.contains(&self.end) {
            self.snapshots.push(self.end);
        }
        Ok(None)
    }
}

/// Returns whether a segment has anything like a batch after the damaged one at `position`, which should begin at
/// offset `end`.
fn has_batch_after(segment: &Segment, position: u64, end: Offset) -> Result<bool, LogError> {
    /// More than Java appends between two syncs.
    const MAX_TORN_BYTES: u64 = MAX_SNAPSHOT_BATCH_BYTES as u64;
    let length = segment.bytes.saturating_sub(position);
    if length > MAX_TORN_BYTES {
        return Ok(true);
    }
    let mut bytes = vec![0; length as usize];
    let file = File::open(&segment.path);
    let read = file.and_then(|file| file.read_exact_at(&mut bytes, position));
    read.map_err(LogError::io("cannot read", &segment.path))?;
    // A record takes more than a byte.
    let later = end.0 + 1..end.0.saturating_add(length as i64);
    let mut headers =
        (1..bytes.len()).filter_map(|at| RecordBatch::base_offset_of_header(&bytes[at..]));
    Ok(headers.any(|base| later.contains(&base.0)))
}
