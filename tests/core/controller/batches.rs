//! The records of several requests may share a batch.

use kraftd::protocol::{ErrorCode, NodeId, records::MetadataRecord};

use crate::{
    broker::{Broker, topic, topic_errors},
    quorum::Quorum,
};

#[test]
fn requests_within_the_linger_time_share_a_batch() {
    let mut quorum = Quorum::with(1, |settings| settings.append_linger_ms = Some(25));
    let active = quorum.active();
    Broker::start(1, &mut quorum);
    let batches = quorum.nodes[&active].appended.len();
    let tokens: Vec<_> = ["a", "b", "c"]
        .into_iter()
        .map(|name| quorum.send(active, 7, topic(name, 1, 1)))
        .collect();
    for token in tokens {
        assert_eq!(topic_errors(&quorum.answer(token)), [ErrorCode::NONE]);
    }
    let appended = &quorum.nodes[&active].appended[batches..];
    let with_topics = appended.iter().filter(|batch| {
        let records = batch.metadata_records().expect("our own");
        records
            .iter()
            .any(|(_, record)| matches!(record, MetadataRecord::Topic(_)))
    });
    assert_eq!(with_topics.count(), 1);
}

#[test]
fn requests_that_arrive_during_a_commit_share_the_next_batch() {
    for (append_linger_ms, expected) in [(None, &[2, 4][..]), (Some(0), &[2, 2, 2])] {
        let mut quorum = Quorum::with(3, |settings| settings.append_linger_ms = append_linger_ms);
        let active = quorum.active();
        Broker::start(11, &mut quorum);
        quorum.settle();
        let batches = quorum.nodes[&active].appended.len();
        let tokens = ["a", "b", "c"].map(|name| quorum.send(active, 7, topic(name, 1, 1)));
        quorum.settle();
        assert!(
            tokens.into_iter().all(|it| quorum.answered(it).is_some()),
            "no time has passed"
        );
        let counts = quorum.nodes[&active].appended[batches..]
            .iter()
            .map(|it| it.count());
        assert_eq!(Vec::from_iter(counts), expected);
    }
}

/// Returns a quorum whose new leader cannot commit, because its disk stalls, and that leader.
fn elected_but_not_active() -> (Quorum, NodeId) {
    let mut quorum = Quorum::of(3);
    let old = quorum.active();
    Broker::start(11, &mut quorum);
    quorum.settle();
    quorum
        .nodes
        .values_mut()
        .for_each(|it| it.disk_stalls = true);
    quorum.kill(old);
    let leader = quorum.run_until("an election", |quorum| {
        let mut others = quorum.ids().into_iter().filter(|id| *id != old);
        others.find(|id| quorum.node(*id).raft().is_leader())
    });
    (quorum, leader)
}

#[test]
fn a_write_before_the_activation_shares_its_batch() {
    let (mut quorum, leader) = elected_but_not_active();
    let batches = quorum.nodes[&leader].appended.len();
    let token = quorum.send(leader, 7, topic("a", 1, 1));
    quorum.settle();
    quorum
        .nodes
        .values_mut()
        .for_each(|it| it.disk_stalls = false);
    assert_eq!(topic_errors(&quorum.answer(token)), [ErrorCode::NONE]);
    assert_eq!(quorum.nodes[&leader].appended.len(), batches + 1);
}

#[test]
fn a_write_is_refused_if_the_activation_takes_long() {
    let (mut quorum, leader) = elected_but_not_active();
    let token = quorum.send(leader, 7, topic("a", 1, 1));
    quorum.run_for(600);
    let response = quorum.answered(token).expect("a refusal");
    assert_eq!(topic_errors(&response), [ErrorCode::NOT_CONTROLLER]);
}
