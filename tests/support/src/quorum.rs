//! Controllers in one process, with in-memory disks and a network that loses no messages. Time passes only when
//! nothing else is left to do. Every request and response is encoded and decoded.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

use bytes::Bytes;
use kraftd::{
    controller::{
        Caller, Controller, LoadedSnapshot, LogEvent, Options, PeriodicOptions, RequestId,
        Restored, SnapshotBatches, SnapshotLoader, SnapshotOptions, apis,
    },
    driver::{self, Disk, Done, Driver, Io, Task, shared::SharedState, with_snapshot_part},
    log::LogError,
    metadata::{
        self,
        brokers::listeners::{Probe, ProbeResult},
        moves::mover::PlanJob,
    },
    protocol::{
        NodeId, Offset, OffsetAndEpoch, Uuid,
        api::{ApiKey, Request, Response},
        features::MetadataVersion,
        messages::controller_registration::Listener,
        record_batch::RecordBatch,
        records::MetadataRecord,
        wire::{Reader, Writer},
    },
    raft::{self, DiskJob, Endpoint, Peer, SendError, SnapshotRead, Token, VoterSet},
    security::Sender,
    time::{Now, Time},
};

use crate::memory_log::MemoryLog;

pub const CLUSTER_ID: &str = "AAAAAAAAAAAAAAAAAAAAXQ";
pub const LISTENER: &str = "CONTROLLER";

const FINE: &str = "a disk in memory does not fail";

/// Longest time that a test waits for anything, in simulated milliseconds.
const TIMEOUT_MS: u64 = 60_000;

pub struct Quorum {
    pub now: Now,
    pub nodes: BTreeMap<NodeId, Node>,
    /// Set by tests before the nodes start.
    pub settings: Settings,
    /// How long requests wait before a controller sees them, in milliseconds.
    pub queued_for_ms: u64,
    /// The sender of the next requests.
    pub sender: Sender,
    /// What a probe of each port finds. A probe of another port waits until that port is listed.
    pub ports: BTreeMap<u16, ProbeResult>,
    /// The probes without a result, and the nodes that have sent them.
    probes: Vec<(NodeId, Probe)>,
    in_transit: VecDeque<Transit>,
    /// The sender of the request behind each token.
    asked: BTreeMap<Token, Asked>,
    answers: BTreeMap<Token, Response>,
    next_token: u64,
}

/// `ask!(quorum, CreateTopics v7 request)`: sends a request to the active controller and returns its response.
#[macro_export]
macro_rules! ask {
    ($quorum:expr, $Api:ident $version:literal $request:expr) => {
        match $quorum.call($version, $request) {
            kraftd::protocol::api::Response::$Api(response) => response,
            other => panic!("answered with {other:?}"),
        }
    };
}
pub use ask;

/// Settings that tests vary.
#[derive(Clone)]
pub struct Settings {
    /// Id of the first node. The others follow.
    pub first_id: i32,
    pub metadata_version: MetadataVersion,
    /// The settings in server.properties that metadata depends on.
    pub metadata: metadata::Options,
    pub snapshots: SnapshotOptions,
    pub periodic: PeriodicOptions,
    pub append_linger_ms: Option<u64>,
    pub fetch_timeout_ms: u64,
}

pub struct Node {
    /// `None` while the process is down.
    driver: Option<Driver>,
    shared: Arc<SharedState>,
    pub disk: Disk<MemoryLog>,
    starts: u64,
    unsynced: bool,
    /// While this is set, appends do not become durable.
    pub disk_stalls: bool,
    /// While this is set, a firewall rejects the connections between this node and the others.
    pub is_cut_off: bool,
    /// How long each later step of a large operation takes.
    pub step_ms: u64,
    /// All batches that were ever appended here.
    pub appended: Vec<RecordBatch>,
}

struct Asked {
    server: NodeId,
    key: ApiKey,
    version: i16,
    /// The node that sent the request, and its id for it; `None` if a test sent it.
    node: Option<(NodeId, RequestId)>,
}

enum Transit {
    Request {
        from: NodeId,
        to: NodeId,
        id: RequestId,
        request: Request,
    },
    Answer {
        from: NodeId,
        to: NodeId,
        id: RequestId,
        outcome: Result<Response, SendError>,
    },
    /// A node continues a large operation after the messages that are on their way.
    Resume(NodeId),
}

impl Quorum {
    /// Starts a quorum of freshly formatted nodes with ids from 1 on, and the defaults of the newest release.
    pub fn of(size: i32) -> Quorum {
        Quorum::with(size, |_| {})
    }

