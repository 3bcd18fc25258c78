//! Simulates the server around a node's core: starts the core, and connects its effects to the disk and the network.

use bytes::Bytes;
use kraftd::{
    controller::{self, Controller, LogEvent, RequestId, SnapshotBatches, SnapshotOptions},
    driver::{self, Done, Driver, Io, Task, with_snapshot_part},
    log::{Log, LogError},
    metadata::{self, brokers::listeners::Probe, configs::ResourceType, moves::mover::PlanJob},
    protocol::{
        Epoch, NodeId, Offset, OffsetAndEpoch,
        api::{Request, Response},
        messages::{controller_registration::Listener, fetch::FetchResponse},
        record_batch::RecordBatch,
        records::ConfigRecord,
    },
    raft::{self, DiskJob, Peer, Raft, SnapshotRead, Token, VoterSet},
    time::Time,
};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use testing::{
    memory_log::MemoryLog,
    voters::{endpoint, name_of},
};

use crate::simulation::{
    bugs::{PlantedBug, READ_LATE_US},
    core::{CLUSTER_ID, Core},
    coverage::Mark,
    crossing::Input,
    files::File,
    watch::MAX_SUMMED_BYTES,
    world::{Event, OLD_NODE, World},
};

/// `broker.heartbeat.interval.ms`. Controllers refuse heartbeats that have waited for half of this time.
pub const HEARTBEAT_INTERVAL_MS: u64 = 2_000;
/// Delay of the planted bug that saves the quorum state late, in microseconds.
const SAVED_LATE_US: u64 = 20_000;
/// Time to write a snapshot, in microseconds.
const SNAPSHOT_US: std::ops::Range<u64> = 100..20_000;
/// The longest pause between two steps of a large operation, if the plan crosses the features.
const SLOW_STEP_US: u64 = 100_000;
/// Duration of a sync on a slow disk, in microseconds.
const SLOW_SYNC_US: std::ops::Range<u64> = 50_000..2_000_000;

impl World {
    pub fn start(&mut self, id: NodeId) {
        let (time, seed) = (self.now, self.rng.random());
        let controllers = self.plan.controllers;
        let accepts_any = self.plan.has(PlantedBug::WrongDiskAccepted);
        self.change_release(id);
        if self.node(id).core.is_some() {
            return;
        }
        let file = self.draw_file(id);
        let options = self.options(id, file);
        let node = self.node(id);
        node.dark = false;
        let synced_end = node.disk.log.synced_end();
        let found = if accepts_any {
            Ok(node.disk.log.recover())
        } else {
            node.disk.log.open(id, options.voters.ids().count())
        };
        let Some(found) = self.stop_on_disk_error(id, found) else {
            return;
        };
        if self.plan.voters_in_log {
            self.note_replica(id, found.directory_id);
        }
        let unsynced = self.plan.has(PlantedBug::PageCacheTrusted);
        let node = self.nodes.get_mut(&id).expect("a node");
        node.phantom_from = unsynced.then_some(synced_end);
        if !found.snapshots.is_empty() {
            self.coverage.reach(Mark::StateLoadedFromSnapshot);
        }
        node.watch.end_at_start = found.end;
        let now = node.now(time);
        node.core = Some(match controllers {
            true => {
                let restored = node.restore(found);
                let controller = Controller::new(options, restored, seed, now);
                Core::Controller(Box::new(Driver::new(controller, node.shared.clone())))
            }
            false => {
                let rng = ChaCha8Rng::seed_from_u64(seed);
                let raft = Raft::new(options.raft, options.voters, found, rng, now);
                Core::Raft(Box::new(raft))
            }
        });
        self.perform_all(id);
    }

    /// Chooses the software release of node 1 at random before it starts, if the plan has an old node.
    fn change_release(&mut self, id: NodeId) {
        if self.plan.old_node && id == OLD_NODE && !self.healed {
            let before = std::mem::replace(&mut self.old_release, self.rng.random());
            if before != self.old_release {
                self.coverage.reach(Mark::ReleaseChanged);
            }
        }
    }

