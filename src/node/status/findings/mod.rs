//! Finds the problems in a report, most important first, and says what to do about each.

use std::path::Path;

use rustix::process::Pid;

use super::{
    adoption::{old_ids, unregistered},
    brokers,
    histories::{
        lost_majority, other_voters, refused_logs, several_leaders, split_voters, two_leaders,
    },
    node::NodeStatus,
    report::{Finding, NodeError, Report, VoterReport},
    socket::SOCKET_NAME,
    text::{ago, availability, response_text, span},
    unreachable::unreachable_voter,
};
use crate::{
    procfs::has_exited,
    protocol::{ErrorCode, NodeId, Offset, program::Program},
    raft::{Recovery, StandingStatus},
    words::{bytes, counted, joined, listed},
};

const VOTE: &str = "Vote";
/// The APIs whose requests name the voter to which they are addressed.
const APIS_WITH_VOTER_KEY: [&str; 2] = [VOTE, "BeginQuorumEpoch"];
/// A rejected vote that is older than this is not reported.
const MAX_REJECTION_AGE_MS: i64 = 10_000;
/// A replica that was caught up within this time is not reported as lagging.
const MAX_LAG_MS: i64 = 5000;

/// Returns the problems in a report.
pub fn findings(report: &Report) -> Vec<Finding> {
    let dir = &report.dir;
    if let Some(cause) = old_ids(report) {
        return vec![cause];
    }
    let mut found: Vec<Finding> = refused_logs(report);
    found.extend(several_leaders(report).or_else(|| two_leaders(report)));
    found.extend(other_voters(report));
    found.extend(split_voters(report));
    found.extend(cannot_commit(report).filter(|_| !report.is_local_only));
    found.extend(node_error(report, dir));
    if let Some(node) = &report.node {
        found.extend(standing(node, report));
        found.extend(slow_disk(node, dir));
    }
    found.extend(brokers::findings(report));
    if report.is_local_only {
        return found;
    }
    for voter in report.voters.iter().filter(|it| !report.is_refused(it.id)) {
        found.extend(unreachable_voter(voter, report));
        found.extend(wrong_cluster(voter, report));
        found.extend(new_directory(voter));
        found.extend(wrong_node(voter, report));
        found.extend(stale_epoch(voter, report));
        found.extend(rejected_vote(voter, report));
        found.extend(copying(voter, report).or_else(|| lagging(voter, report)));
    }
    found.extend(unregistered(report, dir));
    found.extend(outdated_file(report));
    found.extend(never_added(report));
    found.extend(no_redundancy(report));
    found
}

fn cannot_commit(report: &Report) -> Option<Finding> {
    if report.is_committing() {
        return None;
    }
    let has_records = |node: &NodeStatus| node.quorum.log_end_offset > Offset(0);
    if report.voters.is_empty() && report.node.as_ref().is_some_and(has_records) {
        return Some(Finding::new(
            "This node knows no voters: its log has kraft.version 0, and its file has no controller.quorum.voters.",
            "Set controller.quorum.voters again, and restart the node. To do without that key, first upgrade kraft.version: \
             see \"Move static voters into the log\" in docs/RUNNING.md.",
        ));
    }
    if report.voters.is_empty() && report.node.is_none() {
        return Some(Finding::new(
            format!(
                "None of the bootstrap servers in {} names a voter.",
                report.file
            ),
            "Start the controllers. If they run, make sure that this machine can reach them, and run kraftd status on one of \
             them. Format nothing: a controller that has run before may have the only copy of the metadata.",
        ));
    }
    if report.voters.is_empty() {
        return Some(Finding::new(
            "This node knows no voters.",
            "If the voters are not in the log yet, restore controller.quorum.voters. If the quorum is new, format its first \
             controller with --standalone, or all controllers with --initial-controllers. If the quorum is running, make sure \
             that one of controller.quorum.bootstrap.servers is reachable from this machine. If it has run before and has no \
             leader, format nothing: run kraftd status on each controller, and see \"Recover a lost majority\" in \
             docs/TROUBLESHOOTING.md.",
        ));
    }
    if report.usable < report.majority {
        return Some(lost_majority(report).unwrap_or_else(|| no_majority(report)));
    }
    Some(match &report.leader {
        Some(leader) => Finding::new(
            format!(
                "Node {} was elected leader, but a majority has not fetched from it yet.",
                leader.id
            ),
            "This normally takes milliseconds. If the problem persists, check the state of the other voters.",
        ),
        None if let Some(finding) = silent_leader(report) => finding,
        None => Finding::new(
            "There is no leader, although a majority of the voters is available.",
            "An election takes a second or two, so try again. If the problem persists, run kraftd status on each voter to \
             see whether they reach each other.",
        ),
    })
}

