//! Reads keystores that are damaged or cut short at each of their bytes.

use std::fs;

use kraftd::security::keystore::{StoreType, trusted_certificates};
use testing::repository;

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn corrupt_stores_cause_no_panic() {
    for name in ["node.jks", "trust.jks", "trust.p12"] {
        let bytes = fs::read(repository("tests/certificates").join(name)).expect("a store");
        for at in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[at] ^= 0xff;
            let _any = trusted_certificates(&damaged, StoreType::Java, None);
            let _any = trusted_certificates(&damaged[..at], StoreType::Java, None);
        }
    }
}
