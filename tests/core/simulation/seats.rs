//! The state of each client: the response that it waits for, the controller that it asks, and when it asks next.

use kraftd::{
    controller::RequestId,
    protocol::{
        ErrorCode, NodeId, Offset,
        api::Response,
        record_batch::RecordBatch,
        records::{FeatureLevelRecord, MetadataRecord},
    },
    raft::{Raft, SendError},
    time::Time,
};
use rand::{RngExt, seq::IteratorRandom};
use testing::voters::client_request;

use crate::simulation::{
    admin::Admin,
    clients::{BROKERS, Broker, Client},
    core::Core,
    coverage::Mark,
    node::{Asker, Node},
    observer::Observer,
    processes::Reach,
    wire::is_pre_vote,
    world::{Event, World},
};

/// Clients are numbered from here on.
const FIRST_CLIENT: i32 = 100;
/// The client that is a second broker with the id of another one.
const TWIN: NodeId = NodeId(99);
const BROKER_PAUSE_MS: u64 = 200;
/// Observers beyond the two that always exist have ids from here on.
const FIRST_MORE_OBSERVER: i32 = 200;
/// In a rush there are this many times as many requests as usual.
const RUSH: u64 = 10;
/// A client waits this long for a response, in milliseconds, unless it fetches the log.
const CLIENT_TIMEOUT_MS: u64 = 3_000;

/// A client, and the state of its last request.
pub struct ClientState {
    pub client: Client,
    /// The node that it takes for the active controller.
    to: NodeId,
    waits_for: Option<RequestId>,
    /// The end of everything that had been acknowledged to any client when it sent the request.
    asked: Offset,
    /// The mean pause between its requests, in milliseconds.
    mean_pause_ms: u64,
}

impl ClientState {
    pub fn awaits(&self, id: RequestId) -> bool {
        self.waits_for == Some(id)
    }
}

impl World {
    pub fn add_clients(&mut self) {
        let observer = |id, version| Client::Observer(Box::new(Observer::new(id, version)));
        let pause_ms = self.plan.observer_pause_ms;
        let mut clients = vec![
            (observer(NodeId(100), 18), pause_ms),
            (observer(NodeId(101), 17), pause_ms),
        ];
        if self.plan.controllers {
            for id in BROKERS {
                let mut broker = Broker::new(NodeId(id), self.plan.heartbeats);
                broker.has_proxy = self.plan.reach == Some(Reach::AlsoByProxy);
                clients.push((Client::Broker(broker), BROKER_PAUSE_MS));
            }
            let pause_ms = self.plan.propose_every_ms;
            let id = |at: usize| NodeId(FIRST_CLIENT + at as i32);
            let admin = Admin::new(id(clients.len()), None, &self.plan);
            clients.push((Client::Admin(admin), pause_ms));
            for _ in 1..RUSH {
                let hurried =
                    Admin::new(id(clients.len()), Some(self.plan.huge_one_in), &self.plan);
                clients.push((Client::Admin(hurried), pause_ms));
            }
        }
        for id in 0..self.plan.more_observers {
            clients.push((observer(NodeId(FIRST_MORE_OBSERVER + id), 18), 3));
        }
        for (id, (client, mean_pause_ms)) in (FIRST_CLIENT..).zip(clients) {
            let seat = ClientState {
                client,
                to: NodeId(1),
                waits_for: None,
                asked: Offset(0),
                mean_pause_ms,
            };
            self.clients.insert(NodeId(id), seat);
            self.after(1_000, Event::Client(NodeId(id)));
        }
        if self.plan.controllers && self.plan.twin {
            self.add_broker_with_duplicate_id();
        }
    }

    /// Adds a broker with an id that is in use. It starts some time later.
    fn add_broker_with_duplicate_id(&mut self) {
        let id = BROKERS.choose(&mut self.rng).map(NodeId).expect("a broker");
        let (heartbeats, history) = (self.plan.heartbeats, &mut self.checker.history);
        let twin = Broker::twin(id, heartbeats, self.rng.random(), history);
        let seat = ClientState {
            client: Client::Broker(twin),
            to: NodeId(1),
            waits_for: None,
            asked: Offset(0),
            mean_pause_ms: BROKER_PAUSE_MS,
        };
        self.clients.insert(TWIN, seat);
        let ms = self.rng.random_range(0..self.plan.faults_until_ms / 2);
        self.after(ms * 1000, Event::Client(TWIN));
    }

