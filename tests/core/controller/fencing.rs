//! Fencing of brokers that have stopped sending heartbeats.

use std::convert::Infallible;

use kraftd::{
    metadata::{Cx, LeaderState, Options, State, access::Access, brokers::fencing::fence_stale},
    protocol::{
        BrokerEpoch, NodeId, Offset,
        records::{MetadataRecord, RegisterBrokerRecord},
    },
    time::{Now, Time},
};
use rand_chacha::{ChaCha8Rng, rand_core::SeedableRng};

use crate::{
    broker::{Broker, run},
    metadata::support::Cluster,
    quorum::Quorum,
};

const BROKER: NodeId = NodeId(1);

/// Looks for sessions that have timed out. Returns the records, and whether to look again at once.
fn look(state: &State, leader: &mut LeaderState, time: Time) -> (Vec<MetadataRecord>, bool) {
    let now = Now {
        time,
        ..Default::default()
    };
    let mut cx = Cx {
        now,
        rng: &mut ChaCha8Rng::seed_from_u64(7),
        options: &Options::default(),
        leader,
        next_offset: Offset(100),
        api_version: 0,
        access: Access::Internal,
    };
    let mut outcome = fence_stale(state, &mut cx);
    let mut records = Vec::new();
    if let Some(transition) = &mut outcome.transition {
        let Ok(()) = transition.step::<Infallible>(cx.options, |record| {
            records.push(record.clone());
            Ok(())
        });
    }
    (records, outcome.response)
}

/// Returns a cluster with one unfenced broker, and a leader that is active since time 0.
fn with_one_broker() -> (Cluster, LeaderState) {
    let mut cluster = Cluster::at(30);
    cluster.replay([MetadataRecord::from(RegisterBrokerRecord {
        broker_id: BROKER,
        broker_epoch: BrokerEpoch(5),
        fenced: false,
        ..Default::default()
    })]);
    let leader = LeaderState::activate(&cluster.state, Time(0), Offset(0));
    (cluster, leader)
}

#[test]
fn a_check_after_a_long_pause_renews_the_sessions() {
    let (cluster, mut leader) = with_one_broker();
    let fences = [20_000, 24_000, 28_000, 29_000].map(|ms| {
        let (records, _) = look(&cluster.state, &mut leader, Time(0).plus_ms(ms));
        !records.is_empty()
    });
    assert_eq!(fences, [false, false, false, true]);
}

/// The controller may reject the records and try again later. So the session is not over until the broker is fenced
/// in the state.
#[test]
fn a_failed_fencing_is_retried() {
    let (mut cluster, mut leader) = with_one_broker();
    let half = Time(0).plus_ms(Options::default().session_timeout_ms / 2);
    let over = half.plus_ms(Options::default().session_timeout_ms / 2);
    assert_eq!(look(&cluster.state, &mut leader, half), (Vec::new(), false));

    let (refused, _) = look(&cluster.state, &mut leader, over);
    assert_eq!(refused.len(), 1, "{refused:?}");
    let (taken, again) = look(&cluster.state, &mut leader, over);
    assert_eq!((taken == refused, again), (true, true));

    cluster.replay(taken);
    assert!(cluster.state.brokers.get(BROKER).expect("there").fenced);
    assert_eq!(look(&cluster.state, &mut leader, over), (Vec::new(), false));
}

#[test]
fn a_leader_that_is_cut_off_fences_no_broker() {
    let mut quorum = Quorum::with(3, |it| it.metadata.session_timeout_ms = 1_500);
    let leader = quorum.active();
    Broker::start(11, &mut quorum);
    let before = quorum.records(leader).len();
    quorum.node_mut(leader).is_cut_off = true;
    quorum.run_for(2_500);
    assert!(quorum.node(leader).is_active());
    for (_, record) in &quorum.records(leader)[before..] {
        assert!(matches!(record, MetadataRecord::NoOp(_)), "{record:?}");
    }
}

/// Returns a quorum whose leader outlasts long stalls of its followers.
fn patient_quorum(size: i32) -> Quorum {
    Quorum::with(size, |it| it.fetch_timeout_ms = 10_000)
}

/// Keeps the followers from fetching for this long, while these brokers fetch. A follower fetches again only when it
/// has synced.
fn stall_followers(quorum: &mut Quorum, ms: u64, fetching: &[&Broker]) {
    let leader = quorum.active();
    let set = |quorum: &mut Quorum, stalls| {
        for id in quorum.ids().into_iter().filter(|id| *id != leader) {
            quorum.node_mut(id).disk_stalls = stalls;
        }
    };
    set(quorum, true);
    run(quorum, ms, fetching);
    set(quorum, false);
    assert_eq!(quorum.active(), leader, "a new leader renews every session");
}

/// Whether the leader has written a fencing, even if that is not committed.
fn is_fenced(quorum: &mut Quorum, broker: &Broker) -> bool {
    let leader = quorum.active();
    let brokers = quorum.node(leader).known_brokers().expect("it leads");
    !brokers.newest.is_active(broker.id)
}

#[test]
fn a_leader_without_a_majority_delays_a_fencing_but_renews_no_session() {
    let mut quorum = patient_quorum(3);
    let [silent, fetching] = [11, 12].map(|id| Broker::start(id, &mut quorum));
    quorum.run_for(3_000);
    stall_followers(&mut quorum, 8_000, &[&fetching]);
    assert!(!is_fenced(&mut quorum, &silent));
    quorum.run_for(500);
    assert!(is_fenced(&mut quorum, &silent));
}

#[test]
fn time_without_any_fetch_counts_against_no_session() {
    let mut quorum = patient_quorum(3);
    let [late, silent] = [11, 12].map(|id| Broker::start(id, &mut quorum));
    quorum.run_for(2_000);
    stall_followers(&mut quorum, 6_000, &[]);
    quorum.run_for(5_000);
    assert!(!is_fenced(&mut quorum, &late));
    late.unfence(&mut quorum);
    // The two seconds before the outage still count.
    quorum.run_for(3_200);
    assert!(is_fenced(&mut quorum, &silent) && !is_fenced(&mut quorum, &late));
}

#[test]
fn repeated_outages_do_not_keep_a_silent_broker_unfenced() {
    let mut quorum = patient_quorum(3);
    let silent = Broker::start(11, &mut quorum);
    for _ in 0..5 {
        stall_followers(&mut quorum, 2_500, &[]);
        quorum.run_for(2_000);
    }
    assert!(is_fenced(&mut quorum, &silent));
}

#[test]
fn a_leader_that_is_nearly_always_out_of_reach_fences_a_silent_broker() {
    let mut quorum = patient_quorum(3);
    let silent = Broker::start(11, &mut quorum);
    // These are 18 s, of which less than 4 s have fetches.
    for _ in 0..8 {
        stall_followers(&mut quorum, 2_000, &[]);
        quorum.run_for(250);
    }
    assert!(is_fenced(&mut quorum, &silent));
}

#[test]
fn the_only_voter_takes_no_dead_broker_for_an_outage() {
    let mut quorum = patient_quorum(1);
    let restarted = Broker::start(11, &mut quorum);
    quorum.run_for(6_000);
    // Its next process fetches before it registers.
    run(&mut quorum, 4_200, &[&restarted]);
    assert!(is_fenced(&mut quorum, &restarted));
}
