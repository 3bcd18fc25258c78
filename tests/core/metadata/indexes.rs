//! The index of partitions finds what a scan finds, whether it was kept up to date or built late.

use kraftd::{
    metadata::{State, topics::Mark},
    protocol::{NodeId, Offset, Uuid, records::*},
};
use proptest::{collection::vec, prelude::*, sample::subsequence};
use testing::requests::nodes;

/// There are six topics. The ids of three at a time begin with the same bytes.
fn record() -> impl Strategy<Value = MetadataRecord> {
    (0..9, 0..6_u8, 0..8, subsequence(nodes(&[1, 2, 3]), 0..=3)).prop_map(
        |(kind, topic, partition_id, isr)| {
            let mut topic_id = Uuid([topic / 3 * u8::MAX; 16]);
            topic_id.0[15] = topic;
            let (replicas, leader) = (
                nodes(&[1, 2, 3]),
                isr.first().copied().unwrap_or(NodeId::NONE),
            );
            match kind {
                0 => RemoveTopicRecord {
                    topic_id,
                    ..Default::default()
                }
                .into(),
                1 | 2 => TopicRecord {
                    topic_id,
                    name: format!("t.{topic}"),
                    ..Default::default()
                }
                .into(),
                3..=5 => PartitionRecord {
                    topic_id,
                    partition_id,
                    replicas,
                    isr,
                    leader,
                    ..Default::default()
                }
                .into(),
                6 => ClearElrRecord::default().into(),
                _ => PartitionChangeRecord {
                    topic_id,
                    partition_id,
                    last_known_elr: Some(Vec::from_iter(isr.get(1).copied())),
                    isr: Some(isr),
                    leader,
                    ..Default::default()
                }
                .into(),
            }
        },
    )
}

proptest! {
    #[test]
    fn the_index_equals_a_scan(records in vec(record(), 0..100)) {
        let (mut state, mut late) = (State::default(), State::default());
        late.postpone_indexes();
        for record in &records {
            prop_assert_eq!(state.replay(Offset(0), record), late.replay(Offset(0), record));
        }
        let kinds = [Mark::InIsr, Mark::OutOfSync, Mark::LedBy, Mark::Imbalanced, Mark::Unreported, Mark::LeaderlessOn, |_| Mark::Leaderless, |_| Mark::HasElr];
        for mark in kinds.into_iter().flat_map(|kind| [1, 2, 3].map(NodeId).map(kind)) {
            let scanned = state.topics.by_name().filter(|(_, _, it)| mark.is_on(it)).map(|(_, key, _)| key);
            prop_assert_eq!(Vec::from_iter(state.topics.with(mark)), Vec::from_iter(scanned));
        }
        prop_assert_eq!(state, late);
    }
}
