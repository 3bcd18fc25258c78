//! One node: starts and stops it, gives it inputs, and connects its effects to the disk and to the other nodes.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash, Hasher},
};

use kraftd::{
    controller::{self, SnapshotBatches},
    driver::{self, Disk, Done, Io, Task},
    log::Log,
    protocol::{
        Epoch, NodeId, Offset, OffsetAndEpoch, ReplicaKey, Uuid,
        api::{Request, Response},
        messages::vote::{RequestPartitionData, RequestTopicData, VoteRequest},
        record_batch::RecordBatch,
        records::{FeatureLevelRecord, MetadataRecord},
    },
    raft::{
        Claim, DiskJob, Options, Peer, Raft, RequestId, SendError, SnapshotRead, TOPIC, Token,
        VoterSet,
    },
    time::{Now, Time},
};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use testing::{
    memory_log::{Damage, MemoryLog},
    voters::{api_versions, client_request, endpoint},
};

use crate::search::{
    apart::Stranger,
    message::{Asker, Content, Message},
    quorum::{Event, Quorum},
};

const ELECTION_TIMEOUT_MS: u64 = 1_000;
const FETCH_TIMEOUT_MS: u64 = 2_000;
/// Longer than any timer.
const JUMP_MS: u64 = 100_000;
/// A node that is no voter.
const STRANGER: NodeId = NodeId(9);
const DISK: &str = "a disk in memory";
const RUNS: &str = "a running process";
const NO_SNAPSHOTS: &str = "no snapshots are written here";

#[derive(Clone)]
pub struct Node {
    pub id: NodeId,
    pub raft: Option<Raft>,
    pub disk: Disk<MemoryLog>,
    /// Number of times it was started.
    pub life: u32,
    /// Number of disks that it had before this one.
    old_disks: u8,
    pub stranger: Option<Stranger>,
    pub wall_clock_ms: i64,
    time: Time,
    /// Its disk writes nothing until `Step::Resume`.
    pub stalls: bool,
    pub askers: BTreeMap<Token, Asker>,
    next_token: u64,
    /// Hash of process and disk, without times and request numbers.
    pub hash: u64,
}

impl Node {
    pub fn new(id: NodeId) -> Node {
        Node {
            id,
            raft: None,
            disk: idle_disk(MemoryLog::default()),
            life: 0,
            old_disks: 0,
            stranger: None,
            wall_clock_ms: 1,
            time: Time(0),
            stalls: false,
            askers: BTreeMap::new(),
            next_token: 0,
            hash: 0,
        }
    }

    fn now(&self) -> Now {
        Now {
            time: self.time,
            wall_clock_ms: self.wall_clock_ms,
        }
    }

    /// Returns this node with the directory id of its present disk.
    pub fn key(&self) -> ReplicaKey {
        ReplicaKey {
            id: self.id,
            directory_id: Uuid([self.old_disks << 4 | self.id.0 as u8; 16]),
        }
    }

    pub fn replace_disk(&mut self) {
        self.old_disks += 1;
        self.disk.log = MemoryLog::formatted(self.key(), Vec::new());
    }

    pub fn jump(&mut self) {
        self.time = self.time.plus_ms(JUMP_MS);
    }

    /// The disk writes and syncs what it was given. Returns the end of the log.
    pub fn sync(&mut self) -> Offset {
        self.disk.run(Task::Sync).expect(DISK);
        let acknowledged = self.disk.run(Task::SaveAcknowledged);
        acknowledged.expect(DISK);
        self.disk.log.synced_end()
    }

    pub fn rehash(&mut self) {
        let mut hasher = DefaultHasher::new();
        if let Some(raft) = &self.raft {
            raft.fingerprint(self.now(), &mut hasher);
        }
        let disk = &self.disk.log;
        (disk.saved_quorum_state(), disk.synced_end(), self.stalls).hash(&mut hasher);
        (self.old_disks, self.stranger).hash(&mut hasher);
        for batch in disk.batches() {
            batch.epoch().hash(&mut hasher);
        }
        self.hash = hasher.finish();
    }
}

