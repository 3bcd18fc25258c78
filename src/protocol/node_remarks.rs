//! What a kraftd tells `kraftd status` besides Kafka's fields. It is JSON in a tagged field of the response to
//! DescribeQuorum. Other releases read it, so the serialized names must not change.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{NodeId, messages::describe_quorum::DescribeQuorumResponse, own_tags};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct NodeRemarks {
    /// The id, host and port of each voter that the node knows. Kafka's fields have them only if it leads.
    pub voters: Vec<(NodeId, String, u16)>,
    pub has_voters_in_log: bool,
    /// Whether it leads, or its leader responds to it.
    pub hears_leader: bool,
    /// The `min.insync.replicas` in its file.
    pub min_isr: Option<String>,
    /// The directory id of each of those voters, if they are in the log.
    pub directory_ids: BTreeMap<NodeId, String>,
    /// The address that this voter advertises, if its log has another one.
    pub unrecorded_address: Option<String>,
    pub download: Option<SnapshotDownload>,
    /// The brokers that it has recently refused, each with the reason and the remedy.
    pub refused_brokers: BTreeMap<NodeId, String>,
    /// For how long it has seen no commit, although records wait for one.
    pub commit_wait_ms: Option<u64>,
    pub refused_topics: Vec<RefusedTopic>,
    pub unreachable_listeners: Vec<UnreachableListener>,
    /// The unfenced brokers that have sent no heartbeat since it became active.
    pub awaited_brokers: Vec<NodeId>,
}

/// A listener of a running broker that clients probably cannot reach.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct UnreachableListener {
    pub broker: NodeId,
    /// As in `advertised.listeners`.
    pub listener: String,
    /// Whether it has a host such as `localhost`, in a cluster on several machines. Otherwise it does not answer.
    pub is_local: bool,
}

/// A topic that the active controller keeps refusing, because it needs more brokers than there are.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RefusedTopic {
    /// `None` for the topic of a user. The reader may lack the permission to know its name.
    pub internal_name: Option<String>,
    pub replication_factor: i16,
    /// The registered brokers.
    pub brokers: Vec<NodeId>,
    /// Those of them that are drained or cordoned.
    pub avoided: Vec<NodeId>,
}

/// How far a follower has copied the snapshot of its leader.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SnapshotDownload {
    pub received_bytes: u64,
    /// 0 until the first chunk has arrived.
    pub total_bytes: u64,
}

impl NodeRemarks {
    pub fn write(&self, response: &mut DescribeQuorumResponse) {
        let json = serde_json::json!(self).to_string();
        response
            .unknown_tagged_fields
            .push(own_tags::NODE_REMARKS, json.into());
    }

    /// Returns no remarks if the node does not know the field.
    pub fn read(response: &DescribeQuorumResponse) -> NodeRemarks {
        let json = response.unknown_tagged_fields.get(own_tags::NODE_REMARKS);
        let remarks = json.and_then(|it| serde_json::from_slice(it).ok());
        remarks.unwrap_or_default()
    }
}
