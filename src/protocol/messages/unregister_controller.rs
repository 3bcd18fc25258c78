//! UnregisterController (94): removes the registration of a controller that will not come back.

use crate::{NodeId, error_code::ErrorCode, schema::message};

message! {
    UnregisterControllerRequest: 0..=0, flexible 0 {
        controller_id: NodeId,
    }

    UnregisterControllerResponse: 0..=0, flexible 0 {
        throttle_time_ms: i32,
        error_code: ErrorCode,
        error_message: Option<String> = Some(String::new()) => nullable(0),
    }
}