    pub fn with(size: i32, set: impl FnOnce(&mut Settings)) -> Quorum {
        let mut settings = Settings {
            first_id: 1,
            metadata_version: MetadataVersion::LATEST_PRODUCTION,
            metadata: metadata::Options::default(),
            snapshots: SnapshotOptions::default(),
            periodic: PeriodicOptions::default(),
            append_linger_ms: None,
            fetch_timeout_ms: 2000,
        };
        set(&mut settings);
        let node = |_| Node {
            driver: None,
            shared: Arc::default(),
            disk: Disk::new(MemoryLog::default(), load_fetched, Time(0)),
            starts: 0,
            unsynced: false,
            disk_stalls: false,
            is_cut_off: false,
            step_ms: 0,
            appended: Vec::new(),
        };
        let ids = (settings.first_id..).take(size as usize).map(NodeId);
        let mut quorum = Quorum {
            now: Now {
                time: Time(1_000_000_000),
                wall_clock_ms: 1_700_000_000_000,
            },
            nodes: ids.map(|id| (id, node(id))).collect(),
            settings,
            queued_for_ms: 0,
            sender: Sender::default(),
            ports: BTreeMap::new(),
            probes: Vec::new(),
            in_transit: VecDeque::new(),
            asked: BTreeMap::new(),
            answers: BTreeMap::new(),
            next_token: 0,
        };
        for id in quorum.ids() {
            quorum.start(id);
        }
        quorum
    }

    pub fn ids(&self) -> Vec<NodeId> {
        self.nodes.keys().copied().collect()
    }

    pub fn node(&self, id: NodeId) -> &Controller {
        self.nodes[&id].controller().expect("the node is up")
    }

    pub fn node_mut(&mut self, id: NodeId) -> &mut Node {
        self.nodes.get_mut(&id).expect("a node of the quorum")
    }

    fn options(&self, id: NodeId) -> Options {
        let endpoint = |id: NodeId| Endpoint {
            listener_name: LISTENER.to_owned(),
            host: "localhost".to_owned(),
            port: 9000 + id.0 as u16,
        };
        let voters = self.ids().into_iter().map(|id| (id, endpoint(id)));
        Options {
            raft: raft::Options {
                node_id: id,
                directory_id: directory_id(id),
                cluster_id: CLUSTER_ID.to_owned(),
                advertised: endpoint(id),
                further_endpoints: Vec::new(),
                election_timeout_ms: 1000,
                fetch_timeout_ms: self.settings.fetch_timeout_ms,
                election_backoff_max_ms: 1000,
                retry_backoff_ms: 20,
                fetch_max_bytes: 8 << 20,
                fetch_snapshot_max_bytes: 1 << 20,
                request_timeout_ms: 2_000,
                high_watermark_delay_ms: 0,
                bootstrap_servers: Vec::new(),
                auto_join: false,
            },
            voters: VoterSet::new(voters.collect()),
            metadata: metadata::Options {
                node_id: id,
                voter_ids: self.nodes.keys().copied().collect::<BTreeSet<_>>(),
                cluster_id: CLUSTER_ID.to_owned(),
                bootstrap: metadata::activation::default_bootstrap(self.settings.metadata_version)
                    .into(),
                ..self.settings.metadata.clone()
            },
            listeners: vec![Listener {
                name: LISTENER.to_owned(),
                host: "localhost".to_owned(),
                port: 9000 + id.0 as u16,
                ..Default::default()
            }],
            periodic: self.settings.periodic,
            snapshots: self.settings.snapshots,
            append_linger_ms: self.settings.append_linger_ms,
            broker_heartbeat_interval_ms: 2000,
        }
    }

    /// Starts a node with the data on its disk.
    pub fn start(&mut self, id: NodeId) {
        let (options, now) = (self.options(id), self.now);
        let node = self.node_mut(id);
        assert!(node.driver.is_none(), "{id} runs already");
        node.starts += 1;
        let restored = restore(&mut node.disk.log, id, options.voters.ids().count());
        let seed = (node.starts << 32) | id.0 as u64;
        let controller = Controller::new(options, restored, seed, now);
        node.shared = Arc::default();
        node.driver = Some(Driver::new(controller, node.shared.clone()));
        self.perform(id);
    }

    pub fn take_journal(&mut self, id: NodeId) -> kraftd::controller::Journal {
        let driver = self
            .nodes
            .get_mut(&id)
            .and_then(|node| node.driver.as_mut());
        driver.expect("the node runs").controller.take_journal()
    }

