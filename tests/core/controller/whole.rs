//! Whole controllers: one alone, three together, with one of them down, and with snapshots.

use kraftd::{
    controller::SnapshotOptions,
    protocol::{
        Epoch, ErrorCode, NodeId, Offset, OffsetAndEpoch,
        api::Response,
        features::MetadataVersion,
        messages::{
            allocate_producer_ids::AllocateProducerIdsRequest,
            api_versions::ApiVersionsRequest,
            delete_topics::{DeleteTopicState, DeleteTopicsRequest},
            describe_cluster::DescribeClusterRequest,
            describe_configs::{DescribeConfigsRequest, DescribeConfigsResource},
            describe_quorum::{DescribeQuorumRequest, RequestPartitionData, RequestTopicData},
            fetch::{FetchPartition, FetchRequest, FetchTopic},
            fetch_snapshot::{
                FetchSnapshotRequest, RequestPartitionSnapshot, RequestSnapshotId,
                RequestTopicSnapshot,
            },
            unregister_broker::UnregisterBrokerRequest,
        },
    },
};

use crate::{
    broker::{Broker, create_topic, topic, topic_errors},
    quorum::{CLUSTER_ID, Quorum, ask},
};

const TOPIC_TYPE: i8 = 2;

#[test]
fn a_single_controller_bootstraps_its_log() {
    let mut quorum = Quorum::of(1);
    let id = quorum.active();
    quorum.run_for(100);
    let records: Vec<_> = quorum
        .records(id)
        .into_iter()
        .map(|(_, record)| record.name())
        .collect();
    let levels = ["FeatureLevel"; 6];
    let expected: Vec<_> = ["BeginTransaction"]
        .into_iter()
        .chain(levels)
        .chain(["Config", "EndTransaction", "RegisterController"])
        .collect();
    assert_eq!(records, expected);
    let state = quorum.node(id).stable_state();
    assert_eq!(
        state.metadata_version(),
        Some(MetadataVersion::LATEST_PRODUCTION)
    );
    assert!(state.controllers.contains(id));
}

#[test]
fn brokers_and_topics_survive_a_restart_of_the_controller() {
    let mut quorum = Quorum::of(1);
    let first = Broker::start(1, &mut quorum);
    let second = Broker::start(2, &mut quorum);

    let created = create_topic(&mut quorum, "orders", 3, 2);
    assert_eq!(
        created.error_code,
        ErrorCode::NONE,
        "{:?}",
        created.error_message
    );
    assert_eq!((created.num_partitions, created.replication_factor), (3, 2));

    let active = quorum.active();
    let state = quorum.node(active).stable_state();
    let (_, partition) = state
        .topics
        .partitions(created.topic_id)
        .next()
        .expect("a partition");
    let leader = if partition.leader == Some(first.id) {
        &first
    } else {
        &second
    };
    let epochs = (partition.leader_epoch, partition.partition_epoch);
    let request = leader.alter_partition(created.topic_id, epochs, &[leader]);
    let altered = ask!(quorum, AlterPartition 3 request);
    assert_eq!(altered.error_code, ErrorCode::NONE);
    let partition = &altered.topics[0].partitions[0];
    assert_eq!(
        (partition.error_code, &partition.isr[..]),
        (ErrorCode::NONE, &[leader.id][..])
    );

    let mut next = 0;
    for _ in 0..3 {
        let request = AllocateProducerIdsRequest {
            broker_id: first.id,
            broker_epoch: first.epoch,
            ..Default::default()
        };
        let block = ask!(quorum, AllocateProducerIds 0 request);
        assert_eq!(
            (block.producer_id_start, block.producer_id_len),
            (next, 1000)
        );
        next += 1000;
    }

    // All of it is in the log, so a restart leads to the same state.
    let before = quorum.node(active).stable_state().clone();
    quorum.kill(active);
    quorum.start(active);
    quorum.active();
    let after = quorum.node(active).stable_state();
    assert_eq!(after.topics, before.topics);
    assert_eq!(after.brokers, before.brokers);
}

