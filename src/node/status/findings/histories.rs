//! Findings about quorums that do not heal: a lost majority, and nodes that disagree about the history.

use kraftd_base::words::listed;
use kraftd_protocol::{NodeId, Offset};
use kraftd_raft::{RefusedLog, needed_logs};

use super::{Code, Finding, Step, commands::at_address, named, plural};
use crate::{
    installation,
    status::{Report, VoterReport},
};

const RECOVER: &str = "Recover a lost majority";

pub(super) fn findings(report: &Report) -> Vec<Finding> {
    let mut found = refused_logs(report);
    found.extend(several_leaders(report).or_else(|| two_leaders(report)));
    found.extend(other_directory(report));
    found.extend(lost_majority(report).or_else(|| split_voters(report)));
    found
}

pub(super) fn recover() -> Step {
    Step::follow(RECOVER, ". Format nothing before that").losing(
        "the changes of the metadata that no remaining log has. The procedure shows the loss \
         before it changes anything",
    )
}

/// Reports that so many voters have lost their records that the rest cannot elect a leader.
fn lost_majority(report: &Report) -> Option<Finding> {
    let lost = report.voters.iter().filter(|voter| voter.has_lost_records);
    let lost: Vec<NodeId> = lost.map(|voter| voter.id).collect();
    let all = report.voters.len();
    let needed = needed_logs(all, report.has_voters_in_log);
    let what = format!(
        "No leader can be elected: {} of {all} voters lost their records ({}). This does not heal.",
        lost.len(),
        listed(&lost)
    );
    let is_lost = report.leader.is_none() && !lost.is_empty() && all - lost.len() < needed;
    is_lost.then(|| {
        grown_too_early(report)
            .unwrap_or_else(|| Finding::new(Code::LostMajority, what).first([recover()]))
    })
}

/// Reports that the only voter got a longer list of voters before the new ones had copied its log.
fn grown_too_early(report: &Report) -> Option<Finding> {
    let has_log = |it: &&VoterReport| it.claim.as_ref().is_some_and(|it| it.has_static_log);
    let (old, new): (Vec<&VoterReport>, Vec<_>) = report.voters.iter().partition(has_log);
    let [only] = old[..] else {
        return None;
    };
    let id = only.claim.as_ref()?.origin.is_alone().then_some(only.id)?;
    let new = Vec::from_iter(new.iter().map(|it| it.id));
    let what = format!(
        "No leader can be elected: node {id} has been the only voter, and the new voters have no records yet."
    );
    Some(
        Finding::new(Code::VotersAddedTooEarly, what).first([
            Step::new(format!("Stop {}.", named("controller", &new))).on(&new),
            Step::new(format!("Set this line in the file of node {id}."))
                .on(&[id])
                .line(format!("controller.quorum.voters={id}@{}", only.address())),
            Step::new(format!(
                "Restart node {id}. Then add one voter at a time, as the manual says."
            ))
            .on(&[id]),
        ]),
    )
}

/// Reports the nodes that the leader refuses for their logs.
fn refused_logs(report: &Report) -> Vec<Finding> {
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
    let mut found = Vec::new();
    if !newer.is_empty() {
        let what = format!(
            "The leader refuses {}, whose metadata is newer than its own, or of an older quorum with this cluster id. The \
             controllers may have been started from a backup, or with empty disks.",
            named("node", &newer)
        );
        found.push(choose_a_log(
            Finding::new(Code::NewerLog, what).split_if(true),
            &newer,
            has_topics,
            report,
        ));
    }
    if !others.is_empty() {
        let what = format!(
            "The leader refuses {}, whose log has another history: one side was formatted again, or has run as the only voter.",
            named("node", &others)
        );
        let finding = Finding::new(Code::OtherHistory, what).split_if(!has_topics);
        found.push(choose_a_log(finding, &others, has_topics, report));
    }
    found
}

/// Adds the ways to keep the log of the leader, or that of the refused nodes. `has_topics` is about the leader's log.
fn choose_a_log(
    mut finding: Finding,
    ids: &[NodeId],
    has_topics: bool,
    report: &Report,
) -> Finding {
    let (nodes, its) = (named("node", ids), plural(ids, "its", "their"));
    let keep = Step::follow(RECOVER, &format!(", and include the log of {nodes}"))
        .losing("the changes that only the running quorum has");
    let discard = [
        Step::new(format!("Stop {nodes}.")).on(ids),
        Step::new(format!(
            "Move __cluster_metadata-0 out of {its} log directory, and keep it. For a node with \
             both roles, the manual has the paths."
        ))
        .on(ids),
        Step::new(format!("Start {nodes}.")).on(ids).losing(
            "the topics that only the refused log has: brokers drop the partitions that this \
             quorum does not know",
        ),
    ];
    if has_topics {
        let compare =
            Step::new("Check whether this quorum has your newest changes. Format nothing.").run(
                format!("{} history{}", installation::program(), report.options),
            );
        return finding
            .first([compare])
            .when("If changes are missing", [keep])
            .when("If nothing is missing", discard);
    }
    finding.add_effects([
        "This quorum has no topics, so the refused log may be the only copy. Format nothing."
            .to_owned(),
    ]);
    let down = report
        .voters
        .iter()
        .filter(|it| it.error.is_some() && !ids.contains(&it.id));
    let down = Vec::from_iter(down.map(|it| it.id));
    let start = (!down.is_empty())
        .then(|| Step::new(format!("Start {}.", named("controller", &down))).on(&down));
    finding
        .first(start)
        .when(
            "If the cluster had topics or settings that you need",
            [keep],
        )
        .when("If you do not need the refused log", discard)
}

