//! Moves load from the fullest broker to the emptiest one, until no move helps.
//!
//! A rule may forbid every direct move between two brokers. The load then takes a chain: A gives to B, and B gives to
//! C. These are the augmenting paths of a flow network. Each round first surveys where each broker can give, and
//! corrects that when a move fails.

use std::ops::Range;

use super::{board::Board, set::Set};

/// Returns the members to which a partition may move from a broker. The same type serves for a rule about a whole
/// topic.
pub(super) trait Rule: Fn(&Board, usize, usize) -> Set {}

impl<T: Fn(&Board, usize, usize) -> Set> Rule for T {}

pub(super) struct Search<'a> {
    board: &'a mut Board,
    topics: Range<usize>,
    pub loads: Vec<i32>,
    /// The partitions that each broker may be able to give.
    held: Vec<Vec<u32>>,
    /// Where in these the last move was found. The ones before it have not fitted.
    cursors: Vec<usize>,
    /// The brokers to which each one may be able to give.
    reach: Vec<Set>,
}

impl<'a> Search<'a> {
    /// Begins a search that moves only partitions of these topics, and evens out these loads.
    pub(super) fn new(board: &'a mut Board, topics: Range<usize>, loads: Vec<i32>) -> Search<'a> {
        Search {
            board,
            topics,
            held: vec![Vec::new(); loads.len()],
            cursors: vec![0; loads.len()],
            reach: Vec::new(),
            loads,
        }
    }

    pub(super) fn run(&mut self, rule: &impl Rule) {
        self.run_with(&|board: &Board, _, _| board.members.clone(), rule);
    }

    /// Like [`Search::run`], with a second rule that holds for all partitions of a topic.
    pub(crate) fn run_with(&mut self, of_topic: &impl Rule, rule: &impl Rule) {
        // A move can allow others that were impossible before.
        while !self.board.are_even(&self.loads) && self.round((of_topic, rule)) {}
    }

    /// Returns whether it has moved anything.
    fn round(&mut self, rules: (&impl Rule, &impl Rule)) -> bool {
        self.survey(rules);
        let (mut givers, mut has_moved) = (self.board.members.clone(), false);
        while let Some(giver) = givers.iter().max_by_key(|it| self.rank(*it)) {
            match self.chain(giver) {
                Ok(chain) => has_moved |= self.shift_along(&chain, rules),
                // They can give only to each other.
                Err(reached) => givers -= &reached,
            }
        }
        has_moved
    }

    /// Finds what can move from each broker to each other one. It reads the partitions in order, which is much quicker
    /// than broker by broker.
    fn survey(&mut self, (of_topic, rule): (&impl Rule, &impl Rule)) {
        self.reach = vec![Set::default(); self.loads.len()];
        self.held.iter_mut().for_each(Vec::clear);
        let board = &*self.board;
        let mut known = vec![(None, Set::default()); self.loads.len()];
        for topic in self.topics.clone() {
            for partition in board.partitions(topic) {
                for from in board
                    .now(partition)
                    .iter()
                    .copied()
                    .filter(|it| board.members.contains(*it))
                {
                    let (known_topic, takers) = &mut known[from];
                    if known_topic.replace(topic) != Some(topic) {
                        *takers = of_topic(board, topic, from);
                    }
                    let allowed = self.reach[from].widen(takers, || rule(board, partition, from));
                    self.held[from].extend((!allowed.is_empty()).then_some(partition as u32));
                }
            }
        }
    }

    /// Orders the brokers. Among equal loads, the totals decide.
    fn rank(&self, broker: usize) -> i64 {
        (i64::from(self.loads[broker]) << 32) + i64::from(self.board.totals[broker])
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
        let (held, mut reach) = (&self.held[from], Set::default());
        let (start, mut known_topic, mut takers) =
            (self.cursors[from].min(held.len()), None, Set::default());
        for index in (start..held.len()).chain(0..start) {
            let partition = held[index] as usize;
            let topic = self.board.topic_of(partition);
            if known_topic.replace(topic) != Some(topic) {
                takers = of_topic(self.board, topic, from);
                takers &= &self.reach[from];
            }
            if reach
                .widen(&takers, || rule(self.board, partition, from))
                .contains(to)
            {
                self.cursors[from] = index;
                return Some(index);
            }
        }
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

impl Set {
    /// Adds those of the `takers` that a rule allows, and returns them. If it has all already, it skips the rule and
    /// returns all.
    fn widen(&mut self, takers: &Set, rule: impl FnOnce() -> Set) -> Set {
        let mut allowed = takers.clone();
        if !self.includes(takers) {
            allowed &= &rule();
            *self |= &allowed;
        }
        allowed
    }
}
