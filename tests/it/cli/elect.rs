//! `kraftd partition elect` elects the broker that it shows, or nothing. tests/java/advice runs it with real brokers.

use kraftd::protocol::{
    BrokerEpoch, NodeId,
    messages::{
        alter_partition_reassignments::{
            AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
        },
        unregister_broker::UnregisterBrokerRequest,
    },
};
use testing::{cluster::Cluster, requests};

use super::{
    inspect::{create, fence, remote, send, start},
    moves::says,
};

/// Returns a cluster with a topic for each list of replicas. Broker 101 is fenced, and was the last in sync.
/// `meanwhile` runs before it is fenced.
fn after_a_loss(
    replicas: &[&[i32]],
    meanwhile: impl FnOnce(&Cluster),
) -> (Cluster, [BrokerEpoch; 3]) {
    let (cluster, epochs) = start(1, &[]);
    for (number, replicas) in replicas.iter().enumerate() {
        create(&cluster, &format!("topic{number}"), &[replicas], "1");
    }
    let others = [(102, epochs[1]), (103, epochs[2])];
    others.iter().for_each(|it| fence(&cluster, *it));
    for broker in others {
        send(
            &cluster,
            1,
            &requests::heartbeat(broker, i64::MAX, false, false).into(),
        );
    }
    meanwhile(&cluster);
    fence(&cluster, (101, epochs[0]));
    (cluster, epochs)
}

fn reassign_to_103(cluster: &Cluster) {
    let partition = ReassignablePartition {
        replicas: Some(vec![NodeId(101), NodeId(103)]),
        ..Default::default()
    };
    let topic = ReassignableTopic {
        name: "topic0".to_owned(),
        partitions: vec![partition],
        ..Default::default()
    };
    let request = AlterPartitionReassignmentsRequest {
        topics: vec![topic],
        ..Default::default()
    };
    send(cluster, 0, &request.into());
}

fn leaders(cluster: &Cluster) -> Vec<Option<i32>> {
    let state = cluster.metadata();
    state
        .topics
        .by_name()
        .map(|(.., it)| it.leader.map(|id| id.0))
        .collect()
}

#[track_caller]
fn elect(cluster: &Cluster, options: &str, code: i32, words: &str) {
    says(
        &remote(cluster, &format!("partition elect {options} --execute")),
        code,
        words,
    );
}

#[test]
fn no_partition_with_a_copy_is_skipped_in_silence() {
    let (cluster, _) = after_a_loss(&[&[101, 102, 103], &[101, 102], &[101]], |_| ());
    says(
        &remote(&cluster, "partition elect --lost 101 --leader 103"),
        0,
        "Nothing was changed",
    );
    assert_eq!(leaders(&cluster), [None; 3]);
    elect(&cluster, "--lost 102", 0, "No such partition");
    elect(
        &cluster,
        "--lost 101 --leader 103",
        1,
        "broker 103 has no copy",
    );
    assert_eq!(leaders(&cluster), [Some(103), None, None]);
    elect(&cluster, "--lost 101", 0, "no running broker has a copy");
    assert_eq!(leaders(&cluster), [Some(103), Some(102), None]);
}

#[test]
fn a_replica_that_was_added_in_the_outage_is_not_called_a_copy() {
    let (cluster, _) = after_a_loss(&[&[101]], |_| ());
    reassign_to_103(&cluster);
    let loss = "perhaps all messages of topic0-0";
    says(&remote(&cluster, "status --json"), 0, loss);
    let preview = remote(&cluster, "partition elect --lost 101");
    says(
        &preview,
        0,
        "103, which is still being added, and may be empty",
    );
}

#[test]
fn a_broker_in_maintenance_must_be_resumed_first() {
    let (cluster, _) = after_a_loss(&[&[101, 102, 103]], |_| ());
    says(&remote(&cluster, "broker maintain 102 --no-wait"), 0, "");
    elect(&cluster, "--lost 101 --leader 102", 1, "Resume it first");
    assert_eq!(leaders(&cluster), [None]);
}

#[test]
fn rivals_must_stop_if_the_order_cannot_decide() {
    let reassigned = after_a_loss(&[&[101, 102]], reassign_to_103);
    let unregistered = after_a_loss(&[&[101, 102, 103]], |_| ());
    let request = UnregisterBrokerRequest {
        broker_id: NodeId(101),
        ..Default::default()
    };
    send(&unregistered.0, 0, &request.into());
    for (cluster, epochs) in [reassigned, unregistered] {
        elect(
            &cluster,
            "--lost 101 --leader 103",
            1,
            "Stop broker 102 for the election",
        );
        fence(&cluster, (102, epochs[1]));
        elect(
            &cluster,
            "--lost 101 --leader 103",
            1,
            "broker 102 may have a copy",
        );
        elect(
            &cluster,
            "--lost 101,102 --leader 103",
            0,
            "1 partition got a leader",
        );
        assert_eq!(leaders(&cluster), [Some(103)]);
    }
}
