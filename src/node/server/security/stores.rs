//! Follows the keystores and truststores while the node runs: files that are replaced, also behind a config
//! provider, and keys that `kafka-configs.sh` sets for this node (`DynamicBrokerConfig`, `SslFactory.reconfigure`).

use std::{
    collections::BTreeMap, os::unix::fs::MetadataExt, path::PathBuf, sync::Arc, thread,
    time::Duration,
};

use kraftd_protocol::NodeId;
use tracing::{info, warn};

use super::Tls;
use crate::{
    config::{
        Config, ConfigError, Environment, Problem,
        listeners::{Listener, own_key},
        tls::{RECONFIGURABLE, Tls as Settings},
        values::Values,
    },
    driver::shared::SharedState,
};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Keys and their values.
type Changes = BTreeMap<String, String>;

/// Seconds and nanoseconds since 1970, for each file of the stores that exists.
pub(crate) type ChangeTimes = Vec<Option<(i64, i64)>>;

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
    /// The keys that were set last, whether they could be used or not.
    changes: Changes,
    /// `None` if the listener does not use TLS.
    tls: Option<(Arc<Tls>, Files)>,
    /// The stores that `changes` name, as long as they cannot be used.
    wanted: Option<Files>,
    /// The last warning about its certificate. It changes once a day, and each hour on the last day.
    expiry_warning: Option<String>,
}

/// A keystore and a truststore, as they were when they were last tried.
struct Files {
    settings: Settings,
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
            tls: tls.zip(listener.tls.clone()).map(|(tls, settings)| {
                let times = tls.first_change_times.clone();
                (tls, Files { settings, times })
            }),
            wanted: None,
            expiry_warning: None,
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
        let (environment, mut renewed) = (Environment::of_process(), Changes::new());
        loop {
            thread::sleep(POLL_INTERVAL);
            // While a provider cannot read a file, its last value stays.
            renewed = self.values.renewed_stores(&environment).unwrap_or(renewed);
            let mut rest = shared.configs.of_node(self.node_id);
            for watched in &mut self.listeners {
                let mut changes = renewed.clone();
                changes.extend(rest.extract_if(.., |key, _| watched.follows(key)));
                watched.update(&self.values, changes);
                watched.warn_of_expiry();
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
    fn warn_of_expiry(&mut self) {
        let warning = self
            .tls
            .as_ref()
            .and_then(|(tls, _)| tls.expiry_warning(&self.listener.name));
        if warning != self.expiry_warning {
            self.expiry_warning = warning.inspect(|it| warn!("{it}"));
        }
    }

    fn follows(&self, key: &str) -> bool {
        let key = key.strip_prefix(&own_key(&self.listener.name, ""));
        self.tls.is_some() && key.is_some_and(|key| RECONFIGURABLE.contains(&key))
    }

    /// Reloads the stores if their keys or their files have changed. Those in use stay until new ones can be used.
    fn update(&mut self, values: &Values, changes: Changes) {
        let Some((tls, in_use)) = &mut self.tls else {
            return;
        };
        let Listener {
            name,
            security_protocol,
            ..
        } = &self.listener;
        if changes != self.changes {
            let values = values.with_changes(&changes, &Environment::of_process());
            let settings = values
                .map_err(ConfigError::from)
                .and_then(|it| Settings::of(&it, name, security_protocol));
            let settings = settings
                .inspect_err(|error| error.problems.iter().for_each(|it| log_failure(name, it)));
            self.wanted = settings.ok().flatten().map(|settings| Files {
                settings,
                times: Vec::new(),
            });
            self.changes = changes;
        }
        match self
            .wanted
            .take_if(|wanted| wanted.reload_if_changed(tls, name))
        {
            Some(wanted) => *in_use = wanted,
            None => _ = in_use.reload_if_changed(tls, name),
        }
    }
}

impl Files {
    /// Returns whether the listener now has these stores, after a change.
    fn reload_if_changed(&mut self, tls: &Tls, listener: &str) -> bool {
        let times = change_times(&self.settings);
        if times == self.times {
            return false;
        }
        self.times = times;
        let reloaded = tls.reload(&self.settings);
        match &reloaded {
            Ok(()) => info!("reloaded the TLS keystore and truststore of {listener}"),
            Err(problem) => log_failure(listener, problem),
        }
        reloaded.is_ok()
    }
}

fn log_failure(listener: &str, problem: &Problem) {
    let why = problem.on_one_line();
    warn!(
        "cannot reload the TLS keystore and truststore of {listener}, so the old ones stay in use: {why}"
    );
}

/// Returns when the files of the stores were last changed. This uses ctime rather than mtime, because a change of
/// owner or permissions may make a file readable.
pub(crate) fn change_times(settings: &Settings) -> ChangeTimes {
    let stores = settings.keystore.iter().chain([&settings.truststore]);
    let changed = |path: &PathBuf| {
        let file = path.metadata().ok()?;
        Some((file.ctime(), file.ctime_nsec()))
    };
    stores.map(|store| store.path().and_then(changed)).collect()
}
