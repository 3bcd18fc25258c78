//! The directory of a node that ran both roles in one Java process until `kraftd adopt`.
//!
//! The broker keeps the id of the node and all its files. The controller gets another id, and a directory of its own
//! inside the node's `metadata.log.dir`. For node 2:
//!
//! ```text
//! meta.properties, orders-0/, ...   the broker's, unchanged
//! kraftd-adopted.properties         the note: the controller's id, and how far the work has come
//! __cluster_metadata-0              a link to nowhere
//! __cluster_metadata-102/           the directory of controller 102
//!     __cluster_metadata-0/         the metadata log, moved here
//!     broker/                       the broker's own copy of that log
//! ```
//!
//! A broker ignores folders of the metadata topic, but fails on any other that is no partition. Java cannot create its
//! log in the place of the link, so it cannot vote again under the old id, with or without its records.
//!
//! # Why a crash does no harm
//!
//! The log and the link change places in one step, so exactly one identity has the log and the vote at any time. kraftd
//! starts only if the note says that all is done. Every step looks at the disk first, so either command can follow.

use std::{
    fs,
    io::Write,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
};

use kraftd_base::{properties, words::shell_word};
use kraftd_protocol::{NodeId, ReplicaKey};
use kraftd_raft::stored::QuorumState;
use tempfile::NamedTempFile;

use super::{
    LogError, bootstrap,
    directory::{self, ENGINE_NAME, Lock, NAME},
    durable::{self, EVERYONE},
    kafka::{self, state_files},
    lost_majority::Survivor,
    meta_properties::{self, MetaProperties},
    snapshot_file,
    switch::exchange,
};
use crate::files;

/// The name of the note.
pub const NOTE: &str = "kraftd-adopted.properties";
/// The name of the controller's directory, without its id.
const DIR_PREFIX: &str = "__cluster_metadata-";
/// The target of the link. It never exists, and tells the reader of `ls -l` what has happened.
const NOWHERE: &str = "adopted by kraftd; to run Java again: kraftd adopt --undo FILE";

/// The content of the note.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Adoption {
    pub controller_id: NodeId,
    /// If not, the id of every static voter has grown by as much as that of this controller.
    pub has_voters_in_log: bool,
    pub stage: Stage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    Adopting,
    Adopted,
    Returning,
}

const STAGES: [(Stage, &str); 3] = [
    (Stage::Adopting, "adopting"),
    (Stage::Adopted, "adopted"),
    (Stage::Returning, "returning"),
];

impl Adoption {
    /// Reads the note in a node's `metadata.log.dir`. Returns `None` if this user can see none.
    pub fn read(dir: &Path) -> Result<Option<Adoption>, LogError> {
        let path = dir.join(NOTE);
        if !path.exists() {
            return Ok(None);
        }
        let text = files::read_properties(&path).map_err(LogError::io("cannot read", &path))?;
        let adoption = Adoption::parse(&text).ok_or_else(|| LogError::Corrupt {
            path,
            reason: "it lacks a valid controller.id, voters or stage".to_owned(),
            remedy: "Copy it from another adopted node, and set controller.id to the number in \
                     the name of the folder __cluster_metadata-ID beside it",
        });
        adoption.map(Some)
    }

    pub fn parse(text: &str) -> Option<Adoption> {
        let values = properties::parse(text).ok()?;
        let value = |key: &str| Some(values.get(key)?.trim());
        let stage = STAGES
            .iter()
            .find(|(_, name)| Some(*name) == value("stage"));
        Some(Adoption {
            controller_id: NodeId(value("controller.id")?.parse().ok().filter(|id| *id > 0)?),
            has_voters_in_log: match value("voters")? {
                "log" => true,
                "static" => false,
                _ => return None,
            },
            stage: stage?.0,
        })
    }

    fn text(&self) -> String {
        let id = self.controller_id;
        let voters = if self.has_voters_in_log {
            "log"
        } else {
            "static"
        };
        let stage = STAGES.iter().find(|(stage, _)| *stage == self.stage);
        let stage = stage.map_or("", |(_, name)| name);
        format!(
            "# Written by kraftd adopt. Do not change or delete this file.\ncontroller.id={id}\nvoters={voters}\nstage={stage}\n"
        )
    }

