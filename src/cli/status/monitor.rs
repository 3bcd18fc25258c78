//! `kraftd status --monitor`: prints the verdict on one line before its caller gives up, whatever hangs.

use std::{
    thread,
    time::{Duration, Instant},
};

use kraftd::{
    console::say,
    failure::{Outcome, exit_with},
    machine::within,
    status::{Level, Report, Verdict, text::span},
};

use super::{NoReport, ask, check_guess, complete};
use crate::cli::target::{self, Cluster};

/// Callers such as NRPE wait for ten seconds.
const LIMIT: Duration = Duration::from_secs(8);
/// An outage or a failed check is reported only if it lasts this long. An election takes less.
const MIN_ALARM: Duration = Duration::from_secs(3);
const PAUSE: Duration = Duration::from_secs(1);

pub(super) fn run(target: target::Arguments, limit: Option<Duration>) -> Outcome {
    let (began, limit) = (Instant::now(), limit.unwrap_or(LIMIT));
    let find = move || target.any_cluster("status", voter_timeout(limit));
    // Root's command may run itself as the user of the node here. That command ends earlier.
    let verdict = match within(limit.mul_f64(0.99), find) {
        Some(Ok(cluster)) => watch(&cluster, began, limit),
        Some(Err(failure)) => {
            let error = NoReport::from(failure);
            error.as_report().ok_or(error.failure)?.verdict
        }
        None => late(limit),
    };
    say!("{}", verdict.monitor_line());
    exit_with(verdict.level.exit_code())
}

/// Checks until the verdict is harmless or has lasted. At the deadline, the last verdict counts.
fn watch(cluster: &Cluster, began: Instant, limit: Duration) -> Verdict {
    let deadline = began + limit.mul_f64(0.94);
    let left = || deadline.saturating_duration_since(Instant::now());
    let mut last = late(limit);
    loop {
        let (cluster, has_lasted) = (cluster.clone(), began.elapsed() >= MIN_ALARM);
        let Some(verdict) = within(left(), move || check(&cluster, limit)) else {
            return last;
        };
        if verdict.level <= Level::Warning || has_lasted || left() <= PAUSE {
            return verdict;
        }
        last = verdict;
        thread::sleep(PAUSE);
    }
}

fn check(cluster: &Cluster, limit: Duration) -> Verdict {
    let report = || -> Result<Report, NoReport> {
        let first = ask(cluster, voter_timeout(limit))?;
        let second_timeout = match first.voters.iter().any(|it| it.slow_lookup) {
            // By default, this outlasts the five seconds that a dead name server costs.
            true => limit * 2 / 3,
            // A voter that hangs uses it up, and the check must still end in time.
            false => limit / 2,
        };
        let report = complete(first, cluster, Some(second_timeout))?;
        check_guess(cluster, &report)?;
        Ok(report)
    };
    let report = report().map_or_else(|error| error.as_report(), Some);
    report.map_or_else(Verdict::unknown, |it| it.verdict)
}

/// By default, voters get as long as they do without `--monitor`.
fn voter_timeout(limit: Duration) -> Duration {
    limit / 4
}

fn late(limit: Duration) -> Verdict {
    let reason = format!(
        "it has not finished within {}. If the cluster is large or far away, raise --timeout",
        span(limit.as_millis() as i64)
    );
    Report::of_failure(&reason, false).verdict
}
