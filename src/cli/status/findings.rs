//! The problems that `kraftd status` finds, most important first, and what to do about them.

use std::path::Path;

use rustix::process::Pid;
use serde::Serialize;

use super::{
    NodeTrouble, Report, VoterReport,
    text::{ago, answer_text, ids, span},
    unanswered::unanswered,
};
use crate::{
    cli::processes::has_exited,
    metadata::{health::Health, partitions::offline::OfflinePartitions},
    protocol::{ErrorCode, NodeId},
    raft::{Recovery, StandingStatus},
    server::status::NodeStatus,
};

const VOTE: &str = "Vote";
/// The requests that name the node to which they are addressed.
const NAMES_RECEIVER: [&str; 2] = [VOTE, "BeginQuorumEpoch"];
/// A refused vote that is older than this is not reported.
const REFUSED_LATELY_MS: i64 = 10_000;
/// The maximum number of partitions without a leader that a node explains.
const MAX_EXPLAINED: usize = 1_000;
/// The maximum number of different reasons that it reports.
const MAX_REASONS: usize = 10;
/// A replica that was caught up within this time is not reported as lagging.
const BEHIND_AFTER_MS: i64 = 5000;

#[derive(Serialize)]
pub struct Finding {
    pub what: String,
    pub remedy: String,
}

pub fn finding(what: impl Into<String>, remedy: impl Into<String>) -> Finding {
    Finding {
        what: what.into(),
        remedy: remedy.into(),
    }
}

pub fn findings(report: &Report, dir: &Path) -> Vec<Finding> {
    let mut found: Vec<Finding> = no_leader(report).into_iter().collect();
    found.extend(node_trouble(report, dir));
    if let Some(node) = &report.node {
        found.extend(standing(node, report));
        found.extend(disk(node, dir));
    }
    if let Some(health) = report.node.as_ref().and_then(|node| node.metadata.as_ref()) {
        found.extend(health.offline_partitions.iter().map(offline));
        found.extend(more_offline(health));
        found.extend(fenced_brokers(health));
    }
    for voter in &report.voters {
        found.extend(unanswered(voter, report));
        found.extend(foreign(voter, report));
        found.extend(new_directory(voter));
        found.extend(impostor(voter, report));
        found.extend(old_epoch(voter, report));
        found.extend(refused_vote(voter, report));
        found.extend(lag(voter, report));
    }
    found.extend(no_spare(report));
    found
}

fn no_leader(report: &Report) -> Option<Finding> {
    if report.is_committing() {
        return None;
    }
    if report.voters.is_empty() {
        return Some(finding(
            "No voters are known here.",
            "If the voters are not in the log yet, set controller.quorum.voters again. If the quorum is new, format its first \
             controller with --standalone, or all of them with --initial-controllers. If it runs, one of \
             controller.quorum.bootstrap.servers must answer here.",
        ));
    }
    let (usable, all, majority) = (report.usable, report.voters.len(), report.majority);
    if usable < majority {
        let usable_ids: Vec<NodeId> = report.usable_voters().map(|voter| voter.id).collect();
        let voters = report.voters.iter().map(|voter| voter.id);
        let missing: Vec<NodeId> = voters.filter(|id| !usable_ids.contains(id)).collect();
        let cannot = match &report.leader {
            Some(leader) => format!("{} cannot lead for long", leader.id),
            None => "No voter can lead".to_owned(),
        };
        return Some(finding(
            format!(
                "{cannot}: {usable} of {all} voters can be counted on, and {majority} are needed."
            ),
            format!(
                "Bring back {} of: {}. What is wrong with each is said below.",
                majority - usable,
                ids(&missing)
            ),
        ));
    }
    Some(match &report.leader {
        Some(leader) => finding(
            format!(
                "{} was elected, but a majority has not fetched from it yet.",
                leader.id
            ),
            "This takes milliseconds; if it stays so, see how the other voters answer.",
        ),
        None if let Some(finding) = silent_leader(report) => finding,
        None => finding(
            "There is no leader, although enough voters answer.",
            "An election takes a second or two: ask again. If it stays so, see how they answer each other: \
             kraftd status on each.",
        ),
    })
}

