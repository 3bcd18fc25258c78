//! The configuration of a node (`server.properties`). It is read and checked at the start,
//! and never changes after that. Only keystores and truststores can be changed while a node runs.
//!
//! The value of a key comes from the first of these sources that has it: `--override`, the environment
//! (see `environment`), the file, and Kafka's defaults. All of Kafka's keys are accepted,
//! and their values are checked against Kafka's table (`keys::broker_keys`), so brokers and controllers can
//! share a file. Keys that kraftd does not support are ignored if that is safe, with a warning if users may
//! rely on them. Otherwise the start fails with a clear message.
//!
//! There are two steps: first each value is read by itself, then the rules between values are checked (`rules`).
//! Each step reports everything that is wrong, down to each entry of a list. If the first step finds a problem, the
//! second one is skipped, because its results would be misleading. Nothing is logged here: problems and warnings
//! are returned as data, both for the start of a server and for `kraftd check`.

mod access;
mod client;
mod connections;
mod controller_listener;
pub mod download;
mod endpoints;
mod environment;
mod exporter;
pub mod jaas;
mod java_command;
mod java_options;
mod jmx;
mod kubernetes;
pub mod listeners;
mod monitoring;
mod monitors;
mod oauth;
mod own_variables;
mod problem;
mod providers;
mod proxies;
mod rules;
mod sasl;
mod sources;
mod store;
pub mod tls;
mod unknown;
pub mod values;
pub mod voters;
mod zookeeper;

use std::{
    iter,
    path::{Path, PathBuf},
    sync::Arc,
};

pub use access::inter_broker_warning;
pub use client::ClientSecurity;
pub use connections::ConnectionLimits;
pub use controller_listener::ControllerListener;
pub use endpoints::Endpoints;
pub use environment::{CONTAINER_SWITCH, ENVIRONMENT_OF, Environment, IMAGE_FILE, IMAGE_VOLUME};
pub use exporter::ExporterAgent;
pub(crate) use exporter::rules_warnings;
pub use java_command::{JavaCommand, NoJava, RealJava, SERVER_CLASS, main_jar};
pub use java_options::{JavaOptions, SHARED_OPTIONS};
pub use jmx::JmxPort;
pub use kraftd_base::keys::own_keys::{
    COLOCATED_BROKER, ELECT_REPLACED_REPLICAS, FENCE_DEAD_BROKERS, HTTP_LISTENER, OWN_KEYS,
};
use kraftd_controller::{PeriodicOptions, SnapshotOptions};
use kraftd_metadata::{self as metadata, partitions::transition::PARTITIONS_PER_STEP};
use kraftd_protocol::NodeId;
use kraftd_security::Principal;
pub use monitoring::{Dialect, HttpListener, Monitoring};
pub use monitors::monitor_warnings;
pub use oauth::{IdentityProvider, KeyLocation};
pub use problem::{ConfigError, Problem, Warning, WarningKind};
pub use providers::PROVIDERS;
pub use proxies::Proxies;
pub use rules::{address_mismatch, java_classes, listens_on_address_of_other_voter};
pub use sasl::{Sasl, login_of};
pub use store::Store;
pub use unknown::is_removed;
use values::Values;
pub use voters::Voter;
pub use zookeeper::ZooKeeper;

pub const AUTO_JOIN: &str = "controller.quorum.auto.join.enable";

/// The settings that every node has. They are sufficient to format its directories.
#[derive(Clone, Debug)]
pub struct Identity {
    pub values: Values,
    pub node_id: NodeId,
    pub is_broker: bool,
    pub is_controller: bool,
    /// In the order of the file. The metadata log is in the first one, unless `metadata.log.dir` is set.
    pub log_dirs: Vec<PathBuf>,
    pub metadata_log_dir: PathBuf,
    /// `controller.quorum.voters`. Empty if the voters are in the log (KIP-853).
    pub voters: Vec<Voter>,
    /// `controller.quorum.bootstrap.servers`: hosts and ports.
    pub bootstrap_servers: Vec<(String, u16)>,
}

impl Identity {
    pub fn load(path: &Path, overrides: &[String]) -> Result<Identity, ConfigError> {
        let values = Values::load(path, overrides, &Environment::of_process());
        let identity = values.and_then(Identity::of);
        identity.map_err(|error| error.in_file(path))
    }

