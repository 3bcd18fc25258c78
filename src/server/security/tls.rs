//! TLS on the listener and on connections to other controllers. A keystore or truststore that changes is reloaded while the
//! node runs. Open connections keep their certificates.

use std::{
    io,
    os::unix::fs::MetadataExt,
    path::PathBuf,
    sync::{Arc, PoisonError, RwLock},
    thread,
    time::Duration,
};

use rustls::pki_types::CertificateDer;
use thiserror::Error;
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector};
use tracing::{info, warn};

use super::stream::Stream;
use crate::{
    config::{Problem, tls::Tls as Settings},
    security::{Principal, certificate},
    transport::tls::{NodeConfigs, server_name},
};

/// How often to check whether the stores have changed.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// The distinguished name of a client certificate that maps to no principal.
#[derive(Debug, Error)]
#[error("no rule of ssl.principal.mapping.rules matches the certificate name {0}")]
pub struct UnmappedName(String);

pub struct Tls {
    settings: Settings,
    loaded: RwLock<Arc<Loaded>>,
}

/// What the stores contained when they were read.
struct Loaded {
    /// When the files were last changed.
    changed: ChangeTimes,
    configs: NodeConfigs,
}

impl Tls {
    /// Reads the stores. Fails if they cannot be used.
    pub fn new(settings: Settings) -> Result<Tls, Problem> {
        let loaded = Arc::new(Loaded::read(&settings)?);
        Ok(Tls {
            settings,
            loaded: RwLock::new(loaded),
        })
    }

    fn loaded(&self) -> Arc<Loaded> {
        let loaded = self.loaded.read().unwrap_or_else(PoisonError::into_inner);
        loaded.clone()
    }

    /// Performs the handshake with a client. Also returns its certificate, if it has one.
    pub async fn accept(
        &self,
        socket: TcpStream,
    ) -> io::Result<(Stream, Option<CertificateDer<'static>>)> {
        let acceptor = TlsAcceptor::from(self.loaded().configs.server.clone());
        let stream = acceptor.accept(socket).await?;
        let (_, connection) = stream.get_ref();
        let certificates = connection.peer_certificates().unwrap_or_default();
        let certificate = certificates.first().cloned();
        Ok((Stream::Tls(Box::new(stream.into())), certificate))
    }

    /// Returns the principal of a client with this certificate.
    pub fn principal(
        &self,
        certificate: Option<&CertificateDer>,
    ) -> Result<Principal, UnmappedName> {
        let Some(certificate) = certificate else {
            return Ok(Principal::anonymous());
        };
        let name = certificate::subject(certificate).unwrap_or_default();
        let user = self.settings.principal_mapping.apply(&name);
        user.map(Principal::user).ok_or(UnmappedName(name))
    }

    /// Performs the handshake with another controller.
    pub async fn connect(&self, socket: TcpStream, host: &str) -> io::Result<Stream> {
        let name = server_name(host, || socket.peer_addr())?;
        let connector = TlsConnector::from(self.loaded().configs.client.clone());
        let stream = connector.connect(name, socket).await?;
        Ok(Stream::Tls(Box::new(stream.into())))
    }

    /// Reloads the stores if they have changed since they were `seen`. Keeps the old ones if the new ones cannot be used.
    fn reload_if_changed(&self, seen: &mut ChangeTimes) {
        let changed = changed(&self.settings);
        if changed == *seen {
            return;
        }
        *seen = changed;
        match self.reload() {
            Ok(()) => info!("reloaded the TLS keystore and truststore"),
            Err(problem) => {
                warn!(
                    "cannot reload the TLS keystore and truststore, so the old ones stay in use: {}",
                    problem.on_one_line()
                );
            }
        }
    }

    fn reload(&self) -> Result<(), Problem> {
        let new = Loaded::read(&self.settings)?;
        self.check_names(&self.loaded().configs.certificate, &new.configs.certificate)?;
        *self.loaded.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(new);
        Ok(())
    }

    /// Refuses a certificate with other names than the old one, unless the configuration allows that.
    fn check_names(&self, old: &CertificateDer, new: &CertificateDer) -> Result<(), Problem> {
        let hint = |key| {
            format!("set {key}=true to allow this, or restart the node to use the new certificate")
        };
        let (old_name, new_name) = (certificate::subject(old), certificate::subject(new));
        if old_name != new_name && !self.settings.allows_new_name {
            let (old, new) = (old_name.unwrap_or_default(), new_name.unwrap_or_default());
            let problem = Problem::new(format!(
                "the old certificate is for {old}, but the new one is for {new}"
            ));
            return Err(problem.hint(hint("ssl.allow.dn.changes")));
        }
        let old_hosts = certificate::alternative_names(old);
        let new_hosts = certificate::alternative_names(new);
        match old_hosts.difference(&new_hosts).next() {
            Some(missing) if !self.settings.allows_fewer_hosts => {
                let problem = Problem::new(format!(
                    "the new certificate does not have the name {missing}"
                ));
                Err(problem.hint(hint("ssl.allow.san.changes")))
            }
            _ => Ok(()),
        }
    }
}

/// Reloads the stores of all listeners whenever they change. Never returns.
pub fn watch(listeners: &[Arc<Tls>]) {
    let seen = listeners.iter().map(|tls| tls.loaded().changed.clone());
    let mut seen: Vec<ChangeTimes> = seen.collect();
    loop {
        thread::sleep(POLL_INTERVAL);
        for (tls, seen) in listeners.iter().zip(&mut seen) {
            tls.reload_if_changed(seen);
        }
    }
}

impl Loaded {
    fn read(settings: &Settings) -> Result<Loaded, Problem> {
        // Take the times first, so that the next check notices a change during the read.
        let changed = changed(settings);
        let configs = NodeConfigs::read(settings)?;
        Ok(Loaded { changed, configs })
    }
}

/// Seconds and nanoseconds since 1970, for each file of the stores that exists.
type ChangeTimes = Vec<Option<(i64, i64)>>;

/// Returns when the files of the stores were last changed. This uses ctime rather than mtime, because a change of
/// owner or permissions may make a file readable.
fn changed(settings: &Settings) -> ChangeTimes {
    let stores = settings.keystore.iter().chain([&settings.truststore]);
    let changed = |path: &PathBuf| {
        let file = path.metadata().ok()?;
        Some((file.ctime(), file.ctime_nsec()))
    };
    stores.map(|store| store.path().and_then(changed)).collect()
}