/// Reports a leader that other voters name, but that has not answered this command itself.
fn silent_leader(report: &Report) -> Option<Finding> {
    let newest = report.newest_epoch()?;
    let mut voters = report.voters.iter();
    let told = voters.find(|voter| voter.epoch == Some(newest) && voter.leader_id.is_some())?;
    let leader = told.leader_id?;
    let mut voters = report.voters.iter().filter(|voter| voter.id == leader);
    voters.find(|leader| leader.is_late || leader.trouble.is_some())?;
    Some(finding(
        format!("Node {leader} leads epoch {newest}, say others. It has not answered us in time."),
        "If it is silent to them, too, they elect another in a second or two: ask again. If it is only slow or far \
         away, give it more with --timeout.",
    ))
}

fn node_trouble(report: &Report, dir: &Path) -> Option<Finding> {
    let (id, dir) = (report.node_id?, dir.display());
    let answers = |voter: &VoterReport| voter.id == id && voter.trouble.is_none();
    Some(match report.node_trouble? {
        NodeTrouble::DoesNotRun if report.voters.iter().any(answers) => finding(
            format!("Something answers at the address of node {id}, but no kraftd runs on {dir}."),
            "It is a Java controller, or runs on another machine or directory. Name its own file with -c.",
        ),
        NodeTrouble::DoesNotRun => finding(
            format!("Node {id} does not run: no process answers at {dir}/status.sock."),
            "Start it: kraftd server FILE. What stopped it is at the end of its log.",
        ),
        NodeTrouble::HasNoSocket { pid } if Pid::from_raw(pid).is_some_and(has_exited) => finding(
            format!("Process {pid} has ended, but still holds {dir}: its disk hangs."),
            "Look at the disk (dmesg, iostat). The node can start again when it works.",
        ),
        NodeTrouble::HasNoSocket { pid } => finding(
            format!("Process {pid} uses {dir}, but does not answer at status.sock there."),
            "It is a kraftd that still reads its log, or a Java controller. The other voters were asked.",
        ),
        NodeTrouble::NotForYou => finding(
            format!("Node {id} cannot be asked: {dir}/status.sock is not for this user."),
            "Run kraftd status as the user that runs the node; the other voters were asked anyway.",
        ),
        NodeTrouble::DoesNotAnswer => finding(
            format!("Node {id} runs, but does not answer at {dir}/status.sock."),
            "It is still reading its log, or so busy that it takes longer: give it more with --timeout.",
        ),
    })
}

/// Reports a voter that may have lost records that it had acknowledged (docs/ARCHITECTURE.md).
fn standing(node: &NodeStatus, report: &Report) -> Option<Finding> {
    let id = node.node_id;
    match &node.quorum.standing {
        StandingStatus::Sound => None,
        StandingStatus::Blank if report.leader.is_some() => None,
        StandingStatus::Blank => Some(finding(
            format!(
                "The disk of node {id} is blank. It votes only for candidates that are as blank: either the \
                 quorum is new, or this disk."
            ),
            "If the quorum is new, start the other voters. If only this disk is, start them all the same: one \
             that has the records must lead, and this node copies them.",
        )),
        StandingStatus::Amnesiac { why, recovery } => Some(finding(
            format!(
                "Node {id} must not vote, since it may have forgotten what it once acknowledged: {why}. It waits {}.",
                waits_for(recovery, node)
            ),
            remedy_of_amnesia(recovery, report),
        )),
    }
}

fn waits_for(recovery: &Recovery, node: &NodeStatus) -> String {
    let unheard = match recovery.has_heard_enough {
        true => String::new(),
        false => format!("to hear from {}, and then ", ids(&recovery.unheard)),
    };
    let epoch = recovery.newest_epoch.unwrap_or(node.quorum.epoch);
    let end = node.quorum.durable_end_offset;
    format!(
        "{unheard}to copy all that a leader of epoch {epoch} or later, elected without it, has committed (it has \
         up to offset {end})"
    )
}

fn remedy_of_amnesia(recovery: &Recovery, report: &Report) -> String {
    let away: Vec<NodeId> = report
        .voters
        .iter()
        .filter(|voter| recovery.unheard.contains(&voter.id) && voter.trouble.is_some())
        .map(|voter| voter.id)
        .collect();
    match away.as_slice() {
        [] => "It goes on by itself once it has copied everything.".to_owned(),
        away => format!(
            "Start {}, which may have the only copy of acknowledged records. Do not format it, and do not \
             replace its disk.",
            ids(away)
        ),
    }
}

