//! Checks that a broker may shut down as soon as it leads no partition and all other brokers have read what was
//! written when it first asked. Records that are written later delay no shutdown (KAFKA-14292).

use std::collections::BTreeMap;

use kraftd::{
    controller::Controller,
    metadata::brokers::Session,
    protocol::{
        BrokerEpoch, NodeId, Offset,
        api::{Request, Response},
        messages::broker_heartbeat::BrokerHeartbeatRequest,
    },
    time::Time,
};

use crate::simulation::{core::Core, coverage::Mark, rim::HEARTBEAT_INTERVAL_MS, world::World};

/// What the active controller has learned from heartbeats.
#[derive(Default)]
pub struct Leaving {
    /// How far each broker has read.
    read: BTreeMap<NodeId, Offset>,
    /// The last offset of the log when each broker first asked for its shutdown.
    since: BTreeMap<BrokerEpoch, Offset>,
    /// What the last heartbeat of each broker said if its connection has answered it. The controller does not know
    /// of these heartbeats yet.
    unreported: BTreeMap<Session, Option<Offset>>,
}

/// A heartbeat that is about to be handled.
pub struct PendingHeartbeat {
    broker: NodeId,
    epoch: BrokerEpoch,
    read: Offset,
    leaves: bool,
    /// Everything is committed, so the controller's view of the broker is known.
    is_certain: bool,
    /// The response must allow the broker to shut down.
    may_end: bool,
}

/// Returns the controller if it is active and everything in its log is committed.
fn settled(core: Option<&Core>) -> Option<&Controller> {
    let controller = core?.controller()?;
    let all_committed = controller.stable_end() == controller.raft().end_offset();
    (controller.is_active() && all_committed && !controller.is_between_steps())
        .then_some(controller)
}

impl World {
    /// Notes a heartbeat before it is handled. `received` is when the connection read it.
    pub fn note_heartbeat(
        &self,
        id: NodeId,
        received: Time,
        request: &Request,
    ) -> Option<PendingHeartbeat> {
        let Request::BrokerHeartbeat(heartbeat) = request else {
            return None;
        };
        let node = &self.nodes[&id];
        let waited_ms = node.now(self.now).time.ms_since(received);
        if waited_ms > HEARTBEAT_INTERVAL_MS / 2 {
            return None;
        }
        // If a connection has answered a heartbeat that the controller does not know of yet, that heartbeat may say
        // something else. Lingering records are in no log yet, and held writes go first.
        let waits = self.plan.append_linger_ms.is_some() || node.watch.awaits_resume;
        let all_told = !waits && !node.watch.leaving.has_unreported_heartbeat();
        let controller = settled(node.core.as_ref()).filter(|_| all_told);
        let leaves = heartbeat.want_shut_down && !heartbeat.want_fence;
        Some(PendingHeartbeat {
            broker: heartbeat.broker_id,
            epoch: heartbeat.broker_epoch,
            read: heartbeat.current_metadata_offset,
            leaves,
            is_certain: controller.is_some(),
            may_end: leaves
                && controller.is_some_and(|active| node.watch.leaving.may_end(active, heartbeat)),
        })
    }

    /// Notes a response that keeps a stopped broker fenced. A heartbeat that asks for the shutdown would be granted it.
    pub fn note_late_heartbeat(&mut self, id: NodeId, session: Session, response: &Response) {
        let state = self.nodes[&id].core.as_ref().and_then(Core::stable_state);
        let known = state.and_then(|it| it.brokers.get(session.0));
        if let Response::BrokerHeartbeat(answer) = response
            && answer.error_code.is_ok()
            && answer.is_fenced
            && !answer.should_shut_down
            && known.is_some_and(|it| it.epoch == session.1 && it.in_controlled_shutdown)
        {
            self.coverage.reach(Mark::HeartbeatAfterShutdown);
        }
    }

    /// Checks the response to a heartbeat after it was handled.
    pub fn check_heartbeat_outcome(&mut self, id: NodeId, heard: PendingHeartbeat) {
        let node = self.node(id);
        let Some(controller) = node.core.as_ref().and_then(Core::controller) else {
            return;
        };
        if !controller.is_active() {
            return;
        }
        let (broker, last) = (heard.broker, controller.raft().end_offset().plus(-1));
        let state = controller.stable_state();
        let is_known = state.brokers.get(broker).map(|known| known.epoch) == Some(heard.epoch);
        let is_unfinished = controller.is_between_steps();
        let watch = &mut node.watch;
        assert!(
            !heard.may_end || is_unfinished || watch.ended.contains(&heard.epoch),
            "{id} does not let broker {broker} end, although all know that it wants to"
        );
        if !heard.is_certain || !is_known || is_unfinished {
            watch.leaving.read.remove(&broker);
            return;
        }
        watch.leaving.read.insert(broker, heard.read);
        if heard.leaves {
            watch.leaving.since.entry(heard.epoch).or_insert(last);
        }
    }
}

impl Leaving {
    /// A heartbeat has arrived. `read` is how far the broker has read, if the connection has answered it.
    pub fn on_arrival(&mut self, session: Session, read: Option<Offset>) {
        self.unreported.insert(session, read);
    }

    fn has_unreported_heartbeat(&self) -> bool {
        self.unreported.values().any(Option::is_some)
    }

    /// The controller learns of all heartbeats that have arrived.
    pub fn report(&mut self) {
        for ((broker, _), read) in std::mem::take(&mut self.unreported) {
            if let Some(read) = read {
                self.read.insert(broker, read);
            }
        }
    }

    fn may_end(&self, active: &Controller, heartbeat: &BrokerHeartbeatRequest) -> bool {
        let (id, state) = (heartbeat.broker_id, active.stable_state());
        let Some(since) = self.since.get(&heartbeat.broker_epoch) else {
            return false;
        };
        let waits = state.brokers.get(id).is_some_and(|known| {
            known.epoch == heartbeat.broker_epoch && !known.fenced && known.in_controlled_shutdown
        });
        let mut others = state.brokers.iter().filter(|(_, known)| known.is_active());
        let all_know = others.all(|(id, _)| self.read.get(&id).is_some_and(|read| read >= since));
        waits && all_know && state.topics.led_by(id).next().is_none()
    }
}
