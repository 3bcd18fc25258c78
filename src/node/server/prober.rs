//! Performs the probes of brokers' listeners that the controller asks for (`metadata/brokers/processes.rs`).
//!
//! A probe that asks for an answer sends what a broker answers before it authenticates a client: ApiVersions, or the
//! first message of TLS. It then waits for one byte, and closes. A broker takes that for a client that has gone away,
//! and logs nothing. A visit sends nothing, and its connection stays open as a [watch](super::watches).

use std::{
    io::{self, ErrorKind},
    net::{IpAddr, SocketAddr, ToSocketAddrs},
    sync::{Arc, mpsc},
    time::Duration,
};

use bytes::Bytes;
use kraftd_metadata::brokers::{
    listeners::{Probe, ProbeKind, ProbeResult},
    processes::ConnectionEvent,
};
use kraftd_protocol::frame;
use rustls::{ClientConfig, ClientConnection, RootCertStore, crypto::aws_lc_rs};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    runtime::Handle,
    sync::{Semaphore, oneshot},
    time::timeout,
};

use super::{
    connection::{is_within_host, open_files::room_for_watches},
    inbox::Inbox,
    input::Input,
    runtime::{SpawnError, spawn_thread},
    watches::Watches,
};
use crate::transport::tls::server_name;

/// The most sockets of probes that are open at once. Greetings and visits have a quarter, so that they never delay a
/// check.
pub(crate) const MAX_OPEN_PROBES: usize = 64;
/// How long a probe waits for its connection and its answer. A killed process accepts until the kernel has freed its
/// memory, and the connection then ends at once.
const TIMEOUT: Duration = Duration::from_secs(1);
/// Further addresses of a host are not tried.
const MAX_ADDRESSES: usize = 4;
const CLIENT_ID: &str = "kraftd-probe";

/// A host, a port, and where to send the addresses.
type Lookup = (String, u16, oneshot::Sender<Vec<SocketAddr>>);

pub(crate) struct Prober {
    network_thread: Handle,
    inbox: Arc<Inbox>,
    /// The queue of the thread that looks up names. A name that does not resolve here can take seconds.
    lookups: mpsc::Sender<Lookup>,
    /// The addresses at which this node listens.
    own: Vec<SocketAddr>,
    greetings: Semaphore,
    checks: Semaphore,
    watches: Arc<Watches>,
    /// Makes the first message of TLS. It trusts no certificate, because no handshake gets that far.
    tls: Arc<ClientConfig>,
}

impl Prober {
    pub(super) fn new(
        network_thread: Handle,
        inbox: Arc<Inbox>,
        own: Vec<SocketAddr>,
    ) -> Result<Arc<Prober>, SpawnError> {
        let (lookups, wanted) = mpsc::channel::<Lookup>();
        spawn_thread("broker-names", move || {
            for (host, port, reply) in wanted {
                let addresses = (host, port).to_socket_addrs().unwrap_or_default();
                let _gone = reply.send(addresses.take(MAX_ADDRESSES).collect());
            }
        })?;
        let tls = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
            .with_safe_default_protocol_versions()
            .expect("the default provider has the default versions")
            .with_root_certificates(RootCertStore::empty())
            .with_no_client_auth();
        Ok(Arc::new(Prober {
            network_thread,
            inbox,
            lookups,
            own,
            greetings: Semaphore::new(MAX_OPEN_PROBES / 4),
            checks: Semaphore::new(MAX_OPEN_PROBES - MAX_OPEN_PROBES / 4),
            watches: Watches::new(room_for_watches()),
            tls: Arc::new(tls),
        }))
    }

    /// Starts a probe. Its result arrives in the inbox.
    pub(super) fn start(self: &Arc<Prober>, probe: Probe) {
        let prober = self.clone();
        self.network_thread.spawn(async move {
            let result = match probe.kind {
                ProbeKind::Greeting => prober.greet(&probe).await,
                ProbeKind::Visit(address) | ProbeKind::Check(address) => {
                    prober.probe_address(&probe, address).await
                }
            };
            tracing::debug!(
                "probe of broker {} at {}:{}: {result:?}",
                probe.session.0,
                probe.host,
                probe.port
            );
            prober.inbox.push(Input::Probed(probe, result));
        });
    }

    /// Asks each address of the host, until one answers.
    async fn greet(&self, probe: &Probe) -> ProbeResult {
        let addresses = self.look_up(&probe.host, probe.port).await;
        for address in addresses
            .into_iter()
            .filter(|it| may_be_broker(*it, &self.own))
        {
            if let answered @ ProbeResult::Answered(_) = self.probe_address(probe, address).await {
                return answered;
            }
        }
        ProbeResult::Nothing
    }

