//! A controller and its brokers, driven by the commands of golden scripts. Each command is a request of a broker or a
//! client. It prints the response, and every record that was written since the previous command.

use std::{
    collections::BTreeMap,
    io,
    sync::{Arc, Mutex},
};

use kraftd::{
    controller::replay_with,
    keys::own_keys::{ELECT_REPLACED_REPLICAS, FENCE_DEAD_BROKERS},
    log::Log,
    metadata::{
        State,
        brokers::heartbeats::{self, KnownBrokers},
        changes::{Change, Narrator},
        configs::{ConfigResource, MIN_INSYNC_REPLICAS, ResourceType},
    },
    protocol::{
        BrokerEpoch, ErrorCode, NodeId, Offset, Uuid,
        features::{METADATA_VERSION, MetadataVersion},
        messages::{
            broker_heartbeat::BrokerHeartbeatRequest, broker_registration::Listener,
            controller_registration::ControllerRegistrationRequest,
            unregister_broker::UnregisterBrokerRequest,
            unregister_controller::UnregisterControllerRequest,
        },
        records::MetadataRecord,
    },
};

use crate::{
    broker::Broker,
    metadata_text::{self, Directory, incarnation_id},
    quorum::{Quorum, Settings, ask},
    script::Command,
};

/// Node id of the only controller, far from those of the brokers.
pub const CONTROLLER: i32 = 3000;
/// How often brokers send heartbeats (`broker.heartbeat.interval.ms`).
const HEARTBEAT_INTERVAL_MS: u64 = 2_000;

pub struct World {
    pub quorum: Quorum,
    /// The newest process of each broker, and its number.
    brokers: BTreeMap<i32, (Broker, u8)>,
    /// Names of all topics, including deleted ones.
    pub topics: BTreeMap<Uuid, String>,
    /// End offset of the records that were printed.
    told: Offset,
    /// Whether the controller's log messages are printed too.
    tells_log_lines: bool,
}

/// The controller's log messages during one command.
#[derive(Clone, Default)]
struct LogLines(Arc<Mutex<Vec<u8>>>);

impl io::Write for LogLines {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().expect("one thread").write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// A new cluster with the defaults of the newest release.
impl Default for World {
    fn default() -> World {
        World::with(|_| {})
    }
}

impl World {
    fn with(set: impl FnOnce(&mut Settings)) -> World {
        let mut quorum = Quorum::with(1, |settings| {
            settings.first_id = CONTROLLER;
            settings.periodic.max_idle_interval_ms = 0;
            set(settings);
        });
        quorum.active();
        quorum.settle();
        let mut world = World {
            quorum,
            brokers: BTreeMap::new(),
            topics: BTreeMap::new(),
            told: Offset(0),
            tells_log_lines: false,
        };
        world.told = world.state_end();
        world
    }

    pub fn state(&self) -> &State {
        self.quorum.node(NodeId(CONTROLLER)).stable_state()
    }

    pub fn state_end(&self) -> Offset {
        self.quorum.node(NodeId(CONTROLLER)).stable_end()
    }

    /// Runs a command. An error means that the command itself is wrong.
    pub fn play(&mut self, command: &mut Command) -> Result<String, String> {
        match command.name.as_str() {
            "quietly" => self.quietly(command),
            // From here on, commands also print the controller's log messages.
            "log-lines" => {
                self.tells_log_lines = true;
                Ok(String::new())
            }
            _ if self.tells_log_lines => {
                let lines = LogLines::default();
                let writer = lines.clone();
                let subscriber = tracing_subscriber::fmt()
                    .with_writer(move || writer.clone())
                    .with_ansi(false)
                    .with_target(false)
                    .without_time()
                    .finish();
                let told = tracing::subscriber::with_default(subscriber, || self.perform(command))?;
                let lines = lines.0.lock().expect("one thread");
                let lines = String::from_utf8_lossy(&lines);
                let lines = lines.lines().map(|line| format!("{}\n", line.trim_start()));
                Ok(told + &lines.collect::<String>())
            }
            _ => self.perform(command),
        }
    }

