//! A copy of the committed metadata of a running quorum.

use std::{
    thread,
    time::{Duration, Instant},
};

use kraftd_controller::{LoadedSnapshot, SnapshotLoader, replay_with};
use kraftd_metadata::{ReplayHook, State};
use kraftd_node::{
    client::{connection::RequestError, remote_log::RemoteLog, target::Target},
    transport::PeerError,
};
use kraftd_protocol::{
    ErrorCode, OffsetAndEpoch, control_records::ControlRecord, record_batch::RecordBatch,
};
use thiserror::Error;

/// How long to wait for an election, or for the end of a metadata transaction.
const PATIENCE: Duration = Duration::from_secs(5);
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Where in the leader's log a replay begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    /// At its newest snapshot. This is the quickest way to the present state.
    Newest,
    /// At the oldest record that it has.
    Oldest,
}

/// Is told which part of the work is done, from 0 to 1.
pub type Progress<'a> = &'a dyn Fn(f64);

/// Why the metadata could not be copied.
#[derive(Debug, Error)]
pub enum ReadError {
    #[error("{0}{hint}", hint = hint(.0))]
    Request(#[from] RequestError),
    #[error("cannot read the metadata of this quorum: {0}")]
    Unreadable(String),
    #[error("the leader has not finished a large operation. Try again")]
    Unfinished,
    /// Kafka 3 leaves such a log if its first leader is deposed at once (KAFKA-20839).
    #[error(
        "the metadata log has no metadata.version. Set it to the release of your oldest node: kafka-features.sh \
         --bootstrap-server HOST:PORT upgrade --metadata RELEASE"
    )]
    NoVersion,
}

impl ReadError {
    /// Whether the quorum is down, or has no leader.
    pub fn is_outage(&self) -> bool {
        let ReadError::Request(error) = self else {
            return matches!(self, ReadError::Unfinished);
        };
        error.code == ErrorCode::LEADER_NOT_AVAILABLE || error.is_silence()
    }
}

fn hint(error: &RequestError) -> &'static str {
    match (error.code, error.kind) {
        (ErrorCode::CLUSTER_AUTHORIZATION_FAILED, _) => {
            "\nThis command reads the metadata log, which needs the permission CLUSTER_ACTION on the cluster."
        }
        (ErrorCode::INCONSISTENT_CLUSTER_ID, _) => {
            "\nCorrect the controllers in the file. If you mean that other cluster, name it with --bootstrap-controller HOST:PORT."
        }
        (_, PeerError::NotKafka | PeerError::Closed) => {
            "\nUse the address of a controller listener. If it has TLS or SASL, add --command-config FILE."
        }
        (_, PeerError::Refused) => "\nCheck the addresses and ports, or start the controllers.",
        _ => "",
    }
}

/// The metadata up to the leader's high watermark. `hook` has followed its replay.
pub struct Replica<H> {
    pub leader: RemoteLog,
    /// Its id is the end of what was replayed.
    pub content: LoadedSnapshot,
    pub hook: H,
    /// When the snapshot was taken with which the replay began, in milliseconds since 1970. The hook knows nothing
    /// older.
    pub snapshot_ms: Option<i64>,
}

impl<H: ReplayHook + Default> Replica<H> {
    /// Copies the metadata. It begins again if the leader changes, or deletes what is being read.
    pub fn read(target: &Target, start: Start, progress: Progress) -> Result<Self, ReadError> {
        Replica::read_with(target, start, progress, &H::default)
    }
}

impl<H: ReplayHook> Replica<H> {
    /// Like [`Replica::read`]. Each attempt begins with a `new_hook`.
    pub fn read_with(
        target: &Target,
        start: Start,
        progress: Progress,
        new_hook: &dyn Fn() -> H,
    ) -> Result<Self, ReadError> {
        let mut first_failure = None;
        loop {
            let (error, may_pass) = match target.leader() {
                Err(error) => {
                    let is_election = error.code == ErrorCode::LEADER_NOT_AVAILABLE;
                    (error.into(), is_election)
                }
                Ok(leader) => match Replica::read_from(leader, start, progress, new_hook()) {
                    Ok(replica) => return Ok(replica),
                    Err(error @ (ReadError::Unreadable(_) | ReadError::NoVersion)) => {
                        (error, false)
                    }
                    Err(error) => (error, true),
                },
            };
            if !may_pass || first_failure.get_or_insert_with(Instant::now).elapsed() > PATIENCE {
                return Err(error);
            }
            thread::sleep(RETRY_INTERVAL);
        }
    }

