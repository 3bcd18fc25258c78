//! One controller or broker of a cluster under test: its files, its process, and the commands that run it.

use std::{
    ffi::{OsStr, OsString},
    fs, io,
    net::SocketAddr,
    path::{Path, PathBuf},
    process::{Command, ExitStatus},
    sync::Arc,
    time::Duration,
};

use kraftd::{
    log::meta_properties,
    protocol::{
        ids::{NodeId, Uuid},
        messages::describe_quorum::{self, DescribeQuorumRequest},
    },
    security::sasl::Login,
};
use rustls::ClientConfig;

use super::{Kind, Place, START_TIMEOUT, Settings};
use crate::{
    class_archive,
    client::{self, Client},
    kafka, needs,
    process::{Process, free_port, new_command, run_to_end, tail, wait_for},
};

/// Uses little memory and starts fast, because many of these share two cores.
pub const SMALL_JVM: &[&str] = &["-Xmx256m", "-XX:+UseSerialGC", QUICK_START];
const QUICK_START: &str = "-XX:TieredStopAtLevel=1";

/// Kafka 3.9 logs nothing without a log4j configuration. With this one it logs like newer releases, which need none
/// and ignore it.
pub const LOG4J: &str = "log4j.rootLogger=INFO, out\n\
    log4j.appender.out=org.apache.log4j.ConsoleAppender\n\
    log4j.appender.out.layout=org.apache.log4j.PatternLayout\n\
    log4j.appender.out.layout.ConversionPattern=[%t] %p %c - %m%n\n";

/// A controller or broker, and its process while it runs.
pub struct Node {
    pub id: i32,
    pub port: u16,
    pub kind: Kind,
    pub folder: PathBuf,
    /// Further arguments of the server, after its file.
    pub arguments: Vec<OsString>,
    /// Further variables of the server.
    pub variables: Vec<(&'static str, String)>,
    place: Place,
    host: Option<&'static str>,
    /// Its `KAFKA_OPTS`.
    pub kafka_options: String,
    jvm: &'static [&'static str],
    login: Option<Arc<Login>>,
    /// With what the test connects to this node.
    pub tls: Option<Arc<ClientConfig>>,
    pub(super) process: Option<Process>,
}

