//! Sends and answers FetchSnapshot requests (KIP-630): a replica that is too far behind the leader's log
//! downloads a snapshot, chunk by chunk and unchanged.

use kraftd_base::time::Now;
use kraftd_protocol::{
    ErrorCode, NodeId, Offset, OffsetAndEpoch, ReplicaKey,
    control_records::ControlRecord,
    messages::fetch_snapshot::{
        FetchSnapshotRequest, FetchSnapshotResponse, LeaderIdAndEpoch, NodeEndpoint,
        RequestPartitionSnapshot, RequestSnapshotId, RequestTopicSnapshot,
        ResponsePartitionSnapshot, ResponseSnapshotId, ResponseTopicSnapshot,
    },
};

use super::{
    DiskJob, Effect, Inbound, Raft, SnapshotRead, TOPIC, Token,
    identity::Verdict,
    role::{Download, Role},
};

/// The most bytes of a snapshot in one response, whatever the request allows.
const MAX_CHUNK_BYTES: usize = 8 << 20;

impl Raft {
    /// Handles a FetchSnapshot request. The order of the checks is Kafka's
    /// (`KafkaRaftClient.handleFetchSnapshotRequest`).
    pub(super) fn on_fetch_snapshot(
        &mut self,
        now: Now,
        token: Token,
        inbound: Inbound,
        request: FetchSnapshotRequest,
    ) {
        if let Some(error) = inbound.refusal() {
            return self.refuse_snapshot(token, inbound, error);
        }

        // The metadata log is the only partition here.
        let [
            RequestTopicSnapshot {
                name, partitions, ..
            },
        ] = request.topics.as_slice()
        else {
            return self.refuse_snapshot(token, inbound, ErrorCode::INVALID_REQUEST);
        };
        let [partition] = partitions.as_slice() else {
            return self.refuse_snapshot(token, inbound, ErrorCode::INVALID_REQUEST);
        };
        if (name.as_str(), partition.partition) != (TOPIC, 0) {
            let answer = ResponsePartitionSnapshot {
                index: partition.partition,
                error_code: ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
                ..Default::default()
            };
            let response = self.snapshot_response(inbound, name, answer);
            return self.reply_snapshot(token, response);
        }

        match self.locate_chunk(partition) {
            Err(error_code) => {
                let answer = self.snapshot_answer(error_code);
                let response = self.snapshot_response(inbound, TOPIC, answer);
                self.reply_snapshot(token, response);
            }
            Ok((id, size, position)) => {
                // A download can outlast the fetch timeout, so its chunks count as progress. The replica will need the
                // log after this snapshot.
                let replica = ReplicaKey {
                    id: request.replica_id,
                    directory_id: partition.replica_directory_id,
                };
                if inbound.verdict == Verdict::Accept
                    && let Role::Leader(leader) = &mut self.role
                {
                    leader.progress.on_fetch_snapshot(now, replica, position);
                }
                let asked = usize::try_from(request.max_bytes).unwrap_or(0);
                let mut max_bytes = asked.clamp(1, MAX_CHUNK_BYTES);
                if let Role::Leader(leader) = &mut self.role {
                    max_bytes =
                        leader
                            .progress
                            .next_chunk(now, replica, (id.offset, position), max_bytes);
                }

                // Raft reads no file. The caller adds the bytes.
                let mut answer = self.snapshot_answer(ErrorCode::NONE);
                answer.size = size as i64;
                answer.position = position as i64;
                answer.snapshot_id = ResponseSnapshotId {
                    end_offset: id.offset,
                    epoch: id.epoch,
                    ..Default::default()
                };
                let read = SnapshotRead {
                    token,
                    response: self.snapshot_response(inbound, TOPIC, answer),
                    id,
                    position,
                    max_bytes,
                };
                self.effects.push_back(Effect::ReplyFetchSnapshot(read));
            }
        }
    }

