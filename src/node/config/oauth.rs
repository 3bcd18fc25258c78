//! The validation of OAUTHBEARER tokens. With Kafka's `OAuthBearerValidatorCallbackHandler`, a token must be signed by
//! an identity provider. Without it, unsigned tokens are accepted, as in Java.

use std::{collections::BTreeMap, path::PathBuf, sync::Arc, time::Duration};

use kraftd_base::{
    keys::config_defs::trim,
    words::{shell_word, without_credentials},
};
use kraftd_security::{
    Secret,
    sasl::jwt::{Signed, Unsigned, Validator},
};

use super::{Problem, Proxies, Store, Warning, tls::Tls, values::Values};

pub(crate) const HANDLER: &str = "sasl.server.callback.handler.class";
pub(crate) const SIGNED: &str =
    "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler";
const URL: &str = "sasl.oauthbearer.jwks.endpoint.url";
const AUDIENCE: &str = "sasl.oauthbearer.expected.audience";
const ISSUER: &str = "sasl.oauthbearer.expected.issuer";
const ANY_AUDIENCE: &str = "sasl.oauthbearer.allow.unverified.audience";
const ANY_ISSUER: &str = "sasl.oauthbearer.allow.unverified.issuer";
const ALLOWED_URLS: &str = "org.apache.kafka.sasl.oauthbearer.allowed.urls";

/// Where the keys of the identity provider are, and how often they are read (`sasl.oauthbearer.jwks.endpoint.*`).
#[derive(Clone, Debug)]
pub struct IdentityProvider {
    pub location: KeyLocation,
    /// The URL, as messages may show it.
    pub name: String,
    pub refresh: Duration,
    pub retry_backoff: Duration,
    pub retry_backoff_max: Duration,
}

#[derive(Clone, Debug)]
pub enum KeyLocation {
    File(PathBuf),
    Web {
        /// It may contain a password.
        url: Secret,
        /// `None` for an http URL.
        tls: Option<Box<Tls>>,
        /// `None` if the options for Java name no proxy.
        proxies: Option<Proxies>,
    },
}

/// Returns whether tokens must be signed. `values` are those of the mechanism, here and below.
pub(crate) fn is_signed(values: &Values) -> bool {
    values.text(HANDLER) == Some(SIGNED)
}

