//! TLS between the controllers, and with their clients (`ssl.*`).

use std::sync::Arc;

use kraftd_base::words::listed;
use kraftd_security::{Principal, PrincipalMapping, certificate::Certificate};
use rustls::{SupportedCipherSuite, SupportedProtocolVersion, crypto::aws_lc_rs, version};

use super::{
    ConfigError, Endpoints, Identity, Problem, Store, Warning, java_options,
    listeners::own_key,
    store::{keystore, truststore},
    values::Values,
};

const CLIENT_AUTH: &str = "ssl.client.auth";
const PROTOCOLS: &str = "ssl.enabled.protocols";
const CIPHER_SUITES: &str = "ssl.cipher.suites";
const IDENTIFICATION: &str = "ssl.endpoint.identification.algorithm";
const MAPPING_RULES: &str = "ssl.principal.mapping.rules";

/// Keys that select a Java component, with the values that change nothing here.
const JAVA_COMPONENTS: &[(&str, &[&str])] = &[
    ("security.providers", &[]),
    (
        "ssl.engine.factory.class",
        &["org.apache.kafka.common.security.ssl.DefaultSslEngineFactory"],
    ),
    (
        "ssl.keymanager.algorithm",
        &["SunX509", "NewSunX509", "PKIX"],
    ),
    (
        "ssl.protocol",
        &["TLSv1.3", "TLSv1.2", "TLSv1.1", "TLS", "SSL"],
    ),
    ("ssl.provider", &["SunJSSE"]),
    (
        "ssl.trustmanager.algorithm",
        &["PKIX", "SunPKIX", "X509", "X.509"],
    ),
];

/// The keys that Java applies to a listener while the node runs (`SslConfigs.RECONFIGURABLE_CONFIGS`).
pub(crate) const RECONFIGURABLE: &[&str] = &[
    "ssl.key.password",
    "ssl.keystore.certificate.chain",
    "ssl.keystore.key",
    "ssl.keystore.location",
    "ssl.keystore.password",
    "ssl.keystore.type",
    "ssl.truststore.certificates",
    "ssl.truststore.location",
    "ssl.truststore.password",
    "ssl.truststore.type",
];

#[derive(Clone, Debug)]
pub struct Tls {
    /// The private key and the certificate of this node.
    pub keystore: Option<Store>,
    /// The authorities that this node trusts.
    pub truststore: Store,
    pub client_auth: ClientAuth,
    pub versions: Vec<&'static SupportedProtocolVersion>,
    pub cipher_suites: Vec<SupportedCipherSuite>,
    /// Whether the certificate of a server must contain the name of its host.
    pub verifies_hosts: bool,
    pub principal_mapping: PrincipalMapping,
    /// Whether a replaced keystore may have another distinguished name (`ssl.allow.dn.changes`).
    pub allows_new_name: bool,
    /// Whether a replaced keystore may lack a host name of the old one (`ssl.allow.san.changes`).
    pub allows_fewer_hosts: bool,
    /// About what is left out, and about trust that is probably not intended.
    pub warnings: Vec<Warning>,
}

/// Whether clients need a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientAuth {
    Required,
    Requested,
    None,
}

impl Tls {
    /// Reads the settings of a listener. Returns `None` if its security protocol does not use TLS.
    pub fn of(
        values: &Values,
        listener: &str,
        security_protocol: &str,
    ) -> Result<Option<Tls>, ConfigError> {
        let mut own = values.with_prefix(&own_key(listener, ""));
        match security_protocol {
            // The clients have passwords. They need a certificate only if this listener itself asks for it.
            "SASL_SSL" if !values.is_set(&own_key(listener, CLIENT_AUTH)) => {
                Arc::make_mut(&mut own.set).remove(CLIENT_AUTH);
            }
            "SSL" | "SASL_SSL" => {}
            _ => return Ok(None),
        }
        Tls::read(&own).map(Some)
    }