    /// Replays what was committed since. After an error, such as a change of leader, the copy must be read again.
    pub fn refresh(&mut self) -> Result<(), ReadError> {
        self.refresh_with(&mut |_| ())
    }

    /// Like [`Replica::refresh`], and shows the content after each batch.
    pub(crate) fn refresh_with(
        &mut self,
        look: &mut dyn FnMut(&LoadedSnapshot),
    ) -> Result<(), ReadError> {
        self.catch_up(&mut |content, _| look(content))
    }

    /// Downloads a snapshot of the leader. The copy does not change.
    pub fn snapshot(&mut self, id: OffsetAndEpoch) -> Result<State, ReadError> {
        Ok(load(&mut self.leader, id, &|_| ())?.state)
    }

    fn read_from(
        mut leader: RemoteLog,
        start: Start,
        progress: Progress,
        hook: H,
    ) -> Result<Self, ReadError> {
        let snapshot = match start {
            Start::Newest => leader.seek_newest()?,
            Start::Oldest => leader.seek_oldest()?,
        };
        let content = snapshot.map(|id| load(&mut leader, id, &|part| progress(part * 0.8)));
        let content = content.transpose()?;
        let mut replica = Replica {
            leader,
            snapshot_ms: content.as_ref().map(|it| it.last_contained_log_timestamp),
            content: content.unwrap_or_default(),
            hook,
        };
        replica.content.state.postpone_indexes();
        let done = if snapshot.is_some() { 0.8 } else { 0.0 };
        replica.catch_up(&mut |_, part| progress(done + part * (1.0 - done)))?;
        Ok(replica)
    }

    /// Replays up to the high watermark, or further if a metadata transaction is open there.
    fn catch_up(
        &mut self,
        after_batch: &mut dyn FnMut(&LoadedSnapshot, f64),
    ) -> Result<(), ReadError> {
        let mut waits_since = None;
        loop {
            let records = self.leader.extend_committed()?;
            let first = self.content.id.offset;
            while let Some(batch) = self.leader.next().transpose()? {
                self.replay(&batch)?;
                after_batch(
                    &self.content,
                    (batch.end_offset().0 - first.0) as f64 / records as f64,
                );
            }
            let state = &self.content.state;
            if state.transaction().is_none() && state.metadata_version().is_some() {
                return Ok(());
            }
            if waits_since.get_or_insert_with(Instant::now).elapsed() > PATIENCE {
                return Err(match state.transaction() {
                    Some(_) => ReadError::Unfinished,
                    None => ReadError::NoVersion,
                });
            }
            thread::sleep(RETRY_INTERVAL);
        }
    }

    fn replay(&mut self, batch: &RecordBatch) -> Result<(), ReadError> {
        let content = &mut self.content;
        replay_with(&mut content.state, batch, &mut self.hook).map_err(ReadError::Unreadable)?;
        let voters = batch.voter_records().map_err(RequestError::from)?;
        for (_, record) in voters.into_iter().filter(|it| it.1.has_dynamic_voters()) {
            let is_version = |it: &ControlRecord| matches!(it, ControlRecord::KRaftVersion(_));
            let voters = &mut content.voters;
            voters.retain(|old| is_version(old) != is_version(&record));
            voters.push(record);
            voters.sort_by_key(|it| !is_version(it));
        }
        content.last_contained_log_timestamp = batch.timestamp_ms();
        content.id = batch.end();
        Ok(())
    }
}

impl<H> Replica<H> {
    pub fn state(&self) -> &State {
        &self.content.state
    }
}

fn load(
    leader: &mut RemoteLog,
    id: OffsetAndEpoch,
    progress: Progress,
) -> Result<LoadedSnapshot, ReadError> {
    let (size, mut read) = (leader.snapshot_size(id)?, 0);
    let batches = leader.snapshot(id).inspect(|batch| {
        read += batch.as_ref().map_or(0, |batch| batch.bytes().len());
        progress(read as f64 / size as f64);
    });
    let loaded = SnapshotLoader::new(id)
        .postpone_indexes()
        .try_load(batches)?;
    loaded.map_err(|error| ReadError::Unreadable(error.to_string()))
}
