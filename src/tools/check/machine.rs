//! Checks host names, ports and directories on this machine. Changes nothing, and does not disturb running nodes.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use kraftd_base::words::{listed, shell_word};
use kraftd_node::{
    installation,
    log::{LogError, directory, ensemble::Ensemble, meta_properties, snapshot_file},
    server::{http, listener},
    status,
};
use kraftd_protocol::{NodeId, control_records::newest_voters};
use rustix::{
    fs::{Access, access, statvfs},
    io::Errno,
};

use super::{CheckedNode, Findings, handshakes, names::Names, sentence};
use crate::supervisor::java_kafka::JavaKafka;

pub(super) fn check(nodes: &[CheckedNode], names: &Names, findings: &mut Findings) {
    unknown_names(nodes, names, findings);
    let mut cluster = None;
    // The files of several hosts may name the same directories. Here they belong to one of these nodes.
    let is_of_other = |node: &CheckedNode| {
        let dir = node.metadata_log_dir.as_ref();
        let found = dir.and_then(|dir| meta_properties::read(dir).ok()?);
        nodes.len() > 1 && found.is_some_and(|found| Some(found.node_id) != node.id)
    };
    let is_here = |node: &&CheckedNode| match node.host() {
        Some(host) => names.is_here(host),
        None => !is_of_other(node),
    };
    for node in nodes.iter().filter(is_here) {
        let running = node.log_dirs.iter().chain(&node.metadata_log_dir);
        let adopted = node
            .stored()
            .and_then(Result::ok)
            .map(|it| it.controller_dir());
        let is_running = running
            .chain(&adopted)
            .any(|dir| directory::is_in_use(dir).unwrap_or_default());
        if !is_running {
            ports(node, findings);
        }
        directories(node, is_running, &mut cluster, findings);
        disks(node, findings);
        broker_release(node, findings);
    }
    quorums(nodes.iter().filter(is_here), findings);
    handshakes::check(nodes, names, |node| is_here(&node), findings);
}

/// Reports controllers that were formatted as the first voters of different quorums.
fn quorums<'a>(nodes: impl Iterator<Item = &'a CheckedNode<'a>>, findings: &mut Findings) {
    let mut first: Option<(&Path, Vec<NodeId>)> = None;
    for node in nodes.filter(|node| node.is_controller) {
        let dir = node.metadata_log_dir.as_ref();
        let records =
            dir.and_then(|dir| snapshot_file::first_voters(&dir.join(directory::NAME)).ok());
        let records = records.unwrap_or_default();
        let voters = newest_voters(records.iter()).iter();
        let mut voters: Vec<NodeId> = voters.map(|voter| voter.voter_id).collect();
        voters.sort_unstable();
        if voters.is_empty() {
            continue;
        }
        let (file, others) = first.get_or_insert_with(|| (node.file, voters.clone()));
        // A template may format each new controller with the list of all.
        let has_grown = |fewer: &[NodeId], all: &[NodeId]| fewer.iter().all(|id| all.contains(id));
        if has_grown(others, &voters) != has_grown(&voters, others) {
            findings.warning(
                node.file,
                format!(
                    "This controller was formatted with the voters {}, but {} with the voters {}. That is right only if \
                     the quorum with fewer voters has run before the other controller starts.",
                    listed(&voters),
                    file.display(),
                    listed(others)
                ),
            );
        } else if *others != voters {
            findings.error(
                node.file,
                format!(
                    "This controller was formatted for a new quorum with the voters {}, but {} for one with the \
                     voters {}. Use --standalone only for the first controller of a cluster. Keep the directory that has the \
                     metadata: `kraftd recover FILE DIR` compares the logs. Format an empty directory for the other \
                     controller with --no-initial-controllers.",
                    listed(&voters),
                    file.display(),
                    listed(others)
                ),
            );
        }
    }
}

/// Reports a Kafka installation whose broker is too old for the cluster of a node with both roles.
fn broker_release(node: &CheckedNode, findings: &mut Findings) {
    let kafka = JavaKafka::nearby().filter(|_| node.is_broker && node.is_controller);
    if let Some((kafka, dir)) = kafka.zip(node.metadata_log_dir.as_ref())
        && let Err(error) = kafka.check_cluster(dir)
    {
        findings.error(node.file, error.to_string());
    }
}

/// Reports file systems that are full or read-only. The directories may not exist yet.
fn disks(node: &CheckedNode, findings: &mut Findings) {
    /// A new log and its first snapshot take less.
    const NEEDED_MIB: u64 = 16;
    let dirs: BTreeSet<&PathBuf> = node.log_dirs.iter().chain(&node.metadata_log_dir).collect();
    for dir in dirs {
        let Some(existing) = dir.ancestors().find(|path| path.exists()) else {
            continue;
        };
        if access(existing, Access::WRITE_OK) == Err(Errno::ROFS) {
            let error = LogError::Io {
                what: "cannot write to",
                path: dir.clone(),
                source: Errno::ROFS.into(),
            };
            findings.error(node.file, format!("{error}."));
        } else if let Ok(disk) = statvfs(existing) {
            let free_mib = (disk.f_bavail * disk.f_frsize) >> 20;
            if free_mib < NEEDED_MIB {
                findings.error(
                    node.file,
                    format!(
                        "The disk of {} has {free_mib} MiB free, and a node needs {NEEDED_MIB} MiB to start. Free up \
                         space, or use a directory on another disk.",
                        dir.display()
                    ),
                );
            }
        }
    }
}

