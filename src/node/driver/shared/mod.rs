//! The state that the connections share with the controller thread, so that they need not wait for it.
//!
//! Each part has its own lock, which covers the values that must change together. No caller holds two locks.

mod access_rules;
mod client_quotas;
mod configs;
mod credentials;
mod heartbeats;
mod members;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

pub use access_rules::AccessRules;
pub use client_quotas::ClientQuotas;
pub use configs::DynamicConfigs;
pub use credentials::Credentials;
pub use heartbeats::{Contact, Heartbeats, session_of};
use kraftd_controller::Controller;
pub use members::{Member, Members};

use super::RestoredAccounts;

/// What the connections know about the controller, and what they record for it.
#[derive(Debug, Default)]
pub struct SharedState {
    pub heartbeats: Heartbeats,
    pub rules: AccessRules,
    pub members: Members,
    pub quotas: ClientQuotas,
    pub configs: DynamicConfigs,
    pub credentials: Arc<Credentials>,
}

impl SharedState {
    /// See [`Credentials::new`] for `restored`.
    pub fn new(restored: Option<RestoredAccounts>, quotas: ClientQuotas) -> SharedState {
        SharedState {
            quotas,
            credentials: Arc::new(Credentials::new(restored)),
            ..SharedState::default()
        }
    }

    /// Publishes the controller's current state to the connections.
    ///
    /// The order matters. The rules come before the brokers, so a new leader answers no heartbeat under older rules.
    /// The credentials come last, so a client that authenticates with a new one is subject to its quotas at once.
    pub(super) fn publish(&self, controller: &Controller, has_new_metadata: bool) {
        let state = controller.stable_state();
        self.rules.publish(controller.rules());
        self.heartbeats.publish(controller.known_brokers());
        self.members.publish_voters(controller.raft().voters());
        if has_new_metadata {
            self.members.publish(state);
            self.quotas.publish(&state.quotas);
            // The node may need the keystore in these settings to catch up.
            self.configs.publish(&state.configs);
        }
        // On its way through the log, a node passes credentials that were revoked since.
        if has_new_metadata && controller.has_caught_up() {
            self.credentials.publish(state);
        }
    }
}

/// Takes a lock, even if a thread has panicked while it held it.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