    fn options(&self, id: NodeId, file: File) -> controller::Options {
        let plan = &self.plan;
        let voters = self.node_ids().into_iter().map(|id| (id, endpoint(id)));
        let mut advertised = endpoint(id);
        if plan.new_addresses {
            advertised.host += &format!("-{}", self.nodes[&id].life);
        }
        let mut bootstrap = metadata::activation::default_bootstrap(plan.metadata_version);
        let setting = |number| ConfigRecord {
            resource_type: ResourceType::GROUP.0,
            resource_name: format!("group {number}"),
            name: "consumer.session.timeout.ms".to_owned(),
            value: Some("50000".to_owned()),
            ..Default::default()
        };
        bootstrap.extend((0..plan.more_bootstrap).map(|number| setting(number).into()));
        controller::Options {
            raft: raft::Options {
                node_id: id,
                directory_id: self.nodes[&id].directory_id,
                cluster_id: CLUSTER_ID.to_owned(),
                advertised: advertised.clone(),
                further_endpoints: Vec::new(),
                election_timeout_ms: plan.election_timeout_ms,
                fetch_timeout_ms: plan.fetch_timeout_ms,
                election_backoff_max_ms: plan
                    .election_backoff_max_ms
                    .unwrap_or(plan.election_timeout_ms),
                retry_backoff_ms: plan.retry_backoff_ms,
                fetch_max_bytes: plan.fetch_max_bytes,
                fetch_snapshot_max_bytes: plan.snapshot_chunk_bytes,
                request_timeout_ms: plan.request_timeout_ms,
                high_watermark_delay_ms: raft::HIGH_WATERMARK_DELAY_MS,
                bootstrap_servers: voters
                    .clone()
                    .filter(|_| file != File::Voters)
                    .map(|(_, it)| it)
                    .collect(),
                auto_join: plan.voters_in_log,
            },
            voters: VoterSet::new(voters.filter(|_| file != File::BootstrapServers).collect()),
            metadata: metadata::Options {
                node_id: id,
                voter_ids: self.node_ids().into_iter().collect(),
                cluster_id: CLUSTER_ID.to_owned(),
                session_timeout_ms: plan.session_timeout_ms,
                bootstrap: bootstrap.into(),
                partitions_per_step: plan.partitions_per_step,
                fence_dead_brokers: plan.fences_early,
                ..Default::default()
            },
            listeners: vec![Listener {
                name: "CONTROLLER".to_owned(),
                host: advertised.host,
                port: 9093,
                ..Default::default()
            }],
            periodic: plan.periodic,
            snapshots: SnapshotOptions {
                max_bytes_between_snapshots: plan.snapshot_bytes,
                max_retention_bytes: plan.snapshot_bytes as i64,
                ..plan.snapshot_times
            },
            append_linger_ms: plan.append_linger_ms,
            broker_heartbeat_interval_ms: HEARTBEAT_INTERVAL_MS,
        }
    }

    /// Performs the effects of a node, until it has none left, waits for its disk, or dies.
    pub fn perform_all(&mut self, id: NodeId) {
        let life = self.node(id).life;
        if self.node(id).waits_for_disk {
            return;
        }
        // Observe it before any effect tells other nodes about it, even if the remaining effects are never performed.
        self.observe_high_watermark(id);
        loop {
            let (crashes, time) = (self.crashes_here(), self.now);
            let node = self.node(id);
            let now = node.now(time);
            let (Some(core), true) = (&mut node.core, node.life == life) else {
                return;
            };
            if node.waits_for_disk {
                return;
            }
            match core.next_effect(now) {
                None if core.has_ended() => return self.exit(id),
                None => break,
                Some(_) if crashes => return self.crash(id),
                Some(effect) => driver::perform(effect, &mut NodeIo { world: self, id }),
            }
        }
        self.observe(id);
        self.schedule_wake(id);
        if self.nodes[&id].is_appending() {
            self.work(id);
        }
    }

    fn crashes_here(&mut self) -> bool {
        let one_in = self.plan.crash_one_in.filter(|_| !self.healed);
        one_in.is_some_and(|n| self.rng.random_ratio(1, n))
    }

    /// Returns the value of a disk operation. An error stops the process.
    pub fn stop_on_disk_error<T>(&mut self, id: NodeId, result: Result<T, LogError>) -> Option<T> {
        match result {
            Ok(value) => Some(value),
            Err(error) => {
                self.stop_for(id, &error);
                None
            }
        }
    }

