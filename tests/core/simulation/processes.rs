//! The processes of brokers, as the sockets of a controller show them: connections that open and close, and listeners
//! that answer probes or refuse them. Checks that no controller takes a live process for dead.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
};

use kraftd::{
    metadata::brokers::{
        Session,
        listeners::{Probe, ProbeKind, ProbeResult},
        processes::ConnectionEvent,
    },
    protocol::{NodeId, Uuid},
    time::Time,
};
use rand::{RngExt, seq::IteratorRandom};

use crate::simulation::{
    clients::{Broker, Client, PROXY_PORTS},
    core::Core,
    coverage::Mark,
    crossing::Input,
    world::{Event, World},
};

const PROBE_TIMEOUT_US: u64 = 1_000_000;

/// How the controllers reach the listeners of brokers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    Direct,
    /// Directly, and through a proxy that restarts. The proxy accepts for a dead broker. If only the proxy has
    /// answered, because the broker was out of reach, the controller cannot tell it from the broker.
    AlsoByProxy,
    /// Not at all: the addresses refuse from the start.
    Never,
    /// All names lead to one proxy that restarts. That is no proof once it has answered a controller for two brokers.
    /// Before that, the controller cannot tell it from the broker.
    ByOneProxy,
}

#[derive(Default)]
pub struct Processes {
    /// The open connections to each node, with the life of that node and the process of the broker.
    links: BTreeMap<(NodeId, Session), (u64, Uuid)>,
    /// The process of each session that was probed. A controller remembers a death beyond the registration.
    probed: BTreeMap<Session, Uuid>,
    /// Until when each client stands still.
    pub paused_until: BTreeMap<NodeId, Time>,
    /// Until when the host of each client is down. It closes no connection, and refuses none.
    dark_until: BTreeMap<NodeId, Time>,
    proxies_down_until: Time,
    /// The sessions for which each node has had an answer, with the life of that node.
    answered: BTreeSet<(NodeId, u64, Session)>,
    /// The sessions whose own address has not answered a node yet, and has been out of its reach.
    unreached: BTreeSet<(NodeId, u64, Session)>,
    /// The live processes that a controller may take for dead, because it cannot tell a proxy from the broker.
    mistaken: BTreeSet<Session>,
}

impl World {
    fn brokers(&self) -> impl Iterator<Item = (NodeId, &Broker)> {
        self.clients
            .iter()
            .filter_map(|(id, seat)| match &seat.client {
                Client::Broker(broker) => Some((*id, broker)),
                Client::Observer(_) | Client::Admin(_) => None,
            })
    }

    fn lives(&self, incarnation_id: Uuid) -> bool {
        self.brokers()
            .any(|(_, it)| it.incarnation_id() == incarnation_id)
    }

    /// Returns the process that a node knows under a session.
    fn incarnation(&self, node: NodeId, (id, epoch): Session) -> Option<Uuid> {
        let state = self.nodes[&node].core.as_ref()?.stable_state()?;
        let known = state.brokers.get(id).filter(|it| it.epoch == epoch)?;
        Some(known.incarnation_id)
    }

    /// Whether a controller may know the process of a session to be dead.
    pub fn has_died(&self, node: NodeId, session: Session) -> bool {
        let incarnation = self.incarnation(node, session);
        let incarnation = incarnation.or(self.processes.probed.get(&session).copied());
        let is_dead = self.plan.reach.is_some() && incarnation.is_some_and(|it| !self.lives(it));
        is_dead || self.processes.mistaken.contains(&session)
    }

    /// Returns for how long a new active controller waits for the first request of a broker.
    pub fn first_session_ms(&self) -> u64 {
        self.plan
            .session_timeout_ms
            .max(4 * self.plan.request_timeout_ms.min(2_000))
    }

