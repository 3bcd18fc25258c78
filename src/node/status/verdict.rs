//! Sums up a report for a monitor: are clients served?

use kraftd_metadata::{health::Health, overview::BrokerState};

use super::{Code, Report, text::availability};

/// The numbers are the exit codes of monitoring plugins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Well = 0,
    Degraded = 1,
    Outage = 2,
    Unknown = 3,
}

impl Verdict {
    pub fn of(report: &Report) -> Verdict {
        let has = |code| report.findings.iter().any(|it| it.code == code);
        let is_unchecked = has(Code::NotChecked);
        if report.is_leader_unknown() || is_unchecked && report.leader.is_none() {
            return Verdict::Unknown;
        }

        let mut refused_topics = report.leader.iter().flat_map(|it| &it.refused_topics);
        let fails_clients = report
            .metadata
            .as_ref()
            .is_some_and(has_unserved_partitions)
            || has(Code::SharedAddress)
            || refused_topics.any(|it| it.internal_name.is_some());
        match () {
            () if !report.is_working() || fails_clients => Verdict::Outage,
            () if is_unchecked => Verdict::Unknown,
            () if !report.findings.is_empty() => Verdict::Degraded,
            () if report.is_local_only => Verdict::Unknown,
            () if has_no_brokers(report) => Verdict::Degraded,
            () => Verdict::Well,
        }
    }

    /// Returns one line with the verdict and the first finding.
    pub fn line(self, report: &Report) -> String {
        let label = ["OK", "WARNING", "CRITICAL", "UNKNOWN"][self as usize];
        let text = match report.findings.first() {
            Some(first) => format!("[{}] {}", first.code, first.what),
            None if report.is_local_only => {
                "This command could ask only the local node.".to_owned()
            }
            None if has_no_brokers(report) => {
                "No broker is registered. If one has tried, its log says why it failed.".to_owned()
            }
            None => format!("{}.", availability(report)),
        };
        let sentences = text
            .lines()
            .map(|line| format!(" {}.", line.trim().trim_end_matches('.')));
        // Monitors take what follows a bar for measurements.
        format!("{label}:{}", String::from_iter(sentences).replace('|', " "))
    }
}

fn has_no_brokers(report: &Report) -> bool {
    report
        .metadata
        .as_ref()
        .is_some_and(|it| it.overview.brokers.is_empty())
}

fn has_unserved_partitions(health: &Health) -> bool {
    let (brokers, counts) = (&health.overview.brokers, &health.overview.counts);
    counts.under_min_isr > 0
        || !brokers.is_empty() && brokers.iter().all(|it| it.state != BrokerState::Active)
}
