//! What a kraftd node says about its history. It travels in a tagged field of the quorum's requests, which Java skips.
//! A response has the field only if its request had it.

use bytes::{Buf, BufMut};
use kraftd_protocol::{
    Epoch, NodeId, Offset, OffsetAndEpoch, Uuid,
    api::{Request, Response},
    own_tags,
    schema::UnknownTaggedFields,
};

use crate::stored::{MAX_NEWER_LOGS, NewerLogs, Origin, Parent};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Claim {
    pub node: NodeId,
    pub origin: Origin,
    pub parent: Option<Parent>,
    /// The end of the node's log.
    pub end: OffsetAndEpoch,
    /// Whether the node is a static voter with records.
    pub has_static_log: bool,
    /// Whether the node's quorum has more than one voter.
    pub has_several_voters: bool,
    /// The replicas that the quorum refuses for their newer logs.
    pub newer_logs: NewerLogs,
    /// The timestamp of the batch at offset 0, if the log has one.
    pub began_ms: Option<i64>,
}

impl Claim {
    /// Returns whether the two nodes have different histories.
    pub fn conflicts_with(&self, other: &Claim) -> bool {
        match (self.origin, other.origin) {
            // A node saves the id before it copies a record, so these records are not from the one that ran alone.
            (Origin::Alone(_), Origin::Unknown) => other.has_static_log,
            (Origin::Unknown, Origin::Alone(_)) => self.has_static_log,
            (a, b) => a.differs_from(b) && !self.continues(other) && !other.continues(self),
        }
    }

    /// Returns whether this history began with a log for which the other node would have voted.
    fn continues(&self, other: &Claim) -> bool {
        let parent = self
            .parent
            .filter(|it| other.origin == Origin::Shared(it.id));
        parent.is_some_and(|it| other.end <= it.end)
    }

    pub fn write(&self) -> UnknownTaggedFields {
        let mut bytes = Vec::with_capacity(72);
        bytes.put_i32(self.node.0);
        bytes.put_slice(&self.origin.id().unwrap_or(Uuid::ZERO).0);
        bytes.put_u8(self.origin.is_alone().into());
        bytes.put_u8(self.has_static_log.into());
        bytes.put_u8(self.has_several_voters.into());
        let parent = self.parent.unwrap_or_default();
        bytes.put_slice(&parent.id.0);
        put_end(&mut bytes, parent.end);
        put_end(&mut bytes, self.end);
        bytes.put_u8(self.newer_logs.len() as u8);
        for (node, end) in &self.newer_logs {
            bytes.put_i32(node.0);
            put_end(&mut bytes, *end);
        }
        bytes.put_i64(self.began_ms.unwrap_or(-1));
        UnknownTaggedFields::of(own_tags::CLAIM, bytes.into())
    }

    /// Returns `None` if the field is missing or too short. It may end before `began_ms`, and later releases may append
    /// to it.
    pub fn read(fields: &UnknownTaggedFields) -> Option<Claim> {
        let mut bytes = &fields.get(own_tags::CLAIM)?[..];
        let node = NodeId(bytes.try_get_i32().ok()?);
        let id = Uuid(bytes.try_get_u128().ok()?.to_be_bytes());
        let origin = Origin::new(id, bytes.try_get_u8().ok()? != 0);
        let has_static_log = bytes.try_get_u8().ok()? != 0;
        let has_several_voters = bytes.try_get_u8().ok()? != 0;
        let parent = Parent {
            id: Uuid(bytes.try_get_u128().ok()?.to_be_bytes()),
            end: get_end(&mut bytes)?,
        };
        let end = get_end(&mut bytes)?;
        let mut newer_logs = NewerLogs::new();
        for _ in 0..MAX_NEWER_LOGS.min(bytes.try_get_u8().ok()?.into()) {
            let node = NodeId(bytes.try_get_i32().ok()?);
            newer_logs.insert(node, get_end(&mut bytes)?);
        }
        Some(Claim {
            node,
            origin,
            parent: Some(parent).filter(|it| it.id != Uuid::ZERO),
            end,
            has_static_log,
            has_several_voters,
            newer_logs,
            began_ms: bytes.try_get_i64().ok().filter(|ms| *ms != -1),
        })
    }

    pub(super) fn of_response(response: &Response) -> Option<Claim> {
        Claim::read(match response {
            Response::Vote(it) => &it.unknown_tagged_fields,
            Response::BeginQuorumEpoch(it) => &it.unknown_tagged_fields,
            Response::EndQuorumEpoch(it) => &it.unknown_tagged_fields,
            Response::Fetch(it) => &it.unknown_tagged_fields,
            Response::FetchSnapshot(it) => &it.unknown_tagged_fields,
            _ => return None,
        })
    }

    /// Sets or removes the claim in a request, if its API carries one.
    pub fn put(claim: Option<&Claim>, request: &mut Request) {
        let fields = match request {
            Request::Vote(it) => &mut it.unknown_tagged_fields,
            Request::BeginQuorumEpoch(it) => &mut it.unknown_tagged_fields,
            Request::EndQuorumEpoch(it) => &mut it.unknown_tagged_fields,
            Request::Fetch(it) => &mut it.unknown_tagged_fields,
            Request::FetchSnapshot(it) => &mut it.unknown_tagged_fields,
            _ => return,
        };
        *fields = claim.map(Claim::write).unwrap_or_default();
    }
}

fn put_end(bytes: &mut Vec<u8>, end: OffsetAndEpoch) {
    bytes.put_i32(end.epoch.0);
    bytes.put_i64(end.offset.0);
}

fn get_end(bytes: &mut &[u8]) -> Option<OffsetAndEpoch> {
    Some(OffsetAndEpoch {
        epoch: Epoch(bytes.try_get_i32().ok()?),
        offset: Offset(bytes.try_get_i64().ok()?),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_claim_keeps_its_bytes_and_may_grow() {
        let end = OffsetAndEpoch {
            epoch: Epoch(2),
            offset: Offset(9),
        };
        let claim = Claim {
            node: NodeId(3),
            origin: Origin::Alone(Uuid([7; 16])),
            parent: Some(Parent {
                id: Uuid([6; 16]),
                end,
            }),
            end: OffsetAndEpoch::default(),
            has_static_log: true,
            has_several_voters: false,
            newer_logs: [(NodeId(11), end)].into(),
            began_ms: Some(4),
        };
        let end = [0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 9];
        let head = [&[0, 0, 0, 3][..], &[7; 16], &[1, 1, 0], &[6; 16], &end].concat();
        let bytes = [&head[..], &[0; 12], &[1], &[0, 0, 0, 11], &end].concat();
        let field = |bytes: &[u8]| UnknownTaggedFields::of(own_tags::CLAIM, bytes.to_vec().into());
        let all = [&bytes[..], &[0, 0, 0, 0, 0, 0, 0, 4]].concat();
        assert_eq!(claim.write(), field(&all));
        assert_eq!(
            Claim::read(&field(&[&all[..], &[5]].concat())),
            Some(claim.clone())
        );
        let without_time = Claim {
            began_ms: None,
            ..claim
        };
        for fields in [field(&bytes), without_time.write()] {
            assert_eq!(Claim::read(&fields).as_ref(), Some(&without_time));
        }
        assert!((0..bytes.len()).all(|cut| Claim::read(&field(&bytes[..cut])).is_none()));
    }
}
