//! Findings about a quorum that does not commit, and what missing voters mean for the quorum.

use kraftd_base::words::{listed, shell_word};
use kraftd_protocol::{NodeId, Offset};

use super::{
    Code, Commands, Finding, Step, files::edit, histories::recover, unavailable::is_wrong_node,
    voters,
};
use crate::{
    installation,
    status::{
        Report, VoterReport,
        text::{ago, availability, response_text, span},
    },
};

const VOTE: &str = "Vote";
/// A rejected vote that is older than this is not reported.
const MAX_REJECTION_AGE_MS: i64 = 10_000;

/// Returns sentences that say whether the quorum commits, and whether it would survive another failure.
pub(super) fn effects(report: &Report) -> Vec<String> {
    if report.may_leader_refuse() || report.only_witness().is_some() {
        return Vec::new();
    }
    if let Some(id) = report.hidden_leader() {
        return vec![format!(
            "Other voters still follow controller {id}. If they keep doing so, the quorum works, and only this host \
             cannot reach its leader."
        )];
    }
    let (usable, all) = (report.usable, report.voters.len());
    let quorum = match &report.leader {
        _ if all == 0 || usable > report.majority => None,
        // Voters that refuse this command still follow their leader.
        Some(_) if usable < report.majority && report.has_leader_and_majority() => None,
        Some(leader) if usable < report.majority => Some(format!(
            "Node {} is about to lose its leadership: {}.",
            leader.id,
            availability(report)
        )),
        None if usable < report.majority => Some(format!(
            "No leader can be elected: {}.",
            availability(report)
        )),
        Some(_) | None => (report.is_committing() && all > usable).then(|| {
            format!(
                "Only {usable} of {all} voters are available. If one more fails, the quorum \
                 cannot commit changes."
            )
        }),
    };
    let voteless = match report.leader.is_some() {
        true => Vec::new(),
        false => voters::without_votes(report),
    };
    quorum
        .into_iter()
        .chain(voteless.into_iter().map(|(_, what)| what))
        .collect()
}

/// Reports a leader that does not commit, although a majority responds and has fetched from it.
pub(super) fn stalled(report: &Report, commands: &Commands) -> Option<Finding> {
    let waited = span(report.stalled_ms()? as i64);
    let (leader, what) = match &report.leader {
        Some(leader) if report.only_witness().is_some() || has_followers(leader.id, report) => (
            leader.id,
            format!(
                "Leader {} has committed nothing for {waited}: its records do not reach the disks of a majority. \
                 Meanwhile no dead broker is fenced, and no partition gets a new leader.",
                leader.id
            ),
        ),
        Some(_) => return None,
        None => (
            report.node.as_ref()?.quorum.leader_id?,
            format!("This node has seen no commit for {waited}, although records wait for one."),
        ),
    };

    let disks = Step::new("Check the disks of the controllers (dmesg, iostat).");
    let network = Step::new(format!(
        "Check the network from controller {leader} to the other voters: its MTU, lost packets and bandwidth. Small \
         messages may pass where large ones do not."
    ));
    let network = (report.voters.len() > 1).then_some(network);
    let reason = "It shows a slow disk, and which voters a controller cannot reach.";
    let steps = [
        ask_followers(report, commands, reason),
        Some(disks),
        network,
    ];
    Some(Finding::new(Code::CommitsStalled, what).first(steps.into_iter().flatten()))
}

/// Whether a majority is available, and a majority has fetched from this leader at some time.
fn has_followers(leader: NodeId, report: &Report) -> bool {
    let follows = |it: &&VoterReport| it.id == leader || it.replica.last_fetch_ms.is_some();
    let followers = report.voters.iter().filter(follows).count();
    report.usable.min(followers) >= report.majority
}

/// Returns the step that gets the reports of the other hosts, except that of the leader.
fn ask_followers(report: &Report, commands: &Commands, reason: &str) -> Option<Step> {
    let leader = report.leader.as_ref().map(|it| it.id);
    let ids = report.voters.iter().map(|it| it.id);
    let others = Vec::from_iter(ids.filter(|id| ![report.node_id, leader].contains(&Some(*id))));
    (!others.is_empty()).then(|| commands.status_on(&others, reason))
}

/// Reports a quorum that does not commit, although all its voters respond.
pub(super) fn no_leader(report: &Report, commands: &Commands) -> Option<Finding> {
    if report.is_committing() {
        return None;
    }
    let what = match (&report.leader, silent_leader(report)) {
        _ if report.is_local_only => "This node has no leader that responds to it.".to_owned(),
        (Some(leader), _) => format!(
            "Node {} was elected leader, but a majority has not fetched from it yet.",
            leader.id
        ),
        (None, Some(what)) => what,
        (None, None) => "There is no leader, although the voters respond.".to_owned(),
    };
    let wait = "Wait a few seconds, and ask again. An election takes a second or two.";
    let reason = "It shows which voters a controller cannot reach.";
    let ask = ask_followers(report, commands, reason);
    let mut finding = Finding::new(Code::NoLeader, what)
        .first([Step::new(wait)])
        .when("If there is still no leader", ask);
    finding.add_effects(
        report
            .voters
            .iter()
            .filter_map(|it| rejected_vote(it, report)),
    );
    Some(finding)
}