    fn schedule_wake(&mut self, id: NodeId) {
        let time = self.now;
        let never_resets = self.plan.has(PlantedBug::TimerNotReset);
        let node = self.node(id);
        let Some(deadline) = node.core.as_ref().and_then(Core::deadline) else {
            return;
        };
        let stale = node.stale_deadline.filter(|_| never_resets);
        let deadline = stale.map_or(deadline, |stale| stale.min(deadline));
        node.stale_deadline = Some(deadline);
        let at = node.true_time(deadline).max(Time(time.0 + 1));
        if node.wake_at != Some(at) {
            node.wake_at = Some(at);
            let life = node.life;
            self.at(at, Event::Wake { node: id, life, at });
        }
    }

    /// Checks a job before the disk gets it.
    fn watch_job(&mut self, id: NodeId, job: &DiskJob) {
        match job {
            DiskJob::Append(batch) => {
                self.be_busy_with_records(id, batch.count());
                self.check_appended_records(id, batch);
                if self.nodes[&id].raft().is_some_and(Raft::is_leader) {
                    self.confirm_before_commit(batch);
                }
            }
            DiskJob::Truncate { end } => {
                let node = &self.nodes[&id];
                assert!(
                    !node.is_appending() || self.plan.bug.is_some(),
                    "a cut during an append"
                );
                let batches = node.disk.log.batches();
                self.checker.on_truncate(id, batches, *end);
                self.coverage.reach(Mark::Truncated);
            }
            DiskJob::WriteSnapshotChunk { id: snapshot, .. } => {
                let before = self.node(id).download.replace(*snapshot);
                if before.is_some_and(|before| before != *snapshot) {
                    self.coverage.reach(Mark::SnapshotAbandoned);
                }
            }
            DiskJob::InstallSnapshot { .. } => self.node(id).download = None,
            DiskJob::SaveQuorumState(_)
            | DiskJob::NoteLeader(_)
            | DiskJob::ReplyFetch { .. }
            | DiskJob::DropPrefix { .. } => {}
        }
    }

    /// Makes the process busy with records, before it handles anything else.
    fn be_busy_with_records(&mut self, id: NodeId, records: i32) {
        let us = self.plan.record_us * records as u64;
        if us > 1_000_000 && !self.healed {
            self.coverage.reach(Mark::BusyForASecond);
        }
        if !self.healed {
            let now = self.now;
            self.node(id).be_busy(now, us);
        }
    }

    /// Lets the disk go on with its next task, unless it is busy. If the process dies meanwhile, the task may be done
    /// or not.
    pub fn work(&mut self, id: NodeId) {
        loop {
            let now = self.now;
            let node = self.node(id);
            let life = node.life;
            if node.core.is_none() || node.task.is_some() {
                return;
            }
            let Some(task) = node.disk.next(now) else {
                let at = node.disk.rests_until();
                if node.disk_rests_until.replace(at) != Some(at) {
                    self.at(at, Event::DiskRested { node: id, life, at });
                }
                return;
            };
            let us = self.duration_us(id, &task);
            if us > 0 {
                self.watch_disk_task(id, &task);
                let node = self.node(id);
                (node.task, node.task_ends_at) = (Some(task), Time(now.0 + us));
                return self.after(us, Event::DiskDone { node: id, life });
            }
            self.finish(id, task);
        }
    }

    /// Returns how long a task takes. Small changes are quick, unless the disk is stalled. The server syncs the
    /// acknowledged end in the background.
    fn duration_us(&mut self, id: NodeId, task: &Task) -> u64 {
        let max_us = if self.healed {
            200
        } else {
            self.plan.max_sync_us
        };
        let now = self.now;
        let node = self.node(id);
        let is_slow = node.slow_until.is_some_and(|until| until > now);
        let stalled_us = node
            .hung_until
            .map_or(0, |until| until.0.saturating_sub(now.0));
        let us = match task {
            Task::Job(DiskJob::Append(_) | DiskJob::NoteLeader(_)) => return 0,
            Task::Sync
            | Task::Job(
                DiskJob::SaveQuorumState(_)
                | DiskJob::Truncate { .. }
                | DiskJob::InstallSnapshot { .. },
            ) if let Some(us) = node.sync_us => us,
            Task::Job(DiskJob::SaveQuorumState(_)) if is_slow => {
                self.rng.random_range(SLOW_SYNC_US)
            }
            Task::SaveAcknowledged
            | Task::Job(
                DiskJob::SaveQuorumState(_) | DiskJob::Truncate { .. } | DiskJob::ReplyFetch { .. },
            ) => 0,
            Task::Sync | Task::Job(_) if is_slow => self.rng.random_range(SLOW_SYNC_US),
            Task::Sync | Task::Job(_) => self.rng.random_range(50..=max_us.max(51)),
        };
        stalled_us + us
    }

