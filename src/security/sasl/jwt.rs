//! Judges the tokens of OAUTHBEARER: JSON Web Tokens, which an identity provider has signed (`BrokerJwtValidator`), or
//! which are not signed at all (`OAuthBearerUnsecuredValidatorCallbackHandler`).

use std::{collections::BTreeSet, fmt};

use base64::{
    Engine, alphabet,
    engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig},
};
use kraftd_base::{keys::config_defs::trim, words::listed};
use serde::{
    Deserialize, Deserializer,
    de::{self, MapAccess, Visitor},
};
use serde_json::{Map, Value};

use super::{
    Identity,
    key_set::{Header, KeySet},
    quoted,
};

/// Like Java, this does not mind padding.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::URL_SAFE,
    GeneralPurposeConfig::new()
        .with_encode_padding(false)
        .with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// What a token must be like.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Validator {
    Signed(Signed),
    Unsigned(Unsigned),
    /// No token is accepted, because this key has no value.
    Lacks(&'static str),
}

/// Names are those of the keys `sasl.oauthbearer.*`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Signed {
    /// `None` if any audience is accepted.
    pub expected_audience: Option<Vec<String>>,
    /// `None` if any issuer is accepted.
    pub expected_issuer: Option<String>,
    pub clock_skew_ms: i64,
    pub scope_claim_name: String,
    pub sub_claim_name: String,
}

/// Names are those of the options `unsecuredValidator*` in the JAAS configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unsigned {
    pub principal_claim_name: String,
    pub scope_claim_name: String,
    pub required_scope: Vec<String>,
    pub clock_skew_ms: i64,
}

/// Why a token is not accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvalidToken {
    /// What the client is told, as JSON.
    pub answer: String,
    /// For the log.
    pub reason: String,
}

impl From<String> for InvalidToken {
    fn from(reason: String) -> InvalidToken {
        InvalidToken {
            answer: "{\"status\":\"invalid_token\"}".to_owned(),
            reason,
        }
    }
}

type Claims = Map<String, Value>;

impl Validator {
    /// Returns whose token this is. `keys` are those of the identity provider.
    pub fn check(&self, token: &str, keys: &KeySet, now_ms: i64) -> Result<Identity, InvalidToken> {
        match self {
            Validator::Signed(signed) => Ok(signed.check(token, keys, now_ms)?),
            Validator::Unsigned(unsigned) => unsigned.check(token, now_ms),
            Validator::Lacks(key) => {
                Err(format!("no token is accepted, because {key} has no value").into())
            }
        }
    }
}

impl Signed {
    fn check(&self, token: &str, keys: &KeySet, now_ms: i64) -> Result<Identity, String> {
        let mut claims = verified(token, keys)?;
        claims.retain(|_, value| !value.is_null());
        // Java drops parts of a second here.
        let time = |name| time(&claims, name).map(|ms| ms.map(|ms| ms / 1000 * 1000));
        let expires_at_ms = time("exp")?.ok_or("the token has no exp claim")?;
        let issued_at_ms = time("iat")?
            .filter(|ms| *ms >= 0)
            .ok_or("the token has no iat claim")?;
        let not_before_ms = time("nbf")?;
        if now_ms.saturating_sub(self.clock_skew_ms) >= expires_at_ms {
            return Err("the token has expired".to_owned());
        }
        if expires_at_ms < issued_at_ms.max(not_before_ms.unwrap_or(i64::MIN)) {
            return Err("the token expires before it is valid".to_owned());
        }
        if not_before_ms.is_some_and(|begin| now_ms.saturating_add(self.clock_skew_ms) < begin) {
            return Err("the token is not valid yet".to_owned());
        }
        self.check_parties(&claims)?;
        let mut scopes = BTreeSet::new();
        for scope in texts(&claims, &self.scope_claim_name)?
            .into_iter()
            .map(trim)
        {
            if scope.is_empty() || !scopes.insert(scope) {
                let claim = &self.scope_claim_name;
                return Err(format!("the claim {claim} has an empty or duplicate scope"));
            }
        }
        let name = text(&claims, &self.sub_claim_name)?.map(trim);
        identity(name, &self.sub_claim_name, expires_at_ms)
    }

