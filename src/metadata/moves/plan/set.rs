//! A set of brokers. The planner numbers them from 0, and makes millions of these sets.

use std::{iter, ops};

use smallvec::SmallVec;

/// Up to 128 brokers are stored inline.
pub(super) struct Set(SmallVec<u64, 2>);

impl Default for Set {
    fn default() -> Set {
        Set(SmallVec::from([0; 2]))
    }
}

/// A derived clone would call `memcpy`, which is slow for a few bytes.
impl Clone for Set {
    fn clone(&self) -> Set {
        match self.0[..] {
            [first, second] => Set(SmallVec::from([first, second])),
            _ => Set(self.0.clone()),
        }
    }
}

impl Set {
    pub(super) fn contains(&self, broker: usize) -> bool {
        self.word(broker / 64) >> (broker % 64) & 1 == 1
    }

    pub(super) fn insert(&mut self, broker: usize) {
        self.grow(broker / 64 + 1);
        self.0[broker / 64] |= 1 << (broker % 64);
    }

    pub(super) fn remove(&mut self, broker: usize) {
        if let Some(word) = self.0.get_mut(broker / 64) {
            *word &= !(1 << (broker % 64));
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.iter().all(|word| *word == 0)
    }

    pub(super) fn includes(&self, other: &Set) -> bool {
        let mut words = other.0.iter().enumerate();
        words.all(|(index, word)| word & !self.word(index) == 0)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = usize> {
        let (words, mut next, mut rest) = (&self.0[..], 0, 0u64);
        iter::from_fn(move || {
            while rest == 0 {
                (rest, next) = (*words.get(next)?, next + 1);
            }
            let bit = rest.trailing_zeros() as usize;
            rest &= rest - 1;
            Some((next - 1) * 64 + bit)
        })
    }

    fn word(&self, index: usize) -> u64 {
        self.0.get(index).copied().unwrap_or(0)
    }

    fn grow(&mut self, words: usize) {
        if self.0.len() < words {
            self.0.resize(words, 0);
        }
    }

    fn combine(&mut self, other: &Set, operation: impl Fn(u64, u64) -> u64) {
        for (index, word) in self.0.iter_mut().enumerate() {
            *word = operation(*word, other.word(index));
        }
    }
}

impl FromIterator<usize> for Set {
    fn from_iter<T: IntoIterator<Item = usize>>(brokers: T) -> Set {
        let mut set = Set::default();
        brokers.into_iter().for_each(|broker| set.insert(broker));
        set
    }
}

impl ops::BitAndAssign<&Set> for Set {
    fn bitand_assign(&mut self, other: &Set) {
        self.combine(other, |own, other| own & other);
    }
}

impl ops::BitOrAssign<&Set> for Set {
    fn bitor_assign(&mut self, other: &Set) {
        self.grow(other.0.len());
        self.combine(other, |own, other| own | other);
    }
}

impl ops::SubAssign<&Set> for Set {
    fn sub_assign(&mut self, other: &Set) {
        self.combine(other, |own, other| own & !other);
    }
}
