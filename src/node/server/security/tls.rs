//! TLS on the listener and on connections to other controllers. The stores can be replaced while the node runs
//! (`stores.rs`). Open connections keep their certificates.

use std::{
    io,
    sync::{Arc, PoisonError, RwLock},
    time::UNIX_EPOCH,
};

use kraftd_security::{
    Principal, PrincipalMapping,
    certificate::{Certificate, Lifetime},
};
use rustls::{ClientConfig, ServerConfig, pki_types::CertificateDer};
use thiserror::Error;
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::{
    stores::{ChangeTimes, change_times},
    stream::Stream,
};
use crate::{
    config::{Problem, tls::Tls as Settings},
    installation,
    transport::tls::{NodeConfigs, server_name},
};

/// The distinguished name of a client certificate that maps to no principal.
#[derive(Debug, Error)]
#[error("no rule of ssl.principal.mapping.rules matches the certificate name {0}")]
pub struct UnmappedName(String);

pub struct Tls {
    principal_mapping: PrincipalMapping,
    /// When the files had last been changed at the start.
    pub(super) first_change_times: ChangeTimes,
    configs: RwLock<Arc<NodeConfigs>>,
}

impl Tls {
    /// Reads the stores. Fails if they cannot be used.
    pub fn new(settings: &Settings) -> Result<Tls, Problem> {
        Ok(Tls {
            principal_mapping: settings.principal_mapping.clone(),
            // Take the times first, so that a change during the read is noticed.
            first_change_times: change_times(settings),
            configs: RwLock::new(Arc::new(NodeConfigs::read(settings)?)),
        })
    }

    fn configs(&self) -> Arc<NodeConfigs> {
        let configs = self.configs.read().unwrap_or_else(PoisonError::into_inner);
        configs.clone()
    }

    pub fn server_config(&self) -> Arc<ServerConfig> {
        self.configs().server.clone()
    }

    pub(crate) fn client_config(&self) -> Arc<ClientConfig> {
        self.configs().client.clone()
    }

    /// Returns the subject of each certificate that the node shows now, and its expiry in seconds since 1970. The
    /// node's own comes first.
    pub(crate) fn expiries(&self) -> Vec<(String, i64)> {
        let configs = self.configs();
        let chain = configs.chain.iter().flat_map(|it| Certificate::parse(it));
        chain.map(|it| (it.subject(), it.expires_at_s())).collect()
    }

    /// Returns a warning if a certificate of the keystore needs to be renewed.
    pub fn expiry_warning(&self, listener: &str) -> Option<String> {
        let now_s = UNIX_EPOCH.elapsed().ok()?.as_secs() as i64;
        let expires = Lifetime::of_chain(&self.configs().chain)?.warning(now_s)?;
        Some(format!(
            "The certificate of the listener {listener} {expires}. Follow {}.",
            installation::section("Renew a certificate", "SECURITY.md")
        ))
    }

    /// Performs the handshake with a client. Also returns its certificate, if it has one.
    pub async fn accept(
        &self,
        socket: TcpStream,
    ) -> io::Result<(Stream, Option<CertificateDer<'static>>)> {
        let acceptor = TlsAcceptor::from(self.server_config());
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
        let name = Certificate::parse(certificate)
            .map(|it| it.subject())
            .unwrap_or_default();
        let user = self.principal_mapping.apply(&name);
        user.map(Principal::user).ok_or(UnmappedName(name))
    }

    /// Performs the handshake with another controller.
    pub async fn connect(&self, socket: TcpStream, host: &str) -> io::Result<Stream> {
        let name = server_name(host, || socket.peer_addr())?;
        let connector = TlsConnector::from(self.client_config());
        let stream = connector.connect(name, socket).await?;
        Ok(Stream::Tls(Box::new(stream.into())))
    }

    /// Reads the stores again. Keeps the old ones if the new ones cannot be used.
    pub(super) fn reload(&self, settings: &Settings) -> Result<(), Problem> {
        let new = NodeConfigs::read(settings)?;
        let old = self.configs();
        if let (Ok(old), Ok(new)) = (
            Certificate::parse(&old.certificate),
            Certificate::parse(&new.certificate),
        ) {
            check_names(settings, &old, &new)?;
        }
        *self.configs.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(new);
        Ok(())
    }
}

/// Refuses a certificate with other names than the old one, unless the configuration allows that.
fn check_names(settings: &Settings, old: &Certificate, new: &Certificate) -> Result<(), Problem> {
    let hint = |key| {
        format!(
            "set {key}=true to allow this, or restart the node with the new certificate in its file"
        )
    };
    let (old_name, new_name) = (old.subject(), new.subject());
    if old_name != new_name && !settings.allows_new_name {
        let problem = Problem::new(format!(
            "the old certificate is for {old_name}, but the new one is for {new_name}"
        ));
        return Err(problem.hint(hint("ssl.allow.dn.changes")));
    }
    let new_hosts = new.alternative_names();
    match old
        .alternative_names()
        .iter()
        .find(|name| !new_hosts.contains(name))
    {
        Some(missing) if !settings.allows_fewer_hosts => {
            let problem = Problem::new(format!(
                "the new certificate does not have the name {missing}"
            ));
            Err(problem.hint(hint("ssl.allow.san.changes")))
        }
        _ => Ok(()),
    }
}
