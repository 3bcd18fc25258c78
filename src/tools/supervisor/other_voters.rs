//! What a node without a metadata log learns from the other voters before it starts.

use std::{
    thread,
    time::{Duration, Instant},
};

use kraftd_metadata::State;
use kraftd_node::{
    client::{
        connection::Connector,
        probe::{self, Probe, Probed},
        remote_log,
        target::Target,
    },
    config::{Identity, Voter, voters::BOOTSTRAP_SERVERS},
    installation,
    log::{LogError, directory, meta_properties, snapshot_file},
    status::lines_for_adopted_voters,
};
use kraftd_protocol::{Epoch, NodeId, hosts::host_port, program::Program};
use tracing::info;

use super::stored_node::StoredNode;
use crate::inspect::{Replica, Start};

/// In a dynamic quorum, the id of a node's own broker is this much above that of the node.
const ID_DISTANCE: i32 = 100;
/// How long the first try waits for the others, name lookups included.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// Hosts that start together may be this far apart.
const START_TIMEOUT: Duration = Duration::from_secs(30);
const ASK_EVERY: Duration = Duration::from_millis(500);

/// The layout of the other nodes with both roles.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Others {
    /// `id_offset` is known if the voters are static.
    Adopted {
        id_offset: Option<i32>,
    },
    OwnBrokers,
    Java,
    /// They are down, or have no brokers.
    Unknown,
}

impl Others {
    pub fn ask(node: &Identity) -> Others {
        Others::ask_again(node, Duration::ZERO)
    }

    /// Like [`Others::ask`], but gives the others as much time as the node has `waited` for them so far.
    pub(super) fn ask_again(node: &Identity, waited: Duration) -> Others {
        Others::of(node, &ask(node, waited))
    }

    /// Like [`Others::ask`], but waits for slow names, and for a leader if the node cannot help to elect one.
    pub fn await_answer(node: &Identity) -> Others {
        let is_formatted = meta_properties::path(&node.metadata_log_dir).exists();
        let (began, probes) = (Instant::now(), probe_others(node, Duration::ZERO));
        let mut errors = probes.iter().filter_map(|(_, it)| it.as_ref().err());
        let mut answers = match errors.any(|it| it.slow_lookup) {
            true => ask(node, START_TIMEOUT),
            false => answers_in(probes),
        };
        if is_formatted && only_joins(node) && !has_leader(&answers) {
            let mut next_report = Instant::now();
            while !has_leader(&answers) {
                if Instant::now() >= next_report {
                    info!(
                        "this node has an empty disk, so it waits until one of {BOOTSTRAP_SERVERS} knows a leader: {}",
                        describe(node, began.elapsed())
                    );
                    next_report += START_TIMEOUT;
                }
                thread::sleep(ASK_EVERY);
                answers = ask(node, began.elapsed());
            }
        }
        Others::of(node, &answers)
    }

    fn of(node: &Identity, answers: &[(NodeId, Probe)]) -> Others {
        let ids = answers
            .iter()
            .filter_map(|(id, it)| Some((*id, it.kraftd_id()?)));
        let listed = Vec::from_iter(node.voters.iter().map(|it| it.id));
        if !listed.is_empty()
            && let Some(offset) = probe::id_offset(ids, &listed)
        {
            let id_offset = Some(offset);
            return Others::Adopted { id_offset };
        }
        // A node that has lost its disk must get its broker back, whatever the others are.
        let state = (listed.is_empty() && has_leader(answers))
            .then(|| metadata(node))
            .flatten();
        let had_broker = |id: i32| {
            state
                .as_ref()
                .is_some_and(|it| knows_broker(it, NodeId(id)))
        };
        if had_broker(node.node_id.0) {
            return Others::Adopted { id_offset: None };
        }
        let mut pairs = answers
            .iter()
            .filter_map(|(_, it)| it.kraftd_id().zip(it.colocated_broker));
        match pairs.next() {
            Some((controller, broker)) if listed.is_empty() && broker < controller => {
                Others::Adopted { id_offset: None }
            }
            Some(_) => Others::OwnBrokers,
            None if had_broker(node.node_id.0.saturating_add(ID_DISTANCE)) => Others::OwnBrokers,
            None if answers
                .iter()
                .any(|(_, it)| matches!(it.program, Some(Program::Java(_)))) =>
            {
                Others::Java
            }
            None => Others::Unknown,
        }
    }
}

/// Returns a warning if a node with one role lists the static voters under the ids that they had before an adoption.
pub fn old_ids(node: &Identity) -> Option<String> {
    match (!node.voters.is_empty()).then(|| Others::ask(node))? {
        Others::Adopted { id_offset } => {
            let (offset, own) = (id_offset?, node.is_controller.then_some(node.node_id));
            Some(format!(
                "This node cannot join: the voters were adopted, so their ids are {offset} above those in its file. {}",
                lines_for_adopted_voters(&node.voters, offset, own)
            ))
        }
        Others::OwnBrokers | Others::Java | Others::Unknown => None,
    }
}