    /// Reads the settings from keys without a prefix.
    pub(super) fn read(own: &Values) -> Result<Tls, ConfigError> {
        ConfigError::of(java_components(own))?;
        own.java.refuse(&java_options::OF_TLS)?;
        let mapping = own.text(MAPPING_RULES).unwrap_or_default();
        let mapping = PrincipalMapping::parse(mapping).map_err(|error| {
            own.shown(
                MAPPING_RULES,
                Problem::new(format!("{MAPPING_RULES}: {error}")),
            )
        });
        let client_auth = client_auth(own)?;
        let mut warnings = Vec::new();
        let truststore = truststore(own)?.unwrap_or_else(|| {
            let store = Store::default_truststore(own);
            if client_auth != ClientAuth::None {
                let text = format!(
                    "ssl.truststore.location is not set, so every authority in the truststore \
                     {store} can issue certificates for clients. Set it to a truststore with only \
                     your own authority"
                );
                warnings.push(Warning::new("ssl.truststore.location", text));
            }
            store
        });
        let versions = versions(own, &mut warnings)?;
        Ok(Tls {
            keystore: keystore(own)?,
            truststore,
            client_auth,
            cipher_suites: cipher_suites(own, &versions, &mut warnings)?,
            versions,
            verifies_hosts: verifies_hosts(own)?,
            principal_mapping: mapping?,
            allows_new_name: own.boolean("ssl.allow.dn.changes")?,
            allows_fewer_hosts: own.boolean("ssl.allow.san.changes")?,
            warnings,
        })
    }

    /// Returns the settings with which a node with this file connects to the controllers.
    pub fn to_controllers(identity: &Identity) -> Result<Option<Tls>, ConfigError> {
        match Endpoints::of(identity)?.listener_for_peers() {
            Some((listener, protocol)) => Tls::of(&identity.values, listener, protocol),
            None => Ok(None),
        }
    }

    /// Returns the principal under which other nodes see this node, if its certificate can be read.
    pub(crate) fn own_principal(&self) -> Option<Principal> {
        if self.client_auth == ClientAuth::None {
            return Some(Principal::anonymous());
        }
        let entry = self.keystore.as_ref()?.key_entry().ok()?;
        let name = Certificate::parse(entry.chain.first()?).ok()?.subject();
        self.principal_mapping.apply(&name).map(Principal::user)
    }
}

/// Returns the problem of a value that is not among the valid ones.
pub(super) fn invalid(values: &Values, key: &str, value: &str, valid: &str) -> Problem {
    let problem = Problem::new(format!("Invalid value {value} for configuration {key}"));
    values.shown(key, problem.hint(format!("kraftd supports {valid}")))
}

fn java_components(values: &Values) -> Vec<Problem> {
    let chosen = JAVA_COMPONENTS.iter().filter_map(|(key, same)| {
        let value = values
            .text(key)
            .filter(|value| !same.iter().any(|it| it.eq_ignore_ascii_case(value)))?;
        let problem = Problem::new(format!(
            "{key}={value} selects a Java component, which kraftd cannot run"
        ));
        let problem = problem.hint("remove the key if the controller listener does not need it");
        Some(values.shown(key, problem))
    });
    chosen.collect()
}

fn client_auth(values: &Values) -> Result<ClientAuth, Problem> {
    match values.set_text(CLIENT_AUTH).unwrap_or("none") {
        "required" => Ok(ClientAuth::Required),
        "requested" => Ok(ClientAuth::Requested),
        "none" => Ok(ClientAuth::None),
        other => Err(invalid(
            values,
            CLIENT_AUTH,
            other,
            "required, requested and none",
        )),
    }
}

