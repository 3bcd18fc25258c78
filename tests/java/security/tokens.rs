//! Tokens of OAUTHBEARER, with and without a signature.

use std::time::{SystemTime, UNIX_EPOCH};

use kraftd::{
    config::{Environment, Sasl},
    security::sasl::{key_set::KeySet, server::Users},
};
use serde_json::{Value, json};
use testing::tokens::{Signer, encode};

use super::{
    Table,
    Verdict::{self, Accepted, Refused},
    values,
};

const PACKAGE: &str = "org.apache.kafka.common.security";
const EXPECTED: &str =
    "sasl.oauthbearer.expected.audience=kafka\nsasl.oauthbearer.expected.issuer=idp\n";
const NO_KEY: Verdict = Refused("has no key");
const MISMATCH: Verdict = Refused("does not match");

fn now_s() -> i64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .expect("a time")
        .as_secs() as i64
}

/// Returns `base` with these fields. A null takes a field away.
fn changed(base: &Value, changes: &Value) -> Value {
    let mut all = base.as_object().expect("an object").clone();
    all.extend(changes.as_object().expect("an object").clone());
    all.retain(|_, value| !value.is_null());
    Value::Object(all)
}

fn claims(changes: &Value) -> Value {
    let usual = json!({"sub": "alice", "iss": "idp", "aud": "kafka", "iat": now_s() - 1000, "exp": now_s() + 3600});
    changed(&usual, changes)
}

/// Without `keys`, tokens need no signature.
fn show(table: &mut Table, name: &str, verdict: Verdict, token: &str, keys: Option<(Value, &str)>) {
    let prefix = "listener.name.own.oauthbearer.sasl";
    let mut settings = format!(
        "sasl.enabled.mechanisms=OAUTHBEARER\nsasl.mechanism.controller.protocol=PLAIN\n\
         listener.name.own.plain.sasl.jaas.config={PACKAGE}.plain.PlainLoginModule required username=a password=b;\n\
         {prefix}.jaas.config={PACKAGE}.oauthbearer.OAuthBearerLoginModule required;\n"
    );
    let (mut set, mut environment) = (KeySet::default(), Environment::default());
    if let Some((keys, more)) = keys {
        let json = json!({"keys": keys}).to_string();
        let url = format!("file://{}", table.file("keys", &json));
        settings += &format!(
            "{prefix}.server.callback.handler.class={PACKAGE}.oauthbearer.OAuthBearerValidatorCallbackHandler\n\
             sasl.oauthbearer.jwks.endpoint.url={url}\n{more}"
        );
        let allowed = format!("-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={url}");
        environment.0.insert("KAFKA_OPTS".to_owned(), allowed);
        set = KeySet::parse(json.as_bytes()).expect("a set");
    }
    let file = table.file("server", &settings);
    let sasl = Sasl::of(&values(file.as_ref(), &environment), "own");
    let answer = sasl
        .map_err(|problems| problems[0].to_string())
        .and_then(|sasl| {
            let Users::OfProvider(validator) = &sasl.server.mechanisms[0].users else {
                panic!("only OAUTHBEARER is enabled");
            };
            let identity = validator.check(token, &set, now_s() * 1000);
            identity
                .map(|it| it.principal.to_string())
                .map_err(|it| it.reason)
        });
    table.add(name, verdict, &["token", &file, token], answer);
}

pub fn add(table: &mut Table) {
    let rsa = Signer::rsa("one", 2048);
    algorithms(table, &rsa);
    keys(table, &rsa);
    signed_claims(table);
    unsigned_claims(table);
}

