//! Checks what a node must do in time: a leader without a majority resigns, silent brokers are fenced, requests are
//! answered, and no node wakes up or sends the same request again and again without need.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
};

use kraftd::{
    controller::Controller,
    driver::Task,
    metadata::brokers::Session,
    protocol::{
        BrokerEpoch, Epoch, NodeId, Offset, OffsetAndEpoch, api::Request, records::MetadataRecord,
    },
    raft::{LeaderLossCause, MAX_FETCH_SILENCE_MS, Raft, Role, Token},
    time::Time,
};

use crate::simulation::{
    core::Core,
    coverage::Mark,
    leaving::Leaving,
    world::{OLD_NODE, World},
};

/// A timer that fires more often than this in a second is never reset.
const MAX_WAKES: u32 = 2_000;
/// A node that sends the same Fetch to a voter more often than this in a second neither waits nor is made to wait.
const MAX_VAIN_FETCHES: u32 = 100;
/// A silent broker is fenced within 9/8 of a session timeout, as by Java, and this many milliseconds, if the controller
/// never stood still meanwhile.
const SLACK_MS: u64 = 1_000;

/// Every request is answered within this many milliseconds, if the node never stood still meanwhile.
const MAX_ANSWER_MS: u64 = 10_000;

/// A leader that has had something to commit for this long, and has committed nothing, is stalled.
/// `liveness.rs` limits how long that may last.
const MAX_COMMIT_MS: u64 = 2_000;

/// The length of a log is checked only if a snapshot is due after at most this many bytes.
pub const MAX_SUMMED_BYTES: usize = 10_000;
/// Larger than nearly every batch.
const LONG_BATCH_BYTES: usize = 20_000;

/// The first batch of a leader ends here at the latest.
const FIRST_BATCH_END: Offset = Offset(3);

/// What was observed of one process, by the clock of its node.
#[derive(Default)]
pub struct Watch {
    /// When a Fetch of each other voter last arrived.
    fetched: BTreeMap<NodeId, Time>,
    leads_since: Option<(Epoch, Time)>,
    /// Unless this is set, the node never goes from leading one epoch to leading another within one input: the only
    /// voter of a quorum simply stays leader (KAFKA-16144).
    pub was_asked_to_resign: bool,
    /// Since when it is the active controller.
    pub active_since: Option<Time>,
    /// When each broker has last answered a probe.
    pub probe_answers: BTreeMap<Session, Time>,
    /// When it has last answered a heartbeat of each broker, and how many milliseconds that had waited.
    pub answered: BTreeMap<Session, (Time, u64)>,
    /// The epoch of its last Fetch as a voter, and how many syncs it has begun since.
    syncs: Option<(Epoch, u32)>,
    /// When it sent its first Fetch after the last response that it got as a follower.
    fetches_since: Option<Time>,
    /// The open requests whose answers need no commit.
    pub reads: BTreeSet<Token>,
    /// The other open requests to a leader, each with the end of the log at its arrival.
    pub writes: BTreeMap<Token, Offset>,
    /// Since when it has had inputs without a long pause.
    awake_since: Time,
    pub last_input: Time,
    /// When it was last between the steps of a large operation.
    last_step: Time,
    /// When it has last missed a majority as the leader. It fences no broker meanwhile.
    cut_off_at: Time,
    /// When it last committed something or had nothing to commit, how far it has committed, and since when it has
    /// been able to answer in time.
    committed_at: Time,
    committed: Offset,
    able_since: Time,
    /// Epochs of brokers that it has fenced, replaced or unregistered while it has been active, and not unfenced since.
    pub ended: BTreeSet<BrokerEpoch>,
    /// The last second in which its timer fired, and how often it did.
    wakes: (u64, u32),
    /// Its last Fetch to each other voter, and how often it has sent the same one.
    asked: BTreeMap<NodeId, (Asked, u32)>,
    pub leaving: Leaving,
    /// Whether it has asked to be resumed. New writes wait behind the earlier ones until then.
    pub awaits_resume: bool,
    /// What it has decided, but not appended yet.
    pub pending: Option<Pending>,
    /// The last leader that it knew, and its epoch.
    followed: Option<(Epoch, NodeId)>,
    /// Where its log ended when the process started.
    pub end_at_start: Offset,
}

