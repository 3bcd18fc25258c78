//! Decrypts the passwords in dynamic settings (`EncryptingPasswordEncoder`). KRaft stores them as plain text.

use std::{collections::BTreeMap, num::NonZeroU32};

use aws_lc_rs::{
    aead::{self, Aad, LessSafeKey, Nonce, UnboundKey},
    cipher::{self, DecryptionContext, PaddedBlockDecryptingKey, UnboundCipherKey},
    pbkdf2,
};
use base64::{Engine, prelude::BASE64_STANDARD};
use kraftd_security::Secret;

/// Kafka 3.9 encrypts the values of all keys that end like these.
const KEYS: [&str; 7] = [
    "sasl.jaas.config",
    "ssl.key.password",
    "ssl.keystore.certificate.chain",
    "ssl.keystore.key",
    "ssl.keystore.password",
    "ssl.truststore.certificates",
    "ssl.truststore.password",
];
/// Kafka's default is 4,096.
const MAX_ITERATIONS: u32 = 2_000_000;

pub(crate) fn is_encrypted(key: &str) -> bool {
    KEYS.iter().any(|end| key.ends_with(end))
}

/// Tries each secret. The error says why none has worked.
pub(super) fn decrypt(value: &str, secrets: &[Secret]) -> Result<String, &'static str> {
    let encrypted = Encrypted::parse(value)
        .ok_or("it is not encrypted with PBKDF2 and with AES in CBC or GCM mode")?;
    let plain = secrets.iter().find_map(|secret| encrypted.open(secret));
    plain.ok_or("no file has the right secret")
}

struct Encrypted {
    derivation: pbkdf2::Algorithm,
    iterations: NonZeroU32,
    salt: Vec<u8>,
    key_bytes: usize,
    algorithms: (&'static cipher::Algorithm, &'static aead::Algorithm),
    is_gcm: bool,
    iv: Vec<u8>,
    data: Vec<u8>,
    /// In UTF-16 units.
    length: usize,
}

impl Encrypted {
    fn parse(value: &str) -> Option<Encrypted> {
        let fields: BTreeMap<&str, &str> = value
            .split(',')
            .filter_map(|it| it.split_once(':'))
            .collect();
        let bytes = |name| BASE64_STANDARD.decode(fields.get(name)?).ok();
        let number = |name| fields.get(name)?.parse::<u32>().ok();
        let key_bytes = number("keyLength")? as usize / 8;
        Some(Encrypted {
            derivation: match fields.get("keyFactoryAlgorithm")?.to_uppercase().as_str() {
                "PBKDF2WITHHMACSHA1" => pbkdf2::PBKDF2_HMAC_SHA1,
                "PBKDF2WITHHMACSHA256" => pbkdf2::PBKDF2_HMAC_SHA256,
                "PBKDF2WITHHMACSHA384" => pbkdf2::PBKDF2_HMAC_SHA384,
                "PBKDF2WITHHMACSHA512" => pbkdf2::PBKDF2_HMAC_SHA512,
                _ => return None,
            },
            iterations: NonZeroU32::new(number("iterations").filter(|it| *it <= MAX_ITERATIONS)?)?,
            salt: bytes("salt")?,
            key_bytes,
            algorithms: match key_bytes {
                16 => (&cipher::AES_128, &aead::AES_128_GCM),
                24 => (&cipher::AES_192, &aead::AES_192_GCM),
                32 => (&cipher::AES_256, &aead::AES_256_GCM),
                _ => return None,
            },
            is_gcm: match fields.get("cipherAlgorithm")?.to_uppercase().as_str() {
                "AES/CBC/PKCS5PADDING" => false,
                "AES/GCM/NOPADDING" => true,
                _ => return None,
            },
            iv: bytes("initializationVector")?,
            data: bytes("encryptedPassword")?,
            length: number("passwordLength")? as usize,
        })
    }

    fn open(&self, secret: &Secret) -> Option<String> {
        let (mut key, mut data) = (vec![0; self.key_bytes], self.data.clone());
        pbkdf2::derive(
            self.derivation,
            self.iterations,
            &self.salt,
            secret.reveal().as_bytes(),
            &mut key,
        );
        let plain = if self.is_gcm {
            let key = LessSafeKey::new(UnboundKey::new(self.algorithms.1, &key).ok()?);
            key.open_in_place(
                Nonce::try_assume_unique_for_key(&self.iv).ok()?,
                Aad::empty(),
                &mut data,
            )
        } else {
            let key = UnboundCipherKey::new(self.algorithms.0, &key).ok()?;
            let iv = DecryptionContext::Iv128(self.iv.as_slice().try_into().ok()?);
            PaddedBlockDecryptingKey::cbc_pkcs7(key)
                .ok()?
                .decrypt(&mut data, iv)
        };
        // With CBC, a wrong key sometimes yields a valid padding.
        let plain = str::from_utf8(plain.ok()?).ok()?;
        (plain.encode_utf16().count() == self.length).then(|| plain.to_owned())
    }
}
