//! Reads Secrets from the API server of Kubernetes, with the account of the pod. This stands in for Strimzi's
//! `KubernetesSecretConfigProvider`. No error shows a part of an answer, because that may be a secret.
//!
//! In `${a:NAMESPACE/SECRET:KEY}`, the namespace is optional, and `KEY` is a glob. Several values are joined by line
//! ends, or by `param.separator`.
//!
//! The node asks `KUBERNETES_SERVICE_HOST` with the pod's token, trusts only the pod's authority, and follows no
//! redirect. `KUBERNETES_AUTH_SERVICEACCOUNT_TOKEN`, `KUBERNETES_CERTS_CA_FILE` and `KUBENAMESPACE` can name other
//! files than those of the pod. `kraftd storage export` works without the API server, and `kraftd status` then shows
//! what the local node knows.

use std::{
    cell::RefCell,
    collections::BTreeMap,
    io, panic,
    path::PathBuf,
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use base64::{Engine, prelude::BASE64_STANDARD};
use bytes::Bytes;
use hyper::StatusCode;
use regex::Regex;
use rustls::{
    ClientConfig, RootCertStore,
    crypto::aws_lc_rs,
    pki_types::{CertificateDer, pem::PemObject},
};
use serde::Deserialize;
use thiserror::Error;
use tokio::time::{sleep, timeout};

use super::{
    Environment,
    download::{DownloadError, Downloader},
    listeners::host_port,
};
use crate::files;

pub(super) const CLASS: &str = "io.strimzi.kafka.KubernetesSecretConfigProvider";

/// Where Kubernetes mounts the account of a pod.
const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
/// A Secret holds up to 1 MiB. The answer has that in base64, and annotations.
const MAX_ANSWER_BYTES: usize = 4 << 20;
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// How much a caller depends on the Secrets.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Need {
    /// It cannot work without them, and waits for an API server that is down.
    Required,
    /// It asks once, and does what it can without them.
    Optional,
}

impl Need {
    fn request_timeout(self) -> Duration {
        Duration::from_secs(if self == Need::Required { 10 } else { 2 })
    }

    fn retry_timeout(self) -> Duration {
        Duration::from_secs(if self == Need::Required { 20 } else { 0 })
    }
}

#[derive(Debug, Error)]
pub(crate) enum SecretError {
    #[error("write the variable as ${{PROVIDER:NAMESPACE/SECRET:KEY}}")]
    Form,
    #[error("KUBERNETES_SERVICE_HOST or KUBERNETES_SERVICE_PORT is not set. Run this in a pod")]
    NoPod,
    #[error("{}: {}. The pod must mount the token of its service account", .0.display(), .1)]
    Account(PathBuf, io::Error),
    #[error("the API server refuses the token of the pod (401). Create the pod again")]
    Unauthorized,
    #[error("the service account of the pod may not get it (403). Bind a Role that allows that")]
    Forbidden,
    #[error("it does not exist (404)")]
    Missing,
    #[error("the API server does not answer")]
    TimedOut,
    #[error("the request to the API server has failed: {0}")]
    Request(DownloadError),
    #[error("the answer of the API server is not a Secret")]
    NotSecret,
    /// Strimzi's class returns an empty text. For a truststore, that would mean the authorities of the system.
    #[error("no key that matches {0} has a value")]
    NoKey(String),
}

impl SecretError {
    fn may_pass(&self) -> bool {
        match self {
            SecretError::Request(DownloadError::Status(status)) => {
                status.is_server_error() || *status == StatusCode::TOO_MANY_REQUESTS
            }
            // TLS reports its errors with this kind.
            SecretError::Request(DownloadError::Io(error)) => {
                error.kind() != io::ErrorKind::InvalidData
            }
            SecretError::Request(_) | SecretError::TimedOut => true,
            _ => false,
        }
    }
}

impl From<DownloadError> for SecretError {
    fn from(error: DownloadError) -> SecretError {
        match error {
            DownloadError::Status(StatusCode::UNAUTHORIZED) => SecretError::Unauthorized,
            DownloadError::Status(StatusCode::FORBIDDEN) => SecretError::Forbidden,
            DownloadError::Status(StatusCode::NOT_FOUND) => SecretError::Missing,
            other => SecretError::Request(other),
        }
    }
}

/// The values of a Secret, by key.
type Data = BTreeMap<String, String>;

pub(super) struct Secrets<'a> {
    environment: &'a Environment,
    separator: String,
    pub need: Need,
    /// Each Secret is read once, so that a key and its certificate belong together.
    known: RefCell<BTreeMap<String, Result<Data, Arc<SecretError>>>>,
}

