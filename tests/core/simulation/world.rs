//! The simulated world. One queue of events, ordered by time, drives nodes, disks, network, clients and faults. All
//! randomness comes from one seed, so the same seed gives the same run.

use std::collections::BTreeMap;

use kraftd::{
    controller::{LogEvent, SnapshotBatches},
    metadata::{
        brokers::{
            Session,
            listeners::{Probe, ProbeResult},
            processes::ConnectionEvent,
        },
        moves::mover::PlanJob,
    },
    protocol::{
        Epoch, NodeId, Offset, OffsetAndEpoch,
        api::{Request, Response},
        messages::fetch::FetchResponse,
    },
    raft::{Raft, SendError, Token},
    time::{Now, Time},
};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::simulation::{
    checker::Checker,
    clients::Client,
    core::{Core, load_fetched, load_nothing},
    coverage::{Coverage, Mark},
    crossing::{Input, POSTPONED_US, Situation},
    links::{Links, Transfer},
    nemesis::Fault,
    network::Network,
    node::{Asker, Node},
    plan::Plan,
    processes::Processes,
    seats::ClientState,
    steps::Steps,
};

/// How long before the end of a run clients stop requesting changes, in milliseconds. Every node can catch up then.
const REST_MS: u64 = 1_000;
/// The node that runs an old release, if the plan has one.
pub const OLD_NODE: NodeId = NodeId(1);

pub enum Event {
    Request {
        to: NodeId,
        from: Asker,
        request: Request,
        /// When the connection read it, by the clock of `to`.
        arrived: Option<Time>,
    },
    Answer {
        to: Asker,
        from: NodeId,
        outcome: Result<Response, SendError>,
    },
    /// A part of a message has crossed its link.
    Part(Box<Transfer>),
    Disconnect {
        node: NodeId,
        life: u64,
        peer: NodeId,
    },
    BrokerConnection {
        node: NodeId,
        life: u64,
        session: Session,
        event: ConnectionEvent,
    },
    Probed {
        node: NodeId,
        life: u64,
        probe: Probe,
        result: ProbeResult,
    },
    /// The disk has finished its task.
    DiskDone {
        node: NodeId,
        life: u64,
    },
    /// The disk has been idle until this time.
    DiskRested {
        node: NodeId,
        life: u64,
        at: Time,
    },
    /// The disk reports something to the controller thread.
    Log {
        node: NodeId,
        life: u64,
        event: LogEvent,
    },
    /// The controller continues a large operation.
    Resume {
        node: NodeId,
        life: u64,
    },
    /// The thread that plans moves finishes.
    Planned {
        node: NodeId,
        life: u64,
        job: Box<PlanJob>,
    },
    /// The thread that writes a snapshot finishes.
    SnapshotDone {
        node: NodeId,
        life: u64,
        id: OffsetAndEpoch,
        batches: Box<SnapshotBatches>,
    },
    SpaceFreed(NodeId),
    DiskRepaired(NodeId),
    DisksBack,
    LoseDisk {
        node: NodeId,
        /// If set, the disk is lost once the node has voted for a candidate that is not yet leader, or at this time
        /// at the latest.
        voted_before: Option<Time>,
    },
    NameRight((NodeId, NodeId)),
    Link {
        link: (NodeId, NodeId),
        cut: bool,
    },
    Clog {
        link: (NodeId, NodeId),
        until: Time,
    },
    SaveLate {
        node: NodeId,
        life: u64,
    },
    ReadLate {
        node: NodeId,
        life: u64,
        token: Token,
        response: FetchResponse,
    },
    Wake {
        node: NodeId,
        life: u64,
        at: Time,
    },
    /// A busy process is free for its next input.
    Free(NodeId),
    Start(NodeId),
    /// The operator has noticed a wrong file.
    Restart {
        node: NodeId,
        life: u64,
    },
    Client(NodeId),
    Propose,
    RemoveVoter,
    Visit,
    Fault(Fault),
    Heal,
    Rest,
}