/// A time in which records linger, or a large operation takes steps. Any input of that time may have decided them,
/// except those between the steps.
#[derive(Default)]
pub struct Pending {
    pub since: Time,
    pub is_between_steps: bool,
    pub has_had_steps: bool,
    /// The longest silence of each broker that one of those inputs has seen.
    pub silent_ms: BTreeMap<Session, u64>,
}

/// What a Fetch asks for, and the second in which it was sent.
#[derive(Clone, Copy, PartialEq)]
struct Asked {
    second: u64,
    epoch: Epoch,
    from: OffsetAndEpoch,
    high_watermark: Offset,
}

impl World {
    /// Notes a request, before the node handles it.
    pub fn watch_request(&mut self, id: NodeId, from: NodeId, token: Token, request: &Request) {
        let node = self.node(id);
        if needs_no_commit(request) {
            node.watch.reads.insert(token);
        } else if let Some(leader) = node.raft().filter(|raft| raft.is_leader()) {
            node.watch.writes.insert(token, leader.end_offset());
        }
        if let Request::Fetch(_) | Request::FetchSnapshot(_) = request {
            let time = self.now;
            let node = self.node(id);
            let now = node.now(time).time;
            // docs/BROKERS.md: a gap in all fetches counts against no session. `watch_input` misses a gap in which the
            // node has no input.
            let last = node.watch.fetched.values().max();
            let ends_gap = last.is_some_and(|at| now.ms_since(*at) >= MAX_FETCH_SILENCE_MS)
                && node.raft().is_some_and(|raft| !raft.is_only_voter());
            node.watch.fetched.insert(from, now);
            if ends_gap {
                node.watch.cut_off_at = now;
                if node.watch.active_since.is_some() {
                    self.coverage.reach(Mark::GapInAllFetches);
                }
            }
        }
        let node = &self.nodes[&id];
        if let Request::Fetch(fetch) = request
            && !self.nodes.contains_key(&from)
            && node.raft().is_some_and(Raft::is_leader)
            && let Some(first) = node.batches_from(Offset(0)).next()
            && let Some(end) = fetch.topics.first().and_then(|it| it.partitions.first())
            && first.base_offset() == Offset(0)
            && end.last_fetched_epoch < first.epoch()
            && end.fetch_offset > FIRST_BATCH_END
        {
            self.coverage.reach(Mark::BrokerHadFailedFirstEpoch);
        }
    }

    /// Notes the response to a Fetch, before the node handles it.
    pub fn watch_fetch_response(&mut self, id: NodeId) {
        let node = self.node(id);
        if matches!(node.raft().map(Raft::role), Some(Role::Follower(_))) {
            node.watch.fetches_since = None;
        }
    }

    /// The node's timer has fired. Checks that it does not do so all the time.
    pub fn watch_wake(&mut self, id: NodeId) {
        let time = self.now;
        let node = self.node(id);
        let second = node.now(time).time.0 / 1_000_000;
        let (last, count) = node.watch.wakes;
        let count = if last == second { count + 1 } else { 1 };
        node.watch.wakes = (second, count);
        assert!(count <= MAX_WAKES, "node {id} wakes up all the time");
    }

    /// Checks that a node does not send the same Fetch to another voter all the time.
    pub fn watch_fetch(&mut self, id: NodeId, to: NodeId, request: &Request) {
        let Request::Fetch(fetch) = request else {
            return;
        };
        let partition = &fetch.topics[0].partitions[0];
        let time = self.now;
        let node = self.node(id);
        let asks = Asked {
            second: node.now(time).time.0 / 1_000_000,
            epoch: partition.current_leader_epoch,
            from: OffsetAndEpoch {
                epoch: partition.last_fetched_epoch,
                offset: partition.fetch_offset,
            },
            high_watermark: partition.high_watermark,
        };
        let now = node.now(time).time;
        node.watch.fetches_since.get_or_insert(now);
        node.watch.syncs = fetch.replica().known().map(|_| (asks.epoch, 0));
        let (asked, times) = node.watch.asked.entry(to).or_insert((asks, 0));
        *times = if *asked == asks { *times + 1 } else { 1 };
        *asked = asks;
        assert!(
            *times <= MAX_VAIN_FETCHES,
            "node {id} asks {to} for the same all the time"
        );
    }

