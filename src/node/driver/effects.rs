//! Performs the effects of a core: the only place that looks at them.
//!
//! The controller thread blocks while a vote is saved, for about a millisecond. That needs no state machine, and
//! elections are rare. On a slow disk, the timeouts of an election grow by what the sync has taken.

use kraftd_controller::{Effect, ReadJob, RequestId, SnapshotBatches};
use kraftd_metadata::{brokers::listeners::Probe, moves::mover::PlanJob};
use kraftd_protocol::{
    Epoch, NodeId, Offset, OffsetAndEpoch,
    api::{Request, Response},
};
use kraftd_raft::{self as raft, DiskJob, Peer, SnapshotRead, Token};

/// The I/O of a node.
pub trait Io {
    /// Passes a job to the disk, which does all writes in order (see [`Disk`](super::Disk)).
    fn disk(&mut self, job: DiskJob);

    /// Waits until the job that was just passed to the disk is durable. It may return earlier, but the caller
    /// must then perform no further effect until the job is durable. By default, the disk has done the job already.
    fn wait_for_disk(&mut self) {}

    /// Reads a part of a snapshot, and sends it (see [`with_snapshot_part`](super::with_snapshot_part)).
    fn read_snapshot(&mut self, read: SnapshotRead);

    fn write_snapshot(&mut self, id: OffsetAndEpoch, batches: SnapshotBatches);

    fn send(&mut self, to: Peer, id: RequestId, request: Request);

    fn reply(&mut self, token: Token, response: Response);

    /// See [`Effect::Read`]. By default, it is done at once.
    fn read(&mut self, job: Box<ReadJob>) {
        self.reply(job.token(), job.run());
    }

    /// See [`Effect::Resume`]. Raft alone never needs this.
    fn resume_later(&mut self) {
        unreachable!("this node runs no controller");
    }

    /// See [`Effect::Probe`]. Raft alone never needs this.
    fn probe(&mut self, _probe: Probe) {
        unreachable!("this node runs no controller");
    }

    /// See [`Effect::Plan`]. Raft alone never needs this.
    fn plan(&mut self, _job: Box<PlanJob>) {
        unreachable!("this node runs no controller");
    }

    fn on_leader_change(&mut self, _leader: Option<NodeId>, _epoch: Epoch) {}

    /// All records below `end` are committed. Only raft alone reports this; a controller replays them.
    fn on_commit(&mut self, _end: Offset) {}

    /// Stops the process because of an error.
    fn fail(&mut self, reason: String);
}

/// Returns whether a job appends a batch that the leader has sent. [`Io::disk`] must hold such jobs back until the last
/// effect of the input, so that all batches of a response share one sync.
pub fn is_fetched_batch(job: &DiskJob, raft: &raft::Raft) -> bool {
    matches!(job, DiskJob::Append(_)) && !raft.is_leader()
}

/// Returns the request that an effect answers.
pub(super) fn answered(effect: &Effect) -> Option<Token> {
    match effect {
        Effect::Raft(raft::Effect::Reply { token, .. }) => Some(*token),
        _ => None,
    }
}

/// Returns whether the node stands still until the disk has done this effect.
pub(super) fn blocks(effect: &Effect) -> bool {
    matches!(effect, Effect::Raft(raft::Effect::Disk(job)) if must_wait(job))
}

fn must_wait(job: &DiskJob) -> bool {
    matches!(job, DiskJob::SaveQuorumState(_) | DiskJob::Truncate { .. })
}

/// Performs an effect of a [`Controller`](kraftd_controller::Controller) or of [`Raft`](raft::Raft). Each effect must
/// be performed before the next one is taken.
pub fn perform(effect: impl Into<Effect>, io: &mut impl Io) {
    match effect.into() {
        Effect::Raft(effect) => match effect {
            raft::Effect::Disk(job) => {
                let must_wait = must_wait(&job);
                io.disk(job);
                if must_wait {
                    io.wait_for_disk();
                }
            }
            raft::Effect::ReplyFetchSnapshot(read) => io.read_snapshot(read),
            raft::Effect::Send { to, id, request } => io.send(to, RequestId::Raft(id), request),
            raft::Effect::Reply { token, response } => io.reply(token, response),
            raft::Effect::HighWatermark(end) => io.on_commit(end),
            raft::Effect::LeaderChanged { leader, epoch } => io.on_leader_change(leader, epoch),
            raft::Effect::Fatal(reason) => io.fail(reason),
        },
        Effect::Register { to, id, request } => {
            io.send(to.into(), RequestId::Registration(id), request.into());
        }
        Effect::WriteSnapshot { id, batches } => io.write_snapshot(id, batches),
        Effect::Probe(probe) => io.probe(probe),
        Effect::Plan(job) => io.plan(job),
        Effect::Read(job) => io.read(job),
        Effect::Resume => io.resume_later(),
    }
}
