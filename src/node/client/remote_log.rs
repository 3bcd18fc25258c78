//! Copies the committed log of a running quorum from its leader, as an observer does: the snapshot that the log
//! continues, then the log, up to the high watermark at the time of the request.

use std::{
    thread,
    time::{Duration, Instant},
};

use bytes::Bytes;
use kraftd_protocol::{
    Epoch, ErrorCode, METADATA_TOPIC, NodeId, Offset, OffsetAndEpoch,
    api::Call,
    messages::{
        describe_quorum::DescribeQuorumResponse,
        fetch::{FetchResponse, PartitionData, SnapshotId},
        fetch_snapshot::{
            FetchSnapshotRequest, RequestPartitionSnapshot, RequestSnapshotId,
            RequestTopicSnapshot, ResponsePartitionSnapshot,
        },
        unregister_broker::UnregisterBrokerRequest,
    },
    own_tags,
    record_batch::RecordBatch,
};
use kraftd_raft::Claim;

use super::{
    connection::{Client, Connector, RequestError},
    elections, probe,
    quorum::{self, FETCH_VERSION},
};
use crate::transport::PeerError;

/// Supported by kraftd, and by Kafka since version 3.9.
const FETCH_SNAPSHOT_VERSION: i16 = 1;

/// How long to wait for a controller while its log is read.
pub const TIMEOUT: Duration = Duration::from_secs(5);

/// A leader deletes a snapshot before it moves the start of its log. A reader waits so long for that.
const DELETION_TIME: Duration = Duration::from_secs(3);

/// Maximum number of bytes in a FetchSnapshot response.
const CHUNK_BYTES: i32 = 1 << 20;

/// A connection to the leader.
pub struct RemoteLog {
    client: Client,
    /// Where this connection leads to.
    pub(super) address: (String, u16),
    epoch: Epoch,
    /// Where the log that was read so far ends.
    at: OffsetAndEpoch,
    /// The log is read up to here, which was the high watermark.
    end: Offset,
    /// Fetched, and not yet split into batches.
    fetched: Bytes,
}

/// Splits `HOST:PORT`. Returns `None` if the text is something else.
pub fn address(text: &str) -> Option<(&str, u16)> {
    let (host, port) = text.rsplit_once(':')?;
    let host = host.trim_start_matches('[').trim_end_matches(']');
    (!host.is_empty() && !host.contains('/')).then_some((host, port.parse().ok()?))
}

impl RemoteLog {
    /// Finds the leader through any controller. Also returns the snapshot that the log continues, if there is one.
    pub fn open(
        address: (&str, u16),
        connector: &Connector,
    ) -> Result<(RemoteLog, Option<OffsetAndEpoch>), RequestError> {
        let mut log = RemoteLog::open_at(address, OffsetAndEpoch::default(), connector)?;
        let snapshot = log.extend()?;
        log.at = snapshot.unwrap_or_default();
        Ok((log, snapshot))
    }

    /// Finds the leader through any controller, to continue reading at `at`.
    pub fn open_at(
        address: (&str, u16),
        at: OffsetAndEpoch,
        connector: &Connector,
    ) -> Result<RemoteLog, RequestError> {
        let mut client = connector.connect(address)?;
        let response = fetch(&mut client, Epoch(0), OffsetAndEpoch::default())?;
        let endpoints = response.node_endpoints.clone();
        let partition = first_partition(response)?;
        if let ErrorCode::UNKNOWN_TOPIC_ID | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION =
            partition.error_code
        {
            let reason = "the node does not serve the metadata log. If it is a broker, use the address of a \
                          controller listener instead";
            return Err(RequestError::new(PeerError::Other, reason));
        }
        let leader = partition.current_leader;
        if leader.leader_id.known().is_none() {
            let reason = "the controller knows no leader. `kraftd status` says why, and `kraftd dump DIRECTORY` reads the \
                          log without a leader";
            return Err(RequestError::refused(
                ErrorCode::LEADER_NOT_AVAILABLE,
                reason,
            ));
        }
        // The address that was typed may be a tunnel, and the only way to the leader.
        let here = first_partition(fetch(
            &mut client,
            leader.leader_epoch,
            OffsetAndEpoch::default(),
        )?)?;
        let endpoint = endpoints.iter().find(|it| it.node_id == leader.leader_id);
        let mut address = (address.0.to_owned(), address.1);
        if endpoint.is_none() && here.error_code == ErrorCode::NOT_LEADER_OR_FOLLOWER {
            let reason = format!(
                "controller {} leads, and this one does not tell its address. Before Kafka 3.9, name all controllers, separated by commas",
                leader.leader_id
            );
            return Err(RequestError::refused(
                ErrorCode::LEADER_NOT_AVAILABLE,
                reason,
            ));
        }
        if let Some(endpoint) = endpoint.filter(|_| !here.error_code.is_ok()) {
            let port = u16::try_from(endpoint.port).unwrap_or_default();
            let (id, host) = (leader.leader_id, &endpoint.host);
            client = connector
                .connect((host, port))
                .map_err(|error| RequestError {
                    reason: format!(
                        "cannot connect to the leader, controller {id} at {host}:{port}: {error}"
                    ),
                    code: ErrorCode::LEADER_NOT_AVAILABLE,
                    ..error
                })?;
            address = (host.clone(), port);
        }
        Ok(RemoteLog {
            client,
            address,
            epoch: leader.leader_epoch,
            at,
            end: at.offset,
            fetched: Bytes::new(),
        })
    }

