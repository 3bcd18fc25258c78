//! An installation of Java's Kafka, which runs the broker beside our controller.

use std::{
    env, fmt, fs,
    path::{Path, PathBuf},
    process::Command,
};

use crate::{
    config::CONTAINER_SWITCH,
    log::{bootstrap, lost_majority::Survivor},
    protocol::features::MetadataVersion,
};

/// The environment variable that names the installation if the command line does not.
const VARIABLE: &str = "KAFKA_HOME";
/// The oldest release whose brokers are supported. In earlier ones, KRaft was a preview.
const OLDEST: (u32, u32) = (3, 3);

/// Why a folder cannot be used. `origin` is the option or the variable that names it.
#[derive(Debug, thiserror::Error)]
pub enum JavaKafkaError {
    #[error(
        "{origin}: {home} is not a Kafka installation: it has no libs/kafka_*.jar. Unpack Kafka and specify its folder."
    )]
    NotKafka { origin: &'static str, home: PathBuf },
    #[error("{0}, whose brokers kraftd does not support. Use Kafka {major}.{minor} or later.", major = OLDEST.0, minor = OLDEST.1)]
    TooOld(JavaKafka),
    #[error(
        "{kafka}, whose broker supports metadata.version {supported} at most, but the cluster in {dir} has {needed}. Nothing \
         was changed. Use the newer Kafka that the cluster needs. If the cluster has no data yet, you can instead delete \
         its directories on all nodes, and format them again with --release-version {supported}."
    )]
    OlderThanCluster {
        kafka: JavaKafka,
        supported: MetadataVersion,
        dir: PathBuf,
        needed: MetadataVersion,
    },
    #[error(
        "{kafka}, whose broker supports metadata.version {supported} at most, but {dir} was formatted for {needed}. Nothing \
         was changed. Use a newer Kafka. If that directory holds no partitions, you can instead delete it, and format it \
         again with --release-version {supported}."
    )]
    OlderThanFormat {
        kafka: JavaKafka,
        supported: MetadataVersion,
        dir: PathBuf,
        needed: MetadataVersion,
    },
}

#[derive(Clone, Debug)]
pub struct JavaKafka {
    /// The option or the variable that names it.
    origin: &'static str,
    home: PathBuf,
    version: String,
}

impl fmt::Display for JavaKafka {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (origin, home, version) = (self.origin, self.home.display(), &self.version);
        write!(f, "{origin}: {home} is Kafka {version}")
    }
}

impl JavaKafka {
    /// Returns the installation that `--with-java-broker` or else `KAFKA_HOME` names, or `None` if neither is
    /// given.
    pub fn find(named: Option<&Path>) -> Result<Option<JavaKafka>, JavaKafkaError> {
        let from_variable = env::var_os(VARIABLE).filter(|home| !home.is_empty());
        match (named, from_variable) {
            (Some(home), _) => JavaKafka::at("--with-java-broker", home.to_owned()).map(Some),
            (None, Some(home)) => JavaKafka::at(VARIABLE, home.into()).map(Some),
            (None, None) => Ok(None),
        }
    }

    /// Returns the usable installation that `KAFKA_HOME` names, or else the one that `kraftd install-scripts` has put this
    /// program into.
    pub fn nearby() -> Option<JavaKafka> {
        let own = || {
            let program = env::current_exe().ok()?;
            JavaKafka::at("kraftd's folder", program.ancestors().nth(2)?.to_owned()).ok()
        };
        JavaKafka::find(None).ok().flatten().or_else(own)
    }

    fn at(origin: &'static str, home: PathBuf) -> Result<JavaKafka, JavaKafkaError> {
        let Some(version) = version(&home) else {
            return Err(JavaKafkaError::NotKafka { origin, home });
        };
        let mut numbers = version.split('.').map(|number| number.parse().ok());
        let release = numbers.next().flatten().zip(numbers.next().flatten());
        let kafka = JavaKafka {
            origin,
            home,
            version,
        };
        match release.is_some_and(|release| release < OLDEST) {
            true => Err(JavaKafkaError::TooOld(kafka)),
            false => Ok(kafka),
        }
    }

    pub fn home(&self) -> &Path {
        &self.home
    }

    /// Returns the highest metadata.version of this release, or `None` if kraftd does not know the release.
    pub fn metadata_version(&self) -> Option<MetadataVersion> {
        MetadataVersion::parse(&self.version, false)
    }

    /// Fails if the broker could not register in the cluster of the controller that has this directory.
    pub fn check_cluster(&self, metadata_log_dir: &Path) -> Result<(), JavaKafkaError> {
        let supported = self.metadata_version();
        let Some(supported) = supported.filter(|it| *it < MetadataVersion::LATEST_PRODUCTION)
        else {
            return Ok(());
        };
        let (kafka, dir) = (self.clone(), metadata_log_dir.to_owned());
        // The controller reports a log that cannot be read.
        let in_log = Survivor::read(&dir)
            .ok()
            .and_then(|log| log.metadata_version);
        match (in_log, bootstrap::metadata_version(&dir)) {
            (Some(needed), _) if needed > supported => Err(JavaKafkaError::OlderThanCluster {
                kafka,
                supported,
                dir,
                needed,
            }),
            (None, Some(needed)) if needed > supported => Err(JavaKafkaError::OlderThanFormat {
                kafka,
                supported,
                dir,
                needed,
            }),
            _ => Ok(()),
        }
    }

    /// Returns the command that runs a broker with this configuration in the foreground. Kafka's scripts
    /// replace themselves by `java`, so no shell remains.
    pub fn broker(&self, properties: &Path) -> Command {
        let mut command = Command::new(self.home.join("bin/kafka-server-start.sh"));
        // That script may be ours, and must not let the variables of a container override the generated file.
        command.arg(properties).env_remove(CONTAINER_SWITCH);
        command
    }
}

/// Returns the release of an installation, for example `4.3.1` if it holds `libs/kafka_2.13-4.3.1.jar`.
fn version(home: &Path) -> Option<String> {
    let files = fs::read_dir(home.join("libs")).ok()?;
    let names = files
        .flatten()
        .filter_map(|file| file.file_name().into_string().ok());
    let mut versions = names.filter_map(|name| {
        let (_scala, version) = name.strip_prefix("kafka_")?.split_once('-')?;
        let version = version.strip_suffix(".jar")?;
        version
            .starts_with(|char: char| char.is_ascii_digit())
            .then(|| version.to_owned())
    });
    versions.next()
}
