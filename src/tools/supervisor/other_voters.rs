//! What a node without a metadata log learns from the other voters before it starts.

use std::{
    path::Path,
    thread,
    time::{Duration, Instant},
};

use tracing::info;

use super::stored_node::StoredNode;
use crate::{
    client::{
        connection::Connector,
        probe::{self, Probe},
    },
    config::{Identity, Voter},
    log::{LogError, directory, meta_properties, snapshot_file},
    protocol::{Epoch, NodeId},
    status::lines_for_adopted_voters,
    words::shell_word,
};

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
    /// They are down, run on Java, or have no brokers.
    Unknown,
}

impl Others {
    pub fn ask(node: &Identity) -> Others {
        let answers = ask(node);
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
        let mut pairs = answers
            .iter()
            .filter_map(|(_, it)| it.kraftd_id().zip(it.colocated_broker));
        match pairs.next() {
            Some((controller, broker)) if listed.is_empty() && broker < controller => {
                Others::Adopted { id_offset: None }
            }
            Some(_) => Others::OwnBrokers,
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
        Others::OwnBrokers | Others::Unknown => None,
    }
}

/// Fails if a node has data, but its `controller` has no log, and could help to found an empty cluster. Its broker
/// would then drop all partitions. `waits` gives the other voters time to start.
pub fn refuse_founding(
    stored: &StoredNode,
    controller: &Identity,
    file: &Path,
    waits: bool,
) -> Result<(), LogError> {
    let Some(data) = (!stored.has_records()).then(|| stored.data()).flatten() else {
        return Ok(());
    };
    let dir = &controller.metadata_log_dir;
    let first_voters = snapshot_file::first_voters(&dir.join(directory::NAME));
    if controller.voters.is_empty() && first_voters.is_ok_and(|it| it.is_empty()) {
        return Ok(());
    }
    let (data, shown) = (data.display(), dir.display());
    if controller
        .voters
        .len()
        .max(controller.bootstrap_servers.len())
        > 1
    {
        if !waits || can_fill_log(controller) {
            return Ok(());
        }
        info!("{shown} has no metadata log, so this node waits for the other voters");
        let began = Instant::now();
        while began.elapsed() < START_TIMEOUT {
            thread::sleep(ASK_EVERY);
            if can_fill_log(controller) {
                return Ok(());
            }
        }
    } else if can_fill_log(controller) {
        return Ok(());
    }
    Err(LogError::Refused(format!(
        "{data} holds data, but {shown} has no metadata log, and the other voters cannot supply one. A start would found \
         an empty cluster. If the log is in another directory, set metadata.log.dir to it. If other voters have it, start \
         them first. If all logs are lost, see \"Restore a backup\" in docs/RUNNING.md. For a new cluster, empty all \
         directories of {}, and format them again",
        shell_word(file.display())
    )))
}

/// Whether the voters without a log cannot be a majority.
fn can_fill_log(controller: &Identity) -> bool {
    let (answers, voters) = (ask(controller), controller.voters.len());
    let have_run = answers.iter().filter(|(_, it)| it.epoch > Some(Epoch(0)));
    answers.iter().any(|(_, it)| it.leader.is_some())
        || voters > 0 && 2 * have_run.count() >= voters
}

/// Returns the answers of the other controllers of this cluster, each with the id that the file lists for it.
fn ask(node: &Identity) -> Vec<(NodeId, Probe)> {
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
    let connector = Connector::of(node, ANSWER_TIMEOUT);
    let probes = probe::all(&others, Some(&formatted.cluster_id), &connector);
    let answers = others
        .iter()
        .zip(probes)
        .filter_map(|(it, probed)| Some((it.id, probed.ok()?)));
    answers.filter(|(_, it)| !it.is_foreign).collect()
}
