//! A shortcut for the usual change when a broker fails or stops: the broker leaves the ISR of a healthy partition, and enough
//! replicas stay. Hundreds of thousands of partitions may change like this at once.
//!
//! The rules are in [`partition_change`](super::partition_change). A test checks that the shortcut gives the same records.

use super::{NO_LEADER_CHANGE, Partition};
use crate::{
    metadata::{State, topics::TopicIdPartition},
    protocol::{NodeId, records::PartitionChangeRecord},
};

/// Returns the leader after the broker `leaving` has left the ISR, or `None` if this is not the usual case.
#[inline]
pub(super) fn next_leader(
    state: &State,
    min_isr: usize,
    partition: &Partition,
    leaving: NodeId,
) -> Option<NodeId> {
    let is_healthy = !partition.is_reassigning()
        && partition.elr.is_empty()
        && partition.last_known_elr.is_empty();
    let enough_stay = partition.isr.len() > min_isr.min(partition.replicas.len());
    if !is_healthy || !enough_stay || !partition.isr.contains(&leaving) {
        return None;
    }
    let can_lead = |id: NodeId| {
        let broker = || state.brokers.get(id).filter(|broker| broker.is_active());
        id != leaving
            && partition.isr.contains(&id)
            && broker()
                .zip(partition.directory(id))
                .is_some_and(|(broker, it)| broker.has_online(it))
    };
    let leader = partition
        .leader
        .filter(|id| partition.replicas.contains(id))?;
    match can_lead(leader) {
        true => Some(leader),
        false => partition.replicas.iter().copied().find(|id| can_lead(*id)),
    }
}

/// Returns the record of the usual case. `leader` is the result of [`next_leader`].
#[inline]
pub(super) fn record(
    state: &State,
    key: TopicIdPartition,
    partition: &Partition,
    leaving: NodeId,
    leader: NodeId,
) -> PartitionChangeRecord {
    let mut isr = Vec::with_capacity(partition.isr.len());
    isr.extend(partition.isr.iter().filter(|id| **id != leaving));
    let version = state.metadata_version();
    let bump = version.is_some_and(|it| it.is_leader_epoch_bump_required_on_isr_shrink());
    PartitionChangeRecord {
        topic_id: key.topic_id,
        partition_id: key.partition_id,
        isr: Some(isr),
        leader: match bump || partition.leader != Some(leader) {
            true => leader,
            false => NO_LEADER_CHANGE,
        },
        ..Default::default()
    }
}

#[cfg(test)]
mod tests {
    use rand::{
        Rng, SeedableRng,
        seq::{IndexedRandom, SliceRandom},
    };
    use rand_chacha::ChaCha8Rng;

    use super::*;
    use crate::{
        metadata::{
            Options,
            partitions::{
                LOST, MIGRATING, UNASSIGNED,
                broker_events::{BrokerEvent, Movement},
                leadership::Rules,
                partition_change::Election,
            },
        },
        protocol::{
            Uuid,
            features::{ELIGIBLE_LEADER_REPLICAS_VERSION, METADATA_VERSION},
            records::{FeatureLevelRecord, MetadataRecord, PartitionRecord, RegisterBrokerRecord},
        },
    };

    const BROKERS: [NodeId; 5] = [NodeId(1), NodeId(2), NodeId(3), NodeId(4), NodeId(5)];

    fn disk(id: NodeId) -> Uuid {
        Uuid([id.0 as u8; 16])
    }

    /// Returns some of the ids, each with this probability, in any order.
    fn some(rng: &mut ChaCha8Rng, ids: &[NodeId], probability: f64) -> Vec<NodeId> {
        let chosen = ids.iter().filter(|_| rng.random_bool(probability));
        let mut chosen: Vec<NodeId> = chosen.copied().collect();
        chosen.shuffle(rng);
        chosen
    }

    fn any_state(rng: &mut ChaCha8Rng) -> State {
        let feature = |name: &str, feature_level: i16| {
            MetadataRecord::from(FeatureLevelRecord {
                name: name.to_owned(),
                feature_level,
                ..Default::default()
            })
        };
        let mut records = vec![
            feature(METADATA_VERSION, rng.random_range(7..=30)),
            feature(ELIGIBLE_LEADER_REPLICAS_VERSION, rng.random_range(0..=1)),
        ];
        for broker_id in some(rng, &BROKERS, 0.9) {
            records.push(MetadataRecord::from(RegisterBrokerRecord {
                broker_id,
                fenced: rng.random_bool(0.1),
                in_controlled_shutdown: rng.random_bool(0.1),
                log_dirs: vec![disk(broker_id)],
                ..Default::default()
            }));
        }
        State::default().after(&records)
    }

    fn any_partition(rng: &mut ChaCha8Rng) -> PartitionRecord {
        let replicas = some(rng, &BROKERS, 0.8);
        // A Java controller may have elected a broker that is no replica.
        let members = if rng.random_bool(0.9) {
            &replicas[..]
        } else {
            &BROKERS
        };
        let isr = some(rng, members, 0.8);
        let directory = |id: &NodeId| match rng.random_bool(0.8) {
            true => disk(*id),
            false => [LOST, MIGRATING, UNASSIGNED, Uuid([9; 16])][rng.random_range(0..4)],
        };
        PartitionRecord {
            directories: replicas.iter().map(directory).collect(),
            removing_replicas: some(rng, &replicas, 0.03),
            adding_replicas: some(rng, &replicas, 0.03),
            eligible_leader_replicas: Some(some(rng, &replicas, 0.03)),
            last_known_elr: Some(some(rng, &replicas, 0.03)),
            leader: *isr
                .choose(rng)
                .filter(|_| rng.random_bool(0.9))
                .unwrap_or(&NodeId::NONE),
            leader_recovery_state: rng.random_range(0..=1),
            replicas,
            isr,
            ..Default::default()
        }
    }

    #[test]
    fn the_shortcut_gives_the_records_of_the_general_rules() {
        const CASES: usize = 50_000;
        let (mut rng, options) = (ChaCha8Rng::seed_from_u64(1), &Options::default());
        let (key, id) = (TopicIdPartition::default(), BROKERS[0]);
        let mut shortcuts = 0;
        for _ in 0..CASES {
            let (state, created) = (&any_state(&mut rng), any_partition(&mut rng));
            let Ok(partition) = &Partition::of_record(&created) else {
                continue;
            };
            let rules = Rules {
                min_isr: rng.random_range(0..=4),
                election: [Election::Online, Election::Unclean][rng.random_range(0..2)],
            };
            if let Some(leader) = next_leader(state, rules.min_isr, partition, id) {
                let event = BrokerEvent { state, options, id };
                let general = event.any_change(rules, Movement::leaving(id), key, partition);
                let shortcut = record(state, key, partition, id, leader);
                assert_eq!(Some(shortcut), general, "{partition:?} in {state:?}");
                shortcuts += 1;
            }
        }
        assert!(shortcuts > CASES / 10, "only {shortcuts} cases were usual");
    }
}
