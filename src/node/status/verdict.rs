//! Sums up a report: are clients served? The text, the JSON, the monitor's line, the web page and the metrics all show
//! this one verdict.

use std::fmt;

use kraftd_base::words::counted;
use serde::{Serialize, Serializer};

use super::{Code, Report, text::availability};

/// Scripts read its JSON, so the serialized names must not change.
#[derive(Clone, Debug, Serialize)]
pub struct Verdict {
    pub level: Level,
    /// The finding that decides the verdict. It is the first of the report.
    pub code: Option<Code>,
    /// Why the verdict has this level, on one line.
    pub reason: String,
}

/// How bad a finding or a whole report is. The worst level is the greatest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    Healthy,
    /// Something needs attention, but nothing shows that clients fail.
    Warning,
    /// An outage cannot be ruled out, because something could not be checked.
    Unknown,
    /// The quorum does not work, or clients fail.
    Critical,
}

impl Verdict {
    /// The findings of the report must be sorted, the worst first.
    pub(super) fn of(report: &Report) -> Verdict {
        let metadata = report.metadata.as_ref();
        let has_no_brokers = metadata.is_some_and(|it| it.overview.brokers.is_empty());
        match &report.findings[..] {
            [worst, others @ ..] => {
                let mut reason = sentences(&worst.what);
                if !others.is_empty() {
                    reason += &format!(" ({})", counted(others.len(), "more finding"));
                }
                Verdict {
                    level: worst.level,
                    code: Some(worst.code),
                    reason,
                }
            }
            [] if report.is_local_only => Verdict::new(
                Level::Unknown,
                "This command could ask only the local node.",
            ),
            [] if has_no_brokers => Verdict::new(
                Level::Warning,
                "No broker is registered. If one has tried, its log says why it failed.",
            ),
            [] => Verdict::new(Level::Healthy, &format!("{}.", availability(report))),
        }
    }

    /// Returns the verdict before any check has ended.
    pub fn unknown() -> Verdict {
        Verdict::new(Level::Unknown, "No check has ended yet.")
    }

    fn new(level: Level, reason: &str) -> Verdict {
        Verdict {
            level,
            code: None,
            reason: reason.to_owned(),
        }
    }

    /// Returns the output of a monitoring plugin.
    pub fn monitor_line(&self) -> String {
        let label = match self.level {
            Level::Healthy => "OK".to_owned(),
            level => level.name().to_uppercase(),
        };
        let code = self.code.map(|it| format!("[{it}] ")).unwrap_or_default();
        // Monitors take what follows a bar for measurements.
        format!("{label}: {code}{}", self.reason.replace('|', " "))
    }
}

fn sentences(lines: &str) -> String {
    let sentence = |line: &str| format!("{}.", line.trim().trim_end_matches('.'));
    Vec::from_iter(lines.lines().map(sentence)).join(" ")
}

impl Level {
    pub fn name(self) -> &'static str {
        match self {
            Level::Healthy => "healthy",
            Level::Warning => "warning",
            Level::Unknown => "unknown",
            Level::Critical => "critical",
        }
    }

    /// Returns the exit code of a monitoring plugin.
    pub fn exit_code(self) -> u8 {
        match self {
            Level::Healthy => 0,
            Level::Warning => 1,
            Level::Critical => 2,
            Level::Unknown => 3,
        }
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

impl Serialize for Level {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}
