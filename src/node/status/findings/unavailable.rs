//! Findings about controllers that do not respond, and about other nodes that respond in their place.

use std::collections::{BTreeMap, BTreeSet};

use kraftd_base::words::shell_word;
use kraftd_protocol::{ErrorCode, NodeId, Offset};

use super::{
    Code, Commands, Finding, Step, histories::recover, named, plural, security, voters::is_replaced,
};
use crate::{
    status::{NodeError, Report, SOCKET_NAME, VoterReport},
    transport::PeerError,
};

/// The APIs whose requests name the voter to which they are addressed.
const APIS_WITH_VOTER_KEY: [&str; 2] = ["Vote", "BeginQuorumEpoch"];

/// Why controllers are unavailable. The last two causes may mean that a disk is lost.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Cause {
    OtherCluster,
    Address,
    Name,
    Security,
    Down,
    Unreachable,
}

/// Returns one finding for each cause.
pub(super) fn findings(report: &Report, commands: &Commands) -> Vec<Finding> {
    let mut causes: BTreeMap<Cause, BTreeMap<NodeId, String>> = BTreeMap::new();
    let asked = report.voters.iter().filter(|_| !report.is_local_only);
    for voter in asked.filter(|it| !report.is_refused(it.id) && !is_replaced(it, report)) {
        if let Some((cause, what)) = failed(voter, report).or_else(|| other_node(voter, report)) {
            causes.entry(cause).or_default().insert(voter.id, what);
        }
    }
    if let Some((id, what)) = stopped_here(report) {
        causes.entry(Cause::Down).or_default().insert(id, what);
    }
    let finding = |(cause, sentences): (Cause, BTreeMap<NodeId, String>)| {
        let (ids, sentences): (Vec<NodeId>, Vec<String>) = sentences.into_iter().unzip();
        let what = sentences.join("\n");
        match cause {
            Cause::OtherCluster => other_cluster(what, &ids, report),
            Cause::Address => {
                Finding::new(Code::WrongAddress, what).first([correct_address(&ids, report)])
            }
            Cause::Name => unresolved(what, &ids, report),
            Cause::Security => security::refusal(what, &ids, report),
            Cause::Down => down(what, &ids, report),
            Cause::Unreachable => unreachable(what, &ids, report, commands),
        }
    };
    let missing = Vec::from_iter(
        causes
            .values()
            .flat_map(BTreeMap::keys)
            .copied()
            .collect::<BTreeSet<_>>(),
    );
    let may_be_lost = causes.keys().any(|it| *it >= Cause::Down);
    let mut found = Vec::from_iter(causes.into_iter().map(finding));
    // A recovery comes last, because any of these controllers may bring back the majority.
    if let Some(last) = found
        .pop_if(|_| may_be_lost && !report.has_leader_and_majority() && !report.is_leader_unknown())
    {
        let condition = match missing[..] {
            [id] => {
                format!("Only if controller {id} has lost its disk, and there is still no leader")
            }
            _ => format!(
                "Only if {} have all lost their disks",
                named("controller", &missing)
            ),
        };
        found.push(last.when(&condition, [recover()]));
    }
    found
}

fn stopped_here(report: &Report) -> Option<(NodeId, String)> {
    let id = report.node_id?;
    let is_stopped = report.node_error == Some(NodeError::NotRunning) && !report.responds(id);
    let socket = report.dir.join(SOCKET_NAME);
    let what = format!(
        "Node {id} is not running: no process is listening on {}.",
        socket.display()
    );
    is_stopped.then_some((id, what))
}

/// Returns why the request to a voter has failed, unless its own host knows better.
fn failed(voter: &VoterReport, report: &Report) -> Option<(Cause, String)> {
    let (error, id, address) = (voter.error?, voter.id, voter.address());
    let is_local = report.node_id == Some(id);
    if is_local
        && matches!(
            report.node_error,
            Some(NodeError::NotRunning | NodeError::NoSocket { .. })
        )
    {
        return None;
    }
    let runs_here = is_local && report.node.is_some();
    let cause = match error {
        _ if has_lost_its_name(voter) => Cause::Down,
        _ if voter.slow_lookup => Cause::Name,
        PeerError::UnknownName => Cause::Name,
        PeerError::Tls | PeerError::Authentication | PeerError::Denied => Cause::Security,
        PeerError::NotKafka => Cause::Address,
        PeerError::Refused | PeerError::Closed | PeerError::Unreachable if runs_here => {
            Cause::Address
        }
        PeerError::Refused | PeerError::Closed => Cause::Down,
        PeerError::Unreachable | PeerError::TimedOut | PeerError::Other => Cause::Unreachable,
    };
    let reason = voter.error_reason.as_deref().unwrap_or_default();
    let what = match error {
        _ if runs_here && cause == Cause::Security => {
            format!("Node {id} is running, but refuses this command at {address}: {reason}.")
        }
        _ if runs_here => format!(
            "Node {id} is running, but is unreachable at its own address {address}: {reason}."
        ),
        _ if voter.slow_lookup => {
            format!("Controller {id} ({address}) could not be queried: {reason}.")
        }
        // The message of the operating system adds nothing to these.
        PeerError::Refused | PeerError::Closed => {
            format!("Controller {id} ({address}) is unavailable: {error}.")
        }
        _ => format!("Controller {id} ({address}) is unavailable: {error} ({reason})."),
    };
    Some((cause, what))
}

