//! The exporter's port of a node with both roles. Java has the metrics of both roles there, so the supervisor takes
//! that port, and joins the metrics of its two processes. These serve theirs on loopback addresses.
//!
//! Dashboards then scrape one port, and the controller's threads stay out of it. The price: an exporter with a password
//! or TLS lacks the controller's metrics.

use std::{
    collections::{BTreeMap, HashSet},
    io,
    net::{SocketAddr, TcpListener},
    sync::Arc,
    time::Duration,
};

use http_body_util::Full;
use hyper::{
    Request, Response, StatusCode,
    body::{Bytes, Incoming},
};
use tokio::{sync::Semaphore, time::timeout};
use tracing::info;

use super::{BindError, MAX_CONNECTIONS, METRICS, TEXT, accept, response};
use crate::{
    config::{
        HttpListener,
        download::{DownloadError, get_local},
    },
    server::listener::{self, ReservedPort},
};

/// The exporter of a large broker may need many seconds.
const SCRAPE_TIMEOUT: Duration = Duration::from_secs(120);
/// If the controller takes longer, the broker's metrics go out without its own.
const CONTROLLER_TIMEOUT: Duration = Duration::from_secs(3);
const MAX_METRICS_BYTES: usize = 256 << 20;
/// Further scrapes wait before they ask the broker.
const MAX_SCRAPES: usize = 2;

pub struct JointPort {
    listeners: Vec<TcpListener>,
    sources: Arc<Sources>,
}

struct Sources {
    controller: ReservedPort,
    broker: ReservedPort,
    scrapes: Semaphore,
}

impl JointPort {
    pub fn bind(address: &HttpListener) -> Result<JointPort, BindError> {
        let bind = || {
            Ok(JointPort {
                listeners: listener::bind_all(&address.host, address.port)?,
                sources: Arc::new(Sources {
                    controller: ReservedPort::new()?,
                    broker: ReservedPort::new()?,
                    scrapes: Semaphore::new(MAX_SCRAPES),
                }),
            })
        };
        bind().map_err(|cause| BindError {
            address: format!("the exporter's address {address}"),
            cause,
        })
    }

    /// Returns where the controller must serve its metrics.
    pub fn of_controller(&self) -> SocketAddr {
        self.sources.controller.address
    }

    /// Returns where the broker's exporter must listen.
    pub fn of_broker(&self) -> SocketAddr {
        self.sources.broker.address
    }

    /// Serves the port for as long as the current runtime runs.
    pub fn serve(self) {
        let slots = Arc::new(Semaphore::new(MAX_CONNECTIONS));
        for listener in self.listeners {
            if let Ok(address) = listener.local_addr() {
                info!("serving the metrics of controller and broker at http://{address}/metrics");
            }
            let sources = self.sources.clone();
            let answer = move |request| {
                let sources = sources.clone();
                async move { sources.answer(request).await }
            };
            tokio::spawn(accept(listener, slots.clone(), SCRAPE_TIMEOUT, answer));
        }
    }
}

impl Sources {
    async fn answer(&self, request: Request<Incoming>) -> Response<Full<Bytes>> {
        let uri = request.uri();
        match uri.path() {
            path @ ("/healthz" | "/readyz") => self.check_controller(path).await,
            _ => {
                self.answer_as_exporter(uri.path_and_query().map_or("/", |it| it.as_str()))
                    .await
            }
        }
    }

    async fn check_controller(&self, path: &str) -> Response<Full<Bytes>> {
        let checked = get_local(self.controller.address, path, MAX_METRICS_BYTES);
        match timeout(CONTROLLER_TIMEOUT, checked).await {
            Ok(Ok(it)) => response(it.status(), TEXT, it.into_body()),
            Ok(Err(_)) | Err(_) => response(
                StatusCode::SERVICE_UNAVAILABLE,
                TEXT,
                "the controller does not respond\n",
            ),
        }
    }

