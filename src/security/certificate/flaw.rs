//! Why a certificate is refused.

use kraftd_base::words::listed;
use thiserror::Error;

/// Each message is the rest of a sentence that begins with "the certificate".
#[derive(Clone, Debug, Error, PartialEq, Eq)]
pub enum Flaw {
    #[error("is damaged, or is not an X.509 certificate")]
    Unreadable,
    #[error("is not signed by an authority in the truststore of this node")]
    UnknownIssuer,
    #[error(
        "is not signed by the authority {0} as the truststore and the chain have it. An issuer may have been replaced by \
         another with the same name: compare their keys and key identifiers"
    )]
    Namesake(String),
    #[error("has a chain of more than {0} certificates")]
    TooLong(usize),
    #[error("has expired")]
    Expired,
    #[error("is not valid yet. Check the clocks of both hosts")]
    NotValidYet,
    #[error("may not sign others: it needs CA:TRUE, and keyCertSign if it has a key usage")]
    NoAuthority,
    #[error("has an issuer that may not sign it (see the issuer's CA:TRUE and pathlen)")]
    IssuerMayNotSign,
    #[error("has a name that the name constraints of its authority do not allow")]
    ForbiddenName,
    #[error("does not allow this use: its {extension} lacks {missing}")]
    WrongUse {
        extension: &'static str,
        missing: &'static str,
    },
    #[error("has the critical extension {0}, which Java does not support either")]
    CriticalExtension(String),
    #[error("has no subject, so its alternative names must be marked as critical")]
    NoSubject,
    #[error(
        "is signed with {0}, which kraftd does not support. Issue it again with SHA-256 or stronger"
    )]
    UnsupportedSignature(String),
    #[error(
        "has {0}, which kraftd does not support. Use RSA with 2048 to 8192 bits, P-256, P-384, P-521 or Ed25519"
    )]
    UnsupportedKey(String),
    #[error("is not valid for {host}, only for {}", listed(.names))]
    WrongHost { host: String, names: Vec<String> },
    #[error(
        "cannot be valid for {0}: Java accepts only letters, digits, hyphens and dots in the name of a host. Use another name"
    )]
    InvalidHost(String),
    #[error("has the issuer {name}, whose certificate {flaw}")]
    OfIssuer { name: String, flaw: Box<Flaw> },
    /// In the words of the library that verifies paths.
    #[error("cannot be verified: {0}")]
    Other(&'static str),
}

impl Flaw {
    /// Turns the flaw of an issuer's certificate into one of the certificates that depend on it.
    pub fn of_issuer(self, name: String) -> Flaw {
        // The name may come from a stranger.
        let name = name
            .chars()
            .filter(|it| !it.is_control())
            .take(200)
            .collect();
        let flaw = Box::new(self);
        Flaw::OfIssuer { name, flaw }
    }
}