/// Whether a voter has answered under a name that no longer resolves. Docker and Kubernetes remove the name of a
/// stopped container. A lookup of it then fails, or waits for a name server outside.
fn has_lost_its_name(voter: &VoterReport) -> bool {
    let answered = voter
        .peer_status
        .as_ref()
        .filter(|it| !it.last_answers.is_empty());
    answered.is_some_and(|it| match voter.slow_lookup {
        true => it.last_failure.is_some(),
        false => voter.error == Some(PeerError::UnknownName) && !voter.fetches_without_a_name,
    })
}

/// Reports that the node at the address of a voter is another one.
fn other_node(voter: &VoterReport, report: &Report) -> Option<(Cause, String)> {
    let (id, address) = (voter.id, voter.address());
    if voter.is_foreign {
        // A foreign node without metadata reports no cluster id. But its requests to the local node contain it.
        let mut senders = report.node.iter().flat_map(|it| &it.quorum.foreign_nodes);
        let sent = senders.find(|it| it.id == id).map(|it| &it.cluster_id);
        let theirs = voter
            .cluster_id
            .as_ref()
            .or(sent)
            .map_or("unknown", String::as_str);
        let whose = report
            .file_node_id
            .map_or("the leader's", |_| "this node's");
        let ours = report.cluster_id.as_deref().unwrap_or("unknown");
        let what = format!(
            "Controller {id} ({address}) belongs to another cluster: its cluster id is {theirs}, but {whose} is {ours}."
        );
        return Some((Cause::OtherCluster, what));
    }
    if !is_wrong_node(voter) || voter.has_new_directory || voter.has_lost_records {
        return None;
    }
    let other = voter
        .impostor
        .map_or("A different voter".to_owned(), |it| format!("Node {it}"));
    Some((
        Cause::Address,
        format!("{other} responds at the address of controller {id} ({address})."),
    ))
}

/// Whether another voter responds at the address of this one.
pub(super) fn is_wrong_node(voter: &VoterReport) -> bool {
    let peer = voter.peer_status.iter();
    let responses = peer.flat_map(|peer| APIS_WITH_VOTER_KEY.map(|api| peer.last_answers.get(api)));
    let newest = responses.flatten().max_by_key(|response| response.at_ms);
    let has_other_key = newest.is_some_and(|it| it.error == ErrorCode::INVALID_VOTER_KEY.name());
    voter.impostor.is_some() || has_other_key
}

fn down(what: String, ids: &[NodeId], report: &Report) -> Finding {
    let has_only_copy =
        !report.has_leader_and_majority() || report.voters.iter().any(|it| it.has_lost_records);
    let warning = match has_only_copy {
        true => {
            " Format nothing: a stopped controller may have the only copy of acknowledged records."
        }
        false => "",
    };
    let start = format!(
        "Start {}. If a start fails, the end of the log says why.{warning}",
        named("controller", ids)
    );
    let remote = Vec::from_iter(ids.iter().copied().filter(|id| report.node_id != Some(*id)));
    let lacks_name = |it: &&VoterReport| ids.contains(&it.id) && has_lost_its_name(it);
    let nameless = Vec::from_iter(report.voters.iter().filter(lacks_name).map(|it| it.id));
    let finding = Finding::new(Code::ControllersDown, what)
        .first([Step::new(start).on(ids)])
        .when(
            &format!("If {} already", plural(&nameless, "it runs", "one runs")),
            (!nameless.is_empty()).then(|| resolve(&nameless)),
        )
        .when(
            &format!(
                "If {} at another address",
                plural(ids, "it runs", "one runs")
            ),
            (!remote.is_empty()).then(|| correct_address(&remote, report)),
        );
    if_lost(finding, "disk", ids, report)
}

fn unreachable(what: String, ids: &[NodeId], report: &Report, commands: &Commands) -> Finding {
    let check = format!(
        "Check the host and the network of {}. A host is down, a firewall is dropping packets, or a process is stalled. Restart a stalled process.",
        named("controller", ids)
    );
    let ask_again = Step::new("Increase --timeout.").run(commands.kraftd("status --timeout 30s"));
    let finding = Finding::new(Code::ControllersUnreachable, what)
        .first([Step::new(check).on(ids)])
        .when("If the network is only slow", [ask_again]);
    if_lost(finding, "host", ids, report)
}

