//! Benchmarks the controller alone, without disk, network and threads. For several numbers of partitions, it measures
//! how long the controller thread is busy with an operation until the records are ready to be appended. It also
//! measures how long it takes to write and load a snapshot. Work after the commit is not measured: it is little,
//! since the state is already updated. Most heartbeats never reach the controller (see `driver/shared/heartbeats.rs`).
//!
//! Run `cargo bench --bench core -- [PARTITIONS]`. To see where the time goes, run it under `perf record`.

use std::{
    collections::BTreeMap,
    net::Ipv4Addr,
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use kraftd::{
    controller::{
        Caller, Controller, LogEvent, RequestId, Restored, SnapshotBatches, SnapshotLoader,
    },
    driver::{self, Io},
    metadata::brokers::listeners::Probe,
    metadata::{State, access::Rules},
    protocol::{
        BrokerEpoch, Offset, OffsetAndEpoch, Uuid,
        api::{ApiKey, Request, Response},
        record_batch::RecordBatch,
        records::AccessControlEntryRecord,
    },
    raft::{DiskJob, Peer, SnapshotRead, Token},
    security::{Operation, PatternType, Permission, Principal, ResourceType, Sender},
    time::Now,
};
use testing::{
    quorum_of_one::{CLUSTER_ID, options},
    requests,
};

const BROKERS: i32 = 10;
const PARTITIONS_OF_A_TOPIC: i32 = 1_000;
const REPLICATION: i16 = 3;
const CHANGES: usize = 200;

fn main() {
    let given = std::env::args().find_map(|word| word.parse().ok());
    let sizes = given.map_or(vec![10_000, 100_000, 1_000_000], |partitions| {
        vec![PARTITIONS_OF_A_TOPIC.max(partitions)]
    });
    for partitions in sizes {
        measure(partitions);
    }
    for entries in [1_000, 100_000] {
        measure_acls(entries);
    }
}

/// Measures how long it takes to decide whether a client may do something, with so many access control entries.
fn measure_acls(entries: usize) {
    /// Each user has entries for so many topics.
    const TOPICS_OF_A_USER: usize = 100;
    const DECISIONS: usize = 100_000;
    let user = |number: usize| Principal::user(format!("user-{}", number / TOPICS_OF_A_USER));
    let mut state = State::default();
    for number in 0..entries {
        let mut id = Uuid::ONE;
        id.0[..8].copy_from_slice(&(number as u64).to_be_bytes());
        let entry = AccessControlEntryRecord {
            id,
            resource_type: ResourceType::TOPIC.0,
            resource_name: format!("topic-{number}"),
            pattern_type: PatternType::LITERAL.0,
            principal: user(number).to_string(),
            host: "*".to_owned(),
            operation: Operation::WRITE.0,
            permission_type: Permission::ALLOW.0,
            ..Default::default()
        };
        let replayed = state.replay(Offset(0), &entry.into());
        replayed.expect("a new entry");
    }
    let mut rules = Rules::new(Some(Arc::default()));
    rules.load(&state.acls);
    let start = Instant::now();
    for number in 0..DECISIONS {
        let number = number % entries;
        let sender = Sender {
            principal: Some(user(number)),
            ..Sender::anonymous(Ipv4Addr::LOCALHOST.into())
        };
        let access = rules.access(ApiKey::CREATE_PARTITIONS, &sender);
        let is_allowed = |operation| {
            access.allows_quietly(operation, ResourceType::TOPIC, &format!("topic-{number}"))
        };
        assert!(is_allowed(Operation::WRITE) && !is_allowed(Operation::DELETE));
    }
    let took = start.elapsed() / (2 * DECISIONS as u32);
    println!("{entries} access control entries: a decision takes {took:?}");
}

fn measure(partitions: i32) {
    println!("{partitions} partitions, {REPLICATION} replicas each on {BROKERS} brokers");
    let mut rig = Rig::start();
    let epochs: Vec<_> = (0..BROKERS).map(|index| rig.broker(100 + index)).collect();
    let mut creations = Vec::new();
    for index in 0..partitions / PARTITIONS_OF_A_TOPIC {
        let topic = requests::topic(
            &format!("topic-{index}"),
            PARTITIONS_OF_A_TOPIC,
            REPLICATION,
        );
        let (answer, busy) = rig.ask(7, requests::create(vec![topic], false));
        let Response::CreateTopics(answer) = answer else {
            unreachable!("of another API")
        };
        assert!(answer.topics[0].error_code.is_ok(), "{answer:?}");
        creations.push(busy);
    }
    creations.sort();
    say("a topic of 1,000, p50", creations[creations.len() / 2]);
    say("a topic of 1,000, slowest", creations[creations.len() - 1]);
    let beat = |index: usize, fence, leave| {
        requests::heartbeat((100 + index as i32, epochs[index]), i64::MAX, fence, leave)
    };
    say("a heartbeat", rig.ask(1, beat(5, false, false)).1);
    say(
        "controlled shutdown begins",
        rig.ask(1, beat(0, false, true)).1,
    );
    say("fencing of a broker", rig.ask(1, beat(1, true, false)).1);

    for (what, count) in [("1,000 configurations", 1_000), ("one of them", 1)] {
        let mut changes: Vec<_> = (0..CHANGES)
            .map(|value| rig.configure(count, value))
            .collect();
        changes.sort();
        say(what, changes[CHANGES / 2]);
    }

    let start = Instant::now();
    let snapshot = rig.snapshot();
    say("a snapshot is made", start.elapsed());
    let bytes: usize = snapshot.iter().map(Bytes::len).sum();
    let start = Instant::now();
    let batches = snapshot.into_iter().map(RecordBatch::of_bytes);
    let batches = batches.map(|batch| batch.expect("a batch"));
    let loaded = SnapshotLoader::load(OffsetAndEpoch::default(), batches);
    let loaded = loaded.expect("a whole snapshot");
    say("it is loaded", start.elapsed());
    println!("  {:<32}{:>10.1} MB", "it takes", bytes as f64 / 1e6);
    assert_eq!(
        loaded.state.topics,
        rig.controller.stable_state().topics,
        "the same state"
    );
}

fn say(what: &str, took: Duration) {
    println!("  {what:<32}{:>10.3} ms", took.as_secs_f64() * 1e3);
}

/// A controller that is the only voter, with a disk that takes no time.
struct Rig {
    controller: Controller,
    now: Now,
    replies: BTreeMap<Token, Response>,
    next_token: u64,
    snapshots: Vec<Vec<Bytes>>,
}

impl Rig {
    fn start() -> Rig {
        let now = Now::default();
        let mut rig = Rig {
            controller: Controller::new(options(), Restored::default(), 7, now),
            now,
            replies: BTreeMap::new(),
            next_token: 0,
            snapshots: Vec::new(),
        };
        rig.perform();
        while !rig.controller.is_active() {
            rig.now.time = rig.controller.deadline().expect("an election to come");
            rig.controller.on_timeout(rig.now);
            rig.perform();
        }
        rig
    }

    /// Returns the response, and how long the controller was busy with the request.
    fn ask(&mut self, api_version: i16, request: impl Into<Request>) -> (Response, Duration) {
        self.next_token += 1;
        let token = Token(self.next_token);
        let caller = Caller {
            token,
            api_version,
            listener_name: "CONTROLLER".to_owned(),
            received: self.now.time,
            sender: Default::default(),
        };
        let request = request.into();
        let start = Instant::now();
        self.controller.on_request(self.now, caller, request);
        let mut busy = start.elapsed();
        self.perform();
        while self.controller.is_between_steps() {
            let start = Instant::now();
            self.controller.on_resume(self.now);
            busy += start.elapsed();
            self.perform();
        }
        let answer = self.replies.remove(&token).expect("an answer");
        (answer, busy)
    }

    /// Registers and unfences a broker.
    fn broker(&mut self, id: i32) -> BrokerEpoch {
        let registration = requests::registration(CLUSTER_ID, id, 1);
        let (Response::BrokerRegistration(answer), _) = self.ask(4, registration) else {
            unreachable!("of another API")
        };
        assert!(answer.error_code.is_ok(), "{answer:?}");
        let beat = requests::heartbeat((id, answer.broker_epoch), i64::MAX, false, false);
        self.ask(1, beat);
        answer.broker_epoch
    }

    /// Sets this many dynamic configurations for all brokers.
    fn configure(&mut self, count: usize, value: usize) -> Duration {
        let value = value.to_string();
        let names: Vec<_> = (0..count).map(|name| format!("bench.{name}")).collect();
        let set = |name| (name, requests::SET, Some(value.as_str()));
        let changes: Vec<_> = names.iter().map(|name| set(name.as_str())).collect();
        let request = requests::alter((requests::BROKER, ""), &changes, false);
        let (Response::IncrementalAlterConfigs(answer), busy) = self.ask(1, request) else {
            unreachable!("of another API")
        };
        assert!(answer.responses[0].error_code.is_ok(), "{answer:?}");
        busy
    }

    /// Writes a snapshot in memory, as the snapshot thread would.
    fn snapshot(&mut self) -> Vec<Bytes> {
        self.now.time = self.now.time.plus_ms(2 * 3_600_000);
        self.controller.on_timeout(self.now);
        self.perform();
        self.snapshots.pop().expect("a snapshot after an hour")
    }

    fn perform(&mut self) {
        while let Some(effect) = self.controller.next_effect() {
            driver::perform(effect, self);
        }
    }
}

/// The only voter has no disk: everything is durable at once.
impl Io for Rig {
    fn disk(&mut self, job: DiskJob) {
        if let DiskJob::Append(batch) = job {
            let end = batch.end_offset();
            self.controller.on_log(self.now, LogEvent::Durable { end });
        }
    }

    fn read_snapshot(&mut self, _: SnapshotRead) {}

    fn write_snapshot(&mut self, _: OffsetAndEpoch, batches: SnapshotBatches) {
        self.snapshots.push(batches.collect());
    }

    fn send(&mut self, _: Peer, _: RequestId, _: Request) {}

    fn reply(&mut self, token: Token, response: Response) {
        self.replies.insert(token, response);
    }

    /// [`Rig::ask`] resumes until the operation is finished.
    fn resume_later(&mut self) {}

    fn probe(&mut self, _: Probe) {}

    fn fail(&mut self, reason: String) {
        panic!("{reason}");
    }
}