    fn perform(&mut self, command: &mut Command) -> Result<String, String> {
        let answer = match command.name.as_str() {
            "cluster" => self.cluster(command)?,
            "start" => self.start(command)?,
            "register" => self.register(command)?,
            "heartbeat" => self.heartbeat(command)?,
            "unregister" => self.unregister(command)?,
            "register-controller" => self.register_controller(command)?,
            "unregister-controller" => self.unregister_controller(command)?,
            "connect" => self.connect(command)?,
            "disconnect" => self.disconnect(command)?,
            "listen" => self.listen(command)?,
            "fetch" => self.fetch(command)?,
            "crash-detection" => self.crash_detection(),
            "kill" => self.kill(command)?,
            "pause-controller" => self.pause_controller(command)?,
            "fencings" => self.fencings(),
            "advance" => self.advance(command)?,
            "restart-controller" => self.restart_controller(),
            "lose-last-batch" => self.lose_last_batch()?,
            "restore" => self.restore(command)?,
            "create-topic" => self.create_topic(command)?,
            "create-partitions" => self.create_partitions(command)?,
            "delete-topic" => self.delete_topic(command)?,
            "alter-partition" => self.alter_partition(command)?,
            "elect-leaders" => self.elect_leaders(command)?,
            "reassign" => self.reassign(command)?,
            "assign-dirs" => self.assign_dirs(command)?,
            "alter-config" => self.alter_config(command)?,
            "alter-scram" => self.alter_scram(command)?,
            "update-feature" => self.update_feature(command)?,
            "allocate-producer-ids" => self.allocate_producer_ids(command)?,
            "show" => self.show(command)?,
            "status" => self.status(),
            "history" => self.history(),
            "plan" => self.plan(command)?,
            "moves" => self.moves(),
            "count-leaderless" => self.count_leaderless(command)?,
            other => return Err(format!("there is no command {other}")),
        };
        self.quorum.settle();
        check_counts(self.state());
        Ok(format!("{answer}{}", self.news()))
    }

    /// `quietly create-topic ...`: runs another command, and prints only the number of its lines.
    fn quietly(&mut self, command: &mut Command) -> Result<String, String> {
        let mut inner = command.inner();
        let told = self.play(&mut inner)?;
        match inner.is_used_up() {
            true => Ok(format!("({} lines)\n", told.lines().count())),
            false => Err(format!("a part of {} is not understood", inner.name)),
        }
    }

    /// Returns the records that were written since the last call.
    fn news(&mut self) -> String {
        let mut news = String::new();
        for (_, record, version) in self.records_from(self.told) {
            if let MetadataRecord::Topic(topic) = &record {
                self.topics.insert(topic.topic_id, topic.name.clone());
            }
            news += &format!(
                "{}\n",
                metadata_text::record(&record, version, &self.topics)
            );
        }
        self.told = self.state_end();
        news
    }

    /// Returns the log's records from an offset on, each with its offset and the version in which it was written.
    pub fn records_from(&self, from: Offset) -> Vec<(Offset, MetadataRecord, i16)> {
        let batches = self.quorum.nodes[&NodeId(CONTROLLER)]
            .disk
            .log
            .batches()
            .iter();
        let new = batches.filter(|batch| !batch.is_control() && batch.end_offset() > from);
        let records = new.flat_map(|batch| batch.records().expect("our own records"));
        let decoded = records
            .filter(|record| record.offset >= from)
            .map(|record| {
                let (decoded, version) =
                    MetadataRecord::decode(record.value).expect("our own record");
                (record.offset, decoded, version)
            });
        decoded.collect()
    }

    /// `cluster metadata.version=3.9 key=value`: starts a new cluster with these settings in server.properties.
    fn cluster(&mut self, command: &mut Command) -> Result<String, String> {
        let version: Option<String> = command.value(METADATA_VERSION)?;
        let version = version.map(|name| level(&name)).transpose()?;
        let elects_replacements = command.value(ELECT_REPLACED_REPLICAS)?;
        let fences_dead = command.value(FENCE_DEAD_BROKERS)?;
        let balances = command.value("auto.leader.rebalance.enable")?;
        let seconds: Option<u64> = command.value("leader.imbalance.check.interval.seconds")?;
        let properties: BTreeMap<_, _> = command.settings().into_iter().collect();
        *self = World::with(|settings| {
            settings.metadata_version = version.map_or(settings.metadata_version, MetadataVersion);
            settings.metadata.elect_replaced_replicas = elects_replacements.unwrap_or(true);
            settings.metadata.fence_dead_brokers = fences_dead.unwrap_or(false);
            settings.metadata.probe_brokers = fences_dead.unwrap_or(true);
            settings.periodic.auto_leader_rebalance_enable = balances.unwrap_or(true);
            settings.periodic.leader_imbalance_check_interval_ms = seconds.map(|it| it * 1000);
            settings.metadata.static_configs = Arc::new(properties);
        });
        self.told = Offset(0);
        Ok(String::new())
    }

