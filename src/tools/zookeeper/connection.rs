//! Opens a session with one of ZooKeeper's servers.
//!
//! The client connects to a relay in this process, for three reasons:
//!
//! - Its own TLS follows the rules of the public web, and refuses many certificates that Java accepts.
//! - Its login fails with some passwords that Java accepts, so the relay [logs in](super::login) for it.
//! - It does not say why it cannot connect.

use std::{
    fs, future,
    io::{
        self,
        ErrorKind::{BrokenPipe, ConnectionReset, PermissionDenied, UnexpectedEof},
    },
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use kraftd_node::{
    config::ZooKeeper,
    transport::{tls, tls_error},
};
use kraftd_protocol::hosts::host_port;
use kraftd_security::Secret;
use rustix::process::geteuid;
use rustls::ClientConfig;
use tokio::{
    io::{AsyncRead, AsyncWrite, copy_bidirectional},
    net::{TcpListener, TcpStream, lookup_host},
    sync::oneshot,
    time::timeout,
};
use tokio_rustls::TlsConnector;
use zookeeper_client::Client;

use super::login::{log_in, read_frame, write_frame};
use crate::failure::{Outcome, fail};

/// How long one server may take to open a session.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The client gives up on a silent server after two fifths of this.
const SESSION_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) async fn connect(zookeeper: &ZooKeeper) -> Outcome<Client> {
    let tls = zookeeper.tls.as_ref().map(tls::client_config).transpose()?;
    let mut failures = String::new();
    for (host, port) in &zookeeper.servers {
        let mut note =
            |cause: &str| failures += &format!("\n  {}: {cause}", host_port(host, *port));
        // One name may stand for all servers.
        let addresses = lookup_host((host.as_str(), *port)).await;
        for address in addresses
            .map_err(|it| note(&it.to_string()))
            .into_iter()
            .flatten()
        {
            let at = match address.ip().to_string() {
                ip if ip == *host => String::new(),
                ip => format!("at {ip}, "),
            };
            match timeout(
                CONNECT_TIMEOUT,
                connect_to(host, address, tls.clone(), zookeeper),
            )
            .await
            {
                Ok(Ok(client)) => return Ok(client),
                Ok(Err(cause)) => note(&format!("{at}{cause}")),
                Err(_) => note(&format!("{at}it does not answer")),
            }
        }
    }
    fail!(
        "Cannot connect to ZooKeeper. Check zookeeper.connect, and that ZooKeeper is running.{failures}"
    )
}

async fn connect_to(
    host: &str,
    server: SocketAddr,
    tls: Option<Arc<ClientConfig>>,
    zookeeper: &ZooKeeper,
) -> Result<Client, String> {
    let stream = TcpStream::connect(server).await.map_err(cause)?;
    stream.set_nodelay(true).map_err(cause)?;
    let (report, mut relay_failure) = oneshot::channel();
    let login = zookeeper.login.clone();
    let address = match tls {
        Some(config) => {
            let name = tls::server_name(host, || stream.peer_addr()).map_err(cause)?;
            let secured = TlsConnector::from(config).connect(name, stream).await;
            relay(secured.map_err(cause)?, true, login, report).await
        }
        None => relay(stream, login.is_some(), login, report).await,
    };
    let connector = Client::connector()
        .with_session_timeout(SESSION_TIMEOUT)
        .with_fail_eagerly();
    let connected = connector
        .connect(&address.map_err(cause)?.to_string())
        .await;
    connected.map_err(|_| match relay_failure.try_recv() {
        Ok(error) if error.kind() == PermissionDenied => {
            format!("it refuses the login. Check the password. {LOGIN}")
        }
        Ok(error) if !matches!(error.kind(), UnexpectedEof | ConnectionReset | BrokenPipe) => {
            cause(error)
        }
        _ => "it has closed the connection. It may lack a majority, or need TLS \
              (zookeeper.ssl.client.enable) or a certificate (zookeeper.ssl.keystore.location)"
            .to_owned(),
    })
}

pub(crate) const LOGIN: &str = "Set KAFKA_OPTS as for the brokers, with -Djava.security.auth.login.config=FILE. The section Client \
                         of that file needs a username and a password: kraftd does not support Kerberos";

fn cause(error: io::Error) -> String {
    match tls_error::explain(&error) {
        Some(text) => format!("{text}. For ZooKeeper, the keys of TLS begin with zookeeper.ssl"),
        None => error.to_string(),
    }
}

/// Returns a loopback address whose first connection continues to `server`. `report` gets an error of that. If the
/// connection to the server `is_private`, because it has our certificate or login, no other user may take it.
async fn relay(
    mut server: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    is_private: bool,
    login: Option<(String, Secret)>,
    report: oneshot::Sender<io::Error>,
) -> io::Result<SocketAddr> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let address = listener.local_addr()?;
    tokio::spawn(async move {
        let forward = async {
            let (mut client, peer) = listener.accept().await?;
            // The kernel's list can skip a socket while others close.
            if is_private && !(0..3).any(|_| is_own(peer.port(), address.port())) {
                let doubt =
                    "/proc/net/tcp does not show that this command has connected to its own relay";
                return Err(io::Error::other(doubt));
            }
            client.set_nodelay(true)?;
            write_frame(&mut server, &read_frame(&mut client).await?).await?;
            let session = read_frame(&mut server).await?;
            if let Some((user, password)) = &login {
                log_in(&mut server, user, password.reveal()).await?;
            }
            write_frame(&mut client, &session).await?;
            copy_bidirectional(&mut client, &mut server).await
        };
        let _may_be_too_late = forward.await.map_err(|error| report.send(error));
        // Otherwise the client could connect to the next owner of the port.
        future::pending::<()>().await;
    });
    Ok(address)
}

/// Returns whether this user owns the socket that connects from one loopback port to another.
fn is_own(from: u16, to: u16) -> bool {
    let host = u32::from_ne_bytes(Ipv4Addr::LOCALHOST.octets());
    let [from, to] = [from, to].map(|port| format!("{host:08X}:{port:04X}"));
    let user = geteuid().as_raw().to_string();
    fs::read_to_string("/proc/net/tcp")
        .unwrap_or_default()
        .lines()
        .any(|line| {
            // The kernel shows a closed socket as one of root, without an inode.
            matches!(
                line.split_whitespace().collect::<Vec<_>>()[..],
                [_, local, remote, _, _, _, _, owner, _, inode, ..]
                    if local == from && remote == to && owner == user && inode != "0"
            )
        })
}
