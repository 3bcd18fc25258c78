//! Keeps the keys with which an identity provider signs the tokens of OAUTHBEARER up to date (`RefreshingHttpsJwks`,
//! `JwksFileVerificationKeyResolver`). The quorum never waits for the provider. Only clients with a token do.

use std::{io, path::PathBuf, sync::Arc, time::Duration};

use kraftd_base::words::counted;
use kraftd_security::{
    Secret,
    sasl::{jwt, key_set::KeySet},
};
use thiserror::Error;
use tokio::{
    sync::{Notify, watch},
    task::spawn_blocking,
    time::{sleep, timeout},
};
use tracing::{info, warn};

use crate::{
    config::{
        IdentityProvider, KeyLocation, Problem,
        download::{DownloadError, Downloader},
    },
    files,
    transport::{tls::client_config, tls_error},
};

/// Larger than the keys of any provider.
const MAX_BYTES: usize = 1 << 20;
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(20);

/// How often a file is read, and how often tokens with unknown keys lead to a download.
const MIN_INTERVAL: Duration = Duration::from_secs(1);

/// How long a token with an unknown key waits for that key.
const NEW_KEY_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a token waits while there are no keys at all.
const FIRST_KEYS_TIMEOUT: Duration = Duration::from_secs(20);

/// Why the keys cannot be read.
#[derive(Debug, Error)]
enum RefreshError {
    #[error(transparent)]
    File(#[from] io::Error),
    #[error("{}", explain(.0))]
    Download(#[from] DownloadError),
    #[error("no answer within {} s", DOWNLOAD_TIMEOUT.as_secs())]
    TimedOut,
    #[error("the content is not a JSON Web Key Set: {0}")]
    Format(#[from] serde_json::Error),
}

/// A token cannot be judged. That is not the client's fault.
#[derive(Debug, Error)]
#[error("the keys of the identity provider have not been read")]
pub struct NoKeys;

pub struct SigningKeys {
    provider: IdentityProvider,
    source: Source,
    /// `None` until they are read, and while their file cannot be read.
    known: watch::Sender<Option<Arc<KeySet>>>,
    /// Notified when a client shows a token with an unknown key.
    missing: Notify,
}

enum Source {
    File(PathBuf),
    Web(Secret, Downloader),
}

impl SigningKeys {
    /// Fails if a file cannot be used: that with the keys, or a store for the connection to the provider.
    pub fn new(provider: &IdentityProvider) -> Result<SigningKeys, Problem> {
        let (source, known) = match &provider.location {
            KeyLocation::File(path) => {
                let keys = read_file(path.clone()).map_err(|error| {
                    Problem::new(format!(
                        "cannot read the keys at {}: {error}",
                        provider.name
                    ))
                    .hint("correct sasl.oauthbearer.jwks.endpoint.url, or the file")
                })?;
                (Source::File(path.clone()), Some(Arc::new(keys)))
            }
            KeyLocation::Web { url, tls, proxies } => {
                let downloader = Downloader {
                    tls: tls
                        .as_deref()
                        .map(client_config)
                        .transpose()
                        .map_err(for_provider)?,
                    proxies: proxies.clone(),
                    max_bytes: MAX_BYTES,
                };
                (Source::Web(url.clone(), downloader), None)
            }
        };
        Ok(SigningKeys {
            provider: provider.clone(),
            source,
            known: watch::Sender::new(known),
            missing: Notify::new(),
        })
    }

    pub fn known(&self) -> Arc<KeySet> {
        self.known.borrow().clone().unwrap_or_default()
    }

    /// Waits until a token can be judged: until its key is known, or the provider has had the time to name it.
    pub(crate) async fn wait_for_key(&self, token: &str) -> Result<(), NoKeys> {
        let mut known = self.known.subscribe();
        let first = timeout(FIRST_KEYS_TIMEOUT, known.wait_for(Option::is_some))
            .await
            .map(drop);
        first.map_err(|_elapsed| NoKeys)?;
        let Some(header) = jwt::header(token).filter(|header| self.known().lacks(header)) else {
            return Ok(());
        };
        self.missing.notify_one();
        let has_key = known.wait_for(|keys| keys.as_ref().is_some_and(|keys| !keys.lacks(&header)));
        let _found_or_not = timeout(NEW_KEY_TIMEOUT, has_key).await;
        Ok(())
    }

    /// Reads the keys again and again. Never returns.
    pub async fn refresh(self: Arc<SigningKeys>) {
        let provider = &self.provider;
        let (name, is_file) = (&provider.name, matches!(self.source, Source::File(_)));
        let (mut backoff, mut last_outcome) = (provider.retry_backoff, None);
        loop {
            let outcome = self
                .read()
                .await
                .map(Arc::new)
                .map_err(|error| error.to_string());
            match &outcome {
                same if last_outcome.as_ref() == Some(same) => {}
                Ok(keys) => {
                    let skipped = format!(", and {} that kraftd cannot read", keys.unreadable);
                    let skipped = if keys.unreadable > 0 { &skipped } else { "" };
                    info!(
                        "OAuth JWKS refresh of {name} complete: {}{skipped}",
                        counted(keys.count(), "key")
                    );
                }
                Err(error) => warn!("OAuth JWKS refresh of {name} encountered an error: {error}"),
            }
            // Keys end with their file. They outlast a provider that is down.
            if outcome.is_ok() || is_file {
                self.known.send_replace(outcome.clone().ok());
            }
            if is_file {
                sleep(MIN_INTERVAL).await;
            } else if outcome.is_ok() {
                backoff = provider.retry_backoff;
                let early = provider.refresh.min(MIN_INTERVAL);
                sleep(early).await;
                let _elapsed = timeout(provider.refresh - early, self.missing.notified()).await;
            } else {
                sleep(backoff).await;
                backoff = backoff.saturating_mul(2).min(provider.retry_backoff_max);
            }
            last_outcome = Some(outcome);
        }
    }

    async fn read(&self) -> Result<KeySet, RefreshError> {
        match &self.source {
            Source::File(path) => {
                let path = path.clone();
                spawn_blocking(|| read_file(path))
                    .await
                    .map_err(io::Error::from)?
            }
            Source::Web(url, downloader) => {
                let answer = timeout(DOWNLOAD_TIMEOUT, downloader.get(url.reveal())).await;
                Ok(KeySet::parse(
                    &answer.map_err(|_elapsed| RefreshError::TimedOut)??,
                )?)
            }
        }
    }
}

fn explain(error: &DownloadError) -> String {
    match error {
        DownloadError::Io(error) => tls_error::explain(error).unwrap_or_else(|| error.to_string()),
        other => other.to_string(),
    }
}

/// The provider has other stores than the listener.
fn for_provider(problem: Problem) -> Problem {
    Problem::new(problem.on_one_line())
        .within("cannot set up TLS for the identity provider")
        .hint(
            "name its authority with -Djavax.net.ssl.trustStore=FILE in KAFKA_OPTS, or with the \
             ssl.truststore.* options of the login module of OAUTHBEARER",
        )
}

fn read_file(path: PathBuf) -> Result<KeySet, RefreshError> {
    Ok(KeySet::parse(files::read_text(&path)?.as_bytes())?)
}
