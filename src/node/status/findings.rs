//! Finds the problems in a report, most important first, and says what to do about each.

use std::path::Path;

use rustix::process::Pid;

use super::{
    adoption::{old_ids, unregistered},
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
    metadata::{
        health::Health,
        moves::{progress::Progress, wishes::Mode},
        overview::{BrokerView, Totals},
        partitions::offline::{MAX_PARTITIONS, MAX_REASONS, OfflinePartitions},
        replaced_leaders::ReplacedLeader,
    },
    procfs::has_exited,
    protocol::{ErrorCode, NodeId, Offset, program::Program},
    raft::{Recovery, StandingStatus},
    words::{counted, listed},
};

const VOTE: &str = "Vote";
/// The APIs whose requests name the voter to which they are addressed.
const APIS_WITH_VOTER_KEY: [&str; 2] = [VOTE, "BeginQuorumEpoch"];
/// A rejected vote that is older than this is not reported.
const MAX_REJECTION_AGE_MS: i64 = 10_000;
/// A replica that was caught up within this time is not reported as lagging.
const MAX_LAG_MS: i64 = 5000;

/// Returns the problems in a report. `dir` is the metadata directory of the local node.
pub fn findings(report: &Report, dir: &Path) -> Vec<Finding> {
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
    if let Some(health) = &report.metadata {
        found.extend(health.offline_partitions.iter().map(offline));
        found.extend(more_offline(health));
        found.extend(out_of_sync(&health.overview.counts));
        found.extend(health.replaced_leaders.iter().map(replaced_leader));
        found.extend(fenced_brokers(health, report));
        found.extend(hindered_moves(health));
        found.extend(health.overview.brokers.iter().filter_map(partly_drained));
        found.extend(none_in_service(health));
    }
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
        found.extend(lagging(voter, report));
    }
    found.extend(unregistered(report, dir));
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

fn offline(partitions: &OfflinePartitions) -> Finding {
    Finding::new(partitions.reason(), partitions.remedy())
}

/// Reports that the list of partitions without a leader may be truncated.
fn more_offline(health: &Health) -> Option<Finding> {
    let explained: usize = health
        .offline_partitions
        .iter()
        .map(|it| it.partitions.count)
        .sum();
    if explained < MAX_PARTITIONS && health.offline_partitions.len() < MAX_REASONS {
        return None;
    }
    Some(Finding::new(
        format!(
            "More partitions may have no leader. This report covers at most {MAX_PARTITIONS} partitions and the {MAX_REASONS} \
             most frequent causes."
        ),
        "To list all of them, run: kraftd partition list --offline",
    ))
}

/// Reports the partitions that have a leader, but lack replicas.
fn out_of_sync(totals: &Totals) -> impl Iterator<Item = Finding> {
    const REMEDY: &str = "Start the brokers that are down, and wait until they have caught up. To list the partitions, run: \
                          kraftd partition list";
    let kinds = [
        (
            totals.under_min_isr - totals.offline,
            "below min.insync.replicas, so producers with acks=all cannot write",
            "--under-min-isr",
        ),
        (
            totals.under_replicated - totals.under_min_isr,
            "under-replicated",
            "--under-replicated",
        ),
    ];
    let present = kinds.into_iter().filter(|(count, ..)| *count > 0);
    present.map(|(count, state, option)| {
        let verb = if count == 1 { "is" } else { "are" };
        let what = format!("{} {verb} {state}.", counted(count, "partition"));
        Finding::new(what, format!("{REMEDY} {option}"))
    })
}

fn hindered_moves(health: &Health) -> impl Iterator<Item = Finding> {
    let hindrances = health.overview.moves.iter().flat_map(Progress::hindrances);
    hindrances.map(|it| Finding::new(it.what(), it.remedy()))
}

fn partly_drained(broker: &BrokerView) -> Option<Finding> {
    let id = broker.id;
    (broker.mode == Some(Mode::PartlyDrained)).then(|| {
        Finding::new(
            format!("The drain of broker {id} has left replicas that were offline, or not in its plan."),
            format!("Keep its disks. To plan the rest, or to see why it cannot move, run: kraftd broker drain {id}"),
        )
    })
}

fn none_in_service(health: &Health) -> Option<Finding> {
    let modes = || health.overview.brokers.iter().map(|it| it.mode);
    (modes().all(|it| it.is_some()) && modes().any(|it| it == Some(Mode::Maintenance))).then(|| {
        Finding::new(
            "All brokers are in maintenance or drained, so no broker can take over the leaders of another.",
            "End each maintenance that is over: kraftd broker resume ID",
        )
    })
}

fn replaced_leader(leader: &ReplacedLeader) -> Finding {
    Finding::new(leader.warning(), leader.remedy())
}

fn fenced_brokers(health: &Health, report: &Report) -> Option<Finding> {
    // A refused broker must not be drained.
    let mut fenced = health.fenced_brokers.clone();
    fenced.retain(|id| !report.is_refused(*id));
    let what = match &fenced[..] {
        [] => return None,
        [id] => format!("Broker {id} is fenced and serves no clients."),
        several => format!(
            "Brokers {} are fenced and serve no clients.",
            listed(several)
        ),
    };
    Some(Finding::new(
        what,
        "A fenced broker is down, has just started, or cannot reach the active controller. Check its log. If it will not \
         return, move its replicas with `kraftd broker drain ID --bootstrap-server HOST:PORT --execute`. When no replica is left on it, run: \
         kafka-cluster.sh unregister --bootstrap-server HOST:PORT --id ID",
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        metadata::State,
        protocol::{
            Uuid,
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
        state.health(&Default::default())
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