#[test]
fn writes_continue_after_the_active_controller_is_killed() {
    let mut quorum = Quorum::of(3);
    let first = quorum.active();
    Broker::start(11, &mut quorum);
    assert_eq!(
        create_topic(&mut quorum, "before", 1, 1).error_code,
        ErrorCode::NONE
    );

    let killed_at = quorum.now.time;
    quorum.kill(first);
    let second = quorum.active();
    assert_ne!(second, first);
    let without_leader = quorum.now.time.ms_since(killed_at);
    assert!(
        without_leader < 500,
        "{without_leader} ms without an active controller"
    );
    assert_eq!(
        create_topic(&mut quorum, "after", 1, 1).error_code,
        ErrorCode::NONE
    );

    quorum.start(first);
    quorum.run_for(3000);
    let ids = quorum.ids();
    let ends: Vec<_> = ids
        .iter()
        .map(|id| quorum.node(*id).raft().end_offset())
        .collect();
    assert!(ends.windows(2).all(|pair| pair[0] == pair[1]), "{ends:?}");
    for id in ids {
        let state = quorum.node(id).stable_state();
        assert!(
            state.topics.contains("before") && state.topics.contains("after"),
            "node {id}"
        );
        assert_eq!(
            state.controllers.iter().count(),
            3,
            "all are registered on node {id}"
        );
    }
}

#[test]
fn a_broker_that_stopped_gracefully_can_register_at_once() {
    let mut quorum = Quorum::of(3);
    let broker = Broker::start(11, &mut quorum);
    let mut heartbeat = broker.heartbeat(&mut quorum);
    heartbeat.want_shut_down = true;
    let answer = ask!(quorum, BrokerHeartbeat 2 heartbeat);
    assert!(answer.should_shut_down);

    let mut restarted = Broker::new(11);
    restarted.incarnation_id.0[0] = 1;
    let answer = restarted.register(&mut quorum);
    assert_eq!(answer.error_code, ErrorCode::NONE);
}

/// The broker sends its next heartbeat only after the answer, which waits for a commit.
#[test]
fn a_broker_is_not_fenced_while_commits_are_slow() {
    let mut quorum = Quorum::with(3, |settings| settings.metadata.session_timeout_ms = 500);
    let active = quorum.active();
    let mut broker = Broker::new(11);
    broker.register(&mut quorum);
    let stall = |quorum: &mut Quorum, stalls: bool| {
        for id in quorum.ids().into_iter().filter(|id| *id != active) {
            quorum.node_mut(id).disk_stalls = stalls;
        }
    };
    stall(&mut quorum, true);
    let heartbeat = broker.heartbeat(&mut quorum);
    let token = quorum.send(active, 2, heartbeat);
    quorum.run_for(1_500);
    assert!(quorum.answered(token).is_none(), "nothing is committed");
    stall(&mut quorum, false);
    let Response::BrokerHeartbeat(answer) = quorum.answer(token) else {
        panic!("wrong API")
    };
    assert!(!answer.is_fenced);
    quorum.run_for(100);
    let brokers = &quorum.node(active).stable_state().brokers;
    assert!(!brokers.get(broker.id).expect("registered").fenced);
}

#[test]
fn a_standby_serves_reads_and_rejects_writes() {
    let mut quorum = Quorum::of(3);
    let active = quorum.active();
    Broker::start(11, &mut quorum);
    create_topic(&mut quorum, "orders", 1, 1);
    quorum.run_for(1000);
    let standby = quorum
        .ids()
        .into_iter()
        .find(|id| *id != active)
        .expect("a standby");

    let token = quorum.send(standby, 7, topic("refused", 1, 1));
    let answer = quorum.answer(token);
    assert_eq!(topic_errors(&answer), [ErrorCode::NOT_CONTROLLER]);
    let Response::CreateTopics(answer) = answer else {
        unreachable!()
    };
    let message = answer.topics[0].error_message.clone().expect("a message");
    assert_eq!(
        message,
        format!("The active controller appears to be node {active}.")
    );

    let resource = DescribeConfigsResource {
        resource_type: TOPIC_TYPE,
        resource_name: "orders".to_owned(),
        configuration_keys: None,
        ..Default::default()
    };
    let request = DescribeConfigsRequest {
        resources: vec![resource],
        ..Default::default()
    };
    let token = quorum.send(standby, 4, request);
    let Response::DescribeConfigs(answer) = quorum.answer(token) else {
        panic!("wrong API")
    };
    assert_eq!(answer.results[0].error_code, ErrorCode::NONE);
    assert!(answer.results[0].configs.len() > 20);

    let request = DescribeClusterRequest {
        endpoint_type: 2,
        ..Default::default()
    };
    let token = quorum.send(standby, 1, request);
    let Response::DescribeCluster(answer) = quorum.answer(token) else {
        panic!("wrong API")
    };
    assert_eq!(answer.cluster_id, CLUSTER_ID);
    assert_eq!(answer.controller_id, active);
    assert_eq!(answer.brokers.len(), 3);
}

