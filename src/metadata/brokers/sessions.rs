//! Broker sessions: when the active controller has last had a heartbeat from each broker (`BrokerHeartbeatTracker`).

use std::{collections::BTreeMap, time::Duration};

use kraftd_base::time::Time;
use kraftd_protocol::{BrokerEpoch, NodeId};

use super::{Brokers, Session, first_sessions::FirstSessions};

/// The controller checks the sessions this many times in each timeout, as Kafka does.
pub const CHECKS_PER_SESSION: u64 = 8;
/// If a check of the sessions is this late, this process was paused.
const PAUSE_MS: u64 = 1_000;
/// Voters and brokers fetch twice a second. In a longer gap between requests, this controller may have been out of
/// reach.
const MAX_GAP: Duration = Duration::from_secs(1);

/// The last heartbeat of a session.
#[derive(Clone, Copy)]
struct Contact {
    at: Time,
    /// When its timeout begins. That is later than `at` if this controller was out of reach since.
    counts_from: Time,
}

impl Contact {
    fn new(at: Time) -> Contact {
        Contact {
            at,
            counts_from: at,
        }
    }
}

#[derive(Default)]
pub struct Sessions {
    contacts: BTreeMap<Session, Contact>,
    /// The sessions that began with the activation of this leader, and have had no heartbeat since.
    pub first: FirstSessions,
    /// When the last of those brokers has sent its first heartbeat.
    last_arrival: Option<Time>,
    /// The registrations not confirmed since this activation, or since a sign that their process has ended.
    unconfirmed: BTreeMap<NodeId, BrokerEpoch>,
    /// When this process last noted that it runs. If that was long ago, this process was paused, not the brokers.
    last_check: Option<Time>,
    /// When this process last continued after a pause.
    paused_at: Option<Time>,
    /// When a voter or a broker has last fetched.
    last_fetch: Option<Time>,
}

impl Sessions {
    /// Returns the sessions of a new leader. Every unfenced broker starts with a full session timeout.
    pub fn activate(brokers: &Brokers, now: Time) -> Sessions {
        let unfenced = brokers.iter().filter(|(_, broker)| !broker.fenced);
        Sessions {
            contacts: unfenced
                .map(|(id, it)| ((id, it.epoch), Contact::new(now)))
                .collect(),
            first: FirstSessions::default(),
            last_arrival: None,
            unconfirmed: brokers.iter().map(|(id, it)| (id, it.epoch)).collect(),
            last_check: Some(now),
            paused_at: None,
            last_fetch: Some(now),
        }
    }

    /// Records a heartbeat that arrived at `at`, whether or not it has been processed yet.
    pub fn on_contact(&mut self, session: Session, at: Time) {
        let last = self.contacts.entry(session).or_insert(Contact::new(at));
        (last.at, last.counts_from) = (last.at.max(at), last.counts_from.max(at));
        if self.first.end(session) {
            self.last_arrival = self.last_arrival.max(Some(at));
        }
    }

    /// Records that the process of a session still runs. Not every contact shows that: a heartbeat may wait for longer
    /// than its sender lives.
    pub fn confirm(&mut self, session: Session) {
        if self.may_have_successor(session) {
            self.unconfirmed.remove(&session.0);
        }
    }

    /// Records that another process has asked to register with the id of this session.
    pub(super) fn on_successor(&mut self, session: Session) {
        self.first.on_successor(session);
        self.expect_successor(session);
    }

    /// Records a sign that the process of a session has ended. It holds until [`Sessions::confirm`].
    pub fn expect_successor(&mut self, (id, epoch): Session) {
        // A session may end after the next process has registered.
        let newest = self.unconfirmed.entry(id).or_insert(epoch);
        *newest = epoch.max(*newest);
    }

    /// Whether a new process may run in place of the registered one.
    pub(crate) fn may_have_successor(&self, (id, epoch): Session) -> bool {
        self.unconfirmed.get(&id) == Some(&epoch)
    }

    /// Records a Fetch of a voter or a broker. If it ends a gap in all fetches, this controller was out of reach, and
    /// that time counts against no session: TCP backs off, so a broker may get through long after the first voter.
    /// Once a session has gained half a timeout that way, further gaps count. Otherwise a leader that stalls again and
    /// again would never fence a broker.
    ///
    /// The only voter cannot know of a gap: it also gets no Fetch if all brokers are dead.
    pub fn on_fetch(&mut self, now: Time, timeout_ms: u64, is_only_voter: bool) {
        let gap = now - self.last_fetch.replace(now).unwrap_or(now);
        if gap > MAX_GAP && !is_only_voter {
            for last in self.contacts.values_mut() {
                if last.counts_from.ms_since(last.at) < timeout_ms / 2 {
                    last.counts_from = now.min(last.counts_from + gap);
                }
            }
        }
    }

    /// Returns the time from which the timeout of a session counts, unless the session has ended.
    pub fn last_contact(&self, session: Session) -> Option<Time> {
        self.contacts.get(&session).map(|it| it.counts_from)
    }

    /// Whether less than `timeout_ms` counts against a session.
    pub fn is_valid(&self, session: Session, now: Time, timeout_ms: u64) -> bool {
        let last = self.last_contact(session);
        last.is_some_and(|last| now.ms_since(last) < timeout_ms)
    }

    /// Whether this process was paused within the last session timeout.
    pub(super) fn was_paused(&self, now: Time, timeout_ms: u64) -> bool {
        self.paused_at
            .is_some_and(|at| now.ms_since(at) < timeout_ms)
    }

    /// Records that this process runs. If it was paused, every broker gets a full session timeout, because heartbeats
    /// sent during the pause may still be unread.
    pub fn on_awake(&mut self, now: Time, timeout_ms: u64) {
        let last_check = self.last_check.replace(now).unwrap_or(now);
        if now.ms_since(last_check) > timeout_ms / 2 {
            self.contacts
                .values_mut()
                .for_each(|last| *last = Contact::new(now));
        }
        if now.ms_since(last_check) > timeout_ms / CHECKS_PER_SESSION + PAUSE_MS {
            self.paused_at = Some(now);
        }
    }

    /// Returns the expired session with the oldest heartbeat. While brokers still arrive
    /// at this new leader, the others may wait for their TLS handshakes, so their sessions do not expire.
    pub(super) fn expired(&self, now: Time, timeout_ms: u64) -> Option<Session> {
        let are_arriving = self
            .last_arrival
            .is_some_and(|at| now.ms_since(at) < timeout_ms / CHECKS_PER_SESSION);
        let expired = self.contacts.iter().filter(|(session, last)| {
            now.ms_since(last.counts_from) >= timeout_ms
                && !self.first.extends(**session, now, timeout_ms)
                && !(are_arriving && self.first.awaits(**session))
        });
        expired
            .min_by_key(|(_, last)| last.counts_from)
            .map(|(it, _)| *it)
    }

    pub fn end(&mut self, session: Session) {
        self.contacts.remove(&session);
        self.expect_successor(session);
        self.first.end(session);
    }
}
