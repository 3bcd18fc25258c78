//! A pre-vote that arrives late deposes a healthy leader of Java's controllers, too. The simulation relies on that when
//! it excuses such an election. The script `late_pre_vote.txt` has the same messages.

use kraftd::protocol::{
    Epoch,
    api::{Request, Response},
};

use super::{
    cluster::{Cluster, ELECTION_TIMEOUT, Kind, START_TIMEOUT, Settings, shared_turn},
    kafka::RELEASE,
    process::wait_for,
    requests,
};

/// The first version of Vote with pre-votes.
const VERSION: i16 = 2;
/// The test speaks for this voter. It has resigned, so it is one epoch ahead.
const FAR: i32 = 3;
/// The test speaks for this voter until it starts.
const NEAR: i32 = 2;

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn java_loses_its_leader_to_a_late_pre_vote() {
    let _turn = shared_turn();
    let mut cluster = Cluster::format_quickly(&Settings::new(Kind::Java(RELEASE), 3, 0));
    cluster.controllers[0].start();
    // The voter lets the far one open epoch 2, and still elects the near one in epoch 1.
    for (candidate, epoch, pre_vote) in [(NEAR, 0, true), (FAR, 1, true), (NEAR, 1, false)] {
        let request = requests::vote(&cluster.cluster_id, candidate, epoch, pre_vote);
        assert!(is_granted(&cluster, &request), "{request:?}");
    }

    // With its pre-vote, the far voter is a candidate. It cannot win, but its request ends the leader's epoch.
    cluster.controllers[1].start();
    let Epoch(epoch) = cluster.wait_for_leader(START_TIMEOUT).epoch;
    cluster.wait_until_caught_up(0);
    let request = requests::vote(&cluster.cluster_id, FAR, epoch + 1, false);
    assert!(!is_granted(&cluster, &request));
    wait_for("a leader of a later epoch", ELECTION_TIMEOUT, || {
        let later = cluster.leader().filter(|it| it.epoch > Epoch(epoch + 1));
        later.ok_or_else(|| cluster.controller_tails())
    });
}

/// Sends a Vote request to voter 1, as soon as it listens.
fn is_granted(cluster: &Cluster, request: &Request) -> bool {
    let response = wait_for("the answer of voter 1", START_TIMEOUT, || {
        let client = cluster.controllers[0].connect();
        let response = client.and_then(|mut it| it.exchange(VERSION, request));
        response.map_err(|error| error.to_string())
    });
    let Response::Vote(answer) = response else {
        panic!("answered with {response:?}");
    };
    let partition = &answer.topics[0].partitions[0];
    assert!(partition.error_code.is_ok(), "{partition:?}");
    partition.vote_granted
}
