//! Numbers over all partitions, for metrics. They are updated with each partition that changes, so reading them takes
//! no time however many partitions there are (`ControllerMetricsChanges`).

use super::{
    isr_sizes::{IsrSizes, ShortIsr},
    mark::Mark,
};
use crate::partitions::Partition;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    pub partitions: u64,
    /// Partitions without a leader.
    pub offline: u64,
    /// Partitions whose leader is not the preferred one, those without a leader included.
    pub imbalanced: u64,
    /// See [`Partition::short_isr_size`].
    pub under_replicated: u64,
    pub reassigning: u64,
    pub elections: Elections,
    /// Partitions below the `min.insync.replicas` that their topic sets.
    under_own_minimum: u64,
    /// The under-replicated partitions of the other topics.
    of_other_topics: IsrSizes,
}

/// The under-replicated partitions of one topic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct ShortIsrs {
    sizes: IsrSizes,
    /// The `min.insync.replicas` that the topic sets.
    pub min_isr: Option<u32>,
}

/// How often partitions have got a leader from outside their ISR.
#[derive(Clone, Copy, Debug, Default)]
pub struct Elections {
    /// The leader may lack acknowledged messages.
    pub unclean: u64,
    /// The leader was an eligible replica (KIP-966).
    pub eligible: u64,
}

/// Two states with the same content are equal, whatever has led to them.
impl PartialEq for Elections {
    fn eq(&self, _: &Elections) -> bool {
        true
    }
}

impl Eq for Elections {}

impl Counts {
    /// Returns the number of partitions with fewer replicas in sync than `min.insync.replicas`, which has this default.
    pub fn under_min_isr(&self, default: usize) -> u64 {
        self.under_own_minimum + self.of_other_topics.below(default)
    }

    /// Returns the number of partitions with a leader that are below an assumed default.
    pub fn under_assumed_min_isr(&self) -> u64 {
        self.of_other_topics.below_assumed()
    }

    #[inline]
    pub(super) fn add_short(&mut self, ShortIsrs { sizes, min_isr }: ShortIsrs) {
        self.under_replicated += sizes.total();
        match min_isr {
            Some(min_isr) => self.under_own_minimum += sizes.below(min_isr as usize),
            None => self.of_other_topics.add(sizes),
        }
    }

    #[inline]
    pub(super) fn subtract_short(&mut self, ShortIsrs { sizes, min_isr }: ShortIsrs) {
        self.under_replicated -= sizes.total();
        match min_isr {
            Some(min_isr) => self.under_own_minimum -= sizes.below(min_isr as usize),
            None => self.of_other_topics.subtract(sizes),
        }
    }

    /// Updates the numbers after a partition was created or changed. `before` is the partition before that, and `short`
    /// belongs to its topic.
    #[inline]
    pub(super) fn replace(
        &mut self,
        short: &mut ShortIsrs,
        before: Option<&Partition>,
        after: &Partition,
    ) {
        let (old, new) = (before.and_then(ShortIsr::of), ShortIsr::of(after));
        if old != new {
            self.subtract_short(*short);
            short
                .sizes
                .subtract(old.map(IsrSizes::one).unwrap_or_default());
            short.sizes.add(new.map(IsrSizes::one).unwrap_or_default());
            self.add_short(*short);
        }
        if let Some(before) = before {
            self.reassigning -= u64::from(before.is_reassigning());
            self.offline -= u64::from(before.leader.is_none());
            self.imbalanced -= u64::from(!before.has_preferred_leader());
            let is_eligible = after.leader.is_some_and(|id| before.elr.contains(&id));
            self.elections.eligible += u64::from(is_eligible);
            self.elections.unclean += u64::from(before.elects_uncleanly(after));
        } else {
            self.partitions += 1;
        }
        self.reassigning += u64::from(after.is_reassigning());
        self.offline += u64::from(after.leader.is_none());
        self.imbalanced += u64::from(!after.has_preferred_leader());
    }

    /// Updates the numbers after a topic was deleted. `marks` says how many of its partitions had each mark.
    pub(super) fn remove(&mut self, marks: impl Iterator<Item = (Mark, u32)>) {
        for (mark, count) in marks {
            let count = u64::from(count);
            match mark {
                // Every partition has exactly one of these two marks.
                Mark::LedBy(_) => self.partitions -= count,
                Mark::Leaderless => {
                    self.partitions -= count;
                    self.offline -= count;
                }
                Mark::Imbalanced(_) => self.imbalanced -= count,
                Mark::Reassigning => self.reassigning -= count,
                Mark::InIsr(_)
                | Mark::OutOfSync(_)
                | Mark::InElr(_)
                | Mark::HasElr
                | Mark::LeaderlessOn(_)
                | Mark::Unreported(_) => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use kraftd_protocol::{
        NodeId, Offset, Uuid,
        records::{
            MetadataRecord, PartitionChangeRecord, PartitionRecord, RemoveTopicRecord, TopicRecord,
        },
    };

    use super::*;
    use crate::State;

    const TOPIC: Uuid = Uuid([7; 16]);

    fn replay(state: &mut State, record: impl Into<MetadataRecord>) {
        state.replay(Offset(0), &record.into()).expect("a record");
    }

    fn elect(state: &mut State, partition_id: i32, leader: NodeId, isr: &[NodeId]) {
        let change = PartitionChangeRecord {
            partition_id,
            topic_id: TOPIC,
            leader,
            isr: Some(isr.to_vec()),
            ..Default::default()
        };
        replay(state, change);
    }

    #[test]
    fn partition_counts_follow_each_change() {
        let mut state = State::default();
        let brokers = [1, 2, 3].map(NodeId);
        replay(
            &mut state,
            TopicRecord {
                name: "topic".to_owned(),
                topic_id: TOPIC,
                ..Default::default()
            },
        );
        for partition_id in 0..3 {
            let partition = PartitionRecord {
                partition_id,
                topic_id: TOPIC,
                replicas: brokers.to_vec(),
                isr: brokers[..2].to_vec(),
                directories: vec![Uuid::ZERO; 3],
                leader: brokers[0],
                ..Default::default()
            };
            replay(&mut state, partition);
        }
        elect(&mut state, 0, NodeId::NONE, &brokers[..1]);
        elect(&mut state, 1, brokers[1], &brokers[1..2]);
        let counts = state.topics.counts();
        assert_eq!(
            (counts.partitions, counts.offline, counts.imbalanced),
            (3, 1, 2)
        );
        assert_eq!(counts.elections.unclean, 0);
        elect(&mut state, 0, brokers[2], &brokers[2..]);
        let counts = state.topics.counts();
        assert_eq!((counts.offline, counts.imbalanced), (0, 2));
        assert_eq!(counts.elections.unclean, 1);
        // A replica that completes a reassignment joins the ISR and leads in one record.
        elect(&mut state, 2, brokers[2], &brokers[2..]);
        assert_eq!(state.topics.counts().elections.unclean, 1);
        replay(
            &mut state,
            RemoveTopicRecord {
                topic_id: TOPIC,
                ..Default::default()
            },
        );
        assert_eq!(*state.topics.counts(), Counts::default());
    }
}