    /// Whether a node has had an answer for another broker that is not fenced.
    fn has_other_answer(&self, node: NodeId, life: u64, session: Session) -> bool {
        let state = self.nodes[&node].core.as_ref().and_then(Core::stable_state);
        let unfenced = state
            .iter()
            .flat_map(|it| it.brokers.iter())
            .filter(|(_, it)| !it.fenced);
        let mut others = unfenced
            .map(|(id, it)| (id, it.epoch))
            .filter(|it| *it != session);
        others.any(|it| self.processes.answered.contains(&(node, life, it)))
    }

    /// Reports the connection of a heartbeat that is about to be read, if it is new.
    pub fn open_link(&mut self, event: &Event) {
        let (Event::Request { to, request, .. }, Some(_)) = (event, self.plan.reach) else {
            return;
        };
        let (node, life) = (*to, self.nodes[to].life);
        let Some(session) = self.nodes[to].shared.members.session_named(request) else {
            return;
        };
        let Some(incarnation) = self.incarnation(node, session) else {
            return;
        };
        let (link, event) = ((life, incarnation), ConnectionEvent::Heartbeats);
        if self.processes.links.insert((node, session), link) != Some(link) {
            self.handle(Event::BrokerConnection {
                node,
                life,
                session,
                event,
            });
        }
    }

    /// Closes the connections for whose broker process `closes` returns an event.
    fn close_links(&mut self, mut closes: impl FnMut(&mut World, Uuid) -> Option<ConnectionEvent>) {
        for ((node, session), (life, incarnation)) in self.processes.links.clone() {
            if let Some(event) = closes(self, incarnation) {
                self.processes.links.remove(&(node, session));
                let us = self.rng.random_range(0..100_000);
                self.after(
                    us,
                    Event::BrokerConnection {
                        node,
                        life,
                        session,
                        event,
                    },
                );
            }
        }
    }

    /// May let something happen to a broker that is about to send a request. Returns for how many microseconds it is
    /// down then, if it has crashed.
    pub fn disturb_broker(&mut self, id: NodeId) -> Option<u64> {
        let is_broker = self.brokers().any(|(client, _)| client == id);
        if self.plan.reach.is_none() || !is_broker {
            return None;
        }
        let roll = if self.healed || self.plan.calm_brokers {
            u32::MAX
        } else {
            self.rng.random_range(0..300)
        };
        let down_us = (roll < 4).then(|| self.crash_broker(id, roll));
        if let 4..9 = roll {
            self.processes.proxies_down_until = self.now.plus_ms(self.rng.random_range(0..2_000));
        }
        self.close_links(|world, incarnation| match roll {
            _ if !world.lives(incarnation) => Some(ConnectionEvent::ClosedByPeer),
            // The proxies carry the connections to the controllers, too.
            4..6 => Some(ConnectionEvent::ClosedByPeer),
            9..15 if world.rng.random() => Some(ConnectionEvent::ClosedByPeer),
            15 if world.rng.random() => Some(ConnectionEvent::ClosedHere),
            _ => None,
        });
        down_us
    }

    /// Kills the process of a broker: with its host if `how` is 0, and together with the active controller if it is 1.
    fn crash_broker(&mut self, id: NodeId, how: u32) -> u64 {
        let left_us = (self.plan.faults_until_ms * 1000).saturating_sub(self.now.0);
        let down_us = self.rng.random_range(0..3_000_000).min(left_us);
        let seat = self.clients.get_mut(&id).expect("a client");
        let Client::Broker(broker) = &mut seat.client else {
            unreachable!("only brokers crash")
        };
        let old = broker.incarnation_id();
        broker.restart(None, &mut self.checker.history);
        if how == 0 {
            self.processes
                .links
                .retain(|_, (_, process)| *process != old);
            self.processes
                .dark_until
                .insert(id, Time(self.now.0 + down_us));
        }
        let active = self
            .nodes
            .values()
            .filter(|it| it.watch.active_since.is_some());
        if let (1, Some(node)) = (how, active.map(|it| it.id).choose(&mut self.rng)) {
            self.coverage.reach(Mark::DiedWithController);
            self.kill(node);
        }
        down_us
    }

