//! The history thread. It asks the controller for its journal a few times a second, so no commit has to wake it.

use std::{
    path::PathBuf,
    sync::{
        Arc,
        mpsc::{self, Receiver, RecvTimeoutError, Sender},
    },
    time::Duration,
};

use kraftd_controller::Journal;

use super::{
    inbox::Inbox,
    input::Input,
    runtime::{SpawnError, spawn_thread},
};
use crate::history::Recorder;

const INTERVAL: Duration = Duration::from_millis(200);
/// How long a stopping node waits for the last changes to be stored.
const STOP_TIMEOUT: Duration = Duration::from_secs(1);

/// The handle of the history thread.
pub(crate) struct HistoryThread {
    /// `None` ends the thread.
    journals: Sender<Option<Journal>>,
    /// Is disconnected when the thread has ended.
    ended: Receiver<()>,
}

impl HistoryThread {
    /// `directory` is `__cluster_metadata-0`.
    pub(super) fn start(
        directory: PathBuf,
        retention_ms: i64,
        inbox: Arc<Inbox>,
    ) -> Result<HistoryThread, SpawnError> {
        let (journals, queue) = mpsc::channel();
        let (running, ended) = mpsc::channel();
        spawn_thread("history", move || {
            let mut recorder = Recorder::new(&directory, retention_ms);
            while let Some(journal) = next_journal(&queue, &inbox) {
                recorder.record(journal);
            }
            recorder.keep_up();
            drop(running);
        })?;
        Ok(HistoryThread { journals, ended })
    }

    pub(super) fn send(&self, journal: Journal) {
        let _ending = self.journals.send(Some(journal));
    }

    /// Ends the thread after its last journal.
    pub(super) fn stop(&self, last: Journal) {
        self.send(last);
        let _ending = self.journals.send(None);
        let _may_be_stalled = self.ended.recv_timeout(STOP_TIMEOUT);
    }
}

fn next_journal(queue: &Receiver<Option<Journal>>, inbox: &Inbox) -> Option<Journal> {
    match queue.recv_timeout(INTERVAL) {
        Err(RecvTimeoutError::Timeout) => {
            inbox.push(Input::Journal);
            queue.recv().ok()?
        }
        received => received.ok()?,
    }
}