#[test]
fn uncommitted_requests_fail_when_the_leader_loses_its_quorum() {
    let mut quorum = Quorum::of(3);
    let first = quorum.active();
    Broker::start(11, &mut quorum);
    quorum.run_for(500);
    quorum.node_mut(first).is_cut_off = true;
    let token = quorum.send(first, 7, topic("lost", 1, 1));
    quorum.settle();
    assert_eq!(
        quorum.answered(token),
        None,
        "not committed, so not answered"
    );

    let second = quorum.active();
    assert_ne!(second, first);
    let answer = quorum.answer(token);
    assert_eq!(topic_errors(&answer), [ErrorCode::NOT_CONTROLLER]);

    quorum.node_mut(first).is_cut_off = false;
    assert_eq!(
        create_topic(&mut quorum, "kept", 1, 1).error_code,
        ErrorCode::NONE
    );
    quorum.run_for(5000);
    for id in quorum.ids() {
        let topics = &quorum.node(id).stable_state().topics;
        assert!(
            topics.contains("kept") && !topics.contains("lost"),
            "node {id}"
        );
    }
}

#[test]
fn an_error_waits_for_the_commit_of_the_change_it_is_based_on() {
    let mut quorum = Quorum::of(3);
    let first = quorum.active();
    let broker = Broker::start(11, &mut quorum);
    let unregister = UnregisterBrokerRequest {
        broker_id: broker.id,
        ..Default::default()
    };
    quorum.node_mut(first).is_cut_off = true;
    let done = quorum.send(first, 0, unregister.clone());
    let refused = quorum.send(first, 0, unregister);
    quorum.settle();
    assert_eq!(quorum.answered(done), None, "not committed");
    assert_eq!(quorum.answered(refused), None, "the broker may yet stay");
    for token in [done, refused] {
        let Response::UnregisterBroker(answer) = quorum.answer(token) else {
            panic!("another API");
        };
        assert_eq!(answer.error_code, ErrorCode::NOT_CONTROLLER);
    }
}

/// Lets an hour pass after a few records, and then one without any.
#[test]
fn a_snapshot_is_written_every_hour_if_records_were_added() {
    let mut quorum = Quorum::with(1, |settings| {
        settings.periodic.max_idle_interval_ms = 0;
    });
    let active = quorum.active();
    quorum.run_for(1000);
    let end = quorum.node(active).stable_end();
    for _ in 0..2 {
        quorum.run_for(3_601_000);
        let snapshots = quorum.node_mut(active).disk.log.recover().snapshots;
        let ends: Vec<_> = snapshots.keys().map(|id| id.offset).collect();
        assert_eq!(ends, [end]);
    }
}

/// Settings with a snapshot after every few records.
fn often() -> SnapshotOptions {
    SnapshotOptions {
        max_bytes_between_snapshots: 2000,
        max_retention_bytes: 6000,
        ..Default::default()
    }
}

#[test]
fn snapshots_are_written_loaded_and_installed() {
    let mut quorum = Quorum::with(3, |settings| settings.snapshots = often());
    let active = quorum.active();
    let lagging = quorum
        .ids()
        .into_iter()
        .find(|id| *id != active)
        .expect("a standby");
    quorum.run_for(200);
    quorum.kill(lagging);
    Broker::start(11, &mut quorum);
    for number in 0..60 {
        let created = create_topic(&mut quorum, &format!("topic-{number}"), 2, 1);
        assert_eq!(created.error_code, ErrorCode::NONE);
    }
    let request = DeleteTopicsRequest {
        topics: vec![DeleteTopicState {
            name: Some("topic-7".to_owned()),
            ..Default::default()
        }],
        ..Default::default()
    };
    assert_eq!(
        ask!(quorum, DeleteTopics 6 request).responses[0].error_code,
        ErrorCode::NONE
    );
    let start = quorum.nodes[&active].disk.log.start();
    assert!(start.offset.0 > 50, "the log was cut at {start}");

    // The restarted node gets a snapshot, and then the log after it.
    quorum.start(lagging);
    quorum.run_for(2000);
    let expected = quorum.node(active).stable_state().clone();
    assert!(expected.topics.contains("topic-59") && !expected.topics.contains("topic-7"));
    let state = quorum.node(lagging).stable_state();
    assert_eq!(state.topics, expected.topics);
    assert_eq!(state.features, expected.features);

    // All nodes restart from what is on their disks.
    for id in quorum.ids() {
        quorum.kill(id);
    }
    for id in quorum.ids() {
        quorum.start(id);
    }
    quorum.active();
    quorum.run_for(1000);
    for id in quorum.ids() {
        let state = quorum.node(id).stable_state();
        assert_eq!(state.topics, expected.topics, "node {id}");
        assert!(state.brokers.is_active(NodeId(11)), "node {id}");
    }
}

