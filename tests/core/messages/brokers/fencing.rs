//! Checks the rules for ending a broker's session early, against what the brokers have shown the controller.
//!
//! A command may take time, and its records are judged afterwards. So a rule counts as broken only if it forbids the
//! record during the whole command.

use kraftd::{
    metadata::State,
    protocol::{
        NodeId,
        records::{MetadataRecord, RegisterBrokerRecord},
    },
    time::Time,
};

use super::{
    Cluster,
    sockets::{CHECK_MS, Connection, Port},
};

const SESSION_MS: u64 = 9_000;
/// Kafka and kraftd notice the end of a session within this time.
const SESSION_CHECK_MS: u64 = SESSION_MS / 8;
/// A broker that has not fetched for this long may hang.
const MAX_FETCH_SILENCE_MS: u64 = 1_000;
/// After a mistake about a broker, the controller must not fence it early for this long.
const DISTRUST_MS: u64 = 600_000;

/// What the active controller has seen of one process of a broker.
#[derive(Default)]
pub(super) struct Seen {
    pub connection: Connection,
    pub fetched_at: Option<Time>,
    session_end: Time,
    is_fenced_early: bool,
    is_stopping: bool,
    distrusted_until: Time,
}

impl Cluster {
    pub(super) fn note_heartbeat(&mut self, id: i32, is_stopping: bool) {
        let end = self.now().plus_ms(SESSION_MS);
        let seen = &mut self.broker(id).seen;
        seen.session_end = end;
        seen.is_stopping |= is_stopping;
    }

    /// Notes that a broker which may have seemed dead has connected again.
    pub(super) fn note_survival(&mut self, id: i32) {
        let until = self.now().plus_ms(DISTRUST_MS);
        let seen = &mut self.broker(id).seen;
        if std::mem::take(&mut seen.is_fenced_early) {
            seen.distrusted_until = until;
        }
    }

    /// The new controller knows nothing of the processes, and gives each unfenced broker a full session.
    pub fn restart_controller(&mut self) {
        self.paused_at = None;
        let end = self.now().plus_ms(SESSION_MS + SESSION_CHECK_MS);
        self.first_check_at = Some(self.now().plus_ms(SESSION_MS));
        // In Kafka, these brokers are still unfenced.
        self.awaited_sessions.values_mut().for_each(|it| *it = end);
        for broker in self.brokers.values_mut() {
            broker.seen = Seen::default();
        }
        self.play("restart-controller");
        for (NodeId(id), registered) in self.world.state().brokers.clone().iter() {
            if !registered.fenced {
                self.note_heartbeat(id, false);
            }
            if self.brokers[&id].is_running && !self.brokers[&id].is_cut_off() {
                self.connect(id);
            }
        }
    }

    pub fn pause_controller(&mut self) {
        const PAUSE_MS: u64 = 3_000;
        /// The controller ends overdue sessions one at a time, this far apart.
        const STEP_MS: u64 = 10;
        let catch_up_ms = STEP_MS * (1 + self.brokers.len() as u64);
        let resumed_at = self.now().plus_ms(PAUSE_MS);
        self.paused_at = Some(resumed_at);
        // Kafka's controller ends no session while it is paused, either.
        for end in self.awaited_sessions.values_mut() {
            *end = resumed_at.plus_ms(catch_up_ms).max(*end);
        }
        self.play(&format!("pause-controller {PAUSE_MS}"));
    }

    /// Delivers an old heartbeat of a process that has ended, if the controller can know that it has.
    pub fn deliver_late_heartbeat(&mut self, id: i32) {
        let Some(registered) = self.world.state().brokers.get(NodeId(id)) else {
            return;
        };
        let event = match () {
            () if registered.in_controlled_shutdown => "its controlled shutdown",
            () if self.brokers[&id].seen.is_stopping => "its permission to stop",
            () if self.is_fenced_early(NodeId(id)) => "its death",
            () => return,
        };
        let answer = self.play(&format!("heartbeat {id}"));
        assert!(
            answer.starts_with("fenced"),
            "broker {id} is unfenced after {event}\n{}",
            self.script
        );
    }

    /// Judges a record that is about to change `state`. Its command `began` at this time.
    pub(super) fn judge_fencing(&mut self, state: &State, record: &MetadataRecord, began: Time) {
        match record {
            MetadataRecord::BrokerRegistrationChange(it) if it.fenced == 1 => {
                self.on_fenced(state, it.broker_id, began);
            }
            MetadataRecord::RegisterBroker(new) => self.on_registered(state, new, began),
            _ => {}
        }
    }

    fn on_fenced(&mut self, state: &State, id: NodeId, began: Time) {
        self.await_session(id, began);
        if !self.has_session(id) {
            return;
        }
        let ids = || state.brokers.iter().map(|(id, _)| id);
        let early = 1 + ids().filter(|id| self.is_fenced_early(*id)).count();
        let too_many = (3 * early > ids().count()).then_some("that is more than a third");
        if let Some(doubt) = self.doubt(state, id, began).or(too_many) {
            panic!(
                "broker {id} is fenced early, although {doubt}\n{}",
                self.script
            );
        }
        self.broker(id.0).seen.is_fenced_early = true;
        self.note_early_end(id);
    }

