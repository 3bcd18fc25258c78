//! Which inputs are quick: their work is small, and does not grow with the cluster. The network thread and the disk
//! thread may handle them, although other connections or writes wait meanwhile.

use kraftd_controller::{LogEvent, MAX_QUICK_REPLAY_BYTES};
use kraftd_metadata::configs::{MIN_INSYNC_REPLICAS, ResourceType};
use kraftd_protocol::api::{Request, Response};

use super::{input::Input, replies::read_bytes};

/// The most partitions or settings that a quick request changes.
const FEW_CHANGES: usize = 16;
/// The longest value of a setting in a quick request.
const SHORT_VALUE_BYTES: usize = 256;

pub(super) fn is_quick(input: &Input) -> bool {
    match input {
        Input::Request { request, .. } => is_quick_request(request),
        Input::Response {
            outcome: Ok(response @ Response::Fetch(_)),
            ..
        } => read_bytes(response) <= MAX_QUICK_REPLAY_BYTES,
        Input::Log(event) => matches!(event, LogEvent::Durable { .. }),
        _ => false,
    }
}

fn is_quick_request(request: &Request) -> bool {
    match request {
        Request::Fetch(_) | Request::AllocateProducerIds(_) => true,
        Request::AlterPartition(request) => {
            let counts = request.topics.iter().map(|topic| topic.partitions.len());
            request.topics.len() <= FEW_CHANGES && counts.sum::<usize>() <= FEW_CHANGES
        }
        Request::IncrementalAlterConfigs(request) => {
            let [resource] = &request.resources[..] else {
                return false;
            };
            // A new `min.insync.replicas` may change every partition. The patterns of client metrics are compiled.
            ResourceType(resource.resource_type) != ResourceType::CLIENT_METRICS
                && resource.configs.len() <= FEW_CHANGES
                && resource.configs.iter().all(|config| {
                    let bytes = config.value.as_ref().map_or(0, String::len);
                    config.name != MIN_INSYNC_REPLICAS && bytes <= SHORT_VALUE_BYTES
                })
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use kraftd_protocol::messages::incremental_alter_configs::*;

    use super::*;

    fn alter(name: &str, count: usize) -> Request {
        let config = AlterableConfig {
            name: name.to_owned(),
            ..Default::default()
        };
        let resource = AlterConfigsResource {
            configs: vec![config; count],
            ..Default::default()
        };
        let request = IncrementalAlterConfigsRequest {
            resources: vec![resource],
            ..Default::default()
        };
        request.into()
    }

    #[test]
    fn a_change_of_settings_is_quick_if_it_is_small_and_changes_no_partition() {
        assert!(is_quick_request(&alter("retention.ms", FEW_CHANGES)));
        assert!(!is_quick_request(&alter("retention.ms", FEW_CHANGES + 1)));
        assert!(!is_quick_request(&alter(MIN_INSYNC_REPLICAS, 1)));
    }
}
