//! The HTTP server of a node, for monitoring. It runs on `kraftd.http.listener` and on the port of an exporter,
//! answers GET and HEAD requests, and changes nothing.
//!
//! It shares the network thread with the connections of the quorum, so everything that a client can do is limited: the
//! number of connections, the size of a request, and the time that a connection takes. Each connection serves one
//! request.

pub mod health;
pub mod joint;
mod page;

use std::{convert::Infallible, io, net::TcpListener as StdTcpListener, sync::Arc, time::Duration};

use http_body_util::Full;
use hyper::{
    Method, Request, Response, StatusCode,
    body::{Bytes, Incoming},
    header::{ALLOW, CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, HeaderValue},
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::{TokioIo, TokioTimer};
use thiserror::Error;
use tokio::{
    net::TcpListener,
    sync::Semaphore,
    time::{sleep, timeout},
};
use tracing::{debug, info, warn};

use self::{
    health::{Checkup, Failure},
    page::Page,
};
use super::{listener, metrics};
use crate::config::{HTTP_LISTENER, Monitoring};

/// Further connections are closed at once.
const MAX_CONNECTIONS: usize = 32;
/// How long a connection may take, from its first byte to the end of the answer.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a client may take to send its request. Idle connections must not keep health checks out.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
/// The maximum size of a request, which has no body. This is the least that the HTTP library allows.
const MAX_REQUEST_BYTES: usize = 8 << 10;
/// How long to wait after an error before accepting again.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// What the page may load: its own style, script and icon, and data from this node.
const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; connect-src 'self'; \
                      img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

const TEXT: &str = "text/plain; charset=utf-8";
/// The text format of Prometheus.
const METRICS: &str = "text/plain; version=0.0.4; charset=utf-8";

/// The HTTP listener cannot be bound.
#[derive(Debug, Error)]
#[error("cannot listen on {address}: {cause}. Use an address of this machine and a free port.")]
pub struct BindError {
    address: String,
    cause: io::Error,
}

/// What a socket serves.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Offer {
    Everything,
    /// The metrics and the health checks. The port of an exporter is open to more clients than should see the page.
    Metrics,
}

/// Binds the addresses of the listeners.
pub fn bind(monitoring: &Monitoring) -> Result<Vec<(StdTcpListener, Offer)>, BindError> {
    let own = monitoring
        .listener
        .iter()
        .map(|it| (it, Offer::Everything, format!("{HTTP_LISTENER}={it}")));
    let exporter = monitoring
        .exporter
        .iter()
        .map(|it| (it, Offer::Metrics, format!("the exporter's address {it}")));
    let mut sockets = Vec::new();
    for (wanted, offer, address) in own.chain(exporter) {
        let bound = listener::bind_all(&wanted.host, wanted.port)
            .map_err(|cause| BindError { address, cause })?;
        sockets.extend(bound.into_iter().map(|it| (it, offer)));
    }
    Ok(sockets)
}

/// The state that all connections share.
struct Site {
    source: metrics::Source,
    page: Page,
}

/// Starts to serve connections.
pub async fn serve(listeners: Vec<(StdTcpListener, Offer)>, source: metrics::Source) {
    let page = Page::default();
    let site = Arc::new(Site { source, page });
    let slots = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    for (listener, offer) in listeners {
        let site = site.clone();
        let answer = move |request| {
            let site = site.clone();
            async move { answer(&request, offer, &site).await }
        };
        if let Ok(address) = listener.local_addr() {
            match offer {
                Offer::Everything => {
                    info!("serving the status page, metrics and health checks at http://{address}/")
                }
                Offer::Metrics => {
                    info!("serving metrics in place of the exporter at http://{address}/metrics")
                }
            }
        }
        tokio::spawn(accept(listener, slots.clone(), CONNECTION_TIMEOUT, answer));
    }
}