    /// See [`Values::load_available`].
    pub fn load_available(path: &Path, overrides: &[String]) -> Result<Identity, ConfigError> {
        let values = Values::load_available(path, overrides, &Environment::of_process());
        values
            .and_then(Identity::of)
            .map_err(|error| error.in_file(path))
    }

    /// Checks what Kafka requires of every node, broker or controller.
    pub fn of(values: Values) -> Result<Identity, ConfigError> {
        Identity::checked(values, |_| Vec::new())
    }

    /// Like [`Identity::of`], with `further` rules.
    fn checked(
        values: Values,
        further: fn(&Identity) -> Vec<Problem>,
    ) -> Result<Identity, ConfigError> {
        let checked = Identity::read(values.clone()).and_then(|identity| {
            let mut problems = rules::of_every_node(&identity)?;
            problems.extend(further(&identity));
            ConfigError::of(problems).map(|()| identity)
        });
        checked.map_err(|error| error.and(rules::of_single_keys(&values)))
    }

    fn read(values: Values) -> Result<Identity, ConfigError> {
        ConfigError::of(values.check())?;
        let roles = values.list("process.roles")?;
        let is = |role: &str| roles.iter().any(|other| other == role);
        let log_dirs = values.log_dirs()?;
        let metadata_log_dir = values.metadata_log_dir().ok_or_else(|| {
            Problem::new(
                "requirement failed: At least one log directory must be defined via log.dirs or \
                 log.dir.",
            )
        })?;
        Ok(Identity {
            node_id: node_id(&values)?,
            is_broker: is("broker"),
            is_controller: is("controller"),
            bootstrap_servers: voters::bootstrap_servers(&values)?,
            voters: voters::parse(&values)?,
            log_dirs,
            metadata_log_dir,
            values,
        })
    }

    /// Returns the entry of this node in the list of voters.
    pub fn own_voter(&self) -> Option<&Voter> {
        self.voters.iter().find(|voter| voter.id == self.node_id)
    }

    /// Returns whether this is a controller of a quorum that keeps its voters in the log (KIP-853).
    pub fn has_voters_in_log(&self) -> bool {
        self.is_controller && self.voters.is_empty()
    }

    /// Returns every directory that must be formatted.
    pub fn all_dirs(&self) -> Vec<PathBuf> {
        let mut dirs = vec![self.metadata_log_dir.clone()];
        dirs.extend(
            self.log_dirs
                .iter()
                .filter(|dir| **dir != self.metadata_log_dir)
                .cloned(),
        );
        dirs
    }
}

fn node_id(values: &Values) -> Result<NodeId, Problem> {
    let key = if values.is_set("node.id") {
        "node.id"
    } else {
        "broker.id"
    };
    values.number(key, 0).map(NodeId)
}

/// The configuration of a node, checked as at a start: by kraftd's rules if the node has the
/// controller role, otherwise only by Kafka's.
pub struct CheckedFile {
    pub identity: Identity,
    pub warnings: Vec<Warning>,
}

impl CheckedFile {
    /// Loads a file for a command that does not start the node. Often only the service has `KAFKA_OPTS`, so a missing
    /// option is only a warning.
    pub fn load(path: &Path) -> Result<CheckedFile, ConfigError> {
        CheckedFile::load_with(path, &[])
    }

    /// Like [`CheckedFile::load`], with the values of `--override`.
    pub fn load_with(path: &Path, overrides: &[String]) -> Result<CheckedFile, ConfigError> {
        let values = Values::load(path, overrides, &Environment::of_process());
        let checked = values.and_then(|values| {
            CheckedFile::of(values.clone()).or_else(|error| {
                let warnings = error.problems.iter().map(Problem::as_missing_option);
                let mut warnings: Vec<Warning> = warnings.collect::<Option<_>>().ok_or(error)?;
                let identity = Identity::of(values)?;
                warnings.extend_from_slice(&identity.values.warnings);
                Ok(CheckedFile { identity, warnings })
            })
        });
        checked.map_err(|error| error.in_file(path))
    }

    pub fn of(values: Values) -> Result<CheckedFile, ConfigError> {
        let roles = values.list("process.roles").unwrap_or_default();
        if roles.iter().any(|role| role == "controller") {
            let Config {
                identity, warnings, ..
            } = Config::of(values)?;
            return Ok(CheckedFile { identity, warnings });
        }
        let identity = Identity::of(values)?;
        let warnings = identity.values.warnings.clone();
        Ok(CheckedFile { identity, warnings })
    }
}

