//! The brokers that have not sent a heartbeat to a new active controller yet.
//!
//! If the host of the previous controller has vanished, brokers wait there until their requests time out. A broker
//! finds the new controller with a Fetch, and its heartbeats follow up to two of their timeouts later
//! (`NodeToControllerRequestThread`). So its *first session* is long enough for a usual search. A longer search needs
//! signs of life: a Fetch, or an answer of all its probed listeners, puts off the fencing as a heartbeat does. None of
//! this delays the registration of the broker's next process.
//!
//! Every election begins new first sessions, as in Kafka. A broker that this controller has missed in an earlier epoch
//! may have reached another one since.

use std::collections::BTreeMap;

use kraftd_base::time::Time;

use super::{Brokers, Session};

/// A broker asks voters at random, also the one that is gone. That seldom costs it more request timeouts than this, ...
const USUAL_TIMEOUTS: u64 = 4;
/// ... and hardly ever more than this.
const MOST_TIMEOUTS: u64 = 10;
/// A long request timeout extends the first session no further, because a broker without a sign of life may be dead.
const MAX_USUAL_SEARCH_MS: u64 = 8_000;
/// Signs of life count for no longer, because the broker may be unable to send heartbeats.
const MAX_SEARCH_MS: u64 = 60_000;

#[derive(Default)]
pub struct FirstSessions {
    length_ms: u64,
    /// For how long signs of life count.
    search_ms: u64,
    activated_at: Time,
    awaited: BTreeMap<Session, Awaited>,
}

/// What this controller has had from a broker in place of a heartbeat.
#[derive(Default)]
struct Awaited {
    alive_at: Option<Time>,
    /// Whether another process has asked to register. A Fetch does not say which process has sent it.
    has_successor: bool,
}

impl FirstSessions {
    /// Returns the first sessions of a controller that has just become active. `request_timeout_ms` is
    /// `controller.quorum.request.timeout.ms`.
    pub fn new(
        brokers: &Brokers,
        now: Time,
        session_timeout_ms: u64,
        request_timeout_ms: u64,
    ) -> FirstSessions {
        let usual_search_ms = MAX_USUAL_SEARCH_MS.min(USUAL_TIMEOUTS * request_timeout_ms);
        let length_ms = session_timeout_ms.max(usual_search_ms);
        let unfenced = brokers.iter().filter(|(_, it)| !it.fenced);
        FirstSessions {
            length_ms,
            search_ms: length_ms.max(MAX_SEARCH_MS.min(MOST_TIMEOUTS * request_timeout_ms)),
            activated_at: now,
            awaited: unfenced
                .map(|(id, it)| ((id, it.epoch), Awaited::default()))
                .collect(),
        }
    }

    pub fn on_sign_of_life(&mut self, session: Session, now: Time) {
        if now.ms_since(self.activated_at) < self.search_ms
            && let Some(awaited) = self
                .awaited
                .get_mut(&session)
                .filter(|it| !it.has_successor)
        {
            awaited.alive_at = Some(now);
        }
    }

    /// Records that another process has asked to register. The session then ends no later than in Kafka.
    pub(super) fn on_successor(&mut self, session: Session) {
        if let Some(awaited) = self.awaited.get_mut(&session) {
            (awaited.has_successor, awaited.alive_at) = (true, None);
        }
    }

    pub fn awaited(&self) -> impl Iterator<Item = Session> {
        self.awaited.keys().copied()
    }

    pub fn awaits_any(&self) -> bool {
        !self.awaited.is_empty()
    }

    pub fn awaits(&self, session: Session) -> bool {
        self.awaited.contains_key(&session)
    }

    /// Ends a first session. Returns whether the broker was awaited.
    pub fn end(&mut self, session: Session) -> bool {
        self.awaited.remove(&session).is_some()
    }

    /// Whether an awaited broker keeps its session, although an ordinary one would have timed out.
    pub(super) fn extends(&self, session: Session, now: Time, timeout_ms: u64) -> bool {
        self.awaited.get(&session).is_some_and(|it| {
            let is_alive = it.alive_at.is_some_and(|at| now.ms_since(at) < timeout_ms);
            is_alive || now.ms_since(self.activated_at) < self.length_ms && !it.has_successor
        })
    }
}
