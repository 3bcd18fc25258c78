//! Where a replica may move without making the spread of its partition over racks worse.

use std::collections::BTreeMap;

use smallvec::SmallVec;

use super::set::Set;

/// The racks of the brokers. A broker without a rack neither adds a rack to a partition nor crowds one.
#[derive(Default)]
pub(super) struct Racks {
    of_broker: Vec<Option<usize>>,
    brokers: Vec<Set>,
    without_rack: Set,
}

/// How the replicas of a partition are spread.
#[derive(Clone, Copy)]
pub(super) struct Spread {
    pub racks: usize,
    /// The largest number of replicas in one rack, and at least 1.
    pub most: usize,
}

impl Racks {
    pub(super) fn new<'a>(names: impl Iterator<Item = Option<&'a str>>) -> Racks {
        let (mut racks, mut numbers) = (Racks::default(), BTreeMap::new());
        for (broker, name) in names.enumerate() {
            let next = numbers.len();
            let rack = name.map(|name| *numbers.entry(name).or_insert(next));
            racks.of_broker.push(rack);
            racks.brokers.resize(numbers.len(), Set::default());
            rack.map_or(&mut racks.without_rack, |rack| &mut racks.brokers[rack])
                .insert(broker);
        }
        racks
    }

    pub(super) fn spread(&self, replicas: &[usize]) -> Spread {
        let counts = self.counts(replicas.iter());
        Spread {
            racks: counts.len(),
            most: counts.iter().map(|(_, count)| *count).max().unwrap_or(1),
        }
    }

    /// Returns how many of the replicas are in the rack of a broker, or `None` if it has no rack.
    pub(super) fn neighbours(&self, replicas: &[usize], broker: usize) -> Option<usize> {
        let rack = Some(self.of_broker[broker]?);
        Some(
            replicas
                .iter()
                .filter(|it| self.of_broker[**it] == rack)
                .count(),
        )
    }

    /// Ranks a broker as the place of one more replica: a new rack is best, then no rack, and then the emptiest rack.
    pub(crate) fn crowding(&self, replicas: &[usize], broker: usize) -> usize {
        self.neighbours(replicas, broker)
            .map_or(1, |count| 2 * count)
    }

    /// Returns the `targets` whose racks have at least two of these replicas less than the fullest rack.
    pub(crate) fn emptier(&self, replicas: &[usize], targets: &Set) -> Set {
        let most = self.spread(replicas).most;
        if most < 2 {
            return Set::default();
        }
        let mut allowed = targets.clone();
        allowed -= &self.without_rack;
        replicas.iter().for_each(|broker| allowed.remove(*broker));
        for (rack, _) in self
            .counts(replicas.iter())
            .into_iter()
            .filter(|(_, count)| count + 2 > most)
        {
            allowed -= &self.brokers[rack];
        }
        allowed
    }

    /// Returns the `members` to which the replica on `from` may move, so that the partition is spread as well as
    /// `before`.
    pub(crate) fn destinations(
        &self,
        before: &[usize],
        now: &[usize],
        from: usize,
        members: &Set,
    ) -> Set {
        let mut allowed = members.clone();
        now.iter().for_each(|broker| allowed.remove(*broker));
        let needed = self.spread(before);
        let others = self.counts(now.iter().filter(|it| **it != from));
        let needs_new_rack = others.len() < needed.racks;
        if needs_new_rack {
            allowed -= &self.without_rack;
        }
        for (rack, count) in others {
            if needs_new_rack || count >= needed.most {
                allowed -= &self.brokers[rack];
            }
        }
        allowed
    }

    /// Returns each rack that has replicas, with their number.
    fn counts<'a>(&self, replicas: impl Iterator<Item = &'a usize>) -> SmallVec<(usize, usize), 4> {
        let mut counts: SmallVec<(usize, usize), 4> = SmallVec::new();
        for rack in replicas.filter_map(|broker| self.of_broker[*broker]) {
            match counts.iter_mut().find(|(known, _)| *known == rack) {
                Some((_, count)) => *count += 1,
                None => counts.push((rack, 1)),
            }
        }
        counts
    }
}
