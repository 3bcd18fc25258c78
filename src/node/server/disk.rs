//! The disk thread. It owns the log, and runs the tasks of its [`Disk`].

use std::{
    mem,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicI64, Ordering},
        mpsc::{self, Receiver, RecvTimeoutError, Sender},
    },
};

use kraftd_base::stopping::DISK_TIMEOUT;
use kraftd_controller::{LoadedSnapshot, Restored, SnapshotLoader};
use kraftd_protocol::{Offset, OffsetAndEpoch};
use kraftd_raft::DiskJob;
use tracing::error;

use super::{
    StartError, clock::Clock, die, inbox::Inbox, input::Input, replies::Replies,
    runtime::spawn_thread, snapshots::SnapshotThreads,
};
use crate::{
    driver::{Disk, Done, Task, restore},
    log::{BackgroundSync, Log, LogError, Recovered, engine::EngineLog, snapshot_file},
};

/// A message to the disk thread.
enum Message {
    Jobs(Vec<DiskJob>),
    /// Ends the thread after all earlier jobs. The thread drops the sender once it has finished.
    Stop(Sender<()>),
}

/// The handle of the disk thread.
pub(crate) struct DiskThread {
    queue: Sender<Message>,
    jobs: Vec<DiskJob>,
    /// Receives a message when a job is durable for which the controller thread waits.
    saved: Receiver<()>,
    /// Everything before this offset is committed. The log notes it when it saves what was acknowledged.
    committed_end: Arc<AtomicI64>,
    pub snapshots: SnapshotThreads,
    /// `__cluster_metadata-0`
    directory: PathBuf,
}

impl DiskThread {
    /// Starts the thread, and returns what it has restored from the log. The thread opens and reads the log
    /// itself: raft-engine caches what a thread has read, so only one thread may ever read a log.
    pub(super) fn start(
        directory: PathBuf,
        open: impl FnOnce() -> Result<(EngineLog, Recovered), LogError> + Send + 'static,
        clock: Clock,
        inbox: Arc<Inbox>,
        replies: Arc<Replies>,
    ) -> Result<(DiskThread, Restored), StartError> {
        let (queue, messages) = mpsc::channel();
        let (found, recovered) = mpsc::channel();
        let (has_saved, saved) = mpsc::channel();
        let snapshots = SnapshotThreads::start(directory.clone(), inbox.clone(), replies.clone())?;
        let log_directory = directory.clone();
        let committed_end = Arc::new(AtomicI64::new(0));
        let committed = committed_end.clone();
        let (background, sync) = BackgroundSync::new();
        spawn_thread("voter-state", sync)?;
        let run = move || match open_and_restore(open, &log_directory) {
            Err(error) => drop(found.send(Err(error))),
            Ok((mut log, restored)) => {
                log.sync_in_background(background);
                let _waiting = found.send(Ok(restored));
                let worker = Worker {
                    disk: Disk::new(log, load_fetched, clock.time()),
                    clock,
                    messages,
                    saved: has_saved,
                    committed_end: committed,
                    inbox,
                    replies,
                };
                worker.run();
            }
        };
        spawn_thread("disk", run)?;
        let recovered = recovered
            .recv()
            .map_err(|_| StartError::DiskThreadExited)??;
        let disk = DiskThread {
            queue,
            jobs: Vec::new(),
            saved,
            committed_end,
            snapshots,
            directory,
        };
        Ok((disk, recovered))
    }

    /// Adds a job. The thread gets it with the next [`DiskThread::flush`].
    pub(super) fn push(&mut self, job: DiskJob) {
        self.jobs.push(job);
    }

    pub(super) fn flush(&mut self) {
        if !self.jobs.is_empty() {
            let jobs = mem::take(&mut self.jobs);
            self.send_message(Message::Jobs(jobs));
        }
    }

    fn send_message(&self, message: Message) {
        // The thread only ends with the process.
        let _ending = self.queue.send(message);
    }

    pub(super) fn note_committed(&self, end: Offset) {
        self.committed_end.store(end.0, Ordering::Relaxed);
    }

    /// Waits until the last job is durable, which must be one for which the core waits.
    pub(super) fn wait(&self) {
        // If the job fails, the disk thread ends the process. A missing answer therefore never means success.
        if self.saved.recv().is_err() {
            die("the disk thread exited unexpectedly");
        }
    }

    /// Ends the thread after its remaining jobs. Returns whether it has ended: it has not if the disk stalls
    /// for longer than [`DISK_TIMEOUT`].
    pub(super) fn stop(&self) -> bool {
        let (working, ended) = mpsc::channel();
        self.send_message(Message::Stop(working));
        let is_stalled = ended.recv_timeout(DISK_TIMEOUT) == Err(RecvTimeoutError::Timeout);
        if is_stalled {
            report_stall(&self.directory);
        }
        !is_stalled
    }
}

/// Logs that a stopping node no longer waits for its stalled disk.
pub(crate) fn report_stall(directory: &Path) {
    error!(
        "the disk of {} has been stalled for {} s: exiting without waiting for it. All acknowledged records are durable",
        directory.display(),
        DISK_TIMEOUT.as_secs()
    );
}

/// What the disk thread owns.
struct Worker {
    disk: Disk<EngineLog>,
    clock: Clock,
    messages: Receiver<Message>,
    saved: Sender<()>,
    committed_end: Arc<AtomicI64>,
    inbox: Arc<Inbox>,
    replies: Arc<Replies>,
}

