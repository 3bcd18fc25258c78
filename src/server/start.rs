//! Starts a node from its configuration, and stops it.

use std::{
    net::TcpListener,
    path::PathBuf,
    process,
    sync::{Arc, mpsc},
    thread,
    time::Duration,
};

use rand::{RngCore, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tokio::{
    runtime::{Handle, Runtime},
    signal::unix::{Signal, SignalKind, signal},
    sync::Notify,
};
use tracing::info;

use super::{
    accept::{ConnectionQuotas, accept},
    clock::Clock,
    connection::{self, Acceptor},
    die,
    disk::{self, DiskThread},
    http,
    inbox::{Inbox, Input},
    listener,
    metrics::{self, Traffic},
    node::Node,
    peer_responses::PeerResponses,
    peers::{LinkContext, PeerAddress, Peers},
    replies::Replies,
    report, runtime,
    security::{SaslListener, Tls, tls},
    signals::{self, Startup, StopSignals},
    status::{self, DiskWait, Socket, Source},
    turns::Turns,
};
use crate::{
    config::{Config, ControllerListener},
    console,
    controller::{Controller, Options, PeriodicOptions, Restored, SnapshotOptions},
    driver::{Driver, RestoredAccounts, Tail, contacts::Contacts},
    log::{
        bootstrap,
        directory::{self, MetadataDirectory},
        engine::EngineLog,
        ensemble::Ensemble,
        meta_properties::{self, MetaProperties},
    },
    metadata,
    protocol::{
        NodeId, Offset, Uuid,
        control_records::{ControlRecord, newest_voters},
        messages::controller_registration,
        records::MetadataRecord,
    },
    raft::{self, VoterSet},
    stopping::{CONTROLLER_PATIENCE, DISK_PATIENCE},
};

/// Runs a controller until it is told to stop, and shuts it down gracefully.
///
/// `reporter` makes the report that the page of this node shows.
pub fn run(config: &Config, startup: Startup, reporter: http::Reporter) -> Result<(), String> {
    let reactor = Reactor::build()?;
    let Found {
        ensemble,
        properties,
        bootstrap,
        listening,
        http_listeners,
    } = look(config)?;
    let sockets = listening.listeners.iter().flat_map(|bound| &bound.sockets);
    startup.bound(sockets.chain(&http_listeners))?;
    let (clock, inbox) = (Clock::start(), Arc::new(Inbox::default()));
    let replies = Arc::new(Replies::default());
    let (directory_id, disk, restored) = start_disk(config, ensemble, clock, &inbox, &replies)?;
    let tail = Tail::of(&restored.batches);
    let mut listeners = config.listeners();
    let has_sasl = listeners.any(|listener| listener.sasl.is_some());
    let accounts = has_sasl.then(|| RestoredAccounts::of(&restored, &bootstrap));
    let contacts = Arc::new(Contacts::new(accounts, config.client_burst_seconds));
    let voters = &restored.recovered.voters;
    let options = options(config, &properties, directory_id, bootstrap, voters);
    let cluster_id = properties.cluster_id;
    let network = start_network(
        config,
        cluster_id.clone(),
        listening,
        (reactor, startup),
        clock,
        &inbox,
        &contacts,
    )?;
    let controller = Controller::new(options, restored, seed()?, clock.now());
    let Network {
        peers,
        disk_wait,
        traffic,
        status_socket: _until_the_end,
        thread: network_thread,
        leave,
    } = network;
    let source = metrics::Source {
        dialect: config.monitoring.dialect,
        started_ms: clock.now().wall_clock_ms,
        inbox: inbox.clone(),
        disk_wait: disk_wait.clone(),
        traffic,
    };
    network_thread.spawn(http::serve(http_listeners, source, reporter));
    let node = Node {
        driver: Driver::new(controller, contacts),
        clock,
        inbox,
        disk,
        peers,
        disk_wait,
        replies,
        tail,
        leader: None,
        linked_voters: VoterSet::default(),
        awaits_disk: false,
    };
    let node_id = config.identity.node_id;
    info!("Kafka Server started: controller {node_id} of cluster {cluster_id}");
    let has_written = node.run();
    send_last_answers(&network_thread);
    info!("shut down completed");
    if !has_written {
        leave.notify_one();
        // The network thread ends the process.
        thread::sleep(CONTROLLER_PATIENCE);
        process::exit(0);
    }
    Ok(())
}

/// Waits until the network thread has sent the controller's last responses. A broker that is shutting down may
/// be waiting for one of them.
fn send_last_answers(network_thread: &Handle) {
    const PATIENCE: Duration = Duration::from_secs(1);
    let (passed_on, wait) = mpsc::channel();
    // The runtime runs its tasks in the order in which they were woken, so this one runs after the responses
    // were sent.
    network_thread.spawn(async move { passed_on.send(()) });
    let _in_time = wait.recv_timeout(PATIENCE);
}

/// The runtime of the network thread.
struct Reactor {
    runtime: Runtime,
    /// SIGQUIT, which requests the status. It is answered once the network thread runs.
    asked: Signal,
}

impl Reactor {
    fn build() -> Result<Reactor, String> {
        let runtime = runtime::build().map_err(text)?;
        let asked = {
            let _context = runtime.enter();
            signal(SignalKind::quit()).map_err(text)?
        };
        Ok(Reactor { runtime, asked })
    }
}

/// Locks the metadata directory for this process, and restores the log in it.
fn start_disk(
    config: &Config,
    mut ensemble: Ensemble,
    clock: Clock,
    inbox: &Arc<Inbox>,
    replies: &Arc<Replies>,
) -> Result<(Uuid, DiskThread, Restored), String> {
    let identity = &config.identity;
    let directory = MetadataDirectory::open(&identity.metadata_log_dir).map_err(text)?;
    let directory_id = ensemble
        .name_directories(meta_properties::random_uuid)
        .map_err(text)?;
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

/// What the controller thread shares with the network thread, besides the inbox.
struct Network {
    peers: Peers,
    disk_wait: Arc<DiskWait>,
    traffic: Arc<Traffic>,
    /// Its file is removed when this is dropped.
    status_socket: Option<Socket>,
    thread: Handle,
    /// Ends the process without waiting for the disk.
    leave: Arc<Notify>,
}

/// Starts the network thread: connections to the peers, the status socket and the listener.
fn start_network(
    config: &Config,
    cluster_id: String,
    listening: Listening,
    (Reactor { runtime, asked }, startup): (Reactor, Startup),
    clock: Clock,
    inbox: &Arc<Inbox>,
    contacts: &Arc<Contacts>,
) -> Result<Network, String> {
    let identity = &config.identity;
    let Listening { listeners, quotas } = listening;
    let addresses = peer_addresses(config);
    let peer_responses = Arc::new(PeerResponses::new());
    let traffic = Arc::new(Traffic::default());
    let context = LinkContext {
        own_id: identity.node_id,
        request_timeout: Duration::from_millis(config.request_timeout_ms),
        clock,
        peer_responses: peer_responses.clone(),
        traffic: traffic.clone(),
        inbox: inbox.clone(),
        tls: listeners.first().and_then(|first| first.tls.clone()),
        login: config.listener.sasl.as_ref().map(|sasl| sasl.login.clone()),
    };
    // End the startup before the status socket exists: until then, a signal exits at once, and would leave the
    // socket behind.
    let signals = startup.end();
    let peers = Peers::start(runtime.handle(), addresses, context);
    let disk_wait = Arc::new(DiskWait::default());
    let source = Arc::new(Source {
        cluster_id,
        node_id: identity.node_id,
        clock,
        started_ms: clock.now().wall_clock_ms,
        inbox: inbox.clone(),
        peer_responses,
        disk_wait: disk_wait.clone(),
    });
    runtime.spawn(status::log_when_asked(asked, source.clone()));
    let (next_token, turns) = (Arc::default(), Arc::new(Turns::default()));
    let tls: Vec<Arc<Tls>> = listeners.iter().filter_map(|it| it.tls.clone()).collect();
    let served = config.listeners().zip(listeners).map(|(settings, bound)| {
        let acceptor = Acceptor {
            inbox: inbox.clone(),
            contacts: contacts.clone(),
            clock,
            listener_name: settings.bound.name.clone(),
            tls: bound.tls,
            sasl: SaslListener::of(settings, config.tokens.clone(), contacts, runtime.handle()),
            max_frame_bytes: config.max_frame_bytes,
            max_idle: Duration::from_millis(config.max_connection_idle_ms),
            frame_timeout: connection::FRAME_TIMEOUT,
            next_token: Arc::clone(&next_token),
            turns: turns.clone(),
        };
        (bound.sockets, Arc::new(acceptor))
    });
    let served = served.collect();
    let stop = Stop {
        signals,
        inbox: inbox.clone(),
        disk_wait: disk_wait.clone(),
        metadata_log_dir: identity.metadata_log_dir.clone(),
    };
    let thread = runtime.handle().clone();
    if !tls.is_empty() {
        let watch = thread::Builder::new().name("certificates".to_owned());
        watch.spawn(move || tls::watch(&tls)).map_err(text)?;
    }
    let leave = Arc::new(Notify::new());
    serve(runtime, served, quotas, stop, leave.clone())?;
    // The disk may stall here. The network thread already handles signals.
    let mut status_socket = Socket::make(&identity.metadata_log_dir);
    if let Some(socket) = &mut status_socket {
        socket.serve(&thread, source);
    }
    Ok(Network {
        peers,
        disk_wait,
        traffic,
        status_socket,
        thread,
        leave,
    })
}

/// Checks whether a controller could start now, so that errors show before a process moves to the background.
pub fn check(config: &Config) -> Result<(), String> {
    look(config).map(drop)
}

/// What a start reads and reserves before it writes anything.
struct Found {
    ensemble: Ensemble,
    properties: MetaProperties,
    bootstrap: Vec<MetadataRecord>,
    listening: Listening,
    /// Empty unless `kraftd.http.listener` is set.
    http_listeners: Vec<TcpListener>,
}

/// The controller listeners, in the order of the configuration, before they accept connections.
struct Listening {
    listeners: Vec<BoundListener>,
    quotas: ConnectionQuotas,
}

struct BoundListener {
    /// One for each address of its host.
    sockets: Vec<TcpListener>,
    /// `None` if the listener does not use TLS.
    tls: Option<Arc<Tls>>,
}

/// Does every check of a start that does not need the log. If one fails, the disk remains unchanged.
fn look(config: &Config) -> Result<Found, String> {
    let identity = &config.identity;
    let metadata_log_dir = &identity.metadata_log_dir;
    let ensemble = Ensemble::load(metadata_log_dir, &identity.log_dirs);
    let properties = ensemble.verify(identity.node_id, identity.has_voters_in_log());
    let properties = properties.map_err(text)?;
    let bootstrap = bootstrap::read(metadata_log_dir).map_err(text)?;
    let directory_id = properties.directory_id;
    let is_only_voter = identity.voters.len() == 1;
    directory::check_usable(
        metadata_log_dir,
        identity.node_id,
        directory_id,
        is_only_voter,
    )
    .map_err(text)?;
    let quotas = ConnectionQuotas::of(config)?;
    let tls = config.listeners().map(|listener| {
        let tls = listener.tls.clone().map(Tls::new).transpose();
        Ok(tls.map_err(text)?.map(Arc::new))
    });
    let tls: Result<Vec<_>, String> = tls.collect();
    // This comes last: if the node is already running, its port is in use, but the error about its directory is
    // clearer.
    let listeners = config.listeners().zip(tls?).map(|(listener, tls)| {
        let sockets = listener::bind(&listener.bound)?;
        Ok(BoundListener { sockets, tls })
    });
    let listeners: Result<Vec<_>, String> = listeners.collect();
    let http = config.monitoring.listener.as_ref().map(http::bind);
    Ok(Found {
        ensemble,
        properties,
        bootstrap: bootstrap.unwrap_or_default(),
        listening: Listening {
            listeners: listeners?,
            quotas,
        },
        http_listeners: http.transpose()?.unwrap_or_default(),
    })
}

fn text(error: impl ToString) -> String {
    error.to_string()
}

fn options(
    config: &Config,
    properties: &MetaProperties,
    directory_id: Uuid,
    bootstrap: Vec<MetadataRecord>,
    voters_in_log: &[(Offset, ControlRecord)],
) -> Options {
    let identity = &config.identity;
    let voters = identity.voters.iter().map(|voter| {
        let endpoint = raft::Endpoint {
            listener_name: config.listener.bound.name.clone(),
            host: voter.host.clone(),
            port: voter.port,
        };
        (voter.id, endpoint)
    });
    let endpoint = |listener: &ControllerListener| {
        let name = &listener.bound.name;
        let known = host_in_log(voters_in_log, identity.node_id, name);
        let host = known.filter(|_| listener.is_host_guessed);
        raft::Endpoint {
            listener_name: name.clone(),
            host: host.unwrap_or(&listener.advertised.host).to_owned(),
            port: listener.advertised.port,
        }
    };
    let registered = config.listeners().map(|listener| {
        let raft::Endpoint {
            listener_name: name,
            host,
            port,
        } = endpoint(listener);
        controller_registration::Listener {
            name,
            host,
            port,
            security_protocol: listener.bound.security_protocol_id(),
            ..Default::default()
        }
    });
    Options {
        raft: raft::Options {
            node_id: identity.node_id,
            directory_id,
            cluster_id: properties.cluster_id.clone(),
            advertised: endpoint(&config.listener),
            further_endpoints: config.further_listeners.iter().map(endpoint).collect(),
            election_timeout_ms: config.election_timeout_ms,
            fetch_timeout_ms: config.fetch_timeout_ms,
            election_backoff_max_ms: config.election_backoff_max_ms,
            retry_backoff_ms: config.retry_backoff_ms,
            fetch_max_bytes: config.fetch_max_bytes,
            fetch_snapshot_max_bytes: config.fetch_snapshot_max_bytes,
            request_timeout_ms: config.request_timeout_ms,
            high_watermark_delay_ms: raft::HIGH_WATERMARK_DELAY_MS,
            bootstrap_servers: bootstrap_servers(config),
            auto_join: config.auto_join,
        },
        voters: raft::VoterSet::new(voters.collect()),
        metadata: metadata::Options {
            node_id: identity.node_id,
            cluster_id: properties.cluster_id.clone(),
            voter_ids: identity.voters.iter().map(|voter| voter.id).collect(),
            kraft_version: 0,
            session_timeout_ms: config.session_timeout_ms,
            num_partitions: config.num_partitions,
            default_replication_factor: config.default_replication_factor,
            delete_topic_enable: config.delete_topic_enable,
            unstable_feature_versions_enable: config.unstable_feature_versions_enable,
            static_configs: identity.values.all_set().clone(),
            bootstrap: Arc::new(bootstrap),
            authorizer: config.authorizer.clone().map(Arc::new),
            tokens: config.tokens.clone(),
            mutation_burst_seconds: config.mutation_burst_seconds,
            partitions_per_step: metadata::partitions::transition::PARTITIONS_PER_STEP,
        },
        listeners: registered.collect(),
        periodic: PeriodicOptions {
            max_idle_interval_ms: config.max_idle_interval_ms,
            leader_imbalance_check_interval_ms: config.leader_imbalance_check_interval_ms,
            auto_leader_rebalance_enable: config.auto_leader_rebalance,
            unclean_leader_election_interval_ms: config.unclean_election_interval_ms,
            token_expiry_check_interval_ms: config.token_expiry_check_interval_ms,
        },
        snapshots: SnapshotOptions {
            max_bytes_between_snapshots: config.max_bytes_between_snapshots,
            max_snapshot_interval_ms: config.max_snapshot_interval_ms,
            max_retention_bytes: config.max_retention_bytes,
            max_retention_ms: config.max_retention_ms,
        },
        append_linger_ms: config.append_linger_ms,
        broker_heartbeat_interval_ms: config.heartbeat_interval_ms,
    }
}

/// Returns the host at which the other voters reach this node, according to the newest voters in the log.
fn host_in_log<'a>(
    records: &'a [(Offset, ControlRecord)],
    node_id: NodeId,
    listener_name: &str,
) -> Option<&'a str> {
    let mut voters = newest_voters(records.iter().map(|(_, record)| record)).iter();
    let own = voters.find(|voter| voter.voter_id == node_id)?;
    let mut endpoints = own.endpoints.iter();
    let endpoint = endpoints.find(|endpoint| endpoint.name == listener_name)?;
    Some(&endpoint.host)
}

