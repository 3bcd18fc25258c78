//! The status report that a node makes for its own page and metrics. It asks the other voters, as `kraftd status` does.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

use kraftd_security::sasl::Login;
use tokio::{
    sync::Mutex as AsyncMutex,
    task::{JoinError, spawn_blocking},
    time::timeout,
};

use super::security::Tls;
use crate::status::{RESPONSE_TIMEOUT, Report, Reporter};

/// How long a report is cached. The other controllers get one query in this time, however many clients ask.
pub(super) const MAX_AGE: Duration = Duration::from_secs(1);
/// While slow voters or names hide the leader, the timeout doubles up to this. The page gives up after eight seconds.
const MAX_TIMEOUT: Duration = Duration::from_secs(6);
/// How long a scrape waits for a new report. Probes of readiness scrape, too, and give up after a second.
const SCRAPE_WAIT: Duration = Duration::from_millis(100);
/// Without a new report, a scrape shows the verdict of the one before, unless that is older than this.
const MAX_VERDICT_AGE: Duration = Duration::from_secs(150);

pub(super) struct Reports {
    reporter: Reporter,
    /// The certificates that the node has now. Its file may name stores that have been replaced since its start.
    tls: Option<Arc<Tls>>,
    login: Option<Arc<Login>>,
    /// The timeout for the next report. It is locked while one is made.
    next_timeout: Arc<AsyncMutex<Duration>>,
    last: Mutex<Option<Cached>>,
}

/// A report, and when it was finished.
type Cached = (Instant, Arc<Report>);

impl Reports {
    pub(super) fn new(
        reporter: Reporter,
        tls: Option<Arc<Tls>>,
        login: Option<Arc<Login>>,
    ) -> Reports {
        Reports {
            reporter,
            tls,
            login,
            next_timeout: Arc::new(AsyncMutex::new(RESPONSE_TIMEOUT)),
            last: Mutex::default(),
        }
    }

    /// Returns the cached report, or makes one if it is stale. Other callers wait for it.
    pub(super) async fn current(self: &Arc<Self>) -> Result<Arc<Report>, JoinError> {
        let mut next_timeout = self.next_timeout.clone().lock_owned().await;
        if let Some(report) = self.newer_than(MAX_AGE) {
            return Ok(report);
        }

        // The task holds the lock until it ends. If a disk is stalled, that may be long after the caller has given up.
        let reports = self.clone();
        let task = spawn_blocking(move || {
            let (began, timeout) = (Instant::now(), *next_timeout);
            let tls = reports.tls.as_ref().map(|it| it.client_config());
            let login = reports.login.clone();
            let report = Arc::new(reports.reporter.report_as_node(tls, login, timeout));
            let hears_leader = report
                .node
                .as_ref()
                .is_some_and(|it| it.quorum.hears_leader);
            let may_miss_leader = report.needs_more_time() || hears_leader;
            *next_timeout = match may_miss_leader && !report.has_leader_and_majority() {
                true => MAX_TIMEOUT.min(2 * timeout),
                false => (2 * began.elapsed()).clamp(RESPONSE_TIMEOUT, timeout),
            };
            *reports.last() = Some((Instant::now(), report.clone()));
            report
        });
        task.await
    }

    /// Returns the report for a scrape. A voter that hangs delays the report, but not the scrape.
    pub(super) async fn recent(self: &Arc<Self>) -> Option<Arc<Report>> {
        let _may_be_late = timeout(SCRAPE_WAIT, self.current()).await;
        self.newer_than(MAX_VERDICT_AGE)
    }

    fn newer_than(&self, age: Duration) -> Option<Arc<Report>> {
        let (created, report) = self.last().clone()?;
        (created.elapsed() < age).then_some(report)
    }

    fn last(&self) -> MutexGuard<'_, Option<Cached>> {
        self.last.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