    /// Returns the directory of the controller, given the node's `metadata.log.dir`.
    pub fn controller_dir(&self, dir: &Path) -> PathBuf {
        dir.join(format!("{DIR_PREFIX}{}", self.controller_id))
    }

    /// Finds the controller's log in a copy of an adopted node that lacks the note.
    pub(super) fn log_without_note(dir: &Path) -> Option<PathBuf> {
        files::list(dir).into_iter().find_map(|folder| {
            let id = folder.file_name()?.to_str()?.strip_prefix(DIR_PREFIX)?;
            Some(folder.join(NAME)).filter(|log| id.parse::<u32>().is_ok() && log.is_dir())
        })
    }

    /// Returns by how much the id of the controller is above its old one.
    pub fn id_offset(&self, own: NodeId) -> i32 {
        self.controller_id.0 - own.0
    }

    /// Returns the new id of a static voter, given the old id of this one.
    pub fn renamed(&self, voter: NodeId, own: NodeId) -> NodeId {
        NodeId(voter.0.saturating_add(self.id_offset(own)))
    }

    /// Returns whether the node has lost the directory of its controller, given its `metadata.log.dir`.
    pub fn has_lost_controller(&self, dir: &Path) -> bool {
        self.stage == Stage::Adopted
            && matches!(meta_properties::read(&self.controller_dir(dir)), Ok(None))
    }

    /// Fails if the node must not start, because a command was interrupted or the controller is lost.
    pub fn check_finished(&self, dir: &Path, file: &Path) -> Result<(), LogError> {
        let file = shell_word(file.display());
        Err(LogError::Refused(match self.stage {
            Stage::Adopted if self.has_lost_controller(dir) => format!(
                "the controller's directory {} is missing or not formatted. If other voters have a leader, run `kraftd adopt {file}`. \
                 Otherwise run `kraftd recover {file}` with the logs of other nodes, or with a backup",
                self.controller_dir(dir).display()
            ),
            Stage::Adopted => return Ok(()),
            Stage::Adopting => format!(
                "`kraftd adopt {file}` has not finished. Run it again, with or without --undo"
            ),
            Stage::Returning => format!(
                "`kraftd adopt --undo {file}` has not finished. Run it again, with or without --undo"
            ),
        }))
    }
}

/// Returns the directory of the node, given that of its controller. They differ only if the node is adopted.
pub fn node_dir(controller_dir: &Path) -> &Path {
    let is_node = |dir: &&Path| matches!(Adoption::read(dir), Ok(Some(it)) if it.controller_dir(dir) == controller_dir);
    controller_dir
        .parent()
        .filter(is_node)
        .unwrap_or(controller_dir)
}

/// Returns whether an adoption would give this name to the directory of a controller. This does not read the disk.
pub(crate) fn is_controller_dir(dir: &Path, id: NodeId) -> bool {
    id.0 > 0 && dir.ends_with(format!("{DIR_PREFIX}{id}"))
}

/// Fails if a node's `metadata.log.dir` has the log of an adopted controller. Call this if it has no note.
pub fn refuse_log_without_note(dir: &Path) -> Result<(), LogError> {
    let Some(log) = Adoption::log_without_note(dir) else {
        return Ok(());
    };
    let owner = log.parent().and_then(|it| meta_properties::read(it).ok()?);
    let adoption = Adoption {
        controller_id: owner.map_or(NodeId::NONE, |it| it.node_id),
        has_voters_in_log: Survivor::read(&log).is_ok_and(|it| it.voters.is_some()),
        stage: Stage::Adopted,
    };
    let text = adoption.text();
    let (_comment, lines) = text.split_once('\n').unwrap_or_default();
    Err(LogError::Refused(format!(
        "{} is the log of an adopted node, but {} is missing. Create that file with these lines:\n{}",
        log.display(),
        dir.join(NOTE).display(),
        lines.trim_end()
    )))
}