    /// Returns the id and size of the requested snapshot, and the requested position in it.
    fn locate_chunk(
        &self,
        request: &RequestPartitionSnapshot,
    ) -> Result<(OffsetAndEpoch, u64, u64), ErrorCode> {
        self.check_leader_epoch(request.current_leader_epoch)?;
        let id = OffsetAndEpoch {
            epoch: request.snapshot_id.epoch,
            offset: request.snapshot_id.end_offset,
        };
        // The bootstrap snapshot 0-0 is not shared: each node has its own.
        let size = self.snapshots.get(&id).filter(|_| id.offset > Offset(0));
        let size = *size.ok_or(ErrorCode::SNAPSHOT_NOT_FOUND)?;
        let position = u64::try_from(request.position)
            .ok()
            .filter(|position| *position < size);
        let position = position.ok_or(ErrorCode::POSITION_OUT_OF_RANGE)?;
        Ok((id, size, position))
    }

    fn snapshot_answer(&self, error_code: ErrorCode) -> ResponsePartitionSnapshot {
        ResponsePartitionSnapshot {
            error_code,
            current_leader: LeaderIdAndEpoch {
                leader_id: self.state.leader.unwrap_or(NodeId::NONE),
                leader_epoch: self.state.epoch,
                ..Default::default()
            },
            ..Default::default()
        }
    }

    fn snapshot_response(
        &self,
        inbound: Inbound,
        topic: &str,
        partition: ResponsePartitionSnapshot,
    ) -> FetchSnapshotResponse {
        FetchSnapshotResponse {
            topics: vec![ResponseTopicSnapshot {
                name: topic.to_owned(),
                partitions: vec![partition],
                ..Default::default()
            }],
            unknown_tagged_fields: self.claim_for(inbound),
            node_endpoints: self.node_endpoints(inbound, 1, |node_id, endpoint| NodeEndpoint {
                node_id,
                host: endpoint.host.clone(),
                port: endpoint.port,
                ..Default::default()
            }),
            ..Default::default()
        }
    }

    fn refuse_snapshot(&mut self, token: Token, inbound: Inbound, error_code: ErrorCode) {
        let response = FetchSnapshotResponse {
            error_code,
            unknown_tagged_fields: self.claim_for(inbound),
            ..Default::default()
        };
        self.reply_snapshot(token, response);
    }

    fn reply_snapshot(&mut self, token: Token, response: FetchSnapshotResponse) {
        let response = response.into();
        self.effects.push_back(Effect::Reply { token, response });
    }

