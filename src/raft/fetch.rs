//! Answers Fetch requests. The leader compares the logs, and then sends records or waits for new ones (long
//! poll). Other voters refuse the request and name the leader.
//!
//! # Why a Fetch can count as an acknowledgement
//!
//! A follower sends a Fetch only when its whole log is durable ([`super::replicate`]). The request names the end of
//! that log, and the epoch of its last record. The leader counts it under three conditions:
//!
//! 1. *The request has the leader's epoch.* So the follower had not voted for a successor when it sent the request. If
//!    it does so later, it first compares the candidate's log with these records.
//! 2. *The leader's log has a record with that epoch at that offset.* Only one leader writes in an epoch, and it writes
//!    each offset once. So both logs have the same last record. Each follower has passed this check before it appended,
//!    so all earlier records are the same, too (Raft, section 5.3).
//! 3. *The sender is the voter that it claims to be* ([`super::identity`]).
//!
//! [`super::progress`] then commits what a majority has acknowledged. The leader may send records before they are on
//! its own disk, because it counts itself only for those that are. Replicas apply only committed records.

use kraftd_base::time::{Now, Time};
use kraftd_protocol::{
    Epoch, ErrorCode, NodeId, Offset, OffsetAndEpoch, ReplicaKey,
    messages::fetch::{
        EpochEndOffset, FetchPartition, FetchRequest, FetchResponse, FetchTopic,
        FetchableTopicResponse, LeaderIdAndEpoch, NodeEndpoint, PartitionData, SnapshotId,
    },
    own_tags,
};

use super::{
    DiskJob, Effect, FetchPosition, Inbound, Raft, TOPIC, TOPIC_ID, Token, identity::Verdict,
    role::Role,
};

/// The most bytes of records in one response, whatever the request allows: one batch of the largest size.
const MAX_FETCH_BYTES: usize = 8 << 20;
/// First version with the field `CurrentLeader`.
const CURRENT_LEADER_SINCE: i16 = 12;
/// First version whose responses have the leader's endpoint (KIP-853).
const NODE_ENDPOINTS_SINCE: i16 = 17;
/// First version whose requests have the replica's high watermark (KIP-1166).
const HIGH_WATERMARK_SINCE: i16 = 18;

/// A well-formed Fetch request.
#[derive(Clone, Copy, Debug)]
pub(super) struct ReplicaFetch {
    inbound: Inbound,
    replica: ReplicaKey,
    epoch: Epoch,
    offset: Offset,
    last_epoch: Epoch,
    max_bytes: usize,
    /// The high watermark that the replica knows. A higher one ends the long poll, even if there are no new
    /// records.
    high_watermark: Offset,
    /// When to answer even if there is nothing new.
    pub(super) deadline: Time,
}

impl ReplicaFetch {
    /// Returns the replica, its fetch offset, and the high watermark that it knows.
    pub(crate) fn position(&self) -> (ReplicaKey, Offset, Offset) {
        (self.replica, self.offset, self.high_watermark)
    }
}

