//! Reads any bytes as a keystore and as a truststore, of each type.
#![no_main]

use kraftd::security::keystore::{self, StoreType};
use libfuzzer_sys::fuzz_target;

/// That of the stores in tests/certificates, which are the first inputs.
const PASSWORD: &str = "secret";

fuzz_target!(|bytes: &[u8]| {
    for kind in [StoreType::Java, StoreType::Pem] {
        let _refused = keystore::key_entry(bytes, kind, PASSWORD, Some(PASSWORD));
        // Without a password, no checksum keeps changed bytes from the parser.
        for password in [Some(PASSWORD), None] {
            let _refused = keystore::trusted_certificates(bytes, kind, password);
        }
    }
});