    pub fn on_disk_done(&mut self, id: NodeId, life: u64) {
        if self.node(id).life == life
            && let Some(task) = self.node(id).task.take()
        {
            self.finish(id, task);
            self.work(id);
        }
    }

    pub fn on_disk_rested(&mut self, id: NodeId, life: u64, at: Time) {
        let node = self.node(id);
        if node.life == life && node.disk_rests_until == Some(at) {
            node.disk_rests_until = None;
            self.work(id);
        }
    }

    /// Completes a task of the disk, and passes on the result.
    pub fn finish(&mut self, id: NodeId, task: Task) {
        let ignores = self.plan.has(PlantedBug::FailedSyncIgnored);
        let installs = matches!(task, Task::Job(DiskJob::InstallSnapshot { .. }));
        let keeps_log = installs && self.plan.has(PlantedBug::LogKeptUnderSnapshot);
        let syncs = matches!(task, Task::Sync);
        let acknowledges = matches!(task, Task::SaveAcknowledged);
        let node = self.node(id);
        let (life, synced_end) = (node.life, node.disk.log.synced_end());
        let before = keeps_log.then(|| node.disk.log.clone());
        if acknowledges && let Some(end) = node.raft().and_then(Raft::high_watermark) {
            node.disk.log.note_committed(end);
            node.tail.note_committed(end);
        }
        let mut done = node.disk.run(task);
        if syncs && ignores && matches!(done, Err(LogError::Io { .. })) {
            // The operating system reports the error only once.
            done = node.disk.run(Task::Sync);
        }
        let Some(done) = self.stop_on_disk_error(id, done) else {
            return;
        };
        if syncs {
            let node = self.node(id);
            node.phantom_from = None;
            let last_but_one = node.disk.log.batches().iter().rev().nth(1);
            if last_but_one.is_some_and(|batch| batch.end_offset() > synced_end) {
                self.coverage.reach(Mark::SyncShared);
            }
        }
        if acknowledges {
            self.check_log_length(id);
        }
        match done {
            Some(Done::Event(event)) => {
                match &event {
                    LogEvent::SnapshotInstalled { snapshot, .. } => {
                        self.on_installed(id, snapshot.id, before);
                    }
                    LogEvent::LogStart { id: start } => {
                        self.coverage.reach(Mark::LogDropped);
                        if self.plan.has(PlantedBug::PrefixDroppedTooFar) {
                            self.drop_too_much(id, *start);
                        }
                    }
                    LogEvent::Durable { .. }
                    | LogEvent::SnapshotChunkWritten
                    | LogEvent::SnapshotWritten { .. }
                    | LogEvent::SnapshotFailed { .. } => {}
                }
                let node = id;
                self.after(0, Event::Log { node, life, event });
            }
            Some(Done::Reply(token, response)) => self.reply(id, token, response),
            Some(Done::Saved) => {
                let node = self.node(id);
                node.has_saved = !node.waits_for_disk;
                if std::mem::take(&mut node.waits_for_disk) {
                    self.perform_all(id);
                    self.schedule_inbox(id);
                }
            }
            None => {}
        }
    }

    pub fn on_log(&mut self, id: NodeId, life: u64, event: LogEvent) {
        let was_counted = self.plan.has(PlantedBug::EndCountedBeforeSync);
        if !(was_counted && matches!(event, LogEvent::Durable { .. })) {
            self.give(id, life, Input::of_log(&event), |core, now| {
                core.on_log(now, event)
            });
        }
    }

