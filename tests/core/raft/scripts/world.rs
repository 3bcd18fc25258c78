//! A quorum of raft alone, with disks in memory. Nothing happens except what the script does and what follows from
//! it.

mod faults;
mod time;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use kraftd::{
    controller::LoadedSnapshot,
    driver::{Disk, Task},
    log::{Log, LogError},
    protocol::{
        NodeId, Offset, OffsetAndEpoch, ReplicaKey, Uuid,
        record_batch::RecordBatch,
        records::{FeatureLevelRecord, MetadataRecord},
    },
    raft::{DiskJob, Endpoint, Options, Raft, RequestId, Token, VoterSet},
    time::{Now, Time},
};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use testing::{
    memory_log::{self, MemoryLog},
    voters::{endpoint, first_voters},
};
use tracing::Dispatch;
use tracing_subscriber::{layer::SubscriberExt, registry};

use super::{
    cases::Case,
    messages::{Message, Step},
    text::{self, Said},
};

const ELECTION_TIMEOUT_MS: u64 = 1000;
pub(super) const FETCH_TIMEOUT_MS: u64 = 2000;
pub(super) const REQUEST_TIMEOUT_MS: u64 = 2000;
/// If this many timers of a voter fire without changing its role, the script has a mistake.
const MAX_TIMERS: usize = 20;

/// The sender of requests that change the voters.
pub const ADMINISTRATOR: NodeId = NodeId(900);
/// The id under which a node asks its first bootstrap server.
const FIRST_BOOTSTRAP_SERVER: NodeId = NodeId(-2);

fn directory_id(id: NodeId) -> Uuid {
    Uuid([id.0 as u8 + 1; 16])
}

/// Returns a node with its first disk.
fn replica(id: NodeId) -> ReplicaKey {
    let directory_id = directory_id(id);
    ReplicaKey { id, directory_id }
}

pub struct World {
    pub(super) time: Time,
    pub(super) nodes: BTreeMap<NodeId, Node>,
    pub old: Vec<NodeId>,
    /// Nodes that neither send nor read claims, like Java.
    pub without_claims: Vec<NodeId>,
    /// Nodes that are configured as the only voter.
    pub alone: Vec<NodeId>,
    pub fetch_max_bytes: usize,
    /// 0 unless a script sets it, so that most scripts need not let time pass after a commit.
    pub high_watermark_delay_ms: u64,
    /// The voters are kept in the log (kraft.version 1).
    pub is_dynamic: bool,
    /// What happens next, without time passing.
    pub(super) next: VecDeque<Step>,
    /// Links whose messages are held.
    pub held: BTreeSet<(NodeId, NodeId)>,
    /// Whether the links of the next node that is elected will be held.
    awaits_leader: bool,
    pub(super) waiting: Vec<Message>,
    pub(super) late: Vec<Message>,
    /// Wrong names: the node that uses the name and the one that it means, with the one that it reaches.
    pub wrong: BTreeMap<(NodeId, NodeId), NodeId>,
    /// How far the wall clocks have been set back.
    pub set_back_ms: i64,
    /// The rare cases that have occurred.
    pub(super) reached: BTreeSet<Case>,
    pub shows: Shows,
    pub(super) lines: Vec<String>,
    pub(super) said: Said,
    pub(super) dispatch: Dispatch,
}

/// How much of what happens is shown in the script.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Shows {
    Nothing,
    /// What the nodes do.
    Outcome,
    /// Also the messages between the nodes.
    Messages,
}

pub(super) struct Node {
    pub(super) raft: Option<Raft>,
    pub(super) disk: Disk<MemoryLog>,
    pub(super) directory_id: Uuid,
    /// The nodes that it asks for the leader, as `controller.quorum.bootstrap.servers` says.
    pub(super) bootstrap_servers: Vec<NodeId>,
    pub(super) auto_join: bool,
    /// Its configuration does not list the voters.
    pub(super) joins: bool,
    /// The host name that it announces, if it is not the one that everybody knows.
    pub(super) new_host: Option<String>,
    /// The host name of its newest process.
    pub(super) host: String,
    /// If there are any, only these host names lead to it.
    pub(super) names: Vec<String>,
    pub(super) starts: u64,
    /// How long its disk needs to save the quorum state.
    pub(super) save_ms: u64,
    /// Until when it waits for that. It does nothing else meanwhile.
    pub(super) saves_until: Option<Time>,
    /// What has arrived meanwhile.
    pub(super) inbox: Vec<Step>,
    /// Its last start refused the disk.
    pub(super) is_refused: bool,
    /// How far its clock is ahead of the others' clocks, in microseconds.
    pub(super) ahead_us: u64,
    /// Its disk syncs appends and installs snapshots only when told to.
    pub(super) stalls: bool,
    /// The installation of a snapshot that the disk has not begun.
    pub(super) installing: Option<DiskJob>,
    /// The host is down, so connections are not refused but time out.
    pub(super) dark: bool,
    pub(super) askers: BTreeMap<Token, Asker>,
    /// Requests without a response, with their receivers and the times at which they time out.
    pub(super) pending: BTreeMap<RequestId, (NodeId, Time)>,
}