#[test]
fn old_snapshots_are_deleted_even_after_restarts() {
    let mut quorum = Quorum::with(1, |settings| {
        settings.snapshots = SnapshotOptions {
            max_bytes_between_snapshots: 2000,
            max_retention_ms: 10_000,
            ..Default::default()
        };
    });
    let id = quorum.active();
    Broker::start(11, &mut quorum);
    let ends = |quorum: &mut Quorum| {
        let log = &mut quorum.node_mut(id).disk.log;
        let snapshots = log.recover().snapshots;
        snapshots.keys().map(|id| id.offset).collect::<Vec<_>>()
    };
    for number in 0..20 {
        create_topic(&mut quorum, &format!("topic-{number}"), 2, 1);
        quorum.run_for(500);
    }
    quorum.kill(id);
    let before = ends(&mut quorum);
    assert!(before.len() > 3, "{before:?}");
    let newest = before.last().copied();
    // No process runs for as long as snapshots are retained.
    for _ in 0..4 {
        quorum.start(id);
        quorum.run_for(4_000);
        quorum.kill(id);
    }
    let after = ends(&mut quorum);
    assert!(after.first() >= newest.as_ref(), "{after:?} of {before:?}");
    assert!(quorum.nodes[&id].disk.log.start().offset >= newest.expect("a snapshot"));
}

const SLOW_REPLICA: NodeId = NodeId(7401);
const METADATA_TOPIC: &str = "__cluster_metadata";

fn log_start(quorum: &mut Quorum) -> OffsetAndEpoch {
    let id = quorum.active();
    quorum.nodes[&id].disk.log.start()
}

