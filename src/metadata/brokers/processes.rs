//! What this node has observed of the process of each broker, and whether that proves it dead.
//!
//! A process is dead if all of this is true:
//!
//! 1. It has no connection to the active controller, and that controller did not close the last one.
//! 2. An address that has answered a probe under this broker epoch has closed an idle connection, and now
//!    [refuses](ProbeResult::Refused) new ones.
//! 3. Every other such address does the same, or closes new connections without an answer.
//! 4. No proxy is visible between the process and this node.
//!
//! Closed connections alone prove nothing, because proxies restart. A refusal alone also proves nothing, because an
//! advertised address may lead elsewhere from here. So every controller keeps track of the
//! [listeners](super::listeners) that answer it. The active one *checks* these for as long as their broker has no
//! connection. A new active controller therefore checks all brokers, until they have found it.

use std::{
    cell::OnceCell,
    collections::{BTreeMap, BTreeSet},
    iter, mem,
    sync::Arc,
};

use core::net::SocketAddr;
use kraftd_base::time::Time;
use kraftd_protocol::{NodeId, node_remarks::UnreachableListener};

use super::{
    Broker, Brokers, Session,
    detection::{Detection, Detections},
    listeners::{Listener, Probe, ProbeKind, ProbeResult},
    unreachable::{self, Listeners, Reach},
};

/// Further listeners of a broker are not probed.
const MAX_LISTENERS: usize = 8;
/// The shortest and the longest pause before a check. If the fault is on this side, the connections of other brokers
/// close during the first pause.
const CHECK_PAUSE_MS: (u64, u64) = (10, 40);
/// After an answer, the pause is at least this long for each broker that is being checked. That limits the probes after
/// a failover.
const PAUSE_PER_BROKER_MS: u64 = 10;
/// The same without an answer. Hundreds of dead brokers must not keep the controller from the live ones.
const PAUSE_PER_SILENT_BROKER_MS: u64 = 1;
/// If a broker seemed dead and is alive, no check proves its death for this long.
const DISTRUST_MS: u64 = 600_000;

/// The processes of all registered brokers.
#[derive(Debug, Default)]
pub struct Processes {
    processes: BTreeMap<Session, Process>,
    /// The registrations that `processes` follows.
    brokers: Brokers,
    is_active: bool,
    /// The number of checks so far.
    checks: u64,
    /// The brokers that are being checked.
    suspects: BTreeSet<Session>,
    /// When the next probe of each process is due.
    deadlines: BTreeSet<(Time, Session)>,
    /// See [`Processes::shared_addresses`].
    shared: OnceCell<BTreeSet<SocketAddr>>,
}

/// What has happened to a connection on which a broker sends heartbeats or fetches the metadata, or what the addresses
/// of a connection show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectionEvent {
    /// Its first request has arrived, and is a heartbeat.
    Heartbeats,
    /// Its first request has arrived, and is a Fetch. That may come from the next process, which fetches before it
    /// registers.
    Fetches,
    ClosedByPeer,
    /// This node has closed it, or has given up on it.
    ClosedHere,
    /// The heartbeats come from an address of this node's host.
    ComesFromThisHost,
    /// A listener of the broker has answered at an address of this node's host.
    ListensOnThisHost,
}

/// What an input has shown about a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Each further check says so again, until the broker is fenced.
    Dead,
    Alive,
    /// Only some listeners have answered. That refutes a death, but shows no life: a load balancer may answer for a
    /// dead broker.
    MayBeAlive,
}

#[derive(Debug)]
struct Process {
    is_fenced: bool,
    connections: usize,
    was_closed_here: bool,
    /// Whether it gets one check even if that could prove no death. See [`Processes::ask_for_life`].
    is_asked: bool,
    comes_from_this_host: bool,
    listens_on_this_host: bool,
    /// No check proves its death before this time.
    trusted_from: Time,
    listeners: Vec<Listener>,
    /// When its first listener answered. The others are open from then on, too.
    listens_since: Option<Time>,
    check: Option<Check>,
    /// Its entry in the deadlines.
    planned: Option<Time>,
}

/// One probe of each listener that has answered.
#[derive(Debug)]
struct Check {
    /// When it begins. `None` once it has.
    due: Option<Time>,
    number: u64,
    probes: usize,
    results: Vec<ProbeResult>,
    /// The pause before it.
    pause_ms: u64,
}

