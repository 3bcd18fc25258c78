//! The queues in front of a controller. There are three lanes, so that an admin who creates ten thousand topics
//! delays neither the quorum nor the brokers' sessions.

use std::collections::VecDeque;

/// A queue. Lanes are served in this order. `apis.rs` says which lane a request waits in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lane {
    /// The quorum itself, and the requests that keep brokers alive.
    Quorum,
    /// Other requests of brokers.
    Broker,
    /// Requests of people and their tools.
    Admin,
}

impl Lane {
    /// The lane of [`Effect::Resume`](super::Effect::Resume). Voters and brokers begin each connection with ApiVersions, which
    /// waits in this lane, too. So they can connect during a large operation.
    pub const OF_RESUME: Lane = Lane::Broker;
}

/// The waiting inputs, by lane.
pub struct Lanes<T>([VecDeque<T>; 3]);

impl<T> Default for Lanes<T> {
    fn default() -> Lanes<T> {
        Lanes(Default::default())
    }
}

impl<T> Lanes<T> {
    pub fn push(&mut self, lane: Lane, input: T) {
        self.0[lane as usize].push_back(input);
    }

    /// Removes and returns the first input of the first lane that is not empty.
    pub fn pop(&mut self) -> Option<T> {
        self.0.iter_mut().find_map(VecDeque::pop_front)
    }

    pub fn is_empty(&self) -> bool {
        self.0.iter().all(VecDeque::is_empty)
    }

    pub fn len(&self) -> usize {
        self.0.iter().map(VecDeque::len).sum()
    }

    /// Drops all inputs for which `fits` returns false.
    pub fn retain(&mut self, mut fits: impl FnMut(&T) -> bool) {
        self.0.iter_mut().for_each(|lane| lane.retain(&mut fits));
    }

    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.0.iter().flatten()
    }
}
