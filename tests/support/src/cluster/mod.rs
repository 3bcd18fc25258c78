//! A cluster under test: controllers of either kind and Java brokers. Each has its own folder, ports and log, in one
//! temporary folder that is kept if the test fails.

mod node;

use std::{
    collections::BTreeSet,
    env,
    net::Ipv4Addr,
    path::{Path, PathBuf},
    process::Command,
    sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard, mpsc},
    thread,
    time::Duration,
};

use kraftd::{
    client::{connection::Connector, target::Target},
    inspect::{Replica, Start},
    metadata::State,
    protocol::{
        ErrorCode,
        api::{Request, Response},
        ids::{BrokerEpoch, Epoch, NodeId, Offset, Uuid},
        messages::describe_cluster::DescribeClusterRequest,
    },
    security::sasl::Login,
};
use rustls::ClientConfig;
use tempfile::TempDir;

pub use self::node::{LOG4J, Node, SMALL_JVM, describe_quorum, java, kraftd};
use crate::{
    kafka,
    process::{new_command, tail, wait_for},
    requests,
};

/// Enough for a start on a busy machine.
pub const START_TIMEOUT: Duration = Duration::from_secs(300);

/// Enough for an election on a busy machine.
pub const ELECTION_TIMEOUT: Duration = Duration::from_secs(120);

/// What a node runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A release of Apache Kafka.
    Java(&'static str),
    /// This build of kraftd.
    Kraftd,
    /// Another build, of which this is the program.
    OtherBuild(&'static str),
}

/// Where a node listens, and the network namespace that it runs in, if not in that of the test.
#[derive(Clone, Debug)]
pub struct Place {
    pub address: Ipv4Addr,
    pub namespace: Option<PathBuf>,
}

impl Place {
    /// The place of all nodes, unless a test sets another one.
    pub fn loopback(_id: i32) -> Place {
        Place {
            address: Ipv4Addr::LOCALHOST,
            namespace: None,
        }
    }

    /// Returns a command that runs the program and the arguments of another one in this place.
    pub fn enter(&self, command: Command) -> Command {
        let Some(namespace) = &self.namespace else {
            return command;
        };
        let mut within = new_command("nsenter");
        within.arg(format!("--net={}", namespace.display()));
        within.arg(command.get_program()).args(command.get_args());
        within
    }
}

/// What tests can choose. Everything else is the same for all clusters.
#[derive(Clone, Debug)]
pub struct Settings {
    pub cluster_id: String,
    /// The name of all nodes in their files. Without it, the files have addresses.
    pub host: Option<&'static str>,
    /// `KAFKA_OPTS` of all nodes.
    pub kafka_options: String,
    /// What each voter runs.
    pub voters: Vec<Kind>,
    /// Whether the voters are in the log (KIP-853). Then the files of all nodes have only bootstrap servers.
    pub voters_in_log: bool,
    /// The release of each broker.
    pub brokers: Vec<&'static str>,
    /// Lines for every controller's properties.
    pub controller_properties: Vec<String>,
    /// Lines for every broker's properties.
    pub broker_properties: Vec<String>,
    /// With what the test logs in to the controllers, if it has to.
    pub login: Option<Arc<Login>>,
    /// With what the test connects to the controllers, if they use TLS.
    pub tls: Option<Arc<ClientConfig>>,
    /// Further arguments of `kafka-storage format`.
    pub format_arguments: Vec<String>,
    /// JVM options of Java controllers.
    pub controller_jvm: &'static [&'static str],
    pub broker_jvm: &'static [&'static str],
    /// Returns the place of a node, given its id.
    pub place: fn(i32) -> Place,
    /// The folder that the cluster's temporary folder is created in.
    pub parent: PathBuf,
}