fn no_majority(report: &Report) -> Finding {
    let usable: Vec<NodeId> = report.usable_voters().map(|voter| voter.id).collect();
    let voters = report
        .voters
        .iter()
        .filter(|voter| !usable.contains(&voter.id));
    let can_return = |voter: &&VoterReport| !voter.has_lost_records || report.leader.is_some();
    let missing: Vec<NodeId> = voters.filter(can_return).map(|voter| voter.id).collect();
    let consequence = match &report.leader {
        Some(leader) => format!("Node {} is about to lose its leadership", leader.id),
        None => "No leader can be elected".to_owned(),
    };
    let needed = report.majority - report.usable;
    let which = if needed >= missing.len() {
        voter_list(&missing)
    } else {
        format!("at least {needed} of {}", voter_list(&missing))
    };
    Finding::new(
        format!("{consequence}: {}.", availability(report)),
        match missing[..] {
            // One of two static voters elects the other one, also without records.
            [] => "An election takes a second or two, so try again.".to_owned(),
            _ => format!(
                "Bring back {which}. The problems are listed below. If the disks are lost, see \"Recover a lost majority\" \
                 in docs/TROUBLESHOOTING.md."
            ),
        },
    )
}

/// Reports a leader that other voters name, but that has not responded itself.
fn silent_leader(report: &Report) -> Option<Finding> {
    let newest = report.newest_epoch()?;
    let mut voters = report
        .voters
        .iter()
        .filter(|voter| voter.epoch == Some(newest));
    let leader = voters.find_map(|voter| voter.leader_id)?;
    let mut voters = report.voters.iter().filter(|voter| voter.id == leader);
    voters.find(|leader| leader.is_late || leader.error.is_some())?;
    Some(Finding::new(
        format!(
            "Other voters report node {leader} as the leader of epoch {newest}, but it did not respond in time."
        ),
        "If they cannot reach it either, they will elect a new leader in a second or two, so try again. If the leader or the \
         network is only slow, increase --timeout.",
    ))
}

fn node_error(report: &Report, dir: &Path) -> Option<Finding> {
    let (id, error, dir) = (report.node_id?, report.node_error?, dir.display());
    let responds = |voter: &VoterReport| voter.id == id && voter.error.is_none();
    let is_java = |it: &VoterReport| it.id == id && matches!(it.program, Some(Program::Java(_)));
    let (what, remedy) = match error {
        NodeError::NoSocket { .. } if report.voters.iter().any(is_java) => return None,
        NodeError::NotRunning if report.voters.iter().any(responds) => (
            format!(
                "A controller responds at the address of node {id}, but no kraftd is running in {dir}."
            ),
            "It is a Java controller, or it runs on another machine or in another directory. Pass its configuration file \
             with -c.",
        ),
        NodeError::NotRunning => (
            format!("Node {id} is not running: no process is listening on {dir}/{SOCKET_NAME}."),
            "Start it with kraftd server FILE. The end of its log shows why it stopped.",
        ),
        NodeError::NoSocket { pid } if Pid::from_raw(pid).is_some_and(has_exited) => (
            format!(
                "Process {pid} has exited, but still holds the lock on {dir}: the disk is stalled."
            ),
            "Check the disk (dmesg, iostat). The node can restart once the disk responds.",
        ),
        NodeError::NoSocket { pid } => (
            format!("Process {pid} uses {dir}, but is not listening on {SOCKET_NAME} there."),
            "It is a kraftd that is still loading its log, or a Java controller. This report is based on the other voters.",
        ),
        NodeError::PermissionDenied => (
            format!("Cannot query node {id}: permission denied for {dir}/{SOCKET_NAME}."),
            "Run kraftd status as the user that runs the node. This report is based on the other voters.",
        ),
        NodeError::NoResponse => (
            format!("Node {id} is running, but did not respond on {dir}/{SOCKET_NAME}."),
            "It is still loading its log, or it is very busy. Increase --timeout.",
        ),
    };
    Some(Finding::new(what, remedy))
}

