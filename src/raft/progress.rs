//! The leader's view of its replicas (`org.apache.kafka.raft.LeaderState`). It determines the high watermark,
//! whether a majority makes progress, the order of successors, and the response to DescribeQuorum.
//!
//! Only progress keeps a leader in office. A voter makes *progress* if its request shows that it has all records, or
//! more of the log or of a snapshot than before. A repeated Fetch shows the opposite: the response was lost.

use std::{collections::BTreeMap, mem};

use kraftd_base::time::{Now, Time};
use kraftd_protocol::{NodeId, Offset, ReplicaKey, Uuid};

use super::{response_size::ResponseSize, voters::VoterSet};

/// An observer that has not fetched for this long is forgotten.
const OBSERVER_SESSION_MS: u64 = 5 * 60 * 1000;
/// The limit of tracked observers, higher than the number of brokers in any cluster. Further observers are
/// served, but not listed.
const MAX_OBSERVERS: usize = 10_000;
/// A replica that has not fetched for this long does not become a voter (`LeaderState.isReplicaCaughtUp`).
const JOINING_SESSION_MS: u64 = 60 * 60 * 1000;

/// A replica that has fetched a snapshot is expected to fetch again within this time, until it has caught up.
const CATCH_UP_SESSION_MS: u64 = 30_000;

/// A replica that fetches a snapshot, or the log after it.
#[derive(Clone, Copy, Debug)]
struct CatchUp {
    /// The end of the snapshot, and later the replica's fetch offset.
    needs: Offset,
    expires: Time,
    chunk_size: ResponseSize,
}

impl CatchUp {
    fn new(now: Now, needs: Offset) -> CatchUp {
        let expires = now.time.plus_ms(CATCH_UP_SESSION_MS);
        CatchUp {
            needs,
            expires,
            chunk_size: ResponseSize::default(),
        }
    }
}

/// A replica that fetches from this leader.
#[derive(Clone, Debug, Default)]
pub(super) struct Replica {
    /// All records below this offset are durable on the replica. `Offset::NONE` before its first Fetch.
    pub end: Offset,
    pub directory_id: Uuid,
    pub last_fetch: Option<Time>,
    /// Milliseconds since 1970, -1 for never.
    pub last_fetch_ms: i64,
    /// When the replica was last caught up with the leader, in milliseconds since 1970; -1 for never.
    pub last_caught_up_ms: i64,
    /// The same on the monotonic clock, which decides.
    last_caught_up: Option<Time>,
    /// The end of the leader's log at the replica's last Fetch.
    leader_end: Offset,
    /// The last high watermark that was sent to the replica.
    pub told_high_watermark: Offset,
    /// The end of the records that the replica had at its last Fetch, and knew to be committed.
    pub confirmed_commit: Offset,
    last_progress: Option<Time>,
    /// The position in its last FetchSnapshot request.
    snapshot_position: u64,
    response_size: ResponseSize,
}

impl Replica {
    fn unseen() -> Replica {
        Replica {
            end: Offset::NONE,
            last_fetch_ms: -1,
            last_caught_up_ms: -1,
            leader_end: Offset::NONE,
            told_high_watermark: Offset::NONE,
            ..Replica::default()
        }
    }

    fn fetched(&mut self, now: Now, directory_id: Uuid, end: Offset, leader_end: Offset) {
        if end >= leader_end {
            self.last_caught_up_ms = now.wall_clock_ms;
            self.last_caught_up = Some(now.time);
        } else if self.last_fetch.is_some() && end >= self.leader_end {
            // It now has everything that the leader had at its previous Fetch.
            self.last_caught_up_ms = self.last_caught_up_ms.max(self.last_fetch_ms);
            self.last_caught_up = self.last_caught_up.max(self.last_fetch);
        }
        if end >= leader_end || end > self.end {
            self.last_progress = Some(now.time);
        }
        self.directory_id = directory_id;
        self.end = end;
        self.confirmed_commit = end.min(self.told_high_watermark);
        self.leader_end = leader_end;
        self.seen(now);
    }

