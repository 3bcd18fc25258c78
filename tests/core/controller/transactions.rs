//! A Java controller cannot start from a snapshot that ends right before a metadata transaction.

use kraftd::protocol::{
    Offset, features::MetadataVersion, record_batch::RecordBatch, records::MetadataRecord,
};
use testing::requests::{configured, create, delete_by_name, topic};

use crate::{broker::Broker, quorum::Quorum};

/// Deletes a topic with settings, which takes transactions, right after a snapshot. Returns the end of that snapshot.
fn delete_after_a_snapshot(version: MetadataVersion) -> (Quorum, Offset) {
    let mut quorum = Quorum::with(1, |settings| {
        settings.metadata_version = version;
        settings.snapshots.max_bytes_between_snapshots = 5000;
    });
    Broker::start(11, &mut quorum);
    let large = configured(topic("large", 200, 1), &[("retention.ms", Some("1"))]);
    quorum.call(7, create(vec![large], false));
    quorum.settle();
    let end = newest_snapshot(&mut quorum);
    quorum.call(5, delete_by_name(&["large"]));
    quorum.settle();
    (quorum, end)
}

fn newest_snapshot(quorum: &mut Quorum) -> Offset {
    let active = quorum.active();
    let newest = quorum.node_mut(active).disk.log.newest_snapshot();
    newest.expect("a snapshot").offset
}

/// Returns the offsets at which transactions begin, from `start` on, and whether each is the first of its batch.
fn transactions(quorum: &mut Quorum, start: Offset) -> Vec<(Offset, bool)> {
    let active = quorum.active();
    let records = quorum.records(active).into_iter();
    let batches = quorum.node_mut(active).appended.iter();
    let firsts = Vec::from_iter(batches.map(RecordBatch::base_offset));
    records
        .filter(|(at, it)| *at >= start && matches!(it, MetadataRecord::BeginTransaction(_)))
        .map(|(at, _)| (at, firsts.contains(&at)))
        .collect()
}

#[test]
fn with_kafka_4_no_snapshot_can_end_before_a_transaction() {
    let (mut quorum, end) = delete_after_a_snapshot(MetadataVersion::V4_0_IV0);
    let expected = [(end.plus(1), false), (end.plus(5), false)];
    assert_eq!(transactions(&mut quorum, end), expected);
    assert_eq!(newest_snapshot(&mut quorum), end);
}

#[test]
fn with_kafka_3_such_a_snapshot_is_followed_by_another_at_once() {
    let (mut quorum, end) = delete_after_a_snapshot(MetadataVersion::V3_8_IV0);
    let expected = [(end, true), (end.plus(3), true)];
    assert_eq!(transactions(&mut quorum, end), expected);
    assert_eq!(newest_snapshot(&mut quorum), end.plus(5));
}
