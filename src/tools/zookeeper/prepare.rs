//! Gives the import to a stopped node, or takes it back. [`kraftd_node::log::zookeeper`] has the steps on a broker's
//! disks.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use kraftd_base::words::{joined, shell_word};
use kraftd_metadata::restore::Plan;
use kraftd_node::{
    client::{connection::Connector, probe},
    config::Identity,
    installation,
    log::{
        adopted::{Adoption, Stage},
        directory,
        ensemble::Ensemble,
        kafka::{self, segments},
        lost_majority::Survivor,
        meta_properties::{self, MetaProperties},
        snapshot_file,
        zookeeper::{Directories, Format, Note, Preparation},
    },
};
use kraftd_protocol::{NodeId, Uuid};

use super::{
    Findings, Kind, deleted_records, folders,
    new_files::{self, Roles},
};
use crate::{
    failure::{Outcome, fail},
    machine::{advice_for_owner, now_ms},
    recover::{Situation, carry_out, partitions::stable_state},
    supervisor::layout::BROKER_DIR,
};

const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// A stopped node with its new file.
pub struct StoppedNode<'a> {
    file: &'a Path,
    identity: &'a Identity,
    adoption: Option<Adoption>,
}

/// What a preparation has done.
#[derive(Default)]
pub struct Prepared {
    /// The offset of the import. All nodes must have the same.
    pub number: i64,
    pub kept_folders: usize,
    pub added_topic_ids: usize,
    /// The file for `kafka-delete-records.sh`, if a failed start would bring deleted messages back.
    pub deleted_records: Option<PathBuf>,
    /// The id of the node's controller, if it has one.
    pub controller_id: Option<NodeId>,
}