    /// Moves the end to the current high watermark. Returns the snapshot that has to be read first, if the leader does
    /// not have the records from here on, or if nothing was read yet.
    pub fn extend(&mut self) -> Result<Option<OffsetAndEpoch>, RequestError> {
        let next = self.fetch()?;
        self.end = next.high_watermark.max(self.end);
        self.fetched = next.records.unwrap_or_default();
        Ok(snapshot_id(&next.snapshot_id))
    }

    /// Like [`RemoteLog::extend`], but fails unless all committed records follow. Returns their number.
    pub fn extend_committed(&mut self) -> Result<i64, RequestError> {
        let next = self.fetch()?;
        let is_gone = snapshot_id(&next.snapshot_id).is_some();
        if is_gone || next.high_watermark < self.end || next.high_watermark.known().is_none() {
            let reason =
                "the leader was elected a moment ago, or has just deleted old records. Try again";
            return Err(RequestError::new(PeerError::Other, reason));
        }
        (self.end, self.fetched) = (next.high_watermark, next.records.unwrap_or_default());
        Ok(self.end.0 - self.at.offset.0)
    }

    /// Moves to the end of the newest snapshot, and returns it. Without a snapshot, the log is read from its beginning.
    pub fn seek_newest(&mut self) -> Result<Option<OffsetAndEpoch>, RequestError> {
        let snapshot = self.newest_snapshot()?;
        self.at = snapshot.unwrap_or_default();
        Ok(snapshot)
    }

    /// Moves to the oldest record of the leader, and returns the snapshot before it.
    pub fn seek_oldest(&mut self) -> Result<Option<OffsetAndEpoch>, RequestError> {
        let began = Instant::now();
        while let Some(newest) = self.seek_newest()? {
            if began.elapsed() > DELETION_TIME {
                return Ok(Some(newest));
            }

            let start = self.log_start(newest.epoch)?;
            // A Fetch at offset 0 gets the newest snapshot. The record there is a LeaderChange, which the state does
            // not need.
            self.at = OffsetAndEpoch {
                offset: start.offset.max(Offset(1)),
                ..start
            };
            if start.offset <= Offset(0) {
                return Ok(None);
            }
            if self.snapshot_size(start).is_ok() {
                return Ok(Some(start));
            }
            // The leader is deleting that snapshot. Its log will then begin at the next one.
            thread::sleep(Duration::from_millis(20));
        }
        Ok(None)
    }

    /// Returns where the leader's log begins. `first` is any epoch that it has.
    ///
    /// A leader names only its newest snapshot. But it tells the first offset of its log, and answers a Fetch beyond
    /// the end of an epoch with the latest epoch up to that one. So the first epoch is found by stepping back.
    fn log_start(&mut self, mut first: Epoch) -> Result<OffsetAndEpoch, RequestError> {
        loop {
            let beyond = OffsetAndEpoch {
                offset: Offset(i64::MAX),
                epoch: Epoch((first.0 - 1).max(0)),
            };
            let answer = first_partition(fetch(&mut self.client, self.epoch, beyond)?)?;
            check_error(answer.error_code)?;

            let earlier = answer.diverging_epoch;
            if earlier.end_offset <= Offset(0) || earlier.epoch >= first {
                return Ok(OffsetAndEpoch {
                    offset: answer.log_start_offset,
                    epoch: first,
                });
            }
            first = earlier.epoch;
        }
    }