    /// Checks the issuer and the audience of a token.
    fn check_parties(&self, claims: &Claims) -> Result<(), String> {
        if let Some(expected) = &self.expected_audience {
            let audience = texts(claims, "aud")?;
            if !expected.iter().any(|it| audience.contains(&it.as_str())) {
                return Err(format!(
                    "the token is for {}, but sasl.oauthbearer.expected.audience has {}",
                    listed(audience.into_iter().map(quoted)),
                    listed(expected)
                ));
            }
        }
        let issuer = text(claims, "iss")?;
        if let Some(expected) = self
            .expected_issuer
            .as_deref()
            .filter(|it| Some(*it) != issuer)
        {
            let issuer = issuer.map_or("no issuer".to_owned(), quoted);
            return Err(format!(
                "the token is from {issuer}, but sasl.oauthbearer.expected.issuer is {expected}"
            ));
        }
        text(claims, "sub").and(text(claims, "jti")).map(drop)
    }
}

impl Unsigned {
    fn check(&self, token: &str, now_ms: i64) -> Result<Identity, InvalidToken> {
        let mut parts = token.split('.');
        let (Some(header), Some(claims), Some(""), None) =
            (parts.next(), parts.next(), parts.next(), parts.next())
        else {
            let reason = "Unsecured JWS must have a header, claims and no signature";
            return Err(reason.to_owned().into());
        };
        let object = |part: &str| object(BASE64.decode(part).ok());
        let (header, claims) = (object(header)?, object(claims)?);
        if header.get("alg").and_then(Value::as_str) != Some("none") {
            let reason = "Unsecured JWS must have 'none' for an algorithm";
            return Err(reason.to_owned().into());
        }
        let expires_at_ms = time(&claims, "exp")?;
        let expires_at_ms = expires_at_ms.ok_or("No expiration time in JWT".to_owned())?;
        let issued_at_ms = time(&claims, "iat")?;
        if now_ms.saturating_sub(self.clock_skew_ms) >= expires_at_ms {
            return Err("the token has expired".to_owned().into());
        }
        if issued_at_ms.is_some_and(|issued| issued > now_ms.saturating_add(self.clock_skew_ms)) {
            return Err("the token was issued in the future".to_owned().into());
        }
        if issued_at_ms.is_some_and(|issued| expires_at_ms <= issued) {
            return Err("the token expires before it is valid".to_owned().into());
        }
        if claims
            .get(&self.scope_claim_name)
            .is_some_and(Value::is_number)
        {
            return Err(no_text(&self.scope_claim_name).into());
        }
        let scopes = texts(&claims, &self.scope_claim_name)?;
        let scopes: Vec<&str> = scopes.into_iter().map(trim).collect();
        let mut required = self.required_scope.iter();
        if !required.all(|scope| scopes.contains(&scope.as_str())) {
            let required = format!("[{}]", self.required_scope.join(", "));
            return Err(InvalidToken {
                answer: format!("{{\"status\":\"insufficient_scope\", \"scope\":\"{required}\"}}"),
                reason: format!("the token does not have the scope {required}"),
            });
        }
        // Java does not trim this name.
        let name = text(&claims, &self.principal_claim_name)?;
        Ok(identity(name, &self.principal_claim_name, expires_at_ms)?)
    }
}

/// Returns what a token says about its signature, if it can be read.
pub fn header(token: &str) -> Option<Header> {
    let (header, _) = token.split_once('.')?;
    serde_json::from_slice(&decode(header)?).ok()
}

/// Checks the signature of a token, and returns its claims.
fn verified(token: &str, keys: &KeySet) -> Result<Claims, String> {
    let [header, claims, signature] = token.splitn(4, '.').collect::<Vec<_>>()[..] else {
        return Err("the token does not consist of a header, claims and a signature".to_owned());
    };
    let signed = &token[..header.len() + 1 + claims.len()];
    let header = object(decode(header))?;
    let is_nested =
        text(&header, "cty")?.is_some_and(|it| it.to_ascii_lowercase().ends_with("jwt"));
    if is_nested || header.contains_key("crit") || header.contains_key("b64") {
        return Err(
            "the header asks for an extension (crit, b64 or cty) that kraftd does not support"
                .to_owned(),
        );
    }
    let header = Header::deserialize(Value::Object(header));
    let header = header.map_err(|error| format!("the header is invalid: {error}"))?;
    keys.verify(
        &header,
        signed.as_bytes(),
        &decode(signature).unwrap_or_default(),
    )?;
    object(decode(claims))
}

