//! PEM, as OpenSSL writes it.

use base64::{Engine, prelude::BASE64_STANDARD};
use rustls_pki_types::PrivateKeyDer;

use super::{Certificates, KeyEntry, pkcs12};

struct Section {
    /// What it contains, for example `CERTIFICATE`.
    label: String,
    content: Vec<u8>,
}

pub(super) fn key_entry(bytes: &[u8], key_password: Option<&str>) -> Result<KeyEntry, String> {
    let mut keys = sections(bytes)?;
    keys.retain(|section| section.label.ends_with("PRIVATE KEY"));
    let [Section { label, content }] = &keys[..] else {
        return Err(format!("it has {} private keys instead of one", keys.len()));
    };
    let key = match (label.as_str(), key_password) {
        ("ENCRYPTED PRIVATE KEY", None) => {
            return Err("the private key is encrypted: set ssl.key.password".to_owned());
        }
        ("ENCRYPTED PRIVATE KEY", Some(password)) => pkcs12::decrypt_key(content, password)?,
        _ => PrivateKeyDer::try_from(content.clone())?,
    };
    let chain = certificates(bytes)?;
    match chain.is_empty() {
        false => Ok(KeyEntry { key, chain }),
        true => Err("it has a private key but no certificate".to_owned()),
    }
}

pub(super) fn certificates(bytes: &[u8]) -> Result<Certificates, String> {
    let sections = sections(bytes)?.into_iter();
    let certificates = sections.filter(|section| section.label.ends_with("CERTIFICATE"));
    Ok(certificates.map(|section| section.content.into()).collect())
}

/// Returns all sections. In a properties file, a section may be on a single line, with blanks instead of line breaks.
fn sections(bytes: &[u8]) -> Result<Vec<Section>, String> {
    let text = String::from_utf8_lossy(bytes);
    let sections = text.split("-----BEGIN ").skip(1).map(|text| {
        let (label, text) = text.split_once("-----")?;
        let (content, _) = text.split_once("-----END ")?;
        let content: String = content.split_whitespace().collect();
        Some(Section {
            label: label.to_owned(),
            content: BASE64_STANDARD.decode(content).ok()?,
        })
    });
    let sections: Option<Vec<Section>> = sections.collect();
    sections.ok_or_else(|| "a PEM section is damaged or has no END line".to_owned())
}