impl Worker {
    fn run(mut self) {
        let working = self.work();
        let synced = self.disk.log.end_background_syncs();
        synced.unwrap_or_else(|error| die(&error.to_string()));
        self.run_task(Task::SaveAcknowledged);
        // This closes the log, and the engine releases the disk space that it has preallocated.
        drop(self);
        drop(working);
    }

    /// Does jobs until [`Message::Stop`], and returns its sender. The caller drops the sender when the thread has
    /// finished. Returns `None` if all senders are gone.
    fn work(&mut self) -> Option<Sender<()>> {
        let mut stop = None;
        loop {
            while let Ok(message) = self.messages.try_recv() {
                self.receive(message, &mut stop);
            }
            let now = self.clock.time();
            if let Some(task) = self.disk.next(now) {
                self.run_task(task);
            } else if stop.is_some() {
                return stop;
            } else {
                let timeout = self.disk.rests_until() - now;
                match self.messages.recv_timeout(timeout) {
                    Ok(message) => self.receive(message, &mut stop),
                    Err(RecvTimeoutError::Timeout) => {}
                    Err(RecvTimeoutError::Disconnected) => return None,
                }
            }
        }
    }

    fn receive(&mut self, message: Message, stop: &mut Option<Sender<()>>) {
        match message {
            Message::Jobs(jobs) => jobs.into_iter().for_each(|job| self.disk.push(job)),
            Message::Stop(working) => *stop = Some(working),
        }
    }

    fn run_task(&mut self, task: Task) {
        if let Task::Job(DiskJob::ReplyFetch { token, .. }) = &task
            && !self.replies.is_awaited(*token)
        {
            return;
        }
        if matches!(task, Task::SaveAcknowledged) {
            let end = self.committed_end.load(Ordering::Relaxed);
            self.disk.log.note_committed(Offset(end));
        }
        let done = self.disk.run(task);
        // After a failed write or sync the content of the disk is unknown, so no further write can be trusted.
        match done.unwrap_or_else(|error| die(&error.to_string())) {
            Some(Done::Event(event)) => self.inbox.push(Input::Log(event)),
            Some(Done::Reply(token, response)) => self.replies.send(token, response),
            Some(Done::Saved) => {
                let _ending = self.saved.send(());
            }
            None => {}
        }
    }
}

fn open_and_restore(
    open: impl FnOnce() -> Result<(EngineLog, Recovered), LogError>,
    directory: &Path,
) -> Result<(EngineLog, Restored), LogError> {
    let (mut log, recovered) = open()?;
    let restored = restore(&mut log, recovered, |_, id| {
        load(id, snapshot_file::batches(directory, id)?)
    })?;
    Ok((log, restored))
}

fn load_fetched(log: &EngineLog, id: OffsetAndEpoch) -> Result<LoadedSnapshot, LogError> {
    load(id, log.fetched_snapshot(id)?)
}

/// Loads the state that a snapshot holds.
fn load(
    id: OffsetAndEpoch,
    mut batches: snapshot_file::Batches,
) -> Result<LoadedSnapshot, LogError> {
    let loaded = SnapshotLoader::new(id).try_load(batches.by_ref())?;
    loaded.map_err(|error| batches.corrupt(error.reason))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use kraftd_controller::LogEvent;
    use kraftd_protocol::{
        Epoch, NodeId, Uuid,
        record_batch::RecordBatch,
        records::{MetadataRecord, NoOpRecord},
    };
    use kraftd_raft::{SnapshotRead, Token};
    use rustix::fs::{CWD, FileType, Mode, mknodat};
    use tokio::sync::oneshot;

    use super::*;
    use crate::log::directory::MetadataDirectory;

    /// The snapshot is a pipe without a writer, so opening it blocks for ever.
    #[test]
    fn a_snapshot_fetch_does_not_delay_commits() {
        let dir = tempfile::tempdir().expect("a folder");
        let directory = MetadataDirectory::open(dir.path()).expect("a new directory");
        let (inbox, replies) = (Arc::new(Inbox::default()), Arc::new(Replies::default()));
        let path = directory.path().to_owned();
        let open = move || EngineLog::open(directory, NodeId(1), Uuid::ONE);
        let started = DiskThread::start(path, open, Clock::start(), inbox.clone(), replies.clone());
        let (mut disk, _) = started.expect("starts");
        let id = OffsetAndEpoch {
            offset: Offset(7),
            epoch: Epoch(1),
        };
        let pipe = snapshot_file::path(&disk.directory, id);
        mknodat(CWD, &pipe, FileType::Fifo, Mode::RUSR | Mode::WUSR, 0).expect("a pipe");
        let (answer, mut answered) = oneshot::channel();
        replies.add(Token(1), answer);
        disk.snapshots.read(SnapshotRead {
            token: Token(1),
            response: Default::default(),
            id,
            position: 0,
            max_bytes: 100,
        });
        let record = MetadataRecord::from(NoOpRecord::default());
        let batch = RecordBatch::of_records(Offset(0), Epoch(1), 0, [(&record, 0)]);
        disk.push(DiskJob::Append(batch.expect("a batch")));
        disk.flush();
        let end = match inbox.next_within(Duration::from_secs(10)) {
            Some(Input::Log(LogEvent::Durable { end })) => Some(end),
            _ => None,
        };
        assert_eq!(end, Some(Offset(1)), "it waits for the snapshot");
        assert!(answered.try_recv().is_err(), "a pipe was read");
        disk.stop();
    }
}