    async fn look_up(&self, host: &str, port: u16) -> Vec<SocketAddr> {
        if let Ok(address) = host.parse::<IpAddr>() {
            return vec![(address, port).into()];
        }
        let (reply, addresses) = oneshot::channel();
        let _gone = self.lookups.send((host.to_owned(), port, reply));
        addresses.await.unwrap_or_default()
    }

    async fn probe_address(&self, probe: &Probe, address: SocketAddr) -> ProbeResult {
        let _permit = match probe.kind {
            ProbeKind::Greeting | ProbeKind::Visit(_) => self.greetings.acquire().await,
            ProbeKind::Check(_) => self.checks.acquire().await,
        };
        let target = (probe.session, address);
        let exchange = async {
            match probe.kind {
                ProbeKind::Greeting => {
                    self.ask(probe, address).await?;
                    self.visit(probe, address).await
                }
                ProbeKind::Visit(_) => self.visit(probe, address).await,
                ProbeKind::Check(_) => self.ask(probe, address).await,
            }
        };
        match timeout(TIMEOUT, exchange)
            .await
            .map(|it| it.map_err(|error| error.kind()))
        {
            Ok(Ok(())) => {
                self.watches.forget(target);
                ProbeResult::Answered(address)
            }
            // The refusal may come from a firewall.
            Ok(Err(ErrorKind::ConnectionRefused))
                if matches!(probe.kind, ProbeKind::Check(_))
                    && !self.watches.has_closed(target) =>
            {
                ProbeResult::Nothing
            }
            Ok(Err(ErrorKind::ConnectionRefused)) => ProbeResult::Refused,
            Ok(Err(
                ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe,
            )) => ProbeResult::Closed,
            Ok(Err(_)) | Err(_) => ProbeResult::Nothing,
        }
    }

    async fn ask(&self, probe: &Probe, address: SocketAddr) -> io::Result<()> {
        let mut socket = TcpStream::connect(address).await?;
        socket
            .write_all(&self.request_bytes(probe, address)?)
            .await?;
        socket.read_u8().await.map(drop)
    }

    async fn visit(&self, probe: &Probe, address: SocketAddr) -> io::Result<()> {
        let socket = TcpStream::connect(address).await?;
        if probe.kind == ProbeKind::Greeting && is_within_host(&socket) {
            let event = ConnectionEvent::ListensOnThisHost;
            self.inbox
                .push(Input::BrokerConnection(probe.session, event));
        }
        tokio::spawn(self.watches.clone().hold((probe.session, address), socket));
        Ok(())
    }

    fn request_bytes(&self, probe: &Probe, address: SocketAddr) -> io::Result<Bytes> {
        if !probe.uses_tls {
            return frame::api_versions(0, CLIENT_ID).map_err(io::Error::other);
        }
        // Java refuses a server name with an underscore, and logs a failed authentication.
        let name = match probe.host.contains('_') {
            true => address.ip().into(),
            false => server_name(&probe.host, || Ok(address))?,
        };
        let mut session =
            ClientConnection::new(self.tls.clone(), name).map_err(io::Error::other)?;
        let mut hello = Vec::new();
        session.write_tls(&mut hello)?;
        Ok(hello.into())
    }
}

/// Whether a broker can have this address. A link-local one is more likely the metadata service of a cloud. And a
/// broker's `localhost` may lead to one of this node's `own` listeners.
fn may_be_broker(address: SocketAddr, own: &[SocketAddr]) -> bool {
    let ip = address.ip().to_canonical();
    let is_link_local = match ip {
        IpAddr::V4(ip) => ip.is_link_local(),
        IpAddr::V6(ip) => ip.is_unicast_link_local(),
    };
    let mut at_port = own.iter().filter(|it| it.port() == address.port());
    let is_own = at_port.any(|it| it.ip() == ip || it.ip().is_unspecified() && ip.is_loopback());
    !is_own && !is_link_local && !ip.is_unspecified() && !ip.is_multicast()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_does_not_probe_itself() {
        let address = |text: &str| text.parse().expect("an address");
        let own = ["[::]:9093", "127.0.0.1:9094"].map(address);
        for text in ["127.0.0.1:9093", "[::1]:9093", "127.0.0.1:9094"] {
            assert!(!may_be_broker(address(text), &own), "{text}");
        }
        for text in ["192.0.2.1:9093", "127.0.0.1:9092", "127.0.0.2:9094"] {
            assert!(may_be_broker(address(text), &own), "{text}");
        }
    }
}
