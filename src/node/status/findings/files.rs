//! Findings about files that name the wrong voters.

use kraftd_base::words::{joined, listed, shell_word};
use kraftd_protocol::NodeId;

use super::{Code, Finding, Step, named};
use crate::{
    client::probe::id_offset,
    config::Voter,
    installation,
    log::adopted,
    status::{Report, VoterReport},
};

/// Returns sentences that say how to correct the file of a node with one role. `controller` is its id, if it is one.
pub fn lines_for_adopted_voters(
    voters: &[Voter],
    offset: i32,
    controller: Option<NodeId>,
) -> String {
    let voters = voters_line(voters, offset);
    match controller {
        None => format!("Set this line, and restart the broker:\n{voters}"),
        Some(id) => format!(
            "Set these lines, format an empty directory, and restart the controller:\nnode.id={}\n{voters}",
            id.0.saturating_add(offset)
        ),
    }
}

/// Reports static voters that differ from those of the leader.
pub(super) fn other_voters(report: &Report) -> Option<Finding> {
    let leader = report.leader.as_ref()?;
    let theirs = Vec::from_iter(leader.voters.iter().map(|(id, _)| *id));
    let mut ours = Vec::from_iter(report.voters.iter().map(|it| it.id));
    ours.sort_unstable();
    let is_static = leader.voters.iter().all(|(_, id)| id.is_none());
    (is_static && !theirs.is_empty() && theirs != ours).then(|| {
        let (id, file) = (leader.id, &report.file);
        let what = format!(
            "The voters differ: leader {id} has {}, but {file} lists {}.",
            listed(&theirs),
            listed(&ours)
        );
        let copy = Step::new(format!(
            "Copy controller.quorum.voters from the file of node {id} into {file}."
        ));
        Finding::new(Code::VotersDiffer, what)
            .when("Unless you are adding a voter", edit(copy, report))
    })
}

/// Reports a file whose static voters are no longer those in the log.
pub(super) fn outdated(report: &Report) -> Option<Finding> {
    let (written, file) = (&report.listed_voters, &report.file);
    let voters = Vec::from_iter(report.voters.iter().map(|it| it.id));
    let is_same = written.len() == voters.len() && written.iter().all(|it| voters.contains(it));
    (report.has_voters_in_log && report.leader.is_some() && !written.is_empty() && !is_same).then(
        || {
            let what = format!(
                "{file} is outdated: it lists {}, but the log has {}.",
                named("voter", written),
                named("voter", &voters)
            );
            let replace = Step::new(format!(
                "Replace controller.quorum.voters in {file} by this line."
            ))
            .line(servers_line(report));
            Finding::new(Code::OutdatedFile, what).first(edit(replace, report))
        },
    )
}

/// Reports a file that lists a bootstrap server which is gone, and lacks a voter. After the failure of the other
/// servers, its node would not find the quorum.
pub(super) fn outdated_servers(report: &Report) -> Option<Finding> {
    let servers = &report.bootstrap_servers;
    let gone = Vec::from_iter(
        servers
            .iter()
            .filter(|it| !it.responds)
            .map(|it| &it.address),
    );
    // Only a kraftd tells its id, so a Java controller may be listed under another name.
    let is_missing = |voter: &&VoterReport| {
        voter.claim.is_some()
            && servers
                .iter()
                .all(|it| it.address != voter.address() && it.node != Some(voter.id))
    };
    let missing = Vec::from_iter(report.voters.iter().filter(is_missing).map(|it| it.id));
    let is_whole =
        report.has_voters_in_log && report.is_committing() && report.usable == report.voters.len();
    (is_whole && !gone.is_empty() && !missing.is_empty()).then(|| {
        let file = &report.file;
        let what = format!(
            "{file} is outdated: its bootstrap servers lack {}, and no controller responds at {}.",
            named("voter", &missing),
            listed(&gone)
        );
        let set = Step::new(format!(
            "Set this line in {file}, and in the files of the other nodes."
        ))
        .line(servers_line(report));
        let restart =
            Step::new("Restart those nodes, one at a time. Until then, they use the old list.");
        let node = report.file_node_id.as_slice();
        Finding::new(Code::OutdatedFile, what).first([set.on(node), restart.on(node)])
    })
}

