//! Follows the keystores and truststores while the node runs: files that are replaced, and keys that `kafka-configs.sh` sets for
//! this node (`DynamicBrokerConfig`, `SslFactory.reconfigure`).

use std::{
    collections::BTreeMap, os::unix::fs::MetadataExt, path::PathBuf, sync::Arc, thread,
    time::Duration,
};

use tracing::{info, warn};

use super::Tls;
use crate::{
    config::{
        Config, ConfigError, Environment,
        listeners::{Listener, own_key},
        tls::{RECONFIGURABLE, Tls as Settings},
        values::Values,
    },
    driver::shared::SharedState,
    protocol::NodeId,
};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Keys and their values.
type Changes = BTreeMap<String, String>;

/// Seconds and nanoseconds since 1970, for each file of the stores that exists.
pub type ChangeTimes = Vec<Option<(i64, i64)>>;

pub struct StoreWatcher {
    node_id: NodeId,
    /// Those of the start.
    values: Values,
    listeners: Vec<Watched>,
    /// The keys that have had their warning.
    ignored: Changes,
}

struct Watched {
    listener: Listener,
    /// `None` if the listener does not use TLS.
    tls: Option<Arc<Tls>>,
    /// What was tried last, whether it could be used or not.
    changes: Changes,
    settings: Option<Settings>,
    times: ChangeTimes,
}

impl StoreWatcher {
    /// `tls` is in the order of the listeners. Returns `None` if no listener has TLS or SASL.
    pub fn new(config: &Config, tls: Vec<Option<Arc<Tls>>>) -> Option<StoreWatcher> {
        let is_secured = config
            .listeners()
            .any(|it| it.tls.is_some() || it.sasl.is_some());
        let listeners = config.listeners().zip(tls).map(|(listener, tls)| Watched {
            listener: listener.bound.clone(),
            changes: Changes::new(),
            settings: listener.tls.clone(),
            times: tls
                .iter()
                .flat_map(|tls| tls.first_change_times.clone())
                .collect(),
            tls,
        });
        is_secured.then(|| StoreWatcher {
            node_id: config.identity.node_id,
            values: config.identity.values.clone(),
            listeners: listeners.collect(),
            ignored: Changes::new(),
        })
    }

    /// Never returns.
    pub fn run(mut self, shared: &SharedState) {
        loop {
            thread::sleep(POLL_INTERVAL);
            let mut rest = shared.configs.of_node(self.node_id);
            for watched in &mut self.listeners {
                let changes = rest.extract_if(.., |key, _| watched.follows(key)).collect();
                watched.update(&self.values, changes);
            }
            rest.retain(|key, _| self.seems_to_guard(key));
            for (key, _) in rest
                .iter()
                .filter(|(key, value)| self.ignored.get(*key) != Some(value))
            {
                warn!(
                    "{key} was set with kafka-configs.sh, and has no effect. A running controller applies only the keystore and \
                     the truststore of a listener with TLS, such as listener.name.controller.ssl.keystore.location. Set other \
                     keys in its file, and restart it"
                );
            }
            self.ignored = rest;
        }
    }

    fn seems_to_guard(&self, key: &str) -> bool {
        let mut prefixes = self
            .listeners
            .iter()
            .map(|it| own_key(&it.listener.name, ""));
        let is_own = !key.starts_with("listener.name.")
            || prefixes.any(|it| key.to_lowercase().starts_with(&it));
        is_own
            && key
                .split('.')
                .any(|part| ["ssl", "sasl", "principal"].contains(&part))
    }
}

impl Watched {
    fn follows(&self, key: &str) -> bool {
        let key = key.strip_prefix(&own_key(&self.listener.name, ""));
        self.tls.is_some() && key.is_some_and(|key| RECONFIGURABLE.contains(&key))
    }

    /// Reloads the stores if their keys or their files have changed. Keeps the old ones if the new ones cannot be used.
    fn update(&mut self, values: &Values, changes: Changes) {
        let Listener { name, .. } = &self.listener;
        let keep = |why: String| {
            warn!(
                "cannot reload the TLS keystore and truststore of {name}, so the old ones stay in use: {why}"
            );
        };
        let has_new_keys = changes != self.changes;
        if has_new_keys {
            match self.settings_with(values, &changes) {
                Ok(settings) => self.settings = settings,
                Err(error) => error
                    .problems
                    .iter()
                    .for_each(|problem| keep(problem.on_one_line())),
            }
            self.changes = changes;
        }
        let Some((tls, settings)) = self.tls.as_ref().zip(self.settings.as_ref()) else {
            return;
        };
        let times = change_times(settings);
        if has_new_keys || times != self.times {
            self.times = times;
            match tls.reload(settings) {
                Ok(()) => info!("reloaded the TLS keystore and truststore of {name}"),
                Err(problem) => keep(problem.on_one_line()),
            }
        }
    }

    fn settings_with(
        &self,
        values: &Values,
        changes: &Changes,
    ) -> Result<Option<Settings>, ConfigError> {
        let values = values.with_changes(changes, &Environment::of_process())?;
        Settings::of(
            &values,
            &self.listener.name,
            &self.listener.security_protocol,
        )
    }
}

/// Returns when the files of the stores were last changed. This uses ctime rather than mtime, because a change of
/// owner or permissions may make a file readable.
pub fn change_times(settings: &Settings) -> ChangeTimes {
    let stores = settings.keystore.iter().chain([&settings.truststore]);
    let changed = |path: &PathBuf| {
        let file = path.metadata().ok()?;
        Some((file.ctime(), file.ctime_nsec()))
    };
    stores.map(|store| store.path().and_then(changed)).collect()
}