/// Answers the request of each connection. A connection takes one of the `slots`, for the time `limit` at most.
async fn accept<Answer>(
    listener: StdTcpListener,
    slots: Arc<Semaphore>,
    limit: Duration,
    answer: impl Fn(Request<Incoming>) -> Answer + Clone + Send + 'static,
) where
    Answer: Future<Output = Response<Full<Bytes>>> + Send + 'static,
{
    let listener = match TcpListener::from_std(listener) {
        Ok(listener) => listener,
        Err(error) => return warn!("cannot serve HTTP: {error}"),
    };
    loop {
        match listener.accept().await {
            Ok((stream, _)) => {
                let Ok(slot) = slots.clone().try_acquire_owned() else {
                    continue;
                };
                let answer = answer.clone();
                let service = service_fn(move |request| {
                    let response = answer(request);
                    async { Ok::<_, Infallible>(response.await) }
                });
                let connection = http_server().serve_connection(TokioIo::new(stream), service);
                tokio::spawn(async move {
                    let served = timeout(limit, connection).await;
                    debug!("HTTP connection ended: {served:?}");
                    drop(slot);
                });
            }
            Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
            Err(error) => {
                debug!("cannot accept HTTP connections: {error}");
                sleep(ACCEPT_BACKOFF).await;
            }
        }
    }
}

fn http_server() -> http1::Builder {
    let mut server = http1::Builder::new();
    server
        .timer(TokioTimer::new())
        .header_read_timeout(REQUEST_TIMEOUT)
        .keep_alive(false)
        // Some clients close their side after the request, for example `nc -N`.
        .half_close(true)
        .max_buf_size(MAX_REQUEST_BYTES);
    server
}

async fn answer(request: &Request<Incoming>, offer: Offer, site: &Site) -> Response<Full<Bytes>> {
    if ![Method::GET, Method::HEAD].contains(request.method()) {
        let text = "Only GET and HEAD requests are supported.\n";
        let mut refusal = response(StatusCode::METHOD_NOT_ALLOWED, TEXT, text);
        let allowed = HeaderValue::from_static("GET, HEAD");
        refusal.headers_mut().insert(ALLOW, allowed);
        return refusal;
    }
    let source = &site.source;
    match request.uri().path() {
        "/healthz" => check_response(Checkup::of(source).await.health()),
        "/readyz" => check_response(Checkup::of(source).await.readiness()),
        "/-/healthy" if offer == Offer::Metrics => {
            response(StatusCode::OK, TEXT, "Exporter is healthy.\n")
        }
        // The exporter's file can name another path, and its old releases accept any.
        _ if offer == Offer::Metrics => {
            response(StatusCode::OK, METRICS, source.exported_text().await)
        }
        "/metrics" => response(StatusCode::OK, METRICS, source.text().await),
        "/" => {
            let mut page = response(StatusCode::OK, "text/html; charset=utf-8", page::HTML);
            let policy = HeaderValue::from_static(POLICY);
            page.headers_mut().insert(CONTENT_SECURITY_POLICY, policy);
            page
        }
        "/status.json" => match site.page.json(source).await {
            Ok(json) => response(StatusCode::OK, "application/json", json),
            Err(error) => {
                let text = format!("cannot create the status report: {error}\n");
                response(StatusCode::SERVICE_UNAVAILABLE, TEXT, text)
            }
        },
        _ => {
            const PATHS: &str =
                "Not found. The paths are /, /status.json, /metrics, /healthz and /readyz.\n";
            response(StatusCode::NOT_FOUND, TEXT, PATHS)
        }
    }
}

/// Answers a health check. The body has the reason of a failure.
fn check_response(checked: Result<(), Failure>) -> Response<Full<Bytes>> {
    match checked {
        Ok(()) => response(StatusCode::OK, TEXT, "ok\n"),
        Err(failure) => response(
            StatusCode::SERVICE_UNAVAILABLE,
            TEXT,
            format!("{failure}\n"),
        ),
    }
}

fn response(
    status: StatusCode,
    content_type: &'static str,
    body: impl Into<Bytes>,
) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(body.into()));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}