    /// Returns whether it had all records of the leader within the last `ms` milliseconds.
    pub(crate) fn has_kept_up(&self, now: Now, ms: u64) -> bool {
        let caught_up = self.last_caught_up;
        caught_up.is_some_and(|at| now.time.ms_since(at) < ms)
    }

    fn seen(&mut self, now: Now) {
        self.last_fetch = Some(now.time);
        self.last_fetch_ms = now.wall_clock_ms;
    }
}

/// All replicas of a leader, except the leader itself.
#[derive(Clone, Debug)]
pub(super) struct Progress {
    own: ReplicaKey,
    /// The newest voters. They include the leader, unless it has removed itself.
    voter_set: VoterSet,
    /// The voters other than the leader.
    voters: BTreeMap<NodeId, Replica>,
    observers: BTreeMap<ReplicaKey, Replica>,
    catching_up: BTreeMap<ReplicaKey, CatchUp>,
    /// For all replicas that are not tracked. A voter that has lost records fetches without its id.
    untracked_size: ResponseSize,
    high_watermark: Option<Offset>,
    since: Time,
}

impl Progress {
    /// Returns the view of a leader that was just elected, and knows nothing of its replicas yet.
    pub(crate) fn new(voters: &VoterSet, own: ReplicaKey, now: Now) -> Progress {
        let mut progress = Progress {
            own,
            voter_set: VoterSet::default(),
            voters: BTreeMap::new(),
            observers: BTreeMap::new(),
            catching_up: BTreeMap::new(),
            untracked_size: ResponseSize::default(),
            high_watermark: None,
            since: now.time,
        };
        progress.count(voters);
        progress
    }

    /// Counts these voters from now on. What is known of a replica stays known when it becomes a voter or an observer.
    pub(crate) fn count(&mut self, voters: &VoterSet) {
        if self.voter_set == *voters {
            return;
        }
        let before = mem::take(&mut self.voters);
        let seen = before
            .into_iter()
            .filter(|(_, replica)| replica.last_fetch.is_some());
        self.observers.extend(seen.map(|(id, replica)| {
            let directory_id = replica.directory_id;
            (ReplicaKey { id, directory_id }, replica)
        }));
        for key in voters.keys().filter(|key| key.id != self.own.id) {
            let known = self.observers.remove(&key);
            self.voters
                .insert(key.id, known.unwrap_or_else(Replica::unseen));
        }
        self.voter_set = voters.clone();
    }

    /// Returns whether the leader is a voter, and so counts what is on its own disk.
    fn counts_leader(&self) -> bool {
        self.voter_set.has(self.own)
    }

    /// Returns whether an observer has had all records of this leader at some time, and still fetches.
    pub(crate) fn has_caught_up(&self, now: Now, key: ReplicaKey) -> bool {
        self.observers.get(&key).is_some_and(|replica| {
            let is_alive = |at| now.time.ms_since(at) < JOINING_SESSION_MS;
            replica.last_caught_up_ms > 0 && replica.last_fetch.is_some_and(is_alive)
        })
    }

    pub(crate) fn high_watermark(&self) -> Option<Offset> {
        self.high_watermark
    }

    pub(crate) fn voters(&self) -> impl Iterator<Item = (NodeId, &Replica)> {
        self.voters.iter().map(|(id, replica)| (*id, replica))
    }

    pub(crate) fn observers(&self) -> impl Iterator<Item = (ReplicaKey, &Replica)> {
        self.observers.iter().map(|(key, replica)| (*key, replica))
    }

    /// Returns the replica with this id that has fetched last. Others had another directory. A Java node with both
    /// roles fetches as a voter.
    pub(crate) fn newest_replica(&self, id: NodeId) -> Option<&Replica> {
        let directory_id = Uuid::ZERO;
        let from_id = self.observers.range(ReplicaKey { id, directory_id }..);
        let with_id = from_id.take_while(|(key, _)| key.id == id);
        with_id
            .map(|(_, it)| it)
            .chain(self.voters.get(&id))
            .max_by_key(|it| it.last_fetch)
    }

