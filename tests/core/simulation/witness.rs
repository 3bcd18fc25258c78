//! Shows the checker, after every event, what a node has become and what it writes.

use kraftd::{
    metadata::brokers::sessions::CHECKS_PER_SESSION,
    protocol::{NodeId, Offset, api::Request, record_batch::RecordBatch, records::MetadataRecord},
    raft::Raft,
};

use crate::simulation::{
    bugs::PlantedBug,
    core::Core,
    coverage::Mark,
    disks::is_sound,
    node::Node,
    world::{Event, World},
};

/// After one in this many changes of a node's state all of it is compared, otherwise only what has changed.
const COMPARED_ONE_IN: u64 = 1_000;
/// A leader that has not heard from a majority for longer than this must fence no broker early.
const MAX_MAJORITY_SILENCE_MS: u64 = 1_000;

impl World {
    /// Notes and checks what a node has become.
    pub fn observe(&mut self, id: NodeId) {
        let node = self.nodes.get_mut(&id).expect("a node");
        let Some(raft) = node.core.as_ref().map(Core::raft) else {
            return;
        };
        let (epoch, leads, end) = (raft.epoch(), raft.is_leader(), raft.end_offset());
        let role = raft.role().name();
        let (voted, amnesiac) = (raft.quorum_state().voted, raft.amnesia().is_some());
        assert_eq!(node.end(), end, "raft knows the log");
        if !self.plan.has(PlantedBug::VoteNotSaved) {
            let mut saved = node.disk.log.saved_quorum_state().clone();
            if saved.voted.is_some() {
                // The saved vote is the promise. The id of the winner follows with the next routine write.
                saved.leader = saved.leader.or(raft.quorum_state().leader);
            }
            assert_eq!(*raft.quorum_state(), saved, "saved as it is");
        }
        let became_leader = leads && !node.was_leader;
        let became_amnesiac = amnesiac && !node.was_amnesiac;
        let recovered = !amnesiac && node.was_amnesiac;
        node.was_leader = leads;
        node.was_amnesiac = amnesiac;
        let resigned = role == "resigned" && node.was_role != "resigned";
        node.was_role = role;
        node.has_resigned |= resigned;
        let stable_end = node.core.as_ref().and_then(Core::stable_end);
        let stable_moved = stable_end > node.was_stable;
        node.was_stable = stable_end;
        let marks = [
            (became_amnesiac, Mark::Amnesiac),
            (recovered, Mark::Recovered),
            (resigned, Mark::Resigned),
            (became_leader, Mark::Elected),
        ];
        let reached = marks.into_iter().filter(|(reached, _)| *reached);
        reached.for_each(|(_, mark)| self.coverage.reach(mark));
        if became_leader
            && self.plan.isolates_first_leader
            && self.coverage.marks[&Mark::Elected] == 1
        {
            for other in self.node_ids() {
                self.network.set_cut((other, id), true);
                self.network.set_cut((id, other), true);
            }
        }
        if recovered {
            self.check_voters();
        }
        if stable_moved {
            self.compare_image(id);
        }
        if let Some(candidate) = voted {
            self.checker.on_vote(id, epoch, candidate);
        }
        if became_leader {
            self.checker.on_leader(&self.nodes[&id], epoch);
        }
        self.observe_high_watermark(id);
        self.note(end.0 as u64 ^ (epoch.0 as u64) << 32);
        if leads && self.plan.has(PlantedBug::OldEpochCommittedByCounting) {
            self.commit_by_counting(id);
        }
    }

    pub fn observe_high_watermark(&mut self, id: NodeId) {
        let node = self.node(id);
        let known = node.raft().and_then(Raft::high_watermark);
        let high_watermark = known.unwrap_or(Offset(0));
        if high_watermark > std::mem::replace(&mut node.committed, high_watermark) {
            self.on_high_watermark(id, high_watermark);
        }
    }

