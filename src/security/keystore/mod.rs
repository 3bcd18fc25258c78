//! The stores of keys and certificates that Java and OpenSSL write: JKS, PKCS12 and PEM.

mod ber;
mod jks;
mod pem;
mod pkcs12;

use rustls_pki_types::{CertificateDer, PrivateKeyDer};

/// `ssl.keystore.type` and `ssl.truststore.type`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreType {
    /// JKS and PKCS12. The file shows which of them it is. Java does not mind either if the type names the other one.
    Java,
    Pem,
}

pub type Certificates = Vec<CertificateDer<'static>>;

/// A private key, and the certificates that other nodes need to trust it. That of the key itself comes first.
#[derive(Debug)]
pub struct KeyEntry {
    pub key: PrivateKeyDer<'static>,
    pub chain: Certificates,
}

/// The errors of all formats for a wrong password. Some formats cannot tell it from a damaged file.
const WRONG_PASSWORD: &str = "the password is wrong, or the file is damaged";

/// Returns the private key of a keystore. It must have exactly one.
pub fn key_entry(
    bytes: &[u8],
    store_type: StoreType,
    password: &str,
    key_password: Option<&str>,
) -> Result<KeyEntry, String> {
    let mut entries = match store_type {
        StoreType::Pem => return pem::key_entry(bytes, key_password),
        StoreType::Java if jks::is_jks(bytes) => jks::key_entries(bytes, password, key_password)?,
        StoreType::Java => pkcs12::key_entries(bytes, password, key_password)?,
    };
    match (entries.pop(), entries.len()) {
        (Some(entry), 0) => Ok(entry),
        (None, _) => Err("it has no private key".to_owned()),
        (Some(_), others) => Err(format!(
            "it has {} private keys, but a node uses only one: delete the others",
            others + 1
        )),
    }
}

/// Returns the certificates that a truststore declares as trusted. There is at least one.
pub fn trusted_certificates(
    bytes: &[u8],
    store_type: StoreType,
    password: Option<&str>,
) -> Result<Certificates, String> {
    let trusted = match store_type {
        StoreType::Pem => pem::certificates(bytes)?,
        StoreType::Java if jks::is_jks(bytes) => jks::trusted_certificates(bytes, password)?,
        StoreType::Java => pkcs12::trusted_certificates(bytes, password)?,
    };
    match trusted.is_empty() {
        false => Ok(trusted),
        true => Err(
            "it has no trusted certificate. Add one with keytool -importcert. Java, too, trusts \
             no certificate in a file that openssl pkcs12 has written"
                .to_owned(),
        ),
    }
}

#[cfg(test)]
mod tests {
    use aws_lc_rs::signature::{ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair};

    use super::*;

    /// Reads a file that `make.sh` has written.
    macro_rules! store {
        ($name:literal) => {
            include_bytes!(concat!("../../../tests/certificates/", $name)).as_slice()
        };
    }

    const PASSWORD: &str = "secret";

    fn key(bytes: &[u8], store_type: StoreType, key_password: Option<&str>) -> KeyEntry {
        key_entry(bytes, store_type, PASSWORD, key_password).expect("a key")
    }

    #[test]
    fn the_same_key_and_chain_are_read_from_every_format() {
        let expected = key(store!("node.pem"), StoreType::Pem, None);
        assert_eq!(expected.chain.len(), 2);
        for bytes in [
            store!("node.jks"),
            store!("node.p12"),
            store!("node.legacy.p12"),
            store!("node.ber.p12"),
            store!("node.openssl.p12"),
            store!("node.openssl-legacy.p12"),
        ] {
            for key_password in [None, Some(PASSWORD)] {
                let found = key(bytes, StoreType::Java, key_password);
                assert_eq!(found.chain, expected.chain);
            }
        }
        for bytes in [
            store!("node.aes-256-cbc.pem"),
            store!("node.PBE-SHA1-3DES.pem"),
        ] {
            let found = key(bytes, StoreType::Pem, Some(PASSWORD));
            assert_eq!(found.chain[..], expected.chain[..1]);
            assert_eq!(found.key, expected.key);
        }
    }

    #[test]
    fn the_key_of_every_store_can_be_used() {
        for bytes in [
            store!("node.jks"),
            store!("node.p12"),
            store!("node.keytool.p12"),
        ] {
            let key = key(bytes, StoreType::Java, None).key;
            let usable =
                EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_ASN1_SIGNING, key.secret_der());
            assert!(usable.is_ok(), "{usable:?}");
        }
    }

    /// One in 256 wrong passwords yields a valid padding.
    #[test]
    fn every_wrong_password_is_called_wrong() {
        for password in (0..3_000).map(|it| it.to_string()) {
            let password = Some(password.as_str());
            let errors = [
                trusted_certificates(store!("trust.weak.p12"), StoreType::Java, password).err(),
                key_entry(store!("node.weak.pem"), StoreType::Pem, "", password).err(),
            ];
            for error in errors.map(Option::unwrap_or_default) {
                assert!(error.contains(WRONG_PASSWORD), "{password:?}: {error}");
            }
        }
    }

    #[test]
    fn a_keystore_may_also_contain_the_authority() {
        let store = store!("node.keytool.p12");
        assert_eq!(key(store, StoreType::Java, None).chain.len(), 2);
        let trusted = trusted_certificates(store, StoreType::Java, Some(PASSWORD));
        // Java also trusts the certificates of keys.
        assert_eq!(trusted.expect("certificates").len(), 2);
    }

    #[test]
    fn the_same_trusted_certificate_is_read_from_every_format() {
        let expected = trusted_certificates(store!("authority.pem"), StoreType::Pem, None);
        for bytes in [
            store!("trust.jks"),
            store!("trust.p12"),
            store!("trust.legacy.p12"),
        ] {
            let found = trusted_certificates(bytes, StoreType::Java, Some(PASSWORD));
            assert_eq!(found, expected);
        }
        for bytes in [store!("trust.jks"), store!("trust.open.p12")] {
            let unchecked = trusted_certificates(bytes, StoreType::Java, None);
            assert_eq!(unchecked, expected);
        }
        let encrypted = trusted_certificates(store!("trust.p12"), StoreType::Java, None);
        let refusal = encrypted.expect_err("a password is missing");
        assert!(refusal.contains("ssl.truststore.password"), "{refusal}");
    }

    #[test]
    fn keystore_errors_name_their_cause() {
        let wrong = |bytes, store_type, password, key_password| {
            key_entry(bytes, store_type, password, key_password).expect_err("no key")
        };
        for bytes in [
            store!("node.jks"),
            store!("node.p12"),
            store!("node.legacy.p12"),
            store!("node.ber.p12"),
        ] {
            assert_eq!(wrong(bytes, StoreType::Java, "other", None), WRONG_PASSWORD);
            let cut = &bytes[..bytes.len() - 1];
            wrong(cut, StoreType::Java, PASSWORD, None);
        }
        let encrypted = store!("node.aes-256-cbc.pem");
        let missing = wrong(encrypted, StoreType::Pem, "", None);
        assert!(missing.contains("ssl.key.password"), "{missing}");
        assert_eq!(
            wrong(encrypted, StoreType::Pem, "", Some("other")),
            WRONG_PASSWORD
        );
        let no_key = wrong(store!("trust.jks"), StoreType::Java, PASSWORD, None);
        assert_eq!(no_key, "it has no private key");
        wrong(b"", StoreType::Java, PASSWORD, None);
        wrong(b"nothing", StoreType::Pem, PASSWORD, None);
    }
}