/// Fails if the log in a node's `metadata.log.dir` cannot be moved to a controller's directory.
pub fn check_movable(dir: &Path) -> Result<(), LogError> {
    let log = dir.join(NAME);
    let shown = log.display();
    if log.join(ENGINE_NAME).is_dir() && !is_unused(&log) {
        return Err(LogError::Refused(format!(
            "{shown} is a log of kraftd, so there is nothing to adopt. Start the node"
        )));
    }
    if fs::read_link(&log).is_ok_and(|target| target.is_relative()) && !is_link(&log) {
        return Err(LogError::Refused(format!(
            "{shown} is a relative link, which would point elsewhere after its move. Replace it with an absolute one"
        )));
    }
    // Not every file system can do this. A broker ignores files that it does not know.
    let temporary = || NamedTempFile::new_in(dir).map_err(LogError::io("cannot write to", dir));
    exchange(temporary()?.path(), temporary()?.path())
}

/// Whether kraftd has run a static voter on this log, but has never got a record.
fn is_unused(log: &Path) -> bool {
    directory::summary(log).is_some_and(|it| !it.has_records)
        && snapshot_file::first_voters(log).is_ok_and(|it| it.is_empty())
        && Survivor::read(log).is_ok_and(|it| !it.has_records())
}

/// Creates the link in an adopted node's `metadata.log.dir` again if it is missing. People delete a link to nowhere,
/// and some ways to copy a directory skip it.
pub fn restore_link(dir: &Path) -> Result<(), LogError> {
    let link = dir.join(NAME);
    if is_link(&link) {
        return Ok(());
    }
    if link.symlink_metadata().is_ok() {
        return Err(LogError::Refused(format!(
            "{} must be a link to nowhere, because the controller of this adopted node has the metadata log. Java has probably \
             run here with an empty log. Move that one out of the directory",
            link.display()
        )));
    }
    symlink(NOWHERE, &link).map_err(LogError::io("cannot create", &link))?;
    durable::sync_directory(dir)
}

/// Whether this is the link to nowhere.
fn is_link(path: &Path) -> bool {
    fs::read_link(path).is_ok_and(|target| target == Path::new(NOWHERE))
}

/// The steps that move the log of a stopped node to its controller, or back. The node's directory stays locked
/// meanwhile.
pub struct Handover {
    dir: PathBuf,
    /// The identity of the node, and of its broker.
    node: MetaProperties,
    adoption: Adoption,
    /// The old ids of the static voters.
    voters: Vec<NodeId>,
    _lock: Lock,
}

impl Handover {
    /// `dir` is the node's `metadata.log.dir`. Fails if both places have a log.
    pub fn lock(
        dir: &Path,
        node: MetaProperties,
        adoption: Adoption,
        voters: Vec<NodeId>,
    ) -> Result<Handover, LogError> {
        let _lock = directory::lock(dir)?;
        let controller_dir = adoption.controller_dir(dir);
        if directory::is_in_use(&controller_dir)? {
            return Err(directory::in_use(&controller_dir));
        }
        // A process that was killed may have renamed or deleted files without syncing that.
        for dir in [&controller_dir, dir]
            .into_iter()
            .filter(|dir| dir.exists())
        {
            durable::sync_directory(dir)?;
        }
        let handover = Handover {
            dir: dir.to_owned(),
            node,
            adoption,
            voters,
            _lock,
        };
        if handover.is_moved() {
            restore_link(dir)?;
        }
        Ok(handover)
    }

    pub fn controller_dir(&self) -> PathBuf {
        self.adoption.controller_dir(&self.dir)
    }

    /// Fails if the log was moved, and is gone. Java would vote with an empty one.
    pub fn refuse_lost_log(&self) -> Result<(), LogError> {
        if self.is_moved() || !is_link(&self.dir.join(NAME)) {
            return Ok(());
        }
        Err(LogError::Refused(format!(
            "the metadata log {} is missing. Restore it, or let the node catch up under kraftd first",
            self.controller_dir().join(NAME).display()
        )))
    }

    /// Whether the log is in the controller's directory.
    pub fn is_moved(&self) -> bool {
        let log = self.controller_dir().join(NAME);
        log.symlink_metadata().is_ok() && !is_link(&log)
    }

    /// Returns the voter that the controller's directory now belongs to, if it has the log.
    pub fn owner(&self) -> Result<Option<ReplicaKey>, LogError> {
        let found = meta_properties::read(&self.controller_dir())?;
        Ok(found.filter(|_| self.is_moved()).map(|it| ReplicaKey {
            id: it.node_id,
            directory_id: it.directory_id.unwrap_or_default(),
        }))
    }

