//! Which broker stops together with a controller. `kraftd broker can-stop` reads that in a tagged field of each voter's
//! response to DescribeQuorum. A controller adds it if the request [asks for crash detections](super::detection::ask).

use kraftd_protocol::{
    NodeId, messages::describe_quorum::DescribeQuorumResponse, own_tags,
    schema::UnknownTaggedFields,
};

pub fn write(response: &mut DescribeQuorumResponse, broker: NodeId) {
    response.unknown_tagged_fields = UnknownTaggedFields::of(
        own_tags::COLOCATED_BROKER,
        broker.0.to_be_bytes().to_vec().into(),
    );
}

pub fn read(response: &DescribeQuorumResponse) -> Option<NodeId> {
    let bytes = response
        .unknown_tagged_fields
        .get(own_tags::COLOCATED_BROKER)?;
    Some(NodeId(i32::from_be_bytes(bytes[..].try_into().ok()?)))
}
