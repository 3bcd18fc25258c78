//! PKCS12, the format in which keytool writes new keystores.

use p12_keystore::{Certificate, Pkcs12Archive, PrivateKeyBag, error::Error};
use rustls_pki_types::{CertificateDer, PrivateKeyDer};

use super::{
    Certificates, KeyEntry, WRONG_PASSWORD,
    ber::{self, OCTETS, SEQUENCE, VALUE, element},
};

pub(crate) fn key_entries(
    bytes: &[u8],
    password: &str,
    key_password: Option<&str>,
) -> Result<Vec<KeyEntry>, String> {
    if key_password.is_some_and(|key_password| key_password != password) {
        return Err(
            "in a PKCS12 store, keytool encrypts the key with the store's password: remove \
             ssl.key.password"
                .to_owned(),
        );
    }
    let archive = read(bytes, password)?;
    let entry = |key: &PrivateKeyBag| -> Result<KeyEntry, String> {
        let id = key.local_key_id.as_ref().map(AsRef::as_ref);
        // Some programs link the key and its certificate only by their name, or by their order.
        let own = archive
            .certs
            .iter()
            .find(|own| match (id, &key.friendly_name) {
                (Some(id), _) => own.local_key_id.as_deref() == Some(id),
                (None, Some(name)) => own.friendly_name.as_ref() == Some(name),
                (None, None) => true,
            });
        let own = own.ok_or("it has no certificate for the private key")?;
        let key = PrivateKeyDer::try_from(key.key.as_der().to_vec())?;
        let chain = chain(&own.cert, &archive);
        Ok(KeyEntry { key, chain })
    };
    archive.keys.iter().map(entry).collect()
}

/// The certificates of keys are trusted, too, but no others without Java's mark. A store that is not encrypted can be
/// read without a password. Then damage is not noticed.
pub(super) fn trusted_certificates(
    bytes: &[u8],
    password: Option<&str>,
) -> Result<Certificates, String> {
    let archive = match password {
        Some(password) => read(bytes, password)?,
        None => read(&ber::without_mac(bytes).ok_or(DAMAGED)?, "").map_err(|error| match error
            .as_str()
        {
            WRONG_PASSWORD => "it is encrypted: set ssl.truststore.password".to_owned(),
            _ => error,
        })?,
    };
    let certificates = archive.certs.into_iter();
    let trusted = certificates.filter(|bag| bag.trusted || bag.local_key_id.is_some());
    Ok(trusted.map(|bag| der(&bag.cert)).collect())
}

/// Decrypts a private key from a PEM file. It is encrypted like those in a store, so this reads a store that has
/// nothing but this key.
pub(crate) fn decrypt_key(
    encrypted: &[u8],
    password: &str,
) -> Result<PrivateKeyDer<'static>, String> {
    /// `pkcs8ShroudedKeyBag` and `data` (RFC 7292).
    const KEY: &[u8] = b"\x06\x0b\x2a\x86\x48\x86\xf7\x0d\x01\x0c\x0a\x01\x02";
    const DATA: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07\x01";
    const VERSION: &[u8] = b"\x02\x01\x03";
    let data = |content: &[u8]| {
        let value = element(VALUE, &[&element(OCTETS, &[content])]);
        element(SEQUENCE, &[DATA, &value])
    };
    let key = element(SEQUENCE, &[KEY, &element(VALUE, &[encrypted])]);
    let keys = data(&element(SEQUENCE, &[&key]));
    let store = element(SEQUENCE, &[VERSION, &data(&element(SEQUENCE, &[&keys]))]);
    let keys = read(&store, password)?.keys;
    let key = keys.first().ok_or(WRONG_PASSWORD)?;
    Ok(PrivateKeyDer::try_from(key.key.as_der().to_vec())?)
}

const DAMAGED: &str = "the file is damaged or is not a keystore";

/// The library reads only DER. It checks the MAC before it parses the content, and the MAC covers the content as it was
/// written. So a store in BER is converted in two steps.
fn read(bytes: &[u8], password: &str) -> Result<Pkcs12Archive, String> {
    let mut read = Pkcs12Archive::from_pkcs12(bytes, password);
    for convert in [ber::to_der, ber::without_mac] {
        if matches!(read, Err(Error::DerError(_)))
            && let Some(converted) = convert(bytes).filter(|_| ber::is_open(bytes))
        {
            read = Pkcs12Archive::from_pkcs12(&converted, password);
        }
    }
    read.map_err(|error| match error {
        Error::MacError(_) | Error::Pkcs5Error(_) | Error::UnpadError => WRONG_PASSWORD.to_owned(),
        Error::DerError(_) | Error::InvalidPrivateKey if is_encrypted_without_mac(bytes) => {
            WRONG_PASSWORD.to_owned()
        }
        Error::DerError(_) => DAMAGED.to_owned(),
        Error::UnsupportedEncryptionScheme => {
            "it is encrypted with a cipher that kraftd does not support, such as RC2 with 128 \
             bits, RC4 or DES. Write it again with keytool -importkeystore or openssl pkcs8 -topk8"
                .to_owned()
        }
        other => other.to_string(),
    })
}

/// Whether only the padding of the decrypted content shows a wrong password. One in 256 wrong passwords passes that
/// check, so this tries several.
fn is_encrypted_without_mac(bytes: &[u8]) -> bool {
    ["1", "2", "3", "4"].into_iter().any(|password| {
        let read = Pkcs12Archive::from_pkcs12(bytes, password);
        matches!(read, Err(Error::Pkcs5Error(_) | Error::UnpadError))
    })
}

/// Returns a certificate with those of its authorities, as far as the store has them.
fn chain(own: &Certificate, archive: &Pkcs12Archive) -> Certificates {
    let mut chain = vec![own];
    while let Some(last) = chain.last()
        && last.issuer() != last.subject()
        && let Some(issuer) = archive
            .certs
            .iter()
            .find(|it| it.cert.subject() == last.issuer())
        && !chain.contains(&&issuer.cert)
    {
        chain.push(&issuer.cert);
    }
    chain.into_iter().map(der).collect()
}

fn der(certificate: &Certificate) -> CertificateDer<'static> {
    certificate.as_der().to_vec().into()
}
