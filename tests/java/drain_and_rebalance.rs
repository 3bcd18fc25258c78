//! Real brokers are maintained, filled and drained under traffic. With `--nocapture`, the test prints what an operator
//! sees.

use std::{collections::BTreeMap, fs, thread};

use kraftd::protocol::NodeId;
use testing::{metadata_world::throttles, repository};

use super::{
    cluster::{Cluster, Kind, Node, START_TIMEOUT, Settings, shared_turn},
    directories::change_kind,
    inspection_commands::run,
    kafka::{self, RELEASE},
    load::Load,
    process::{run_to_end, wait_for},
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
    let _turn = shared_turn();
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

    let sizes = format!(
        "--max-disk-use 100 --bootstrap-server {}",
        cluster.brokers[0].address()
    );
    says(&cluster, &format!("rebalance {sizes}"), "FREE");
    says(
        &cluster,
        &format!("rebalance --by size {sizes}"),
        "The plan copies",
    );
    // With this throttle, the moves outlast the controller.
    says(
        &cluster,
        &format!("rebalance --execute --no-wait --throttle 1kB {sizes}"),
        "has the request",
    );
    wait_for_moves(&cluster);
    says(&cluster, "status", "Rebalancing");
    let active = cluster.wait_for_leader(START_TIMEOUT).index;
    cluster.controllers[active].kill();
    says(
        &cluster,
        &format!("rebalance --execute --throttle 10MB --timeout 4m {sizes}"),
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

    // The log has the requests, the ledger and the throttles.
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

/// One broker in each rack has all partitions, whose sizes differ a hundredfold.
#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn six_brokers_in_three_racks_get_more_replicas_and_even_disks() {
    let _turn = shared_turn();
    let mut cluster = Cluster::format(&Settings::new(Kind::Kraftd, 1, 6));
    for (node, rack) in cluster.brokers.iter().zip("abcabc".chars()) {
        node.add_property(&format!(
            "broker.rack={rack}\noffsets.topic.replication.factor=1\nlog.segment.delete.delay.ms=0"
        ));
    }
    cluster.start_nodes();
    let topics = vec![
        requests::assigned("bulk", &[&[101, 102, 103][..]; 21]),
        requests::topic("orders", 6, 1),
    ];
    cluster.ask_leader(7, &requests::create(topics, false), |_| true);
    let mut fill = kafka::jvm(
        RELEASE,
        &[],
        &repository("tests/java/oracles/Fill.java").to_string_lossy(),
    );
    let messages = (0..=20).map(|it| format!("{:.0}", 10f64.powf(f64::from(it) / 10.0)));
    fill.args([&cluster.bootstrap_servers(), "bulk"])
        .args(messages);
    run_to_end("Fill", fill);
    let mut load = Load::start(&cluster, "orders", 500, 200);
    load.wait_until_consumed_more(200);

    let options = format!(
        "--execute --timeout 4m --max-disk-use 100 --bootstrap-server {}",
        cluster.brokers[0].address()
    );
    says(
        &cluster,
        &format!("rebalance --topic orders,__consumer_offsets --replication-factor 3 {options}"),
        "has 3 replicas",
    );
    says(
        &cluster,
        &format!("rebalance --by size {options}"),
        "The rebalance has ended",
    );
    for (topic, _, partition) in cluster.metadata().topics.by_name() {
        let has_rack = |rack| partition.isr.iter().any(|id| id.0 % 3 == rack);
        assert!((0..3).all(has_rack), "{topic}: {partition:?}");
    }
    let used = wait_for("even disks", START_TIMEOUT, || {
        let used = Vec::from_iter(cluster.brokers.iter().map(bytes_of_messages));
        let mean = used.iter().sum::<u64>() / 6;
        used.iter()
            .all(|it| it.abs_diff(mean) <= mean / 10)
            .then(|| used.clone())
            .ok_or(format!("{used:?}"))
    });
    // Each partition loses a broker, and the group goes on.
    cluster.brokers[0].kill();
    cluster.brokers[3].kill();
    load.wait_until_consumed_more(100);
    println!(
        "the disks have {used:?} bytes; {} messages were acknowledged, and all were read",
        load.finish()
    );
}

/// Adds up the log segments on a broker's disk, except those that it is deleting.
fn bytes_of_messages(node: &Node) -> u64 {
    let entries = |path| {
        fs::read_dir(path)
            .into_iter()
            .flatten()
            .flatten()
            .map(|it| it.path())
    };
    let folders =
        entries(node.metadata_folder().with_file_name("")).filter(|it| it.extension().is_none());
    let segments = folders
        .flat_map(entries)
        .filter(|it| it.extension().is_some_and(|it| it == "log"));
    segments
        .filter_map(|it| Some(it.metadata().ok()?.len()))
        .sum()
}
