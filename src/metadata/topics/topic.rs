//! One topic: its partitions, and the number of partitions with each of the marks that the index of all topics uses.
//! A change copies only a small part of the topic; older states share the rest.

use std::sync::Arc;

use kraftd_protocol::{
    Uuid,
    features::MetadataVersion,
    records::{PartitionChangeRecord, PartitionRecord},
};
use smallvec::SmallVec;

use super::{
    chunk::{CHUNK, Chunk, Leader},
    counts::{Counts, ShortIsrs},
    mark::Mark,
    marked::Marked,
};
use crate::partitions::Partition;

/// A topic with this many partitions does not count their marks. Examining them is quick, and needs no memory.
const FEW_PARTITIONS: i32 = 6;

/// A topic with its partitions.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Topic {
    pub name: Arc<str>,
    /// The chunks in order, each with the number of its first partition.
    chunks: SmallVec<(i32, Chunk), 1>,
    /// The number of partitions with each mark, sorted by mark. Marks without partitions are left out. Empty for few
    /// partitions.
    marks: Vec<(Mark, u32)>,
    short: ShortIsrs,
}

impl Topic {
    pub(super) fn new(name: Arc<str>) -> Topic {
        Topic {
            name,
            chunks: SmallVec::new(),
            marks: Vec::new(),
            short: ShortIsrs::default(),
        }
    }

    pub(super) fn partition(&self, id: i32) -> Option<Partition<'_>> {
        let (first, index) = locate(id);
        self.chunks[self.find(first).ok()?].1.get(index)
    }

    /// Returns where the chunk with this first partition is, or belongs.
    fn find(&self, first: i32) -> Result<usize, usize> {
        self.chunks
            .binary_search_by_key(&first, |(first, _)| *first)
    }

    /// Returns the partitions, ordered by number.
    pub(super) fn partitions(&self) -> impl Iterator<Item = (i32, Partition<'_>)> {
        self.chunks.iter().flat_map(|(first, chunk)| {
            (0..chunk.end())
                .filter_map(move |index| Some((first + index as i32, chunk.get(index)?)))
        })
    }

    /// Returns the records that recreate the partitions as they are now. See [`Partition::record`].
    pub(super) fn records(
        &self,
        topic_id: Uuid,
        version: MetadataVersion,
    ) -> impl Iterator<Item = PartitionRecord> + use<> {
        self.chunks
            .clone()
            .into_iter()
            .flat_map(move |(first, chunk)| {
                (0..chunk.end()).filter_map(move |index| {
                    Some(
                        chunk
                            .get(index)?
                            .record(topic_id, first + index as i32, version),
                    )
                })
            })
    }

    /// Returns the partitions with a mark, in order, and leaves out those below `first_id`.
    pub(crate) fn marked_from(
        &self,
        mark: Mark,
        first_id: i32,
    ) -> impl Iterator<Item = (i32, Partition<'_>)> {
        let (Ok(start) | Err(start)) = self.find(locate(first_id).0);
        let chunks = self.chunks[start..].iter();
        chunks.flat_map(move |(first, chunk)| {
            let wanted = move |index: &usize| first + *index as i32 >= first_id;
            let indexes = chunk.marked(mark).filter(wanted);
            indexes.filter_map(move |index| Some((first + index as i32, chunk.get(index)?)))
        })
    }

    /// Returns the highest partition number plus one.
    pub(super) fn end(&self) -> i32 {
        let last = self.chunks.last();
        last.map_or(0, |(first, chunk)| first + chunk.end() as i32)
    }

    /// Returns the marks of its partitions, with the number of partitions that have each.
    pub(super) fn marks(&self) -> Vec<(Mark, u32)> {
        let mut marks = self.marks.clone();
        if marks.is_empty() {
            self.partitions()
                .for_each(|(_, it)| Mark::changes(None, &it, |mark, _| _ = add(&mut marks, mark)));
        }
        marks
    }

    pub(super) fn min_isr(&self) -> Option<usize> {
        self.short.min_isr.map(|it| it as usize)
    }

    pub(crate) fn set_min_isr(&mut self, min_isr: Option<usize>, counts: &mut Counts) {
        counts.subtract_short(self.short);
        self.short.min_isr = min_isr.map(|it| it.try_into().unwrap_or(u32::MAX));
        counts.add_short(self.short);
    }

    /// Subtracts its partitions from the numbers of all topics.
    pub(crate) fn uncount(&self, counts: &mut Counts) {
        counts.remove(self.marks().into_iter());
        counts.subtract_short(self.short);
    }

    /// Stores a whole partition.
    pub(super) fn set(&mut self, id: i32, after: &Partition, index: &mut Index) {
        let (first, place) = locate(id);
        let at = self.find(first).unwrap_or_else(|at| {
            // Most topics have few partitions.
            let chunk = if first == 0 {
                Chunk::default()
            } else {
                Chunk::with_room_for(after)
            };
            self.chunks.insert(at, (first, chunk));
            at
        });
        if id >= FEW_PARTITIONS && self.marks.is_empty() {
            self.marks = self.marks();
        }
        let chunk = &mut self.chunks[at].1;
        let before = chunk.get(place);
        index
            .counts
            .replace(&mut self.short, before.as_ref(), after);
        index.replace((&mut self.marks, chunk, id), before.as_ref(), after);
        chunk.set(place, after);
    }

    /// Changes a partition. After an error, the topic is as before.
    pub(super) fn change(
        &mut self,
        record: &PartitionChangeRecord,
        index: &mut Index,
    ) -> Result<(), String> {
        let (topic_id, id) = (record.topic_id, record.partition_id);
        let unknown = || format!("topic {topic_id} has no partition {id}");
        let (first, place) = locate(id);
        let at = self.find(first).map_err(|_| unknown())?;
        let chunk = &mut self.chunks[at].1;
        let before = chunk.get(place).ok_or_else(unknown)?;
        let after = before.merge(record)?;
        index.counts.replace(&mut self.short, Some(&before), &after);
        index.replace((&mut self.marks, chunk, id), Some(&before), &after);
        chunk.change(place, record, Leader::of(&after));
        Ok(())
    }
}

