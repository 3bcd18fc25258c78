//! Findings about what the command could not read. That part of the cluster is neither well nor down.

use super::{Code, Finding, Step};
use crate::status::{Level, Report};

pub(in crate::status) fn nothing_checked(reason: &str, is_down: bool) -> Finding {
    let (code, level, what, action) = match is_down {
        true => (
            Code::ControllersUnreachable,
            Level::Critical,
            "No controller has described the quorum",
            "Check the addresses and the network, and that the controllers run.",
        ),
        false => (
            Code::NotChecked,
            Level::Unknown,
            "This command could not ask the quorum",
            "Correct the file, the addresses or the security settings of this command.",
        ),
    };
    Finding::new(code, format!("{what}: {reason}"))
        .at(level)
        .first([Step::new(action)])
}

pub(super) fn metadata(report: &Report) -> Option<Finding> {
    let reason = report.metadata_error.as_ref()?;
    let what = format!("This command has not checked the brokers and partitions: {reason}");
    let action = "Run kraftd status on the host of a controller, as its user. There it needs no \
                  permission for them.";
    Some(
        Finding::new(Code::NotChecked, what)
            .at(Level::Unknown)
            .first([Step::new(action)]),
    )
}
