//! The context that every operation receives, and the result that it returns.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::Arc,
};

use kraftd_base::time::Now;
use kraftd_protocol::{
    ErrorCode, NodeId, Offset, Uuid,
    records::{BeginTransactionRecord, EndTransactionRecord, MetadataRecord},
};
use kraftd_security::{Authorizer, TokenOptions};
use rand::Rng;
use rand_chacha::ChaCha8Rng;

use super::{
    LeaderState,
    access::Access,
    broker_quirks::{must_precede_later_ones, separator},
    partitions::transition::{PARTITIONS_PER_STEP, Transition},
};

/// Maximum number of records that one user operation may produce (`QuorumController.MAX_RECORDS_PER_USER_OP`), and
/// that fit into one atomic batch.
pub const MAX_RECORDS_PER_USER_OP: usize = 10_000;

/// Settings of this node that metadata operations depend on.
#[derive(Clone, Debug)]
pub struct Options {
    /// `node.id` of this controller.
    pub node_id: NodeId,
    /// The id that the cluster was formatted with.
    pub cluster_id: String,
    /// Ids of the quorum's voters.
    pub voter_ids: BTreeSet<NodeId>,
    /// The level of kraft.version. It is in control records, and not in the metadata.
    pub kraft_version: i16,
    /// `broker.session.timeout.ms`: a broker that sends no heartbeat for this long is fenced.
    pub session_timeout_ms: u64,
    /// `num.partitions`, for topics created with -1.
    pub num_partitions: i32,
    /// `default.replication.factor`, for topics created with -1.
    pub default_replication_factor: i16,
    /// `delete.topic.enable`.
    pub delete_topic_enable: bool,
    /// `kraftd.elect.replaced.replicas`: whether a partition gets a leader although the directories of all replicas are
    /// missing.
    pub elect_replaced_replicas: bool,
    /// Whether a broker whose process is dead is fenced before its session ends: `kraftd.fence.dead.brokers` is `true`.
    pub fence_dead_brokers: bool,
    /// Whether the controller connects to the listeners of brokers: that key is not `false`.
    pub probe_brokers: bool,
    /// `kraftd.colocated.broker.id`: the broker that stops together with this controller.
    pub colocated_broker: Option<NodeId>,
    /// `unstable.feature.versions.enable`: whether to support feature levels that the release marks as unstable.
    pub unstable_feature_versions_enable: bool,
    /// The settings in `server.properties`, by key. They are the STATIC_BROKER_CONFIG level of configs.
    pub static_configs: Arc<BTreeMap<String, String>>,
    /// The records that `kafka-storage format` wrote for the first activation: FeatureLevel records, then
    /// UserScramCredential records (`BootstrapMetadata`).
    pub bootstrap: Arc<Vec<MetadataRecord>>,
    /// `None` if everyone may do everything.
    pub authorizer: Option<Arc<Authorizer>>,
    /// `None` if the cluster has no delegation tokens.
    pub tokens: Option<TokenOptions>,
    /// `controller.quota.window.num` times `controller.quota.window.size.seconds`: a client that has been idle may do
    /// at once what `controller_mutation_rate` allows in this time.
    pub mutation_burst_seconds: f64,
    /// Whether the quotas of users and client ids apply.
    pub has_client_quotas: bool,
    /// How many partitions one step of a [`Transition`] examines. At least 1.
    pub partitions_per_step: usize,
}

impl Default for Options {
    /// Kafka's defaults, for node 0 as the only voter, without bootstrap records.
    fn default() -> Self {
        let node_id = NodeId(0);
        Options {
            node_id,
            cluster_id: String::new(),
            voter_ids: BTreeSet::from([node_id]),
            kraft_version: 0,
            session_timeout_ms: 9_000,
            num_partitions: 1,
            default_replication_factor: 1,
            delete_topic_enable: true,
            elect_replaced_replicas: true,
            fence_dead_brokers: false,
            probe_brokers: true,
            colocated_broker: None,
            unstable_feature_versions_enable: false,
            static_configs: Arc::default(),
            bootstrap: Arc::default(),
            authorizer: None,
            tokens: None,
            mutation_burst_seconds: 11.0,
            has_client_quotas: true,
            partitions_per_step: PARTITIONS_PER_STEP,
        }
    }
}

