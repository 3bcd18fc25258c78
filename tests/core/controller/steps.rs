//! Changes of a broker's state that take several steps.

use kraftd::{
    metadata::topics::Mark,
    protocol::{
        ErrorCode, NodeId,
        api::{Request, Response},
        messages::{
            broker_heartbeat::{BrokerHeartbeatRequest, BrokerHeartbeatResponse},
            unregister_broker::UnregisterBrokerRequest,
        },
        records::MetadataRecord,
    },
    raft::Token,
};
use testing::requests::{SET, TOPIC, allocate, alter, assigned, create};

use crate::{
    broker::{Broker, create_topic, topic, topic_errors},
    quorum::Quorum,
};

const PARTITIONS_OF_A_TOPIC: i32 = 70;
const PARTITIONS: usize = 2 * PARTITIONS_OF_A_TOPIC as usize;

/// Returns three controllers, and the first of two brokers. Both have a replica of every partition.
fn cluster(partitions_per_step: usize) -> (Quorum, Broker) {
    let mut quorum = Quorum::with(3, |settings| {
        settings.metadata.partitions_per_step = partitions_per_step;
    });
    let first = Broker::start(11, &mut quorum);
    Broker::start(12, &mut quorum);
    for name in ["a", "b"] {
        let created = create_topic(&mut quorum, name, PARTITIONS_OF_A_TOPIC, 2);
        assert_eq!(created.error_code, ErrorCode::NONE);
    }
    (quorum, first)
}

fn ask_for_fencing(quorum: &mut Quorum, broker: &Broker) -> Token {
    let heartbeat = BrokerHeartbeatRequest {
        want_fence: true,
        ..broker.heartbeat(quorum)
    };
    let active = quorum.active();
    quorum.send(active, 2, heartbeat)
}

fn heartbeat_response(quorum: &mut Quorum, token: Token) -> BrokerHeartbeatResponse {
    match quorum.answer(token) {
        Response::BrokerHeartbeat(response) => response,
        other => panic!("{other:?}"),
    }
}

/// Returns the number of ISRs that the broker is in, according to the committed records of a controller.
fn isr_count(quorum: &Quorum, controller: NodeId, broker: &Broker) -> usize {
    let topics = &quorum.node(controller).stable_state().topics;
    topics.with(Mark::InIsr(broker.id)).count()
}

#[test]
fn the_records_do_not_depend_on_the_size_of_the_steps() {
    let records = |partitions_per_step: usize| -> Vec<MetadataRecord> {
        let (mut quorum, first) = cluster(partitions_per_step);
        let active = quorum.active();
        let before = quorum.records(active).len();
        let leave = BrokerHeartbeatRequest {
            want_shut_down: true,
            ..first.heartbeat(&mut quorum)
        };
        let token = quorum.send(active, 2, leave);
        assert!(!heartbeat_response(&mut quorum, token).should_shut_down);
        assert_eq!(isr_count(&quorum, active, &first), 0);
        // Both sessions time out, and the second broker comes back.
        quorum.run_for(20_000);
        let mut second = Broker::new(12);
        let brokers = &quorum.node(active).stable_state().brokers;
        second.epoch = brokers.get(second.id).expect("registered").epoch;
        second.unfence(&mut quorum);
        let records = quorum.records(active).into_iter().skip(before);
        let records = records.map(|(_, record)| record);
        records.filter(|it| it.name() != "NoOp").collect()
    };
    let in_one_step = records(PARTITIONS);
    assert_eq!(in_one_step.len(), 3 * PARTITIONS + 4);
    for partitions_per_step in [1, 7, 64, 70, PARTITIONS - 1] {
        assert_eq!(records(partitions_per_step), in_one_step);
    }
}

