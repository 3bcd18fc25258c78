//! Whether the active controller would fence a broker at once if it crashed now. `kraftd status` and
//! `kraftd broker list` ask for that in a tagged field of DescribeQuorum, which Java's controllers skip.

use std::collections::BTreeMap;

use bytes::Bytes;
use kraftd_protocol::{
    NodeId,
    messages::describe_quorum::{DescribeQuorumRequest, ResponsePartitionData},
    own_tags,
    schema::UnknownTaggedFields,
};
use serde::{Deserialize, Serialize};

/// An entry for each unfenced broker.
pub type Detections = BTreeMap<NodeId, Detection>;

/// All values but the first say why the controller would wait for the session. Scripts read the names, so they must not
/// change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Detection {
    Immediate,
    TurnedOff,
    Unreachable,
    SharedAddress,
    Distrusted,
    TooFewBrokers,
    BehindProxy,
    /// The name of the topic is not sent, because the reader may lack the permission to know it.
    LoneReplica,
}

impl Detection {
    pub fn name(self) -> &'static str {
        match self {
            Detection::Immediate => "immediate",
            Detection::TurnedOff => "turned-off",
            Detection::Unreachable => "unreachable",
            Detection::SharedAddress => "shared-address",
            Detection::Distrusted => "distrusted",
            Detection::TooFewBrokers => "too-few-brokers",
            Detection::BehindProxy => "behind-proxy",
            Detection::LoneReplica => "lone-replica",
        }
    }

    /// Returns what prevents the early fencing that the operator has turned on, if anything does.
    pub fn obstacle(self) -> Option<&'static str> {
        Some(match self {
            Detection::Immediate | Detection::TurnedOff => return None,
            Detection::Unreachable => {
                "the active controller has not reached the advertised listeners. Its log names them; check firewalls and DNS"
            }
            Detection::SharedAddress => {
                "the active controller reaches only addresses that several brokers share"
            }
            Detection::Distrusted => {
                "the active controller mistook a live process for dead within the last ten minutes"
            }
            Detection::TooFewBrokers => "fewer than three brokers are running",
            Detection::BehindProxy => {
                "heartbeats arrive through a proxy on the host of the active controller"
            }
            Detection::LoneReplica => "one replica of a partition would acknowledge messages alone",
        })
    }
}

pub fn ask(request: &mut DescribeQuorumRequest) {
    request.unknown_tagged_fields =
        UnknownTaggedFields::of(own_tags::CRASH_DETECTION, Bytes::new());
}

pub fn is_asked(request: &DescribeQuorumRequest) -> bool {
    request
        .unknown_tagged_fields
        .get(own_tags::CRASH_DETECTION)
        .is_some()
}

pub fn write(response: &mut ResponsePartitionData, detections: &Detections) {
    let json = serde_json::json!(detections).to_string();
    response.unknown_tagged_fields =
        UnknownTaggedFields::of(own_tags::CRASH_DETECTION, json.into());
}

/// Returns no entries if the leader does not know the field.
pub fn read(response: &ResponsePartitionData) -> Detections {
    let json = response
        .unknown_tagged_fields
        .get(own_tags::CRASH_DETECTION);
    json.and_then(|it| serde_json::from_slice(it).ok())
        .unwrap_or_default()
}