/// Describes a leader that other voters name, but that has not responded itself.
fn silent_leader(report: &Report) -> Option<String> {
    let newest = report.newest_epoch()?;
    let mut voters = report
        .voters
        .iter()
        .filter(|voter| voter.epoch == Some(newest));
    let leader = voters.find_map(|voter| voter.leader_id)?;
    report
        .voters
        .iter()
        .find(|it| it.id == leader && it.is_late)?;
    Some(format!(
        "Other voters report node {leader} as the leader of epoch {newest}, but it did not respond in time. If it is only \
         slow, increase --timeout."
    ))
}

fn rejected_vote(voter: &VoterReport, report: &Report) -> Option<String> {
    let node = report.node.as_ref().filter(|_| report.leader.is_none())?;
    let response = voter.peer_status.as_ref()?.last_answers.get(VOTE)?;
    let is_stale = report.now_ms - response.at_ms > MAX_REJECTION_AGE_MS
        || response.leader_epoch < Some(node.quorum.epoch);
    (response.vote_granted == Some(false) && !is_stale && !is_wrong_node(voter)).then(|| {
        format!(
            "Controller {} did not vote for node {}. It responded {} with \"{}\".",
            voter.id,
            node.node_id,
            ago(report.now_ms, response.at_ms),
            response_text(VOTE, response)
        )
    })
}

pub(super) fn no_voters(report: &Report) -> Option<Finding> {
    const IS_NEW: &str = "If the cluster is new, and has never had a leader";
    if !report.voters.is_empty() || report.is_local_only {
        return None;
    }
    let servers = listed(report.bootstrap_servers.iter().map(|it| &it.address));
    let start = Step::new(format!(
        "Start the controllers in controller.quorum.bootstrap.servers, and make sure that this machine can reach them: {servers}. \
         Format nothing: a controller that has run before may have the only copy of the metadata."
    ));
    let correct = Step::new(format!(
        "Correct controller.quorum.bootstrap.servers in {}.",
        report.file
    ));
    let (elsewhere, correct) = (
        "If the quorum runs at other addresses",
        edit(correct, report),
    );
    let Some(node) = &report.node else {
        let mut what = format!(
            "None of the bootstrap servers in {} names a voter.",
            report.file
        );
        for server in &report.bootstrap_servers {
            if let Some(error) = &server.error {
                what += &format!("\n{} is unavailable: {}.", server.address, error.kind);
            }
        }
        // A blank node with both roles starts its controller only when the quorum has a leader.
        let blank = report
            .node_id
            .zip(report.cluster_id.as_ref())
            .filter(|_| report.has_never_run);
        let found = blank.map(|(id, cluster_id)| found_quorum(id, cluster_id, &report.file));
        return Some(
            Finding::new(Code::NoVoters, what)
                .first([start])
                .when(elsewhere, correct)
                .when(IS_NEW, found.into_iter().flatten()),
        );
    };
    let (id, file) = (node.node_id, &report.file);
    let restore = [
        Step::new(format!(
            "Copy controller.quorum.voters from the file of another node into {file}."
        ))
        .on(&[id]),
        Step::new(format!("Restart node {id}.")).on(&[id]),
    ];
    if node.quorum.log_end_offset > Offset(0) {
        let what = "This node knows no voters: its log has kraft.version 0, and its file has no controller.quorum.voters.";
        return Some(Finding::new(Code::NoVoters, what).first(restore));
    }
    let finding = Finding::new(
        Code::NoVoters,
        "This node knows no voters, and its log is empty.",
    )
    .first([start])
    .when(elsewhere, correct)
    .when("If the other nodes have controller.quorum.voters", restore)
    .when(IS_NEW, found_quorum(id, &node.cluster_id, file))
    .when(
        "If the cluster has run before, and its voters have lost their disks",
        [recover()],
    );
    Some(finding)
}

/// Returns the steps that make a node without records the first voter.
fn found_quorum(id: NodeId, cluster_id: &str, file: &str) -> [Step; 4] {
    let format = format!(
        "{} storage format --standalone --cluster-id={} -c {}",
        installation::program(),
        shell_word(cluster_id),
        shell_word(file)
    );
    [
        Step::new(format!("Stop node {id}.")).on(&[id]),
        Step::new("Move everything in its log directories away.").on(&[id]),
        Step::new(
            "Format it as the first voter. Do this on one controller only. Add --release-version \
             with the release of your oldest broker. If its first format had further options, such \
             as --add-scram, add them, too.",
        )
        .run(format),
        Step::new(format!("Start node {id}.")).on(&[id]),
    ]
}
