//! Accepts connections, up to two limits: the file descriptors that the log does not need, and the limits of
//! the configuration (`ConnectionQuotas` in Kafka's `SocketServer`). Nodes of the cluster take precedence over
//! clients ([`ConnectionSlots`]).

use std::{
    collections::HashMap,
    future, io,
    net::{IpAddr, SocketAddr, ToSocketAddrs},
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use kraftd_base::words::counted;
use kraftd_protocol::{NodeId, header::COMMAND_CLIENT_ID};
use thiserror::Error;
use tokio::{
    net::{TcpListener, TcpStream},
    task::{JoinSet, yield_now},
    time::{sleep, timeout},
};
use tracing::warn;

use super::{
    Acceptor,
    connection_slots::{ConnectionSlots, Slot},
    end::{AddressLimit, End},
    listener, open_files,
};
use crate::{
    config::{Config, ConnectionLimits},
    driver::shared::{Member, SharedState},
};

/// How long to wait after an error before accepting again. Other connections may release file descriptors
/// meanwhile.
const PAUSE: Duration = Duration::from_millis(100);

const ACCEPTS_IN_A_ROW: u64 = 8;

/// If an address already has its maximum of connections, how long another one may take to identify itself as a
/// node of the cluster.
const IDENTIFY_TIMEOUT: Duration = Duration::from_secs(1);

/// How often to check whether a client that waits for a slot has become a registered broker.
const RECHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Accepts and serves connections to all listeners. Each has a socket for every address of its host. Does not return.
pub(crate) async fn accept(
    listeners: Vec<(Vec<std::net::TcpListener>, Arc<Acceptor>)>,
    quotas: ConnectionQuotas,
) -> io::Result<()> {
    let quotas = Arc::new(quotas);
    let mut all = JoinSet::new();
    for (sockets, acceptor) in listeners {
        let accept_loop = Arc::new(AcceptLoop {
            acceptor,
            quotas: quotas.clone(),
            messages: OncePerMinute::default(),
        });
        for socket in sockets {
            all.spawn(accept_at(
                TcpListener::from_std(socket)?,
                accept_loop.clone(),
            ));
        }
    }
    all.join_all().await;
    Ok(())
}

async fn accept_at(listener: TcpListener, accept_loop: Arc<AcceptLoop>) {
    for count in 1..=u64::MAX {
        accept_loop.quotas.slots.wait_for_descriptor().await;
        match listener.accept().await {
            Ok((stream, peer)) => match accept_loop.quotas.slots.enter().await {
                Some(slot) => {
                    tokio::spawn(accept_loop.clone().host(stream, peer, Arc::new(slot)));
                }
                None => accept_loop.log_refusal(peer),
            },
            // The client disconnected before it was accepted.
            Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
            Err(error) => {
                if accept_loop.messages.is_due("cannot accept") {
                    warn!("cannot accept connections: {error}");
                }
                sleep(PAUSE).await;
            }
        }
        // If thousands of clients connect at once, other work waits for only a few at a time.
        if count % ACCEPTS_IN_A_ROW == 0 {
            yield_now().await;
        }
    }
}

/// State shared by the sockets of a listener.
struct AcceptLoop {
    acceptor: Arc<Acceptor>,
    quotas: Arc<ConnectionQuotas>,
    messages: OncePerMinute,
}

/// Limits each message to one per minute, and all together to [`MAX_MESSAGES`]. Otherwise clients that reconnect for
/// ever would fill the disk with log lines.
#[derive(Default)]
struct OncePerMinute {
    told: Mutex<HashMap<String, Instant>>,
}

const MAX_MESSAGES: usize = 100;

impl OncePerMinute {
    fn is_due(&self, message: &str) -> bool {
        const TELL_EVERY: Duration = Duration::from_secs(60);
        let mut told = self.told.lock().unwrap_or_else(PoisonError::into_inner);
        told.retain(|_, at| at.elapsed() < TELL_EVERY);
        let is_due = told.len() < MAX_MESSAGES && !told.contains_key(message);
        if is_due {
            told.insert(message.to_owned(), Instant::now());
        }
        is_due
    }
}

impl AcceptLoop {
    async fn host(self: Arc<AcceptLoop>, stream: TcpStream, peer: SocketAddr, slot: Arc<Slot>) {
        if let Err(error) = listener::set_up(&stream) {
            return End::from(error).log(peer);
        }
        let end = tokio::select! {
            end = self.serve(stream, peer, &slot) => end,
            revoked = slot.revoked() => revoked.into(),
        };
        if let End::Revoked = end {
            self.log_refusal(peer);
        }
        if !end.is_mistake() || self.messages.is_due(&format!("{}: {end}", peer.ip())) {
            end.log(peer);
        }
    }

    async fn serve(&self, stream: TcpStream, peer: SocketAddr, slot: &Arc<Slot>) -> End {
        let identify = self.acceptor.identify(stream, slot.clone());
        let Acceptor { shared, clock, .. } = &*self.acceptor;
        let admitted = self.quotas.count(peer.ip()).and_then(|open| {
            let allowed = shared
                .quotas
                .on_connection(peer.ip().to_canonical(), clock.time());
            allowed.map(|()| open).map_err(AddressLimit::Rate)
        });
        let identified = match &admitted {
            Ok(_) => identify.await,
            Err(limit) => {
                let identified = timeout(IDENTIFY_TIMEOUT, identify).await;
                identified.unwrap_or(Err(End::Crowded(*limit)))
            }
        };
        let (mut connection, client_id) = match identified {
            Ok(identified) => identified,
            Err(end) => return end,
        };
        loop {
            let member = member_of(client_id.as_deref(), &self.acceptor.shared);
            if let (Err(limit), None | Some(Member::Operator)) = (&admitted, member) {
                if let AddressLimit::Rate(_) = limit {
                    // Otherwise the client would connect again at once.
                    sleep(IDENTIFY_TIMEOUT).await;
                }
                return End::Crowded(*limit);
            }
            // Repeat this, because the controller learns which nodes are in the cluster only some time after its start.
            match timeout(RECHECK_INTERVAL, connection.take(slot, member)).await {
                Ok(Ok(())) if member.is_some() => return connection.serve(slot).await,
                Ok(Ok(())) => {
                    return tokio::select! {
                        end = connection.serve(slot) => end,
                        end = self.identify_later(client_id.as_deref(), slot) => end,
                    };
                }
                Ok(Err(end)) => return end,
                Err(_elapsed) => {}
            }
        }
    }

    /// Gives the slot of a node to a client that becomes one: a new broker registers over its connections. Returns only
    /// if the connection has to close.
    async fn identify_later(&self, client_id: Option<&str>, slot: &Slot) -> End {
        if node_id(client_id).is_none() {
            return future::pending().await;
        }
        let member = loop {
            sleep(RECHECK_INTERVAL).await;
            if let Some(member) = member_of(client_id, &self.acceptor.shared) {
                break member;
            }
        };
        match slot.take(Some(member)).await {
            Ok(()) => future::pending().await,
            Err(revoked) => revoked.into(),
        }
    }

    fn log_refusal(&self, peer: SocketAddr) {
        if self.messages.is_due("refused") {
            warn!(
                "out of connection slots: closing client connections, including one from {peer}. This node serves {}, and \
                 reserves its other file descriptors for voters, registered brokers and the log. To serve more clients or brokers, \
                 raise the limit of open files (ulimit -n, or LimitNOFILE= in systemd)",
                counted(self.quotas.slots.clients(), "client")
            );
        }
    }
}

/// Returns the member that a client id stands for.
pub(super) fn member_of(client_id: Option<&str>, shared: &SharedState) -> Option<Member> {
    match client_id {
        Some(COMMAND_CLIENT_ID) => Some(Member::Operator),
        _ => shared.members.get(node_id(client_id)?),
    }
}

/// Returns the id of the node that a client id names: `raft-client-1` or `1` is node 1.
fn node_id(client_id: Option<&str>) -> Option<NodeId> {
    let client_id = client_id?;
    let id = client_id.strip_prefix("raft-client-").unwrap_or(client_id);
    id.parse().map(NodeId).ok()
}

/// A host with a connection limit of its own has no address.
#[derive(Debug, Error)]
#[error(
    "max.connections.per.ip.overrides names {host}, which does not resolve: {source}. Correct the name, or add it to \
     DNS or /etc/hosts."
)]
pub struct UnresolvedHost {
    host: String,
    source: io::Error,
}

