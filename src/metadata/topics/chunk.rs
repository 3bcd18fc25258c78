//! Stores up to 64 partitions of a topic, column by column.
//!
//! A change copies the columns that older states share. When a broker fails, leaders and ISRs change in nearly every
//! chunk, but replicas and directories do not. So these two groups of columns are shared separately, and the first one
//! takes only 32 bytes per partition.

use std::{iter, ops::Range, sync::Arc};

use kraftd_protocol::{Epoch, NodeId, Uuid, records::PartitionChangeRecord};
use smallvec::SmallVec;

use super::mark::Mark;
use crate::partitions::{LeaderRecoveryState, Partition, unless_migrating};

/// Number of partitions per chunk. [`Chunk::marked`] keeps one bit for each in a `u64`.
pub(super) const CHUNK: usize = u64::BITS as usize;

/// No room is reserved in advance for more replicas than this.
const USUAL_REPLICAS: usize = 5;

/// Consecutive partitions. One that is not known yet has no replicas, because Kafka's snapshots do not list partitions
/// in order.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Chunk {
    assignments: Arc<Assignments>,
    leadership: Arc<Leadership>,
}

#[derive(Clone, Debug, Default, PartialEq)]
struct Assignments {
    replicas: Lists<NodeId>,
    directories: Lists<Uuid>,
    removing_replicas: RareLists,
    adding_replicas: RareLists,
}

#[derive(Clone, Debug, Default, PartialEq)]
struct Leadership {
    leaders: Vec<Leader>,
    isr: Lists<NodeId>,
    elr: RareLists,
    last_known_elr: RareLists,
}

/// The values of a partition that are not lists.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Leader {
    /// [`NodeId::NONE`] if the partition has no leader.
    id: NodeId,
    recovery_state: LeaderRecoveryState,
    epoch: Epoch,
    partition_epoch: i32,
}

impl Leader {
    pub(super) fn of(partition: &Partition) -> Leader {
        Leader {
            id: partition.leader.unwrap_or(NodeId::NONE),
            recovery_state: partition.leader_recovery_state,
            epoch: partition.leader_epoch,
            partition_epoch: partition.partition_epoch,
        }
    }
}

impl Chunk {
    /// Returns an empty chunk with room for all its partitions, if they are like this one. Vectors that grow step by
    /// step leave many small holes in the heap, which slow down later allocations.
    pub(crate) fn with_room_for(partition: &Partition) -> Chunk {
        let replicas = partition.replicas.len().min(USUAL_REPLICAS);
        Chunk {
            assignments: Arc::new(Assignments {
                replicas: Lists::with_room_for(replicas),
                directories: Lists::with_room_for(replicas),
                ..Default::default()
            }),
            leadership: Arc::new(Leadership {
                leaders: Vec::with_capacity(CHUNK),
                isr: Lists::with_room_for(replicas),
                ..Default::default()
            }),
        }
    }

    /// Returns the highest index of a partition plus one.
    pub(super) fn end(&self) -> usize {
        self.leadership.leaders.len()
    }

