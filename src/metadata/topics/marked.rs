//! The index of the topics that have at least one partition with each [`Mark`].
//!
//! A small topic has a dozen entries. Topic ids are random, so an entry keeps only the first four bytes of one. A
//! reader examines all topics whose ids begin with these bytes.

use std::ops::RangeInclusive;

use imbl::{OrdMap, OrdSet};
use kraftd_protocol::{NodeId, Uuid};

use super::mark::Mark;

type Prefix = u32;

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Marked {
    /// A mark without topics has no entry.
    prefixes: OrdMap<Mark, OrdSet<Prefix>>,
    /// For each entry that stands for several topics, the number of those after the first.
    shared: OrdMap<(Mark, Prefix), u32>,
}

impl Marked {
    /// The topic must not have the mark yet.
    pub(super) fn insert(&mut self, mark: Mark, topic_id: Uuid) {
        let prefix = prefix_of(topic_id);
        match self
            .prefixes
            .get_mut(&mark)
            .map(|it| it.insert(prefix).is_none())
        {
            None => _ = self.prefixes.insert(mark, OrdSet::unit(prefix)),
            Some(true) => {}
            Some(false) => *self.shared.entry((mark, prefix)).or_default() += 1,
        }
    }

    /// The topic must have the mark.
    pub(super) fn remove(&mut self, mark: Mark, topic_id: Uuid) {
        let prefix = prefix_of(topic_id);
        match self.shared.get(&(mark, prefix)).copied() {
            Some(1) => _ = self.shared.remove(&(mark, prefix)),
            Some(count) => _ = self.shared.insert((mark, prefix), count - 1),
            None => {
                let prefixes = &mut self.prefixes[&mark];
                prefixes.remove(&prefix);
                if prefixes.is_empty() {
                    self.prefixes.remove(&mark);
                }
            }
        }
    }

    pub(super) fn contains(&self, mark: Mark) -> bool {
        self.prefixes.contains_key(&mark)
    }

    /// Returns the marks of one kind that any partition has, such as [`Mark::InElr`] for each broker.
    pub(crate) fn of_kind(&self, kind: fn(NodeId) -> Mark) -> impl Iterator<Item = Mark> {
        self.prefixes
            .range(kind(NodeId(i32::MIN))..=kind(NodeId(i32::MAX)))
            .map(|(mark, _)| *mark)
    }

    /// Returns a test whether a topic shares its entry with one that has a mark of this kind.
    pub(super) fn may_have(&self, kind: fn(NodeId) -> Mark) -> impl Fn(Uuid) -> bool {
        let prefixes = self.of_kind(kind).flat_map(|mark| &self.prefixes[&mark]);
        let mut prefixes = Vec::from_iter(prefixes.copied());
        prefixes.sort_unstable();
        move |topic_id| prefixes.binary_search(&prefix_of(topic_id)).is_ok()
    }

    /// Returns narrow ranges of ids that contain the topics with a mark, in order. Leaves out the ids before `first`.
    pub(crate) fn ranges(
        &self,
        mark: Mark,
        first: Uuid,
    ) -> impl Iterator<Item = RangeInclusive<Uuid>> {
        let prefixes = self
            .prefixes
            .get(&mark)
            .into_iter()
            .flat_map(move |it| it.range(prefix_of(first)..));
        prefixes.map(move |prefix| padded(*prefix, u8::MIN).max(first)..=padded(*prefix, u8::MAX))
    }
}

fn prefix_of(Uuid([a, b, c, d, ..]): Uuid) -> Prefix {
    Prefix::from_be_bytes([a, b, c, d])
}

fn padded(prefix: Prefix, padding: u8) -> Uuid {
    let mut id = [padding; 16];
    id[..4].copy_from_slice(&prefix.to_be_bytes());
    Uuid(id)
}