    /// Serves the metrics at any path. The exporter's health check and filters concern only the broker.
    async fn answer_as_exporter(&self, path: &str) -> Response<Full<Bytes>> {
        let is_scrape = !path.starts_with("/-/");
        let _turn = match is_scrape {
            true => Some(self.scrapes.acquire().await),
            false => None,
        };
        let of_broker = match get_local(self.broker.address, path, MAX_METRICS_BYTES).await {
            Ok(it) if is_scrape && it.status().is_success() => it.into_body(),
            Ok(it) => return response(it.status(), METRICS, it.into_body()),
            // The broker starts only when the quorum has a leader.
            Err(DownloadError::Io(it))
                if is_scrape && it.kind() == io::ErrorKind::ConnectionRefused =>
            {
                Bytes::new()
            }
            Err(error) => {
                let text = format!("cannot get the metrics of the broker: {error}\n");
                return response(StatusCode::BAD_GATEWAY, TEXT, text);
            }
        };
        let of_controller = get_local(self.controller.address, "/metrics", MAX_METRICS_BYTES);
        let of_controller = match timeout(CONTROLLER_TIMEOUT, of_controller).await {
            Ok(Ok(it)) if it.status().is_success() => it.into_body(),
            Ok(_) | Err(_) => Bytes::new(),
        };
        let [of_broker, of_controller] =
            [&of_broker, &of_controller].map(|it| String::from_utf8_lossy(it));
        response(StatusCode::OK, METRICS, join(&of_broker, &of_controller))
    }
}

/// Returns the metrics of one node. The broker has some metrics of the quorum, too, because it fetches the log. The
/// controller's replace them. No series and no header may come twice.
fn join(of_broker: &str, of_controller: &str) -> String {
    let mut added: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for line in of_controller.lines() {
        added.entry(name(line)).or_default().push(line);
    }
    let replaced: HashSet<&str> = of_controller.lines().filter_map(series).collect();

    let mut lines = Vec::new();
    for line in of_broker.lines() {
        if !series(line).is_some_and(|it| replaced.contains(it) || is_role_of_broker(it)) {
            lines.push(line);
        }
        // A rule may give one name to metrics of both roles. Their samples then share the broker's header.
        if !line.starts_with("# HELP")
            && let Some(more) = added.remove(name(line))
        {
            lines.extend(more.into_iter().filter(|it| !it.starts_with('#')));
        }
    }
    lines.extend(added.into_values().flatten());
    lines.into_iter().flat_map(|line| [line, "\n"]).collect()
}

/// Returns the name and the labels of a sample, or `None` for a comment.
fn series(line: &str) -> Option<&str> {
    let (series, _value) = line.rsplit_once(' ')?;
    (!line.starts_with('#')).then_some(series)
}

/// Whether a series says that the node is an observer. Rules put the role into the name or into a label.
fn is_role_of_broker(series: &str) -> bool {
    series.contains("observer")
        && series.contains("state")
        && series.contains("raft")
        && !series.contains("topic=")
}

/// Returns the name of the metric in a sample, or in a comment about it.
fn name(line: &str) -> &str {
    let named = ["# HELP ", "# TYPE "]
        .iter()
        .find_map(|it| line.strip_prefix(it));
    let mut parts = named.unwrap_or(line).split([' ', '{']);
    parts.next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_metric_comes_twice() {
        let of_broker = "# HELP shared Of the broker.\n# TYPE shared untyped\n\
                         shared{of=\"vote\"} -1\nshared{of=\"bytes in\"} 7\n\
                         raft_state_observer 1";
        let of_controller = "# HELP shared Of the controller.\n# TYPE shared untyped\n\
                             shared{of=\"vote\"} 101\n\
                             # TYPE raft_state_leader gauge\nraft_state_leader 1\n";
        let expected = "# HELP shared Of the broker.\n# TYPE shared untyped\n\
                        shared{of=\"vote\"} 101\nshared{of=\"bytes in\"} 7\n\
                        # TYPE raft_state_leader gauge\nraft_state_leader 1\n";
        assert_eq!(join(of_broker, of_controller), expected);
    }
}
