//! Options for a controller that is the only voter, for benches that run one without a network.

use std::collections::BTreeMap;

use kraftd::{
    controller::{Options, PeriodicOptions, SnapshotOptions},
    metadata::{self, activation::default_bootstrap},
    protocol::{NodeId, Uuid, features::MetadataVersion},
    raft,
};

pub const CLUSTER_ID: &str = "AAAAAAAAAAAAAAAAAAAAAA";

/// Returns options without periodic tasks, so that the controller only reacts to requests.
pub fn options() -> Options {
    let node_id = NodeId(1);
    let endpoint = raft::Endpoint {
        listener_name: "CONTROLLER".to_owned(),
        host: "localhost".to_owned(),
        port: 9093,
    };
    Options {
        raft: raft::Options {
            node_id,
            directory_id: Uuid([1; 16]),
            cluster_id: CLUSTER_ID.to_owned(),
            advertised: endpoint.clone(),
            further_endpoints: Vec::new(),
            election_timeout_ms: 1_000,
            fetch_timeout_ms: 2_000,
            election_backoff_max_ms: 1_000,
            retry_backoff_ms: 20,
            fetch_max_bytes: 1 << 20,
            fetch_snapshot_max_bytes: 1 << 20,
            request_timeout_ms: 2_000,
            high_watermark_delay_ms: 0,
            bootstrap_servers: Vec::new(),
            auto_join: false,
        },
        voters: raft::VoterSet::new(BTreeMap::from([(node_id, endpoint)])),
        metadata: metadata::Options {
            node_id,
            cluster_id: CLUSTER_ID.to_owned(),
            voter_ids: [node_id].into(),
            session_timeout_ms: 9_000_000,
            num_partitions: 1,
            default_replication_factor: 1,
            delete_topic_enable: true,
            elect_replaced_replicas: true,
            probe_brokers: false,
            unstable_feature_versions_enable: false,
            static_configs: Default::default(),
            bootstrap: default_bootstrap(MetadataVersion::LATEST_PRODUCTION).into(),
            ..Default::default()
        },
        listeners: Vec::new(),
        periodic: PeriodicOptions {
            max_idle_interval_ms: 0,
            auto_leader_rebalance_enable: false,
            unclean_leader_election_interval_ms: 0,
            ..Default::default()
        },
        snapshots: SnapshotOptions {
            max_bytes_between_snapshots: u64::MAX,
            ..Default::default()
        },
        append_linger_ms: None,
        broker_heartbeat_interval_ms: 2_000,
    }
}
