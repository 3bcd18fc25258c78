//! Binds the listener, or explains why that fails and what to do about it. Also reserves ports, and sets the
//! options of each connection.

use std::{
    collections::BTreeSet,
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, ToSocketAddrs},
    time::Duration,
};

use socket2::{Domain, Protocol, SockRef, Socket, TcpKeepalive, Type};
use thiserror::Error;
use tokio::net::TcpStream;

use crate::config::listeners::Listener;

/// The maximum number of connections waiting to be accepted. The kernel lowers it to `net.core.somaxconn`. It
/// is large because a voter whose connection finds the queue full has to wait a second before it retries, and
/// thousands of clients may connect at the same moment.
const BACKLOG: i32 = 65_535;

/// Why a listener cannot be bound. Each message begins with Kafka's words, and ends with what to do.
#[derive(Debug, Error)]
pub enum BindError {
    #[error(
        "Socket server failed to bind to {host}:{port}: {source}. Use a name or an address of this machine in listeners, \
         or leave the host empty to listen on all addresses; or add the name to DNS or /etc/hosts."
    )]
    Unresolved {
        host: String,
        port: u16,
        source: io::Error,
    },
    #[error("Socket server failed to bind to {host}:{port}: {source}. {}", remedy(.source))]
    Failed {
        host: String,
        port: u16,
        source: io::Error,
    },
    /// The host has several addresses, and one of them cannot be bound.
    #[error(
        "Socket server failed to bind to {host}:{port}: {source} at {address}, one of its {count} addresses. {}",
        remedy(.source)
    )]
    FailedAtOne {
        host: String,
        port: u16,
        address: IpAddr,
        count: usize,
        source: io::Error,
    },
}

/// Binds every address of the host, because other nodes may connect to any of them. Fails if one cannot be
/// bound. An empty host, like 0.0.0.0, stands for all IPv4 and IPv6 addresses of the machine, as in Java.
pub fn bind(listener: &Listener) -> Result<Vec<TcpListener>, BindError> {
    let (host, port) = (listener.host.clone(), listener.port);
    if let "" | "0.0.0.0" = host.as_str() {
        let bound = bind_any(port).map_err(|source| BindError::Failed { host, port, source })?;
        return Ok(vec![bound]);
    }
    let addresses = match addresses(&host, port) {
        Ok(addresses) => addresses,
        Err(source) => return Err(BindError::Unresolved { host, port, source }),
    };
    let mut bound = Vec::new();
    for address in &addresses {
        match (bind_address(*address), addresses.len()) {
            (Ok(socket), _) => bound.push(socket),
            (Err(source), 1) => return Err(BindError::Failed { host, port, source }),
            (Err(source), count) => {
                return Err(BindError::FailedAtOne {
                    host,
                    port,
                    address: address.ip(),
                    count,
                    source,
                });
            }
        }
    }
    Ok(bound)
}

/// Binds every address of the host, like [`bind`], but leaves it to the caller to explain an error.
pub fn bind_all(host: &str, port: u16) -> io::Result<Vec<TcpListener>> {
    match host {
        "" | "0.0.0.0" => Ok(vec![bind_any(port)?]),
        host => addresses(host, port)?
            .into_iter()
            .map(bind_address)
            .collect(),
    }
}

fn remedy(failure: &io::Error) -> &'static str {
    match failure.kind() {
        io::ErrorKind::AddrInUse => {
            "Stop the program that uses the port, or change it in listeners here and in controller.quorum.voters on \
             every node."
        }
        io::ErrorKind::AddrNotAvailable => {
            "No interface of this machine has that address. Correct the host in listeners, or its entry in DNS or \
             /etc/hosts."
        }
        io::ErrorKind::PermissionDenied => {
            "Only root may use ports below 1024. Choose a higher port in listeners here and in \
             controller.quorum.voters on every node."
        }
        _ => "Correct listeners.",
    }
}

/// Binds all addresses of the machine.
fn bind_any(port: u16) -> io::Result<TcpListener> {
    match bind_address((Ipv6Addr::UNSPECIFIED, port).into()) {
        Err(_) if !has_ipv6() => bind_address((Ipv4Addr::UNSPECIFIED, port).into()),
        bound => bound,
    }
}

/// Returns the addresses of a host without duplicates, IPv4 first. If there are IPv4 addresses, IPv6 addresses
/// count only on a machine with IPv6: many hosts files list one for `localhost` even if IPv6 is disabled.
fn addresses(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    let found: BTreeSet<SocketAddr> = (host, port).to_socket_addrs()?.collect();
    let has_ipv4 = found.iter().any(SocketAddr::is_ipv4);
    let usable = found
        .into_iter()
        .filter(|address| address.is_ipv4() || !has_ipv4 || has_ipv6());
    Ok(usable.collect())
}

fn has_ipv6() -> bool {
    TcpListener::bind((Ipv6Addr::LOCALHOST, 0)).is_ok()
}

fn bind_address(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = Socket::new(
        Domain::for_address(address),
        Type::STREAM,
        Some(Protocol::TCP),
    )?;
    if address.is_ipv6() {
        socket.set_only_v6(false)?;
    }
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}

/// A socket on loopback that is bound, but does not listen. The kernel gives its port to no other socket, but a child
/// process can ask for it.
pub struct ReservedPort {
    pub address: SocketAddr,
    _socket: Socket,
}

impl ReservedPort {
    pub fn new() -> io::Result<ReservedPort> {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
        socket.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).into())?;
        socket.set_reuse_address(true)?;
        let address = socket.local_addr()?.as_socket();
        Ok(ReservedPort {
            address: address.ok_or(io::ErrorKind::AddrNotAvailable)?,
            _socket: socket,
        })
    }
}

/// Sets the options of a connection, as Kafka's `Selector` and `SocketServer` do. `TCP_NODELAY` sends small
/// messages at once. Keepalive detects hosts that died, and keeps firewalls and NAT from dropping idle
/// connections. Without a limit for unsent bytes, the kernel would hold megabytes for each client that does not read,
/// and count them against the memory of a container.
pub(crate) fn set_up(stream: &TcpStream) -> io::Result<()> {
    const IDLE: Duration = Duration::from_secs(60);
    const INTERVAL: Duration = Duration::from_secs(10);
    const MAX_UNSENT_BYTES: u32 = 128 << 10;
    let keepalive = TcpKeepalive::new().with_time(IDLE).with_interval(INTERVAL);
    stream.set_nodelay(true)?;
    let socket = SockRef::from(stream);
    socket.set_tcp_notsent_lowat(MAX_UNSENT_BYTES)?;
    socket.set_tcp_keepalive(&keepalive)
}
