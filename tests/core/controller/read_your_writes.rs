//! The response to a forwarded write waits until the forwarding broker has the commit.

use kraftd::{
    protocol::{
        ErrorCode,
        api::{ApiKey, Response},
        messages::create_topics::CreateTopicsResponse,
    },
    raft::Token,
};

use super::envelope::{envelope, inner};
use crate::{
    broker::{Broker, topic},
    quorum::Quorum,
};

/// Returns a quorum with two brokers that have just fetched.
fn cluster() -> (Quorum, [Broker; 2]) {
    let mut quorum = Quorum::of(3);
    let brokers = [11, 12].map(|id| Broker::start(id, &mut quorum));
    brokers.iter().for_each(|it| it.fetch(&mut quorum));
    (quorum, brokers)
}

/// Forwards a CreateTopics request from `broker`, and runs until the topic is committed.
fn forward(quorum: &mut Quorum, broker: &Broker) -> Token {
    quorum.sender.client_id = Some(broker.id.to_string());
    let active = quorum.active();
    let token = quorum.send(active, 0, envelope(&topic("t", 1, 1).into(), 7));
    quorum.settle();
    token
}

/// The first Fetch learns of the commit, and the second shows that its response has arrived.
fn fetch_commit(quorum: &mut Quorum, broker: &Broker) {
    broker.fetch(quorum);
    broker.fetch(quorum);
}

/// Returns the milliseconds until the topic is confirmed.
fn wait_ms(quorum: &mut Quorum, token: Token) -> u64 {
    let start = quorum.now.time;
    let Response::Envelope(response) = quorum.answer(token) else {
        panic!("the response has no envelope");
    };
    let created: CreateTopicsResponse = inner(response, ApiKey::CREATE_TOPICS, 7);
    assert_eq!(created.topics[0].error_code, ErrorCode::NONE);
    quorum.now.time.ms_since(start)
}

#[test]
fn the_broker_gets_time_to_apply_what_it_has_fetched() {
    let (mut quorum, [broker, _]) = cluster();
    let token = forward(&mut quorum, &broker);
    quorum.run_for(10);
    fetch_commit(&mut quorum, &broker);
    assert_eq!(wait_ms(&mut quorum, token), 4);
}

#[test]
fn a_slow_broker_delays_the_response_only_up_to_a_limit() {
    let (mut quorum, [broker, other]) = cluster();
    let token = forward(&mut quorum, &broker);
    fetch_commit(&mut quorum, &other);
    assert_eq!(wait_ms(&mut quorum, token), 25);
}

#[test]
fn a_broker_that_has_stopped_fetching_delays_nothing() {
    let (mut quorum, [broker, _]) = cluster();
    quorum.run_for(5_000);
    let token = forward(&mut quorum, &broker);
    assert_eq!(wait_ms(&mut quorum, token), 0);
}

#[test]
fn a_controller_that_hands_over_confirms_what_is_committed() {
    let (mut quorum, [broker, _]) = cluster();
    let token = forward(&mut quorum, &broker);
    let active = quorum.active();
    quorum.hand_over(active);
    assert!(wait_ms(&mut quorum, token) < 25);
}
