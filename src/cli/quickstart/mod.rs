//! `kraftd quickstart`: runs three controllers on this machine, to try them out. It uses a single terminal and
//! a single directory. A second run continues where the first one stopped.

mod kafka;

use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use kraftd::{
    client::{connection::Connector, quorum},
    config::{HTTP_LISTENER, Voter},
    console::{self, complain, say},
    failure::{Outcome, exit_with, fail},
    installation,
    log::{directory, meta_properties},
    properties,
    protocol::{NodeId, program::KAFKA_RELEASE},
    server::{
        listener::{self, ReservedPort},
        signals::Startup,
    },
    supervisor::{
        SupervisorError,
        child_process::kraftd_command,
        directory_lock,
        nodes::{Nodes, POLL, Role, supervise},
    },
    words::shell_word,
};

use super::storage;

#[derive(clap::Args)]
pub struct Arguments {
    /// The directory for configuration files, data and logs.
    #[arg(long, default_value = "quickstart-data")]
    dir: PathBuf,
    /// The ports of the three controllers, separated by commas or spaces.
    #[arg(
        long,
        value_delimiter = ',',
        num_args = 1..,
        default_values_t = [9093, 9094, 9095],
        value_name = "PORT,PORT,PORT"
    )]
    ports: Vec<u16>,
    /// Download Kafka with Maven, start a broker, and send a message through it.
    #[arg(long)]
    with_kafka: bool,
    /// The port of the broker.
    #[arg(long, default_value_t = 9092)]
    broker_port: u16,
    /// Exit as soon as a leader is elected and, with --with-kafka, the message has been read back.
    #[arg(long)]
    stop_when_ready: bool,
}

/// How long the controllers may take to elect a leader.
const LEADER_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a controller may take to answer whether it is the leader.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

pub fn run(arguments: &Arguments) -> Outcome {
    if arguments.ports.len() != 3 {
        return fail!("--ports takes three ports, for example --ports 9093,9094,9095");
    }
    let mut all = arguments.ports.clone();
    all.push(arguments.broker_port);
    all.sort_unstable();
    if let Some(pair) = all.windows(2).find(|pair| pair[0] == pair[1]) {
        return fail!(
            "--ports and --broker-port: port {} is specified twice. Each node needs its own port",
            pair[0]
        );
    }
    // A paused terminal must not keep this process from stopping the nodes.
    if let Err(error) = console::unblock_command() {
        return fail!("cannot start a thread: {error}");
    }
    let startup = Startup::begin()?;
    let site = Site::prepare(arguments)?;
    let work = async |nodes: &mut Nodes| quickstart(arguments, &site, nodes).await;
    exit_with(supervise(startup, work)?)
}

async fn quickstart(arguments: &Arguments, site: &Site, nodes: &mut Nodes) -> Outcome {
    nodes.replaces_controllers = true;
    let ports = (1..).zip(&site.ports);
    let voters = ports.map(|(id, port)| Voter {
        id: NodeId(id),
        host: "localhost".to_owned(),
        port: *port,
    });
    nodes.quorum.voters = voters.collect();
    site.start_controllers(nodes)?;
    let leader = site.wait_for_leader(nodes).await?;
    site.print_summary(leader);
    if arguments.with_kafka {
        kafka::run(site, nodes).await?;
    }
    if arguments.stop_when_ready {
        return Ok(());
    }
    say!(
        "\nSee the state of the quorum: {} status",
        installation::program()
    );
    if let Some(pid) = directory::holder(&site.dir.join(format!("controller-{leader}"))) {
        say!(
            "Kill the leader: kill -9 {pid}. Another controller takes over at once, and the killed one is restarted."
        );
    }
    say!("\nRunning. Ctrl-C stops everything; the same command restarts it.");
    Ok(nodes.watch().await?)
}

