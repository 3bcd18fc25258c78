//! Queues the events of a process that is busy or paused, in the same lanes as the server. Heartbeats go through the
//! connection first, which records their arrival and answers most of them (`driver/shared/heartbeats.rs`).

use kraftd::{
    controller::Lane,
    protocol::{NodeId, api::Request},
    time::Time,
};

use crate::simulation::{
    bugs::PlantedBug,
    coverage::Mark,
    world::{Event, World},
};

impl World {
    /// Returns the node whose process handles an event, if any.
    fn handler(&self, event: &Event) -> Option<NodeId> {
        match event {
            Event::Request { to, .. } => Some(*to),
            Event::Answer { to, .. } => Some(to.node),
            Event::Disconnect { node, .. }
            | Event::BrokerConnection { node, .. }
            | Event::Probed { node, .. }
            | Event::DiskDone { node, .. }
            | Event::DiskRested { node, .. }
            | Event::Log { node, .. }
            | Event::Resume { node, .. }
            | Event::Planned { node, .. }
            | Event::SnapshotDone { node, .. }
            | Event::SaveLate { node, .. }
            | Event::ReadLate { node, .. }
            | Event::Free(node)
            | Event::Wake { node, .. } => Some(*node),
            Event::Start(_) | Event::Client(_) | Event::Propose | Event::SpaceFreed(_) => None,
            Event::Link { .. } | Event::Clog { .. } | Event::RemoveVoter => None,
            Event::DiskRepaired(_) | Event::DisksBack | Event::NameRight(_) => None,
            Event::LoseDisk { .. } | Event::Restart { .. } | Event::Part(_) => None,
            Event::Fault(_) | Event::Visit | Event::Heal | Event::Rest => None,
        }
    }

    /// Returns when the process that handles this event resumes, if it is paused.
    pub fn pause_of(&self, event: &Event) -> Option<Time> {
        let paused_until = self.nodes.get(&self.handler(event)?)?.paused_until;
        paused_until.filter(|until| *until > self.now)
    }

    /// Queues an event if its process is busy or waits for its disk. Otherwise returns the event. The disk thread does
    /// not wait for the others.
    pub fn queue_if_busy(&mut self, event: Event) -> Option<Event> {
        let (now, one_lane) = (self.now, self.plan.has(PlantedBug::HeartbeatsWaitInLine));
        let node = self.handler(&event).and_then(|id| self.nodes.get_mut(&id));
        let of_disk = matches!(event, Event::DiskDone { .. } | Event::DiskRested { .. });
        let Some(node) = node.filter(|_| !of_disk && !matches!(event, Event::Free(_))) else {
            return Some(event);
        };
        if node.busy_until <= now && node.inbox.is_empty() && !node.waits_for_disk {
            return Some(event);
        }
        let lane = match &event {
            Event::Request { request, .. } if !one_lane => Lane::of_request(request.api_key()),
            Event::Resume { .. } => Lane::OF_RESUME,
            Event::Probed { .. } => Lane::Probes,
            _ => Lane::Quorum,
        };
        let id = node.id;
        node.inbox.push(now, lane, event);
        self.schedule_inbox(id);
        None
    }

    /// Schedules the next look at the inbox, for when the process is free. A process that was killed is free at once.
    pub fn schedule_inbox(&mut self, id: NodeId) {
        let now = self.now;
        let node = self.node(id);
        let free_at = node.busy_until.max(now);
        let is_idle = node.inbox.is_empty() || node.waits_for_disk;
        if !is_idle && node.looks_at.is_none_or(|at| at > free_at) {
            node.looks_at = Some(free_at);
            self.at(free_at, Event::Free(id));
        }
    }

    pub fn on_free(&mut self, id: NodeId) {
        let now = self.now;
        let node = self.node(id);
        if node.looks_at.is_none_or(|at| at > now) {
            return;
        }
        node.looks_at = None;
        if node.busy_until <= now
            && !node.waits_for_disk
            && let Some(mut event) = node.inbox.pop(now)
            && !self.receive(&mut event)
        {
            self.dispatch(event);
        }
        self.schedule_inbox(id);
    }

    /// Simulates the connection that reads a request. It records the arrival of heartbeats before they are queued.
    /// Returns whether it has also answered the request.
    pub fn receive(&mut self, event: &mut Event) -> bool {
        let time = self.now;
        let Event::Request {
            to,
            from,
            request,
            arrived,
            ..
        } = event
        else {
            return false;
        };
        let late = self.plan.has(PlantedBug::HeartbeatsWaitInLine);
        let forgets = self.plan.has(PlantedBug::WaitingForgotten);
        let node = self.nodes.get_mut(to).expect("a node");
        if node.core.is_none() || arrived.is_some() && !late {
            return false;
        }
        let mut answer = None;
        let at = node.now(time).time;
        *arrived = Some(at);
        if let Request::BrokerHeartbeat(heartbeat) = request {
            node.record_heartbeat((heartbeat.broker_id, heartbeat.broker_epoch), at);
            if node.busy_until <= time && !node.waits_for_disk {
                node.shared.heartbeats.on_idle();
            }
            if !late {
                answer = node.shared.heartbeats.on_heartbeat(heartbeat, at);
                let session = (heartbeat.broker_id, heartbeat.broker_epoch);
                let read = answer.as_ref().map(|_| heartbeat.current_metadata_offset);
                node.watch.leaving.on_arrival(session, read);
                if forgets && answer.is_none() {
                    node.shared.heartbeats.on_answered(session);
                }
            }
        }
        let (from, to) = (*to, *from);
        let Some(answer) = answer else {
            return false;
        };
        self.coverage.reach(Mark::HeartbeatAnsweredEarly);
        self.answer_to(from, to, answer.into());
        true
    }
}
