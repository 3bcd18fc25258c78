//! What the planner evens out: the brokers of each partition, before the plan and with the moves so far. One board has
//! the replicas, and another one the preferred leaders.

use std::{cell::OnceCell, collections::BTreeMap, ops::Range};

use smallvec::SmallVec;

use super::set::Set;

/// The brokers of one partition.
pub(super) type List = SmallVec<usize, 4>;

/// One list of brokers for each partition. The partitions of a topic are consecutive.
#[derive(Clone, Default, PartialEq)]
pub(super) struct Lists {
    brokers: Vec<usize>,
    /// Where the list of each partition is in `brokers`.
    places: Vec<Range<u32>>,
    topic_of: Vec<u32>,
    topics: Vec<Range<usize>>,
}

impl Lists {
    /// Adds a partition to the last topic, or to a new one.
    pub(super) fn push(&mut self, begins_topic: bool, brokers: impl IntoIterator<Item = usize>) {
        let (partition, start) = (self.places.len(), self.brokers.len() as u32);
        match self.topics.last_mut().filter(|_| !begins_topic) {
            Some(topic) => topic.end += 1,
            None => self.topics.push(partition..partition + 1),
        }
        self.brokers.extend(brokers);
        self.places.push(start..self.brokers.len() as u32);
        self.topic_of.push(self.topics.len() as u32 - 1);
    }

    /// Returns other lists for the same partitions.
    pub(super) fn map<T: IntoIterator<Item = usize>>(
        &self,
        mut list: impl FnMut(usize) -> T,
    ) -> Lists {
        let mut lists = Lists::default();
        for partitions in &self.topics {
            for partition in partitions.clone() {
                lists.push(partition == partitions.start, list(partition));
            }
        }
        lists
    }

    /// Returns the partitions of each topic.
    pub(super) fn topics(&self) -> impl Iterator<Item = Range<usize>> {
        self.topics.iter().cloned()
    }

    pub(super) fn of(&self, partition: usize) -> &[usize] {
        &self.brokers[self.span(partition..partition + 1)]
    }

    /// Returns how often each of that many brokers is listed.
    pub(super) fn totals(&self, brokers: usize) -> Vec<i32> {
        count(&self.brokers, brokers)
    }

    fn span(&self, partitions: Range<usize>) -> Range<usize> {
        self.places[partitions.start].start as usize..self.places[partitions.end - 1].end as usize
    }
}

pub(super) struct Board {
    /// The brokers that give and take. What the others have stays there.
    pub members: Set,
    pub before: Lists,
    now: Vec<usize>,
    pub totals: Vec<i32>,
    /// For each topic, whether it has ever had a move.
    is_touched: Vec<bool>,
    summaries: Vec<OnceCell<Box<Summary>>>,
}

/// The counts of one topic, in little memory.
pub(super) struct Summary {
    /// The members with each count, the lowest count first.
    levels: Vec<Set>,
    /// The brokers that have more than before, and those that have less.
    pub gained: Set,
    pub lost: Set,
}

impl Board {
    pub(super) fn new(before: Lists, brokers: usize, members: Set) -> Board {
        Board {
            members,
            now: before.brokers.clone(),
            totals: before.totals(brokers),
            is_touched: vec![false; before.topics.len()],
            summaries: before.topics.iter().map(|_| OnceCell::new()).collect(),
            before,
        }
    }

    pub(super) fn topics(&self) -> Range<usize> {
        0..self.before.topics.len()
    }

    pub(super) fn partitions(&self, topic: usize) -> Range<usize> {
        self.before.topics[topic].clone()
    }

    pub(crate) fn topic_of(&self, partition: usize) -> usize {
        self.before.topic_of[partition] as usize
    }

    pub(crate) fn is_touched(&self, topic: usize) -> bool {
        self.is_touched[topic]
    }

    pub(super) fn now(&self, partition: usize) -> &[usize] {
        &self.now[self.before.span(partition..partition + 1)]
    }

    pub(super) fn results(&self) -> Lists {
        self.before
            .map(|partition| in_old_places(self.before.of(partition), self.now(partition)))
    }

    /// Makes the moves that lead to these lists.
    pub(crate) fn set_all(&mut self, lists: &Lists) {
        for topic in self.topics() {
            let new = &lists.brokers[self.span(topic)];
            if new != self.lists(topic) {
                self.set_lists(topic, Some(new));
            }
        }
    }

