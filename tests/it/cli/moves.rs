//! The commands that maintain, drain and rebalance brokers. The test plays the brokers.

use std::{process::Output, thread};

use kraftd::protocol::{NodeId, messages::alter_partition::*};
use serde_json::json;
use testing::{
    cluster::{Cluster, ELECTION_TIMEOUT},
    metadata_world::throttles,
    requests,
};

use super::{
    home::{text, wait_until},
    inspect::{create, fields, remote, send, start},
};

#[track_caller]
pub fn says(output: &Output, code: i32, words: &str) {
    let said = text(&output.stdout) + &text(&output.stderr);
    assert!(
        output.status.code() == Some(code) && said.contains(words),
        "{:?}: {said}",
        output.status
    );
}

fn counts(cluster: &Cluster) -> serde_json::Value {
    fields(
        &remote(cluster, "broker list --json"),
        "brokers",
        &["mode", "replicas", "leaders"],
    )
}

/// Lets the new replicas of all moves catch up.
pub fn catch_up(cluster: &Cluster) {
    // A new controller ends some reassignments only when it knows how far the leader has read.
    let brokers = cluster.metadata().brokers;
    let active = brokers.iter().filter(|(_, it)| it.is_active());
    for broker in active.map(|(id, it)| (id.0, it.epoch)) {
        send(
            cluster,
            1,
            &requests::heartbeat(broker, i64::MAX, false, false).into(),
        );
    }
    let state = cluster.metadata();
    for (key, partition) in state.topics.each(state.topics.reassigning()) {
        let leader = partition.leader.expect("a leader");
        let request = AlterPartitionRequest {
            broker_id: leader,
            broker_epoch: brokers.get(leader).expect("a broker").epoch,
            topics: vec![RequestTopicData {
                topic_id: key.topic_id,
                partitions: vec![RequestPartitionData {
                    partition_index: key.partition_id,
                    leader_epoch: partition.leader_epoch,
                    partition_epoch: partition.partition_epoch,
                    new_isr: partition
                        .replicas
                        .iter()
                        .copied()
                        .filter(|id| brokers.is_active(*id))
                        .collect(),
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        };
        send(cluster, 2, &request.into());
    }
}

/// Runs a command that waits for moves, and plays the brokers meanwhile.
pub fn with_brokers(cluster: &Cluster, words: &str) -> Output {
    thread::scope(|scope| {
        let command = scope.spawn(|| remote(cluster, &format!("{words} --timeout 60s")));
        while !command.is_finished() {
            catch_up(cluster);
            thread::sleep(std::time::Duration::from_millis(50));
        }
        command.join().expect("ends")
    })
}

#[test]
fn a_broker_in_maintenance_leads_only_what_no_other_can() {
    let (cluster, _) = start(1, &[]);
    create(&cluster, "orders", &[&[101, 102], &[101, 103]], "1");
    create(&cluster, "single", &[&[101]], "1");
    says(
        &remote(&cluster, "broker maintain 101"),
        0,
        "It still leads 1 partition",
    );
    assert_eq!(
        counts(&cluster),
        json!([["maintenance", 3, 1], [null, 1, 1], [null, 1, 1]])
    );
    says(
        &remote(&cluster, "status"),
        0,
        "active broker, in maintenance",
    );
    says(
        &remote(&cluster, "broker resume 101"),
        0,
        "leads 3 partitions",
    );
    says(
        &remote(&cluster, "history --broker 101"),
        0,
        "the maintenance of broker 101 ended",
    );
    says(
        &remote(&cluster, "broker maintain 7"),
        1,
        "There is no broker 7",
    );
}

#[test]
fn a_script_learns_when_a_rebalance_is_cancelled_or_would_leave_a_broker_out() {
    let (cluster, epochs) = start(1, &[]);
    create(&cluster, "orders", &[&[101][..]; 6], "1");
    create(&cluster, "strict", &[&[101][..]; 3], "2");
    let _fetching = cluster.keep_fetching(&[101, 102, 103]);
    says(
        &remote(&cluster, "rebalance"),
        0,
        "The replicas of strict stay",
    );
    says(
        &remote(&cluster, "broker drain 101"),
        1,
        "a move would stop producers",
    );
    thread::scope(|scope| {
        let waiting = scope.spawn(|| remote(&cluster, "rebalance --execute --timeout 60s"));
        wait_until("moves", || {
            cluster.metadata().topics.has_replica_on(NodeId(102))
        });
        // The move to broker 102 may end at any time, and then it has the only replica.
        says(
            &remote(&cluster, "broker can-stop 102"),
            1,
            "2 partitions would go offline",
        );
        says(&remote(&cluster, "rebalance --cancel"), 0, "is cancelled");
        says(&waiting.join().expect("ends"), 1, "was cancelled");
    });
    send(
        &cluster,
        1,
        &requests::heartbeat((103, epochs[2]), i64::MAX, true, false).into(),
    );
    says(
        &remote(&cluster, "rebalance --execute"),
        1,
        "Wait until broker 103 is active",
    );

    says(
        &remote(&cluster, "broker drain 102 --execute"),
        0,
        "No replica is left",
    );
    says(
        &remote(&cluster, "broker maintain 102"),
        0,
        "leads no partitions",
    );
    for _repeated in 0..2 {
        says(
            &remote(&cluster, "broker resume 102"),
            0,
            "is still drained",
        );
    }
}

#[test]
fn a_drain_is_planned_cancelled_and_finished_by_another_leader() {
    let (mut cluster, _) = start(3, &[]);
    create(&cluster, "orders", &[&[101, 102][..]; 12], "1");
    let before = counts(&cluster);
    says(
        &remote(&cluster, "broker drain 101"),
        0,
        "Nothing was changed",
    );
    says(
        &remote(&cluster, "broker drain 101,102 --execute"),
        1,
        "fewer brokers than replicas would remain",
    );
    let plan = remote(&cluster, "broker drain 101 --json");
    assert_eq!(
        fields(&plan, "brokers", &["replicas"])[2],
        json!([{"before": 0, "after": 12}])
    );
    assert_eq!(counts(&cluster), before);

    says(
        &remote(&cluster, "broker drain 101 --execute --timeout 1s"),
        1,
        "nothing is cancelled",
    );
    let under_way = "Draining broker 101: 0 of 12 moves done, 5 under way.";
    wait_until(under_way, || {
        text(&remote(&cluster, "status").stdout).contains(under_way)
    });
    says(
        &remote(&cluster, "rebalance"),
        1,
        "Broker 101 is being drained",
    );
    create(&cluster, "strict", &[&[101]], "2");
    says(
        &remote(
            &cluster,
            "broker drain 101 --execute --no-wait --throttle 5MB",
        ),
        0,
        "1 partition cannot be drained",
    );
    send(&cluster, 5, &requests::delete_by_name(&["strict"]));
    says(
        &remote(&cluster, "broker drain 101 --cancel"),
        0,
        "is cancelled",
    );
    assert_eq!(counts(&cluster), before);
    assert_eq!(throttles(&cluster.metadata()), [""; 0]);

    says(
        &remote(
            &cluster,
            "broker drain 101 --execute --no-wait --throttle 1MB",
        ),
        0,
        "The controller has the request",
    );
    wait_until("moves", || {
        cluster.metadata().topics.has_replica_on(NodeId(103))
    });
    cluster.controllers.iter_mut().for_each(|node| node.kill());
    cluster.controllers.iter_mut().for_each(|node| node.start());
    cluster.wait_for_leader(ELECTION_TIMEOUT);
    let drained = with_brokers(&cluster, "broker drain 101 --execute");
    says(&drained, 0, "The throttle is 1.00 MB/s");
    says(&drained, 0, "No replica is left on broker 101");
    assert_eq!(throttles(&cluster.metadata()), [""; 0]);

    says(
        &remote(&cluster, "rebalance --execute"),
        0,
        "Nothing to move: no allowed move",
    );
    says(
        &remote(&cluster, "broker drain 101 --cancel"),
        0,
        "is cancelled",
    );
    says(&remote(&cluster, "broker resume 101"), 0, "has no replicas");
    says(
        &with_brokers(&cluster, "rebalance --execute"),
        0,
        "The rebalance has ended",
    );
    let even = json!([{"before": 8, "after": 8}, {"before": 4, "after": 4}]);
    let plan = remote(&cluster, "rebalance --json");
    assert_eq!(
        fields(&plan, "brokers", &["replicas", "preferredLeaders"]),
        json!([even, even, even])
    );
}
