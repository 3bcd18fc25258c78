//! `kafka-storage.sh format --add-scram`: creates a SCRAM credential for the first records of a cluster
//! (`org.apache.kafka.metadata.storage.ScramParser`; RFC 5802).

use std::collections::BTreeMap;

use base64::{
    Engine, alphabet,
    engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig},
};
use kraftd::{
    failure::{Outcome, fail},
    protocol::records::UserScramCredentialRecord,
    security::scram::{MAX_ITERATIONS, MIN_ITERATIONS, Mechanism},
};

use super::random_uuid;

const DEFAULT_ITERATIONS: i32 = MIN_ITERATIONS;

/// Accepts the same input as Java's `Base64.getDecoder`: with or without padding, and with any trailing bits.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true),
);

/// Parses `SCRAM-SHA-256=[name=alice,password=secret]`, which may also contain `iterations`, `salt` and
/// `saltedpassword`. Error messages are Kafka's, except that possible secrets are hidden.
pub fn parse(argument: &str) -> Outcome<UserScramCredentialRecord> {
    let argument = argument.trim();
    let (name, config) = argument.split_once('=').ok_or_else(|| {
        let shown = without_secrets(argument);
        format!("Failed to find equals sign in SCRAM argument '{shown}'")
    })?;
    let mechanism = Mechanism::named(name).ok_or_else(|| {
        let shown = without_secrets(name);
        format!("The add-scram mechanism {shown} is not supported.")
    })?;
    let config = config
        .strip_prefix('[')
        .ok_or("Expected configuration string to start with [")?;
    let config = config
        .strip_suffix(']')
        .ok_or("Expected configuration string to end with ]")?;
    record(mechanism, components(config)?)
}

/// Keeps the name of the mechanism, and hides the text after it.
fn without_secrets(text: &str) -> String {
    let is_of_name = |c: char| c.is_ascii_alphanumeric() || c == '-';
    match text.split_once(|c| !is_of_name(c)) {
        Some((name, _)) => format!("{name}[hidden]"),
        None => text.to_owned(),
    }
}

/// The keys that a credential may contain.
const KEYS: [&str; 5] = ["name", "password", "salt", "saltedpassword", "iterations"];

fn components(config: &str) -> Outcome<BTreeMap<&str, &str>> {
    let component = |text| {
        let (key, value) = str::split_once(text, '=').ok_or_else(|| {
            // This may be part of a password that contains a comma.
            let shown = KEYS.iter().find(|key| **key == text).unwrap_or(&"[hidden]");
            format!("No equals sign found in SCRAM component: {shown}")
        })?;
        let quoted = value
            .strip_prefix('"')
            .and_then(|value| value.strip_suffix('"'));
        Ok((key, quoted.unwrap_or(value)))
    };
    // Java ignores trailing commas.
    let components = config.trim_end_matches(',').split(',');
    components.map(component).collect()
}

fn record(
    mechanism: Mechanism,
    mut given: BTreeMap<&str, &str>,
) -> Outcome<UserScramCredentialRecord> {
    let name = given
        .remove("name")
        .ok_or("You must supply 'name' to add-scram")?;
    let salt = given.remove("salt").map(|text| {
        let decoded = BASE64.decode(text);
        decoded.map_err(|_| format!("Failed to decode given salt: {text}"))
    });
    let salt = salt.transpose()?;
    let iterations = match given.remove("iterations") {
        None => DEFAULT_ITERATIONS,
        Some(text) => text
            .parse()
            .map_err(|_| format!("Failed to parse iterations count: {text}"))?,
    };
    let (password, salted) = (given.remove("password"), given.remove("saltedpassword"));
    let salted = match (password, salted) {
        (Some(_), _) => None,
        (None, None) => {
            return fail!("You must supply one of 'password' or 'saltedpassword' to add-scram");
        }
        (None, Some(_)) if salt.is_none() => {
            return fail!("You must supply 'salt' with 'saltedpassword' to add-scram");
        }
        (None, Some(text)) => Some(
            BASE64
                .decode(text)
                .map_err(|_| "Failed to decode given saltedPassword: [hidden]")?,
        ),
    };
    // Java's HMAC rejects an empty key, and the tool fails with "Empty key". The password may come from a
    // variable that is not set.
    if password == Some("") || salted.as_ref().is_some_and(Vec::is_empty) {
        return fail!("Empty key: 'password' and 'saltedpassword' must not be empty in add-scram");
    }
    if !given.is_empty() {
        let unknown: Vec<&str> = given.into_keys().collect();
        let unknown = unknown.join(", ");
        return fail!("Unknown SCRAM configurations: {unknown}");
    }
    let bound = match iterations {
        ..MIN_ITERATIONS => Some(format!(">= {MIN_ITERATIONS}")),
        MIN_ITERATIONS..=MAX_ITERATIONS => None,
        _ => Some(format!("<= {MAX_ITERATIONS}")),
    };
    if let Some(bound) = bound {
        return fail!(
            "The 'iterations' value must be {bound} for add-scram using {}",
            mechanism.constant()
        );
    }
    let salt = salt.unwrap_or_else(|| random_uuid().to_string().into_bytes());
    let salted = match (salted, password) {
        (Some(salted), _) => salted,
        (None, password) => mechanism.salted(password.unwrap_or_default(), &salt, iterations),
    };
    let (stored_key, server_key) = mechanism.keys(&salted);
    Ok(UserScramCredentialRecord {
        name: name.to_owned(),
        mechanism: mechanism.id(),
        salt: salt.into(),
        stored_key,
        server_key,
        iterations,
        ..Default::default()
    })
}
