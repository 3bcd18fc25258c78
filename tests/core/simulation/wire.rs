//! How messages travel: encoded, in a version that both sides know, and subject to the faults of the network.

use kraftd::{
    controller::RequestId,
    protocol::{
        NodeId, OffsetAndEpoch,
        api::{Request, Response},
        wire::{Reader, Writer},
    },
    raft::{SendError, Token},
    stored::QuorumState,
    time::Time,
};
use testing::voters::api_versions;

use crate::simulation::{
    bugs::PlantedBug,
    core::Core,
    coverage::Mark,
    crossing::Input,
    network::Kind,
    node::{Asker, Node},
    world::{Event, OLD_NODE, World},
};

/// How long it takes to learn that a name is unknown, in microseconds.
const NO_NAME_US: u64 = 1_000;

pub fn is_pre_vote(request: &Request) -> bool {
    matches!(request, Request::Vote(vote) if vote.topics[0].partitions[0].pre_vote)
}

impl World {
    /// Sends a request in the highest version that both sides know.
    pub fn send(&mut self, from: NodeId, to: NodeId, id: RequestId, request: Request) {
        self.watch_fetch(from, to, &request);
        let reached = self.network.resolve((from, to));
        let version = self.version(from, reached.unwrap_or(to), &request);
        let wait_ms = match &request {
            Request::Fetch(fetch) => fetch.max_wait_ms as u64,
            _ => 0,
        };
        let asker = Asker {
            node: from,
            life: self.node(from).life,
            id,
            version,
            wants_pre_vote: is_pre_vote(&request),
        };
        self.node(from).pending.insert(id, to);
        self.links.on_sent(asker, to);
        let timeout_ms = self.plan.request_timeout_ms + wait_ms;
        if reached != Some(to) && to.known().is_some() {
            self.coverage.reach(Mark::SentToWrongName);
        }
        match reached {
            Some(reached) => self.transmit(asker, reached, request, timeout_ms),
            None => {
                let outcome = Err(SendError::Disconnected);
                let to_us = Event::Answer {
                    to: asker,
                    from: to,
                    outcome,
                };
                self.after(NO_NAME_US, to_us);
            }
        }
    }

    pub fn transmit(&mut self, asker: Asker, to: NodeId, request: Request, timeout_ms: u64) {
        let mut writer = Writer::new();
        let encoded = request.encode(&mut writer, asker.version);
        let runs = self.nodes.get(&to).is_some_and(|node| node.core.is_some());
        let (error, us) = match encoded {
            _ if self.network.rejects((asker.node, to), self.now) => (SendError::Refused, 0),
            // Only a running process can say which versions it serves.
            Err(_) if !runs => (SendError::Refused, 0),
            Err(_) => (SendError::UnsupportedVersion, 0),
            Ok(()) => (SendError::TimedOut, timeout_ms * 1000),
        };
        let lost = Event::Answer {
            to: asker,
            from: to,
            outcome: Err(error),
        };
        self.after(us, lost);
        if error == SendError::UnsupportedVersion {
            self.coverage.reach(Mark::PreVoteUnsupported);
        }
        if error != SendError::TimedOut {
            return;
        }
        let bytes = writer.into_bytes();
        let mut reader = Reader::new(&bytes);
        let request = Request::decode(request.api_key(), asker.version, &mut reader);
        let request = request.expect("what we encode decodes");
        let between_nodes = self.nodes.contains_key(&asker.node);
        let is_heartbeat =
            self.plan.many_shutdowns && matches!(request, Request::BrokerHeartbeat(_));
        let repeats =
            (between_nodes || is_heartbeat) && self.network.repeats(&self.plan, &mut self.rng);
        for _ in 0..=u8::from(repeats) {
            let link = (asker.node, to);
            let delay =
                self.network
                    .delay_us(self.now, link, Kind::Request, &self.plan, &mut self.rng);
            if let Some(us) = delay {
                let (from, request) = (asker, request.clone());
                let arrived = None;
                let event = Event::Request {
                    to,
                    from,
                    request,
                    arrived,
                };
                self.carry(link, bytes.len(), us, event);
            }
        }
    }

    fn version(&self, from: NodeId, to: NodeId, request: &Request) -> i16 {
        let max = request.api_key().api().expect("a known API").max_version;
        let old = self.old_release && (from == OLD_NODE || to == OLD_NODE);
        match request {
            Request::Vote(_) if old => 1,
            Request::Fetch(_) if old => 17,
            _ => max,
        }
    }

