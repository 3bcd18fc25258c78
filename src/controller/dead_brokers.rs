//! Connects the evidence about the [processes](crate::metadata::brokers::processes) of brokers to the caller's sockets, and to
//! the fencing.

use super::{Controller, Effect};
use crate::{
    keys::own_keys::FENCE_DEAD_BROKERS,
    metadata::brokers::{
        Session,
        fencing::{self, Doubt},
        listeners::{Probe, ProbeResult},
        processes::{ConnectionEvent, Verdict},
    },
    time::Now,
};

/// The controller fences no broker early if a majority has not fetched for this long. Followers fetch at least every 500 ms.
const MAX_MAJORITY_SILENCE_MS: u64 = 1_000;

impl Controller {
    /// Must be called when an authorized sender begins to use a connection in the name of a registered broker, before its
    /// request is handled. Must be called again when that connection ends.
    pub fn on_broker_connection(&mut self, now: Now, session: Session, event: ConnectionEvent) {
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
        self.processes.is_dead(session)
    }

    /// Asks for the probes that are due.
    pub(super) fn probe_brokers(&mut self, now: Now) {
        if self.options.metadata.fence_dead_brokers {
            let (brokers, is_active) = (&self.replayed.state().stable().brokers, self.is_active());
            self.processes.follow(now.time, brokers, is_active);
            let probes = self.processes.take_probes(now.time);
            self.effects.extend(probes.into_iter().map(Effect::Probe));
        }
    }

    fn on_verdict(&mut self, now: Now, session: Session, verdict: Option<Verdict>) {
        match verdict {
            Some(Verdict::Dead) => self.on_dead(now, session),
            Some(Verdict::Revived) => self.on_revived(session),
            None => {}
        }
        self.settle(now);
    }

    /// Acts only on a fresh proof. If that is not possible now, the next check brings another one.
    fn on_dead(&mut self, now: Now, session: Session) {
        let Some(active) = &mut self.active else {
            return;
        };
        active.sessions.on_dead(session);
        if active.steps.unfinished.is_some() || active.sessions.was_removed_early(session) {
            return;
        }
        let is_long_ago = |at| now.time.ms_since(at) > MAX_MAJORITY_SILENCE_MS;
        let doubt = match self.raft.last_majority_contact().is_some_and(is_long_ago) {
            true => Some(Doubt::NoMajority),
            false => self.fence_dead(now, session),
        };
        if let (Some(doubt), Some(active)) = (doubt, &mut self.active)
            && active.sessions.is_new_doubt(session, doubt)
        {
            let id = session.0;
            tracing::info!("Broker {id} seems dead, but is not fenced yet: {doubt}.");
        }
    }

    /// Returns the doubt that prevents the fencing, if there is one.
    fn fence_dead(&mut self, now: Now, session: Session) -> Option<Doubt> {
        let (id, connected) = (session.0, self.processes.connected());
        let fenced = self.operate(now, 0, None, |state, cx| {
            Ok(fencing::fence_dead(state, cx, &connected, session))
        });
        let fenced = fenced.inspect_err(|error| {
            tracing::error!("cannot fence broker {id} before its session ends: {error}")
        });
        fenced.ok()?.0
    }

    fn on_revived(&mut self, session: Session) {
        let active = self.active.as_mut();
        let was_removed = active.is_some_and(|it| it.sessions.on_revived(session));
        self.recorder.mistaken_fencings += u64::from(was_removed);
        let removed = match was_removed {
            true => " It was removed from its ISRs by mistake.",
            false => "",
        };
        tracing::warn!(
            "Broker {} is alive, although it had no connection and a listener refused connections.{removed} For ten minutes, \
             it is fenced only if its session times out. If a proxy or firewall causes this regularly, set \
             {FENCE_DEAD_BROKERS}=false.",
            session.0
        );
    }
}
