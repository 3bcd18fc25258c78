//! An installation of Java's Kafka, which runs the broker beside our controller.

use std::{
    env, fs,
    path::{Path, PathBuf},
    process::Command,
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
    #[error(
        "{origin}: {home} is Kafka {version}, whose brokers kraftd does not support. Use Kafka {}.{} or later.",
        OLDEST.0,
        OLDEST.1
    )]
    TooOld {
        origin: &'static str,
        home: PathBuf,
        version: String,
    },
}

pub struct JavaKafka {
    home: PathBuf,
}

impl JavaKafka {
    /// Returns the installation that `--with-java-broker` or else `KAFKA_HOME` names, or `None` if neither is
    /// given.
    pub fn find(named: Option<&Path>) -> Result<Option<JavaKafka>, JavaKafkaError> {
        let Some(home) = named.map(Path::to_owned).or_else(home) else {
            return Ok(None);
        };
        let origin = match named {
            Some(_) => "--with-java-broker",
            None => VARIABLE,
        };
        let Some(version) = version(&home) else {
            return Err(JavaKafkaError::NotKafka { origin, home });
        };
        check_release(origin, &home, &version)?;
        Ok(Some(JavaKafka { home }))
    }

    /// Returns the command that runs a broker with this configuration in the foreground. Kafka's scripts
    /// replace themselves by `java`, so no shell remains.
    pub fn broker(&self, properties: &Path) -> Command {
        let mut command = Command::new(self.home.join("bin/kafka-server-start.sh"));
        command.arg(properties);
        command
    }
}

/// Fails if `KAFKA_HOME` names a release whose brokers are not supported.
pub fn check_home() -> Result<(), JavaKafkaError> {
    let Some(home) = home() else { return Ok(()) };
    version(&home).map_or(Ok(()), |version| check_release(VARIABLE, &home, &version))
}

fn home() -> Option<PathBuf> {
    let home = env::var_os(VARIABLE).filter(|home| !home.is_empty());
    home.map(PathBuf::from)
}

fn check_release(origin: &'static str, home: &Path, version: &str) -> Result<(), JavaKafkaError> {
    let mut numbers = version.split('.').map(|number| number.parse().ok());
    match (numbers.next().flatten(), numbers.next().flatten()) {
        (Some(major), Some(minor)) if (major, minor) < OLDEST => Err(JavaKafkaError::TooOld {
            origin,
            home: home.to_owned(),
            version: version.to_owned(),
        }),
        _ => Ok(()),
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
