//! Gives a broker with an empty metadata log a current snapshot, and nothing before it.
//!
//! A Java broker takes the end of what it has fetched for the high watermark
//! (`KafkaRaftClient.updateFollowerHighWatermark`). So it may act on an old snapshot, or on the first part of the log.
//! It then drops its newer partitions, and leads under old epochs, which makes its followers cut their logs.

use kraftd_protocol::{NodeId, Offset, messages::fetch::FetchRequest};

use super::{Raft, role::Role};

impl Raft {
    /// Must be called before a Fetch request is handled. The caller must write the [wanted](Raft::wanted_snapshot_end)
    /// snapshots.
    pub fn before_fetch(
        &mut self,
        request: &FetchRequest,
        has_partitions: impl FnOnce(NodeId) -> bool,
    ) {
        let (id, mut partitions) = (
            request.replica(),
            request.topics.iter().flat_map(|it| &it.partitions),
        );
        let is_empty = partitions.any(|it| it.fetch_offset == Offset(0));
        let committed_end = self.leader_high_watermark();
        // A new leader has not replayed the records after its snapshot, and these may give the broker partitions.
        let is_unknown = committed_end.is_none() && self.latest_snapshot().is_some();
        let is_observer = id.known().is_some() && !self.voters().contains(id);
        let Role::Leader(leader) = &mut self.role else {
            return;
        };
        if !is_empty || !is_observer {
            leader.snapshot_floors.remove(&id);
        } else if is_unknown || has_partitions(id) {
            leader
                .snapshot_floors
                .entry(id)
                .or_insert(committed_end.unwrap_or(self.log.end));
        }
    }

    /// Sets whether the fetches of a broker get nothing but the leader's id, which it needs to register. A voter always
    /// gets the log.
    pub fn withhold_log(&mut self, broker: NodeId, is_withheld: bool) {
        let is_withheld = is_withheld && !self.voters().contains(broker);
        if let Role::Leader(leader) = &mut self.role {
            match is_withheld {
                true => leader.withheld_from.insert(broker),
                false => leader.withheld_from.remove(&broker),
            };
        }
    }

    /// Returns the offset that a new snapshot must reach to release a waiting broker.
    pub fn wanted_snapshot_end(&self) -> Option<Offset> {
        let Role::Leader(leader) = &self.role else {
            return None;
        };
        leader
            .snapshot_floors
            .values()
            .copied()
            .filter(|floor| self.lacks_snapshot_from(*floor))
            .min()
    }

    /// Whether the fetches of a broker get empty responses.
    pub(super) fn must_wait(&self, broker: NodeId) -> bool {
        let Role::Leader(leader) = &self.role else {
            return false;
        };
        let floor = leader.snapshot_floors.get(&broker);
        leader.withheld_from.contains(&broker)
            || floor.is_some_and(|floor| self.lacks_snapshot_from(*floor))
    }

    fn lacks_snapshot_from(&self, floor: Offset) -> bool {
        self.latest_snapshot().is_none_or(|id| id.offset < floor)
    }
}