/// The context of one operation on the active controller.
pub struct Cx<'a> {
    pub now: Now,
    pub rng: &'a mut ChaCha8Rng,
    pub options: &'a Options,
    pub leader: &'a mut LeaderState,
    /// Offset that the first record of this operation will have.
    pub next_offset: Offset,
    /// Version of the request; 0 for periodic work.
    pub api_version: i16,
    /// What the sender of the request may do.
    pub access: Access<'a>,
}

impl Cx<'_> {
    /// See [`random_uuid`].
    pub fn random_uuid(&mut self) -> Uuid {
        random_uuid(self.rng)
    }
}

/// See [`Uuid::random`].
pub fn random_uuid(rng: &mut ChaCha8Rng) -> Uuid {
    Uuid::random(|bytes| rng.fill_bytes(bytes))
}

/// The result of an operation: the records to append, and the response to send once they are committed.
#[derive(Clone, Debug)]
pub struct Outcome<R> {
    pub records: Vec<MetadataRecord>,
    /// Its records follow the others.
    pub transition: Option<Transition>,
    /// Whether all records must be in one batch.
    pub atomic: bool,
    pub response: R,
}

impl<R> Outcome<R> {
    /// A response without any records.
    pub fn unchanged(response: R) -> Self {
        Outcome::atomic(Vec::new(), response)
    }

    /// Records that take effect together, in one batch.
    pub fn atomic(records: Vec<MetadataRecord>, response: R) -> Self {
        Outcome {
            records,
            transition: None,
            atomic: true,
            response,
        }
    }

    /// Records that take effect together, however many there are. If they do not fit into one batch, they become a
    /// metadata transaction (KIP-868). The caller must ensure that the metadata.version supports transactions.
    pub fn together(name: &str, mut records: Vec<MetadataRecord>, response: R) -> Self {
        let separator = match records.iter().any(must_precede_later_ones) {
            true => separator().to_vec(),
            false => Vec::new(),
        };
        let atomic = records.len() + separator.len() <= MAX_RECORDS_PER_USER_OP;
        if !atomic {
            records.insert(0, begin_transaction(name));
            records.push(EndTransactionRecord::default().into());
        }
        records.extend(separator);
        Outcome {
            records,
            transition: None,
            atomic,
            response,
        }
    }

    /// Changes the response and keeps the records.
    pub fn map<T>(self, change: impl FnOnce(R) -> T) -> Outcome<T> {
        Outcome {
            records: self.records,
            transition: self.transition,
            atomic: self.atomic,
            response: change(self.response),
        }
    }

    /// The records of a transition.
    pub(crate) fn in_steps(transition: Transition, response: R) -> Self {
        Outcome {
            transition: Some(transition),
            ..Outcome::split(Vec::new(), response)
        }
    }

    /// Records that may be spread over several batches.
    pub fn split(records: Vec<MetadataRecord>, response: R) -> Self {
        Outcome {
            records,
            transition: None,
            atomic: false,
            response,
        }
    }
}

/// Returns the record that begins a metadata transaction.
pub(super) fn begin_transaction(name: &str) -> MetadataRecord {
    BeginTransactionRecord {
        name: Some(name.to_owned()),
        ..Default::default()
    }
    .into()
}

/// An error response like Kafka's `ApiError`: an error code, and a message for the user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApiError {
    pub code: ErrorCode,
    pub message: String,
}

impl ApiError {
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        ApiError {
            code,
            message: message.into(),
        }
    }

    /// Returns the message for a response. `None` if the code says everything.
    pub fn told(&self) -> Option<String> {
        Some(self.message.clone()).filter(|message| !message.is_empty())
    }

    /// The error for a request that would create too many partitions.
    pub(super) fn excessive_partitions() -> Self {
        let message = "Excessively large number of partitions per request.";
        ApiError::new(ErrorCode::POLICY_VIOLATION, message)
    }

    /// The error for an operation with more records than [`MAX_RECORDS_PER_USER_OP`] (`BoundedListTooLongException`).
    pub fn excessive() -> Self {
        let message = "Unable to perform excessively large batch operation.";
        ApiError::new(ErrorCode::POLICY_VIOLATION, message)
    }
}

impl fmt::Display for ApiError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}
