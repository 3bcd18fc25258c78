//! The cost of each request and each command in a large cluster, and in one of ten times the size. Both are measured
//! healthy, and with a rack down. A request names at most 100 items at either size, so most should cost the same.

use std::{
    ops::Range,
    time::{Duration, Instant},
};

use kraftd::{
    controller::apis::served_versions,
    metadata::topics::TopicIdPartition,
    protocol::{
        NodeId,
        api::Request,
        messages::{api_versions::ApiVersionsRequest, describe_cluster::DescribeClusterRequest},
    },
};
use testing::requests::*;
use tokio::time::sleep;

use crate::{
    REST, SMALL, Shape, block_on,
    fleet::{FIRST_BROKER, Fleet, topic_name},
    large_requests,
    support::{Kind, peak_resident_kib, process},
    usage,
    world::World,
};

const USUAL_TOPICS: usize = 20_000;
const ACLS_PER_TOPIC: usize = 5;
/// The topics, users or ACLs that a request names.
const ITEMS: usize = 100;
/// Each command with the exit codes that are no failure.
const COMMANDS: [(&str, &[i32]); 12] = [
    ("status", &[0]),
    ("broker list", &[0]),
    ("broker can-stop 100", &[0, 1]),
    ("partition list", &[0]),
    ("partition list --under-replicated", &[0]),
    ("partition elect", &[0]),
    ("history --topic team-1.topic-1", &[0]),
    ("backup backup", &[0]),
    ("dump", &[0]),
    ("check", &[0]),
    ("broker drain 100", &[0, 1]),
    ("rebalance", &[0, 1]),
];

struct Cost {
    name: String,
    time: Duration,
    /// For a request, the longest stall of the controller in ms. For a command or a start, the peak memory in MB.
    other: f64,
}

pub fn print() {
    let [usual, tenfold] = [USUAL_TOPICS, 10 * USUAL_TOPICS].map(|topics| {
        let acls = ACLS_PER_TOPIC * topics;
        block_on(measure(Shape {
            topics,
            acls,
            ..SMALL
        }))
    });
    for (state, (usual, tenfold)) in ["healthy", "a rack is down"]
        .iter()
        .zip(usual.iter().zip(&tenfold))
    {
        println!(
            "\n{state:<46}{:>18}{:>8}{:>22}{:>8}",
            "ms: usual, tenfold", "ratio", "stall in ms, or MB", "ratio"
        );
        for (usual, tenfold) in usual.iter().zip(tenfold) {
            let [before, after] = [usual, tenfold].map(|it| it.time.as_secs_f64() * 1e3);
            println!(
                "{:<46}{before:>9.1}{after:>9.1}{:>8.1}{:>13.1}{:>9.1}{:>8.1}",
                usual.name,
                after / before,
                usual.other,
                tenfold.other,
                tenfold.other / usual.other
            );
        }
    }
}

async fn measure(shape: Shape) -> [Vec<Cost>; 2] {
    eprintln!("kraftd: {shape:?}");
    let mut fleet = Fleet::start(Kind::Kraftd, shape).await;
    let healthy = costs(&mut fleet, 0..ITEMS).await;
    fleet.kill_brokers(&shape.rack());
    fleet.wait_until_fenced(&shape.rack()).await;
    [healthy, costs(&mut fleet, ITEMS + 1..2 * ITEMS + 1).await]
}

/// The requests change and finally delete these topics.
async fn costs(fleet: &mut Fleet, topics: Range<usize>) -> Vec<Cost> {
    // The controllers finish their snapshots.
    sleep(REST / 2).await;
    let (world, mut costs) = (fleet.world.clone(), Vec::new());
    let leader = world.voters[&world.leader.get()];
    for (words, codes) in COMMANDS {
        let mut command = process::new_command(testing::kraftd());
        command
            .args(words.split(' '))
            .current_dir(fleet.cluster.folder());
        command
            .arg("--bootstrap-controller")
            .arg(leader.to_string());
        let (peak_kib, time, status) = usage::of_command(command).await;
        assert!(
            status.code().is_some_and(|it| codes.contains(&it)),
            "{words}: {status}"
        );
        costs.push(Cost::of_process(format!("kraftd {words}"), time, peak_kib));
    }

    let standby = world.voter_after(world.leader.get());
    fleet.controller(standby).kill();
    let began = Instant::now();
    fleet.start_controller(standby).await;
    let peak_kib = peak_resident_kib(fleet.pid(standby)).expect("it runs");
    costs.push(Cost::of_process(
        "the start of a standby".to_owned(),
        began.elapsed(),
        peak_kib,
    ));
    sleep(REST / 2).await;

    let mut link = world.link("admin".to_owned(), Duration::from_secs(60));
    let small = small_requests(&world, topics.start);
    for (name, request) in small.into_iter().chain(large_requests::all(topics)) {
        sleep(Duration::from_millis(200)).await;
        let version = *served_versions(request.api_key()).expect("an API").end();
        let mut time = Duration::ZERO;
        let stall = usage::longest_stall(leader, async {
            let began = Instant::now();
            let response = link.call(leader, version, &request).await;
            time = began.elapsed();
            response.expect("a response");
        });
        let other = stall.await.as_secs_f64() * 1e3;
        let name = name.to_owned();
        costs.push(Cost { name, time, other });
    }
    costs
}

impl Cost {
    fn of_process(name: String, time: Duration, peak_kib: u64) -> Cost {
        let other = peak_kib as f64 * 1024.0 / 1e6;
        Cost { name, time, other }
    }
}

/// Returns the requests of brokers, and those that name no items. Some concern the topic with this number.
fn small_requests(world: &World, topic: usize) -> Vec<(&'static str, Request)> {
    let state = world.state.borrow();
    let session = |id: NodeId| (id.0, state.brokers.get(id).expect("a broker").epoch);
    let topic_id = state.topics.id(&topic_name(topic)).expect("a topic");
    let key = TopicIdPartition {
        topic_id,
        partition_id: 0,
    };
    let partition = state.topics.partition(key).expect("a partition");
    let sender = session(partition.leader.expect("a leader"));
    let shrink = Isr {
        sender,
        topic_id,
        partition: 0,
        leader_epoch: partition.leader_epoch.0,
        partition_epoch: partition.partition_epoch,
        isr: vec![sender],
        recovery_state: 0,
    };
    let new_broker = FIRST_BROKER - 2;
    let software = ApiVersionsRequest {
        client_software_name: "bench".to_owned(),
        client_software_version: "1".to_owned(),
        ..Default::default()
    };
    let cluster = DescribeClusterRequest {
        endpoint_type: 2,
        ..Default::default()
    };
    let upgrade = update_features(&[("group.version", 1, 1)], true);
    vec![
        ("ApiVersions", software.into()),
        ("DescribeCluster", cluster.into()),
        (
            "DescribeQuorum",
            kraftd::client::quorum::describe_request().into(),
        ),
        ("UpdateFeatures, forwarded", envelope(1, &upgrade).into()),
        (
            "BrokerHeartbeat",
            heartbeat(sender, world.end.get().offset.0, false, false).into(),
        ),
        ("AllocateProducerIds", allocate(sender.0, sender.1)),
        ("AlterPartition", alter_partition(shrink)),
        (
            "AssignReplicasToDirs",
            assign_dirs(sender, directory(sender.0), topic_id, 0),
        ),
        (
            "BrokerRegistration",
            registration(&world.cluster_id, new_broker, 0).into(),
        ),
        ("UnregisterBroker", unregister(new_broker)),
    ]
}
