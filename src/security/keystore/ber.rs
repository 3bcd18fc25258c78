//! Converts a PKCS12 store from BER to DER. Bouncy Castle and NSS write BER: they leave lengths open, and cut strings
//! into parts.

use x509_parser::asn1_rs::{Any, FromBer};

pub(crate) const OCTETS: u8 = 0x04;
pub(crate) const SEQUENCE: u8 = 0x30;
/// The tag of the content of a `ContentInfo`.
pub(super) const VALUE: u8 = 0xa0;
/// The bit of a tag which says that an element consists of others.
const CONSTRUCTED: u8 = 0x20;

/// Stores nest about ten levels deep.
const MAX_DEPTH: usize = 32;

/// Returns whether a store leaves its length open.
pub(super) fn is_open(store: &[u8]) -> bool {
    store.starts_with(&[SEQUENCE, 0x80])
}

/// Converts an element, but not what its strings contain.
pub(crate) fn to_der(bytes: &[u8]) -> Option<Vec<u8>> {
    let (tag, content) = *parts(bytes)?.first()?;
    convert(tag, content, MAX_DEPTH)
}

/// Converts a store with its content, and leaves out the MAC.
pub(crate) fn without_mac(store: &[u8]) -> Option<Vec<u8>> {
    let store = to_der(store)?;
    let first = |bytes| Some(parts(bytes)?.first()?.1);
    let [(version_tag, version), (_, safe), ..] = parts(first(&store)?)?[..] else {
        return None;
    };
    let [(type_tag, content_type), (VALUE, value)] = parts(safe)?[..] else {
        return None;
    };
    let value = element(VALUE, &[&element(OCTETS, &[&to_der(first(value)?)?])]);
    let safe = element(SEQUENCE, &[&element(type_tag, &[content_type]), &value]);
    Some(element(
        SEQUENCE,
        &[&element(version_tag, &[version]), &safe],
    ))
}

/// Returns an element in DER.
pub(super) fn element(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let content = parts.concat();
    let length = content.len().to_be_bytes();
    let length = &length[length.iter().take_while(|byte| **byte == 0).count()..];
    let long = [0x80 | length.len() as u8];
    let head: &[&[u8]] = match content.len() < 0x80 {
        true => &[&[tag], &[content.len() as u8]],
        false => &[&[tag], &long, length],
    };
    [head.concat(), content].concat()
}

fn convert(tag: u8, content: &[u8], depth: usize) -> Option<Vec<u8>> {
    if tag & CONSTRUCTED == 0 {
        return Some(element(tag, &[content]));
    }
    let mut converted = Vec::new();
    for (at, (tag, content)) in parts(content)?.into_iter().enumerate() {
        // The third field of `EncryptedContentInfo` is a string with a tag of its own.
        let is_cut = tag == OCTETS | CONSTRUCTED || tag == VALUE && at == 2;
        converted.extend(match is_cut {
            true => {
                let pieces: Vec<&[u8]> = parts(content)?
                    .into_iter()
                    .map(|(_, piece)| piece)
                    .collect();
                element(tag & !CONSTRUCTED, &pieces)
            }
            false => convert(tag, content, depth.checked_sub(1)?)?,
        });
    }
    Some(element(tag, &[&converted]))
}

/// Returns the tag and the content of each element in a row.
fn parts(mut bytes: &[u8]) -> Option<Vec<(u8, &[u8])>> {
    let mut parts = Vec::new();
    while let Some(tag) = bytes.first() {
        let (rest, part) = Any::from_ber(bytes).ok()?;
        parts.push((*tag, part.data));
        bytes = rest;
    }
    Some(parts)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_store_is_converted_without_a_panic() {
        let store = include_bytes!("../../../tests/certificates/node.ber.p12");
        assert!(without_mac(store).is_some());
        for at in 0..store.len() {
            let mut damaged = store.to_vec();
            damaged[at] ^= 0xff;
            let _any = without_mac(&damaged);
            assert_eq!(without_mac(&store[..at]), None);
        }
    }
}
