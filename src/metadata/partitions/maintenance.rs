//! Takes the leaders off brokers that are in maintenance. [`election`](super::election) keeps them off.

use kraftd_protocol::NodeId;

use super::{
    Partition,
    election::Election,
    partition_change::Changes,
    periodic::{MAX_ELECTIONS_PER_RUN, elect},
};
use crate::{
    Cx, Outcome, State,
    topics::{Mark, TopicIdPartition},
};

/// Elects other leaders. The response is true if there may be more to do.
pub fn hand_over(state: &State, cx: &mut Cx<'_>) -> Outcome<bool> {
    cx.leader
        .returning
        .on_operator_request(state, state.operator_requests().maintained());
    // A broker may keep leading a great many partitions that have no other replica.
    let earlier = cx.leader.without_hand_overs.take();
    let maintained = state.operator_requests().maintained();
    let mut partitions = maintained.flat_map(|id| state.to_hand_over(id)).peekable();
    if earlier.is_some_and(|it| state.has_no_hand_over_since(&it)) || partitions.peek().is_none() {
        let is_needed = state.operator_requests().maintained().next().is_some();
        cx.leader.without_hand_overs = is_needed.then(|| state.clone());
        return Outcome::unchanged(false);
    }
    let changes = Changes::new(state, cx);
    let elected = elect(&changes, partitions, Some(Election::Preferred));
    let records: Vec<_> = elected.take(MAX_ELECTIONS_PER_RUN).collect();
    let more = records.len() == MAX_ELECTIONS_PER_RUN;
    Outcome::split(records, more)
}

impl State {
    /// Returns the partitions that a broker leads, although a broker that is not in maintenance could.
    pub fn to_hand_over(
        &self,
        id: NodeId,
    ) -> impl Iterator<Item = (TopicIdPartition, Partition<'_>)> {
        let led = self.topics.marked(Mark::LedBy(id));
        led.filter(move |(_, partition)| self.has_successor(partition, id))
    }

    fn has_successor(&self, partition: &Partition, leader: NodeId) -> bool {
        partition.isr.iter().any(|other| {
            *other != leader
                && !self.operator_requests().maintains(*other)
                && self.brokers.is_active(*other)
                && self.missing_directory(partition, *other).is_none()
        })
    }

    /// `earlier` had no partition to hand over. Returns true if this state certainly has none either.
    fn has_no_hand_over_since(&self, earlier: &State) -> bool {
        let requests = self.operator_requests();
        let is_due = |partition: Partition| {
            let leader = partition.leader.filter(|id| requests.maintains(*id));
            leader.is_some_and(|id| self.has_successor(&partition, id))
        };
        self.brokers.is_same(&earlier.brokers)
            && requests
                .maintained()
                .eq(earlier.operator_requests().maintained())
            && !self.topics.changed_since(&earlier.topics).any(is_due)
    }
}