impl<'a> Secrets<'a> {
    pub(super) fn new(
        environment: &'a Environment,
        separator: Option<&str>,
        need: Need,
    ) -> Secrets<'a> {
        Secrets {
            environment,
            separator: separator.unwrap_or("\n").to_owned(),
            need,
            known: RefCell::default(),
        }
    }

    /// Returns the values of the keys that match `glob`, ordered by key. `path` is `NAMESPACE/NAME` or `NAME`.
    pub(super) fn get(&self, path: &str, glob: &str) -> Result<String, Arc<SecretError>> {
        let pattern = pattern(glob).ok_or(SecretError::Form)?;
        let mut known = self.known.borrow_mut();
        let data = known
            .entry(path.to_owned())
            .or_insert_with(|| Ok(self.read(path)?));
        let matching = data
            .as_ref()
            .map_err(Arc::clone)?
            .iter()
            .filter(|(key, _)| pattern.is_match(key));
        let values: Vec<&str> = matching.map(|(_, value)| value.as_str()).collect();
        if values.iter().all(|it| it.trim().is_empty()) {
            return Err(SecretError::NoKey(glob.to_owned()).into());
        }
        Ok(values.join(&self.separator))
    }

    fn read(&self, path: &str) -> Result<Data, SecretError> {
        let url = self.url(path)?;
        let token = self.account_file("KUBERNETES_AUTH_SERVICEACCOUNT_TOKEN", "token", Ok)?;
        let tls = self.account_file("KUBERNETES_CERTS_CA_FILE", "ca.crt", trusting)?;
        let downloader = Downloader {
            tls: Some(Arc::new(tls)),
            proxies: None,
            max_bytes: MAX_ANSWER_BYTES,
        };
        let answer = block_on(download(&downloader, &url, &token, self.need));
        parse(&answer.map_err(DownloadError::Io)??).ok_or(SecretError::NotSecret)
    }

    fn url(&self, path: &str) -> Result<String, SecretError> {
        let variable = |name| self.environment.get(name).ok_or(SecretError::NoPod);
        let host = variable("KUBERNETES_SERVICE_HOST")?;
        let port = variable("KUBERNETES_SERVICE_PORT")?
            .parse()
            .map_err(|_| SecretError::NoPod)?;
        let (namespace, name) = match path.split_once('/') {
            Some((namespace, name)) => (namespace.to_owned(), name),
            None => (self.account_file("KUBENAMESPACE", "namespace", Ok)?, path),
        };
        if !is_name(&namespace) || !is_name(name) {
            return Err(SecretError::Form);
        }
        Ok(format!(
            "https://{}/api/v1/namespaces/{namespace}/secrets/{name}",
            host_port(host, port)
        ))
    }

    /// Reads a file of the pod's account. As with Java's client, a variable can name another one.
    fn account_file<T>(
        &self,
        variable: &str,
        name: &str,
        parse: fn(String) -> io::Result<T>,
    ) -> Result<T, SecretError> {
        let named = self.environment.get(variable);
        let path = named.map_or_else(|| [ACCOUNT, name].iter().collect(), PathBuf::from);
        let parsed = files::read_text(&path).and_then(|text| parse(text.trim().to_owned()));
        parsed.map_err(|error| SecretError::Account(path, error))
    }
}

async fn download(
    downloader: &Downloader,
    url: &str,
    token: &str,
    need: Need,
) -> Result<Bytes, SecretError> {
    let began = Instant::now();
    loop {
        let error = match timeout(
            need.request_timeout(),
            downloader.get_with_token(url, token),
        )
        .await
        {
            Ok(Ok(answer)) => return Ok(answer),
            Ok(Err(error)) => error.into(),
            Err(_elapsed) => SecretError::TimedOut,
        };
        if !error.may_pass() || began.elapsed() >= need.retry_timeout() {
            return Err(error);
        }
        sleep(RETRY_INTERVAL).await;
    }
}

/// Runs a future in a new thread, because the caller's may already have a runtime.
fn block_on<T: Send>(future: impl Future<Output = T> + Send) -> io::Result<T> {
    let run = || {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let result = runtime.block_on(future);
        // The lookup of a name may hang.
        runtime.shutdown_background();
        Ok(result)
    };
    thread::scope(|scope| {
        let ended = thread::Builder::new().spawn_scoped(scope, run)?.join();
        ended.unwrap_or_else(|panic| panic::resume_unwind(panic))
    })
}

/// Returns settings that trust only the authorities in this PEM text.
fn trusting(authorities: String) -> io::Result<ClientConfig> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(
        CertificateDer::pem_slice_iter(authorities.as_bytes()).flatten(),
    );
    if roots.is_empty() {
        return Err(io::Error::other("it has no certificate"));
    }
    let builder = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
    let builder = builder
        .with_safe_default_protocol_versions()
        .map_err(io::Error::other)?;
    Ok(builder.with_root_certificates(roots).with_no_client_auth())
}

fn parse(answer: &[u8]) -> Option<Data> {
    #[derive(Deserialize)]
    struct Secret {
        #[serde(default)]
        data: Data,
    }
    let Secret { mut data } = serde_json::from_slice(answer).ok()?;
    for value in data.values_mut() {
        *value = String::from_utf8_lossy(&BASE64_STANDARD.decode(&value).ok()?).into_owned();
    }
    Some(data)
}

fn is_name(text: &str) -> bool {
    let is_allowed = |it: char| matches!(it, 'a'..='z' | '0'..='9' | '.' | '-');
    text.starts_with(char::is_alphanumeric) && text.chars().all(is_allowed)
}

/// Compiles a glob of Java. A variable ends at the first `}`, so it cannot have a group.
fn pattern(glob: &str) -> Option<Regex> {
    let parts = glob.chars().map(|letter| match letter {
        '*' => ".*".to_owned(),
        '?' => ".".to_owned(),
        '[' | ']' | '-' => letter.to_string(),
        _ => regex::escape(&letter.to_string()),
    });
    Regex::new(&format!(
        "^{}$",
        String::from_iter(parts).replace("[!", "[^")
    ))
    .ok()
}
