//! Findings about quorums that do not heal: a lost majority, and nodes that disagree about the voters.

use super::report::{Finding, FindingKind, Report, VoterReport};
use crate::{
    protocol::{NodeId, Offset},
    words::listed,
};

/// What to do if no leader can be elected. It destroys nothing.
pub const RECOVER: &str = "This does not heal. Format nothing. Stop all controllers, and run `kraftd recover FILE DIR...` with \
     copies of their logs and of the brokers' logs. See \"Recover a lost majority\" in docs/TROUBLESHOOTING.md.";

/// Reports that so many voters have lost their records that the rest cannot elect a leader.
pub fn lost_majority(report: &Report) -> Option<Finding> {
    let lost = report.voters.iter().filter(|voter| voter.has_lost_records);
    let lost: Vec<NodeId> = lost.map(|voter| voter.id).collect();
    let all = report.voters.len();
    let needed = match all {
        // One of two static voters votes for the other one, also without records.
        2 if !report.has_voters_in_log => 1,
        _ => report.majority,
    };
    let what = format!(
        "No leader can be elected: {} of {all} voters lost their records ({}).",
        lost.len(),
        listed(&lost)
    );
    let is_lost = report.leader.is_none() && !lost.is_empty() && all - lost.len() < needed;
    is_lost.then(|| Finding::new(FindingKind::LostMajority, what, RECOVER))
}

/// Reports a voter that follows another leader than the one of its epoch.
pub fn two_leaders(report: &Report) -> Option<Finding> {
    let leader = report.leader.as_ref()?;
    let is_ours = |voter: &&VoterReport| !voter.is_foreign && voter.epoch == Some(leader.epoch);
    let mut named = report
        .voters
        .iter()
        .filter(is_ours)
        .filter_map(|it| it.leader_id);
    let other = named.find(|other| *other != leader.id)?;
    let what = format!(
        "Epoch {} has two leaders, {} and {other}. Voters were started from a backup, or with different lists of voters.",
        leader.epoch, leader.id
    );
    Some(Finding::new(FindingKind::TwoLeaders, what, RECOVER))
}

/// Reports a leader that counts other voters than the local node does.
pub fn other_voters(report: &Report) -> Option<Finding> {
    let leader = report.leader.as_ref()?;
    let theirs = leader.voters.iter().map(|(id, _)| *id);
    let ours = report.voters.iter().map(|voter: &VoterReport| voter.id);
    let (theirs, mut ours): (Vec<NodeId>, Vec<NodeId>) = (theirs.collect(), ours.collect());
    ours.sort_unstable();
    let is_static = leader.voters.iter().all(|(_, id)| id.is_none());
    if is_static {
        let what = format!(
            "The voters differ: leader {} has {}, but {} lists {}.",
            leader.id,
            listed(&theirs),
            report.file,
            listed(&ours)
        );
        let remedy = "If you are changing the voters, finish the change. Otherwise use the leader's list in \
                      controller.quorum.voters. If there are two leaders, first stop all controllers, and compare their logs \
                      with `kraftd recover FILE DIR...`.";
        let differ = !theirs.is_empty() && theirs != ours;
        return differ.then(|| Finding::new(FindingKind::OtherVoters, what, remedy));
    }
    let node = report.node.as_ref()?;
    let known = node
        .quorum
        .voters_in_log
        .iter()
        .find(|it| it.id == leader.id)?;
    let same = (leader.id, Some(known.directory_id.clone()));
    let follows = node.quorum.hears_leader && node.quorum.leader_id == Some(leader.id);
    if follows || leader.voters.contains(&same) || node.quorum.log_end_offset == Offset(0) {
        return None;
    }
    Some(Finding::new(
        FindingKind::OtherVoters,
        format!(
            "Two quorums may have this cluster id: node {} leads with another directory id than the log of node {} has for \
             it.",
            leader.id, node.node_id
        ),
        "Format nothing. If the problem persists, stop all controllers, and run `kraftd recover FILE DIR...` with copies of \
         their logs. It shows whether they have one history, and changes nothing until you confirm.",
    ))
}