impl Raft {
    /// Handles a Fetch request. The order of the checks is Kafka's (`KafkaRaftClient.handleFetchRequest`).
    pub(super) fn on_fetch(
        &mut self,
        now: Now,
        token: Token,
        inbound: Inbound,
        request: FetchRequest,
    ) {
        let replica_id = request.replica();
        if let Some(error) = inbound.refusal() {
            return self.refuse_fetch(token, inbound, error);
        }

        // The metadata log is the only partition here.
        let [
            FetchTopic {
                topic,
                topic_id,
                partitions,
                ..
            },
        ] = request.topics.as_slice()
        else {
            return self.refuse_fetch(token, inbound, ErrorCode::INVALID_REQUEST);
        };
        let is_ours = match inbound.version >= 13 {
            true => *topic_id == TOPIC_ID,
            false => topic == TOPIC,
        };
        let [partition @ FetchPartition { partition: 0, .. }] = partitions.as_slice() else {
            return self.refuse_fetch(token, inbound, ErrorCode::INVALID_REQUEST);
        };
        // This must be a top-level error: a Java broker stops if the partition has this error.
        if !is_ours {
            return self.refuse_fetch(token, inbound, ErrorCode::INVALID_REQUEST);
        }

        // Refuse a negative wait, and a log end that no replica can have.
        let malformed = request.max_wait_ms < 0
            || partition.fetch_offset.known().is_none()
            || partition.last_fetched_epoch.known().is_none()
            || partition.last_fetched_epoch > partition.current_leader_epoch;
        if malformed {
            let response = self.fetch_response(inbound, ErrorCode::INVALID_REQUEST, None);
            return self.reply(token, response);
        }

        let replica = ReplicaKey {
            id: replica_id,
            directory_id: partition.replica_directory_id,
        };
        let mut fetch = ReplicaFetch {
            inbound,
            replica,
            epoch: partition.current_leader_epoch,
            offset: partition.fetch_offset,
            last_epoch: partition.last_fetched_epoch,
            max_bytes: usize::try_from(request.max_bytes)
                .unwrap_or(0)
                .min(MAX_FETCH_BYTES),
            high_watermark: partition.high_watermark,
            deadline: now.time.plus_ms(request.max_wait_ms as u64),
        };

        // Only the leader of the replica's epoch may answer. The error response names the current leader.
        if let Err(error) = self.check_leader_epoch(fetch.epoch) {
            let mut response = self.fetch_response(inbound, error, None);
            if inbound.has_claim && request.cluster_id.is_none() {
                let id = self.options.cluster_id.clone().into();
                response
                    .unknown_tagged_fields
                    .push(own_tags::CLUSTER_ID, id);
            }
            return self.reply(token, response);
        }

        // A Fetch acknowledges all records before its offset, but only if they are the leader's records, and the sender
        // is the replica that it claims to be.
        let position = self.fetch_position(&fetch);
        let counts = inbound.verdict == Verdict::Accept;
        if let (Role::Leader(leader), FetchPosition::Valid, false) =
            (&mut self.role, position, counts)
        {
            // It may be the voter with a new disk, which no longer has what it has acknowledged.
            leader.progress.forget_from(replica.id, fetch.offset);
        } else if let (Role::Leader(leader), FetchPosition::Valid) = (&mut self.role, position) {
            leader
                .progress
                .on_fetch(now, replica, fetch.offset, self.log.end);
            self.raise_high_watermark(now);
        }

        // Older requests do not have the replica's high watermark, so use the one that this leader last sent to
        // it. Untracked replicas learn a new high watermark when their long poll expires, as with Java.
        if let Role::Leader(leader) = &self.role
            && inbound.version < HIGH_WATERMARK_SINCE
            && let Some(told) = leader.progress.told_high_watermark(replica)
        {
            fetch.high_watermark = told;
        }
        self.answer_or_park(now, token, fetch);
    }

    /// Checks that this node is the leader of `epoch` (`KafkaRaftClient.validateLeaderOnlyRequest`).
    pub(super) fn check_leader_epoch(&self, epoch: Epoch) -> Result<(), ErrorCode> {
        if epoch < self.state.epoch {
            Err(ErrorCode::FENCED_LEADER_EPOCH)
        } else if epoch > self.state.epoch {
            Err(ErrorCode::UNKNOWN_LEADER_EPOCH)
        } else if !self.is_leader() {
            Err(ErrorCode::NOT_LEADER_OR_FOLLOWER)
        } else {
            Ok(())
        }
    }

    fn fetch_position(&self, fetch: &ReplicaFetch) -> FetchPosition {
        let latest = self.latest_snapshot();
        self.log
            .check_position(fetch.offset, fetch.last_epoch, latest)
    }

    /// Answers the request if there is anything new for the replica, and parks it otherwise.
    fn answer_or_park(&mut self, now: Now, token: Token, fetch: ReplicaFetch) {
        let position = self.fetch_position(&fetch);
        let is_urgent = position != FetchPosition::Valid
            || fetch.offset < self.served_end() && self.voters().has(fetch.replica);
        if is_urgent && !self.must_wait(fetch.replica.id) {
            return self.answer_fetch(token, fetch, position);
        }
        self.parked.insert(token, fetch);
        self.hasten_for_news(now, token, &fetch);
        self.answer_if_due(now, token);
    }

    /// Brings the answer to a parked fetch forward if there is anything new for its replica.
    fn hasten_for_news(&mut self, now: Now, token: Token, fetch: &ReplicaFetch) {
        let has_records = fetch.offset < self.served_end();
        let has_news = has_records || self.has_risen_above(fetch.high_watermark);
        if !has_news || self.must_wait(fetch.replica.id) {
            return;
        }
        match (self.voters().has(fetch.replica), has_records) {
            (true, true) => self.parked.hasten(token, now.time),
            (true, false) => self.parked.hasten(
                token,
                now.time.plus_ms(self.options.high_watermark_delay_ms),
            ),
            // Brokers act on committed records, so a high watermark is as urgent for them as records are.
            (false, _) => self.parked.take_turn(token, now.time),
        }
    }

    fn answer_if_due(&mut self, now: Now, token: Token) {
        if let Some(fetch) = self.parked.take_if_due(token, now.time) {
            let position = self.fetch_position(&fetch);
            self.answer_fetch(token, fetch, position);
        }
    }

    /// Returns the end of the records that replicas get. The only voter sends none that a power cut could take back. So
    /// a replica with more records proves a loss (`identity/newer_logs.rs`).
    pub(super) fn served_end(&self) -> Offset {
        match self.has_one_voter_at(self.durable_end) {
            true => self.durable_end,
            false => self.log.end,
        }
    }

