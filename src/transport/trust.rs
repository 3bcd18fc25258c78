//! Verifies certificates by the rules of rustls. Like Java, it also accepts a certificate that is itself in the
//! truststore, and a server certificate that has the host name only in its common name.

use std::sync::Arc;

use rustls::{
    DigitallySignedStruct, DistinguishedName, Error, RootCertStore, SignatureScheme,
    client::{
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_cert_signed_by_trust_anchor, verify_server_name,
    },
    crypto::{
        CryptoProvider, WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature,
    },
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::{
        ParsedCertificate, WebPkiClientVerifier,
        danger::{ClientCertVerified, ClientCertVerifier},
    },
};

use crate::{
    config::tls::{ClientAuth, Tls},
    security::{certificate, keystore::Certificates},
};

/// Returns the certificates of a truststore as certificate authorities.
fn authorities(certificates: &Certificates) -> Result<RootCertStore, Error> {
    let mut authorities = RootCertStore::empty();
    for certificate in certificates {
        authorities.add(certificate.clone())?;
    }
    Ok(authorities)
}

/// Verifies the certificates of controllers.
#[derive(Debug)]
pub struct ServerVerifier {
    certificates: Certificates,
    authorities: RootCertStore,
    algorithms: WebPkiSupportedAlgorithms,
    verifies_hosts: bool,
}

impl ServerVerifier {
    pub fn new(
        settings: &Tls,
        certificates: Certificates,
        provider: &CryptoProvider,
    ) -> Result<ServerVerifier, Error> {
        Ok(ServerVerifier {
            authorities: authorities(&certificates)?,
            certificates,
            algorithms: provider.signature_verification_algorithms,
            verifies_hosts: settings.verifies_hosts,
        })
    }
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let parsed = ParsedCertificate::try_from(end_entity)?;
        if !self.certificates.contains(end_entity) {
            verify_server_cert_signed_by_trust_anchor(
                &parsed,
                &self.authorities,
                intermediates,
                now,
                self.algorithms.all,
            )?;
        }
        if self.verifies_hosts
            && let Err(error) = verify_server_name(&parsed, server_name)
            && !certificate::has_common_name(end_entity, &server_name.to_str())
        {
            return Err(error);
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// Returns the verifier for client certificates.
pub fn client_verifier(
    settings: &Tls,
    certificates: Certificates,
    provider: &Arc<CryptoProvider>,
) -> Result<Arc<dyn ClientCertVerifier>, Error> {
    let authorities = Arc::new(authorities(&certificates)?);
    let builder = WebPkiClientVerifier::builder_with_provider(authorities, provider.clone());
    let builder = match settings.client_auth {
        ClientAuth::None => return Ok(WebPkiClientVerifier::no_client_auth()),
        ClientAuth::Requested => builder.allow_unauthenticated(),
        ClientAuth::Required => builder,
    };
    let by_authority = builder.build();
    Ok(Arc::new(ClientVerifier {
        certificates,
        by_authority: by_authority.map_err(|error| Error::General(error.to_string()))?,
    }))
}

#[derive(Debug)]
struct ClientVerifier {
    certificates: Certificates,
    by_authority: Arc<dyn ClientCertVerifier>,
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.by_authority.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.by_authority.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        if self.certificates.contains(end_entity) {
            return Ok(ClientCertVerified::assertion());
        }
        self.by_authority
            .verify_client_cert(end_entity, intermediates, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.by_authority
            .verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.by_authority
            .verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.by_authority.supported_verify_schemes()
    }
}
