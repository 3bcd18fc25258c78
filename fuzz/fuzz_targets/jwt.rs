//! Checks any text as a token and as a set of keys. It is also signed as the claims of a token, so that these are read.
#![no_main]

use kraftd::security::sasl::{
    jwt::{Signed, Validator},
    key_set::KeySet,
};
use libfuzzer_sys::fuzz_target;
use serde_json::json;
use testing::tokens::Signer;

fuzz_target!(|text: &str| {
    let signer = Signer::shared("key", &[7; 32]);
    let keys = json!({"keys": [signer.public]}).to_string();
    let keys = KeySet::parse(keys.as_bytes()).expect("a set of keys");
    let validator = Validator::Signed(Signed {
        expected_audience: Some(vec!["kafka".to_owned()]),
        expected_issuer: Some("idp".to_owned()),
        clock_skew_ms: 30_000,
        scope_claim_name: "scope".to_owned(),
        sub_claim_name: "sub".to_owned(),
    });
    let accepts = |token, keys| validator.check(token, keys, 1_000_000).is_ok();
    assert!(!accepts(text, &keys), "a token needs no key");
    let signed = signer.sign(&json!({"alg": "HS256", "kid": "key"}), text);
    accepts(&signed, &keys);
    if let Ok(others) = &KeySet::parse(text.as_bytes()) {
        let _refused = validator.check(&signed, others, 0);
    }
});