/// Lets a replica fetch a chunk of the only snapshot, and then writes several more snapshots. Returns the fetched one.
fn begin_slow_download() -> (Quorum, OffsetAndEpoch) {
    let mut quorum = Quorum::with(1, |settings| {
        settings.snapshots = SnapshotOptions {
            max_retention_bytes: 1,
            ..often()
        };
    });
    Broker::start(11, &mut quorum);
    let write = |quorum: &mut Quorum, numbers: std::ops::Range<i32>| {
        for number in numbers {
            create_topic(quorum, &format!("topic-{number}"), 2, 1);
        }
        quorum.run_for(100);
    };
    write(&mut quorum, 0..40);
    let id = log_start(&mut quorum);
    let request = FetchSnapshotRequest {
        replica_id: SLOW_REPLICA,
        max_bytes: 10,
        topics: vec![RequestTopicSnapshot {
            name: METADATA_TOPIC.to_owned(),
            partitions: vec![RequestPartitionSnapshot {
                current_leader_epoch: id.epoch,
                snapshot_id: RequestSnapshotId {
                    end_offset: id.offset,
                    epoch: id.epoch,
                    ..Default::default()
                },
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    };
    let response = ask!(quorum, FetchSnapshot 0 request);
    assert_eq!(response.topics[0].partitions[0].error_code, ErrorCode::NONE);
    write(&mut quorum, 40..80);
    (quorum, id)
}

fn fetch_slowly(quorum: &mut Quorum, fetch_offset: Offset, epoch: Epoch) {
    let request = FetchRequest {
        replica_id: SLOW_REPLICA,
        topics: vec![FetchTopic {
            topic: METADATA_TOPIC.to_owned(),
            partitions: vec![FetchPartition {
                current_leader_epoch: epoch,
                last_fetched_epoch: epoch,
                fetch_offset,
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    };
    let response = ask!(quorum, Fetch 12 request);
    assert_eq!(
        response.responses[0].partitions[0].error_code,
        ErrorCode::NONE
    );
}

#[test]
fn a_snapshot_is_kept_for_30_s_after_a_replica_has_fetched_from_it() {
    let (mut quorum, id) = begin_slow_download();
    quorum.run_for(25_000);
    assert_eq!(log_start(&mut quorum), id);
    quorum.run_for(7000);
    assert!(log_start(&mut quorum).offset > id.offset);
}

#[test]
fn the_log_after_a_fetched_snapshot_is_kept_until_the_replica_has_caught_up() {
    let (mut quorum, id) = begin_slow_download();
    for _ in 0..3 {
        fetch_slowly(&mut quorum, id.offset, id.epoch);
        quorum.run_for(20_000);
        assert_eq!(log_start(&mut quorum), id);
    }
    let active = quorum.active();
    let end = quorum.node(active).raft().end_offset();
    fetch_slowly(&mut quorum, end, id.epoch);
    quorum.run_for(2000);
    assert!(log_start(&mut quorum).offset > id.offset);
}

#[test]
fn excess_log_is_deleted_at_the_next_start() {
    let mut quorum = Quorum::with(1, |settings| settings.snapshots = often());
    quorum.settings.snapshots.max_retention_bytes = -1;
    let id = quorum.active();
    quorum.kill(id);
    quorum.start(id);
    Broker::start(11, &mut quorum);
    for number in 0..40 {
        create_topic(&mut quorum, &format!("topic-{number}"), 2, 1);
    }
    quorum.kill(id);
    assert_eq!(quorum.nodes[&id].disk.log.start().offset, Offset(0));
    quorum.settings.snapshots = often();
    quorum.start(id);
    quorum.settle();
    let log = &mut quorum.node_mut(id).disk.log;
    assert!(log.start().offset > Offset(0), "all of it is kept");
    let kept: u64 = log
        .recover()
        .snapshots
        .values()
        .map(|kept| kept.bytes + kept.log_bytes)
        .sum();
    assert!(kept < 3 * 6000, "{kept} bytes are kept");
}

#[test]
fn describe_quorum_returns_the_leader_and_voters() {
    let mut quorum = Quorum::of(3);
    let active = quorum.active();
    quorum.run_for(1000);
    let request = DescribeQuorumRequest {
        topics: vec![RequestTopicData {
            topic_name: "__cluster_metadata".to_owned(),
            partitions: vec![RequestPartitionData::default()],
            ..Default::default()
        }],
        ..Default::default()
    };
    let answer = ask!(quorum, DescribeQuorum 2 request);
    let partition = &answer.topics[0].partitions[0];
    assert_eq!(
        (partition.leader_id, partition.current_voters.len()),
        (active, 3)
    );
    assert!(partition.leader_epoch >= Epoch(1));
}

#[test]
fn api_versions_returns_apis_and_finalized_features() {
    let mut quorum = Quorum::of(1);
    quorum.active();
    quorum.run_for(100);
    let request = ApiVersionsRequest {
        client_software_name: "apache-kafka-java".to_owned(),
        client_software_version: "4.3.1".to_owned(),
        ..Default::default()
    };
    let answer = ask!(quorum, ApiVersions 4 request.clone());
    // The features stay the same, whatever else is written.
    let last = quorum.node(NodeId(1)).stable_end().plus(-1);
    quorum.run_for(10_000);
    let later = ask!(quorum, ApiVersions 4 request.clone());
    assert!(quorum.node(NodeId(1)).stable_end() > last.plus(1), "NoOps");
    assert!((1..=last.0).contains(&answer.finalized_features_epoch));
    assert_eq!(
        later.finalized_features_epoch,
        answer.finalized_features_epoch
    );
    let level = answer
        .finalized_features
        .iter()
        .find(|level| level.name == "metadata.version");
    assert_eq!(level.map(|level| level.max_version_level), Some(33));
    assert!(
        answer
            .finalized_features
            .iter()
            .all(|level| level.max_version_level > 0)
    );
    let of_old = ask!(quorum, ApiVersions 3 request);
    assert!(
        of_old
            .supported_features
            .iter()
            .all(|feature| feature.min_version > 0)
    );
    assert!(
        answer
            .supported_features
            .iter()
            .any(|feature| feature.min_version == 0)
    );
}