/// Reports host names that do not resolve. Each is reported once, because all files have the same names.
fn unknown_names(nodes: &[CheckedNode], names: &Names, findings: &mut Findings) {
    let mut told = BTreeSet::new();
    for node in nodes {
        for (key, host) in node.hosts() {
            if let Some(why) = names.unknown(&host)
                && told.insert(host.clone())
            {
                findings.error(
                    node.file,
                    format!(
                        "{key} has {host}, which does not resolve on this machine ({why}). Correct the name, or add \
                         it to DNS or /etc/hosts."
                    ),
                );
            }
        }
    }
}

fn ports(node: &CheckedNode, findings: &mut Findings) {
    for own in node.listeners.iter().filter(|own| own.port != 0) {
        if let Err(why) = listener::bind(own) {
            findings.error(node.file, why.to_string());
        }
    }
    if let Some(Err(why)) = node.monitoring.as_ref().map(http::bind) {
        findings.error(node.file, why.to_string());
    }
}

/// `cluster` is the file and the id of the first node whose directories are formatted.
fn directories<'a>(
    node: &'a CheckedNode,
    is_running: bool,
    cluster: &mut Option<(&'a Path, String)>,
    findings: &mut Findings,
) {
    let (Some(id), Some(metadata_log_dir)) = (node.id, &node.metadata_log_dir) else {
        return;
    };
    let ensemble = Ensemble::load(metadata_log_dir, &node.log_dirs);
    if let Err(error) = ensemble.refuse_zookeeper() {
        return findings.error(node.file, error.to_string());
    }
    let mut leftovers = false;
    for dir in &ensemble.unformatted {
        if let Some(name) = first_entry(dir) {
            leftovers = true;
            findings.error(
                node.file,
                format!(
                    "{} is not formatted, but contains {name} from an earlier run or another node. If only its \
                     meta.properties is lost, format it again with the same cluster id. Otherwise use an empty directory.",
                    dir.display()
                ),
            );
        }
    }
    let voters = node.values.text("controller.quorum.voters");
    let joins = node.is_controller && voters.is_none();
    let controller_dir = controller_dir(node, findings);
    match ensemble.verify(id, joins) {
        Ok(properties) => {
            let found = &properties.cluster_id;
            let (file, first) = cluster.get_or_insert_with(|| (node.file, found.clone()));
            if first != found {
                findings.error(
                    node.file,
                    format!(
                        "{} was formatted for cluster {found}, but {} has cluster {first}. Find out which node has \
                         the metadata, and format an empty directory for the other node with that cluster id.",
                        metadata_log_dir.display(),
                        file.display()
                    ),
                );
            }
            if let Some(dir) = controller_dir.filter(|_| !is_running)
                && let Ok(Some(owner)) = meta_properties::read(&dir)
            {
                let is_only = node.voters.len() == 1;
                match directory::check_usable(&dir, owner.node_id, owner.directory_id, is_only) {
                    Ok(None) => {}
                    Ok(Some(change)) => findings.warning(node.file, format!("{change}.")),
                    Err(why) => findings.error(node.file, why.to_string()),
                }
            }
        }
        Err(_) if leftovers => {}
        Err(_) if ensemble.formatted.is_empty() && ensemble.unreadable.is_empty() => {
            let (option, new) = if joins {
                (
                    " --no-initial-controllers",
                    " For the first controller of a new cluster, use --standalone instead.",
                )
            } else {
                ("", "")
            };
            findings.warning(
                node.file,
                format!(
                    "{} is not formatted. Run `{} storage format -t CLUSTER_ID -c {}{option}` with the id that all \
                     nodes of the cluster share.{new}",
                    metadata_log_dir.display(),
                    installation::program(),
                    shell_word(node.file.display())
                ),
            );
        }
        Err(why) => findings.error(node.file, why.to_string()),
    }
}

/// Returns the directory with the log of the node's controller. Returns `None` if it has no controller, or if a command
/// must change the node first, and reports the latter.
fn controller_dir(node: &CheckedNode, findings: &mut Findings) -> Option<PathBuf> {
    let stored = node.stored().filter(|_| node.is_controller)?;
    let found = stored.and_then(|it| it.check_startable(node.file).map(|()| it.controller_dir()));
    found
        .map_err(|why| findings.error(node.file, sentence(&why.to_string())))
        .ok()
}

/// Returns the name of a leftover entry in a directory, preferring the metadata log.
fn first_entry(dir: &Path) -> Option<String> {
    // The file system or a start creates these. `rm -rf DIR/*` leaves `.lock` behind.
    const HARMLESS: [&str; 3] = ["lost+found", directory::LOCK_NAME, status::SOCKET_NAME];
    let entries = fs::read_dir(dir).ok()?.filter_map(Result::ok);
    let names = entries.map(|entry| entry.file_name().to_string_lossy().into_owned());
    let names = names.filter(|name| !HARMLESS.contains(&name.as_str()));
    names.min_by_key(|name| (name != directory::NAME, name.clone()))
}
