//! The validation of OAUTHBEARER tokens. With Kafka's `OAuthBearerValidatorCallbackHandler`, a token must be signed by an
//! identity provider. Without it, unsigned tokens are accepted, as in Java.

use std::collections::BTreeMap;

use super::{Problem, values::Values};
use crate::security::sasl::jwt::{KeySource, Signed, Unsigned, Validator};

const HANDLER: &str = "sasl.server.callback.handler.class";
const SIGNED: &str =
    "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler";
const URL: &str = "sasl.oauthbearer.jwks.endpoint.url";
const ALLOWED_URLS: &str = "org.apache.kafka.sasl.oauthbearer.allowed.urls";

/// Kafka's own classes, which kraftd does not need.
pub const KNOWN_CLASSES: &[&str] = &[
    SIGNED,
    "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler",
];

/// `values` are those of the mechanism, `options` those of its login module.
pub fn validator(
    values: &Values,
    options: &BTreeMap<String, String>,
) -> Result<Validator, Problem> {
    if let Some(option) = options.keys().find(|option| option.starts_with("ssl.")) {
        let message = format!(
            "the login module of OAUTHBEARER has the option {option}, which kraftd does not support"
        );
        return Err(Problem::new(message)
            .hint("remove it. kraftd trusts the certificate authorities of the system"));
    }
    if values.text(HANDLER) == Some(SIGNED) {
        return signed(values).map(Validator::Signed);
    }
    let option = |name: &str| {
        let value = options.get(&format!("unsecuredValidator{name}"));
        value
            .map(|value| value.trim())
            .filter(|value| !value.is_empty())
    };
    let scope = option("RequiredScope").unwrap_or_default();
    let clock_skew = option("AllowableClockSkewMs").unwrap_or("0");
    let clock_skew_ms: u32 = clock_skew.parse().map_err(|_| {
        Problem::new(format!(
            "unsecuredValidatorAllowableClockSkewMs is not a number of milliseconds: {clock_skew}"
        ))
    })?;
    Ok(Validator::Unsigned(Unsigned {
        principal_claim_name: option("PrincipalClaimName").unwrap_or("sub").to_owned(),
        scope_claim_name: option("ScopeClaimName").unwrap_or("scope").to_owned(),
        required_scope: scope.split_whitespace().map(str::to_owned).collect(),
        clock_skew_ms: clock_skew_ms.into(),
    }))
}

fn signed(values: &Values) -> Result<Signed, Problem> {
    let text = |key: &str| values.text(key).map(str::to_owned);
    let ms = |key: &str| values.number::<i64>(key, 1).map(|ms| ms as u64);
    let skew = values.optional_number("sasl.oauthbearer.clock.skew.seconds")?;
    Ok(Signed {
        keys: KeySource {
            url: url(values)?,
            refresh_ms: ms("sasl.oauthbearer.jwks.endpoint.refresh.ms")?,
            retry_backoff_ms: ms("sasl.oauthbearer.jwks.endpoint.retry.backoff.ms")?,
            retry_backoff_max_ms: ms("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms")?,
        },
        expected_audience: values.list("sasl.oauthbearer.expected.audience")?,
        expected_issuer: text("sasl.oauthbearer.expected.issuer"),
        clock_skew_ms: skew.unwrap_or_default().saturating_mul(1000),
        scope_claim_name: text("sasl.oauthbearer.scope.claim.name").unwrap_or_default(),
        sub_claim_name: text("sasl.oauthbearer.sub.claim.name").unwrap_or_default(),
    })
}

/// Returns where the keys are. As in Java, the URL must be allowed by a system property, too.
fn url(values: &Values) -> Result<String, Problem> {
    let url = values.text(URL).ok_or_else(|| {
        Problem::new(format!(
            "The OAuth validator for the broker requires \"{URL}\" to be configured so that JWT signatures can be \
             verified, but it was not set."
        ))
    })?;
    let has_known_scheme = ["file:", "http:", "https:"]
        .iter()
        .any(|scheme| url.starts_with(scheme));
    if !has_known_scheme {
        let problem = Problem::new(format!(
            "The OAuth configuration option {URL} contains a URL ({url}) that is malformed"
        ));
        return Err(values.shown(
            URL,
            problem.hint("it must begin with https:, http: or file:"),
        ));
    }
    let allowed = values.system_properties.get(ALLOWED_URLS);
    let mut allowed = allowed.into_iter().flat_map(|urls| urls.split(','));
    if !allowed.any(|allowed| allowed.trim() == url) {
        let problem = Problem::new(format!(
            "Invalid value {url} for configuration {URL}: The URL cannot be accessed due to restrictions. Update the system \
             property '{ALLOWED_URLS}' to allow the URL to be accessed."
        ));
        let hint = format!("add -D{ALLOWED_URLS}={url} to KAFKA_OPTS");
        return Err(values.shown(URL, problem.hint(hint)));
    }
    Ok(url.to_owned())
}
