//! The page of a node: `page.html`, and the data that it shows. This is the report of `kraftd status`, together with
//! what this node has measured.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use kraftd_base::meters::Point;
use kraftd_metadata::overview::Share;
use kraftd_protocol::NodeId;
use serde_json::{Value, json};
use tokio::{
    sync::{Mutex, oneshot},
    task::{JoinError, spawn_blocking},
    time::timeout,
};

use crate::{
    server::{input::Input, metrics::Source, reports::MAX_AGE},
    status::text::{assumed_minimum, features},
};

pub(crate) const HTML: &str = include_str!("page.html");

/// How long the page waits for the controller thread.
const CONTROLLER_TIMEOUT: Duration = Duration::from_millis(500);

type Shares = BTreeMap<NodeId, Share>;

#[derive(Default)]
pub(super) struct Page {
    /// The shares of the brokers, and when they were counted.
    shares: Mutex<Option<(Instant, Shares)>>,
}

impl Page {
    /// Returns the data of the page as JSON.
    pub(super) async fn json(&self, source: &Source) -> Result<String, JoinError> {
        let (report, measured, shares) = tokio::join!(
            source.reports.current(),
            source.measure(CONTROLLER_TIMEOUT),
            self.shares(source)
        );
        let (report, measured) = (report?, measured.as_ref());

        let commits = measured.map(|measured| &measured.recent_commits);
        let commits: Vec<Value> = commits.into_iter().flatten().map(point).collect();
        let leaders = measured.map(|measured| measured.last_leaders.as_slice());
        let fencings = measured.map(|measured| measured.last_fencings.as_slice());
        let overview = report.metadata.as_ref().map(|it| &it.overview);
        let data = json!({
            "report": &*report,
            "assumption": overview.and_then(|it| assumed_minimum(it.default_min_isr, &it.counts)),
            "features": overview.and_then(|it| features(&it.features)),
            "shares": shares,
            "leaders": leaders.unwrap_or_default(),
            "commits": commits,
            "fencings": fencings.unwrap_or_default(),
        });
        Ok(data.to_string())
    }

    /// Counts on another thread, because that examines all partitions. Returns `None` if the controller is busy.
    async fn shares(&self, source: &Source) -> Option<Shares> {
        let mut last = self.shares.lock().await;
        if last
            .as_ref()
            .is_none_or(|(counted, _)| counted.elapsed() >= MAX_AGE)
        {
            let (reply, answer) = oneshot::channel();
            source.inbox.push(Input::Metadata(reply));
            let state = timeout(CONTROLLER_TIMEOUT, answer).await.ok()?.ok()?;
            let shares = spawn_blocking(move || state.shares()).await.ok()?;
            *last = Some((Instant::now(), shares));
        }
        last.as_ref().map(|(_, shares)| shares.clone())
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
