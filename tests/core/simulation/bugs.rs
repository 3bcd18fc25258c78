//! Bugs of other systems, built into the code around the core to check that the simulator finds them.
//! tests/BUG-BANK.md says where each comes from.

use kraftd::{
    driver::shared::Contact,
    log::Log,
    metadata::brokers::Session,
    protocol::{
        ErrorCode, NodeId, Offset, OffsetAndEpoch,
        api::{Request, Response},
        messages::broker_heartbeat::BrokerHeartbeatRequest,
        record_batch::RecordBatch,
        records::MetadataRecord,
    },
    raft::Token,
};

use crate::simulation::{core::Core, node::Asker, world::World};

/// A bug that a plan can switch on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PlantedBug {
    /// The quorum state reaches the disk some time after the response that depends on it.
    VoteNotSaved,
    /// A record counts as durable as soon as it is handed to the disk.
    EndCountedBeforeSync,
    /// A leader commits records of earlier epochs as soon as a majority has them.
    OldEpochCommittedByCounting,
    /// A failed sync is treated as a successful one.
    FailedSyncIgnored,
    /// What a killed process had written counts as durable after the restart, without a sync.
    PageCacheTrusted,
    /// A log that was cut short because of corruption is treated as complete.
    DamageCutSilently,
    /// A voter with a blank disk votes at once.
    BlankDiskVotes,
    /// A node starts on any disk, even on that of another node.
    WrongDiskAccepted,
    /// A leader treats a follower's log as consistent although its own has no record of the follower's last epoch.
    UnknownEpochTakenForAgreement,
    /// Votes are also granted to candidates with shorter logs.
    VoteForShorterLog,
    /// The id of a snapshot has an offset one below the end of its contents.
    SnapshotOffByOne,
    /// Installing a snapshot leaves the old log in place.
    LogKeptUnderSnapshot,
    /// A leader tells followers to truncate more than the part in which the logs differ.
    TruncationTooFar,
    /// A leader reports the end of its log as the high watermark.
    HighWatermarkTooHigh,
    /// A client gets its response before the records are committed.
    AnsweredBeforeCommit,
    /// Heartbeats count from when they are handled, not from when they arrived.
    HeartbeatsWaitInLine,
    /// Heartbeats count only from when they arrived, so a broker is fenced if its heartbeat waits for too long.
    WaitingForgotten,
    /// A leader also records the progress of one follower as that of another.
    ProgressOfAnother,
    /// A leader counts old Fetch requests as signs of life.
    OldFetchesCount,
    /// Dropping the log before a snapshot also drops records that are not in the snapshot.
    PrefixDroppedTooFar,
    /// The registration of a controller is not retried after it failed.
    RegistrationNotRepeated,
    /// A timer that has fired is not reset.
    TimerNotReset,
    /// A new active controller never fences a broker that it has not heard from.
    SilentBrokersForgotten,
    /// A new active controller fences brokers that it has not heard from yet.
    SessionsBeginEmpty,
    /// Every broker is treated as if it had been shut down gracefully.
    CrashTakenForCleanEnd,
    /// A node that has resigned once writes no more snapshots.
    NoSnapshotAfterResigning,
    /// The records of a Fetch response are read by another thread, some time later.
    RecordsReadLate,
}

/// Delay of [`PlantedBug::RecordsReadLate`], in microseconds.
pub const READ_LATE_US: u64 = 200_000;

impl World {
    /// Changes a response to what a node with the planted bug would answer.
    pub fn apply_bug_to_response(&self, from: NodeId, to: NodeId, response: &mut Response) {
        match response {
            Response::Vote(answer) if self.plan.has(PlantedBug::VoteForShorterLog) => {
                let voted = self.nodes[&from]
                    .raft()
                    .map(|raft| raft.quorum_state().voted);
                let Some(topic) = answer.topics.first_mut() else {
                    return;
                };
                let partition = &mut topic.partitions[0];
                let free = voted == Some(None) && partition.leader_id.known().is_none();
                partition.vote_granted |= free && partition.error_code == ErrorCode::NONE;
            }
            // Only voters are misled, and only if the leader has a batch that starts where the follower's log ends. A
            // follower that gets part of a batch would notice the error, but here its log is supposed to go wrong.
            Response::Fetch(answer)
                if self.plan.has(PlantedBug::UnknownEpochTakenForAgreement)
                    && self.nodes.contains_key(&to) =>
            {
                let (Some(asked), Some(topic)) = (self.on_fetch, answer.responses.first_mut())
                else {
                    return;
                };
                let partition = &mut topic.partitions[0];
                let node = &self.nodes[&from];
                let diverging = partition.diverging_epoch.epoch.known();
                let unknown = diverging.is_some_and(|epoch| epoch != asked.epoch);
                let next = node.batches_from(asked.offset).next();
                if unknown && next.is_some_and(|batch| batch.base_offset() == asked.offset) {
                    partition.diverging_epoch = Default::default();
                    partition.records = Some(node.read(asked.offset, self.plan.fetch_max_bytes));
                }
            }
            Response::Fetch(answer) if self.plan.has(PlantedBug::TruncationTooFar) => {
                let topic = answer.responses.first_mut();
                let diverging = topic.map(|topic| &mut topic.partitions[0].diverging_epoch);
                let diverging = diverging.filter(|end| end.epoch.known().is_some());
                if let Some(end) = diverging {
                    end.end_offset = Offset((end.end_offset.0 - 3).max(0));
                }
            }
            Response::Fetch(answer) if self.plan.has(PlantedBug::HighWatermarkTooHigh) => {
                let topic = answer.responses.first_mut();
                let partition = topic.map(|topic| &mut topic.partitions[0]);
                let told = partition.filter(|partition| partition.high_watermark.known().is_some());
                if let Some(partition) = told {
                    partition.high_watermark = self.nodes[&from].end();
                }
            }
            _ => {}
        }
    }