/// `options` are those of the login module.
pub(super) fn unsigned(
    options: &BTreeMap<String, String>,
    warnings: &mut Vec<Warning>,
) -> Result<Validator, Problem> {
    let text = format!(
        "sasl.enabled.mechanisms includes OAUTHBEARER, and kraftd accepts unsigned tokens: any client can authenticate as \
         any user. Set {HANDLER} to check signatures"
    );
    warnings.push(Warning::new("sasl.enabled.mechanisms", text));
    let option = |name: &str| {
        let value = options.get(&format!("unsecuredValidator{name}"));
        value
            .map(|value| trim(value))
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

/// Kafka 4.4 does not start unless the file names or waives the issuer and the audience. Older files have neither, and
/// the quorum needs no token. So the node starts, and accepts no token.
pub(super) fn signed(values: &Values, warnings: &mut Vec<Warning>) -> Result<Validator, Problem> {
    let audience = Some(values.list(AUDIENCE)?).filter(|it| !it.is_empty());
    let issuer = values.text(ISSUER).map(str::to_owned);
    let mut lacking = None;
    for (key, is_named, waiver) in [
        (ISSUER, issuer.is_some(), ANY_ISSUER),
        (AUDIENCE, audience.is_some(), ANY_AUDIENCE),
    ] {
        if !is_named && !values.boolean(waiver)? {
            let text = format!(
                "no token is accepted, because {key} has no value. Kafka 4.4 would not start. Set that key, or accept \
                 any value with {waiver}=true"
            );
            warnings.push(Warning::new(key, text));
            lacking.get_or_insert(key);
        }
    }
    if let Some(key) = lacking {
        return Ok(Validator::Lacks(key));
    }
    let claim = |key: &str| {
        let name = values.text(key).map(str::to_owned);
        name.ok_or_else(|| {
            Problem::new(format!(
                "The OAuth configuration option {key} value is required"
            ))
        })
    };
    let skew_seconds: i64 = values.number("sasl.oauthbearer.clock.skew.seconds", 0)?;
    Ok(Validator::Signed(Signed {
        expected_audience: audience,
        expected_issuer: issuer,
        clock_skew_ms: skew_seconds * 1000,
        scope_claim_name: claim("sasl.oauthbearer.scope.claim.name")?,
        sub_claim_name: claim("sasl.oauthbearer.sub.claim.name")?,
    }))
}

impl IdentityProvider {
    /// `options` are those of the login module.
    pub(super) fn of(
        values: &Values,
        options: &BTreeMap<String, String>,
    ) -> Result<IdentityProvider, Vec<Problem>> {
        let pause = |key: &str| {
            let ms = values.number::<i64>(&format!("sasl.oauthbearer.jwks.endpoint.{key}.ms"), 1);
            ms.map(|ms| Duration::from_millis(ms as u64))
                .map_err(|problem| vec![problem])
        };
        let url = url(values).map_err(|problem| vec![problem])?;
        let location = match url.strip_prefix("file:") {
            Some(path) => KeyLocation::File(path.into()),
            None => KeyLocation::Web {
                url: Secret::new(&url),
                tls: url
                    .starts_with("https:")
                    .then(|| tls(values, options).map(Box::new))
                    .transpose()?,
                proxies: Proxies::of(&values.java).map_err(|problem| vec![problem])?,
            },
        };
        Ok(IdentityProvider {
            location,
            name: values.printed(URL, &url),
            refresh: pause("refresh")?,
            retry_backoff: pause("retry.backoff")?,
            retry_backoff_max: pause("retry.backoff.max")?,
        })
    }
}

/// Returns the settings for connections to the provider. As in Java, they are options of the login module, and not
/// those of the listener. The name of the host is always verified.
fn tls(values: &Values, options: &BTreeMap<String, String>) -> Result<Tls, Vec<Problem>> {
    let mut options = options.clone();
    options.retain(|name, _| name.starts_with("ssl."));
    let mut own = Values::of(options);
    own.java = Arc::clone(&values.java);
    let within = |problem: Problem| problem.within("the login module of OAUTHBEARER");
    let tls = Tls::read(&own)
        .map_err(|error| error.problems.into_iter().map(within).collect::<Vec<_>>())?;
    Ok(Tls {
        keystore: tls
            .keystore
            .or_else(|| Store::of_java(values, "javax.net.ssl.keyStore")),
        verifies_hosts: true,
        ..tls
    })
}

/// Returns where the keys are. As in Java, the URL must be allowed by a system property, too.
fn url(values: &Values) -> Result<String, Problem> {
    let url = values.text(URL).ok_or_else(|| {
        Problem::new(format!(
            "The OAuth validator for the broker requires \"{URL}\" to be configured so that JWT \
             signatures can be verified, but it was not set."
        ))
    })?;
    let shown = without_credentials(URL, url);
    let has_known_scheme = ["file:", "http:", "https:"]
        .iter()
        .any(|scheme| url.starts_with(scheme));
    if !has_known_scheme {
        let problem = Problem::new(format!(
            "The OAuth configuration option {URL} contains a URL ({shown}) that is malformed"
        ));
        return Err(values.shown(
            URL,
            problem.hint("it must begin with https:, http: or file:"),
        ));
    }
    if !values
        .java
        .list(ALLOWED_URLS)
        .is_some_and(|allowed| allowed.contains(&url))
    {
        let problem = Problem::new(format!(
            "Invalid value {shown} for configuration {URL}: The URL cannot be accessed due to restrictions. Update the system \
             property '{ALLOWED_URLS}' to allow the URL to be accessed."
        ));
        let hint = format!(
            "add {} to KAFKA_OPTS",
            shell_word(format!("-D{ALLOWED_URLS}={shown}"))
        );
        return Err(values
            .shown(URL, problem.hint(hint))
            .for_lack_of(ALLOWED_URLS));
    }
    Ok(url.to_owned())
}