/// The directory of a quickstart, and its settings.
pub(super) struct Site {
    pub(super) dir: PathBuf,
    ports: Vec<u16>,
    /// The ports of the controllers' web pages. No other program gets one while its controller starts or restarts.
    page_ports: Vec<ReservedPort>,
    pub(super) broker_port: u16,
    pub(super) cluster_id: String,
    /// Keeps another quickstart from writing to `dir`.
    _lock: File,
}

impl Site {
    /// Writes the configuration files, and formats the directories that are not formatted yet.
    fn prepare(arguments: &Arguments) -> Outcome<Site> {
        let dir = &arguments.dir;
        fs::create_dir_all(dir)
            .map_err(|error| format!("cannot create {}: {error}", dir.display()))?;
        let dir = dir.canonicalize()?;
        let lock = directory_lock::lock(&dir, Duration::ZERO);
        let lock = lock.map_err(|error| format!("cannot lock {}: {error}", dir.display()))?;
        let lock = lock.ok_or_else(|| {
            format!(
                "Another quickstart is running in {}. Stop it, or choose another directory with \
                 --dir.",
                dir.display()
            )
        })?;
        let mut cluster_id = None;
        for controller in (1..=3).map(|id| dir.join(format!("controller-{id}"))) {
            if directory::is_in_use(&controller)? {
                return Err(directory::in_use(&controller).to_string().into());
            }
            let known = meta_properties::read(&controller)?;
            cluster_id = cluster_id.or(known.map(|known| known.cluster_id));
        }
        for port in &arguments.ports {
            check_is_free(*port, "--ports")?;
        }
        if arguments.with_kafka {
            check_is_free(arguments.broker_port, "--broker-port")?;
        }
        let site = Site {
            dir,
            ports: arguments.ports.clone(),
            page_ports: page_ports(arguments)
                .map_err(|error| format!("cannot find a port for the web pages: {error}"))?,
            broker_port: arguments.broker_port,
            cluster_id: cluster_id.unwrap_or_else(|| meta_properties::random_uuid().to_string()),
            _lock: lock,
        };
        for id in 1..=3 {
            let properties =
                site.write(&format!("controller-{id}.properties"), &site.controller(id))?;
            site.format(&properties)?;
        }
        site.write("broker.properties", &site.broker())?;
        Ok(site)
    }

    fn write(&self, name: &str, text: &str) -> Outcome<PathBuf> {
        let path = self.dir.join(name);
        let written = fs::write(&path, text);
        written.map_err(|error| format!("cannot write {}: {error}", path.display()))?;
        Ok(path)
    }

    /// Formats the directories of a node with this cluster's id.
    pub(super) fn format(&self, properties: &Path) -> Result<(), SupervisorError> {
        storage::format_quietly(&self.cluster_id, properties)
    }

    fn voters(&self) -> String {
        let voter = |(id, port): (usize, &u16)| format!("{id}@localhost:{port}");
        (1..)
            .zip(&self.ports)
            .map(voter)
            .collect::<Vec<_>>()
            .join(",")
    }

    fn controller(&self, id: usize) -> String {
        format!(
            "process.roles=controller\nnode.id={id}\ncontroller.quorum.voters={}\n\
             controller.listener.names=CONTROLLER\nlisteners=CONTROLLER://localhost:{}\n\
             listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT\nlog.dirs={}\n\
             {HTTP_LISTENER}={}\n",
            self.voters(),
            self.ports[id - 1],
            self.log_dir(&format!("controller-{id}")),
            self.page_ports[id - 1].address
        )
    }

    fn broker(&self) -> String {
        format!(
            "process.roles=broker\nnode.id=4\ncontroller.quorum.voters={}\n\
             controller.listener.names=CONTROLLER\nlisteners=PLAINTEXT://localhost:{}\n\
             listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT\n\
             inter.broker.listener.name=PLAINTEXT\nlog.dirs={}\n\
             offsets.topic.replication.factor=1\ntransaction.state.log.replication.factor=1\n\
             transaction.state.log.min.isr=1\nshare.coordinator.state.topic.replication.factor=1\n\
             share.coordinator.state.topic.min.isr=1\n",
            self.voters(),
            self.broker_port,
            self.log_dir("broker-4")
        )
    }

