//! Builds TLS configurations from a keystore and a truststore.

use std::{io, net::SocketAddr, sync::Arc};

use rustls::{
    ClientConfig, Error, InconsistentKeys, ServerConfig,
    crypto::{CryptoProvider, ring},
    pki_types::{CertificateDer, ServerName},
    sign::{CertifiedKey, SingleCertAndKey},
};

use super::{
    tls_error,
    trust::{ServerVerifier, client_verifier},
};
use crate::{
    config::{Problem, tls::Tls as Settings},
    security::keystore::{Certificates, KeyEntry},
};

/// The TLS configurations of a controller, which both accepts and opens connections.
pub struct NodeConfigs {
    /// The certificate of this node.
    pub certificate: CertificateDer<'static>,
    pub server: Arc<ServerConfig>,
    pub client: Arc<ClientConfig>,
}

impl NodeConfigs {
    /// Reads the keystore and the truststore.
    pub fn read(settings: &Settings) -> Result<NodeConfigs, Problem> {
        let stores = Stores::read(settings)?;
        let own = stores.own.clone().ok_or_else(|| {
            Problem::new("ssl.keystore.location is not set")
                .hint("name a keystore with the private key and the certificate of this node")
        })?;
        let certificate = own.cert.first().cloned();
        let server = ServerConfig::builder_with_provider(stores.provider.clone())
            .with_protocol_versions(&settings.versions)
            .and_then(|builder| {
                let verifier = client_verifier(settings, stores.trusted.clone(), &stores.provider)?;
                let builder = builder.with_client_cert_verifier(verifier);
                Ok(builder.with_cert_resolver(Arc::new(SingleCertAndKey::from(own))))
            });
        Ok(NodeConfigs {
            certificate: certificate
                .ok_or_else(|| Problem::new("the keystore has no certificate"))?,
            server: Arc::new(server.map_err(unusable)?),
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
    trusted: Certificates,
    provider: Arc<CryptoProvider>,
}

impl Stores {
    fn read(settings: &Settings) -> Result<Stores, Problem> {
        let provider = provider(settings);
        let own = settings.keystore.as_ref().map(|keystore| {
            let KeyEntry { key, chain } = keystore.key_entry()?;
            CertifiedKey::from_der(chain, key, &provider).map_err(unusable)
        });
        Ok(Stores {
            own: own.transpose()?.map(Arc::new),
            trusted: settings.truststore.trusted_certificates()?,
            provider,
        })
    }

    fn client_config(self, settings: &Settings) -> Result<Arc<ClientConfig>, Problem> {
        let config = ClientConfig::builder_with_provider(self.provider.clone())
            .with_protocol_versions(&settings.versions)
            .and_then(|builder| {
                let verifier = ServerVerifier::new(settings, self.trusted, &self.provider)?;
                let builder = builder
                    .dangerous()
                    .with_custom_certificate_verifier(Arc::new(verifier));
                Ok(match self.own {
                    Some(own) => {
                        builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(own)))
                    }
                    None => builder.with_no_client_auth(),
                })
            });
        Ok(Arc::new(config.map_err(unusable)?))
    }
}

#[expect(
    deprecated,
    reason = "the other provider needs more than a C compiler, and Java 17 has no post-quantum algorithms either"
)]
fn provider(settings: &Settings) -> Arc<CryptoProvider> {
    Arc::new(CryptoProvider {
        cipher_suites: settings.cipher_suites.clone(),
        ..ring::default_provider()
    })
}

fn unusable(error: Error) -> Problem {
    Problem::new(match error {
        Error::InconsistentKeys(InconsistentKeys::KeyMismatch) => {
            "the private key in the keystore does not match its certificate".to_owned()
        }
        Error::InvalidCertificate(error) => {
            format!(
                "a certificate in the keystore or truststore {}",
                tls_error::certificate_problem(&error)
            )
        }
        error => format!("cannot set up TLS: {error}"),
    })
}