#[test]
fn a_failed_disk_a_registration_and_a_removal_take_steps() {
    type Ask = fn(&mut Quorum, &Broker) -> (i16, Request);
    let failed_disk: Ask = |quorum, broker| {
        let mut heartbeat = broker.heartbeat(quorum);
        heartbeat.offline_log_dirs = vec![broker.directory_id()];
        (2, heartbeat.into())
    };
    let registration: Ask = |quorum, broker| {
        // Its session times out before the controller looks at the sessions again.
        quorum.run_for(500);
        broker.unfence(quorum);
        quorum.run_for(9_000);
        let mut request = broker.registration();
        request.incarnation_id.0[0] += 1;
        (4, request.into())
    };
    let removal: Ask = |_, broker| {
        let broker_id = broker.id;
        (
            0,
            UnregisterBrokerRequest {
                broker_id,
                ..Default::default()
            }
            .into(),
        )
    };
    for ask in [failed_disk, registration, removal] {
        let records = |partitions_per_step: usize| -> Vec<MetadataRecord> {
            let (mut quorum, broker) = cluster(partitions_per_step);
            let (active, (version, request)) = (quorum.active(), ask(&mut quorum, &broker));
            assert_eq!(isr_count(&quorum, active, &broker), PARTITIONS);
            let before = quorum.records(active).len();
            let token = quorum.send(active, version, request);
            let has_more_steps = quorum.node(active).is_between_steps();
            assert_eq!(has_more_steps, partitions_per_step < PARTITIONS);
            quorum.answer(token);
            assert_eq!(isr_count(&quorum, active, &broker), 0);
            let records = quorum.records(active).into_iter().skip(before);
            let mut records: Vec<_> = records.map(|(_, record)| record).collect();
            // The registration changes last. A new broker epoch depends on the NoOp records before it.
            assert_ne!(records.pop().expect("a record").name(), "PartitionChange");
            records
        };
        assert_eq!(records(7), records(10 * PARTITIONS));
    }
}

#[test]
fn the_first_steps_are_committed_before_the_last_is_written() {
    let (mut quorum, broker) = cluster(5);
    let active = quorum.active();
    let token = ask_for_fencing(&mut quorum, &broker);
    quorum.run_until("a step is committed", |quorum| {
        (isr_count(quorum, active, &broker) < PARTITIONS).then_some(())
    });
    assert!(quorum.node(active).is_between_steps());
    assert!(quorum.answered(token).is_none());
    assert!(heartbeat_response(&mut quorum, token).is_fenced);
    assert_eq!(isr_count(&quorum, active, &broker), 0);
}

#[test]
fn a_write_waits_for_the_last_step() {
    let (mut quorum, broker) = cluster(5);
    let active = quorum.active();
    ask_for_fencing(&mut quorum, &broker);
    let token = quorum.send(active, 7, topic("late", 4, 2));
    assert_eq!(topic_errors(&quorum.answer(token)), [ErrorCode::NONE]);
    assert_eq!(isr_count(&quorum, active, &broker), 0);
}

#[test]
fn the_next_controller_finishes_an_interrupted_fencing() {
    let (mut quorum, broker) = cluster(5);
    let first = quorum.active();
    ask_for_fencing(&mut quorum, &broker);
    quorum.run_until("a step is committed", |quorum| {
        (isr_count(quorum, first, &broker) < PARTITIONS).then_some(())
    });
    quorum.kill(first);
    let second = quorum.active();
    assert!((1..PARTITIONS).contains(&isr_count(&quorum, second, &broker)));
    let token = ask_for_fencing(&mut quorum, &broker);
    assert!(heartbeat_response(&mut quorum, token).is_fenced);
    assert_eq!(isr_count(&quorum, second, &broker), 0);
}

#[test]
fn a_controller_that_hands_over_between_steps_answers_every_request() {
    let (mut quorum, broker) = cluster(5);
    let active = quorum.active();
    let fencing = ask_for_fencing(&mut quorum, &broker);
    let waiting = quorum.send(active, 7, topic("late", 4, 2));
    quorum.hand_over(active);
    let refused = heartbeat_response(&mut quorum, fencing);
    assert_eq!(refused.error_code, ErrorCode::NOT_CONTROLLER);
    let refused = topic_errors(&quorum.answer(waiting));
    assert_eq!(refused, [ErrorCode::NOT_CONTROLLER]);
}

#[test]
fn a_long_fencing_does_not_renew_the_session_of_another_dead_broker() {
    let (mut quorum, _) = cluster(5);
    let active = quorum.active();
    quorum.node_mut(active).step_ms = 200;
    let is_fenced = |quorum: &mut Quorum, id: i32| {
        let brokers = &quorum.node(active).stable_state().brokers;
        brokers.get(NodeId(id)).expect("registered").fenced
    };
    quorum.run_until("one is fenced", |quorum| {
        (is_fenced(quorum, 11) || is_fenced(quorum, 12)).then_some(())
    });
    let first_fenced_at = quorum.now.time;
    quorum.run_until("both are fenced", |quorum| {
        (is_fenced(quorum, 11) && is_fenced(quorum, 12)).then_some(())
    });
    let fencing_ms = 200 * PARTITIONS as u64 / 5;
    let took_ms = quorum.now.time.ms_since(first_fenced_at);
    assert!(took_ms < fencing_ms + 1_000, "{took_ms} ms");
}

