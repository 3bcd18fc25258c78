//! The page of a node: `page.html`, and the data that it shows. This is the report of `kraftd status`, together with
//! what this node has measured.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use kraftd_base::meters::Point;
use kraftd_controller::Measurements;
use serde_json::{Value, json};
use tokio::{
    sync::Mutex,
    task::{JoinError, spawn_blocking},
};

use crate::status::{Report, Reporter};

pub(crate) const HTML: &str = include_str!("page.html");

/// How long a report is cached. The other controllers get one query in this time, however many pages are open.
const MAX_AGE: Duration = Duration::from_secs(1);
/// How long to wait for the voters. The page refreshes every two seconds.
const TIMEOUT: Duration = Duration::from_millis(300);
/// While voters or their names are slow, the timeout doubles up to this. The page gives up after eight seconds.
const MAX_TIMEOUT: Duration = Duration::from_secs(6);

pub(crate) struct ReportCache {
    reporter: Arc<Reporter>,
    last: Arc<Mutex<Option<Cached>>>,
}

struct Cached {
    created: Instant,
    report: Arc<Report>,
    next_timeout: Duration,
}

impl ReportCache {
    pub(super) fn new(reporter: Reporter) -> ReportCache {
        ReportCache {
            reporter: Arc::new(reporter),
            last: Arc::default(),
        }
    }

    /// Returns the data of the page as JSON.
    pub(super) async fn json(&self, measured: Option<&Measurements>) -> Result<String, JoinError> {
        let report = self.report().await?;
        let commits = measured.map(|measured| &measured.recent_commits);
        let commits: Vec<Value> = commits.into_iter().flatten().map(point).collect();
        let leaders = measured.map(|measured| measured.last_leaders.as_slice());
        let fencings = measured.map(|measured| measured.last_fencings.as_slice());
        let data = json!({
            "report": &*report,
            "leaders": leaders.unwrap_or_default(),
            "commits": commits,
            "fencings": fencings.unwrap_or_default(),
        });
        Ok(data.to_string())
    }

    /// Returns the cached report, or creates one if it is stale. Other callers wait for it.
    async fn report(&self) -> Result<Arc<Report>, JoinError> {
        let mut last = self.last.clone().lock_owned().await;
        if let Some(cached) = &*last
            && cached.created.elapsed() < MAX_AGE
        {
            return Ok(cached.report.clone());
        }
        let reporter = self.reporter.clone();
        // The task holds the lock until it ends. If a disk is stalled, that may be long after the caller has timed out.
        let task = spawn_blocking(move || {
            let (began, timeout) = (
                Instant::now(),
                last.as_ref().map_or(TIMEOUT, |it| it.next_timeout),
            );
            let report = Arc::new(reporter.report(timeout));
            let hears_leader = report
                .node
                .as_ref()
                .is_some_and(|it| it.quorum.hears_leader);
            let next_timeout = match (report.needs_more_time() || hears_leader)
                && !report.has_leader_and_majority()
            {
                true => MAX_TIMEOUT.min(2 * timeout),
                false => (2 * began.elapsed()).clamp(TIMEOUT, timeout),
            };
            *last = Some(Cached {
                next_timeout,
                created: Instant::now(),
                report: report.clone(),
            });
            report
        });
        task.await
    }
}

fn point(point: &Point) -> Value {
    json!({
        "ageMs": point.age.as_millis() as u64,
        "count": point.count,
        "medianUs": point.median,
        "maxUs": point.max,
    })
}
