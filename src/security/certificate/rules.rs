//! Dates, algorithms and uses, by the rules of Java's `PKIXValidator` and `EndEntityChecker` with their default
//! settings.

use x509_parser::{
    asn1_rs::Oid,
    extensions::{ParsedExtension, X509Extension},
    objects::{oid_registry, oid2sn},
    prelude::FromDer,
    public_key::RSAPublicKey,
    x509::X509Version,
};

use super::{Certificate, Flaw};

/// The side of a connection that shows a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Client,
    Server,
}

/// RSA with SHA-1, SHA-256, SHA-384 and SHA-512, RSA-PSS, ECDSA with the same hashes, and Ed25519.
const SIGNATURES: &[&str] = &[
    "1.2.840.113549.1.1.5",
    "1.2.840.113549.1.1.11",
    "1.2.840.113549.1.1.12",
    "1.2.840.113549.1.1.13",
    RSA_PSS,
    "1.2.840.10045.4.1",
    "1.2.840.10045.4.3.2",
    "1.2.840.10045.4.3.3",
    "1.2.840.10045.4.3.4",
    ED25519,
];
const RSA: &str = "1.2.840.113549.1.1.1";
const RSA_PSS: &str = "1.2.840.113549.1.1.10";
const EC: &str = "1.2.840.10045.2.1";
const ED25519: &str = "1.3.101.112";
/// P-256, P-384 and P-521.
const CURVES: &[&str] = &["1.2.840.10045.3.1.7", "1.3.132.0.34", "1.3.132.0.35"];

impl Certificate<'_> {
    /// Checks a path whose signatures are valid. It begins with this certificate, and does not include the trusted one.
    pub fn check_path(&self, issuers: &[&Certificate], role: Role, now_s: i64) -> Result<(), Flaw> {
        self.check_link(issuers, now_s)?;
        for (at, issuer) in issuers.iter().enumerate() {
            let checked = match issuer.0.version() {
                X509Version::V3 => issuer.check_authority(),
                _ => Err(Flaw::NoAuthority),
            };
            let checked = checked.and_then(|()| issuer.check_link(&issuers[at + 1..], now_s));
            checked.map_err(|flaw| flaw.of_issuer(issuer.subject()))?;
        }
        self.check_use(role)
    }

    /// Checks whether this certificate may vouch for others. Those of version 1 cannot say so, and may.
    pub fn check_authority(&self) -> Result<(), Flaw> {
        let usage = self.0.key_usage().map_err(|_| Flaw::Unreadable)?;
        let may_sign = self.0.is_ca() && usage.is_none_or(|usage| usage.value.key_cert_sign());
        if self.0.version() == X509Version::V3 && !may_sign {
            return Err(Flaw::NoAuthority);
        }
        match self.key() {
            Key::Rsa(1024..) | Key::RsaPss(1024..) | Key::Curve => Ok(()),
            key => Err(key.unsupported()),
        }
    }

    /// Checks whether a handshake can be signed with the key.
    pub fn check_key(&self) -> Result<(), Flaw> {
        match self.key() {
            Key::Rsa(2048..=8192) | Key::Curve => Ok(()),
            key => Err(key.unsupported()),
        }
    }

    /// Checks what holds for every certificate of a path.
    fn check_link(&self, issuers: &[&Certificate], now_s: i64) -> Result<(), Flaw> {
        let validity = self.0.validity();
        if now_s > validity.not_after.timestamp() {
            return Err(Flaw::Expired);
        }
        if now_s < validity.not_before.timestamp() {
            return Err(Flaw::NotValidYet);
        }
        self.check_signature_algorithm()?;
        let mut extensions = self.0.extensions().iter();
        if let Some(unknown) = extensions.find(|it| it.critical && !may_be_critical(it)) {
            return Err(Flaw::CriticalExtension(name(&unknown.oid)));
        }
        let names = self
            .0
            .subject_alternative_name()
            .map_err(|_| Flaw::Unreadable)?;
        if self.0.subject().iter_rdn().next().is_none() && !names.is_some_and(|it| it.critical) {
            return Err(Flaw::NoSubject);
        }
        issuers
            .iter()
            .try_for_each(|issuer| self.check_common_name(issuer))
    }

    pub fn check_signature_algorithm(&self) -> Result<(), Flaw> {
        let algorithm = &self.0.signature_algorithm.algorithm;
        match SIGNATURES.contains(&algorithm.to_id_string().as_str()) {
            true => Ok(()),
            false => Err(Flaw::UnsupportedSignature(name(algorithm))),
        }
    }

    /// Only the first certificate of a path limits its use.
    fn check_use(&self, role: Role) -> Result<(), Flaw> {
        let is_client = role == Role::Client;
        for extension in self.0.extensions() {
            let (is_allowed, extension, missing) = match extension.parsed_extension() {
                ParsedExtension::KeyUsage(usage) => {
                    (usage.digital_signature(), "key usage", "digitalSignature")
                }
                ParsedExtension::ExtendedKeyUsage(usage) if is_client => (
                    usage.any || usage.client_auth,
                    "extended key usage",
                    "clientAuth",
                ),
                ParsedExtension::ExtendedKeyUsage(usage) => (
                    usage.any || usage.server_auth,
                    "extended key usage",
                    "serverAuth",
                ),
                ParsedExtension::NSCertType(types) if is_client => {
                    (types.ssl_client(), "nsCertType", "client")
                }
                ParsedExtension::NSCertType(types) => (types.ssl_server(), "nsCertType", "server"),
                _ => continue,
            };
            if !is_allowed {
                return Err(Flaw::WrongUse { extension, missing });
            }
        }
        // A limit that cannot be read must not count as none.
        match (self.0.key_usage(), self.0.extended_key_usage()) {
            (Ok(_), Ok(_)) => Ok(()),
            _ => Err(Flaw::Unreadable),
        }
    }

    fn key(&self) -> Key {
        let key = self.0.public_key();
        let bits = || {
            let parsed = RSAPublicKey::from_der(&key.subject_public_key.data);
            parsed.map_or(0, |(_, key)| bits(key.modulus))
        };
        let curve = key
            .algorithm
            .parameters
            .as_ref()
            .and_then(|it| it.as_oid().ok());
        match (key.algorithm.algorithm.to_id_string().as_str(), curve) {
            (RSA, _) => Key::Rsa(bits()),
            (RSA_PSS, _) => Key::RsaPss(bits()),
            (EC, Some(curve)) if CURVES.contains(&curve.to_id_string().as_str()) => Key::Curve,
            (EC, Some(curve)) => Key::Other(format!("a key on the curve {}", name(&curve))),
            (EC, None) => Key::Other("a key on a curve without a name".to_owned()),
            (ED25519, _) => Key::Curve,
            _ => Key::Other(format!(
                "a key of the type {}",
                name(&key.algorithm.algorithm)
            )),
        }
    }
}