    pub(super) fn shift(&mut self, partition: usize, from: usize, to: usize) {
        let list = &mut self.now[self.before.span(partition..partition + 1)];
        list.iter_mut()
            .filter(|it| **it == from)
            .for_each(|it| *it = to);
        self.totals[from] -= 1;
        self.totals[to] += 1;
        self.touch(self.topic_of(partition));
    }

    /// Returns all lists of a topic, one after the other.
    pub(super) fn lists(&self, topic: usize) -> &[usize] {
        &self.now[self.span(topic)]
    }

    /// Replaces the lists of a topic. `None` undoes its moves.
    pub(crate) fn set_lists(&mut self, topic: usize, lists: Option<&[usize]>) {
        let span = self.span(topic);
        let lists = lists.unwrap_or(&self.before.brokers[span.clone()]);
        for (old, new) in self.now[span].iter_mut().zip(lists) {
            self.totals[*old] -= 1;
            self.totals[*new] += 1;
            *old = *new;
        }
        self.touch(topic);
    }

    /// Returns the count of each broker in a topic.
    pub(super) fn counts(&self, topic: usize) -> Vec<i32> {
        count(self.lists(topic), self.totals.len())
    }

    /// Returns how much each of these counts has grown.
    pub(crate) fn gains(&self, topic: usize) -> Vec<i32> {
        let mut gains = self.counts(topic);
        let before = &self.before.brokers[self.span(topic)];
        before.iter().for_each(|broker| gains[*broker] -= 1);
        gains
    }

    /// Returns the number of moves in a topic.
    pub(super) fn cost(&self, topic: usize) -> usize {
        let new = |partition| {
            let before = self.before.of(partition);
            self.now(partition)
                .iter()
                .filter(|it| !before.contains(it))
                .count()
        };
        self.partitions(topic).map(new).sum()
    }

    /// Whether the counts of the members differ by at most one.
    pub(crate) fn are_even(&self, counts: &[i32]) -> bool {
        let counts = || self.members.iter().map(|broker| counts[broker]);
        counts().max().unwrap_or(0) - counts().min().unwrap_or(0) <= 1
    }

    pub(super) fn summary(&self, topic: usize) -> &Summary {
        self.summaries[topic].get_or_init(|| {
            let (counts, mut levels) = (self.counts(topic), BTreeMap::<i32, Set>::new());
            for broker in self.members.iter().filter(|broker| counts[*broker] > 0) {
                levels.entry(counts[broker]).or_default().insert(broker);
            }
            let mut without = self.members.clone();
            levels.values().for_each(|level| without -= level);
            let gains = if self.is_touched[topic] {
                self.gains(topic)
            } else {
                Vec::new()
            };
            let with_sign = |sign| {
                (0..gains.len())
                    .filter(|it| gains[*it].signum() == sign)
                    .collect()
            };
            Box::new(Summary {
                levels: [without].into_iter().chain(levels.into_values()).collect(),
                gained: with_sign(1),
                lost: with_sign(-1),
            })
        })
    }

    fn touch(&mut self, topic: usize) {
        self.is_touched[topic] = true;
        self.summaries[topic].take();
    }

    fn span(&self, topic: usize) -> Range<usize> {
        self.before.span(self.partitions(topic))
    }
}

impl Summary {
    /// Returns the members that have less of the topic than this one.
    pub(super) fn below(&self, broker: usize) -> Set {
        let mut below = Set::default();
        let lower = self
            .levels
            .iter()
            .take_while(|level| !level.contains(broker));
        lower.for_each(|level| below |= level);
        below
    }
}

/// Returns the brokers of `now`. Each one that stays has its old place.
pub(super) fn in_old_places(before: &[usize], now: &[usize]) -> List {
    let mut new = now.iter().filter(|it| !before.contains(it));
    let replace = |old| {
        if now.contains(old) {
            Some(old)
        } else {
            new.next()
        }
    };
    before.iter().filter_map(replace).copied().collect()
}

fn count(listed: &[usize], brokers: usize) -> Vec<i32> {
    let mut counts = vec![0; brokers];
    listed.iter().for_each(|broker| counts[*broker] += 1);
    counts
}