    pub fn probe(&mut self, node: NodeId, probe: Probe) {
        let Some(reach) = self.plan.reach else { return };
        if let Some(incarnation) = self.incarnation(node, probe.session) {
            self.processes.probed.insert(probe.session, incarnation);
        }
        let (result, life) = (self.result_of(node, &probe, reach), self.nodes[&node].life);
        let is_alone =
            reach == Reach::ByOneProxy && !self.has_other_answer(node, life, probe.session);
        let is_unreached = self
            .processes
            .unreached
            .contains(&(node, life, probe.session));
        if (is_alone || is_unreached && probe.port > PROXY_PORTS)
            && result == ProbeResult::Refused
            && probe.kind != ProbeKind::Greeting
        {
            self.processes.mistaken.insert(probe.session);
        }
        let us = match result {
            ProbeResult::Nothing => PROBE_TIMEOUT_US,
            _ => self.rng.random_range(0..self.plan.max_delay_us),
        };
        self.after(
            us,
            Event::Probed {
                node,
                life,
                probe,
                result,
            },
        );
    }

    fn result_of(&self, node: NodeId, probe: &Probe, reach: Reach) -> ProbeResult {
        let port = probe.port % PROXY_PORTS;
        let (client, broker) = self
            .brokers()
            .find(|(_, it)| it.port() == port)
            .expect("only registered ports are probed");
        let lasts =
            |until: &BTreeMap<NodeId, Time>| until.get(&client).is_some_and(|it| *it > self.now);
        let is_out_of_reach =
            lasts(&self.processes.paused_until) || !self.network.connects(client, node);
        let is_proxy = probe.port != port || reach == Reach::ByOneProxy;
        let port = if reach == Reach::ByOneProxy {
            443
        } else {
            probe.port
        };
        match reach {
            Reach::Never => ProbeResult::Refused,
            _ if is_proxy && self.processes.proxies_down_until > self.now => ProbeResult::Refused,
            _ if lasts(&self.processes.dark_until) => ProbeResult::Nothing,
            _ if is_out_of_reach => ProbeResult::Nothing,
            _ if broker.listens() => {
                ProbeResult::Answered(SocketAddr::from(([127, 0, 0, 1], port)))
            }
            _ if is_proxy => ProbeResult::Closed,
            _ => ProbeResult::Refused,
        }
    }

    pub fn on_probed(&mut self, node: NodeId, life: u64, probe: &Probe, result: ProbeResult) {
        let (key, is_direct) = ((node, life, probe.session), probe.port < PROXY_PORTS);
        if let ProbeResult::Answered(_) = result {
            self.processes.answered.insert(key);
            let now = self.nodes[&node].now(self.now).time;
            self.node(node)
                .watch
                .probe_answers
                .insert(probe.session, now);
            self.processes
                .unreached
                .retain(|it| !is_direct || *it != key);
        } else if is_direct && result == ProbeResult::Nothing && probe.kind == ProbeKind::Greeting {
            self.processes.unreached.insert(key);
        }
        self.give(node, life, Input::Probed, |core, now| {
            core.controller_mut().on_probe(now, probe, result)
        });
        let controller = self.nodes[&node].core.as_ref().and_then(Core::controller);
        if controller.is_some_and(|it| it.takes_for_dead(probe.session)) {
            self.coverage.reach(Mark::DeathProven);
            let (id, epoch) = probe.session;
            assert!(
                self.has_died(node, probe.session),
                "{node} takes broker {id} of epoch {epoch} for dead, and it lives"
            );
        } else if result == ProbeResult::Refused
            && probe.kind != ProbeKind::Greeting
            && !self.has_died(node, probe.session)
        {
            self.coverage.reach(Mark::LiveBrokerRefused);
        }
    }
}