/// The limits of open connections, in total and per address.
pub(crate) struct ConnectionQuotas {
    slots: Arc<ConnectionSlots>,
    per_ip: usize,
    overrides: HashMap<IpAddr, usize>,
    open: Mutex<HashMap<IpAddr, usize>>,
}

impl ConnectionQuotas {
    /// Creates the quotas. Resolves the hosts with limits of their own, and fails if one does not resolve, as
    /// Kafka does.
    pub(crate) fn of(config: &Config) -> Result<ConnectionQuotas, UnresolvedHost> {
        let log_bytes = u64::try_from(config.snapshots.max_retention_bytes)
            .ok()
            .map(|retained| retained.saturating_add(config.snapshots.max_bytes_between_snapshots));
        let room = open_files::room_for_connections(log_bytes);
        ConnectionQuotas::new(&config.connections, room)
    }

    fn new(limits: &ConnectionLimits, room: usize) -> Result<ConnectionQuotas, UnresolvedHost> {
        let mut overrides = HashMap::new();
        for (host, limit) in &limits.overrides {
            let addresses = (host.as_str(), 0).to_socket_addrs();
            let addresses = addresses.map_err(|source| UnresolvedHost {
                host: host.clone(),
                source,
            })?;
            overrides.extend(addresses.map(|address| (address.ip().to_canonical(), *limit)));
        }
        Ok(ConnectionQuotas {
            slots: Arc::new(ConnectionSlots::new(room, limits.all)),
            per_ip: limits.per_ip,
            overrides,
            open: Mutex::default(),
        })
    }

