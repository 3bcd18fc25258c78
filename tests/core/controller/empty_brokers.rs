//! A broker with partitions and an empty metadata log gets nothing that is older than its disk.

use kraftd::protocol::{Epoch, NodeId, Offset, api::Response, messages::fetch::PartitionData};
use testing::requests::fetch_request;

use crate::{
    broker::{Broker, create_topic},
    quorum::{CLUSTER_ID, Quorum},
};

fn fetch_from_start(quorum: &mut Quorum, broker: i32) -> PartitionData {
    let active = quorum.active();
    let mut request = fetch_request(
        CLUSTER_ID,
        quorum.node(active).raft().epoch(),
        Offset(0),
        Epoch(0),
    );
    request.replica_state.replica_id = NodeId(broker);
    request.max_wait_ms = 0;
    let Response::Fetch(mut response) = quorum.call(17, request) else {
        panic!("no response to a Fetch")
    };
    response.responses.remove(0).partitions.remove(0)
}

#[test]
fn it_waits_for_a_current_snapshot_each_time_it_loses_its_log() {
    let mut quorum = Quorum::of(3);
    let (broker, active) = (Broker::start(11, &mut quorum), quorum.active());
    for name in ["without-snapshot", "with-old-snapshot"] {
        create_topic(&mut quorum, name, 1, 1);
        let committed_end = quorum.node(active).stable_end();
        let first = fetch_from_start(&mut quorum, 11);
        assert_eq!(
            (first.high_watermark, first.snapshot_id.end_offset),
            (Offset::NONE, Offset::NONE)
        );
        assert!(first.error_code.is_ok() && first.records == Some(Default::default()));
        // Later changes do not make it wait again.
        create_topic(&mut quorum, &format!("after-{name}"), 1, 1);
        assert_eq!(
            fetch_from_start(&mut quorum, 11).snapshot_id.end_offset,
            committed_end
        );
        broker.fetch(&mut quorum);
    }
}

#[test]
fn a_broker_without_partitions_does_not_wait() {
    let mut quorum = Quorum::of(3);
    Broker::start(11, &mut quorum);
    assert_ne!(
        fetch_from_start(&mut quorum, 11).records,
        Some(Default::default())
    );
}
