//! The tagged fields that kraftd adds to Kafka's messages. Java skips them. Their numbers are far above those of Kafka,
//! which count from 0.
//!
//! Other builds read these fields, so a number never gets another meaning. docs/APIS.md has the same list.

/// DescribeQuorum. An empty field in the request asks for this one, and for [`COLOCATED_BROKER`], [`PROGRAM`] and
/// [`NODE_REMARKS`]. In the response's partition, its JSON says whether a crash of each broker would be noticed at
/// once.
pub const CRASH_DETECTION: u32 = 10_000;

/// The response to DescribeQuorum, at its top level: the id of the broker that stops together with this controller.
pub const COLOCATED_BROKER: u32 = 10_000;

/// The requests and responses of the quorum: the sender's history, and the end of its log.
pub const CLAIM: u32 = 10_001;

/// DescribeQuorum. An empty field in the request asks for it. In the response's topic, it has the refused nodes as
/// JSON.
pub const REFUSED_NODES: u32 = 10_002;

/// The response to DescribeQuorum: the version of kraftd, as text.
pub const PROGRAM: u32 = 10_003;

/// The response to DescribeQuorum: JSON with what else `kraftd status` needs from this node.
pub const NODE_REMARKS: u32 = 10_004;

/// An empty field that marks the pre-vote by which a leader tries the new address of a voter. Without it, a leader that
/// tries its own address would take the request for one from a copy of its disk.
pub const ADDRESS_TRIAL: u32 = 10_005;

/// The response to a refused Fetch of a command: the cluster id, as text. Kafka's DescribeCluster would need
/// metadata.version 3.7, and the permission ALTER.
pub const CLUSTER_ID: u32 = 10_006;

/// The header of a backup: the text `OFFSET EPOCH CLUSTER_ID`.
pub const BACKUP_LABEL: u32 = 9093;

/// The header of a backup: an empty field that marks an import from ZooKeeper.
pub const IMPORT: u32 = 9094;
