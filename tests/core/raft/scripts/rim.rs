//! Simulates the server around raft in a script: connects its effects to the disk and to the other nodes, and delivers
//! its messages, encoded and decoded.

use kraftd::{
    controller::{self, LogEvent, SnapshotBatches},
    driver::{self, Done, Io, with_snapshot_part},
    protocol::{
        Epoch, NodeId, Offset, OffsetAndEpoch,
        api::{Request, Response},
        wire::{Reader, Writer},
    },
    raft::{Claim, DiskJob, Peer, Raft, RequestId, SendError, SnapshotRead, Token},
};
use testing::voters::{api_versions, name_of, peer_of};

use super::{
    cases::Case,
    messages::{Content, Message, Step},
    text,
    world::{ADMINISTRATOR, Asker, REQUEST_TIMEOUT_MS, Shows, World},
};

const FINE: &str = "a disk in memory";

/// Writes what a node does into the outcome of the script.
struct NodeIo<'a> {
    world: &'a mut World,
    id: NodeId,
}

impl Io for NodeIo<'_> {
    /// The disk does everything at once, except syncs and installations: see [`World::sync`].
    fn disk(&mut self, job: DiskJob) {
        let (world, id) = (&mut *self.world, self.id);
        let mut syncs = false;
        match &job {
            DiskJob::SaveQuorumState(state) => {
                let line = text::saved(world.nodes[&id].disk.log.saved_quorum_state(), state);
                world.add_line(id, line);
            }
            DiskJob::Append(batch) => {
                let (base, end, epoch) = (batch.base_offset(), batch.end_offset(), batch.epoch());
                world.add_line(id, format!("appends {base}..{end} of epoch {epoch}"));
                syncs = true;
            }
            DiskJob::Truncate { end } => world.add_line(id, format!("truncates its log to {end}")),
            DiskJob::InstallSnapshot { id: snapshot } => {
                world.add_line(id, format!("installs snapshot {}", text::place(*snapshot)));
                syncs = true;
            }
            DiskJob::NoteLeader(_) => world.add_line(id, "notes the leader"),
            DiskJob::ReplyFetch { .. }
            | DiskJob::WriteSnapshotChunk { .. }
            | DiskJob::DropPrefix { .. } => {}
        }
        let node = world.node(id);
        if syncs && !node.stalls {
            world.next.push_back(Step::Sync(id));
        }
        match job {
            DiskJob::InstallSnapshot { .. } => world.node(id).installing = Some(job),
            job => {
                let done = world.node(id).disk.perform(job).expect(FINE);
                world.on_done(id, done);
            }
        }
    }

    fn wait_for_disk(&mut self) {
        let time = self.world.time;
        let node = self.world.node(self.id);
        node.saves_until = (node.save_ms > 0).then(|| time.plus_ms(node.save_ms));
    }

    fn read_snapshot(&mut self, read: SnapshotRead) {
        let log = &self.world.node(self.id).disk.log;
        let part = log.read_snapshot(read.id, read.position, read.max_bytes);
        let (token, response) = with_snapshot_part(read, part).expect(FINE);
        self.reply(token, response);
    }

    fn write_snapshot(&mut self, _: OffsetAndEpoch, _: SnapshotBatches) {
        unreachable!("raft alone has no state")
    }

    fn send(&mut self, to: Peer, id: controller::RequestId, request: Request) {
        let controller::RequestId::Raft(id) = id else {
            unreachable!("raft alone registers nowhere")
        };
        self.world.send(self.id, name_of(self.id, to), id, request);
    }

    fn reply(&mut self, token: Token, response: Response) {
        self.world.reply(self.id, token, response);
    }

    fn on_leader_change(&mut self, leader: Option<NodeId>, epoch: Epoch) {
        if leader == Some(self.id) {
            let text = format!("is active in epoch {epoch}");
            self.world.add_line(self.id, text);
        }
    }

    fn on_commit(&mut self, end: Offset) {
        self.world
            .add_line(self.id, format!("high watermark {end}"));
    }

    fn fail(&mut self, reason: String) {
        self.world.add_line(self.id, format!("stops: {reason}"));
        self.world.kill(self.id);
    }
}

