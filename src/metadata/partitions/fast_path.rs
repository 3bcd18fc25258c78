//! A fast path for the most common change when a broker fails or stops: the broker leaves the ISR of a healthy
//! partition, and enough replicas stay. Hundreds of thousands of partitions may change like this at once.
//!
//! The general rules are in [`partition_change`](super::partition_change). A test checks that the fast path gives the
//! same records.

use kraftd_protocol::{
    NodeId,
    records::{MetadataRecord, PartitionChangeRecord},
};

use super::{NO_LEADER_CHANGE, Partition};
use crate::{State, topics::TopicIdPartition};

/// Makes the records with which the broker `leaving` leaves the ISRs of healthy partitions.
pub(super) struct FastPath<'a> {
    state: &'a State,
    leaving: NodeId,
    /// Whether a leader gets a new epoch when its ISR shrinks.
    bumps_epoch: bool,
    /// The last record. The next one reuses its memory.
    record: MetadataRecord,
}

impl<'a> FastPath<'a> {
    pub(super) fn new(state: &'a State, leaving: NodeId) -> FastPath<'a> {
        let version = state.metadata_version();
        FastPath {
            state,
            leaving,
            bumps_epoch: version.is_some_and(|it| it.is_leader_epoch_bump_required_on_isr_shrink()),
            record: PartitionChangeRecord::default().into(),
        }
    }

    /// Returns the record for a partition, or `None` if the fast path does not apply.
    #[inline]
    pub(super) fn change(
        &mut self,
        min_isr: usize,
        key: TopicIdPartition,
        partition: &Partition,
    ) -> Option<&MetadataRecord> {
        let leader = self.next_leader(min_isr, partition)?;
        let MetadataRecord::PartitionChange(record) = &mut self.record else {
            unreachable!("the record keeps its type");
        };
        (record.topic_id, record.partition_id) = (key.topic_id, key.partition_id);
        record.leader = match self.bumps_epoch || partition.leader != Some(leader) {
            true => leader,
            false => NO_LEADER_CHANGE,
        };
        let isr = record.isr.get_or_insert_default();
        isr.clear();
        isr.extend(partition.isr.iter().filter(|id| **id != self.leaving));
        Some(&self.record)
    }

    #[inline]
    fn next_leader(&self, min_isr: usize, partition: &Partition) -> Option<NodeId> {
        let is_healthy = !partition.is_reassigning()
            && partition.elr.is_empty()
            && partition.last_known_elr.is_empty();
        let enough_stay = partition.isr.len() > min_isr.min(partition.replicas.len());
        if !is_healthy || !enough_stay || !partition.isr.contains(&self.leaving) {
            return None;
        }
        let can_lead = |id: NodeId| {
            let broker = || self.state.brokers.get(id).filter(|it| it.is_active());
            id != self.leaving
                && partition.isr.contains(&id)
                && broker()
                    .zip(partition.directory(id))
                    .is_some_and(|(broker, it)| broker.has_online(it))
        };
        let leader = partition
            .leader
            .filter(|id| partition.replicas.contains(id))?;
        if can_lead(leader) {
            return Some(leader);
        }
        let candidates = || {
            partition
                .replicas
                .iter()
                .copied()
                .filter(|id| can_lead(*id))
        };
        let in_service = candidates().find(|id| !self.state.operator_requests().maintains(*id));
        in_service.or_else(|| candidates().next())
    }
}

#[cfg(test)]
mod tests {
    use kraftd_protocol::{
        Uuid,
        features::{ELIGIBLE_LEADER_REPLICAS_VERSION, METADATA_VERSION},
        records::{FeatureLevelRecord, PartitionRecord, RegisterBrokerRecord},
    };
    use rand::{
        RngExt, SeedableRng,
        seq::{IndexedRandom, SliceRandom},
    };
    use rand_chacha::ChaCha8Rng;

    use super::*;
    use crate::{
        Options,
        brokers::deaths::Deaths,
        moves::operator_requests::{self, MAINTENANCE, ON},
        partitions::{
            LOST, MIGRATING, UNASSIGNED,
            election::Election,
            notes::Notes,
            partition_change::{Changes, Rules},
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
        for id in some(rng, &BROKERS, 0.2) {
            let maintenance =
                operator_requests::resource(Some(id)).record(MAINTENANCE, Some(ON.to_owned()));
            records.push(maintenance.into());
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
    fn the_fast_path_gives_the_records_of_the_general_rules() {
        const CASES: usize = 50_000;
        let (mut rng, options) = (ChaCha8Rng::seed_from_u64(1), &Options::default());
        let (key, id) = (TopicIdPartition::default(), BROKERS[0]);
        let (notes, deaths, mut taken) = (&Notes::default(), &Deaths::default(), 0);
        for _ in 0..CASES {
            let (state, created) = (&any_state(&mut rng), any_partition(&mut rng));
            let Ok(partition) = &Partition::of_record(&created) else {
                continue;
            };
            let rules = Rules {
                min_isr: rng.random_range(0..=4),
                election: [Election::Online, Election::Unclean][rng.random_range(0..2)],
            };
            if let Some(record) = FastPath::new(state, id).change(rules.min_isr, key, partition) {
                let changes = Changes::with(state, options, notes, deaths);
                let mut general = changes.of(key, partition);
                general.rules = rules;
                general.leave(id);
                let general = general.build().map(MetadataRecord::from);
                assert_eq!(Some(record), general.as_ref(), "{partition:?} in {state:?}");
                taken += 1;
            }
        }
        assert!(taken > CASES / 10, "only {taken} cases took the fast path");
    }
}