fn algorithms(table: &mut Table, rsa: &Signer) {
    let usual = claims(&json!({}));
    for (algorithm, signer, verdict) in [
        ("RS256", rsa, Accepted),
        ("RS384", rsa, Accepted),
        ("RS512", rsa, Accepted),
        ("PS256", rsa, Accepted),
        ("PS512", rsa, Accepted),
        ("RS256", &Signer::rsa("short", 1024), Refused("too short")),
        ("ES256", &Signer::on_curve("one", "P-256"), Accepted),
        ("ES384", &Signer::on_curve("one", "P-384"), Accepted),
        ("ES512", &Signer::on_curve("one", "P-521"), Accepted),
        ("ES256", &Signer::on_curve("other curve", "P-384"), NO_KEY),
        ("EdDSA", &Signer::edwards("one"), Accepted),
        ("HS256", &Signer::shared("one", &[7; 32]), Accepted),
        (
            "HS256",
            &Signer::shared("short", &[7; 31]),
            Refused("too short"),
        ),
    ] {
        let name = format!("{algorithm} with the key {}", signer.public["kid"]);
        let keys = Some((json!([signer.public]), EXPECTED));
        show(
            table,
            &name,
            verdict,
            &signer.token(algorithm, &usual),
            keys,
        );
    }
    let good = rsa.token("RS256", &usual);
    let (header, rest) = good.split_once('.').expect("parts");
    let (_, signature) = rest.split_once('.').expect("parts");
    let of_admin = encode(claims(&json!({"sub": "admin"})).to_string());
    let with_header = |changes| {
        rsa.sign(
            &changed(&json!({"alg": "RS256", "kid": "one"}), &changes),
            &usual.to_string(),
        )
    };
    let twice = usual.to_string().replace('}', r#","sub":"admin"}"#);
    for (name, token, verdict) in [
        (
            "other claims",
            format!("{header}.{of_admin}.{signature}"),
            MISMATCH,
        ),
        ("no signature", format!("{header}.{of_admin}."), MISMATCH),
        ("no algorithm", unsigned(&usual), Refused("is not accepted")),
        (
            "four parts",
            format!("{good}.x"),
            Refused("does not consist"),
        ),
        (
            "the public key as a secret",
            Signer::shared("one", rsa.public.to_string().as_bytes()).token("HS256", &usual),
            NO_KEY,
        ),
        ("an unknown key", with_header(json!({"kid": "two"})), NO_KEY),
        (
            "no id of the key",
            with_header(json!({"kid": null})),
            Accepted,
        ),
        ("a type", with_header(json!({"typ": "at+jwt"})), Accepted),
        (
            "a critical extension",
            with_header(json!({"crit": ["x"], "x": 1})),
            Refused("extension"),
        ),
        (
            "a nested token",
            with_header(json!({"cty": "JWT"})),
            Refused("extension"),
        ),
        (
            "a claim twice",
            rsa.sign(&json!({"alg": "RS256"}), &twice),
            Refused("malformed JSON"),
        ),
    ] {
        show(
            table,
            &format!("a token with {name}"),
            verdict,
            &token,
            Some((json!([rsa.public]), EXPECTED)),
        );
    }
}

fn keys(table: &mut Table, rsa: &Signer) {
    let token = rsa.sign(
        &json!({"alg": "RS256", "kid": "one", "x5t": "abc"}),
        &claims(&json!({})).to_string(),
    );
    let modulus = rsa.public["n"].as_str().expect("a modulus");
    let key = |changes| changed(&rsa.public, &changes);
    let other = |changes| changed(&key(json!({"n": encode([0xff; 256])})), &changes);
    for (name, keys, verdict) in [
        (
            "for signatures",
            json!([key(
                json!({"use": "sig", "key_ops": ["verify"], "x5t": "abc"})
            )]),
            Accepted,
        ),
        (
            "for encryption",
            json!([key(json!({"use": "enc"}))]),
            NO_KEY,
        ),
        (
            "only to encrypt",
            json!([key(json!({"key_ops": ["encrypt"]}))]),
            NO_KEY,
        ),
        (
            "with another thumbprint",
            json!([key(json!({"x5t": "def"}))]),
            NO_KEY,
        ),
        (
            "for another algorithm",
            json!([key(json!({"alg": "RS512"}))]),
            Accepted,
        ),
        (
            "with padding",
            json!([key(json!({"n": format!("{modulus}==")}))]),
            Accepted,
        ),
        (
            "with zeros in front",
            json!([key(json!({"n": format!("AAAA{modulus}")}))]),
            Accepted,
        ),
        (
            "in the other alphabet",
            json!([key(
                json!({"n": modulus.replace('-', "+").replace('_', "/")})
            )]),
            Accepted,
        ),
        (
            "after odd ones",
            json!([key(json!({"kid": 2})), {"kty": "new"}, key(json!({"e": null})), rsa.public]),
            Accepted,
        ),
        (
            "after another with its id",
            json!([other(json!({})), rsa.public]),
            MISMATCH,
        ),
        (
            "after one for another algorithm",
            json!([other(json!({"alg": "RS512"})), rsa.public]),
            Accepted,
        ),
        ("removed", json!([]), NO_KEY),
    ] {
        show(
            table,
            &format!("a key {name}"),
            verdict,
            &token,
            Some((keys, EXPECTED)),
        );
    }
}

fn signed_claims(table: &mut Table) {
    let signer = Signer::on_curve("one", "P-256");
    let any_audience =
        "sasl.oauthbearer.expected.issuer=idp\nsasl.oauthbearer.allow.unverified.audience=true";
    let any_issuer =
        "sasl.oauthbearer.expected.audience=kafka\nsasl.oauthbearer.allow.unverified.issuer=true";
    let both = &format!("{any_audience}\n{any_issuer}");
    let empty_issuer = &format!("{EXPECTED}sasl.oauthbearer.expected.issuer=");
    let by_mail = &format!("{EXPECTED}sasl.oauthbearer.sub.claim.name=email");
    for (changes, settings, verdict) in [
        (json!({"sub": " alice\t"}), EXPECTED, Accepted),
        (json!({"sub": "admin\u{a0}"}), EXPECTED, Accepted),
        (json!({"sub": "\u{3000}admin"}), EXPECTED, Accepted),
        (json!({"sub": " "}), EXPECTED, Refused("No principal name")),
        (json!({"sub": 7}), EXPECTED, Refused("not text")),
        (json!({"email": "a@b.c"}), by_mail, Accepted),
        (
            json!({"email": "a@b.c", "sub": 7}),
            by_mail,
            Refused("not text"),
        ),
        (json!({"jti": 7}), EXPECTED, Refused("not text")),
        (
            json!({"exp": now_s() - 100}),
            EXPECTED,
            Refused("has expired"),
        ),
        (json!({"exp": null}), EXPECTED, Refused("no exp claim")),
        (
            json!({"exp": "4000000000"}),
            EXPECTED,
            Refused("not a number"),
        ),
        (json!({"iat": null}), EXPECTED, Refused("no iat claim")),
        (json!({"iat": -5}), EXPECTED, Refused("no iat claim")),
        (json!({"iat": now_s() + 1000}), EXPECTED, Accepted),
        (
            json!({"nbf": now_s() + 1000}),
            EXPECTED,
            Refused("not valid yet"),
        ),
        (json!({"aud": ["other", "kafka"]}), EXPECTED, Accepted),
        (json!({"aud": [7, "kafka"]}), EXPECTED, Refused("not text")),
        (
            json!({"aud": "other"}),
            EXPECTED,
            Refused("is for \"other\""),
        ),
        (json!({"aud": null}), EXPECTED, Refused("is for none")),
        (json!({"aud": "other"}), any_audience, Accepted),
        (json!({"aud": "other"}), both, Refused("is for \"other\"")),
        (
            json!({"iss": "other"}),
            EXPECTED,
            Refused("is from \"other\""),
        ),
        (json!({"iss": "other"}), any_issuer, Accepted),
        (json!({"iss": "other"}), both, Refused("is from \"other\"")),
        (
            json!({"iss": "other"}),
            empty_issuer,
            Refused("has no value"),
        ),
        (
            json!({}),
            "sasl.oauthbearer.expected.audience=kafka",
            Refused("issuer has no value"),
        ),
        (
            json!({"aud": null}),
            "sasl.oauthbearer.expected.issuer=idp",
            Refused("audience has no value"),
        ),
        (json!({"scope": "a b"}), EXPECTED, Accepted),
        (
            json!({"scope": ["a", " a"]}),
            EXPECTED,
            Refused("duplicate scope"),
        ),
        (json!({"scope": ["a", 7]}), EXPECTED, Refused("not text")),
        (
            json!({"scope": ""}),
            EXPECTED,
            Refused("empty or duplicate"),
        ),
    ] {
        let token = signer.token("ES256", &claims(&changes));
        let name = format!("the claims {changes} with {settings:?}");
        show(
            table,
            &name,
            verdict,
            &token,
            Some((json!([signer.public]), settings)),
        );
    }
}

fn unsigned(claims: &Value) -> String {
    format!(
        "{}.{}.",
        encode(r#"{"alg":"none"}"#),
        encode(claims.to_string())
    )
}

fn unsigned_claims(table: &mut Table) {
    for (changes, verdict) in [
        (json!({"iat": null}), Accepted),
        (json!({"sub": " admin "}), Accepted),
        (json!({"sub": " "}), Refused("No principal name")),
        (json!({"sub": 7}), Refused("not text")),
        (json!({"exp": null}), Refused("No expiration time")),
        (json!({"exp": now_s() - 5}), Refused("has expired")),
        (json!({"iat": now_s() + 1000}), Refused("in the future")),
        (json!({"scope": 7}), Refused("not text")),
    ] {
        show(
            table,
            &format!("unsigned claims {changes}"),
            verdict,
            &unsigned(&claims(&changes)),
            None,
        );
    }
    let signed = Signer::edwards("one").token("EdDSA", &claims(&json!({})));
    show(
        table,
        "a signature where none is checked",
        Refused("no signature"),
        &signed,
        None,
    );
}