    fn on_registered(&mut self, state: &State, new: &RegisterBrokerRecord, began: Time) {
        let (id, old) = (new.broker_id, state.brokers.get(new.broker_id));
        if old.is_some_and(|it| it.epoch == new.broker_epoch) {
            return;
        }
        if let Some(old) = old.filter(|it| !it.fenced && self.has_session(id)) {
            let has_disk = new.log_dirs.iter().any(|it| old.directories.contains(it));
            let other_disks = (!has_disk).then_some("the new process has other disks");
            if let Some(doubt) = self.doubt(state, id, began).or(other_disks) {
                panic!(
                    "broker {id} is replaced early, although {doubt}\n{}",
                    self.script
                );
            }
            self.await_session(id, began);
            self.note_early_end(id);
        }
        self.broker(id.0).seen = Seen::default();
    }

    fn note_early_end(&mut self, id: NodeId) {
        let session_end = self.brokers[&id.0].seen.session_end;
        self.lone_replicas.left_early.push((id, session_end));
    }

    /// Returns a reason why the controller must not rely on the death of a broker.
    fn doubt(&self, state: &State, id: NodeId, began: Time) -> Option<&'static str> {
        let (seen, now) = (&self.brokers[&id.0].seen, self.now());
        let was_paused = self
            .paused_at
            .is_some_and(|at| now.ms_since(at) < SESSION_MS);
        match seen.connection {
            _ if !self.setup.fences_early => Some("early fencing is off"),
            Connection::Open => Some("it is connected"),
            Connection::ClosedByController => Some("the controller closed its connection"),
            Connection::Closed if !self.seems_dead(id) => Some("its listener does not refuse"),
            Connection::Closed if now < seen.distrusted_until => Some("that was a mistake before"),
            Connection::Closed if was_paused => Some("the controller was paused"),
            Connection::Closed => self.doubt_from_others(state, id, began),
        }
    }

    fn doubt_from_others(&self, state: &State, id: NodeId, began: Time) -> Option<&'static str> {
        let rack = &state.brokers.get(id)?.rack;
        let others = || {
            state
                .brokers
                .iter()
                .filter(|(other, it)| *other != id && !it.fenced)
        };
        let has_other_rack = others().any(|(_, it)| it.rack != *rack);
        others().find_map(|(other, registered)| {
            let seen = &self.brokers[&other.0].seen;
            let is_old = |at| began.ms_since(at) > MAX_FETCH_SILENCE_MS + CHECK_MS;
            let is_in_rack = has_other_rack && registered.rack == *rack;
            match () {
                () if is_in_rack && self.seems_dead(other) => None,
                () if seen.connection != Connection::Open => Some("another has no connection"),
                () if seen.fetched_at.is_some_and(is_old) => Some("another has stopped fetching"),
                () => None,
            }
        })
    }

    fn seems_dead(&self, id: NodeId) -> bool {
        let broker = &self.brokers[&id.0];
        broker.seen.connection == Connection::Closed && broker.port == Port::Refuses
    }

    fn has_session(&self, id: NodeId) -> bool {
        let seen = &self.brokers[&id.0].seen;
        !seen.is_stopping && self.now() < seen.session_end
    }

    /// Whether a broker was fenced early, and Kafka would not have fenced it yet.
    fn is_fenced_early(&self, id: NodeId) -> bool {
        self.brokers[&id.0].seen.is_fenced_early && self.has_session(id)
    }

    /// Notes when Kafka would fence a broker at the latest, if it may have left its ISRs early.
    fn await_session(&mut self, id: NodeId, began: Time) {
        let end = self.brokers[&id.0].seen.session_end;
        if self.setup.fences_early && self.seems_dead(id) && began < end {
            self.awaited_sessions
                .insert(id, end.plus_ms(SESSION_CHECK_MS));
        }
    }

    /// Checks that no unclean election comes earlier than in Kafka: the last leader may return with all messages.
    pub(super) fn check_unclean_elections_wait(&self, before: &State) {
        for (key, old) in Cluster::partitions(before) {
            let new = self.world.state().topics.partition(key);
            let last = old.leader.or(old.last_leader());
            let Some((new, last)) = new.zip(last).filter(|(it, _)| it.replicas == old.replicas)
            else {
                continue;
            };
            let is_unclean = |id| id != last && !old.isr.contains(&id) && !old.elr.contains(&id);
            // The fencing does not concern a partition without a leader. Its election came first in this command.
            let was_due = old.leader.is_none() && before.brokers.is_active(last);
            assert!(
                self.may_lose_messages
                    || was_due
                    || !self.is_fenced_early(last)
                    || !new.leader.is_some_and(is_unclean),
                "an unclean election does not wait for the session of broker {last}: {new:?}\n{}",
                self.script
            );
        }
    }
}
