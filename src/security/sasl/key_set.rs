//! The keys with which an identity provider signs its tokens (RFC 7517). The key for a token is chosen as in jose4j,
//! the library that Kafka uses (`VerificationJwkSelector`).

use aws_lc_rs::{
    digest::{self, SHA1_FOR_LEGACY_USE_ONLY, SHA256},
    hmac,
    signature::{
        self, RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm,
    },
};
use serde::Deserialize;
use serde_json::Value;

use super::{jwt::decode, quoted};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeySet {
    keys: Vec<Key>,
    /// How many keys cannot be read. They do not spoil the others.
    pub unreadable: usize,
}

#[derive(Clone, Debug, Deserialize, PartialEq, Eq)]
struct Key {
    kid: Option<String>,
    alg: Option<String>,
    #[serde(rename = "use")]
    usage: Option<String>,
    key_ops: Option<Vec<String>>,
    #[serde(flatten)]
    thumbprints: Thumbprints,
    x5c: Option<Vec<String>>,
    #[serde(flatten)]
    numbers: Numbers,
}

/// In Base64.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq)]
#[serde(tag = "kty")]
enum Numbers {
    #[serde(rename = "RSA")]
    Rsa { n: String, e: String },
    #[serde(rename = "EC")]
    Curve { crv: String, x: String, y: String },
    #[serde(rename = "OKP")]
    Edwards { crv: String, x: String },
    #[serde(rename = "oct")]
    Shared { k: String },
}

/// The hashes of the certificate of a key.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq)]
struct Thumbprints {
    x5t: Option<String>,
    #[serde(rename = "x5t#S256")]
    x5t_s256: Option<String>,
}

/// What a token says about its signature.
#[derive(Debug, Deserialize)]
pub struct Header {
    alg: String,
    kid: Option<String>,
    #[serde(flatten)]
    thumbprints: Thumbprints,
}

enum Algorithm {
    /// The keys must have 2048 bits or more.
    Rsa(&'static RsaParameters),
    /// With the name of the curve, and the bytes of a coordinate.
    Ecdsa(&'static dyn VerificationAlgorithm, &'static str, usize),
    EdDsa,
    Hmac(hmac::Algorithm),
}

impl KeySet {
    pub fn parse(json: &[u8]) -> Result<KeySet, serde_json::Error> {
        #[derive(Deserialize)]
        struct Set {
            keys: Vec<Value>,
        }
        let all = serde_json::from_slice::<Set>(json)?.keys;
        let keys: Vec<Key> = all
            .iter()
            .filter_map(|key| Key::deserialize(key).ok())
            .collect();
        let unreadable = all.len() - keys.len();
        Ok(KeySet { keys, unreadable })
    }

    pub fn count(&self) -> usize {
        self.keys.len()
    }

    /// Returns whether a token names a key that is not in this set.
    pub fn lacks(&self, header: &Header) -> bool {
        header.kid.is_some() && !self.keys.iter().any(|key| key.kid == header.kid)
    }

    /// Checks the signature of a token with the first key that fits.
    pub fn verify(&self, header: &Header, signed: &[u8], signature: &[u8]) -> Result<(), String> {
        let name = quoted(&header.alg);
        let algorithm = Algorithm::named(&header.alg)
            .ok_or_else(|| format!("the algorithm {name} is not accepted"))?;
        let mut keys: Vec<&Key> = self
            .keys
            .iter()
            .filter(|key| key.fits(header, &algorithm))
            .collect();
        if keys.len() > 1 {
            keys.retain(|key| key.alg.as_ref().is_none_or(|alg| *alg == header.alg));
        }
        let id = header
            .kid
            .as_deref()
            .map_or("without an id".to_owned(), quoted);
        let key = keys.first().ok_or_else(|| {
            format!("the identity provider has no key {id} for signatures with {name}")
        })?;
        if key.numbers.is_too_short(&algorithm) {
            return Err(format!("the key {id} is too short for {name}"));
        }
        let verified = key.numbers.verify(&algorithm, signed, signature);
        verified.ok_or_else(|| format!("the signature does not match the key {id}"))
    }
}

impl Key {
    fn fits(&self, header: &Header, algorithm: &Algorithm) -> bool {
        let has_type = match (&self.numbers, algorithm) {
            (Numbers::Curve { crv, .. }, Algorithm::Ecdsa(_, curve, _)) => crv == curve,
            (Numbers::Edwards { crv, .. }, Algorithm::EdDsa) => crv == "Ed25519",
            (Numbers::Rsa { .. }, Algorithm::Rsa(_))
            | (Numbers::Shared { .. }, Algorithm::Hmac(_)) => true,
            _ => false,
        };
        let (own, named) = (&self.thumbprints, &header.thumbprints);
        has_type
            && (header.kid.is_none() || header.kid == self.kid)
            && self.usage.as_ref().is_none_or(|usage| usage == "sig")
            && self
                .key_ops
                .as_ref()
                .is_none_or(|all| all.iter().any(|it| it == "verify"))
            && self.has_thumbprint(&own.x5t, &named.x5t, &SHA1_FOR_LEGACY_USE_ONLY)
            && self.has_thumbprint(&own.x5t_s256, &named.x5t_s256, &SHA256)
    }

