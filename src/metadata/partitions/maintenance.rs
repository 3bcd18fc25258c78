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
    let changes = Changes::new(state, cx);
    let partitions = state
        .operator_requests()
        .maintained()
        .flat_map(|id| state.to_hand_over(id));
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
        self.topics
            .marked(Mark::LedBy(id))
            .filter(move |(_, partition)| {
                let can_lead = |other: &NodeId| {
                    *other != id
                        && !self.operator_requests().maintains(*other)
                        && self.brokers.is_active(*other)
                        && self.missing_directory(partition, *other).is_none()
                };
                partition.isr.iter().any(can_lead)
            })
    }
}
