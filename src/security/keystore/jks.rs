//! JKS, the older format of Java's keystores (`sun.security.provider.JavaKeyStore`).

use bytes::Bytes;
use kraftd_protocol::wire::{self, Malformed, Reader};
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use sha1::{Digest, Sha1};
use x509_parser::asn1_rs::{Any, FromDer, OctetString, Sequence};

use super::{Certificates, KeyEntry, WRONG_PASSWORD};

const MAGIC: [u8; 4] = [0xfe, 0xed, 0xfe, 0xed];
/// The length of a SHA-1 digest, and of the salt of a key.
const DIGEST: usize = 20;

enum Entry {
    Key {
        encrypted: Vec<u8>,
        chain: Certificates,
    },
    Trusted(CertificateDer<'static>),
}

pub(crate) fn is_jks(bytes: &[u8]) -> bool {
    bytes.starts_with(&MAGIC)
}

pub(crate) fn key_entries(
    bytes: &[u8],
    password: &str,
    key_password: Option<&str>,
) -> Result<Vec<KeyEntry>, String> {
    let keys = entries(bytes, Some(password))?.into_iter();
    let keys = keys.filter_map(|entry| match entry {
        Entry::Key { encrypted, chain } => Some((encrypted, chain)),
        Entry::Trusted(_) => None,
    });
    let decrypt = |(encrypted, chain): (Vec<u8>, Certificates)| -> Result<KeyEntry, String> {
        let key = decrypt(&encrypted, key_password.unwrap_or(password));
        let key = key.ok_or("ssl.key.password is wrong, or the key is damaged")?;
        let key = PrivateKeyDer::try_from(key)?;
        Ok(KeyEntry { key, chain })
    };
    keys.map(decrypt).collect()
}

/// The certificates of keys are trusted, too. Without a password, damage is not noticed.
pub(super) fn trusted_certificates(
    bytes: &[u8],
    password: Option<&str>,
) -> Result<Certificates, String> {
    let entries = entries(bytes, password)?.into_iter();
    let trusted = entries.filter_map(|entry| match entry {
        Entry::Key { chain, .. } => chain.into_iter().next(),
        Entry::Trusted(certificate) => Some(certificate),
    });
    Ok(trusted.collect())
}

fn entries(bytes: &[u8], password: Option<&str>) -> Result<Vec<Entry>, String> {
    let damaged = |error: Malformed| format!("the file is damaged: {error}");
    let Some((content, digest)) = bytes.split_last_chunk::<DIGEST>() else {
        return Err(damaged(Malformed::new("it is too short")));
    };
    if let Some(password) = password {
        const WHITENER: &[u8] = b"Mighty Aphrodite";
        if sha1(&[&utf_16(password), WHITENER, content]) != *digest {
            return Err(WRONG_PASSWORD.to_owned());
        }
    }
    read_entries(&Bytes::copy_from_slice(content)).map_err(damaged)
}

fn read_entries(content: &Bytes) -> wire::Result<Vec<Entry>> {
    let mut reader = Reader::new(content);
    let (_magic, version, count) = (reader.i32()?, reader.i32()?, reader.i32()?);
    let mut entries = Vec::new();
    for _ in 0..count {
        let kind = reader.i32()?;
        let _alias = short_block(&mut reader)?;
        let _created_ms = reader.i64()?;
        entries.push(match kind {
            1 => {
                let encrypted = block(&mut reader)?.to_vec();
                let length = reader.i32()?;
                let chain = (0..length).map(|_| certificate(&mut reader, version));
                let chain = chain.collect::<wire::Result<_>>()?;
                Entry::Key { encrypted, chain }
            }
            2 => Entry::Trusted(certificate(&mut reader, version)?),
            other => {
                return Err(Malformed::new(format!(
                    "an entry has the unknown type {other}"
                )));
            }
        });
    }
    Ok(entries)
}

fn certificate(reader: &mut Reader, version: i32) -> wire::Result<CertificateDer<'static>> {
    if version > 1 {
        let _type = short_block(reader)?;
    }
    Ok(block(reader)?.to_vec().into())
}

fn block<'a>(reader: &mut Reader<'a>) -> wire::Result<&'a [u8]> {
    let length = reader.i32()?;
    reader.take(usize::try_from(length).unwrap_or(usize::MAX))
}

fn short_block<'a>(reader: &mut Reader<'a>) -> wire::Result<&'a [u8]> {
    let length = reader.i16()? as u16;
    reader.take(length.into())
}

/// Decrypts a private key (`sun.security.provider.KeyProtector`). Returns `None` if the password is wrong.
fn decrypt(encrypted: &[u8], password: &str) -> Option<Vec<u8>> {
    let (_, info) = Sequence::from_der(encrypted).ok()?;
    let (data, _algorithm) = Any::from_der(&info.content).ok()?;
    let (_, data) = OctetString::from_der(data).ok()?;
    let (salt, data) = data.as_ref().split_first_chunk::<DIGEST>()?;
    let (hidden, digest) = data.split_last_chunk::<DIGEST>()?;
    let password = utf_16(password);
    let (mut key, mut mask) = (Vec::with_capacity(hidden.len()), *salt);
    for part in hidden.chunks(DIGEST) {
        mask = sha1(&[&password, &mask]);
        key.extend(part.iter().zip(mask).map(|(byte, mask)| byte ^ mask));
    }
    (sha1(&[&password, &key]) == *digest).then_some(key)
}

fn sha1(parts: &[&[u8]]) -> [u8; DIGEST] {
    let mut digest = Sha1::new();
    parts.iter().for_each(|part| digest.update(part));
    digest.finalize().into()
}

fn utf_16(password: &str) -> Vec<u8> {
    password.encode_utf16().flat_map(u16::to_be_bytes).collect()
}