/// Decodes Base64 with either alphabet.
pub(super) fn decode(text: &str) -> Option<Vec<u8>> {
    BASE64.decode(text.replace('+', "-").replace('/', "_")).ok()
}

/// Parses a decoded part of a token. A name must not occur twice, because readers disagree about which value counts.
fn object(json: Option<Vec<u8>>) -> Result<Claims, String> {
    struct UniqueNames;
    impl<'a> Visitor<'a> for UniqueNames {
        type Value = Claims;

        fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
            f.write_str("an object")
        }

        fn visit_map<A: MapAccess<'a>>(self, mut entries: A) -> Result<Claims, A::Error> {
            let mut claims = Claims::new();
            while let Some((name, value)) = entries.next_entry()? {
                if claims.insert(name, value).is_some() {
                    return Err(de::Error::custom("a name occurs twice"));
                }
            }
            Ok(claims)
        }
    }
    let json = json.ok_or("malformed Base64 URL encoded value")?;
    let mut reader = serde_json::Deserializer::from_slice(&json);
    let claims = reader.deserialize_map(UniqueNames);
    let claims = claims.and_then(|claims| reader.end().map(|()| claims));
    claims.map_err(|_| "malformed JSON".to_owned())
}

/// Returns a claim with a number of seconds, in milliseconds.
fn time(claims: &Claims, name: &str) -> Result<Option<i64>, String> {
    let Some(claim) = claims.get(name) else {
        return Ok(None);
    };
    let seconds = claim.as_f64();
    let seconds = seconds.ok_or_else(|| format!("the claim {name} is not a number"))?;
    Ok(Some((seconds * 1000.0).round() as i64))
}

fn text<'a>(claims: &'a Claims, name: &str) -> Result<Option<&'a str>, String> {
    let claim = claims
        .get(name)
        .map(|claim| claim.as_str().ok_or_else(|| no_text(name)));
    claim.transpose()
}

/// Returns the texts of a claim that has one or a list.
fn texts<'a>(claims: &'a Claims, name: &str) -> Result<Vec<&'a str>, String> {
    match claims.get(name) {
        Some(Value::String(text)) => Ok(vec![text]),
        Some(Value::Array(items)) => items
            .iter()
            .map(|it| it.as_str().ok_or_else(|| no_text(name)))
            .collect(),
        Some(_) | None => Ok(Vec::new()),
    }
}

fn no_text(name: &str) -> String {
    format!("the claim {name} is not text")
}

fn identity(name: Option<&str>, name_claim: &str, expires_at_ms: i64) -> Result<Identity, String> {
    let name = name.filter(|name| !trim(name).is_empty());
    let name = name.ok_or_else(|| format!("No principal name in JWT claim: {name_claim}"))?;
    Ok(Identity {
        expires_at_ms: Some(expires_at_ms),
        ..Identity::of_user(name)
    })
}

