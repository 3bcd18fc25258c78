//! A controller that gets more writes than it can commit: which requests fail, and which ones wait.

use kraftd::protocol::{
    ErrorCode, Offset, api::Response, messages::allocate_producer_ids::AllocateProducerIdsRequest,
    records::MetadataRecord,
};

use crate::{
    broker::{Broker, topic, topic_errors},
    quorum::{Quorum, ask},
};

#[test]
fn a_request_that_waited_too_long_gets_a_timeout_error() {
    let mut quorum = Quorum::of(1);
    let active = quorum.active();
    Broker::start(1, &mut quorum);
    let mut request = topic("late", 1, 1);
    request.timeout_ms = 1000;
    for (queued_for_ms, expected) in [
        (1001, ErrorCode::REQUEST_TIMED_OUT),
        (1000, ErrorCode::NONE),
    ] {
        quorum.queued_for_ms = queued_for_ms;
        let token = quorum.send(active, 7, request.clone());
        assert_eq!(topic_errors(&quorum.answer(token)), [expected]);
    }
}

#[test]
fn an_overloaded_controller_rejects_requests() {
    let mut quorum = Quorum::of(1);
    let active = quorum.active();
    let broker = Broker::start(1, &mut quorum);
    quorum.node_mut(active).disk_stalls = true;
    let first = quorum.send(active, 7, topic("first", 1, 1));
    // Only the controller answers a broker that has not read its own registration.
    let mut heartbeat = broker.heartbeat(&mut quorum);
    heartbeat.current_metadata_offset = Offset(0);
    for _ in 0..10_000 {
        quorum.send(active, 2, heartbeat.clone());
    }
    let token = quorum.send(active, 2, heartbeat.clone());
    let Some(Response::BrokerHeartbeat(answer)) = quorum.answered(token) else {
        panic!("one too many is not made to wait")
    };
    assert_eq!(answer.error_code, ErrorCode::REQUEST_TIMED_OUT);
    assert_eq!(quorum.answered(first), None);

    quorum.node_mut(active).disk_stalls = false;
    assert_eq!(topic_errors(&quorum.answer(first)), [ErrorCode::NONE]);
    let answer = ask!(quorum, BrokerHeartbeat 2 heartbeat);
    assert_eq!(answer.error_code, ErrorCode::NONE);
}

/// Without a pause, the writes are appended. After one, they are held.
#[test]
fn administrators_do_not_crowd_out_brokers() {
    for pause_ms in [0, 1_100] {
        let mut quorum = Quorum::of(1);
        let active = quorum.active();
        let broker = Broker::start(1, &mut quorum);
        quorum.node_mut(active).disk_stalls = true;
        quorum.send(active, 7, topic("again", 1, 1));
        quorum.run_for(pause_ms);
        let tokens =
            Vec::from_iter((0..=10_000).map(|_| quorum.send(active, 7, topic("again", 1, 1))));
        let refusal = quorum.answered(tokens[10_000]).expect("one too many");
        assert_eq!(topic_errors(&refusal), [ErrorCode::REQUEST_TIMED_OUT]);

        let token = quorum.send(active, 0, producer_ids(&broker));
        quorum.node_mut(active).disk_stalls = false;
        let answer = quorum.answer(token);
        assert!(
            matches!(&answer, Response::AllocateProducerIds(it) if it.error_code.is_ok()),
            "{answer:?}"
        );
    }
}

fn producer_ids(broker: &Broker) -> AllocateProducerIdsRequest {
    AllocateProducerIdsRequest {
        broker_id: broker.id,
        broker_epoch: broker.epoch,
        ..Default::default()
    }
}

/// Sends these requests to a controller whose disk stalls, each followed by a pause. A request creates a topic with
/// that name, or asks for producer ids if it has none. Returns the order in which the log gets them.
fn order_on_a_stalled_disk(requests: &[(Option<&str>, u64)]) -> Vec<String> {
    let mut quorum = Quorum::of(1);
    let active = quorum.active();
    let broker = Broker::start(1, &mut quorum);
    quorum.node_mut(active).disk_stalls = true;
    let mut tokens = Vec::new();
    for (name, pause_ms) in requests {
        tokens.push(match name {
            Some(name) => quorum.send(active, 7, topic(name, 1, 1)),
            None => quorum.send(active, 0, producer_ids(&broker)),
        });
        quorum.run_for(*pause_ms);
    }
    quorum.node_mut(active).disk_stalls = false;
    for token in tokens {
        quorum.answer(token);
    }
    let records = quorum.records(active).into_iter();
    let names = records.filter_map(|(_, record)| match record {
        MetadataRecord::Topic(topic) => Some(topic.name),
        MetadataRecord::ProducerIds(_) => Some("ids".to_owned()),
        _ => None,
    });
    names.collect()
}

#[test]
fn brokers_overtake_administrators_who_are_a_second_ahead_of_the_quorum() {
    let requests = [
        (Some("a"), 900),
        (Some("b"), 200),
        (Some("c"), 1),
        (Some("d"), 1),
        (None, 100),
    ];
    assert_eq!(
        order_on_a_stalled_disk(&requests),
        ["a", "b", "ids", "c", "d"]
    );
}

#[test]
fn a_slow_write_of_a_broker_holds_no_administrator() {
    let requests = [(None, 1_100), (Some("a"), 1), (None, 100)];
    assert_eq!(order_on_a_stalled_disk(&requests), ["ids", "a", "ids"]);
}