    /// Records a Fetch from offset `end`, which shows that all records below it are durable on the replica.
    pub(crate) fn on_fetch(
        &mut self,
        now: Now,
        replica: ReplicaKey,
        end: Offset,
        leader_end: Offset,
    ) {
        if let Some(known) = self.replica_mut(now, replica) {
            known.fetched(now, replica.directory_id, end, leader_end);
        }
        if end >= self.high_watermark.unwrap_or(leader_end) {
            self.catching_up.remove(&replica);
        } else if let Some(catch_up) = self.catching_up.get_mut(&replica) {
            *catch_up = CatchUp::new(now, end);
        }
    }

    /// Records that a replica fetches the snapshot that ends at `end`, and so will need the log from there. Returns how
    /// much of the `asked` bytes it gets from this position.
    pub(crate) fn next_chunk(
        &mut self,
        now: Now,
        replica: ReplicaKey,
        (end, position): (Offset, u64),
        asked: usize,
    ) -> usize {
        self.catching_up.retain(|_, it| now.time < it.expires);
        if self.catching_up.len() >= MAX_OBSERVERS && !self.catching_up.contains_key(&replica) {
            return ResponseSize::default().limit((end, position), asked);
        }
        let renewed = CatchUp::new(now, end);
        let known = self.catching_up.entry(replica).or_insert(renewed);
        (known.needs, known.expires) = (end, renewed.expires);
        known.chunk_size.limit((end, position), asked)
    }

    /// Returns the offsets from which replicas need the log, if they catch up from a snapshot.
    pub(crate) fn catch_up_offsets(&self, now: Now) -> Vec<Offset> {
        let current = self.catching_up.values().filter(|it| now.time < it.expires);
        current.map(|it| it.needs).collect()
    }

    /// Stops counting a voter for the records from `end` on, until it acknowledges them again.
    pub(crate) fn forget_from(&mut self, voter: NodeId, end: Offset) {
        if let Some(known) = self.voters.get_mut(&voter) {
            known.end = known.end.min(end);
        }
    }

    /// Records a FetchSnapshot request of a voter. That for the first chunk is no progress: only the offer has arrived.
    pub(crate) fn on_fetch_snapshot(&mut self, now: Now, voter: ReplicaKey, position: u64) {
        if let Some(replica) = self.voter_mut(voter) {
            replica.seen(now);
            if mem::replace(&mut replica.snapshot_position, position) < position {
                replica.last_progress = Some(now.time);
            }
        }
    }

    /// Returns the progress of a replica if it is a voter. A node that has another disk than the voter is not.
    fn voter_mut(&mut self, key: ReplicaKey) -> Option<&mut Replica> {
        let is_voter = self.voter_set.has(key);
        self.voters.get_mut(&key.id).filter(|_| is_voter)
    }

    /// Returns the last high watermark that was sent to the replica, or `None` if the replica is not tracked.
    pub(crate) fn told_high_watermark(&self, replica: ReplicaKey) -> Option<Offset> {
        let known = self.voters.get(&replica.id);
        let known = known.filter(|_| self.voter_set.has(replica));
        let known = known.or_else(|| self.observers.get(&replica))?;
        Some(known.told_high_watermark)
    }

    pub(crate) fn tell_high_watermark(&mut self, replica: ReplicaKey) {
        let told = self.high_watermark.unwrap_or(Offset::NONE);
        if let Some(known) = self.tracked_mut(replica) {
            known.told_high_watermark = told;
        }
    }

    /// Takes note that a replica gets the records from `start` on. Returns how much of the `asked` bytes it gets.
    pub(crate) fn next_records(
        &mut self,
        replica: ReplicaKey,
        start: Offset,
        asked: usize,
    ) -> usize {
        match self.tracked_mut(replica) {
            Some(known) => known.response_size.limit((start, 0), asked),
            None => self.untracked_size.limit((start, 0), asked),
        }
    }

