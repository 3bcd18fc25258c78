//! The index of the topics that have at least one partition with each [`Mark`].

use imbl::{OrdMap, OrdSet};

use super::mark::Mark;
use crate::protocol::{NodeId, Uuid};

/// A mark without topics has no entry.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Marked(OrdMap<Mark, OrdSet<Uuid>>);

impl Marked {
    pub fn insert(&mut self, mark: Mark, topic_id: Uuid) {
        match self.0.get_mut(&mark) {
            Some(topics) => _ = topics.insert(topic_id),
            None => _ = self.0.insert(mark, OrdSet::unit(topic_id)),
        }
    }

    pub fn remove(&mut self, mark: Mark, topic_id: Uuid) {
        if let Some(topics) = self.0.get_mut(&mark) {
            topics.remove(&topic_id);
            if topics.is_empty() {
                self.0.remove(&mark);
            }
        }
    }

    pub fn contains(&self, mark: Mark) -> bool {
        self.0.contains_key(&mark)
    }

    /// Returns the marks of one kind that any partition has, such as [`Mark::InElr`] for each broker.
    pub fn of_kind(&self, kind: fn(NodeId) -> Mark) -> impl Iterator<Item = Mark> {
        self.0
            .range(kind(NodeId(i32::MIN))..=kind(NodeId(i32::MAX)))
            .map(|(mark, _)| *mark)
    }

    /// Returns the topics with a mark, in order, and leaves out those before `first`.
    pub fn topics(&self, mark: Mark, first: Uuid) -> impl Iterator<Item = &Uuid> {
        self.0
            .get(&mark)
            .into_iter()
            .flat_map(move |topics| topics.range(first..))
    }
}