    /// `register 1 rack=a dirs=1a,1b [clean|old-copy|same]`: registers the next process of a broker. With `clean`, the
    /// previous process shut down cleanly. With `old-copy`, an earlier one did, and the disk is a copy from that time.
    /// With `same`, the same process registers again.
    fn register(&mut self, command: &mut Command) -> Result<String, String> {
        let id: i32 = command.word()?;
        let known = self.brokers.get(&id);
        let (previous, count) = known.map_or((BrokerEpoch::NONE, 0), |(broker, count)| {
            (broker.epoch, *count)
        });
        let (is_same, is_clean) = (command.flag("same"), command.flag("clean"));
        let count = if is_same { count } else { count + 1 };
        let mut broker = Broker {
            incarnation_id: incarnation_id(NodeId(id), count),
            ..Broker::new(id)
        };
        let mut request = broker.registration();
        request.rack = command.value("rack")?;
        request.log_dirs = match directories(command.list("dirs")?) {
            Some(directories) => directories,
            None => vec![format!("{id}a").parse::<Directory>()?.0],
        };
        for listener in &mut request.listeners {
            if let Some(protocol) = command.value("protocol")? {
                listener.security_protocol = protocol;
            }
            if let Some(port) = command.value("port")? {
                listener.port = port;
            }
        }
        if let Some(port) = command.value("second-port")? {
            let (name, first) = ("EXTERNAL".to_owned(), request.listeners[0].clone());
            request.listeners.push(Listener {
                name,
                port,
                ..first
            });
        }
        if is_clean {
            request.previous_broker_epoch = previous;
        }
        if command.flag("old-copy") {
            request.previous_broker_epoch = BrokerEpoch(0);
        }
        if let Some(range) = command.value::<String>("metadata.version")? {
            let (min, max) = range.split_once("..").ok_or("a range is 3.9..4.1")?;
            let offered = request.features.iter_mut();
            for feature in offered.filter(|feature| feature.name == METADATA_VERSION) {
                feature.min_supported_version = level(min)?;
                feature.max_supported_version = level(max)?;
            }
        }
        let response = ask!(self.quorum, BrokerRegistration 4 request);
        if !response.error_code.is_ok() {
            return Ok(format!("{}\n", response.error_code));
        }
        broker.epoch = response.broker_epoch;
        self.brokers.insert(id, (broker, count));
        Ok(format!("epoch={}\n", response.broker_epoch))
    }

    /// `start 1 2 3`: registers and unfences brokers, without printing the records.
    fn start(&mut self, command: &mut Command) -> Result<String, String> {
        for id in command.words::<i32>()? {
            self.register(&mut Command::parse(&format!("register {id}")))?;
            self.heartbeat(&mut Command::parse(&format!("heartbeat {id}")))?;
        }
        self.told = self.state_end();
        Ok(String::new())
    }

