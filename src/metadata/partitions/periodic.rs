//! The periodic elections of the active controller for partitions without a leader
//! (`ReplicationControlManager.maybeElectUncleanLeaders`).

use std::collections::BTreeSet;

use kraftd_protocol::records::{MetadataRecord, PartitionChangeRecord};

use super::{Partition, election::Election, partition_change::Changes};
use crate::{
    Cx, Outcome, State,
    topics::{Mark, TopicIdPartition},
};

/// Maximum number of elections in one run of a periodic task
/// (`ReplicationControlManager.MAX_ELECTIONS_PER_IMBALANCE`).
pub(super) const MAX_ELECTIONS_PER_RUN: usize = 1_000;

/// Holds the clean elections that the previous controller has left. When a broker is unfenced, they may take several
/// batches. The response is true if there may be more to do.
pub fn finish_elections(state: &State, cx: &mut Cx<'_>) -> Outcome<bool> {
    let (records, next) = elect_some(
        state,
        cx,
        cx.leader.next_unfinished_election,
        Some(Election::Online),
    );
    cx.leader.next_unfinished_election = next;
    Outcome::split(records, next.is_some())
}

/// Elects leaders for partitions without one. If the topic allows unclean elections, the new leader may lack
/// messages. The response is true if there may be more to do.
pub fn elect_missing_leaders(state: &State, cx: &mut Cx<'_>) -> Outcome<bool> {
    let (mut records, next) = elect_some(state, cx, cx.leader.next_missing_leader, None);
    cx.leader.next_missing_leader = next;
    let more = next.is_some();
    if !more {
        records.extend(end_reassignments(state, cx));
        cx.leader.forget_outdated(state);
    }
    Outcome::split(records, more)
}

/// Holds elections in some partitions without a leader, from `first` on. Also returns where to continue. After a stop
/// of all brokers, one pass would take so long that each new leader is deposed.
fn elect_some(
    state: &State,
    cx: &Cx<'_>,
    first: Option<TopicIdPartition>,
    election: Option<Election>,
) -> (Vec<MetadataRecord>, Option<TopicIdPartition>) {
    let changes = Changes::new(state, cx);
    let mut leaderless = state
        .topics
        .marked_from(Mark::Leaderless, first.unwrap_or_default());
    let records = elect(
        &changes,
        leaderless.by_ref().take(MAX_ELECTIONS_PER_RUN),
        election,
    )
    .collect();
    (records, leaderless.next().map(|(key, _)| key))
}

/// Holds an election in each partition: of this kind, or else as its topic says. Returns the records of the new
/// leaders.
pub(super) fn elect<'a>(
    changes: &Changes,
    partitions: impl Iterator<Item = (TopicIdPartition, Partition<'a>)>,
    election: Option<Election>,
) -> impl Iterator<Item = MetadataRecord> {
    partitions.filter_map(move |(key, partition)| {
        let mut change = changes.of(key, &partition);
        change.rules.election = election.unwrap_or(change.rules.election);
        change.build_if_elected().map(MetadataRecord::from)
    })
}

/// Ends the reassignments that wait only for their leader. An unclean election can leave a partition in this state, and
/// no follower would join its ISR. The new leader may have been dead already, and the old replicas would delete the
/// messages. So it must have led in the same epoch at the previous call.
fn end_reassignments(state: &State, cx: &mut Cx<'_>) -> Vec<MetadataRecord> {
    let changes = Changes::new(state, cx);
    let (mut records, mut waiting) = (Vec::new(), BTreeSet::new());
    let ends =
        |it: &PartitionChangeRecord| it.adding_replicas.is_some() || it.removing_replicas.is_some();
    for (key, partition) in state.topics.marked(Mark::Reassigning) {
        let change = partition
            .leader
            .and_then(|_| changes.of(key, &partition).build());
        let Some(change) = change.filter(ends) else {
            continue;
        };
        let leadership = (key, partition.leader_epoch);
        match cx.leader.leaders_of_reassignments.contains(&leadership) {
            true => records.push(change.into()),
            false => _ = waiting.insert(leadership),
        }
    }
    cx.leader.leaders_of_reassignments = waiting;
    records
}