/// Adds the way for controllers whose `part`, a disk or a host, is lost. It needs a leader.
fn if_lost(finding: Finding, part: &str, ids: &[NodeId], report: &Report) -> Finding {
    if !report.has_leader_and_majority() {
        return finding;
    }
    let condition = format!("If {} {part} is lost", plural(ids, "its", "a"));
    finding.when(&condition, [replace(part, "", ids, report)])
}

/// Returns the step that replaces the `part` of controllers, a disk or a host. `detail` continues its sentence.
pub(super) fn replace(part: &str, detail: &str, ids: &[NodeId], report: &Report) -> Step {
    let step = Step::follow(&format!("Replace a {part}"), detail).on(ids);
    match report.has_nodes_with_both_roles() {
        true => step.losing(
            "the messages that only the broker of that node has, if the node has both roles",
        ),
        false => step,
    }
}

fn correct_address(ids: &[NodeId], report: &Report) -> Step {
    let controllers = named("controller", ids);
    let action = match report.has_voters_in_log {
        true => format!("Correct listeners or advertised.listeners of {controllers}."),
        false => format!(
            "Correct the address of {controllers} in controller.quorum.voters or in listeners."
        ),
    };
    Step::new(format!(
        "{action} Restart each node whose file you have changed."
    ))
    .on(ids)
}

fn unresolved(what: String, ids: &[NodeId], report: &Report) -> Finding {
    let may_be_stopped = |it: &&VoterReport| ids.contains(&it.id) && !it.fetches_without_a_name;
    let stopped = Vec::from_iter(report.voters.iter().filter(may_be_stopped).map(|it| it.id));
    let finding = Finding::new(Code::UnresolvedName, what);
    let finding = match stopped.is_empty() {
        true => finding.first([resolve(ids)]),
        false => {
            let start = format!(
                "Start {}. A stopped container or pod has no name. A StatefulSet starts only its first pod unless it has \
                 podManagementPolicy: Parallel.",
                named("controller", &stopped)
            );
            let condition = format!("If {} stopped", plural(&stopped, "it is", "one is"));
            finding
                .when(&condition, [Step::new(start).on(&stopped)])
                .when(
                    &format!("If {}", plural(ids, "it runs", "one runs")),
                    [resolve(ids)],
                )
        }
    };
    finding.when("If the name is wrong", [correct_address(ids, report)])
}

fn resolve(ids: &[NodeId]) -> Step {
    let action = "Make the name resolve quickly on this machine, in DNS or in /etc/hosts. Running nodes repeat the lookup \
                  by themselves. In Kubernetes, set publishNotReadyAddresses: true in the headless service.";
    Step::new(action).on(ids)
}

fn other_cluster(what: String, ids: &[NodeId], report: &Report) -> Finding {
    let finding = Finding::new(Code::WrongCluster, what)
        .when("If the address is wrong", [correct_address(ids, report)]);
    // Without a leader on this side, nothing shows which side has the metadata.
    if !report.has_leader_and_majority() {
        let compare = "Compare with cluster.id in the meta.properties of a broker that has your topics. Run `kraftd status` on \
                       a controller with that id, and follow its steps. Format nothing before that.";
        return finding
            .when(
                "If the cluster is new, and has never had a leader",
                format_alike(ids, report),
            )
            .when(
                "If a node was formatted with the wrong --cluster-id",
                [Step::new(compare)],
            );
    }
    let condition = format!(
        "If {} {} formatted with the wrong --cluster-id",
        named("controller", ids),
        plural(ids, "was", "were")
    );
    finding.when(&condition, [replace("disk", "", ids, report)])
}

/// Returns the steps that give these controllers the cluster id of the local node. There are none if any voter is known
/// to have metadata.
fn format_alike(ids: &[NodeId], report: &Report) -> Vec<Step> {
    // A foreign node tells its cluster id only if it has metadata.
    let has_metadata = report
        .voters
        .iter()
        .any(|it| it.is_foreign && it.cluster_id.is_some());
    let Some(node) = report
        .node
        .as_ref()
        .filter(|it| it.quorum.log_end_offset == Offset(0) && !has_metadata)
    else {
        return Vec::new();
    };
    let (controllers, id) = (named("controller", ids), shell_word(&node.cluster_id));
    let steps = [
        Step::new(format!(
            "Stop {controllers}. Follow only this report, and not those of the other hosts."
        )),
        Step::new(
            "Move everything in its log directories away, on each of these nodes. Keep it until the cluster works.",
        ),
        Step::new(format!(
            "Format each of them as before, but with the cluster id {id}. All nodes need this id, brokers too."
        )),
        Step::new(format!("Start {controllers}.")),
    ];
    steps.map(|it| it.on(ids)).into()
}
