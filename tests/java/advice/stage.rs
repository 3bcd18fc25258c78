//! A cluster for a story: its nodes, what they must not lose, and what the operator knows about them.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::PathBuf,
    sync::{Arc, RwLockReadGuard},
    time::Duration,
};

use kraftd::{
    client::connection::Connector, config::ClientSecurity, metadata::State, procfs,
    protocol::api::Response, status::Code, words::shell_word,
};
use rustix::process::{Pid, Signal, kill_process};
use testing::{
    cluster::{Cluster, Kind, Node, Settings, shared_turn},
    issuer::Issuer,
    process::wait_for,
    requests,
};

use super::{
    setup::{self, Setup},
    shell::Shell,
    views,
};
use crate::oracle::Oracle;

pub const TIMEOUT: Duration = Duration::from_secs(120);
/// A node with both roles may get no further than the last two, while the quorum has no leader.
const STARTED: [&str; 3] = ["Kafka Server started", "Controller started", "so it waits"];
/// The value of a setting that is committed before each story.
const MARK: &str = "86400123";

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Quorum {
    Static,
    Dynamic,
}

/// Work that no command does, such as mounting a disk.
pub type Repair = Box<dyn FnOnce(&mut Stage)>;

pub struct Stage {
    pub cluster: Cluster,
    pub quorum: Quorum,
    pub setup: Setup,
    /// The addresses of the brokers for clients, in the order of their ids.
    pub servers: Vec<String>,
    pub shell: Shell,
    /// The host on which the operator asks for the status, and the command.
    pub view: (i32, String),
    /// Whether the first report must be the same by address. It is not if the cause is in the file or on the host.
    pub is_seen_everywhere: bool,
    /// The nodes that cannot start, because their disks are gone.
    pub lost: BTreeSet<i32>,
    /// Words of the conditions that hold.
    pub facts: Vec<(Code, &'static str)>,
    /// What the operator does at a step with these words.
    pub repairs: Vec<(&'static str, Repair)>,
    /// The number of messages of each topic that have a copy.
    pub messages: BTreeMap<String, usize>,
    /// It keeps the files of the certificates.
    pub issuer: Option<Arc<Issuer>>,
    client: Option<Oracle>,
    is_marked: bool,
    _turn: RwLockReadGuard<'static, ()>,
}

impl Stage {
    pub fn settings(quorum: Quorum, voters: usize, brokers: usize) -> Settings {
        let mut settings = Settings::new(Kind::Kraftd, voters, brokers);
        settings.voters_in_log = quorum == Quorum::Dynamic;
        let quick = [
            "broker.heartbeat.interval.ms=500",
            "replica.high.watermark.checkpoint.interval.ms=500",
        ];
        settings.broker_properties = quick.map(str::to_owned).to_vec();
        match brokers {
            0 => settings.with("broker.session.timeout.ms=3600000"),
            _ => settings,
        }
    }

    /// Starts three controllers without brokers.
    pub fn controllers(quorum: Quorum) -> Stage {
        Stage::running(&Stage::settings(quorum, 3, 0))
    }

    /// Starts one controller and its brokers.
    pub fn brokers(count: usize) -> Stage {
        Stage::running(&Stage::settings(Quorum::Static, 1, count))
    }

    pub fn running(settings: &Settings) -> Stage {
        let mut stage = Stage::formatted(settings);
        stage.start(&stage.ids());
        stage.mark();
        stage.run(1, "kraftd status FILE --wait --timeout 2m");
        if stage.setup == Setup::BothRoles && settings.brokers.is_empty() {
            stage.fill("payments", "101:102:103,102:103:101,103:101:102");
        }
        // A lost disk is survived only once every voter has saved what is committed.
        for id in stage
            .controller_ids()
            .into_iter()
            .filter(|_| settings.voters.len() > 1)
        {
            wait_for("a note of what is committed", TIMEOUT, || {
                let said = stage
                    .shell
                    .run(id, &stage.fill_in(id, "kraftd recover FILE"))
                    .stdout;
                (said.contains("at least up to offset") && said.contains("intact"))
                    .then_some(())
                    .ok_or(said)
            });
        }
        stage
    }

    /// Each broker has the disks `data` and `second`. A story that has its own login keeps its settings.
    pub fn formatted(settings: &Settings) -> Stage {
        let setup = match settings.login {
            Some(_) => Setup::Plain,
            None => Setup::of_environment(),
        };
        let settings = &setup.adapt(settings);
        let mut stage = Stage::unformatted(settings, setup);
        for id in stage.broker_ids() {
            let [data, second] = ["data", "second"].map(|name| stage.disk(id, name));
            let line = format!("log.dirs={},{}", data.display(), second.display());
            stage.node(id).add_property(&line);
        }
        stage.format_all(settings);
        stage
    }

    pub fn format_all(&mut self, settings: &Settings) {
        let (cluster, mut settings) = (&mut self.cluster, settings.clone());
        settings
            .format_arguments
            .extend(self.setup.format_arguments());
        // The cluster would format its brokers with Kafka's tool, which is slower.
        let brokers = std::mem::take(&mut cluster.brokers);
        cluster.format_nodes(&settings, Node::format_with_kraftd);
        for broker in &brokers {
            broker.format_with_kraftd(&cluster.cluster_id, &settings.format_arguments);
        }
        cluster.brokers = brokers;
    }

    pub fn unformatted(settings: &Settings, setup: Setup) -> Stage {
        let turn = shared_turn();
        let issuer = (setup == Setup::Secured).then(|| Arc::new(Issuer::with_authority()));
        let mut cluster = match &issuer {
            Some(issuer) => setup::secured(settings, issuer),
            None => Cluster::unformatted(settings),
        };
        views::serve_http(&mut cluster);
        let servers = match setup {
            Setup::BothRoles => setup::add_broker_role(&mut cluster),
            Setup::Plain | Setup::Secured => cluster.brokers.iter().map(Node::endpoint).collect(),
        };
        let mut stage = Stage {
            setup,
            servers,
            shell: Shell::install(&cluster, settings.place),
            cluster,
            quorum: if settings.voters_in_log {
                Quorum::Dynamic
            } else {
                Quorum::Static
            },
            view: Default::default(),
            is_seen_everywhere: true,
            lost: BTreeSet::new(),
            facts: Vec::new(),
            repairs: Vec::new(),
            messages: BTreeMap::new(),
            issuer,
            client: None,
            is_marked: false,
            _turn: turn,
        };
        stage.view = stage.view_of(1);
        stage
    }

    /// Commits a setting that must survive.
    pub fn mark(&mut self) {
        self.cluster.write("log.retention.ms", MARK);
        self.is_marked = true;
    }

    pub fn ids(&self) -> Vec<i32> {
        let nodes = self.cluster.controllers.iter().chain(&self.cluster.brokers);
        nodes.map(|it| it.id).collect()
    }

    pub fn controller_ids(&self) -> Vec<i32> {
        self.cluster.controllers.iter().map(|it| it.id).collect()
    }

    pub fn broker_ids(&self) -> Vec<i32> {
        (101..).take(self.servers.len()).collect()
    }

    pub fn address_of_broker(&self, id: i32) -> &str {
        &self.servers[id as usize - 101]
    }

    /// Returns the `node.id` in the file of a controller or broker.
    pub fn file_id(&self, id: i32) -> i32 {
        match self.setup {
            Setup::BothRoles => id % 100,
            Setup::Plain | Setup::Secured => id,
        }
    }

    /// Returns the file with which this user logs in, if the setup needs one.
    pub fn login_file(&self, user: &str) -> Option<String> {
        let issuer = self
            .issuer
            .as_ref()
            .filter(|_| self.setup == Setup::Secured);
        issuer.map(|it| it.path(user).display().to_string())
    }

    /// Returns the option with which a command logs in, after a space. It is empty unless the setup needs it.
    pub fn login_option(&self) -> String {
        let option = self
            .login_file("admin")
            .map(|it| format!(" --command-config {it}"));
        option.unwrap_or_default()
    }

    pub fn node(&self, id: i32) -> &Node {
        let id = self.file_id(id);
        let mut nodes = self.cluster.controllers.iter().chain(&self.cluster.brokers);
        nodes.find(|it| it.id == id).expect("a node of the cluster")
    }

    pub fn node_mut(&mut self, id: i32) -> &mut Node {
        let id = self.file_id(id);
        let mut nodes = self
            .cluster
            .controllers
            .iter_mut()
            .chain(&mut self.cluster.brokers);
        nodes.find(|it| it.id == id).expect("a node of the cluster")
    }

    pub fn is_running(&mut self, id: i32) -> bool {
        let node = self.node_mut(id);
        if node.is_started() && node.process().ended().is_some() {
            node.kill();
        }
        node.is_started()
    }

    pub fn running_among(&mut self, mut ids: Vec<i32>) -> Vec<i32> {
        ids.retain(|id| self.is_running(*id));
        ids
    }

    pub fn leader(&self) -> i32 {
        self.cluster.controllers[self.cluster.wait_for_leader(TIMEOUT).index].id
    }

    /// Starts those of these nodes that can start, and waits until they serve or have exited.
    pub fn start(&mut self, ids: &[i32]) {
        let mut started = Vec::new();
        for &id in ids {
            if !self.is_running(id) && !self.lost.contains(&self.file_id(id)) {
                started.push((id, self.node(id).log_text().len()));
                self.node_mut(id).start();
            }
        }
        for (id, before) in started {
            wait_for(&format!("the start of node {id}"), TIMEOUT, || {
                let log = &self.node(id).log_text()[before..];
                let serves = STARTED.iter().any(|words| log.contains(words));
                (serves || !self.is_running(id))
                    .then_some(())
                    .ok_or_else(String::new)
            });
        }
        for &id in ids {
            if self.file_id(id) != id {
                self.wait_for_own_broker(id);
            }
        }
    }

    /// Waits until the broker of a node with both roles serves, too.
    fn wait_for_own_broker(&mut self, id: i32) {
        wait_for(&format!("the start of broker {id}"), TIMEOUT, || {
            let log = self.node(id).log_text();
            let [broker, controller, _] = STARTED.map(|words| log.rfind(words));
            (broker > controller || !self.is_running(id))
                .then_some(())
                .ok_or_else(String::new)
        });
    }

    /// Stops nodes in order. A broker cannot shut down without a leader, so it is then killed.
    pub fn stop(&mut self, ids: &[i32]) {
        for id in self.running_among(ids.to_vec()) {
            let has_broker = self.setup == Setup::BothRoles || self.broker_ids().contains(&id);
            match !has_broker || self.cluster.leader().is_some() {
                true => drop(self.node_mut(id).stop(TIMEOUT)),
                false => self.kill(&[id]),
            }
        }
    }

    /// Also kills the children of a node with both roles, which would otherwise shut down in order.
    pub fn kill(&mut self, ids: &[i32]) {
        for id in self.running_among(ids.to_vec()) {
            let killed = self.signal_all(id, Signal::KILL);
            self.node_mut(id).kill();
            wait_for("the end of the children", TIMEOUT, || {
                let have_exited = !killed
                    .iter()
                    .filter_map(|pid| procfs::stat(*pid))
                    .any(|it| it.runs());
                have_exited.then_some(()).ok_or_else(String::new)
            });
        }
    }

    /// Signals a node and its children, and returns the children.
    pub fn signal_all(&mut self, id: i32, signal: Signal) -> Vec<Pid> {
        let process = self.node_mut(id).process();
        let children = procfs::running_descendants(Pid::from_child(process.child()));
        for pid in &children {
            let _may_have_exited = kill_process(*pid, signal);
        }
        process.signal(signal);
        children
    }

    pub fn restart(&mut self, ids: &[i32]) {
        self.stop(ids);
        self.start(ids);
    }

    pub fn disk(&self, id: i32, name: &str) -> PathBuf {
        self.node(id).folder.join(name)
    }

    /// Moves a file or folder of a node to a new place outside of its log directories, if it exists.
    pub fn move_away(&self, id: i32, name: &str) -> PathBuf {
        let mut places = (0..).map(|number| self.disk(id, &format!("away-{number}")));
        let place = places.find(|it| !it.exists()).expect("a free name");
        if self.disk(id, name).exists() {
            fs::rename(self.disk(id, name), &place).expect("moves");
        }
        place
    }

    /// Kills a node, and takes its disks away for good.
    pub fn lose(&mut self, id: i32) {
        self.kill(&[id]);
        self.mount_empty_disks(id);
        self.lost.insert(self.file_id(id));
    }

    pub fn mount_empty_disks(&mut self, id: i32) {
        self.move_away(id, "data");
        self.move_away(id, "second");
        self.lost.remove(&self.file_id(id));
        if self.setup == Setup::BothRoles {
            self.knows(Code::BrokerDiskMissing, "lost for good");
            self.knows(Code::BrokerDiskMissing, "lost their disks for good");
        }
    }

    /// Formats the disks of a node that are empty.
    pub fn format(&self, id: i32, options: &str) {
        let command = "kraftd storage format -t CLUSTER_ID -c FILE --ignore-formatted";
        self.run(
            id,
            &format!("{command} {options} {}", self.setup.format_options()),
        );
    }

    /// Kills a node, and gives it new disks that are formatted with these options.
    pub fn format_again(&mut self, id: i32, options: &str) {
        self.kill(&[id]);
        self.mount_empty_disks(id);
        self.format(id, options);
    }

    /// Replaces a text in the file of a node.
    pub fn edit(&self, id: i32, old: &str, new: &str) {
        let text = fs::read_to_string(self.node(id).properties()).expect("a file");
        assert!(text.contains(old), "{old} is not in {text}");
        self.node(id).write_properties(&text.replace(old, new));
    }

    /// Returns the line of a node's file that names the quorum.
    pub fn quorum_line(&self, id: i32) -> String {
        let text = fs::read_to_string(self.node(id).properties()).expect("a file");
        let line = text.lines().find(|it| it.starts_with("controller.quorum."));
        line.expect("a quorum").to_owned()
    }

    /// Returns a line with the real values for the manual's `FILE` and `CLUSTER_ID`.
    pub fn fill_in(&self, host: i32, line: &str) -> String {
        let file = shell_word(self.node(host).properties().display());
        line.replace("FILE", &file)
            .replace("CLUSTER_ID", &self.cluster.cluster_id)
    }

    /// Runs a command that must succeed, and returns its output. It may have the placeholders of [`Stage::fill_in`].
    #[track_caller]
    pub fn run(&self, host: i32, line: &str) -> String {
        let said = self.shell.run(host, &self.fill_in(host, line));
        assert!(
            said.has_succeeded,
            "on host {host}: {line}\n{}{}",
            said.stdout, said.stderr
        );
        said.stdout
    }

    pub fn view_of(&self, id: i32) -> (i32, String) {
        (id, self.fill_in(id, "kraftd status FILE"))
    }

    /// Makes the operator ask with the file of this node, because the cause shows only there.
    pub fn ask_on(&mut self, id: i32) {
        (self.view, self.is_seen_everywhere) = (self.view_of(id), false);
    }

    pub fn knows(&mut self, code: Code, words: &'static str) {
        self.facts.push((code, words));
    }

    pub fn at_step(&mut self, words: &'static str, repair: impl FnOnce(&mut Stage) + 'static) {
        self.repairs.push((words, Box::new(repair)));
    }

    pub fn metadata(&self) -> State {
        let Some(file) = self.login_file("admin") else {
            return self.cluster.metadata();
        };
        let security = ClientSecurity::load(file.as_ref()).expect("a file");
        self.cluster
            .metadata_by(Connector::secured(security, TIMEOUT))
    }

    /// Creates a topic on a broker that does not exist.
    pub fn fake_topic(&self) {
        self.cluster.fake_broker(100);
        let create = requests::create(vec![requests::assigned("orders", &[&[100]])], false);
        self.cluster.ask_leader(
            7,
            &create,
            |it| matches!(it, Response::CreateTopics(it) if it.topics[0].error_code.is_ok()),
        );
    }

    /// Sends a command to oracles/Operator.java.
    pub fn try_client(&mut self, command: &str) -> Result<String, String> {
        let mut words = vec![self.servers.join(",")];
        words.extend(
            ["admin", "application"]
                .iter()
                .flat_map(|it| self.login_file(it)),
        );
        let client = self.client.get_or_insert_with(|| {
            let mut client = Oracle::of_operating();
            client.ask(&[words.join(" ")]);
            client
        });
        let answer = client.ask(&[command.to_owned()]).remove(0);
        if answer.starts_with("error") {
            Err(answer)
        } else {
            Ok(answer)
        }
    }

    #[track_caller]
    pub fn client(&mut self, command: &str) {
        self.try_client(command)
            .unwrap_or_else(|error| panic!("{command}: {error}"));
    }

    /// Creates a topic with these replicas, and writes 100 messages that must survive.
    pub fn fill(&mut self, topic: &str, replicas: &str) {
        self.client(&format!("create {topic} {replicas}"));
        self.produce(topic);
    }

    /// Writes 100 more messages that must survive.
    pub fn produce(&mut self, topic: &str) {
        self.client(&format!("produce {topic} 100"));
        *self.messages.entry(topic.to_owned()).or_default() += 100;
    }

    /// Checks that the quorum commits, and that no setting and no message is missing.
    pub fn assert_whole(&mut self) {
        self.cluster.write("log.cleaner.threads", "2");
        for id in self
            .running_among(self.controller_ids())
            .into_iter()
            .filter(|_| self.is_marked)
        {
            let records = self.run(id, "kraftd dump --records data*");
            assert!(records.contains(MARK), "controller {id} has lost metadata");
        }
        for (topic, count) in self.messages.clone() {
            // A new leader serves its messages only when its followers have fetched.
            wait_for(&format!("{count} messages of {topic}"), TIMEOUT, || {
                let found = self.try_client(&format!("read {topic}"))?;
                (found == count.to_string()).then_some(()).ok_or(found)
            });
            self.client(&format!("produce {topic} 1"));
            println!("{topic} has its {count} messages, and takes more.");
        }
    }
}

impl Drop for Stage {
    fn drop(&mut self) {
        self.kill(&self.ids());
    }
}
