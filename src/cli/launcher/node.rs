//! The node that the launcher was called for: whether kraftd can take it over, and the way back.

use std::{
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

use kraftd::{
    adopt::{at_start, lone_broker},
    config::{Config, Environment, Identity, JavaCommand, JavaOptions, RealJava, values::Values},
    console,
    failure::{Outcome, fail},
    log::{LogError, directory, kafka, lost_majority::Survivor, meta_properties},
    machine::ServerArguments,
    server::{self, signals::Startup},
    supervisor::{
        combined,
        java_kafka::JavaKafka,
        other_voters::{self, Others},
        stored_node::{NodeKind, StoredNode},
    },
};
use rustix::process::geteuid;
use tracing::{info, warn};

use super::switch::{SWITCH, installed_script};
use crate::cli::{
    self,
    server::{Setup, logging::Logging},
    storage::export,
};

/// Older controllers cannot be voters beside kraftd.
const OLDEST_PEER: (u32, u32) = (3, 9);

/// The roles and the directories of a node. kraftd may refuse the rest of its file.
pub struct LaunchedNode {
    pub java: JavaCommand,
    pub file: PathBuf,
    overrides: Vec<String>,
    pub is_broker: bool,
    is_controller: bool,
    /// Its `metadata.log.dir`.
    dir: PathBuf,
    log_dirs: Vec<PathBuf>,
}

impl LaunchedNode {
    pub fn read(java: JavaCommand, file: PathBuf, overrides: Vec<String>) -> Option<LaunchedNode> {
        // Java could not read a pipe a second time.
        if !file.is_file() {
            return None;
        }
        let environment = Environment::of_process().without_keys();
        let mut values = Values::read(&file, &overrides, &environment).ok()?;
        let keys = ["process.roles", "metadata.log.dir", values.log_dirs_key()];
        if keys
            .iter()
            .any(|key| values.text(key).is_some_and(|it| it.contains("${")))
        {
            values = Values::load_available(&file, &overrides, &environment).unwrap_or(values);
        }
        let (roles, dir) = (
            values.list("process.roles").ok()?,
            values.metadata_log_dir()?,
        );
        let is = |role: &str| roles.iter().any(|it| it == role);
        Some(LaunchedNode {
            java,
            file,
            overrides,
            is_broker: is("broker"),
            is_controller: is("controller"),
            dir,
            log_dirs: values.log_dirs().unwrap_or_default(),
        })
    }

    /// Reads the directories each time, because a predecessor and the launcher's own steps change them.
    pub fn stored(&self) -> Result<StoredNode, LogError> {
        StoredNode::read(self.is_broker, &self.dir, &self.log_dirs)
    }

    /// Whether this is a broker that kraftd has nothing to do with.
    pub fn is_plain_broker(&self) -> bool {
        !self.is_controller && self.stored().is_ok_and(|it| it.second_id().is_none())
    }

    /// Lets only the owner read the metadata that a plain broker copies.
    pub fn restrict_broker(&self) {
        directory::restrict_broker(&self.dir, &self.log_dirs);
    }

    /// Whether Java cannot run the node before kraftd has given it back.
    pub fn is_taken(&self) -> bool {
        self.stored().map_or(true, |it| it.is_taken())
    }

    /// Whether kraftd can run the node as it is. Neither program can in the middle of an adoption.
    pub fn is_kraftds(&self) -> bool {
        self.stored().is_ok_and(|it| match it.adoption() {
            Some(adoption) => adoption.check_finished(&self.dir, &self.file).is_ok(),
            None => it.is_taken(),
        })
    }

    /// Whether `KRAFTD=off` could give the node to Java. A blank one is about to be taken over.
    pub fn can_return(&self) -> bool {
        self.stored().is_ok_and(|it| match it.kind {
            NodeKind::OwnBroker(_) => false,
            NodeKind::Adopted(_) => it.has_records(),
            NodeKind::Blank | NodeKind::Java | NodeKind::Controller => true,
        })
    }

    /// Fails if Java would found an empty cluster beside the node's partitions. It has no such check of its own.
    pub fn refuse_founding(&self) -> Outcome {
        let (stored, Ok(node)) = (self.stored()?, self.identity()) else {
            return Ok(());
        };
        Ok(other_voters::refuse_founding(&stored, &node, None, true)?)
    }

    /// Whether a blank node with both roles needs no step of the launcher, because [`Self::serve`] makes it what the
    /// other voters are. If they do not say, installed scripts give it a broker of its own. `ask` gets their answer.
    pub fn follows_others(&self, ask: fn(&Identity) -> Others) -> bool {
        self.others(ask).is_some_and(|others| match others {
            Others::Adopted { id_offset } => id_offset.is_some(),
            Others::OwnBrokers => true,
            Others::Java => false,
            Others::Unknown => installed_script().is_some(),
        })
    }

    /// Whether Java has run this node, or runs the others of a blank one with both roles.
    pub fn is_of_java_cluster(&self) -> bool {
        self.stored().is_ok_and(|it| it.kind == NodeKind::Java)
            || self.others(Others::ask) == Some(Others::Java)
    }

    /// Returns `None` unless this is a blank node with both roles.
    fn others(&self, ask: fn(&Identity) -> Others) -> Option<Others> {
        let is_undecided = self.is_broker && self.stored().is_ok_and(|it| it.is_undecided());
        is_undecided.then(|| self.identity().map_or(Others::Unknown, |it| ask(&it)))
    }

    /// Returns a warning if this node has one role, and lists the voters under the ids from before their adoption.
    pub fn old_ids(&self) -> Option<String> {
        // Strimzi's nodes are never adopted.
        if Environment::of_process().is_of_strimzi()
            || combined::is_generated_for_broker(&self.file)
        {
            return None;
        }
        other_voters::old_ids(&self.identity().ok()?)
    }

    fn identity(&self) -> Outcome<Identity> {
        Ok(Identity::load_available(&self.file, &self.overrides)?)
    }

    pub fn has_java_log(&self) -> bool {
        kafka::is_java_log(&self.dir.join(directory::NAME)).unwrap_or_default()
    }

    /// Whether root would create files that the user of the node cannot open. Some scripts format as root.
    pub fn would_lock_out_owner(&self) -> bool {
        let existing = self.dir.ancestors().find_map(|it| it.metadata().ok());
        geteuid().is_root() && existing.is_some_and(|it| it.uid() != 0)
    }

    /// Fails if the node has no log, although kraftd has run the same node in `other`.
    pub fn refuse_log_in(&self, other: &Path) -> Outcome {
        let owner = |dir| {
            meta_properties::read(dir)
                .ok()
                .flatten()
                .map(|it| (it.cluster_id, it.node_id))
        };
        let is_new = !self.is_taken() && !self.has_java_log();
        if is_new
            && kafka::is_kraftd_log(&other.join(directory::NAME))
            && owner(other) == owner(&self.dir)
        {
            let (dir, other) = (self.dir.display(), other.display());
            return fail!(
                "{dir} has no metadata log, but {other} has the log of this node. Set KAFKA_LOG_DIRS={other}"
            );
        }
        Ok(())
    }

    /// Fails if kraftd cannot run a node with this file and in these surroundings.
    pub fn setup(&self) -> Outcome<Setup> {
        if self.is_broker && Environment::of_process().is_of_strimzi() {
            return fail!(
                "it has both roles. Strimzi would see other settings in its broker, and restart the pod again and again. \
                        Give the controllers a node pool of their own"
            );
        }
        let options = JavaOptions::of(&Environment::of_process());
        options.check_complete().map_err(|it| it.on_one_line())?;
        let kafka = JavaKafka::of_command(self.java.clone())?;
        if kafka.is_confluent_server() {
            return fail!("{kafka}. That is Confluent Server, whose metadata kraftd does not know");
        }
        Logging::from_env()?;
        Ok(Setup::load(&self.file, &self.overrides, None)?)
    }

    /// Fails if a controller without a broker should stay with Java. Changes nothing.
    pub fn check_controller(&self, config: &Config) -> Outcome {
        server::check(config)?;
        let log = Survivor::read(&self.dir)?;
        kafka::refuse_unknown_version(&self.dir, &log)?;
        if !log.has_records() {
            return Ok(());
        }
        let kafka = JavaKafka::of_command(self.java.clone())?;
        if kafka.is_older_than(OLDEST_PEER) {
            let (major, minor) = OLDEST_PEER;
            return fail!(
                "{kafka}. Upgrade the controllers to Kafka {major}.{minor} or later first"
            );
        }
        // kraftd would not vote with this log. If all voters were like this, they would elect no leader.
        log.loss.map_or(Ok(()), |loss| {
            fail!(
                "{loss}. Restart the node when it has caught up. If a script deletes \
                 quorum-state, skip that once"
            )
        })
    }

    /// Logs the decision for kraftd.
    pub fn announce(&self) {
        if !self.is_controller {
            return;
        }
        let broker = if self.is_broker {
            " Java runs its broker."
        } else {
            ""
        };
        let way_back = match self.can_return() {
            true => format!(" To go back, start it with {SWITCH}=off"),
            false => String::new(),
        };
        info!(
            "kraftd runs the controller of {} in place of Java.{broker}{way_back}",
            self.file.display()
        );
        console::flush();
    }

    /// Makes the directory kraftd's, unless it is.
    pub fn take(&self) -> Outcome<Setup> {
        let setup = self.setup()?;
        match &setup {
            _ if self.is_kraftds() || self.follows_others(Others::await_answer) => self.announce(),
            Setup::Controller(config) if !self.stored()?.needs_supervisor() => {
                self.check_controller(config)?;
                self.announce();
                if !self.has_java_log() {
                    self.old_ids().inspect(|it| warn!("{it}"));
                }
                server::take_over(config)?;
            }
            Setup::Controller(_) => {
                RealJava::find()?;
                at_start::adopt(&self.file, &self.overrides, || self.announce())?;
            }
            Setup::Broker(_) => self.stored()?.check_startable(&self.file)?,
        }
        Ok(setup)
    }

    /// Fails if [`Self::take`] would, even with the help of the other voters. Otherwise returns what the operator
    /// should know. Changes nothing.
    pub fn rehearse(&self) -> Outcome<Vec<String>> {
        let Setup::Controller(config) = self.setup()? else {
            return Ok(self
                .stored()?
                .check_startable(&self.file)
                .map(|()| Vec::new())?);
        };
        let mut remarks = Vec::from_iter(config.warnings.iter().map(ToString::to_string));
        match self.stored()?.needs_supervisor() {
            true => {
                remarks.extend(at_start::rehearse(&self.file, &self.overrides)?.map(str::to_owned))
            }
            false => self.check_controller(&config)?,
        }
        Ok(remarks)
    }

    pub fn serve(&self, setup: Setup, startup: Startup) -> Outcome {
        cli::server::serve(&self.arguments(false), &self.file, setup, startup)
    }

    /// Fails if [`Self::serve`] would.
    pub fn check(&self) -> Outcome {
        cli::server::check(&self.arguments(true), &self.file, &self.setup()?)
    }

    fn arguments(&self, check: bool) -> ServerArguments {
        ServerArguments {
            overrides: self.overrides.clone(),
            check,
            ..Default::default()
        }
    }

    /// Makes the directory Java's, unless it is.
    pub fn give_back(&self) -> Outcome {
        let announce = || {
            info!(
                "{SWITCH}=off: Java runs the node of {}",
                self.file.display()
            );
            console::flush();
        };
        let stored = self.stored()?;
        if stored.is_taken() {
            RealJava::find()?;
            JavaKafka::of_command(self.java.clone())?.check_cluster(&self.dir)?;
        }
        match stored.kind {
            NodeKind::Blank | NodeKind::Java => announce(),
            NodeKind::Adopted(_) if self.is_controller => {
                at_start::undo(&self.file, &self.overrides, announce)?
            }
            NodeKind::Adopted(adoption) => {
                let broker = self.identity()?;
                lone_broker::check(&broker, adoption)?;
                lone_broker::give_back(&broker, adoption)?;
                announce();
                self.old_ids().inspect(|it| warn!("{it}"));
            }
            NodeKind::OwnBroker(id) => {
                return fail!(
                    "its broker has the id {id} and directories of its own, so Java cannot run it from this file. To run it on \
                     Java as two nodes, see `kraftd split`"
                );
            }
            NodeKind::Controller => {
                let report = export::convert(&self.identity()?)?;
                announce();
                info!("{}", report.summary);
                report.manual_step.inspect(|it| warn!("{it}"));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_node_does_not_start_empty_beside_its_log() {
        let [new, old, foreign] = [1, 1, 2].map(|id| {
            let dir = tempfile::tempdir().expect("a folder");
            fs::write(
                meta_properties::path(dir.path()),
                format!("version=1\ncluster.id=a\nnode.id={id}"),
            )
            .expect("writes");
            dir
        });
        for dir in [&old, &foreign] {
            fs::create_dir_all(
                dir.path()
                    .join("__cluster_metadata-0/00000000000000000000.log"),
            )
            .expect("creates");
        }
        let starts = |(dir, other): (&tempfile::TempDir, &tempfile::TempDir)| {
            let java = JavaCommand {
                options: Vec::new(),
            };
            let node = LaunchedNode {
                java,
                file: PathBuf::new(),
                overrides: Vec::new(),
                is_broker: false,
                is_controller: true,
                dir: dir.path().to_owned(),
                log_dirs: Vec::new(),
            };
            node.refuse_log_in(other.path()).is_ok()
        };
        assert_eq!(
            [(&new, &old), (&old, &old), (&new, &foreign)].map(starts),
            [false, true, true]
        );
    }
}