fn bootstrap_servers(config: &Config) -> Vec<raft::Endpoint> {
    let servers = config.identity.bootstrap_servers.iter();
    let endpoint = |(host, port): &(String, u16)| raft::Endpoint {
        listener_name: config.listener.bound.name.clone(),
        host: host.clone(),
        port: *port,
    };
    servers.map(endpoint).collect()
}

/// Returns a random seed from the operating system.
fn seed() -> Result<u64, String> {
    let mut rng = ChaCha8Rng::try_from_os_rng().map_err(text)?;
    Ok(rng.next_u64())
}

/// The other voters.
fn peer_addresses(config: &Config) -> Vec<PeerAddress> {
    let identity = &config.identity;
    let others = identity
        .voters
        .iter()
        .filter(|voter| voter.id != identity.node_id);
    others
        .map(|voter| PeerAddress {
            id: voter.id,
            host: voter.host.clone(),
            port: voter.port,
        })
        .collect()
}

/// Starts the network thread, which serves the listeners. While the disk hangs, it is also the thread that ends the
/// process. The kernel cannot end a thread that waits for the disk, and until then it keeps open what this process has
/// open. So the connections are closed first: clients then try another node.
fn serve(
    runtime: Runtime,
    listeners: Vec<(Vec<TcpListener>, Arc<Acceptor>)>,
    quotas: ConnectionQuotas,
    stop: Stop,
    leave: Arc<Notify>,
) -> Result<(), String> {
    let run = move || {
        let code = runtime.block_on(async {
            let served = tokio::spawn(accept(listeners, quotas));
            tokio::select! {
                Ok(Err(error)) = served => die(&format!("cannot serve the listeners: {error}")),
                code = stop.on_signal() => code,
                () = leave.notified() => 0,
            }
        });
        runtime.shutdown_background();
        // Exit without running destructors: what they would clean up is on the stalled disk.
        console::flush();
        process::exit(code);
    };
    thread::Builder::new()
        .name("net".to_owned())
        .spawn(run)
        .map(drop)
        .map_err(text)
}

/// What is needed to stop a node on a signal.
struct Stop {
    signals: StopSignals,
    inbox: Arc<Inbox>,
    disk_wait: Arc<DiskWait>,
    metadata_log_dir: PathBuf,
}

impl Stop {
    /// Starts a graceful shutdown at the first signal. Returns an exit code if the process must end at once: because a
    /// later signal demands it, or because the controller thread is blocked by a stalled disk and cannot process the
    /// request.
    async fn on_signal(self) -> i32 {
        let Stop {
            mut signals,
            inbox,
            disk_wait,
            metadata_log_dir,
        } = self;
        signals::tell(signals.first().await);
        inbox.push(Input::Shutdown);
        tokio::select! {
            () = signals.force_exit_requested() => {
                report("kraftd stops: stopped at once, by a second SIGINT");
                return 1;
            }
            () = disk_wait.exceeds(DISK_PATIENCE) => {}
            () = tokio::time::sleep(CONTROLLER_PATIENCE) => {}
        }
        disk::report_hanging(&metadata_log_dir);
        0
    }
}