pub struct World {
    pub plan: Plan,
    pub rng: ChaCha8Rng,
    pub now: Time,
    /// Boxed, because the map moves its entries.
    queue: BTreeMap<(Time, u64), Box<Event>>,
    next_event: u64,
    pub nodes: BTreeMap<NodeId, Node>,
    pub clients: BTreeMap<NodeId, ClientState>,
    /// Two nodes that have each other's disk.
    pub swapped: Option<(NodeId, NodeId)>,
    /// Node 1 runs an old release at present.
    pub old_release: bool,
    pub coverage: Coverage,
    pub state_moves: u64,
    /// Where the request that is being handled starts, if it is a Fetch.
    pub on_fetch: Option<OffsetAndEpoch>,
    pub network: Network,
    pub links: Links,
    pub processes: Processes,
    pub checker: Checker,
    pub healed: bool,
    /// Where the committed log ended when all faults did, and by when more must be committed.
    pub healed_at: Offset,
    pub owes_commit: Option<Time>,
    /// Whether the leader has been given something to commit ([`World::write_if_idle`]).
    has_asked_for_commit: bool,
    /// As planned, or later if a node has much to copy.
    ends_at: Time,
    /// Where the longest log ended when clients stopped requesting changes.
    pub rested_at: Option<Offset>,
    /// Until then there are more requests than usual.
    pub rush_until: Time,
    pub next_request: u64,
    pub proposed: u64,
    /// A running digest of everything that happened.
    trace: u64,
    events: u64,
}

/// The result of a run.
#[derive(Clone, Debug)]
pub struct Outcome {
    pub trace: u64,
    pub events: u64,
    pub coverage: Coverage,
}

/// Runs the plan to its end. Panics if an invariant is violated.
pub fn run(plan: Plan) -> Outcome {
    let mut world = World::new(plan);
    if let Some(lasting) = world.plan.lasting {
        world.run_with_lasting_faults(lasting);
        return world.outcome();
    }
    let mut steps = Steps::wanted();
    while world.step() {
        if let Some(steps) = &mut steps {
            steps.print(&world);
        }
    }
    world.check_end();
    world.outcome()
}

impl World {
    pub fn outcome(mut self) -> Outcome {
        let marks = &self.coverage.marks;
        if self.plan.rebalances() && marks.contains_key(&Mark::BackToPreferred) {
            self.coverage.reach(Mark::Rebalanced);
        }
        Outcome {
            trace: self.trace,
            events: self.events,
            coverage: self.coverage,
        }
    }

    pub fn new(plan: Plan) -> World {
        let mut rng = ChaCha8Rng::seed_from_u64(plan.seed ^ 0x6b72_6166_7464);
        let skew = plan.skew_percent;
        let nodes = (1..=plan.nodes).map(|id| {
            let percent = rng.random_range(100 - skew / 2..=100 + skew / 2);
            let load = match plan.controllers {
                true => load_fetched,
                false => load_nothing,
            };
            let offset_us = rng.random_range(0..1_000_000_000);
            let node = Node::new(NodeId(id), load, percent, offset_us);
            (NodeId(id), node)
        });
        let nodes = nodes.collect();
        let mut world = World {
            rng,
            now: Time(0),
            queue: BTreeMap::new(),
            next_event: 0,
            nodes,
            clients: BTreeMap::new(),
            swapped: None,
            old_release: plan.old_node,
            coverage: Coverage::default(),
            state_moves: 0,
            on_fetch: None,
            network: Network::default(),
            links: Links::default(),
            processes: Processes::default(),
            checker: Checker::default(),
            healed: false,
            healed_at: Offset(0),
            owes_commit: None,
            has_asked_for_commit: false,
            ends_at: Time(plan.ends_at_ms * 1000),
            rested_at: None,
            rush_until: Time(0),
            next_request: 0,
            proposed: 0,
            trace: 0,
            events: 0,
            plan,
        };
        if world.plan.voters_in_log {
            world.format_first_voters();
        }
        for id in 1..=world.plan.nodes {
            let late_us = world.rng.random_range(0..200_000);
            world.after(late_us, Event::Start(NodeId(id)));
        }
        world.add_clients();
        if !world.plan.controllers {
            world.after(0, Event::Propose);
        }
        if world.plan.is_crossed {
            world.after(0, Event::Visit);
        }
        for fault in world.plan.faults.keys().copied().collect::<Vec<_>>() {
            world.schedule_fault(fault);
        }
        world.after(world.plan.faults_until_ms * 1000, Event::Heal);
        world
    }