#[derive(Clone, Copy)]
pub(super) struct Asker {
    pub(super) id: NodeId,
    pub(super) request: RequestId,
    pub(super) version: i16,
    pub(super) called: NodeId,
}

impl Default for World {
    fn default() -> World {
        let said = Said::default();
        World {
            time: Time(1_000_000_000),
            nodes: BTreeMap::new(),
            old: Vec::new(),
            without_claims: Vec::new(),
            alone: Vec::new(),
            fetch_max_bytes: 8 << 20,
            high_watermark_delay_ms: 0,
            is_dynamic: false,
            reached: BTreeSet::new(),
            next: VecDeque::new(),
            held: BTreeSet::new(),
            awaits_leader: false,
            waiting: Vec::new(),
            late: Vec::new(),
            wrong: BTreeMap::new(),
            set_back_ms: 0,
            shows: Shows::Messages,
            lines: Vec::new(),
            dispatch: Dispatch::new(registry().with(said.clone())),
            said,
        }
    }
}

/// Returns what a power cut leaves of a log if it spares nothing that was not synced.
pub fn without_unsynced(log: &MemoryLog) -> MemoryLog {
    // Most seeds spare some of it.
    let survivor = |seed| {
        let mut survivor = log.clone();
        survivor.cut_power(&mut ChaCha8Rng::seed_from_u64(seed));
        (survivor.end() == log.synced_end()).then_some(survivor)
    };
    (0..).find_map(survivor).expect("some seed")
}

/// Raft alone has no state that a snapshot could hold, except its voters.
fn load(log: &MemoryLog, id: OffsetAndEpoch) -> Result<LoadedSnapshot, LogError> {
    Ok(LoadedSnapshot {
        id,
        voters: memory_log::voters_in(log.fetched_snapshot()),
        ..Default::default()
    })
}

impl World {
    pub fn begin(&mut self, ids: Vec<NodeId>) {
        for id in &ids {
            let voters = if self.is_dynamic {
                first_voters(ids.iter().copied().map(replica))
            } else {
                Vec::new()
            };
            self.add_node(*id, MemoryLog::formatted(replica(*id), voters));
        }
        ids.into_iter().for_each(|id| self.restart(id));
    }

    fn add_node(&mut self, id: NodeId, disk: MemoryLog) -> &mut Node {
        let node = Node {
            raft: None,
            disk: Disk::new(disk, load, Time(0)),
            directory_id: directory_id(id),
            bootstrap_servers: Vec::new(),
            auto_join: false,
            joins: self.is_dynamic,
            new_host: None,
            names: Vec::new(),
            host: endpoint(id).host,
            starts: 0,
            save_ms: 0,
            saves_until: None,
            inbox: Vec::new(),
            is_refused: false,
            ahead_us: 0,
            stalls: false,
            installing: None,
            dark: false,
            askers: BTreeMap::new(),
            pending: BTreeMap::new(),
        };
        self.nodes.entry(id).or_insert(node)
    }

    /// Starts a node that was formatted to join the quorum.
    pub fn join(&mut self, id: NodeId, via: NodeId, auto_join: bool) {
        let disk = MemoryLog::formatted(replica(id), Vec::new());
        let node = self.add_node(id, disk);
        (node.auto_join, node.joins) = (auto_join, true);
        self.set_bootstrap_servers(id, vec![via]);
        self.restart(id);
    }

    /// From its next start on, the node asks these for the leader.
    pub fn set_bootstrap_servers(&mut self, id: NodeId, servers: Vec<NodeId>) {
        for (at, server) in (0..).zip(&servers) {
            let name = NodeId(FIRST_BOOTSTRAP_SERVER.0 - at);
            self.wrong.insert((id, name), *server);
        }
        self.node(id).bootstrap_servers = servers;
    }

    /// Returns the address of a node from its next start on.
    fn advertised(&self, id: NodeId) -> Endpoint {
        let new_host = self.nodes.get(&id).and_then(|node| node.new_host.clone());
        Endpoint {
            host: new_host.unwrap_or(endpoint(id).host),
            ..endpoint(id)
        }
    }

    pub fn change_host(&mut self, id: NodeId, host: String) {
        self.node(id).new_host = Some(host);
    }

    /// Returns the directory id of a node's present disk.
    pub fn directory_of(&self, id: NodeId) -> Uuid {
        let node = &self.nodes[&id];
        let found = node.disk.log.clone().recover();
        found.directory_id.unwrap_or(node.directory_id)
    }