impl Processes {
    /// Must be called after each input, with the committed brokers, and with whether this controller is active.
    pub fn follow(&mut self, now: Time, brokers: &Brokers, is_active: bool) {
        if self.brokers.is_same(brokers) && self.is_active == is_active {
            return;
        }
        let has_new_role = mem::replace(&mut self.is_active, is_active) != is_active;
        let old = mem::replace(&mut self.brokers, brokers.clone());
        let mut known = old.iter().peekable();
        for (id, broker) in brokers.iter() {
            while let Some((gone, it)) = known.next_if(|(other, _)| *other < id) {
                self.forget((gone, it.epoch));
            }
            let previous = known.next_if(|(other, _)| *other == id).map(|(_, it)| it);
            match previous {
                Some(it) if Arc::ptr_eq(it, broker) && !has_new_role => continue,
                Some(it) if it.epoch != broker.epoch => self.forget((id, it.epoch)),
                Some(_) | None => {}
            }
            let new = || Process::new(broker);
            let process = self.processes.entry((id, broker.epoch)).or_insert_with(new);
            process.is_fenced = broker.fenced;
            process.was_closed_here &= !has_new_role;
            self.plan(now, (id, broker.epoch));
        }
        known.for_each(|(gone, it)| self.forget((gone, it.epoch)));
        self.shared.take();
    }

    fn forget(&mut self, session: Session) {
        if let Some(at) = self.processes.remove(&session).and_then(|it| it.planned) {
            self.deadlines.remove(&(at, session));
        }
        self.suspects.remove(&session);
    }

    pub fn on_connection(
        &mut self,
        now: Time,
        session: Session,
        event: ConnectionEvent,
    ) -> Option<Verdict> {
        let process = self.processes.get_mut(&session)?;
        match event {
            ConnectionEvent::Heartbeats | ConnectionEvent::Fetches => process.connections += 1,
            ConnectionEvent::ClosedByPeer | ConnectionEvent::ClosedHere => {
                process.connections = process.connections.saturating_sub(1);
                process.was_closed_here = event == ConnectionEvent::ClosedHere;
            }
            ConnectionEvent::ComesFromThisHost => process.comes_from_this_host = true,
            ConnectionEvent::ListensOnThisHost => process.listens_on_this_host = true,
        }
        self.plan(now, session);
        (event == ConnectionEvent::Heartbeats).then_some(Verdict::Alive)
    }

    pub fn on_probe(&mut self, now: Time, probe: &Probe, result: ProbeResult) -> Option<Verdict> {
        let process = self.processes.get_mut(&probe.session)?;
        let verdict = match probe.kind {
            ProbeKind::Check(_) => {
                let verdict =
                    process.on_check(now, probe.number, result, self.suspects.len() as u64);
                verdict.filter(|it| *it != Verdict::Dead || process.may_be_dead(now))
            }
            ProbeKind::Greeting | ProbeKind::Visit(_) => {
                let known = process.listeners[probe.number as usize].last_address;
                if matches!(result, ProbeResult::Answered(address) if Some(address) != known) {
                    self.shared.take();
                }
                process.on_listener(now, probe, result);
                None
            }
        };
        self.plan(now, probe.session);
        verdict
    }

    /// Returns when the next probe is due.
    pub fn deadline(&self) -> Option<Time> {
        self.deadlines.first().map(|(at, _)| *at)
    }

    /// Returns the probes that are due. Each must get its result by [`Processes::on_probe`].
    pub fn take_probes(&mut self, now: Time) -> Vec<Probe> {
        let due = self.deadlines.iter().take_while(|(at, _)| *at <= now);
        let (mut checks, mut others) = (Vec::new(), Vec::new());
        for session in BTreeSet::from_iter(due.map(|(_, session)| *session)) {
            let process = &self.processes[&session];
            let of_check = process
                .is_check_due(now)
                .then(|| process.check_probes(session, self.checks, self.shared_addresses()));
            let process = self.processes.get_mut(&session).expect("it has a deadline");
            if let (Some(probes), Some(check)) = (of_check, &mut process.check) {
                check.begin(now, self.checks, probes.len());
                self.checks += 1;
                checks.extend(probes);
            }
            let listeners = process.listeners.iter_mut().enumerate();
            others.extend(listeners.filter_map(|(index, it)| it.take_due(now, session, index)));
            self.plan(now, session);
        }
        checks.extend(others);
        checks
    }

