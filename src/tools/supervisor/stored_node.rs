//! Decides what a node is, from its file and its directories. Every command asks [`StoredNode::read`].
//!
//! The file says which roles run now. The directories say under which ids and in which folders they have run before,
//! and that holds whatever the roles are now.
//!
//! So an operator edits one file, and no edit loses a log or founds a cluster. The price: a node without a log must ask
//! the other voters before it starts.

use std::path::{Path, PathBuf};

use kraftd_base::words::shell_word;
use kraftd_node::{
    config::Identity,
    log::{
        LogError,
        adopted::{self, Adoption},
        directory, kafka,
        lost_majority::Survivor,
        meta_properties,
    },
};
use kraftd_protocol::NodeId;

use super::layout::{BROKER_DIR, Layout, way_in};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeKind {
    /// Its directories are at most formatted.
    Blank,
    /// Java has run it, and has left a metadata log or partitions.
    Java,
    /// kraftd has run its controller. Either no broker has run beside that, or the file asks for none.
    Controller,
    /// kraftd has run it with both roles from its beginning. The broker has this id, and subdirectories.
    OwnBroker(NodeId),
    Adopted(Adoption),
}

#[derive(Clone, Debug)]
pub struct StoredNode {
    pub kind: NodeKind,
    is_broker: bool,
    /// Its `metadata.log.dir`.
    dir: PathBuf,
    /// That one, and its `log.dirs`.
    dirs: Vec<PathBuf>,
}

impl StoredNode {
    pub fn of(node: &Identity) -> Result<StoredNode, LogError> {
        StoredNode::read(node.is_broker, &node.metadata_log_dir, &node.log_dirs)
    }

    /// This needs no more of the file, whose other settings may be wrong.
    pub fn read(is_broker: bool, dir: &Path, log_dirs: &[PathBuf]) -> Result<StoredNode, LogError> {
        let dirs = [&[dir.to_owned()], log_dirs].concat();
        refuse_note_elsewhere(dir, log_dirs)?;
        let log = dir.join(directory::NAME);
        let mut below = log_dirs
            .iter()
            .filter(|_| is_broker)
            .map(|it| it.join(BROKER_DIR));
        // The file itself may name a directory with this name.
        let own_broker = |dir: PathBuf| {
            meta_properties::read(&dir)
                .ok()?
                .filter(|_| !dirs.contains(&dir))
        };
        let kind = if let Some(adoption) = Adoption::read(dir)? {
            NodeKind::Adopted(adoption)
        } else if let Some(broker) = below.find_map(own_broker) {
            NodeKind::OwnBroker(broker.node_id)
        } else if kafka::is_kraftd_log(&log) {
            NodeKind::Controller
        } else if kafka::is_java_log(&log).unwrap_or_default() {
            NodeKind::Java
        } else {
            adopted::refuse_log_without_note(dir)?;
            match dirs.iter().any(|it| partition_of_java(it).is_some()) {
                true => NodeKind::Java,
                false => NodeKind::Blank,
            }
        };
        Ok(StoredNode {
            kind,
            is_broker,
            dir: dir.to_owned(),
            dirs,
        })
    }

    pub fn adoption(&self) -> Option<Adoption> {
        match self.kind {
            NodeKind::Adopted(adoption) => Some(adoption),
            NodeKind::Blank | NodeKind::Java | NodeKind::Controller | NodeKind::OwnBroker(_) => {
                None
            }
        }
    }

    /// Returns the id that a process of this node has besides the one in the file.
    pub fn second_id(&self) -> Option<NodeId> {
        match self.kind {
            NodeKind::Adopted(adoption) => Some(adoption.controller_id),
            NodeKind::OwnBroker(id) => Some(id),
            NodeKind::Blank | NodeKind::Java | NodeKind::Controller => None,
        }
    }

    /// Whether Java cannot run the node from its file.
    pub fn is_taken(&self) -> bool {
        !matches!(self.kind, NodeKind::Blank | NodeKind::Java)
    }

    /// Whether the node runs from generated files. A controller can run from the file itself only if it has the id and
    /// the directory of that file.
    pub fn needs_supervisor(&self) -> bool {
        self.is_broker || self.adoption().is_some()
    }

    /// Whether the node can still take either layout: it has stored nothing, even if its controller has run.
    pub fn is_undecided(&self) -> bool {
        matches!(self.kind, NodeKind::Blank | NodeKind::Controller)
            && !self.has_records()
            && self.data().is_none()
    }

    /// Returns the `metadata.log.dir` of its controller.
    pub fn controller_dir(&self) -> PathBuf {
        let adopted = self.adoption().map(|it| it.controller_dir(&self.dir));
        adopted.unwrap_or_else(|| self.dir.clone())
    }

    /// Whether the log of its controller has records. One that cannot be read may have some.
    pub fn has_records(&self) -> bool {
        let log = self.controller_dir().join(directory::NAME);
        directory::summary(&log).is_some_and(|it| it.has_records)
            || kafka::is_java_log(&log).unwrap_or_default()
            || log.is_dir() && Survivor::read(&log).map_or(true, |it| it.has_records())
    }

    /// Returns a partition, or the metadata log of its broker.
    pub fn data(&self) -> Option<PathBuf> {
        let dirs = self.dirs.iter().cloned().chain([self.controller_dir()]);
        let of_broker = dirs.map(|it| it.join(BROKER_DIR));
        let mut logs = of_broker.clone().map(|it| it.join(directory::NAME));
        let mut dirs = self.dirs.iter().cloned().chain(of_broker);
        dirs.find_map(|it| kafka::partition_of_java(&it))
            .or_else(|| logs.find(|it| kafka::is_java_log(it).unwrap_or_default()))
    }

