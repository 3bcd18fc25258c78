//! Explains TLS errors to operators.

use std::io;

use rustls::{AlertDescription, CertificateError, Error, InvalidMessage};

/// Returns the explanation, or `None` if the connection failed for another reason.
pub fn explain(error: &io::Error) -> Option<String> {
    let error: &Error = error.get_ref()?.downcast_ref()?;
    Some(match error {
        Error::NoCertificatesPresented => {
            "the peer sent no certificate, but ssl.client.auth is set to required".to_owned()
        }
        Error::InvalidCertificate(error) => {
            format!("the peer's certificate {}", certificate_problem(error))
        }
        Error::AlertReceived(alert) => explain_alert(*alert),
        Error::InvalidMessage(InvalidMessage::InvalidContentType) => {
            "the peer does not use TLS. Check whether its security.protocol is PLAINTEXT".to_owned()
        }
        Error::PeerIncompatible(_) => NOTHING_IN_COMMON.to_owned(),
        Error::General(text) => text.clone(),
        other => other.to_string(),
    })
}

const NOTHING_IN_COMMON: &str = "the peer has no TLS version or cipher suite in common with this node \
                                 (ssl.enabled.protocols, ssl.cipher.suites)";

/// Returns what is wrong with a certificate, as the rest of a sentence that begins with "the certificate".
pub(super) fn certificate_problem(error: &CertificateError) -> String {
    match error {
        CertificateError::UnknownIssuer => {
            "is not signed by an authority in the truststore of this node".to_owned()
        }
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
            "has expired".to_owned()
        }
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
            "is not valid yet. Check the clocks of both hosts".to_owned()
        }
        CertificateError::NotValidForNameContext {
            expected,
            presented,
        } => format!(
            "is not valid for {}, only for {}",
            expected.to_str(),
            presented.join(", ")
        ),
        CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => {
            "does not allow this use (see its extended key usage)".to_owned()
        }
        _ if matches!(webpki_error(error), Some(webpki::Error::UnsupportedCertVersion)) => {
            "is an X.509 version 1 certificate. Issue it again with extensions, such as a subject alternative name"
                .to_owned()
        }
        // `openssl req -x509` makes such certificates.
        _ if matches!(webpki_error(error), Some(webpki::Error::CaUsedAsEndEntity)) => {
            "is a CA certificate (CA:TRUE). Add it to the truststore of this node, or issue one with CA:FALSE"
                .to_owned()
        }
        other => format!("was rejected: {other}"),
    }
}

/// Returns the error of the certificate library, if rustls has no variant of its own for it.
fn webpki_error(error: &CertificateError) -> Option<&webpki::Error> {
    match error {
        CertificateError::Other(other) => other.0.downcast_ref(),
        _ => None,
    }
}

/// Explains why the peer closed the connection.
fn explain_alert(alert: AlertDescription) -> String {
    let why = match alert {
        AlertDescription::CertificateRequired => "requires a certificate, but this node has none",
        AlertDescription::UnknownCA => "does not trust the issuer of this node's certificate",
        AlertDescription::CertificateExpired => "reports that this node's certificate has expired",
        AlertDescription::BadCertificate
        | AlertDescription::CertificateUnknown
        | AlertDescription::UnsupportedCertificate
        | AlertDescription::CertificateRevoked
        | AlertDescription::AccessDenied => "rejected this node's certificate",
        AlertDescription::HandshakeFailure | AlertDescription::ProtocolVersion => {
            return NOTHING_IN_COMMON.to_owned();
        }
        other => return format!("the peer closed the connection with the TLS alert {other:?}"),
    };
    format!("the peer {why}")
}

#[cfg(test)]
mod tests {
    use rustls::{
        RootCertStore,
        client::verify_server_cert_signed_by_trust_anchor,
        crypto::ring,
        pki_types::{CertificateDer, UnixTime, pem::PemObject},
        server::ParsedCertificate,
    };

    use super::*;

    fn certificate_in(text: &str) -> CertificateDer<'static> {
        CertificateDer::from_pem_slice(text.as_bytes()).expect("a certificate")
    }

    #[test]
    fn a_self_signed_certificate_is_explained() {
        let mut authorities = RootCertStore::empty();
        let authority = certificate_in(include_str!("../../tests/certificates/authority.pem"));
        authorities.add(authority).expect("an authority");
        #[expect(deprecated, reason = "the same provider as in servers")]
        let provider = ring::default_provider();
        let stranger = certificate_in(include_str!("../../tests/certificates/stranger.pem"));
        let verified = verify_server_cert_signed_by_trust_anchor(
            &ParsedCertificate::try_from(&stranger).expect("a certificate"),
            &authorities,
            &[],
            UnixTime::now(),
            provider.signature_verification_algorithms.all,
        );
        let error = io::Error::other(verified.expect_err("it is in no truststore"));
        assert_eq!(
            explain(&error).as_deref(),
            Some(
                "the peer's certificate is a CA certificate (CA:TRUE). Add it to the truststore of this node, or issue \
                 one with CA:FALSE"
            )
        );
    }
}