    /// Notes that an adoption or a return has begun. This must precede each change of the voters.
    pub fn begin(&mut self, stage: Stage) -> Result<(), LogError> {
        if self.adoption.stage == Stage::Returning && !self.is_moved() {
            // An interrupted return may have deleted a part of it.
            self.delete_controller_dir()?;
        }
        self.note(stage)
    }

    /// Moves the log into the controller's directory, and makes it that of the new id. A node without a log gets an
    /// empty one.
    pub fn take(&mut self) -> Result<(), LogError> {
        self.begin(Stage::Adopting)?;
        let (controller_dir, log) = (self.controller_dir(), self.dir.join(NAME));
        if !self.is_moved() {
            if is_link(&log) {
                fs::remove_file(&log).map_err(LogError::io("cannot delete", &log))?;
            } else if is_unused(&log) {
                // A crash must not leave a part of it here.
                if !controller_dir.exists() {
                    durable::create_directory(&controller_dir)?;
                }
                let unused = controller_dir.join(format!("{NAME}.unused"));
                fs::rename(&log, &unused).map_err(LogError::io("cannot rename", &log))?;
                durable::delete(&unused)?;
            }
            for dir in [&controller_dir, &log]
                .into_iter()
                .filter(|dir| !dir.exists())
            {
                durable::create_directory(dir)?;
            }
            // A new cluster needs these records, and no other does.
            if let Ok(Some(records)) = bootstrap::read(&self.dir) {
                bootstrap::write(&controller_dir, &records, 0)?;
            }
            let link = controller_dir.join(NAME);
            if !is_link(&link) {
                symlink(NOWHERE, &link).map_err(LogError::io("cannot create", &link))?;
            }
            self.change_places(&log)?;
        }
        let controller = MetaProperties {
            node_id: self.adoption.controller_id,
            directory_id: Some(meta_properties::random_uuid()),
            ..self.node.clone()
        };
        self.rename(&controller, self.new_ids())
    }

    /// Gives the broker a copy of the [taken](Handover::take) log in this directory, unless it has one. With an empty
    /// log, it could act on an old snapshot of a Java leader, and drop its newer partitions.
    pub fn copy_for_broker(&self, dir: &Path) -> Result<(), LogError> {
        let (log, partial) = (
            self.controller_dir().join(NAME),
            dir.with_extension("partial"),
        );
        if dir.exists() || !kafka::is_java_log(&log)? {
            return Ok(());
        }
        let copy = partial.join(NAME);
        durable::delete(&partial)?;
        [&partial, &copy]
            .into_iter()
            .try_for_each(|it| durable::create_directory(it))?;
        for entry in fs::read_dir(&log).map_err(LogError::io("cannot list", &log))? {
            let name = entry
                .map_err(LogError::io("cannot list", &log))?
                .file_name();
            let file = log.join(&name);
            if file.is_file() && name != state_files::QUORUM_STATE {
                fs::copy(&file, copy.join(name)).map_err(LogError::io("cannot copy", &file))?;
            }
        }
        durable::sync_files(&copy)?;
        let directory_id = Some(meta_properties::random_uuid());
        meta_properties::write(
            &partial,
            &MetaProperties {
                directory_id,
                ..self.node.clone()
            },
        )?;
        fs::rename(&partial, dir).map_err(LogError::io("cannot rename", &partial))?;
        durable::sync_directory(&self.controller_dir())
    }

    /// Lets kraftd start the node.
    pub fn finish_adoption(mut self) -> Result<(), LogError> {
        self.note(Stage::Adopted)
    }

    /// Gives the log Java's format, unless it has that.
    pub fn export(&self) -> Result<(), LogError> {
        let dir = self.controller_dir();
        let is_only_voter = self.voters.len() == 1 && !self.adoption.has_voters_in_log;
        match self.owner()? {
            Some(owner) if dir.join(NAME).join(ENGINE_NAME).is_dir() => {
                kafka::export(&dir, owner.id, owner.directory_id, is_only_voter).map(drop)
            }
            _ => Ok(()),
        }
    }

    /// Makes the log that of the old id again. It stays in the controller's directory.
    pub fn restore_id(&mut self) -> Result<(), LogError> {
        self.begin(Stage::Returning)?;
        let old_ids = self.new_ids().into_iter().map(|(old, new)| (new, old));
        self.rename(&self.node, old_ids.collect())
    }

