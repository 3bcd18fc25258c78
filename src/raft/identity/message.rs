//! What a request or a response says about its sender and its receiver.

use kraftd_protocol::{
    Epoch, ErrorCode, NodeId, Offset, OffsetAndEpoch, ReplicaKey,
    api::{Request, Response},
    quorum_answer::QuorumResponse,
};

use super::claim::Claim;
use crate::{Peer, Purpose};

#[derive(Default)]
pub(crate) struct Message<'a> {
    pub sender: Option<NodeId>,
    pub cluster_id: Option<&'a str>,
    /// `None` if the sender is Java, or a kraftd from before format 5.
    pub claim: Option<Claim>,
    /// The epoch of the sender of a request.
    pub epoch: Epoch,
    /// The replica for which a request is meant, if its API names one.
    pub receiver: Option<ReplicaKey>,
    /// The high watermark of the sender of a Fetch, since Kafka 4.1.
    pub high_watermark: Option<Offset>,
    pub kind: Kind,
}

#[derive(Clone, Copy, Default)]
pub(crate) enum Kind {
    /// A request for a vote or pre-vote, with the end of the candidate's log.
    Vote { end: OffsetAndEpoch },
    /// BeginQuorumEpoch or EndQuorumEpoch.
    Leadership,
    /// A Fetch with the end of the replica's log, or a FetchSnapshot.
    Fetch {
        replica: ReplicaKey,
        end: Option<OffsetAndEpoch>,
    },
    Answer {
        purpose: Purpose,
        answer: QuorumResponse,
    },
    /// A request that carries no epoch to adopt.
    #[default]
    Other,
}

impl Message<'_> {
    /// Reads the first partition of a request to node `own`. The handler refuses a request that has another number of
    /// them.
    pub(crate) fn of_request(request: &Request, own: NodeId) -> Message<'_> {
        let key = |id, directory_id| ReplicaKey { id, directory_id };
        let at = |offset, epoch| OffsetAndEpoch { offset, epoch };

        // These requests have the same shape, but no common type.
        macro_rules! message {
            ($request:ident, |$partition:ident| { $($field:ident: $value:expr),* $(,)? }) => {{
                let head = Message {
                    cluster_id: $request.cluster_id.as_deref(),
                    claim: Claim::read(&$request.unknown_tagged_fields),
                    ..Default::default()
                };
                match $request.topics.first().and_then(|topic| topic.partitions.first()) {
                    Some($partition) => Message { $($field: $value,)* ..head },
                    None => head,
                }
            }};
        }

        match request {
            Request::Vote(request) => message!(request, |it| {
                sender: it.replica_id.known(),
                epoch: it.replica_epoch,
                receiver: Some(key(request.voter_id, it.voter_directory_id)),
                kind: Kind::Vote { end: at(it.last_offset, it.last_offset_epoch) },
            }),
            Request::BeginQuorumEpoch(request) => message!(request, |it| {
                sender: it.leader_id.known(),
                epoch: it.leader_epoch,
                receiver: Some(key(request.voter_id, it.voter_directory_id)),
                kind: Kind::Leadership,
            }),
            Request::EndQuorumEpoch(request) => message!(request, |it| {
                sender: it.leader_id.known(),
                epoch: it.leader_epoch,
                receiver: it.preferred_candidates.iter()
                    .find(|it| it.candidate_id == own)
                    .map(|it| key(own, it.candidate_directory_id)),
                kind: Kind::Leadership,
            }),
            Request::Fetch(request) => message!(request, |it| {
                sender: request.replica().known(),
                epoch: it.current_leader_epoch,
                high_watermark: Some(it.high_watermark).filter(|known| *known <= it.fetch_offset),
                kind: Kind::Fetch {
                    replica: key(request.replica(), it.replica_directory_id),
                    end: Some(at(it.fetch_offset, it.last_fetched_epoch))
                        .filter(|end| (Epoch(0)..=it.current_leader_epoch).contains(&end.epoch)),
                },
            }),
            Request::FetchSnapshot(request) => message!(request, |it| {
                sender: request.replica_id.known(),
                epoch: it.current_leader_epoch,
                kind: Kind::Fetch { replica: key(request.replica_id, it.replica_directory_id), end: None },
            }),
            Request::AddRaftVoter(it) => Message::other(None, it.cluster_id.as_deref()),
            Request::RemoveRaftVoter(it) => Message::other(None, it.cluster_id.as_deref()),
            Request::UpdateRaftVoter(it) => {
                Message::other(it.voter_id.known(), it.cluster_id.as_deref())
            }
            _ => Message::default(),
        }
    }

    /// Returns the voter that answers a request for its vote or pre-vote, unless the claim is that of another node.
    pub(crate) fn answering_voter(&self) -> Option<NodeId> {
        let is_ballot = matches!(
            self.kind,
            Kind::Answer {
                purpose: Purpose::Ballot | Purpose::CheckLeader,
                ..
            }
        );
        let is_sender = |id: &NodeId| self.claim.as_ref().is_none_or(|it| it.node == *id);
        self.sender.filter(|id| is_ballot && is_sender(id))
    }

    fn other(sender: Option<NodeId>, cluster_id: Option<&str>) -> Message<'_> {
        Message {
            sender,
            cluster_id,
            ..Default::default()
        }
    }

    /// `response` is `None` if the peer supports no version that can express the request.
    pub(crate) fn of_answer(
        from: Peer,
        purpose: Purpose,
        response: Option<&Response>,
    ) -> Message<'static> {
        let unsupported = QuorumResponse {
            error: ErrorCode::UNSUPPORTED_VERSION,
            partition: None,
        };
        let answer = response.map_or(Some(unsupported), QuorumResponse::of);
        Message {
            sender: from.node(),
            claim: response.and_then(Claim::of_response),
            kind: answer.map_or(Kind::Other, |answer| Kind::Answer { purpose, answer }),
            ..Default::default()
        }
    }
}
