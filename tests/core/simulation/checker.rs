//! Checks what must hold between all nodes at any time. It sees every disk and every response.

use std::collections::BTreeMap;

use bytes::Bytes;
use kraftd::{
    protocol::{
        Epoch, NodeId, Offset, OffsetAndEpoch, ReplicaKey, Uuid, messages::vote::VoteResponse,
        record_batch::RecordBatch,
    },
    raft::Raft,
};
use testing::memory_log::MemoryLog;

use crate::simulation::{
    core::{Core, load},
    coverage::{Coverage, Mark},
    history::History,
    images::Images,
    node::Node,
};

/// Everything that the quorum has decided so far.
#[derive(Default)]
pub struct Checker {
    leaders: BTreeMap<Epoch, NodeId>,
    votes: BTreeMap<(Epoch, NodeId), ReplicaKey>,
    /// The latest epoch in which a voter has granted a pre-vote. The receiver may open the next one.
    pub pre_voted_in: Option<Epoch>,
    /// Every committed batch, without gaps.
    committed: Vec<RecordBatch>,
    committed_end: Offset,
    /// A running digest of the committed batches, one after each of them.
    digests: Vec<u64>,
    /// The end of the committed log as it was last seen in each epoch.
    ends: BTreeMap<Epoch, Offset>,
    snapshots: BTreeMap<OffsetAndEpoch, Bytes>,
    pub images: Images,
    pub history: History,
}

impl Checker {
    pub fn committed_end(&self) -> Offset {
        self.committed_end
    }

    /// Whether a disk holds a committed record, in its log or in a snapshot.
    pub fn has_committed(&self, disk: &MemoryLog) -> bool {
        let first = disk.batches().first();
        disk.start().offset > Offset(0) || (first.is_some() && first == self.committed.first())
    }

    pub fn last_committed(&self) -> Option<&RecordBatch> {
        self.committed.last()
    }

    /// Whether a batch of at least this size was committed from `start` on.
    pub fn has_committed_large_batch(&self, start: Offset, bytes: u64) -> bool {
        let newest = self.committed.iter().rev();
        let mut since = newest.take_while(|batch| batch.base_offset() >= start);
        since.any(|batch| batch.bytes().len() as u64 >= bytes)
    }

    /// `node` has become the leader of `epoch`, perhaps a while ago. Checks that no other node leads this epoch, and
    /// that the leader has everything that was committed before.
    pub fn on_leader(&mut self, node: &Node, epoch: Epoch) {
        let first = *self.leaders.entry(epoch).or_insert(node.id);
        assert_eq!(first, node.id, "two leaders of epoch {epoch}");
        // Leaders of later epochs may since have committed records that this one never had.
        let earlier = self.ends.range(..epoch).next_back();
        let end = earlier.map_or(Offset(0), |(_, end)| *end);
        assert!(
            node.end() >= end,
            "leader {} of epoch {epoch} ends at {}, {end} is committed",
            node.id,
            node.end(),
        );
        self.compare(node, end);
    }

    pub fn on_pre_vote(&mut self, answer: &VoteResponse) {
        let mut partitions = answer.topics.iter().flat_map(|it| &it.partitions);
        let granted = partitions.find(|it| it.vote_granted);
        self.pre_voted_in = self.pre_voted_in.max(granted.map(|it| it.leader_epoch));
    }

    /// Checks that a voter votes for only one candidate in an epoch, also across restarts.
    pub fn on_vote(&mut self, voter: NodeId, epoch: Epoch, candidate: ReplicaKey) {
        // A node that restarts without its leader among the voters notes that leader as its vote. That leader is
        // elected already, so this is no second vote (`voters_leader_unknown_at_restart.txt`).
        if candidate.directory_id == Uuid::ZERO && self.leaders.get(&epoch) == Some(&candidate.id) {
            return;
        }
        let first = *self.votes.entry((epoch, voter)).or_insert(candidate);
        assert_eq!(
            first.id, candidate.id,
            "{voter} voted twice in epoch {epoch}"
        );
    }

    /// The node has forgotten its votes. Where it was a candidate itself it may vote again in that epoch, because a
    /// candidacy ends with its process. Where it voted for another candidate it may not (see `raft::amnesia`).
    pub fn on_forgotten(&mut self, voter: NodeId) {
        self.votes
            .retain(|(_, other), candidate| *other != voter || candidate.id != voter);
    }

    /// The node is another replica from now on.
    pub fn forget_votes_of(&mut self, voter: NodeId) {
        self.votes.retain(|(_, other), _| *other != voter);
    }

    /// A majority has lost its disks, so voters may vote twice in an epoch from now on.
    pub fn allow_repeated_votes(&mut self) {
        self.votes.clear();
    }