    /// Takes everything that a majority has on disk for committed, as the planted bug does.
    fn commit_by_counting(&mut self, id: NodeId) {
        let ours = &self.nodes[&id];
        let common_end = |theirs: &Node| {
            let pairs = ours.batches().zip(theirs.disk.log.batches());
            let equal = pairs.take_while(|(a, b)| a.bytes() == b.bytes() && a.epoch() == b.epoch());
            let last = equal.last().map(|(batch, _)| batch.end_offset());
            last.map_or(Offset(0), |end| end.min(theirs.disk.log.synced_end()))
        };
        let mut ends: Vec<Offset> = self.nodes.values().map(common_end).collect();
        ends.sort_unstable();
        let on_a_majority = ends[(ends.len() - 1) / 2];
        if on_a_majority > self.checker.committed_end() {
            self.on_high_watermark(id, on_a_majority);
        }
    }

    fn on_high_watermark(&mut self, id: NodeId, high_watermark: Offset) {
        self.note(high_watermark.0 as u64);
        let node = &self.nodes[&id];
        if let Some(leader) = node.raft().filter(|raft| raft.is_leader()) {
            self.checker.on_count(node, leader.epoch(), high_watermark);
        }
        for batch in self
            .checker
            .on_high_watermark(node, high_watermark, &mut self.coverage)
        {
            let lacks = |node: &&Node| !(node.may_have_lost(&batch) || node.holds(&batch));
            let (size, voters) = self.voters_of(node);
            let holders = size - voters.into_iter().filter(lacks).count();
            let mut nodes = self.nodes.values();
            if nodes.any(|node| node.disk.log.is_worn() && node.core.is_none()) {
                self.coverage.reach(Mark::CommittedBesideWornDisk);
            }
            assert!(
                holders > size / 2,
                "{} is called committed, but only {holders} disks have it",
                batch.base_offset()
            );
        }
        self.check_voters();
        if self.checker.committed_end() > self.healed_at {
            self.owes_commit = None;
        }
        let compared = high_watermark.min(self.checker.committed_end());
        self.node(id).compared = compared;
    }

    /// Checks that no majority can elect a leader without the last committed record, whatever happens next. Voters
    /// that know that they have lost something do not vote, so they do not count.
    fn check_voters(&self) {
        let Some(last) = self
            .checker
            .last_committed()
            .filter(|_| self.plan.bug.is_none())
        else {
            return;
        };
        let lacks = |node: &&Node| is_sound(node) && !node.holds(last);
        for candidate in self.nodes.values().filter(lacks) {
            let (size, voters) = self.voters_of(candidate);
            let lacking = voters.into_iter().filter(lacks);
            let lacking: Vec<i32> = lacking.map(|node| node.id.0).collect();
            assert!(
                lacking.len() <= size / 2,
                "{lacking:?} can elect {} without {}, which is committed",
                candidate.id,
                last.base_offset()
            );
        }
    }

    /// Checks that the state that a node serves is the one that the log produces.
    pub fn compare_image(&mut self, id: NodeId) {
        self.state_moves += 1;
        // With thousands of settings, a full comparison takes as long as thousands of events.
        let one_in = COMPARED_ONE_IN + self.plan.more_bootstrap as u64;
        let in_full = self.state_moves.is_multiple_of(one_in);
        let node = &self.nodes[&id];
        let Some(controller) = node.core.as_ref().and_then(Core::controller) else {
            return;
        };
        let (ours, at) = (controller.stable_state(), controller.stable_end());
        if at == Offset(0) {
            return;
        }
        let since = node.agreed_at.filter(|_| !in_full);
        let agrees = self.checker.images.agrees(ours, since, at);
        assert_eq!(
            agrees,
            Some(true),
            "node {id} has another state at {at} than the log; it was equal at {since:?}"
        );
        self.coverage.reach(Mark::ImageCompared);
        self.node(id).agreed_at = Some(at);
    }