    pub(super) fn fetch_snapshot_request(&self, download: Download) -> FetchSnapshotRequest {
        FetchSnapshotRequest {
            cluster_id: Some(self.options.cluster_id.clone()),
            replica_id: self.options.node_id,
            max_bytes: i32::try_from(self.options.fetch_snapshot_max_bytes).unwrap_or(i32::MAX),
            topics: vec![RequestTopicSnapshot {
                name: TOPIC.to_owned(),
                partitions: vec![RequestPartitionSnapshot {
                    current_leader_epoch: self.state.epoch,
                    snapshot_id: RequestSnapshotId {
                        end_offset: download.id.offset,
                        epoch: download.id.epoch,
                        ..Default::default()
                    },
                    position: download.position as i64,
                    replica_directory_id: self.options.directory_id,
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        }
    }

    pub(super) fn on_fetch_snapshot_response(
        &mut self,
        now: Now,
        from: NodeId,
        response: FetchSnapshotResponse,
    ) {
        let topics = response.topics.into_iter();
        let chunk = topics.flat_map(|topic| topic.partitions).next();
        if let Some(chunk) = chunk.filter(|_| self.state.leader == Some(from)) {
            self.on_chunk(now, from, chunk);
        }
    }

    fn on_chunk(&mut self, now: Now, leader: NodeId, chunk: ResponsePartitionSnapshot) {
        let Role::Follower(follower) = &mut self.role else {
            return;
        };
        let Some(download) = &mut follower.download else {
            return;
        };

        // A chunk must continue the download exactly. Any other would make a corrupt file, or no progress.
        let id = OffsetAndEpoch {
            epoch: chunk.snapshot_id.epoch,
            offset: chunk.snapshot_id.end_offset,
        };
        let bytes = chunk.unaligned_records;
        let size = u64::try_from(chunk.size).unwrap_or(0);
        let (position, end) = (download.position, download.position + bytes.len() as u64);
        let expected = (id, chunk.position) == (download.id, position as i64);
        if !expected || bytes.is_empty() || end > size {
            tracing::warn!(%id, position = chunk.position, "the leader sent an unexpected snapshot chunk; restarting the download");
            self.drop_download();
            self.requests.back_off(leader, now);
            return;
        }

        // The next request waits for this write, so that chunks do not pile up before a slow disk.
        (download.position, download.size) = (end, size);
        self.writing_chunk = true;
        let write = DiskJob::WriteSnapshotChunk {
            id,
            position,
            bytes,
        };
        self.effects.push_back(Effect::Disk(write));
        self.on_good_answer(now);

        if end == size {
            self.drop_download();
            self.install(id, size);
        }
    }

    /// Must be called when a [`DiskJob::WriteSnapshotChunk`] is complete.
    pub fn on_snapshot_chunk_written(&mut self, now: Now) {
        assert!(self.writing_chunk, "a piece of a snapshot is being written");
        self.writing_chunk = false;
        self.on_response_stored(now);
        self.after_input(now);
    }

    pub(super) fn drop_download(&mut self) {
        if let Role::Follower(follower) = &mut self.role {
            follower.download = None;
        }
    }

    /// Replaces the whole log by the downloaded snapshot (KIP-630).
    fn install(&mut self, id: OffsetAndEpoch, size: u64) {
        assert_eq!(self.durable_end, self.log.end, "no append is in flight");
        self.effects
            .push_back(Effect::Disk(DiskJob::InstallSnapshot { id }));
        self.snapshots = [(id, size)].into();
        self.log.restart_at(id);
        self.durable_end = id.offset;
        self.installing = Some(id);
    }

    /// Must be called when a [`DiskJob::InstallSnapshot`] is complete. `voters` are the records about the voters in
    /// the snapshot. There are none if they are static.
    pub fn on_snapshot_installed(
        &mut self,
        now: Now,
        id: OffsetAndEpoch,
        voters: &[ControlRecord],
    ) {
        assert_eq!(
            self.installing,
            Some(id),
            "the snapshot that is being installed"
        );
        self.installing = None;
        self.history.install(id, voters);
        self.advance_high_watermark(id.offset);
        self.on_response_stored(now);
        self.after_input(now);
    }

    /// Adds a snapshot that this node has made of its own state. All records before its end are committed.
    pub fn on_snapshot_written(&mut self, now: Now, id: OffsetAndEpoch, bytes: u64) {
        // It may be older than a snapshot that was installed meanwhile.
        if id.offset >= self.log.start.offset {
            self.snapshots.insert(id, bytes);
            self.wake_parked_fetches(now);
        }
        self.after_input(now);
    }

    /// Takes note that the log before the snapshot `id` was deleted, and all older snapshots with it.
    pub fn on_log_start(&mut self, now: Now, id: OffsetAndEpoch) {
        if id.offset > self.log.start.offset {
            assert!(
                self.snapshots.contains_key(&id),
                "a log starts at a snapshot"
            );
            self.log.advance_start(id);
            self.history.advance_start(id.offset);
            self.snapshots = self.snapshots.split_off(&id);
        }
        self.after_input(now);
    }

    /// Returns the offset from which each replica needs the log, if it fetches a snapshot from this leader or has not
    /// caught up since it did. A replica that has stopped fetching is left out after a while.
    pub fn catch_up_offsets(&self, now: Now) -> Vec<Offset> {
        let leader = self.role.as_leader();
        leader.map_or(Vec::new(), |leader| leader.progress.catch_up_offsets(now))
    }

    /// Returns the snapshot that a replica gets if it is too far behind the log.
    pub(super) fn latest_snapshot(&self) -> Option<OffsetAndEpoch> {
        let (id, _) = self.snapshots.last_key_value()?;
        (id.offset > Offset(0)).then_some(*id)
    }
}
