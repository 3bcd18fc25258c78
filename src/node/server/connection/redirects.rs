//! Notices a client that takes this node for the leader, because the leader's name has led it here.
//!
//! That happens if containers exchange their addresses, and a broker still has the old ones in its cache. A Java broker
//! then keeps its connection, and repeats its Fetch for ever, so it gets no new metadata. It looks the name up again
//! only when the connection ends.

use std::time::Duration;

use kraftd_protocol::{
    ErrorCode,
    api::Response,
    quorum_answer::{QuorumResponse, only_leaders_serve},
};
use tokio::time::Instant;

use super::end::End;

/// During a failover, brokers also ask again and again. That must not cost them their connections.
const MAX_SERIES: Duration = Duration::from_secs(5);
/// A longer pause between two responses ends a series.
const MAX_PAUSE: Duration = Duration::from_secs(1);

/// The responses of one connection that have sent the client to another leader.
#[derive(Default)]
pub(super) struct Redirects {
    /// The times of the first and the last one in the newest series.
    series: Option<(Instant, Instant)>,
}

impl Redirects {
    /// Must be called for each response. Fails if the connection must end.
    pub(super) fn follow(&mut self, response: &Response, now: Instant) -> Result<(), End> {
        if !only_leaders_serve(response) {
            return Ok(());
        }
        let result = QuorumResponse::of(response).and_then(|it| it.partition);
        let refusal = result.filter(|it| it.error == ErrorCode::NOT_LEADER_OR_FOLLOWER);
        let Some(leader) = refusal.and_then(|it| it.leader.known()) else {
            self.series = None;
            return Ok(());
        };
        let continued = self.series.filter(|(_, last)| now - *last <= MAX_PAUSE);
        let first = continued.map_or(now, |(first, _)| first);
        self.series = Some((first, now));
        match now - first < MAX_SERIES {
            true => Ok(()),
            false => Err(End::Misdirected(leader)),
        }
    }
}

#[cfg(test)]
mod tests {
    use kraftd_protocol::{NodeId, messages::fetch::*};

    use super::*;

    /// Returns the time of the first of these refusals that ends the connection.
    fn ends_at(leader: NodeId, times_ms: impl IntoIterator<Item = u64>) -> Option<u64> {
        let refusal = PartitionData {
            error_code: ErrorCode::NOT_LEADER_OR_FOLLOWER,
            current_leader: LeaderIdAndEpoch {
                leader_id: leader,
                ..Default::default()
            },
            ..Default::default()
        };
        let response = Response::from(FetchResponse {
            responses: vec![FetchableTopicResponse {
                topic_id: kraftd_protocol::Uuid::ONE,
                partitions: vec![refusal],
                ..Default::default()
            }],
            ..Default::default()
        });
        let (mut redirects, start) = (Redirects::default(), Instant::now());
        times_ms.into_iter().find(|ms| {
            let now = start + Duration::from_millis(*ms);
            redirects.follow(&response, now).is_err()
        })
    }

    #[test]
    fn only_a_long_series_that_names_a_leader_ends_the_connection() {
        let steady = || (0..60_000).step_by(10);
        assert_eq!(ends_at(NodeId(2), steady()), Some(5000));
        assert_eq!(ends_at(NodeId::NONE, steady()), None);
        let failovers = steady().filter(|ms| ms % 10_000 < 4000);
        assert_eq!(ends_at(NodeId(2), failovers), None);
    }
}
