//! Moves load from the fullest broker to the emptiest one, until no move helps.
//!
//! A rule may forbid every direct move between two brokers. The load then takes a chain: A gives to B, and B gives to C. These are
//! the augmenting paths of a flow network. The search assumes that every move is possible, until an attempt shows which ones are.

use std::ops::Range;

use super::{board::Board, set::Set};

/// Returns the members to which a partition may move from a broker. The same type serves for a rule about a whole topic.
pub(super) trait Rule: Fn(&Board, usize, usize) -> Set {}

impl<T: Fn(&Board, usize, usize) -> Set> Rule for T {}

pub(super) struct Search<'a> {
    board: &'a mut Board,
    pub loads: Vec<i32>,
    /// The partitions that each broker has.
    held: Vec<Vec<u32>>,
    /// The brokers and partitions that are left out of `held` in this round, because they could not move.
    resting: Vec<(usize, u32)>,
    /// Where in `held` the last move was found. The ones before it have not fitted.
    cursors: Vec<usize>,
    /// The brokers to which each one may be able to give.
    reach: Vec<Set>,
}

impl<'a> Search<'a> {
    /// Begins a search that moves only these partitions, and evens out these loads.
    pub fn new(board: &'a mut Board, partitions: Range<usize>, loads: Vec<i32>) -> Search<'a> {
        let mut held = vec![Vec::new(); loads.len()];
        for partition in partitions {
            for broker in board.now(partition) {
                held[*broker].push(partition as u32);
            }
        }
        Search {
            board,
            held,
            resting: Vec::new(),
            cursors: vec![0; loads.len()],
            reach: Vec::new(),
            loads,
        }
    }

    /// Returns whether it has moved anything.
    pub fn run(&mut self, rule: &impl Rule) -> bool {
        self.run_with(&|board: &Board, _, _| board.members.clone(), rule)
    }

    /// Like [`Search::run`], with a second rule that holds for all partitions of a topic.
    pub fn run_with(&mut self, of_topic: &impl Rule, rule: &impl Rule) -> bool {
        let mut has_moved = false;
        // A move can allow others that were impossible before.
        while self.round((of_topic, rule)) {
            has_moved = true;
        }
        has_moved
    }

    fn round(&mut self, rules: (&impl Rule, &impl Rule)) -> bool {
        for (broker, partition) in self.resting.drain(..) {
            self.held[broker].push(partition);
        }
        let members = self.board.members.clone();
        let (mut givers, mut has_moved) = (Set::default(), false);
        self.reach = vec![Set::default(); self.loads.len()];
        for broker in members.iter().filter(|it| !self.held[*it].is_empty()) {
            self.reach[broker] = members.clone();
            givers.insert(broker);
        }
        while let Some(giver) = givers.iter().max_by_key(|it| self.rank(*it)) {
            match self.chain(giver) {
                Ok(chain) => has_moved |= self.shift_along(&chain, rules),
                // They can give only to each other.
                Err(reached) => givers -= &reached,
            }
        }
        has_moved
    }

    /// Orders the brokers. Among equal loads, the totals decide.
    fn rank(&self, broker: usize) -> (i32, i32) {
        (self.loads[broker], self.board.totals[broker])
    }

    /// Returns the shortest chain to a broker with at least two less, or else all brokers that the giver reaches.
    fn chain(&self, giver: usize) -> Result<Vec<usize>, Set> {
        let mut reached = Set::from_iter([giver]);
        let (mut layers, mut layer) = (Vec::new(), reached.clone());
        let taker = loop {
            let mut next = Set::default();
            layer.iter().for_each(|broker| next |= &self.reach[broker]);
            next -= &reached;
            reached |= &next;
            layers.push(layer);
            match next.iter().min_by_key(|it| self.rank(*it)) {
                None => return Err(reached),
                Some(lowest) if self.loads[giver] - self.loads[lowest] > 1 => break lowest,
                Some(_) => layer = next,
            }
        };
        let mut chain = vec![taker];
        for layer in layers.iter().rev() {
            let to = chain[chain.len() - 1];
            chain.extend(layer.iter().find(|from| self.reach[*from].contains(to)));
        }
        chain.reverse();
        Ok(chain)
    }

    /// Makes all moves of a chain, or none.
    fn shift_along(&mut self, chain: &[usize], rules: (&impl Rule, &impl Rule)) -> bool {
        let [from, to, ..] = *chain else { return true };
        let Some(index) = self.find(from, to, rules) else {
            return false;
        };
        let partition = self.shift(from, index, to);
        let is_done = self.shift_along(&chain[1..], rules);
        if !is_done && let Some(index) = self.held[to].iter().rposition(|it| *it == partition) {
            self.shift(to, index, from);
        }
        is_done
    }

    /// Returns the place in `held` of a partition that may move. If there is none, it corrects the reach of the broker.
    fn find(
        &mut self,
        from: usize,
        to: usize,
        (of_topic, rule): (&impl Rule, &impl Rule),
    ) -> Option<usize> {
        let (held, mut reach, mut stuck) = (&mut self.held[from], Set::default(), Vec::new());
        let (start, mut last_topic, mut takers) =
            (self.cursors[from].min(held.len()), None, Set::default());
        for index in (start..held.len()).chain(0..start) {
            let (partition, topic) = (
                held[index] as usize,
                self.board.topic_of(held[index] as usize),
            );
            if last_topic.replace(topic) != Some(topic) {
                takers = of_topic(self.board, topic, from);
                takers &= &self.reach[from];
            }
            let mut allowed = takers.clone();
            if !reach.includes(&takers) {
                allowed &= &rule(self.board, partition, from);
            }
            if allowed.contains(to) {
                self.cursors[from] = index;
                return Some(index);
            }
            reach |= &allowed;
            // The last one may have just arrived in a chain that must be undone.
            stuck.extend((allowed.is_empty() && index + 1 < held.len()).then_some(index));
        }
        stuck.sort_unstable();
        self.resting.extend(
            stuck
                .into_iter()
                .rev()
                .map(|index| (from, held.swap_remove(index))),
        );
        self.reach[from] = reach;
        None
    }

    fn shift(&mut self, from: usize, index: usize, to: usize) -> u32 {
        let partition = self.held[from].swap_remove(index);
        self.held[to].push(partition);
        self.loads[from] -= 1;
        self.loads[to] += 1;
        self.board.shift(partition as usize, from, to);
        partition
    }
}
