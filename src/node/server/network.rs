//! Starts the network thread. It serves the listeners, the links to the peers and the status socket, and handles
//! signals.

use std::{
    net::TcpListener,
    path::PathBuf,
    process,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use kraftd_base::stopping::{CONTROLLER_TIMEOUT, DISK_TIMEOUT};
use tokio::{
    runtime::{Handle, Runtime},
    signal::unix::{Signal, SignalKind, signal},
    sync::Notify,
};

use super::{
    StartError,
    clock::Clock,
    connection::{
        self, Acceptor,
        accept::{ConnectionQuotas, accept},
        in_flight::InFlightBytes,
        logins::Logins,
    },
    die, disk,
    inbox::Inbox,
    input::Input,
    metrics::{Authentications, Traffic},
    peer_responses::PeerResponses,
    peers::{LinkContext, PeerAddress, Peers},
    preflight::BoundListener,
    prober::Prober,
    report,
    runtime::{self, SpawnError, spawn_thread},
    security::{SaslListener, StoreWatcher, watch_own_login},
    signals::{self, Startup, StopSignals},
    status::{self, DiskWait, Socket, Source},
};
use crate::{
    config::{Config, ControllerListener},
    console,
    driver::shared::SharedState,
};

/// The runtime of the network thread.
pub(crate) struct Reactor {
    runtime: Runtime,
    /// SIGQUIT, which requests the status. It is answered once the network thread runs.
    asked: Signal,
}

impl Reactor {
    pub(super) fn build() -> Result<Reactor, StartError> {
        let runtime = runtime::build().map_err(StartError::Runtime)?;
        let asked = {
            let _context = runtime.enter();
            signal(SignalKind::quit()).map_err(StartError::Signals)?
        };
        Ok(Reactor { runtime, asked })
    }
}

/// Everything that the network thread takes over from the start, or shares with the controller thread.
pub(crate) struct NetworkSetup<'a> {
    pub config: &'a Config,
    pub cluster_id: String,
    /// In the order of the configuration.
    pub listeners: Vec<BoundListener>,
    pub quotas: ConnectionQuotas,
    pub in_flight: InFlightBytes,
    pub reactor: Reactor,
    pub startup: Startup,
    pub clock: Clock,
    pub inbox: &'a Arc<Inbox>,
    pub shared: &'a Arc<SharedState>,
}

/// The controller thread's handles to the running network thread.
pub(super) struct Network {
    pub peers: Peers,
    pub prober: Arc<Prober>,
    pub disk_wait: Arc<DiskWait>,
    pub traffic: Arc<Traffic>,
    /// One entry for each listener.
    pub authentications: Vec<Arc<Authentications>>,
    /// Its file is removed when this is dropped.
    pub status_socket: Option<Socket>,
    pub thread: Handle,
    /// Ends the process without waiting for the disk.
    pub leave: Arc<Notify>,
}