fn servers_line(report: &Report) -> String {
    let servers = joined(report.voters.iter().map(VoterReport::address));
    format!("controller.quorum.bootstrap.servers={servers}")
}

/// Reports that the voters answer under higher ids than the file has.
pub(super) fn old_ids(report: &Report) -> Option<Finding> {
    let others = report
        .voters
        .iter()
        .filter(|it| !it.is_foreign && Some(it.id) != report.node_id);
    let ids = others.filter_map(|it| Some((it.id, it.claim.as_ref()?.node)));
    let listed = Vec::from_iter(report.voters.iter().map(|it| it.id));
    let has_records = report
        .node
        .as_ref()
        .is_some_and(|it| it.quorum.log_end_offset.0 > 0);
    let offset = id_offset(ids, &listed).filter(|_| !report.has_voters_in_log && !has_records)?;
    let file = &report.file;
    let what =
        format!("The other voters were adopted, so their ids are {offset} above those in {file}.");
    let (finding, line) = (
        Finding::new(Code::OldVoterIds, what),
        voters_line(&voters(report), offset),
    );
    let Some(id) = report.node_id else {
        return Some(finding.first(edit(
            Step::new(format!("Set this line in {file}.")).line(line),
            report,
        )));
    };
    let mut own = report.voters.iter().filter(|it| it.id == id);
    if own.any(|it| it.claim.as_ref().is_some_and(|claim| claim.node != id)) {
        let on_its_host =
            "Run kraftd status on the host of this node, as its user. The node is adopted, too.";
        return Some(finding.first([Step::new(on_its_host).on(&[id])]));
    }
    let [stop, start] =
        ["Stop", "Start"].map(|verb| Step::new(format!("{verb} node {id}.")).on(&[id]));
    let restart = Step::new(format!("Restart node {id}. It then adopts itself.")).on(&[id]);
    let adopt = Step::new("Adopt it.").run(format!(
        "{} adopt {}",
        installation::program(),
        shell_word(file)
    ));
    let set = Step::new(format!("Set these lines in {file}."))
        .on(&[id])
        .line(format!("node.id={}", id.0.saturating_add(offset)))
        .line(line);
    let format = Step::follow("Replace a disk", " from step 3").on(&[id]);
    let finding = finding
        .when("If this node has both roles and an empty disk", [restart])
        .when(
            "If it has both roles and Java's data",
            [stop.clone(), adopt, start],
        )
        .when("If it is only a controller", [stop, set, format]);
    Some(finding)
}

/// Reports nodes that fetch from an adopted static quorum without a registration.
pub(super) fn unregistered(report: &Report) -> Option<Finding> {
    let is_adopted = adopted::is_controller_dir(&report.dir, report.node_id?);
    let brokers = &report.metadata.as_ref()?.overview.brokers;
    let mut ids = Vec::from_iter(report.observers.iter().map(|it| it.id));
    ids.retain(|id| brokers.iter().all(|broker| broker.id != *id));
    (is_adopted && !report.has_voters_in_log && !ids.is_empty()).then(|| {
        let what = format!(
            "A node that is not a registered broker has fetched the metadata: {}.",
            listed(&ids)
        );
        let set = Step::new(
            "Set this line in its file. It has the ids that the adoption has given to the voters.",
        )
        .on(&ids)
        .line(voters_line(&voters(report), 0));
        Finding::new(Code::UnregisteredNode, what).when(
            "If it is a new broker",
            [set, Step::new("Restart it.").on(&ids)],
        )
    })
}

/// Returns a change of the file of the report, and the restart of its node.
pub(super) fn edit(change: Step, report: &Report) -> [Step; 2] {
    let node = report.file_node_id.as_slice();
    [
        change.on(node),
        Step::new(format!("Restart {}.", named("node", node))).on(node),
    ]
}

fn voters_line(voters: &[Voter], offset: i32) -> String {
    format!(
        "controller.quorum.voters={}",
        joined(voters.iter().map(|it| it.raised(offset)))
    )
}

fn voters(report: &Report) -> Vec<Voter> {
    let voters = report.voters.iter().map(|it| Voter {
        id: it.id,
        host: it.host.clone(),
        port: it.port,
    });
    voters.collect()
}
