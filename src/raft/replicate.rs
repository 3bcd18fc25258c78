//! Fetches from the leader. A follower appends the records that it gets, truncates the ones that the leader
//! does not have, and downloads a snapshot if the leader's log no longer goes back far enough.
//!
//! # Why a follower loses no committed record
//!
//! 1. *It acknowledges only durable records.* Its next Fetch is the acknowledgement, so that waits for the sync
//!    ([`Raft::next_fetch_at`]).
//! 2. *It appends only to a prefix of the leader's log.* The leader sends records only after it has found the end of
//!    this log in its own ([`super::fetch`]). Each batch must begin exactly at that end.
//! 3. *It truncates only what the leader lacks.* A leader has every committed record ([`super::vote`]), so these
//!    records were never committed. If the follower knows that one of them was, a majority has lost data. It then stops
//!    and keeps its log, which may be the last copy ([`Raft::cut_log`]).
//! 4. *It applies only the leader's records.* It takes the high watermark only from a response that has accepted the
//!    end of its log. Before that, the offsets below the watermark could hold the records of a deposed leader.

use bytes::Bytes;
use kraftd_base::time::{Now, Time};
use kraftd_protocol::{
    NodeId, Offset, OffsetAndEpoch, Uuid,
    messages::fetch::{
        FetchPartition, FetchRequest, FetchResponse, FetchTopic, PartitionData, ReplicaState,
    },
    record_batch::RecordBatch,
};

use super::{
    Claim, DiskJob, Effect, Purpose, Raft, TOPIC, TOPIC_ID,
    role::{Download, LeaderLoss, Role},
};

/// How long a leader may hold a Fetch. Java's followers let it hold one twice as long
/// (`KafkaRaftClient.MAX_FETCH_WAIT_MS`). That leaves less of the fetch timeout for a pause of the leader.
const MAX_FETCH_WAIT_MS: u64 = 250;

impl Raft {
    /// Sends the next Fetch or FetchSnapshot if everything fetched before is durable. It must be, because a
    /// Fetch acknowledges all records below its offset.
    pub(super) fn fetch_from_leader(&mut self, now: Now) {
        if self.next_fetch_at().is_none_or(|at| at > now.time) {
            return;
        }
        let (Role::Follower(follower), Some(leader)) = (&self.role, self.state.leader) else {
            return;
        };
        match follower.download {
            Some(download) => {
                let request = self.fetch_snapshot_request(download);
                self.send(leader, Purpose::Replicate, request);
            }
            None if self.needs_leader_end() => self.ask_for_leader_end(leader),
            None => {
                // The hold and the next sync must fit into the leader's patience, also with a short timeout.
                let max_wait_ms = MAX_FETCH_WAIT_MS
                    .min(self.options.fetch_timeout_ms / 8)
                    .max(1);
                // Leaders ignore replica id -1 when they count acknowledgements (`LeaderState.updateReplicaState`).
                let replica_id = match self.may_acknowledge() {
                    true => self.options.node_id,
                    false => NodeId::NONE,
                };
                let end = self.log.end_id();
                let request = self.fetch_request(replica_id, end, max_wait_ms as i32);
                self.send(leader, Purpose::Replicate, request);
            }
        }
    }

    pub(super) fn next_fetch_at(&self) -> Option<Time> {
        let leader = self.state.leader.filter(|_| !self.waits_for_disk())?;
        self.requests.ready_at(leader)
    }

    pub(super) fn waits_for_disk(&self) -> bool {
        self.durable_end < self.log.end || self.installing.is_some() || self.writing_chunk
    }