fn disk(node: &NodeStatus, dir: &Path) -> Option<Finding> {
    let waited_ms = node.slow_disk_ms()?;
    Some(finding(
        format!(
            "Node {} has waited for its disk for {}.",
            node.node_id,
            span(waited_ms as i64)
        ),
        format!(
            "Look at the disk of {} (dmesg, iostat): until it answers, this node acknowledges nothing.",
            dir.display()
        ),
    ))
}

fn offline(partitions: &OfflinePartitions) -> Finding {
    finding(partitions.reason(), partitions.remedy())
}

/// Reports that the node explains only some of its partitions without a leader, if there are very many of them
/// or very many reasons.
fn more_offline(health: &Health) -> Option<Finding> {
    let explained: usize = health.offline_partitions.iter().map(|it| it.count).sum();
    if explained < MAX_EXPLAINED && health.offline_partitions.len() < MAX_REASONS {
        return None;
    }
    Some(finding(
        format!(
            "More partitions may have no leader: a node explains {MAX_EXPLAINED} at most, and the {MAX_REASONS} most \
             frequent reasons."
        ),
        "To list all: kafka-topics.sh --bootstrap-server HOST:PORT --describe --unavailable-partitions",
    ))
}

fn foreign(voter: &VoterReport, report: &Report) -> Option<Finding> {
    if !voter.is_foreign {
        return None;
    }
    let ours = report.cluster_id.as_deref().unwrap_or("another");
    // A foreign node without metadata does not name its cluster. But it may have sent requests to this cluster,
    // and these name it.
    let mut asked = report.node.iter().flat_map(|it| &it.quorum.foreign_nodes);
    let asked = asked.find(|node| node.id == voter.id);
    let asked = asked.map(|node| &node.cluster_id);
    let theirs = voter.cluster_id.as_ref().or(asked);
    let theirs = theirs.map_or("one that it does not name", String::as_str);
    Some(finding(
        format!(
            "Controller {} ({}) belongs to another cluster: to {theirs}, and this is {ours}.",
            voter.id,
            voter.address()
        ),
        format!(
            "Either {} a wrong address, or one of the two was formatted with a wrong --cluster-id: find out which has the \
             metadata, and format the other again.",
            match report.has_voters_in_log {
                true => "the voters in the log have",
                false => "controller.quorum.voters names",
            }
        ),
    ))
}

fn new_directory(voter: &VoterReport) -> Option<Finding> {
    let what = format!(
        "Controller {} has a new directory id, so it is no voter. The quorum counts the old one as down.",
        voter.id
    );
    let remedy = "Remove the voter with the old directory id (kafka-metadata-quorum.sh describe --replication shows it), and \
                  add the controller: see \"Change the voters\" in docs/OPERATIONS.md.";
    voter.has_new_directory.then(|| finding(what, remedy))
}

/// Whether another voter answers at the address of this one.
fn is_impostor(voter: &VoterReport) -> bool {
    let heard = voter.heard.iter();
    let answers = heard.flat_map(|heard| NAMES_RECEIVER.map(|api| heard.last_answers.get(api)));
    let newest = answers.flatten().max_by_key(|answer| answer.at_ms);
    let is_told = newest.is_some_and(|it| it.error == ErrorCode::INVALID_VOTER_KEY.name());
    voter.impostor.is_some() || is_told
}

fn impostor(voter: &VoterReport, report: &Report) -> Option<Finding> {
    if !is_impostor(voter) || voter.has_new_directory {
        return None;
    }
    let other = match voter.impostor {
        Some(other) => format!("node {other}"),
        None => "another voter".to_owned(),
    };
    let (id, address) = (voter.id, voter.address());
    Some(finding(
        format!("At the address of controller {id} ({address}) {other} answers."),
        match report.has_voters_in_log {
            true => format!("Correct advertised.listeners of controller {id}, and start it again."),
            false => format!(
                "Correct controller.quorum.voters in {}, and start its node again if that has it, too.",
                report.file
            ),
        },
    ))
}

fn old_epoch(voter: &VoterReport, report: &Report) -> Option<Finding> {
    let (epoch, newest) = (voter.epoch?, report.newest_epoch()?);
    if voter.is_foreign || epoch >= newest || report.leader.is_none() {
        return None;
    }
    Some(finding(
        format!(
            "Controller {} is still in epoch {epoch}, the quorum in epoch {newest}.",
            voter.id
        ),
        "It hears nothing from the leader: check the network between them, in both directions.",
    ))
}