    /// A snapshot has replaced the log. `before` is the old log if a planted bug keeps it.
    fn on_installed(&mut self, id: NodeId, snapshot: OffsetAndEpoch, before: Option<MemoryLog>) {
        let log = &mut self.nodes.get_mut(&id).expect("a node").disk.log;
        let content = log.snapshot(snapshot).expect("just installed").clone();
        if let Some(before) = before {
            *log = before;
            let written = log.write_snapshot(snapshot, [content.clone()]);
            written.expect("a simulated disk");
        }
        self.coverage.reach(Mark::SnapshotInstalled);
        match self.plan.controllers {
            true => self.checker.on_snapshot(id, snapshot, &content),
            false => assert_eq!(
                content,
                snapshot_content(self.checker.digest(snapshot.offset)),
                "equals the log before it"
            ),
        }
    }

    /// Sends a response. The planted bug reads its records later than when the effect is performed.
    fn reply(&mut self, id: NodeId, token: Token, response: Response) {
        match response {
            Response::Fetch(response)
                if self.plan.has(PlantedBug::RecordsReadLate)
                    && first_offset(&response).is_some() =>
            {
                let (node, life) = (id, self.node(id).life);
                let late = Event::ReadLate {
                    node,
                    life,
                    token,
                    response,
                };
                self.after(READ_LATE_US, late);
            }
            response => self.answer(id, token, response),
        }
    }

    pub fn read_late(&mut self, id: NodeId, life: u64, token: Token, mut response: FetchResponse) {
        if self.node(id).life == life
            && let Some(from) = first_offset(&response)
        {
            let records = self.nodes[&id].read(from, self.plan.fetch_max_bytes);
            response.responses[0].partitions[0].records = Some(records);
            self.answer(id, token, response.into());
        }
    }

    pub fn on_snapshot_done(
        &mut self,
        id: NodeId,
        life: u64,
        snapshot: OffsetAndEpoch,
        batches: SnapshotBatches,
    ) {
        let node = self.nodes.get_mut(&id).expect("a node");
        let forgets = node.has_resigned && self.plan.has(PlantedBug::NoSnapshotAfterResigning);
        if node.life != life || forgets {
            return;
        }
        // A disk that is really full would end the process at its next append.
        let may_fail = self.plan.is_crossed && self.plan.snapshot_bytes > MAX_SUMMED_BYTES as u64;
        if may_fail && !self.healed && self.rng.random_ratio(1, 3) {
            return self.on_log(id, life, LogEvent::SnapshotFailed { id: snapshot });
        }
        let written = node.disk.log.write_snapshot(snapshot, batches);
        let reported = driver::snapshot_event(snapshot, written);
        let Some(event) = self.stop_on_disk_error(id, reported) else {
            return;
        };
        if let LogEvent::SnapshotWritten { .. } = event {
            let content = self.nodes[&id].disk.log.snapshot(snapshot);
            self.checker
                .on_snapshot(id, snapshot, content.expect("just written"));
        }
        self.give(id, life, Input::of_log(&event), |core, now| {
            core.on_log(now, event)
        });
    }

    pub fn on_resume(&mut self, id: NodeId, life: u64) {
        self.coverage.reach(Mark::Resumed);
        let node = self.node(id);
        node.watch.awaits_resume &= node.life != life;
        self.give(id, life, Input::Resume, Core::on_resume);
    }

    pub fn save_late(&mut self, id: NodeId, life: u64) {
        let node = self.node(id);
        if node.life == life
            && let Some(state) = node.unsaved.take()
        {
            let saved = node.disk.log.save_quorum_state(&state);
            self.stop_on_disk_error(id, saved);
        }
    }
}

/// Returns the content of a snapshot when nodes run raft alone.
pub fn snapshot_content(digest: u64) -> Bytes {
    Bytes::from(digest.to_be_bytes().repeat(40))
}

/// Returns the offset of the first batch in a response, if there is one.
fn first_offset(response: &FetchResponse) -> Option<Offset> {
    let mut records = response.responses.first()?.partitions[0].records.clone()?;
    let first = RecordBatch::split_off(&mut records).expect("our own records")?;
    Some(first.base_offset())
}

/// Connects the effects of a node to its simulated disk and to the other nodes.
struct NodeIo<'a> {
    world: &'a mut World,
    id: NodeId,
}