    /// Checks the records that an active controller writes.
    pub fn check_appended_records(&mut self, id: NodeId, batch: &RecordBatch) {
        let node = &self.nodes[&id];
        let (leads, is_active) = (
            node.raft().is_some_and(Raft::is_leader),
            node.watch.active_since.is_some(),
        );
        if self.plan.controllers && !batch.is_control() && (leads || is_active) {
            let records = batch.metadata_records().expect("our own records");
            if leads {
                self.check_fencing(id, &records);
            }
            if is_active {
                self.watch_append(id, &records);
            }
        }
    }

    /// Checks that a leader fences a broker only after a whole session without a heartbeat, if the broker asked for its
    /// shutdown, or if its process has died. The same holds for the registration of another process.
    fn check_fencing(&mut self, id: NodeId, records: &[(Offset, MetadataRecord)]) {
        let node = &self.nodes[&id];
        let (now, pending) = (node.now(self.now).time, node.watch.pending.as_ref());
        // `watch.ended` has only those of earlier batches.
        let mut unregistered: Vec<NodeId> = Vec::new();
        for (_, record) in records {
            let state = node.core.as_ref().and_then(Core::stable_state);
            let (session, early) = match record {
                MetadataRecord::BrokerRegistrationChange(change) if change.fenced == 1 => {
                    ((change.broker_id, change.broker_epoch), Mark::FencedEarly)
                }
                MetadataRecord::UnregisterBroker(old) => {
                    unregistered.push(old.broker_id);
                    continue;
                }
                MetadataRecord::RegisterBroker(new) if unregistered.contains(&new.broker_id) => {
                    self.coverage.reach(Mark::RegisteredInBatchOfRemoval);
                    continue;
                }
                MetadataRecord::RegisterBroker(new)
                    if let Some(old) = state.and_then(|it| it.brokers.get(new.broker_id))
                        && self.plan.reach.is_some()
                        && !old.fenced
                        && old.epoch != new.broker_epoch
                        && !node.watch.ended.contains(&old.epoch) =>
                {
                    ((new.broker_id, old.epoch), Mark::ReplacedEarly)
                }
                _ => continue,
            };
            let (broker, epoch) = session;
            if self.checker.history.may_be_fenced(epoch) {
                continue;
            }
            let earlier_ms = pending.and_then(|it| it.silent_ms.get(&session).copied());
            let may_decide = !pending.is_some_and(|it| it.is_between_steps);
            let present_ms = may_decide.then(|| node.silent_ms(session, now));
            let silent_ms = earlier_ms.max(present_ms).unwrap_or(0);
            let timeout_ms = self.plan.session_timeout_ms;
            if self.plan.fences_early && self.has_died(id, session) {
                if silent_ms < timeout_ms {
                    self.coverage.reach(early);
                    let alone_ms = self.majority_silence_ms(id, pending.map_or(now, |it| it.since));
                    assert!(
                        early != Mark::FencedEarly || alone_ms <= MAX_MAJORITY_SILENCE_MS,
                        "{id} fences broker {broker} early, and a majority was silent for {alone_ms} ms"
                    );
                }
                continue;
            }
            assert!(
                silent_ms >= timeout_ms,
                "{id} fences broker {broker}, heard from {silent_ms} ms ago"
            );
            // Without the wait for the answer, the session would have ended at the check before this one.
            if let Some((at, waited_ms)) = node.watch.answered.get(&session)
                && node.heard.get(&session) == Some(at)
                && (1..=*waited_ms).contains(
                    &(timeout_ms + timeout_ms / CHECKS_PER_SESSION).saturating_sub(silent_ms),
                )
            {
                self.coverage.reach(Mark::SessionLastedFromAnswer);
            }
            let is_from = |event: &Event| match event {
                Event::Request {
                    request: Request::BrokerHeartbeat(beat),
                    ..
                } => (beat.broker_id, beat.broker_epoch) == session,
                _ => false,
            };
            assert!(
                pending.is_some_and(|it| it.has_had_steps || self.plan.append_linger_ms.is_some())
                    || !node.inbox.iter().any(is_from) && !node.has_unanswered_heartbeat(session),
                "{id} fences broker {broker}, whose heartbeat waits for it"
            );
        }
    }
}
