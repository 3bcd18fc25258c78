//! What must hold at any time, whatever happens to the nodes.

use std::{cmp::Ordering, collections::BTreeMap, mem};

use kraftd::{
    log::Recovered,
    protocol::{
        Epoch, NodeId, Offset, OffsetAndEpoch, ReplicaKey,
        control_records::{ControlRecord, Voter},
        record_batch::RecordBatch,
    },
    raft::{Raft, majority},
    stored::Standing,
};
use testing::memory_log::MemoryLog;

use super::super::world::{Node, World, without_unsynced};

#[derive(Default)]
pub struct Invariants {
    leaders: BTreeMap<Epoch, NodeId>,
    /// All batches that a node has known to be committed, by their first offsets.
    committed: BTreeMap<Offset, RecordBatch>,
    /// The voters in these batches, by the offsets of the batches.
    committed_voters: BTreeMap<Offset, Vec<ReplicaKey>>,
    /// The highest end that the log of each replica has had on disk. The replica may be gone.
    durable_ends: BTreeMap<ReplicaKey, OffsetAndEpoch>,
    /// The leaders with voters in the log after the previous command, by their epochs.
    leaderships: BTreeMap<Epoch, Leadership>,
}

struct Leadership {
    voters: Vec<ReplicaKey>,
    high_watermark: Option<Offset>,
}

/// What decides how a node takes part in an election.
struct Participant {
    replica: ReplicaKey,
    epoch: Epoch,
    end: OffsetAndEpoch,
    /// Whether it has the last committed record.
    has_all: bool,
    may_vote: bool,
    /// The voters in its `voter-state`.
    saved_voters: Vec<ReplicaKey>,
    /// See [`voters_in_log`].
    voters: Vec<ReplicaKey>,
}

impl Invariants {
    pub fn check(&mut self, world: &World) {
        for (id, node) in &world.nodes {
            if let Some(raft) = &node.raft {
                self.check_leader(*id, raft);
                self.check_committed(*id, raft, &node.disk.log);
            }
        }
        let survivors = self.survivors(world);
        self.check_electable(world, &survivors);
        self.check_leaderships(world, &survivors);
    }

    /// Returns the offset below which all records are committed.
    pub fn committed_end(&self) -> Offset {
        let last = self.committed.last_key_value();
        last.map_or(Offset(0), |(_, batch)| batch.end_offset())
    }

    /// Returns the end of the first batch that was committed.
    pub fn first_committed_end(&self) -> Option<Offset> {
        let (_, first) = self.committed.first_key_value()?;
        Some(first.end_offset())
    }

    /// Returns whether a log, with the snapshot before it, has all committed records and no others in their place.
    pub fn is_kept_in(&self, log: &MemoryLog) -> bool {
        let start = log.start();
        let is_there = |batch: &RecordBatch| match batch.end_offset().cmp(&start.offset) {
            Ordering::Less => true,
            Ordering::Equal => batch.epoch() == start.epoch,
            Ordering::Greater => log.batches().iter().any(|it| it.bytes() == batch.bytes()),
        };
        self.committed.values().all(is_there)
    }

    /// Returns whether the log keeps the voters, for good.
    pub fn has_voters_in_log(&self) -> bool {
        !self.committed_voters.is_empty()
    }

    /// An epoch has one leader.
    fn check_leader(&mut self, id: NodeId, raft: &Raft) {
        if raft.is_leader() {
            let first = *self.leaders.entry(raft.epoch()).or_insert(id);
            assert_eq!(first, id, "two leaders of epoch {}", raft.epoch());
        }
    }

    /// Committed records never change.
    fn check_committed(&mut self, id: NodeId, raft: &Raft, log: &MemoryLog) {
        let is_committed = |batch: &&RecordBatch| Some(batch.end_offset()) <= raft.high_watermark();
        for batch in log.batches().iter().take_while(is_committed) {
            let base = batch.base_offset();
            let first = self.committed.entry(base).or_insert_with(|| {
                let voters = newest_voters(&batch.voter_records().expect("readable records"));
                if !voters.is_empty() {
                    self.committed_voters.insert(base, voters);
                }
                batch.clone()
            });
            assert!(
                first.bytes() == batch.bytes(),
                "{id} has another record than was committed at {base}"
            );
        }
    }