fn idle_disk(log: MemoryLog) -> Disk<MemoryLog> {
    Disk::new(log, |_, _| unreachable!("{NO_SNAPSHOTS}"), Time(0))
}

impl Quorum {
    pub fn start(&mut self, id: NodeId) -> Result<usize, String> {
        let (all, is_dynamic) = (self.nodes.keys(), self.setting.is_dynamic);
        let voters = all.clone().filter(|_| !is_dynamic);
        let voters = VoterSet::new(voters.map(|id| (*id, endpoint(*id))).collect());
        let options = Options {
            node_id: id,
            directory_id: self.nodes[&id].key().directory_id,
            cluster_id: String::new(),
            advertised: endpoint(id),
            further_endpoints: Vec::new(),
            election_timeout_ms: ELECTION_TIMEOUT_MS,
            fetch_timeout_ms: FETCH_TIMEOUT_MS,
            election_backoff_max_ms: ELECTION_TIMEOUT_MS,
            retry_backoff_ms: 20,
            // One batch in each response.
            fetch_max_bytes: 1,
            fetch_snapshot_max_bytes: 1,
            request_timeout_ms: 2_000,
            high_watermark_delay_ms: 0,
            bootstrap_servers: all.filter(|_| is_dynamic).map(|id| endpoint(*id)).collect(),
            auto_join: false,
        };
        let node = self.node(id);
        node.life += 1;
        node.jump();
        let recovered = node.disk.log.open(id, voters.ids().count());
        let recovered = recovered.map_err(|error| format!("{id} does not start: {error}"))?;
        let rng = ChaCha8Rng::seed_from_u64((node.wall_clock_ms + i64::from(id.0)) as u64);
        node.raft = Some(Raft::new(options, voters, recovered, rng, node.now()));
        self.act(id, |_, _| {}, None)
    }

    /// Ends the process, and its connections with it.
    pub fn stop(&mut self, id: NodeId) {
        let node = self.node(id);
        node.raft = None;
        node.disk = idle_disk(std::mem::take(&mut node.disk.log));
        node.stalls = false;
        let askers = std::mem::take(&mut node.askers);
        self.forget_answers_to(id);
        for asker in askers.into_values() {
            self.answer(asker, Content::Answer(Err(SendError::Disconnected)));
        }
        let followers = self.nodes.values().filter_map(|node| {
            let leader = node.raft.as_ref()?.quorum_state().leader;
            (leader == Some(id)).then_some(Asker {
                id: node.id,
                life: node.life,
                request: client_request(0),
                version: 0,
                called: id,
                peer: id.into(),
            })
        });
        for follower in followers.collect::<Vec<_>>() {
            self.answer(follower, Content::Closed);
        }
        self.rehash(id);
    }

    pub fn lose_unsynced(&mut self, id: NodeId) {
        let disk = &mut self.node(id).disk.log;
        let synced = disk.synced_end();
        if synced < disk.end() {
            disk.truncate(synced).expect(DISK);
        }
        self.rehash(id);
    }

    /// Flips a bit of the last batch, so that the next start cuts it off.
    pub fn lose_last_batch(&mut self, id: NodeId) {
        self.lose_unsynced(id);
        let disk = &mut self.node(id).disk.log;
        let kept = disk.batches().len().saturating_sub(1);
        let rotten = |seed| {
            let mut disk = disk.clone();
            disk.damage(Damage::Rot, &mut ChaCha8Rng::seed_from_u64(seed));
            disk.recover();
            (disk.batches().len() == kept).then_some(disk)
        };
        if let Some(rotten) = (0..1000).find_map(rotten) {
            *disk = rotten;
        }
        self.rehash(id);
    }

    pub fn propose(&mut self, id: NodeId) -> Result<usize, String> {
        let propose = |raft: &mut Raft, now| {
            let record = MetadataRecord::from(FeatureLevelRecord::default());
            let (end, epoch) = (raft.end_offset(), raft.epoch());
            let batch = RecordBatch::of_records(end, epoch, 0, [(&record, 0)]);
            raft.append(now, batch.expect("a small batch"));
        };
        self.act(id, propose, None)
    }

