//! Evens out the use of disks: the bytes of a broker's replicas, divided by the size of its disks.
//!
//! Racks, large partitions and full disks decide how even the brokers can get. So a trial first finds that out,
//! whatever it costs. The plan then reaches the same loads by direct moves, from brokers that must shrink to brokers
//! that must grow.

use std::{
    cmp::{self, Reverse},
    collections::BTreeSet,
};

use super::{
    UnmovableReason,
    board::{List, Lists, in_old_places},
    cluster::{Cluster, Freedom, Hindered},
    set::Set,
    space::Room,
};

/// Two brokers are even if the use of one is at most this much higher than that of the other.
const TOLERANCE: f64 = 0.1;
/// How closely the trial evens out brokers.
const PRECISION: f64 = 0.02;
/// A partition below this part of the mean size is not worth a move.
const NEGLIGIBLE: f64 = 0.01;
const MAX_ROUNDS: usize = 200;

/// Returns the new replicas of all partitions.
pub(super) fn replicas(cluster: &Cluster, hindered: &mut Hindered) -> Lists {
    let sizes = Vec::from_iter(
        cluster
            .partitions()
            .map(|it| cluster.bytes(it).unwrap_or(0)),
    );
    let mut disks = Disks::new(cluster, &sizes);
    disks.spread_over_racks(hindered);
    let mut trial = disks.clone();
    if trial.even_out(TOLERANCE) {
        let mut exact = trial.clone();
        exact.even_out(PRECISION);
        disks.reach(&exact.loads);
        disks.even_out(TOLERANCE);
        // If little has to move, the trial may have been cheaper.
        disks = cmp::min_by_key(disks, trial, |it| {
            it.rooms.iter().map(Room::copied_bytes).sum::<u128>()
        });
    }
    cluster
        .replicas
        .map(|it| in_old_places(cluster.replicas.of(it), &disks.lists[it]))
}

/// The cluster with the moves so far.
#[derive(Clone)]
struct Disks<'a> {
    cluster: &'a Cluster<'a>,
    sizes: &'a [u64],
    lists: Vec<List>,
    /// The members whose disks are known.
    brokers: Vec<usize>,
    loads: Vec<f64>,
    rooms: Vec<Room>,
    /// The partitions that each broker can give, with their sizes.
    held: Vec<BTreeSet<(u64, usize)>>,
}

