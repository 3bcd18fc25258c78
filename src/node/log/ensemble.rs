//! Checks all directories of a node together: they must belong to one node of one cluster before anything is
//! written to any of them. The rules, their order and their messages are Kafka's (`MetaPropertiesEnsemble.verify`,
//! `KafkaRaftServer.initializeLogDirs`). The messages also say what to do.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use kraftd_protocol::{NodeId, Uuid};
use tracing::{info, warn};

use super::{
    LogError, adopted, directory,
    meta_properties::{self, MetaProperties},
    zookeeper,
};

/// The `meta.properties` of each directory, sorted by path, which is the order in which Kafka checks them.
#[derive(Debug, Default)]
pub struct Ensemble {
    metadata_log_dir: PathBuf,
    pub formatted: BTreeMap<PathBuf, MetaProperties>,
    pub unformatted: BTreeSet<PathBuf>,
    pub unreadable: BTreeMap<PathBuf, LogError>,
}

impl Ensemble {
    /// Reads the files. `dirs` may or may not include `metadata_log_dir`.
    pub fn load(metadata_log_dir: &Path, dirs: &[PathBuf]) -> Ensemble {
        let mut ensemble = Ensemble {
            metadata_log_dir: metadata_log_dir.to_owned(),
            ..Default::default()
        };
        let all = dirs.iter().map(PathBuf::as_path).chain([metadata_log_dir]);
        for dir in all.collect::<BTreeSet<_>>() {
            let dir = dir.to_owned();
            match meta_properties::read(&dir) {
                Ok(Some(properties)) => drop(ensemble.formatted.insert(dir, properties)),
                Ok(None) => drop(ensemble.unformatted.insert(dir)),
                Err(error) => drop(ensemble.unreadable.insert(dir, error)),
            }
        }
        ensemble
    }

    /// Fails if a directory still belongs to ZooKeeper, or to a broker that runs on it.
    pub fn refuse_zookeeper(&self) -> Result<(), LogError> {
        let dirs = self.formatted.keys().chain(self.unreadable.keys());
        zookeeper::refuse(&self.metadata_log_dir, dirs.chain(&self.unformatted))
    }

    /// Fails unless all formatted directories belong to node `node_id` of the same cluster, and have different
    /// directory ids. If `cluster_id` is given, it must be that cluster.
    pub fn verify_identity(
        &self,
        cluster_id: Option<&str>,
        node_id: NodeId,
    ) -> Result<(), LogError> {
        let mut expected = cluster_id;
        let mut owners = BTreeMap::new();
        for (dir, properties) in &self.formatted {
            let file = meta_properties::path(dir);
            let file = file.display();
            let read = properties.cluster_id.as_str();
            let expected = *expected.get_or_insert(read);
            if read != expected {
                return refuse(format!(
                    "Invalid cluster.id in: {file}. Expected {expected}, but read {read}"
                ));
            }
            if properties.node_id != node_id {
                return refuse(format!(
                    "Stored node id {} doesn't match previous node id {node_id} in {file}. If you \
                     moved your data, make sure your configured node id matches. If you intend to \
                     create a new node, you should remove all data in your data directories.\n\
                     hint: if another node uses this directory, delete nothing, and correct log.dirs.",
                    properties.node_id
                ));
            }
            let Some(id) = properties.directory_id else {
                continue;
            };
            if id.is_reserved() {
                return refuse(format!(
                    "Invalid reserved directory ID {id} found in {}. {REFORMAT}",
                    dir.display()
                ));
            }
            if let Some(other) = owners.insert(id, dir) {
                return refuse(format!(
                    "Duplicate directory ID {id} found. It was the ID of {}, but also of {}. One of them is a copy: \
                     move it away, and format an empty directory in its place with --ignore-formatted and the same \
                     cluster id.",
                    other.display(),
                    dir.display()
                ));
            }
        }
        Ok(())
    }