    pub fn on_request(&mut self, to: NodeId, from: Asker, mut request: Request, received: Time) {
        let (time, node) = (self.now, self.node(to));
        if node.core.is_none() {
            // The host is up but the process is not, so the connection is refused.
            if !node.dark {
                let outcome = Err(SendError::Refused);
                self.deliver_answer(to, from, 0, outcome);
            }
            return;
        }
        if let (Some(Core::Raft(_)), Request::ApiVersions(_)) = (&node.core, &request) {
            return self.answer_to(to, from, api_versions());
        }
        let (token, life) = (Token(node.next_token), node.life);
        let asks_again = |asker: &Node| asker.life != from.life && asker.core.is_some();
        let outlived = self.nodes.get(&from.node).is_some_and(asks_again);
        if outlived {
            self.coverage.reach(Mark::RequestOutlivedSender);
        }
        let node = self.node(to);
        node.next_token += 1;
        let at = node.now(time).time;
        node.askers.insert(token, (from, at));
        self.note(time.0 ^ (to.0 as u64) << 48);
        self.on_fetch = match &request {
            Request::Fetch(fetch) => {
                let from = &fetch.topics[0].partitions[0];
                Some(OffsetAndEpoch {
                    offset: from.fetch_offset,
                    epoch: from.last_fetched_epoch,
                })
            }
            _ => None,
        };
        let before = self.memory(to).filter(|_| from.wants_pre_vote);
        self.watch_request(to, from.node, token, &request);
        self.apply_bug_to_request(to, from, &mut request);
        let heard = self.note_heartbeat(to, received, &request);
        let session = match &request {
            Request::BrokerHeartbeat(beat) => Some((beat.broker_id, beat.broker_epoch)),
            _ => None,
        };
        if let Some(session) = session {
            self.node(to).heartbeats.insert(token, session);
        }
        let input = Input::Request(request.api_key().name());
        self.give(to, life, input, |core, now| {
            core.on_request(now, received, token, from.version, request)
        });
        let node = self.node(to);
        if let Some(session) = session.filter(|_| node.life == life) {
            node.record_heartbeat(session, at);
        }
        if let Some(heard) = heard {
            self.check_heartbeat_outcome(to, heard);
        }
        if let (Some(before), Some(after)) = (before, self.memory(to)) {
            let (told, kept) = (after.epoch > before.epoch, after.voted == before.voted);
            assert!(
                if told { after.voted.is_none() } else { kept },
                "{to} remembers a pre-vote: {before:?} became {after:?}"
            );
        }
    }

    /// Returns the state that the node must keep, or `None` if a timer is due that may change it.
    fn memory(&self, id: NodeId) -> Option<QuorumState> {
        let node = &self.nodes[&id];
        let core = node.core.as_ref()?;
        let due = core
            .deadline()
            .is_some_and(|at| at <= node.now(self.now).time);
        (!due).then(|| core.raft().quorum_state().clone())
    }

    pub fn answer(&mut self, from: NodeId, token: Token, response: Response) {
        let time = self.now;
        let node = self.node(from);
        node.watch.reads.remove(&token);
        node.watch.writes.remove(&token);
        if let Some(session) = node.heartbeats.remove(&token) {
            let now = node.now(time).time;
            let waited_ms = node.heard.get(&session).map_or(0, |at| now.ms_since(*at));
            node.watch.answered.insert(session, (now, waited_ms));
            node.record_heartbeat(session, now);
            self.note_late_heartbeat(from, session, &response);
        }
        if let Some((asker, _)) = self.node(from).askers.remove(&token) {
            self.answer_to(from, asker, response);
        }
    }

    /// Sends a response to the client or node that asked, and notes what it shows.
    pub fn answer_to(&mut self, from: NodeId, asker: Asker, mut response: Response) {
        self.apply_bug_to_response(from, asker.node, &mut response);
        self.coverage
            .on_answer(&response, asker.wants_pre_vote, self.on_fetch);
        if let (true, Response::Vote(answer)) = (asker.wants_pre_vote, &response) {
            self.checker.on_pre_vote(answer);
        }
        let mut writer = Writer::new();
        let encoded = response.encode(&mut writer, asker.version);
        encoded
            .unwrap_or_else(|error| panic!("{response:?} at version {}: {error}", asker.version));
        let bytes = writer.into_bytes();
        let mut reader = Reader::new(&bytes);
        let response = Response::decode(response.api_key(), asker.version, &mut reader);
        let response = response.expect("what we encode decodes");
        self.deliver_answer(from, asker, bytes.len(), Ok(response));
    }

    fn deliver_answer(
        &mut self,
        from: NodeId,
        to: Asker,
        bytes: usize,
        outcome: Result<Response, SendError>,
    ) {
        let delay = self.network.delay_us(
            self.now,
            (from, to.node),
            Kind::Answer,
            &self.plan,
            &mut self.rng,
        );
        if let Some(us) = delay {
            self.carry(
                (from, to.node),
                bytes,
                us,
                Event::Answer { to, from, outcome },
            );
        }
    }

    pub fn on_answer(&mut self, to: Asker, outcome: Result<Response, SendError>) {
        let gives_up = self.plan.has(PlantedBug::RegistrationNotRepeated);
        let node = self.node(to.node);
        if node.life != to.life {
            return;
        }
        // The node takes the response for that of the peer it meant to ask, whichever node answered.
        if let Some(from) = node.pending.remove(&to.id) {
            let registers = matches!(to.id, RequestId::Registration(_));
            let done = matches!(&outcome, Ok(Response::ControllerRegistration(answer)) if answer.error_code.is_ok());
            if gives_up && registers && !done {
                return;
            }
            if let Ok(Response::Fetch(_)) = &outcome {
                self.watch_fetch_response(to.node);
            }
            let core = self.nodes[&to.node].core.as_ref();
            let input = match outcome {
                Ok(_) => Input::of_response(to.id, core.is_some_and(|it| it.awaits(from, to.id))),
                Err(_) => Input::ResponseMissing,
            };
            self.give(to.node, to.life, input, |core, now| {
                core.on_response(now, from, to.id, outcome);
            });
        }
    }
}
