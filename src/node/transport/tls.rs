//! Builds TLS configurations from a keystore and a truststore.

use std::{io, net::SocketAddr, sync::Arc};

use kraftd_security::{certificate::Certificate, keystore::KeyEntry};
use rustls::{
    ClientConfig, Error, ServerConfig,
    crypto::{CryptoProvider, aws_lc_rs},
    pki_types::{CertificateDer, ServerName},
    sign::{CertifiedKey, SingleCertAndKey},
};

use super::{tls_error, trust::Trust};
use crate::config::{Problem, Store, tls::Tls as Settings};

/// The TLS configurations of a controller, which both accepts and opens connections.
pub(crate) struct NodeConfigs {
    /// The certificate of this node.
    pub certificate: CertificateDer<'static>,
    /// That certificate, and those of its authorities in the keystore.
    pub(crate) chain: Vec<CertificateDer<'static>>,
    pub server: Arc<ServerConfig>,
    pub client: Arc<ClientConfig>,
}

impl NodeConfigs {
    /// Reads the keystore and the truststore.
    pub(crate) fn read(settings: &Settings) -> Result<NodeConfigs, Problem> {
        let stores = Stores::read(settings)?;
        let own = stores.own.clone().ok_or_else(|| {
            Problem::new("ssl.keystore.location is not set")
                .hint("name a keystore with the private key and the certificate of this node")
        })?;
        let (certificate, chain) = (own.cert.first().cloned(), own.cert.clone());
        let server = ServerConfig::builder_with_provider(stores.provider.clone())
            .with_protocol_versions(&settings.versions)
            .map_err(unusable)?
            .with_client_cert_verifier(stores.trust.clone())
            .with_cert_resolver(Arc::new(SingleCertAndKey::from(own)));
        Ok(NodeConfigs {
            certificate: certificate
                .ok_or_else(|| Problem::new("the keystore has no certificate"))?,
            chain,
            server: Arc::new(server),
            client: stores.client_config(settings)?,
        })
    }
}

/// Returns the name that the certificate of a host must have. If the host name is not valid in a certificate, returns
/// the IP address.
pub fn server_name(
    host: &str,
    address: impl FnOnce() -> io::Result<SocketAddr>,
) -> io::Result<ServerName<'static>> {
    match ServerName::try_from(host.to_owned()) {
        Ok(name) => Ok(name),
        Err(_) => Ok(ServerName::from(address()?.ip())),
    }
}

/// Returns the configuration for connections to controllers.
pub fn client_config(settings: &Settings) -> Result<Arc<ClientConfig>, Problem> {
    Stores::read(settings)?.client_config(settings)
}

/// The content of the keystore and the truststore.
struct Stores {
    /// `None` if there is no keystore.
    own: Option<Arc<CertifiedKey>>,
    trust: Arc<Trust>,
    provider: Arc<CryptoProvider>,
}

impl Stores {
    fn read(settings: &Settings) -> Result<Stores, Problem> {
        let provider = Arc::new(CryptoProvider {
            cipher_suites: settings.cipher_suites.clone(),
            ..aws_lc_rs::default_provider()
        });
        let own = settings
            .keystore
            .as_ref()
            .map(|keystore| own_key(keystore, &provider));
        let own = own.transpose()?.map(Arc::new);
        let truststore = &settings.truststore;
        let trusted = truststore.trusted_certificates()?;
        let trust = Trust::new(
            settings,
            trusted,
            provider.signature_verification_algorithms,
        )
        .map_err(|flaw| {
            Problem::new(format!(
                "a certificate in the truststore {truststore} {flaw}"
            ))
        })?;
        Ok(Stores {
            own,
            trust: Arc::new(trust),
            provider,
        })
    }

    fn client_config(self, settings: &Settings) -> Result<Arc<ClientConfig>, Problem> {
        let builder = ClientConfig::builder_with_provider(self.provider)
            .with_protocol_versions(&settings.versions)
            .map_err(unusable)?
            .dangerous()
            .with_custom_certificate_verifier(self.trust);
        Ok(Arc::new(match self.own {
            Some(own) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(own))),
            None => builder.with_no_client_auth(),
        }))
    }
}

/// Reads the private key and the certificates of a keystore.
fn own_key(keystore: &Store, provider: &CryptoProvider) -> Result<CertifiedKey, Problem> {
    let KeyEntry { key, chain } = keystore.key_entry()?;
    let own = Certificate::parse(chain.first().map_or(&[], AsRef::as_ref));
    let own = own.and_then(|own| own.check_key().map(|()| own));
    let own = own.map_err(|flaw| {
        Problem::new(format!("the certificate in the keystore {keystore} {flaw}"))
    })?;
    let key = provider.key_provider.load_private_key(key).ok();
    let key = key.filter(|key| {
        key.public_key()
            .is_some_and(|public| public.as_ref() == own.public_key())
    });
    let key = key.ok_or_else(|| {
        Problem::new(format!(
            "the private key in the keystore {keystore} does not match its certificate"
        ))
        .hint("the certificate of this node must come before those of its authorities")
    })?;
    Ok(CertifiedKey::new(chain, key))
}

fn unusable(error: Error) -> Problem {
    Problem::new(format!("cannot set up TLS: {}", tls_error::words(&error)))
}