impl Settings {
    pub fn new(kind: Kind, voters: usize, brokers: usize) -> Settings {
        Settings {
            cluster_id: random_id(),
            host: None,
            kafka_options: String::new(),
            voters: vec![kind; voters],
            voters_in_log: false,
            brokers: vec![kafka::RELEASE; brokers],
            controller_properties: Vec::new(),
            broker_properties: Vec::new(),
            login: None,
            tls: None,
            format_arguments: ["--release-version", kafka::NEWEST_VERSION]
                .map(str::to_owned)
                .to_vec(),
            controller_jvm: SMALL_JVM,
            broker_jvm: SMALL_JVM,
            place: Place::loopback,
            parent: env::temp_dir(),
        }
    }

    pub fn with(mut self, property: &str) -> Settings {
        self.controller_properties.push(property.to_owned());
        self
    }

    /// Formats the nodes with this metadata.version.
    pub fn at_version(mut self, version: &str) -> Settings {
        self.format_arguments = vec!["--release-version".to_owned(), version.to_owned()];
        self
    }
}

/// The leader of the quorum.
#[derive(Clone, Copy, Debug)]
pub struct Leader {
    /// Index into [`Cluster::controllers`].
    pub index: usize,
    pub epoch: Epoch,
    pub high_watermark: Offset,
}

pub struct Cluster {
    pub cluster_id: String,
    pub controllers: Vec<Node>,
    pub brokers: Vec<Node>,
    folder: Option<TempDir>,
}

static TURNS: RwLock<()> = RwLock::new(());

/// Waits until no other test of this program runs a cluster. This is for tests that measure time, or that compare two
/// runs which a busy machine could make differ.
pub fn turn() -> RwLockWriteGuard<'static, ()> {
    TURNS.write().unwrap_or_else(PoisonError::into_inner)
}

/// Waits only for a test that has its own [`turn`]. A cluster uses about one core, and Cargo runs one test per core.
pub fn shared_turn() -> RwLockReadGuard<'static, ()> {
    TURNS.read().unwrap_or_else(PoisonError::into_inner)
}

impl Cluster {
    /// Formats every node. Starts none.
    pub fn format(settings: &Settings) -> Cluster {
        let cluster = Cluster::unformatted(settings);
        cluster.format_nodes(settings, Node::format);
        cluster
    }

    /// Does the same, but formats Java's controllers with kraftd, which is faster and writes the same files.
    pub fn format_quickly(settings: &Settings) -> Cluster {
        let cluster = Cluster::unformatted(settings);
        cluster.format_nodes(settings, Node::format_with_kraftd);
        cluster
    }

    pub fn format_nodes(&self, settings: &Settings, format: fn(&Node, &str, &[String])) {
        let mut arguments = settings.format_arguments.clone();
        if settings.voters_in_log {
            let voter = |node: &Node| format!("{}@{}:{}", node.id, node.endpoint(), random_id());
            let voters: Vec<String> = self.controllers.iter().map(voter).collect();
            arguments.push(format!("--initial-controllers={}", voters.join(",")));
        }
        for node in &self.controllers {
            format(node, &self.cluster_id, &arguments);
        }
        for node in &self.brokers {
            node.format(&self.cluster_id, &settings.format_arguments);
        }
    }

    /// Writes the file of every node. Formats none.
    pub fn unformatted(settings: &Settings) -> Cluster {
        let folder = tempfile::Builder::new()
            .prefix("kraftd-test-")
            .tempdir_in(&settings.parent);
        let folder = folder.expect("a temporary folder");
        let controllers: Vec<Node> = settings
            .voters
            .iter()
            .zip(1..)
            .map(|(kind, id)| {
                Node::new(folder.path(), id, *kind, settings, settings.controller_jvm)
            })
            .collect();
        let brokers: Vec<Node> = (101..)
            .zip(&settings.brokers)
            .map(|(id, release)| {
                Node::new(
                    folder.path(),
                    id,
                    Kind::Java(release),
                    settings,
                    settings.broker_jvm,
                )
            })
            .collect();
        let quorum = quorum_property(&controllers, settings.voters_in_log);
        for node in &controllers {
            let own = &settings.controller_properties;
            node.write_properties(&controller_properties(node, &quorum, own));
        }
        for node in &brokers {
            let own = &settings.broker_properties;
            node.write_properties(&broker_properties(node, &quorum, own));
        }
        Cluster {
            cluster_id: settings.cluster_id.clone(),
            controllers,
            brokers,
            folder: Some(folder),
        }
    }