    // A caller that has this inlined reads only the columns that it needs, and does not copy the result.
    #[inline(always)]
    pub(super) fn get(&self, index: usize) -> Option<Partition<'_>> {
        let (assignments, leadership) = (&*self.assignments, &*self.leadership);
        let replicas = assignments.replicas.get(index);
        let leader = leadership.leaders.get(index)?;
        if replicas.is_empty() {
            return None;
        }
        Some(Partition {
            replicas,
            directories: assignments.directories.get(index),
            isr: leadership.isr.get(index),
            removing_replicas: assignments.removing_replicas.get(index),
            adding_replicas: assignments.adding_replicas.get(index),
            elr: leadership.elr.get(index),
            last_known_elr: leadership.last_known_elr.get(index),
            leader: leader.id.known(),
            leader_recovery_state: leader.recovery_state,
            leader_epoch: leader.epoch,
            partition_epoch: leader.partition_epoch,
        })
    }

    /// Returns the indexes of the partitions with this mark, in order.
    pub(super) fn marked(&self, mark: Mark) -> impl Iterator<Item = usize> + use<> {
        let add = |bits: u64, index: usize| bits | (1 << index);
        let is_marked = |index: &usize| self.get(*index).is_some_and(|it| mark.is_on(&it));
        let mut bits = match mark {
            // The most frequent question needs only one column.
            Mark::InIsr(broker) => self.leadership.isr.containing(broker).fold(0, add),
            Mark::OutOfSync(broker)
            | Mark::LeaderlessOn(broker)
            | Mark::Imbalanced(broker)
            | Mark::Unreported(broker) => self
                .assignments
                .replicas
                .containing(broker)
                .filter(is_marked)
                .fold(0, add),
            Mark::InElr(_)
            | Mark::HasElr
            | Mark::LedBy(_)
            | Mark::Leaderless
            | Mark::Reassigning => (0..self.end()).filter(is_marked).fold(0, add),
        };
        iter::from_fn(move || {
            let index = (bits != 0).then_some(bits.trailing_zeros())?;
            bits ^= 1 << index;
            Some(index as usize)
        })
    }

    /// Stores a whole partition.
    pub(super) fn set(&mut self, index: usize, partition: &Partition) {
        let all = Arc::make_mut(&mut self.assignments);
        all.replicas.set(index, partition.replicas);
        all.directories.set(index, partition.directories);
        all.removing_replicas
            .set(index, partition.removing_replicas);
        all.adding_replicas.set(index, partition.adding_replicas);
        let all = Arc::make_mut(&mut self.leadership);
        if index >= all.leaders.len() {
            reserve(&mut all.leaders, index, 1);
            all.leaders.resize(index + 1, Leader::default());
        }
        all.leaders[index] = Leader::of(partition);
        all.isr.set(index, partition.isr);
        all.elr.set(index, partition.elr);
        all.last_known_elr.set(index, partition.last_known_elr);
    }

    /// Stores the lists that a record changes, and the other values that the partition has after it.
    pub(super) fn change(&mut self, index: usize, record: &PartitionChangeRecord, leader: Leader) {
        if changes_assignment(record) {
            let all = Arc::make_mut(&mut self.assignments);
            all.replicas.change(index, &record.replicas);
            if let Some(directories) = &record.directories {
                all.directories.set(index, unless_migrating(directories));
            }
            all.removing_replicas
                .change(index, &record.removing_replicas);
            all.adding_replicas.change(index, &record.adding_replicas);
        }
        let all = Arc::make_mut(&mut self.leadership);
        all.leaders[index] = leader;
        all.isr.change(index, &record.isr);
        all.elr.change(index, &record.eligible_leader_replicas);
        all.last_known_elr.change(index, &record.last_known_elr);
    }
}

fn changes_assignment(record: &PartitionChangeRecord) -> bool {
    record.replicas.is_some()
        || record.directories.is_some()
        || record.removing_replicas.is_some()
        || record.adding_replicas.is_some()
}

/// Makes room for the items of a partition. A small topic gets no more than it needs.
fn reserve<T>(items: &mut Vec<T>, index: usize, count: usize) {
    const SMALL_TOPIC: usize = 8;
    match index < SMALL_TOPIC {
        true => items.reserve_exact(count),
        false => items.reserve(count),
    }
}

/// A column whose lists are usually all empty. It then takes only a pointer.
#[derive(Clone, Debug, Default, PartialEq)]
struct RareLists(Option<Box<Lists<NodeId>>>);

impl RareLists {
    #[inline]
    fn get(&self, index: usize) -> &[NodeId] {
        self.0.as_ref().map_or(&[], |lists| lists.get(index))
    }

    #[inline]
    fn change(&mut self, index: usize, list: &Option<Vec<NodeId>>) {
        list.iter().for_each(|list| self.set(index, list));
    }

    fn set(&mut self, index: usize, list: &[NodeId]) {
        if self.get(index) != list {
            self.0.get_or_insert_default().set(index, list);
            self.0.take_if(|lists| lists.items.is_empty());
        }
    }
}

/// One list for each partition, all in one vector.
#[derive(Clone, Debug, Default, PartialEq)]
struct Lists<T> {
    /// Where each list ends in `items`. Empty lists after the last item have no entry, so an unused column takes no
    /// memory, and equal lists are stored in the same way.
    ends: SmallVec<u32, 4>,
    items: Vec<T>,
}

