//! The state that results from the log, on every node. Committed batches are replayed; later ones wait.

use std::{
    collections::{BTreeMap, VecDeque},
    ops::Range,
};

use kraftd_metadata::{
    Options, ReplayHook, State,
    changes::{Author, Authorship},
    features::Features,
    health::Health,
};
use kraftd_protocol::{
    BrokerEpoch, Epoch, Offset, OffsetAndEpoch, control_records::ControlRecord,
    record_batch::RecordBatch, records::MetadataRecord,
};

use super::journal::Journal;

/// How long `kraftd status` warns of a leader that was elected without its directory.
const WARNING_MS: i64 = 24 * 3_600_000;

/// The content of a snapshot.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct LoadedSnapshot {
    pub id: OffsetAndEpoch,
    pub state: State,
    /// When the last record in it was written to the log, in milliseconds since 1970.
    pub last_contained_log_timestamp: i64,
    /// The records about the voters. There are none if they are static.
    pub voters: Vec<ControlRecord>,
}

/// The committed part of the log as a state, and the rest of it as batches.
pub(super) struct Replayed {
    /// The state after all records below `end`.
    state: State,
    /// The end offset of the committed part, and the epoch of its last record.
    end: OffsetAndEpoch,
    /// The features of the last stable state, and the offset of the last record in that state
    /// when they last changed.
    features: (Features, Offset),
    /// When the last committed batch was written, in milliseconds since 1970.
    last_timestamp_ms: i64,
    /// For each of the state's replaced leaders, the number of its elections, and when the newest was written.
    replaced_leaders: BTreeMap<BrokerEpoch, (usize, i64)>,
    /// The batches from `end` to the end of the log.
    unreplayed: VecDeque<RecordBatch>,
    unreplayed_bytes: usize,
    pub(super) journal: Option<Journal>,
}

impl Replayed {
    /// Restores the state at a start from a snapshot, if there is one, and the log after it.
    pub(super) fn new(snapshot: Option<LoadedSnapshot>, batches: Vec<RecordBatch>) -> Replayed {
        let snapshot = snapshot.unwrap_or_default();
        let mut replayed = Replayed {
            features: (Features::default(), Offset(-1)),
            state: snapshot.state,
            end: snapshot.id,
            last_timestamp_ms: snapshot.last_contained_log_timestamp,
            replaced_leaders: BTreeMap::new(),
            unreplayed_bytes: batches.iter().map(size).sum(),
            unreplayed: batches.into(),
            journal: None,
        };
        replayed.note_features();
        replayed.check();
        replayed
    }

    /// Returns the committed state, which may be in the middle of a metadata transaction.
    pub(super) fn state(&self) -> &State {
        &self.state
    }

    /// Returns the end offset of the committed part of the log, and the epoch of the record before it.
    pub(super) fn end(&self) -> OffsetAndEpoch {
        self.end
    }

    pub(super) fn last_timestamp_ms(&self) -> i64 {
        self.last_timestamp_ms
    }

    /// Returns the end offset of the last stable state. Later records are not committed, or belong to a metadata
    /// transaction that has not ended (`OffsetControlManager.lastStableOffset`, but exclusive).
    pub(super) fn stable_end(&self) -> Offset {
        match self.state.transaction() {
            Some(transaction) => transaction.start,
            None => self.end.offset,
        }
    }

    /// Returns what ApiVersions calls the epoch of the finalized features, or -1 if there are
    /// none (`FeaturesPublisher`).
    pub(super) fn features_epoch(&self) -> Offset {
        self.features.1
    }

    fn note_features(&mut self) {
        let features = &self.state.stable().features;
        if *features != self.features.0 {
            self.features = (features.clone(), self.stable_end().plus(-1));
        }
    }

    fn note_replaced_leaders(&mut self) {
        let noted = self.state.replaced_leaders.iter().map(|leader| {
            let count = leader.partitions.count;
            let known = self
                .replaced_leaders
                .get(&leader.broker_epoch)
                .filter(|it| it.0 == count);
            (
                leader.broker_epoch,
                known.copied().unwrap_or((count, self.last_timestamp_ms)),
            )
        });
        self.replaced_leaders = noted.collect();
    }

    /// Returns the problems of the last stable state. `now_ms` is in milliseconds since 1970.
    pub(super) fn health(&self, options: &Options, now_ms: i64) -> Health {
        let mut health = self.state.stable().health(options);
        health.replaced_leaders.retain(|leader| {
            let noted = self.replaced_leaders.get(&leader.broker_epoch);
            noted.is_some_and(|(_, at_ms)| now_ms.saturating_sub(*at_ms) < WARNING_MS)
        });
        health
    }