/// Fails if a node has data, but its `controller` has no log, and could found or join an empty cluster. Its `broker`
/// would then drop all partitions. `waits` gives the other voters time to start.
pub fn refuse_founding(
    stored: &StoredNode,
    controller: &Identity,
    broker: Option<NodeId>,
    waits: bool,
) -> Result<(), LogError> {
    let Some(data) = (!stored.has_records()).then(|| stored.data()).flatten() else {
        return Ok(());
    };
    let (data, dir) = (data.display(), controller.metadata_log_dir.display());
    let has_others = controller
        .voters
        .len()
        .max(controller.bootstrap_servers.len())
        > 1;
    if has_others && !waits {
        return Ok(());
    }
    let (began, mut can_fill) = (Instant::now(), can_fill_log(controller, Duration::ZERO));
    if has_others && !can_fill {
        info!("{dir} has no metadata log, so this node waits for the other voters");
    }
    while has_others && !can_fill && began.elapsed() < START_TIMEOUT {
        thread::sleep(ASK_EVERY);
        can_fill = can_fill_log(controller, began.elapsed());
    }
    let cause = match broker {
        _ if !can_fill => {
            "the other voters cannot supply one. A start would found an empty cluster".to_owned()
        }
        Some(id) if metadata(controller).is_some_and(|it| !knows_broker(&it, id)) => {
            format!(
                "the running quorum does not know broker {id}. The other voters may have founded an empty cluster"
            )
        }
        Some(_) | None => return Ok(()),
    };
    Err(LogError::Refused(format!(
        "{data} holds data, but {dir} has no metadata log, and {cause}. If the log is in another directory, set \
         metadata.log.dir to it. If other voters have it, start them first. If all logs are lost, see {}. \
         For a new node, empty all its directories, and format them again",
        installation::section("Restore a backup", "BACKUPS.md")
    )))
}

fn knows_broker(state: &State, id: NodeId) -> bool {
    state.brokers.contains(id) || state.topics.has_replica_on(id)
}

/// Returns the leader's metadata, or `None` if it cannot be read.
pub(super) fn metadata(controller: &Identity) -> Option<State> {
    let target = Target::of(controller, Connector::of(controller, remote_log::TIMEOUT));
    let replica = Replica::<()>::read(&target, Start::Newest, &|_| ()).ok()?;
    Some(replica.state().clone())
}

/// Whether the node is no voter of a dynamic quorum, not even a first one.
fn only_joins(node: &Identity) -> bool {
    let first_voters = snapshot_file::first_voters(&node.metadata_log_dir.join(directory::NAME));
    node.voters.is_empty() && first_voters.is_ok_and(|it| it.is_empty())
}

/// Whether the voters without a log cannot be a majority.
fn can_fill_log(controller: &Identity, waited: Duration) -> bool {
    let (answers, voters) = (ask(controller, waited), controller.voters.len());
    let have_run = answers.iter().filter(|(_, it)| it.epoch > Some(Epoch(0)));
    has_leader(&answers) || voters > 0 && 2 * have_run.count() >= voters
}

fn has_leader(answers: &[(NodeId, Probe)]) -> bool {
    answers.iter().any(|(_, it)| it.leader.is_some())
}

/// Returns the answers of the other controllers of this cluster, each with the id that the file lists for it.
fn ask(node: &Identity, waited: Duration) -> Vec<(NodeId, Probe)> {
    answers_in(probe_others(node, waited))
}

fn answers_in(probes: Vec<(Voter, Probed)>) -> Vec<(NodeId, Probe)> {
    let answers = probes
        .into_iter()
        .filter_map(|(it, probed)| Some((it.id, probed.ok()?)));
    answers.filter(|(_, it)| !it.is_foreign).collect()
}

/// Says why each other controller names no leader.
fn describe(node: &Identity, waited: Duration) -> String {
    let each = probe_others(node, waited).into_iter().map(|(it, probed)| {
        let reason = match probed {
            Ok(probe) if probe.is_foreign => "it has another cluster id".to_owned(),
            Ok(_) => "it knows none".to_owned(),
            Err(error) => error.to_string(),
        };
        format!("{}: {reason}", host_port(&it.host, it.port))
    });
    Vec::from_iter(each).join("; ")
}

/// A try gets as much time as the node has `waited` so far, so that slow names and slow answers succeed in the end.
fn probe_others(node: &Identity, waited: Duration) -> Vec<(Voter, Probed)> {
    let servers = node
        .bootstrap_servers
        .iter()
        .cloned()
        .map(|(host, port)| Voter {
            id: NodeId::NONE,
            host,
            port,
        });
    let mut others = match node.voters.is_empty() {
        true => servers.collect(),
        false => node.voters.clone(),
    };
    others.retain(|it| it.id != node.node_id);
    let formatted = meta_properties::read(&node.metadata_log_dir).ok().flatten();
    let Some(formatted) = formatted.filter(|_| !others.is_empty()) else {
        return Vec::new();
    };
    let connector = Connector::of(node, waited.clamp(ANSWER_TIMEOUT, START_TIMEOUT));
    let probes = probe::all(&others, Some(&formatted.cluster_id), &connector);
    others.into_iter().zip(probes).collect()
}
