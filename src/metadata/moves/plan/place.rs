//! The changes that one partition needs for the goal: to leave brokers, to gain or lose replicas, or to spread over
//! more racks.

use super::{
    Goal, UnmovableReason,
    board::List,
    cluster::{Cluster, Freedom},
    set::Set,
};

impl Cluster<'_> {
    /// Returns the replicas that a partition needs. Where racks leave a choice, the `targets` with the lowest load get
    /// new ones.
    pub(super) fn place(
        &self,
        partition: usize,
        targets: &Set,
        load: impl Fn(usize) -> i64,
    ) -> Result<List, UnmovableReason> {
        let (before, freedom) = (self.replicas.of(partition), self.freedoms[partition]);
        let after = match *self.goal {
            _ if freedom == Freedom::OutOfScope => Ok(before.into()),
            Goal::Drain(_) => self.replace_leaving(before, targets, &load),
            Goal::Rebalance | Goal::RebalanceBySize => {
                Ok(self.spread_over_racks(before, targets, &load))
            }
            Goal::ReplicationFactor(factor) if factor < before.len() => {
                Ok(self.shrink(partition, factor, &load))
            }
            Goal::ReplicationFactor(factor) => self.grow(before, factor, targets, &load),
        };
        match freedom {
            Freedom::Hindered(UnmovableReason::Offline) if self.goal.is_rebalance() => {
                Err(UnmovableReason::Offline)
            }
            Freedom::Hindered(reason) if after.as_deref() != Ok(before) => Err(reason),
            Freedom::Hindered(_) | Freedom::Free | Freedom::OutOfScope => after,
        }
    }

    /// Racks decide only as far as the old spread requires. Beyond that, a running broker is better than one that is
    /// away.
    fn replace_leaving(
        &self,
        before: &[usize],
        targets: &Set,
        load: &impl Fn(usize) -> i64,
    ) -> Result<List, UnmovableReason> {
        let leaving = || before.iter().filter(|it| self.leaving.contains(**it));
        let mut after = List::from(before);
        if leaving().next().is_none() {
            return Ok(after);
        }
        let mut placed = after.clone();
        placed.retain(|broker| !self.leaving.contains(*broker));
        let mut needed = self.racks.spread(before);
        // A broker that is no longer registered may have been in any rack.
        needed.most += leaving()
            .filter(|it| self.racks.neighbours(&[], **it).is_none())
            .count();
        for replica in after.iter_mut().filter(|it| self.leaving.contains(**it)) {
            let lacks_rack = self.racks.spread(&placed).racks < needed.racks;
            let badness = |broker: &usize| {
                let neighbours = self.racks.neighbours(&placed, *broker);
                let worsens = (
                    lacks_rack && neighbours != Some(0),
                    neighbours >= Some(needed.most),
                );
                (
                    worsens,
                    !self.ready.contains(*broker),
                    self.racks.crowding(&placed, *broker),
                    load(*broker),
                )
            };
            let free = targets.iter().filter(|it| !placed.contains(it));
            *replica = free
                .min_by_key(badness)
                .ok_or(UnmovableReason::TooFewBrokers)?;
            placed.push(*replica);
        }
        let spread = self.racks.spread(&after);
        let is_worse = spread.racks < needed.racks || spread.most > needed.most;
        match is_worse && !self.constraints.may_worsen_racks {
            true => Err(UnmovableReason::TooFewRacks),
            false => Ok(after),
        }
    }

    /// Moves replicas from the fullest rack to the emptiest one, while these differ by two or more.
    fn spread_over_racks(
        &self,
        before: &[usize],
        targets: &Set,
        load: &impl Fn(usize) -> i64,
    ) -> List {
        let mut list = List::from(before);
        loop {
            let badness = |broker: usize| (self.racks.neighbours(&list, broker), load(broker));
            let emptier = self.racks.emptier(&list, targets);
            let Some(to) = emptier.iter().min_by_key(|it| badness(*it)) else {
                return list;
            };
            let from = (0..list.len()).max_by_key(|at| badness(list[*at]));
            list[from.expect("a rack has several replicas")] = to;
        }
    }

    fn grow(
        &self,
        before: &[usize],
        factor: usize,
        targets: &Set,
        load: &impl Fn(usize) -> i64,
    ) -> Result<List, UnmovableReason> {
        let mut list = List::from(before);
        while list.len() < factor {
            let badness = |it: &usize| {
                (
                    self.racks.crowding(&list, *it),
                    !self.ready.contains(*it),
                    load(*it),
                )
            };
            let best = targets
                .iter()
                .filter(|it| !list.contains(it))
                .min_by_key(badness);
            list.push(best.ok_or(UnmovableReason::TooFewBrokers)?);
        }
        Ok(list)
    }

    /// Keeps the replicas on running brokers, in different racks, in sync, and of the preferred leader, in that order.
    fn shrink(&self, partition: usize, factor: usize, load: &impl Fn(usize) -> i64) -> List {
        let mut list = List::from(self.replicas.of(partition));
        let isr = self
            .state
            .topics
            .partition(self.keys[partition])
            .map_or(&[][..], |it| it.isr);
        while list.len() > factor {
            let badness = |at: &usize| {
                let (broker, id) = (list[*at], self.ids[list[*at]]);
                let neighbours = self.racks.neighbours(&list, broker).unwrap_or(1);
                (
                    !self.state.brokers.is_active(id),
                    neighbours,
                    !isr.contains(&id),
                    *at > 0,
                    load(broker),
                )
            };
            let worst = (0..list.len()).max_by_key(badness);
            list.remove(worst.expect("the list is not empty"));
        }
        list
    }
}