/// The marks and counts of all topics. The topic with the id `topic_id` keeps its part of them up to date.
pub(super) struct Index<'a> {
    pub topic_id: Uuid,
    pub marked: Option<&'a mut Marked>,
    pub counts: &'a mut Counts,
}

impl Index<'_> {
    /// Indexes the partition `after` instead of `before`. `marks` are those of its topic, `chunk` has it, and `id` is
    /// its number.
    #[inline]
    fn replace(
        &mut self,
        (marks, chunk, id): (&mut Vec<(Mark, u32)>, &Chunk, i32),
        before: Option<&Partition>,
        after: &Partition,
    ) {
        let has_few = marks.is_empty() && id < FEW_PARTITIONS;
        if has_few && self.marked.is_none() {
            return;
        }
        Mark::changes(before, after, |mark, is_on| {
            let is_only_one = match (has_few, is_on) {
                (true, _) => chunk.marked(mark).all(|other| other == id as usize),
                (false, true) => add(marks, mark),
                (false, false) => take(marks, mark),
            };
            match (self.marked.as_mut().filter(|_| is_only_one), is_on) {
                (Some(marked), true) => marked.insert(mark, self.topic_id),
                (Some(marked), false) => marked.remove(mark, self.topic_id),
                (None, _) => {}
            }
        });
    }
}

/// Returns the number of the first partition in the chunk of a partition, and its index there.
fn locate(id: i32) -> (i32, usize) {
    let index = id.rem_euclid(CHUNK as i32);
    (id - index, index as usize)
}

/// Counts one more partition with the mark. Returns whether it is the first.
fn add(marks: &mut Vec<(Mark, u32)>, mark: Mark) -> bool {
    match marks.binary_search_by_key(&mark, |(mark, _)| *mark) {
        Ok(index) => {
            marks[index].1 += 1;
            false
        }
        Err(index) => {
            marks.insert(index, (mark, 1));
            true
        }
    }
}

/// Counts one partition less with the mark. Returns whether it was the last.
fn take(marks: &mut Vec<(Mark, u32)>, mark: Mark) -> bool {
    let index = marks.binary_search_by_key(&mark, |(mark, _)| *mark);
    let index = index.expect("a mark that a partition has is counted");
    marks[index].1 -= 1;
    let was_last = marks[index].1 == 0;
    if was_last {
        marks.remove(index);
    }
    was_last
}