    /// Changes a request to what a node with the planted bug would understand.
    pub fn apply_bug_to_request(&mut self, to: NodeId, from: Asker, request: &mut Request) {
        match request {
            Request::BrokerRegistration(asked)
                if self.plan.has(PlantedBug::CrashTakenForCleanEnd) =>
            {
                let state = self.nodes[&to].core.as_ref().and_then(Core::stable_state);
                let known = state.and_then(|state| state.brokers.get(asked.broker_id));
                if let Some(known) = known {
                    asked.previous_broker_epoch = known.epoch;
                }
            }
            Request::Fetch(fetch) if self.nodes.contains_key(&from.node) => {
                if self.plan.has(PlantedBug::OldFetchesCount) {
                    let old = Request::Fetch(fetch.clone());
                    self.node(to)
                        .old_fetches
                        .insert(from.node, (from.version, old));
                }
                let neighbour = NodeId(from.node.0 % self.plan.nodes + 1);
                if self.plan.has(PlantedBug::ProgressOfAnother) && neighbour != to {
                    let mut other = fetch.clone();
                    other.replica_state.replica_id = neighbour;
                    self.inject_request(to, from.version, other.into());
                }
            }
            _ => {}
        }
    }

    /// What a node with a planted bug does before every input.
    pub fn apply_bug_before_input(&mut self, id: NodeId) {
        if self.plan.has(PlantedBug::OldFetchesCount)
            && self.nodes[&id].raft().is_some_and(|raft| raft.is_leader())
        {
            for (version, old) in self.nodes[&id].old_fetches.clone().into_values() {
                self.inject_request(id, version, old);
            }
        }
        if self.plan.has(PlantedBug::SilentBrokersForgotten) {
            for session in self.sessions_without_heartbeat(id) {
                let time = self.now;
                let node = self.node(id);
                let at = node.now(time).time;
                let contact = Contact { at, progress: None };
                if let Some(core) = &mut node.core {
                    core.on_contact(session, contact);
                }
            }
        }
        let is_active = self.nodes[&id].watch.active_since.is_some();
        if self.plan.has(PlantedBug::SessionsBeginEmpty) && is_active {
            for (broker_id, broker_epoch) in self.sessions_without_heartbeat(id) {
                let request = BrokerHeartbeatRequest {
                    broker_id,
                    broker_epoch,
                    want_fence: true,
                    ..Default::default()
                };
                self.inject_request(id, 1, request.into());
            }
        }
    }

    /// Returns the broker sessions that this process has not heard from since it started.
    fn sessions_without_heartbeat(&self, id: NodeId) -> Vec<Session> {
        let node = &self.nodes[&id];
        let state = node.core.as_ref().and_then(Core::stable_state);
        let known = state.iter().flat_map(|state| state.brokers.iter());
        let lives = known.map(|(broker, known)| (broker, known.epoch));
        lives
            .filter(|life| !node.heard.contains_key(life))
            .collect()
    }

    /// Gives the node a request whose response is dropped.
    fn inject_request(&mut self, id: NodeId, version: i16, request: Request) {
        let time = self.now;
        let node = self.node(id);
        let (now, token) = (node.now(time), Token(node.next_token));
        node.next_token += 1;
        if let Some(core) = &mut node.core {
            core.on_request(now, now.time, token, version, request);
        }
    }

    /// Also drops the first batch after the snapshot.
    pub fn drop_too_much(&mut self, id: NodeId, start: OffsetAndEpoch) {
        let disk = &mut self.node(id).disk.log;
        let content = disk.snapshot(start).cloned();
        let too_far = disk.batches().first().map(|first| OffsetAndEpoch {
            offset: first.end_offset(),
            epoch: first.epoch(),
        });
        if let (Some(content), Some(too_far)) = (content, too_far) {
            disk.drop_prefix(too_far).expect("a simulated disk");
            disk.write_snapshot(start, [content])
                .expect("a simulated disk");
        }
    }

    /// Tells the checker that topics were confirmed as soon as the leader writes them, if the node has
    /// [`PlantedBug::AnsweredBeforeCommit`].
    pub fn confirm_before_commit(&mut self, batch: &RecordBatch) {
        if !self.plan.has(PlantedBug::AnsweredBeforeCommit) || batch.is_control() {
            return;
        }
        for (_, record) in batch.metadata_records().expect("our own records") {
            if let MetadataRecord::Topic(topic) = record {
                let history = &mut self.checker.history;
                history.topic_created(Offset(0), &topic.name, topic.topic_id, 0);
            }
        }
    }
}
