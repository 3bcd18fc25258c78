//! Signs the tokens of OAUTHBEARER, as an identity provider does.

use aws_lc_rs::{
    hmac,
    rand::SystemRandom,
    signature::{self, EcdsaKeyPair, Ed25519KeyPair, KeyPair},
};
use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD};
use serde_json::{Value, json};

use crate::issuer::Issuer;

pub fn encode(bytes: impl AsRef<[u8]>) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(bytes)
}

/// A key of the provider.
pub struct Signer {
    /// The public part, as a JSON Web Key.
    pub public: Value,
    private: Private,
}

enum Private {
    Curve(EcdsaKeyPair),
    Edwards(Ed25519KeyPair),
    /// The key is a file of OpenSSL.
    Rsa(Issuer),
    Shared(Vec<u8>),
}

impl Signer {
    /// `curve` is P-256, P-384 or P-521.
    pub fn on_curve(id: &str, curve: &str) -> Signer {
        let pair = EcdsaKeyPair::generate(match curve {
            "P-256" => &signature::ECDSA_P256_SHA256_FIXED_SIGNING,
            "P-384" => &signature::ECDSA_P384_SHA384_FIXED_SIGNING,
            _ => &signature::ECDSA_P521_SHA512_FIXED_SIGNING,
        });
        let pair = pair.expect("a key");
        let point = &pair.public_key().as_ref()[1..];
        let (x, y) = point.split_at(point.len() / 2);
        Signer {
            public: json!({"kty": "EC", "kid": id, "crv": curve, "x": encode(x), "y": encode(y)}),
            private: Private::Curve(pair),
        }
    }

    pub fn edwards(id: &str) -> Signer {
        let pair = Ed25519KeyPair::generate().expect("a key");
        Signer {
            public: json!({"kty": "OKP", "kid": id, "crv": "Ed25519", "x": encode(pair.public_key())}),
            private: Private::Edwards(pair),
        }
    }

    pub fn rsa(id: &str, bits: usize) -> Signer {
        let folder = Issuer::with_authority();
        let said = folder.shell(&format!(
            "openssl genrsa -out key {bits}; openssl rsa -in key -noout -modulus"
        ));
        let (_, digits) = said.trim().rsplit_once('=').expect("a modulus");
        let byte = |at| u8::from_str_radix(&digits[at..at + 2], 16).expect("a byte");
        let modulus: Vec<u8> = (0..digits.len()).step_by(2).map(byte).collect();
        Signer {
            public: json!({"kty": "RSA", "kid": id, "e": "AQAB", "n": encode(modulus)}),
            private: Private::Rsa(folder),
        }
    }

    pub fn shared(id: &str, secret: &[u8]) -> Signer {
        Signer {
            public: json!({"kty": "oct", "kid": id, "k": encode(secret)}),
            private: Private::Shared(secret.to_vec()),
        }
    }

    /// Returns a token that names this key.
    pub fn token(&self, algorithm: &str, claims: &Value) -> String {
        let header = json!({"alg": algorithm, "kid": self.public["kid"]});
        self.sign(&header, &claims.to_string())
    }

    pub fn sign(&self, header: &Value, claims: &str) -> String {
        let signed = format!("{}.{}", encode(header.to_string()), encode(claims));
        let bytes = signed.as_bytes();
        let signature = match &self.private {
            Private::Curve(pair) => {
                encode(pair.sign(&SystemRandom::new(), bytes).expect("a signature"))
            }
            Private::Edwards(pair) => encode(pair.sign(bytes)),
            Private::Shared(secret) => encode(hmac::sign(
                &hmac::Key::new(hmac::HMAC_SHA256, secret),
                bytes,
            )),
            Private::Rsa(folder) => {
                let (kind, bits) = header["alg"].as_str().expect("an algorithm").split_at(2);
                let padding = match kind {
                    "PS" => "-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:digest",
                    _ => "",
                };
                folder.write("signed", &signed);
                folder.shell(&format!(
                    "openssl dgst -sha{bits} -sign key {padding} -out signature signed"
                ));
                encode(std::fs::read(folder.path("signature")).expect("a signature"))
            }
        };
        format!("{signed}.{signature}")
    }
}
