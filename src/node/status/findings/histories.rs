//! Findings about quorums that do not heal: a lost majority, and nodes that disagree about the history or the voters.

use super::report::{Finding, OtherLeader, Report, VoterReport};
use crate::{
    client::probe::Probe,
    config::{Voter, listeners::host_port},
    protocol::{NodeId, Offset, messages::describe_quorum::ReplicaState},
    raft::{RefusedLog, needed_logs},
    words::{listed, shell_word},
};

/// What to do if no leader can be elected. It destroys nothing.
const RECOVER: &str = "This does not heal. Format nothing. Stop all controllers, and run `kraftd recover FILE DIR...` with \
     copies of their logs and of the brokers' logs. See \"Recover a lost majority\" in docs/TROUBLESHOOTING.md.";

/// Lists that differ by one voter have no disjoint majorities. Brokers send heartbeats only to voters that they list.
const ADD_VOTERS: &str = "To add voters, first restart the brokers with the full controller.quorum.voters. Then add one voter at \
     a time, or two leaders can be elected: start it with the old list plus itself, wait until it has caught up, and restart the \
     other voters with that list, one after the other.";

/// Reports that so many voters have lost their records that the rest cannot elect a leader.
pub fn lost_majority(report: &Report) -> Option<Finding> {
    let lost = report.voters.iter().filter(|voter| voter.has_lost_records);
    let lost: Vec<NodeId> = lost.map(|voter| voter.id).collect();
    let all = report.voters.len();
    let needed = needed_logs(all, report.has_voters_in_log);
    let what = format!(
        "No leader can be elected: {} of {all} voters lost their records ({}).",
        lost.len(),
        listed(&lost)
    );
    let is_lost = report.leader.is_none() && !lost.is_empty() && all - lost.len() < needed;
    is_lost.then(|| grown_too_early(report).unwrap_or(Finding::new(what, RECOVER)))
}

/// Reports that the only voter got a longer list of voters before the new ones had copied its log.
fn grown_too_early(report: &Report) -> Option<Finding> {
    let claims = report.voters.iter().filter_map(|it| it.claim.as_ref());
    let [only] = claims.filter(|it| it.has_static_log).collect::<Vec<_>>()[..] else {
        return None;
    };
    let id = only.origin.is_alone().then_some(only.node)?;
    Some(Finding::new(
        format!(
            "No leader can be elected: node {id} has been the only voter, and the new voters have no records yet."
        ),
        format!(
            "Stop the new voters. Give node {id} its old controller.quorum.voters back, and restart it. {ADD_VOTERS}"
        ),
    ))
}

/// Reports the nodes that the leader refuses for their logs.
pub fn refused_logs(report: &Report) -> Vec<Finding> {
    let overview = report.metadata.as_ref().map(|it| &it.overview);
    let has_topics = overview.is_some_and(|it| it.counts.topics > 0);
    let is_registered = |id| overview.is_some_and(|it| it.brokers.iter().any(|it| it.id == id));
    let (mut newer, mut others) = (Vec::new(), Vec::new());
    for (id, cause) in report.leader.iter().flat_map(|it| &it.refused_logs) {
        match cause {
            // `several_leaders` reports it.
            _ if report.other_leaders.iter().any(|it| it.id == *id) => {}
            RefusedLog::OtherHistory => others.push(*id),
            // The cluster has gone on without this node.
            RefusedLog::NewerAndSilent if has_topics && !is_registered(*id) => {}
            RefusedLog::Newer | RefusedLog::NewerAndSilent => newer.push(*id),
        }
    }
    let newer = nodes(&newer).map(|nodes| {
        let what = format!(
            "The leader refuses {nodes}, whose metadata is newer than its own, or of an older quorum with this cluster id. The \
             controllers may have been started from a backup, or with empty disks."
        );
        Finding::split(what, choose_a_log(report, &nodes, has_topics))
    });
    let others = nodes(&others).map(|nodes| {
        let what = format!(
            "The leader refuses {nodes}, whose log has another history: one side was formatted again, or has run as the only voter."
        );
        let finding = if has_topics { Finding::new } else { Finding::split };
        finding(what, choose_a_log(report, &nodes, has_topics))
    });
    newer.into_iter().chain(others).collect()
}

fn nodes(ids: &[NodeId]) -> Option<String> {
    match ids {
        [] => None,
        [id] => Some(format!("node {id}")),
        _ => Some(format!("nodes {}", listed(ids))),
    }
}