    /// `heartbeat 1 [want-fence] [want-shutdown] [epoch=3] [offset=4] [offline=1a] [cordoned=1b]`: without `offset`,
    /// the broker has read the whole log.
    fn heartbeat(&mut self, command: &mut Command) -> Result<String, String> {
        let broker = self.sender(command)?;
        let offset: Option<i64> = command.value("offset")?;
        let request = BrokerHeartbeatRequest {
            broker_id: broker.id,
            broker_epoch: broker.epoch,
            current_metadata_offset: offset.map_or(self.state_end().plus(-1), Offset),
            want_fence: command.flag("want-fence"),
            want_shut_down: command.flag("want-shutdown"),
            offline_log_dirs: directories(command.list("offline")?).unwrap_or_default(),
            cordoned_log_dirs: directories(command.list("cordoned")?),
            ..Default::default()
        };
        let known = KnownBrokers {
            committed: self.state().brokers.clone(),
            newest: self.state().brokers.clone(),
        };
        let steady = heartbeats::steady(&known, &request);
        let before = self.state_end();
        let response = ask!(self.quorum, BrokerHeartbeat 2 request);
        if let Some(steady) = steady {
            // A connection would have answered this heartbeat itself, so the controller must not have written
            // anything.
            let (answer, end) = (response.clone(), self.state_end());
            assert_eq!((steady, before), (answer, end));
        }
        if !response.error_code.is_ok() {
            return Ok(format!("{}\n", response.error_code));
        }
        let mut answer = if response.is_fenced {
            "fenced"
        } else {
            "unfenced"
        }
        .to_owned();
        if !response.is_caught_up {
            answer += ", not caught up";
        }
        if response.should_shut_down {
            answer += ", should shut down";
        }
        Ok(answer + "\n")
    }

    /// Returns the broker that the next word names, with its newest epoch unless `epoch=` sets another.
    pub fn sender(&self, command: &mut Command) -> Result<Broker, String> {
        let broker = self.broker(command.word()?)?;
        let epoch: Option<i64> = command.value("epoch")?;
        let epoch = epoch.map_or(broker.epoch, BrokerEpoch);
        Ok(Broker { epoch, ..broker })
    }

    pub fn broker(&self, id: i32) -> Result<Broker, String> {
        let known = self.brokers.get(&id);
        known
            .map(|(broker, _)| broker.clone())
            .ok_or(format!("broker {id} never registered"))
    }

    /// `unregister 1`
    fn unregister(&mut self, command: &mut Command) -> Result<String, String> {
        let request = UnregisterBrokerRequest {
            broker_id: NodeId(command.word()?),
            ..Default::default()
        };
        let response = ask!(self.quorum, UnregisterBroker 0 request);
        Ok(result_line("", response.error_code, response.error_message))
    }

    /// `register-controller 3001`: registers another controller, which need not exist.
    fn register_controller(&mut self, command: &mut Command) -> Result<String, String> {
        let request = ControllerRegistrationRequest {
            controller_id: NodeId(command.word()?),
            ..Default::default()
        };
        let response = ask!(self.quorum, ControllerRegistration 0 request);
        Ok(result_line("", response.error_code, response.error_message))
    }

    /// `unregister-controller 3001`
    fn unregister_controller(&mut self, command: &mut Command) -> Result<String, String> {
        let request = UnregisterControllerRequest {
            controller_id: NodeId(command.word()?),
            ..Default::default()
        };
        let response = ask!(self.quorum, UnregisterController 0 request);
        Ok(result_line("", response.error_code, response.error_message))
    }

    /// `advance 9s alive=1,2`: lets time pass, during which these brokers send heartbeats.
    fn advance(&mut self, command: &mut Command) -> Result<String, String> {
        let text: String = command.word()?;
        let (number, unit) = match text.strip_suffix("ms") {
            Some(number) => (number, 1),
            None => (
                text.strip_suffix('s').ok_or("a time is 10s or 9000ms")?,
                1_000,
            ),
        };
        let mut left = unit * number.parse::<u64>().map_err(|error| error.to_string())?;
        let alive: Vec<i32> = command.list("alive")?.unwrap_or_default();
        while left > 0 {
            for id in &alive {
                self.heartbeat(&mut Command::parse(&format!("heartbeat {id}")))?;
            }
            let step = if alive.is_empty() {
                left
            } else {
                left.min(HEARTBEAT_INTERVAL_MS)
            };
            self.quorum.run_for(step);
            left -= step;
        }
        Ok(String::new())
    }

    /// Returns what `kraftd status` says about brokers and partitions.
    fn status(&self) -> String {
        let health = self.quorum.node(NodeId(CONTROLLER)).health(self.quorum.now);
        let findings = kraftd::status::findings_in_metadata(&health);
        findings.iter().map(|it| format!("{it}\n")).collect()
    }

