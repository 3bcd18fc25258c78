//! Connects the evidence about the [processes](kraftd_metadata::brokers::processes) of brokers to the caller's sockets,
//! and to the fencing.

use std::mem::discriminant;

use kraftd_base::{keys::own_keys::FENCE_DEAD_BROKERS, time::Now};
use kraftd_metadata::brokers::{
    Session, colocated,
    deaths::{Death, Doubt},
    detection::{self, Detection, Detections},
    fencing::{self, BROKERS_PER_EARLY_FENCING},
    listeners::{Probe, ProbeResult},
    lone_replicas,
    processes::{ConnectionEvent, Verdict},
};
use kraftd_metadata::configs::MIN_INSYNC_REPLICAS;
use kraftd_protocol::{api::Response, program::Program};
use kraftd_raft::{self as raft, MAX_FETCH_SILENCE_MS, Token};

use super::{Controller, Effect};

impl Controller {
    /// Must be called when an authorized sender begins to use a connection in the name of a registered broker, before
    /// its request is handled. Must be called again when that connection ends.
    pub fn on_broker_connection(&mut self, now: Now, session: Session, event: ConnectionEvent) {
        if let (Some(active), ConnectionEvent::ClosedByPeer) = (&mut self.active, event) {
            active.leader.sessions.expect_successor(session);
        }
        let verdict = self.processes.on_connection(now.time, session, event);
        self.on_verdict(now, session, verdict);
    }

    /// Must be called once for each [`Effect::Probe`].
    pub fn on_probe(&mut self, now: Now, probe: &Probe, result: ProbeResult) {
        let verdict = self.processes.on_probe(now.time, probe, result);
        self.on_verdict(now, probe.session, verdict);
    }

    /// Returns whether this node has proof that the process of a session is dead.
    pub fn takes_for_dead(&self, session: Session) -> bool {
        let active = self.active.as_ref();
        active.is_some_and(|it| it.leader.deaths.is_dead(session))
    }

    /// Returns whether this controller would fence each unfenced broker at once if it crashed. A standby returns no
    /// entries.
    pub(super) fn crash_detections(&self, now: Now) -> Detections {
        if !self.is_active() {
            return Detections::new();
        }
        let state = self.stable_state();
        if !self.options.metadata.fence_dead_brokers {
            let unfenced = state.brokers.iter().filter(|(_, it)| !it.fenced);
            return unfenced.map(|(id, _)| (id, Detection::TurnedOff)).collect();
        }

        let mut detections = self.processes.detections(now.time);
        let (count, lone) = (detections.len(), lone_replicas::topics(state));
        for (id, detection) in &mut detections {
            *detection = match *detection {
                Detection::Immediate if count < BROKERS_PER_EARLY_FENCING => {
                    Detection::TooFewBrokers
                }
                Detection::Immediate if lone.contains_key(id) => Detection::LoneReplica,
                other => other,
            };
        }
        detections
    }

    /// Adds the crash detections, the colocated broker, the program and the remarks to the response that raft has just
    /// given to a DescribeQuorum request.
    pub(super) fn describe_brokers(&mut self, now: Now, asked: Token) {
        let (detections, mut remarks) = (self.crash_detections(now), self.raft.remarks());
        remarks.commit_wait_ms = Some(self.commit_wait_ms(now));
        let file = &self.options.metadata.static_configs;
        remarks.min_isr = file.get(MIN_INSYNC_REPLICAS).cloned();

        // Only the active controller gets the brokers' requests, so only it knows what has failed.
        if let Some(active) = &self.active {
            remarks.refused_brokers = active.leader.refusals.recent(now.time);
            remarks.refused_topics = active
                .leader
                .refused_topics
                .lasting(self.stable_state(), now.time);
            let brokers = &self.stable_state().brokers;
            let awaited = brokers
                .iter()
                .filter(|(id, it)| active.leader.sessions.first.awaits((*id, it.epoch)));
            remarks.awaited_brokers = awaited.map(|(id, _)| id).collect();
            remarks.unreachable_listeners = self
                .processes
                .unreachable_listeners(brokers, self.options.metadata.colocated_broker);
        }

        // Raft knows nothing of brokers. Its response has not left the queue yet, and gets the rest as tagged fields.
        for effect in &mut self.effects {
            if let Effect::Raft(raft::Effect::Reply { token, response }) = effect
                && let Response::DescribeQuorum(response) = response
                && *token == asked
            {
                if let Some(broker) = self.options.metadata.colocated_broker {
                    colocated::write(response, broker);
                }
                Program::write(response);
                remarks.write(response);
                if let Some(partition) = response
                    .topics
                    .iter_mut()
                    .flat_map(|it| &mut it.partitions)
                    .next()
                {
                    detection::write(partition, &detections);
                }
            }
        }
    }