    /// A node that is no voter requests a vote for its empty log, in the next epoch.
    pub fn request_vote_as_stranger(&mut self, to: NodeId) -> Result<usize, String> {
        let epoch = self.nodes[&to].raft.as_ref().expect(RUNS).epoch();
        let request = VoteRequest {
            voter_id: to,
            topics: vec![RequestTopicData {
                topic_name: TOPIC.to_owned(),
                partitions: vec![RequestPartitionData {
                    replica_epoch: Epoch(epoch.0 + 1),
                    replica_id: STRANGER,
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        };
        self.ask_from_outside(to, request.into())
    }

    /// Gives a node a request whose response is of no interest.
    pub fn ask_from_outside(&mut self, to: NodeId, request: Request) -> Result<usize, String> {
        let asker = Asker {
            id: STRANGER,
            life: 0,
            request: client_request(0),
            version: 1,
            called: to,
            peer: to.into(),
        };
        self.put(to, asker, request, None)
    }

    pub fn deliver(
        &mut self,
        to: NodeId,
        message: &Message,
        dies_after: Option<usize>,
    ) -> Result<usize, String> {
        let Asker {
            called,
            peer,
            request,
            ..
        } = message.asker;
        match &message.content {
            Content::Request(_) if self.nodes[&to].raft.is_none() => {
                let failed = Content::Answer(Err(SendError::Refused));
                self.answer(message.asker, failed);
                Ok(0)
            }
            Content::Request(Request::ApiVersions(_)) => {
                self.answer(message.asker, Content::Answer(Ok(api_versions())));
                Ok(0)
            }
            Content::Request(request) => self.put(to, message.asker, request.clone(), dies_after),
            Content::Answer(outcome) => {
                let outcome = outcome.clone();
                let answer = |raft: &mut Raft, now| raft.on_response(now, peer, request, outcome);
                self.act(to, answer, dies_after)
            }
            Content::Closed => {
                self.act(to, |raft, now| raft.on_disconnect(now, called), dies_after)
            }
        }
    }

    /// Gives a request to a running node.
    fn put(
        &mut self,
        to: NodeId,
        asker: Asker,
        request: Request,
        dies_after: Option<usize>,
    ) -> Result<usize, String> {
        let node = self.node(to);
        let token = Token(node.next_token);
        node.next_token += 1;
        node.askers.insert(token, asker);
        let ask = |raft: &mut Raft, now| {
            raft.on_request(now, token, asker.version, "CONTROLLER", request)
        };
        self.act(to, ask, dies_after)
    }

    /// Sends a response, unless the process that asked has ended.
    fn answer(&mut self, asker: Asker, content: Content) {
        let node = self.nodes.get(&asker.id);
        if node.is_some_and(|node| node.life == asker.life && node.raft.is_some()) {
            self.carry(Message::new(asker.id, asker, content));
        }
    }

    /// Gives a node an input, and performs the effects that follow. If `dies_after` is given, the node loses power
    /// after that many saves. Returns the number of saves that come before another effect.
    pub fn act(
        &mut self,
        id: NodeId,
        input: impl FnOnce(&mut Raft, Now),
        dies_after: Option<usize>,
    ) -> Result<usize, String> {
        let node = self.node(id);
        let now = node.now();
        let raft = node.raft.as_mut().expect(RUNS);
        input(raft, now);
        raft.append_next_voters(now);
        let (mut saves, mut saves_before) = (0, 0);
        while let Some(effect) = self.node(id).raft.as_mut().expect(RUNS).next_effect() {
            if dies_after == Some(saves) {
                self.stop(id);
                self.lose_unsynced(id);
                return Ok(0);
            }
            saves_before = saves;
            let mut io = NodeIo {
                quorum: self,
                id,
                has_saved: false,
                fault: None,
            };
            driver::perform(effect, &mut io);
            saves += usize::from(io.has_saved);
            if let Some(fault) = io.fault {
                return Err(fault);
            }
            if self.nodes[&id].stranger == Some(Stranger::Stopped) {
                self.stop(id);
                return Ok(0);
            }
        }
        let raft = self.nodes[&id].raft.as_ref().expect(RUNS);
        if raft.is_leader() && self.nodes[&id].stranger.is_none() {
            self.note_leader(id, raft.epoch())?;
        }
        self.rehash(id);
        Ok(saves_before)
    }

    fn send(&mut self, from: NodeId, peer: Peer, request: RequestId, mut content: Request) {
        let to = match peer {
            Peer::Node(id) => id,
            Peer::Bootstrap(at) => *self.nodes.keys().nth(at).expect("a voter"),
            Peer::OldAddress | Peer::NewAddress(_) => unreachable!("no node moves here"),
        };
        if !self.has_claims {
            Claim::put(None, &mut content);
        }
        let old = &self.setting.old;
        let is_old = old.contains(&from) || old.contains(&to);
        let (version, is_pre_vote) = match &content {
            Request::Vote(vote) if is_old => (1, vote.topics[0].partitions[0].pre_vote),
            Request::Fetch(_) if is_old => (17, false),
            other => (
                other.api_key().api().expect("a known API").max_version,
                false,
            ),
        };
        let asker = Asker {
            id: from,
            life: self.nodes[&from].life,
            request,
            version,
            called: to,
            peer,
        };
        let error = match self.nodes[&to].raft {
            Some(_) => SendError::UnsupportedVersion,
            None => SendError::Refused,
        };
        match is_pre_vote {
            true => self.carry(Message::new(from, asker, Content::Answer(Err(error)))),
            false => self.carry(Message::new(to, asker, Content::Request(content))),
        }
    }
}

/// Performs one effect.
struct NodeIo<'a> {
    quorum: &'a mut Quorum,
    id: NodeId,
    /// Whether raft waits until this effect is durable.
    has_saved: bool,
    fault: Option<String>,
}

impl Io for NodeIo<'_> {
    /// The disk does everything at once, except syncs: see [`Event::Written`].
    fn disk(&mut self, job: DiskJob) {
        self.quorum.admit_if_elected(self.id);
        let node = self.quorum.node(self.id);
        self.fault = node.check_apart(&job).err();
        let appends = matches!(job, DiskJob::Append(_));
        if let DiskJob::SaveQuorumState(_) = job {
            // What was appended before happens to be durable first.
            node.disk.log.sync().expect(DISK);
        }
        let done = node.disk.perform(job).expect(DISK);
        if appends && !node.stalls {
            self.quorum.events.push_back(Event::Written(self.id));
        }
        match done {
            Some(Done::Reply(token, response)) => self.reply(token, response),
            Some(Done::Saved) => self.has_saved = true,
            Some(Done::Event(_)) => unreachable!("{NO_SNAPSHOTS}"),
            None => {}
        }
    }

    fn read_snapshot(&mut self, _: SnapshotRead) {
        unreachable!("{NO_SNAPSHOTS}")
    }

    fn write_snapshot(&mut self, _: OffsetAndEpoch, _: SnapshotBatches) {
        unreachable!("{NO_SNAPSHOTS}")
    }

    fn send(&mut self, to: Peer, id: controller::RequestId, request: Request) {
        let controller::RequestId::Raft(id) = id else {
            unreachable!("raft alone registers nowhere")
        };
        self.quorum.send(self.id, to, id, request);
    }

    fn reply(&mut self, token: Token, response: Response) {
        if let Some(asker) = self.quorum.node(self.id).askers.remove(&token) {
            self.quorum.answer(asker, Content::Answer(Ok(response)));
        }
    }

    fn on_commit(&mut self, end: Offset) {
        if self.quorum.nodes[&self.id].stranger.is_none() {
            self.fault = self.quorum.note_committed(self.id, end).err();
        }
    }

    fn fail(&mut self, reason: String) {
        let is_left_behind = self.quorum.has_new_history && reason.contains("another history");
        let node = self.quorum.node(self.id);
        match node.stranger.is_some() || is_left_behind {
            true => node.stranger = Some(Stranger::Stopped),
            false => self.fault = Some(format!("{} stops: {reason}", self.id)),
        }
    }
}
