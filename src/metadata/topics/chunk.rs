//! Stores up to 64 partitions of a topic, column by column.
//!
//! A change copies the columns that older states share. When a broker fails, leaders and ISRs change in nearly every
//! chunk, but replicas and directories do not. So these two groups of columns are shared separately, and the first one
//! takes only 32 bytes per partition.

use std::{ops::Range, sync::Arc};

use smallvec::SmallVec;

use super::mark::Mark;
use crate::{
    metadata::partitions::{LeaderRecoveryState, Partition, few, is_unreported},
    protocol::{Epoch, NodeId, Uuid},
};

/// Number of partitions per chunk.
pub(super) const CHUNK: usize = 64;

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
    removing_replicas: Lists<NodeId>,
    adding_replicas: Lists<NodeId>,
}

#[derive(Clone, Debug, Default, PartialEq)]
struct Leadership {
    leaders: Vec<Leader>,
    isr: Lists<NodeId>,
    elr: Lists<NodeId>,
    last_known_elr: Lists<NodeId>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Leader {
    /// [`NodeId::NONE`] if the partition has no leader.
    id: NodeId,
    recovery_state: LeaderRecoveryState,
    epoch: Epoch,
    partition_epoch: i32,
}

impl Chunk {
    /// Returns an empty chunk with room for all its partitions, if they are like this one. Vectors that grow step by step
    /// leave many small holes in the heap, which slow down later allocations.
    pub fn with_room_for(partition: &Partition) -> Chunk {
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
    pub fn end(&self) -> usize {
        self.leadership.leaders.len()
    }

    pub fn get(&self, index: usize) -> Option<Partition> {
        let (assignments, leadership) = (&*self.assignments, &*self.leadership);
        let replicas = assignments.replicas.get(index);
        let leader = leadership.leaders.get(index)?;
        (!replicas.is_empty()).then(|| Partition {
            replicas: SmallVec::from_slice(replicas),
            directories: SmallVec::from_slice(assignments.directories.get(index)),
            isr: SmallVec::from_slice(leadership.isr.get(index)),
            removing_replicas: few(assignments.removing_replicas.get(index)),
            adding_replicas: few(assignments.adding_replicas.get(index)),
            elr: few(leadership.elr.get(index)),
            last_known_elr: few(leadership.last_known_elr.get(index)),
            leader: leader.id.known(),
            leader_recovery_state: leader.recovery_state,
            leader_epoch: leader.epoch,
            partition_epoch: leader.partition_epoch,
        })
    }

    /// Returns whether there is a partition with this mark at `index`. Reads only the columns that the mark depends on.
    pub fn has(&self, index: usize, mark: Mark) -> bool {
        let (assignments, leadership) = (&*self.assignments, &*self.leadership);
        let replicas = || assignments.replicas.get(index);
        let leader = || leadership.leaders[index].id.known();
        match mark {
            Mark::InIsr(broker) => leadership.isr.get(index).contains(&broker),
            Mark::InElr(broker) => leadership.elr.get(index).contains(&broker),
            Mark::LedBy(broker) => leader() == Some(broker) && !replicas().is_empty(),
            Mark::Leaderless => leader().is_none() && !replicas().is_empty(),
            Mark::Imbalanced => replicas().first().is_some_and(|id| leader() != Some(*id)),
            Mark::Reassigning => {
                !assignments.removing_replicas.get(index).is_empty()
                    || !assignments.adding_replicas.get(index).is_empty()
            }
            Mark::Unreported(broker) => {
                let mut placed = replicas().iter().zip(assignments.directories.get(index));
                placed.any(|(id, directory)| *id == broker && is_unreported(*directory))
            }
        }
    }

    /// Stores a partition. `before` is the one that it replaces.
    pub fn set(&mut self, index: usize, before: Option<&Partition>, partition: &Partition) {
        if before.is_none_or(|before| !before.is_assigned_as(partition)) {
            let all = Arc::make_mut(&mut self.assignments);
            all.replicas.set(index, &partition.replicas);
            all.directories.set(index, &partition.directories);
            all.removing_replicas
                .set(index, &partition.removing_replicas);
            all.adding_replicas.set(index, &partition.adding_replicas);
        }
        let all = Arc::make_mut(&mut self.leadership);
        if index >= all.leaders.len() {
            all.leaders.resize(index + 1, Leader::default());
        }
        all.leaders[index] = Leader {
            id: partition.leader.unwrap_or(NodeId::NONE),
            recovery_state: partition.leader_recovery_state,
            epoch: partition.leader_epoch,
            partition_epoch: partition.partition_epoch,
        };
        all.isr.set(index, &partition.isr);
        all.elr.set(index, &partition.elr);
        all.last_known_elr.set(index, &partition.last_known_elr);
    }
}

/// One list for each partition, all in one vector.
#[derive(Clone, Debug, Default, PartialEq)]
struct Lists<T> {
    /// Where each list ends in `items`. Empty lists after the last item have no entry, so an unused column takes no
    /// memory, and equal lists are stored in the same way.
    ends: Vec<u32>,
    items: Vec<T>,
}

impl<T: Copy + Default> Lists<T> {
    fn with_room_for(length: usize) -> Lists<T> {
        Lists {
            ends: Vec::with_capacity(CHUNK),
            items: Vec::with_capacity(CHUNK * length),
        }
    }

    fn get(&self, index: usize) -> &[T] {
        match index < self.ends.len() {
            true => &self.items[self.range(index)],
            false => &[],
        }
    }

    fn range(&self, index: usize) -> Range<usize> {
        let start = index.checked_sub(1).map_or(0, |before| self.ends[before]);
        start as usize..self.ends[index] as usize
    }

    fn set(&mut self, index: usize, list: &[T]) {
        if index >= self.ends.len() {
            if !list.is_empty() {
                self.ends.resize(index, self.items.len() as u32);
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
            }
            prop_assert_eq!(lists, in_order);
        }
    }

    #[test]
    fn a_new_leader_does_not_copy_the_replicas() {
        let replicas = vec![NodeId(1), NodeId(2)];
        let before = Partition::new(replicas.clone(), vec![Uuid::ONE; 2], replicas);
        let mut old = Chunk::default();
        old.set(3, None, &before);
        let after = Partition {
            leader: Some(NodeId(2)),
            ..before.clone()
        };
        let mut new = old.clone();
        new.set(3, Some(&before), &after);
        assert!(Arc::ptr_eq(&old.assignments, &new.assignments));
        assert_eq!((old.get(3), new.get(3)), (Some(before), Some(after)));
        assert_eq!(new.get(2), None, "it is not known yet");
        assert!(!new.has(2, Mark::LedBy(NodeId(0))) && !new.has(2, Mark::Leaderless));
    }
}