impl<'a> Disks<'a> {
    fn new(cluster: &'a Cluster, sizes: &'a [u64]) -> Disks<'a> {
        let mut rooms = cluster.rooms.clone();
        rooms.resize(cluster.ids.len(), Room::default());
        let free = || {
            cluster
                .partitions()
                .filter(|it| cluster.freedoms[*it] == Freedom::Free)
        };
        let mean = free().map(|it| sizes[it] as f64).sum::<f64>() / free().count() as f64;
        let (mut loads, mut held) = (vec![0.0; rooms.len()], vec![Vec::new(); rooms.len()]);
        for partition in cluster.partitions() {
            let brokers = cluster.replicas.of(partition).iter();
            brokers.for_each(|it| loads[*it] += sizes[partition] as f64);
        }
        for partition in free().filter(|it| sizes[*it] as f64 > NEGLIGIBLE * mean) {
            let brokers = cluster.replicas.of(partition).iter();
            brokers.for_each(|it| held[*it].push((sizes[partition], partition)));
        }
        Disks {
            cluster,
            sizes,
            lists: cluster
                .partitions()
                .map(|it| cluster.replicas.of(it).into())
                .collect(),
            brokers: cluster
                .members
                .iter()
                .filter(|it| rooms[*it].capacity() > 0.0)
                .collect(),
            loads,
            rooms,
            held: held.into_iter().map(BTreeSet::from_iter).collect(),
        }
    }

    /// The largest partitions choose first, and the small ones fill the gaps.
    fn spread_over_racks(&mut self, hindered: &mut Hindered) {
        let (cluster, mut crowded) = (self.cluster, Vec::new());
        for partition in cluster.partitions() {
            match cluster.place(partition, &cluster.targets, |_| 0) {
                Ok(list) if list == self.lists[partition] => {}
                Ok(_) => crowded.push((Reverse(self.sizes[partition]), partition)),
                Err(reason) => hindered.push((partition, reason)),
            }
        }
        crowded.sort_unstable();
        let mut gains = vec![0; self.loads.len()];
        for (Reverse(bytes), partition) in crowded {
            let roomy = cluster
                .targets
                .iter()
                .filter(|it| self.rooms[*it].fits(bytes))
                .collect();
            // The counts keep empty partitions from all going to the same broker.
            let has_weight = self.held[self.lists[partition][0]].contains(&(bytes, partition));
            let load = |it: usize| {
                if has_weight {
                    (self.usage(it) * 1e15) as i64
                } else {
                    gains[it]
                }
            };
            let before = cluster.replicas.of(partition);
            let after = cluster
                .place(partition, &roomy, load)
                .unwrap_or(before.into());
            hindered
                .extend((after[..] == *before).then_some((partition, UnmovableReason::NoSpace)));
            for (from, to) in before
                .iter()
                .copied()
                .zip(after)
                .filter(|(from, to)| from != to)
            {
                self.shift(partition, from, to);
                gains[from] -= 1;
                gains[to] += 1;
            }
        }
    }

    /// Evens out pairs of brokers. It swaps partitions only when no single move helps. Returns whether it has moved
    /// any.
    fn even_out(&mut self, tolerance: f64) -> bool {
        let rounds = (0..MAX_ROUNDS).take_while(|_| {
            self.round(tolerance, Disks::share) || self.round(tolerance, Disks::swap)
        });
        rounds.count() > 0
    }

    /// Lets each broker, the fullest first, `exchange` with the emptiest one with which it can.
    fn round(&mut self, tolerance: f64, exchange: fn(&mut Self, usize, usize) -> bool) -> bool {
        let mut has_moved = false;
        for giver in self.sorted(|it| -self.usage(it)) {
            let mut takers = self.sorted(|it| self.usage(it));
            takers.retain(|it| self.usage(*it) * (1.0 + tolerance) < self.usage(giver));
            has_moved |= self
                .within_reach(giver, takers)
                .into_iter()
                .any(|taker| exchange(self, giver, taker));
        }
        has_moved
    }

    fn reach(&mut self, goals: &[f64]) {
        for giver in self.sorted(|it| goals[it] - self.loads[it]) {
            let mut takers = self.sorted(|it| self.loads[it] - goals[it]);
            takers.retain(|it| self.loads[*it] < goals[*it] && self.loads[giver] > goals[giver]);
            for taker in self.within_reach(giver, takers) {
                let wanted =
                    (self.loads[giver] - goals[giver]).min(goals[taker] - self.loads[taker]);
                self.give(giver, taker, wanted);
            }
        }
    }

    /// Gives what evens out the two, or else one larger partition that brings them closer.
    fn share(&mut self, giver: usize, taker: usize) -> bool {
        let wanted = self.difference(giver, taker);
        self.give(giver, taker, wanted) || {
            let smallest = self
                .offers(giver, taker)
                .next()
                .filter(|(bytes, _)| (*bytes as f64) < 1.8 * wanted);
            smallest
                .map(|(_, partition)| self.shift(partition, giver, taker))
                .is_some()
        }
    }

    /// Moves at most the `wanted` bytes. Copies that are planned anyway go first, and then large partitions.
    fn give(&mut self, giver: usize, taker: usize, wanted: f64) -> bool {
        let is_free = |it: usize| self.cluster.is_new(it, giver) || !self.cluster.is_new(it, taker);
        let fitting = self.held[giver].range(..=(wanted as u64, usize::MAX));
        let (free, costly): (Vec<(u64, usize)>, Vec<_>) =
            fitting.rev().partition(|(_, it)| is_free(*it));
        let mut left = wanted;
        for (bytes, partition) in free.into_iter().chain(costly) {
            if bytes as f64 <= left && self.may_move(partition, giver, taker) {
                self.shift(partition, giver, taker);
                left -= bytes as f64;
            }
        }
        left < wanted
    }

    /// Swaps the two smallest partitions whose sizes differ by about the right amount.
    fn swap(&mut self, giver: usize, taker: usize) -> bool {
        let (wanted, returns) = (
            self.difference(giver, taker),
            Vec::from_iter(self.offers(taker, giver)),
        );
        let pair = self.offers(giver, taker).find_map(|(bytes, given)| {
            let gain = |other: &(u64, usize)| bytes as f64 - other.0 as f64;
            let other = returns.get(returns.partition_point(|it| gain(it) > 1.5 * wanted))?;
            (gain(other) > 0.5 * wanted).then_some((given, other.1))
        });
        let Some((given, returned)) = pair else {
            return false;
        };
        self.shift(given, giver, taker);
        self.shift(returned, taker, giver);
        true
    }

    fn shift(&mut self, partition: usize, from: usize, to: usize) {
        let bytes = self.sizes[partition];
        self.lists[partition]
            .iter_mut()
            .filter(|it| **it == from)
            .for_each(|it| *it = to);
        self.loads[from] -= bytes as f64;
        self.loads[to] += bytes as f64;
        if self.held[from].remove(&(bytes, partition)) {
            self.held[to].insert((bytes, partition));
        }
        if self.cluster.is_new(partition, from) {
            self.rooms[from].remove(bytes);
        }
        if self.cluster.is_new(partition, to) {
            self.rooms[to].add(bytes);
        }
    }

    /// Returns the partitions that may move, the smallest first.
    fn offers(&self, from: usize, to: usize) -> impl Iterator<Item = (u64, usize)> {
        self.held[from]
            .iter()
            .copied()
            .filter(move |(_, it)| self.may_move(*it, from, to))
    }

    fn may_move(&self, partition: usize, from: usize, to: usize) -> bool {
        self.destinations(partition, from).contains(to)
            && (!self.cluster.is_new(partition, to) || self.rooms[to].fits(self.sizes[partition]))
    }

    fn destinations(&self, partition: usize, from: usize) -> Set {
        let list = &self.lists[partition];
        self.cluster.destinations(partition, list, list, from)
    }

    /// Returns the `takers` to which the racks let the giver move something.
    fn within_reach(&self, giver: usize, mut takers: Vec<usize>) -> Vec<usize> {
        let mut unreached: Set = takers.iter().copied().collect();
        for (_, partition) in &self.held[giver] {
            if unreached.is_empty() {
                break;
            }
            unreached -= &self.destinations(*partition, giver);
        }
        takers.retain(|it| !unreached.contains(*it));
        takers
    }

    fn sorted(&self, key: impl Fn(usize) -> f64) -> Vec<usize> {
        let mut brokers = self.brokers.clone();
        brokers.sort_by(|a, b| key(*a).total_cmp(&key(*b)));
        brokers
    }

    fn usage(&self, broker: usize) -> f64 {
        self.loads[broker] / self.rooms[broker].capacity()
    }

    /// Returns the bytes that must move for the two to have the same use.
    fn difference(&self, giver: usize, taker: usize) -> f64 {
        let per_byte = 1.0 / self.rooms[giver].capacity() + 1.0 / self.rooms[taker].capacity();
        (self.usage(giver) - self.usage(taker)) / per_byte
    }
}
