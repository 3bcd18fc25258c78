//! Explains TLS errors to operators.

use std::io;

use kraftd_security::certificate::Flaw;
use rustls::{AlertDescription, CertificateError, Error, InvalidMessage, PeerIncompatible};

/// Returns the explanation, or `None` if the connection failed for another reason.
pub fn explain(error: &io::Error) -> Option<String> {
    error.get_ref()?.downcast_ref().map(words)
}

pub(super) fn words(error: &Error) -> String {
    match error {
        Error::NoCertificatesPresented => {
            "the peer sent no certificate, but ssl.client.auth is set to required".to_owned()
        }
        Error::InvalidCertificate(error) => format!("the peer's certificate {}", flaw(error)),
        Error::AlertReceived(alert) => explain_alert(*alert),
        Error::InvalidMessage(InvalidMessage::InvalidContentType) => {
            "the peer does not use TLS. Check whether its security.protocol is PLAINTEXT".to_owned()
        }
        Error::PeerIncompatible(PeerIncompatible::NoSignatureSchemesInCommon) => {
            "the peer supports no signature that the key in the keystore can make".to_owned()
        }
        Error::PeerIncompatible(_) => NOTHING_IN_COMMON.to_owned(),
        Error::InvalidMessage(_)
        | Error::InappropriateMessage { .. }
        | Error::InappropriateHandshakeMessage { .. }
        | Error::PeerMisbehaved(_) => {
            "the peer sent a message that TLS does not allow here".to_owned()
        }
        Error::General(text) => text.clone(),
        other => other.to_string(),
    }
}

const NOTHING_IN_COMMON: &str = "the peer has no TLS version or cipher suite in common with this node \
                                 (ssl.enabled.protocols, ssl.cipher.suites)";

/// Returns what is wrong with a certificate, as the rest of a sentence that begins with "the certificate".
fn flaw(error: &CertificateError) -> String {
    match error {
        CertificateError::UnknownIssuer => Flaw::UnknownIssuer.to_string(),
        CertificateError::Expired => Flaw::Expired.to_string(),
        CertificateError::Other(other) if other.0.is::<Flaw>() => other.to_string(),
        // rustls itself checks only the signature of the handshake.
        _ => "does not match the signature of the handshake".to_owned(),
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
        other => {
            let number = u8::from(other);
            return format!(
                "the peer closed the connection with the TLS alert {number}. Its log may say why"
            );
        }
    };
    format!("the peer {why}")
}
