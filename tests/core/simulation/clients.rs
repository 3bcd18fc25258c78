//! Clients of the simulated cluster. They look for the active controller, send it requests, and have the responses
//! checked against the log. The brokers are defined here.

use std::ops::Range;

use kraftd::{
    metadata::State,
    protocol::{
        BrokerEpoch, Epoch, ErrorCode, NodeId, Offset, Uuid,
        api::{Request, Response},
        features::{self, METADATA_VERSION},
        messages::{
            allocate_producer_ids::AllocateProducerIdsRequest,
            broker_heartbeat::BrokerHeartbeatRequest,
            broker_registration::{BrokerRegistrationRequest, Feature, Listener},
        },
    },
    raft::SendError,
};
use rand::{RngExt, seq::IteratorRandom};
use rand_chacha::ChaCha8Rng;

use crate::simulation::{
    admin::Admin,
    core::CLUSTER_ID,
    history::{History, Registered},
    observer::Observer,
    replicas,
};

/// Ids of the brokers.
pub const BROKERS: Range<i32> = 102..105;

/// The port of a broker's proxy is this much higher than its own.
pub const PROXY_PORTS: u16 = 10_000;

/// Which requests of a broker are heartbeats. A real broker sends them on a connection of its own. Here it waits for
/// each response before it sends the next request, so another request can delay a heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Heartbeats {
    AtRandom,
    AtLeastEverySecond,
    All,
}

pub enum Client {
    Observer(Box<Observer>),
    Broker(Broker),
    Admin(Admin),
}

/// A broker, across restarts of its process.
pub struct Broker {
    pub id: NodeId,
    incarnation_id: Uuid,
    lives: u8,
    /// One byte for each of its two disks, from which their directory ids are made.
    disks: [u8; 2],
    /// It was started by mistake, with the id of another broker.
    has_duplicate_id: bool,
    /// It has a second listener, behind a proxy.
    pub has_proxy: bool,
    epoch: Option<BrokerEpoch>,
    /// It asks for a controlled shutdown.
    leaving: bool,
    /// The epoch of its previous process, if that was shut down gracefully.
    left: Option<BrokerEpoch>,
    /// Its failed directory, if one of its disks has failed.
    failed_directory: Option<Uuid>,
    heartbeats: Heartbeats,
    /// Its last request was a heartbeat.
    last_was_heartbeat: bool,
    /// The end of the metadata that it has read.
    read: Offset,
    /// It reads new metadata before one in this many requests. Otherwise it works with what it knows.
    reads_one_in: u32,
    /// Leader epoch and partition epoch in its last AlterPartition request.
    proposed: (Epoch, i32),
    /// The broker epoch in which it last requested producer ids.
    asked_in: BrokerEpoch,
    sleep_ms: u64,
}

impl Broker {
    pub fn new(id: NodeId, heartbeats: Heartbeats) -> Broker {
        Broker {
            id,
            incarnation_id: Uuid([id.0 as u8; 16]),
            lives: 0,
            disks: [0xd0, 0xe0],
            has_duplicate_id: false,
            has_proxy: false,
            epoch: None,
            leaving: false,
            left: None,
            failed_directory: None,
            heartbeats,
            last_was_heartbeat: false,
            read: Offset(0),
            reads_one_in: 1,
            proposed: (Epoch(0), 0),
            asked_in: BrokerEpoch::NONE,
            sleep_ms: 0,
        }
    }

    /// Creates a second process with this id, on the same disks or on its own.
    pub fn twin(
        id: NodeId,
        heartbeats: Heartbeats,
        same_disks: bool,
        history: &mut History,
    ) -> Broker {
        let mut broker = Broker::new(id, heartbeats);
        broker.has_duplicate_id = true;
        broker.incarnation_id.0[2] = !broker.incarnation_id.0[2];
        if !same_disks {
            broker.disks = [0xa0, 0xb0];
        }
        history.on_start_after_crash(broker.incarnation_id);
        broker
    }

    pub fn has_duplicate_id(&self) -> bool {
        self.has_duplicate_id
    }

    pub fn incarnation_id(&self) -> Uuid {
        self.incarnation_id
    }

    pub fn port(&self) -> u16 {
        9_000 + self.id.0 as u16 + 100 * u16::from(self.has_duplicate_id)
    }

