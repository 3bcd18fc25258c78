//! Starts a node from its configuration, and stops it.

use std::{
    path::Path,
    process,
    sync::{Arc, mpsc},
    thread,
    time::Duration,
};

use kraftd_base::stopping::CONTROLLER_TIMEOUT;
use kraftd_controller::{Controller, Restored};
use kraftd_protocol::{ReplicaKey, Uuid, program::KAFKA_RELEASE};
use kraftd_raft::VoterSet;
use rand::{TryRng, rngs::SysRng};
use tokio::runtime::Handle;
use tracing::info;

use super::{
    StartError,
    clock::Clock,
    connection::in_flight::InFlightBytes,
    disk::DiskThread,
    history::HistoryThread,
    http,
    inbox::Inbox,
    metrics,
    network::{Network, NetworkSetup, Reactor, start_network},
    node::Node,
    options::controller_options,
    preflight::{Preflight, preflight},
    replies::Replies,
    reports::Reports,
    signals::Startup,
};
use crate::{
    config::{Config, Environment, ExporterAgent, JavaCommand, main_jar},
    driver::{
        Driver, RestoredAccounts, Tail,
        shared::{ClientQuotas, SharedState},
    },
    log::{
        directory::{self, MetadataDirectory},
        engine::EngineLog,
        ensemble::Ensemble,
        kafka, meta_properties,
    },
    status::Reporter,
};

/// Runs a controller until it is told to stop, and shuts it down gracefully.
///
/// `file` is the configuration file that the page of this node names. `has_broker` says that the node has both roles.
pub fn run(
    config: &Config,
    startup: Startup,
    file: &Path,
    has_broker: bool,
) -> Result<(), StartError> {
    run_monitored(config, startup, file, has_broker, drop)
}

/// Like [`run`]. `monitor` gets the source of the node's metrics, and must return at once.
pub fn run_monitored(
    config: &Config,
    startup: Startup,
    file: &Path,
    has_broker: bool,
    monitor: impl FnOnce(metrics::Source),
) -> Result<(), StartError> {
    let reactor = Reactor::build()?;
    let Preflight {
        ensemble,
        properties,
        bootstrap,
        listeners,
        quotas,
        http_listeners,
    } = preflight(config)?;
    let sockets = listeners.iter().flat_map(|bound| &bound.sockets);
    startup.bound(sockets.chain(http_listeners.iter().map(|(socket, _)| socket)))?;
    let (clock, inbox) = (Clock::start(), Arc::new(Inbox::default()));
    let in_flight = InFlightBytes::new(config.max_in_flight_bytes);
    let replies = Arc::new(Replies::new(in_flight.clone()));
    let (directory_id, disk, restored) = start_disk(config, ensemble, clock, &inbox, &replies)?;
    let directory = config.identity.metadata_log_dir.join(directory::NAME);
    let history =
        HistoryThread::start(directory, config.snapshots.max_retention_ms, inbox.clone())?;
    let tail = Tail::of(&restored.batches);
    let has_sasl = config.listeners().any(|listener| listener.sasl.is_some());
    let accounts = has_sasl.then(|| RestoredAccounts::of(&restored, &bootstrap));
    let client_quotas = ClientQuotas::new(
        config.client_burst_seconds,
        config.metadata.has_client_quotas,
    );
    let shared = Arc::new(SharedState::new(accounts, client_quotas));
    let voters = &restored.recovered.voters;
    let options = controller_options(config, &properties, directory_id, bootstrap, voters);
    let cluster_id = properties.cluster_id;
    let tls = config.listeners().zip(&listeners);
    let tls = tls
        .filter_map(|(it, bound)| Some((it.bound.name.clone(), bound.tls.clone()?)))
        .collect();
    let reports = Reports::new(
        Reporter::new(file, config.identity.clone(), Some(cluster_id.clone())),
        listeners.first().and_then(|first| first.tls.clone()),
        config.listener.sasl.as_ref().map(|sasl| sasl.login.clone()),
    );
    let network = start_network(NetworkSetup {
        config,
        cluster_id: cluster_id.clone(),
        listeners,
        quotas,
        in_flight,
        reactor,
        startup,
        clock,
        inbox: &inbox,
        shared: &shared,
    })?;
    let seed = SysRng.try_next_u64().map_err(StartError::Random)?;
    let mut controller = Controller::new(options, restored, seed, clock.now());
    history.send(controller.take_journal());
    let Network {
        peers,
        prober,
        disk_wait,
        traffic,
        authentications,
        status_socket: _until_the_end,
        thread: network_thread,
        leave,
    } = network;
    let node_id = config.identity.node_id;
    let exporter =
        ExporterAgent::first(&config.identity.values).filter(|_| !http_listeners.is_empty());
    let source = metrics::Source {
        dialect: config.monitoring.dialect,
        started_ms: clock.now().wall_clock_ms,
        inbox: inbox.clone(),
        disk_wait: disk_wait.clone(),
        traffic,
        authentications,
        node_id,
        cluster_id: cluster_id.clone(),
        kafka_release: kafka_release(),
        has_broker,
        tls,
        rules: exporter.map(metrics::UserRules::start).transpose()?,
        rates: Arc::default(),
        reports: Arc::new(reports),
    };
    monitor(source.clone());
    network_thread.spawn(http::serve(http_listeners, source));
    let node = Node {
        driver: Driver::new(controller, shared),
        clock,
        inbox,
        disk,
        history,
        peers,
        prober,
        disk_wait,
        replies,
        tail,
        leader: None,
        linked_voters: VoterSet::default(),
        awaits_disk: false,
    };
    // Scripts wait for Kafka's words, and then connect to the broker.
    let what = if has_broker {
        "Controller"
    } else {
        "Kafka Server"
    };
    info!("{what} started: controller {node_id} of cluster {cluster_id}");
    super::announce_start();
    let has_written = node.run();
    send_last_responses(&network_thread);
    info!("shut down completed");
    if !has_written {
        leave.notify_one();
        // The network thread ends the process.
        thread::sleep(CONTROLLER_TIMEOUT);
        process::exit(0);
    }
    Ok(())
}

