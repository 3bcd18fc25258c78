//! TLS between the controllers, and with their clients (`ssl.*`). The rules and the messages are those of Kafka's
//! `DefaultSslEngineFactory`.

use std::{fmt, path::PathBuf};

use rustls::{SupportedCipherSuite, SupportedProtocolVersion, crypto::ring, version};

use super::{ConfigError, Endpoints, Identity, Problem, encoding, values::Values};
use crate::security::{
    Principal, PrincipalMapping, Secret, certificate,
    keystore::{self, Certificates, KeyEntry, StoreType},
};

const CLIENT_AUTH: &str = "ssl.client.auth";
const PROTOCOLS: &str = "ssl.enabled.protocols";
const CIPHER_SUITES: &str = "ssl.cipher.suites";
const IDENTIFICATION: &str = "ssl.endpoint.identification.algorithm";
const MAPPING_RULES: &str = "ssl.principal.mapping.rules";

/// Keys that select a Java component, with the values that change nothing here.
const JAVA_COMPONENTS: &[(&str, &[&str])] = &[
    ("security.providers", &[]),
    ("ssl.engine.factory.class", &[]),
    ("ssl.keymanager.algorithm", &["SunX509", "PKIX"]),
    ("ssl.protocol", &["TLSv1.3", "TLSv1.2", "TLS"]),
    ("ssl.provider", &[]),
    ("ssl.secure.random.implementation", &[]),
    ("ssl.trustmanager.algorithm", &["PKIX"]),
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
        let prefix = format!("listener.name.{}.", listener.to_lowercase());
        let own = values.with_prefix(&prefix);
        let client_auth = match security_protocol {
            "SSL" => client_auth(&own)?,
            // The clients have passwords. They need a certificate only if this listener itself asks for it.
            "SASL_SSL" if !values.is_set(&format!("{prefix}{CLIENT_AUTH}")) => ClientAuth::None,
            "SASL_SSL" => client_auth(&own)?,
            _ => return Ok(None),
        };
        ConfigError::of(java_components(&own))?;
        let mapping = own.text(MAPPING_RULES).unwrap_or_default();
        let mapping = PrincipalMapping::parse(mapping).map_err(|error| {
            own.shown(
                MAPPING_RULES,
                Problem::new(format!("{MAPPING_RULES}: {error}")),
            )
        });
        let truststore = truststore(&own)?.ok_or_else(|| {
            Problem::new("ssl.truststore.location is not set").hint(
                "set it to a truststore with the certificate authority that signed the certificates of the nodes. Unlike \
                 Java, kraftd does not fall back to public authorities",
            )
        });
        Ok(Some(Tls {
            keystore: keystore(&own)?,
            truststore: truststore?,
            client_auth,
            versions: versions(&own)?,
            cipher_suites: cipher_suites(&own)?,
            verifies_hosts: verifies_hosts(&own)?,
            principal_mapping: mapping?,
            allows_new_name: own.boolean("ssl.allow.dn.changes")?,
            allows_fewer_hosts: own.boolean("ssl.allow.san.changes")?,
        }))
    }

    /// Returns the settings with which a node with this file connects to the controllers.
    pub fn to_controllers(identity: &Identity) -> Result<Option<Tls>, ConfigError> {
        match Endpoints::of(identity)?.listener_for_peers() {
            Some((listener, protocol)) => Tls::of(&identity.values, listener, protocol),
            None => Ok(None),
        }
    }

    /// Returns the principal under which other nodes see this node, if its certificate can be read.
    pub fn own_principal(&self) -> Option<Principal> {
        if self.client_auth == ClientAuth::None {
            return Some(Principal::anonymous());
        }
        let entry = self.keystore.as_ref()?.key_entry().ok()?;
        let name = certificate::subject(entry.chain.first()?)?;
        self.principal_mapping.apply(&name).map(Principal::user)
    }
}

