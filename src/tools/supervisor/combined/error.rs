//! Why a node with both roles cannot start.

use std::path::PathBuf;

use kraftd_base::words::shell_word;
use kraftd_node::{
    config::ConfigError,
    log::LogError,
    server::{http, listener::BindError},
};

use crate::supervisor::{SupervisorError, java_kafka::JavaKafkaError};

#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// `unusable` is `None` if no installation of Kafka was specified.
    #[error(
        "{file} has process.roles={roles}. kraftd runs the controller of such a node, and needs Java's Kafka for the \
         broker. {}\n\
         Either set KAFKA_HOME to the folder of Kafka 3.3 or later (or add --with-java-broker DIR): the same command \
         then runs both.\n\
         Or run `kraftd split {}` once: it writes controller.properties for kraftd and broker.properties for \
         Java's Kafka.",
        .unusable.as_ref().map_or("No Kafka installation was specified.".to_owned(), ToString::to_string),
        shell_word(.file.display())
    )]
    NoJavaKafka {
        file: PathBuf,
        roles: String,
        unusable: Option<Box<JavaKafkaError>>,
    },
    #[error(
        "{file} has process.roles=broker, so kraftd needs Java's Kafka. Set KAFKA_HOME to its folder, or add \
         --with-java-broker DIR."
    )]
    BrokerWithoutKafka { file: PathBuf },
    #[error("{file}: {source}")]
    Config { file: PathBuf, source: ConfigError },
    /// The text is that of [`crate::supervisor::stored_node::of_java`].
    #[error("{0}")]
    PartitionOfJava(String),
    #[error(
        "Another process is starting this node, or holds a lock on {0} for another reason. Run `lsof {0}` to find it."
    )]
    Locked(PathBuf),
    #[error(
        "{0} A broker that has lost its controllers waits for them for up to five minutes. To kill it, run \
         SIGNAL=KILL kafka-server-stop.sh."
    )]
    BrokerStillRuns(LogError),
    #[error("the broker's listener: {0}")]
    BrokerListener(BindError),
    #[error(transparent)]
    Exporter(#[from] http::BindError),
    #[error(transparent)]
    JavaKafka(#[from] JavaKafkaError),
    #[error(transparent)]
    Log(#[from] LogError),
    #[error(transparent)]
    Supervisor(#[from] SupervisorError),
}