/// Starts the network thread: connections to the peers, the status socket and the listener.
pub(crate) fn start_network(setup: NetworkSetup) -> Result<Network, StartError> {
    let NetworkSetup {
        config,
        cluster_id,
        listeners,
        quotas,
        in_flight,
        reactor: Reactor { runtime, asked },
        startup,
        clock,
        inbox,
        shared,
    } = setup;
    let identity = &config.identity;
    let addresses = peer_addresses(config);
    let peer_responses = Arc::new(PeerResponses::new());
    let traffic = Arc::new(Traffic::default());
    let context = LinkContext {
        silent_since: Default::default(),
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
    let sockets = listeners.iter().flat_map(|it| &it.sockets);
    let own = sockets.filter_map(|it| it.local_addr().ok()).collect();
    let prober = Prober::new(runtime.handle().clone(), inbox.clone(), own)?;
    let disk_wait = Arc::new(DiskWait::default());
    let source = Arc::new(Source {
        cluster_id,
        node_id: identity.node_id,
        clock,
        started_ms: clock.now().wall_clock_ms,
        is_stopping: false.into(),
        inbox: inbox.clone(),
        peer_responses,
        disk_wait: disk_wait.clone(),
    });
    runtime.spawn(status::log_when_asked(asked, source.clone()));
    let next_token = Arc::default();
    let has_logins = |it: &ControllerListener| it.tls.is_some() || it.sasl.is_some();
    let logins = config
        .listeners()
        .any(has_logins)
        .then(Logins::start)
        .transpose()?
        .map(Arc::new);
    let stores = StoreWatcher::new(config, listeners.iter().map(|it| it.tls.clone()).collect());
    for keys in listeners.iter().filter_map(|it| it.signing_keys.clone()) {
        runtime.spawn(keys.refresh());
    }
    if let Some(sasl) = &config.listener.sasl {
        runtime.spawn(watch_own_login(
            sasl.login.clone(),
            shared.credentials.clone(),
        ));
    }
    let served = config.listeners().zip(listeners).map(|(settings, bound)| {
        let acceptor = Acceptor {
            inbox: inbox.clone(),
            shared: shared.clone(),
            clock,
            listener_name: settings.bound.name.clone(),
            tls: bound.tls,
            sasl: SaslListener::of(
                settings,
                config.metadata.tokens.clone(),
                &shared.credentials,
                bound.signing_keys,
            ),
            authentications: Arc::new(Authentications::new(&settings.bound.name)),
            max_frame_bytes: config.max_frame_bytes,
            max_idle: Duration::from_millis(config.max_connection_idle_ms),
            frame_timeout: connection::FRAME_TIMEOUT,
            next_token: Arc::clone(&next_token),
            in_flight: in_flight.clone(),
            logins: logins.clone().filter(|_| has_logins(settings)),
        };
        (bound.sockets, Arc::new(acceptor))
    });
    let served: Vec<_> = served.collect();
    let authentications = served
        .iter()
        .map(|(_, it)| it.authentications.clone())
        .collect();
    let stop = Stop {
        signals,
        source: source.clone(),
        metadata_log_dir: identity.metadata_log_dir.clone(),
    };
    let thread = runtime.handle().clone();
    if let Some(stores) = stores {
        let shared = shared.clone();
        spawn_thread("certificates", move || stores.run(&shared))?;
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
        prober,
        disk_wait,
        traffic,
        authentications,
        status_socket,
        thread,
        leave,
    })
}

/// Returns the addresses of the other static voters.
fn peer_addresses(config: &Config) -> Vec<PeerAddress> {
    let identity = &config.identity;
    let others = identity
        .voters
        .iter()
        .filter(|voter| voter.id != identity.node_id);
    others
        .map(|voter| PeerAddress {
            id: voter.id.into(),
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
) -> Result<(), SpawnError> {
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
    spawn_thread("net", run)
}

/// What is needed to stop a node on a signal.
struct Stop {
    signals: StopSignals,
    source: Arc<Source>,
    metadata_log_dir: PathBuf,
}

impl Stop {
    /// Starts a graceful shutdown at the first signal. Returns an exit code if the process must end at once: because a
    /// later signal demands it, or because the controller thread is blocked by a stalled disk and cannot process the
    /// request.
    async fn on_signal(self) -> i32 {
        let Stop {
            mut signals,
            source,
            metadata_log_dir,
        } = self;
        signals::tell(signals.first().await);
        source.is_stopping.store(true, Ordering::Relaxed);
        source.inbox.push(Input::Shutdown);
        tokio::select! {
            () = signals.force_exit_requested() => {
                report("kraftd stops: a second SIGINT forced an immediate exit");
                return 1;
            }
            () = source.disk_wait.exceeds(DISK_TIMEOUT) => {}
            () = tokio::time::sleep(CONTROLLER_TIMEOUT) => {}
        }
        disk::report_stall(&metadata_log_dir);
        0
    }
}
