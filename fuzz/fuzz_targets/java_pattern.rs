//! Reads the first line as `ssl.principal.mapping.rules`, which has Java's patterns, and applies it to the rest.
#![no_main]

use kraftd::security::PrincipalMapping;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|text: &str| {
    let (rules, name) = text.split_once('\n').unwrap_or((text, "CN=node"));
    let _principal = PrincipalMapping::parse(rules).map(|it| it.apply(name));
});
