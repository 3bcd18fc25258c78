//! Many brokers share responses under load, and take long to reach a new leader.

use kraftd::{
    protocol::{NodeId, Offset, api::Response},
    raft::Token,
};
use testing::requests::{BROKER, SET, alter, fetch_request};

use crate::{
    broker::Broker,
    quorum::{CLUSTER_ID, Quorum},
};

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
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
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

/// Two brokers a second reach a new leader. The last broker is dead. Returns after how many seconds it is fenced.
fn seconds_until_fenced(live_brokers: usize) -> usize {
    let mut quorum = Quorum::of(3);
    let brokers = Vec::from_iter(
        (100..)
            .take(live_brokers + 1)
            .map(|id| Broker::start(id, &mut quorum)),
    );
    let first = quorum.active();
    quorum.kill(first);
    let successor = quorum.active();
    for arrived in 1..100 {
        quorum.run_for(500);
        let known = &quorum.node(successor).stable_state().brokers;
        if let Some(fenced) = brokers.iter().position(|it| !known.is_active(it.id)) {
            assert_eq!(fenced, live_brokers, "a live broker is fenced");
            return arrived / 2;
        }
        brokers[..arrived.min(live_brokers)]
            .iter()
            .for_each(|it| _ = it.unfence(&mut quorum));
    }
    panic!("the dead broker is not fenced");
}

#[test]
fn first_sessions_last_while_brokers_arrive_at_a_new_leader() {
    assert!((9..=10).contains(&seconds_until_fenced(4)));
    assert!((16..=17).contains(&seconds_until_fenced(30)));
}
