//! Answers DescribeQuorum requests (KIP-595, KIP-836) with what the leader knows of its replicas.

use kraftd_base::time::Now;
use kraftd_protocol::{
    ErrorCode, NodeId, Offset, Uuid,
    messages::describe_quorum::{
        DescribeQuorumRequest, DescribeQuorumResponse, Listener, Node, ReplicaState,
        ResponsePartitionData, ResponseTopicData,
    },
    node_remarks::{NodeRemarks, SnapshotDownload},
    quorum_answer::{LOST_RECORDS, NO_VOTER},
};

use super::{
    Effect, Endpoint, Raft, TOPIC, Token,
    progress::Replica,
    role::{Leader, Role},
};

/// First version with directory ids and listeners (KIP-853).
const DIRECTORIES_SINCE: i16 = 2;

impl Raft {
    pub(super) fn on_describe_quorum(
        &mut self,
        now: Now,
        token: Token,
        version: i16,
        request: DescribeQuorumRequest,
    ) {
        let is_ours = match request.topics.as_slice() {
            [topic] => {
                let indexes = topic.partitions.iter();
                topic.topic_name == TOPIC
                    && indexes.map(|partition| partition.partition_index).eq([0])
            }
            [] | [_, _, ..] => false,
        };

        // Observers do not say that they leave, so old ones would stay in the list.
        if let Role::Leader(leader) = &mut self.role {
            leader.progress.forget_silent_observers(now.time);
        }

        // Only the leader knows how far the replicas are.
        let response = match (&self.role, is_ours) {
            (_, false) => unknown_partitions(&request),
            (Role::Leader(leader), true) => {
                let mut response = self.describe(now, leader, version);
                let asked = &request.topics[0].unknown_tagged_fields;
                response.topics[0].unknown_tagged_fields = self.list_refused(now, asked);
                response
            }
            (
                Role::Unattached(_)
                | Role::Prospective(_)
                | Role::Candidate(_)
                | Role::Follower(_)
                | Role::Resigned(_),
                true,
            ) => one_partition(self.not_leader()),
        };
        let response = response.into();
        self.effects.push_back(Effect::Reply { token, response });
    }

    /// Returns what `kraftd status` needs to know of this node, whatever its role.
    pub fn remarks(&self) -> NodeRemarks {
        let voters = self.voters().iter().filter_map(|(id, voter)| {
            let endpoint = voter.endpoints.first()?;
            Some((id, endpoint.host.clone(), endpoint.port))
        });
        let download = match &self.role {
            Role::Follower(follower) => follower.download,
            Role::Unattached(_)
            | Role::Prospective(_)
            | Role::Candidate(_)
            | Role::Leader(_)
            | Role::Resigned(_) => None,
        };
        NodeRemarks {
            voters: voters.collect(),
            unrecorded_address: self.unrecorded_address(),
            hears_leader: self.hears_leader(),
            has_voters_in_log: !self.has_static_voters(),
            directory_ids: self
                .voters_in_log()
                .into_iter()
                .map(|it| (it.id, it.directory_id))
                .collect(),
            download: download.map(|it| SnapshotDownload {
                received_bytes: it.position,
                total_bytes: it.size,
            }),
            ..Default::default()
        }
    }

    fn not_leader(&self) -> ResponsePartitionData {
        let code = ErrorCode::NOT_LEADER_OR_FOLLOWER;
        let reason = match (self.amnesia().is_none(), self.is_voter()) {
            (false, _) => LOST_RECORDS.to_owned(),
            (true, false) => format!("{NO_VOTER}{}", self.options.directory_id),
            (true, true) => String::new(),
        };
        ResponsePartitionData {
            error_message: Some(format!("{}{reason}", code.message())),
            ..error(0, code)
        }
    }

    fn describe(&self, now: Now, leader: &Leader, version: i16) -> DescribeQuorumResponse {
        let has_directories = version >= DIRECTORIES_SINCE;
        let directory_of = |id| match has_directories {
            true => self.directory_of(id),
            false => Uuid::ZERO,
        };

        // The leader does not fetch, so it has no entry of its own. It is always caught up.
        let own = ReplicaState {
            replica_id: self.options.node_id,
            replica_directory_id: directory_of(self.options.node_id),
            log_end_offset: self.log.end,
            last_fetch_timestamp: now.wall_clock_ms,
            last_caught_up_timestamp: now.wall_clock_ms,
            ..Default::default()
        };

        let others = leader.progress.voters();
        let mut voters: Vec<ReplicaState> = others
            .map(|(id, replica)| replica_state(id, directory_of(id), replica))
            .collect();
        let observers = leader.progress.observers().map(|(key, replica)| {
            let directory_id = match has_directories {
                true => key.directory_id,
                false => Uuid::ZERO,
            };
            replica_state(key.id, directory_id, replica)
        });
        let mut observers: Vec<ReplicaState> = observers.collect();

        // A leader that has removed itself leads until that is committed.
        match self.is_voter() {
            true => voters.push(own),
            false => observers.push(own),
        }
        voters.sort_by_key(|voter| voter.replica_id);

        let mut response = one_partition(ResponsePartitionData {
            leader_id: self.options.node_id,
            leader_epoch: self.state.epoch,
            high_watermark: self.leader_high_watermark().unwrap_or(Offset::NONE),
            current_voters: voters,
            observers,
            ..Default::default()
        });
        if has_directories {
            response.nodes = self.nodes();
        }
        response
    }

    fn nodes(&self) -> Vec<Node> {
        let listener = |endpoint: &Endpoint| Listener {
            name: endpoint.listener_name.clone(),
            host: endpoint.host.clone(),
            port: endpoint.port,
            ..Default::default()
        };
        let voters = self.voters().iter();
        voters
            .map(|(node_id, voter)| Node {
                node_id,
                listeners: voter.endpoints.iter().map(listener).collect(),
                ..Default::default()
            })
            .collect()
    }
}

fn replica_state(replica_id: NodeId, directory_id: Uuid, replica: &Replica) -> ReplicaState {
    ReplicaState {
        replica_id,
        replica_directory_id: directory_id,
        log_end_offset: replica.end,
        last_fetch_timestamp: replica.last_fetch_ms,
        last_caught_up_timestamp: replica.last_caught_up_ms,
        ..Default::default()
    }
}

fn one_partition(partition: ResponsePartitionData) -> DescribeQuorumResponse {
    DescribeQuorumResponse {
        topics: vec![ResponseTopicData {
            topic_name: TOPIC.to_owned(),
            partitions: vec![partition],
            ..Default::default()
        }],
        ..Default::default()
    }
}

fn error(partition_index: i32, error_code: ErrorCode) -> ResponsePartitionData {
    ResponsePartitionData {
        partition_index,
        error_code,
        error_message: Some(error_code.message().to_owned()),
        ..Default::default()
    }
}

fn unknown_partitions(request: &DescribeQuorumRequest) -> DescribeQuorumResponse {
    let topics = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|partition| {
            error(
                partition.partition_index,
                ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            )
        });
        ResponseTopicData {
            topic_name: topic.topic_name.clone(),
            partitions: partitions.collect(),
            ..Default::default()
        }
    });
    DescribeQuorumResponse {
        topics: topics.collect(),
        ..Default::default()
    }
}