/// Returns the advice for refused nodes. `has_topics` is about the leader's log.
fn choose_a_log(report: &Report, nodes: &str, has_topics: bool) -> String {
    let file = report
        .node_id
        .map_or("FILE".to_owned(), |_| shell_word(&report.file));
    let recover = format!(
        "stop all controllers, copy __cluster_metadata-* and meta.properties of {nodes} to this host, and run `kraftd recover \
         {file} DIR...` with the copies."
    );
    let discard = format!(
        "stop {nodes}, move __cluster_metadata-0 to a safe place (a node with both roles has two), and start again. Brokers \
         then drop the partitions that this quorum does not know."
    );
    match has_topics {
        true => format!(
            "Format nothing. If `kraftd partition list` or `kraftd history` lacks any of your newest changes, {recover} If \
             nothing is missing, {discard}"
        ),
        false => format!(
            "Format nothing: this quorum has no topics, and that log may be the only copy. This does not heal, unless \
             controllers with the old disks are only down. Start those first. Otherwise {recover} If you do not need that log, {discard}"
        ),
    }
}

/// Reports voters without a leader that refuse each other.
pub fn split_voters(report: &Report) -> Option<Finding> {
    let voters = report
        .voters
        .iter()
        .filter(|it| !it.is_foreign && report.leader.is_none());
    let claims = voters.filter_map(|it| it.claim.as_ref());
    let mut pairs = claims
        .clone()
        .flat_map(|a| claims.clone().map(move |b| (a, b)));
    let (a, b) = pairs.find(|(a, b)| a.conflicts_with(b))?;
    Some(Finding::new(
        format!(
            "Nodes {} and {} have different histories, so they do not vote for each other.",
            a.node, b.node
        ),
        "Format nothing. Start the other voters. If they elect no leader, see \"Recover a lost majority\" in \
         docs/TROUBLESHOOTING.md.",
    ))
}

/// Returns the nodes that lead another quorum than `leader` does. A leader that was just deposed is none of them.
pub fn other_leaders(leader: Option<NodeId>, answers: &[(&Voter, &Probe)]) -> Vec<OtherLeader> {
    let leaders = answers
        .iter()
        .filter_map(|(node, probe)| Some((node, &probe.claim, probe.quorum.as_ref()?)));
    let Some((_, own_claim, own)) = leaders.clone().find(|(node, ..)| Some(node.id) == leader)
    else {
        return Vec::new();
    };
    let key = |it: &ReplicaState| (it.replica_id, it.replica_directory_id);
    let is_own_voter = |voter| own.current_voters.iter().any(|it| key(it) == key(voter));
    let others = leaders.filter(|(_, claim, quorum)| {
        let claims = own_claim.as_ref().zip(claim.as_ref());
        claims.is_some_and(|(a, b)| a.conflicts_with(b))
            || !quorum.current_voters.iter().any(is_own_voter)
    });
    others
        .map(|(node, _, quorum)| OtherLeader {
            id: quorum.leader_id,
            address: host_port(&node.host, node.port),
        })
        .collect()
}

pub fn several_leaders(report: &Report) -> Option<Finding> {
    let leader = report
        .leader
        .as_ref()
        .filter(|_| !report.other_leaders.is_empty())?;
    let others = report
        .other_leaders
        .iter()
        .map(|it| format!("{} ({})", it.id, it.address));
    Some(Finding::split(
        format!(
            "Several quorums have this cluster id. Their leaders are nodes {}.",
            listed([leader.id.to_string()].into_iter().chain(others))
        ),
        "Keep the quorum that has your topics: `kraftd partition list` on each leader shows them. Stop the nodes of the others, \
         move their directories away, and keep these. Then continue with \"Replace a disk\" in docs/TROUBLESHOOTING.md.",
    ))
}

/// Reports a voter that follows another leader than the one of its epoch.
pub fn two_leaders(report: &Report) -> Option<Finding> {
    let leader = report.leader.as_ref()?;
    let is_ours = |voter: &&VoterReport| {
        !voter.is_foreign && !report.is_refused(voter.id) && voter.epoch == Some(leader.epoch)
    };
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
    Some(Finding::split(what, RECOVER))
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
        let remedy =
            format!("If you are not changing the voters, use the leader's list. {ADD_VOTERS}");
        let differ = !theirs.is_empty() && theirs != ours;
        return differ.then(|| Finding::new(what, remedy));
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
        format!(
            "Two quorums may have this cluster id: node {} leads with another directory id than the log of node {} has for \
             it.",
            leader.id, node.node_id
        ),
        "Format nothing. If the problem persists, stop all controllers, and run `kraftd recover FILE DIR...` with copies of \
         their logs. It shows whether they have one history, and changes nothing until you confirm.",
    ))
}