    /// Puts the log back where Java expects it, and deletes all that kraftd has added.
    pub fn finish_return(mut self) -> Result<(), LogError> {
        self.note(Stage::Returning)?;
        let (controller_dir, note) = (self.controller_dir(), self.dir.join(NOTE));
        if self.is_moved() {
            self.export()?;
            self.change_places(&controller_dir.join(NAME))?;
        }
        self.delete_controller_dir()?;
        fs::remove_file(&note).map_err(LogError::io("cannot delete", &note))?;
        durable::sync_directory(&self.dir)
    }

    /// Leaves a plain broker, with its own metadata log from `broker_dir`. This deletes the log of the controller,
    /// which must not be a voter any more.
    pub fn keep_only_broker(mut self, broker_dir: &Path) -> Result<(), LogError> {
        self.note(Stage::Returning)?;
        if self.is_moved() {
            durable::delete(&self.controller_dir().join(NAME))?;
            durable::sync_directory(&self.controller_dir())?;
        }
        let (link, log) = (self.dir.join(NAME), broker_dir.join(NAME));
        if is_link(&link) {
            fs::remove_file(&link).map_err(LogError::io("cannot delete", &link))?;
        }
        if log.is_dir() {
            fs::rename(&log, &link).map_err(LogError::io("cannot rename", &log))?;
            durable::sync_directory(&self.dir)?;
        }
        self.finish_return()
    }

    fn delete_controller_dir(&self) -> Result<(), LogError> {
        durable::delete(&self.controller_dir())?;
        durable::sync_directory(&self.dir)
    }

    fn note(&mut self, stage: Stage) -> Result<(), LogError> {
        self.adoption.stage = stage;
        let (temporary, text) = (self.dir.join(format!("{NOTE}.tmp")), self.adoption.text());
        let written = durable::write(&temporary, &self.dir.join(NOTE), EVERYONE, |file| {
            file.write_all(text.as_bytes())
        });
        written.map(drop)
    }

    /// Exchanges the link and the log, which is now at `log`.
    fn change_places(&self, log: &Path) -> Result<(), LogError> {
        let controller_dir = self.controller_dir();
        let sync_both = || {
            [&controller_dir, &self.dir]
                .into_iter()
                .try_for_each(|dir| durable::sync_directory(dir))
        };
        durable::sync_files(log)?;
        sync_both()?;
        exchange(&controller_dir.join(NAME), &self.dir.join(NAME))?;
        sync_both()
    }

    /// Returns the old and the new id of each static voter. No id is both.
    fn new_ids(&self) -> Vec<(NodeId, NodeId)> {
        let pair = |old: &NodeId| (*old, self.adoption.renamed(*old, self.node.node_id));
        self.voters.iter().map(pair).collect()
    }

    /// Gives the controller's directory another identity. Static voters are all renamed, so the vote and the leader
    /// stay, under their other ids. With the voters in the log, this is a new replica, which has never voted.
    fn rename(
        &self,
        identity: &MetaProperties,
        ids: Vec<(NodeId, NodeId)>,
    ) -> Result<(), LogError> {
        let (dir, is_dynamic) = (self.controller_dir(), self.adoption.has_voters_in_log);
        let is_renamed = self
            .owner()?
            .is_some_and(|owner| owner.id == identity.node_id);
        // The opposite command may have changed only the vote. kraftd has not run since then.
        if is_renamed && (is_dynamic || !kafka::is_java_log(&dir.join(NAME))?) {
            return Ok(());
        }
        self.export()?;
        let other = |id: NodeId| {
            ids.iter()
                .find(|(from, _)| *from == id)
                .map_or(id, |(_, to)| *to)
        };
        state_files::change_quorum_state(&dir.join(NAME), is_dynamic, |state| QuorumState {
            voted: state.voted.filter(|_| !is_dynamic).map(|voted| ReplicaKey {
                id: other(voted.id),
                ..voted
            }),
            leader: state.leader.filter(|_| !is_dynamic).map(other),
            ..state
        })?;
        if is_renamed {
            Ok(())
        } else {
            meta_properties::write(&dir, identity)
        }
    }
}
