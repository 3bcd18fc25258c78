//! Real brokers are maintained, filled and drained under traffic. With `--nocapture`, the test prints what an operator sees.

use std::{collections::BTreeMap, thread};

use kraftd::protocol::NodeId;
use testing::metadata_world::throttles;

use super::{
    bad_night::run,
    cluster::{Cluster, Kind, START_TIMEOUT, Settings, turn},
    directories::change_kind,
    kafka::RELEASE,
    load::Load,
    process::wait_for,
    requests,
};

#[track_caller]
fn says(cluster: &Cluster, words: &str, expected: &str) {
    let (code, said) = run(cluster, words);
    assert!(
        code == Some(0) && said.contains(expected),
        "{words}: {code:?}"
    );
}

/// Checks that these brokers have all replicas and preferred leaders, evenly for each topic and in all.
fn assert_even(cluster: &Cluster, brokers: &[i32]) {
    let state = cluster.metadata();
    let mut counts: BTreeMap<(&str, &str), BTreeMap<NodeId, usize>> = BTreeMap::new();
    for (topic, _, partition) in state.topics.by_name() {
        for (kind, ids) in [
            ("replicas", partition.replicas),
            ("leaders", &partition.replicas[..1]),
        ] {
            for (id, scope) in ids.iter().flat_map(|id| [(id, topic), (id, "all")]) {
                let empty = || brokers.iter().map(|id| (NodeId(*id), 0)).collect();
                *counts
                    .entry((kind, scope))
                    .or_insert_with(empty)
                    .get_mut(id)
                    .expect("one of the brokers") += 1;
            }
        }
    }
    for (scope, counts) in counts {
        let [least, most] =
            [counts.values().min(), counts.values().max()].map(|it| it.expect("a broker"));
        assert!(most - least <= 1, "{scope:?}: {counts:?}");
    }
    assert_eq!(throttles(&state), [""; 0]);
}

fn wait_for_moves(cluster: &Cluster) {
    wait_for("moves under way", START_TIMEOUT, || {
        let progress = cluster.metadata().progress();
        progress.filter(|it| it.moving > 0).ok_or("none".to_owned())
    });
}

#[test]
fn three_brokers_grow_to_four_and_shrink_to_three() {
    let _turn = turn();
    let mut cluster = Cluster::format(&Settings::new(Kind::Kraftd, 3, 4));
    let fourth = cluster.brokers.pop().expect("four brokers");
    cluster.start_nodes();
    let orders = requests::configured(
        requests::topic("orders", 24, 3),
        &[("min.insync.replicas", Some("2"))],
    );
    cluster.ask_leader(
        7,
        &requests::create(vec![orders, requests::topic("quiet", 7, 2)], false),
        |_| true,
    );
    let mut load = Load::start(&cluster, "orders", 500, 200);
    load.wait_until_consumed_more(200);
    cluster.brokers.push(fourth);
    cluster.brokers[3].start();
    says(&cluster, "broker maintain 101", "leads no partitions");
    load.wait_until_consumed_more(100);
    says(&cluster, "broker resume 101", "is in service, and leads");
    cluster.brokers[3].wait_until_started(1);

    let sizes = format!("--bootstrap-server {}", cluster.brokers[0].address());
    says(&cluster, &format!("rebalance {sizes}"), "FREE");
    // With this throttle, the moves outlast the controller.
    says(
        &cluster,
        "rebalance --execute --no-wait --throttle 1kB",
        "has the request",
    );
    wait_for_moves(&cluster);
    says(&cluster, "status", "Rebalancing");
    let active = cluster.wait_for_leader(START_TIMEOUT).index;
    cluster.controllers[active].kill();
    says(
        &cluster,
        "rebalance --execute --throttle 10MB --timeout 4m",
        "The rebalance has ended",
    );
    assert_even(&cluster, &[101, 102, 103, 104]);
    cluster.controllers[active].start();

    says(
        &cluster,
        "broker drain 102 --execute --no-wait --throttle 1kB",
        "has the request",
    );
    wait_for_moves(&cluster);
    cluster.brokers[1].kill();
    says(
        &cluster,
        "broker drain 102 --execute --throttle 10MB --timeout 4m",
        "No replica is left",
    );
    assert_even(&cluster, &[101, 103, 104]);
    says(&cluster, "broker list", "drained");
    load.wait_until_consumed_more(100);
    println!(
        "{} messages were acknowledged, and all were read",
        load.finish()
    );

    // The log has the wishes, the ledger and the throttles.
    let before = cluster.metadata().topics.counts().partitions;
    cluster.controllers[2].kill();
    thread::scope(|scope| {
        for node in &mut cluster.controllers[..2] {
            scope.spawn(|| change_kind(node, Kind::Java(RELEASE)));
        }
    });
    cluster.wait_for_leader(START_TIMEOUT);
    cluster.write("after.the.export", "1");
    assert_eq!(cluster.metadata().topics.counts().partitions, before);
    let (code, said) = run(&cluster, "broker maintain 101");
    assert!(code == Some(1) && said.contains("is a Java controller"));
}