/// Reports a voter that may have lost records that it had acknowledged (docs/ARCHITECTURE.md).
fn standing(node: &NodeStatus, report: &Report) -> Option<Finding> {
    let id = node.node_id;
    match &node.quorum.standing {
        StandingStatus::Sound => None,
        StandingStatus::Blank if report.leader.is_some() => None,
        StandingStatus::Blank => Some(Finding::new(
            format!(
                "Node {id} has an empty log, so it votes only for candidates with an empty log. Either the quorum is \
                 new or the disk was replaced."
            ),
            "In both cases, start the other voters. If the disk was replaced, a voter that has the records must become the \
             leader, and this node then replicates them.",
        )),
        StandingStatus::Amnesiac { why, recovery } => Some(Finding::new(
            format!(
                "Node {id} does not vote, because it may have lost records that it acknowledged: {why}. {}",
                recovery_conditions(recovery, node)
            ),
            recovery_remedy(recovery, report),
        )),
    }
}

fn recovery_conditions(recovery: &Recovery, node: &NodeStatus) -> String {
    let first = if recovery.has_heard_enough {
        String::new()
    } else {
        format!("hear from {}, and then ", voter_list(&recovery.unheard))
    };
    let epoch = recovery.newest_epoch.unwrap_or(node.quorum.epoch);
    let end = node.quorum.durable_end_offset;
    format!(
        "To vote again, it must {first}catch up with a leader of epoch {epoch} or later that was elected without its vote. Its \
         log ends at offset {end}."
    )
}

fn recovery_remedy(recovery: &Recovery, report: &Report) -> String {
    if let Some(finding) = lost_majority(report).or_else(|| split_voters(report)) {
        return finding.remedy;
    }
    if report.node_id.is_some_and(|id| report.is_refused(id)) {
        return "It cannot catch up while the leader refuses it.".to_owned();
    }
    let unavailable: Vec<NodeId> = report
        .voters
        .iter()
        .filter(|voter| recovery.unheard.contains(&voter.id) && voter.error.is_some())
        .map(|voter| voter.id)
        .collect();
    let warning = match unavailable.len() {
        0 => return "The node recovers automatically once it has caught up.".to_owned(),
        1 => "Do not format it or replace its disk.",
        _ => "Do not format them or replace their disks.",
    };
    let voters = voter_list(&unavailable);
    format!("Start {voters}, which may have the only copy of acknowledged records. {warning}")
}

fn slow_disk(node: &NodeStatus, dir: &Path) -> Option<Finding> {
    let waited = span(node.slow_disk_ms()? as i64);
    Some(Finding::new(
        format!(
            "Node {} has been waiting for its disk for {waited}.",
            node.node_id
        ),
        format!(
            "Check the disk that holds {} (dmesg, iostat). The node cannot acknowledge records until the disk responds.",
            dir.display()
        ),
    ))
}

fn wrong_cluster(voter: &VoterReport, report: &Report) -> Option<Finding> {
    if !voter.is_foreign {
        return None;
    }
    // A foreign node without metadata does not report its cluster id. But its requests to the local node contain it.
    let mut senders = report.node.iter().flat_map(|it| &it.quorum.foreign_nodes);
    let sender = senders.find(|node| node.id == voter.id);
    let theirs = voter
        .cluster_id
        .as_ref()
        .or(sender.map(|node| &node.cluster_id));
    let theirs = theirs.map_or("unknown", String::as_str);
    let ours = report.cluster_id.as_deref().unwrap_or("unknown");
    let source = if report.has_voters_in_log {
        "the log"
    } else {
        "controller.quorum.voters"
    };
    Some(Finding::new(
        format!(
            "Controller {} ({}) belongs to another cluster: its cluster id is {theirs}, but this node's is {ours}.",
            voter.id,
            voter.address()
        ),
        format!(
            "Either its address in {source} is wrong, or one of the two nodes was formatted with the wrong --cluster-id. In \
             that case, find out which node has the metadata, and format the other one again."
        ),
    ))
}

