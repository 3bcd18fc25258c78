//! Finds the causes of the problems in a report, and says what to do about each.
//!
//! A cause is one [`Finding`], however many nodes and partitions suffer from it. The worst findings come first, and
//! those of one level in the order in which to work on them. Those that only need time come later, and notices last.
//!
//! Remedies are steps with complete commands, so the text, the JSON, the web page and the tests read the same data. A
//! line in a log grows stale, so the log names only the safe remedy.

mod broker_disks;
mod brokers;
mod clients;
mod code;
mod commands;
mod election;
mod files;
mod finding;
mod histories;
mod local_node;
mod moves;
mod offline;
mod retirement;
mod security;
mod unavailable;
mod unchecked;
mod voters;

pub use code::Code;
pub use files::lines_for_adopted_voters;
pub(super) use finding::VERBATIM;
pub use finding::{Finding, Step};

use std::{cmp::Reverse, collections::BTreeSet};

use kraftd_base::words::listed;
use kraftd_metadata::health::Health;
use kraftd_protocol::NodeId;
pub(super) use unchecked::nothing_checked;

use self::commands::Commands;
use super::{Level, Report};

pub(super) fn findings(report: &Report) -> Vec<Finding> {
    // Most other findings would only be its effects.
    let old_ids = files::old_ids(report).map(|it| it.at(level_of_quorum(report)));
    if let Some(cause) = old_ids.or_else(|| local_node::other_node(report)) {
        return vec![cause];
    }
    let commands = &Commands::of(report);
    let mut found = histories::findings(report);
    found.extend(files::other_voters(report));
    add_missing_voters(&mut found, report, commands);
    found.extend(voters::unrecorded_addresses(report));
    found.extend(voters::behind(report, commands));
    found.extend(local_node::silent(report));
    found.extend(unchecked::metadata(report));
    add_brokers(&mut found, report, commands);
    found.extend(security::expiring_certificates(report));
    if !report.is_local_only {
        found.extend(files::unregistered(report));
        found.extend(files::outdated(report).or_else(|| files::outdated_servers(report)));
        found.extend(voters::never_added(report, commands));
    }
    sorted(found)
}

fn sorted(mut found: Vec<Finding>) -> Vec<Finding> {
    let waits = [
        Code::VoterCopying,
        Code::VoterBehind,
        Code::ReplicasOutOfSync,
    ];
    let notices = [Code::LeaderStartedOver, Code::LocalNodeSilent];
    found.sort_by_key(|it| {
        (
            Reverse(it.level),
            notices.contains(&it.code),
            waits.contains(&it.code),
        )
    });
    found
}

/// Returns the level of the findings that say why voters are missing.
fn level_of_quorum(report: &Report) -> Level {
    if report.is_leader_unknown() {
        Level::Unknown
    } else if report.is_committing() {
        Level::Warning
    } else {
        Level::Critical
    }
}

/// Returns the findings about brokers and partitions that follow from the metadata alone.
pub fn findings_in_metadata(health: &Health) -> Vec<Finding> {
    let (mut found, commands) = (Vec::new(), Commands::of_brokers(&health.overview.brokers));
    brokers::add_findings(&mut found, health, &[], &commands);
    sorted(found)
}

/// Adds why voters are missing. The first cause also says what that means for the quorum.
fn add_missing_voters(found: &mut Vec<Finding>, report: &Report, commands: &Commands) {
    found.extend(security::of_bootstrap_servers(report).or_else(|| election::no_voters(report)));
    found.extend(unavailable::findings(report, commands));
    found.extend(local_node::slow_disk(report));
    found.extend(local_node::starting(report));
    found.extend(voters::new_directories(report, commands));
    found.extend(voters::copying(report, commands));
    found.extend(election::stalled(report, commands));
    if found.is_empty() {
        found.extend(election::no_leader(report, commands));
    }
    let level = level_of_quorum(report);
    found.iter_mut().for_each(|it| it.raise(level));

    // These say it themselves.
    let without_majority = [Code::LostMajority, Code::VotersAddedTooEarly];
    if let Some(first) = found
        .first_mut()
        .filter(|it| !without_majority.contains(&it.code))
    {
        first.add_effects(election::effects(report));
    }
}

fn add_brokers(found: &mut Vec<Finding>, report: &Report, commands: &Commands) {
    let too_old = report.leader.iter().flat_map(|it| &it.refused_brokers);
    found.extend(too_old.map(|(id, reason)| brokers::refused(*id, reason)));
    let topics = report.leader.iter().flat_map(|it| &it.refused_topics);
    found.extend(topics.map(|it| clients::refused_topic(it, commands)));
    found.extend(
        report
            .leader
            .iter()
            .flat_map(|it| clients::unreachable(&it.unreachable_listeners)),
    );
    let Some(health) = &report.metadata else {
        return;
    };
    let (first, mut refused) = (found.len(), Vec::new());
    if let Some(leader) = &report.leader {
        refused.extend(
            leader
                .refused_brokers
                .keys()
                .chain(leader.refused_logs.keys()),
        );
    }
    found.extend(clients::shared_addresses(health));
    brokers::add_findings(found, health, &refused, commands);
    let is_current = report.has_copied_metadata || report.has_current_metadata();
    if !(report.is_committing() && is_current) {
        found[first..].iter_mut().for_each(Finding::postpone);
    }
}

/// Returns `controller 1`, or `controllers 1 and 2`.
fn named(noun: &str, ids: &[NodeId]) -> String {
    format!("{noun}{} {}", plural(ids, "", "s"), listed(ids))
}

/// Chooses the word for one of these nodes, or for several.
fn plural<'a>(ids: &[NodeId], one: &'a str, several: &'a str) -> &'a str {
    if ids.len() == 1 { one } else { several }
}

/// Returns the ids in ascending order, each once.
fn distinct(ids: impl Iterator<Item = NodeId>) -> Vec<NodeId> {
    Vec::from_iter(BTreeSet::from_iter(ids))
}