    /// Formats and starts every node. Returns when there is a leader and all brokers are unfenced.
    pub fn start(settings: &Settings) -> Cluster {
        let mut cluster = Cluster::format(settings);
        cluster.start_nodes();
        cluster
    }

    /// Starts every node. Returns when there is a leader, all controllers have registered with it, and all brokers
    /// are unfenced.
    pub fn start_nodes(&mut self) {
        for node in &mut self.controllers {
            node.start();
        }
        self.wait_for_leader(START_TIMEOUT);
        self.wait_until_registered();
        for node in &mut self.brokers {
            node.start();
        }
        for node in &self.brokers {
            node.wait_until_started(1);
        }
    }

    pub fn folder(&self) -> &Path {
        self.folder.as_ref().expect("kept until the end").path()
    }

    /// Asks every running controller whether it leads. Returns the leader with the highest epoch.
    pub fn leader(&self) -> Option<Leader> {
        let running = self.controllers.iter().enumerate();
        let running = running.filter(|(_, node)| node.process.is_some());
        running
            .filter_map(|(index, node)| {
                let known = node.leads()?;
                Some(Leader {
                    index,
                    epoch: known.leader_epoch,
                    high_watermark: known.high_watermark,
                })
            })
            .max_by_key(|leader| leader.epoch)
    }

    /// Waits for a leader that has committed something in its own epoch.
    #[track_caller]
    pub fn wait_for_leader(&self, timeout: Duration) -> Leader {
        wait_for("a leader of the quorum", timeout, || {
            let leader = self.leader().filter(|leader| leader.high_watermark.0 > 0);
            leader.ok_or_else(|| self.controller_tails())
        })
    }

    /// Returns the end of a voter's log, as the leader knows it.
    pub fn voter_end(&self, id: i32) -> Option<Offset> {
        let leader = self.leader()?;
        let known = self.controllers[leader.index].leads()?;
        let voter = known
            .current_voters
            .iter()
            .find(|voter| voter.replica_id == NodeId(id))?;
        voter.log_end_offset.known()
    }

    /// Waits until a restarted controller has everything that is committed. Until then, the quorum may not survive
    /// the next failure.
    #[track_caller]
    pub fn wait_until_caught_up(&self, index: usize) {
        let id = self.controllers[index].id;
        let target = self.wait_for_leader(ELECTION_TIMEOUT).high_watermark;
        wait_for(
            "the restarted controller to catch up",
            START_TIMEOUT,
            || {
                let end = self.voter_end(id);
                match end.is_some_and(|end| end >= target) {
                    true => Ok(()),
                    false => Err(format!("{end:?} of {target}; {}", self.controller_tails())),
                }
            },
        );
    }

    /// Waits until exactly these controllers are the voters, with their present directory ids, and have everything that
    /// is committed.
    #[track_caller]
    pub fn wait_for_voters(&self, indexes: &[usize]) {
        wait_for(&format!("the voters {indexes:?}"), START_TIMEOUT, || {
            // kraftd takes a new directory id when it starts with an empty log.
            let nodes = indexes.iter().map(|index| &self.controllers[*index]);
            let expected: BTreeSet<(NodeId, Uuid)> = nodes
                .map(|node| (NodeId(node.id), node.directory_id()))
                .collect();
            let mut running = self.controllers.iter();
            let known = running.find_map(Node::leads).ok_or("there is no leader")?;
            let voters = known.current_voters.iter();
            let voters = voters.map(|it| (it.replica_id, it.replica_directory_id));
            match voters.collect::<BTreeSet<_>>() == expected {
                true => Ok(()),
                false => Err(format!("{known:?}; {}", self.controller_tails())),
            }
        });
        for index in indexes {
            self.wait_until_caught_up(*index);
        }
    }