/// An empty list stands for Java's defaults, which system properties can limit.
fn versions(
    values: &Values,
    warnings: &mut Vec<Warning>,
) -> Result<Vec<&'static SupportedProtocolVersion>, Problem> {
    const OLD: [&str; 4] = ["SSLv2Hello", "SSLv3", "TLSv1", "TLSv1.1"];
    let all = [("TLSv1.2", &version::TLS12), ("TLSv1.3", &version::TLS13)];
    let mut names = values.list(PROTOCOLS)?;
    if names.is_empty() {
        let limits =
            ["jdk.tls.client.protocols", "jdk.tls.server.protocols"].map(|it| values.java.list(it));
        let allowed = all
            .iter()
            .filter(|(name, _)| limits.iter().flatten().all(|it| it.contains(name)));
        names = allowed.map(|(name, _)| (*name).to_owned()).collect();
    }
    let all = all.map(|(name, version)| (name.to_owned(), version));
    choose(
        values,
        PROTOCOLS,
        &names,
        &all,
        |name| OLD.contains(&name),
        warnings,
    )
}

/// Returns all cipher suites if none are named.
fn cipher_suites(
    values: &Values,
    versions: &[&SupportedProtocolVersion],
    warnings: &mut Vec<Warning>,
) -> Result<Vec<SupportedCipherSuite>, Problem> {
    let all = aws_lc_rs::ALL_CIPHER_SUITES;
    let names = values.list(CIPHER_SUITES)?;
    if names.is_empty() {
        return Ok(all.to_vec());
    }
    let all: Vec<_> = all.iter().map(|suite| (java_name(suite), *suite)).collect();
    let is_suite = |name: &str| name.starts_with("TLS_") || name.starts_with("SSL_");
    let suites = choose(values, CIPHER_SUITES, &names, &all, is_suite, warnings)?;
    match suites
        .iter()
        .any(|suite| versions.contains(&suite.version()))
    {
        true => Ok(suites),
        false => Err(Problem::new(format!(
            "{CIPHER_SUITES} has no suite that kraftd supports for the versions in {PROTOCOLS}"
        ))
        .hint("add TLS_AES_256_GCM_SHA384 for TLSv1.3, or a suite with ECDHE and GCM for TLSv1.2")),
    }
}

/// Returns the items of `all` that a key names. Others that Java knows are left out with a warning, while one remains.
fn choose<T: Copy>(
    values: &Values,
    key: &str,
    names: &[String],
    all: &[(String, T)],
    is_of_java: impl Fn(&str) -> bool,
    warnings: &mut Vec<Warning>,
) -> Result<Vec<T>, Problem> {
    let find = |name: &String| {
        all.iter()
            .find(|(known, _)| known == name)
            .map(|(_, item)| *item)
    };
    let chosen: Vec<T> = names.iter().filter_map(find).collect();
    let lacking: Vec<&str> = names
        .iter()
        .filter(|name| find(name).is_none())
        .map(String::as_str)
        .collect();
    let unknown = lacking.iter().find(|name| !is_of_java(name));
    if chosen.is_empty() || unknown.is_some() {
        let value = unknown.map_or_else(|| lacking.join(","), |name| (*name).to_owned());
        return Err(invalid(
            values,
            key,
            &value,
            &listed(all.iter().map(|(name, _)| name)),
        ));
    }
    if !lacking.is_empty() {
        let lacking = values.printed(key, listed(lacking));
        warnings.push(Warning::new(
            key,
            format!("{key} has {lacking}, which kraftd does not support and leaves out"),
        ));
    }
    Ok(chosen)
}

fn java_name(suite: &SupportedCipherSuite) -> String {
    format!("{:?}", suite.suite()).replacen("TLS13_", "TLS_", 1)
}

fn verifies_hosts(values: &Values) -> Result<bool, Problem> {
    match values.text(IDENTIFICATION) {
        None => Ok(false),
        Some(https) if https.eq_ignore_ascii_case("https") => Ok(true),
        Some(other) => Err(invalid(
            values,
            IDENTIFICATION,
            other,
            "https. Without a value, host names are not verified",
        )),
    }
}