/// Returns the release of the jars that the launcher has got, or else the one that kraftd corresponds to.
fn kafka_release() -> String {
    let jar = JavaCommand::of(&Environment::of_process()).and_then(|it| main_jar(&it.jars()));
    jar.map_or(KAFKA_RELEASE.to_owned(), |(_, version)| version)
}

/// Waits until the network thread has sent the controller's last responses. A broker that is shutting down may
/// be waiting for one of them.
fn send_last_responses(network_thread: &Handle) {
    const TIMEOUT: Duration = Duration::from_secs(1);
    let (passed_on, wait) = mpsc::channel();
    // The runtime runs its tasks in the order in which they were woken, so this one runs after the responses
    // were sent.
    network_thread.spawn(async move { passed_on.send(()) });
    let _in_time = wait.recv_timeout(TIMEOUT);
}

/// Locks the metadata directory for this process, and restores the log in it.
fn start_disk(
    config: &Config,
    mut ensemble: Ensemble,
    clock: Clock,
    inbox: &Arc<Inbox>,
    replies: &Arc<Replies>,
) -> Result<(Uuid, DiskThread, Restored), StartError> {
    let identity = &config.identity;
    let directory = MetadataDirectory::open(&identity.metadata_log_dir)?;
    // The next start waits for the lock. The ports and the history stay in use after the log is closed.
    directory.keep_lock_until_exit();
    let others = identity
        .log_dirs
        .iter()
        .filter(|it| **it != identity.metadata_log_dir);
    others.for_each(|it| directory::restrict_copies(it));
    let directory_id = ensemble.name_directories(meta_properties::random_uuid)?;
    let (path, node_id) = (directory.path().to_owned(), identity.node_id);
    let open = match identity.voters.len() {
        0 => EngineLog::open_joining,
        1 => EngineLog::open_only,
        _ => EngineLog::open,
    };
    let open = move || open(directory, node_id, directory_id);
    let (disk, restored) = DiskThread::start(path, open, clock, inbox.clone(), replies.clone())?;
    Ok((directory_id, disk, restored))
}

/// Checks whether a controller could start now, so that errors show before a process moves to the background.
pub fn check(config: &Config) -> Result<(), StartError> {
    preflight(config).map(drop)
}

/// Takes over the log of a Java controller, as a start would. [`check`] must have passed.
pub fn take_over(config: &Config) -> Result<(), StartError> {
    let identity = &config.identity;
    let directory = MetadataDirectory::open(&identity.metadata_log_dir)?;
    let mut ensemble = Ensemble::load(&identity.metadata_log_dir, &identity.log_dirs);
    let own = ReplicaKey {
        id: identity.node_id,
        directory_id: ensemble.name_directories(meta_properties::random_uuid)?,
    };
    Ok(kafka::import(&directory, own, identity.voters.len() == 1)?)
}