impl World {
    /// Passes on what the disk has done.
    pub(super) fn on_done(&mut self, id: NodeId, done: Option<Done>) {
        match done {
            Some(Done::Event(event)) => self.with(id, |raft, now| match event {
                LogEvent::Durable { end } => raft.on_durable(now, end),
                LogEvent::SnapshotChunkWritten => raft.on_snapshot_chunk_written(now),
                LogEvent::SnapshotInstalled { snapshot, .. } => {
                    raft.on_snapshot_installed(now, snapshot.id, &snapshot.voters);
                }
                LogEvent::SnapshotWritten { .. }
                | LogEvent::SnapshotFailed { .. }
                | LogEvent::LogStart { .. } => {
                    unreachable!("scripts do this themselves")
                }
            }),
            Some(Done::Reply(token, response)) => self.reply(id, token, response),
            Some(Done::Saved) | None => {}
        }
    }

    pub(super) fn perform(&mut self, id: NodeId) {
        let said = std::mem::take(&mut *self.said.0.lock().expect("one thread"));
        for line in said {
            self.add_line(id, line);
        }
        while self.node(id).saves_until.is_none()
            && let Some(effect) = self.node(id).raft.as_mut().and_then(Raft::next_effect)
        {
            driver::perform(effect, &mut NodeIo { world: self, id });
        }
    }

    fn version(&self, from: NodeId, to: NodeId, request: &Request) -> i16 {
        let max = request.api_key().api().expect("a known API").max_version;
        let old = self.old.contains(&from) || self.old.contains(&to);
        match request {
            Request::Vote(_) if old => 1,
            Request::Fetch(_) if old => 17,
            _ => max,
        }
    }

    fn send(&mut self, from: NodeId, to: NodeId, id: RequestId, request: Request) {
        let wait_ms = match &request {
            Request::Fetch(fetch) => fetch.max_wait_ms as u64,
            _ => 0,
        };
        let ends = self.time.plus_ms(REQUEST_TIMEOUT_MS + wait_ms);
        self.node(from).pending.insert(id, (to, ends));
        if self.is_old_address(from, to, id) {
            return self.fail(from, id, to, SendError::Disconnected);
        }
        let version = self.version(from, to, &request);
        let mut writer = Writer::new();
        let message = |from, to, content| Message {
            from,
            to,
            id,
            version,
            content,
        };
        let message = match request.encode(&mut writer, version) {
            Ok(()) => {
                let bytes = writer.into_bytes();
                let mut reader = Reader::new(&bytes);
                let decoded = Request::decode(request.api_key(), version, &mut reader);
                message(
                    from,
                    to,
                    Content::Request(decoded.expect("our own request")),
                )
            }
            Err(_) => message(
                to,
                from,
                Content::Answer(Err(SendError::UnsupportedVersion)),
            ),
        };
        self.carry(message);
    }

    /// Returns whether `from` has an address for `to` at which that node no longer runs.
    fn is_old_address(&self, from: NodeId, to: NodeId, id: RequestId) -> bool {
        let used = self
            .raft(from)
            .and_then(|raft| raft.peer_endpoint(peer_of(from, to, id)));
        let both = used.zip(self.nodes.get(&to));
        both.is_some_and(|(used, node)| {
            if node.names.is_empty() {
                used.host != node.host
            } else {
                !node.names.contains(&used.host)
            }
        })
    }

