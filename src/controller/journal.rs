//! Keeps the committed batches until another thread takes them, and puts them into words (`metadata::changes`). So a
//! commit waits for neither the words nor the disk that stores them.

use std::mem;

use kraftd_metadata::{State, changes::Authorship};
use kraftd_protocol::{OffsetAndEpoch, record_batch::RecordBatch};

/// If more than this waits, it is dropped, and the history has a gap.
const MAX_BYTES: usize = 64 << 20;

/// What was committed since the journal was last taken.
#[derive(Debug, Default)]
pub struct Journal {
    /// There is more than one if a snapshot has replaced the log.
    pub stretches: Vec<Stretch>,
    /// The authors of records that are committed, or may be committed later.
    pub authorships: Vec<Authorship>,
    bytes: usize,
}

/// Consecutive batches, and the state before them.
#[derive(Debug)]
pub struct Stretch {
    pub state: State,
    /// The end of that state.
    pub start: OffsetAndEpoch,
    pub batches: Vec<RecordBatch>,
}

impl Journal {
    /// Adds a committed batch. `state` is the state before it, which ends at `end`.
    pub(super) fn add(&mut self, state: &State, end: OffsetAndEpoch, batch: &RecordBatch) {
        if self.bytes > MAX_BYTES {
            mem::take(self);
        }
        self.bytes += batch.bytes().len();
        let continues = |stretch: &&mut Stretch| {
            let last = stretch.batches.last();
            last.is_some_and(|last| last.end_offset() == end.offset)
        };
        match self.stretches.last_mut().filter(continues) {
            Some(stretch) => stretch.batches.push(batch.clone()),
            None => self.stretches.push(Stretch {
                state: state.clone(),
                start: end,
                batches: vec![batch.clone()],
            }),
        }
    }
}
