//! Reads any text as `sasl.jaas.config`, and as a JAAS file.
#![no_main]

use kraftd::config::jaas;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|text: &str| {
    let _refused = jaas::parse(text);
    let _refused = jaas::parse_file(text, &[("user".to_owned(), "${user}".to_owned())].into());
});
