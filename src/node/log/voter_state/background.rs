//! Syncs `voter-state` on a thread of its own. Otherwise a commit could wait for that sync, and then for its own.

use std::{
    fs::File,
    io, mem,
    sync::{
        Arc,
        mpsc::{self, Receiver, Sender, TryRecvError},
    },
};

/// The handle of that thread. It does one sync at a time.
pub(crate) struct BackgroundSync {
    files: Sender<Arc<File>>,
    results: Receiver<io::Result<()>>,
    awaits_result: bool,
}

impl BackgroundSync {
    /// Returns the handle, and what the thread must run.
    pub(crate) fn new() -> (BackgroundSync, impl FnOnce() + Send) {
        let (files, wanted) = mpsc::channel::<Arc<File>>();
        let (synced, results) = mpsc::channel();
        let run = move || {
            for file in wanted {
                let _log_is_closed = synced.send(file.sync_data());
            }
        };
        let handle = BackgroundSync {
            files,
            results,
            awaits_result: false,
        };
        (handle, run)
    }

    pub(super) fn begin(&mut self, file: Arc<File>) -> io::Result<()> {
        assert!(!self.awaits_result, "the last sync has ended");
        self.awaits_result = true;
        self.files.send(file).map_err(io::Error::other)
    }

    /// Returns whether a sync runs, or the error with which it has ended.
    pub(super) fn runs(&mut self) -> io::Result<bool> {
        match self.results.try_recv() {
            Err(TryRecvError::Empty) => Ok(self.awaits_result),
            result => {
                self.awaits_result = false;
                result.map_err(io::Error::other)?.map(|()| false)
            }
        }
    }

    pub(super) fn wait(&mut self) -> io::Result<()> {
        match mem::take(&mut self.awaits_result) {
            true => self.results.recv().map_err(io::Error::other)?,
            false => Ok(()),
        }
    }
}