fn new_directory(voter: &VoterReport) -> Option<Finding> {
    if !voter.has_new_directory {
        return None;
    }
    Some(Finding::new(
        format!(
            "Controller {} has a new directory id, so it is not a voter. The quorum counts the voter with the old directory id \
             as down.",
            voter.id
        ),
        "Remove the voter with the old directory id (kafka-metadata-quorum.sh describe --replication shows it), then add the \
         controller. See \"Replace a disk\" in docs/TROUBLESHOOTING.md.",
    ))
}

/// Whether another voter responds at the address of this one.
fn is_wrong_node(voter: &VoterReport) -> bool {
    let peer = voter.peer_status.iter();
    let responses = peer.flat_map(|peer| APIS_WITH_VOTER_KEY.map(|api| peer.last_answers.get(api)));
    let newest = responses.flatten().max_by_key(|response| response.at_ms);
    let has_other_key = newest.is_some_and(|it| it.error == ErrorCode::INVALID_VOTER_KEY.name());
    voter.impostor.is_some() || has_other_key
}

fn wrong_node(voter: &VoterReport, report: &Report) -> Option<Finding> {
    if !is_wrong_node(voter) || voter.has_new_directory || voter.has_lost_records {
        return None;
    }
    let other = match voter.impostor {
        Some(other) => format!("Node {other}"),
        None => "A different voter".to_owned(),
    };
    let (id, address) = (voter.id, voter.address());
    let remedy = if report.has_voters_in_log {
        format!(
            "Correct advertised.listeners of controller {id}, and restart it. If it is gone for good, remove it from the voters."
        )
    } else {
        format!(
            "Correct controller.quorum.voters in {}. If the node was started with the wrong address, restart it.",
            report.file
        )
    };
    let what = format!("{other} responds at the address of controller {id} ({address}).");
    Some(Finding::new(what, remedy))
}

fn stale_epoch(voter: &VoterReport, report: &Report) -> Option<Finding> {
    let (epoch, newest) = (voter.epoch?, report.newest_epoch()?);
    if voter.is_foreign || epoch >= newest || report.leader.is_none() {
        return None;
    }
    Some(Finding::new(
        format!(
            "Controller {} is still in epoch {epoch}, but the quorum is in epoch {newest}.",
            voter.id
        ),
        "It is not receiving messages from the leader. Check the network between them in both directions.",
    ))
}

fn rejected_vote(voter: &VoterReport, report: &Report) -> Option<Finding> {
    let node = report.node.as_ref()?;
    let response = voter.peer_status.as_ref()?.last_answers.get(VOTE)?;
    let is_stale = report.now_ms - response.at_ms > MAX_REJECTION_AGE_MS
        || response.leader_epoch < Some(node.quorum.epoch);
    let has_other_finding = voter.is_foreign || is_wrong_node(voter);
    let is_rejected = response.vote_granted == Some(false);
    if report.leader.is_some() || !is_rejected || is_stale || has_other_finding {
        return None;
    }
    Some(Finding::new(
        format!(
            "Controller {} did not vote for node {}. It responded {} with \"{}\".",
            voter.id,
            node.node_id,
            ago(report.now_ms, response.at_ms),
            response_text(VOTE, response)
        ),
        "Its log is longer, it has already voted, or it has lost records and must not vote. Run kraftd status on that \
         controller to see which.",
    ))
}

/// Reports a voter that votes again only when it has the leader's records. The local node has a finding of its own.
fn copying(voter: &VoterReport, report: &Report) -> Option<Finding> {
    let leader = report
        .leader
        .as_ref()
        .filter(|_| voter.has_lost_records && !voter.has_new_directory)?;
    let progress = match (voter.snapshot_download, voter.replica.log_end_offset) {
        (Some(it), _) if it.total_bytes > 0 => format!(
            " It has copied {} of a snapshot of {}.",
            bytes(it.received_bytes),
            bytes(it.total_bytes)
        ),
        _ if report
            .node
            .as_ref()
            .is_some_and(|it| it.node_id == voter.id) =>
        {
            return None;
        }
        (_, Some(end)) => format!(
            " Its log ends at offset {end}, and that of the leader at {}.",
            leader.log_end_offset
        ),
        (_, None) => String::new(),
    };
    Some(Finding::new(
        format!(
            "Controller {} does not vote yet, because its disk is new or has lost records.{progress}",
            voter.id
        ),
        "Keep all other voters running until it has caught up. To wait for that, run: kraftd status --wait",
    ))
}