    /// Whether its listeners are open.
    pub fn listens(&self) -> bool {
        self.epoch.is_some()
    }

    /// The failed directory that it reports while it is registered.
    pub fn failed_directory(&self) -> Option<Uuid> {
        self.failed_directory
    }

    /// Returns how long the broker stands still now, and resets that.
    pub fn take_sleep_ms(&mut self) -> u64 {
        std::mem::take(&mut self.sleep_ms)
    }

    /// Starts a new process. `left` is the epoch of the old one if that was shut down gracefully. Otherwise messages
    /// may be lost.
    pub fn restart(&mut self, left: Option<BrokerEpoch>, history: &mut History) {
        (self.leaving, self.failed_directory, self.left) = (false, None, left);
        self.lives = self.lives.wrapping_add(1);
        self.incarnation_id.0[0] = self.lives;
        self.incarnation_id.0[1] = self.lives.wrapping_add(77);
        self.epoch = None;
        if left.is_none() {
            history.on_start_after_crash(self.incarnation_id);
        }
    }

    pub fn leave(&mut self) {
        self.leaving = true;
    }

    /// The epoch of its registration as far as it knows, or `None` while it shuts down.
    pub fn epoch(&self) -> Option<BrokerEpoch> {
        self.epoch.filter(|_| !self.leaving)
    }

    /// Reads metadata up to `end`, if it reads at all this time. It never forgets what it has read, even if this node
    /// has less.
    pub fn read(&mut self, rng: &mut ChaCha8Rng, end: Option<Offset>, calm: bool) {
        if calm || rng.random_ratio(1, self.reads_one_in) {
            self.read = self.read.max(end.unwrap_or_default());
        }
    }

    pub fn has_read(&self) -> Offset {
        self.read
    }

    /// Returns its next request with the API version, based on `state`, the metadata that it knows. In a `calm` world
    /// it neither restarts nor loses a disk.
    pub fn ask(
        &mut self,
        rng: &mut ChaCha8Rng,
        state: &State,
        calm: bool,
        history: &mut History,
    ) -> (i16, Request) {
        match rng.random_range(0..600) {
            _ if calm => {}
            0..3 => self.restart(None, history),
            3..5 => self.leave(),
            5..7 => self.sleep_ms = rng.random_range(1_000..20_000),
            // Only one disk fails: a broker without any disk exits.
            7..10 if self.failed_directory.is_none() => {
                self.failed_directory = self.log_dirs().into_iter().choose(rng);
            }
            10..14 => self.reads_one_in = [1, 5, 50][rng.random_range(0..3)],
            _ => {}
        }
        let Some(epoch) = self.epoch else {
            return (4, self.registration().into());
        };
        if self.leaving {
            history.leaves(epoch);
        }
        let last_was_heartbeat = std::mem::take(&mut self.last_was_heartbeat);
        let is_free = match self.heartbeats {
            Heartbeats::AtRandom => last_was_heartbeat || !calm,
            Heartbeats::AtLeastEverySecond => last_was_heartbeat,
            Heartbeats::All => false,
        };
        let proposes = is_free && rng.random() && !self.leaving;
        let proposal = proposes.then(|| replicas::propose_isr(rng, (self.id, epoch), state));
        if let Some(request) = proposal.flatten() {
            let asked = &request.topics[0].partitions[0];
            self.proposed = (asked.leader_epoch, asked.partition_epoch);
            return (3, request.into());
        }
        if is_free && rng.random_ratio(1, 3) {
            // This may be the directory that has just failed.
            let directory = self.log_dirs()[rng.random_range(0..2)];
            if let Some(request) = replicas::assign(rng, (self.id, epoch), state, directory) {
                return (0, request.into());
            }
        }
        if is_free && rng.random_ratio(1, 3) {
            self.asked_in = epoch;
            let request = AllocateProducerIdsRequest {
                broker_id: self.id,
                broker_epoch: epoch,
                ..Default::default()
            };
            return (0, request.into());
        }
        self.last_was_heartbeat = true;
        let stale = rng.random_ratio(1, 100) && !calm;
        let request = BrokerHeartbeatRequest {
            broker_id: self.id,
            broker_epoch: if stale {
                BrokerEpoch(epoch.0 - 1)
            } else {
                epoch
            },
            // Heartbeats carry the last offset, not the end.
            current_metadata_offset: self.read.plus(-1),
            want_shut_down: self.leaving,
            offline_log_dirs: self.failed_directory.into_iter().collect(),
            ..Default::default()
        };
        (1, request.into())
    }

