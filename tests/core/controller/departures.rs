//! Brokers that die or stop, in a quorum of three. The golden scripts `dead_broker*.txt` have the cases for one
//! controller.

use kraftd::{
    metadata::brokers::{listeners::ProbeResult, processes::ConnectionEvent},
    protocol::{
        ErrorCode, NodeId, Uuid,
        api::Response,
        messages::broker_heartbeat::{BrokerHeartbeatRequest, BrokerHeartbeatResponse},
    },
    raft::Token,
};
use testing::{ask, requests::assign_dirs};

use crate::{
    broker::{Broker, create_topic},
    quorum::Quorum,
};

/// Returns three controllers and three brokers, whose listeners have answered all controllers. Early fencing is on.
fn cluster() -> (Quorum, [Broker; 3]) {
    let mut quorum = Quorum::with(3, |it| it.metadata.fence_dead_brokers = true);
    let brokers = [11, 12, 13].map(|id| Broker::start(id, &mut quorum));
    create_topic(&mut quorum, "t", 3, 3);
    for broker in &brokers {
        let address = ([127, 0, 0, 1], port(broker)).into();
        quorum
            .ports
            .insert(port(broker), ProbeResult::Answered(address));
        report(&mut quorum, broker, ConnectionEvent::Heartbeats);
    }
    quorum.run_for(100);
    (quorum, brokers)
}

fn port(broker: &Broker) -> u16 {
    broker.registration().listeners[0].port
}

fn report(quorum: &mut Quorum, broker: &Broker, event: ConnectionEvent) {
    let active = quorum.active();
    quorum.give(active, |controller, now| {
        controller.on_broker_connection(now, (broker.id, broker.epoch), event);
    });
}

fn is_fenced(quorum: &Quorum, controller: NodeId, broker: &Broker) -> bool {
    let brokers = &quorum.node(controller).stable_state().brokers;
    brokers.get(broker.id).expect("registered").fenced
}

#[test]
fn the_successor_fences_a_broker_that_died_with_the_active_controller() {
    let (mut quorum, [dead, second, third]) = cluster();
    let first = quorum.active();
    quorum.kill(first);
    let successor = quorum.active();
    // The kernel is still freeing its memory.
    quorum.ports.insert(port(&dead), ProbeResult::Nothing);
    quorum.run_for(300);
    quorum.ports.insert(port(&dead), ProbeResult::Refused);
    report(&mut quorum, &second, ConnectionEvent::Fetches);
    quorum.run_for(300);
    assert!(
        !is_fenced(&quorum, successor, &dead),
        "the fault may be this controller's"
    );
    report(&mut quorum, &third, ConnectionEvent::Fetches);
    quorum.run_for(50);
    let fenced = [&dead, &second, &third].map(|it| is_fenced(&quorum, successor, it));
    assert_eq!(fenced, [true, false, false]);
}

#[test]
fn a_standby_keeps_an_address_that_begins_to_refuse_during_a_slow_failover() {
    let (mut quorum, [dead, second, third]) = cluster();
    quorum.run_for(8_000);
    for broker in [&dead, &second, &third] {
        broker.unfence(&mut quorum);
    }
    // The standbys visit the address in this time.
    quorum.ports.insert(port(&dead), ProbeResult::Refused);
    quorum.run_for(3_000);
    let first = quorum.active();
    quorum.kill(first);
    for broker in [&second, &third] {
        report(&mut quorum, broker, ConnectionEvent::Fetches);
    }
    quorum.run_for(50);
    let successor = quorum.active();
    assert!(is_fenced(&quorum, successor, &dead));
}

#[test]
fn a_controller_without_a_majority_writes_no_early_fencing() {
    let (mut quorum, [broker, ..]) = cluster();
    let active = quorum.active();
    let others = quorum.ids().into_iter().filter(|id| *id != active);
    others.for_each(|id| quorum.node_mut(id).is_cut_off = true);
    quorum.run_for(1_600);
    quorum.ports.insert(port(&broker), ProbeResult::Refused);
    report(&mut quorum, &broker, ConnectionEvent::ClosedByPeer);
    quorum.run_for(200);
    assert!(
        quorum
            .node(active)
            .takes_for_dead((broker.id, broker.epoch))
    );
    let known = quorum
        .node(active)
        .known_brokers()
        .expect("it is still active");
    assert!(known.newest.is_active(broker.id));
}

fn ask_to_stop(quorum: &mut Quorum, broker: &Broker) -> Token {
    let heartbeat = BrokerHeartbeatRequest {
        want_shut_down: true,
        ..broker.heartbeat(quorum)
    };
    let active = quorum.active();
    quorum.send(active, 2, heartbeat)
}