#[test]
fn the_steps_count_as_uncommitted_until_the_last_one_is_committed() {
    let (mut quorum, broker) = cluster(5);
    let active = quorum.active();
    ask_for_fencing(&mut quorum, &broker);
    quorum.run_until("all steps are committed", |quorum| {
        (!quorum.node(active).has_uncommitted_steps()).then_some(())
    });
    let brokers = &quorum.node(active).stable_state().brokers;
    assert!(brokers.get(broker.id).expect("registered").fenced);
}

#[test]
fn a_new_write_does_not_overtake_a_held_one() {
    let (mut quorum, broker) = cluster(5);
    let active = quorum.active();
    ask_for_fencing(&mut quorum, &broker);
    let held = quorum.send(active, 7, topic("late", 1, 1));
    quorum.run_until("the last step is written", |quorum| {
        (!quorum.node(active).is_between_steps()).then_some(())
    });
    let new = quorum.send(active, 7, topic("late", 1, 1));
    assert_eq!(topic_errors(&quorum.answer(held)), [ErrorCode::NONE]);
    let refused = topic_errors(&quorum.answer(new));
    assert_eq!(refused, [ErrorCode::TOPIC_ALREADY_EXISTS]);
}

#[test]
fn after_the_steps_brokers_do_not_wait_for_administrators() {
    let (mut quorum, broker) = cluster(7);
    let active = quorum.active();
    ask_for_fencing(&mut quorum, &broker);
    let created = quorum.send(active, 7, topic("c", 1, 1));
    quorum.send(active, 0, allocate(broker.id.0, broker.epoch));
    quorum.answer(created);
    let names = Vec::from_iter(quorum.records(active).iter().map(|(_, it)| it.name()));
    assert!(
        names.ends_with(&["ProducerIds", "Topic", "Partition"]),
        "{names:?}"
    );
}

/// The first run of the periodic task examines only partitions that cannot get a leader.
#[test]
fn periodic_elections_continue_where_they_have_stopped() {
    let mut quorum = Quorum::with(1, |settings| {
        settings.periodic.unclean_leader_election_interval_ms = 1_000
    });
    let [last, behind] = [11, 12].map(|id| Broker::start(id, &mut quorum));
    let other = Broker::start(13, &mut quorum);
    let mut replicas = vec![&[11, 13][..]; 2_500];
    replicas.push(&[11, 12]);
    let topic = assigned("t", &replicas);
    quorum.call(7, create(vec![topic], false));
    for broker in [&behind, &other, &last] {
        let token = ask_for_fencing(&mut quorum, broker);
        quorum.answer(token);
    }
    quorum.run_for(10_000);
    behind.unfence(&mut quorum);
    let active = quorum.active();
    let offline = |quorum: &Quorum| quorum.node(active).stable_state().topics.counts().offline;
    quorum.call(
        1,
        alter(
            (TOPIC, "t"),
            &[("unclean.leader.election.enable", SET, Some("true"))],
            false,
        ),
    );
    assert_eq!(offline(&quorum), 2_501);
    quorum.run_for(1_100);
    assert_eq!(offline(&quorum), 2_500);
}

#[test]
fn after_a_full_stop_an_unfencing_examines_only_the_partitions_of_its_broker() {
    let (mut quorum, _) = cluster(7);
    let [small, large] = [21, 22].map(|id| Broker::start(id, &mut quorum));
    let mut replicas = vec![&[22][..]; 1_001];
    replicas.push(&[21]);
    quorum.call(7, create(vec![assigned("t", &replicas)], false));
    for broker in [&small, &large] {
        let token = ask_for_fencing(&mut quorum, broker);
        quorum.answer(token);
    }
    let active = quorum.active();
    let heartbeat = small.heartbeat(&mut quorum);
    let token = quorum.send(active, 2, heartbeat);
    assert!(!quorum.node(active).is_between_steps());
    quorum.answer(token);
    assert_eq!(
        quorum.node(active).stable_state().topics.counts().offline,
        1_001
    );
}

#[test]
fn the_removal_of_a_broker_keeps_its_place_among_the_requests_of_brokers() {
    let (mut quorum, broker) = cluster(7);
    let (active, leaving) = (quorum.active(), Broker::start(21, &mut quorum));
    ask_for_fencing(&mut quorum, &broker);
    quorum.send(
        active,
        0,
        UnregisterBrokerRequest {
            broker_id: leaving.id,
            ..Default::default()
        },
    );
    let later = quorum.send(active, 0, allocate(broker.id.0, broker.epoch));
    quorum.answer(later);
    let names = Vec::from_iter(quorum.records(active).iter().map(|(_, it)| it.name()));
    assert!(
        names.ends_with(&["UnregisterBroker", "ProducerIds"]),
        "{names:?}"
    );
}