    /// Returns a node with its present disk.
    pub fn replica_of(&self, id: NodeId) -> ReplicaKey {
        let directory_id = self.directory_of(id);
        ReplicaKey { id, directory_id }
    }

    pub fn take_text(&mut self) -> String {
        let text = std::mem::take(&mut self.lines).join("\n");
        match self.shows {
            Shows::Nothing => String::new(),
            Shows::Outcome | Shows::Messages => text,
        }
    }

    pub(super) fn add_line(&mut self, id: NodeId, what: impl AsRef<str>) {
        self.lines.push(format!("{id} {}", what.as_ref()));
    }

    pub fn links(&self) -> Vec<(NodeId, NodeId)> {
        let ids = || self.nodes.keys().copied();
        let pairs = ids().flat_map(|from| ids().map(move |to| (from, to)));
        pairs.filter(|(from, to)| from != to).collect()
    }

    pub(super) fn node(&mut self, id: NodeId) -> &mut Node {
        self.nodes.get_mut(&id).expect("a voter of the script")
    }

    pub(super) fn now(&self, id: NodeId) -> Now {
        let time = Time(self.time.0 + self.nodes[&id].ahead_us);
        Now {
            time,
            wall_clock_ms: (time.0 / 1000) as i64 - self.set_back_ms,
        }
    }

    /// Gives a node an input, if it runs, and performs the effects that follow.
    pub fn with(&mut self, id: NodeId, input: impl FnOnce(&mut Raft, Now)) {
        let now = self.now(id);
        let dispatch = self.dispatch.clone();
        let node = self.nodes.get_mut(&id).expect("a voter of the script");
        if let Some(raft) = &mut node.raft {
            let was_leader = raft.is_leader();
            tracing::dispatcher::with_default(&dispatch, || {
                input(raft, now);
                raft.append_next_voters(now);
            });
            if self.awaits_leader && !was_leader && raft.is_leader() {
                self.awaits_leader = false;
                let links = self.links().into_iter();
                self.held
                    .extend(links.filter(|(from, to)| *from == id || *to == id));
            }
            self.perform(id);
        }
    }

    pub fn restart(&mut self, id: NodeId) {
        let now = self.now(id);
        let alone = self.alone.contains(&id);
        let voters = self.nodes.keys().filter(|other| !alone || **other == id);
        let joins = self.nodes[&id].joins;
        let voters = voters.filter(|_| !joins);
        let voters = voters.map(|id| (*id, endpoint(*id)));
        let voters = VoterSet::new(voters.collect());
        let node = &self.nodes[&id];
        let advertised = self.advertised(id);
        let host = advertised.host.clone();
        let bootstrap_servers = node.bootstrap_servers.iter().map(|id| self.advertised(*id));
        let options = Options {
            node_id: id,
            directory_id: node.directory_id,
            cluster_id: "AAAAAAAAAAAAAAAAAAAAXQ".to_owned(),
            advertised,
            further_endpoints: Vec::new(),
            election_timeout_ms: ELECTION_TIMEOUT_MS,
            fetch_timeout_ms: FETCH_TIMEOUT_MS,
            election_backoff_max_ms: ELECTION_TIMEOUT_MS,
            retry_backoff_ms: 20,
            fetch_max_bytes: self.fetch_max_bytes,
            fetch_snapshot_max_bytes: 20,
            request_timeout_ms: REQUEST_TIMEOUT_MS,
            high_watermark_delay_ms: self.high_watermark_delay_ms,
            bootstrap_servers: bootstrap_servers.collect(),
            auto_join: node.auto_join,
        };
        let dispatch = self.dispatch.clone();
        let node = self.node(id);
        assert!(node.raft.is_none(), "{id} runs already");
        node.starts += 1;
        node.host = host;
        node.dark = false;
        let opened = node.disk.log.open(id, voters.ids().count());
        node.is_refused = opened.is_err();
        let found = match opened {
            Ok(found) => found,
            Err(error) => return self.add_line(id, format!("does not start: {error}")),
        };
        let rng = ChaCha8Rng::seed_from_u64(node.starts << 32 | id.0 as u64);
        let start = || Raft::new(options, voters, found, rng, now);
        node.raft = Some(tracing::dispatcher::with_default(&dispatch, start));
        self.perform(id);
    }

    /// Corrects all names, except those that stand for bootstrap servers.
    pub fn correct_names(&mut self) {
        self.wrong
            .retain(|(_, name), _| *name <= FIRST_BOOTSTRAP_SERVER);
    }

    pub fn stall(&mut self, id: NodeId) {
        self.node(id).stalls = true;
    }

    pub fn resume(&mut self, id: NodeId) {
        self.node(id).stalls = false;
        self.sync(id);
    }

