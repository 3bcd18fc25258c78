//! When a new active controller fences brokers that have not sent it a heartbeat yet.

use kraftd::{
    metadata::{
        Options,
        brokers::{listeners::ProbeResult, processes::ConnectionEvent},
    },
    protocol::ErrorCode,
};

use testing::ask;

use crate::{
    broker::{Broker, run},
    quorum::Quorum,
};

/// Returns a quorum with this session timeout, just after an election.
fn after_an_election(session_timeout_ms: u64) -> (Quorum, [Broker; 2]) {
    after_an_election_with(|it| it.session_timeout_ms = session_timeout_ms)
}

fn after_an_election_with(change: impl Fn(&mut Options)) -> (Quorum, [Broker; 2]) {
    let mut quorum = Quorum::with(3, |it| change(&mut it.metadata));
    let brokers = [11, 12].map(|id| Broker::start(id, &mut quorum));
    elect_another(&mut quorum);
    (quorum, brokers)
}

fn fence_early_within_3_s(options: &mut Options) {
    (options.fence_dead_brokers, options.session_timeout_ms) = (true, 3_000);
}

/// No process restarts, so each controller keeps its memory.
fn elect_another(quorum: &mut Quorum) {
    let old = quorum.active();
    quorum.node_mut(old).is_cut_off = true;
    quorum.active();
    quorum.node_mut(old).is_cut_off = false;
    quorum.run_until("the old leader follows", |it| {
        (!it.node(old).is_active()).then_some(())
    });
}

/// Tells the active controller about a connection of a broker.
fn report(quorum: &mut Quorum, broker: &Broker, event: ConnectionEvent) {
    let active = quorum.active();
    quorum.give(active, |controller, now| {
        let known = controller.stable_state().brokers.get(broker.id);
        let session = (broker.id, known.expect("a broker").epoch);
        controller.on_broker_connection(now, session, event);
    });
}

fn listen(quorum: &mut Quorum, port: u16) {
    let answer = ProbeResult::Answered(([127, 0, 0, 1], port).into());
    quorum.ports.insert(port, answer);
}

fn is_fenced(quorum: &mut Quorum, broker: &Broker) -> bool {
    let active = quorum.active();
    !quorum
        .node(active)
        .stable_state()
        .brokers
        .is_active(broker.id)
}

#[test]
fn a_short_session_leaves_time_to_find_the_new_controller() {
    let (mut quorum, [late, silent]) = after_an_election(3_000);
    quorum.run_for(6_500);
    assert!(!is_fenced(&mut quorum, &silent));
    run(&mut quorum, 2_500, &[&late]);
    assert!(is_fenced(&mut quorum, &silent) && !is_fenced(&mut quorum, &late));
    late.unfence(&mut quorum);
    run(&mut quorum, 3_500, &[&late]);
    assert!(is_fenced(&mut quorum, &late), "only heartbeats count now");
}

#[test]
fn fetches_count_only_for_ten_request_timeouts() {
    let (mut quorum, [fetching, silent]) = after_an_election(9_000);
    run(&mut quorum, 10_200, &[&fetching]);
    assert!(is_fenced(&mut quorum, &silent));
    run(&mut quorum, 16_000, &[&fetching]);
    assert!(!is_fenced(&mut quorum, &fetching));
    run(&mut quorum, 4_000, &[&fetching]);
    assert!(is_fenced(&mut quorum, &fetching));
}

#[test]
fn a_broker_that_answers_probes_may_search_for_longer() {
    let (mut quorum, [answering, silent]) = after_an_election(3_000);
    // It has an idle connection from an earlier search.
    report(&mut quorum, &answering, ConnectionEvent::Fetches);
    listen(&mut quorum, 9111);
    quorum.run_for(19_000);
    assert!(is_fenced(&mut quorum, &silent) && !is_fenced(&mut quorum, &answering));
    quorum.run_for(5_000);
    assert!(is_fenced(&mut quorum, &answering));
}

#[test]
fn the_answers_of_a_load_balancer_are_no_sign_of_life() {
    for direct in [ProbeResult::Refused, ProbeResult::Nothing] {
        let (mut quorum, mut broker) = (Quorum::with(3, |_| {}), Broker::new(11));
        let mut request = broker.registration();
        let mut balancer = request.listeners[0].clone();
        (balancer.name, balancer.port) = ("EXTERNAL".to_owned(), 443);
        request.listeners.push(balancer);
        broker.epoch = ask!(quorum, BrokerRegistration 4 request).broker_epoch;
        broker.unfence(&mut quorum);
        listen(&mut quorum, 9111);
        listen(&mut quorum, 443);
        quorum.run_for(500);
        quorum.ports.insert(9111, direct);
        elect_another(&mut quorum);
        quorum.run_for(10_200);
        assert!(is_fenced(&mut quorum, &broker), "{direct:?}");
    }
}

#[test]
fn the_answers_of_a_broker_count_although_it_once_seemed_dead() {
    let (mut quorum, [broker, _]) = after_an_election_with(fence_early_within_3_s);
    listen(&mut quorum, 9111);
    quorum.run_for(100);
    // With only two brokers, this proof fences none.
    quorum.ports.insert(9111, ProbeResult::Refused);
    quorum.run_for(100);
    listen(&mut quorum, 9111);
    quorum.run_for(15_000);
    assert!(!is_fenced(&mut quorum, &broker));
}

#[test]
fn a_proof_of_death_ends_a_first_session() {
    let mut quorum = Quorum::with(3, |it| fence_early_within_3_s(&mut it.metadata));
    let [dying, second, third] = [11, 12, 13].map(|id| Broker::start(id, &mut quorum));
    listen(&mut quorum, 9111);
    elect_another(&mut quorum);
    for _ in 0..4 {
        run(&mut quorum, 1_000, &[&second, &third]);
        for broker in [&second, &third] {
            report(&mut quorum, broker, ConnectionEvent::Heartbeats);
            broker.unfence(&mut quorum);
        }
    }
    assert!(!is_fenced(&mut quorum, &dying));
    quorum.ports.insert(9111, ProbeResult::Refused);
    quorum.run_for(100);
    assert!(is_fenced(&mut quorum, &dying));
}

#[test]
fn the_fetches_of_the_next_process_delay_nothing() {
    let (mut quorum, [mut early, mut late]) = after_an_election(3_000);
    early.incarnation_id.0[1] += 1;
    late.incarnation_id.0[1] += 1;
    run(&mut quorum, 500, &[&early, &late]);
    let refused = early.register(&mut quorum).error_code;
    assert_eq!(refused, ErrorCode::DUPLICATE_BROKER_REGISTRATION);
    run(&mut quorum, 3_000, &[&early, &late]);
    assert!(is_fenced(&mut quorum, &early));
    assert_eq!(late.register(&mut quorum).error_code, ErrorCode::NONE);
}

/// Each controller is active several times, and one of them never hears the second broker.
#[test]
fn a_broker_that_reaches_only_the_other_controllers_is_not_fenced() {
    let (mut quorum, [near, far]) = after_an_election(9_000);
    let (out_of_reach, mut epochs) = (quorum.active(), 0);
    while epochs < 5 {
        if quorum.active() == out_of_reach {
            epochs += 1;
        } else {
            far.unfence(&mut quorum);
        }
        run(&mut quorum, 3_500, &[&near]);
        assert!(!is_fenced(&mut quorum, &far));
        elect_another(&mut quorum);
    }
}