/// All settings of a controller. Times are in milliseconds.
#[derive(Clone, Debug)]
pub struct Config {
    pub identity: Identity,
    /// To be logged when the server starts.
    pub warnings: Vec<Warning>,
    /// The listener on which controllers reach each other.
    pub listener: ControllerListener,
    pub further_listeners: Vec<ControllerListener>,
    pub election_timeout_ms: u64,
    pub fetch_timeout_ms: u64,
    pub election_backoff_max_ms: u64,
    pub request_timeout_ms: u64,
    pub retry_backoff_ms: u64,
    /// Whether this controller becomes a voter by itself, if the voters are in the log.
    pub auto_join: bool,
    /// `None` if it is not set. By default, batches do not wait to be merged with others.
    pub append_linger_ms: Option<u64>,
    pub fetch_max_bytes: usize,
    pub fetch_snapshot_max_bytes: usize,
    pub heartbeat_interval_ms: u64,
    pub periodic: PeriodicOptions,
    pub snapshots: SnapshotOptions,
    /// A start adds what is on the disk, and the raw settings, whose secrets `Debug` would show.
    pub metadata: metadata::Options,
    pub max_frame_bytes: usize,
    /// `queued.max.request.bytes`, if it sets a limit.
    pub max_in_flight_bytes: Option<usize>,
    pub max_connection_idle_ms: u64,
    pub connections: ConnectionLimits,
    pub monitoring: Monitoring,
    /// `quota.window.num` times `quota.window.size.seconds`.
    pub client_burst_seconds: f64,
}

impl Config {
    /// Loads and checks the configuration of a controller. The file may also configure a broker.
    pub fn load(path: &Path, overrides: &[String]) -> Result<Config, ConfigError> {
        let values = Values::load(path, overrides, &Environment::of_process());
        let config = values.and_then(Config::of);
        config.map_err(|error| error.in_file(path))
    }

