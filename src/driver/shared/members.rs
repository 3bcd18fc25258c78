//! The ids of the brokers and controllers of the cluster. The server reserves connections for these nodes.

use std::{collections::BTreeSet, sync::Mutex};

use super::lock;
use crate::{metadata::brokers::Brokers, protocol::NodeId};

/// The nodes of the cluster, whether or not this controller is active.
#[derive(Debug, Default)]
pub struct Members {
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    brokers: Brokers,
    /// The voters, and the controllers that want to become voters.
    controllers: BTreeSet<NodeId>,
}

impl Members {
    /// Returns whether this is a registered broker or a controller.
    pub fn contains(&self, id: NodeId) -> bool {
        let inner = lock(&self.inner);
        inner.brokers.contains(id) || inner.controllers.contains(&id)
    }

    pub(super) fn publish(&self, brokers: &Brokers, controllers: BTreeSet<NodeId>) {
        let mut inner = lock(&self.inner);
        if !inner.brokers.is_same(brokers) {
            inner.brokers = brokers.clone();
        }
        inner.controllers = controllers;
    }
}