    fn reply(&mut self, from: NodeId, token: Token, response: Response) {
        let Some(asker) = self.node(from).askers.remove(&token) else {
            return;
        };
        let mut writer = Writer::new();
        let encoded = response.encode(&mut writer, asker.version);
        encoded.expect("an answer of this version");
        let bytes = writer.into_bytes();
        let mut reader = Reader::new(&bytes);
        let decoded = Response::decode(response.api_key(), asker.version, &mut reader);
        let mistaken = asker.called != from;
        let message = Message {
            from: asker.called,
            to: asker.id,
            id: asker.request,
            version: asker.version,
            content: Content::Answer(Ok(decoded.expect("our own answer"))),
        };
        match mistaken {
            true => self.next.push_back(Step::Message(Box::new(message))),
            false => self.carry(message),
        }
    }

    pub(super) fn carry(&mut self, message: Message) {
        let mistaken = matches!(message.content, Content::Request(_))
            && self.wrong.contains_key(&(message.from, message.to));
        match !mistaken && self.held.contains(&(message.from, message.to)) {
            true => self.waiting.push(message),
            false => self.next.push_back(Step::Message(Box::new(message))),
        }
    }

    /// Runs until nothing is left to do without letting time pass.
    pub fn settle(&mut self) {
        while let Some(step) = self.next.pop_front() {
            let receiver = match &step {
                Step::Message(message) if matches!(message.content, Content::Request(_)) => *self
                    .wrong
                    .get(&(message.from, message.to))
                    .unwrap_or(&message.to),
                Step::Message(message) => message.to,
                Step::Sync(id) => *id,
            };
            if let Some(node) = self
                .nodes
                .get_mut(&receiver)
                .filter(|it| it.saves_until.is_some())
            {
                node.inbox.push(step);
                continue;
            }
            match step {
                Step::Message(message) => self.arrive(*message),
                Step::Sync(id) => self.sync(id),
            }
        }
    }

    fn arrive(&mut self, message: Message) {
        let Message {
            from,
            to,
            id,
            version,
            content,
        } = message;
        let text = match &content {
            Content::Request(request) => text::request(request),
            Content::Answer(outcome) => text::answer(outcome),
        };
        let is_late = matches!(&content, Content::Answer(_))
            && self
                .nodes
                .get(&to)
                .is_some_and(|node| node.pending.get(&id).is_none_or(|(peer, _)| *peer != from));
        let is_answer = to == ADMINISTRATOR && self.shows != Shows::Nothing;
        if (self.shows == Shows::Messages && !is_late) || is_answer {
            self.lines.push(format!("{from} -> {to} {text}"));
        }
        match content {
            Content::Request(mut request) => {
                self.reached.extend(Case::of(self, from, to, &request));
                let called = to;
                let to = *self.wrong.get(&(from, to)).unwrap_or(&to);
                if self.without_claims.iter().any(|id| [from, to].contains(id)) {
                    Claim::put(None, &mut request);
                }
                if let Request::ApiVersions(_) = request
                    && self.node(to).raft.is_some()
                {
                    return self.carry(Message {
                        from: to,
                        to: from,
                        id,
                        version,
                        content: Content::Answer(Ok(api_versions())),
                    });
                }
                let count = self
                    .node(to)
                    .askers
                    .keys()
                    .last()
                    .map_or(0, |token| token.0);
                let token = Token(count + 1);
                let asker = Asker {
                    id: from,
                    request: id,
                    version,
                    called,
                };
                let node = self.node(to);
                if node.raft.is_some() {
                    node.askers.insert(token, asker);
                    self.with(to, |raft, now| {
                        raft.on_request(now, token, version, "CONTROLLER", request)
                    });
                } else if !node.dark {
                    self.fail(from, id, to, SendError::Refused);
                }
            }
            Content::Answer(outcome) if !is_late && self.nodes.contains_key(&to) => {
                self.node(to).pending.remove(&id);
                self.with(to, |raft, now| {
                    raft.on_response(now, peer_of(to, from, id), id, outcome)
                });
            }
            Content::Answer(_) => {}
        }
    }
}
