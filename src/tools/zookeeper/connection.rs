//! Opens a session with one of ZooKeeper's servers.
//!
//! The client connects to a relay in this process, for three reasons:
//!
//! - Its own TLS follows the rules of the public web, and refuses many certificates that Java accepts.
//! - It sends its login before it has a session. ZooKeeper may answer the login first, and the client then fails.
//! - It does not say why it cannot connect.

use std::{
    fs, future,
    io::{
        self,
        ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof},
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
use rustix::process::geteuid;
use rustls::ClientConfig;
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, copy, copy_bidirectional},
    net::{TcpListener, TcpStream},
    sync::oneshot,
    time::timeout,
};
use tokio_rustls::TlsConnector;
use zookeeper_client::{Client, Error, SaslOptions};

use crate::failure::{Outcome, fail};

/// How long one server may take to open a session.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The client gives up on a silent server after two fifths of this.
const SESSION_TIMEOUT: Duration = Duration::from_secs(30);

pub async fn connect(zookeeper: &ZooKeeper) -> Outcome<Client> {
    let tls = zookeeper.tls.as_ref().map(tls::client_config).transpose()?;
    let mut failures = String::new();
    for (host, port) in &zookeeper.servers {
        let attempt = timeout(
            CONNECT_TIMEOUT,
            connect_to(host, *port, tls.clone(), zookeeper),
        );
        match attempt
            .await
            .unwrap_or_else(|_| Err("it does not answer".to_owned()))
        {
            Ok(client) => return Ok(client),
            Err(cause) => failures += &format!("\n  {}: {cause}", host_port(host, *port)),
        }
    }
    fail!(
        "Cannot connect to ZooKeeper. Check zookeeper.connect, and that ZooKeeper is running.{failures}"
    )
}

async fn connect_to(
    host: &str,
    port: u16,
    tls: Option<Arc<ClientConfig>>,
    zookeeper: &ZooKeeper,
) -> Result<Client, String> {
    let stream = TcpStream::connect((host, port)).await.map_err(cause)?;
    stream.set_nodelay(true).map_err(cause)?;
    let (report, mut relay_failure) = oneshot::channel();
    let address = match tls {
        Some(config) => {
            let name = tls::server_name(host, || stream.peer_addr()).map_err(cause)?;
            let secured = TlsConnector::from(config).connect(name, stream).await;
            relay(secured.map_err(cause)?, true, report).await
        }
        None => relay(stream, false, report).await,
    };
    let mut connector = Client::connector()
        .with_session_timeout(SESSION_TIMEOUT)
        .with_fail_eagerly();
    if let Some((user, password)) = &zookeeper.login {
        connector = connector.with_sasl(SaslOptions::digest_md5(
            user.clone(),
            password.reveal().to_owned(),
        ));
    }
    let connected = connector
        .connect(&address.map_err(cause)?.to_string())
        .await;
    connected.map_err(|error| match (error, relay_failure.try_recv()) {
        (Error::AuthFailed, _) => format!("it refuses the login. {LOGIN}"),
        (_, Ok(error)) if !matches!(error.kind(), UnexpectedEof | ConnectionReset | BrokenPipe) => cause(error),
        _ => "it has closed the connection. It may lack a majority, or need TLS (zookeeper.ssl.client.enable) or a \
              certificate (zookeeper.ssl.keystore.location)"
            .to_owned(),
    })
}

pub const LOGIN: &str = "Set KAFKA_OPTS as for the brokers, with -Djava.security.auth.login.config=FILE. The section Client \
                         of that file needs a username and a password: kraftd does not support Kerberos";

fn cause(error: io::Error) -> String {
    match tls_error::explain(&error) {
        Some(text) => format!("{text}. For ZooKeeper, the keys of TLS begin with zookeeper.ssl"),
        None => error.to_string(),
    }
}

/// Returns a loopback address whose first connection continues to `server`. `report` gets an error of that. If the
/// connection to the server `is_private`, because it has our certificate, no other user may take it.
async fn relay(
    mut server: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    is_private: bool,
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
            pass_frame(&mut client, &mut server).await?;
            pass_frame(&mut server, &mut client).await?;
            copy_bidirectional(&mut client, &mut server).await
        };
        let _may_be_too_late = forward.await.map_err(|error| report.send(error));
        // The client would send its login to the next owner of the port.
        future::pending::<()>().await;
    });
    Ok(address)
}

/// Passes on the request for a session, or its response.
async fn pass_frame(
    from: &mut (impl AsyncRead + Unpin),
    to: &mut (impl AsyncWrite + Unpin),
) -> io::Result<()> {
    const MAX_BYTES: u32 = 1024;
    let length = from.read_u32().await?;
    if length > MAX_BYTES {
        return Err(io::Error::other(
            "it does not answer as ZooKeeper does. Check the port, and zookeeper.ssl.client.enable",
        ));
    }
    to.write_u32(length).await?;
    copy(&mut from.take(length.into()), to).await.map(drop)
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
