//! Real Kafka on this machine: downloads the jars of a release.

use std::{
    fs,
    path::PathBuf,
    process::{Command, Output},
};

use kraftd::protocol::{features::MetadataVersion, program::KAFKA_RELEASE};

use crate::{
    limit::RunInTime,
    process::{new_command, run_to_end},
    repository,
};

/// The release that brokers, tools and the oracle run, unless a test says otherwise.
pub const RELEASE: &str = KAFKA_RELEASE;

/// The metadata.version of that release.
pub const NEWEST_VERSION: &str = MetadataVersion::LATEST_PRODUCTION
    .name()
    .expect("a known level");

/// JVM options that keep the JVM's own messages out of the standard output of the program. Such messages are about
/// memory, or about files that several JVMs share.
pub const QUIET_JVM: &[&str] = &[
    "-XX:-UsePerfData",
    "-XX:+DisplayVMOutputToStderr",
    "-Xlog:disable",
    "-Xlog:all=warning:stderr",
];

pub const METADATA_SHELL: &str = "org.apache.kafka.shell.MetadataShell";

/// Returns the class path with all jars of a release. The first call makes Maven download them.
pub fn classpath(release: &str) -> String {
    // The tests run no tools of these releases, and some mirrors of Maven Central lack their shell.
    match release.starts_with("2.") || ["4.2.2", "4.3.2"].contains(&release) {
        true => downloaded("broker-jars", release),
        false => downloaded("kafka-jars", release),
    }
}

/// Returns the class path of [`RELEASE`], with Strimzi's plugins after it.
pub fn classpath_with_strimzi() -> String {
    format!(
        "{}:{}",
        classpath(RELEASE),
        downloaded("strimzi-jars", "strimzi")
    )
}

pub fn clojure_classpath() -> String {
    downloaded("clojure-jars", "clojure")
}

/// Returns the jar with the agent of the JMX exporter.
pub fn exporter_jar(release: &str) -> String {
    let name = format!("jmx_prometheus_javaagent-{release}.jar");
    downloaded("exporter-jars", release).replace('*', &name)
}

pub fn jmxfetch_classpath() -> String {
    downloaded("jmxfetch-jars", "jmxfetch")
}

fn downloaded(project: &str, release: &str) -> String {
    let jars = target_dir().join("kafka").join(release);
    if !jars.is_dir() {
        let mut fetch = new_command(repository("scripts/fetch-jars.sh"));
        fetch.args([project, release]);
        run_to_end("the download of the jars", fetch);
    }
    format!("{}/*", jars.display())
}

/// Returns a command that runs `main` in a JVM with the jars of a release.
pub fn jvm(release: &str, options: &[&str], main: &str) -> Command {
    let mut command = new_command("java");
    command.args(QUIET_JVM).args(options);
    command.args(["-cp", &classpath(release), main]);
    command
}

/// Returns the main class behind one of Kafka's scripts, which is named without `.sh`.
pub fn main_class(script: &str, release: &str) -> &'static str {
    // Kafka has moved its tools from Scala to Java one by one.
    match script {
        "kafka-broker-api-versions" if release < "4.0" => "kafka.admin.BrokerApiVersionsCommand",
        "kafka-broker-api-versions" => "org.apache.kafka.tools.BrokerApiVersionsCommand",
        "kafka-cluster" => "org.apache.kafka.tools.ClusterTool",
        "kafka-configs" if release < "4.4" => "kafka.admin.ConfigCommand",
        "kafka-configs" => "org.apache.kafka.tools.ConfigCommand",
        "kafka-console-consumer" if release < "3.8" => "kafka.tools.ConsoleConsumer",
        "kafka-console-consumer" => "org.apache.kafka.tools.consumer.ConsoleConsumer",
        "kafka-console-producer" if release < "4.0" => "kafka.tools.ConsoleProducer",
        "kafka-console-producer" => "org.apache.kafka.tools.ConsoleProducer",
        "kafka-dump-log" if release < "4.2" => "kafka.tools.DumpLogSegments",
        "kafka-dump-log" => "org.apache.kafka.tools.DumpLogSegments",
        "kafka-features" => "org.apache.kafka.tools.FeatureCommand",
        "kafka-metadata-quorum" => "org.apache.kafka.tools.MetadataQuorumCommand",
        "kafka-metadata-shell" => METADATA_SHELL,
        "kafka-server-start" => "kafka.Kafka",
        "kafka-storage" => "kafka.tools.StorageTool",
        "kafka-topics" if release < "3.7" => "kafka.admin.TopicCommand",
        "kafka-topics" => "org.apache.kafka.tools.TopicCommand",
        // The tests run these only in the newest release.
        "kafka-acls" => "org.apache.kafka.tools.AclCommand",
        "kafka-consumer-groups" => "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
        "kafka-delegation-tokens" => "org.apache.kafka.tools.DelegationTokenCommand",
        "kafka-leader-election" => "org.apache.kafka.tools.LeaderElectionCommand",
        "kafka-reassign-partitions" => "org.apache.kafka.tools.reassign.ReassignPartitionsCommand",
        _ => panic!("no script {script}"),
    }
}

/// The folder for builds and downloads.
pub fn target_dir() -> PathBuf {
    repository(&std::env::var("CARGO_TARGET_DIR").unwrap_or_else(|_| "target".to_owned()))
}

/// Runs a program that must be installed. If it is not, the panic message says how to install it.
pub fn run(program: &str, arguments: &[&str]) -> Output {
    new_command(program)
        .args(arguments)
        .output_in_time()
        .unwrap_or_else(|error| {
            panic!(
                "cannot run `{program}`: {error}. The tests against real Kafka need a JDK (17 or \
                 newer) and Maven: run scripts/setup.sh --java"
            )
        })
}

/// Takes a lock that is held while something below `target` is created, because several test processes may need it at
/// once.
pub fn lock(name: &str) -> fs::File {
    let folder = target_dir();
    fs::create_dir_all(&folder).expect("the target folder");
    let file = fs::File::create(folder.join(format!("{name}.lock"))).expect("a lock file");
    file.lock().expect("the lock");
    file
}