    /// Builds a Fetch request for the records after `end`.
    pub(super) fn fetch_request(
        &self,
        replica_id: NodeId,
        end: OffsetAndEpoch,
        max_wait_ms: i32,
    ) -> FetchRequest {
        FetchRequest {
            cluster_id: Some(self.options.cluster_id.clone()),
            replica_state: ReplicaState {
                replica_id,
                ..Default::default()
            },
            max_wait_ms,
            max_bytes: i32::try_from(self.options.fetch_max_bytes).unwrap_or(i32::MAX),
            topics: vec![FetchTopic {
                topic: TOPIC.to_owned(),
                topic_id: TOPIC_ID,
                partitions: vec![FetchPartition {
                    current_leader_epoch: self.state.epoch,
                    fetch_offset: end.offset,
                    last_fetched_epoch: end.epoch,
                    log_start_offset: self.log.start.offset,
                    replica_directory_id: self.told_directory_id(),
                    high_watermark: self.high_watermark.unwrap_or(Offset::NONE),
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        }
    }

    /// Returns the directory id for a Fetch. Static voters do not need it, but a leader may write it into the log,
    /// which must not name a voter that has lost records (`voters/upgrade.rs`).
    fn told_directory_id(&self) -> Uuid {
        match self.may_vote() || !self.has_static_voters() {
            true => self.options.directory_id,
            false => Uuid::ZERO,
        }
    }

    pub(super) fn on_fetch_response(&mut self, now: Now, from: NodeId, response: FetchResponse) {
        let topics = response.responses.into_iter();
        let partition = topics.flat_map(|topic| topic.partitions).next();
        let follows = self.state.leader == Some(from) && matches!(self.role, Role::Follower(_));
        match partition.filter(|_| follows) {
            // A deposed leader may look for the new one before its own records are durable. When they are, it sends the
            // new leader a Fetch.
            Some(_) if self.durable_end < self.log.end => {}
            Some(partition) => {
                self.on_fetched(
                    now,
                    from,
                    partition,
                    Claim::read(&response.unknown_tagged_fields),
                );
                self.recover_from_amnesia();
            }
            // The node was asked for the leader, and has not named a new one.
            None => self.requests.back_off(from, now),
        }
    }

    /// Handles the partition in the leader's response to a Fetch.
    fn on_fetched(
        &mut self,
        now: Now,
        leader: NodeId,
        partition: PartitionData,
        claim: Option<Claim>,
    ) {
        let diverging = OffsetAndEpoch {
            epoch: partition.diverging_epoch.epoch,
            offset: partition.diverging_epoch.end_offset,
        };
        let snapshot = OffsetAndEpoch {
            epoch: partition.snapshot_id.epoch,
            offset: partition.snapshot_id.end_offset,
        };
        let is_set = |id: OffsetAndEpoch| id.epoch.known().is_some() || id.offset.known().is_some();

        // The leader sends only one thing: where the logs diverge, a snapshot, or records. Its high watermark holds for
        // this log only in the last case, because only then do the logs agree.
        let useful = if self.awaits_leader_end() {
            self.learn_leader_end(diverging)
        } else if is_set(diverging) {
            self.cut_log(diverging)
        } else if is_set(snapshot) {
            if self.begin_download(snapshot, claim) {
                // The offer is no progress yet: it is small, and the chunks may never arrive.
                return;
            }
            false
        } else if self.began_elsewhere(claim.as_ref()) {
            // The leader has found the end of this log in its own, but only by chance.
            self.cut_log(OffsetAndEpoch::default())
        } else {
            self.save_leaders_claim(claim);
            if let Role::Follower(follower) = &mut self.role {
                follower.leader_has_our_log = true;
            }
            let records = partition.records.unwrap_or_default();
            // An empty response is of no use if there are committed records after the end of this log. The
            // leader may be about to delete the requested records.
            let useful = match records.is_empty() {
                true => partition.high_watermark <= self.log.end,
                false => self.append_fetched(records),
            };
            self.follow_high_watermark(partition.high_watermark);
            useful
        };

        // A response resets the fetch timeout only if it makes progress, or shows that this log is caught up.
        if useful {
            self.on_good_answer(now);
        } else {
            self.requests.back_off(leader, now);
        }
    }

    /// Postpones the fetch timeout, because the leader has sent a useful response.
    pub(super) fn on_good_answer(&mut self, now: Now) {
        if let Role::Follower(follower) = &mut self.role {
            if let Some(LeaderLoss::Resigned { fetch_in_flight }) = &mut follower.lost
                && std::mem::take(fetch_in_flight)
            {
                return;
            }
            follower.early_election_at = None;
            follower.leader_has_answered = true;
            follower.lost = None;
            self.on_leader_heard(now);
            self.early_elections = 0;
            self.failures = Default::default();
        }
    }

    /// Truncates the records that the leader does not have. They were never committed. Returns whether there
    /// were any.
    fn cut_log(&mut self, diverging: OffsetAndEpoch) -> bool {
        if diverging.epoch.known().is_none() || diverging.offset.known().is_none() {
            tracing::warn!(%diverging, "the leader sent an invalid diverging epoch or end offset");
            return false;
        }
        let end = self.log.truncation_point(diverging);
        if end < self.committed_end().max(self.log.start.offset) {
            self.fail_for_lost_majority(&format!("asks to truncate the log to offset {end}"));
            return false;
        }
        assert_eq!(self.durable_end, self.log.end, "no append is in flight");
        tracing::info!(
            from = self.log.end.0,
            to = end.0,
            "truncating records that the leader does not have"
        );
        let progress = end < self.log.end;
        if progress {
            self.log.truncate(end);
            self.history.truncate(end);
            self.durable_end = end;
            self.effects
                .push_back(Effect::Disk(DiskJob::Truncate { end }));
        }
        progress
    }

    /// Returns an offset below which all records are committed. They are never truncated.
    pub(super) fn committed_end(&self) -> Offset {
        let snapshot = self.latest_snapshot().map_or(Offset(0), |id| id.offset);
        let told = self.high_watermark.unwrap_or(Offset(0));
        self.committed_at_start.max(snapshot).max(told)
    }

    fn fail_for_lost_majority(&mut self, what: &str) {
        let (leader, committed) = (
            self.state.leader.unwrap_or(NodeId::NONE),
            self.committed_end(),
        );
        self.fail(format!(
            "leader {leader} of epoch {} {what}, but all records below offset {committed} are \
             committed: a majority of the voters has lost records, or the voters differ between \
             the nodes. This directory may have the only copy of these records, so keep it. Stop \
             all controllers, and run `kraftd recover FILE` here with copies of their logs",
            self.state.epoch,
        ));
    }

    fn begin_download(&mut self, id: OffsetAndEpoch, claim: Option<Claim>) -> bool {
        let committed = self.committed_end();
        let known = id.epoch.known().is_some() && id.offset.known().is_some();
        let is_to_come = id.epoch > self.state.epoch;
        let ours = self.log.end_of_epoch(id.epoch);
        let contained = ours.epoch == id.epoch && ours.offset >= id.offset;
        let replaces_committed = self.log.start.offset < id.offset && id.offset <= committed;
        if known && !is_to_come && !contained && replaces_committed {
            self.fail_for_lost_majority(&format!(
                "offers snapshot {id}, which conflicts with this node's log"
            ));
            return false;
        }
        if !known || is_to_come || contained || id.offset <= committed {
            // Java accepts any snapshot that it is offered, and never recovers from a wrong one.
            tracing::warn!(%id, end = %self.log.end_id(), "ignoring the leader's snapshot, which is invalid or not ahead of this node's log");
            return false;
        }
        tracing::info!(%id, "fetching a snapshot");
        self.save_leaders_claim(claim);
        if let Role::Follower(follower) = &mut self.role {
            follower.download = Some(Download {
                id,
                position: 0,
                size: 0,
            });
        }
        true
    }

    /// Appends the fetched batches, and returns whether there were any. Stops at a batch that is incomplete,
    /// corrupt or of a later epoch, which will be fetched again.
    fn append_fetched(&mut self, mut records: Bytes) -> bool {
        let before = self.log.end;
        loop {
            let batch = match RecordBatch::split_off(&mut records) {
                Ok(Some(batch)) => batch,
                Ok(None) => break,
                Err(error) => {
                    tracing::warn!(%error, "the leader sent a corrupt batch");
                    break;
                }
            };
            if batch.epoch() > self.state.epoch {
                break;
            }
            if batch.base_offset() != self.log.end || batch.epoch() < self.log.last_epoch() {
                let (base, epoch) = (batch.base_offset().0, batch.epoch().0);
                tracing::warn!(base, epoch, end = %self.log.end_id(), "the leader sent a batch with an unexpected offset or epoch");
                break;
            }
            if let Err(why) = check_control_records(&batch) {
                self.fail(why);
                break;
            }
            self.push_append(batch);
        }
        self.log.end > before
    }

    /// Adopts the leader's high watermark, up to the end of what is on this node's disk.
    fn follow_high_watermark(&mut self, told: Offset) {
        if let Role::Follower(follower) = &mut self.role {
            follower.told_high_watermark = told.max(follower.told_high_watermark);
            let reached = follower.told_high_watermark.min(self.durable_end);
            if let Some(reached) = reached.known() {
                self.advance_high_watermark(reached);
            }
        }
    }

    pub(super) fn on_follower_durable(&mut self) {
        self.follow_high_watermark(Offset::NONE);
        self.recover_from_amnesia();
    }
}

/// Returns an error if a control batch cannot be read. It may contain the voters.
fn check_control_records(batch: &RecordBatch) -> Result<(), String> {
    let base = batch.base_offset();
    let records = batch.is_control().then(|| batch.control_records());
    let read = records.transpose().map(drop);
    read.map_err(|error| format!("control batch at offset {base}: {error}"))
}