    /// Returns what `kraftd history` says about the changes since the last call. The first call returns nothing.
    fn history(&mut self) -> String {
        let journal = self.quorum.take_journal(NodeId(CONTROLLER));
        let mut narrator = Narrator::default();
        narrator.expect(journal.authorships);
        for mut stretch in journal.stretches {
            for batch in &stretch.batches {
                replay_with(&mut stretch.state, batch, &mut narrator).expect("our own records");
            }
        }
        let line = |Change { origin, what }| match origin.author {
            Some(author) => format!("{author}: {}\n", what.text),
            None => format!("{}\n", what.text),
        };
        narrator.take().into_iter().map(line).collect()
    }

    /// Kills the controller, and starts it again from its disk.
    fn restart_controller(&mut self) -> String {
        self.quorum.kill(NodeId(CONTROLLER));
        self.quorum.start(NodeId(CONTROLLER));
        self.quorum.active();
        self.quorum.settle();
        String::new()
    }

    /// Simulates a failover in which the newest batch had not reached any other controller yet, and is lost.
    fn lose_last_batch(&mut self) -> Result<String, String> {
        let id = NodeId(CONTROLLER);
        self.quorum.kill(id);
        let node = self.quorum.nodes.get_mut(&id).expect("the controller");
        let batches = node.disk.log.batches();
        let last = batches.iter().rev().find(|batch| !batch.is_control());
        let last = last.ok_or("the log is empty")?;
        let (start, end) = (last.base_offset(), last.end_offset());
        node.disk
            .log
            .truncate(start)
            .map_err(|error| error.to_string())?;
        self.told = self.told.min(start);
        self.quorum.start(id);
        self.quorum.active();
        self.quorum.settle();
        Ok(format!("{} records are gone\n", end.0 - start.0))
    }
}

/// Compares the numbers that are updated with each record with a count of all partitions.
pub fn check_counts(state: &State) {
    let (mut under_replicated, mut reassigning, mut under_min_isr) = (0, 0, [0; 4]);
    let mut under_assumed = 0;
    for (name, _, partition) in state.topics.by_name() {
        let resource = ConfigResource::new(ResourceType::TOPIC, name);
        let own = state.configs.get(&resource, MIN_INSYNC_REPLICAS);
        let own: Option<usize> = own.and_then(|text| text.trim().parse().ok());
        let expected = partition.replicas.len() - partition.adding_replicas.len();
        let in_sync = partition.leader.map_or(0, |_| partition.isr.len());
        under_replicated += u64::from(in_sync < expected.max(1));
        reassigning += u64::from(partition.is_reassigning());
        under_assumed += u64::from(own.is_none() && in_sync == 1 && expected >= 3);
        for (default, count) in (1..).zip(&mut under_min_isr) {
            *count += u64::from(in_sync < own.unwrap_or(default).min(expected.max(1)));
        }
    }
    let counts = state.topics.counts();
    assert_eq!(
        (counts.under_replicated, counts.reassigning),
        (under_replicated, reassigning)
    );
    assert_eq!(
        [1, 2, 3, 4].map(|default| counts.under_min_isr(default)),
        under_min_isr
    );
    assert_eq!(counts.under_assumed_min_isr(), under_assumed);
}

/// Returns the settings that throttle replication.
pub fn throttles(state: &State) -> Vec<String> {
    let throttle = |record| match record {
        MetadataRecord::Config(it) if it.name.contains("throttle") => {
            Some(format!("{}: {}={}", it.resource_name, it.name, it.value?))
        }
        _ => None,
    };
    state.snapshot_records().filter_map(throttle).collect()
}

fn directories(named: Option<Vec<Directory>>) -> Option<Vec<Uuid>> {
    named.map(|named| named.into_iter().map(|directory| directory.0).collect())
}

pub fn result_line(name: &str, code: ErrorCode, message: Option<String>) -> String {
    let name = if name.is_empty() {
        String::new()
    } else {
        format!("{name}: ")
    };
    match (code, message) {
        (ErrorCode::NONE, _) => format!("{name}ok\n"),
        (code, Some(message)) => format!("{name}{code} {message}\n"),
        (code, None) => format!("{name}{code}\n"),
    }
}

/// Returns the level of a metadata.version, given its name or that of a release.
pub fn level(name: &str) -> Result<i16, String> {
    let version = MetadataVersion::parse(name, true);
    let version = version.ok_or(format!("there is no metadata.version {name}"));
    version.map(|version| version.0)
}