    /// Checks what a controller requires.
    pub fn of(values: Values) -> Result<Config, ConfigError> {
        let identity = Identity::checked(values, rules::of_controller)?;
        let values = identity.values.clone();
        if !identity.is_controller {
            return Err(only_a_broker().into());
        }
        voters::refuse_unroutable(&identity.voters)?;
        let (listener, further_listeners) = ControllerListener::all(&identity)?;
        let imbalance_check = "leader.imbalance.check.interval.seconds";
        let seconds = values.number::<i64>(imbalance_check, 1)? as u64;
        let bytes = |key| values.number::<i64>(key, 1).map(|bytes| bytes as u64);
        let size = |key| values.number::<i32>(key, 1).map(|bytes| bytes as usize);
        // Kafka also accepts 0. It then starts elections, or sends requests to an unreachable
        // peer, without any pause.
        let timeout = |key| values.number::<i64>(key, 1).map(|ms| ms as u64);
        let linger = "controller.quorum.append.linger.ms";
        let authorizer = access::authorizer(&values)?;
        // The name is needed only if there are rights.
        let node = authorizer.as_ref();
        let node = node.and_then(|_| listener.principal_of_nodes());
        let all = || iter::once(&listener).chain(&further_listeners);
        let names: Vec<&str> = all().map(|it| it.bound.name.as_str()).collect();
        let mut warnings = rules::warnings(&identity, &names, node.as_ref())?;
        for warning in all().flat_map(|listener| listener.warnings(&values)) {
            if !warnings.contains(&warning) {
                warnings.push(warning);
            }
        }
        Ok(Config {
            warnings,
            connections: ConnectionLimits::of(&values, &listener.bound.name)?,
            monitoring: Monitoring::of(&values)?,
            listener,
            further_listeners,
            election_timeout_ms: timeout("controller.quorum.election.timeout.ms")?,
            fetch_timeout_ms: timeout("controller.quorum.fetch.timeout.ms")?,
            election_backoff_max_ms: values.ms("controller.quorum.election.backoff.max.ms")?,
            request_timeout_ms: timeout("controller.quorum.request.timeout.ms")?,
            retry_backoff_ms: timeout("controller.quorum.retry.backoff.ms")?,
            auto_join: values.boolean(AUTO_JOIN)?,
            append_linger_ms: values
                .is_set(linger)
                .then(|| values.ms(linger))
                .transpose()?
                .filter(|ms| *ms > 0),
            fetch_max_bytes: size("controller.quorum.fetch.max.bytes")?,
            fetch_snapshot_max_bytes: size("controller.quorum.fetch.snapshot.max.bytes")?,
            heartbeat_interval_ms: values.ms("broker.heartbeat.interval.ms")?,
            max_frame_bytes: size("socket.request.max.bytes")?,
            max_in_flight_bytes: match values.number("queued.max.request.bytes", i64::MIN)? {
                ..=0 => None,
                bytes => Some(bytes as usize),
            },
            max_connection_idle_ms: match values.number("connections.max.idle.ms", i64::MIN)? {
                never if never < 0 => u64::MAX,
                ms => ms as u64,
            },
            client_burst_seconds: access::quota_seconds(&values, "quota")?,
            periodic: PeriodicOptions {
                max_idle_interval_ms: values.ms("metadata.max.idle.interval.ms")?,
                leader_imbalance_check_interval_ms: values
                    .is_set(imbalance_check)
                    .then(|| seconds.saturating_mul(1000)),
                auto_leader_rebalance_enable: values.boolean("auto.leader.rebalance.enable")?,
                unclean_leader_election_interval_ms: values
                    .ms("unclean.leader.election.interval.ms")?,
                token_expiry_check_interval_ms: values
                    .ms("delegation.token.expiry.check.interval.ms")?,
            },
            snapshots: SnapshotOptions {
                max_bytes_between_snapshots: bytes(
                    "metadata.log.max.record.bytes.between.snapshots",
                )?,
                max_snapshot_interval_ms: values.ms("metadata.log.max.snapshot.interval.ms")?,
                max_retention_bytes: values.number("metadata.max.retention.bytes", i64::MIN)?,
                max_retention_ms: values.number("metadata.max.retention.ms", i64::MIN)?,
            },
            metadata: metadata::Options {
                session_timeout_ms: values.ms("broker.session.timeout.ms")?,
                num_partitions: values.number("num.partitions", 1)?,
                default_replication_factor: values.number("default.replication.factor", 1)?,
                delete_topic_enable: values.boolean("delete.topic.enable")?,
                elect_replaced_replicas: values.own_boolean(ELECT_REPLACED_REPLICAS, true)?,
                fence_dead_brokers: values.own_boolean(FENCE_DEAD_BROKERS, false)?,
                probe_brokers: values.own_boolean(FENCE_DEAD_BROKERS, true)?,
                colocated_broker: values.own_id(COLOCATED_BROKER)?,
                unstable_feature_versions_enable: values
                    .boolean("unstable.feature.versions.enable")?,
                authorizer: authorizer.map(Arc::new),
                tokens: access::tokens(&values)?,
                mutation_burst_seconds: access::quota_seconds(&values, "controller.quota")?,
                has_client_quotas: access::has_client_quotas(&values)?,
                node_id: identity.node_id,
                cluster_id: String::new(),
                voter_ids: identity.voters.iter().map(|voter| voter.id).collect(),
                kraft_version: 0,
                static_configs: Arc::default(),
                bootstrap: Arc::default(),
                partitions_per_step: PARTITIONS_PER_STEP,
            },
            identity,
        })
    }

    /// Returns all controller listeners.
    pub fn listeners(&self) -> impl Iterator<Item = &ControllerListener> {
        iter::once(&self.listener).chain(&self.further_listeners)
    }

    /// Returns a warning for the start if this node listens on another port than the one in
    /// `controller.quorum.voters`. This may be intended, if there is a proxy.
    pub fn port_mismatch_warning(&self) -> Option<Warning> {
        let own = self.identity.own_voter()?;
        let bound = &self.listener.bound;
        let advertised = Endpoints::of(&self.identity).ok()?.advertised;
        let is_mapped = advertised
            .iter()
            .any(|it| it.name == bound.name && it.port == own.port);
        (own.port != bound.port && !is_mapped)
            .then(|| Warning::new("listeners", address_mismatch(bound, own)))
    }
}

fn only_a_broker() -> Problem {
    Problem::new(
        "process.roles asks for a broker, and kraftd is a controller. Start this file with the \
         kafka-server-start.sh of a Java Kafka. A controller needs a file of its own, with process.roles=controller and \
         another node.id.",
    )
}