    pub fn sync(&mut self, id: NodeId) {
        let node = self.node(id);
        let (disk, fine) = (&mut node.disk, "a disk in memory");
        if let Some(job) = node.installing.take() {
            let installed = disk.perform(job).expect(fine);
            return self.on_done(id, installed);
        }
        let synced = disk.run(Task::Sync).expect(fine);
        if let Some(end) = node.raft.as_ref().and_then(Raft::high_watermark) {
            disk.log.note_committed(end);
        }
        disk.run(Task::SaveAcknowledged).expect(fine);
        self.on_done(id, synced);
    }

    pub fn sync_one(&mut self, id: NodeId) {
        let synced = self.node(id).disk.run(Task::Sync);
        synced.expect("a disk in memory");
        self.with(id, |raft, now| {
            raft.on_durable(now, raft.durable_end().plus(1))
        });
    }

    pub fn propose(&mut self, id: NodeId, value: &str) -> Result<(), String> {
        let record = MetadataRecord::from(FeatureLevelRecord {
            name: value.to_owned(),
            ..Default::default()
        });
        let raft = self.node(id).raft.as_ref();
        if !raft.is_some_and(Raft::is_leader) {
            return Err(format!("{id} does not lead"));
        }
        self.with(id, |raft, now| {
            let (end, epoch) = (raft.end_offset(), raft.epoch());
            let batch = RecordBatch::of_records(end, epoch, now.wall_clock_ms, [(&record, 0)]);
            raft.append(now, batch.expect("a small batch"));
        });
        Ok(())
    }

    pub fn snapshot(&mut self, id: NodeId, keeps_log: bool) -> Result<(), String> {
        let node = self.node(id);
        let committed = node.raft.as_ref().and_then(Raft::high_watermark);
        let mut batches = node.disk.log.batches().iter();
        let last = batches.rfind(|batch| Some(batch.end_offset()) <= committed);
        let last = last.ok_or("nothing is committed")?;
        let snapshot = last.end();
        let voters = node
            .raft
            .as_ref()
            .map(|raft| raft.snapshot_voters(snapshot.offset));
        let content = match voters.unwrap_or_default().as_slice() {
            [] => Bytes::from(format!("all that was committed below {}", snapshot.offset)),
            voters => RecordBatch::of_control_records(Offset(0), snapshot.epoch, 0, voters)
                .expect("a voter set has a fixed form")
                .bytes()
                .clone(),
        };
        let written = node.disk.log.write_snapshot(snapshot, [content]);
        let bytes = written.expect("a disk in memory");
        if !keeps_log {
            node.disk
                .log
                .drop_prefix(snapshot)
                .expect("a disk in memory");
        }
        let text = format!(
            "writes snapshot {}, of {bytes} bytes",
            text::place(snapshot)
        );
        self.add_line(id, text);
        self.with(id, |raft, now| {
            raft.on_snapshot_written(now, snapshot, bytes);
            if !keeps_log {
                raft.on_log_start(now, snapshot);
            }
        });
        Ok(())
    }

    /// Advances the clock of this voter to its next deadlines, until its role changes.
    pub fn elect(&mut self, id: NodeId) -> Result<(), String> {
        let role = |world: &World| {
            let raft = world.nodes[&id].raft.as_ref();
            raft.map_or("down", |raft| raft.role().name())
        };
        let before = role(self);
        for _ in 0..MAX_TIMERS {
            let deadline = self.node(id).raft.as_ref().and_then(Raft::deadline);
            let deadline = deadline.ok_or(format!("{id} waits for nothing"))?;
            let late_us = deadline.0.saturating_sub(self.now(id).time.0);
            self.node(id).ahead_us += late_us;
            self.with(id, |raft, now| raft.on_timeout(now));
            if role(self) != before {
                return Ok(());
            }
        }
        Err(format!("{id} stays {before}"))
    }

    pub fn logs(&self) -> String {
        let nodes = self.nodes.iter();
        let line = |(id, node): (&NodeId, &Node)| {
            let log = text::log(node.disk.log.start(), node.disk.log.batches());
            format!("{id}{log}\n")
        };
        nodes.map(line).collect()
    }

    pub fn raft(&self, id: NodeId) -> Option<&Raft> {
        self.nodes.get(&id)?.raft.as_ref()
    }

    pub fn known_voters(&self) -> String {
        let nodes = self.nodes.iter();
        let line = |(id, node): (&NodeId, &Node)| match &node.raft {
            None => format!("{id} down\n"),
            Some(raft) => format!("{id} {}\n", text::voters(&raft.voters().to_record())),
        };
        nodes.map(line).collect()
    }

    pub fn roles(&self) -> String {
        let nodes = self.nodes.iter();
        let line = |(id, node): (&NodeId, &Node)| {
            let role = node.raft.as_ref().map_or("down".to_owned(), text::role);
            format!("{id} {role}\n")
        };
        nodes.map(line).collect()
    }
}