    /// Counts a connection until the result is dropped. If its address already has its maximum of connections,
    /// this fails with that maximum.
    fn count(self: &Arc<Self>, address: IpAddr) -> Result<Counted, AddressLimit> {
        // A listener for both IPv4 and IPv6 reports IPv4 addresses in IPv6 form.
        let address = address.to_canonical();
        let limit = self.overrides.get(&address).copied();
        let limit = limit.unwrap_or(self.per_ip);
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        let count = open.entry(address).or_default();
        if *count >= limit {
            if *count == 0 {
                open.remove(&address);
            }
            return Err(AddressLimit::Open(limit));
        }
        *count += 1;
        Ok(Counted {
            quotas: self.clone(),
            address,
        })
    }
}

/// An open connection that counts towards the limit of its address.
struct Counted {
    quotas: Arc<ConnectionQuotas>,
    address: IpAddr,
}

impl Drop for Counted {
    fn drop(&mut self) {
        let mut open = self
            .quotas
            .open
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if let Some(count) = open.get_mut(&self.address) {
            *count -= 1;
            if *count == 0 {
                open.remove(&self.address);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn quotas(per_ip: usize, overrides: &[(&str, usize)]) -> Arc<ConnectionQuotas> {
        let overrides = overrides.iter();
        let limits = ConnectionLimits {
            all: 10,
            per_ip,
            overrides: overrides
                .map(|(host, limit)| ((*host).to_owned(), *limit))
                .collect(),
        };
        let quotas = ConnectionQuotas::new(&limits, 10);
        Arc::new(quotas.expect("addresses"))
    }

    fn address(text: &str) -> IpAddr {
        text.parse().expect("an address")
    }

    #[test]
    fn each_ip_address_has_its_own_connection_limit() {
        let quotas = quotas(1, &[("10.0.0.5", 2), ("::1", 0)]);
        let first = quotas.count(address("10.0.0.4"));
        assert!(first.is_ok());
        assert!(quotas.count(address("10.0.0.4")).is_err());
        assert!(
            quotas.count(address("::ffff:10.0.0.4")).is_err(),
            "the same one"
        );
        let others = [0; 2].map(|_| quotas.count(address("10.0.0.5")));
        assert!(others.iter().all(Result::is_ok));
        assert!(quotas.count(address("10.0.0.5")).is_err());
        assert!(quotas.count(address("::1")).is_err());
        drop(first);
        assert!(quotas.count(address("10.0.0.4")).is_ok());
        drop(others);
        assert!(quotas.open.lock().expect("a lock").is_empty());
    }

    #[test]
    fn a_limit_for_an_unresolvable_host_is_rejected() {
        let limits = ConnectionLimits {
            all: 1,
            per_ip: 1,
            overrides: vec![("no-such-host.invalid".to_owned(), 1)],
        };
        let refused = ConnectionQuotas::new(&limits, 10)
            .err()
            .expect("it has none")
            .to_string();
        assert!(refused.contains("no-such-host.invalid"), "{refused}");
    }
}
