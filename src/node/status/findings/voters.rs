//! Findings about running controllers that do not count as voters yet, or that are behind.

use kraftd_base::words::{bytes, counted, listed};
use kraftd_protocol::NodeId;
use kraftd_raft::{Recovery, StandingStatus};

use super::{Code, Commands, Finding, Step, named};
use crate::{
    log::adopted,
    status::{NodeStatus, Report, VoterReport, report::MAX_LAG_MS, text::ago},
};

const PRINTS_THE_COMMANDS: &str = "It prints the commands with the file of that controller.";

/// Whether the node of a voter is another replica now. In a dynamic quorum, a node that loses records becomes one.
pub(super) fn is_replaced(voter: &VoterReport, report: &Report) -> bool {
    let has_lost_records =
        voter.has_lost_records && report.has_voters_in_log && report.leader.is_some();
    // On a new host, it does not respond at the address of the old voter.
    let runs = voter.error.is_none() || running_observers(report).any(|id| id == voter.id);
    (voter.has_new_directory || has_lost_records) && runs && !report.is_refused(voter.id)
}

fn running_observers(report: &Report) -> impl Iterator<Item = NodeId> {
    let since_ms = report.leader_now_ms() - MAX_LAG_MS;
    let running = report
        .observers
        .iter()
        .filter(move |it| it.last_fetch_ms > Some(since_ms));
    running.map(|it| it.id)
}

pub(super) fn new_directories(report: &Report, commands: &Commands) -> Vec<Finding> {
    let finding = |id| {
        let what = format!(
            "Controller {id} has a new directory id, so it is not a voter. The quorum counts the voter with the old \
             directory id as down."
        );
        Finding::new(Code::NewDirectory, what).first(replace_voter(id, report, commands))
    };
    let replaced = report.voters.iter().filter(|it| is_replaced(it, report));
    replaced.map(|it| finding(it.id)).collect()
}

fn replace_voter(id: NodeId, report: &Report, commands: &Commands) -> Vec<Step> {
    let mut keys = report.leader.iter().flat_map(|it| &it.voters);
    let old = keys.find_map(|(voter, directory)| directory.as_ref().filter(|_| *voter == id));
    match old.filter(|_| report.runs_here(id)) {
        None => vec![commands.status_on(&[id], PRINTS_THE_COMMANDS)],
        // An adopted node replaces its voter by itself.
        Some(_) if adopted::is_controller_dir(&report.dir, id) => vec![commands.wait_for_voters()],
        Some(old) => vec![
            Step::new("Remove the voter with the old directory id.")
                .run(commands.kraftd(&format!("voter remove {id} --directory-id={old}"))),
            add_controller(commands),
        ],
    }
}

fn add_controller(commands: &Commands) -> Step {
    Step::new("Add this controller to the voters.").run(commands.kraftd("voter add"))
}

/// Reports running controllers that do not vote, if the quorum would survive no failure without them.
pub(super) fn never_added(report: &Report, commands: &Commands) -> Option<Finding> {
    let health = report.metadata.as_ref()?;
    report.leading_voter()?;
    let mut ids =
        Vec::from_iter(running_observers(report).filter(|id| health.controllers.contains(id)));
    // A broker may have the id of a former controller.
    let brokers = &health.overview.brokers;
    ids.retain(|id| {
        report.voters.iter().all(|it| it.id != *id) && brokers.iter().all(|it| it.id != *id)
    });
    let subject = match ids[..] {
        _ if !report.has_voters_in_log || report.voters.len() > report.majority => return None,
        [] => return None,
        [id] => format!("Controller {id} runs, but is not a voter"),
        _ => format!("Controllers {} run, but are not voters", listed(&ids)),
    };
    let step = |id: &NodeId| match report.runs_here(*id) {
        true => add_controller(commands),
        false => commands.status_on(&[*id], PRINTS_THE_COMMANDS),
    };
    let what = format!("{subject}. If one voter fails, the quorum cannot commit changes.");
    Some(Finding::new(Code::NotAVoter, what).first(ids.iter().map(step)))
}

/// Reports the voters that copy the log of a leader before they vote again.
pub(super) fn copying(report: &Report, commands: &Commands) -> Option<Finding> {
    let (ids, sentences): (Vec<NodeId>, Vec<String>) = without_votes(report).into_iter().unzip();
    let step = match report.is_local_only {
        _ if ids.is_empty() => return None,
        true => Step::new("Wait until it has caught up. Keep all other voters running until then."),
        false => report.leader.as_ref().map(|_| commands.wait_for_voters())?,
    };
    Some(Finding::new(Code::VoterCopying, sentences.join("\n")).first([step]))
}