    /// The node reports everything below `high_watermark` as committed. Returns the batches that no node had reported
    /// before.
    pub fn on_high_watermark(
        &mut self,
        node: &Node,
        high_watermark: Offset,
        coverage: &mut Coverage,
    ) -> Vec<RecordBatch> {
        self.compare(node, high_watermark.min(self.committed_end));
        let mut new: Vec<RecordBatch> = node
            .batches()
            .rev()
            .skip_while(|batch| batch.end_offset() > high_watermark)
            .take_while(|batch| batch.base_offset() >= self.committed_end)
            .cloned()
            .collect();
        new.reverse();
        for batch in &new {
            assert_eq!(
                batch.base_offset(),
                self.committed_end,
                "committed without a gap"
            );
            self.committed_end = batch.end_offset();
            let before = self.digests.last().copied().unwrap_or_default();
            let checksum = u64::from(crc32c::crc32c(batch.bytes()));
            self.digests.push(before.rotate_left(7) ^ checksum);
            self.committed.push(batch.clone());
            coverage.reach(Mark::Committed);
            if let Some(Core::Controller(_)) = &node.core {
                if batch.is_control() {
                    coverage.reach(Mark::Activated);
                }
                self.images.replay(batch, &mut self.history, coverage);
            }
        }
        let epoch = node.raft().map_or(Epoch(i32::MAX), Raft::epoch);
        self.ends.insert(epoch, self.committed_end);
        assert!(
            self.committed_end >= high_watermark,
            "node {} calls {high_watermark} committed, which is no end of a batch it has",
            node.id
        );
        new
    }

    /// Checks that a leader counts acknowledgements only of records of its own epoch. Earlier records are committed
    /// together with these (Raft, section 5.4.2).
    pub fn on_count(&self, leader: &Node, epoch: Epoch, high_watermark: Offset) {
        let mut batches = leader.batches().rev();
        let last = batches.find(|batch| batch.end_offset() <= high_watermark);
        let last = last.map(RecordBatch::epoch);
        assert!(
            last.is_none_or(|last| last == epoch),
            "leader {} of epoch {epoch} counts a record of epoch {last:?} to commit it",
            leader.id
        );
    }

    /// Checks that the node's copies of committed records are equal to all others. Each is compared once in the life
    /// of a process: logs grow only at their ends, and [`Checker::on_truncate`] checks what is cut off.
    fn compare(&self, node: &Node, end: Offset) {
        let ours = node.batches_from(node.compared);
        let theirs = &self.committed[self.index(node.compared.max(node.disk.log.start().offset))..];
        let mut ours = ours.take_while(|batch| batch.base_offset() < end);
        for theirs in theirs.iter().take_while(|batch| batch.base_offset() < end) {
            let same = ours
                .next()
                .is_some_and(|ours| ours.bytes() == theirs.bytes());
            assert!(
                same,
                "node {} has another record than was committed at {}",
                node.id,
                theirs.base_offset()
            );
        }
    }

    /// Returns the index of the first committed batch that ends after `offset`.
    fn index(&self, offset: Offset) -> usize {
        self.committed
            .partition_point(|batch| batch.end_offset() <= offset)
    }

    fn batch_at(&self, base: Offset) -> Option<&RecordBatch> {
        let batch = self.committed.get(self.index(base));
        batch.filter(|batch| batch.base_offset() == base)
    }

    /// Checks that the node is not about to truncate committed records.
    pub fn on_truncate(&self, node: NodeId, batches: &[RecordBatch], end: Offset) {
        for batch in batches
            .iter()
            .rev()
            .take_while(|batch| batch.end_offset() > end)
        {
            let committed = self.batch_at(batch.base_offset());
            assert!(
                committed.is_none_or(|committed| committed.bytes() != batch.bytes()),
                "node {node} cuts off {}, which is committed",
                batch.base_offset()
            );
        }
    }

    /// Checks that the records that a broker takes for committed are the committed ones.
    pub fn on_observed<'a>(&self, broker: NodeId, batches: impl Iterator<Item = &'a RecordBatch>) {
        for batch in batches {
            let committed = self.batch_at(batch.base_offset());
            assert_eq!(
                committed.map(RecordBatch::bytes),
                Some(batch.bytes()),
                "broker {broker} takes something else for committed"
            );
        }
    }

    /// Checks that a controller's snapshot has the state that the log before it produces, and that all snapshots at
    /// one offset are equal byte for byte.
    pub fn on_snapshot(&mut self, node: NodeId, id: OffsetAndEpoch, content: &Bytes) {
        if let Some(first) = self.snapshots.get(&id) {
            let same = first == content;
            assert!(same, "node {node} has another snapshot {id} than others");
            return;
        }
        let loaded = load(id, content.clone());
        match self.images.agrees(&loaded.state, None, id.offset) {
            Some(agrees) => assert!(agrees, "node {node} has a snapshot {id} unlike the log"),
            None => panic!("node {node} has a snapshot {id}, where no batch ends"),
        }
        self.snapshots.insert(id, content.clone());
    }

    /// Returns a digest of the committed records below `end`, which is all that a snapshot of raft alone contains.
    pub fn digest(&self, end: Offset) -> u64 {
        let below = self
            .committed
            .partition_point(|batch| batch.base_offset() < end);
        let digest = below.checked_sub(1).map(|last| self.digests[last]);
        digest.unwrap_or_default() ^ end.0 as u64
    }
}