#[cfg(test)]
mod tests {
    use aws_lc_rs::{
        rand::SystemRandom,
        signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair},
    };
    use serde_json::json;

    use super::*;
    use crate::Principal;

    /// A key pair for these tests.
    const PRIVATE: &str = "MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgbXPa12obXOvn9ebgN+8p/OnwQKM5W4iQAIvUw63c4xKh\
                           RANCAAQbGgeyWXLxt3J2odNxKezX+ELDYO7TNytN2+IR8GjDv4MVEfF9BpS9ppU3FP1SCfjCwqFEGHwF9uDizpCDSx9A";

    fn keys() -> KeySet {
        let keys = json!({"keys": [{
            "kty": "EC", "crv": "P-256", "kid": "one", "alg": "ES256", "use": "sig",
            "x": "GxoHslly8bdydqHTcSns1_hCw2Du0zcrTdviEfBow78",
            "y": "gxUR8X0GlL2mlTcU_VIJ-MLCoUQYfAX24OLOkINLH0A",
        }]});
        KeySet::parse(keys.to_string().as_bytes()).expect("keys")
    }

    fn signed(claims: &Value, kid: &str) -> String {
        let der = base64::engine::general_purpose::STANDARD.decode(PRIVATE);
        let key = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &der.expect("a key"));
        let encode = |value: &Value| BASE64.encode(value.to_string());
        let signed = format!(
            "{}.{}",
            encode(&json!({"alg": "ES256", "kid": kid})),
            encode(claims)
        );
        let signature = key
            .expect("a key")
            .sign(&SystemRandom::new(), signed.as_bytes());
        format!(
            "{signed}.{}",
            BASE64.encode(signature.expect("a signature"))
        )
    }

    fn unsigned(claims: &Value) -> String {
        let encode = |value: &Value| BASE64.encode(value.to_string());
        format!("{}.{}.", encode(&json!({"alg": "none"})), encode(claims))
    }

    fn provider() -> Signed {
        Signed {
            expected_audience: Some(vec!["kafka".to_owned()]),
            expected_issuer: Some("https://idp".to_owned()),
            clock_skew_ms: 1_000,
            scope_claim_name: "scope".to_owned(),
            sub_claim_name: "sub".to_owned(),
        }
    }

    fn claims(name: &str, value: Value) -> Value {
        let mut claims = json!({
            "sub": "alice", "iss": "https://idp", "aud": ["kafka", "x"], "iat": 100, "exp": 200, "scope": "a",
        });
        claims[name] = value;
        claims
    }

    #[test]
    fn signed_tokens_are_accepted() {
        let validator = Validator::Signed(provider());
        let token = signed(&claims("x", json!(1)), "one");
        let identity = validator.check(&token, &keys(), 150_000).expect("a user");
        assert_eq!(identity.principal, Principal::user("alice"));
        assert_eq!(identity.expires_at_ms, Some(200_000));
        for (name, value, reason) in [
            ("exp", json!(149), "has expired"),
            ("exp", json!("200"), "not a number"),
            ("nbf", json!(152), "not valid yet"),
            ("aud", json!("other"), "is for \"other\""),
            ("iss", json!("https://other"), "https://other"),
            ("sub", json!(" "), "No principal name"),
            ("scope", json!([""]), "empty or duplicate scope"),
        ] {
            let token = signed(&claims(name, value), "one");
            let error = validator.check(&token, &keys(), 150_000).expect_err(name);
            assert!(error.reason.contains(reason), "{name}: {}", error.reason);
            assert_eq!(error.answer, "{\"status\":\"invalid_token\"}");
        }
    }

    #[test]
    fn tokens_without_a_valid_signature_are_rejected() {
        let validator = Validator::Signed(provider());
        let good = signed(&claims("x", json!(1)), "one");
        let (unknown, other) = (
            signed(&claims("x", json!(1)), "two"),
            signed(&claims("sub", json!("root")), "one"),
        );
        let parts = |token: &str| token.split('.').map(str::to_owned).collect::<Vec<_>>();
        let (good, other) = (parts(&good), parts(&other));
        let forged = format!("{}.{}.{}", good[0], other[1], good[2]);
        for token in [
            unknown,
            forged,
            unsigned(&claims("x", json!(1))),
            String::new(),
            "a.b.c".to_owned(),
        ] {
            assert!(
                validator.check(&token, &keys(), 150_000).is_err(),
                "{token}"
            );
        }
        let token = signed(&claims("x", json!(1)), "one");
        assert!(validator.check(&token, &keys(), 150_000).is_ok());
        let refused = Validator::Lacks("a.key").check(&token, &keys(), 150_000);
        assert!(refused.is_err_and(|it| it.reason.contains("a.key")));
    }

    #[test]
    fn unsigned_tokens_are_accepted_only_if_they_are_allowed() {
        let validator = Validator::Unsigned(Unsigned {
            principal_claim_name: "sub".to_owned(),
            scope_claim_name: "scope".to_owned(),
            required_scope: vec!["a".to_owned()],
            clock_skew_ms: 0,
        });
        let keys = KeySet::default();
        let check = |token: &str| validator.check(token, &keys, 150_000);
        let identity = check(&unsigned(&claims("x", json!(1)))).expect("a user");
        assert_eq!(identity.principal, Principal::user("alice"));
        let error = check(&unsigned(&claims("scope", json!("b")))).expect_err("the scope");
        let expected = "{\"status\":\"insufficient_scope\", \"scope\":\"[a]\"}";
        assert_eq!(error.answer, expected);
        for token in [
            signed(&claims("x", json!(1)), "one"),
            unsigned(&claims("exp", json!(150))),
            unsigned(&claims("iat", json!(151))),
            unsigned(&claims("sub", json!(7))),
            "..".to_owned(),
        ] {
            assert!(check(&token).is_err(), "{token}");
        }
    }
}
