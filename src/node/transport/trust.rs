//! Decides which certificates a node trusts. The crate `x509` verifies the path to an authority, and
//! `security/certificate` adds what Java demands beyond that.

use std::sync::Arc;

use kraftd_security::{
    certificate::{Certificate, Flaw, Role},
    keystore::Certificates,
};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError, PeerMisbehaved,
    SignatureScheme,
    client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key},
    pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime},
    server::danger::{ClientCertVerified, ClientCertVerifier},
};
use webpki::RawPublicKeyEntity;

use crate::config::tls::{ClientAuth, Tls};

/// How many certificates a peer may send. This is Java's limit.
const MAX_CHAIN: usize = 10;

/// Verifies the certificates of both clients and servers.
#[derive(Debug)]
pub(crate) struct Trust {
    entries: Vec<Entry>,
    /// The names of the entries, by which a client chooses its certificate.
    hints: Vec<DistinguishedName>,
    algorithms: WebPkiSupportedAlgorithms,
    client_auth: ClientAuth,
    verifies_hosts: bool,
}

/// A certificate of the truststore. As in Java, its dates do not count.
#[derive(Debug)]
struct Entry {
    der: CertificateDer<'static>,
    subject: String,
    canonical_subject: String,
    public_key: Vec<u8>,
    /// Why it may not vouch for others, if it may not.
    as_authority: Result<(), Flaw>,
}

impl Trust {
    pub(super) fn new(
        settings: &Tls,
        trusted: Certificates,
        algorithms: WebPkiSupportedAlgorithms,
    ) -> Result<Trust, Flaw> {
        let (mut entries, mut hints) = (Vec::new(), Vec::new());
        for der in &trusted {
            let certificate = Certificate::parse(der)?;
            hints.push(certificate.encoded_subject().to_vec().into());
            entries.push(Entry {
                der: der.clone(),
                subject: certificate.subject(),
                canonical_subject: certificate.canonical_subject(),
                public_key: certificate.public_key().to_vec(),
                as_authority: certificate.check_authority(),
            });
        }
        Ok(Trust {
            entries,
            hints,
            algorithms,
            client_auth: settings.client_auth,
            verifies_hosts: settings.verifies_hosts,
        })
    }

    /// Checks whether a certificate is in the truststore, or comes from an authority there. Returns it parsed.
    fn verify<'a>(
        &self,
        der: &'a [u8],
        others: &[CertificateDer],
        role: Role,
        now: UnixTime,
    ) -> Result<Certificate<'a>, Flaw> {
        if others.len() >= MAX_CHAIN {
            return Err(Flaw::TooLong(MAX_CHAIN));
        }
        let own = Certificate::parse(der)?;
        own.check_key()?;
        let is_own =
            |entry: &Entry| entry.public_key == own.public_key() && entry.subject == own.subject();
        if self.entries.iter().any(is_own) {
            return Ok(own);
        }
        own.check_signature_algorithm()?;
        let others: Vec<&[u8]> = others.iter().map(AsRef::as_ref).collect();
        let parsed = others
            .iter()
            .map(|der| Certificate::parse(der))
            .collect::<Result<Vec<_>, _>>()?;
        let issuers: Vec<String> = parsed
            .iter()
            .chain([&own])
            .map(Certificate::canonical_issuer)
            .collect();
        // Several authorities have one name while their key is replaced. So each gets a try of its own.
        let mut refusal = Flaw::UnknownIssuer;
        for entry in self
            .entries
            .iter()
            .filter(|entry| issuers.contains(&entry.canonical_subject))
        {
            let verified = entry.find_path(der, &others).and_then(|path| {
                let path: Vec<&Certificate> = path.into_iter().map(|at| &parsed[at]).collect();
                own.check_path(&path, role, now.as_secs() as i64)
            });
            match verified {
                Ok(()) => return Ok(own),
                Err(Flaw::Namesake(_)) if refusal != Flaw::UnknownIssuer => {}
                Err(flaw) => refusal = flaw,
            }
        }
        // The library passes over an issuer that may not sign, and then finds no path.
        let mut sent_issuers = parsed
            .iter()
            .filter(|it| issuers.contains(&it.canonical_subject()));
        let of_issuer =
            sent_issuers.find_map(|it| Some(it.check_authority().err()?.of_issuer(it.subject())));
        Err(of_issuer
            .filter(|_| matches!(refusal, Flaw::Namesake(_)))
            .unwrap_or(refusal))
    }

    /// rustls would parse the whole certificate for this, and refuses many that companies issue. It gets only the key.
    fn verify_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer,
        signed: &DigitallySignedStruct,
        is_tls13: bool,
    ) -> Result<HandshakeSignatureValid, Error> {
        let certificate = Certificate::parse(certificate).map_err(refused)?;
        let key = SubjectPublicKeyInfoDer::from(certificate.public_key());
        if is_tls13 {
            return verify_tls13_signature_with_raw_key(message, &key, signed, &self.algorithms);
        }
        let key = RawPublicKeyEntity::try_from(&key).map_err(|_| refused(Flaw::Unreadable))?;
        let mut schemes = self.algorithms.mapping.iter();
        let (_, algorithms) = schemes
            .find(|(scheme, _)| *scheme == signed.scheme)
            .ok_or(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme)?;
        // In TLS 1.2, a scheme does not say which curve the key has.
        match algorithms.iter().any(|it| {
            key.verify_signature(*it, message, signed.signature())
                .is_ok()
        }) {
            true => Ok(HandshakeSignatureValid::assertion()),
            false => Err(CertificateError::BadSignature.into()),
        }
    }
}

impl Entry {
    /// Returns which of the `others` lead from a certificate to this one.
    fn find_path(&self, der: &[u8], others: &[&[u8]]) -> Result<Vec<usize>, Flaw> {
        self.as_authority
            .clone()
            .map_err(|flaw| flaw.of_issuer(self.subject.clone()))?;
        x509::find_path(der, others, &self.der).map_err(|error| match error {
            x509::Error::Unreadable => Flaw::Unreadable,
            x509::Error::NoPath => Flaw::Namesake(self.subject.clone()),
            x509::Error::NoAuthority => Flaw::IssuerMayNotSign,
            x509::Error::ForbiddenName => Flaw::ForbiddenName,
            x509::Error::Other(words) => Flaw::Other(words),
        })
    }
}

/// Returns the error for rustls, which chooses the alert for the peer by it.
fn refused(flaw: Flaw) -> Error {
    Error::InvalidCertificate(match flaw {
        Flaw::UnknownIssuer => CertificateError::UnknownIssuer,
        Flaw::Expired => CertificateError::Expired,
        flaw => CertificateError::Other(OtherError(Arc::new(flaw))),
    })
}

/// rustls has these methods in both of its traits.
macro_rules! signature_methods {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            self.verify_signature(message, certificate, signature, false)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            self.verify_signature(message, certificate, signature, true)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.algorithms.supported_schemes()
        }
    };
}

impl ServerCertVerifier for Trust {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let certificate = self
            .verify(end_entity, intermediates, Role::Server, now)
            .map_err(refused)?;
        if self.verifies_hosts {
            certificate
                .check_host(&server_name.to_str())
                .map_err(refused)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    signature_methods!();
}

impl ClientCertVerifier for Trust {
    fn offer_client_auth(&self) -> bool {
        self.client_auth != ClientAuth::None
    }

    fn client_auth_mandatory(&self) -> bool {
        self.client_auth == ClientAuth::Required
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.hints
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.verify(end_entity, intermediates, Role::Client, now)
            .map_err(refused)?;
        Ok(ClientCertVerified::assertion())
    }

    signature_methods!();
}
