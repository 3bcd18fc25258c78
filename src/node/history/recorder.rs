//! Puts the journal of a controller into words. It logs what administrators have changed, and stores all changes.

use std::{
    io,
    path::Path,
    time::{Duration, Instant},
};

use kraftd_base::words::counted;
use kraftd_controller::{Journal, Stretch, replay_with};
use kraftd_metadata::changes::{Change, Kind, Narrator, Origin, What};
use kraftd_protocol::Offset;
use tracing::{info, warn};

use super::store::{DIRECTORY, Store};

/// Maximum number of changes of one request that get a line each. The history has all of them.
const MAX_LINES_PER_REQUEST: usize = 20;
/// How often the end is saved, and old segments are deleted.
const UPKEEP_INTERVAL: Duration = Duration::from_secs(10);

pub struct Recorder {
    narrator: Narrator,
    store: Store,
    /// The changes before this offset are stored. `None` if there is no history yet.
    end: Option<Offset>,
    /// The end of the last batch that the narrator has seen.
    narrated: Option<Offset>,
    last_upkeep: Option<Instant>,
    is_failing: bool,
}

impl Recorder {
    /// `metadata_directory` is `__cluster_metadata-0`. A negative `retention_ms` means no limit.
    pub fn new(metadata_directory: &Path, retention_ms: i64) -> Recorder {
        let retention = u64::try_from(retention_ms).ok().map(Duration::from_millis);
        let store = Store::open(metadata_directory.join(DIRECTORY), retention);
        Recorder {
            narrator: Narrator::default(),
            end: store.saved_end(),
            store,
            narrated: None,
            last_upkeep: None,
            is_failing: false,
        }
    }

    pub fn record(&mut self, journal: Journal) {
        self.narrator.expect(journal.authorships);
        for stretch in journal.stretches {
            let mut changes = Vec::from_iter(self.gap_before(&stretch));
            changes.extend(self.narrate(stretch));
            log_authors(&changes);
            // After a start, the node replays records that it has examined before.
            changes.retain(|change| Some(change.origin.position()) > self.store.last);
            let stored = self.store.append(&changes);
            if stored.is_ok() {
                self.end = self.end.max(self.narrated);
            }
            if !changes.is_empty() {
                self.report(stored);
            }
        }
        if self
            .last_upkeep
            .is_none_or(|at| at.elapsed() > UPKEEP_INTERVAL)
        {
            self.keep_up();
        }
    }

    /// Saves the end, and deletes old segments. Must also be called before the process ends.
    pub(crate) fn keep_up(&mut self) {
        if let Some(end) = self.end {
            self.last_upkeep = Some(Instant::now());
            let done = self.store.save_end(end).and_then(|()| self.store.trim());
            if done.is_err() {
                self.report(done);
            }
        }
    }

    fn narrate(
        &mut self,
        Stretch {
            mut state,
            start,
            batches,
        }: Stretch,
    ) -> Vec<Change> {
        if self.narrated != Some(start.offset) {
            self.narrator.abort();
        }
        state.postpone_indexes();
        for batch in batches {
            // The controller has replayed the same batch. If that has failed, the process is ending.
            if replay_with(&mut state, &batch, &mut self.narrator).is_err() {
                break;
            }
            self.narrated = Some(batch.end_offset());
        }
        self.narrator.take()
    }

    fn gap_before(&self, stretch: &Stretch) -> Option<Change> {
        let (end, start) = (self.end.unwrap_or_default(), stretch.start);
        let text = format!(
            "this controller has no record of the changes from offset {end} to {}. Another controller may have it",
            start.offset
        );
        let first = stretch.batches.first().filter(|_| end < start.offset)?;
        Some(Change {
            origin: Origin {
                time_ms: first.timestamp_ms(),
                offset: start.offset.plus(-1),
                epoch: start.epoch,
                author: None,
            },
            what: What::new(Kind::Gap, text),
        })
    }

    /// Warns of the first of several failures in a row.
    fn report(&mut self, result: io::Result<()>) {
        if let (Err(error), false) = (&result, self.is_failing) {
            let dir = self.store.dir().display();
            warn!(
                "cannot write the history in {dir}, so kraftd history will lack changes: {error}"
            );
        }
        self.is_failing = result.is_err();
    }
}

fn log_authors(changes: &[Change]) {
    for request in changes.chunk_by(|a, b| a.origin.author == b.origin.author) {
        let Some(author) = &request[0].origin.author else {
            continue;
        };
        let (listed, others) = request.split_at(request.len().min(MAX_LINES_PER_REQUEST));
        for change in listed {
            info!("{author}: {}", change.what.text);
        }
        if !others.is_empty() {
            let more = counted(others.len(), "more change");
            info!(
                "{author}: the same request made {more}. kraftd history on this controller lists them"
            );
        }
    }
}