impl<'a> StoppedNode<'a> {
    /// Fails if the node is running, or is past the point of no return.
    pub fn open(file: &'a Path, identity: &'a Identity) -> Outcome<StoppedNode<'a>> {
        let (id, dir) = (identity.node_id, &identity.metadata_log_dir);
        if let Some(advice) = identity
            .all_dirs()
            .iter()
            .find_map(|it| advice_for_owner(it))
        {
            return fail!("{advice}.");
        }
        let node = StoppedNode {
            file,
            identity,
            adoption: Adoption::read(dir)?,
        };
        for dir in identity
            .all_dirs()
            .into_iter()
            .chain(node.adoption.map(|it| it.controller_dir(dir)))
        {
            if directory::is_in_use(&dir)? {
                return fail!(
                    "Node {id} is running on {}. Stop it, and wait until it has exited.",
                    dir.display()
                );
            }
        }
        if !node.has_served()? {
            return Ok(node);
        }
        if identity
            .log_dirs
            .iter()
            .any(|it| matches!(Format::of(it), Ok(Format::ZooKeeper { .. })))
        {
            return fail!(
                "Broker {id} has run in KRaft mode without being prepared. Unless you used Kafka's own migration, do not \
                 start it again: it may have set its partitions aside. Follow {}.",
                installation::section("A broker has started unprepared", "ZOOKEEPER.md")
            );
        }
        fail!(
            "Node {id} is past the point of no return: a broker has run in KRaft mode. A return to ZooKeeper or to the \
             import would lose messages. Start the node as it is: `kraftd status` explains its problems. If no broker \
             has started, check that all disks of this node are mounted."
        )
    }

    /// Returns whether a broker may have changed partitions under a KRaft controller.
    fn has_served(&self) -> Outcome<bool> {
        if self.has_broker_read_records()? {
            return Ok(true);
        }
        if Format::of(&self.identity.metadata_log_dir)? == Format::Unfinished {
            return Ok(false);
        }
        // Without its log, nothing shows that a prepared node has not run.
        Ok(self.is_prepared()? && self.has_lost_log()? || self.has_registered_a_broker()?)
    }

    /// A broker reads records of the metadata log before it opens a partition.
    fn has_broker_read_records(&self) -> Outcome<bool> {
        // The broker may have run with other settings than this file has.
        let dirs = self.identity.all_dirs().into_iter();
        for dir in dirs.chain([self.controller_dir().join(BROKER_DIR)]) {
            let log = dir.join(directory::NAME);
            if log.is_dir() && segments::list(&log)?.iter().any(|it| it.bytes > 0) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn is_prepared(&self) -> Outcome<bool> {
        for dir in self.identity.all_dirs() {
            if Note::read(&dir)?.is_some() && matches!(Format::of(&dir)?, Format::Kraft(_)) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns whether the node lacks the log or the snapshot that a preparation has given it.
    fn has_lost_log(&self) -> Outcome<bool> {
        let log = self.controller_dir().join(directory::NAME);
        Ok(match self.adoption {
            Some(it) => it.stage == Stage::Adopted && !log.is_dir(),
            None if self.identity.is_controller => {
                Note::read(&self.identity.metadata_log_dir)?.is_none()
            }
            None => !snapshot_file::list(&log).is_ok_and(|it| !it.is_empty()),
        })
    }

    /// Returns whether the node's controller has topics, and the registration of a broker that has run.
    fn has_registered_a_broker(&self) -> Outcome<bool> {
        let dir = self.controller_dir();
        let is_whole = self.adoption.is_none_or(|it| it.stage == Stage::Adopted);
        if !is_whole || !kafka::is_kraftd_log(&dir.join(directory::NAME)) {
            return Ok(false);
        }
        let state = stable_state(&Survivor::read(&dir)?)?;
        // The registrations in the import have no incarnation id.
        let mut incarnations = state.brokers.iter().map(|(_, it)| it.incarnation_id);
        Ok(state.topics.count() > 0 && incarnations.any(|id| id != Uuid::ZERO))
    }

    fn controller_dir(&self) -> PathBuf {
        let dir = &self.identity.metadata_log_dir;
        self.adoption
            .map_or(dir.clone(), |it| it.controller_dir(dir))
    }

    /// Returns whether the broker was prepared.
    pub fn undo(&self) -> Outcome<bool> {
        let mut dirs = self.identity.all_dirs();
        // A finished preparation has formatted each directory.
        if self.is_prepared()?
            && let Format::Kraft(_) = Format::of(&self.identity.metadata_log_dir)?
            && let Some(dir) = dirs
                .iter()
                .find(|it| matches!(Format::of(it), Ok(Format::None)))
        {
            return fail!(
                "Nothing was changed, because {} has no meta.properties. Mount all disks of the \
                 broker. If that disk is lost or new, take it out of log.dirs.",
                dir.display()
            );
        }
        dirs.retain(|it| it.exists() || *it == self.identity.metadata_log_dir);
        Ok(Directories::lock(dirs)?.undo()?)
    }

    /// Returns `None`, and changes nothing, if `findings` get an obstacle.
    pub fn prepare(
        &self,
        backup: &Path,
        accepts_strays: bool,
        findings: &mut Findings,
    ) -> Outcome<Option<Prepared>> {
        let Identity {
            node_id,
            is_broker,
            is_controller,
            ..
        } = *self.identity;
        let import = backup
            .is_file()
            .then(|| Survivor::read(backup))
            .transpose()?;
        let (import, cluster_id) = import
            .filter(|it| it.is_import)
            .and_then(|it| it.cluster_id.clone().map(|id| (it, id)))
            .ok_or_else(|| {
                format!(
                    "{} is not a file of `kraftd import-zookeeper --output`.",
                    backup.display()
                )
            })?;
        let id_offset = self.check_voters(&import.brokers)?;
        let comes_from_zookeeper = self.check_directories(&cluster_id)?;
        if is_controller && !comes_from_zookeeper {
            self.refuse_running_quorum(&cluster_id)?;
        }
        let mut prepared = Prepared {
            number: import.end.offset.0,
            ..Default::default()
        };
        if is_broker {
            let (dirs, state) = (self.identity.all_dirs(), stable_state(&import)?);
            let folders = folders::examine(&self.identity.log_dirs, node_id, &state, findings)?;
            new_files::check_authorizer(&self.identity.values, &state, findings);
            for folder in folders.strays.iter().filter(|_| !accepts_strays) {
                findings.add(Kind::UnacceptedStrays, folder);
            }
            if findings.obstacles() > 0 {
                return Ok(None);
            }
            let registered = state.brokers.get(node_id);
            let directory_id = registered.and_then(|it| it.prepared_directory());
            Directories::lock(dirs)?.prepare(&Preparation {
                cluster_id: &cluster_id,
                node_id,
                directory_id: self.identity.log_dirs.first().zip(directory_id),
                topic_ids: &folders.without_id,
                snapshot: (!is_controller).then_some((backup, import.end)),
            })?;
            (prepared.kept_folders, prepared.added_topic_ids) =
                (folders.kept.len(), folders.without_id.len());
            // By now, a checkpoint that a failed start has emptied is restored.
            prepared.deleted_records =
                deleted_records::write(backup, self.identity, &state, &folders)?;
        } else {
            self.format(&cluster_id)?;
            // A voter that has run must remember its votes.
            if Survivor::read(&self.identity.metadata_log_dir)
                .is_ok_and(|it| it.start == import.end)
            {
                prepared.controller_id = Some(node_id);
                return Ok(Some(prepared));
            }
        }
        if is_controller {
            let logs = [&import];
            let situation = Situation::new(self.identity, &logs, &import, None);
            let done = carry_out(
                self.file,
                id_offset,
                self.identity,
                &situation,
                Plan::default(),
                now_ms(),
            )?;
            prepared.controller_id = Some(done.controller.node_id);
        }
        Ok(Some(prepared))
    }

    /// Returns by how much the id of the node's controller is above that of its broker, if it has both roles.
    fn check_voters(&self, brokers: &BTreeSet<NodeId>) -> Outcome<Option<i32>> {
        let Identity {
            is_broker,
            is_controller,
            voters,
            ..
        } = self.identity;
        if *is_controller && self.identity.own_voter().is_none() {
            return fail!(
                "List all controllers in controller.quorum.voters, including this one. You can make the quorum \
                 dynamic when it runs."
            );
        }
        let id_offset = new_files::id_offset(voters, brokers)?;
        match (is_broker, is_controller, Roles::of(voters, brokers)) {
            (true, true, _) => Ok(Some(id_offset)),
            (_, _, Roles::Separate) => Ok(None),
            (false, _, Roles::Both) => fail!(
                "A voter in controller.quorum.voters has the id of a broker. Give the controllers other ids than {}.",
                joined(brokers)
            ),
            (true, false, Roles::Both) => fail!(
                "A voter in controller.quorum.voters has the id of a broker. If the voters have both roles, their \
                 controllers get other ids, so this broker needs:\n  controller.quorum.voters={}",
                joined(voters.iter().map(|it| it.raised(id_offset)))
            ),
        }
    }

    /// Fails unless all directories are blank, or belong to this node and this cluster. Returns whether the node has
    /// run on ZooKeeper.
    fn check_directories(&self, cluster_id: &str) -> Outcome<bool> {
        let mut has_run = false;
        for dir in self.identity.all_dirs() {
            let shown = dir.display();
            let is_used = self.identity.is_broker
                && self.adoption.is_none()
                && kafka::is_kraftd_log(&dir.join(directory::NAME));
            let (id, cluster) = match Note::first_format(&dir)? {
                Format::None if !is_used => continue,
                Format::ZooKeeper {
                    broker_id,
                    cluster_id,
                    ..
                } if !is_used => {
                    has_run = true;
                    (broker_id, cluster_id)
                }
                Format::Kraft(it) if !is_used && kafka::partition_of_java(&dir).is_none() => {
                    (it.node_id, Some(it.cluster_id))
                }
                Format::None | Format::ZooKeeper { .. } | Format::Kraft(_) | Format::Unfinished => {
                    return fail!("{shown} has been used in KRaft mode. Check log.dirs.");
                }
            };
            if let Some(other) = cluster.filter(|it| it != cluster_id) {
                return fail!(
                    "{shown} belongs to cluster {}, but the import is of cluster {cluster_id}. Check log.dirs, and \
                     the file of the import.",
                    other.escape_debug()
                );
            }
            if id != self.identity.node_id {
                return fail!(
                    "{shown} belongs to node {id}, but the file has node.id={}. A broker keeps its id, and a controller \
                     needs a directory of its own.",
                    self.identity.node_id
                );
            }
        }
        Ok(has_run)
    }

    /// A voter with an empty disk may have voted before, so it must not count as one that has lost nothing.
    fn refuse_running_quorum(&self, cluster_id: &str) -> Outcome {
        let connector = Connector::of(self.identity, PROBE_TIMEOUT);
        let probes = probe::all_patiently(&self.identity.voters, Some(cluster_id), &connector);
        if probes
            .iter()
            .flatten()
            .any(|it| it.leader.is_some() && !it.is_foreign)
        {
            return fail!(
                "The other controllers already have a leader. If they have the import, this node copies it from them \
                 when it starts. Only format it:\n  {} storage format -t {} -c {}\n\
                 If they lack it, stop them all, and prepare each.",
                installation::program(),
                shell_word(cluster_id),
                shell_word(self.file.display())
            );
        }
        Ok(())
    }

    /// Formats the directories of a controller.
    fn format(&self, cluster_id: &str) -> Outcome {
        let Identity {
            metadata_log_dir,
            log_dirs,
            node_id,
            ..
        } = self.identity;
        for dir in Ensemble::load(metadata_log_dir, log_dirs).unformatted {
            fs::create_dir_all(&dir)
                .map_err(|error| format!("Cannot create {}: {error}.", dir.display()))?;
            let properties = MetaProperties {
                cluster_id: cluster_id.to_owned(),
                node_id: *node_id,
                directory_id: Some(meta_properties::random_uuid()),
            };
            meta_properties::write(&dir, &properties)?;
        }
        Ok(())
    }
}