    /// Stops a process like kill -9. Its disk remains, and the other nodes see their connections close.
    pub fn kill(&mut self, id: NodeId) {
        self.node_mut(id).driver = None;
        self.node_mut(id).unsynced = false;
        self.probes.retain(|(node, _)| *node != id);
        self.asked.retain(|_, asked| asked.server != id);
        for other in self.ids() {
            self.give(other, |controller, now| controller.on_disconnect(now, id));
        }
    }

    /// Makes a node give up its leadership, as it does when it is stopped.
    pub fn hand_over(&mut self, id: NodeId) {
        self.give(id, Controller::shutdown);
    }

    /// Waits for an active controller, and returns its id.
    pub fn active(&mut self) -> NodeId {
        self.run_until("there is an active controller", |quorum| {
            let ids = quorum.ids();
            ids.into_iter().find(|id| {
                let node = &quorum.nodes[id];
                !node.is_cut_off && node.controller().is_some_and(Controller::is_active)
            })
        })
    }

    /// Sends a request to the active controller, and waits for the response; see [`ask`].
    pub fn call(&mut self, api_version: i16, request: impl Into<Request>) -> Response {
        let active = self.active();
        let token = self.send(active, api_version, request);
        self.answer(token)
    }

    /// Sends a request to a node.
    pub fn send(&mut self, to: NodeId, api_version: i16, request: impl Into<Request>) -> Token {
        self.deliver(to, api_version, request.into(), None)
    }

    /// Waits for the response to a request.
    pub fn answer(&mut self, token: Token) -> Response {
        self.run_until("the request is answered", |quorum| {
            quorum.answers.remove(&token)
        })
    }

    /// Returns the response to a request, if it has arrived.
    pub fn answered(&mut self, token: Token) -> Option<Response> {
        self.answers.remove(&token)
    }

    fn deliver(
        &mut self,
        to: NodeId,
        version: i16,
        request: Request,
        node: Option<(NodeId, RequestId)>,
    ) -> Token {
        self.next_token += 1;
        let token = Token(self.next_token);
        let key = request.api_key();
        let served = apis::find(key).expect("an API that is served");
        assert!(
            served.versions.contains(&version),
            "{} v{version}",
            key.name()
        );
        let request = rewire(&request, version);
        self.asked.insert(
            token,
            Asked {
                server: to,
                key,
                version,
                node,
            },
        );
        let caller = Caller {
            token,
            api_version: version,
            listener_name: LISTENER.to_owned(),
            received: Time(self.now.time.0.saturating_sub(self.queued_for_ms * 1000)),
            sender: self.sender.clone(),
        };
        let now = self.now;
        let node = self.node_mut(to);
        if let Request::BrokerHeartbeat(heartbeat) = &request
            && let Some(answer) = node.shared.heartbeats.on_heartbeat(heartbeat, now.time)
        {
            self.route(token, answer.into());
            return token;
        }
        let driver = node.driver.as_mut().expect("the node is up");
        driver.begin(now);
        driver.on_request(now, caller, request);
        self.perform(to);
        token
    }

    /// Runs until `done` returns a result.
    pub fn run_until<R>(&mut self, what: &str, mut done: impl FnMut(&mut Self) -> Option<R>) -> R {
        let end = self.now.time.plus_ms(TIMEOUT_MS);
        loop {
            if let Some(result) = done(self) {
                return result;
            }
            if !self.step() {
                assert!(self.now.time < end, "not within {TIMEOUT_MS} ms: {what}");
                self.pass_time();
            }
        }
    }

    /// Runs for this many milliseconds.
    pub fn run_for(&mut self, ms: u64) {
        let end = self.now.time.plus_ms(ms);
        loop {
            while self.step() {}
            match self.next_deadline() {
                Some(deadline) if deadline <= end => self.pass_time(),
                _ => break,
            }
        }
        self.set_time(end);
    }

    /// Runs until nothing is left to do without letting time pass.
    pub fn settle(&mut self) {
        while self.step() {}
    }