    /// The snapshot before a log has the voters that were committed at its end.
    fn check_snapshot(&self, id: NodeId, found: &Recovered) {
        let end = found.start.offset;
        if let Some((_, committed)) = self.committed_voters.range(..end).next_back() {
            let in_snapshot = found.voters.partition_point(|(offset, _)| *offset < end);
            assert!(
                newest_voters(&found.voters[..in_snapshot]) == *committed,
                "the snapshot of {id} has other voters than were committed below {end}"
            );
        }
    }

    /// Even after a power cut of all hosts, or of all others, no node could be elected that lacks a committed record.
    fn check_electable(&self, world: &World, survivors: &[Participant]) {
        let running = self.running(world);
        let candidates = survivors.iter().chain(&running);
        for candidate in candidates.filter(|node| node.may_vote && !node.has_all) {
            let (electors, voters) = electors(world, survivors, candidate);
            assert!(
                electors.len() < majority(voters),
                "{} lacks a committed record, and {electors:?} would elect it",
                candidate.replica.id
            );
        }
    }

    /// Returns a voter that could be elected now, with the nodes that would vote for it. These run, and their links to
    /// it are open. The logs on the disks decide, and not what the nodes have concluded from them.
    pub fn electable(&self, world: &World) -> Option<(NodeId, Vec<NodeId>)> {
        let mut nodes = self.survivors(world);
        nodes.retain(|node| node.may_vote && world.raft(node.replica.id).is_some());
        let is_voter = |node: &&Participant| node.voters.contains(&node.replica);
        nodes.iter().filter(is_voter).find_map(|candidate| {
            let id = candidate.replica.id;
            let (mut electors, voters) = electors(world, &nodes, candidate);
            let is_held = |from, to| world.held.contains(&(from, to));
            electors.retain(|other| !is_held(id, *other) && !is_held(*other, id));
            (electors.len() >= majority(voters)).then_some((id, electors))
        })
    }

    /// Compares each leader whose voters are in the log with what it was after the previous command.
    fn check_leaderships(&mut self, world: &World, survivors: &[Participant]) {
        for node in survivors {
            let end = self.durable_ends.entry(node.replica).or_insert(node.end);
            *end = node.end.max(*end);
        }
        let earlier = mem::take(&mut self.leaderships);
        let running = world.nodes.values().filter_map(|node| node.raft.as_ref());
        for leader in running.filter(|raft| raft.is_leader() && raft.kraft_version() > 0) {
            let epoch = leader.epoch();
            let now = Leadership {
                voters: leader.voters().keys().collect(),
                high_watermark: leader.high_watermark(),
            };
            if let Some(before) = earlier.get(&epoch) {
                self.check_commit(epoch, before, &now);
                check_addition(epoch, before, &now, survivors);
            }
            self.leaderships.insert(epoch, now);
        }
    }

    /// A leader commits only what a majority of its voters has had on disk. A node with another disk is not the voter.
    fn check_commit(&self, epoch: Epoch, before: &Leadership, now: &Leadership) {
        let has_risen = now.voters == before.voters && now.high_watermark > before.high_watermark;
        let Some(offset) = now.high_watermark.filter(|_| has_risen) else {
            return;
        };
        let committed = OffsetAndEpoch { offset, epoch };
        let has_it = |voter: &&ReplicaKey| {
            let mut ends = self.durable_ends.iter();
            ends.any(|(replica, end)| voter.matches(*replica) && *end >= committed)
        };
        let (holders, voters) = (now.voters.iter().filter(has_it).count(), now.voters.len());
        assert!(
            holders >= majority(voters),
            "the log up to {offset} is called committed, but only {holders} of {voters} voters have it"
        );
    }

