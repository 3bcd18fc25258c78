//! The brokers that have not sent a heartbeat to a new active controller yet.
//!
//! If the host of the previous controller has vanished, brokers wait there until their requests time out. A broker
//! finds the new controller with a Fetch, and its heartbeats follow up to two of their timeouts later
//! (`NodeToControllerRequestThread`). So its *first session* is long enough for a usual search. A longer search needs
//! signs of life: a Fetch, or an answer of all its probed listeners, puts off the fencing as a heartbeat does. None of
//! this delays the registration of the broker's next process.
//!
//! A controller that is elected again soon continues the first sessions of the brokers that it has missed. Otherwise
//! repeated elections would keep a silent broker unfenced. Only the time in which it heard other brokers counts for
//! that, because a controller that hears none may be out of reach. A broker that reaches it between the two epochs is
//! not silent, so it gets a new first session.

use std::{collections::BTreeMap, time::Duration};

use kraftd_base::time::Time;

use super::{Brokers, Session, sessions::MAX_GAP};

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
    /// The last change of the leader. While this controller is active, that is its activation.
    leader_changed_at: Time,
    awaited: BTreeMap<Session, Awaited>,
    /// For how long this controller has heard brokers, in all its epochs together.
    reachable_for: Duration,
    last_request: Option<Time>,
}

/// What this controller has had from a broker in place of a heartbeat.
#[derive(Clone, Copy)]
struct Awaited {
    /// The value of `reachable_for` when the wait for this broker began.
    missed_since: Duration,
    alive_at: Option<Time>,
    /// Whether another process has asked to register. A Fetch does not say which process has sent it.
    has_successor: bool,
}

impl FirstSessions {
    /// Returns the first sessions of the next epoch in which this controller is active. `request_timeout_ms` is
    /// `controller.quorum.request.timeout.ms`.
    pub fn next(
        &self,
        brokers: &Brokers,
        now: Time,
        session_timeout_ms: u64,
        request_timeout_ms: u64,
    ) -> FirstSessions {
        let usual_search_ms = MAX_USUAL_SEARCH_MS.min(USUAL_TIMEOUTS * request_timeout_ms);
        let length_ms = session_timeout_ms.max(usual_search_ms);
        let new = Awaited {
            missed_since: self.reachable_for,
            alive_at: None,
            has_successor: false,
        };
        let entry = |session| {
            let earlier = self.awaited.get(&session).copied();
            (
                session,
                earlier.filter(|it| it.alive_at.is_none()).unwrap_or(new),
            )
        };
        let unfenced = brokers.iter().filter(|(_, it)| !it.fenced);
        FirstSessions {
            length_ms,
            search_ms: length_ms.max(MAX_SEARCH_MS.min(MOST_TIMEOUTS * request_timeout_ms)),
            leader_changed_at: now,
            awaited: unfenced.map(|(id, it)| entry((id, it.epoch))).collect(),
            reachable_for: self.reachable_for,
            last_request: None,
        }
    }

    /// Forgets the brokers that the outgoing leader has fenced, or has had enough time to fence.
    pub fn on_leader_change(&mut self, brokers: &Brokers, now: Time) {
        let was_brief = now.ms_since(self.leader_changed_at) < 2 * self.length_ms;
        self.awaited
            .retain(|(id, _), _| was_brief && brokers.get(*id).is_some_and(|it| !it.fenced));
        self.leader_changed_at = now;
    }

    /// Records that a request of any broker has arrived.
    pub(super) fn on_request(&mut self, at: Time) {
        let gap = self.last_request.map(|last| at - last);
        self.reachable_for += gap.filter(|it| *it <= MAX_GAP).unwrap_or_default();
        self.last_request = self.last_request.max(Some(at));
    }

    pub fn on_fetch(&mut self, session: Session, now: Time) {
        self.on_request(now);
        self.on_sign_of_life(session, now);
    }

    pub fn on_sign_of_life(&mut self, session: Session, now: Time) {
        if now.ms_since(self.leader_changed_at) < self.search_ms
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

    /// Returns whether an awaited broker must be fenced, or `None` if it is not awaited. `has_timed_out` says whether
    /// an ordinary session would have ended.
    pub(super) fn is_over(
        &self,
        session: Session,
        (now, timeout_ms): (Time, u64),
        has_timed_out: bool,
    ) -> Option<bool> {
        let awaited = self.awaited.get(&session)?;
        let missed_for = self.reachable_for - awaited.missed_since;
        Some(match awaited.alive_at {
            Some(at) => {
                has_timed_out && !self.is_in_first_session(now) && now.ms_since(at) >= timeout_ms
            }
            None if !self.is_in_first_session(now) => has_timed_out,
            None => {
                missed_for >= Duration::from_millis(self.length_ms)
                    || has_timed_out && awaited.has_successor
            }
        })
    }

    fn is_in_first_session(&self, now: Time) -> bool {
        now.ms_since(self.leader_changed_at) < self.length_ms
    }
}