/// Returns the problem of a value that is not among the valid ones.
fn invalid(values: &Values, key: &str, value: &str, valid: &str) -> Problem {
    let problem = Problem::new(format!("Invalid value {value} for configuration {key}"));
    values.shown(key, problem.hint(format!("kraftd supports {valid}")))
}

fn java_components(values: &Values) -> Vec<Problem> {
    let chosen = JAVA_COMPONENTS.iter().filter_map(|(key, same)| {
        let value = values.text(key).filter(|value| !same.contains(value))?;
        let problem = Problem::new(format!(
            "{key}={value} selects a Java component, which kraftd cannot run"
        ));
        let problem = problem.hint("remove the key if the controller listener does not need it");
        Some(values.shown(key, problem))
    });
    chosen.collect()
}

fn client_auth(values: &Values) -> Result<ClientAuth, Problem> {
    match values.text(CLIENT_AUTH).unwrap_or("none") {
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

fn versions(values: &Values) -> Result<Vec<&'static SupportedProtocolVersion>, Problem> {
    let names = values.list(PROTOCOLS)?;
    let version = |name: &String| match name.as_str() {
        "TLSv1.2" => Ok(&version::TLS12),
        "TLSv1.3" => Ok(&version::TLS13),
        other => Err(invalid(values, PROTOCOLS, other, "TLSv1.2 and TLSv1.3")),
    };
    names.iter().map(version).collect()
}

/// Returns all cipher suites if none are named.
fn cipher_suites(values: &Values) -> Result<Vec<SupportedCipherSuite>, Problem> {
    let all = ring::ALL_CIPHER_SUITES;
    let names = values.list(CIPHER_SUITES)?;
    let named = |name: &String| {
        let suite = all.iter().find(|suite| java_name(suite) == *name);
        suite.copied().ok_or_else(|| {
            let all: Vec<String> = all.iter().map(java_name).collect();
            invalid(values, CIPHER_SUITES, name, &all.join(", "))
        })
    };
    if names.is_empty() {
        Ok(all.to_vec())
    } else {
        names.iter().map(named).collect()
    }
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

fn keystore(values: &Values) -> Result<Option<Store>, Problem> {
    let text = |end: &str| values.text(&format!("ssl.keystore.{end}"));
    let (location, password) = (text("location"), text("password"));
    let (key, chain) = (text("key"), text("certificate.chain"));
    let (store_type, type_name) = store_type(values, "ssl.keystore.type")?;
    let is_pem = store_type == StoreType::Pem;
    let problem = match (key, chain, location, password) {
        (Some(_), ..) if !is_pem => {
            return Err(Problem::new(format!(
                "SSL private key can be specified only for PEM, but key store type is {type_name}."
            )));
        }
        (Some(_), None, ..) => {
            "SSL private key is specified, but certificate chain is not specified."
        }
        (Some(_), _, Some(_), _) => {
            "Both SSL key store location and separate private key are specified."
        }
        (None, Some(_), ..) => {
            "SSL certificate chain is specified, but private key is not specified"
        }
        (Some(_), _, _, Some(_)) | (_, _, Some(_), Some(_)) if is_pem => {
            "SSL key store password cannot be specified with PEM format, only key password may be specified."
        }
        (_, _, None, Some(_)) => {
            "SSL key store is not specified, but key store password is specified."
        }
        (_, _, Some(_), None) if !is_pem => {
            "SSL key store is specified, but key store password is not specified."
        }
        _ => {
            let text = key.zip(chain).map(|(key, chain)| format!("{chain}\n{key}"));
            return Ok(Store::of(values, "ssl.keystore", store_type, text));
        }
    };
    Err(Problem::new(problem))
}

fn truststore(values: &Values) -> Result<Option<Store>, Problem> {
    let text = |end: &str| values.text(&format!("ssl.truststore.{end}"));
    let (location, password) = (text("location"), text("password"));
    let certificates = text("certificates");
    let (store_type, type_name) = store_type(values, "ssl.truststore.type")?;
    let is_pem = store_type == StoreType::Pem;
    let problem = match (certificates, location, password) {
        (Some(_), ..) if !is_pem => {
            return Err(Problem::new(format!(
                "SSL trust store certs can be specified only for PEM, but trust store type is {type_name}."
            )));
        }
        (Some(_), Some(_), _) => {
            "Both SSL trust store location and separate trust certificates are specified."
        }
        (Some(_), _, Some(_)) | (_, Some(_), Some(_)) if is_pem => {
            "SSL trust store password cannot be specified for PEM format."
        }
        (_, None, Some(_)) => {
            "SSL trust store is not specified, but trust store password is specified."
        }
        _ => {
            let text = certificates.map(str::to_owned);
            return Ok(Store::of(values, "ssl.truststore", store_type, text));
        }
    };
    Err(Problem::new(problem))
}

fn store_type<'a>(values: &'a Values, key: &str) -> Result<(StoreType, &'a str), Problem> {
    let name = values.text(key).unwrap_or_default();
    match name {
        "PEM" => Ok((StoreType::Pem, name)),
        _ if ["JKS", "PKCS12"].contains(&name.to_uppercase().as_str()) => {
            Ok((StoreType::Java, name))
        }
        _ => Err(invalid(values, key, name, "JKS, PKCS12 and PEM")),
    }
}

/// A keystore or a truststore.
#[derive(Clone)]
pub struct Store {
    store_type: StoreType,
    content: Content,
    password: Option<Secret>,
    key_password: Option<Secret>,
    /// What messages call it.
    name: String,
}

#[derive(Clone)]
enum Content {
    File(PathBuf),
    /// PEM text in the configuration.
    Text(Secret),
}

impl fmt::Debug for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

impl Store {
    /// Returns the store whose keys begin with `prefix`. `text` is the store itself, if the configuration contains it.
    fn of(
        values: &Values,
        prefix: &str,
        store_type: StoreType,
        text: Option<String>,
    ) -> Option<Store> {
        let location = format!("{prefix}.location");
        let path = values.text(&location);
        let secret = |key: &str| values.text(key).map(Secret::new);
        let (content, name) = match (text, path) {
            (Some(text), _) => (Content::Text(Secret::new(text)), format!("in {prefix}.*")),
            (None, path) => (
                Content::File(path?.into()),
                values.printed(&location, path?),
            ),
        };
        Some(Store {
            store_type,
            content,
            password: secret(&format!("{prefix}.password")),
            key_password: secret("ssl.key.password"),
            name,
        })
    }

    /// Returns its file, if it has one.
    pub fn path(&self) -> Option<&PathBuf> {
        match &self.content {
            Content::File(path) => Some(path),
            Content::Text(_) => None,
        }
    }

    pub fn key_entry(&self) -> Result<KeyEntry, Problem> {
        let password = self.password.as_ref().map_or("", Secret::reveal);
        let key_password = self.key_password.as_ref().map(Secret::reveal);
        self.read(|bytes| keystore::key_entry(bytes, self.store_type, password, key_password))
    }

    pub fn trusted_certificates(&self) -> Result<Certificates, Problem> {
        let password = self.password.as_ref().map(Secret::reveal);
        self.read(|bytes| keystore::trusted_certificates(bytes, self.store_type, password))
    }

    fn read<T, E: ToString>(&self, parse: impl Fn(&[u8]) -> Result<T, E>) -> Result<T, Problem> {
        let failed = |reason: String| {
            Problem::new(format!("Failed to load SSL keystore {}", self.name)).hint(reason)
        };
        let parsed = match &self.content {
            Content::Text(text) => parse(text.reveal().as_bytes()),
            Content::File(path) => {
                parse(&encoding::read(path).map_err(|error| failed(error.to_string()))?)
            }
        };
        parsed.map_err(|error| failed(error.to_string()))
    }
}
