//! Which faults a seed injects, and when.
//!
//! A round has one fault, or two that affect different things. So only one disk is damaged at a time, and only one
//! broker is faulty. A round may begin before the cluster has recovered from the last one.

use std::{ops::Range, time::Duration};

use rand::{RngExt, SeedableRng, seq::SliceRandom};
use rand_chacha::ChaCha8Rng;

use super::fault::{Fault, Kind};

/// The probability that a round tries to add a second fault.
const SECOND: f64 = 0.45;
/// The probability that a round waits until all nodes have caught up.
const SETTLED: f64 = 0.6;
/// The pause between two rounds.
const CALM_MS: Range<u64> = 300..900;

#[derive(Clone, Debug, PartialEq)]
pub struct Round {
    /// Whether the round begins only when all nodes have caught up.
    pub is_settled: bool,
    /// Each fault with the pause before it.
    pub faults: Vec<(Duration, Fault)>,
}

/// The rounds of a seed. Every kind of fault begins a round once before any does so again.
pub struct Plan {
    rng: ChaCha8Rng,
    kinds: Vec<Kind>,
    has_application: bool,
    /// The kinds that are still to come.
    deck: Vec<Kind>,
}

impl Plan {
    pub fn new(seed: u64, kinds: &[Kind], has_application: bool) -> Plan {
        Plan {
            rng: ChaCha8Rng::seed_from_u64(seed),
            kinds: kinds.to_vec(),
            has_application,
            deck: Vec::new(),
        }
    }

    fn fault(&mut self, kind: Kind) -> Fault {
        Fault {
            kind,
            subject: None,
            dice: self.rng.random(),
            lasts: Duration::from_millis(self.rng.random_range(kind.lasts_ms())),
        }
    }
}

impl Iterator for Plan {
    type Item = Round;

    fn next(&mut self) -> Option<Round> {
        if self.deck.is_empty() {
            self.deck = self.kinds.clone();
            self.deck.shuffle(&mut self.rng);
            self.deck
                .sort_by_key(|it| it.urgency().filter(|_| self.has_application));
        }
        let first = self.deck.pop().map(|kind| self.fault(kind))?;
        let second = self.kinds[self.rng.random_range(0..self.kinds.len())];
        let groups = first.kind.group().zip(second.group());
        // A second fault could hide the application's mistake. For example, a new controller gives an isolated leader
        // a new session.
        let is_alone = self.has_application && first.kind.urgency().is_some();
        let has_second = self.rng.random_bool(SECOND)
            && groups.is_some_and(|(one, two)| one != two)
            && !is_alone;
        let delay = first.lasts.mul_f64(self.rng.random());
        let mut faults = vec![(Duration::from_millis(self.rng.random_range(CALM_MS)), first)];
        faults.extend(has_second.then(|| (delay, self.fault(second))));
        let damages = faults.iter().any(|(_, it)| it.kind.action.damages());
        let needs_all = damages && faults[0].1.kind.group().is_none();
        let is_settled = self.rng.random_bool(SETTLED) || needs_all;
        Some(Round { is_settled, faults })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_determines_the_plan() {
        let kinds = Kind::named("all").expect("a known word");
        let rounds =
            |seed| -> Vec<Round> { Plan::new(seed, &kinds, false).take(kinds.len()).collect() };
        assert_eq!(rounds(7), rounds(7));
        assert_ne!(rounds(7), rounds(8));
        for kind in &kinds {
            let comes = rounds(7).iter().any(|it| it.faults[0].1.kind == *kind);
            assert!(comes, "{kind} never comes");
        }
        assert!(rounds(7).iter().any(|it| it.faults.len() == 2));
        assert_eq!(Plan::new(7, &[], false).next(), None);
    }

    #[test]
    fn an_application_gets_its_own_faults_first() {
        let kinds = Kind::named("default").expect("a known word");
        let names = Vec::from_iter(
            Plan::new(7, &kinds, true)
                .take(6)
                .map(|it| it.faults[0].1.kind.to_string()),
        );
        assert_eq!([&names[0], &names[5]], ["kill-service", "blackout-brokers"]);
    }

    #[test]
    fn no_second_fault_hides_a_mistake_of_an_application() {
        let kinds = Kind::named("default").expect("a known word");
        for seed in [2_869_071_136, 2_869_071_137] {
            let mut rounds = Plan::new(seed, &kinds, true);
            assert!(rounds.by_ref().take(6).all(|it| it.faults.len() == 1));
            assert!(rounds.take(kinds.len()).any(|it| it.faults.len() == 2));
        }
    }
}
