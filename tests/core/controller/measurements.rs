//! What controllers measure: the numbers behind the metrics.

use kraftd::{
    controller::Measurements,
    protocol::{ErrorCode, NodeId},
    raft::LeaderLossCause,
    server::http::health::readiness,
};

use crate::{
    broker::{Broker, create_topic},
    quorum::Quorum,
};

fn measure(quorum: &Quorum, id: NodeId) -> Measurements {
    quorum.node(id).measurements(quorum.now)
}

#[test]
fn every_controller_counts_topics_partitions_and_brokers() {
    let mut quorum = Quorum::of(3);
    let broker = Broker::start(11, &mut quorum);
    let created = create_topic(&mut quorum, "orders", 5, 1);
    assert_eq!(created.error_code, ErrorCode::NONE);
    quorum.run_for(1_000);
    let active = quorum.active();
    for id in quorum.ids() {
        let measured = measure(&quorum, id);
        let metadata = &measured.metadata;
        assert_eq!(
            (
                metadata.totals.topics,
                metadata.totals.partitions,
                metadata.totals.offline
            ),
            (1, 5, 0)
        );
        assert_eq!(metadata.brokers.len(), 1);
        let known = &metadata.brokers[0];
        assert_eq!((known.id, known.is_fenced), (broker.id, false));
        assert_eq!(known.heartbeat_ms_ago.is_some(), id == active);
        assert_eq!(measured.is_active, id == active);
        assert_eq!(measured.new_active_controllers, 1);
        assert_eq!(measured.caught_up_ms_ago, Some(0));
        assert_eq!(measured.disk_busy_ms, None);
        // Only the leader appends; the others fetch.
        assert_eq!(measured.appended.count > 0, id == active);
        assert_eq!(measured.commits.total.count > 0, id == active);
        assert_eq!(measured.fetched.count > 0, id != active);
    }
}

#[test]
fn elections_are_counted_with_their_cause() {
    let mut quorum = Quorum::of(3);
    let first = quorum.active();
    quorum.run_for(1_000);
    quorum.kill(first);
    let second = quorum.active();
    quorum.run_for(1_000);
    let measured = measure(&quorum, second);
    let newest = &measured.last_leaders[0];
    assert_eq!(newest.leader, second);
    assert_eq!(newest.cause, Some(LeaderLossCause::Disconnected));
    let held = |cause| {
        let mut held = measured.elections_held.iter();
        held.find(|(other, _)| *other == cause)
            .map(|(_, count)| *count)
    };
    assert_eq!(held(LeaderLossCause::Disconnected), Some(1));
    assert!(measured.election_us.count > 0);
}

/// A start replays the log. The elections in it are no news, and must not look like new ones.
#[test]
fn elections_replayed_at_a_restart_are_not_counted() {
    let mut quorum = Quorum::of(1);
    let id = quorum.active();
    Broker::start(11, &mut quorum);
    create_topic(&mut quorum, "orders", 1, 1);
    quorum.run_for(1_000);
    quorum.kill(id);
    quorum.start(id);
    quorum.active();
    quorum.run_for(1_000);
    let measured = measure(&quorum, id);
    assert_eq!(measured.metadata.totals.partitions, 1);
    let elections = measured.partition_elections;
    assert_eq!((elections.unclean, elections.eligible), (0, 0));
}

/// Runs until the voter is not ready, and returns the reason.
fn reason(quorum: &mut Quorum, id: NodeId, seconds: u64) -> String {
    assert_eq!(readiness(&measure(quorum, id)), Ok(()));
    quorum.node_mut(id).is_cut_off = true;
    quorum.run_for(1_000 * seconds);
    readiness(&measure(quorum, id))
        .expect_err("it is cut off")
        .to_string()
}

#[test]
fn a_voter_that_is_cut_off_is_not_ready() {
    let mut quorum = Quorum::of(3);
    let leader = quorum.active();
    quorum.run_for(1_000);
    let follower = quorum.ids().into_iter().find(|id| *id != leader);
    let follower = follower.expect("three voters");
    let told = reason(&mut quorum, follower, 3);
    assert!(told.contains("leader"), "{told}");
    quorum.node_mut(follower).is_cut_off = false;
    quorum.run_for(3_000);
    assert_eq!(readiness(&measure(&quorum, follower)), Ok(()));

    let leader = quorum.active();
    let told = reason(&mut quorum, leader, 4);
    assert!(told.contains("leader"), "{told}");
}

#[test]
fn the_duration_of_a_disk_stall_is_measured() {
    let mut quorum = Quorum::of(3);
    let leader = quorum.active();
    quorum.run_for(1_000);
    let follower = quorum.ids().into_iter().find(|id| *id != leader);
    let follower = follower.expect("three voters");
    quorum.node_mut(follower).disk_stalls = true;
    quorum.run_for(4_000);
    let busy_ms = measure(&quorum, follower).disk_busy_ms;
    assert!(busy_ms > Some(3_000), "{busy_ms:?}");
}

/// A voter may lag for a few seconds and stay ready. That must not make one ready that returns with an old log.
#[test]
fn a_voter_must_catch_up_again_after_it_has_lost_its_leader() {
    let mut quorum = Quorum::of(3);
    let leader = quorum.active();
    quorum.run_for(1_000);
    let followers = Vec::from_iter(quorum.ids().into_iter().filter(|id| *id != leader));
    assert_eq!(measure(&quorum, followers[0]).caught_up_ms_ago, Some(0));
    quorum.kill(followers[1]);
    quorum.kill(leader);
    quorum.run_for(1_000);
    assert_eq!(measure(&quorum, followers[0]).caught_up_ms_ago, None);
}