    /// Returns the directory of a node, escaped for a properties file.
    fn log_dir(&self, name: &str) -> String {
        properties::escape(&self.dir.join(name).to_string_lossy())
    }

    fn start_controllers(&self, nodes: &mut Nodes) -> Result<(), SupervisorError> {
        for id in 1..=3 {
            let name = format!("controller-{id}");
            let mut command = kraftd_command(&["server", "--supervised"])?;
            command.arg(self.dir.join(format!("{name}.properties")));
            nodes.start_logging(Role::Controller, &name, command, &self.dir)?;
        }
        Ok(())
    }

    async fn wait_for_leader(&self, nodes: &mut Nodes) -> Outcome<NodeId> {
        let started = Instant::now();
        complain!("waiting for the controllers to elect a leader");
        while started.elapsed() < LEADER_TIMEOUT {
            nodes.check()?;
            if let Some(leader) = leader(self.ports.clone()).await {
                return Ok(leader);
            }
            tokio::time::sleep(POLL).await;
        }
        fail!(
            "no leader was elected within {} s; see the logs in {}",
            LEADER_TIMEOUT.as_secs(),
            self.dir.display()
        )
    }

    fn print_summary(&self, leader: NodeId) {
        say!(
            "Three controllers of cluster {} are running. The leader is controller {leader}.",
            self.cluster_id
        );
        for (id, (port, page)) in (1..).zip(self.ports.iter().zip(&self.page_ports)) {
            let log = self.dir.join(format!("controller-{id}.log"));
            say!(
                "  controller {id}  localhost:{port}  log {}  page http://{}/",
                log.display(),
                page.address
            );
        }
        say!("\nTo connect a broker, add this line to its server.properties:");
        say!("  controller.quorum.voters={}", self.voters());
        let file = self.dir.join("broker.properties");
        let (id, file) = (&self.cluster_id, shell_word(file.display()));
        say!("\nOr start a broker of Kafka {KAFKA_RELEASE} with the prepared file:");
        say!(
            "  {} storage format -t {id} -c {file}",
            installation::program()
        );
        say!("  KAFKA/bin/kafka-server-start.sh {file}");
        say!(
            "KAFKA is the folder of that Kafka. --with-kafka downloads it, and does this for you."
        );
    }
}

/// Fails if a program already uses a port: quickstart would take it for one of its own nodes.
fn check_is_free(port: u16, option: &str) -> Outcome {
    let bound = listener::bind_all("localhost", port);
    bound.map(drop).map_err(|error| {
        format!(
            "cannot listen on localhost:{port}: {error}. Stop the program that uses this port, or \
             choose another one with {option}."
        )
        .into()
    })
}

/// Reserves three ports that no node of the quickstart will use.
fn page_ports(arguments: &Arguments) -> io::Result<Vec<ReservedPort>> {
    let mut ports = Vec::new();
    while ports.len() < arguments.ports.len() {
        let reserved = ReservedPort::new()?;
        let port = reserved.address.port();
        if port != arguments.broker_port && !arguments.ports.contains(&port) {
            ports.push(reserved);
        }
    }
    Ok(ports)
}

/// Returns whether these are the files of controllers of one quickstart.
pub fn are_controllers<'a>(mut files: impl Iterator<Item = &'a Path>) -> bool {
    let mut dir = None;
    files.all(|file| {
        let is_named = (1..=3).any(|id| file.ends_with(format!("controller-{id}.properties")));
        is_named && *dir.get_or_insert(file.parent()) == file.parent()
    })
}

/// Returns the leader, if one of the controllers on these ports is. Asks in a separate thread, so that signals
/// are handled meanwhile.
async fn leader(ports: Vec<u16>) -> Option<NodeId> {
    let ask =
        move |port| quorum::committing_leader(("localhost", port), &Connector::new(ANSWER_TIMEOUT));
    let leader = tokio::task::spawn_blocking(move || ports.into_iter().find_map(ask));
    leader.await.ok().flatten()
}