    fn has_risen_above(&self, known: Offset) -> bool {
        let own = self.leader_high_watermark();
        own.is_some_and(|high_watermark| high_watermark > known)
    }

    fn answer_fetch(&mut self, token: Token, fetch: ReplicaFetch, position: FetchPosition) {
        if self.must_wait(fetch.replica.id) {
            // Without a high watermark, the broker does not take its empty log for the metadata.
            let response = self.fetch_response(fetch.inbound, ErrorCode::NONE, None);
            return self.reply(token, response);
        }
        let response = self.fetch_response(fetch.inbound, ErrorCode::NONE, Some(position));
        let has_records = position == FetchPosition::Valid && fetch.offset < self.served_end();
        let mut max_bytes = fetch.max_bytes;
        if let Role::Leader(leader) = &mut self.role {
            leader.progress.tell_high_watermark(fetch.replica);
            if has_records {
                max_bytes = leader
                    .progress
                    .next_records(fetch.replica, fetch.offset, max_bytes);
            }
        }
        if has_records {
            self.effects.push_back(Effect::Disk(DiskJob::ReplyFetch {
                token,
                response,
                from: fetch.offset,
                end: self.served_end(),
                max_bytes,
            }));
        } else {
            self.reply(token, response);
        }
    }

    /// Answers the parked fetches, now or soon, for which there are new records or a higher high watermark.
    pub(super) fn wake_parked_fetches(&mut self, now: Now) {
        for (token, fetch) in self.parked.listening() {
            self.hasten_for_news(now, token, &fetch);
        }
        self.expire_parked_fetches(now);
    }

    /// Answers the parked fetches whose deadline has passed.
    pub(super) fn expire_parked_fetches(&mut self, now: Now) {
        for token in self.parked.due(now.time) {
            self.answer_if_due(now, token);
        }
    }

    /// Refuses all parked fetches, because this node no longer leads. The responses name the new leader if it
    /// is known.
    pub(super) fn refuse_parked_fetches(&mut self) {
        for (&token, fetch) in std::mem::take(&mut self.parked).all() {
            let error = ErrorCode::NOT_LEADER_OR_FOLLOWER;
            let response = self.fetch_response(fetch.inbound, error, None);
            self.reply(token, response);
        }
    }

    fn refuse_fetch(&mut self, token: Token, inbound: Inbound, error_code: ErrorCode) {
        let response = FetchResponse {
            error_code,
            unknown_tagged_fields: self.claim_for(inbound),
            ..Default::default()
        };
        self.reply(token, response);
    }

    fn reply(&mut self, token: Token, response: FetchResponse) {
        let response = response.into();
        self.effects.push_back(Effect::Reply { token, response });
    }

    /// Builds a response without records. It always names the current leader, because a Java replica silently
    /// drops a response that does not (KIP-595).
    fn fetch_response(
        &self,
        inbound: Inbound,
        error_code: ErrorCode,
        position: Option<FetchPosition>,
    ) -> FetchResponse {
        let mut partition = PartitionData {
            error_code,
            high_watermark: Offset::NONE,
            log_start_offset: self.log.start.offset,
            records: Some(Default::default()),
            ..Default::default()
        };

        // A response with an error has no position, and tells nothing of what is committed.
        if position.is_some() {
            partition.high_watermark = self.leader_high_watermark().unwrap_or(Offset::NONE);
        }
        match position {
            Some(FetchPosition::Diverging(OffsetAndEpoch { offset, epoch })) => {
                partition.diverging_epoch = EpochEndOffset {
                    epoch,
                    end_offset: offset,
                    ..Default::default()
                };
            }
            Some(FetchPosition::Snapshot(OffsetAndEpoch { offset, epoch })) => {
                partition.snapshot_id = SnapshotId {
                    end_offset: offset,
                    epoch,
                    ..Default::default()
                };
            }
            Some(FetchPosition::Valid) | None => {}
        }

        if inbound.version >= CURRENT_LEADER_SINCE {
            partition.current_leader = LeaderIdAndEpoch {
                leader_id: self.state.leader.unwrap_or(NodeId::NONE),
                leader_epoch: self.state.epoch,
                ..Default::default()
            };
        }

        FetchResponse {
            responses: vec![FetchableTopicResponse {
                topic: TOPIC.to_owned(),
                topic_id: TOPIC_ID,
                partitions: vec![partition],
                ..Default::default()
            }],
            unknown_tagged_fields: self.claim_for(inbound),
            node_endpoints: self.node_endpoints(
                inbound,
                NODE_ENDPOINTS_SINCE,
                |node_id, endpoint| NodeEndpoint {
                    node_id,
                    host: endpoint.host.clone(),
                    port: i32::from(endpoint.port),
                    ..Default::default()
                },
            ),
            ..Default::default()
        }
    }
}