    /// A thumbprint counts only if both the token and the key have one.
    fn has_thumbprint(
        &self,
        own: &Option<String>,
        named: &Option<String>,
        hash: &'static digest::Algorithm,
    ) -> bool {
        let Some(named) = named else {
            return true;
        };
        let certificate = self.x5c.iter().flatten().next().and_then(|it| decode(it));
        match (own, certificate) {
            (Some(own), _) => own == named,
            (None, Some(der)) => {
                decode(named).as_deref() == Some(digest::digest(hash, &der).as_ref())
            }
            (None, None) => true,
        }
    }
}

impl Numbers {
    /// RFC 7518, sections 3.2 and 3.3.
    fn is_too_short(&self, algorithm: &Algorithm) -> bool {
        match (self, algorithm) {
            (Numbers::Rsa { n, .. }, _) => number(n).is_some_and(|n| n.len() < 2048 / 8),
            (Numbers::Shared { k }, Algorithm::Hmac(algorithm)) => {
                decode(k).is_some_and(|key| key.len() < algorithm.digest_algorithm().output_len())
            }
            _ => false,
        }
    }

    fn verify(&self, algorithm: &Algorithm, signed: &[u8], signature: &[u8]) -> Option<()> {
        let verified = match (self, algorithm) {
            (Numbers::Rsa { n, e }, Algorithm::Rsa(parameters)) => {
                let (n, e) = (number(n)?, number(e)?);
                RsaPublicKeyComponents { n, e }.verify(parameters, signed, signature)
            }
            (Numbers::Curve { x, y, .. }, Algorithm::Ecdsa(algorithm, _, bytes)) => {
                const UNCOMPRESSED: u8 = 4;
                let mut point = vec![UNCOMPRESSED];
                for coordinate in [number(x)?, number(y)?] {
                    point.resize(point.len() + bytes.checked_sub(coordinate.len())?, 0);
                    point.extend(coordinate);
                }
                UnparsedPublicKey::new(*algorithm, point).verify(signed, signature)
            }
            (Numbers::Edwards { x, .. }, Algorithm::EdDsa) => {
                UnparsedPublicKey::new(&signature::ED25519, decode(x)?).verify(signed, signature)
            }
            (Numbers::Shared { k }, Algorithm::Hmac(algorithm)) => {
                hmac::verify(&hmac::Key::new(*algorithm, &decode(k)?), signed, signature)
            }
            _ => return None,
        };
        verified.ok()
    }
}

/// Decodes a number, without zeros in front.
fn number(text: &str) -> Option<Vec<u8>> {
    Some(
        decode(text)?
            .into_iter()
            .skip_while(|byte| *byte == 0)
            .collect(),
    )
}

impl Algorithm {
    fn named(name: &str) -> Option<Algorithm> {
        Some(match name {
            "RS256" => Algorithm::Rsa(&signature::RSA_PKCS1_2048_8192_SHA256),
            "RS384" => Algorithm::Rsa(&signature::RSA_PKCS1_2048_8192_SHA384),
            "RS512" => Algorithm::Rsa(&signature::RSA_PKCS1_2048_8192_SHA512),
            "PS256" => Algorithm::Rsa(&signature::RSA_PSS_2048_8192_SHA256),
            "PS384" => Algorithm::Rsa(&signature::RSA_PSS_2048_8192_SHA384),
            "PS512" => Algorithm::Rsa(&signature::RSA_PSS_2048_8192_SHA512),
            "ES256" => Algorithm::Ecdsa(&signature::ECDSA_P256_SHA256_FIXED, "P-256", 32),
            "ES384" => Algorithm::Ecdsa(&signature::ECDSA_P384_SHA384_FIXED, "P-384", 48),
            "ES512" => Algorithm::Ecdsa(&signature::ECDSA_P521_SHA512_FIXED, "P-521", 66),
            "EdDSA" => Algorithm::EdDsa,
            "HS256" => Algorithm::Hmac(hmac::HMAC_SHA256),
            "HS384" => Algorithm::Hmac(hmac::HMAC_SHA384),
            "HS512" => Algorithm::Hmac(hmac::HMAC_SHA512),
            _ => return None,
        })
    }
}
