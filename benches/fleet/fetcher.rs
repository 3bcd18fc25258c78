//! Follows the metadata log as an observer of Kafka 4.4 does, and so finds the leader.

use std::{iter, time::Duration};

use kraftd::protocol::{
    Epoch, NodeId, Offset, OffsetAndEpoch, api::Response, messages::fetch::PartitionData,
    record_batch::RecordBatch,
};
use testing::requests;
use tokio::time::sleep;

use crate::{link::Link, world::World};

/// `controller.quorum.request.timeout.ms`.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// `reconnect.backoff.ms`.
const BACKOFF: Duration = Duration::from_millis(50);

pub struct Fetcher {
    id: NodeId,
    link: Link,
    epoch: Epoch,
    /// The voter that has answered the last Fetch, or gets the next one.
    pub voter: NodeId,
    pub end: OffsetAndEpoch,
    pub high_watermark: Offset,
}

impl Fetcher {
    /// It begins with all committed records, like a broker that has them on its disk.
    pub fn new(id: NodeId, world: &World) -> Fetcher {
        let end = world.end.get();
        Fetcher {
            id,
            link: world.link(format!("raft-client-{id}"), REQUEST_TIMEOUT),
            epoch: end.epoch,
            voter: world.leader.get(),
            end,
            high_watermark: Offset::NONE,
        }
    }

    /// Waits for the next response of a leader, and returns its batches.
    pub async fn next(&mut self, world: &World) -> Vec<RecordBatch> {
        let partition = loop {
            let partition = self.fetch(world).await;
            let leader = partition
                .as_ref()
                .map(|it| &it.current_leader)
                .filter(|it| it.leader_epoch >= self.epoch);
            match leader.filter(|it| it.leader_id.known().is_some()) {
                Some(it) => (self.voter, self.epoch) = (it.leader_id, it.leader_epoch),
                None => self.voter = world.voter_after(self.voter),
            }
            match partition.filter(|it| it.error_code.is_ok()) {
                Some(partition) => break partition,
                None => sleep(BACKOFF).await,
            }
        };
        assert_eq!(
            partition.snapshot_id.end_offset,
            Offset::NONE,
            "node {} has fallen behind the log",
            self.id
        );
        if partition.diverging_epoch.end_offset.known().is_some() {
            self.end = world.end.get();
        }
        self.high_watermark = partition.high_watermark;
        let mut records = partition.records.unwrap_or_default();
        let batches = Vec::from_iter(iter::from_fn(|| {
            RecordBatch::split_off(&mut records).expect("a batch")
        }));
        self.end = batches.last().map_or(self.end, RecordBatch::end);
        batches
    }

    async fn fetch(&mut self, world: &World) -> Option<PartitionData> {
        let mut request = requests::fetch_request(
            &world.cluster_id,
            self.epoch,
            self.end.offset,
            self.end.epoch,
        );
        (
            request.replica_state.replica_id,
            request.max_wait_ms,
            request.max_bytes,
        ) = (self.id, 500, 8 << 20);
        let partition = &mut request.topics[0].partitions[0];
        (partition.replica_directory_id, partition.high_watermark) =
            (requests::directory(self.id.0), self.high_watermark);
        match self
            .link
            .call(world.voters[&self.voter], 18, &request.into())
            .await
        {
            Ok(Response::Fetch(mut response)) => response.responses.pop()?.partitions.pop(),
            _ => None,
        }
    }
}