    pub fn client_ids(&self) -> Vec<NodeId> {
        self.clients.keys().copied().collect()
    }

    /// Returns the clients that copy the log, as brokers do.
    pub fn observers(&self) -> impl Iterator<Item = (NodeId, &Observer)> {
        self.clients
            .iter()
            .filter_map(|(id, seat)| match &seat.client {
                Client::Observer(observer) => Some((*id, &**observer)),
                Client::Broker(_) | Client::Admin(_) => None,
            })
    }

    fn is_rush(&self) -> bool {
        self.rush_until > self.now && !self.healed
    }

    /// Wakes all clients that are only active in a rush.
    pub fn rush(&mut self, until: Time) {
        self.rush_until = until;
        let hurried = |seat: &&ClientState| matches!(&seat.client, Client::Admin(admin) if admin.is_rush_only());
        let seats = self.clients.iter().filter(|(_, seat)| hurried(seat));
        for id in seats.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.after(0, Event::Client(id));
        }
    }

    /// Acts as a client of raft alone: every leader appends a batch.
    pub fn propose(&mut self) {
        let hurry = if self.is_rush() { RUSH } else { 1 };
        let us = self
            .rng
            .random_range(0..self.plan.propose_every_ms * 2_000 / hurry);
        self.after(us, Event::Propose);
        for id in self.node_ids() {
            let node = &self.nodes[&id];
            if node.is_stalled(self.now) || !node.raft().is_some_and(Raft::is_leader) {
                continue;
            }
            self.proposed += 1;
            let records = self.rng.random_range(1..=3);
            self.append_value(id, format!("value-{}", self.proposed), records);
        }
    }

    /// Lets a leader of raft alone append a batch that has this many records with the value.
    pub fn append_value(&mut self, id: NodeId, value: String, records: usize) {
        let record = MetadataRecord::from(FeatureLevelRecord {
            name: value,
            ..Default::default()
        });
        let life = self.node(id).life;
        self.with(id, life, |core, now| {
            let Core::Raft(raft) = core else {
                panic!("controllers write their own records")
            };
            // A timer may have fired just before this input.
            if !raft.is_leader() {
                return;
            }
            let records = std::iter::repeat_n((&record, 0), records);
            let (end, epoch) = (raft.end_offset(), raft.epoch());
            let batch = RecordBatch::of_records(end, epoch, now.wall_clock_ms, records);
            raft.append(now, batch.expect("a batch within the limit"));
        });
    }

    pub fn on_client(&mut self, id: NodeId) {
        if let Some(down_us) = self.disturb_broker(id) {
            return self.after(down_us, Event::Client(id));
        }
        let any = NodeId(self.rng.random_range(1..=self.plan.nodes));
        let (is_rush, calm) = (self.is_rush(), self.healed || self.plan.calm_brokers);
        let seat = self.clients.get_mut(&id).expect("a client");
        if matches!(&seat.client, Client::Admin(admin) if admin.is_rush_only() && !is_rush) {
            return;
        }
        // The administrator has noticed the mistake and stopped it.
        if matches!(&seat.client, Client::Broker(broker) if broker.has_duplicate_id() && calm) {
            return;
        }
        let history = &mut self.checker.history;
        seat.asked = history.acknowledged();
        let (to, version, request) = match &mut seat.client {
            Client::Observer(observer) => observer.ask(self.now, any),
            Client::Broker(broker) => {
                // It reads the metadata from any node that it can reach, so it may know more or less than the
                // controller that it asks.
                let source = self.nodes.get(&any).filter(|source| {
                    self.network.connects(id, any) && !source.is_stalled(self.now)
                });
                let core = source.and_then(|source| source.core.as_ref());
                broker.read(&mut self.rng, core.and_then(Core::stable_end), calm);
                if self.plan.many_shutdowns && !calm && self.rng.random_ratio(1, 4) {
                    broker.leave();
                }
                let state = self.checker.images.up_to(broker.has_read());
                let (version, request) = broker.ask(&mut self.rng, state, calm, history);
                (seat.to, version, request)
            }
            Client::Admin(admin) => {
                let state = self.checker.images.latest().stable();
                // In the second half of the time without faults, cancelling is no longer left to chance.
                let is_late =
                    self.now.0 / 1000 > self.plan.faults_until_ms.midpoint(self.plan.ends_at_ms);
                let cancellation = is_late.then(|| admin.cancel_moves(&mut self.rng, state));
                let (version, request) = cancellation
                    .flatten()
                    .unwrap_or_else(|| admin.ask(&mut self.rng, state, calm, history));
                (seat.to, version, request)
            }
        };
        self.next_request += 1;
        let asker = Asker {
            node: id,
            life: 0,
            id: RequestId::Raft(client_request(self.next_request)),
            version,
            wants_pre_vote: is_pre_vote(&request),
        };
        seat.waits_for = Some(asker.id);
        let ms = self.now.0 / 1000;
        tracing::debug!(ms, client = id.0, to = to.0, ?request, "asks");
        let timeout_ms = match seat.client {
            Client::Observer(_) => Observer::timeout_ms(self.plan.request_timeout_ms),
            Client::Broker(_) | Client::Admin(_) => CLIENT_TIMEOUT_MS,
        };
        self.transmit(asker, to, request, timeout_ms);
    }

    pub fn on_client_answer(
        &mut self,
        to: Asker,
        from: NodeId,
        outcome: Result<Response, SendError>,
    ) {
        let any = self.nodes.keys().copied().choose(&mut self.rng);
        let seat = self.clients.get_mut(&to.node).expect("a client");
        if !seat.awaits(to.id) {
            return;
        }
        seat.waits_for = None;
        let now = self.now;
        tracing::debug!(
            ms = now.0 / 1000,
            client = to.node.0,
            ?outcome,
            "is answered"
        );
        match &mut seat.client {
            Client::Observer(observer) => {
                let before = observer.high_watermark();
                observer.on_answer(now, from, outcome);
                if observer.high_watermark() > before {
                    self.checker
                        .on_observed(to.node, observer.committed_from(before));
                }
            }
            other => {
                if let (Client::Broker(broker), Ok(Response::BrokerRegistration(answer))) =
                    (&*other, &outcome)
                    && broker.has_duplicate_id()
                {
                    let mark = match answer.error_code {
                        ErrorCode::NONE => Some(Mark::TwinTookOver),
                        ErrorCode::DUPLICATE_BROKER_REGISTRATION => Some(Mark::TwinRefused),
                        _ => None,
                    };
                    mark.into_iter().for_each(|mark| self.coverage.reach(mark));
                }
                if other.on_answer(seat.asked, outcome, &mut self.checker.history) {
                    let told = self.nodes.get(&from).and_then(Node::raft);
                    let told = told.and_then(|raft| raft.quorum_state().leader);
                    let told = told.filter(|_| self.rng.random());
                    seat.to = told.or(any).expect("at least one node");
                }
            }
        }
        let calm = Time(self.plan.faults_until_ms * 1000);
        let sleep_us = match &mut seat.client {
            Client::Broker(broker) => broker.take_sleep_ms() * 1000,
            Client::Observer(_) | Client::Admin(_) => 0,
        }
        .min(calm.0.saturating_sub(now.0));
        self.processes
            .paused_until
            .insert(to.node, Time(now.0 + sleep_us));
        // Long pauses only save time. Once a broker has something to prove, it fetches at once, as Java's does.
        let catches_up = matches!(&seat.client, Client::Observer(it) if self.healed && it.high_watermark() < Some(self.healed_at));
        let mean_pause_ms = if catches_up { 1 } else { seat.mean_pause_ms };
        let us = self.rng.random_range(0..=mean_pause_ms * 2_000);
        self.after(sleep_us + us, Event::Client(to.node));
    }
}