    /// Returns the first batch that is not replayed yet.
    pub(super) fn next_batch(&self) -> Option<&RecordBatch> {
        self.unreplayed.front()
    }

    /// Returns the size of the batches that are not replayed yet.
    pub(super) fn unreplayed_bytes(&self) -> usize {
        self.unreplayed_bytes
    }

    pub(super) fn append(&mut self, batch: RecordBatch) {
        self.unreplayed_bytes += size(&batch);
        self.unreplayed.push_back(batch);
        self.check();
    }

    /// Drops the records from `end` on, because the log was truncated.
    pub(super) fn truncate(&mut self, end: Offset) {
        assert!(
            end >= self.end.offset,
            "committed records are never truncated"
        );
        self.unreplayed.retain(|batch| batch.end_offset() <= end);
        self.unreplayed_bytes = self.unreplayed.iter().map(size).sum();
    }

    /// Replaces the state with that of a snapshot, because the log now begins after it.
    pub(super) fn install(&mut self, snapshot: LoadedSnapshot) {
        assert!(
            snapshot.id.offset >= self.end.offset,
            "a snapshot never undoes committed records"
        );
        *self = Replayed {
            journal: self.journal.take(),
            ..Replayed::new(Some(snapshot), Vec::new())
        };
    }

    /// Notes for which client the active controller has written these records.
    pub(super) fn note_author(
        &mut self,
        epoch: Epoch,
        offsets: Range<Offset>,
        author: Option<&Author>,
    ) {
        if let (Some(journal), Some(author), false) =
            (&mut self.journal, author, offsets.is_empty())
        {
            journal.authorships.push(Authorship {
                epoch,
                offsets,
                author: author.clone(),
            });
        }
    }

    /// Replays all batches that are now committed. The active controller has `predicted` the
    /// state after most batches; such a state is used as it is. Returns how many bytes were
    /// committed. After an error, the process must stop.
    pub(super) fn commit(
        &mut self,
        high_watermark: Offset,
        mut predicted: impl FnMut(Offset) -> Option<State>,
    ) -> Result<u64, String> {
        let mut bytes = 0;
        while let Some(batch) = self.unreplayed.front() {
            if batch.end_offset() > high_watermark {
                break;
            }
            if let Some(journal) = &mut self.journal {
                journal.add(&self.state, self.end, batch);
            }
            match predicted(batch.end_offset()) {
                Some(state) => self.state = state,
                None => replay(&mut self.state, batch)?,
            }
            self.end = batch.end();
            self.last_timestamp_ms = batch.timestamp_ms();
            bytes += size(batch) as u64;
            self.unreplayed_bytes -= size(batch);
            self.unreplayed.pop_front();
            self.note_replaced_leaders();
        }
        self.note_features();
        Ok(bytes)
    }

    fn check(&self) {
        if let Some(first) = self.unreplayed.front() {
            assert_eq!(
                first.base_offset(),
                self.end.offset,
                "no gap before the log"
            );
        }
        let mut newest_first = self.unreplayed.iter().rev();
        if let (Some(last), Some(previous)) = (newest_first.next(), newest_first.next()) {
            assert_eq!(
                last.base_offset(),
                previous.end_offset(),
                "no gap within the log"
            );
        }
    }
}

fn size(batch: &RecordBatch) -> usize {
    batch.bytes().len()
}

/// Applies the records of a batch. Control records belong to raft and are ignored. After an error, the state must
/// not be used, because it contains the records before the bad one.
pub fn replay(state: &mut State, batch: &RecordBatch) -> Result<(), String> {
    replay_with(state, batch, &mut ())
}

/// Like [`replay`], and lets `hook` follow.
pub fn replay_with(
    state: &mut State,
    batch: &RecordBatch,
    hook: &mut impl ReplayHook,
) -> Result<(), String> {
    for record in metadata_records(batch) {
        let (offset, record) = record?;
        hook.before(state, batch, offset, &record);
        state
            .replay(offset, &record)
            .map_err(|error| error.to_string())?;
    }
    hook.after(state, batch);
    Ok(())
}

/// Returns the metadata records of a batch, with their offsets. A control batch has none.
pub fn metadata_records(
    batch: &RecordBatch,
) -> impl Iterator<Item = Result<(Offset, MetadataRecord), String>> {
    let records = (!batch.is_control()).then(|| batch.each_metadata_record());
    records.into_iter().flatten().map(|record| {
        record.map_err(|error| {
            let (first, last) = (batch.base_offset(), batch.last_offset());
            format!(
                "the batch at offsets {first} to {last} contains a record that this release \
                 cannot read: {error}. Run the same release on all controllers"
            )
        })
    })
}
