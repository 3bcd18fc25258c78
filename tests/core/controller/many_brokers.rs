//! Under load, a thousand observers share responses. A lone change reaches all of them at once.

use kraftd::{
    protocol::{NodeId, Offset, api::Response},
    raft::Token,
};
use testing::requests::{BROKER, SET, alter, fetch_request};

use crate::quorum::{CLUSTER_ID, Quorum};

const OBSERVERS: usize = 1_000;

/// Each observer has a Fetch in flight, and the high watermark that it knows.
struct Fleet(Vec<(Option<Token>, Offset)>);

impl Fleet {
    /// Lets the observers fetch until all wait. No time passes. Returns the number of responses.
    fn fetch(&mut self, quorum: &mut Quorum) -> usize {
        let (active, mut responses) = (quorum.active(), 0);
        let (epoch, end) = (
            quorum.node(active).raft().epoch(),
            quorum.node(active).stable_end(),
        );
        for (id, (token, known)) in (100..).zip(&mut self.0) {
            loop {
                match token.map(|it| quorum.answered(it)) {
                    Some(None) => break,
                    Some(Some(Response::Fetch(it))) => {
                        (*known, responses) =
                            (it.responses[0].partitions[0].high_watermark, responses + 1)
                    }
                    Some(Some(other)) => panic!("{other:?}"),
                    None => {}
                }
                let mut request = fetch_request(CLUSTER_ID, epoch, end, epoch);
                (request.replica_state.replica_id, request.max_wait_ms) = (NodeId(id), 500);
                request.topics[0].partitions[0].high_watermark = *known;
                *token = Some(quorum.send(active, 18, request));
            }
        }
        responses
    }

    fn know(&self, end: Offset) -> bool {
        self.0.iter().all(|(_, known)| *known >= end)
    }
}

/// Commits a change without any time passing, and returns its end.
fn commit(quorum: &mut Quorum) -> Offset {
    let active = quorum.active();
    let token = quorum.send(
        active,
        1,
        alter((BROKER, ""), &[("log.retention.ms", SET, Some("1"))], false),
    );
    quorum.settle();
    assert!(quorum.answered(token).is_some(), "voters wait for no turn");
    quorum.node(active).stable_end()
}

#[test]
fn observers_share_responses_only_under_load() {
    let (mut quorum, mut fleet) = (Quorum::of(3), Fleet(vec![(None, Offset(0)); OBSERVERS]));
    commit(&mut quorum);
    fleet.fetch(&mut quorum);
    let mut end = commit(&mut quorum);
    fleet.fetch(&mut quorum);
    assert!(fleet.know(end), "a lone change");

    let mut responses = 0;
    for _ in 0..100 {
        end = commit(&mut quorum);
        quorum.run_for(10);
        responses += fleet.fetch(&mut quorum);
    }
    assert!(
        responses < 10 * OBSERVERS,
        "{responses} for 100 commits in a second"
    );
    quorum.run_for(160);
    fleet.fetch(&mut quorum);
    assert!(fleet.know(end), "no observer waits for more than one round");
}