    /// Lets one timer expire that is due, completes one sync, or delivers one message. Returns whether there was
    /// anything to do.
    fn step(&mut self) -> bool {
        if let Some(id) = self.ids().into_iter().find(|id| self.is_due(*id)) {
            self.give(id, |_, _| {});
            return true;
        }
        if let Some(id) = self
            .ids()
            .into_iter()
            .find(|id| self.nodes[id].wants_sync())
        {
            self.sync(id);
            return true;
        }
        if let Some(at) = self
            .probes
            .iter()
            .position(|(_, it)| self.ports.contains_key(&it.port))
        {
            let (id, probe) = self.probes.remove(at);
            let result = self.ports[&probe.port];
            self.give(id, |controller, now| {
                controller.on_probe(now, &probe, result)
            });
            return true;
        }
        let Some(transit) = self.in_transit.pop_front() else {
            return false;
        };
        match transit {
            Transit::Request {
                from,
                to,
                id,
                request,
            } => {
                let reachable = self.nodes[&to].driver.is_some()
                    && !self.nodes[&to].is_cut_off
                    && !self.nodes[&from].is_cut_off;
                if reachable {
                    let versions = &apis::find(request.api_key()).expect("served").versions;
                    self.deliver(to, *versions.end(), request, Some((from, id)));
                } else {
                    let outcome = Err(SendError::Refused);
                    self.in_transit.push_back(Transit::Answer {
                        from: to,
                        to: from,
                        id,
                        outcome,
                    });
                }
            }
            Transit::Answer {
                from,
                to,
                id,
                outcome,
            } => {
                let lost = self.nodes[&from].is_cut_off || self.nodes[&to].is_cut_off;
                let outcome = if lost {
                    Err(SendError::TimedOut)
                } else {
                    outcome
                };
                self.give(to, |controller, now| {
                    controller.on_response(now, from.into(), id, outcome)
                });
            }
            Transit::Resume(id) => {
                self.set_time(self.now.time.plus_ms(self.nodes[&id].step_ms));
                self.give(id, Controller::on_resume);
            }
        }
        true
    }

    fn sync(&mut self, id: NodeId) {
        let node = self.node_mut(id);
        node.unsynced = false;
        if let Some(Done::Event(event)) = node.disk.run(Task::Sync).expect(FINE) {
            self.give(id, |controller, now| controller.on_log(now, event));
        }
    }

    /// Gives a node an input, if it runs, and performs the effects that follow.
    pub fn give(&mut self, id: NodeId, input: impl FnOnce(&mut Controller, Now)) {
        let now = self.now;
        if let Some(driver) = &mut self.node_mut(id).driver {
            driver.begin(now);
            input(&mut driver.controller, now);
            self.perform(id);
        }
    }

    fn next_deadline(&self) -> Option<Time> {
        let live = self.nodes.values().filter_map(|node| node.driver.as_ref());
        live.filter_map(Driver::deadline).min()
    }

    fn pass_time(&mut self) {
        let deadline = self.next_deadline().expect("some node waits for something");
        self.set_time(deadline.max(self.now.time));
    }

    fn is_due(&self, id: NodeId) -> bool {
        let next = self.nodes[&id].driver.as_ref().and_then(Driver::deadline);
        next.is_some_and(|next| next <= self.now.time)
    }

    pub fn set_time(&mut self, time: Time) {
        self.now.wall_clock_ms += time.ms_since(self.now.time) as i64;
        self.now.time = time;
    }

    /// Performs a node's effects in order.
    fn perform(&mut self, id: NodeId) {
        let now = self.now;
        let next = |quorum: &mut Quorum| quorum.node_mut(id).driver.as_mut()?.next_effect(now);
        while let Some(effect) = next(self) {
            driver::perform(effect, &mut NodeIo { quorum: self, id });
        }
        if let Some(driver) = &self.nodes[&id].driver {
            driver.rest();
        }
    }

    /// Sends a response back to the sender of the request.
    fn route(&mut self, token: Token, response: Response) {
        let asked = self
            .asked
            .remove(&token)
            .expect("every request is answered once");
        assert_eq!(
            response.api_key(),
            asked.key,
            "the answer is of the API that was asked"
        );
        let response = rewire_response(&response, asked.version);
        match asked.node {
            None => {
                self.answers.insert(token, response);
            }
            Some((to, id)) => {
                let (from, outcome) = (asked.server, Ok(response));
                self.in_transit.push_back(Transit::Answer {
                    from,
                    to,
                    id,
                    outcome,
                });
            }
        }
    }

    /// Returns all metadata records in a node's log, with their offsets.
    pub fn records(&self, id: NodeId) -> Vec<(Offset, MetadataRecord)> {
        let batches = self.nodes[&id].disk.log.batches().iter();
        let data = batches.filter(|batch| !batch.is_control());
        data.flat_map(|batch| batch.metadata_records().expect("our own records"))
            .collect()
    }
}

impl Node {
    fn controller(&self) -> Option<&Controller> {
        self.driver.as_ref().map(|driver| &driver.controller)
    }

