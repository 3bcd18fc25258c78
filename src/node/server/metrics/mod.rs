//! The metrics of a node. Those that a Java controller has, too, have the same meaning ([`kafka`]). They reach monitors
//! under the names of a common exporter ([`dialects`]), and as [`mbeans`], which feed the JMX port and the
//! [`user_rules`]. A metric that kraftd cannot fill truthfully is left out.
//!
//! The controller keeps its numbers up to date, and copies them when it is asked. Only the verdict needs more: a scrape
//! asks the other voters for it.

mod authentications;
mod dialects;
mod kafka;
mod mbeans;
mod moves;
mod own;
mod process;
mod rates;
mod syncs;
mod text;
mod traffic;
mod user_rules;

use std::{
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

pub use authentications::Authentications;
use kraftd_controller::Measurements;
use kraftd_protocol::NodeId;
use tokio::{sync::oneshot, time::timeout};
pub use traffic::{Traffic, TrafficNumbers};
pub(super) use user_rules::UserRules;

use self::{kafka::Metric, rates::Rates, syncs::Syncs, text::Text};
use super::{
    inbox::Inbox, input::Input, load::LoadNumbers, reports::Reports, security::Tls,
    status::DiskWait,
};
use crate::{
    beans::{Bean, series::Series},
    config::Dialect,
};

/// How long a scrape waits for the controller thread. Without its answer, only the numbers of the process are shown:
/// old ones would claim that this node still leads.
const SCRAPE_TIMEOUT: Duration = Duration::from_secs(2);

/// What is needed to answer a scrape.
#[derive(Clone)]
pub struct Source {
    pub dialect: Dialect,
    pub started_ms: i64,
    pub inbox: Arc<Inbox>,
    pub disk_wait: Arc<DiskWait>,
    pub traffic: Arc<Traffic>,
    pub authentications: Vec<Arc<Authentications>>,
    pub(super) node_id: NodeId,
    pub(super) cluster_id: String,
    /// The release of Kafka that this node stands in for.
    pub(super) kafka_release: String,
    /// Whether a supervisor adds the metrics of the exporter's port to those of a broker.
    pub(super) has_broker: bool,
    /// The listeners with TLS, and their names.
    pub(super) tls: Vec<(String, Arc<Tls>)>,
    pub(super) rules: Option<UserRules>,
    pub(super) rates: Arc<Mutex<Rates>>,
    pub(super) reports: Arc<Reports>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope {
    Node,
    /// Without the metrics of the process, its connections and its logs. A broker has its own.
    Quorum,
}

/// The values at one moment.
struct Numbers {
    /// `None` if the controller thread has not answered.
    measured: Option<Measurements>,
    load: LoadNumbers,
    disk_wait: Duration,
    syncs: Option<Syncs>,
}

impl Source {
    /// Asks the controller thread for its numbers. Returns `None` if it does not answer in time.
    pub async fn measure(&self, limit: Duration) -> Option<Measurements> {
        let (reply, answer) = oneshot::channel();
        self.inbox.push(Input::Measure(reply));
        timeout(limit, answer).await.ok()?.ok()
    }

    /// Returns all metrics in the text format of Prometheus.
    pub async fn text(&self) -> String {
        self.scrape(Scope::Node).await
    }

    /// Returns the metrics for the exporter's port.
    pub(super) async fn exported_text(&self) -> String {
        self.scrape(if self.has_broker {
            Scope::Quorum
        } else {
            Scope::Node
        })
        .await
    }

    /// Returns the MBeans that a Java controller would have now.
    pub async fn beans(&self) -> Vec<Bean> {
        self.beans_of(&kafka::metrics(self, &self.numbers().await))
    }

    async fn scrape(&self, scope: Scope) -> String {
        // The verdict comes first, so that the numbers are as new as possible.
        let report = self.reports.recent().await;
        let numbers = self.numbers().await;
        let mut metrics = kafka::metrics(self, &numbers);
        metrics.retain(|it| scope == Scope::Node || it.is_of_quorum());

        let mut text = Text::after(match &self.rules {
            Some(rules) => rules.apply(self.beans_of(&metrics)).await,
            None => Series::default(),
        });
        dialects::add(&mut text, self.dialect, &metrics);
        own::add_report(&mut text, report.as_deref());
        own::add(&mut text, self, &numbers);
        if scope == Scope::Node {
            own::add_process(&mut text, self.started_ms);
        }
        text.finish()
    }

    async fn numbers(&self) -> Numbers {
        let measured = self.measure(SCRAPE_TIMEOUT).await;
        Numbers {
            load: self.inbox.load(),
            disk_wait: longest_write(measured.as_ref(), self.disk_wait.waited()),
            syncs: Syncs::read(),
            measured,
        }
    }

    fn beans_of(&self, metrics: &[Metric]) -> Vec<Bean> {
        let mut rates = self.rates.lock().unwrap_or_else(PoisonError::into_inner);
        mbeans::of(metrics, &mut rates, Instant::now())
    }
}

/// Returns how long the disk has been busy with one write. `disk_wait` is how long the controller thread has been
/// waiting for the disk. That is not enough by itself, because this thread does not wait for appends.
pub(crate) fn longest_write(measured: Option<&Measurements>, disk_wait: Duration) -> Duration {
    let busy_ms = measured.and_then(|measured| measured.disk_busy_ms);
    disk_wait.max(Duration::from_millis(busy_ms.unwrap_or_default()))
}