impl<T: Copy + Default + PartialEq> Lists<T> {
    fn with_room_for(length: usize) -> Lists<T> {
        Lists {
            ends: SmallVec::with_capacity(CHUNK),
            items: Vec::with_capacity(CHUNK * length),
        }
    }

    #[inline]
    fn get(&self, index: usize) -> &[T] {
        match index < self.ends.len() {
            true => &self.items[self.range(index)],
            false => &[],
        }
    }

    #[inline]
    fn range(&self, index: usize) -> Range<usize> {
        let start = index.checked_sub(1).map_or(0, |before| self.ends[before]);
        start as usize..self.ends[index] as usize
    }

    /// Returns the index of a list for each time that it contains an item.
    fn containing(&self, item: T) -> impl Iterator<Item = usize> {
        let places = (0..).zip(&self.items).filter(move |(_, it)| **it == item);
        places.map(|(place, _)| self.ends.partition_point(|end| *end <= place))
    }

    /// Sets a list if there is a new one.
    #[inline]
    fn change(&mut self, index: usize, list: &Option<Vec<T>>) {
        if let Some(list) = list {
            self.set(index, list);
        }
    }

    fn set(&mut self, index: usize, list: &[T]) {
        if index >= self.ends.len() {
            if !list.is_empty() {
                self.ends.resize(index, self.items.len() as u32);
                reserve(&mut self.items, index, list.len());
                self.items.extend_from_slice(list);
                self.ends.push(self.items.len() as u32);
            }
            return;
        }
        let Range { start, end } = self.range(index);
        let new_end = start + list.len();
        if new_end != end {
            self.move_end(index, end, new_end);
        }
        self.items[start..new_end].copy_from_slice(list);
    }

    /// Changes the length of a list by moving all later ones.
    fn move_end(&mut self, index: usize, from: usize, to: usize) {
        let length = self.items.len();
        let new_length = length - from + to;
        self.items.resize(length.max(new_length), T::default());
        self.items.copy_within(from..length, to);
        self.items.truncate(new_length);
        let shift = (to as u32).wrapping_sub(from as u32);
        for end in &mut self.ends[index..] {
            *end = end.wrapping_add(shift);
        }
        while !self.ends.is_empty() && self.range(self.ends.len() - 1).is_empty() {
            self.ends.pop();
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*};

    use super::*;

    proptest! {
        #[test]
        fn lists_hold_what_was_set_last_and_are_equal_if_their_content_is(
            changes in vec((0..CHUNK, vec(any::<u8>(), 0..5)), 0..200)
        ) {
            let mut lists = Lists::default();
            let mut expected = vec![Vec::new(); CHUNK];
            for (index, list) in changes {
                lists.set(index, &list);
                expected[index] = list;
            }
            let mut in_order = Lists::default();
            for (index, list) in expected.iter().enumerate() {
                prop_assert_eq!(lists.get(index), list);
                in_order.set(index, list);
                for item in list {
                    let with_it = (0..CHUNK).filter(|index| expected[*index].contains(item));
                    let mut found = Vec::from_iter(lists.containing(*item));
                    found.dedup();
                    prop_assert_eq!(found, Vec::from_iter(with_it));
                }
            }
            prop_assert_eq!(lists, in_order);
        }
    }

    #[test]
    fn a_new_leader_does_not_copy_the_replicas() {
        let replicas = &[NodeId(1), NodeId(2)];
        let before = Partition {
            replicas,
            isr: replicas,
            leader: Some(NodeId(1)),
            ..Default::default()
        };
        let mut old = Chunk::default();
        old.set(3, &before);
        let record = PartitionChangeRecord {
            leader: NodeId(2),
            isr: Some(vec![NodeId(2)]),
            ..Default::default()
        };
        let after = before.merge(&record).expect("a valid change");
        let mut new = old.clone();
        new.change(3, &record, Leader::of(&after));
        assert!(Arc::ptr_eq(&old.assignments, &new.assignments));
        assert_eq!((old.get(3), new.get(3)), (Some(before), Some(after)));
        assert_eq!(new.get(2), None, "it is not known yet");
        let marked = |mark| Vec::from_iter(new.marked(mark));
        assert_eq!(marked(Mark::InIsr(NodeId(2))), [3]);
        assert!(marked(Mark::LedBy(NodeId(0))).is_empty() && marked(Mark::Leaderless).is_empty());
    }
}
