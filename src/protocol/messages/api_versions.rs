//! ApiVersions (18): the first request on every connection, which asks for the APIs that the other side serves.
//!
//! Changes by version:
//! - 3: flexible. The client names its software. The response lists supported and finalized features (KIP-584). The
//!   header of the response stays at its oldest version (KIP-511).
//! - 4: also lists features whose lowest level is 0.
//! - 5: the client names the cluster and the node that it wants to reach, both or neither (KIP-1242).

use crate::{NodeId, error_code::ErrorCode, schema::message};

message! {
    ApiVersionsRequest: 0..=5, flexible 3 {
        client_software_name: String => since(3) ignorable(),
        client_software_version: String => since(3) ignorable(),
        cluster_id: Option<String> => since(5) nullable(5) ignorable(),
        node_id: NodeId = NodeId::NONE => since(5) ignorable(),
    }

    ApiVersionsResponse: 0..=5, flexible 3 {
        error_code: ErrorCode,
        api_keys: Vec<ApiVersion>,
        throttle_time_ms: i32 => since(1) ignorable(),
        supported_features: Vec<SupportedFeatureKey> => since(3) tag(0) ignorable(),
        finalized_features_epoch: i64 = -1 => since(3) tag(1) ignorable(),
        finalized_features: Vec<FinalizedFeatureKey> => since(3) tag(2) ignorable(),
        zk_migration_ready: bool => since(3) tag(3) ignorable(),
    }
    ApiVersion {
        api_key: i16,
        min_version: i16,
        max_version: i16,
    }
    SupportedFeatureKey {
        name: String => since(3),
        min_version: i16 => since(3),
        max_version: i16 => since(3),
    }
    FinalizedFeatureKey {
        name: String => since(3),
        max_version_level: i16 => since(3),
        min_version_level: i16 => since(3),
    }
}

impl ApiVersionsRequest {
    /// Returns the request with which kraftd introduces itself.
    pub fn of_kraftd() -> ApiVersionsRequest {
        ApiVersionsRequest {
            client_software_name: "kraftd".to_owned(),
            client_software_version: env!("CARGO_PKG_VERSION").to_owned(),
            ..Default::default()
        }
    }
}
