//! The fetches that wait for new records or a higher high watermark (long polls).
//!
//! Each commit is news for every broker, twice. With hundreds of brokers, that would leave no time for the voters. So
//! observers take turns under load, and each response then has several commits. A lone change still reaches all of them
//! at once.

use std::collections::{BTreeMap, BTreeSet};

use kraftd_base::time::Time;

use super::{Token, fetch::ReplicaFetch};

/// In the long run, observers get news once in this time.
const TURN_US: u64 = 150;
/// After a quiet time, this many get it at once.
const BURST: u64 = 4_000;
/// The turns within this time share one timer.
const TIMER_US: u64 = 2_000;

#[derive(Clone, Debug, Default)]
pub(super) struct Parked {
    fetches: BTreeMap<Token, ReplicaFetch>,
    deadlines: BTreeSet<(Time, Token)>,
    /// Those whose deadline news can bring forward. The others wait for their turn.
    listening: BTreeSet<Token>,
    /// When the turns so far would end without a burst.
    turns_end: Time,
}

impl Parked {
    pub(crate) fn insert(&mut self, token: Token, fetch: ReplicaFetch) {
        self.deadlines.insert((fetch.deadline, token));
        self.listening.insert(token);
        self.fetches.insert(token, fetch);
    }

    pub(crate) fn hasten(&mut self, token: Token, due: Time) {
        if let Some(fetch) = self.fetches.get_mut(&token).filter(|it| due < it.deadline) {
            self.deadlines.remove(&(fetch.deadline, token));
            self.deadlines.insert((due, token));
            fetch.deadline = due;
        }
    }

    /// Gives an observer the next turn. If its fetch expires before, it uses none.
    pub(crate) fn take_turn(&mut self, token: Token, now: Time) {
        let end = Time(self.turns_end.max(now).0 + TURN_US);
        let start_us = end.0.saturating_sub(BURST * TURN_US);
        let turn = Time(start_us - start_us % TIMER_US).max(now);
        if self.listening.remove(&token) && turn < self.fetches[&token].deadline {
            self.turns_end = end;
            self.hasten(token, turn);
        }
    }

    pub(crate) fn listening(&self) -> Vec<(Token, ReplicaFetch)> {
        self.listening
            .iter()
            .map(|token| (*token, self.fetches[token]))
            .collect()
    }

    pub(crate) fn deadline(&self) -> Option<Time> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }

    /// Returns the fetches whose deadline has passed, in the order of their arrival.
    pub(crate) fn due(&self, now: Time) -> BTreeSet<Token> {
        self.deadlines
            .iter()
            .take_while(|(deadline, _)| *deadline <= now)
            .map(|(_, token)| *token)
            .collect()
    }

    pub(crate) fn take_if_due(&mut self, token: Token, now: Time) -> Option<ReplicaFetch> {
        let deadline = self
            .fetches
            .get(&token)
            .filter(|it| it.deadline <= now)?
            .deadline;
        self.deadlines.remove(&(deadline, token));
        self.listening.remove(&token);
        self.fetches.remove(&token)
    }

    pub(crate) fn all(&self) -> &BTreeMap<Token, ReplicaFetch> {
        &self.fetches
    }
}