/// Reports a file whose static voters are no longer those in the log.
fn outdated_file(report: &Report) -> Option<Finding> {
    let (written, voters) = (
        &report.listed_voters,
        Vec::from_iter(report.voters.iter().map(|it| it.id)),
    );
    let is_same = written.len() == voters.len() && written.iter().all(|it| voters.contains(it));
    (report.has_voters_in_log && report.leader.is_some() && !written.is_empty() && !is_same).then(|| {
        Finding::new(
            format!("{} is outdated: it lists {}, but the log has {}.", report.file, voter_list(written), voter_list(&voters)),
            format!(
                "Replace controller.quorum.voters by this line, and restart the node:\ncontroller.quorum.bootstrap.servers={}",
                joined(report.voters.iter().map(VoterReport::address))
            ),
        )
    })
}

/// Reports running controllers that do not vote, if the quorum would survive no failure without them.
fn never_added(report: &Report) -> Option<Finding> {
    let controllers = &report.metadata.as_ref()?.controllers;
    let brokers = &report.metadata.as_ref()?.overview.brokers;
    let leader = report.leading_voter()?;
    let since_ms = report.leader_now_ms() - MAX_LAG_MS;
    let running = report
        .observers
        .iter()
        .filter(|it| it.last_fetch_ms > Some(since_ms));
    let mut ids = Vec::from_iter(
        running
            .map(|it| it.id)
            .filter(|id| controllers.contains(id)),
    );
    // A broker may have the id of a former controller.
    ids.retain(|id| {
        report.voters.iter().all(|it| it.id != *id) && brokers.iter().all(|it| it.id != *id)
    });
    let subject = match ids[..] {
        _ if !report.has_voters_in_log || report.voters.len() > report.majority => return None,
        [] => return None,
        [id] => format!("Controller {id} runs, but is no voter"),
        _ => format!("Controllers {} run, but are no voters", listed(&ids)),
    };
    Some(Finding::new(
        format!("{subject}. If one voter fails, the quorum cannot commit changes."),
        format!(
            "On the host of each, one at a time, run this command with the file of that controller:\n\
             kafka-metadata-quorum.sh --command-config FILE --bootstrap-controller {} add-controller",
            leader.address()
        ),
    ))
}

fn lagging(voter: &VoterReport, report: &Report) -> Option<Finding> {
    let lag = voter.replica.lag.filter(|lag| *lag > 0)?;
    let caught_up = voter.replica.last_caught_up_ms;
    if voter.error.is_some()
        || voter.has_new_directory
        || caught_up.is_some_and(|at| report.now_ms - at < MAX_LAG_MS)
    {
        return None;
    }
    let since = match caught_up {
        Some(at) => format!("was last caught up {}", ago(report.now_ms, at)),
        None => "has not caught up with this leader yet".to_owned(),
    };
    let records = counted(lag, "record");
    Some(Finding::new(
        format!("Controller {} is {records} behind and {since}.", voter.id),
        "It is still catching up, or its disk or network is slow. Try again, and check its log.",
    ))
}

fn no_redundancy(report: &Report) -> Option<Finding> {
    let (usable, all) = (report.usable, report.voters.len());
    if !report.is_committing() || usable != report.majority || all == report.majority {
        return None;
    }
    Some(Finding::new(
        format!(
            "Only {usable} of {all} voters are available. If one more fails, the quorum cannot commit changes."
        ),
        match all - usable {
            1 => "Bring back the unavailable voter soon.",
            _ => "Bring back the unavailable voters soon.",
        },
    ))
}

/// Formats voter ids: `voter 1`, `voters 1 and 2`.
fn voter_list(ids: &[NodeId]) -> String {
    let ending = if ids.len() == 1 { "" } else { "s" };
    format!("voter{ending} {}", listed(ids))
}