    /// Checks once whether a process answers. An open connection does not show that: it may be idle since this node
    /// last led, or since the broker last asked it for the leader.
    pub fn ask_for_life(&mut self, now: Time, session: Session) {
        if let Some(process) = self.processes.get_mut(&session) {
            process.is_asked = true;
            self.plan(now, session);
        }
    }

    /// Accepts no proof of death for a while, because the process seemed dead and is alive.
    pub fn distrust(&mut self, now: Time, session: Session) {
        if let Some(process) = self.processes.get_mut(&session) {
            process.trusted_from = now.plus_ms(DISTRUST_MS);
        }
    }

    /// Whether a process has an open connection to this node.
    pub fn is_connected(&self, session: Session) -> bool {
        self.processes
            .get(&session)
            .is_some_and(|it| it.connections > 0)
    }

    /// Returns for each unfenced broker whether a check could prove its death now.
    pub fn detections(&self, now: Time) -> Detections {
        let shared = self.shared_addresses();
        let detection = |session, it: &Process| match () {
            () if !it.can_be_checked() => Detection::Unreachable,
            () if it.is_behind_proxy() => Detection::BehindProxy,
            () if it.check_probes(session, 0, shared).is_empty() => Detection::SharedAddress,
            () if now < it.trusted_from => Detection::Distrusted,
            () => Detection::Immediate,
        };
        self.unfenced()
            .map(|(session, it)| (session.0, detection(session, it)))
            .collect()
    }

    /// Returns the listeners of these brokers that clients probably cannot reach. `colocated` is this node's broker.
    pub fn unreachable_listeners(
        &self,
        brokers: &Brokers,
        colocated: Option<NodeId>,
    ) -> Vec<UnreachableListener> {
        let mut all = Listeners::new();
        for (id, broker) in brokers.iter().filter(|(id, _)| brokers.is_active(*id)) {
            let probed = self.processes.get(&(id, broker.epoch)).into_iter();
            let reaches = probed.flat_map(|it| &it.listeners).map(Listener::reach);
            let reaches = reaches.chain(iter::repeat(Reach::Unknown));
            all.insert(id, broker.endpoints.iter().zip(reaches).collect());
        }
        unreachable::find(&all, colocated)
    }

    fn unfenced(&self) -> impl Iterator<Item = (Session, &Process)> {
        let unfenced = self.processes.iter().filter(|(_, it)| !it.is_fenced);
        unfenced.map(|(session, it)| (*session, it))
    }

    /// Returns the addresses that have answered for several brokers: shared proxies, or `localhost`. They prove nothing
    /// about one of these brokers.
    fn shared_addresses(&self) -> &BTreeSet<SocketAddr> {
        self.shared.get_or_init(|| {
            let (mut first_users, mut shared) = (BTreeMap::new(), BTreeSet::new());
            for (session, process) in self.unfenced() {
                let addresses = process.listeners.iter().filter_map(|it| it.last_address);
                shared.extend(
                    addresses.filter(|it| *first_users.entry(*it).or_insert(session) != session),
                );
            }
            shared
        })
    }

    /// Plans a check if the broker has no connection, or else drops it. Must be called after each change of a process.
    fn plan(&mut self, now: Time, session: Session) {
        let process = self.processes.get_mut(&session).expect("it has changed");
        let is_suspect = self.is_active
            && !process.is_fenced
            && (process.is_missing() || process.is_asked)
            && process.can_be_checked();
        let first = || Check::after(now, CHECK_PAUSE_MS.0);
        process.check = is_suspect.then(|| process.check.take().unwrap_or_else(first));
        match is_suspect {
            true => self.suspects.insert(session),
            false => self.suspects.remove(&session),
        };
        let deadline = process.deadline().filter(|_| !process.is_fenced);
        if let Some(at) = mem::replace(&mut process.planned, deadline) {
            self.deadlines.remove(&(at, session));
        }
        self.deadlines.extend(deadline.map(|at| (at, session)));
    }
}

