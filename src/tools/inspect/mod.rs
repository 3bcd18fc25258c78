//! Answers questions about a running cluster. A command copies the committed metadata from the leader, as a broker
//! does, and works on that copy. So the controller does little for it, and may be a Java controller.

pub mod backup;
pub mod brokers;
pub mod can_stop;
mod difference;
pub mod partitions;
mod replica;
mod since;

use std::{collections::BTreeMap, sync::Arc};

pub use difference::first_difference;
use kraftd_metadata::{self as metadata, configs::MIN_INSYNC_REPLICAS};
use kraftd_node::{
    config::Identity,
    log::{LogError, meta_properties},
};
use kraftd_protocol::NodeId;
pub use replica::{Progress, ReadError, Replica, Start};
pub use since::Since;

/// Returns the cluster id in the directory of a node, or `None` if that is not formatted on this host.
pub fn cluster_id_of(node: &Identity) -> Result<Option<String>, String> {
    let dir = &node.metadata_log_dir;
    // The usual remedy of such an error is for a node that starts.
    let cause = |error| match error {
        LogError::Io { path, source, .. } => format!("cannot read {}: {source}", path.display()),
        other => other.to_string(),
    };
    match meta_properties::read(dir).map_err(cause)? {
        None if dir.is_relative() => Err(format!(
            "{} is a relative path, and has no meta.properties here",
            dir.display()
        )),
        stored => Ok(stored.map(|it| it.cluster_id)),
    }
}

/// Returns options with the `min.insync.replicas` in a node's file.
pub fn options_of(node: Option<&Identity>) -> metadata::Options {
    options_with_minimum(node.and_then(|it| it.values.set_text(MIN_INSYNC_REPLICAS)))
}

/// Returns the options of a file that has at most this `min.insync.replicas`.
pub fn options_with_minimum(min_isr: Option<&str>) -> metadata::Options {
    let min_isr = min_isr.map(|value| (MIN_INSYNC_REPLICAS.to_owned(), value.to_owned()));
    metadata::Options {
        node_id: NodeId::NONE,
        static_configs: Arc::new(BTreeMap::from_iter(min_isr)),
        ..Default::default()
    }
}
