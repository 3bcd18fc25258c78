//! AlterConfigs (33): replaces all configurations of a resource. Superseded by
//! IncrementalAlterConfigs.
//!
//! Changes by version:
//! - 2: flexible.

pub use super::incremental_alter_configs::AlterConfigsResourceResponse;
use crate::schema::message;

message! {
    AlterConfigsRequest: 0..=2, flexible 2 {
        resources: Vec<AlterConfigsResource>,
        validate_only: bool,
    }
    AlterConfigsResource {
        resource_type: i8,
        resource_name: String,
        configs: Vec<AlterableConfig>,
    }
    AlterableConfig {
        name: String,
        value: Option<String> = Some(String::new()) => nullable(0),
    }

    AlterConfigsResponse: 0..=2, flexible 2 {
        throttle_time_ms: i32,
        responses: Vec<AlterConfigsResourceResponse>,
    }
}