    pub fn snapshot_size(&mut self, id: OffsetAndEpoch) -> Result<i64, RequestError> {
        Ok(self.snapshot_chunk(id, 0)?.size)
    }

    /// Asks the leader for the state of its quorum.
    pub fn describe_quorum(&mut self) -> Result<DescribeQuorumResponse, RequestError> {
        let request = quorum::describe_request();
        let response = self.client.call_up_to(request, quorum::VERSION)?;
        check_error(response.error_code)?;
        let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.try_for_each(|partition| check_error(partition.error_code))?;
        Ok(response)
    }

    /// Sends any request to the leader.
    pub(super) fn call<C: Call>(
        &mut self,
        request: C,
        version: i16,
    ) -> Result<C::Answer, RequestError> {
        self.client.call(request, version)
    }

    pub fn unregister_broker(&mut self, broker_id: NodeId) -> Result<(), RequestError> {
        let request = UnregisterBrokerRequest {
            broker_id,
            ..Default::default()
        };
        elections::check(self.call(request, 0)?.error_code)
    }

    /// Asks for the cluster id. Java's controllers tell it only from metadata.version 3.7 on, and only to users with
    /// the permission ALTER.
    pub fn cluster_id(&mut self) -> Result<String, RequestError> {
        let mut request = quorum::fetch_request(Epoch(0), OffsetAndEpoch::default(), None);
        let empty = Claim {
            node: NodeId::NONE,
            ..Default::default()
        };
        request.unknown_tagged_fields = empty.write();
        let response = self.client.call_up_to(request, FETCH_VERSION)?;
        match response.unknown_tagged_fields.get(own_tags::CLUSTER_ID) {
            Some(id) => Ok(String::from_utf8_lossy(id).into_owned()),
            None => Ok(probe::describe_cluster(&mut self.client)?.cluster_id),
        }
    }

    /// Returns whether the leader has this cluster id. Unlike [`RemoteLog::cluster_id`], this works with any
    /// controller.
    pub fn is_in_cluster(&mut self, id: &str) -> Result<bool, RequestError> {
        let request =
            quorum::fetch_request(Epoch(0), OffsetAndEpoch::default(), Some(id.to_owned()));
        let response = self.client.call_up_to(request, FETCH_VERSION)?;
        Ok(response.error_code != ErrorCode::INCONSISTENT_CLUSTER_ID)
    }

    /// Returns the newest snapshot of the leader. The position in the log does not change.
    pub fn newest_snapshot(&mut self) -> Result<Option<OffsetAndEpoch>, RequestError> {
        let zero = OffsetAndEpoch::default();
        let first = first_partition(fetch(&mut self.client, self.epoch, zero)?)?;
        check_error(first.error_code)?;
        Ok(snapshot_id(&first.snapshot_id))
    }

    fn fetch(&mut self) -> Result<PartitionData, RequestError> {
        let partition = first_partition(fetch(&mut self.client, self.epoch, self.at)?)?;
        check_error(partition.error_code)?;
        Ok(partition)
    }

    fn next_batch(&mut self) -> Result<Option<RecordBatch>, RequestError> {
        if self.at.offset >= self.end {
            return Ok(None);
        }
        let mut batch = RecordBatch::split_off(&mut self.fetched)?;
        if batch.is_none() {
            // The next fetch returns the batch that was cut off.
            self.fetched = self.fetch()?.records.unwrap_or_default();
            batch = RecordBatch::split_off(&mut self.fetched)?;
        }
        let Some(batch) = batch else {
            let reason = format!(
                "the leader returned no records at offset {}",
                self.at.offset
            );
            return Err(RequestError::new(PeerError::Other, reason));
        };
        self.at = batch.end();
        Ok(Some(batch).filter(|batch| batch.end_offset() <= self.end))
    }

