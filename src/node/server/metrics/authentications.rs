//! Counts the clients of a listener that authenticate with TLS or SASL (`socket-server-metrics`).

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

#[derive(Debug, Default)]
pub struct Authentications {
    listener: String,
    /// In the order of [`NAMES`].
    counts: [AtomicU64; NAMES.len()],
}

const NAMES: [&str; 4] = [
    "failed-authentication-total",
    "successful-authentication-total",
    "failed-reauthentication-total",
    "successful-reauthentication-total",
];

impl Authentications {
    pub fn new(listener: &str) -> Authentications {
        Authentications {
            listener: listener.to_owned(),
            counts: Default::default(),
        }
    }

    /// `is_renewal` says whether the client had authenticated before on its connection.
    pub fn count(&self, is_renewal: bool, has_succeeded: bool) {
        let at = 2 * usize::from(is_renewal) + usize::from(has_succeeded);
        self.counts[at].fetch_add(1, Ordering::Relaxed);
    }
}

/// Returns the name, the listener and the value of each counter.
pub(super) fn counts(listeners: &[Arc<Authentications>]) -> Vec<(&'static str, &str, u64)> {
    let mut counts = Vec::new();
    for (at, name) in NAMES.into_iter().enumerate() {
        for it in listeners {
            counts.push((name, &*it.listener, it.counts[at].load(Ordering::Relaxed)));
        }
    }
    counts
}