fn refused_vote(voter: &VoterReport, report: &Report) -> Option<Finding> {
    let node = report.node.as_ref()?;
    let answer = voter.heard.as_ref()?.last_answers.get(VOTE)?;
    let is_old = report.now_ms - answer.at_ms > REFUSED_LATELY_MS
        || answer.leader_epoch < Some(node.quorum.epoch);
    let is_told_otherwise = voter.is_foreign || is_impostor(voter);
    if report.leader.is_some() || answer.vote_granted != Some(false) || is_old || is_told_otherwise
    {
        return None;
    }
    Some(finding(
        format!(
            "Controller {} gave node {} no vote: {}, {}.",
            voter.id,
            node.node_id,
            answer_text(VOTE, answer),
            ago(report.now_ms, answer.at_ms)
        ),
        "Its log has more, it has voted for another, or it has forgotten something and must not vote: kraftd \
         status there says which.",
    ))
}

fn lag(voter: &VoterReport, report: &Report) -> Option<Finding> {
    let lag = voter.replica.lag.filter(|lag| *lag > 0)?;
    let caught_up = voter.replica.last_caught_up_ms;
    if voter.trouble.is_some() || caught_up.is_some_and(|at| report.now_ms - at < BEHIND_AFTER_MS) {
        return None;
    }
    let since = match caught_up {
        Some(at) => format!("last had everything {}", ago(report.now_ms, at)),
        None => "never had everything under this leader".to_owned(),
    };
    Some(finding(
        format!(
            "Controller {} is {lag} records behind and {since}.",
            voter.id
        ),
        "It is copying, or its disk or network is slow: ask again, and see its log.",
    ))
}

fn fenced_brokers(health: &Health) -> Option<Finding> {
    let brokers = match &health.fenced_brokers[..] {
        [] => return None,
        [id] => format!("Broker {id} is fenced: it serves no clients."),
        several => format!(
            "Brokers {} are fenced: they serve no clients.",
            ids(several)
        ),
    };
    Some(finding(
        brokers,
        "A fenced broker does not run, has just started, or does not reach the active controller: its log says which. \
         To forget one that will not come back: kafka-cluster.sh unregister --bootstrap-server HOST:PORT --id ID",
    ))
}

fn no_spare(report: &Report) -> Option<Finding> {
    let all = report.voters.len();
    if !report.is_committing() || report.usable != report.majority || all == report.majority {
        return None;
    }
    Some(finding(
        format!(
            "Only {} voters work. If one more fails, nothing can be written.",
            report.usable
        ),
        match all - report.usable {
            1 => "Bring back the missing voter soon.",
            _ => "Bring back the missing voters soon.",
        },
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        metadata::State,
        protocol::{
            Offset, Uuid,
            records::{MetadataRecord, PartitionRecord, TopicRecord},
        },
    };

    /// The health that a node reports with this many partitions without a leader, whose replicas are on this
    /// many brokers.
    fn health(partitions: i32, brokers: i32) -> Health {
        let mut state = State::default();
        let mut replay = |record: MetadataRecord| {
            state.replay(Offset(0), &record).expect("a record");
        };
        let topic_id = Uuid([7; 16]);
        let topic = TopicRecord {
            name: "topic".to_owned(),
            topic_id,
            ..Default::default()
        };
        replay(topic.into());
        for partition_id in 0..partitions {
            let replicas = vec![NodeId(partition_id % brokers)];
            let partition = PartitionRecord {
                partition_id,
                topic_id,
                isr: replicas.clone(),
                directories: vec![Uuid::ZERO],
                replicas,
                ..Default::default()
            };
            replay(partition.into());
        }
        state.health()
    }

    #[test]
    fn a_truncated_list_of_offline_partitions_is_reported() {
        for (partitions, brokers, is_mentioned) in [
            (999, 1, false),
            (1_001, 1, true),
            (9, 9, false),
            (11, 11, true),
        ] {
            let found = more_offline(&health(partitions, brokers));
            assert_eq!(found.is_some(), is_mentioned, "{partitions}, {brokers}");
        }
    }
}