    /// Returns the nodes as they would start if all hosts lost power now.
    fn survivors(&self, world: &World) -> Vec<Participant> {
        let survivor = |(id, node): (&NodeId, &Node)| {
            let mut log = without_unsynced(&node.disk.log);
            let found = log.recover();
            self.check_snapshot(*id, &found);
            Participant {
                replica: ReplicaKey {
                    id: *id,
                    directory_id: found.directory_id.unwrap_or(node.directory_id),
                },
                epoch: found.quorum_state.epoch,
                end: OffsetAndEpoch {
                    offset: found.end,
                    epoch: found.epochs.last().map_or(found.start.epoch, |last| last.0),
                },
                has_all: self.has_all(found.start.offset, &log),
                may_vote: found.quorum_state.standing == Standing::Sound,
                saved_voters: found.quorum_state.voters.clone(),
                voters: voters_in_log(&found),
            }
        };
        world.nodes.iter().map(survivor).collect()
    }

    /// Returns the nodes that run, with the voters that they have in memory. Omits those that install a snapshot, which
    /// do not stand for election.
    fn running(&self, world: &World) -> Vec<Participant> {
        let participant = |(id, node): (&NodeId, &Node)| {
            let raft = node.raft.as_ref().filter(|_| node.installing.is_none())?;
            let voters = raft.voters().keys();
            Some(Participant {
                replica: world.replica_of(*id),
                epoch: raft.epoch(),
                end: raft.log().end_id(),
                has_all: self.has_all(raft.log().start.offset, &node.disk.log),
                may_vote: raft.quorum_state().standing == Standing::Sound,
                saved_voters: raft.quorum_state().voters.clone(),
                voters: voters.filter(|_| raft.kraft_version() > 0).collect(),
            })
        };
        world.nodes.iter().filter_map(participant).collect()
    }

    /// Returns whether a log that begins at `start`, or the snapshot before it, has the last committed record.
    fn has_all(&self, start: Offset, log: &MemoryLog) -> bool {
        self.committed.last_key_value().is_none_or(|(_, last)| {
            let is_it = |batch: &RecordBatch| batch.bytes() == last.bytes();
            start >= last.end_offset() || log.batches().iter().any(is_it)
        })
    }
}

/// A leader adds a voter only if this has copied the log into the leader's epoch. Commits may have to wait for it.
fn check_addition(epoch: Epoch, before: &Leadership, now: &Leadership, nodes: &[Participant]) {
    let is_added = |node: &&Participant| {
        now.voters.contains(&node.replica) && !before.voters.contains(&node.replica)
    };
    // Damage, or the leader of a later epoch, may have cut its log since the leader looked at it.
    let is_uncut = |node: &&Participant| node.may_vote && node.epoch <= epoch;
    for node in nodes.iter().filter(is_added).filter(is_uncut) {
        assert!(
            node.end.epoch == epoch,
            "{} becomes a voter before it has caught up with the leader of epoch {epoch}",
            node.replica.id
        );
    }
}

/// Returns the nodes that would vote for a candidate, and the number of its voters.
fn electors(world: &World, nodes: &[Participant], candidate: &Participant) -> (Vec<NodeId>, usize) {
    let is_static_voter = |node: &Participant| {
        let is_former_disk = |it: &ReplicaKey| it.id == node.replica.id && *it != node.replica;
        !world.nodes[&node.replica.id].joins && !node.saved_voters.iter().any(is_former_disk)
    };
    let is_asked = |node: &&Participant| match candidate.voters.is_empty() {
        true => is_static_voter(candidate) && is_static_voter(node),
        false => candidate
            .voters
            .iter()
            .any(|voter| voter.matches(node.replica)),
    };
    let electors = nodes.iter().filter(is_asked);
    let electors = electors.filter(|node| node.may_vote && node.end <= candidate.end);
    let voters = match candidate.voters.len() {
        0 => world.nodes.len(),
        voters => voters,
    };
    (electors.map(|node| node.replica.id).collect(), voters)
}

/// Returns the newest voters in a log, or none if they are static.
pub fn voters_in_log(found: &Recovered) -> Vec<ReplicaKey> {
    newest_voters(&found.voters)
}

fn newest_voters(records: &[(Offset, ControlRecord)]) -> Vec<ReplicaKey> {
    let records = records.iter().rev();
    let newest = records
        .map(|(_, record)| record)
        .find_map(|record| match record {
            ControlRecord::KRaftVoters(record) => Some(&record.voters),
            _ => None,
        });
    let key = |voter: &Voter| ReplicaKey {
        id: voter.voter_id,
        directory_id: voter.voter_directory_id,
    };
    newest.into_iter().flatten().map(key).collect()
}
