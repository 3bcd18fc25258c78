//! Plans that are narrowed, saved, repeated, and stored by an earlier build. The test plays the brokers.

use std::fs;

use kraftd::{
    metadata::moves::{
        command::Command,
        plan::{
            Constraints, Goal,
            space::{Disk, Usage},
        },
    },
    plans::{Proposal, remarks},
    protocol::NodeId,
};
use serde_json::json;
use testing::{
    cluster::{Cluster, Kind, Settings},
    metadata_world::throttles,
    process::{new_command, run_to_end},
    repository, requests,
};

use super::{
    home::{text, wait_until},
    inspect::{create, fence, fields, remote, send, start},
    moves::{catch_up, says, with_brokers},
};

fn replicas(cluster: &Cluster) -> serde_json::Value {
    fields(
        &remote(cluster, "partition list --json"),
        "partitions",
        &["replicas"],
    )
}

fn finish_moves(cluster: &Cluster) {
    wait_until("the end of the moves", || {
        catch_up(cluster);
        !cluster.metadata().has_open_operator_requests()
    });
}

#[test]
fn a_saved_plan_runs_exactly_or_is_refused_with_the_reason() {
    let (cluster, _) = start(1, &[]);
    create(&cluster, "orders", &[&[101], &[101]], "1");
    says(
        &remote(&cluster, "broker drain 101 --to 103 --save plan"),
        0,
        "was not checked",
    );
    let address = cluster.controllers[0].address();
    says(
        &remote(&cluster, "broker drain 101 --throttle 1MB --save slow"),
        0,
        &format!("--plan slow --bootstrap-controller {address} --throttle 1000000 --execute"),
    );
    let path = cluster.folder().join("plan");
    let saved = fs::read_to_string(&path).expect("a plan");
    let refuses = |reason| {
        says(
            &remote(&cluster, "broker drain 101 --plan plan --execute --no-wait"),
            1,
            reason,
        )
    };
    for (old, new, reason) in [
        (&cluster.cluster_id[..], "x", "for another cluster"),
        ("\"drain\":[101]", "\"drain\":[102]", "for another command"),
        (
            "\"103\":null",
            "\"103\":\"a\"",
            "broker 103 is in another rack",
        ),
        ("[103]", "[103,103]", "invalid for orders-0"),
        (
            "[103]",
            "[7]",
            "broker 7, is drained, cordoned or not registered",
        ),
        (
            "\"from\":[101]",
            "\"from\":[101,102]",
            "its replicas have changed",
        ),
        ("\"partition\":1", "\"partition\":2", "no partition 2"),
        ("]}", "", "Cannot read the plan"),
    ] {
        fs::write(&path, saved.replace(old, new)).expect("writes");
        refuses(reason);
    }
    fs::write(&path, format!("\u{feff}{}", saved.replace('\n', "\r\n"))).expect("writes");
    create(&cluster, "later", &[&[101]], "1");
    refuses("it lacks a move for later-0");
    send(&cluster, 5, &requests::delete_by_name(&["later"]));
    for _ in 0..2 {
        says(
            &with_brokers(&cluster, "broker drain 101 --plan plan --execute"),
            0,
            "No replica is left",
        );
        assert_eq!(replicas(&cluster), json!([[[103]], [[103]]]));
    }
}

#[test]
fn only_the_operator_changes_targets_and_a_repeated_command_does_not() {
    let (cluster, epochs) = start(1, &[]);
    create(&cluster, "orders", &[&[101][..]; 7], "1");
    says(
        &remote(&cluster, "broker drain 101 --to 103 --execute --no-wait"),
        0,
        "has the request",
    );
    wait_until("moves", || {
        cluster.metadata().topics.has_replica_on(NodeId(103))
    });
    fence(&cluster, (103, epochs[2]));
    says(&remote(&cluster, "status"), 0, "Moves wait for broker 103");
    let plan = cluster.metadata().operator_requests().plan().cloned();
    says(
        &remote(&cluster, "broker drain 101 --to 101 --execute"),
        1,
        "cannot be a target",
    );
    let again = remote(&cluster, "broker drain 101 --execute --no-wait --json");
    assert_eq!(fields(&again, "moves", &["to"]), json!([[[103]], [[103]]]));
    says(
        &remote(&cluster, "broker resume 101"),
        0,
        "is still being drained",
    );
    assert_eq!(cluster.metadata().operator_requests().plan(), plan.as_ref());

    says(
        &with_brokers(&cluster, "broker drain 101 103 --execute"),
        0,
        "No replica is left",
    );
    assert_eq!(replicas(&cluster), json!(vec![[[102]]; 7]));
}

