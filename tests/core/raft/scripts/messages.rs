//! The messages between the nodes of a script: which are on their way, and which are held back.

use kraftd::{
    protocol::{
        Epoch, NodeId, Offset, OffsetAndEpoch, Uuid,
        api::{Request, Response},
        messages::{
            fetch::{FetchPartition, FetchRequest, FetchTopic, ReplicaState},
            vote,
        },
    },
    raft::{RequestId, SendError, TOPIC, TOPIC_ID},
};
use testing::voters::client_request;

use super::world::{ADMINISTRATOR, World};

pub(super) enum Step {
    Message(Box<Message>),
    Sync(NodeId),
}

pub(super) struct Message {
    pub(super) from: NodeId,
    pub(super) to: NodeId,
    pub(super) id: RequestId,
    pub(super) version: i16,
    pub(super) content: Content,
}

pub(super) enum Content {
    Request(Request),
    Answer(Result<Response, SendError>),
}

impl World {
    /// Makes a request of `id` to `peer` fail.
    pub(super) fn fail(&mut self, id: NodeId, request: RequestId, peer: NodeId, error: SendError) {
        self.next.push_back(Step::Message(Box::new(Message {
            from: peer,
            to: id,
            id: request,
            version: 0,
            content: Content::Answer(Err(error)),
        })));
    }

    pub fn deliver(&mut self, links: &[(NodeId, NodeId)]) {
        let waiting = std::mem::take(&mut self.waiting).into_iter();
        let wanted = |message: &Message| links.contains(&(message.from, message.to));
        let (wanted, kept): (Vec<_>, Vec<_>) = waiting.partition(wanted);
        self.waiting = kept;
        self.next.extend(
            wanted
                .into_iter()
                .map(|message| Step::Message(Box::new(message))),
        );
    }

    pub fn delay_messages(&mut self, links: &[(NodeId, NodeId)]) {
        let waiting = std::mem::take(&mut self.waiting).into_iter();
        let (wanted, kept): (Vec<_>, Vec<_>) =
            waiting.partition(|message| links.contains(&(message.from, message.to)));
        self.waiting = kept;
        self.late.extend(wanted);
    }

    pub fn deliver_delayed(&mut self) {
        let late = std::mem::take(&mut self.late).into_iter();
        self.next
            .extend(late.map(|message| Step::Message(Box::new(message))));
    }

    /// Delivers a copy of each delayed request.
    pub fn deliver_copies(&mut self) {
        let copy = |message: &Message| match &message.content {
            Content::Request(request) => Some(Step::Message(Box::new(Message {
                content: Content::Request(request.clone()),
                ..*message
            }))),
            Content::Answer(_) => None,
        };
        self.next.extend(self.late.iter().filter_map(copy));
    }

    pub fn drop(&mut self, links: &[(NodeId, NodeId)]) {
        let wanted = |message: &Message| links.contains(&(message.from, message.to));
        self.waiting.retain(|message| !wanted(message));
    }

    pub fn free(&mut self) {
        self.hold_only(&[]);
    }

    pub fn hold_only(&mut self, links: &[(NodeId, NodeId)]) {
        self.held = links.iter().copied().collect();
        self.deliver(&self.open_links());
    }

    /// Returns the links whose messages are not held.
    pub fn open_links(&self) -> Vec<(NodeId, NodeId)> {
        let mut links = self.links();
        links.retain(|link| !self.held.contains(link));
        links
    }

    /// Sends a request of an administrator.
    pub fn administer(&mut self, to: NodeId, request: Request) {
        let version = request.api_key().api().expect("a known API").max_version;
        self.carry(Message {
            from: ADMINISTRATOR,
            to,
            id: client_request(0),
            version,
            content: Content::Request(request),
        });
    }

    pub fn ask_vote(&mut self, from: NodeId, to: NodeId, epoch: Epoch, end: OffsetAndEpoch) {
        let request = vote::VoteRequest {
            cluster_id: Some("AAAAAAAAAAAAAAAAAAAAXQ".to_owned()),
            voter_id: to,
            topics: vec![vote::RequestTopicData {
                topic_name: TOPIC.to_owned(),
                partitions: vec![vote::RequestPartitionData {
                    replica_epoch: epoch,
                    replica_id: from,
                    last_offset_epoch: end.epoch,
                    last_offset: end.offset,
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        };
        self.carry(Message {
            from,
            to,
            id: client_request(0),
            version: 1,
            content: Content::Request(request.into()),
        });
    }

    pub fn observe(
        &mut self,
        broker: NodeId,
        voter: NodeId,
        epoch: Epoch,
        end: OffsetAndEpoch,
        high_watermark: Option<Offset>,
        wait_ms: i32,
    ) {
        let request = FetchRequest {
            replica_state: ReplicaState {
                replica_id: broker,
                ..Default::default()
            },
            max_wait_ms: wait_ms,
            max_bytes: 1 << 20,
            topics: vec![FetchTopic {
                topic: TOPIC.to_owned(),
                topic_id: TOPIC_ID,
                partitions: vec![FetchPartition {
                    current_leader_epoch: epoch,
                    fetch_offset: end.offset,
                    last_fetched_epoch: end.epoch,
                    replica_directory_id: Uuid([0xb0; 16]),
                    high_watermark: high_watermark.unwrap_or(Offset(i64::MAX)),
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        };
        self.carry(Message {
            from: broker,
            to: voter,
            id: client_request(0),
            version: if high_watermark.is_some() { 18 } else { 17 },
            content: Content::Request(request.into()),
        });
    }
}