    fn tracked_mut(&mut self, key: ReplicaKey) -> Option<&mut Replica> {
        match self.voter_set.has(key) {
            true => self.voters.get_mut(&key.id),
            false => self.observers.get_mut(&key),
        }
    }

    fn replica_mut(&mut self, now: Now, key: ReplicaKey) -> Option<&mut Replica> {
        if self.voter_set.has(key) {
            return self.voters.get_mut(&key.id);
        }
        let known = self.observers.contains_key(&key);
        if !known && self.observers.len() >= MAX_OBSERVERS {
            self.forget_silent_observers(now.time);
        }
        if key.id.known().is_none() || (!known && self.observers.len() >= MAX_OBSERVERS) {
            return None;
        }
        Some(self.observers.entry(key).or_insert_with(Replica::unseen))
    }

    /// Removes observers that have not fetched for [`OBSERVER_SESSION_MS`].
    pub(crate) fn forget_silent_observers(&mut self, now: Time) {
        self.observers.retain(|_, replica| {
            let last_fetch = replica.last_fetch;
            last_fetch.is_some_and(|at| now.ms_since(at) < OBSERVER_SESSION_MS)
        });
    }

    /// Raises the high watermark to what a majority has on disk, and returns whether it rose. `durable_end` is
    /// the end of what the leader itself has on disk.
    ///
    /// The high watermark rises only once a majority has a record of the leader's own epoch. Records of earlier
    /// epochs are never committed by counting replicas, but only together with a later record (Raft, section
    /// 5.4.2; `LeaderState.maybeUpdateHighWatermark`).
    pub(crate) fn raise_high_watermark(
        &mut self,
        durable_end: Offset,
        epoch_start: Offset,
    ) -> bool {
        let mut ends: Vec<Offset> = self.voters.values().map(|replica| replica.end).collect();
        if self.counts_leader() {
            ends.push(durable_end);
        }
        ends.sort_unstable_by(|a, b| b.cmp(a));
        let Some(on_a_majority) = ends.get(self.voter_set.majority() - 1).copied() else {
            return false;
        };
        let risen = on_a_majority > epoch_start
            && self
                .high_watermark
                .is_none_or(|known| on_a_majority > known);
        if risen {
            self.high_watermark = Some(on_a_majority);
        }
        risen
    }

    /// Returns when a majority will have got nothing new for `timeout_ms`. Java counts any Fetch (KAFKA-15489).
    pub(crate) fn quorum_lost_at(&self, timeout_ms: u64) -> Option<Time> {
        let last = self.of_majority(|it| it.last_progress)?;
        Some(last.plus_ms(timeout_ms))
    }

    pub(crate) fn majority_fetched_at(&self) -> Option<Time> {
        self.of_majority(|replica| replica.last_fetch)
    }

    /// Returns the latest time that a majority has reached. Returns `None` for the only voter, which needs no other.
    fn of_majority(&self, time: impl Fn(&Replica) -> Option<Time>) -> Option<Time> {
        let times = self
            .voters
            .values()
            .map(|it| time(it).unwrap_or(self.since));
        let mut times: Vec<Time> = times.collect();
        times.sort_unstable_by(|a, b| b.cmp(a));
        // The number of other voters that form a majority, together with the leader if it is a voter.
        let needed = self.voter_set.majority() - usize::from(self.counts_leader());
        times.get(needed.checked_sub(1)?).copied()
    }

    /// Returns the other voters, the most complete log first.
    pub(crate) fn successors(&self) -> Vec<NodeId> {
        let mut voters: Vec<(NodeId, &Replica)> = self.voters().collect();
        voters.sort_by_key(|(_, replica)| std::cmp::Reverse(replica.end));
        voters.into_iter().map(|(id, _)| id).collect()
    }
}