/// Reports voters without a leader that refuse each other.
fn split_voters(report: &Report) -> Option<Finding> {
    let voters = report
        .voters
        .iter()
        .filter(|it| !it.is_foreign && report.leader.is_none());
    let claims = voters.filter_map(|it| it.claim.as_ref());
    let mut pairs = claims
        .clone()
        .flat_map(|a| claims.clone().map(move |b| (a, b)));
    let (a, b) = pairs.find(|(a, b)| a.conflicts_with(b))?;
    let what = format!(
        "Nodes {} and {} have different histories, so they do not vote for each other.",
        a.node, b.node
    );
    let down = Vec::from_iter(
        report
            .voters
            .iter()
            .filter(|it| it.error.is_some())
            .map(|it| it.id),
    );
    let start = (!down.is_empty()).then(|| {
        Step::new(format!(
            "Start {}. Format nothing.",
            named("controller", &down)
        ))
        .on(&down)
    });
    let finding = Finding::new(Code::SplitHistory, what).first(start);
    Some(finding.when("If the voters elect no leader", [recover()]))
}

fn several_leaders(report: &Report) -> Option<Finding> {
    let own = report
        .leading_voter()
        .filter(|_| !report.other_leaders.is_empty())?;
    let others = report
        .other_leaders
        .iter()
        .map(|it| (it.id, it.address.clone()));
    let mut leaders = Vec::from_iter(others.chain([(own.id, own.address())]));
    leaders.sort();
    let what = format!(
        "Several quorums have this cluster id. Their leaders are nodes {}.",
        listed(
            leaders
                .iter()
                .map(|(id, address)| format!("{id} ({address})"))
        )
    );
    let list = |(_, address): &(NodeId, String)| at_address("partition list", address, report);
    let compare = Step::new("Check which quorum has your topics.");
    let mut finding = Finding::new(Code::SeveralQuorums, what)
        .split_if(true)
        .first([leaders.iter().map(list).fold(compare, Step::run)]);
    for (kept, _) in &leaders {
        let others = Vec::from_iter(leaders.iter().map(|(id, _)| *id).filter(|id| id != kept));
        let nodes = named("controller", &others);
        let steps = [
            Step::new(format!(
                "Stop {nodes}, and the other controllers of {} quorum.",
                plural(&others, "its", "their")
            ))
            .on(&others),
            Step::follow("Replace a disk", " from step 3, for each of them")
                .on(&others)
                .losing(
                    "the topics and settings that only those quorums have, and all messages on \
                     those nodes",
                ),
        ];
        finding = finding.when(&format!("To keep the quorum of node {kept}"), steps);
    }
    Some(finding)
}

/// Reports a voter that follows another leader than the one of its epoch.
fn two_leaders(report: &Report) -> Option<Finding> {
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
        "Epoch {} has two leaders, {} and {other}. Voters were started from a backup, or with different lists of voters. This \
         does not heal.",
        leader.epoch, leader.id
    );
    Some(
        Finding::new(Code::SplitHistory, what)
            .split_if(true)
            .first([recover()]),
    )
}

/// Reports a leader that is another replica than the log of the local node expects.
fn other_directory(report: &Report) -> Option<Finding> {
    let (leader, node) = (report.leader.as_ref()?, report.node.as_ref()?);
    let is_static = leader.voters.iter().all(|(_, id)| id.is_none());
    let known = node
        .quorum
        .voters_in_log
        .iter()
        .find(|it| it.id == leader.id)?;
    let same = (leader.id, Some(known.directory_id.clone()));
    let follows = node.quorum.hears_leader && node.quorum.leader_id == Some(leader.id);
    if is_static
        || follows
        || leader.voters.contains(&same)
        || node.quorum.log_end_offset == Offset(0)
    {
        return None;
    }
    let what = format!(
        "Two quorums may have this cluster id: node {} leads with another directory id than the log of node {} has for it.",
        leader.id, node.node_id
    );
    let wait = Step::new("Wait a few seconds, and ask again. This node may only be behind.");
    Some(
        Finding::new(Code::SplitHistory, what)
            .first([wait])
            .when("If it stays so", [recover()]),
    )
}
