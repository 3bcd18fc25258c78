//! Where the keystore and the truststore are. The rules and the messages are those of Kafka's
//! `DefaultSslEngineFactory`.

use std::{env, fmt, io::ErrorKind, path::PathBuf};

use kraftd_security::{
    Secret,
    certificate::Certificate,
    keystore::{self, Certificates, KeyEntry, StoreType},
};

use super::{Problem, environment::unread_password, tls::invalid, values::Values};
use crate::files;

pub(super) fn keystore(values: &Values) -> Result<Option<Store>, Problem> {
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
        // An empty password is one, too.
        (_, _, Some(location), None) if !is_pem && !values.is_set("ssl.keystore.password") => {
            let unread = Some("ssl.keystore.credentials").filter(|key| values.is_set(key));
            let location = values.printed("ssl.keystore.location", location);
            let cause = unread
                .and_then(unread_password)
                .map(|cause| format!(". {cause}"));
            return Err(Problem::new(
                "SSL key store is specified, but key store password is not specified.",
            )
            .hint(format!(
                "set ssl.keystore.password for {location}{}",
                cause.unwrap_or_default()
            )));
        }
        _ => {
            let text = key.zip(chain).map(|(key, chain)| format!("{chain}\n{key}"));
            return Ok(Store::of(values, "ssl.keystore", store_type, text));
        }
    };
    Err(Problem::new(problem))
}

pub(super) fn truststore(values: &Values) -> Result<Option<Store>, Problem> {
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
        // A template may have left it empty. That must not make the node trust the authorities of the system.
        (None, None, None)
            if ["location", "certificates"]
                .iter()
                .any(|end| values.is_set(&format!("ssl.truststore.{end}"))) =>
        {
            "ssl.truststore.location or ssl.truststore.certificates is empty."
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
    /// The authorities that the operating system trusts.
    System,
}

impl fmt::Debug for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl fmt::Display for Store {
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

    /// Returns the store that Java uses if none is configured, and that a system property such as
    /// `javax.net.ssl.keyStore` names.
    pub(super) fn of_java(values: &Values, property: &str) -> Option<Store> {
        let path = values.java.get(property)?;
        let password = values.java.get(&format!("{property}Password"));
        Some(Store {
            store_type: StoreType::Java,
            content: Content::File(path.into()),
            password: password.filter(|it| !it.is_empty()).map(Secret::new),
            key_password: None,
            name: format!("{path} ({})", values.java.place(property)),
        })
    }

    /// Returns what Java trusts if no truststore is configured.
    pub(super) fn default_truststore(values: &Values) -> Store {
        Store::of_java(values, "javax.net.ssl.trustStore").unwrap_or(Store {
            store_type: StoreType::Pem,
            content: Content::System,
            password: None,
            key_password: None,
            name: "of the system".to_owned(),
        })
    }

    pub fn is_of_system(&self) -> bool {
        matches!(self.content, Content::System)
    }

    /// Returns its file, if it has one.
    pub fn path(&self) -> Option<&PathBuf> {
        match &self.content {
            Content::File(path) => Some(path),
            Content::Text(_) | Content::System => None,
        }
    }

    pub fn key_entry(&self) -> Result<KeyEntry, Problem> {
        let password = self.password.as_ref().map_or("", Secret::reveal);
        let key_password = self.key_password.as_ref().map(Secret::reveal);
        let entry = self
            .bytes()
            .and_then(|bytes| keystore::key_entry(&bytes, self.store_type, password, key_password));
        entry.map_err(|reason| self.unusable(reason))
    }

    pub fn trusted_certificates(&self) -> Result<Certificates, Problem> {
        if let Content::System = self.content {
            return authorities_of_system();
        }
        let password = self.password.as_ref().map(Secret::reveal);
        let trusted = self
            .bytes()
            .and_then(|bytes| keystore::trusted_certificates(&bytes, self.store_type, password));
        trusted.map_err(|reason| self.unusable(reason))
    }

    fn bytes(&self) -> Result<Vec<u8>, String> {
        match &self.content {
            Content::Text(text) => Ok(text.reveal().into()),
            Content::File(path) if self.store_type == StoreType::Pem => files::read_text(path)
                .map(String::into_bytes)
                .map_err(|error| error.to_string()),
            Content::File(path) => files::read(path).map_err(|error| error.to_string()),
            Content::System => Ok(Vec::new()),
        }
    }

    /// Kafka says "keystore" of a truststore, too.
    fn unusable(&self, reason: String) -> Problem {
        Problem::new(format!("Failed to load SSL keystore {self}")).hint(reason)
    }
}

fn authorities_of_system() -> Result<Certificates, Problem> {
    // The library would read a file of any size.
    if let Some(path) = env::var_os("SSL_CERT_FILE").map(PathBuf::from)
        && let Err(error) = files::read(&path)
        && error.kind() == ErrorKind::FileTooLarge
    {
        return Err(Problem::unreadable(&path, error).hint("correct SSL_CERT_FILE"));
    }
    let mut found = rustls_native_certs::load_native_certs().certs;
    found.retain(|der| Certificate::parse(der).is_ok());
    match found.is_empty() {
        false => Ok(found),
        true => Err(Problem::new(
            "no truststore is set, and the system has no certificate authorities",
        )
        .hint("set a truststore, or install the package ca-certificates")),
    }
}