enum Key {
    /// With the number of bits.
    Rsa(usize),
    /// An RSA key that may only sign with PSS.
    RsaPss(usize),
    /// On one of the curves that Java and kraftd have.
    Curve,
    Other(String),
}

impl Key {
    fn unsupported(self) -> Flaw {
        Flaw::UnsupportedKey(match self {
            Key::Rsa(bits) => format!("an RSA key of {bits} bits"),
            Key::RsaPss(bits) => format!("an RSASSA-PSS key of {bits} bits"),
            Key::Curve => "a key on a curve".to_owned(),
            Key::Other(words) => words,
        })
    }
}

/// Returns the length of a number.
fn bits(number: &[u8]) -> usize {
    let first = number.iter().position(|byte| *byte != 0);
    first.map_or(0, |at| {
        8 * (number.len() - at) - number[at].leading_zeros() as usize
    })
}

fn may_be_critical(extension: &X509Extension) -> bool {
    match extension.parsed_extension() {
        ParsedExtension::CertificatePolicies(policies) => policies
            .iter()
            .all(|policy| policy.policy_qualifiers.is_none()),
        ParsedExtension::BasicConstraints(_)
        | ParsedExtension::ExtendedKeyUsage(_)
        | ParsedExtension::InhibitAnyPolicy(_)
        | ParsedExtension::KeyUsage(_)
        | ParsedExtension::NameConstraints(_)
        | ParsedExtension::PolicyConstraints(_)
        | ParsedExtension::PolicyMappings(_)
        | ParsedExtension::SubjectAlternativeName(_) => true,
        _ => false,
    }
}

/// Returns the name of an algorithm or an extension, or else its numbers.
fn name(id: &Oid) -> String {
    oid2sn(id, oid_registry()).map_or_else(|_| id.to_id_string(), str::to_owned)
}