#[test]
fn topics_get_other_replicas_and_an_offline_partition_stops_nothing() {
    let (cluster, epochs) = start(1, &[]);
    create(&cluster, "orders", &[&[101]], "1");
    create(&cluster, "scratch", &[&[102]], "1");
    let factor =
        |count: usize| format!("rebalance --topic orders --replication-factor {count} --execute");
    says(
        &remote(&cluster, &factor(4)),
        1,
        "cannot get that replication factor",
    );
    says(
        &remote(&cluster, "rebalance --topic oders"),
        1,
        "There is no topic oders",
    );
    says(
        &remote(&cluster, "rebalance --by size"),
        1,
        "Add --bootstrap-server",
    );
    says(
        &remote(&cluster, &(factor(3) + " --no-wait")),
        0,
        "copies 2 replicas",
    );
    says(
        &remote(&cluster, &factor(2)),
        1,
        "Another plan is under way",
    );
    for count in [3, 3, 2] {
        says(
            &with_brokers(&cluster, &factor(count)),
            0,
            &format!("has {count} replicas"),
        );
    }
    says(
        &with_brokers(&cluster, "broker drain 103 --topic orders --execute"),
        0,
        "No replica of those topics",
    );
    assert_eq!(replicas(&cluster), json!([[[101, 102]], [[102]]]));

    fence(&cluster, (102, epochs[1]));
    let drained = with_brokers(&cluster, "broker drain 102 --execute");
    says(&drained, 1, "The plan skips 1 partition");
    says(&drained, 1, "broker 102 still has replicas");
    assert_eq!(replicas(&cluster), json!([[[101, 103]], [[102]]]));
    says(
        &remote(&cluster, "status"),
        0,
        "Broker 102 is not empty after its drain",
    );
    says(
        &remote(&cluster, "broker drain 102 --execute"),
        1,
        "still has replicas",
    );
    assert!(!text(&remote(&cluster, "history").stdout).contains("planned 0 moves"));
    let partial = "broker drain 102 103 --topic scratch --execute";
    says(&remote(&cluster, partial), 1, "1 partition did not move");
    says(&with_brokers(&cluster, &factor(1)), 0, "has 1 replica");
}

#[test]
fn a_second_drain_and_its_cancellation_keep_the_targets_of_the_first() {
    let (cluster, _) = start(1, &[]);
    (104..=108).for_each(|id| _ = cluster.fake_broker(id));
    create(&cluster, "orders", &[&[104, 105][..]; 4], "1");
    for words in [
        "maintain 106",
        "drain 104 --to 106 --execute",
        "drain 105 --to 107 --execute",
        "drain 105 --cancel",
        "resume 106",
    ] {
        says(
            &remote(&cluster, &format!("broker {words} --no-wait")),
            0,
            "",
        );
    }
    finish_moves(&cluster);
    let counts = fields(
        &remote(&cluster, "broker list --json"),
        "brokers",
        &["replicas"],
    );
    assert_eq!(counts, json!([[0], [0], [0], [0], [4], [4], [0], [0]]));
}

/// In both archives, five of twelve moves from broker 101 to broker 103 are under way. Format 5 has no stored plan. The
/// plan in format 6 leaves out the empty broker 104.
#[test]
fn a_stored_drain_goes_on_without_a_command() {
    for name in ["format-5-drain", "format-6"] {
        let settings = Settings::new(Kind::Kraftd, 1, 0).with("broker.session.timeout.ms=3600000");
        let mut cluster = Cluster::unformatted(&settings.with("kraftd.fence.dead.brokers=false"));
        let mut tar = new_command("tar");
        tar.args(["--no-same-owner", "-xzf"])
            .arg(repository(&format!("tests/it/log/stored/{name}.tar.gz")));
        tar.current_dir(cluster.controllers[0].properties().with_file_name(""));
        run_to_end("tar", tar);
        cluster.start_nodes();
        says(
            &remote(&cluster, "status"),
            0,
            "0 of 12 moves done, 5 under way",
        );
        finish_moves(&cluster);
        let counts = fields(
            &remote(&cluster, "broker list --json"),
            "brokers",
            &["mode", "replicas"],
        );
        assert_eq!(
            [&counts[0], &counts[2]],
            [&json!(["drained", 0]), &json!([null, 12])],
            "{name}"
        );
        assert_eq!(throttles(&cluster.metadata()), [""; 0]);
    }
}

#[test]
fn a_rebalance_misses_its_goal_if_a_broker_cannot_take_its_share() {
    let (cluster, epochs) = start(1, &[]);
    create(
        &cluster,
        "orders",
        &[[&[101][..]; 3], [&[102][..]; 3]].concat(),
        "1",
    );
    let state = cluster.metadata();
    let cause = |goal, (full, used): (i32, u64), targets: &[i32]| {
        let disk = |id| {
            let used_bytes = if id == full { used } else { 10 };
            (
                NodeId(id),
                vec![Disk {
                    total_bytes: 100,
                    used_bytes,
                    replicas: 3,
                }],
            )
        };
        let usage = Usage {
            sizes: state.topics.by_name().map(|(_, key, _)| (key, 5)).collect(),
            disks: [101, 102, 103].map(disk).into(),
            max_percent: 85,
        };
        let targets = targets.iter().copied().map(NodeId).collect();
        let constraints = Constraints {
            usage: Some(usage),
            ..Constraints::default()
        };
        let proposal = Proposal::make(
            &state,
            Command {
                targets,
                ..Command::of(goal)
            },
            constraints,
        );
        let shortfall = remarks::shortfall(&state, &proposal.expect("a plan"))?;
        Some(shortfall.lines().nth(1)?.split_once('.')?.0.to_owned())
    };
    let is_full = Some("No more replicas can go to broker 103".to_owned());
    assert_eq!(cause(Goal::Rebalance, (103, 99), &[]), is_full);
    assert_eq!(cause(Goal::Rebalance, (103, 99), &[103]), is_full);
    assert_eq!(
        cause(Goal::Rebalance, (103, 79), &[]).as_deref(),
        Some("The plan skips 1 partition for lack of space")
    );
    assert_eq!(cause(Goal::Rebalance, (103, 99), &[101, 102]), None);
    assert_eq!(cause(Goal::Rebalance, (101, 99), &[]), None);
    assert_eq!(cause(Goal::RebalanceBySize, (103, 99), &[]), None);

    fence(&cluster, (103, epochs[2]));
    says(
        &remote(&cluster, "rebalance"),
        1,
        "No more replicas can go to broker 103",
    );
    says(
        &remote(&cluster, "rebalance --to 101,102"),
        0,
        "Nothing to move",
    );
}