    /// Notes which broker epochs end with the records of the active controller.
    pub fn watch_append(&mut self, id: NodeId, records: &[(Offset, MetadataRecord)]) {
        let node = self.nodes.get_mut(&id).expect("a node");
        for (_, record) in records {
            let ended = match record {
                // It may fall silent again.
                MetadataRecord::BrokerRegistrationChange(change) if change.fenced == -1 => {
                    node.watch.ended.remove(&change.broker_epoch);
                    None
                }
                MetadataRecord::BrokerRegistrationChange(change) if change.fenced == 1 => {
                    Some(change.broker_epoch)
                }
                MetadataRecord::RegisterBroker(new) => {
                    let state = node.core.as_ref().and_then(Core::stable_state);
                    let known = state.and_then(|state| state.brokers.get(new.broker_id));
                    known.map(|known| known.epoch)
                }
                MetadataRecord::UnregisterBroker(old) => Some(old.broker_epoch),
                _ => None,
            };
            node.watch.ended.extend(ended);
        }
    }

    /// Checks that a follower needs one sync for a response. Must be called when a disk task begins.
    pub fn watch_disk_task(&mut self, id: NodeId, task: &Task) {
        let node = self.node(id);
        let present = node.raft().map(Raft::epoch);
        if let (Task::Sync, Some((epoch, syncs))) = (task, &mut node.watch.syncs)
            && present == Some(*epoch)
        {
            *syncs += 1;
            assert_eq!(*syncs, 1, "node {id} needs two syncs for one response");
        }
    }

    /// Checks that no voter stands for election against a healthy leader if the only fault is that connections break.
    /// Voters of Kafka 3.9 may, because they have no pre-votes.
    fn watch_candidate(&mut self, id: NodeId) {
        let node = &self.nodes[&id];
        let Some(raft) = node.raft() else { return };
        if raft.leader_loss() == Some(LeaderLossCause::Silent) {
            self.coverage.reach(Mark::LeaderSilent);
        }
        let followed = node.watch.followed;
        let (epoch, leader) = (raft.epoch(), raft.quorum_state().leader);
        if let (Role::Candidate(_), Some((before, leader))) = (raft.role(), followed)
            && epoch.0 == before.0 + 1
            && id != OLD_NODE
            && leader != OLD_NODE
            && self.nodes[&leader].raft().is_some_and(Raft::is_leader)
        {
            // Java's followers also give up a leader whose response takes longer than the fetch timeout.
            let waited_ms = node
                .watch
                .fetches_since
                .map(|at| node.now(self.now).time.ms_since(at));
            let is_too_far =
                self.plan.has_slow_network() && waited_ms >= Some(self.plan.fetch_timeout_ms);
            assert!(
                !self.plan.only_resets() || is_too_far,
                "{id} stands for election, and leader {leader} is well"
            );
        }
        let watch = &mut self.node(id).watch;
        watch.followed = leader.map(|leader| (epoch, leader)).or(watch.followed);
    }

    fn watch_pending(&mut self, id: NodeId) {
        let time = self.now;
        let node = self.node(id);
        let (now, before) = (node.now(time).time, node.watch.pending.take());
        let controller = node.core.as_ref().and_then(Core::controller);
        let controller = controller.filter(|it| it.is_between_steps() || it.has_staged_writes());
        let Some((controller, known)) = controller.and_then(|it| Some((it, it.known_brokers()?)))
        else {
            return;
        };
        let mut pending = before.unwrap_or(Pending {
            since: now,
            ..Default::default()
        });
        if !mem::replace(&mut pending.is_between_steps, controller.is_between_steps()) {
            for (broker, it) in known.committed.iter().chain(known.newest.iter()) {
                let longest = pending.silent_ms.entry((broker, it.epoch)).or_default();
                *longest = node.silent_ms((broker, it.epoch), now).max(*longest);
            }
        }
        pending.has_had_steps |= pending.is_between_steps;
        node.watch.pending = Some(pending);
    }