/// Describes each voter that may have lost records that it had acknowledged (docs/ARCHITECTURE.md).
pub(super) fn without_votes(report: &Report) -> Vec<(NodeId, String)> {
    let describe = |voter: &VoterReport| {
        let local = report.node.as_ref().filter(|it| it.node_id == voter.id);
        let what = match local.and_then(|node| standing(node, report)) {
            Some(what) => what,
            None if voter.has_lost_records => format!(
                "Controller {} does not vote yet, because its disk is new or has lost records.",
                voter.id
            ),
            None => return None,
        };
        Some((
            voter.id,
            what + &progress(voter, report).unwrap_or_default(),
        ))
    };
    let voters = report.voters.iter();
    let voters = voters.filter(|it| !is_replaced(it, report) && !report.is_refused(it.id));
    voters.filter_map(describe).collect()
}

fn standing(node: &NodeStatus, report: &Report) -> Option<String> {
    let id = node.node_id;
    match &node.quorum.standing {
        StandingStatus::Sound => None,
        StandingStatus::Blank if report.leader.is_some() => None,
        StandingStatus::Blank => Some(format!(
            "Node {id} has an empty log, so it votes only for candidates with an empty log. Either the quorum is new or \
             the disk was replaced."
        )),
        StandingStatus::Amnesiac { why, recovery } => Some(format!(
            "Node {id} does not vote, because it may have lost records that it acknowledged: {why}. {}",
            conditions(recovery, node)
        )),
    }
}

fn conditions(recovery: &Recovery, node: &NodeStatus) -> String {
    let first = match recovery.has_heard_enough {
        true => String::new(),
        false => format!("hear from {}, and then ", named("voter", &recovery.unheard)),
    };
    let epoch = recovery.newest_epoch.unwrap_or(node.quorum.epoch);
    format!(
        "To vote again, it must {first}catch up with a leader of epoch {epoch} or later that was elected without its vote."
    )
}

fn progress(voter: &VoterReport, report: &Report) -> Option<String> {
    let leader = report.leader.as_ref()?;
    Some(
        match voter.snapshot_download.filter(|it| it.total_bytes > 0) {
            Some(it) => format!(
                " It has copied {} of a snapshot of {}.",
                bytes(it.received_bytes),
                bytes(it.total_bytes)
            ),
            None => format!(
                " Its log ends at offset {}, and that of the leader at {}.",
                voter.replica.log_end_offset?, leader.log_end_offset
            ),
        },
    )
}

/// Reports the voters whose new address the leader has not written into the log.
pub(super) fn unrecorded_addresses(report: &Report) -> Vec<Finding> {
    let finding = |voter: &VoterReport| {
        let (id, new, old) = (
            voter.id,
            voter.unrecorded_address.as_ref()?,
            voter.address(),
        );
        let what = format!(
            "Controller {id} advertises {new}, but the leader has not reached it there. The quorum still needs {old}."
        );
        let correct = Step::new(format!(
            "Unless it has just started, make {new} reachable, or correct its advertised.listeners and restart it."
        ));
        Some(Finding::new(Code::UnrecordedAddress, what).first([correct.on(&[id])]))
    };
    let voters = report.usable_voters().filter(|_| report.is_committing());
    voters.filter_map(finding).collect()
}

/// Reports the voters that are available, but do not keep up with the leader.
pub(super) fn behind(report: &Report, commands: &Commands) -> Vec<Finding> {
    let finding = |voter: &VoterReport| {
        let what = stale_epoch(voter, report).or_else(|| lagging(voter, report))?;
        let look = match report.node_id == Some(voter.id) {
            true => Step::new(
                "Check its log, its disk, and the network to the leader in both directions.",
            ),
            false => commands.status_on(
                &[voter.id],
                "It shows whether that controller waits for its disk, or cannot reach the leader.",
            ),
        };
        let finding = Finding::new(Code::VoterBehind, what).first([commands.wait_for_voters()]);
        Some(finding.when("If it does not catch up", [look]))
    };
    // In a stalled quorum, waiting for the voters does not help.
    let has_progress = report
        .leader
        .as_ref()
        .is_some_and(|it| it.stalled_ms.is_none());
    let voters = report.usable_voters().filter(|it| it.error.is_none());
    let voters = voters.filter(|_| has_progress && !report.is_local_only);
    voters.filter_map(finding).collect()
}

fn stale_epoch(voter: &VoterReport, report: &Report) -> Option<String> {
    let (epoch, newest) = (voter.epoch?, report.newest_epoch()?);
    (epoch < newest).then(|| {
        format!(
            "Controller {} is still in epoch {epoch}, but the quorum is in epoch {newest}.",
            voter.id
        )
    })
}

fn lagging(voter: &VoterReport, report: &Report) -> Option<String> {
    let lag = voter
        .replica
        .lag
        .filter(|_| report.is_behind(&voter.replica))?;
    let now_ms = report.leader_now_ms();
    let since = match voter.replica.last_caught_up_ms {
        Some(at) => format!("was last caught up {}", ago(now_ms, at)),
        None => "has not caught up with this leader yet".to_owned(),
    };
    Some(format!(
        "Controller {} is {} behind and {since}.",
        voter.id,
        counted(lag, "record")
    ))
}