    /// Waits until every controller and every broker has read what is committed now.
    #[track_caller]
    pub fn wait_until_all_have_read(&self) {
        let target = self.wait_for_leader(ELECTION_TIMEOUT).high_watermark;
        wait_for("everybody to have read it", ELECTION_TIMEOUT, || {
            let leader = self.leader().ok_or("there is no leader")?;
            let known = self.controllers[leader.index].leads();
            let known = known.ok_or("it leads no more")?;
            let mut replicas = known.current_voters.iter().chain(&known.observers);
            match replicas.find(|replica| replica.log_end_offset < target) {
                None => Ok(()),
                Some(behind) => Err(format!("{} of {target}", behind.replica_id)),
            }
        });
    }

    /// Asks the active controller, and repeats that after each lost leadership or connection until `done` accepts the
    /// response. A request without a response may have taken effect, so a change may be made twice.
    #[track_caller]
    pub fn ask_leader(
        &self,
        version: i16,
        request: &Request,
        mut done: impl FnMut(&Response) -> bool,
    ) -> Response {
        wait_for(
            "an answer of the active controller",
            ELECTION_TIMEOUT,
            || {
                let leader = self.leader().ok_or("there is none")?;
                let answer = self.controllers[leader.index]
                    .connect()
                    .and_then(|mut client| client.exchange(version, request))
                    .map_err(|error| error.to_string())?;
                if done(&answer) {
                    Ok(answer)
                } else {
                    Err(format!("{answer:?}"))
                }
            },
        )
    }

    /// Waits until all controllers are registered. Java's controllers register some time after the election. Below
    /// metadata.version 3.7 they do not register, and the answer says so.
    pub fn wait_until_registered(&self) {
        const CONTROLLER_ENDPOINTS: i8 = 2;
        let request = DescribeClusterRequest {
            endpoint_type: CONTROLLER_ENDPOINTS,
            ..Default::default()
        };
        self.ask_leader(1, &request.into(), |answer| match answer {
            Response::DescribeCluster(answer) => {
                let all_are_there = answer.controller_id != NodeId::NONE
                    && answer.brokers.len() == self.controllers.len();
                all_are_there || answer.error_code == ErrorCode::UNSUPPORTED_VERSION
            }
            _ => false,
        });
    }

    /// Registers and unfences a broker that does not exist.
    pub fn fake_broker(&self, id: i32) -> BrokerEpoch {
        self.fake_broker_in(id, None)
    }

    pub fn fake_broker_in(&self, id: i32, rack: Option<String>) -> BrokerEpoch {
        let mut request = requests::registration(&self.cluster_id, id, 1);
        request.rack = rack;
        request.listeners[0].port += id as u16;
        let request = request.into();
        let mut epoch = BrokerEpoch::NONE;
        self.ask_leader(4, &request, |answer| match answer {
            Response::BrokerRegistration(answer) if answer.error_code.is_ok() => {
                epoch = answer.broker_epoch;
                true
            }
            _ => false,
        });
        let request = requests::heartbeat((id, epoch), i64::MAX, false, false).into();
        self.ask_leader(1, &request, |answer| match answer {
            Response::BrokerHeartbeat(answer) => answer.error_code.is_ok() && !answer.is_fenced,
            _ => false,
        });
        epoch
    }

    /// Fetches from the leader in the name of brokers that do not exist, until the result is dropped.
    #[must_use]
    pub fn keep_fetching(&self, ids: &[i32]) -> mpsc::Sender<()> {
        let leader = self.wait_for_leader(ELECTION_TIMEOUT);
        let mut client = self.controllers[leader.index].connect().expect("connects");
        let end = leader.high_watermark;
        let fetch = |id: &i32| {
            let mut request =
                requests::fetch_request(&self.cluster_id, leader.epoch, end, leader.epoch);
            request.replica_state.replica_id = NodeId(*id);
            Request::from(request)
        };
        let fetches: Vec<Request> = ids.iter().map(fetch).collect();
        let mut fetch_all = move || fetches.iter().all(|it| client.exchange(17, it).is_ok());
        assert!(fetch_all());
        let (sender, dropped) = mpsc::channel();
        let pause = move || dropped.recv_timeout(Duration::from_millis(200));
        thread::spawn(
            move || while pause() == Err(mpsc::RecvTimeoutError::Timeout) && fetch_all() {},
        );
        sender
    }