    fn wants_sync(&self) -> bool {
        self.unsynced && !self.disk_stalls
    }
}

/// The disk does everything at once, except syncs: see [`Quorum::step`].
struct NodeIo<'a> {
    quorum: &'a mut Quorum,
    id: NodeId,
}

impl Io for NodeIo<'_> {
    fn disk(&mut self, job: DiskJob) {
        let now = self.quorum.now;
        let node = self.quorum.node_mut(self.id);
        if let DiskJob::Append(batch) = &job {
            node.appended.push(batch.clone());
            node.unsynced = true;
        }
        match node.disk.perform(job).expect(FINE) {
            Some(Done::Event(event)) => {
                if let Some(driver) = &mut node.driver {
                    driver.controller.on_log(now, event);
                }
            }
            Some(Done::Reply(token, response)) => self.reply(token, response),
            Some(Done::Saved) | None => {}
        }
    }

    fn read_snapshot(&mut self, read: SnapshotRead) {
        let log = &self.quorum.node_mut(self.id).disk.log;
        let part = log.read_snapshot(read.id, read.position, read.max_bytes);
        let part = Ok(part.expect("a snapshot that exists"));
        let (token, response) = with_snapshot_part(read, part).expect(FINE);
        self.reply(token, response);
    }

    fn write_snapshot(&mut self, id: OffsetAndEpoch, batches: SnapshotBatches) {
        let now = self.quorum.now;
        let node = self.quorum.node_mut(self.id);
        let bytes = node.disk.log.write_snapshot(id, batches).expect(FINE);
        if let Some(driver) = &mut node.driver {
            let written = LogEvent::SnapshotWritten { id, bytes };
            driver.controller.on_log(now, written);
        }
    }

    fn send(&mut self, to: Peer, id: RequestId, request: Request) {
        let to = to.node().expect("these nodes have no bootstrap servers");
        self.quorum.in_transit.push_back(Transit::Request {
            from: self.id,
            to,
            id,
            request,
        });
    }

    fn resume_later(&mut self) {
        self.quorum.in_transit.push_back(Transit::Resume(self.id));
    }

    fn plan(&mut self, job: Box<PlanJob>) {
        let now = self.quorum.now;
        if let Some(driver) = &mut self.quorum.node_mut(self.id).driver {
            driver.controller.on_planned(now, job.run());
        }
    }

    fn probe(&mut self, probe: Probe) {
        self.quorum.probes.push((self.id, probe));
    }

    fn reply(&mut self, token: Token, response: Response) {
        self.quorum.route(token, response);
    }

    fn fail(&mut self, reason: String) {
        panic!("node {} stops: {reason}", self.id);
    }
}

/// Restores what a starting node reads from its disk.
fn restore(log: &mut MemoryLog, id: NodeId, configured_voters: usize) -> Restored {
    let recovered = log.open(id, configured_voters).expect(FINE);
    let content =
        |log: &MemoryLog, id| log.snapshot(id).expect("a snapshot that is listed").clone();
    let restored = driver::restore(log, recovered, |log, id| Ok(load(id, content(log, id))));
    restored.expect(FINE)
}

fn load_fetched(log: &MemoryLog, id: OffsetAndEpoch) -> Result<LoadedSnapshot, LogError> {
    Ok(load(id, log.fetched_snapshot()))
}

/// Reads a snapshot as a starting node does.
pub fn load(id: OffsetAndEpoch, mut bytes: Bytes) -> LoadedSnapshot {
    let batches = std::iter::from_fn(|| RecordBatch::split_off(&mut bytes).expect("a batch"));
    SnapshotLoader::load(id, batches).expect("a whole snapshot")
}

pub fn directory_id(id: NodeId) -> Uuid {
    let mut bytes = [0xd0; 16];
    bytes[12..].copy_from_slice(&id.0.to_be_bytes());
    Uuid(bytes)
}

fn rewire(request: &Request, version: i16) -> Request {
    let mut writer = Writer::new();
    request
        .encode(&mut writer, version)
        .expect("a request of this version");
    let bytes = writer.into_bytes();
    let mut reader = Reader::new(&bytes);
    Request::decode(request.api_key(), version, &mut reader).expect("what was just written")
}

fn rewire_response(response: &Response, version: i16) -> Response {
    let mut writer = Writer::new();
    response
        .encode(&mut writer, version)
        .expect("an answer of this version");
    let bytes = writer.into_bytes();
    let mut reader = Reader::new(&bytes);
    Response::decode(response.api_key(), version, &mut reader).expect("what was just written")
}