    fn log_dirs(&self) -> Vec<Uuid> {
        let of = |salt: u8| Uuid([self.id.0 as u8 ^ salt; 16]);
        self.disks.map(of).to_vec()
    }

    fn registration(&self) -> BrokerRegistrationRequest {
        let features = features::supported(false).into_iter();
        let features = features.map(|(name, range)| Feature {
            name: name.to_owned(),
            min_supported_version: range.min,
            max_supported_version: match name {
                METADATA_VERSION => 33,
                _ => range.max,
            },
            ..Default::default()
        });
        let proxy = self
            .has_proxy
            .then_some(("EXTERNAL", self.port() + PROXY_PORTS));
        let listeners = [("PLAINTEXT", self.port())].into_iter().chain(proxy);
        let listeners = listeners.map(|(name, port)| Listener {
            name: name.to_owned(),
            host: "localhost".to_owned(),
            port,
            ..Default::default()
        });
        BrokerRegistrationRequest {
            broker_id: self.id,
            cluster_id: CLUSTER_ID.to_owned(),
            incarnation_id: self.incarnation_id,
            listeners: listeners.collect(),
            features: features.collect(),
            rack: None,
            log_dirs: self.log_dirs(),
            previous_broker_epoch: self.left.unwrap_or(BrokerEpoch::NONE),
            ..Default::default()
        }
    }

    /// Handles a response. Returns whether to ask another controller next. `asked` is the end of everything that had
    /// been acknowledged when the request was sent.
    fn on_answer(&mut self, asked: Offset, response: Response, history: &mut History) -> bool {
        let error = match response {
            Response::BrokerRegistration(answer) => {
                if answer.error_code.is_ok() {
                    let registered = Registered {
                        broker: self.id,
                        incarnation_id: self.incarnation_id,
                    };
                    history.registered(asked, answer.broker_epoch, registered);
                    self.epoch = Some(answer.broker_epoch);
                }
                answer.error_code
            }
            Response::BrokerHeartbeat(answer) => {
                if answer.should_shut_down {
                    self.restart(self.epoch, history);
                }
                answer.error_code
            }
            Response::AlterPartition(answer) => {
                for topic in &answer.topics {
                    let done = topic.partitions.iter().filter(|one| one.error_code.is_ok());
                    done.for_each(|one| history.altered(asked, topic.topic_id, one));
                    for refused in &topic.partitions {
                        history.refused(topic.topic_id, refused, self.proposed);
                    }
                }
                answer.error_code
            }
            Response::AssignReplicasToDirs(answer) => {
                for directory in &answer.directories {
                    history.assigned(self.id, directory);
                }
                answer.error_code
            }
            Response::AllocateProducerIds(answer) => {
                match answer.error_code {
                    ErrorCode::NONE => {
                        let first = answer.producer_id_start;
                        history.allocated(asked, first, (self.id, self.asked_in));
                    }
                    // The log has another epoch for this broker, so it must register again with a new process.
                    ErrorCode::STALE_BROKER_EPOCH => self.restart(None, history),
                    _ => {}
                }
                answer.error_code
            }
            other => panic!("answered with {other:?}"),
        };
        error == ErrorCode::NOT_CONTROLLER
    }
}

impl Client {
    /// Passes a response to the client. Returns whether it should ask another controller next. `asked` is the end of
    /// everything that had been acknowledged when the request was sent.
    pub fn on_answer(
        &mut self,
        asked: Offset,
        outcome: Result<Response, SendError>,
        history: &mut History,
    ) -> bool {
        match (self, outcome) {
            (Client::Observer(_), _) => panic!("observers are told when they are answered"),
            (Client::Broker(broker), Ok(response)) => broker.on_answer(asked, response, history),
            (Client::Admin(admin), Ok(response)) => admin.on_answer(asked, response, history),
            (Client::Broker(_), Err(_)) => true,
            (Client::Admin(admin), Err(_)) => {
                admin.on_silence();
                true
            }
        }
    }
}