impl Io for NodeIo<'_> {
    fn disk(&mut self, job: DiskJob) {
        let (world, id) = (&mut *self.world, self.id);
        let life = world.node(id).life;
        world.watch_job(id, &job);
        if let DiskJob::SaveQuorumState(state) = &job
            && world.plan.has(PlantedBug::VoteNotSaved)
        {
            let node = world.node(id);
            (node.unsaved, node.has_saved) = (Some(state.clone()), true);
            return world.after(SAVED_LATE_US, Event::SaveLate { node: id, life });
        }
        let counted = match &job {
            DiskJob::Append(batch) if world.plan.has(PlantedBug::EndCountedBeforeSync) => {
                Some(batch.end_offset())
            }
            _ => None,
        };
        if let Some((token, response)) = world.node(id).tail.answer(&job) {
            return world.reply(id, token, response);
        }
        let raft = world.nodes[&id].raft();
        let is_fetched = raft.is_some_and(|raft| driver::is_fetched_batch(&job, raft));
        world.node(id).disk.push(job);
        if !is_fetched {
            world.work(id);
        }
        if let Some(end) = counted {
            let event = LogEvent::Durable { end };
            world.with(id, life, |core, now| core.on_log(now, event));
        }
    }

    /// The process stands still until the disk has finished the job (see [`World::finish`]).
    fn wait_for_disk(&mut self) {
        let now = self.world.now;
        let node = self.world.node(self.id);
        let has_saved = std::mem::take(&mut node.has_saved);
        // An error of the disk has ended the process.
        if has_saved || node.core.is_none() {
            return;
        }
        node.waits_for_disk = true;
        if node.hung_until.is_some_and(|until| until > now) {
            self.world.coverage.reach(Mark::StoodStillInSync);
        }
    }

    fn read_snapshot(&mut self, read: SnapshotRead) {
        let log = &self.world.node(self.id).disk.log;
        let part = log.read_snapshot(read.id, read.position, read.max_bytes);
        let (token, response) = with_snapshot_part(read, part).expect("a simulated disk");
        self.world.answer(self.id, token, response);
    }

    fn write_snapshot(&mut self, snapshot: OffsetAndEpoch, batches: SnapshotBatches) {
        let us = self.world.rng.random_range(SNAPSHOT_US);
        let done = Event::SnapshotDone {
            node: self.id,
            life: self.world.node(self.id).life,
            id: snapshot,
            batches: Box::new(batches),
        };
        self.world.after(us, done);
    }

    fn send(&mut self, to: Peer, id: RequestId, request: Request) {
        self.world.send(self.id, name_of(self.id, to), id, request);
    }

    fn reply(&mut self, token: Token, response: Response) {
        self.world.answer(self.id, token, response);
    }

    fn resume_later(&mut self) {
        let (node, life) = (self.id, self.world.node(self.id).life);
        self.world.node(node).watch.awaits_resume = true;
        let plan = &self.world.plan;
        let max_us = match plan.is_crossed && !self.world.healed {
            true => SLOW_STEP_US,
            false => plan.max_delay_us / 10,
        };
        let us = self.world.rng.random_range(0..=max_us);
        self.world.after(us, Event::Resume { node, life });
    }

    fn plan(&mut self, job: Box<PlanJob>) {
        let (node, life) = (self.id, self.world.node(self.id).life);
        let us = self.world.rng.random_range(SNAPSHOT_US);
        self.world.after(us, Event::Planned { node, life, job });
    }

    fn probe(&mut self, probe: Probe) {
        self.world.probe(self.id, probe);
    }

    fn on_leader_change(&mut self, leader: Option<NodeId>, epoch: Epoch) {
        let (time, world) = (self.world.now, &mut *self.world);
        let node = world.node(self.id);
        let is_active = leader == Some(self.id);
        node.watch.active_since = is_active.then(|| node.now(time).time);
        node.watch.leaving = Default::default();
        node.watch.ended.clear();
        world.note(leader.map_or(0, |leader| leader.0 as u64) << 32 | epoch.0 as u64);
    }

    fn fail(&mut self, reason: String) {
        self.world.restart_after_failure(self.id, &reason);
    }
}