    /// Checks the time limits of a node after each of its inputs.
    pub fn watch_input(&mut self, id: NodeId) {
        self.watch_candidate(id);
        self.watch_pending(id);
        let (time, session_ms) = (self.now, self.plan.session_timeout_ms);
        let node = self.node(id);
        let controller = node.core.as_ref().and_then(Core::controller);
        let is_between_steps = controller.is_some_and(Controller::is_between_steps);
        let (now, watch) = (node.now(time).time, &mut node.watch);
        // The controller may attribute a pause of this length to its own process, and then gives every broker a new
        // session.
        if now.ms_since(watch.last_input) * 8 > session_ms * 3 {
            watch.awake_since = now;
        }
        // Writes and periodic tasks wait for a large operation, as they do in the event queue of Java's controller.
        if is_between_steps {
            (watch.last_step, watch.able_since) = (now, now);
        }
        watch.last_input = now;
        let raft = node.core.as_ref().map(Core::raft);
        let contact = raft.and_then(Raft::last_majority_contact);
        if contact.is_some_and(|at| now.ms_since(at) > MAX_FETCH_SILENCE_MS) {
            watch.cut_off_at = now;
        }
        self.check_answers(id, now);
        let leader = self.nodes[&id].raft().filter(|raft| raft.is_leader());
        match leader.map(Raft::epoch) {
            Some(epoch) => {
                let known = self.node(id).watch.leads_since;
                let before = known.map_or(epoch, |(before, _)| before);
                assert!(
                    before == epoch || self.node(id).watch.was_asked_to_resign,
                    "{id} led epoch {before} and leads {epoch}, and nobody asked it to resign"
                );
                let since = known.filter(|(known, _)| *known == epoch);
                let since = since.map_or(now, |(_, since)| since);
                self.node(id).watch.leads_since = Some((epoch, since));
                self.check_quorum(id, now);
                self.check_sessions(id, now);
            }
            None => self.node(id).watch.leads_since = None,
        }
    }

    /// Checks that the oldest request, and the oldest one that needs no commit, are answered in time.
    fn check_answers(&mut self, id: NodeId, now: Time) {
        let node = self.node(id);
        let (raft, watch) = (node.core.as_ref().map(Core::raft), &mut node.watch);
        let end = raft.filter(|raft| raft.is_leader()).map(Raft::end_offset);
        if end.is_none_or(|end| node.committed >= end) || node.committed > watch.committed {
            watch.committed_at = now;
        }
        watch.committed = node.committed;

        // A write is answered at its commit, as in Java. That may need a hung disk, or a voter that is far behind.
        // It also needs the commit of all earlier records, however slowly the voters fetch them.
        let oldest = node.askers.first_key_value();
        let earlier_end = oldest.and_then(|(token, _)| watch.writes.get(token));
        let is_behind = end.is_some() && earlier_end.is_some_and(|it| node.committed < *it);
        if now.ms_since(watch.committed_at) > MAX_COMMIT_MS || is_behind {
            watch.able_since = now;
        }

        let is_late = oldest.is_some_and(|(_, (_, at))| now.ms_since(*at) > MAX_ANSWER_MS);
        let oldest = oldest.map(|(_, (asker, at))| (*asker, watch.able_since.max(*at)));
        let oldest_read = watch.reads.first().map(|token| node.askers[token]);
        for (asker, since) in oldest.into_iter().chain(oldest_read) {
            let waits_ms = now.ms_since(watch.awake_since.max(since));
            assert!(
                waits_ms <= MAX_ANSWER_MS,
                "{id} has not answered {} for {waits_ms} ms",
                asker.node
            );
        }
        if is_behind && is_late {
            self.coverage.reach(Mark::WriteBehindBacklog);
        }
    }