    /// Returns the committed metadata. The controllers must use neither TLS nor SASL.
    pub fn metadata(&self) -> State {
        self.metadata_by(Connector::new(ELECTION_TIMEOUT))
    }

    pub fn metadata_by(&self, connector: Connector) -> State {
        let addresses = self.controllers.iter().map(Node::address);
        let target = Target {
            cluster_id: None,
            servers: addresses
                .map(|it| (it.ip().to_string(), it.port()))
                .collect(),
            connector,
        };
        let replica = Replica::<()>::read(&target, Start::Newest, &|_| ());
        replica.expect("a quorum").content.state
    }

    /// Commits a small write: a dynamic config of all brokers.
    pub fn write(&self, key: &str, value: &str) {
        let change = [(key, requests::SET, Some(value))];
        let request = requests::alter((requests::BROKER, ""), &change, false);
        self.ask_leader(1, &request, |answer| match answer {
            Response::IncrementalAlterConfigs(answer) => answer.responses[0].error_code.is_ok(),
            _ => false,
        });
    }

    pub fn bootstrap_servers(&self) -> String {
        let addresses = self.brokers.iter().map(|node| node.address().to_string());
        addresses.collect::<Vec<_>>().join(",")
    }

    pub fn controller_tails(&self) -> String {
        let tails = self.controllers.iter().map(|node| tail(&node.log()));
        format!(
            "the logs end with:\n{}",
            tails.collect::<Vec<_>>().join("\n")
        )
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for node in self.brokers.iter_mut().chain(&mut self.controllers) {
            node.kill_if_running();
        }
        if std::thread::panicking()
            && let Some(folder) = self.folder.take()
        {
            eprintln!("the cluster's folder is kept: {}", folder.keep().display());
        }
    }
}

/// Returns a cluster id like those of `kafka-storage random-uuid`, which never begin with a dash.
fn random_id() -> String {
    loop {
        let id = Uuid(*uuid::Uuid::new_v4().as_bytes()).to_string();
        if !id.starts_with('-') {
            return id;
        }
    }
}

/// Returns the line by which a node finds the controllers.
fn quorum_property(controllers: &[Node], voters_in_log: bool) -> String {
    let entry = |node: &Node| match voters_in_log {
        true => node.endpoint(),
        false => format!("{}@{}", node.id, node.endpoint()),
    };
    let entries: Vec<String> = controllers.iter().map(entry).collect();
    match voters_in_log {
        true => format!("controller.quorum.bootstrap.servers={}", entries.join(",")),
        false => format!("controller.quorum.voters={}", entries.join(",")),
    }
}

fn controller_properties(node: &Node, quorum: &str, own: &[String]) -> String {
    format!(
        "process.roles=controller\n\
         node.id={}\n\
         {quorum}\n\
         controller.listener.names=CONTROLLER\n\
         listeners=CONTROLLER://{}\n\
         listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT\n\
         log.dirs={}\n\
         {}\n",
        node.id,
        node.endpoint(),
        node.data().display(),
        own.join("\n"),
    )
}

fn broker_properties(node: &Node, quorum: &str, own: &[String]) -> String {
    format!(
        "process.roles=broker\n\
         node.id={}\n\
         {quorum}\n\
         controller.listener.names=CONTROLLER\n\
         listeners=PLAINTEXT://{}\n\
         listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT\n\
         log.dirs={}\n\
         offsets.topic.replication.factor=2\n\
         offsets.topic.num.partitions=4\n\
         group.initial.rebalance.delay.ms=0\n\
         {}\n",
        node.id,
        node.endpoint(),
        node.data().display(),
        own.join("\n"),
    )
}