    /// Fails if the node has two ids, and got them under another `node.id`. A copy would run as its original.
    pub fn check_id(&self, id: NodeId) -> Result<(), LogError> {
        let stored = match self.kind {
            NodeKind::Adopted(_) => {
                let of_broker = meta_properties::read(&self.controller_dir().join(BROKER_DIR));
                of_broker.ok().flatten().map(|it| it.node_id)
            }
            NodeKind::OwnBroker(_) => {
                let log = directory::summary(&self.dir.join(directory::NAME));
                log.and_then(|it| it.owner).map(|it| it.id)
            }
            NodeKind::Blank | NodeKind::Java | NodeKind::Controller => None,
        };
        match stored.filter(|it| *it != id) {
            None => Ok(()),
            Some(stored) => Err(LogError::Refused(format!(
                "The metadata in {} is that of node {stored}, but the file has node.id={id}. A node with both roles cannot \
                 change its id. If you have copied only the metadata log, remove it: the leader supplies it. If you have \
                 copied a whole disk for a new node, empty that disk, and format it",
                self.dir.display()
            ))),
        }
    }

    /// Fails if kraftd cannot start the node before a command has changed it.
    pub fn check_startable(&self, file: &Path) -> Result<(), LogError> {
        if let Some(adoption) = self.adoption() {
            return adoption.check_finished(&self.dir, file);
        }
        // The broker would get another id and its own directories, so these partitions would be offline.
        let mut dirs = self.dirs.iter().filter(|_| self.is_broker);
        match dirs.find_map(|it| partition_of_java(it)) {
            None => Ok(()),
            Some(partition) => Err(LogError::Refused(of_java(&partition, file, &self.dir))),
        }
    }
}

/// Fails if the node is adopted, but its file names another directory for the metadata. Java would not notice that.
fn refuse_note_elsewhere(dir: &Path, log_dirs: &[PathBuf]) -> Result<(), LogError> {
    // The generated file of its broker names a directory below that of the controller.
    let is_elsewhere = |other: &&PathBuf| {
        *other != dir
            && matches!(Adoption::read(other), Ok(Some(it)) if !dir.starts_with(it.controller_dir(other)))
    };
    let Some(other) = log_dirs
        .iter()
        .find(is_elsewhere)
        .filter(|_| !dir.join(adopted::NOTE).exists())
    else {
        return Ok(());
    };
    let (other, dir) = (shell_word(other.display()), shell_word(dir.display()));
    Err(LogError::Refused(format!(
        "Found unexpected metadata location in data directory {other} (the configured metadata directory is {dir}). Either \
         set metadata.log.dir={other}, or move the metadata, and then format with --ignore-formatted:\n\
         mkdir -p {dir} && mv {other}/{} {other}/__cluster_metadata-* {dir}",
        adopted::NOTE
    )))
}

impl Layout {
    /// Returns the layout that the node's directories have.
    pub fn read(node: &Identity) -> Result<Layout, LogError> {
        let stored = StoredNode::of(node)?;
        let mut adoption = stored.adoption();
        // A former voter may list new controllers, whose ids no adoption has raised.
        if let Some(adoption) = adoption.as_mut().filter(|_| !node.is_controller) {
            let log = directory::summary(&stored.controller_dir().join(directory::NAME));
            adoption.has_voters_in_log |= log.is_some_and(|it| it.has_voters_in_log);
        }
        Ok(Layout::of(adoption))
    }
}

/// Returns a partition that this node has written to one of its log directories as a Java Kafka with both roles, if
/// there is one.
pub fn partition_of_java(dir: &Path) -> Option<PathBuf> {
    // If the broker beside kraftd is formatted here, an earlier start has passed this check.
    let is_known = meta_properties::path(&dir.join(BROKER_DIR)).exists();
    (!is_known).then(|| kafka::partition_of_java(dir)).flatten()
}

/// Returns sentences that say why kraftd does not start a node with this partition, and what to do.
pub fn of_java(partition: &Path, file: &Path, metadata_log_dir: &Path) -> String {
    let log = Survivor::read(metadata_log_dir).ok();
    if log.as_ref().is_some_and(|it| !it.has_records()) {
        return without_log(partition, file, metadata_log_dir);
    }
    let export = match kafka::is_kraftd_log(&metadata_log_dir.join(directory::NAME)) {
        true => format!(
            "First run `kraftd storage export -c {}`. ",
            shell_word(file.display())
        ),
        false => String::new(),
    };
    // The file may still list voters that have since moved into the log.
    let has_static_voters = log.is_none_or(|log| log.voters.is_none());
    format!(
        "{} was written by Java's Kafka with both roles in one process, and kraftd does not start such a node before it is \
         adopted. {export}{}",
        partition.display(),
        way_in(file, has_static_voters)
    )
}

/// Returns sentences that say what to do with a node that has this partition, but no metadata log.
pub fn without_log(partition: &Path, file: &Path, metadata_log_dir: &Path) -> String {
    let file = shell_word(file.display());
    format!(
        "{} holds messages, but {} has no metadata log. If the log is in another directory, set metadata.log.dir to it. If it \
         is lost, start the other voters, and run `kraftd adopt {file}` when they have a leader. If their logs are lost, too, run \
         `kraftd recover {file} BACKUP`.",
        partition.display(),
        metadata_log_dir.display()
    )
}
