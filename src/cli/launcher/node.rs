//! The node that the launcher was called for: whether kraftd can take it over, and the way back.

use std::{
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

use kraftd::{
    adopt::at_start,
    config::{Config, Environment, Identity, JavaCommand, RealJava, values::Values},
    console,
    failure::{Outcome, fail},
    log::{
        adopted::{self, Adoption},
        directory, kafka,
        lost_majority::Survivor,
        meta_properties,
    },
    machine::ServerArguments,
    server::{self, signals::Startup},
    supervisor::java_kafka::JavaKafka,
};
use rustix::process::geteuid;
use tracing::{info, warn};

use super::SWITCH;
use crate::cli::{self, server::logging::Logging, storage::export};

/// Older controllers cannot be voters beside kraftd.
const OLDEST_PEER: (u32, u32) = (3, 9);

/// A node with the controller role. kraftd may refuse the rest of its file.
pub struct Node {
    pub java: JavaCommand,
    pub file: PathBuf,
    overrides: Vec<String>,
    pub is_broker: bool,
    /// Its `metadata.log.dir`.
    dir: PathBuf,
}

impl Node {
    pub fn read(java: JavaCommand, file: PathBuf, overrides: Vec<String>) -> Option<Node> {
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
        is("controller").then(|| Node {
            java,
            file,
            overrides,
            is_broker: is("broker"),
            dir,
        })
    }

    /// Whether Java cannot run the node before kraftd has given it back.
    pub fn is_taken(&self) -> bool {
        self.has_own_log() || self.dir.join(adopted::NOTE).exists()
    }

    /// Whether kraftd can run the node as it is. Neither program can in the middle of an adoption.
    pub fn is_kraftds(&self) -> bool {
        let adoption = Adoption::read(&self.dir).ok().flatten();
        self.has_own_log()
            || adoption.is_some_and(|it| it.check_finished(&self.dir, &self.file).is_ok())
    }

    fn has_own_log(&self) -> bool {
        kafka::is_kraftd_log(&self.dir.join(directory::NAME))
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
    pub fn config(&self) -> Outcome<Config> {
        if self.is_broker && Environment::of_process().is_of_strimzi() {
            return fail!(
                "it has both roles. Strimzi would see other settings in its broker, and restart the pod again and again. \
                        Give the controllers a node pool of their own"
            );
        }
        if let Some(option) = self
            .java
            .options
            .iter()
            .find(|it| it.starts_with('@') || it.starts_with("-XX:VMOptionsFile="))
        {
            return fail!(
                "kraftd does not read {option}, which may have security settings. Put those options into KAFKA_OPTS"
            );
        }
        let kafka = JavaKafka::of_command(self.java.clone())?;
        if kafka.is_confluent_server() {
            return fail!("{kafka}. That is Confluent Server, whose metadata kraftd does not know");
        }
        Logging::from_env()?;
        Ok(Config::load(&self.file, &self.overrides)?)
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
            fail!("{loss}. Restart the node when it has caught up. If a script deletes quorum-state, skip that once")
        })
    }

    /// Logs the decision for kraftd.
    pub fn announce(&self) {
        let broker = if self.is_broker {
            " Java runs its broker."
        } else {
            ""
        };
        info!(
            "kraftd runs the controller of {} in place of Java.{broker} To go back, start it with {SWITCH}=off",
            self.file.display()
        );
        console::flush();
    }

    /// Makes the directory kraftd's, unless it is.
    pub fn take(&self) -> Outcome<Config> {
        let config = self.config()?;
        if self.is_kraftds() {
            self.announce();
        } else if self.is_broker {
            RealJava::find()?;
            at_start::adopt(&self.file, &self.overrides, || self.announce())?;
        } else {
            self.check_controller(&config)?;
            self.announce();
            server::take_over(&config)?;
        }
        Ok(config)
    }

    pub fn serve(&self, config: Config, startup: Startup) -> Outcome {
        let arguments = ServerArguments {
            overrides: self.overrides.clone(),
            ..Default::default()
        };
        cli::server::serve(&arguments, &self.file, config, startup)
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
        if !self.is_taken() {
            announce();
            return Ok(());
        }
        RealJava::find()?;
        if self.is_broker {
            return at_start::undo(&self.file, &self.overrides, announce);
        }
        let report = export::convert(&Identity::load_available(&self.file, &self.overrides)?)?;
        announce();
        info!("{}", report.summary);
        report.manual_step.inspect(|it| warn!("{it}"));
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
            let node = Node {
                java,
                file: PathBuf::new(),
                overrides: Vec::new(),
                is_broker: false,
                dir: dir.path().to_owned(),
            };
            node.refuse_log_in(other.path()).is_ok()
        };
        assert_eq!(
            [(&new, &old), (&old, &old), (&new, &foreign)].map(starts),
            [false, true, true]
        );
    }
}