impl Node {
    pub(super) fn new(
        cluster: &Path,
        id: i32,
        kind: Kind,
        settings: &Settings,
        jvm: &'static [&'static str],
    ) -> Node {
        let folder = cluster.join(format!("node-{id}"));
        fs::create_dir(&folder).expect("the node's folder");
        Node {
            id,
            port: free_port(),
            kind,
            folder,
            arguments: Vec::new(),
            variables: Vec::new(),
            place: (settings.place)(id),
            host: settings.host,
            kafka_options: settings.kafka_options.clone(),
            jvm,
            login: settings.login.clone(),
            tls: settings.tls.clone(),
            process: None,
        }
    }

    pub fn address(&self) -> SocketAddr {
        (self.place.address, self.port).into()
    }

    /// Returns the address as the files have it.
    pub fn endpoint(&self) -> String {
        self.host.map_or(self.address().to_string(), |host| {
            format!("{host}:{}", self.port)
        })
    }

    /// Its `log.dirs`.
    pub fn data(&self) -> PathBuf {
        self.folder.join("data")
    }

    /// Whether it was started, and not stopped or killed since.
    pub fn is_started(&self) -> bool {
        self.process.is_some()
    }

    pub fn connect(&self) -> io::Result<Client> {
        let mut client = Client::connect_to(self.address(), client::TIMEOUT)?;
        if let Some(config) = &self.tls {
            client = client.secured(config)?;
        }
        if let Some(login) = &self.login {
            client.log_in(login)?;
        }
        Ok(client)
    }

    pub fn log(&self) -> PathBuf {
        self.folder.join("server.log")
    }

    pub fn log_text(&self) -> String {
        String::from_utf8_lossy(&fs::read(self.log()).unwrap_or_default()).into_owned()
    }

    pub fn properties(&self) -> PathBuf {
        self.folder.join("server.properties")
    }

    /// The folder of the metadata log.
    pub fn metadata_folder(&self) -> PathBuf {
        self.folder.join("data/__cluster_metadata-0")
    }

    /// Delays each sync of the running node, until the result is dropped. `strace.log` in its folder lists the syncs.
    #[track_caller]
    pub fn delay_syncs(&mut self, delay: Duration) -> Process {
        let mut strace = needs::strace();
        strace.args(["-f", "--trace=fdatasync"]).args([
            format!("--inject=fdatasync:delay_enter={}", delay.as_micros()),
            format!("--attach={}", self.process().child().id()),
        ]);
        Process::start("strace", strace, &self.folder.join("strace.log"))
    }

    pub fn process(&mut self) -> &mut Process {
        let id = self.id;
        self.process
            .as_mut()
            .unwrap_or_else(|| panic!("node {id} does not run"))
    }

    pub fn write_properties(&self, text: &str) {
        fs::write(self.properties(), text).expect("the node's properties");
    }

    /// Adds a line to the node's file. It wins over an earlier line with the same key.
    pub fn add_property(&self, line: &str) {
        let text = fs::read_to_string(self.properties()).expect("the node's properties");
        self.write_properties(&format!("{text}{line}\n"));
    }

    /// Returns the directory id of a controller.
    pub fn directory_id(&self) -> Uuid {
        let read = meta_properties::read(&self.data()).expect("meta.properties");
        read.and_then(|it| it.directory_id).expect("a directory id")
    }

    /// Formats the node with the tool of its own kind.
    pub fn format(&self, cluster_id: &str, arguments: &[String]) {
        let command = match self.kind {
            Kind::Java(release) => java(
                release,
                &["-XX:TieredStopAtLevel=1"],
                kafka::main_class("kafka-storage", release),
            ),
            Kind::Kraftd => kraftd("storage"),
            Kind::OtherBuild(program) => subcommand(program, "storage"),
        };
        self.format_with(command, cluster_id, arguments);
    }

    pub fn format_with_kraftd(&self, cluster_id: &str, arguments: &[String]) {
        self.format_with(kraftd("storage"), cluster_id, arguments);
    }

    fn format_with(&self, mut command: Command, cluster_id: &str, arguments: &[String]) {
        command.args(["format", "--cluster-id", cluster_id, "--config"]);
        command.arg(self.properties()).args(arguments);
        command.env("KAFKA_OPTS", &self.kafka_options);
        run_to_end(
            &format!("kafka-storage format of node {}", self.id),
            command,
        );
    }

    /// Gives the node an empty, formatted disk. The node must not run.
    pub fn replace_disk(&self, cluster_id: &str) {
        assert!(self.process.is_none(), "node {} runs", self.id);
        for entry in fs::read_dir(self.data()).expect("the disk") {
            let path = entry.expect("a folder entry").path();
            let taken_away = match path.is_dir() {
                true => fs::remove_dir_all(&path),
                false => fs::remove_file(&path),
            };
            taken_away.unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        }
        // With static voters, the option has no effect.
        self.format_with_kraftd(cluster_id, &["--no-initial-controllers".to_owned()]);
    }

    pub fn start(&mut self) {
        assert!(self.process.is_none(), "node {} runs already", self.id);
        let mut command = match self.kind {
            Kind::Java(release) => {
                let log4j = self.folder.join("log4j.properties");
                fs::write(&log4j, LOG4J).expect("the node's log4j.properties");
                let log4j = format!("-Dlog4j.configuration=file:{}", log4j.display());
                let mut options = self.jvm.to_vec();
                options.push(&log4j);
                options.extend(self.kafka_options.split_whitespace());
                java(release, &options, "kafka.Kafka")
            }
            Kind::Kraftd => kraftd("server"),
            Kind::OtherBuild(program) => subcommand(program, "server"),
        };
        command = self.place.enter(command);
        command.arg(self.properties()).current_dir(&self.folder);
        command
            .args(&self.arguments)
            .envs(self.variables.clone())
            .env("KAFKA_OPTS", &self.kafka_options);
        let name = format!("node {}", self.id);
        self.process = Some(Process::start(&name, command, &self.log()));
    }

    /// Kills the process with SIGKILL, if it runs.
    pub fn kill_if_running(&mut self) {
        self.process = None;
    }

    /// Kills the process with SIGKILL.
    pub fn kill(&mut self) {
        self.process().kill();
        self.process = None;
    }

    /// Sends SIGTERM, and waits until the process ends.
    #[track_caller]
    pub fn stop(&mut self, timeout: Duration) -> ExitStatus {
        let status = self.process().terminate(timeout);
        self.process = None;
        status
    }

    /// Waits until the log of a broker contains its startup message `times` times. A broker logs it once it is
    /// unfenced.
    #[track_caller]
    pub fn wait_until_started(&self, times: usize) {
        let what = format!("start {times} of node {}", self.id);
        wait_for(&what, START_TIMEOUT, || {
            let seen = self.log_text().matches("Kafka Server started").count();
            if seen >= times {
                Ok(())
            } else {
                Err(tail(&self.log()))
            }
        });
    }

    /// Returns what this node knows of the quorum, if it leads.
    pub fn leads(&self) -> Option<describe_quorum::ResponsePartitionData> {
        describe_quorum(&mut self.connect().ok()?, NodeId(self.id))
    }
}

/// Returns what the node at the other end knows of the quorum, if it has this id and leads.
pub fn describe_quorum(
    client: &mut Client,
    id: NodeId,
) -> Option<describe_quorum::ResponsePartitionData> {
    let request = DescribeQuorumRequest {
        topics: vec![describe_quorum::RequestTopicData {
            topic_name: "__cluster_metadata".to_owned(),
            partitions: vec![describe_quorum::RequestPartitionData::default()],
            ..Default::default()
        }],
        ..Default::default()
    };
    let answer = client.call(2, request).ok()?;
    let partition = answer
        .topics
        .into_iter()
        .next()?
        .partitions
        .into_iter()
        .next()?;
    (partition.error_code.is_ok() && partition.leader_id == id).then_some(partition)
}

/// Returns a command that runs `main` in a JVM with the jars of the release. If the options make the JVM start quickly,
/// it also uses an archive of Kafka's classes.
pub fn java(release: &str, options: &[&str], main: &str) -> Command {
    let is_quick = options.contains(&QUICK_START);
    let archive = is_quick.then(|| class_archive::option(release)).flatten();
    let mut options = options.to_vec();
    options.extend(archive.as_deref());
    kafka::jvm(release, &options, main)
}

/// Returns a command of this build's program.
pub fn kraftd(name: &str) -> Command {
    subcommand(crate::kraftd(), name)
}

fn subcommand(program: impl AsRef<OsStr>, name: &str) -> Command {
    let mut command = new_command(program);
    command.arg(name);
    command
}