    /// Checks that node `node_id` may start on these directories, and returns the `meta.properties` of its metadata
    /// directory. A data directory that cannot be read does not stop a controller, which does not use it. `joins` says
    /// whether this is a controller of a quorum that keeps its voters in the log.
    pub fn verify(&self, node_id: NodeId, joins: bool) -> Result<MetaProperties, LogError> {
        let (dir, shown) = (&self.metadata_log_dir, self.metadata_log_dir.display());
        self.refuse_zookeeper()?;
        if self.formatted.is_empty() {
            let unreadable = self.unreadable.values().next();
            let why = match (unreadable, directory::refuse_leftovers(dir)) {
                (Some(error), _) => error.to_string(),
                (None, Err(error)) => error.to_string(),
                (None, Ok(())) => {
                    let how = if joins { FORMAT_TO_JOIN } else { FORMAT };
                    format!("{shown} is not formatted: {how}")
                }
            };
            return refuse(format!("No readable meta.properties files found. {why}"));
        }
        self.verify_identity(None, node_id)?;
        if let Some(error) = self.unreadable.get(dir) {
            return refuse(format!(
                "Encountered I/O error in metadata log directory {shown}. Cannot continue. {error}"
            ));
        }
        // An adopted node has only a link in the place of the log.
        let has_log = |it: &&PathBuf| {
            [directory::NAME, adopted::NOTE]
                .iter()
                .any(|name| it.join(name).exists())
        };
        if let Some(other) = self.formatted.keys().filter(|it| *it != dir).find(has_log) {
            return refuse(format!(
                "Found unexpected metadata location in data directory `{}` (the configured metadata directory is \
                 {shown}). If this node has used that log, set metadata.log.dir to its parent directory. If it is a \
                 leftover, move it away.",
                other.join(directory::NAME).display()
            ));
        }
        if let Some(empty) = self.unformatted.first() {
            return refuse(format!(
                "No `meta.properties` found in {} (have you run `kafka-storage.sh` to format the directory?). If a \
                 disk should be mounted there, mount it. If the directory is new, run that command with \
                 --ignore-formatted and the cluster.id of the others, or remove the directory from log.dirs.",
                empty.display()
            ));
        }
        for (dir, error) in &self.unreadable {
            warn!(
                "the data directory {} cannot be read: {error}",
                dir.display()
            );
        }
        let own = self.formatted.get(dir).cloned();
        Ok(own.expect("a directory is formatted, or unformatted, or unreadable"))
    }

    /// Makes all directories those of another cluster.
    pub fn set_cluster_id(&mut self, cluster_id: &str) -> Result<(), LogError> {
        for (dir, properties) in &mut self.formatted {
            cluster_id.clone_into(&mut properties.cluster_id);
            meta_properties::write(dir, properties)?;
        }
        Ok(())
    }

    /// Gives an id to each directory that has none, because it was formatted before Kafka
    /// 3.7. Returns the id of the metadata directory.
    pub fn name_directories(&mut self, mut new_id: impl FnMut() -> Uuid) -> Result<Uuid, LogError> {
        for (dir, properties) in &mut self.formatted {
            if properties.directory_id.is_none() {
                info!("Rewriting {}", meta_properties::path(dir).display());
                properties.directory_id = Some(new_id());
                meta_properties::write(dir, properties)?;
            }
        }
        let own = self.formatted.get(&self.metadata_log_dir);
        let id = own.and_then(|properties| properties.directory_id);
        Ok(id.expect("the metadata directory was verified"))
    }
}

const FORMAT: &str = "run `kraftd storage format -t CLUSTER_ID -c FILE` with the id that all nodes of the cluster \
                      share (`kraftd storage random-uuid` makes a new one).";
const FORMAT_TO_JOIN: &str = "run `kraftd storage format -t CLUSTER_ID -c FILE --no-initial-controllers` with the id that \
                              all nodes of the cluster share. Only the first controller of a new cluster gets --standalone \
                              instead, and a new id (`kraftd storage random-uuid`).";
const REFORMAT: &str = concat!("Move it away, ", replace_directory!(), ".");

fn refuse<T>(why: String) -> Result<T, LogError> {
    Err(LogError::Refused(why))
}
