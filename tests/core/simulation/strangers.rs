//! Requests of nodes that do not belong to this quorum: from another cluster, from an earlier epoch, malformed, or
//! from controllers that are no voters. Whatever the response is, the state of the node must not change.

use kraftd::{
    protocol::{
        Epoch, NodeId, Offset,
        api::Request,
        messages::{
            begin_quorum_epoch::{self as begin, BeginQuorumEpochRequest},
            end_quorum_epoch::{self as end, EndQuorumEpochRequest},
            fetch::{FetchPartition, FetchRequest, FetchTopic, ReplicaState},
            fetch_snapshot::FetchSnapshotRequest,
            vote::{RequestPartitionData, RequestTopicData, VoteRequest},
        },
    },
    raft::{Raft, TOPIC, TOPIC_ID, Token},
    stored::QuorumState,
};
use rand::RngExt;

use crate::simulation::{core::Core, world::World};

/// No other request has this token.
const TOKEN: Token = Token(u64::MAX);
/// Epochs from here on make no sense: they are so close to the last possible one that hardly any election could
/// follow.
const SENSELESS: Epoch = Epoch(i32::MAX - 1_000);

/// The state that no stranger may change.
#[derive(Debug, PartialEq)]
struct Memory {
    state: QuorumState,
    end: Offset,
    high_watermark: Option<Offset>,
    role: &'static str,
}

impl Memory {
    fn of(raft: &Raft) -> Memory {
        Memory {
            // A leader notes a stranger that has more records than itself.
            state: QuorumState {
                newer_logs: Default::default(),
                ..raft.quorum_state().clone()
            },
            end: raft.end_offset(),
            high_watermark: raft.high_watermark(),
            role: raft.role().name(),
        }
    }
}

impl World {
    /// Sends a stranger's request to a node. Returns whether the node handled it.
    pub fn send_request_of_stranger(&mut self, id: NodeId) -> bool {
        let is_free = |world: &World| {
            let node = &world.nodes[&id];
            !node.is_stalled(world.now) && node.busy_until <= world.now
        };
        // Without the list of voters, a node cannot recognise a stranger.
        if !is_free(self) || self.nodes[&id].lacks_voters {
            return false;
        }
        // Timers that are due go first, so that their effects are not blamed on the stranger.
        let (life, time) = (self.node(id).life, self.now);
        let node = self.node(id);
        let now = node.now(time);
        let due = |core: &Core| core.deadline().is_some_and(|at| at <= now.time);
        if node.core.as_ref().is_some_and(due) {
            self.with(id, life, |_, _| {});
        }
        let node = &self.nodes[&id];
        let core = node
            .core
            .as_ref()
            .filter(|core| !due(core) && is_free(self));
        let Some(raft) = core.map(Core::raft) else {
            return false;
        };
        let before = Memory::of(raft);
        let request = self.strange_request(id, before.state.epoch);
        let version = request.api_key().api().expect("a known API").max_version;
        let node = self.node(id);
        let core = node.core.as_mut().expect("it runs");
        core.on_request(now, now.time, TOKEN, version, request.clone());
        let after = Memory::of(core.raft());
        assert_eq!(before, after, "a stranger changed {id}: {request:?}");
        self.with(id, life, |_, _| {});
        true
    }

    fn strange_request(&mut self, id: NodeId, epoch: Epoch) -> Request {
        let rng = &mut self.rng;
        let past = Epoch(rng.random_range(-1..epoch.0.max(0)));
        let future = Epoch(epoch.0 + [1, 2, 1000][rng.random_range(0..3)]);
        let cluster = [None, Some("another-cluster-000000".to_owned())];
        let cluster = cluster[rng.random_range(0..2)].clone();
        let foreign = Some("another-cluster-000000".to_owned());
        let beyond = Epoch(rng.random_range(SENSELESS.0..=i32::MAX));
        let pre_vote = rng.random();
        match rng.random_range(0..8) {
            0 => vote(foreign, id, future, pre_vote).into(),
            1 => vote(None, id, past, pre_vote).into(),
            6 => vote(None, id, beyond, pre_vote).into(),
            7 => vote(None, id, future, pre_vote).into(),
            2 => BeginQuorumEpochRequest {
                cluster_id: cluster,
                topics: vec![begin::RequestTopicData {
                    topic_name: TOPIC.to_owned(),
                    partitions: vec![begin::RequestPartitionData {
                        leader_id: NodeId(99),
                        leader_epoch: future,
                        ..Default::default()
                    }],
                    ..Default::default()
                }],
                ..Default::default()
            }
            .into(),
            3 => EndQuorumEpochRequest {
                topics: vec![end::RequestTopicData {
                    topic_name: TOPIC.to_owned(),
                    partitions: vec![end::RequestPartitionData {
                        leader_id: NodeId(99),
                        leader_epoch: past,
                        ..Default::default()
                    }],
                    ..Default::default()
                }],
                ..Default::default()
            }
            .into(),
            4 => FetchRequest {
                replica_state: ReplicaState {
                    replica_id: NodeId([99, id.0, -1][rng.random_range(0..3)]),
                    ..Default::default()
                },
                max_wait_ms: rng.random_range(-1..1),
                topics: vec![FetchTopic {
                    topic: TOPIC.to_owned(),
                    topic_id: TOPIC_ID,
                    partitions: vec![FetchPartition {
                        current_leader_epoch: Epoch(epoch.0 + rng.random_range(-1..=1)),
                        fetch_offset: Offset(rng.random_range(-1..1_000_000)),
                        last_fetched_epoch: Epoch(rng.random_range(-1..=epoch.0)),
                        ..Default::default()
                    }],
                    ..Default::default()
                }],
                ..Default::default()
            }
            .into(),
            _ => FetchSnapshotRequest {
                cluster_id: foreign,
                ..Default::default()
            }
            .into(),
        }
    }
}

/// Requests a vote for a log that is longer than any other, or for an empty one.
fn vote(cluster_id: Option<String>, voter_id: NodeId, epoch: Epoch, pre_vote: bool) -> VoteRequest {
    let is_empty = epoch.0 % 2 == 0;
    VoteRequest {
        cluster_id,
        voter_id,
        topics: vec![RequestTopicData {
            topic_name: TOPIC.to_owned(),
            partitions: vec![RequestPartitionData {
                replica_epoch: epoch,
                replica_id: NodeId(99),
                last_offset: Offset(if is_empty { 0 } else { 1_000_000_000 }),
                last_offset_epoch: Epoch(if is_empty { 0 } else { epoch.0 - 1 }),
                pre_vote,
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    }
}
