//! The keys with which an identity provider signs the tokens of OAUTHBEARER (`RefreshingHttpsJwks`). They are in a file or
//! at a URL, and read again from time to time.

use std::{
    fs, io,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use jsonwebtoken::jwk::JwkSet;
use rustls::crypto::ring;
use thiserror::Error;
use tokio::{
    runtime::Handle,
    sync::Notify,
    task::JoinError,
    time::{sleep, timeout},
};
use tracing::{info, warn};
use ureq::tls::{Certificate, RootCerts, TlsConfig};

use crate::{security::sasl::jwt::KeySource, words::counted};

/// How long each part of a request may take.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Larger than the keys of any provider.
const MAX_BYTES: u64 = 1 << 20;

/// How often tokens with unknown keys lead to a request.
const MIN_INTERVAL: Duration = Duration::from_secs(60);

/// Why the keys cannot be read.
#[derive(Debug, Error)]
enum RefreshError {
    #[error(transparent)]
    File(#[from] io::Error),
    #[error(transparent)]
    Download(#[from] ureq::Error),
    #[error("the content is not a JSON Web Key Set: {0}")]
    Format(#[from] serde_json::Error),
    #[error(transparent)]
    Task(#[from] JoinError),
}

pub struct SigningKeys {
    known: Mutex<Arc<JwkSet>>,
    /// Notified when a client shows a token with an unknown key.
    missing: Notify,
}

impl SigningKeys {
    /// Starts a task that keeps the keys up to date. Without a source there are never any.
    pub fn start(runtime: &Handle, source: Option<KeySource>) -> Arc<SigningKeys> {
        let keys = Arc::new(SigningKeys {
            known: Mutex::new(Arc::new(JwkSet { keys: Vec::new() })),
            missing: Notify::new(),
        });
        if let Some(source) = source {
            runtime.spawn(keys.clone().refresh(source));
        }
        keys
    }

    /// Returns the keys for a token. If its key is not known, they are read again soon.
    pub fn of(&self, token: &str) -> Arc<JwkSet> {
        let known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        let header = jsonwebtoken::decode_header(token).ok();
        let id = header.and_then(|header| header.kid);
        if id.is_some_and(|id| known.find(&id).is_none()) {
            self.missing.notify_one();
        }
        known.clone()
    }

    async fn refresh(self: Arc<SigningKeys>, source: KeySource) {
        let KeySource {
            url,
            refresh_ms,
            retry_backoff_ms,
            retry_backoff_max_ms,
        } = source;
        let interval = Duration::from_millis(refresh_ms);
        let mut backoff_ms = retry_backoff_ms;
        loop {
            let place = url.clone();
            let read = tokio::task::spawn_blocking(move || read(&place)).await;
            let read = read.unwrap_or_else(|error| Err(error.into()));
            match read {
                Ok(keys) => {
                    info!(
                        "OAuth JWKS refresh of {url} complete: {}",
                        counted(keys.keys.len(), "key")
                    );
                    *self.known.lock().unwrap_or_else(PoisonError::into_inner) = Arc::new(keys);
                    backoff_ms = retry_backoff_ms;
                    let early = interval.min(MIN_INTERVAL);
                    sleep(early).await;
                    let rest = interval - early;
                    let _elapsed = timeout(rest, self.missing.notified()).await;
                }
                Err(error) => {
                    warn!("OAuth JWKS refresh of {url} encountered an error: {error}");
                    sleep(Duration::from_millis(backoff_ms)).await;
                    backoff_ms = backoff_ms.saturating_mul(2).min(retry_backoff_max_ms);
                }
            }
        }
    }
}

fn read(url: &str) -> Result<JwkSet, RefreshError> {
    let text = match url.strip_prefix("file:") {
        Some(path) => fs::read(path)?,
        None => download(url)?,
    };
    Ok(serde_json::from_slice(&text)?)
}

/// Trusts the certificate authorities of the system.
#[expect(
    deprecated,
    reason = "ring has no post-quantum algorithms, and the keys are public"
)]
fn download(url: &str) -> Result<Vec<u8>, ureq::Error> {
    let trusted = rustls_native_certs::load_native_certs().certs;
    let trusted = trusted
        .iter()
        .map(|der| Certificate::from_der(der).to_owned());
    let tls = TlsConfig::builder()
        .root_certs(RootCerts::Specific(Arc::new(trusted.collect())))
        .unversioned_rustls_crypto_provider(Arc::new(ring::default_provider()));
    let agent = ureq::Agent::config_builder()
        .tls_config(tls.build())
        // With a limit for the whole request, ureq starts a thread, and panics if there can be none.
        .timeout_connect(Some(TIMEOUT))
        .timeout_recv_response(Some(TIMEOUT))
        .timeout_recv_body(Some(TIMEOUT))
        .build()
        .new_agent();
    let mut response = agent.get(url).call()?;
    response
        .body_mut()
        .with_config()
        .limit(MAX_BYTES)
        .read_to_vec()
}