impl Process {
    fn new(broker: &Broker) -> Process {
        let endpoints = broker.endpoints.iter().take(MAX_LISTENERS);
        Process {
            is_fenced: broker.fenced,
            connections: 0,
            was_closed_here: false,
            is_asked: false,
            comes_from_this_host: false,
            listens_on_this_host: false,
            trusted_from: Time(0),
            listeners: endpoints.map(Listener::new).collect(),
            listens_since: None,
            check: None,
            planned: None,
        }
    }

    fn deadline(&self) -> Option<Time> {
        let listeners = self.listeners.iter().filter_map(|it| it.due);
        listeners
            .chain(self.check.as_ref().and_then(|it| it.due))
            .min()
    }

    fn on_listener(&mut self, now: Time, probe: &Probe, result: ProbeResult) {
        let may_be_dead = self.check.is_some() && self.may_be_dead(now);
        self.listeners[probe.number as usize].on_result(now, probe, result, may_be_dead);
        if let ProbeResult::Answered(_) = result {
            self.listens_since.get_or_insert(now);
        }
        if let Some(since) = self.listens_since {
            let listeners = self.listeners.iter_mut();
            listeners.for_each(|it| it.greet_unless_known(now, since));
        }
    }

    /// Whether a listener answers, and all others have been probed since the first answer. That answer may be
    /// from a proxy.
    fn can_be_checked(&self) -> bool {
        let are_known = |since| self.listeners.iter().all(|it| it.is_known_since(since));
        self.listens_since.is_some_and(are_known)
            && self.listeners.iter().any(|it| it.address().is_some())
    }

    /// Whether a check can prove that it is dead.
    fn may_be_dead(&self, now: Time) -> bool {
        self.is_missing() && self.trusted_from <= now
    }

    /// Whether its connections allow that it is dead.
    fn is_missing(&self) -> bool {
        self.connections == 0 && !self.was_closed_here && !self.is_behind_proxy()
    }

    /// Whether a proxy on this host forwards the heartbeats of a broker of another host, as in a service mesh.
    fn is_behind_proxy(&self) -> bool {
        self.comes_from_this_host && !self.listens_on_this_host
    }

    fn is_check_due(&self, now: Time) -> bool {
        let due = self.check.as_ref().and_then(|it| it.due);
        due.is_some_and(|due| due <= now)
    }

    fn check_probes(
        &self,
        session: Session,
        number: u64,
        shared: &BTreeSet<SocketAddr>,
    ) -> Vec<Probe> {
        let probe = |listener: &Listener| {
            let address = listener.address().filter(|it| !shared.contains(it))?;
            Some(listener.probe(session, ProbeKind::Check(address), number))
        };
        self.listeners.iter().filter_map(probe).collect()
    }

    fn on_check(
        &mut self,
        now: Time,
        number: u64,
        result: ProbeResult,
        suspects: u64,
    ) -> Option<Verdict> {
        let check = self.check.as_mut();
        let check = check.filter(|it| it.due.is_none() && it.number == number)?;
        check.results.push(result);
        if check.results.len() < check.probes {
            return None;
        }
        self.is_asked = false;
        let results = mem::take(&mut check.results);
        let pause_ms = (2 * check.pause_ms).min(CHECK_PAUSE_MS.1);
        let is_answer = |it: &ProbeResult| matches!(it, ProbeResult::Answered(_));
        if results.iter().any(is_answer) {
            *check = Check::after(now, pause_ms.max(suspects * PAUSE_PER_BROKER_MS));
            return Some(match results.iter().all(is_answer) {
                true => Verdict::Alive,
                false => Verdict::MayBeAlive,
            });
        }
        *check = Check::after(now, pause_ms.max(suspects * PAUSE_PER_SILENT_BROKER_MS));
        let is_proof =
            results.contains(&ProbeResult::Refused) && !results.contains(&ProbeResult::Nothing);
        is_proof.then_some(Verdict::Dead)
    }
}

impl Check {
    fn after(time: Time, pause_ms: u64) -> Check {
        Check {
            due: Some(time.plus_ms(pause_ms)),
            number: 0,
            probes: 0,
            results: Vec::new(),
            pause_ms,
        }
    }

    /// Without any probes it is put off: an address may stop being a shared one.
    fn begin(&mut self, now: Time, number: u64, probes: usize) {
        self.due = (probes == 0).then(|| now.plus_ms(CHECK_PAUSE_MS.1));
        (self.number, self.probes) = (number, probes);
    }
}