/// Returns the response to a heartbeat, and how many milliseconds it took from now.
fn timed(quorum: &mut Quorum, token: Token) -> (BrokerHeartbeatResponse, u64) {
    let begun = quorum.now.time;
    match quorum.answer(token) {
        Response::BrokerHeartbeat(response) => (response, quorum.now.time.ms_since(begun)),
        other => panic!("{other:?}"),
    }
}

/// Returns a cluster in which the first broker has begun its controlled shutdown. The others fetched just before.
fn leaving() -> (Quorum, [Broker; 3]) {
    let (mut quorum, brokers) = cluster();
    brokers.iter().for_each(|it| it.fetch(&mut quorum));
    let token = ask_to_stop(&mut quorum, &brokers[0]);
    let (first, took_ms) = timed(&mut quorum, token);
    assert_eq!((first.should_shut_down, took_ms), (false, 0));
    (quorum, brokers)
}

#[test]
fn a_broker_may_stop_shortly_after_the_others_have_fetched_the_new_leaders() {
    let (mut quorum, [broker, second, third]) = leaving();
    let token = ask_to_stop(&mut quorum, &broker);
    second.fetch(&mut quorum);
    quorum.run_for(300);
    assert!(
        quorum.answered(token).is_none(),
        "the third does not know them"
    );
    third.fetch(&mut quorum);
    let (response, took_ms) = timed(&mut quorum, token);
    assert_eq!((response.should_shut_down, took_ms), (true, 100));
}

#[test]
fn a_heartbeat_waits_for_its_permission_for_half_an_interval_at_most() {
    let (mut quorum, [broker, second, third]) = leaving();
    let token = ask_to_stop(&mut quorum, &broker);
    second.fetch(&mut quorum);
    let (response, took_ms) = timed(&mut quorum, token);
    assert_eq!((response.should_shut_down, took_ms), (false, 1_000));
    // The third has stopped fetching. As in Kafka, heartbeats decide then.
    quorum.run_for(100);
    for (other, may_stop) in [(&second, false), (&third, true)] {
        other.unfence(&mut quorum);
        let token = ask_to_stop(&mut quorum, &broker);
        let (response, took_ms) = timed(&mut quorum, token);
        assert_eq!((response.should_shut_down, took_ms), (may_stop, 0));
    }
}

#[test]
fn a_waiting_heartbeat_is_refused_when_the_controller_hands_over() {
    let (mut quorum, [broker, ..]) = leaving();
    let (active, token) = (quorum.active(), ask_to_stop(&mut quorum, &broker));
    quorum.hand_over(active);
    assert_eq!(
        timed(&mut quorum, token).0.error_code,
        ErrorCode::NOT_CONTROLLER
    );
}

#[test]
fn the_waiting_heartbeat_of_a_dead_broker_does_not_unfence_it() {
    let (mut quorum, [broker, ..]) = cluster();
    let active = quorum.active();
    let late = broker.heartbeat(&mut quorum);
    quorum.ports.insert(port(&broker), ProbeResult::Refused);
    report(&mut quorum, &broker, ConnectionEvent::ClosedByPeer);
    quorum.run_for(10);
    assert!(is_fenced(&quorum, active, &broker));
    let token = quorum.send(active, 2, late);
    assert!(timed(&mut quorum, token).0.is_fenced);
}

#[test]
fn only_a_new_heartbeat_shows_that_a_process_has_outlived_its_connection() {
    let (mut quorum, mut broker, second_disk) = (Quorum::of(3), Broker::new(11), Uuid([9; 16]));
    let mut registration = broker.registration();
    registration.log_dirs.push(second_disk);
    broker.epoch = ask!(quorum, BrokerRegistration 4 registration).broker_epoch;
    broker.unfence(&mut quorum);
    create_topic(&mut quorum, "t", 1, 1);
    let active = quorum.active();
    let topics = &quorum.node(active).stable_state().topics;
    let topic_id = topics.id("t").expect("it was created");
    let offset = broker.heartbeat(&mut quorum).current_metadata_offset;
    report(&mut quorum, &broker, ConnectionEvent::ClosedByPeer);
    // The first contact is from a heartbeat that still waits. The connection has answered the second one itself.
    for (progress, expected) in [
        (None, ErrorCode::STALE_BROKER_EPOCH),
        (Some(offset), ErrorCode::NONE),
    ] {
        quorum.give(active, |controller, now| {
            controller.on_contact(broker.id, broker.epoch, now.time, progress);
        });
        let assignment = assign_dirs((broker.id.0, broker.epoch), second_disk, topic_id, 0);
        match quorum.call(0, assignment) {
            Response::AssignReplicasToDirs(response) => assert_eq!(response.error_code, expected),
            other => panic!("{other:?}"),
        }
    }
}