    /// Checks that a snapshot is written in time, so that the log does not grow for ever (KAFKA-14300). One long
    /// batch may make it due, and another may arrive while it is written. A new process begins anew with a snapshot
    /// that the last one was writing when it was killed.
    pub fn check_log_length(&self, id: NodeId) {
        let (node, limit) = (&self.nodes[&id], self.plan.snapshot_bytes as usize);
        let Some(controller) = node.core.as_ref().and_then(Core::controller) else {
            return;
        };
        if limit > MAX_SUMMED_BYTES || controller.stable_state().metadata_version().is_none() {
            return;
        }
        let newest = node
            .disk
            .log
            .newest_snapshot()
            .map_or(Offset(0), |id| id.offset);
        let since = node.batches_from(newest.max(node.watch.end_at_start));
        let stable_end = controller.stable_end();
        let since = since.take_while(|batch| batch.end_offset() <= stable_end);
        let sizes: Vec<usize> = since.map(|batch| batch.bytes().len()).collect();
        let bytes: usize = sizes.iter().sum();
        let longest = sizes.into_iter().fold(LONG_BATCH_BYTES, usize::max);
        assert!(
            bytes < limit + 2 * longest,
            "node {id} has written no snapshot since {newest}, although {bytes} bytes followed"
        );
    }

    /// Checks that a leader resigns when it has not heard from a majority for one and a half fetch timeouts
    /// (KAFKA-15489).
    fn check_quorum(&self, id: NodeId, now: Time) {
        let alone_ms = self.majority_silence_ms(id, now);
        let limit_ms = self.plan.fetch_timeout_ms * 3 / 2;
        assert!(
            alone_ms <= limit_ms,
            "{id} still leads, and a majority was silent for {alone_ms} ms of {limit_ms}"
        );
    }

    /// Returns for how long a leader has had no Fetch from a majority.
    pub fn majority_silence_ms(&self, id: NodeId, now: Time) -> u64 {
        let watch = &self.nodes[&id].watch;
        let since = watch.leads_since.map_or(now, |(_, since)| since);
        let others = self.nodes.keys().filter(|other| **other != id);
        let seen = others.map(|other| watch.fetched.get(other).map_or(since, |at| since.max(*at)));
        let mut seen: Vec<Time> = seen.collect();
        seen.sort_unstable_by(|a, b| b.cmp(a));
        let needed = seen.len().div_ceil(2).checked_sub(1);
        needed.map_or(0, |needed| now.ms_since(seen[needed]))
    }

    /// Checks that the active controller fences brokers that have been silent for too long (KAFKA-18138).
    fn check_sessions(&self, id: NodeId, now: Time) {
        let node = &self.nodes[&id];
        let controller = node.core.as_ref().and_then(Core::controller);
        let (Some(active_since), Some(controller)) = (node.watch.active_since, controller) else {
            return;
        };
        let begun = active_since
            .max(node.watch.awake_since)
            .max(node.watch.cut_off_at);
        let session_ms = self.plan.session_timeout_ms;
        if now.ms_since(node.watch.last_step) <= session_ms / 8 + SLACK_MS {
            return;
        }
        let brokers = controller.stable_state().brokers.iter();
        for (broker, known) in brokers.filter(|(_, known)| !known.fenced) {
            let heard = node.heard.get(&(broker, known.epoch)).copied();
            let silent_ms = now.ms_since(heard.unwrap_or_default().max(begun));
            let limit_ms = match heard > Some(active_since) {
                true => session_ms + session_ms / 8 + SLACK_MS,
                false => {
                    let answered = node.watch.probe_answers.get(&(broker, known.epoch));
                    let alive_ms = answered.map_or(0, |at| at.ms_since(begun));
                    let search_ms = alive_ms.min(10 * self.plan.request_timeout_ms);
                    self.first_session_ms().max(search_ms) + session_ms + SLACK_MS
                }
            };
            let is_excused = node.watch.ended.contains(&known.epoch)
                || node.has_unanswered_heartbeat((broker, known.epoch));
            assert!(
                silent_ms <= limit_ms || is_excused,
                "{id} has not fenced broker {broker}, which is silent for {silent_ms} ms"
            );
        }
    }
}

fn needs_no_commit(request: &Request) -> bool {
    use Request::*;
    matches!(
        request,
        ApiVersions(_)
            | BeginQuorumEpoch(_)
            | DescribeQuorum(_)
            | EndQuorumEpoch(_)
            | Fetch(_)
            | FetchSnapshot(_)
            | Vote(_)
    )
}