    /// Sets the time at which the run ends. In its last part clients request no changes.
    pub fn end_at(&mut self, time: Time) {
        self.ends_at = time;
        self.at(Time(time.0 - REST_MS * 1000), Event::Rest);
    }

    pub fn after(&mut self, us: u64, event: Event) {
        self.at(Time(self.now.0 + us), event);
    }

    pub fn at(&mut self, time: Time, event: Event) {
        self.next_event += 1;
        self.queue.insert((time, self.next_event), Box::new(event));
    }

    pub fn schedule_fault(&mut self, fault: Fault) {
        if let Some(every_ms) = self.plan.faults.get(&fault) {
            let us = self.rng.random_range(0..every_ms * 2_000);
            self.after(us, Event::Fault(fault));
        }
    }

    /// Handles the next event. Returns false at the end of the run.
    pub fn step(&mut self) -> bool {
        let Some(((time, number), event)) = self.queue.pop_first() else {
            return false;
        };
        if time > self.ends_at {
            return false;
        }
        self.now = time;
        if self.owes_commit.is_some_and(|until| until < time) && !self.has_asked_for_commit {
            self.has_asked_for_commit = true;
            if self.write_if_idle() {
                let until = time.plus_ms(self.plan.election_timeout_ms);
                self.owes_commit = self.owes_commit.and(Some(until));
            }
        }
        assert!(
            self.owes_commit.is_none_or(|until| until >= time),
            "nothing is committed five election timeouts after all faults have ended:{}",
            self.roles()
        );
        self.events += 1;
        self.note(time.0 ^ number << 40);
        self.handle(*event);
        true
    }

    pub fn run_until(&mut self, time: Time) {
        while self.now < time {
            assert!(self.step(), "the run has ended early");
        }
    }

    /// Returns the leader of the newest epoch that any node knows.
    pub fn newest_leader(&self) -> Option<(NodeId, Epoch)> {
        let rafts = self.nodes.values().filter_map(|node| node.raft());
        let newest = rafts.max_by_key(|raft| (raft.epoch(), raft.is_leader()));
        newest
            .filter(|raft| raft.is_leader())
            .and_then(Raft::leader)
    }

    pub fn note(&mut self, what: u64) {
        self.trace = (self.trace ^ what)
            .wrapping_mul(0x9e37_79b9_7f4a_7c15)
            .rotate_left(23);
    }

    pub fn node(&mut self, id: NodeId) -> &mut Node {
        self.nodes.get_mut(&id).expect("a node of the plan")
    }

    pub fn node_ids(&self) -> Vec<NodeId> {
        self.nodes.keys().copied().collect()
    }

    pub fn handle(&mut self, mut event: Event) {
        if let Some(until) = self.pause_of(&event) {
            return self.at(until, event);
        }
        if self.postpones(&event) {
            return self.after(POSTPONED_US, event);
        }
        self.open_link(&event);
        if self.receive(&mut event) {
            return;
        }
        if let Some(event) = self.queue_if_busy(event) {
            self.dispatch(event);
        }
    }