    /// Returns the batches of a snapshot.
    pub fn snapshot(
        &mut self,
        id: OffsetAndEpoch,
    ) -> impl Iterator<Item = Result<RecordBatch, RequestError>> {
        let (mut position, mut rest, mut is_complete) = (0, Bytes::new(), false);
        std::iter::from_fn(move || {
            loop {
                match RecordBatch::split_off(&mut rest) {
                    Ok(Some(batch)) => return Some(Ok(batch)),
                    Err(error) => return Some(Err(error.into())),
                    Ok(None) if is_complete && rest.is_empty() => return None,
                    Ok(None) if is_complete => {
                        let reason = format!("snapshot {id} ends in the middle of a batch");
                        rest.clear();
                        return Some(Err(RequestError::new(PeerError::Other, reason)));
                    }
                    Ok(None) => {}
                }
                let chunk = match self.snapshot_chunk(id, position) {
                    Ok(chunk) => chunk,
                    Err(error) => {
                        is_complete = true;
                        return Some(Err(error));
                    }
                };
                position += chunk.unaligned_records.len() as i64;
                is_complete = position >= chunk.size;
                if chunk.unaligned_records.is_empty() && !is_complete {
                    (is_complete, rest) = (true, Bytes::new());
                    let size = chunk.size;
                    let reason =
                        format!("the leader sent only {position} of {size} bytes of snapshot {id}");
                    return Some(Err(RequestError::new(PeerError::Other, reason)));
                }
                rest = [rest.as_ref(), &chunk.unaligned_records].concat().into();
            }
        })
    }

    fn snapshot_chunk(
        &mut self,
        id: OffsetAndEpoch,
        position: i64,
    ) -> Result<ResponsePartitionSnapshot, RequestError> {
        let partition = RequestPartitionSnapshot {
            current_leader_epoch: self.epoch,
            snapshot_id: RequestSnapshotId {
                end_offset: id.offset,
                epoch: id.epoch,
                ..Default::default()
            },
            position,
            ..Default::default()
        };
        let request = FetchSnapshotRequest {
            max_bytes: CHUNK_BYTES,
            topics: vec![RequestTopicSnapshot {
                name: METADATA_TOPIC.to_owned(),
                partitions: vec![partition],
                ..Default::default()
            }],
            ..Default::default()
        };
        let response = self.client.call_up_to(request, FETCH_SNAPSHOT_VERSION)?;
        check_error(response.error_code)?;
        let mut partitions = response.topics.into_iter().flat_map(|it| it.partitions);
        let partition = partitions.next().ok_or_else(missing_partition)?;
        check_error(partition.error_code)?;
        Ok(partition)
    }
}

impl Iterator for RemoteLog {
    type Item = Result<RecordBatch, RequestError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.next_batch().transpose()
    }
}

fn fetch(
    client: &mut Client,
    epoch: Epoch,
    from: OffsetAndEpoch,
) -> Result<FetchResponse, RequestError> {
    let request = quorum::fetch_request(epoch, from, None);
    client.call_up_to(request, FETCH_VERSION)
}

fn snapshot_id(id: &SnapshotId) -> Option<OffsetAndEpoch> {
    let id = OffsetAndEpoch {
        epoch: id.epoch,
        offset: id.end_offset,
    };
    Some(id).filter(|id| id.offset.known().is_some())
}

fn first_partition(response: FetchResponse) -> Result<PartitionData, RequestError> {
    check_error(response.error_code)?;
    let mut partitions = response.responses.into_iter().flat_map(|it| it.partitions);
    partitions.next().ok_or_else(missing_partition)
}

fn missing_partition() -> RequestError {
    RequestError::new(
        PeerError::Other,
        "the response does not contain the metadata log",
    )
}

fn check_error(error: ErrorCode) -> Result<(), RequestError> {
    match error {
        ErrorCode::NONE => Ok(()),
        error if error.is_leader_change() => {
            let reason = "the controller is no longer the leader. Try again. If kraftd status shows no \
                          leader, pass the directory of a node instead of an address";
            Err(RequestError::refused(error, reason))
        }
        error => {
            let reason = format!("the request failed with {error}: {}", error.message());
            Err(RequestError::refused(error, reason))
        }
    }
}