    /// Asks for the probes that are due.
    pub(super) fn probe_brokers(&mut self, now: Now) {
        if self.options.metadata.probe_brokers {
            let (brokers, is_active) = (&self.replayed.state().stable().brokers, self.is_active());
            self.processes.follow(now.time, brokers, is_active);
            let probes = self.processes.take_probes(now.time);
            self.effects.extend(probes.into_iter().map(Effect::Probe));
        }
    }

    fn on_verdict(&mut self, now: Now, session: Session, verdict: Option<Verdict>) {
        match verdict {
            Some(Verdict::Dead) if self.options.metadata.fence_dead_brokers => {
                self.on_dead(now, session)
            }
            Some(Verdict::Alive) => {
                self.note_sign_of_life(now, session);
                self.refute_death(now, session);
            }
            Some(Verdict::MayBeAlive) => self.refute_death(now, session),
            Some(Verdict::Dead) | None => {}
        }
        self.settle(now);
    }

    /// Acts only on a fresh proof. If that is not possible now, the next check brings another one.
    fn on_dead(&mut self, now: Now, session: Session) {
        let Some(leader) = self.active.as_ref().map(|it| &it.leader) else {
            return;
        };
        let timeout_ms = self.options.metadata.session_timeout_ms;
        let has_session = leader.sessions.is_valid(session, now.time, timeout_ms)
            || leader.sessions.first.awaits(session);
        let previous = match leader.deaths.get(session) {
            // The timer fences a broker whose session has ended, as in Kafka.
            _ if !has_session => return,
            Some(Death::Fenced { .. } | Death::Mistaken { .. }) => return,
            Some(Death::Doubted(doubt)) => Some(discriminant(doubt)),
            None => None,
        };
        let doubt = match () {
            () if self.is_between_steps() => Some(Doubt::Busy),
            () if self.misses_majority(now) => Some(Doubt::NoMajority),
            () => self.fence_dead(now, session),
        };
        if let (Some(doubt), Some(active)) = (doubt, &mut self.active) {
            if previous != Some(discriminant(&doubt)) {
                let id = session.0;
                tracing::info!("Broker {id} seems dead, but is not fenced yet: {doubt}.");
            }
            active.leader.deaths.set(session, Death::Doubted(doubt));
        }
    }

    /// Returns whether a majority of the voters has not fetched lately. This leader may then be cut off.
    pub(super) fn misses_majority(&self, now: Now) -> bool {
        let contact = self.raft.last_majority_contact();
        contact.is_some_and(|at| now.time.ms_since(at) > MAX_FETCH_SILENCE_MS)
    }

    /// Returns the doubt that prevents the fencing, if there is one.
    fn fence_dead(&mut self, now: Now, session: Session) -> Option<Doubt> {
        let ((id, epoch), active) = (session, self.active.as_ref()?);
        let state = active.newest(&self.replayed);
        let broker = state
            .brokers
            .get(id)
            .filter(|it| it.epoch == epoch && !it.fenced)?;
        let times = (now.time, self.options.metadata.session_timeout_ms);
        let doubt = fencing::doubt(
            state,
            &active.leader,
            times,
            |it| self.is_responsive(now, it),
            (id, broker),
        );
        if doubt.is_none()
            && let Err(error) = self.operate(now, 0, None, |state, cx| {
                Ok(fencing::fence_dead(state, cx, session))
            })
        {
            tracing::error!("cannot fence broker {id} before its session ends: {error}");
        }
        doubt
    }

    /// Whether a broker is connected, and has fetched lately. The sockets of a hung broker stay open. Until the first
    /// Fetch of a broker, a heartbeat that is not overdue counts.
    fn is_responsive(&self, now: Now, session: Session) -> bool {
        let overdue_ms = self.options.broker_heartbeat_interval_ms + MAX_FETCH_SILENCE_MS;
        let sessions = self.active.as_ref().map(|it| &it.leader.sessions);
        let beats = || sessions.is_some_and(|it| it.is_valid(session, now.time, overdue_ms));
        let has_fetched = self.raft.has_fetched_lately(now, session.0);
        self.processes.is_connected(session) && has_fetched.unwrap_or_else(beats)
    }

    fn refute_death(&mut self, now: Now, session: Session) {
        let Some(leader) = self.active.as_mut().map(|it| &mut it.leader) else {
            return;
        };
        let Some(refuted) = leader.deaths.on_life(session) else {
            return;
        };
        self.processes.distrust(now.time, session);
        let was_removed = matches!(refuted, Death::Fenced { .. });
        self.recorder.mistaken_fencings += u64::from(was_removed);
        let removed = match was_removed {
            true => " It was removed from its ISRs by mistake.",
            false => "",
        };
        tracing::warn!(
            "Broker {} is alive, although it had no connection and a listener refused connections.{removed} For ten minutes, \
             it is fenced only if its session times out. If a proxy causes this regularly, remove \
             {FENCE_DEAD_BROKERS} from the controllers' settings.",
            session.0
        );
    }
}