    pub fn dispatch(&mut self, event: Event) {
        match event {
            Event::Request {
                to,
                from,
                request,
                arrived,
            } => self.on_request(to, from, request, arrived.unwrap_or_default()),
            Event::Answer { to, from, outcome } => match self.nodes.contains_key(&to.node) {
                true => self.on_answer(to, outcome),
                false => self.on_client_answer(to, from, outcome),
            },
            Event::Part(transfer) => self.on_part(transfer),
            Event::Disconnect { node, life, peer } => {
                self.give(node, life, Input::Disconnected, |core, now| {
                    core.on_disconnect(now, peer)
                });
            }
            Event::BrokerConnection {
                node,
                life,
                session,
                event,
            } => self.give(node, life, Input::BrokerConnection, |core, now| {
                core.controller_mut()
                    .on_broker_connection(now, session, event);
            }),
            Event::Probed {
                node,
                life,
                probe,
                result,
            } => self.on_probed(node, life, &probe, result),
            Event::DiskDone { node, life } => self.on_disk_done(node, life),
            Event::DiskRested { node, life, at } => self.on_disk_rested(node, life, at),
            Event::Log { node, life, event } => self.on_log(node, life, event),
            Event::Resume { node, life } => self.on_resume(node, life),
            Event::Planned { node, life, job } => {
                self.give(node, life, Input::Planned, |core, now| {
                    core.controller_mut().on_planned(now, job.run());
                })
            }
            Event::SnapshotDone {
                node,
                life,
                id,
                batches,
            } => self.on_snapshot_done(node, life, id, *batches),
            Event::SpaceFreed(node) => self.node(node).disk.log.fail(None),
            Event::DiskRepaired(node) => self.repair_worn_disk(node),
            Event::NameRight(link) => self.network.set_name(link, None),
            Event::DisksBack => self.give_disks_back(),
            Event::LoseDisk { node, voted_before } => self.lose_disk(node, voted_before),
            Event::Link { link, cut } => self.network.set_cut(link, cut),
            Event::Clog { link, until } => self.network.clog(link, until),
            Event::SaveLate { node, life } => self.save_late(node, life),
            Event::ReadLate {
                node,
                life,
                token,
                response,
            } => self.read_late(node, life, token, response),
            Event::Wake { node, life, at } => {
                if self.node(node).wake_at == Some(at) {
                    self.node(node).wake_at = None;
                    self.watch_wake(node);
                    let situations = self.node(node).core.as_ref().map(Situation::of);
                    self.coverage
                        .cross(Input::Timeout, situations.unwrap_or_default());
                    self.with(node, life, |_, _| {});
                }
            }
            Event::Free(node) => self.on_free(node),
            Event::Start(node) => self.start(node),
            Event::Restart { node, life } => self.restart(node, life),
            Event::Client(client) => {
                let is_admin = matches!(self.clients[&client].client, Client::Admin(_));
                if !(is_admin && self.rested_at.is_some()) {
                    self.on_client(client);
                }
            }
            Event::Propose => {
                if self.rested_at.is_none() {
                    self.propose();
                }
            }
            Event::Fault(fault) => {
                if !self.healed {
                    self.fault(fault);
                    self.schedule_fault(fault);
                }
            }
            Event::RemoveVoter => self.remove_voter(),
            Event::Visit => self.visit(),
            Event::Heal => self.heal(),
            Event::Rest => self.rested_at = self.nodes.values().map(Node::end).max(),
        }
    }

    /// Gives a running node an input, and performs the effects that follow.
    pub fn with(&mut self, id: NodeId, life: u64, input: impl FnOnce(&mut Core, Now)) {
        let (time, cpu_us) = (self.now, self.plan.cpu_us);
        if self.node(id).life != life {
            return;
        }
        self.apply_bug_before_input(id);
        let node = self.node(id);
        let now = node.now(time);
        if let Some(core) = &mut node.core {
            let _span = tracing::info_span!("", ms = time.0 / 1000, node = id.0).entered();
            node.watch.leaving.report();
            core.begin(now);
            input(core, now);
            let slow_us = node.slow_cpu.filter(|(_, until)| *until > time);
            let us = slow_us.map_or(cpu_us, |(us, _)| us);
            node.be_busy(time, us);
            self.perform_all(id);
        }
        if self.node(id).life == life && self.node(id).core.is_some() {
            self.watch_input(id);
        }
    }
}
